//! The fields that a table leaves out: their names, and their removal from a record's shape and values.
//!
//! A name is the end of a path, so `email` is both `before.email` and `after.email`. A path may skip the keys of maps and the branches
//! of unions. What a schema declares is removed once, from its shape. Maps and JSON text are searched in each record.

mod json_text;
#[cfg(test)]
mod tests;

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::str::FromStr;
use std::sync::Arc;

use dohle_protocol::record::Header;
use dohle_schema::typed::{Member, Shape, Value};
use dohle_schema::{DataError, Schema};
use dohle_text::nearest::nearest;

use crate::types::{Field, TableSchema, Type};

const HEADERS: &str = "kafka_headers";
/// When a primary key changes, Debezium sends the other key in one of these headers.
const KEY_HEADERS: [&str; 2] = ["__debezium.oldkey", "__debezium.newkey"];

/// A set of the names of an [`Exclusion`], with a bit for each.
pub(crate) type NameSet = u128;

/// The value of the setting `exclude.fields`.
#[derive(Debug, Clone, Default)]
pub struct Exclusion {
    names: Vec<Name>,
    /// Whether it names `kafka_key`.
    pub has_key: bool,
    has_headers: bool,
}

#[derive(Debug, Clone)]
struct Name {
    /// As the user wrote it, without the question mark.
    text: String,
    is_optional: bool,
}

/// One level of the path to a field.
struct Step<'a> {
    name: Cow<'a, str>,
    aliases: &'a [String],
    kind: StepKind,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum StepKind {
    Field,
    /// The key of a map or the branch of a union.
    Skippable,
    /// Underscores do not count: Protobuf's JSON has `zipCode` for `zip_code`, and Debezium's headers have `__zip_code`.
    Respelt,
}

pub(crate) struct Cut {
    /// The excluded members have the shape `Null`, so they get no column and the others keep their indexes.
    pub shape: Shape,
    pub found: NameSet,
    /// Whether values can have fields that the shape does not name.
    is_open: bool,
    /// The present names of the members that were found by an alias, which JSON text lacks.
    renamed: Vec<String>,
    /// The names of Protobuf fields by their keys in JSON text. An `Any` can hold messages that the shape does not have.
    declared_names: BTreeMap<String, Vec<String>>,
    schema: Option<Arc<Schema>>,
}

impl Cut {
    /// Adds what only the schema knows of JSON text.
    pub(crate) fn with_schema(mut self, schema: Option<&Arc<Schema>>) -> Cut {
        for (key, name) in schema.iter().flat_map(|schema| schema.renamed_fields()) {
            self.declared_names.entry(key.to_owned()).or_default().push(name.to_owned());
        }
        self.schema = schema.cloned();
        self
    }
}

impl FromStr for Exclusion {
    type Err = String;

    fn from_str(list: &str) -> Result<Self, String> {
        let mut exclusion = Self::default();
        for entry in list.split(',').map(str::trim).filter(|_| list != "none") {
            let text = entry.strip_suffix('?').unwrap_or(entry);
            match text {
                "kafka_key" => exclusion.has_key = true,
                HEADERS => exclusion.has_headers = true,
                _ if text.split('.').any(str::is_empty) || text.contains(['*', '[', '?']) => {
                    return Err(format!("{entry:?} is not the name of a field, such as email or address.street"));
                }
                _ => exclusion.names.push(Name {
                    text: text.to_owned(),
                    is_optional: text != entry,
                }),
            }
        }
        if exclusion.names.len() > NameSet::BITS as usize {
            return Err(format!("it has more than {} names", NameSet::BITS));
        }
        Ok(exclusion)
    }
}

impl Exclusion {
    /// Whether it names more than the key and the headers.
    pub fn has_fields(&self) -> bool {
        !self.names.is_empty()
    }

    pub(crate) fn is_empty(&self) -> bool {
        !(self.has_fields() || self.has_key || self.has_headers)
    }

    /// The path of a column that a table has although it is excluded.
    pub fn column_in(&self, schema: &TableSchema) -> Option<String> {
        let mut columns = schema.fields.iter().filter(|column| column.name != HEADERS);
        columns.find_map(|column| self.find_column(std::slice::from_ref(column), StepKind::Field, &mut Vec::new()))
    }

