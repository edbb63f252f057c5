//! JSON data as typed values. Only the types are checked, because serializers do not validate by default.

use jiff::civil::Date;

use crate::DataError;
use crate::budget::Budget;
use crate::decimal::Decimal;
use crate::error::excerpt;
use crate::json::{Document, Item, Kind};
use crate::limits::{JSON_DEPTH_MAX, JSON_VALUES_MAX, TYPED_VALUES_MAX};
use crate::mismatch::Mismatch;
use crate::protobuf::parse_timestamp;
use crate::typed::{Primitive, Shape, Struct, Typed, Value};

pub(crate) fn read<'a>(shape: &Shape, payload: &'a [u8]) -> Result<Typed<'a>, DataError> {
    let document = super::parse_data(payload, JSON_VALUES_MAX)?;
    let mut reader = Reader {
        document: &document,
        budget: Budget::new(TYPED_VALUES_MAX, JSON_DEPTH_MAX),
        has_undeclared: false,
    };
    let value = reader.value(document.root(), shape)?;
    Ok(Typed {
        value,
        has_undeclared: reader.has_undeclared,
    })
}

struct Reader<'d, 'a> {
    document: &'d Document<'a>,
    budget: Budget,
    has_undeclared: bool,
}

impl<'a> Reader<'_, 'a> {
    fn value(&mut self, item: Item<'_>, shape: &Shape) -> Result<Value<'a>, Mismatch> {
        self.budget.spend(1)?;
        let value = match (item.kind, shape) {
            (Kind::Null, _) => Some(Value::Null),
            (_, Shape::Json) => Some(Value::Text(item.to_json().into())),
            (_, Shape::Primitive(primitive)) => self.primitive(item, *primitive),
            (Kind::Object, Shape::Struct(shape)) => Some(self.object(item, shape)?),
            (Kind::Object, Shape::Map(shapes)) => {
                let mut parts = Vec::new();
                for (key, value) in item.members() {
                    parts.push(self.value(key, &shapes[0])?);
                    parts.push(self.value(value, &shapes[1]).map_err(|error| error.in_field(&key.text()))?);
                }
                Some(Value::Parts(parts))
            }
            (Kind::Array, Shape::List(shape)) => {
                let mut parts = Vec::new();
                for (index, item) in item.items().enumerate() {
                    parts.push(self.value(item, shape).map_err(|error| error.in_item(index))?);
                }
                Some(Value::Parts(parts))
            }
            _ => None,
        };
        value.ok_or_else(|| Mismatch::new(format!("expected {}, found {}", expected(shape), excerpt(&item.to_json()))))
    }

    fn object(&mut self, item: Item<'_>, shape: &Struct) -> Result<Value<'a>, Mismatch> {
        self.budget.spend(shape.members.len())?;
        let mut parts = vec![Value::Null; shape.members.len()];
        // Most producers write the properties in the order of the schema.
        let mut next = 0;
        for (key, value) in item.members() {
            let name = key.text();
            let is_next = shape.members.get(next).is_some_and(|member| member.name == name);
            let Some(index) = is_next.then_some(next).or_else(|| shape.positions.get(&*name).copied()) else {
                self.has_undeclared = true;
                continue;
            };
            parts[index] = self
                .value(value, &shape.members[index].shape)
                .map_err(|error| error.in_field(&name))?;
            next = index + 1;
        }
        Ok(Value::Parts(parts))
    }

    fn primitive(&self, item: Item<'_>, primitive: Primitive) -> Option<Value<'a>> {
        let spelling = item.spelling();
        Some(match (item.kind, primitive) {
            (Kind::Bool, Primitive::Boolean) => Value::Boolean(spelling == "true"),
            (Kind::Number, Primitive::Long) => {
                Value::Integer(spelling.parse::<i64>().ok().or_else(|| Decimal::parse(spelling)?.to_i64())?.into())
            }
            (Kind::Number, Primitive::Double) => Value::Float(spelling.parse::<f64>().ok().filter(|number| number.is_finite())?),
            (Kind::String, Primitive::String) => Value::Text(self.document.string(item)),
            (Kind::String, Primitive::TimestampTz) => {
                let (seconds, nanos) = parse_timestamp(&item.text())?;
                Value::Integer((seconds * 1_000_000 + i64::from(nanos / 1000)).into())
            }
            (Kind::String, Primitive::Date) => {
                // The parser would also accept a time after the date, and drop it.
                let date: Date = Some(item.text()).filter(|text| text.len() == "2027-01-31".len())?.parse().ok()?;
                Value::Integer((date.duration_since(Date::constant(1970, 1, 1)).as_hours() / 24).into())
            }
            _ => return None,
        })
    }
}

fn expected(shape: &Shape) -> &'static str {
    match shape {
        Shape::Null => "null",
        Shape::Struct(_) | Shape::Map(_) => "an object",
        Shape::List(_) => "an array",
        Shape::Primitive(Primitive::Boolean) => "a boolean",
        Shape::Primitive(Primitive::Long) => "an integer of at most 64 bits",
        Shape::Primitive(Primitive::Double) => "a number in the range of a double",
        Shape::Primitive(Primitive::Date) => "a date such as \"2027-01-31\"",
        Shape::Primitive(Primitive::TimestampTz) => "a time with Z or an offset, such as \"2027-01-31T12:00:00Z\"",
        Shape::Primitive(_) | Shape::Json => "a string",
    }
}
