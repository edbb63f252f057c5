//! A schema's metadata and rules. The registry stores, merges and hashes them; clients run the rules.

use std::collections::BTreeSet;
use std::sync::Arc;

use md5::{Digest, Md5};
use serde_json::{Map, Value, json};

use crate::error::ApiError;

const RULE_LISTS: [&str; 3] = ["migrationRules", "domainRules", "encodingRules"];

/// The property of the metadata that holds the number of the version.
const VERSION: &str = "confluent:version";

/// The fields of a rule in the order in which they enter a GUID.
const RULE_FIELDS: [&str; 11] = [
    "name",
    "doc",
    "kind",
    "mode",
    "type",
    "tags",
    "params",
    "expr",
    "onSuccess",
    "onFailure",
    "disabled",
];

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Contract {
    metadata: Option<Arc<Value>>,
    rule_set: Option<Arc<Value>>,
}

impl Contract {
    /// From two fields of a record, a request or a subject's settings.
    pub(crate) fn read(fields: &Map<String, Value>, [metadata, rule_set]: [&str; 2]) -> Contract {
        let part = |name: &str| fields.get(name).filter(|value| value.is_object()).cloned().map(Arc::new);
        Contract {
            metadata: part(metadata),
            rule_set: part(rule_set),
        }
    }

    /// Like [`Contract::read`], for a request: what would keep a client from reading the schema is refused.
    pub(crate) fn read_checked(fields: &Map<String, Value>, names: [&str; 2]) -> Result<Contract, ApiError> {
        if !fields.get(names[0]).is_none_or(is_metadata) {
            let allowed = "an object with tags (lists of strings by path), properties (strings by name) and sensitive (a list of strings)";
            return Err(ApiError::field(names[0], allowed));
        }
        if !fields.get(names[1]).is_none_or(is_rule_set) {
            let message = format!(
                "The field {} must be an object with {}: lists of rules, each with a type and a name of its own.",
                names[1],
                RULE_LISTS.join(", ")
            );
            return Err(ApiError::new(ApiError::INVALID_RULE_SET, message));
        }
        Ok(Contract::read(fields, names))
    }

