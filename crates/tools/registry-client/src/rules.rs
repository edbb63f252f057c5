//! The rules of a schema that a serializer must run, such as the encryption of a field. This client runs none, so it must not write.

use serde_json::Value;

use crate::error::{Kind, RegistryError};

/// Fails if the schema in a registry's response has a rule for writing.
pub(crate) fn check_writable(response: &Value) -> Result<(), RegistryError> {
    let rule_set = &response["ruleSet"];
    let mut rules = ["domainRules", "encodingRules"]
        .iter()
        .filter_map(|list| rule_set[list].as_array())
        .flatten();
    // A rule without a mode is for writing and reading.
    let applies = |rule: &&Value| rule["disabled"] != true && rule["mode"].as_str().is_none_or(|mode| !mode.eq_ignore_ascii_case("READ"));
    match rules.find(applies).filter(|_| rule_set["enableAt"] != "NONE") {
        Some(Value::Object(rule)) => {
            let [name, kind] = ["name", "type"].map(|field| rule.get(field).unwrap_or(&Value::Null));
            let message =
                format!("the schema has the rule {name} of type {kind}, which Dohle cannot run: write with a serializer that can");
            Err(RegistryError::new(Kind::InvalidSchema, message))
        }
        _ => Ok(()),
    }
}
