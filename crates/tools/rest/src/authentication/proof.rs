//! A caller's credentials, and the cluster identities that the proxy may try for them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use dohle_auth::{ClientLogin, Groups, HttpCredentials, Mechanism, claim_path, unverified_claims};
use dohle_client::{LoginSource, Security};
use dohle_tls::ClientTls;
use serde_json::Value;

use crate::config::{AuthenticationConfig, Propagation};

/// Tokens are of one user only if they agree in these too: a cluster may go by another claim than the proxy was told.
const NAMING_CLAIMS: [&str; 11] = [
    "iss",
    "sub",
    "azp",
    "appid",
    "client_id",
    "clientId",
    "email",
    "preferred_username",
    "username",
    "upn",
    "scope",
];

/// It has no `Debug`, so that it reaches no log.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(crate) enum Proof {
    Header(HttpCredentials),
    /// The handshake has checked it. `user` is what the mapping rules make of the subject.
    Certificate {
        subject: String,
        user: String,
    },
}

/// From a user to the names of the mechanisms for which it has a password. Only a server in a node's process can know them.
#[derive(Clone)]
pub(crate) struct UserMechanisms(pub(crate) Arc<MechanismLookup>);

type MechanismLookup = dyn Fn(&str) -> Vec<&'static str> + Send + Sync;

impl std::fmt::Debug for UserMechanisms {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("UserMechanisms")
    }
}

/// One way to the cluster.
pub(super) struct Attempt {
    /// Of the user, if the cluster lets it in.
    pub(super) id: String,
    pub(super) security: Security,
}

impl Proof {
    /// In the order in which they are made, or why there is none.
    pub(super) async fn attempts(&self, config: &AuthenticationConfig, known: Option<&UserMechanisms>) -> Result<Vec<Attempt>, String> {
        let by_sasl = |id, credentials| Attempt {
            id,
            security: Security {
                tls: config.tls.clone(),
                login: Some(LoginSource::Password(credentials)),
            },
        };
        match (self, &config.user_claim, &config.certificates) {
            (Proof::Header(HttpCredentials::Basic { user, password }), ..) if !config.password_mechanisms.is_empty() => {
                // The user's own mechanisms come first, so that a right password leaves no failure in the audit log. A wrong one still
                // tries all, and so takes as long for any user.
                let own = known.map(|known| (known.0)(user)).unwrap_or_default();
                let mut mechanisms = config.password_mechanisms.clone();
                mechanisms.sort_by_key(|mechanism| !own.contains(&mechanism.name()));
                let candidates = mechanisms.into_iter().map(|mechanism| ClientLogin::new(mechanism, user, password));
                Ok(candidates
                    .map(|credentials| by_sasl(format!("{} {user}", credentials.mechanism), Arc::new(credentials)))
                    .collect())
            }
            (Proof::Header(HttpCredentials::Bearer(token)), Some(claim), _) => {
                let credentials = ClientLogin::new(Mechanism::OAuthBearer, "the bearer of a token", token);
                let id = bearer_of(token, claim) + &self.groups_suffix(config.groups_claim.as_deref())?;
                Ok(vec![by_sasl(id, Arc::new(credentials))])
            }
            (Proof::Certificate { user, .. }, _, Some(Propagation::Authenticator(candidates))) => {
                let credentials = candidates
                    .get(user)
                    .ok_or_else(|| format!("client.sasl.jaas.config has no login module for {user}"))?;
                Ok(vec![by_sasl(format!("certificate {user}"), credentials.clone())])
            }
            (Proof::Certificate { subject, .. }, _, Some(Propagation::Keys(settings))) => {
                let (id, settings, subject) = (format!("certificate {subject}"), settings.clone(), subject.clone());
                let read = tokio::task::spawn_blocking(move || ClientTls::of_subject(*settings, &subject)).await;
                let tls = read
                    .map_err(|error| error.to_string())?
                    .map_err(|error| format!("client.{error}"))?;
                let security = Security {
                    tls: Some(Arc::new(tls)),
                    login: None,
                };
                Ok(vec![Attempt { id, security }])
            }
            _ => Err("authentication.method does not allow this type of credentials".to_owned()),
        }
    }

    /// The name of the principal, once the cluster or the handshake has accepted the proof.
    pub(crate) fn user_name(&self, user_claim: Option<&str>) -> Option<String> {
        match self {
            Proof::Header(HttpCredentials::Basic { user, .. }) | Proof::Certificate { user, .. } => Some(user.clone()),
            Proof::Header(HttpCredentials::Bearer(token)) => {
                Some(claim_path::find(&unverified_claims(token)?, user_claim?).as_str()?.to_owned())
            }
        }
    }

