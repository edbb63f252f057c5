//! Times in the form of a pattern of Java's, such as `yyyy-MM-dd HH:mm:ss`.

use dohle_service::clock::now_ms;
use jiff::civil::{Date, DateTime, Time};

use super::time_names::TimeNames;
use crate::settings::Settings;
use crate::zone::{Zone, in_latest_year, offset_seconds};

/// The abbreviations that Flume reads for `z`. It takes each for a place, whatever the season.
const ZONE_NAMES: [(&[&str], &str); 5] = [
    (&["UT", "UTC", "GMT"], "UTC"),
    (&["EST", "EDT"], "America/New_York"),
    (&["CST", "CDT"], "America/Chicago"),
    (&["MST", "MDT"], "America/Denver"),
    (&["PST", "PDT"], "America/Los_Angeles"),
];

/// Completes "it must be".
pub(super) const ALLOWED: &str =
    "a time such as yyyy-MM-dd HH:mm:ss, with the letters y, Y, M, d, D, E, H, h, k, K, a, m, s, S, X, z and Z";

#[derive(Debug, PartialEq, Eq)]
pub(super) struct TimePattern {
    parts: Vec<Part>,
    names: TimeNames,
}

#[derive(Debug, PartialEq, Eq)]
enum Part {
    /// A letter of the pattern, and how often it stands there.
    Number(char, usize),
    MonthName,
    /// Of a day: it says nothing new.
    Name,
    /// AM or PM.
    HalfDay,
    Offset,
    /// An abbreviation such as `GMT`.
    ZoneName,
    /// An offset, or a name such as `Europe/Berlin`.
    ZoneId,
    Text(char),
}

/// What a text has said so far.
#[derive(Default)]
struct Fields {
    year: Option<i32>,
    month: Option<i32>,
    day: Option<i32>,
    day_of_year: Option<i32>,
    hour: i32,
    half_day_hour: Option<i32>,
    is_afternoon: bool,
    minute: i32,
    second: i32,
    nanos: i32,
    zone: Option<Zone>,
}

impl TimePattern {
    pub(super) fn read(settings: &mut Settings, key: &str) -> Option<TimePattern> {
        let text = settings.text(key);
        if text.is_empty() {
            return None;
        }
        let pattern = TimePattern::parse(&text);
        if pattern.is_none() {
            settings.refuse(key, format!("it must be {ALLOWED}"));
        }
        pattern.map(|pattern| pattern.in_locale(settings, key))
    }

    /// Makes it read the names of the agent's locale, too.
    pub(super) fn in_locale(mut self, settings: &mut Settings, key: &str) -> TimePattern {
        if self
            .parts
            .iter()
            .any(|part| matches!(part, Part::MonthName | Part::Name | Part::HalfDay))
        {
            match TimeNames::local(settings.outside()) {
                Ok(names) => self.names = names,
                Err(option) => settings.refuse(key, format!("it has names, and {option} is not a known language")),
            }
        }
        self
    }

    pub(super) fn has_date(&self) -> bool {
        self.parts.iter().any(|part| matches!(part, Part::Number('y' | 'd' | 'D', _)))
    }

    pub(super) fn has_year(&self) -> bool {
        self.parts.iter().any(|part| matches!(part, Part::Number('y', _)))
    }

    pub(super) fn parse(text: &str) -> Option<TimePattern> {
        let mut parts = Vec::new();
        let mut rest = text.chars().peekable();
        let mut is_quoted = false;
        while let Some(letter) = rest.next() {
            if letter == '\'' {
                match rest.next_if_eq(&'\'') {
                    Some(quote) => parts.push(Part::Text(quote)),
                    None => is_quoted = !is_quoted,
                }
                continue;
            }
            if is_quoted || !letter.is_ascii_alphabetic() {
                parts.push(Part::Text(letter));
                continue;
            }
            let mut width = 1;
            while rest.next_if_eq(&letter).is_some() {
                width += 1;
            }
            parts.push(match letter {
                'M' if width > 2 => Part::MonthName,
                'Y' => Part::Number('y', width),
                'a' => Part::HalfDay,
                'y' | 'M' | 'd' | 'D' | 'H' | 'h' | 'k' | 'K' | 'm' | 's' | 'S' => Part::Number(letter, width),
                'E' => Part::Name,
                'Z' if width > 2 => Part::ZoneId,
                'X' | 'Z' => Part::Offset,
                'z' => Part::ZoneName,
                _ => return None,
            });
        }
        Some(TimePattern {
            parts,
            names: TimeNames::default(),
        })
    }

