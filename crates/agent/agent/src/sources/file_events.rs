//! The events of a file that may still grow: its lines, or groups of lines such as a message with its stack trace.
//!
//! The reader keeps no state between calls. An event that may continue is not consumed, and is read again next time, so a position never
//! passes lines that only exist in memory.

use std::io;
use std::time::Duration;

use bytes::Bytes;

use super::file_lines::{FileLines, InvalidLines, LineReader, ReadAt};
use crate::charset::{FileCharset, OnInvalid};
use crate::limits::LINE_BYTES_MAX;
use crate::pattern::Pattern;
use crate::settings::Settings;

/// Whether more is expected at the end of a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Writer {
    Active,
    /// The last multi-line event is complete.
    Idle,
    /// A last line without a line feed is complete, too.
    Finished,
}

/// Which lines form one event. The keys are those of the widespread multi-line patch for Flume's TAILDIR.
#[derive(Debug, Clone)]
pub(super) struct Multiline {
    pattern: Pattern,
    /// A line is joined to its neighbour if the pattern's result is this.
    joins_on_match: bool,
    /// The neighbour is the next line, not the previous one.
    joins_next: bool,
    timeout: Option<Duration>,
    bytes_max: usize,
    lines_max: usize,
}

impl Multiline {
    /// `None` if each line is an event.
    pub(super) fn read(settings: &mut Settings) -> Option<Multiline> {
        let is_on = settings.flag("multiline", false);
        let has_pattern = settings.optional("multilinePattern").is_some_and(|pattern| !pattern.is_empty());
        let joins_next = settings.one_of("multilinePatternBelong", "next", &["previous", "next"]) == "next";
        let joins_on_match = settings.flag("multilinePatternMatched", true);
        let joins_on_match = settings.flag("multilineMatched", joins_on_match);
        let timeout = Some(settings.seconds("multilineEventTimeoutSeconds", 0)).filter(|timeout| !timeout.is_zero());
        let bytes_max = settings.number("multilineMaxBytes", 10 * 1024 * 1024, 1..=LINE_BYTES_MAX);
        let lines_max = settings.number("multilineMaxLines", 500, 1..=i32::MAX as usize);
        if !is_on {
            if has_pattern && settings.optional("multiline").is_none() {
                settings.refuse("multilinePattern", "set multiline=true to use it, or multiline=false");
            }
            return None;
        }
        if !has_pattern {
            settings.refuse("multilinePattern", "multiline=true needs a regular expression here");
            return None;
        }
        Some(Multiline {
            pattern: Pattern::read(settings, "multilinePattern", None, Pattern::anywhere)?,
            joins_on_match,
            joins_next,
            timeout,
            bytes_max,
            lines_max,
        })
    }

    fn joins(&self, line: &[u8]) -> bool {
        self.pattern.is_match(&String::from_utf8_lossy(line), "the line is not joined") == Ok(self.joins_on_match)
    }
}

pub(super) struct EventReader {
    lines: LineReader,
    multiline: Option<Multiline>,
}

impl EventReader {
    pub(super) fn new(line_bytes_max: usize, charset: FileCharset, multiline: Option<Multiline>) -> EventReader {
        let lines = LineReader::new(line_bytes_max, charset);
        EventReader { lines, multiline }
    }

    pub(super) fn on_invalid(mut self, on_invalid: OnInvalid) -> EventReader {
        self.lines.on_invalid = on_invalid;
        self
    }

    /// Whether a writer that has been silent for so long counts as [`Writer::Idle`].
    pub(super) fn is_idle(&self, silence: Duration) -> bool {
        let timeout = self.multiline.as_ref().and_then(|multiline| multiline.timeout);
        timeout.is_some_and(|timeout| silence >= timeout)
    }

    /// The next complete events, each with the offset of its first line.
    pub(super) fn read(&mut self, file: &mut impl ReadAt, offset: u64, writer: Writer) -> io::Result<FileLines> {
        let finished = writer == Writer::Finished;
        let Some(rules) = &self.multiline else {
            return self.lines.read(file, offset, finished);
        };
        let mut joiner = Joiner::default();
        let (mut end, mut invalid) = (offset, Vec::new());
        while joiner.events.is_empty() {
            let found = self.lines.read(file, end, finished)?;
            end = found.end;
            invalid.extend(found.invalid.offsets);
            if found.lines.is_empty() {
                if writer != Writer::Active {
                    joiner.flush();
                }
                break;
            }
            found.lines.into_iter().for_each(|line| joiner.push(rules, line));
        }
        let end = joiner.pending.first().map_or(end, |(start, _)| *start);
        let event_of = |line: u64| joiner.events[joiner.events.partition_point(|(start, _)| *start <= line) - 1].0;
        let offsets = invalid.into_iter().filter(|line| *line < end).map(event_of).collect();
        let handling = self.lines.on_invalid;
        Ok(FileLines {
            end,
            lines: joiner.events,
            invalid: InvalidLines { offsets, handling },
        })
    }
}

#[derive(Default)]
struct Joiner {
    events: Vec<(u64, Bytes)>,
    /// The lines of an event that may continue.
    pending: Vec<(u64, Bytes)>,
    pending_bytes: usize,
}

