//! A request of the REST API: its route, parameters and body. The table of routes is here.

use std::collections::{BTreeMap, BTreeSet};

use parking_lot::Mutex;
use percent_encoding::percent_decode_str;
use serde_json::value::RawValue;
use serde_json::{Map, Value};

use crate::access::Access;
use crate::error::{ApiError, excerpt};
use crate::ignored::Ignored;
use crate::limits::{BODY_BYTES_MAX, FIELD_BYTES_MAX};
use crate::record::StoredRecord;
use crate::registry::Registry;
use crate::routes::{Call, Handler, compatibility, configure, delete, ids, register, server, subjects};
use crate::settings::Level;
use crate::subject::DEFAULT_CONTEXT;

static ROUTES: &[(&str, &str, Handler)] = &[
    ("GET", "/schemas/ids/{id}", ids::schema),
    ("GET", "/schemas/ids/{id}/schema", ids::text),
    ("GET", "/schemas/ids/{id}/subjects", ids::subjects),
    ("GET", "/schemas/ids/{id}/versions", ids::versions),
    ("GET", "/schemas/guids/{guid}", ids::by_guid),
    ("GET", "/schemas/guids/{guid}/ids", ids::of_guid),
    ("GET", "/schemas/types", server::types),
    ("GET", "/schemas", subjects::schemas),
    ("GET", "/subjects", subjects::list),
    ("POST", "/subjects/{subject}", register::look_up),
    ("DELETE", "/subjects/{subject}", delete::subject),
    ("GET", "/subjects/{subject}/metadata", subjects::by_metadata),
    ("GET", "/subjects/{subject}/versions", subjects::versions),
    ("POST", "/subjects/{subject}/versions", register::register),
    ("GET", "/subjects/{subject}/versions/{version}", subjects::version),
    ("DELETE", "/subjects/{subject}/versions/{version}", delete::version),
    ("GET", "/subjects/{subject}/versions/{version}/schema", subjects::text),
    (
        "GET",
        "/subjects/{subject}/versions/{version}/referencedby",
        subjects::referenced_by,
    ),
    ("POST", "/compatibility/subjects/{subject}/versions", compatibility::test),
    ("POST", "/compatibility/subjects/{subject}/versions/{version}", compatibility::test),
    ("GET", "/config", configure::config),
    ("PUT", "/config", configure::set_config),
    ("DELETE", "/config", configure::delete_config),
    ("GET", "/config/{subject}", configure::config),
    ("PUT", "/config/{subject}", configure::set_config),
    ("DELETE", "/config/{subject}", configure::delete_config),
    ("GET", "/mode", configure::mode),
    ("PUT", "/mode", configure::set_mode),
    ("DELETE", "/mode", configure::delete_mode),
    ("GET", "/mode/{subject}", configure::mode),
    ("PUT", "/mode/{subject}", configure::set_mode),
    ("DELETE", "/mode/{subject}", configure::delete_mode),
    ("GET", "/contexts", server::contexts),
    ("GET", "/associations/resources/{namespace}/{resource}", server::associations),
    ("GET", "/v1/metadata/deployment", server::deployment),
    ("GET", "/v1/metadata/id", server::cluster),
    ("GET", "/v1/metadata/version", server::version),
    ("GET", "/", server::root),
    ("POST", "/", server::root),
];

/// The fields of bodies that some route reads. Others are ignored, as newer clients send more.
const FIELDS: [&str; 25] = [
    "schema",
    "schemaType",
    "references",
    "metadata",
    "ruleSet",
    "id",
    "version",
    "mode",
    "compatibility",
    "compatibilityLevel",
    "compatibilityGroup",
    "compatibilityPolicy",
    "alias",
    "normalize",
    "validateNewSchemas",
    "validateFields",
    "validateRules",
    "aliasForDeks",
    "schemaTagsToAdd",
    "schemaTagsToRemove",
    "propagateSchemaTags",
    "defaultMetadata",
    "overrideMetadata",
    "defaultRuleSet",
    "overrideRuleSet",
];

pub struct Request {
    route: &'static (&'static str, &'static str, Handler),
    /// From the prefix `/contexts/NAME`, which any path may have.
    pub(crate) context: String,
    /// The decoded segments of the path, by their names in the route.
    pub(crate) segments: Vec<(&'static str, String)>,
    pub(crate) query: Vec<(String, String)>,
    /// Without nulls.
    pub(crate) body: Map<String, Value>,
    /// Saves parsing and comparing again when a registration is repeated because another subject has changed.
    pub(crate) evaluated: Mutex<Option<register::Evaluated>>,
    pub(crate) ignored: Mutex<BTreeSet<Ignored>>,
}

/// What a request needs to know of its node.
#[derive(Debug, Clone, Copy, Default)]
pub struct Environment<'a> {
    pub default_level: Level,
    pub cluster_id: &'a str,
    pub version: &'a str,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Decision {
    /// The body of the response, which may be sent once `records` are committed.
    pub response: String,
    /// One batch, which must get the offset `offset`.
    pub records: Vec<StoredRecord>,
    pub offset: i64,
    /// What the records do, for the log.
    pub summary: String,
    /// Flaws and forced changes that were accepted.
    pub warnings: Vec<String>,
}