    fn find_column<'a>(&self, fields: &'a [Field], kind: StepKind, path: &mut Vec<Step<'a>>) -> Option<String> {
        fields.iter().find_map(|field| {
            path.push(Step::new(&field.name, kind));
            let below = match field.kind {
                Type::Struct(_) => StepKind::Field,
                _ => StepKind::Skippable,
            };
            let found = if kind == StepKind::Field && self.matching(path) != 0 {
                Some(Vec::from_iter(path.iter().map(|step| &*step.name)).join("."))
            } else {
                self.find_column(field.kind.children(), below, path)
            };
            path.pop();
            found
        })
    }

    pub(crate) fn cut(&self, shape: &Shape) -> Cut {
        let mut cut = Cut {
            shape: Shape::Null,
            found: 0,
            is_open: false,
            renamed: Vec::new(),
            declared_names: BTreeMap::new(),
            schema: None,
        };
        cut.shape = self.cut_below(shape, &mut Vec::new(), &mut cut);
        cut
    }

    fn cut_below<'a>(&self, shape: &'a Shape, path: &mut Vec<Step<'a>>, cut: &mut Cut) -> Shape {
        cut.is_open |= self.has_fields() && matches!(shape, Shape::Json | Shape::Map(_));
        let mut retained = shape.clone();
        match (shape, &mut retained) {
            (Shape::Struct(whole) | Shape::Union(whole), Shape::Struct(rest) | Shape::Union(rest)) => {
                for (member, copy) in whole.members.iter().zip(&mut rest.members) {
                    path.push(Step::of_member(member, shape));
                    let found = self.matching(path);
                    cut.found |= found;
                    // Also below an excluded member, since a name may refer to one of its fields.
                    copy.shape = self.cut_below(&member.shape, path, cut);
                    if found != 0 {
                        copy.shape = Shape::Null;
                        cut.renamed.extend(member.aliases.first().map(|_| member.name.clone()));
                    }
                    path.pop();
                }
            }
            (Shape::List(element), Shape::List(copy)) => **copy = self.cut_below(element, path, cut),
            (Shape::Map(shapes), Shape::Map(copy)) => copy[1] = self.cut_below(&shapes[1], path, cut),
            _ => {}
        }
        retained
    }

    /// Removes the named entries of maps and members of JSON text. Returns all names that the value or its shape had.
    pub(crate) fn remove(&self, cut: &Cut, value: &mut Value<'_>) -> Result<NameSet, DataError> {
        let mut search = Search {
            exclusion: self,
            cut,
            path: Vec::new(),
            found: cut.found,
        };
        if cut.is_open {
            search.value(&cut.shape, value)?;
        }
        Ok(search.found)
    }

    /// The headers that a row may have, unless that is all of them.
    pub(crate) fn headers(&self, headers: &[Header], keeps_key: bool) -> Option<Vec<Header>> {
        let is_excluded = |header: &Header| {
            let name = String::from_utf8_lossy(&header.key);
            self.has_headers || (!keeps_key && KEY_HEADERS.contains(&&*name)) || self.matching(&[Step::new(&*name, StepKind::Respelt)]) != 0
        };
        (!self.is_empty() && headers.iter().any(is_excluded))
            .then(|| headers.iter().filter(|header| !is_excluded(header)).cloned().collect())
    }

    /// Explains the first name that a record must have and lacks. Without a decoded value, only
    /// a name that resembles a field is known to be wrong.
    pub(crate) fn check(&self, found: NameSet, key: Option<&Shape>, value: Option<&Shape>) -> Result<(), String> {
        for Name { text, .. } in self.outside(found).filter(|name| !name.is_optional) {
            let mut known = Vec::new();
            key.into_iter().chain(value).for_each(|shape| member_names(shape, &mut known));
            let meant = Vec::from_iter(text.split('.').map(|part| nearest(part, known.iter().copied()).unwrap_or(part))).join(".");
            let hint = match meant.eq_ignore_ascii_case(text) {
                true if value.is_none() => continue,
                true => String::new(),
                false => format!(" Did you mean {meant}?"),
            };
            return Err(format!(
                "exclude.fields names {text}, but the record has no such field.{hint} If only some records have it, write it as `{text}?`"
            ));
        }
        Ok(())
    }

    /// The names that are not in the set.
    pub(crate) fn others(&self, found: NameSet) -> Vec<&str> {
        self.outside(found).map(|name| name.text.as_str()).collect()
    }

    fn outside(&self, found: NameSet) -> impl Iterator<Item = &Name> {
        let names = self.names.iter().enumerate();
        names.filter_map(move |(index, name)| (found & (1 << index) == 0).then_some(name))
    }

    fn matching(&self, path: &[Step<'_>]) -> NameSet {
        let names = self.names.iter().enumerate();
        names.fold(0, |found, (index, name)| {
            found | (NameSet::from(ends_with(path, &name.text)) << index)
        })
    }
}

