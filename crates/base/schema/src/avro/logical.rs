//! Logical types, and their readable forms: decimals as numbers, dates and times in ISO 8601, UUIDs in hexadecimal.

use super::types::Kind;
use crate::decimal::Decimal;
use crate::framing::SchemaId;
use crate::json::Value;
use crate::limits::AVRO_DECIMAL_DIGITS_MAX;
use crate::typed::Unit;
use jiff::civil::{Date, DateTime, Time};
use jiff::tz::Offset;
use jiff::{SignedDuration, Timestamp};
use std::fmt;

const SECOND: i128 = 1_000_000_000;
const DAY: i128 = 86_400 * SECOND;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Logical {
    Decimal {
        precision: usize,
        scale: usize,
    },
    /// On a fixed. On a string it is readable as it is.
    Uuid,
    Date,
    Time(Unit),
    Timestamp(Unit),
    LocalTimestamp(Unit),
}

impl Logical {
    /// An unknown or invalid logical type is ignored, as the specification demands.
    pub(super) fn of(kind: &Kind, definition: &Value) -> Option<Self> {
        let count = |key| usize::try_from(definition.get(key)?.as_i64()?).ok();
        Some(match (definition.get("logicalType")?.as_str()?, kind) {
            ("decimal", Kind::Bytes | Kind::Fixed(_)) => {
                let precision = count("precision").filter(|precision| (1..=AVRO_DECIMAL_DIGITS_MAX).contains(precision))?;
                let scale = definition.get("scale").map_or(Some(0), |_| count("scale"));
                let scale = scale.filter(|&scale| scale <= precision)?;
                Self::Decimal { precision, scale }
            }
            ("uuid", Kind::Fixed(16)) => Self::Uuid,
            ("date", Kind::Int) => Self::Date,
            ("time-millis", Kind::Int) => Self::Time(Unit::Millis),
            ("time-micros", Kind::Long) => Self::Time(Unit::Micros),
            ("timestamp-millis", Kind::Long) => Self::Timestamp(Unit::Millis),
            ("timestamp-micros", Kind::Long) => Self::Timestamp(Unit::Micros),
            ("timestamp-nanos", Kind::Long) => Self::Timestamp(Unit::Nanos),
            ("local-timestamp-millis", Kind::Long) => Self::LocalTimestamp(Unit::Millis),
            ("local-timestamp-micros", Kind::Long) => Self::LocalTimestamp(Unit::Micros),
            ("local-timestamp-nanos", Kind::Long) => Self::LocalTimestamp(Unit::Nanos),
            _ => return None,
        })
    }

    /// Whether each stored number of `written` is valid in this type, and means the same.
    pub(super) fn holds(self, written: Self) -> bool {
        match (self, written) {
            (
                Self::Decimal { precision, scale },
                Self::Decimal {
                    precision: digits,
                    scale: places,
                },
            ) => scale == places && precision >= digits,
            _ => self == written,
        }
    }

    /// `None` outside the calendar, which ends with the year 9999.
    pub(super) fn show_number(self, number: i64) -> Option<String> {
        let instant = |nanos: i128| Timestamp::new(i64::try_from(nanos / SECOND).ok()?, (nanos % SECOND) as i32).ok();
        let civil = |nanos: i128| {
            let since_epoch = SignedDuration::new(i64::try_from(nanos / SECOND).ok()?, (nanos % SECOND) as i32);
            epoch().checked_add(since_epoch).ok()
        };
        let number = i128::from(number);
        Some(match self {
            Self::Date => civil(number * DAY)?.date().to_string(),
            Self::Time(unit) if (0..DAY).contains(&(number * unit as i128)) => civil(number * unit as i128)?.time().to_string(),
            Self::Timestamp(unit) => instant(number * unit as i128)?.to_string(),
            Self::LocalTimestamp(unit) => civil(number * unit as i128)?.to_string(),
            _ => return None,
        })
    }

    /// What a value in the plain style looks like, for messages.
    pub(super) fn allowed(self) -> String {
        let time = |unit| match unit {
            Unit::Millis => "12:00:00.123",
            Unit::Micros => "12:00:00.123456",
            Unit::Nanos => "12:00:00.123456789",
        };
        match self {
            Self::Decimal { .. } => self.to_string(),
            Self::Uuid => format!("{self} (32 hexadecimal digits, with or without hyphens)"),
            Self::Date => format!("{self} (days since 1970, or a string such as \"2026-01-31\")"),
            Self::Time(unit) => format!("{self} (a number, or a string no more precise than \"{}\")", time(unit)),
            Self::Timestamp(unit) => format!(
                "{self} (a number, or a string with Z or an offset, no more precise than \"2026-01-31T{}Z\")",
                time(unit)
            ),
            Self::LocalTimestamp(unit) => format!("{self} (a number, or a string no more precise than \"2026-01-31T{}\")", time(unit)),
        }
    }

