//! Protobuf's messages as shapes, and records as typed values. An absent field is null if it has presence, and otherwise its zero.

use std::borrow::Cow;

use super::ast::{Scalar, Type};
use super::pool::{FieldType, MessageType, Pool};
use super::record::{self, Datum, Entry, Record, Unknown};
use super::{ProtobufSchema, data_error, indexes, to_json, well_known};
use crate::DataError;
use crate::budget::Budget;
use crate::limits::{JSON_DEPTH_MAX, SHAPE_DEPTH_MAX, TEXT_BYTES_PER_STEP, TYPED_VALUES_MAX};
use crate::mismatch::Mismatch;
use crate::typed::{Conversion, Member, Primitive, Shape, Typed, Value, decimal_text, wrong_shape};

/// Each value of this type has its own scale, so it becomes text.
const CONFLUENT_DECIMAL: &str = ".confluent.type.Decimal";

impl ProtobufSchema {
    pub(crate) fn message_indexes<'a>(&self, payload: &'a [u8]) -> Result<&'a [u8], DataError> {
        let (_, data) = indexes::read(&self.file, payload).map_err(DataError::new)?;
        Ok(&payload[..payload.len() - data.len()])
    }

    pub(crate) fn shape(&self, payload: &[u8], budget: &mut Budget) -> Result<Shape, Mismatch> {
        let (ty, _) = self.split(payload).map_err(Mismatch::new)?;
        message_shape(&self.pool, ty, &[], budget)
    }

    pub(crate) fn read<'a>(&'a self, shape: &Shape, payload: &'a [u8]) -> Result<Typed<'a>, DataError> {
        let (ty, data) = self.split(payload).map_err(data_error)?;
        let strict = Record::read(&self.pool, ty, data, Unknown::Refuse, 0);
        let is_partial = strict.is_err();
        let record = strict
            .or_else(|_| Record::read(&self.pool, ty, data, Unknown::Skip, 0))
            .map_err(data_error)?;
        let mut reader = Reader {
            pool: &self.pool,
            budget: Budget::new(TYPED_VALUES_MAX, JSON_DEPTH_MAX),
        };
        let value = reader.message(ty, &record, shape)?;
        Ok(Typed { value, is_partial })
    }
}

/// The field of a type such as `Int32Value`.
fn wrapped(ty: &MessageType) -> Option<&FieldType> {
    ty.fields
        .get(&1)
        .filter(|field| well_known::is_wrapper(ty.well_known_name()) && matches!(field.ty, Type::Scalar(_)))
}

/// `enclosing` has the name of the message around each struct, list and map.
fn message_shape(pool: &Pool, ty: &MessageType, enclosing: &[&str], budget: &mut Budget) -> Result<Shape, Mismatch> {
    if let Some(field) = wrapped(ty) {
        return value_shape(pool, field, enclosing, budget);
    }
    let name = ty.name.as_str();
    match ty.well_known_name() {
        "Timestamp" => return Ok(Shape::Primitive(Primitive::TimestampTz)),
        "Any" | "Struct" | "Value" | "ListValue" => return Ok(Shape::Json),
        _ if name == CONFLUENT_DECIMAL => return Ok(Shape::DecimalText),
        _ if enclosing.contains(&name) || enclosing.len() >= SHAPE_DEPTH_MAX => return Ok(Shape::Json),
        _ => {}
    }
    let in_struct = [enclosing, &[name]].concat();
    let in_collection = [enclosing, &[name, name]].concat();
    let mut members = Vec::new();
    for field in ty.fields.values() {
        budget.spend(1 + field.name.len() / TEXT_BYTES_PER_STEP)?;
        let mut inner = |field| value_shape(pool, field, &in_collection, budget);
        let shape = match pool.map_entry(field) {
            Some((key, value)) => Shape::Map(Box::new([inner(key)?, inner(value)?])),
            None if field.repeated() => Shape::List(Box::new(inner(field)?)),
            None => value_shape(pool, field, &in_struct, budget)?,
        };
        members.push(Member::new(field.name.trim_matches(['[', ']']), shape));
    }
    Ok(Shape::of_members(members).with_conversion(match name {
        ".google.type.Date" => Some(Conversion::DateFields),
        ".google.type.TimeOfDay" => Some(Conversion::TimeFields),
        ".io.debezium.data.VariableScaleDecimal" => Some(Conversion::VariableDecimal),
        _ => None,
    }))
}