/// Whether `name` is the end of `path`, or all of it if it begins with `$.`. A step may itself have dots.
fn ends_with(path: &[Step<'_>], name: &str) -> bool {
    let Some((last, above)) = path.split_last() else { return false };
    let continues = |start: &str| {
        // In JSON text, any key may be that of a map.
        let skippable = above.iter().rev().take_while(|step| step.kind != StepKind::Field).count();
        let is_root = start == "$" && above.iter().all(|step| step.kind == StepKind::Skippable);
        is_root || (0..=skippable).any(|skipped| ends_with(&above[..above.len() - skipped], start))
    };
    last.is_called(name)
        || name
            .match_indices('.')
            .any(|(at, _)| last.is_called(&name[at + 1..]) && continues(&name[..at]))
}

fn member_names<'a>(shape: &'a Shape, names: &mut Vec<&'a str>) {
    match shape {
        Shape::Struct(shape) | Shape::Union(shape) => {
            for member in &shape.members {
                names.push(&member.name);
                member_names(&member.shape, names);
            }
        }
        Shape::List(element) => member_names(element, names),
        Shape::Map(shapes) => member_names(&shapes[1], names),
        _ => {}
    }
}

impl<'a> Step<'a> {
    fn new(name: impl Into<Cow<'a, str>>, kind: StepKind) -> Self {
        Self {
            name: name.into(),
            aliases: &[],
            kind,
        }
    }

    fn of_member(member: &'a Member, parent: &Shape) -> Self {
        let kind = match parent {
            Shape::Union(_) => StepKind::Skippable,
            _ => StepKind::Field,
        };
        Self {
            aliases: &member.aliases,
            ..Self::new(&member.name, kind)
        }
    }

    /// Ignores case, as the search for a field's column does.
    fn is_called(&self, name: &str) -> bool {
        let counts = |letter: &char| *letter != '_' || self.kind != StepKind::Respelt;
        let equals = |own: &str| {
            let [own, name] = [own, name].map(|text| text.chars().filter(counts).flat_map(char::to_lowercase));
            own.eq(name)
        };
        equals(&self.name) || self.aliases.iter().any(|alias| equals(alias))
    }
}

/// A walk through the values of one record.
struct Search<'a> {
    exclusion: &'a Exclusion,
    cut: &'a Cut,
    path: Vec<Step<'a>>,
    found: NameSet,
}

impl<'a> Search<'a> {
    /// Adds a step to the path, and returns whether it leads to an excluded field.
    fn enter(&mut self, step: Step<'a>) -> bool {
        let is_renamed = step.kind == StepKind::Respelt && self.cut.renamed.iter().any(|name| step.is_called(name));
        self.path.push(step);
        let found = self.exclusion.matching(&self.path);
        self.found |= found;
        found != 0 || is_renamed
    }

    fn value(&mut self, shape: &'a Shape, value: &mut Value<'_>) -> Result<(), DataError> {
        match (shape, value) {
            (Shape::Json, Value::Text(text)) => {
                if let Some(rest) = json_text::without_excluded(self, text)? {
                    *text = rest.into();
                }
            }
            (Shape::Struct(members) | Shape::Union(members), Value::Parts(parts)) => {
                for (member, part) in members.members.iter().zip(parts) {
                    if self.enter(Step::of_member(member, shape)) {
                        *part = Value::Null;
                    }
                    self.value(&member.shape, part)?;
                    self.path.pop();
                }
            }
            (Shape::List(element), Value::Parts(items)) => items.iter_mut().try_for_each(|item| self.value(element, item))?,
            (Shape::Map(shapes), Value::Parts(parts)) => {
                let mut entries = std::mem::take(parts).into_iter();
                while let (Some(key), Some(mut item)) = (entries.next(), entries.next()) {
                    let name = if let Value::Text(name) = &key {
                        name.to_string()
                    } else {
                        String::new()
                    };
                    if !self.enter(Step::new(name, StepKind::Skippable)) {
                        self.value(&shapes[1], &mut item)?;
                        parts.extend([key, item]);
                    }
                    self.path.pop();
                }
            }
            _ => {}
        }
        Ok(())
    }
}
