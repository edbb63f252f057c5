//! Plans that set and delete a user's password, and set a quota.

use std::num::NonZeroU32;

use dohle_client::Admin;
use dohle_client::admin::users::{Iterations, PasswordChange};
use dohle_diagnosis::access::{broker_states, check_user, why_misleading};
use dohle_protocol::ErrorCode;
use dohle_protocol::quota::QuotaEntity;
use dohle_protocol::scram_mechanism::ScramMechanism;
use dohle_protocol::security_state::SecurityRequest;
use serde::Deserialize;
use serde_json::{Value, json};

use super::plan::{Failure, Plan, Preview, applied};
use crate::caller::Caller;
use crate::error::RestError;
use crate::limits::CONSOLE_AFFECTED_TIMEOUT;

/// The default of `kafka-configs.sh`.
const SCRAM_ITERATIONS: NonZeroU32 = NonZeroU32::new(4096).unwrap();

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct SetPassword {
    user: String,
    /// For a new user. One who exists gets the password for this and for its other mechanisms.
    mechanism: String,
    /// A preview does without it.
    #[serde(default)]
    password: String,
}

pub(super) async fn set_password(caller: Caller, admin: Admin, wanted: SetPassword) -> Result<Plan, RestError> {
    let SetPassword { user, mechanism, password } = wanted;
    let mechanism = mechanism_named(&mechanism)?;
    let mut credentials = credentials_of(&admin, &user).await?;
    let mut preview = Preview::default();
    if has_plain_password(&admin, &user, &mut preview).await {
        return Err(RestError::unprocessable(format!(
            "The password of {user} is in the nodes' configuration, and would keep working. Change it there and restart each node: \
             user_{user} in the PlainLoginModule, or with --secure, admin.password among the secrets in the directory security."
        )));
    }
    if credentials.is_empty() {
        if let Some(finding) = check_user(&user) {
            return Err(RestError::unprocessable(format!(
                "The {} is not created: {}.",
                finding.subject, finding.text
            )));
        }
        preview.note(format!(
            "This creates the user {user}, with {mechanism}. ACLs decide what it may do."
        ));
    }
    for old in credentials.keys() {
        preview.warn(
            format!("replaces {old}"),
            format!("The old password of {user} stops working with {old}. Open connections stay."),
        );
    }
    credentials.entry(mechanism).or_default();
    let names: Vec<&str> = credentials.keys().map(|mechanism| mechanism.name()).collect();
    preview.details = json!({"mechanisms": names});
    let message = format!("The password of {user} is set for {}.", names.join(" and "));
    Ok(preview.then(async move {
        if password.is_empty() {
            return Err(Failure::unsent(RestError::unprocessable("The password is empty.")));
        }
        // One request may alter a user only once.
        let mut has_set_some = false;
        for (mechanism, iterations) in credentials {
            let change = PasswordChange::Set {
                mechanism,
                password: password.clone(),
                iterations: u32::try_from(iterations).ok().and_then(NonZeroU32::new).unwrap_or(SCRAM_ITERATIONS),
            };
            let result = admin.alter_passwords(&user, &[change]).await;
            caller.proxy.forget_passwords(&user);
            result.map_err(|error| Failure::from(error).after(has_set_some))?;
            has_set_some = true;
        }
        applied(message)
    }))
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct DeletePassword {
    user: String,
    mechanism: String,
}

pub(super) async fn delete_password(caller: Caller, admin: Admin, wanted: DeletePassword) -> Result<Plan, RestError> {
    let user = wanted.user;
    let mechanism = mechanism_named(&wanted.mechanism)?;
    let mut credentials = credentials_of(&admin, &user).await?;
    if credentials.remove(&mechanism).is_none() {
        return Err(RestError::not_found(format!("{user} has no password for {mechanism}.")));
    }
    let mut preview = Preview::default();
    preview.warn(
        "deletion",
        format!("{user} can no longer authenticate with {mechanism}. Its open connections, ACLs and quotas stay."),
    );
    for other in credentials.keys() {
        preview.warn(format!("keeps {other}"), format!("It can still log in with {other}."));
    }
    if has_plain_password(&admin, &user, &mut preview).await {
        preview.warn(
            "keeps PLAIN",
            "It can still log in with the PLAIN password in the nodes' configuration.",
        );
    }
    Ok(preview.then(async move {
        let result = admin.alter_passwords(&user, &[PasswordChange::Delete(mechanism)]).await;
        caller.proxy.forget_passwords(&user);
        result?;
        applied("The password is deleted.")
    }))
}

fn mechanism_named(name: &str) -> Result<ScramMechanism, RestError> {
    ScramMechanism::from_name(name).ok_or_else(|| RestError::unprocessable("mechanism must be SCRAM-SHA-256 or SCRAM-SHA-512"))
}

async fn credentials_of(admin: &Admin, user: &str) -> Result<Iterations, RestError> {
    match admin.scram_users(&[user.to_owned()]).await?.remove(user) {
        Some(Err(error)) if error.code() != Some(ErrorCode::ResourceNotFound) => Err(error.into()),
        found => Ok(found.and_then(Result::ok).unwrap_or_default()),
    }
}

/// Asks every broker, since each has its own configuration.
async fn has_plain_password(admin: &Admin, user: &str, preview: &mut Preview) -> bool {
    let wanted = SecurityRequest {
        users: vec![user.to_owned()],
        ..SecurityRequest::default()
    };
    let states = broker_states(admin, &wanted, CONSOLE_AFFECTED_TIMEOUT).await;
    if states.len() < admin.cluster().metadata().brokers.len() {
        preview.warn(
            "unchecked brokers",
            "A broker has not responded. If its configuration has a password for this user, that keeps working.",
        );
    }
    states.iter().any(|(_, state)| !state.plain_users.is_empty())
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct SetQuota {
    /// Types and names. A name of null is the default of its type.
    entity: Vec<(String, Option<String>)>,
    key: String,
    /// Null removes the quota.
    value: Option<f64>,
}

pub(super) async fn set_quota(admin: Admin, wanted: SetQuota) -> Result<Plan, RestError> {
    let SetQuota { entity: parts, key, value } = wanted;
    let entity = QuotaEntity::parse(parts.iter().map(|(kind, name)| (kind.as_str(), name.as_deref())));
    let entity = entity.map_err(|error| RestError::unprocessable(error.to_string()))?;
    let changes = [(key.clone(), value)];
    admin.validate_quotas(&entity, &changes).await?;
    // A user may be allowed to alter quotas, but not to list them.
    let old = admin
        .all_quotas()
        .await
        .map(|all| all.get(&entity).and_then(|values| values.get(&key).copied()));
    let shown = |rate: Option<f64>| Value::from(rate.map_or_else(|| "none".to_owned(), |rate| rate.to_string()));
    let mut preview = Preview::default();
    preview.replaces(&key, &old.map_or_else(|_| "unknown".into(), shown), &shown(value));
    if let Some(reason) = parts
        .iter()
        .find_map(|(_, name)| why_misleading(name.as_deref()?))
        .filter(|_| value.is_some())
    {
        preview.warn("misleading name", format!("Check this quota: {reason}."));
    }
    Ok(preview.then(async move {
        admin.alter_quotas(&entity, &changes).await?;
        applied(if value.is_some() {
            "The quota is set."
        } else {
            "The quota is removed."
        })
    }))
}