    pub(crate) fn write(&self, fields: &mut Map<String, Value>) {
        for (name, part) in [("metadata", &self.metadata), ("ruleSet", &self.rule_set)] {
            fields.extend(part.as_deref().map(|value| (name.to_owned(), value.clone())));
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.metadata.is_none() && self.rule_set.is_none()
    }

    pub(crate) fn property(&self, name: &str) -> Option<&str> {
        self.metadata.as_ref()?["properties"][name].as_str()
    }

    pub(crate) fn version(&self) -> Option<&str> {
        self.property(VERSION)
    }

    /// Sets or removes `confluent:version`.
    pub(crate) fn with_version(&self, number: Option<i32>) -> Contract {
        let mut changed = self.clone();
        if number.is_some() || self.version().is_some() {
            let metadata = Arc::make_mut(changed.metadata.get_or_insert_with(|| Arc::new(json!({}))));
            let mut properties = metadata["properties"].as_object().cloned().unwrap_or_default();
            properties.remove(VERSION);
            properties.extend(number.map(|number| (VERSION.to_owned(), number.to_string().into())));
            metadata["properties"] = properties.into();
        }
        changed
    }

    fn rules(&self) -> impl Iterator<Item = &Value> {
        self.rule_set
            .iter()
            .flat_map(|rule_set| RULE_LISTS.iter().flat_map(|list| items(&rule_set[list])))
    }

    pub(crate) fn has_rule_of_type(&self, name: &str) -> bool {
        self.rules().any(|rule| rule["type"] == name)
    }

    pub(crate) fn has_rule_for_tags(&self) -> bool {
        self.rules().any(|rule| !items(&rule["tags"]).is_empty())
    }

    /// A new version inherits the parts that it does not bring.
    pub(crate) fn or(&self, previous: &Contract) -> Contract {
        Contract {
            metadata: self.metadata.clone().or_else(|| previous.metadata.clone()),
            rule_set: self.rule_set.clone().or_else(|| previous.rule_set.clone()),
        }
    }

    /// Tags, properties and rules of `stronger` replace those of the same name.
    pub(crate) fn merged(&self, stronger: &Contract) -> Contract {
        let merge = |weak: &Option<Arc<Value>>, strong: &Option<Arc<Value>>| match (weak, strong) {
            (Some(weak), Some(strong)) => Some(Arc::new(merge_fields(weak, strong))),
            _ => strong.clone().or_else(|| weak.clone()),
        };
        Contract {
            metadata: merge(&self.metadata, &stronger.metadata),
            rule_set: merge(&self.rule_set, &stronger.rule_set),
        }
    }

    /// Equal for contracts that differ only in spelling: in the order of a set, or in a field that is null or left out.
    pub(crate) fn digest(&self) -> [u8; 16] {
        let mut md5 = Md5::new();
        self.hash(&mut md5);
        md5.finalize().into()
    }

    pub(crate) fn hash(&self, md5: &mut Md5) {
        if let Some(metadata) = &self.metadata {
            md5.update([1]);
            ["tags", "properties", "sensitive"]
                .iter()
                .for_each(|name| hash(&metadata[name], md5));
        }
        if let Some(rule_set) = &self.rule_set {
            md5.update([1]);
            for rule in RULE_LISTS.iter().flat_map(|name| items(&rule_set[name])) {
                RULE_FIELDS.iter().for_each(|name| hash(&rule[name], md5));
            }
            hash(&rule_set["enableAt"], md5);
        }
    }
}

fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

/// Lists are sets of strings, and objects are sorted by key.
fn hash(value: &Value, md5: &mut Md5) {
    match value {
        Value::Null | Value::Bool(false) => {}
        Value::Bool(true) => md5.update([1]),
        Value::Number(number) => md5.update(number.to_string()),
        Value::String(text) => md5.update(text),
        Value::Array(list) => {
            let set: BTreeSet<&str> = list.iter().filter_map(Value::as_str).collect();
            set.into_iter().for_each(|text| md5.update(text));
        }
        Value::Object(fields) => fields.iter().for_each(|(key, value)| {
            md5.update(key);
            hash(value, md5);
        }),
    }
}

fn merge_fields(weak: &Value, strong: &Value) -> Value {
    let mut merged = weak.clone();
    for (name, value) in strong.as_object().into_iter().flatten() {
        match (&mut merged[name], value) {
            (_, Value::Null) => {}
            (Value::Object(old), Value::Object(new)) => old.extend(new.clone()),
            (Value::Array(old), Value::Array(new)) => {
                let name_of = |item: &Value| item.get("name").unwrap_or(item).to_string();
                let replaced: BTreeSet<String> = new.iter().map(name_of).collect();
                old.retain(|item| !replaced.contains(&name_of(item)));
                old.extend(new.iter().cloned());
            }
            (old, new) => *old = new.clone(),
        }
    }
    merged
}

fn is_strings(list: &Value) -> bool {
    list.is_null() || list.as_array().is_some_and(|list| list.iter().all(Value::is_string))
}

fn is_map_of(map: &Value, is_value: fn(&Value) -> bool) -> bool {
    map.is_null() || map.as_object().is_some_and(|map| map.values().all(is_value))
}

fn is_metadata(value: &Value) -> bool {
    value.is_object()
        && is_map_of(&value["tags"], is_strings)
        && is_map_of(&value["properties"], Value::is_string)
        && is_strings(&value["sensitive"])
}

fn is_rule_set(value: &Value) -> bool {
    let mut names = BTreeSet::new();
    let mut is_rule = |rule: &Value| {
        let is_named = rule["name"].as_str().is_some_and(|name| names.insert(name.to_owned()));
        is_named && rule["type"].is_string() && is_strings(&rule["tags"]) && is_map_of(&rule["params"], Value::is_string)
    };
    let mut lists = RULE_LISTS.iter().map(|name| &value[name]);
    value.is_object() && lists.all(|list| list.is_null() || list.is_array() && items(list).iter().all(&mut is_rule))
}
