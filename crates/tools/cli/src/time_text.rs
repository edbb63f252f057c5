//! Parses the times and durations that people give to the tools.

use dohle_service::clock::now_ms;
use dohle_text::date_format::parse_ms;
pub(crate) use dohle_text::duration::span_text;
use jiff::civil::DateTime;

/// What [`parse_time_ms`] takes, for errors and for the help of each flag that takes a time.
pub(crate) const TIME_FORMS: &str = "2027-01-05T18:00:00Z, 2027-01-05, -1h (an hour ago; also s, m, d and w), now, or milliseconds \
    since 1970; in UTC unless an offset such as +09:00 follows";

/// Fewer digits are more likely seconds, or a date without hyphens.
const EPOCH_MS_DIGITS: std::ops::RangeInclusive<usize> = 12..=13;

const UNITS: [(&str, i64); 7] = [
    ("ms", 1),
    ("s", 1000),
    ("m", 60_000),
    ("min", 60_000),
    ("h", 3_600_000),
    ("d", 86_400_000),
    ("w", 604_800_000),
];

/// The help of a flag that takes a time.
pub(crate) fn time_help(purpose: &str) -> String {
    format!("{purpose}: {TIME_FORMS}")
}

/// A time in one of the [`TIME_FORMS`], as milliseconds since 1970. Its flag needs `allow_hyphen_values`.
pub(crate) fn parse_time_ms(text: &str) -> anyhow::Result<i64> {
    time_ms(text.trim(), now_ms()).ok_or_else(|| anyhow::anyhow!("Unparseable date: {text:?}. Give a time as {TIME_FORMS}"))
}

fn time_ms(text: &str, now_ms: i64) -> Option<i64> {
    if text.eq_ignore_ascii_case("now") {
        return Some(now_ms);
    }
    if let Some(span) = text.strip_prefix('-') {
        return Some(now_ms.checked_sub(span_ms(span)?)?.max(0));
    }
    if text.bytes().all(|byte| byte.is_ascii_digit()) {
        return text.parse().ok().filter(|_| EPOCH_MS_DIGITS.contains(&text.len()));
    }
    // The tools print times as `2027-01-05 18:00 UTC`.
    let text = text.to_ascii_uppercase().replace(" UTC", "Z");
    let has_offset = text.get("YYYY-MM-DD".len()..).is_some_and(|clock| clock.contains(['Z', '+', '-']));
    let standard = parse_ms(&text).or_else(|| parse_ms(&format!("{text}T00:00")));
    // The two differ only in a fraction of one or two digits. With an offset, the text is RFC 3339.
    standard.filter(|_| has_offset).or_else(|| kafkas_time_ms(&text)).or(standard)
}

/// One or more amounts with their units, as in `1h30m`.
fn span_ms(mut text: &str) -> Option<i64> {
    let mut total_ms = 0_i64;
    loop {
        let (amount, rest) = text.split_at(text.find(|c: char| !c.is_ascii_digit())?);
        let (unit, rest) = rest.split_at(rest.find(|c: char| c.is_ascii_digit()).unwrap_or(rest.len()));
        let (_, unit_ms) = UNITS.iter().find(|(name, _)| *name == unit.trim())?;
        total_ms = total_ms.checked_add(amount.parse::<i64>().ok()?.checked_mul(*unit_ms)?)?;
        if rest.is_empty() {
            return Some(total_ms);
        }
        text = rest;
    }
}

/// `YYYY-MM-DDThh:mm:ss.sss` as Java's `SimpleDateFormat` reads it: fields need no leading zeros, so `.5` is 5 ms.
fn kafkas_time_ms(text: &str) -> Option<i64> {
    let (clock, rest) = text.split_once('.')?;
    let (millis, zone) = rest.split_at(rest.find(['+', '-', 'Z']).unwrap_or(rest.len()));
    let clock = DateTime::strptime("%Y-%m-%dT%H:%M:%S", clock).ok()?;
    let millis = millis.parse::<i64>().ok().filter(|_| millis.len() <= 3)?;
    Some(parse_ms(&format!("{clock}{zone}"))? + millis)
}

