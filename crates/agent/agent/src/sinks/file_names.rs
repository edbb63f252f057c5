//! Which file, or object, an event belongs to.

use std::collections::BTreeMap;

use jiff::civil::time;

use super::file_form::Form;
use crate::event::Taken;
use crate::failure::Failure;
use crate::limits::FILE_NAME_BYTES_MAX;
use crate::settings::Settings;
use crate::sink::{Delivered, probe_name};
use crate::template::{Template, timestamp_ms};
use crate::zone::Zone;

pub(super) struct FileNames {
    /// The base of a folder that does not begin with a slash.
    home: String,
    folder: Template,
    prefix: Template,
    zone: Zone,
    uses_own_time: bool,
    rounding: Option<Rounding>,
}

/// One field of the local time is rounded down to a multiple of a number. Larger fields stay, and smaller ones become zero.
#[derive(Clone, Copy)]
enum Rounding {
    Seconds(i8),
    Minutes(i8),
    Hours(i8),
}

impl Rounding {
    fn read(settings: &mut Settings) -> Option<Rounding> {
        let unit = settings.text_or("roundUnit", "second").to_ascii_lowercase();
        settings.optional("roundValue");
        if !settings.flag("round", false) {
            return None;
        }
        let value = settings.number("roundValue", 1, 1..=60);
        match unit.as_str() {
            "second" => Some(Rounding::Seconds(value)),
            "minute" => Some(Rounding::Minutes(value)),
            "hour" => {
                if value > 24 {
                    settings.warn("roundValue", "hours are rounded within their day, so it has the effect of 24");
                }
                Some(Rounding::Hours(value))
            }
            _ => {
                settings.warn("roundUnit", "it must be second, minute or hour; as in Flume, times are not rounded");
                None
            }
        }
    }

    fn apply(self, time_ms: i64, zone: &Zone) -> i64 {
        let rounded = zone.with_local_time(time_ms, |local| match self {
            Rounding::Seconds(step) => time(local.hour(), local.minute(), local.second() / step * step, 0),
            Rounding::Minutes(step) => time(local.hour(), local.minute() / step * step, 0, 0),
            Rounding::Hours(step) => time(local.hour() / step * step, 0, 0, 0),
        });
        rounded.unwrap_or(time_ms)
    }
}

impl FileNames {
    /// `folder` is a part of the key `path`.
    pub(super) fn read(settings: &mut Settings, home: &str, folder: &str) -> Option<FileNames> {
        let prefix = settings.text_or("filePrefix", "FlumeData");
        let mut template = |key: &str, text: &str| {
            let template = normal(text).and_then(|_| Template::parse(text));
            template.map_err(|reason| settings.refuse(key, reason)).ok()
        };
        let (folder, prefix) = (template("path", folder), template("filePrefix", &prefix));
        Some(FileNames {
            zone: Zone::read_or_local(settings, "timeZone"),
            uses_own_time: settings.flag("useLocalTimeStamp", false),
            rounding: Rounding::read(settings),
            home: home.to_owned(),
            folder: folder?,
            prefix: prefix?,
        })
    }

    /// The places of events in the batch, by folder and beginning of the name. Those whose headers make no name are refused.
    pub(super) fn share_out(&self, batch: &[Taken], now_ms: i64) -> (BTreeMap<String, Vec<usize>>, Delivered) {
        let (mut by_name, mut refused) = (BTreeMap::<String, Vec<usize>>::new(), Vec::new());
        for (index, taken) in batch.iter().enumerate() {
            match self.of(taken, now_ms) {
                Ok(name) => by_name.entry(name).or_default().push(index),
                Err(reason) => refused.push((index, reason)),
            }
        }
        (by_name, Delivered::except(refused))
    }

    /// Whether headers select the name.
    pub(super) fn is_routed(&self) -> bool {
        self.folder.has_headers() || self.prefix.has_headers()
    }

    /// See [`Sink::time_header`](crate::sink::Sink::time_header). With `useLocalTimeStamp`, the time of delivery is what is asked for.
    pub(super) fn time_header(&self, form: &Form) -> Option<&'static str> {
        let has_time = self.folder.has_time() || self.prefix.has_time() || matches!(form, Form::Sequence(_));
        (has_time && !self.uses_own_time).then_some("timestamp")
    }

    /// A new name in the deepest folder that all events share.
    pub(super) fn for_probe(&self) -> Result<String, Failure> {
        let prefix = self.folder.fixed_prefix();
        let folder = self.folder.fixed().unwrap_or(prefix.rsplit_once('/').unwrap_or_default().0);
        let home = if prefix.starts_with('/') { "" } else { &self.home };
        normal(&format!("{home}/{folder}/{}", probe_name())).map_err(Failure::new)
    }

    fn of(&self, taken: &Taken, now_ms: i64) -> Result<String, String> {
        let headers = &taken.event.headers;
        let time_ms = timestamp_ms(headers).filter(|_| !self.uses_own_time).unwrap_or(now_ms);
        let rounded_ms = self.rounding.map_or(time_ms, |rounding| rounding.apply(time_ms, &self.zone));
        let [folder, prefix] = [&self.folder, &self.prefix].map(|part| part.fill_rounded(headers, time_ms, rounded_ms, &self.zone));
        let home = if folder.starts_with('/') { "" } else { &self.home };
        normal(&format!("{home}/{folder}/{prefix}"))
    }
}

