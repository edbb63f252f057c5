//! The types of a schema, as a graph: they refer to each other by index.

use super::logical::Logical;
use crate::json::Value;
use std::collections::BTreeMap;

pub(super) type TypeId = usize;
pub(super) type Types = Vec<Type>;

/// The members of a JSON object that Avro gives no meaning, `logicalType` among them.
pub(super) type Attributes = Vec<(String, Value)>;

#[derive(Debug)]
pub(super) struct Type {
    pub kind: Kind,
    /// Of records, enums and fixed.
    pub named: Option<Box<Named>>,
    pub attributes: Attributes,
    pub logical: Option<Logical>,
}

#[derive(Debug)]
pub(super) enum Kind {
    Null,
    Boolean,
    Int,
    Long,
    Float,
    Double,
    Bytes,
    String,
    Array(TypeId),
    Map(TypeId),
    Union(Vec<TypeId>),
    Record(Box<Record>),
    Enum(Box<Enum>),
    Fixed(usize),
}

#[derive(Debug)]
pub(super) struct Named {
    pub name: Name,
    pub doc: Option<String>,
    pub aliases: Vec<Name>,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Name {
    full: String,
    /// Where the part after the namespace starts.
    short_at: usize,
}

#[derive(Debug, Default)]
pub(super) struct Record {
    /// Declared as `error`, which differs from `record` in nothing else.
    pub is_error: bool,
    pub fields: Vec<Field>,
    pub positions: BTreeMap<String, usize>,
}

#[derive(Debug)]
pub(super) struct Field {
    pub name: String,
    pub type_id: TypeId,
    pub doc: Option<String>,
    pub default: Option<Value>,
    /// `None` is ascending.
    pub order: Option<&'static str>,
    pub aliases: Vec<String>,
    pub attributes: Attributes,
}

#[derive(Debug)]
pub(super) struct Enum {
    pub symbols: Vec<String>,
    pub positions: BTreeMap<String, usize>,
    pub default: Option<String>,
}

/// Whether a union has several branches besides null.
pub(super) fn has_choice(types: &Types, branches: &[TypeId]) -> bool {
    let mut others = branches.iter().filter(|&&branch| !matches!(types[branch].kind, Kind::Null));
    others.nth(1).is_some()
}

impl Type {
    pub(super) fn new(kind: Kind) -> Self {
        Self {
            kind,
            named: None,
            attributes: Vec::new(),
            logical: None,
        }
    }

    /// The full name, or the keyword of a type that has none. It identifies a branch of a union.
    pub(super) fn name(&self) -> &str {
        self.named.as_ref().map_or(self.kind.keyword(), |named| named.name.full())
    }

    /// For messages: "long", "record shop.Order".
    pub(super) fn describe(&self) -> String {
        match &self.named {
            Some(named) => format!("{} {}", self.kind.keyword(), crate::error::excerpt(named.name.full())),
            None => self.kind.keyword().to_owned(),
        }
    }
}

impl Kind {
    pub(super) fn primitive(keyword: &str) -> Option<Self> {
        Some(match keyword {
            "null" => Self::Null,
            "boolean" => Self::Boolean,
            "int" => Self::Int,
            "long" => Self::Long,
            "float" => Self::Float,
            "double" => Self::Double,
            "bytes" => Self::Bytes,
            "string" => Self::String,
            _ => return None,
        })
    }

    pub(super) fn keyword(&self) -> &'static str {
        match self {
            Self::Null => "null",
            Self::Boolean => "boolean",
            Self::Int => "int",
            Self::Long => "long",
            Self::Float => "float",
            Self::Double => "double",
            Self::Bytes => "bytes",
            Self::String => "string",
            Self::Array(_) => "array",
            Self::Map(_) => "map",
            Self::Union(_) => "union",
            Self::Record(_) => "record",
            Self::Enum(_) => "enum",
            Self::Fixed(_) => "fixed",
        }
    }
}

impl Name {
    /// `namespace` applies if `name` has no dot. The empty namespace is none.
    pub(super) fn new(name: &str, namespace: &str) -> Self {
        let (namespace, short) = name.rsplit_once('.').unwrap_or((namespace, name));
        let full = if namespace.is_empty() {
            short.to_owned()
        } else {
            format!("{namespace}.{short}")
        };
        Self {
            short_at: full.len() - short.len(),
            full,
        }
    }

    pub(super) fn full(&self) -> &str {
        &self.full
    }

    pub(super) fn short(&self) -> &str {
        &self.full[self.short_at..]
    }

    pub(super) fn namespace(&self) -> &str {
        &self.full[..self.short_at.saturating_sub(1)]
    }

    /// How the name is written inside `namespace`.
    pub(super) fn relative_to(&self, namespace: &str) -> &str {
        let short = self.short();
        let is_keyword = Kind::primitive(short).is_some() || matches!(short, "record" | "enum" | "array" | "map" | "union" | "fixed");
        if self.namespace() == namespace && !is_keyword {
            short
        } else {
            self.full()
        }
    }
}
