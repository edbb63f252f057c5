//! What both ways to alter configurations do about settings of security, which only the node itself can judge.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use dohle_lean::CollectTree;
use dohle_metadata::config::resource::ConfigResource;
use dohle_metadata::controller::Refusal;
use dohle_protocol::ErrorCode;
use dohle_tls::ServerTls;

use crate::config::{NodeConfig, altered, not_enforced};

/// A key that is not deleted, and its new value; `None` if the request does not tell the whole of it.
pub(super) type Change<'a> = (&'a str, Option<&'a str>);

/// Whether this key of such a resource is kept from the controller.
pub(super) fn is_of_security(resource_type: i8, key: &str) -> bool {
    resource_type == ConfigResource::BROKER && altered::is_of_security(key)
}

/// The type and the name of a resource.
pub(super) type Resource = (i8, String);

/// What a node has found about the resources of one request, before the controller is asked.
#[derive(Default)]
pub(super) struct Verdicts {
    passed: Vec<Resource>,
    refused: Vec<(Resource, Refusal)>,
    /// By the name of a broker: what is logged once its changes are made.
    warnings: BTreeMap<String, Vec<String>>,
    /// The listeners that have read their files again, and why one could not. Each does so once, however often it is named.
    renewed: Vec<(String, Option<Refusal>)>,
}

impl Verdicts {
    /// Whether the controller may be asked for these changes of one resource.
    pub(super) async fn admit(&mut self, config: &NodeConfig, resource_type: i8, name: &str, changes: &[Change<'_>]) -> bool {
        let resource = (resource_type, name.to_owned());
        if resource_type == ConfigResource::BROKER
            && let Err(refusal) = self.check_broker(config, name, changes).await
        {
            self.refused.push((resource, refusal));
            return false;
        }
        self.passed.push(resource);
        true
    }

    /// Whether nothing is left for the controller.
    pub(super) fn are_all_refused(&self) -> bool {
        self.passed.is_empty() && !self.refused.is_empty()
    }

    /// The controller has refused the request as a whole.
    pub(super) fn refuse_rest(&mut self, refusal: &Refusal) {
        for resource in std::mem::take(&mut self.passed) {
            self.refused.push((resource, refusal.clone()));
        }
    }

    /// The changes of this resource are made: logs which of them have no effect.
    pub(super) fn note_altered(&self, resource_type: i8, name: &str) {
        let warnings = self.warnings.get(name).filter(|_| resource_type == ConfigResource::BROKER);
        for sentence in warnings.into_iter().flatten() {
            tracing::warn!("{sentence}");
        }
    }

    /// The resources about which the controller has said nothing.
    pub(super) fn into_refused(self) -> Vec<(Resource, Refusal)> {
        self.refused
    }

    /// Refuses the changes unless all that are about security are in force; files that they name are read again.
    async fn check_broker(&mut self, config: &NodeConfig, name: &str, changes: &[Change<'_>]) -> Result<(), Refusal> {
        let (mut of_security, mut warnings) = (Vec::new(), Vec::new());
        let keys: BTreeSet<&str> = changes.iter().map(|(key, _)| *key).collect_tree();
        for &(key, value) in changes {
            if !altered::is_of_security(key) {
                // No name that a client has made up gets into the log.
                if not_enforced::is_named(key) {
                    warnings.extend(not_enforced::lines(&[(key, value.unwrap_or_default())], config.values.as_map()));
                }
            } else if name.parse() == Ok(config.node_id) {
                altered::must_be_in_force(&config.values, key, value, &keys).map_err(invalid)?;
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
            if self.renewed.iter().all(|(known, _)| *known != listener) {
                self.renewed.push((listener.clone(), renew(&listener, tls).await.err()));
            }
            if let Some((_, Some(refusal))) = self.renewed.iter().find(|(known, _)| *known == listener) {
                return Err(refusal.clone());
            }
        }
        self.warnings.insert(name.to_owned(), warnings);
        Ok(())
    }
}

async fn renew(listener: &str, tls: Arc<ServerTls>) -> Result<(), Refusal> {
    let renewed = tokio::task::spawn_blocking(move || tls.renew()).await;
    renewed.map_err(|_| Refusal::from(ErrorCode::UnknownServerError))?.map_err(|error| {
        let message = format!("the certificates of the listener {listener} stay as they were: {error}");
        tracing::warn!("{message}");
        invalid(message)
    })
}

fn invalid(message: String) -> Refusal {
    Refusal::new(ErrorCode::InvalidConfig, message)
}
