//! Times as devices write them: RFC 5424 (ISO 8601), and RFC 3164 with the habits of many vendors.

use jiff::civil::DateTime;

use crate::zone::{Zone, in_latest_year, offset_seconds};

const MONTHS: [&[u8; 3]; 12] = [
    b"jan", b"feb", b"mar", b"apr", b"may", b"jun", b"jul", b"aug", b"sep", b"oct", b"nov", b"dec",
];

/// Against what a time is read that is not whole.
pub(super) struct Clock<'a> {
    pub(super) now_ms: i64,
    pub(super) zone: &'a Zone,
}

impl Clock<'_> {
    fn year(&self) -> i16 {
        let now = jiff::Timestamp::from_millisecond(self.now_ms).unwrap_or_default();
        jiff::tz::TimeZone::UTC.to_datetime(now).year()
    }
}

pub(super) fn is_blank(byte: u8) -> bool {
    matches!(byte, b' ' | b'\t')
}

/// Walks over a text.
struct Cursor<'a> {
    text: &'a [u8],
    at: usize,
}

impl Cursor<'_> {
    fn rest(&self) -> &[u8] {
        &self.text[self.at..]
    }

    fn skip(&mut self, byte: u8) -> Option<()> {
        (self.rest().first() == Some(&byte)).then(|| self.at += 1)
    }

    /// Skips spaces and tabs, of which there must be one.
    fn blanks(&mut self) -> Option<()> {
        let count = self.rest().iter().take_while(|byte| is_blank(**byte)).count();
        (count > 0).then(|| self.at += count)
    }

    fn number(&mut self, digits: std::ops::RangeInclusive<usize>) -> Option<i16> {
        let count = self
            .rest()
            .iter()
            .take(*digits.end())
            .take_while(|byte| byte.is_ascii_digit())
            .count();
        if !digits.contains(&count) {
            return None;
        }
        let value = self.rest()[..count]
            .iter()
            .fold(0, |value, digit| value * 10 + i16::from(digit - b'0'));
        self.at += count;
        Some(value)
    }

    /// `hh:mm:ss`, and a fraction behind a point or a comma, in nanoseconds.
    fn time_of_day(&mut self) -> Option<(i8, i8, i8, i32)> {
        let hour = self.number(2..=2)?;
        self.skip(b':')?;
        let minute = self.number(2..=2)?;
        self.skip(b':')?;
        let second = self.number(2..=2)?;
        let mut nanos = 0;
        if matches!(self.rest(), [b'.' | b',', b'0'..=b'9', ..]) {
            self.at += 1;
            let digits = self.rest().iter().take_while(|byte| byte.is_ascii_digit()).count();
            for index in 0..9 {
                let digit = if index < digits { self.rest()[index] - b'0' } else { 0 };
                nanos = nanos * 10 + i32::from(digit);
            }
            self.at += digits;
        }
        // A leap second is the last one of its minute.
        Some((hour as i8, minute as i8, second.min(59) as i8, nanos))
    }
}

/// `2026-12-23T07:34:14.123456+01:00`; without a zone it is the clock's. Returns milliseconds since 1970, and how many bytes it takes.
pub(super) fn iso(text: &[u8], clock: &Clock) -> Option<(i64, usize)> {
    let mut cursor = Cursor { text, at: 0 };
    let year = cursor.number(4..=4)?;
    cursor.skip(b'-')?;
    let month = cursor.number(2..=2)?;
    cursor.skip(b'-')?;
    let day = cursor.number(2..=2)?;
    if !matches!(cursor.rest().first(), Some(b'T' | b't' | b' ')) {
        return None;
    }
    cursor.at += 1;
    let (hour, minute, second, nanos) = cursor.time_of_day()?;
    let shown = DateTime::new(year, month as i8, day as i8, hour, minute, second, nanos).ok()?;
    let zone = cursor.rest().iter().take_while(|byte| !byte.is_ascii_whitespace()).count();
    let zone_text = std::str::from_utf8(&cursor.rest()[..zone]).ok()?;
    let epoch_ms = match zone_text {
        "" => clock.zone.epoch_ms(shown)?,
        "Z" | "z" => Zone::UTC.epoch_ms(shown)?,
        offset => Zone::UTC.epoch_ms(shown)? - i64::from(offset_seconds(offset)?) * 1000,
    };
    Some((epoch_ms, cursor.at + zone))
}

/// `Dec  3 07:34:14`, where some devices put the year behind the day or the time, a fraction, `*` or `.` in front (their clock is not
/// synchronized) and a zone behind it.
pub(super) fn bsd(text: &[u8], clock: &Clock) -> Option<(i64, usize)> {
    let mut cursor = Cursor { text, at: 0 };
    if matches!(cursor.rest().first(), Some(b'*' | b'.')) {
        cursor.at += 1;
    }
    let name = cursor.rest().get(..3)?.to_ascii_lowercase();
    let month = 1 + MONTHS.iter().position(|month| month[..] == name[..])? as i8;
    cursor.at += 3;
    cursor.blanks()?;
    let day = cursor.number(1..=2)? as i8;
    cursor.blanks()?;
    let mut year = year(&mut cursor);
    if year.is_some() {
        cursor.skip(b' ')?;
    }
    let (hour, minute, second, nanos) = cursor.time_of_day()?;
    if year.is_none() && cursor.rest().first() == Some(&b' ') {
        let before = cursor.at;
        cursor.at += 1;
        year = self::year(&mut cursor).filter(|year| !is_host(*year, cursor.rest(), clock));
        if year.is_none() {
            cursor.at = before;
        }
    }
    let offset_ms = offset_ms(&mut cursor).or_else(|| skip_utc(&mut cursor).then_some(0));
    let zone = if offset_ms.is_some() { &Zone::UTC } else { clock.zone };
    let in_year =
        |year: i16| Some(zone.epoch_ms(DateTime::new(year, month, day, hour, minute, second, nanos).ok()?)? - offset_ms.unwrap_or(0));
    let epoch_ms = match year {
        Some(year) => in_year(year)?,
        None => in_latest_year(clock.now_ms, in_year)?,
    };
    Some((epoch_ms, cursor.at))
}