impl Joiner {
    fn push(&mut self, rules: &Multiline, line: (u64, Bytes)) {
        let joins = rules.joins(&line.1);
        if !joins && !rules.joins_next {
            self.flush();
        }
        self.pending_bytes += line.1.len() + 1;
        self.pending.push(line);
        let is_full = self.pending_bytes >= rules.bytes_max || self.pending.len() >= rules.lines_max;
        if is_full || !joins && rules.joins_next {
            self.flush();
        }
    }

    fn flush(&mut self) {
        match self.pending.as_slice() {
            [] => {}
            [line] => self.events.push(line.clone()),
            lines => {
                let bodies: Vec<&[u8]> = lines.iter().map(|(_, body)| &body[..]).collect();
                self.events.push((lines[0].0, bodies.join(&b'\n').into()));
            }
        }
        self.pending.clear();
        self.pending_bytes = 0;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    impl ReadAt for &[u8] {
        fn fill_at(&mut self, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
            io::Read::read(&mut self.get(offset as usize..).unwrap_or_default(), buffer)
        }
    }

    fn reader(pairs: &[(&str, &str)]) -> EventReader {
        let mut settings = Settings::of_pairs("a1.sources.r1", &[&[("multiline", "true")], pairs].concat());
        let multiline = Multiline::read(&mut settings);
        assert_eq!(settings.finish(), []);
        EventReader::new(usize::MAX, FileCharset::UTF_8, multiline)
    }

    fn read(reader: &mut EventReader, text: &str, offset: &mut u64, writer: Writer) -> Vec<String> {
        let mut events = Vec::new();
        loop {
            let found = reader.read(&mut text.as_bytes(), *offset, writer).unwrap();
            if found.lines.is_empty() {
                return events;
            }
            events.extend(found.lines.iter().map(|(_, body)| String::from_utf8_lossy(body).into_owned()));
            *offset = found.end;
        }
    }

    const TRACES: [(&str, &str); 3] = [
        ("multilinePattern", "^\\d"),
        ("multilinePatternBelong", "previous"),
        ("multilineMatched", "false"),
    ];

    #[test]
    fn the_position_stays_before_an_event_that_may_continue() {
        let (mut reader, mut offset) = (reader(&TRACES), 0);
        let text = "1 a\r\n\tat b\n2 c\n\tat d\n\tat";
        assert_eq!(read(&mut reader, text, &mut offset, Writer::Active), ["1 a\n\tat b"]);
        assert_eq!(offset, 11);
        assert_eq!(read(&mut reader, text, &mut 11, Writer::Idle), ["2 c\n\tat d"]);
        assert_eq!(read(&mut reader, text, &mut 11, Writer::Finished), ["2 c\n\tat d\n\tat"]);
    }

    #[test]
    fn lines_join_the_next_one_and_limits_end_an_event() {
        let mut continued = reader(&[("multilinePattern", ",$"), ("multilineMaxLines", "3")]);
        let events = read(&mut continued, "a,\nb\nc\n1,\n2,\n3,\n4\nd,\n", &mut 0, Writer::Active);
        assert_eq!(events, ["a,\nb", "c", "1,\n2,\n3,", "4"]);
        // An event may be longer than one read.
        let long = format!(" {}\n", "x".repeat(99_998));
        let mut limited = reader(&[&TRACES[..], &[("multilineMaxBytes", "600000")]].concat());
        let events = read(&mut limited, &long.repeat(8), &mut 0, Writer::Finished);
        assert_eq!(events.iter().map(String::len).collect::<Vec<_>>(), [599_999, 199_999]);
    }

    #[test]
    fn an_invalid_line_marks_its_event() {
        let mut reader = reader(&TRACES).on_invalid(OnInvalid::Replace);
        let found = reader.read(&mut &b"1\n2\n \xff\n3\n4\xff\n"[..], 0, Writer::Active).unwrap();
        assert_eq!((found.lines.len(), found.invalid.offsets), (3, vec![2]));
    }

    #[test]
    fn multiline_and_its_pattern_need_each_other() {
        for pair in [("multiline", "true"), ("multilinePattern", "^a")] {
            let mut settings = Settings::of_pairs("a1.sources.r1", &[pair]);
            assert!(Multiline::read(&mut settings).is_none() && settings.has_errors());
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 64, rng_seed: proptest::test_runner::RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn events_are_the_same_however_the_file_grows(text in "[1a\n]{0,60}x", step in 1usize..9, joins_next: bool) {
            let belong = if joins_next { "next" } else { "previous" };
            let mut reader = reader(&[("multilinePattern", "^a"), ("multilinePatternBelong", belong), ("multilineMaxLines", "4")]);
            let (mut offset, mut events) = (0, Vec::new());
            for length in (0..text.len()).step_by(step) {
                events.extend(read(&mut reader, &text[..length], &mut offset, Writer::Active));
            }
            events.extend(read(&mut reader, &text, &mut offset, Writer::Finished));
            prop_assert_eq!(&events, &read(&mut reader, &text, &mut 0, Writer::Finished));
            prop_assert_eq!(events.join("\n"), text);
        }
    }
}