    /// Since 1970; `None` if the text has another form. Without an offset in the text it is a time of `zone`.
    pub(super) fn millis(&self, text: &str, zone: &Zone) -> Option<i64> {
        let mut fields = Fields::default();
        let (mut rest, mut abbreviation) = (text, None);
        for (at, part) in self.parts.iter().enumerate() {
            match part {
                Part::Text(letter) => rest = rest.strip_prefix(|found: char| found.eq_ignore_ascii_case(letter))?,
                Part::MonthName => fields.month = Some(self.names.month(&mut rest)?),
                Part::Name => self.names.skip_day(&mut rest),
                Part::HalfDay => fields.is_afternoon = self.names.is_afternoon(&mut rest)?,
                Part::ZoneName => abbreviation = Some(take(&mut rest, |letter| letter.is_ascii_alphabetic(), usize::MAX)),
                Part::ZoneId if rest.starts_with(char::is_alphabetic) => {
                    let name = take(
                        &mut rest,
                        |letter| letter.is_ascii_alphanumeric() || "/_+-".contains(letter),
                        usize::MAX,
                    );
                    fields.zone = Some(Zone::named(name)?);
                }
                Part::Offset | Part::ZoneId => {
                    let text = take(&mut rest, |letter| letter.is_ascii_digit() || "+-:Zz".contains(letter), usize::MAX);
                    fields.zone = Some(Zone::fixed(if matches!(text, "Z" | "z") { 0 } else { offset_seconds(text)? })?);
                }
                Part::Number(letter, width) => {
                    // Only what follows tells where digits without a sign between them end.
                    let is_fixed = matches!(self.parts.get(at + 1), Some(Part::Number(..)));
                    let digits_max = if is_fixed { 9.min(*width) } else { 9 };
                    fields.set(*letter, *width, take(&mut rest, |letter| letter.is_ascii_digit(), digits_max))?;
                }
            }
            // Many languages end their abbreviations with a period.
            if matches!(part, Part::MonthName | Part::Name | Part::HalfDay)
                && (rest.starts_with("..") || self.parts.get(at + 1) != Some(&Part::Text('.')))
            {
                rest = rest.strip_prefix('.').unwrap_or(rest);
            }
        }
        let in_year = |year| match abbreviation {
            Some(name) => in_abbreviated_zone(fields.shown(year)?, name, zone),
            None => fields.zone.as_ref().unwrap_or(zone).epoch_ms(fields.shown(year)?),
        };
        match fields.year {
            _ if !rest.is_empty() => None,
            Some(year) => in_year(i16::try_from(year).ok()?),
            None if fields.month.or(fields.day_of_year).is_some() => in_latest_year(now_ms(), in_year),
            None if fields.day.is_some() => None,
            None => in_year(1970),
        }
    }
}

/// The configured zone comes first, because `CST` and `IST` mean several things.
fn in_abbreviated_zone(shown: DateTime, name: &str, configured: &Zone) -> Option<i64> {
    configured
        .epoch_ms_as(shown, name)
        .or_else(|| match ZONE_NAMES.iter().find(|(names, _)| names.contains(&name)) {
            Some((_, place)) => Zone::named(place)?.epoch_ms(shown),
            None => Zone::abbreviated(name)?.epoch_ms(shown),
        })
}

impl Fields {
    fn set(&mut self, letter: char, width: usize, digits: &str) -> Option<()> {
        let number: i32 = digits.parse().ok()?;
        match letter {
            'y' if width == 2 && digits.len() == 2 => self.year = Some(if number < 70 { 2000 + number } else { 1900 + number }),
            'y' => self.year = Some(number),
            'M' => self.month = Some(number),
            'd' => self.day = Some(number),
            'D' => self.day_of_year = Some(number),
            'H' => self.hour = number,
            'k' => self.hour = if number == 24 { 0 } else { number },
            'h' | 'K' => self.half_day_hour = Some((number <= 12).then_some(number % 12)?),
            'm' => self.minute = number,
            's' => self.second = number,
            _ => self.nanos = number * 10i32.pow(9 - digits.len() as u32),
        }
        Some(())
    }