/// The name with one slash before each part. Senders choose headers, and must not choose a place outside of the folder by them.
fn normal(name: &str) -> Result<String, String> {
    if name.len() > FILE_NAME_BYTES_MAX {
        return Err(format!("a path has at most {FILE_NAME_BYTES_MAX} bytes, not {}", name.len()));
    }
    if name.contains(char::is_control) || name.split('/').any(|part| part == "..") {
        return Err(format!("the path {name:?} must have neither .. nor control characters"));
    }
    let (folder, file) = name.rsplit_once('/').unwrap_or(("", name));
    let folders = folder.split('/').filter(|part| !matches!(*part, "" | "."));
    Ok(folders.chain([file]).flat_map(|part| ["/", part]).collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sinks::test_server::batch;

    #[test]
    fn times_in_names_are_rounded_down() {
        let pairs = [
            ("filePrefix", "e"),
            ("round", "true"),
            ("roundValue", "10"),
            ("roundUnit", "minute"),
            ("timeZone", "+05:30"),
        ];
        let names = FileNames::read(&mut Settings::of_pairs("a1.sinks.k1", &pairs), "", "/x/%H%M/%S").unwrap();
        let mut events = batch(&["one"]);
        // 2026-01-05 00:07:05 UTC.
        events[0].event.headers.insert("timestamp".to_owned(), "1767571625000".to_owned());
        assert_eq!(names.of(&events[0], 0).unwrap(), "/x/0530/00/e");
    }

    #[test]
    fn a_field_is_rounded_within_the_next_larger_one() {
        // 2026-03-01 00:30:59.123 UTC, and 01:30 UTC on the days on which Berlin's clocks change in 2026.
        let (night, spring, autumn) = (1_772_325_059_123, 1_774_747_800_000, 1_792_891_800_000_i64);
        for (unit, value, zone, time_ms, expected) in [
            ("hour", "5", "UTC", night, "01-000000+0000"),
            ("hour", "7", "-03:30", night, "28-210000-0330"),
            ("HOUR", "24", "GMT+8", night, "01-000000+0800"),
            ("minute", "7", "UTC", night, "01-002800+0000"),
            ("second", "45", "UTC", night, "01-003045+0000"),
            ("day", "1", "UTC", night, "01-003059+0000"),
            ("hour", "6", "Europe/Berlin", spring, "29-000000+0100"),
            ("hour", "2", "Europe/Berlin", spring, "29-030000+0200"),
            ("hour", "6", "Europe/Berlin", autumn, "25-000000+0200"),
        ] {
            let pairs = [
                ("round", "true"),
                ("roundUnit", unit),
                ("roundValue", value),
                ("timeZone", zone),
                ("filePrefix", "%t"),
            ];
            let mut settings = Settings::of_pairs("a1.sinks.k1", &pairs);
            let names = FileNames::read(&mut settings, "", "/%d-%H%M%S%z").unwrap();
            assert!(!settings.has_errors(), "{pairs:?}");
            assert_eq!(
                names.of(&batch(&[""])[0], time_ms).unwrap(),
                format!("/{expected}/{time_ms}"),
                "{pairs:?}"
            );
        }
    }

    #[test]
    fn no_header_leads_out_of_the_folder() {
        let names = FileNames::read(&mut Settings::of_pairs("a1.sinks.k1", &[]), "", "/x/%{host}/").unwrap();
        let mut events = batch(&[""; 5]);
        for (taken, host) in events.iter_mut().zip(["a..b", "", "../y", "a\nb", &"a".repeat(9000)]) {
            taken.event.headers.insert("host".to_owned(), host.to_owned());
        }
        let (by_name, delivered) = names.share_out(&events, 0);
        assert!(by_name.keys().eq(["/x/FlumeData", "/x/a..b/FlumeData"]));
        assert!(delivered.refused.iter().map(|(index, _)| *index).eq(2..5));
    }
}
