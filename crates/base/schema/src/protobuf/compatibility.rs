//! Whether one schema reads what another wrote. Messages are matched by name, and fields by number.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::ProtobufSchema;
use super::ast::{Label, Scalar, Type, Types, package_scope, shown};
use super::pool::{FieldType, MessageType, Pool};
use crate::Comparison;
use crate::limits::PROTOBUF_FINDINGS_MAX;

const NEW_NUMBER: &str = "keep the type, or reserve the number and add a field with a new one";

pub(super) fn compare(reader: &ProtobufSchema, writer: &ProtobufSchema) -> Comparison {
    let mut comparer = Comparer {
        reader: &reader.pool,
        writer: &writer.pool,
        declared: BTreeSet::new(),
        pending: VecDeque::new(),
        seen: BTreeSet::new(),
        result: Comparison::default(),
    };
    if reader.file.package != writer.file.package {
        let (reads, wrote) = (&reader.file.package, &writer.file.package);
        comparer.refuse(format!(
            "the package is '{reads}' for the reader and '{wrote}' for the writer: keep it, or use a new subject"
        ));
        return comparer.result;
    }
    comparer.enqueue_declared(&writer.file.types, &package_scope(&writer.file.package));
    while let Some((name, wrote)) = comparer.pending.pop_front() {
        match reader.pool.messages.get(&name) {
            Some(reads) => comparer.message(reads, wrote),
            None => comparer.refuse(format!(
                "the writer has the message {}, and the reader does not: keep the message, and mark it as deprecated if it is unused",
                shown(&wrote.name)
            )),
        }
    }
    comparer.result
}

struct Comparer<'a> {
    reader: &'a Pool,
    writer: &'a Pool,
    /// The messages of the writer's own file.
    declared: BTreeSet<String>,
    /// Those, and the imported ones that fields of both sides use, each after the name that it has for the reader.
    pending: VecDeque<(String, &'a MessageType)>,
    seen: BTreeSet<(String, &'a str)>,
    result: Comparison,
}

/// Scalars of one family have the same encoding. An enum is in that of `int32`.
fn family(ty: &Type) -> Option<Scalar> {
    Some(match ty {
        Type::Enum(_) | Type::Scalar(Scalar::Int64 | Scalar::Uint32 | Scalar::Uint64 | Scalar::Bool) => Scalar::Int32,
        Type::Scalar(Scalar::Sint64) => Scalar::Sint32,
        Type::Scalar(Scalar::Bytes) => Scalar::String,
        Type::Scalar(Scalar::Sfixed32) => Scalar::Fixed32,
        Type::Scalar(Scalar::Sfixed64) => Scalar::Fixed64,
        Type::Scalar(other) => *other,
        _ => return None,
    })
}

/// Whether some value of `wrote` does not survive as `reads`, which is of the same family.
fn narrows(reads: &Type, wrote: &Type) -> bool {
    let range = |ty: &Type| match ty {
        Type::Scalar(Scalar::Bool) => Some(0..=1),
        Type::Scalar(scalar) => scalar.range(),
        _ => Scalar::Int32.range(),
    };
    match (range(reads), range(wrote)) {
        (Some(reads), Some(wrote)) => !reads.contains(wrote.start()) || !reads.contains(wrote.end()),
        _ => (reads, wrote) == (&Type::Scalar(Scalar::String), &Type::Scalar(Scalar::Bytes)),
    }
}

fn spell(pool: &Pool, field: &FieldType) -> String {
    match pool.map_entry(field) {
        Some((key, value)) => format!("map<{}, {}>", key.ty.name(), shown(value.ty.name())),
        None => format!("{}{}", if field.delimited { "group " } else { "" }, shown(field.ty.name())),
    }
}

/// `.Outer.Inner` for `.some.package.Outer.Inner`. `None` if the message is not defined.
fn without_package<'n>(pool: &Pool, name: &'n str) -> Option<&'n str> {
    let mut scope = name;
    while pool.messages.contains_key(scope) {
        scope = scope.rsplit_once('.')?.0;
    }
    name.strip_prefix(scope).filter(|rest| !rest.is_empty())
}

fn location(message: &MessageType, field: &FieldType) -> String {
    format!("{} (number {})", message.describe(field), field.number)
}

impl<'a> Comparer<'a> {
    fn refuse(&mut self, message: String) {
        if self.result.incompatibilities.len() < PROTOBUF_FINDINGS_MAX {
            self.result.incompatibilities.push(message);
        }
    }

    fn enqueue(&mut self, read_as: &str, name: &str) {
        if let Some(message) = self.writer.messages.get(name).filter(|message| !message.map_entry)
            && self.seen.insert((read_as.to_owned(), &message.name))
        {
            self.pending.push_back((read_as.to_owned(), message));
        }
    }