    /// `None` also if the text is more precise than the type.
    pub(super) fn parse_number(self, text: &str) -> Option<i64> {
        let since_epoch = |civil: DateTime| civil.duration_since(epoch()).as_nanos();
        let (nanos, unit) = match self {
            Self::Date => (since_epoch(text.parse().ok()?), DAY),
            Self::Time(unit) => (text.parse::<Time>().ok()?.duration_since(Time::midnight()).as_nanos(), unit as i128),
            Self::Timestamp(unit) => (since_epoch(Offset::UTC.to_datetime(text.parse().ok()?)), unit as i128),
            Self::LocalTimestamp(unit) => (since_epoch(text.parse().ok()?), unit as i128),
            Self::Decimal { .. } | Self::Uuid => return None,
        };
        i64::try_from(nanos / unit).ok().filter(|_| nanos % unit == 0)
    }

    /// `None` if the bytes are no such value.
    pub(super) fn show_bytes(self, bytes: &[u8]) -> Option<Value> {
        match self {
            Self::Decimal { scale, .. } => show_decimal(bytes, scale).map(Value::Number),
            Self::Uuid => Some(Value::String(SchemaId::Guid(bytes.try_into().ok()?).to_string())),
            _ => None,
        }
    }

    /// `size` is that of a fixed. A decimal is never rounded.
    pub(super) fn parse_bytes(self, value: &Value, size: Option<usize>) -> Option<Vec<u8>> {
        match self {
            Self::Decimal { precision, scale } => {
                let number = Decimal::parse(value.as_number().or(value.as_str())?)?;
                let zeros = usize::try_from(number.exponent + scale as i64).ok()?;
                let fits = number.digits.is_empty() || number.digits.len() + zeros <= precision;
                fits.then(|| twos_complement(&number, zeros, size))?
            }
            Self::Uuid => uuid::Uuid::try_parse(value.as_str()?).ok().map(Vec::from),
            _ => None,
        }
    }
}

fn epoch() -> DateTime {
    Date::constant(1970, 1, 1).to_datetime(Time::midnight())
}

fn negate(bytes: &mut [u8]) {
    let mut carry = true;
    for byte in bytes.iter_mut().rev() {
        (*byte, carry) = (!*byte).overflowing_add(u8::from(carry));
    }
}

pub(crate) fn show_decimal(bytes: &[u8], scale: usize) -> Option<String> {
    let negative = *bytes.first().filter(|_| bytes.len() <= AVRO_DECIMAL_DIGITS_MAX / 2)? >= 0x80;
    let mut magnitude = bytes.to_vec();
    if negative {
        negate(&mut magnitude);
    }
    // Divides by 10^16 until nothing is left; the remainders are the digits from the right.
    let mut groups = Vec::new();
    while magnitude.iter().any(|&byte| byte != 0) {
        let mut rest = 0u64;
        for byte in &mut magnitude {
            let dividend = rest << 8 | u64::from(*byte);
            (*byte, rest) = ((dividend / 10u64.pow(16)) as u8, dividend % 10u64.pow(16));
        }
        groups.push(format!("{rest:016}"));
    }
    let digits = String::from_iter(groups.into_iter().rev());
    let mut text = format!("{:0>1$}", digits.trim_start_matches('0'), scale + 1);
    if scale > 0 {
        text.insert(text.len() - scale, '.');
    }
    Some(if negative { format!("-{text}") } else { text })
}

/// The digits of `number` and `zeros` more, big-endian, in `size` bytes or as few as possible.
fn twos_complement(number: &Decimal, zeros: usize, size: Option<usize>) -> Option<Vec<u8>> {
    let mut bytes = vec![0u8; (number.digits.len() + zeros) / 2 + 2];
    for digit in number.digits.bytes().chain(std::iter::repeat_n(b'0', zeros)) {
        let mut carry = u16::from(digit - b'0');
        for byte in bytes.iter_mut().rev() {
            let product = u16::from(*byte) * 10 + carry;
            (*byte, carry) = (product as u8, product >> 8);
        }
    }
    if number.negative {
        negate(&mut bytes);
    }
    let sign = bytes[0];
    let redundant = bytes
        .windows(2)
        .take_while(|pair| pair[0] == sign && (pair[1] ^ sign) < 0x80)
        .count();
    let shortest = &bytes[redundant..];
    let padding = size.unwrap_or(shortest.len()).checked_sub(shortest.len());
    Some(
        [
            &vec![sign; padding.filter(|&padding| padding <= AVRO_DECIMAL_DIGITS_MAX)?],
            shortest,
        ]
        .concat(),
    )
}

impl fmt::Display for Logical {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (name, unit) = match self {
            Self::Decimal { precision, scale } => return write!(f, "decimal of precision {precision} and scale {scale}"),
            Self::Uuid => return f.write_str("uuid"),
            Self::Date => return f.write_str("date"),
            Self::Time(unit) => ("time", unit),
            Self::Timestamp(unit) => ("timestamp", unit),
            Self::LocalTimestamp(unit) => ("local-timestamp", unit),
        };
        let unit = match unit {
            Unit::Millis => "millis",
            Unit::Micros => "micros",
            Unit::Nanos => "nanos",
        };
        write!(f, "{name}-{unit}")
    }
}