    fn shown(&self, year: i16) -> Option<DateTime> {
        let small = |number: i32| i8::try_from(number).ok();
        let mut date = Date::new(year, small(self.month.unwrap_or(1))?, small(self.day.unwrap_or(1))?).ok()?;
        if let Some(day) = self.day_of_year {
            date = date.with().day_of_year(i16::try_from(day).ok()?).build().ok()?;
        }
        let hour = self
            .half_day_hour
            .map_or(self.hour, |hour| hour + 12 * i32::from(self.is_afternoon));
        let time = Time::new(small(hour)?, small(self.minute)?, small(self.second)?, self.nanos).ok()?;
        Some(date.to_datetime(time))
    }
}

/// Takes characters from the front, as many as are wanted.
fn take<'a>(rest: &mut &'a str, is_wanted: impl Fn(char) -> bool, count_max: usize) -> &'a str {
    let end = rest.char_indices().take(count_max).take_while(|(_, letter)| is_wanted(*letter));
    let end = end.last().map_or(0, |(at, letter)| at + letter.len_utf8());
    let (taken, left) = rest.split_at(end);
    *rest = left;
    taken
}

#[cfg(test)]
mod tests {
    use super::*;

    fn millis(pattern: &str, text: &str) -> Option<i64> {
        TimePattern::parse(pattern).unwrap().millis(text, &Zone::UTC)
    }

    #[test]
    fn times_of_logs_are_read() {
        assert_eq!(millis("yyyy-MM-dd HH:mm", "2012-10-18 18:47"), Some(1_350_586_020_000));
        assert_eq!(
            millis("dd/MMM/yyyy:HH:mm:ss Z", "10/Oct/2000:13:55:36 -0700"),
            Some(971_211_336_000)
        );
        assert_eq!(millis("yyyyMMddHHmmssSSS", "20121018184700250"), Some(1_350_586_020_250));
        assert_eq!(
            millis("EEE, d MMM yy 'at' H:m", "Thu, 18 October 12 at 18:47"),
            Some(1_350_586_020_000)
        );
    }

    #[test]
    fn names_are_read_in_the_locale_and_in_english() {
        for (language, pattern, text) in [
            ("ko", "yyyy MMM d (E) a h:mm", "2026 11월 5 (목) 오후 3:30"),
            ("ko", "EEE MMM d yyyy h:mm a", "Thu Nov 5 2026 3:30 PM"),
            ("zh", "yyyy年MMMMd日EEEEah:mm", "2026年十一月5日星期四下午3:30"),
            ("fr", "EEE d MMM yyyy HH:mm", "jeu. 5 nov. 2026 15:30"),
            ("de", "EEE, d. MMM. yyyy HH:mm", "Do., 5. Nov. 2026 15:30"),
            ("fi", "d. MMMM yyyy HH:mm", "5. marraskuuta 2026 15:30"),
            ("ru", "d MMMM yyyy HH:mm", "5 Ноября 2026 15:30"),
        ] {
            let names = TimeNames::of(language, "").unwrap();
            let pattern = TimePattern {
                names,
                ..TimePattern::parse(pattern).unwrap()
            };
            assert_eq!(pattern.millis(text, &Zone::UTC), millis("yyyyMMddHHmm", "202611051530"), "{text}");
        }
        assert_eq!(TimeNames::of("xx", "KR"), None);
    }

    #[test]
    fn an_abbreviated_zone_is_the_configured_one_or_has_one_meaning() {
        let pattern = TimePattern::parse("yyyy-MM-dd HH:mm z").unwrap();
        for (name, configured, utc) in [
            ("KST", "UTC", Some("2026-10-24 17:30")),
            ("CST", "Asia/Shanghai", Some("2026-10-24 18:30")),
            ("CEST", "Europe/Berlin", Some("2026-10-25 00:30")),
            ("CET", "Europe/Berlin", Some("2026-10-25 01:30")),
            ("IST", "UTC", None),
        ] {
            let read = pattern.millis(&format!("2026-10-25 02:30 {name}"), &Zone::named(configured).unwrap());
            assert_eq!(read, utc.and_then(|utc| millis("yyyy-MM-dd HH:mm", utc)), "{name}");
        }
    }

    #[test]
    fn a_date_without_a_year_is_recent() {
        let days_ago = (now_ms() - millis("MMM d", "Mar 5").unwrap()) / 86_400_000;
        assert!((-31..=366).contains(&days_ago), "{days_ago}");
    }

    #[test]
    fn other_texts_are_no_times() {
        for text in ["", "2012-10-18", "2012-13-18 18:47", "2012-10-18 18:47 x", "é"] {
            assert_eq!(millis("yyyy-MM-dd HH:mm", text), None, "{text}");
        }
        assert_eq!(TimePattern::parse("yyyy QQ"), None);
    }
}
