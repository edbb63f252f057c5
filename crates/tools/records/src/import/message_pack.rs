//! Encodes the edited JSON of a MessagePack value.

use dohle_schema::json::{self, Value};
use rmp::encode::{self, ByteBuf};

pub(super) fn from_json(text: &str) -> Result<Vec<u8>, String> {
    let mut out = ByteBuf::new();
    write(&json::parse(text).map_err(|error| error.to_string())?, &mut out).ok_or("a number or list is too large for MessagePack")?;
    Ok(out.into_vec())
}

fn write(value: &Value, out: &mut ByteBuf) -> Option<()> {
    match value {
        Value::Null => encode::write_nil(out).ok()?,
        Value::Bool(value) => encode::write_bool(out, *value).ok()?,
        Value::Number(text) if text.contains(['.', 'e', 'E']) => encode::write_f64(out, text.parse().ok()?).ok()?,
        Value::Number(text) if text.starts_with('-') => encode::write_sint(out, text.parse().ok()?).map(drop).ok()?,
        Value::Number(text) => encode::write_uint(out, text.parse().ok()?).map(drop).ok()?,
        Value::String(text) => encode::write_str(out, text).ok()?,
        Value::Array(items) => {
            encode::write_array_len(out, items.len().try_into().ok()?).ok()?;
            items.iter().try_for_each(|item| write(item, out))?;
        }
        Value::Object(members) => {
            encode::write_map_len(out, members.len().try_into().ok()?).ok()?;
            for (name, value) in members {
                encode::write_str(out, name).ok()?;
                write(value, out)?;
            }
        }
    }
    Some(())
}