    /// The claims of a token. They must not be trusted until the cluster has accepted it.
    pub(crate) fn claims(&self) -> Option<Value> {
        let Proof::Header(HttpCredentials::Bearer(token)) = self else {
            return None;
        };
        unverified_claims(token)
    }

    /// A connection has the groups of the token that opened it, so tokens share connections only if their groups are the same.
    fn groups_suffix(&self, groups_claim: Option<&str>) -> Result<String, String> {
        let Some(claims) = self.claims() else { return Ok(String::new()) };
        let Some(name) = groups_claim else {
            return Ok(format!(" {:?}", possible_groups(&claims)));
        };
        let groups = Groups::from_claims(&claims, name).map_err(|error| error.reason().to_owned())?;
        Ok(format!(" {}", Value::from(groups.to_vec())))
    }

    /// The password or token.
    pub(super) fn secret(&self) -> Option<&str> {
        match self {
            Proof::Header(HttpCredentials::Basic { password: secret, .. } | HttpCredentials::Bearer(secret)) => Some(secret),
            Proof::Certificate { .. } => None,
        }
    }

    /// The end of a token, in seconds since 1970.
    pub(super) fn ends_s(&self) -> Option<i64> {
        Some(self.claims()?.get("exp")?.as_f64()? as i64)
    }
}

/// The claims that the cluster may read as groups, for a proxy that was not told which one it does: all lists, and the usual names.
fn possible_groups(claims: &Value) -> BTreeMap<String, BTreeSet<String>> {
    let mut found = BTreeMap::new();
    for (name, claim) in claims.as_object().into_iter().flatten() {
        match claim {
            // The methods of authentication can change when a token is refreshed.
            Value::Array(items) if name != "amr" => drop(found.insert(name.clone(), items.iter().map(Value::to_string).collect())),
            Value::String(_) if name.contains("group") || name.contains("role") => {
                found.insert(name.clone(), BTreeSet::from([claim.to_string()]));
            }
            _ => found.extend(
                possible_groups(claim)
                    .into_iter()
                    .map(|(inner, items)| (format!("{name}.{inner}"), items)),
            ),
        }
    }
    found
}

/// A token that does not say whose it is stands for a user of its own.
fn bearer_of(token: &str, user_claim: &str) -> String {
    match unverified_claims(token).filter(|claims| claim_path::find(claims, user_claim).is_string()) {
        Some(claims) => {
            let names: Value = NAMING_CLAIMS
                .into_iter()
                .chain([user_claim])
                .map(|name| claim_path::find(&claims, name).clone())
                .collect();
            format!("claims {names}")
        }
        None => format!("token {token}"),
    }
}

#[cfg(test)]
mod tests {
    use base64::Engine;
    use base64::engine::general_purpose::URL_SAFE_NO_PAD;

    use super::*;

    #[test]
    fn tokens_with_other_groups_share_no_connection_even_if_the_claim_is_not_configured() {
        let of = |claims: &str| {
            let token = format!("e30.{}.", URL_SAFE_NO_PAD.encode(claims));
            Proof::Header(HttpCredentials::Bearer(token)).groups_suffix(None).unwrap()
        };
        assert_eq!(of(r#"{"t":["a","b"],"jti":"x"}"#), of(r#"{"t":["b","a"],"jti":"y","amr":["pwd"]}"#));
        for claims in [r#"{"teams":["X"]}"#, r#"{"realm":{"roles":["X"]}}"#, r#"{"groups":"X"}"#] {
            assert_ne!(of(claims), of(&claims.replace('X', "Y")));
        }
    }

    #[test]
    fn tokens_are_of_one_user_only_if_all_names_in_them_agree() {
        let of = |claims: &str| bearer_of(&format!("e30.{}.", URL_SAFE_NO_PAD.encode(claims)), "uid");
        assert_eq!(of(r#"{"uid":"a","exp":1,"jti":"x"}"#), of(r#"{"uid":"a","exp":2,"jti":"y"}"#));
        for other in [r#"{"uid":"b"}"#, r#"{"uid":"a","iss":"other"}"#, r#"{"uid":"a","client_id":"c"}"#] {
            assert_ne!(of(r#"{"uid":"a"}"#), of(other));
        }
        assert_ne!(of(r#"{"name":"a"}"#), of(r#"{"name":"b"}"#));
        assert_ne!(bearer_of("opaque", "sub"), bearer_of("another", "sub"));
    }
}
