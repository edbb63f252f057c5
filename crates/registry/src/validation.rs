//! Answers the broker: whether the records of a topic may name a schema.

use std::sync::Arc;

use dohle_schema::framing::SchemaId;
use dohle_schema::{Formats, Schema};

use crate::content::Content;
use crate::limits::{EXAMINED_VERSIONS_MAX, MESSAGES_MAX};
use crate::references::Dependencies;
use crate::registry::Registry;
use crate::subject::{self, DEFAULT_CONTEXT};

/// The subject under which a schema must have a version that is not deleted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SubjectName {
    Exactly(String),
    /// This prefix, and the full name of the schema's record.
    RecordAfter(String),
}

/// A name under which a schema has a version that is not deleted.
struct Use {
    /// A subject, or an alias for one.
    name: String,
    /// The context of the schema, which an alias need not share.
    context: String,
    content: Arc<Content>,
}

impl Registry {
    /// The parsed schema if `needs_schema`, or why records must not name it.
    ///
    /// Without a `context`, the default one is tried first and then all others, as for a consumer that asks for the id.
    pub fn validate_id(
        &self,
        id: SchemaId,
        wanted: &SubjectName,
        context: Option<&str>,
        needs_schema: bool,
    ) -> Result<Option<Arc<Schema>>, String> {
        let uses = self.uses(id).ok_or_else(|| format!("schema {id} is not registered"))?;
        let parse = |used: &Use| {
            self.shared(&used.context, &used.content)
                .map_err(|error| format!("schema {id} {error}"))
        };
        let foreign = |name: &str| {
            format!(
                "schema {id} is no version of the subject {}",
                subject::qualified(context.unwrap_or(DEFAULT_CONTEXT), name)
            )
        };
        let mut uses = uses
            .iter()
            .filter(|used| context.is_none_or(|context| subject::context_of(&used.name) == context));
        let prefix = match wanted {
            SubjectName::Exactly(name) => {
                let used = uses
                    .find(|used| subject::split(&used.name).1 == name)
                    .ok_or_else(|| foreign(name))?;
                return needs_schema.then(|| parse(used)).transpose();
            }
            SubjectName::RecordAfter(prefix) => prefix,
        };
        // Holding on to them saves parsing a schema again for each of its subjects.
        let mut others = Vec::new();
        for used in uses {
            match (parse(used), subject::split(&used.name).1.strip_prefix(prefix.as_str())) {
                (Ok(schema), Some(name)) if schema.has_record(name) => return Ok(needs_schema.then_some(schema)),
                (other, _) => others.push(other),
            }
        }
        let schema = others
            .into_iter()
            .next()
            .ok_or_else(|| format!("schema {id} is deleted, or in another context"))??;
        Err(match schema.full_name() {
            Some(name) => foreign(&format!("{prefix}{name}")),
            None => format!("schema {id} has no record name, which the topic's subject name strategy needs"),
        })
    }

    /// What keeps valid records of a topic from being accepted, or bad ones from being rejected. `formats` is `None` if only ids are checked.
    pub fn validation_warnings(&self, wanted: &SubjectName, context: Option<&str>, formats: Option<Formats>) -> Vec<String> {
        let is_wanted = |name: &&str| {
            let (own, name) = subject::split(name);
            context.is_none_or(|context| context == own)
                && match wanted {
                    SubjectName::Exactly(wanted) => name == wanted,
                    // Without a prefix, any subject could be the topic's.
                    SubjectName::RecordAfter(prefix) => !prefix.is_empty() && name.starts_with(prefix),
                }
        };
        let (state, mut versions) = (self.read(), Vec::new());
        let aliased = state
            .configs
            .keys()
            .map(String::as_str)
            .filter(is_wanted)
            .filter_map(|alias| state.alias_target(alias));
        for name in state
            .subjects
            .keys()
            .map(|name| &**name)
            .filter(is_wanted)
            .map(str::to_owned)
            .chain(aliased)
        {
            let live = state.versions_in(&name).filter(|(_, version)| !version.is_deleted);
            versions.extend(live.map(|((subject, _), version)| (subject, version.clone())));
        }
        drop(state);
        if let (SubjectName::Exactly(name), []) = (wanted, &versions[..]) {
            let name = subject::qualified(context.unwrap_or(DEFAULT_CONTEXT), name);
            return vec![format!(
                "the subject {name} has no schema yet, so records are rejected until one is registered"
            )];
        }
        let Some(formats) = formats else { return Vec::new() };
        versions.sort_by_key(|(_, version)| version.id);
        let warnings = versions.iter().rev().take(EXAMINED_VERSIONS_MAX).flat_map(|(name, version)| {
            let context = subject::context_of(name);
            let dependencies = Dependencies::resolve(&self.read(), context, &version.content.references).unwrap_or_default();
            let found = self
                .shared(context, &version.content)
                .map_or_else(|error| [error].into(), |schema| schema.validation_warnings(formats));
            let found = found.into_iter().chain(dependencies.conflicts.into_values());
            found.map(|warning| format!("schema {}: {warning}", version.id))
        });
        warnings.take(MESSAGES_MAX).collect()
    }

    /// Parses a schema, unless it is in use already.
    fn shared(&self, context: &str, content: &Content) -> Result<Arc<Schema>, String> {
        let mut parsed = content.parsed.lock();
        if let Some(schema) = parsed.upgrade() {
            return Ok(schema);
        }
        let schema = Arc::new(self.parse(context, content).map_err(|error| format!("cannot be parsed: {error}"))?);
        *parsed = Arc::downgrade(&schema);
        Ok(schema)
    }

    /// Names in the default context come first. `None` if no context has the id.
    fn uses(&self, id: SchemaId) -> Option<Vec<Use>> {
        let state = self.read();
        let (aliases, mut uses) = (state.aliases(), None::<Vec<Use>>);
        for (context, ids) in &state.contexts {
            let numbers: Vec<i32> = match id {
                SchemaId::Id(id) => vec![id],
                SchemaId::Guid(guid) => ids.ids_of(guid).collect(),
            };
            for (number, content) in numbers.iter().filter_map(|number| ids.by_id.get_key_value(number)) {
                let subjects = ids.uses(*number).filter(|key| state.is_live(key)).map(|(subject, _)| &**subject);
                let names = subjects.flat_map(|subject| aliases.get(subject).into_iter().flatten().cloned().chain([subject.to_owned()]));
                uses.get_or_insert_default().extend(names.map(|name| Use {
                    name,
                    context: context.clone(),
                    content: Arc::clone(content),
                }));
            }
        }
        uses.as_mut()?
            .sort_by_key(|used| subject::context_of(&used.name) != DEFAULT_CONTEXT);
        uses
    }
}