/// Whether the `number` after a time of day is the name of a host instead of a year: it is in the future, and text follows.
fn is_host(number: i16, rest: &[u8], clock: &Clock) -> bool {
    number > clock.year() + 1 && rest.first().is_some_and(|byte| is_blank(*byte))
}

/// The length of what has the form of a time but cannot be read, such as `Okt  5 12:00:00` or a date of zeros.
pub(super) fn unreadable(text: &[u8]) -> Option<usize> {
    let mut cursor = Cursor { text, at: 0 };
    if let [b'A'..=b'Z', b'a'..=b'z', b'a'..=b'z', ..] = text {
        cursor.at = 3;
        cursor.blanks()?;
        cursor.number(1..=2)?;
        cursor.blanks()?;
        cursor.time_of_day()?;
        return Some(cursor.at);
    }
    for (digits, separator) in [(4, b'-'), (2, b'-'), (2, b'T')] {
        cursor.number(digits..=digits)?;
        cursor.skip(separator)?;
    }
    cursor.time_of_day()?;
    Some(cursor.at + cursor.rest().iter().take_while(|byte| b"Z+-:0123456789".contains(byte)).count())
}

/// Four digits between spaces.
fn year(cursor: &mut Cursor) -> Option<i16> {
    let before = cursor.at;
    let year = cursor.number(4..=4).filter(|year| (1970..2200).contains(year));
    // A colon with more behind it belongs to an IPv6 address, such as 2001:db8::1.
    let is_alone = matches!(cursor.rest(), [] | [b' ' | b'\t', ..] | [b':'] | [b':', b' ' | b'%', ..]);
    let year = year.filter(|_| is_alone);
    if year.is_none() {
        cursor.at = before;
    }
    year
}

/// An offset right after the time, such as `+08:00`.
fn offset_ms(cursor: &mut Cursor) -> Option<i64> {
    let word = cursor.rest().split(|byte| is_blank(*byte)).next()?;
    let word = word.strip_suffix(b":").unwrap_or(word);
    let (seconds, length) = (offset_seconds(std::str::from_utf8(word).ok()?)?, word.len());
    cursor.at += length;
    Some(i64::from(seconds) * 1000)
}

/// Other abbreviations of zones mean several things, and are left to the text.
fn skip_utc(cursor: &mut Cursor) -> bool {
    let found = [&b"Z"[..], b" UTC", b" GMT", b" Z"].into_iter().find(|name| {
        let rest = cursor.rest();
        rest.starts_with(name) && matches!(rest.get(name.len()), None | Some(b' ' | b':'))
    });
    cursor.at += found.map_or(0, <[u8]>::len);
    found.is_some()
}

#[cfg(test)]
mod tests {
    use super::*;
    use dohle_text::date_format::format_ms;

    /// 2026-01-05 12:00 UTC.
    const NOW_MS: i64 = 1_767_614_400_000;

    fn read(text: &str) -> Option<String> {
        let zone = Zone::named("+01:00").unwrap();
        let clock = Clock {
            now_ms: NOW_MS,
            zone: &zone,
        };
        let (ms, length) = iso(text.as_bytes(), &clock).or_else(|| bsd(text.as_bytes(), &clock))?;
        Some(format!("{} {:?}", format_ms("yyyy-MM-dd HH:mm:ss.SSS", ms), &text[length..]))
    }

    #[test]
    fn times_of_all_devices() {
        for (text, expected) in [
            ("2003-10-11T22:14:15.003Z host", "2003-10-11 22:14:15.003 \" host\""),
            ("2003-08-24T05:14:15.000003-07:00 h", "2003-08-24 12:14:15.000 \" h\""),
            ("2026-01-05T13:00:00 h", "2026-01-05 12:00:00.000 \" h\""),
            ("Jan  5 13:00:01 h", "2026-01-05 12:00:01.000 \" h\""),
            ("Dec 31 23:59:59 h", "2025-12-31 22:59:59.000 \" h\""),
            ("Jan 25 13:00:00 h", "2026-01-25 12:00:00.000 \" h\""),
            ("Feb 29 13:00:00 h", "2024-02-29 12:00:00.000 \" h\""),
            ("Mar 1 2020 13:00:00 h", "2020-03-01 12:00:00.000 \" h\""),
            ("Mar  1 13:00:00 2020 h", "2020-03-01 12:00:00.000 \" h\""),
            ("*Jan  5 12:00:00.123 UTC: %SYS", "2026-01-05 12:00:00.123 \": %SYS\""),
            ("Jan  4 2026 10:11:12+08:00 h", "2026-01-04 02:11:12.000 \" h\""),
            ("Jan  5 13:00:00: %SYS", "2026-01-05 12:00:00.000 \": %SYS\""),
            ("Jan  5 13:00:60 1234567", "2026-01-05 12:00:59.000 \" 1234567\""),
        ] {
            assert_eq!(read(text).as_deref(), Some(expected), "{text}");
        }
        for text in [
            "",
            "Jan",
            "Jan 99 13:00:00",
            "Jän 1 13:00:00",
            "2026-13-01T00:00:00Z",
            "January 1",
            "-",
            "2026-01-05",
        ] {
            assert_eq!(read(text), None, "{text}");
        }
    }
}
