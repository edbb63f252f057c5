//! Tells the caller of DescribeCluster who it is, which topics are protected, and what this broker has seen of tokens.

use std::collections::BTreeSet;
use std::sync::Arc;

use dohle_auth::scram::ScramMechanism;
use dohle_broker::state::BrokerState;
use dohle_metadata::config::policy::TopicPolicy;
use dohle_network::RequestContext;
use dohle_node_config::config::{CertificateUse, FileProblems};
use dohle_protocol::ApiKey;
use dohle_protocol::acl::{CLUSTER_NAME, Operation, ResourceType};
use dohle_protocol::node_report::{CertificateValidity, NodeReport};
use dohle_protocol::security_state::{HttpLogins, SecurityRequest, SecurityState, TokenSuperUser};
use dohle_service::{clock, system};
use dohle_tls::Validity;

use crate::limits::FILE_CHECK_WAIT_MAX;

pub(super) fn describe(broker: &BrokerState, ctx: &RequestContext, request: SecurityRequest) -> SecurityState {
    let authorizer = broker.authorizer.for_request(ApiKey::DescribeCluster, ctx);
    let may = |operation, kind, name: &str| authorizer.as_ref().is_none_or(|it| it.may_uncached(operation, kind, name));
    let may_cluster = |operation: &&Operation| may(**operation, ResourceType::Cluster, CLUSTER_NAME);
    let image = broker.quorum.image();
    let is_shown = |topic: &String| {
        may(Operation::Describe, ResourceType::Topic, topic) && image.topic(topic).is_some() && TopicPolicy::of(&image).protects(topic)
    };
    let principal = ctx.connection.principal.as_str();
    let is_super_user = authorizer.is_some() && broker.config.is_super_user(principal);
    let groups_without = |operation| {
        Vec::from_iter(
            request
                .group_ids
                .iter()
                .filter(|id| !may(operation, ResourceType::Group, id))
                .cloned(),
        )
    };
    let mut state = SecurityState {
        is_subject_to_acls: authorizer.is_some() && !is_super_user,
        hidden_groups: groups_without(Operation::Describe),
        groups_with_hidden_configs: groups_without(Operation::DescribeConfigs),
        principal: principal.to_owned(),
        groups: ctx.connection.sasl.as_ref().map(|sasl| sasl.groups().to_vec()).unwrap_or_default(),
        is_super_user,
        cluster_operations: ResourceType::Cluster
            .operations()
            .iter()
            .filter(may_cluster)
            .map(|it| it.code())
            .collect(),
        protected_topics: request.topics.into_iter().filter(is_shown).collect(),
        ..SecurityState::default()
    };
    if state.may_on_cluster(Operation::Alter) {
        state.plain_users = request
            .users
            .into_iter()
            .filter(|user| broker.config.has_plain_password(user))
            .collect();
    }
    if request.with_broker && state.may_on_cluster(Operation::DescribeConfigs) {
        add_broker(broker, &mut state);
    }
    state
}

fn add_broker(broker: &BrokerState, state: &mut SecurityState) {
    let (config, image) = (&broker.config, broker.quorum.image());
    let listeners = config.listeners.clients.iter().chain(&config.listeners.controllers);
    let rules = Vec::from_iter(listeners.filter_map(|listener| listener.security.sasl.as_ref()));
    let (mut groups, mut super_users) = (BTreeSet::new(), BTreeSet::new());
    for seen in rules.iter().filter_map(|rules| Some(rules.tokens.as_ref()?.seen())) {
        groups.extend(seen.groups);
        super_users.extend(seen.super_users);
    }
    let has_credential = |user: &str, mechanism| image.scram_credential(user, mechanism).is_some();
    let super_user = |user: String| TokenSuperUser {
        has_password: config.has_plain_password(&user)
            || has_credential(&user, ScramMechanism::Sha256)
            || has_credential(&user, ScramMechanism::Sha512),
        principal: format!("User:{user}"),
        ..TokenSuperUser::default()
    };
    let logins = |(server, mechanisms): (&str, Vec<String>)| HttpLogins {
        server: server.to_owned(),
        mechanisms,
        ..HttpLogins::default()
    };
    state.seen_groups = groups.into_iter().collect();
    state.token_super_users = super_users.into_iter().map(super_user).collect();
    state.http_logins = config.http_logins().into_iter().map(logins).collect();
}

/// Adds what is wrong with the node's key stores, trust stores and revocation lists, and how long its certificates are valid. A disk
/// that hangs leaves it out.
pub(super) async fn add_file_problems(broker: &BrokerState, report: &mut NodeReport) {
    if broker.config.security_files.is_empty() {
        return;
    }
    let files = Arc::clone(&broker.config.security_files);
    let checked = tokio::time::timeout(FILE_CHECK_WAIT_MAX, system::spawn_blocking(move || files.check())).await;
    if let Ok(Ok(FileProblems {
        unusable,
        crls,
        certificates,
    })) = checked
    {
        report.unusable_files = unusable.into_iter().collect();
        report.crl_problems = crls.into_iter().collect();
        report.certificates = certificates.into_iter().map(certificate_validity).collect();
    }
}

fn certificate_validity((usage, validity): (CertificateUse, Validity)) -> CertificateValidity {
    let (usage, listener) = match usage {
        CertificateUse::Listener(name) => (format!("on the listener {name}"), name),
        CertificateUse::Http(prefix) => (format!("for {prefix}ssl"), String::new()),
        CertificateUse::Outgoing => ("on its connections to other nodes".to_owned(), String::new()),
    };
    let now_ms = clock::now_ms();
    CertificateValidity {
        listener,
        usage,
        subject: validity.subject,
        is_issuer: validity.is_issuer,
        age_ms: now_ms.saturating_sub(validity.not_before_s.saturating_mul(1_000)),
        left_ms: validity.not_after_s.saturating_mul(1_000).saturating_sub(now_ms),
        ..CertificateValidity::default()
    }
}