/// `PnDTnHnMn.nS`; every part may be left out, but not all, and may be negative: milliseconds.
pub(crate) fn parse_duration_ms(text: &str) -> anyhow::Result<i64> {
    dohle_text::duration::parse_ms(text).ok_or_else(|| anyhow::anyhow!("Text cannot be parsed to a Duration: {text}"))
}

#[cfg(test)]
mod tests {
    use dohle_text::date_format::{format_ms, readable_ms};
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn spans_are_rounded_down() {
        let spans = [0, 1999, 60_000, 90_000, 86_400_000, 100_000_000, 700_000_000];
        assert_eq!(spans.map(span_text), ["0ms", "1999ms", "1min", "90s", "1d", "27h", "8d"]);
    }

    #[test]
    fn times() {
        const NOW_MS: i64 = 1_000_000_000;
        for (text, expected) in [
            ("1970-01-01T00:00:00.000", 0),
            ("1970-01-01T00:00:01.500Z", 1500),
            ("1970-1-1T0:0:1.5", 1005),
            ("1970-01-01T00:00:01.5", 1005),
            ("1970-01-01T00:00:01.5Z", 1500),
            ("1970-01-01T00:00:01.000500", 1000),
            ("2000-02-28T23:59:59.999+00:00", 951_782_399_999),
            ("1970-01-01T01:30:00.000+01:30", 0),
            ("1969-12-31T23:00:00.000-01", 0),
            ("1969-12-31T23:00:00.000-0100", 0),
            ("1970-01-01t00:00:02z", 2000),
            ("1970-01-01 09:01+09:00", 60_000),
            ("2000-02-29", 951_782_400_000),
            ("1795363817041", 1_795_363_817_041),
            ("now", NOW_MS),
            ("-1h", NOW_MS - 3_600_000),
            ("-1d2m3s", NOW_MS - 86_523_000),
            ("-90 min", NOW_MS - 5_400_000),
            // ListOffsets gives other meanings to negative times.
            ("-9999w", 0),
        ] {
            assert_eq!(time_ms(text, NOW_MS), Some(expected), "{text}");
        }
        let dates = "2020-01-01T 2020-13-01 2019-02-29T00:00:00.000 2020-01-01T24:00:00.000 2020-01-01T00:00:00.000Zulu -2020-01-01 T";
        let others = " - -1 -h 1h -1M -1.5h -1h30 -9999999999999999w 1795363817 20270105 --execute";
        for wrong in dates.split(' ').chain(others.split(' ')) {
            assert!(parse_time_ms(wrong).unwrap_err().to_string().contains(TIME_FORMS), "{wrong}");
        }
    }

    proptest! {
        #[test]
        fn printed_times_are_read_back(ms in 0..253_402_300_800_000_i64, any in "[-0-9T:.Z+ dhms한]{0,24}") {
            for (text, precision_ms) in [
                (format_ms("yyyy-MM-ddTHH:mm:ss.SSS", ms), 1),
                (format_ms("yyyy-MM-ddTHH:mm:ssZ", ms), 1000),
                (readable_ms(ms), 60_000),
                (format_ms("yyyy-MM-dd", ms), 86_400_000),
            ] {
                prop_assert_eq!(time_ms(&text, 0), Some(ms - ms % precision_ms), "{}", text);
            }
            time_ms(&any, ms);
        }
    }

    #[test]
    fn durations() {
        for (text, expected) in [
            ("PT0S", 0),
            ("P1D", 86_400_000),
            ("pt1h2m3s", 3_723_000),
            ("P1DT1.25S", 86_401_250),
            ("PT-1.5S", -1500),
            ("-PT1M", -60_000),
            ("+PT1,5S", 1500),
        ] {
            assert_eq!(parse_duration_ms(text).unwrap(), expected, "{text}");
        }
        for wrong in [
            "nonsense",
            "",
            "P",
            "PT",
            "P1DT",
            "P1H",
            "PT1D",
            "PT1S1M",
            "PT1.5M",
            "P1",
            "PTxS",
            "P99999999999999D",
            "1D",
            "PT1.é1S",
        ] {
            assert!(parse_duration_ms(wrong).is_err(), "{wrong}");
        }
    }
}
