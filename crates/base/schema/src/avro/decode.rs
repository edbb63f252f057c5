//! Avro's binary encoding to JSON. Without `JSON`, the same walk only validates, and allocates nothing.

mod typed;

use super::parse::java_double;
use super::types::{Kind, Record, Type, TypeId, Types, has_choice};
use super::{AvroSchema, container};
use crate::budget::Budget;
use crate::json::write_string;
use crate::limits::{DATA_STEPS_BASE, DATA_STEPS_PER_BYTE, JSON_DEPTH_MAX, OUTPUT_BYTES_MAX};
use crate::mismatch::Mismatch;
use crate::{DataError, JsonStyle};
use base64::prelude::{BASE64_STANDARD, Engine};
use std::fmt::{Debug, Write};

const TRUNCATED: &str = "the data ends before the value does";

type Result<T> = std::result::Result<T, Mismatch>;

pub(super) fn read<const JSON: bool>(schema: &AvroSchema, payload: &[u8], style: JsonStyle) -> std::result::Result<String, DataError> {
    let mut decoder = Decoder::<JSON> {
        types: &schema.types,
        input: payload,
        style,
        // Nulls and empty records take no bytes, so the payload's end alone would not bound the work.
        budget: Budget::new(DATA_STEPS_BASE + DATA_STEPS_PER_BYTE * payload.len(), JSON_DEPTH_MAX),
        out: String::new(),
    };
    decoder.value(schema.root, 0)?;
    expect_end(decoder.input).map(|()| decoder.out)
}

pub(super) fn expect_end(rest: &[u8]) -> std::result::Result<(), DataError> {
    match rest.len() {
        0 => Ok(()),
        left => Err(DataError::new(format!("the value ends {left} bytes before the data does"))),
    }
}

struct Decoder<'a, const JSON: bool> {
    types: &'a Types,
    input: &'a [u8],
    style: JsonStyle,
    budget: Budget,
    out: String,
}

impl<'a, const JSON: bool> Decoder<'a, JSON> {
    fn value(&mut self, id: TypeId, depth: usize) -> Result<()> {
        self.budget.step(depth)?;
        let this = &self.types[id];
        match &this.kind {
            Kind::Record(record) => self.record(record, depth),
            Kind::Union(branches) => self.union(branches, depth),
            Kind::Array(items) => self.blocks(*items, false, depth),
            Kind::Map(values) => self.blocks(*values, true, depth),
            _ => self.scalar(this),
        }?;
        if JSON && self.out.len() > OUTPUT_BYTES_MAX {
            return Err(Mismatch::limit(format!("the value has more than {OUTPUT_BYTES_MAX} bytes as JSON")));
        }
        Ok(())
    }

    fn record(&mut self, record: &Record, depth: usize) -> Result<()> {
        self.put("{");
        for (index, field) in record.fields.iter().enumerate() {
            self.put(if index == 0 { "" } else { "," });
            self.put_key(&field.name);
            self.value(field.type_id, depth + 1).map_err(|error| error.in_field(&field.name))?;
        }
        self.put("}");
        Ok(())
    }

    fn union(&mut self, branches: &[TypeId], depth: usize) -> Result<()> {
        let id = branches[self.index(branches.len(), "branches of the union")?];
        let branch = &self.types[id];
        if !JSON || self.style == JsonStyle::Plain || matches!(branch.kind, Kind::Null) {
            return self.value(id, depth + 1);
        }
        let start = self.out.len();
        self.value(id, depth + 1)?;
        if self.style == JsonStyle::Avro || self.is_ambiguous(branches, id, self.out.as_bytes()[start])? {
            let mut wrapper = String::from("{");
            write_string(&mut wrapper, branch.name());
            wrapper.push(':');
            self.out.insert_str(start, &wrapper);
            self.put("}");
        }
        Ok(())
    }

    /// Whether JSON that begins with this byte could stand for another branch than its own.
    fn is_ambiguous(&mut self, branches: &[TypeId], own: TypeId, first: u8) -> Result<bool> {
        self.budget.spend(branches.len() / 8)?;
        let types = self.types;
        let mut others = branches.iter().filter(|&&branch| branch != own).map(|&branch| &types[branch]);
        Ok(match first {
            // An object also looks like a wrapper.
            b'{' => has_choice(types, branches),
            b'"' => others.any(|it| it.logical.is_some() || matches!(it.kind, Kind::String | Kind::Bytes | Kind::Fixed(_) | Kind::Enum(_))),
            b'-' | b'0'..=b'9' => {
                others.any(|it| it.logical.is_some() || matches!(it.kind, Kind::Int | Kind::Long | Kind::Float | Kind::Double))
            }
            _ => false,
        })
    }

    /// An array or a map: blocks of items, up to an empty one.
    fn blocks(&mut self, element: TypeId, is_map: bool, depth: usize) -> Result<()> {
        self.put(if is_map { "{" } else { "[" });
        let mut index = 0;
        while let count @ 1.. = self.block_count()? {
            for _ in 0..count {
                self.put(if index == 0 { "" } else { "," });
                if is_map {
                    let key = self.string()?;
                    self.put_key(key);
                    self.value(element, depth + 1).map_err(|error| error.in_field(key))?;
                } else {
                    self.value(element, depth + 1).map_err(|error| error.in_item(index))?;
                }
                index += 1;
            }
        }
        self.put(if is_map { "}" } else { "]" });
        Ok(())
    }

