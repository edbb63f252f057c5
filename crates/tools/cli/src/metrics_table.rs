//! `--print-metrics`: the table of Kafka's performance tools, with those of its client's metrics that our tools measure.

use std::io::{self, Write};

use dohle_text::columns;

/// Each metric is named `GROUP:NAME`.
pub(crate) fn write_metrics(out: &mut impl Write, client_id: &str, metrics: &[(&str, f64)]) -> io::Result<()> {
    let rows = metrics
        .iter()
        .map(|(name, value)| (format!("{name}:{{client-id={client_id}}}"), value));
    let mut rows: Vec<(String, &f64)> = rows.collect();
    rows.sort_by(|one, other| one.0.cmp(&other.0));
    let width = rows.iter().map(|(name, _)| columns::width(name)).max().unwrap_or(0);
    writeln!(out, "\n{:<width$}   Value", "Metric Name")?;
    rows.iter()
        .try_for_each(|(name, value)| writeln!(out, "{} : {value:.3}", columns::pad(name, width)))
}
