//! Time zones as users name them, and the local time of an instant.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use jiff::civil::{DateTime, Time};
use jiff::tz::{Offset, TimeZone};
use jiff::{SignedDuration, Timestamp};

use crate::settings::Settings;

/// A time without a year may be so far ahead of our clock; a later one was last year's.
const AHEAD_MS_MAX: i64 = 31 * 86_400_000;

/// Those of `java.time.ZoneId.SHORT_IDS` that the time zone database lacks.
const SHORT_NAMES: &str = "ACT=Australia/Darwin AET=Australia/Sydney AGT=America/Argentina/Buenos_Aires ART=Africa/Cairo \
    AST=America/Anchorage BET=America/Sao_Paulo BST=Asia/Dhaka CAT=Africa/Harare CNT=America/St_Johns CST=America/Chicago \
    CTT=Asia/Shanghai EAT=Africa/Addis_Ababa ECT=Europe/Paris IET=America/Indiana/Indianapolis IST=Asia/Kolkata JST=Asia/Tokyo \
    MIT=Pacific/Apia NET=Asia/Yerevan NST=Pacific/Auckland PLT=Asia/Karachi PNT=America/Phoenix PRT=America/Puerto_Rico \
    PST=America/Los_Angeles SST=Pacific/Guadalcanal VST=Asia/Ho_Chi_Minh";

/// The offset for each abbreviation that is in use this year; `None` if it has several meanings.
static ABBREVIATIONS: LazyLock<BTreeMap<String, Option<Offset>>> = LazyLock::new(|| {
    let mut offsets = BTreeMap::new();
    for zone in jiff::tz::db().available().filter_map(|name| TimeZone::get(name.as_str()).ok()) {
        for quarter in 0..4 {
            let info = zone.to_offset_info(Timestamp::now() - SignedDuration::from_hours(quarter * 91 * 24));
            let known = offsets.entry(info.abbreviation().to_owned()).or_insert(Some(info.offset()));
            known.take_if(|offset| *offset != info.offset());
        }
    }
    offsets
});

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Zone(TimeZone);

impl Zone {
    /// The zone of `-Duser.timezone`, or else of `TZ` or this machine; UTC if it has none.
    pub(crate) fn local(settings: &mut Settings) -> Zone {
        let outside = settings.outside();
        let zone = match (outside.java_property("user.timezone"), outside.environment.get("TZ")) {
            (Some(name), _) => Zone::named(name).ok_or_else(|| format!("-Duser.timezone={name}")),
            (None, Some(name)) => TimeZone::try_system().map(Zone).map_err(|_| format!("TZ={name}")),
            (None, None) => Ok(Zone(TimeZone::system())),
        };
        zone.unwrap_or_else(|option| {
            settings.refuse("type", format!("{option} is not a known time zone, such as UTC or Europe/Berlin"));
            Zone::UTC
        })
    }

    /// The zone that a key names, or else the local one.
    pub(crate) fn read_or_local(settings: &mut Settings, key: &str) -> Zone {
        match settings.optional(key) {
            Some(_) => Zone::read(settings, key, Zone::UTC),
            None => Zone::local(settings),
        }
    }

    pub(crate) const UTC: Zone = Zone(TimeZone::UTC);

    pub(crate) fn read(settings: &mut Settings, key: &str, default: Zone) -> Zone {
        let allowed = "a time zone such as UTC, +02:00 or Europe/Berlin";
        settings.parsed(key, default, allowed, Zone::named)
    }

    /// `Europe/Berlin`, `UTC`, `GMT+8`, `+05:30`, and Java's short names such as `JST`.
    pub(crate) fn named(name: &str) -> Option<Zone> {
        let offset = ["UTC", "GMT", "Etc/UTC", "Etc/GMT", "Z"]
            .iter()
            .find(|prefix| name.eq_ignore_ascii_case(prefix))
            .map(|_| 0)
            .or_else(|| {
                let offset = name.strip_prefix("GMT").or_else(|| name.strip_prefix("UTC"));
                offset_seconds(offset.unwrap_or(name))
            });
        match offset {
            Some(seconds) => Zone::fixed(seconds),
            None => {
                let place = SHORT_NAMES.split(' ').find_map(|pair| pair.strip_prefix(name)?.strip_prefix('='));
                TimeZone::get(place.unwrap_or(name)).ok().map(Zone)
            }
        }
    }

    /// The offset that an abbreviation such as `KST` stands for, if all places agree.
    pub(crate) fn abbreviated(abbreviation: &str) -> Option<Zone> {
        ABBREVIATIONS.get(abbreviation)?.map(|offset| Zone(TimeZone::fixed(offset)))
    }

    /// Like [`Zone::epoch_ms`], if this zone has that abbreviation then. It tells the two passes of an hour apart.
    pub(crate) fn epoch_ms_as(&self, shown: DateTime, abbreviation: &str) -> Option<i64> {
        let ambiguous = self.0.to_ambiguous_timestamp(shown);
        let mut instants = [ambiguous.earlier(), ambiguous.later()].into_iter().flatten();
        let found = instants.find(|instant| self.0.to_offset_info(*instant).abbreviation() == abbreviation);
        found.map(Timestamp::as_millisecond)
    }

