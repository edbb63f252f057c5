//! Plans that add and remove an ACL. They are checked as `dohle security report` checks them.

use std::collections::BTreeSet;

use dohle_client::Admin;
use dohle_client::admin::configs::Resource;
use dohle_diagnosis::access::{self, Finding, NEVER_MATCHES, Settings};
use dohle_protocol::acl::{Acl, AclFilter, GROUP_PREFIX, Operation, PatternType, Permission, ResourceType};
use dohle_protocol::security_state::SecurityRequest;
use futures_util::future::join_all;
use serde::Deserialize;
use serde_json::{Value, json};

use super::plan::{Plan, Preview, applied};
use crate::caller::Caller;
use crate::error::RestError;
use crate::limits::CONSOLE_PROBE_TIMEOUT;
use crate::response::{RestResult, json};

/// An ACL as in version 3 of the REST API.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Fields {
    resource_type: String,
    resource_name: String,
    pattern_type: String,
    principal: String,
    host: String,
    operation: String,
    permission: String,
}

impl Fields {
    fn into_acl(self) -> Result<Acl, RestError> {
        let unknown = |word: &str| RestError::unprocessable(format!("An ACL cannot have {word:?}."));
        Ok(Acl {
            resource_type: ResourceType::from_name(&self.resource_type).ok_or_else(|| unknown(&self.resource_type))?,
            pattern_type: PatternType::from_name(&self.pattern_type).ok_or_else(|| unknown(&self.pattern_type))?,
            operation: Operation::from_name(&self.operation).ok_or_else(|| unknown(&self.operation))?,
            permission: Permission::from_name(&self.permission).ok_or_else(|| unknown(&self.permission))?,
            resource_name: self.resource_name,
            principal: self.principal,
            host: self.host,
        })
    }
}

pub(super) async fn add(admin: Admin, wanted: Fields) -> Result<Plan, RestError> {
    let acl = wanted.into_acl()?;
    let mut acls = admin.acls(&AclFilter::EVERYTHING).await?;
    let mut preview = Preview::default();
    if acls.contains(&acl) {
        preview.note("This ACL already exists.");
    }
    // Only a denial can overrule it.
    acls.retain(|other| other.permission == Permission::Deny && *other != acl);
    acls.push(acl.clone());
    let subject = access::shown(&acl);
    for finding in Box::pin(check(&admin, &acls)).await? {
        if finding.subject != subject {
            continue;
        }
        if finding.kind == NEVER_MATCHES {
            return Err(RestError::unprocessable(format!("This ACL would never match: {}.", finding.text)));
        }
        preview.warn(finding.kind, format!("Check this ACL: {}.", finding.text));
    }
    if acl.permission == Permission::Deny {
        preview.warn(
            "denial",
            "A denial takes effect at once, also for connected clients, and overrides every ACL that allows the same.",
        );
    }
    Ok(preview.then(async move {
        for result in admin.create_acls(&[acl]).await? {
            result?;
        }
        applied("The ACL is added.")
    }))
}

pub(super) async fn remove(admin: Admin, wanted: Fields) -> Result<Plan, RestError> {
    let acl = wanted.into_acl()?;
    // A wildcard among the fields would make the filter match other ACLs.
    if !admin.acls(&AclFilter::EVERYTHING).await?.contains(&acl) {
        return Err(RestError::not_found("This ACL does not exist."));
    }
    let effect = if acl.permission == Permission::Deny { "denied" } else { "allowed" };
    let text = format!(
        "{} is no longer {effect} {} on {} {} by this ACL.",
        acl.principal, acl.operation, acl.resource_type, acl.resource_name
    );
    let mut preview = Preview::default();
    preview.warn("removal", text);
    let filter = AclFilter {
        resource_type: acl.resource_type,
        resource_name: Some(acl.resource_name),
        pattern_type: acl.pattern_type,
        principal: Some(acl.principal),
        host: Some(acl.host),
        operation: acl.operation,
        permission: acl.permission,
    };
    Ok(preview.then(async move {
        for result in admin.delete_acls(&[filter]).await? {
            result?;
        }
        applied("The ACL is removed.")
    }))
}

/// The problems of the stored ACLs.
pub(in crate::console) async fn findings(caller: Caller) -> RestResult {
    let admin = caller.clients().admin().await?;
    let acls = admin.acls(&AclFilter::EVERYTHING).await?;
    let problems = Box::pin(check(&admin, &acls))
        .await?
        .into_iter()
        .filter(|finding| finding.is_problem);
    Ok(json(&Value::from_iter(
        problems.map(|it| json!(format!("{}: {}.", it.subject, it.text))),
    )))
}

async fn check(admin: &Admin, acls: &[Acl]) -> Result<Vec<Finding>, RestError> {
    let topics: BTreeSet<String> = admin.list_topics().await?.into_iter().map(|topic| topic.name.to_string()).collect();
    let ids: Vec<i32> = admin.cluster().metadata().brokers.keys().copied().collect();
    let requests: Vec<_> = ids.into_iter().map(|id| settings(admin, id)).collect();
    let nodes: Vec<Settings> = join_all(requests).await.into_iter().flatten().collect();
    let mut findings = access::check_acls(acls, &Vec::from_iter(&nodes), &topics);
    if acls.iter().any(|acl| acl.principal.starts_with(GROUP_PREFIX)) {
        let wanted = SecurityRequest {
            with_broker: true,
            ..SecurityRequest::default()
        };
        let states = access::broker_states(admin, &wanted, CONSOLE_PROBE_TIMEOUT).await;
        findings.extend(access::check_groups(acls, &access::seen_groups(&states)));
    }
    Ok(findings)
}

/// `None` if the broker does not respond, or the user may not read them.
async fn settings(admin: &Admin, broker: i32) -> Option<Settings> {
    let resources = [Resource::Broker(broker)];
    let described = tokio::time::timeout(CONSOLE_PROBE_TIMEOUT, Box::pin(admin.describe_configs(&resources, false))).await;
    Some(
        described
            .ok()?
            .ok()?
            .into_iter()
            .flatten()
            .filter_map(|entry| Some((entry.name, entry.value?)))
            .collect(),
    )
}