    fn scalar(&mut self, this: &Type) -> Result<()> {
        match &this.kind {
            Kind::Boolean => {
                let value = self.boolean()?;
                self.put(if value { "true" } else { "false" });
            }
            Kind::Int | Kind::Long => {
                let number = self.integer(&this.kind)?;
                self.put_integer(this, number);
            }
            Kind::Float => {
                let number = f32::from_le_bytes(self.array()?);
                self.put_float(number);
            }
            Kind::Double => {
                let number = f64::from_le_bytes(self.array()?);
                self.put_float(number);
            }
            Kind::String => {
                let text = self.string()?;
                self.put_string(text);
            }
            Kind::Bytes => {
                let bytes = self.bytes()?;
                self.put_bytes(this, bytes);
            }
            Kind::Fixed(size) => {
                let bytes = self.take(*size)?;
                self.put_bytes(this, bytes);
            }
            Kind::Enum(symbols) => {
                let index = self.index(symbols.symbols.len(), "symbols of the enum")?;
                self.put_string(&symbols.symbols[index]);
            }
            _ => self.put("null"),
        }
        Ok(())
    }

    fn take(&mut self, count: usize) -> Result<&'a [u8]> {
        let taken = self.input.split_off(..count);
        taken.ok_or_else(|| Mismatch::new(TRUNCATED))
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N]> {
        let mut array = [0; N];
        array.copy_from_slice(self.take(N)?);
        Ok(array)
    }

    fn long(&mut self) -> Result<i64> {
        let start = self.input;
        match container::take_long(&mut self.input) {
            // A tenth byte holds only bit 63.
            Some(number) if start.len() - self.input.len() < 10 || start[9] < 2 => Ok(number),
            None if start.len() < 10 => Err(Mismatch::new(TRUNCATED)),
            _ => Err(Mismatch::new("a number has more than 64 bits")),
        }
    }

    fn integer(&mut self, kind: &Kind) -> Result<i64> {
        let number = self.long()?;
        if matches!(kind, Kind::Int) && i32::try_from(number).is_err() {
            return Err(Mismatch::new(format!("{number} is out of the range of an int")));
        }
        Ok(number)
    }

    fn boolean(&mut self) -> Result<bool> {
        match self.array()? {
            [byte @ (0 | 1)] => Ok(byte == 1),
            [other] => Err(Mismatch::new(format!("a boolean is 0 or 1, not {other}"))),
        }
    }

    /// The number of items in the next block. It is written as a negative number if the block's size follows.
    fn block_count(&mut self) -> Result<u64> {
        let count = self.long()?;
        if count < 0 {
            self.long()?;
        }
        Ok(count.unsigned_abs())
    }

    fn index(&mut self, count: usize, what: &str) -> Result<usize> {
        let index = self.long()?;
        let valid = usize::try_from(index).ok().filter(|&index| index < count);
        valid.ok_or_else(|| Mismatch::new(format!("the index {index} is not among the {count} {what}")))
    }

    fn bytes(&mut self) -> Result<&'a [u8]> {
        let length = self.long()?;
        self.take(usize::try_from(length).map_err(|_| Mismatch::new(format!("the length {length} is negative")))?)
    }

    fn string(&mut self) -> Result<&'a str> {
        str::from_utf8(self.bytes()?).map_err(|_| Mismatch::new("a string is not UTF-8"))
    }

    fn put(&mut self, text: &str) {
        if JSON {
            self.out.push_str(text);
        }
    }

    fn put_string(&mut self, text: &str) {
        if JSON {
            write_string(&mut self.out, text);
        }
    }

    fn put_key(&mut self, key: &str) {
        self.put_string(key);
        self.put(":");
    }

    fn put_integer(&mut self, this: &Type, number: i64) {
        if JSON {
            let logical = this.logical.filter(|_| self.style != JsonStyle::Avro);
            match logical.and_then(|logical| logical.show_number(number)) {
                Some(text) => self.put_string(&text),
                None => _ = write!(self.out, "{number}"),
            }
        }
    }

    fn put_float(&mut self, number: impl Into<f64> + Debug + Copy) {
        if JSON && number.into().is_finite() {
            _ = write!(self.out, "{number:?}");
        } else if JSON {
            java_double(number.into()).write(&mut self.out);
        }
    }

    /// Avro's JSON has one character for each byte. The plain style has base64.
    fn put_bytes(&mut self, this: &Type, bytes: &[u8]) {
        if !JSON {
            return;
        }
        if self.style == JsonStyle::Avro {
            return self.put_string(&String::from_iter(bytes.iter().copied().map(char::from)));
        }
        match this.logical.and_then(|logical| logical.show_bytes(bytes)) {
            Some(value) => value.write(&mut self.out),
            None => self.put_string(&BASE64_STANDARD.encode(bytes)),
        }
    }
}