impl Request {
    /// `path` and `query` are percent-encoded.
    pub fn parse(method: &str, path: &str, query: &str, body: &[u8]) -> Result<Request, ApiError> {
        let mut parts: Vec<&str> = path.split('/').filter(|part| !part.is_empty()).collect();
        let mut context = DEFAULT_CONTEXT.to_owned();
        if let ["contexts", name, _, ..] = parts[..] {
            context = format!(".{}", decode(name)?.trim_matches(':').trim_start_matches('.'));
            parts.drain(..2);
        }
        let method = if method == "HEAD" { "GET" } else { method };
        let mut found = ROUTES.iter().filter(|(_, template, _)| matches(template, &parts)).peekable();
        if found.peek().is_none() {
            return Err(ApiError::new(ApiError::NO_ROUTE, "HTTP 404 Not Found"));
        }
        let route = found.find(|(allowed, ..)| *allowed == method);
        let route = route.ok_or_else(|| ApiError::new(ApiError::METHOD_NOT_ALLOWED, "HTTP 405 Method Not Allowed"))?;
        let named = segments(route.1).zip(parts).filter(|(name, _)| name.starts_with('{'));
        let named = named.map(|(name, part)| Ok((name.trim_matches(['{', '}']), decode(part)?)));
        Ok(Request {
            route,
            context,
            segments: named.collect::<Result<_, ApiError>>()?,
            query: form_urlencoded::parse(query.as_bytes()).into_owned().collect(),
            body: if matches!(method, "POST" | "PUT") {
                parse_body(body)?
            } else {
                Map::new()
            },
            evaluated: Mutex::default(),
            ignored: Mutex::default(),
        })
    }

    /// The method and the path's template, for metrics.
    pub fn route(&self) -> (&'static str, &'static str) {
        (self.route.0, self.route.1)
    }

    /// The subject that the path names, if any.
    pub fn subject_in_path(&self) -> Option<&str> {
        let (_, subject) = self.segments.iter().find(|(name, _)| name.contains("subject"))?;
        Some(subject)
    }

    /// Whether a successful response stays true as the log grows, short of a permanent deletion.
    pub fn has_stable_response(&self) -> bool {
        let is_of_id = matches!(
            self.route.1,
            "/schemas/ids/{id}" | "/schemas/ids/{id}/schema" | "/schemas/guids/{guid}"
        );
        is_of_id || !self.reads_state()
    }

    /// What the executions so far have not acted on.
    pub fn ignored(&self) -> BTreeSet<Ignored> {
        self.ignored.lock().clone()
    }

    pub fn reads_state(&self) -> bool {
        !(matches!(self.route.1, "/" | "/schemas/types") || self.route.1.starts_with("/v1/") || self.route.1.starts_with("/associations/"))
    }

    /// May take long: it parses and compares schemas.
    pub fn execute(&self, registry: &Registry, access: &dyn Access, environment: Environment<'_>) -> Result<Decision, ApiError> {
        (self.route.2)(&Call {
            request: self,
            registry,
            access,
            environment,
        })
    }
}

fn segments(template: &'static str) -> impl Iterator<Item = &'static str> {
    template.split('/').filter(|segment| !segment.is_empty())
}

fn matches(template: &'static str, parts: &[&str]) -> bool {
    let fits = |(segment, part): (&str, &&str)| segment.starts_with('{') || segment == *part;
    segments(template).count() == parts.len() && segments(template).zip(parts).all(fits)
}

fn decode(part: &str) -> Result<String, ApiError> {
    let decoded = percent_decode_str(part).decode_utf8();
    let not_utf8 = |_| ApiError::new(ApiError::BAD_REQUEST, format!("The path segment {} is not UTF-8.", excerpt(part)));
    Ok(decoded.map_err(not_utf8)?.into_owned())
}

/// Only known fields of a limited size become trees, which take many times the memory of their text.
fn parse_body(body: &[u8]) -> Result<Map<String, Value>, ApiError> {
    if body.len() > BODY_BYTES_MAX {
        return Err(ApiError::new(
            ApiError::TOO_LARGE,
            format!("The body is larger than {BODY_BYTES_MAX} bytes."),
        ));
    }
    let mut fields = Map::new();
    if body.trim_ascii().is_empty() {
        return Ok(fields);
    }
    let malformed = |error: serde_json::Error| {
        let message = format!("The body is no JSON object: {}", excerpt(&error.to_string()));
        ApiError::new(ApiError::BAD_REQUEST, message)
    };
    let raw: BTreeMap<String, &RawValue> = serde_json::from_slice(body).map_err(malformed)?;
    for (name, text) in raw
        .into_iter()
        .filter(|(name, text)| FIELDS.contains(&name.as_str()) && text.get() != "null")
    {
        if name == "schema" && !text.get().starts_with('"') {
            return Err(ApiError::invalid_schema(
                "the field schema must be a string that holds the schema's text",
            ));
        }
        if name != "schema" && text.get().len() > FIELD_BYTES_MAX {
            return Err(ApiError::new(
                ApiError::TOO_LARGE,
                format!("The field {name} is larger than {FIELD_BYTES_MAX} bytes."),
            ));
        }
        fields.insert(name, serde_json::from_str(text.get()).map_err(malformed)?);
    }
    Ok(fields)
}
