//! The types that all three formats have in common with SQL, and data in those types, without a detour through JSON.
//!
//! [`Schema::shape`](crate::Schema::shape) describes the values that [`Schema::read`](crate::Schema::read) returns.

mod logical;

use std::borrow::Cow;
use std::collections::BTreeMap;

use crate::mismatch::Mismatch;
pub(crate) use logical::decimal_text;
pub use logical::{Conversion, Logical, Unit};

/// The most digits of a [`Primitive::Decimal`].
pub const DECIMAL_DIGITS_MAX: u8 = 38;

/// A type without parts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Primitive {
    Boolean,
    Int,
    Long,
    Float,
    Double,
    Decimal {
        precision: u8,
        scale: u8,
    },
    /// Days since 1970.
    Date,
    /// Microseconds since midnight.
    Time,
    /// Microseconds since 1970, in no time zone.
    Timestamp,
    /// Microseconds since 1970 in UTC.
    TimestampTz,
    String,
    Uuid,
    /// This many bytes.
    Fixed(u16),
    Binary,
}

/// A type without recursion. A value of any shape may be null.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Shape {
    /// Has no value but null.
    Null,
    Primitive(Primitive),
    /// JSON text, for a type that is recursive, open or very deep.
    Json,
    /// A decimal as text, for a type with too many digits or without a fixed scale.
    DecimalText,
    /// A record, message or object.
    Struct(Struct),
    /// Has a member for each branch, of which one is not null.
    Union(Struct),
    List(Box<Shape>),
    /// The shapes of keys and of values.
    Map(Box<[Shape; 2]>),
    /// A date, time or decimal whose values are read as they are stored.
    Logical(Box<Logical>),
}

/// The members of a [`Shape::Struct`] or [`Shape::Union`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Struct {
    pub members: Vec<Member>,
    /// The index of each member by name.
    pub(crate) positions: BTreeMap<String, usize>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Member {
    pub name: String,
    /// Earlier names of the field.
    pub aliases: Vec<String>,
    pub doc: Option<String>,
    /// The attribute `field-id` of an Avro field.
    pub field_id: Option<i64>,
    pub shape: Shape,
}

impl Member {
    pub fn new(name: &str, shape: Shape) -> Self {
        Self {
            name: name.to_owned(),
            aliases: Vec::new(),
            doc: None,
            field_id: None,
            shape,
        }
    }
}

impl Struct {
    pub(crate) fn new(members: Vec<Member>) -> Self {
        let mut positions = BTreeMap::new();
        for (index, member) in members.iter().enumerate() {
            positions.insert(member.name.clone(), index);
        }
        Self { members, positions }
    }
}

impl Shape {
    pub fn of_members(members: Vec<Member>) -> Self {
        Self::Struct(Struct::new(members))
    }

    pub(crate) fn with_conversion(self, conversion: Option<Conversion>) -> Self {
        match conversion {
            Some(conversion) => conversion.apply_to(self),
            None => self,
        }
    }

    /// The shape of a whole record. A struct keeps its fields there, whatever it means as a field.
    pub(crate) fn at_top(self) -> Self {
        match self {
            Self::Logical(logical) if matches!(logical.stored, Self::Struct(_)) => logical.stored,
            shape => shape,
        }
    }

    /// The shape of the values as they are read.
    pub(crate) fn stored(&self) -> &Self {
        match self {
            Self::Logical(logical) => &logical.stored,
            shape => shape,
        }
    }

    /// A map whose keys are strings.
    pub(crate) fn map_of(values: Shape) -> Self {
        Self::Map(Box::new([Self::Primitive(Primitive::String), values]))
    }
}

/// A value of some [`Shape`].
#[derive(Debug, Clone, PartialEq)]
pub enum Value<'a> {
    Null,
    Boolean(bool),
    /// An integer, a date, a time, or the digits of a decimal without its point.
    Integer(i128),
    Float(f64),
    Text(Cow<'a, str>),
    Bytes(Cow<'a, [u8]>),
    /// The members of a struct or union, the items of a list, or the keys and values of a map in turn.
    Parts(Vec<Value<'a>>),
}

#[derive(Debug, Clone, PartialEq)]
pub struct Typed<'a> {
    pub value: Value<'a>,
    /// `value` lacks a part of the data: properties or fields that the schema does not declare, or digits of a JSON number.
    pub is_partial: bool,
}

/// A number in big-endian two's complement. `None` if there are no bytes, or if it needs more than 128 bits.
pub fn signed_integer(bytes: &[u8]) -> Option<i128> {
    let (first, rest) = bytes.split_first()?;
    rest.iter().try_fold(i128::from(*first as i8), |number, byte| {
        Some(number.checked_mul(256)? | i128::from(*byte))
    })
}

pub(crate) fn wrong_shape() -> Mismatch {
    Mismatch::new("the shape belongs to another schema")
}
