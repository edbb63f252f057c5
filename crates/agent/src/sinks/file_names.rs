//! Which file, or object, an event belongs to.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::event::Taken;
use crate::limits::FILE_NAME_BYTES_MAX;
use crate::settings::Settings;
use crate::sink::Delivered;
use crate::template::{Template, timestamp_ms};
use crate::zone::Zone;

pub(super) struct FileNames {
    folder: Template,
    prefix: Template,
    zone: Zone,
    uses_own_time: bool,
    /// Times are rounded down to a multiple of this.
    round: Option<Duration>,
}

impl FileNames {
    /// `folder` is a part of the key `path`.
    pub(super) fn read(settings: &mut Settings, folder: &str) -> Option<FileNames> {
        let prefix = settings.text_or("filePrefix", "FlumeData");
        let mut template = |key: &str, text: &str| {
            let template = normal(text).and_then(|_| Template::parse(text));
            template.map_err(|reason| settings.refuse(key, reason)).ok()
        };
        let (folder, prefix) = (template("path", folder), template("filePrefix", &prefix));
        let unit = match settings.one_of("roundUnit", "second", &["second", "minute", "hour"]) {
            "second" => 1,
            "minute" => 60,
            _ => 3600,
        };
        let round = Duration::from_secs(unit * settings.number("roundValue", 1, 1..=60));
        Some(FileNames {
            zone: Zone::read(settings, "timeZone", Zone::local()),
            uses_own_time: settings.flag("useLocalTimeStamp", false),
            round: settings.flag("round", false).then_some(round),
            folder: folder?,
            prefix: prefix?,
        })
    }

    /// The places of events in the batch, by folder and beginning of the name. Those whose headers make no name are refused.
    pub(super) fn share_out(&self, batch: &[Taken], now_ms: i64) -> (BTreeMap<String, Vec<usize>>, Delivered) {
        let (mut by_name, mut refused) = (BTreeMap::<String, Vec<usize>>::new(), Vec::new());
        for (place, taken) in batch.iter().enumerate() {
            match self.of(taken, now_ms) {
                Ok(name) => by_name.entry(name).or_default().push(place),
                Err(reason) => refused.push((place, reason)),
            }
        }
        (by_name, Delivered { refused })
    }

    fn of(&self, taken: &Taken, now_ms: i64) -> Result<String, String> {
        let headers = &taken.event.headers;
        let mut time_ms = timestamp_ms(headers).filter(|_| !self.uses_own_time).unwrap_or(now_ms);
        if let Some(round) = self.round {
            time_ms -= self.zone.shown_ms(time_ms).rem_euclid(round.as_millis() as i64);
        }
        let [folder, prefix] = [&self.folder, &self.prefix].map(|part| part.fill(headers, time_ms, &self.zone));
        normal(&format!("{folder}/{prefix}"))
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
        let names = FileNames::read(&mut Settings::of_pairs("a1.sinks.k1", &pairs), "/x/%H%M/%S").unwrap();
        let mut events = batch(&["one"]);
        // 2026-01-05 00:07:05 UTC.
        events[0].event.headers.insert("timestamp".to_owned(), "1767571625000".to_owned());
        assert_eq!(names.of(&events[0], 0).unwrap(), "/x/0530/00/e");
    }

    #[test]
    fn no_header_leads_out_of_the_folder() {
        let names = FileNames::read(&mut Settings::of_pairs("a1.sinks.k1", &[]), "/x/%{host}/").unwrap();
        let mut events = batch(&[""; 5]);
        for (taken, host) in events.iter_mut().zip(["a..b", "", "../y", "a\nb", &"a".repeat(9000)]) {
            taken.event.headers.insert("host".to_owned(), host.to_owned());
        }
        let (by_name, delivered) = names.share_out(&events, 0);
        assert!(by_name.keys().eq(["/x/FlumeData", "/x/a..b/FlumeData"]));
        assert!(delivered.refused.iter().map(|(place, _)| *place).eq(2..5));
    }
}
