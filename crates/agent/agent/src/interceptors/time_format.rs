//! How events spell their time: as a number since 1970, in ISO 8601, or after a pattern.

use jiff::Timestamp;
use jiff::civil::DateTime;

use super::time_pattern::{self, TimePattern};
use crate::settings::Settings;
use crate::zone::Zone;

#[derive(Debug, PartialEq, Eq)]
pub(super) enum TimeFormat {
    /// ISO 8601, or a number whose length shows its unit.
    Auto,
    /// A number since 1970, in a unit of so many decimal places of a second.
    Epoch(u32),
    Iso8601,
    Pattern(TimePattern),
}

/// The digits of a count of seconds between the years 2001 and 2286.
const SECONDS_DIGITS: usize = 10;

impl TimeFormat {
    pub(super) fn read(settings: &mut Settings, key: &str) -> TimeFormat {
        let allowed = format!("auto, seconds, millis, micros, nanos, iso8601, or {}", time_pattern::ALLOWED);
        match settings.parsed(key, TimeFormat::Auto, allowed, TimeFormat::parse) {
            TimeFormat::Pattern(pattern) => TimeFormat::Pattern(pattern.in_locale(settings, key)),
            format => format,
        }
    }

    fn parse(text: &str) -> Option<TimeFormat> {
        Some(match text.to_ascii_lowercase().as_str() {
            "auto" => TimeFormat::Auto,
            "seconds" => TimeFormat::Epoch(0),
            "millis" | "milliseconds" => TimeFormat::Epoch(3),
            "micros" | "microseconds" => TimeFormat::Epoch(6),
            "nanos" | "nanoseconds" => TimeFormat::Epoch(9),
            "iso8601" => TimeFormat::Iso8601,
            // `s` and `ms` are valid patterns, but meant as units.
            _ => TimeFormat::Pattern(TimePattern::parse(text).filter(TimePattern::has_year)?),
        })
    }

    /// Milliseconds since 1970. A time without an offset is in `zone`.
    pub(super) fn millis(&self, text: &str, zone: &Zone) -> Option<i64> {
        let text = text.trim();
        match self {
            TimeFormat::Auto => match Decimal::parse(text) {
                // Other lengths are more likely dates such as 20240131120000 than times before 2001.
                Some(number) => [0, 3, 6, 9]
                    .into_iter()
                    .find(|decimals| number.whole_digits() == SECONDS_DIGITS + *decimals as usize)
                    .and_then(|decimals| number.millis(decimals)),
                None => iso_8601(text, zone),
            },
            TimeFormat::Epoch(decimals) => Decimal::parse(text)?.millis(*decimals),
            TimeFormat::Iso8601 => iso_8601(text, zone),
            TimeFormat::Pattern(pattern) => pattern.millis(text, zone),
        }
    }
}

fn iso_8601(text: &str, zone: &Zone) -> Option<i64> {
    match text.parse::<Timestamp>() {
        Ok(instant) => Some(instant.as_millisecond()),
        Err(_) => zone.epoch_ms(text.parse::<DateTime>().ok()?),
    }
}

/// A number that is not negative, in thousandths.
struct Decimal(u128);

impl Decimal {
    fn parse(text: &str) -> Option<Decimal> {
        if let Ok(whole) = text.parse::<u64>() {
            return Some(Decimal(u128::from(whole) * 1000));
        }
        // With a fraction or an exponent. Rounding to millionths first undoes the error of the binary fraction.
        let number = text.parse::<f64>().ok().filter(|number| (0.0..1e20).contains(number))?;
        let millionths = (number.fract() * 1e6).round() as u128;
        Some(Decimal(number as u128 * 1000 + millionths / 1000))
    }

    fn whole_digits(&self) -> usize {
        (self.0 / 1000).checked_ilog10().map_or(0, |log| log as usize + 1)
    }

    /// `None` beyond the year 9999, which shows that the unit is wrong.
    fn millis(&self, decimals: u32) -> Option<i64> {
        let millis = i64::try_from(self.0 / 10u128.pow(decimals)).ok()?;
        Timestamp::from_millisecond(millis).is_ok().then_some(millis)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    fn millis(format: &str, text: &str) -> Option<i64> {
        TimeFormat::parse(format).unwrap().millis(text, &Zone::named("+08:00").unwrap())
    }

    #[test]
    fn spellings_of_one_instant() {
        for (format, text) in [
            ("auto", "1700000000123"),
            ("auto", "1700000000.123"),
            ("auto", "1.700000000123E9"),
            ("auto", "1700000000123999"),
            ("auto", "1700000000123999999"),
            ("auto", "2023-11-14T22:13:20.123Z"),
            ("auto", "2023-11-14T23:13:20.123+0100"),
            ("auto", "2023-11-15 06:13:20,123"),
            ("Seconds", "1700000000.1239"),
            ("yyyyMMddHHmmssSSS", "20231115061320123"),
            ("MM/dd/yyyy hh:mm:ss.SSS a XXX", "11/14/2023 10:13:20.123 PM Z"),
        ] {
            assert_eq!(millis(format, text), Some(1_700_000_000_123), "{format} {text}");
        }
    }

    #[test]
    fn what_is_ambiguous_or_absurd_is_not_guessed() {
        for text in ["", "0", "20231115", "20231115061320", "-1700000000", "NaN", "1e400", "01/02/2024"] {
            assert_eq!(millis("auto", text), None, "{text}");
        }
        assert_eq!(millis("seconds", "1700000000123"), None);
        assert_eq!(millis("millis", "5"), Some(5));
        assert_eq!(TimeFormat::parse("ms"), None);
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(31), failure_persistence: None, ..ProptestConfig::default() })]

        #[test]
        fn fractions_of_seconds_are_exact(time in 1_000_000_000_000..4_000_000_000_000i64) {
            prop_assert_eq!(millis("auto", &format!("{}.{:03}", time / 1000, time % 1000)), Some(time));
        }

        #[test]
        fn no_pattern_or_text_panics(format in "y[yMdHhkKmsSaZX' :é-]{0,14}", text in "[0-9 :+.eéAPMZT-]{0,24}") {
            for format in TimeFormat::parse(&format).into_iter().chain([TimeFormat::Auto, TimeFormat::Epoch(0)]) {
                format.millis(&text, &Zone::UTC);
            }
        }
    }
}