    fn enqueue_declared(&mut self, types: &Types, scope: &str) {
        for message in &types.messages {
            let name = format!("{scope}.{}", message.name);
            self.enqueue(&name, &name);
            self.declared.insert(name.clone());
            self.enqueue_declared(&message.types, &name);
        }
    }

    /// An imported message may move to another package. Its fields are compared all the same.
    fn is_same_message(&self, reads: &str, wrote: &str) -> bool {
        let is_imported = |name: &str| !self.declared.contains(name);
        let has_moved = || without_package(self.writer, wrote).is_some_and(|name| Some(name) == without_package(self.reader, reads));
        reads == wrote || is_imported(reads) && is_imported(wrote) && has_moved()
    }

    fn message(&mut self, reads: &MessageType, wrote: &MessageType) {
        for old in wrote.fields.values() {
            match reads.fields.get(&old.number) {
                Some(new) => self.field(&location(reads, new), new, old),
                None if old.label == Label::Required => {
                    self.refuse(format!(
                        "{} is required by the writer, and the reader does not have it: keep the field",
                        location(wrote, old)
                    ));
                }
                None => {}
            }
        }
        for number in &reads.required {
            if wrote.fields.get(number).is_none_or(|old| old.label != Label::Required) {
                let location = location(reads, &reads.fields[number]);
                self.refuse(format!(
                    "{location} is required by the reader, and the writer may omit it: make it optional"
                ));
            }
        }
        self.oneofs(reads, wrote);
    }

    fn field(&mut self, location: &str, reads: &FieldType, wrote: &FieldType) {
        let pairs = match (self.reader.map_entry(reads), self.writer.map_entry(wrote)) {
            (Some(new), Some(old)) => vec![(new.0, old.0), (new.1, old.1)],
            _ => vec![(reads, wrote)],
        };
        let one_is_map = pairs.len() == 1 && (self.reader.map_entry(reads).is_some() || self.writer.map_entry(wrote).is_some());
        let types = || {
            format!(
                "{location} is {} for the reader and {} for the writer",
                spell(self.reader, reads),
                spell(self.writer, wrote)
            )
        };
        let same = |(new, old): &(&FieldType, &FieldType)| match (family(&new.ty), family(&old.ty)) {
            (None, None) => self.is_same_message(new.ty.name(), old.ty.name()) && new.delimited == old.delimited,
            (new, old) => new == old,
        };
        if one_is_map || !pairs.iter().all(same) {
            return self.refuse(format!("{}: {NEW_NUMBER}", types()));
        }
        if pairs.iter().any(|(new, old)| narrows(&new.ty, &old.ty)) {
            self.refuse(format!(
                "{}, so some values cannot be read as they were written: {NEW_NUMBER}",
                types()
            ));
        }
        pairs.iter().for_each(|(new, old)| self.enqueue(new.ty.name(), old.ty.name()));

        let explicit = reads.label != Label::None && wrote.label != Label::None;
        if explicit && reads.label != wrote.label && reads.ty.is_numeric() && reads.label != Label::Required {
            let (new, old) = (reads.label.keyword(), wrote.label.keyword());
            self.refuse(format!(
                "{location} is {new} for the reader and {old} for the writer: keep the label, or add a field with a new number"
            ));
        } else if wrote.repeated() && !reads.repeated() {
            self.refuse(format!(
                "{location} is repeated only for the writer, so the reader loses values: keep it repeated"
            ));
        }
    }

    fn oneofs(&mut self, reads: &MessageType, wrote: &MessageType) {
        // For each of the reader's oneofs, its first member that the writer has.
        let mut first_members: BTreeMap<usize, &FieldType> = BTreeMap::new();
        let mut surviving = BTreeSet::new();
        for new in reads.fields.values() {
            let (Some(oneof), Some(old)) = (new.oneof, wrote.fields.get(&new.number)) else {
                continue;
            };
            surviving.extend(old.oneof);
            let first = *first_members.entry(oneof).or_insert(old);
            if first.number != old.number && (old.oneof.is_none() || first.oneof != old.oneof) {
                let (location, name, other) = (location(reads, new), &reads.oneofs[oneof], &first.name);
                self.refuse(format!(
                    "{location} is in the reader's oneof {name} with {other}, and the writer can set both: leave one of them outside the oneof"
                ));
            }
        }
        let names: BTreeSet<&String> = reads.oneofs.iter().collect();
        for old in wrote.fields.values().filter(|old| !reads.fields.contains_key(&old.number)) {
            if let Some(oneof) = old
                .oneof
                .filter(|oneof| surviving.contains(oneof) || names.contains(&wrote.oneofs[*oneof]))
            {
                let (location, name) = (location(wrote, old), &wrote.oneofs[oneof]);
                self.refuse(format!(
                    "{location} is in the writer's oneof {name}, and the reader does not have it: keep the field, and mark it as deprecated"
                ));
            }
        }
    }
}
