//! JSON to Avro's binary encoding. A missing field gets its default; an unknown field is refused, for its value would be lost.

use super::AvroSchema;
use super::container::{put_bytes, put_long};
use super::parse::parse_double;
use super::types::{Kind, Record, Type, TypeId, Types, has_choice};
use crate::budget::Budget;
use crate::decimal::Decimal;
use crate::error::excerpt;
use crate::json::{self, Value};
use crate::limits::{DATA_STEPS_PER_BYTE, JSON_DATA_STEPS_BASE, JSON_DEPTH_MAX, OUTPUT_BYTES_MAX, TEXT_BYTES_PER_STEP};
use crate::mismatch::Mismatch;
use crate::{DataError, JsonStyle};
use base64::prelude::{BASE64_STANDARD, Engine};

type Result<T> = std::result::Result<T, Mismatch>;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Notation {
    Avro,
    Plain,
    /// Of defaults in a schema: as `Avro`, but unions are not wrapped.
    Default,
}

pub(super) fn write(schema: &AvroSchema, text: &str, style: JsonStyle) -> std::result::Result<Vec<u8>, DataError> {
    let value = json::parse_data(text)?;
    let mut encoder = Encoder {
        types: &schema.types,
        budget: Budget::new(JSON_DATA_STEPS_BASE + DATA_STEPS_PER_BYTE * text.len(), JSON_DEPTH_MAX),
        out: Vec::new(),
        style,
    };
    let notation = match style {
        JsonStyle::Avro => Notation::Avro,
        JsonStyle::Plain | JsonStyle::Exact => Notation::Plain,
    };
    encoder.value(schema.root, &value, notation, 0)?;
    Ok(encoder.out)
}

struct Encoder<'a> {
    types: &'a Types,
    budget: Budget,
    out: Vec<u8>,
    style: JsonStyle,
}

