//! What stands in the files: text, packed text, or Hadoop's sequence files.

use std::io::Write;

use bytes::Bytes;
use flate2::Compression;
use flate2::write::GzEncoder;

use crate::event::Taken;
use crate::failure::Failure;
use crate::settings::Settings;
use crate::template::timestamp_ms;
use crate::zone::now_ms;

pub(super) enum Form {
    Text {
        appends_newline: bool,
        is_packed: bool,
    },
    /// Times as keys, and bodies as values.
    Sequence {
        as_text: bool,
        sync: [u8; 16],
    },
}

impl Form {
    /// `prefix` stands before all keys but those of the serializer.
    pub(super) fn read(settings: &mut Settings, prefix: &str, default: &'static str) -> Form {
        let (kind, as_text) = settings.within(prefix, |settings| {
            let kind = settings.one_of("fileType", default, &["SequenceFile", "DataStream", "CompressedStream"]);
            let codec = settings.optional("codeC");
            if codec.as_ref().is_some_and(|codec| !codec.eq_ignore_ascii_case("gzip")) {
                settings.refuse("codeC", "it must be gzip; others are not here");
            }
            if codec.is_some() && kind == "SequenceFile" {
                settings.refuse(
                    "codeC",
                    format!("sequence files are not packed here; {prefix}fileType=CompressedStream is"),
                );
            }
            (kind, settings.one_of("writeFormat", "Writable", &["Writable", "Text"]) == "Text")
        });
        settings.one_of("serializer", "TEXT", &["TEXT"]);
        let appends_newline = settings.flag("serializer.appendNewline", true);
        match kind {
            "SequenceFile" => Form::Sequence {
                as_text,
                sync: uuid::Uuid::new_v4().into_bytes(),
            },
            kind => Form::Text {
                appends_newline,
                is_packed: kind == "CompressedStream",
            },
        }
    }

    pub(super) fn suffix(&self) -> &'static str {
        if let Form::Text { is_packed: true, .. } = self { ".gz" } else { "" }
    }

    /// Events as a part of a file that can stand behind others of the same form.
    pub(super) fn write(&self, events: &[&Taken], is_first: bool) -> Result<Bytes, Failure> {
        let mut content = Vec::new();
        match self {
            Form::Text {
                appends_newline,
                is_packed,
            } => {
                for taken in events {
                    content.extend_from_slice(&taken.event.body);
                    content.extend(appends_newline.then_some(b'\n'));
                }
                if *is_packed {
                    let mut packer = GzEncoder::new(Vec::new(), Compression::default());
                    packer.write_all(&content)?;
                    content = packer.finish()?;
                }
            }
            Form::Sequence { as_text, sync } => {
                if is_first {
                    write_header(*as_text, sync, &mut content);
                } else {
                    content.extend_from_slice(&(-1i32).to_be_bytes());
                    content.extend_from_slice(sync);
                }
                events.iter().for_each(|taken| write_record(taken, *as_text, &mut content));
            }
        }
        Ok(content.into())
    }
}

/// Version 6, not packed, without metadata.
fn write_header(as_text: bool, sync: &[u8; 16], content: &mut Vec<u8>) {
    content.extend_from_slice(b"SEQ\x06");
    let value = if as_text { "Text" } else { "BytesWritable" };
    for class in ["LongWritable", value] {
        let class = format!("org.apache.hadoop.io.{class}");
        write_length(class.len(), content);
        content.extend_from_slice(class.as_bytes());
    }
    content.extend_from_slice(&[0, 0, 0, 0, 0, 0]);
    content.extend_from_slice(sync);
}

fn write_record(taken: &Taken, as_text: bool, content: &mut Vec<u8>) {
    let body = &taken.event.body;
    let mut value = Vec::with_capacity(body.len() + 5);
    if as_text {
        write_length(body.len(), &mut value);
    } else {
        value.extend_from_slice(&(body.len() as u32).to_be_bytes());
    }
    value.extend_from_slice(body);
    let key = timestamp_ms(&taken.event.headers).unwrap_or_else(now_ms).to_be_bytes();
    content.extend_from_slice(&((key.len() + value.len()) as u32).to_be_bytes());
    content.extend_from_slice(&(key.len() as u32).to_be_bytes());
    content.extend_from_slice(&key);
    content.extend_from_slice(&value);
}

/// Hadoop's number of variable length, for numbers that are not negative.
fn write_length(length: usize, out: &mut Vec<u8>) {
    if length < 128 {
        out.push(length as u8);
        return;
    }
    let bytes = (length as u64).to_be_bytes();
    let first = bytes.iter().position(|byte| *byte != 0).unwrap_or(7);
    // -113 says that one byte follows, -114 two, and so on.
    out.push((-112i8 - (8 - first) as i8) as u8);
    out.extend_from_slice(&bytes[first..]);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lengths_are_hadoops() {
        for (length, bytes) in [
            (0, &[0][..]),
            (127, &[127]),
            (128, &[0x8f, 0x80]),
            (255, &[0x8f, 0xff]),
            (256, &[0x8e, 1, 0]),
            (70_000, &[0x8d, 1, 0x11, 0x70]),
        ] {
            let mut out = Vec::new();
            write_length(length, &mut out);
            assert_eq!(out, bytes, "{length}");
        }
    }
}