    /// The zone that is always so many seconds ahead of UTC.
    pub(crate) fn fixed(seconds: i32) -> Option<Zone> {
        Offset::from_seconds(seconds).ok().map(|offset| Zone(TimeZone::fixed(offset)))
    }

    /// Milliseconds since 1970 at which clocks show this; `None` for a date that does not exist. Of an hour that comes twice it is the first.
    pub(crate) fn epoch_ms(&self, shown: DateTime) -> Option<i64> {
        self.0.to_timestamp(shown).ok().map(Timestamp::as_millisecond)
    }

    /// The instant at which clocks show what `change` makes of the local time of `epoch_ms`.
    ///
    /// Like Java's `Calendar`, it takes the later instant where clocks are put forward or back.
    pub(crate) fn with_local_time(&self, epoch_ms: i64, change: impl FnOnce(Time) -> Time) -> Option<i64> {
        let local = self.0.to_datetime(Timestamp::from_millisecond(epoch_ms).ok()?);
        let changed = self.0.to_ambiguous_timestamp(local.date().to_datetime(change(local.time())));
        changed.later().ok().map(Timestamp::as_millisecond)
    }

    /// The same instant as if it were in UTC: what clocks show.
    pub(crate) fn shown_ms(&self, epoch_ms: i64) -> i64 {
        let offset = Timestamp::from_millisecond(epoch_ms).map_or(0, |instant| self.0.to_offset(instant).seconds());
        epoch_ms + i64::from(offset) * 1000
    }
}

/// For a date without a year: the latest time that is at most a month ahead. `in_year` returns the time if the date exists in a year.
pub(crate) fn in_latest_year(now_ms: i64, in_year: impl FnMut(i16) -> Option<i64>) -> Option<i64> {
    let this_year = TimeZone::UTC.to_datetime(Timestamp::from_millisecond(now_ms).ok()?).year();
    // February 29 may be years ago.
    let years = (this_year - 8..=this_year + 1).rev();
    years.filter_map(in_year).find(|time| *time <= now_ms + AHEAD_MS_MAX)
}

/// `+8`, `-05:30`, `+0530`.
pub(crate) fn offset_seconds(text: &str) -> Option<i32> {
    let (sign, rest) = match text.as_bytes().first()? {
        b'+' => (1, &text[1..]),
        b'-' => (-1, &text[1..]),
        _ => return None,
    };
    let (hours, minutes) = match rest.split_once(':') {
        Some(parts) => parts,
        None if rest.len() == 4 => rest.split_at_checked(2)?,
        None => (rest, "0"),
    };
    let part = |text: &str, max: i32| -> Option<i32> {
        let is_number = (1..=2).contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_digit());
        text.parse().ok().filter(|value| is_number && *value <= max)
    };
    Some(sign * (part(hours, 18)? * 3600 + part(minutes, 59)? * 60))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_local_zone_is_that_of_javas_options_or_is_refused() {
        let local = |property: Option<&str>, options: &str| {
            let outside = dohle_agent_config::Outside {
                properties: property
                    .iter()
                    .map(|name| ("user.timezone".to_owned(), (*name).to_owned()))
                    .collect(),
                environment: [("JAVA_OPTS".to_owned(), options.to_owned())].into(),
                class_path: Vec::new(),
            };
            let mut settings = Settings::of_pairs("a1.sources.r1", &[]).with_outside(&outside);
            let zone = Zone::local(&mut settings);
            (!settings.has_errors()).then(|| zone.shown_ms(0) / 3_600_000)
        };
        assert_eq!(local(None, "-Xmx1g -Duser.timezone=Asia/Seoul"), Some(9));
        assert_eq!(local(Some("CTT"), "-Duser.timezone=Asia/Seoul"), Some(8));
        assert_eq!(local(Some("Asia/Soul"), ""), None);
        assert!(SHORT_NAMES.split(' ').all(|pair| Zone::named(&pair[..3]).is_some()));
    }

    #[test]
    fn zones_have_names_and_offsets() {
        let noon = jiff::civil::date(2026, 1, 2).at(12, 0, 0, 0);
        let utc = Zone::UTC.epoch_ms(noon).unwrap();
        for (name, hours_ahead) in [("UTC", 0.0), ("GMT+8", 8.0), ("GMT-03:30", -3.5), ("+0530", 5.5)] {
            let zone = Zone::named(name).unwrap();
            assert_eq!(zone.epoch_ms(noon).unwrap(), utc - (hours_ahead * 3_600_000.0) as i64, "{name}");
            assert_eq!(zone.shown_ms(zone.epoch_ms(noon).unwrap()), utc, "{name}");
        }
        for name in ["", "GMT+", "Nowhere/Land", "+99", "+1:2:3", "GMT+é"] {
            assert_eq!(Zone::named(name), None, "{name}");
        }
    }
}
