//! Shows a progress line on stderr, if stderr is a terminal.

use std::time::Duration;

use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};

pub(crate) fn bytes_bar(what: &str, total: u64) -> ProgressBar {
    let style = ProgressStyle::with_template("{msg} {wide_bar} {bytes}/{total_bytes} {eta}").expect("the template is valid");
    bar(Some(total)).with_style(style).with_message(what.to_owned())
}

pub(crate) fn records_line(what: &str) -> ProgressBar {
    let style = ProgressStyle::with_template("{msg} {human_pos} records, {per_sec}").expect("the template is valid");
    bar(None).with_style(style).with_message(what.to_owned())
}

/// It leaves the terminal when it is dropped.
pub(crate) fn offsets_bar() -> ProgressBar {
    let style = ProgressStyle::with_template("{wide_bar} {human_pos}/{human_len} offsets {eta}").expect("the template is valid");
    bar(Some(0)).with_style(style)
}

fn bar(total: Option<u64>) -> ProgressBar {
    let bar = ProgressBar::with_draw_target(total, ProgressDrawTarget::stderr_with_hz(5));
    bar.enable_steady_tick(Duration::from_millis(500));
    bar
}