fn value_shape(pool: &Pool, field: &FieldType, enclosing: &[&str], budget: &mut Budget) -> Result<Shape, Mismatch> {
    Ok(Shape::Primitive(match &field.ty {
        Type::Scalar(Scalar::Bool) => Primitive::Boolean,
        Type::Scalar(Scalar::Int32 | Scalar::Sint32 | Scalar::Sfixed32) => Primitive::Int,
        Type::Scalar(Scalar::Int64 | Scalar::Sint64 | Scalar::Sfixed64 | Scalar::Uint32 | Scalar::Fixed32) => Primitive::Long,
        Type::Scalar(Scalar::Uint64 | Scalar::Fixed64) => Primitive::Decimal { precision: 20, scale: 0 },
        Type::Scalar(Scalar::Float) => Primitive::Float,
        Type::Scalar(Scalar::Double) => Primitive::Double,
        Type::Scalar(Scalar::Bytes) => Primitive::Binary,
        Type::Scalar(Scalar::String) | Type::Enum(_) => Primitive::String,
        other => return message_shape(pool, pool.message(other.name()).map_err(Mismatch::new)?, enclosing, budget),
    }))
}

struct Reader<'a> {
    pool: &'a Pool,
    budget: Budget,
}

impl<'a> Reader<'a> {
    fn message(&mut self, ty: &MessageType, record: &Record<'a>, shape: &Shape) -> Result<Value<'a>, Mismatch> {
        let bits = |number| record.get(number).map_or(0, Datum::bits);
        let text = match shape.stored() {
            Shape::Struct(shape) => {
                self.budget.spend(shape.members.len())?;
                let mut parts = Vec::with_capacity(shape.members.len());
                for (field, member) in ty.fields.values().zip(&shape.members) {
                    let part = self.field(field, record.values(field.number), &member.shape);
                    parts.push(part.map_err(|error| error.in_field(&field.name))?);
                }
                return Ok(Value::Parts(parts));
            }
            Shape::Primitive(Primitive::TimestampTz) => {
                return Ok(Value::Integer(
                    i128::from(bits(1) as i64) * 1_000_000 + i128::from((bits(2) as i32).div_euclid(1000)),
                ));
            }
            Shape::Json => to_json::to_json(self.pool, ty, record).map_err(Mismatch::new)?,
            Shape::DecimalText => {
                let digits = record.get(1).map_or(&[0][..], Datum::bytes);
                decimal_text(digits, bits(3) as i32).ok_or_else(|| Mismatch::new("the decimal has too many digits"))?
            }
            _ => return self.value(wrapped(ty).ok_or_else(wrong_shape)?, record.get(1), shape),
        };
        self.budget.spend(text.len() / TEXT_BYTES_PER_STEP)?;
        Ok(Value::Text(text.into()))
    }

    fn field(&mut self, field: &FieldType, values: &[Entry<'a>], shape: &Shape) -> Result<Value<'a>, Mismatch> {
        let mut parts = Vec::new();
        match shape {
            Shape::List(shape) => {
                self.budget.spend(values.len())?;
                for (index, (_, datum)) in values.iter().enumerate() {
                    parts.push(self.value(field, Some(datum), shape).map_err(|error| error.in_item(index))?);
                }
            }
            Shape::Map(shapes) => {
                self.budget.spend(2 * values.len())?;
                let (key, value) = self.pool.map_entry(field).ok_or_else(wrong_shape)?;
                for (_, entry) in values {
                    let Datum::Message(entry) = entry else { continue };
                    parts.push(self.value(key, entry.get(1), &shapes[0])?);
                    parts.push(self.value(value, entry.get(2), &shapes[1])?);
                }
            }
            _ if values.is_empty() && field.presence => return Ok(Value::Null),
            _ => return self.value(field, values.last().map(|(_, datum)| datum), shape),
        }
        Ok(Value::Parts(parts))
    }

    /// Without a datum, the zero of the field's type.
    fn value(&mut self, field: &FieldType, datum: Option<&Datum<'a>>, shape: &Shape) -> Result<Value<'a>, Mismatch> {
        let pool = self.pool;
        let bits = datum.map_or(0, Datum::bits);
        // A record that was read from its binary form owns no bytes.
        let bytes: &'a [u8] = if let Some(Datum::Bytes(Cow::Borrowed(bytes))) = datum {
            bytes
        } else {
            &[]
        };
        Ok(match &field.ty {
            Type::Scalar(Scalar::Bool) => Value::Boolean(bits != 0),
            Type::Scalar(Scalar::Bytes) => Value::Bytes(bytes.into()),
            Type::Scalar(Scalar::String) => Value::Text(str::from_utf8(bytes).map_err(|_| Mismatch::new("a string is not UTF-8"))?.into()),
            Type::Scalar(scalar @ (Scalar::Float | Scalar::Double)) => Value::Float(record::float(*scalar, bits)),
            Type::Scalar(scalar) => Value::Integer(record::integer(*scalar, bits)),
            Type::Enum(name) => {
                let declared = pool.enums.get(name).ok_or_else(wrong_shape)?;
                let number = if datum.is_some() { bits as i32 } else { declared.default };
                Value::Text(declared.names.get(&number).map_or_else(|| number.to_string().into(), Cow::from))
            }
            other => {
                let record = if let Some(Datum::Message(record)) = datum {
                    record
                } else {
                    Record::EMPTY
                };
                self.message(pool.message(other.name()).map_err(Mismatch::new)?, record, shape)?
            }
        })
    }
}
