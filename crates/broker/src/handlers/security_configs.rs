//! What both ways to alter configurations do about settings of security, which only the node itself can judge.

use dohle_metadata::config::resource::ConfigResource;
use dohle_metadata::controller::Refusal;
use dohle_protocol::ErrorCode;

use crate::config::{NodeConfig, altered, not_enforced};

/// A key that is not deleted, and its new value; `None` if the request does not tell the whole of it.
pub(super) type Change<'a> = (&'a str, Option<&'a str>);

/// Whether this key of such a resource is kept from the controller.
pub(super) fn is_of_security(resource_type: i8, key: &str) -> bool {
    resource_type == ConfigResource::BROKER && altered::is_of_security(key)
}

/// Refuses the changes of a resource unless all that are about security are in force; files that they name are read again. Returns what is to
/// be logged once the others are made.
pub(super) async fn check(config: &NodeConfig, resource_type: i8, name: &str, changes: &[Change<'_>]) -> Result<Vec<String>, Refusal> {
    let invalid = |message: String| Refusal::new(ErrorCode::InvalidConfig, message);
    let (mut of_security, mut warnings) = (Vec::new(), Vec::new());
    let is_beside_file = changes.iter().any(|(key, _)| altered::names_file(key));
    for &(key, value) in changes.iter().filter(|_| resource_type == ConfigResource::BROKER) {
        if !altered::is_of_security(key) {
            // No name that a client has made up gets into the log.
            if not_enforced::is_named(key) {
                warnings.extend(not_enforced::lines(&[(key, value.unwrap_or_default())], config.values.as_map()));
            }
        } else if name.parse() == Ok(config.node_id) {
            altered::must_be_in_force(&config.values, key, value, is_beside_file).map_err(invalid)?;
            of_security.push(key);
        } else {
            return Err(invalid(format!(
                "{key} is a setting of one broker, which must be named and asked itself; this is node {}. For a new value, set it in \
                 server.properties and restart the node.",
                config.node_id
            )));
        }
    }
    for (listener, tls) in altered::to_renew(config, &of_security) {
        let renewed = tokio::task::spawn_blocking(move || tls.renew()).await;
        if let Err(error) = renewed.map_err(|_| Refusal::from(ErrorCode::UnknownServerError))? {
            let message = format!("the certificates of the listener {listener} stay as they were: {error}");
            tracing::warn!("{message}");
            return Err(invalid(message));
        }
    }
    Ok(warnings)
}