impl Encoder<'_> {
    fn value(&mut self, id: TypeId, value: &Value, notation: Notation, depth: usize) -> Result<()> {
        self.budget.step(depth)?;
        let this = &self.types[id];
        match (&this.kind, value) {
            (Kind::Record(record), Value::Object(members)) => self.record(record, members, notation, depth),
            (Kind::Array(inner), Value::Array(items)) => self.array(*inner, items, notation, depth),
            (Kind::Map(inner), Value::Object(members)) => self.map(*inner, members, notation, depth),
            (Kind::Union(branches), _) if notation == Notation::Avro => self.wrapped(branches, value, depth),
            (Kind::Union(branches), _) => self.unwrapped(branches, value, notation, depth),
            _ => self.scalar(this, value, notation),
        }?;
        if self.out.len() > OUTPUT_BYTES_MAX {
            return Err(Mismatch::limit(format!("the encoded value has more than {OUTPUT_BYTES_MAX} bytes")));
        }
        Ok(())
    }

    fn record(&mut self, record: &Record, members: &[(String, Value)], notation: Notation, depth: usize) -> Result<()> {
        self.budget.spend(record.fields.len())?;
        let mut values = vec![None; record.fields.len()];
        for (name, value) in members {
            match record.positions.get(name) {
                Some(&position) => values[position] = Some(value),
                None if notation == Notation::Default => self.budget.spend(1)?,
                None => return Err(Mismatch::new(format!("the record has no field '{}'", excerpt(name)))),
            }
        }
        for (field, value) in record.fields.iter().zip(values) {
            let written = match (value, &field.default) {
                (Some(value), _) => self.value(field.type_id, value, notation, depth + 1),
                (None, Some(default)) => self.value(field.type_id, default, Notation::Default, depth + 1),
                (None, None) => Err(Mismatch::new("the field is missing and has no default")),
            };
            written.map_err(|error| error.in_field(&field.name))?;
        }
        Ok(())
    }

    fn array(&mut self, inner: TypeId, items: &[Value], notation: Notation, depth: usize) -> Result<()> {
        self.begin_block(items.len());
        for (index, item) in items.iter().enumerate() {
            self.value(inner, item, notation, depth + 1).map_err(|error| error.in_item(index))?;
        }
        self.long(0);
        Ok(())
    }

    fn map(&mut self, inner: TypeId, members: &[(String, Value)], notation: Notation, depth: usize) -> Result<()> {
        self.begin_block(members.len());
        for (key, value) in members {
            self.budget.spend(key.len() / TEXT_BYTES_PER_STEP)?;
            self.bytes(key.as_bytes());
            self.value(inner, value, notation, depth + 1).map_err(|error| error.in_field(key))?;
        }
        self.long(0);
        Ok(())
    }

    fn wrapped(&mut self, branches: &[TypeId], value: &Value, depth: usize) -> Result<()> {
        let (name, inner) = match (value, value.as_object()) {
            (Value::Null, _) => ("null", value),
            (_, Some([(name, inner)])) => (name.as_str(), inner),
            _ => {
                return Err(self.no_branch(
                    branches,
                    "a value wrapped as {\"type\": value}, with one of the types",
                    value.describe(),
                ));
            }
        };
        self.budget.spend(branches.len() / 8)?;
        let Some(index) = branches.iter().position(|&branch| self.types[branch].name() == name) else {
            return Err(self.no_branch(branches, "one of the types", &format!("'{}'", excerpt(name))));
        };
        self.long(index as i64);
        self.value(branches[index], inner, Notation::Avro, depth + 1)
    }

    /// The first branch that takes the value. Those that would round a number come last, unless it is a default.
    fn unwrapped(&mut self, branches: &[TypeId], value: &Value, notation: Notation, depth: usize) -> Result<()> {
        self.budget.spend(branches.len() / 8)?;
        let mut order = Vec::from_iter(branches.iter().copied().enumerate());
        order.sort_by_key(|&(_, branch)| match self.types[branch].kind {
            Kind::Double if notation == Notation::Plain => 1,
            Kind::Float if notation == Notation::Plain => 2,
            _ => 0,
        });
        let mut attempts = Vec::from_iter(order.into_iter().map(|(index, branch)| (index, branch, value)));
        // The plain style takes a wrapper only if no branch takes the object itself.
        if let Some([(name, inner)]) = value.as_object()
            && notation == Notation::Plain
            && has_choice(self.types, branches)
            && let Some(index) = branches.iter().position(|&branch| self.types[branch].name() == name.as_str())
        {
            let place = if self.style == JsonStyle::Exact { 0 } else { attempts.len() };
            attempts.insert(place, (index, branches[index], inner));
        }
        let start = self.out.len();
        let mut nearest: Option<Mismatch> = None;
        for (index, branch, value) in attempts {
            if value.is_null() != matches!(self.types[branch].kind, Kind::Null) {
                continue;
            }
            self.long(index as i64);
            match self.value(branch, value, notation, depth + 1) {
                Err(error) if !error.is_limit() => {
                    nearest = nearest.filter(|nearest| nearest.depth() >= error.depth()).or(Some(error));
                }
                done => return done,
            }
            self.out.truncate(start);
        }
        let nearest = nearest.filter(|nearest| nearest.depth() > 0 || branches.len() <= 2);
        Err(nearest.unwrap_or_else(|| self.no_branch(branches, "a value of one of the types", value.describe())))
    }

    fn no_branch(&self, branches: &[TypeId], expected: &str, found: &str) -> Mismatch {
        let names = Vec::from_iter(branches.iter().take(10).map(|&branch| excerpt(self.types[branch].name())));
        let more = if branches.len() > names.len() { ", ..." } else { "" };
        Mismatch::new(format!("expected {expected} [{}{more}], found {found}", names.join(", ")))
    }

    fn scalar(&mut self, this: &Type, value: &Value, notation: Notation) -> Result<()> {
        let text = value.as_str().or(value.as_number());
        self.budget.spend(text.map_or(0, str::len) / TEXT_BYTES_PER_STEP)?;
        if self.try_scalar(this, value, notation).is_some() {
            return Ok(());
        }
        let expected = match (this.logical, &this.kind, notation) {
            (Some(logical), _, Notation::Plain) => logical.allowed(),
            (_, Kind::Bytes, Notation::Plain) => "bytes in base64".to_owned(),
            (_, Kind::Bytes, _) => "bytes as characters up to U+00FF".to_owned(),
            (_, Kind::Fixed(size), Notation::Plain) => format!("{size} bytes in base64"),
            (_, Kind::Fixed(size), _) => format!("{size} bytes as characters up to U+00FF"),
            (_, Kind::Enum(_), _) => format!("a symbol of {}", this.describe()),
            _ => this.describe(),
        };
        let found = text.map_or(String::new(), |text| format!(" '{}'", excerpt(text)));
        Err(Mismatch::new(format!("expected {expected}, found {}{found}", value.describe())))
    }

    fn try_scalar(&mut self, this: &Type, value: &Value, notation: Notation) -> Option<()> {
        let logical = this.logical.filter(|_| notation == Notation::Plain);
        match (&this.kind, value) {
            (Kind::Null, Value::Null) => {}
            (Kind::Boolean, Value::Bool(value)) => self.out.push(u8::from(*value)),
            (Kind::Int | Kind::Long, _) => {
                let number = match value {
                    Value::String(text) => logical?.parse_number(text)?,
                    _ => value.as_i64().or_else(|| Decimal::parse(value.as_number()?)?.to_i64())?,
                };
                (matches!(this.kind, Kind::Long) || i32::try_from(number).is_ok()).then(|| self.long(number))?;
            }
            (Kind::Float, Value::Number(text)) => self.out.extend(text.parse().ok().filter(|x: &f32| x.is_finite())?.to_le_bytes()),
            (Kind::Double, Value::Number(text)) => self.out.extend(parse_double(text)?.to_le_bytes()),
            (Kind::Float, Value::String(text)) => self
                .out
                .extend((parse_double(text).filter(|x| !x.is_finite())? as f32).to_le_bytes()),
            (Kind::Double, Value::String(text)) => self.out.extend(parse_double(text).filter(|x| !x.is_finite())?.to_le_bytes()),
            (Kind::String, Value::String(text)) => self.bytes(text.as_bytes()),
            (Kind::Enum(symbols), Value::String(symbol)) => self.long(*symbols.positions.get(symbol)? as i64),
            (Kind::Bytes, _) => match logical {
                Some(logical) => self.bytes(&logical.parse_bytes(value, None)?),
                None => self.bytes(&raw_bytes(value, notation)?),
            },
            (Kind::Fixed(size), _) => self.out.extend(match logical {
                Some(logical) => logical.parse_bytes(value, Some(*size))?,
                None => raw_bytes(value, notation).filter(|bytes| bytes.len() == *size)?,
            }),
            _ => return None,
        }
        Some(())
    }

    fn begin_block(&mut self, count: usize) {
        if count > 0 {
            self.long(count as i64);
        }
    }

    fn long(&mut self, number: i64) {
        put_long(number, &mut self.out);
    }

    fn bytes(&mut self, bytes: &[u8]) {
        put_bytes(bytes, &mut self.out);
    }
}

fn raw_bytes(value: &Value, notation: Notation) -> Option<Vec<u8>> {
    match notation {
        Notation::Plain => BASE64_STANDARD.decode(value.as_str()?).ok(),
        Notation::Avro | Notation::Default => value.as_str()?.chars().map(|c| u8::try_from(c).ok()).collect(),
    }
}
