//! Compatibility levels, modes and the other settings. Each is inherited on its own: from the whole registry to a context to a subject.

use std::str::FromStr;

use dohle_schema::Policy;
use serde_json::{Map, Value, json};

use crate::contract::Contract;
use crate::error::{ApiError, excerpt};
use crate::state::State;
use crate::subject;

pub(crate) const LEVEL: &str = "compatibilityLevel";
pub(crate) const DEFAULT_CONTRACT: [&str; 2] = ["defaultMetadata", "defaultRuleSet"];
pub(crate) const OVERRIDE_CONTRACT: [&str; 2] = ["overrideMetadata", "overrideRuleSet"];

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Level {
    None,
    /// The new schema reads what the latest wrote.
    #[default]
    Backward,
    BackwardTransitive,
    /// The latest schema reads what the new one writes.
    Forward,
    ForwardTransitive,
    Full,
    FullTransitive,
}

const LEVELS: [(Level, &str); 7] = [
    (Level::None, "NONE"),
    (Level::Backward, "BACKWARD"),
    (Level::BackwardTransitive, "BACKWARD_TRANSITIVE"),
    (Level::Forward, "FORWARD"),
    (Level::ForwardTransitive, "FORWARD_TRANSITIVE"),
    (Level::Full, "FULL"),
    (Level::FullTransitive, "FULL_TRANSITIVE"),
];

impl Level {
    pub fn as_str(self) -> &'static str {
        LEVELS[self as usize].1
    }

    pub(crate) fn is_backward(self) -> bool {
        !matches!(self, Level::None | Level::Forward | Level::ForwardTransitive)
    }

    pub(crate) fn is_forward(self) -> bool {
        !matches!(self, Level::None | Level::Backward | Level::BackwardTransitive)
    }

    pub(crate) fn is_transitive(self) -> bool {
        matches!(self, Level::BackwardTransitive | Level::ForwardTransitive | Level::FullTransitive)
    }
}

impl FromStr for Level {
    type Err = ApiError;

    fn from_str(text: &str) -> Result<Level, ApiError> {
        let found = LEVELS.iter().find(|(_, name)| name.eq_ignore_ascii_case(text));
        found.map(|(level, _)| *level).ok_or_else(|| {
            let names = LEVELS.map(|(_, name)| name).join(", ");
            let message = format!("Invalid compatibility level '{}'. It must be one of {names}.", excerpt(text));
            ApiError::new(ApiError::INVALID_LEVEL, message)
        })
    }
}

pub(crate) const READWRITE: &str = "READWRITE";
pub(crate) const IMPORT: &str = "IMPORT";
/// Like READONLY, but narrower scopes cannot lift it.
pub(crate) const READONLY_OVERRIDE: &str = "READONLY_OVERRIDE";
pub(crate) const MODES: [&str; 4] = [READWRITE, "READONLY", READONLY_OVERRIDE, IMPORT];

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Settings {
    pub(crate) config: Map<String, Value>,
    pub(crate) mode: String,
}

impl Settings {
    pub(crate) fn of(state: &State, scope: &str, default_level: Level) -> Settings {
        let scopes = subject::scopes(scope);
        let mut config = Map::from_iter([(LEVEL.to_owned(), json!(default_level.as_str()))]);
        for own in scopes.iter().rev().filter_map(|scope| state.configs.get(scope)) {
            config.extend(own.clone());
        }
        let modes = || scopes.iter().filter_map(|scope| state.modes.get(scope));
        let mode = modes().find(|mode| *mode == READONLY_OVERRIDE).or_else(|| modes().next());
        Settings {
            config,
            mode: mode.map_or(READWRITE, String::as_str).to_owned(),
        }
    }

    pub(crate) fn text(&self, name: &str) -> Option<&str> {
        self.config.get(name)?.as_str().filter(|text| !text.is_empty())
    }

    pub(crate) fn level(&self) -> Level {
        self.text(LEVEL).and_then(|text| text.parse().ok()).unwrap_or_default()
    }

    pub(crate) fn policy(&self) -> Policy {
        match self.text("compatibilityPolicy") {
            // Confluent's logical policies are the lenient one, with checks for Flink and Iceberg on top.
            Some("LENIENT" | "LOGICAL" | "LOGICAL_V3") => Policy::Lenient,
            _ => Policy::Strict,
        }
    }

    pub(crate) fn normalizes(&self) -> bool {
        self.config.get("normalize") == Some(&Value::Bool(true))
    }

    pub(crate) fn validates_new_schemas(&self) -> bool {
        self.config.get("validateNewSchemas") != Some(&Value::Bool(false))
    }

    pub(crate) fn validates_fields(&self) -> bool {
        self.config.get("validateFields") == Some(&Value::Bool(true))
    }

    /// A new version's metadata and rules between the defaults and the overrides.
    pub(crate) fn complete(&self, contract: &Contract) -> Contract {
        let defaults = Contract::read(&self.config, DEFAULT_CONTRACT);
        defaults.merged(contract).merged(&Contract::read(&self.config, OVERRIDE_CONTRACT))
    }

    /// A mode that we do not know, set by another registry, counts as read-only.
    pub(crate) fn check_writable(&self, scope: &str) -> Result<(), ApiError> {
        if [READWRITE, IMPORT].contains(&self.mode.as_str()) {
            return Ok(());
        }
        let what = if scope.is_empty() {
            "The registry".to_owned()
        } else {
            format!("Subject {scope}")
        };
        let message = format!("{what} is in read-only mode ({}). PUT /mode changes that.", excerpt(&self.mode));
        Err(ApiError::new(ApiError::NOT_PERMITTED, message))
    }
}
