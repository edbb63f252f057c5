//! The status report of a node for Dohle's command-line tools, attached to the DescribeLogDirs response.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use dohle_broker::metrics::process;
use dohle_broker::state::BrokerState;
use dohle_controller_runtime::can_stop;
use dohle_network::RequestContext;
use dohle_protocol::acl::{Operation, ResourceType};
use dohle_protocol::node_report::{NodeQuestion, NodeReport, TopicUse, flush_step, store_state};
use dohle_protocol::{ApiKey, version};
use dohle_replication_runtime::gaps;
use dohle_service::system;

use crate::limits::SENDERS_WATCH_MAX;

/// Builds the node's report, with only the topics that the caller may describe. With `watch_ms` it is a long poll, dropped at shutdown.
pub(super) async fn build(broker: &BrokerState, ctx: &RequestContext, request: &NodeQuestion) -> NodeReport {
    let mut report = of_process(broker);
    if !request.readiness_with.is_empty() {
        let unwritable = broker.replica_node.unwritable_replicas();
        let readiness = can_stop::readiness(&broker.controller, broker.epoch.get(), &request.readiness_with, unwritable);
        report.readiness.push(Box::pin(readiness).await);
        return report;
    }
    if request.with_backlog {
        let time = Box::pin(broker.replica_node.backlog_time(can_stop::measuring_time(&broker.controller))).await;
        report.backlog_ms = i64::try_from(time.as_millis()).unwrap_or(i64::MAX);
        return report;
    }
    if !request.intact_batches_of.is_empty() || !request.gaps_of.is_empty() {
        return Box::pin(of_lost_records(broker, ctx, request)).await;
    }
    if let Ok(watch_ms @ 1..) = u64::try_from(request.watch_ms) {
        let watch = broker.senders.watch();
        tokio::time::sleep(Duration::from_millis(watch_ms).min(SENDERS_WATCH_MAX)).await;
        report = of_process(broker);
        watch.add_to(&mut report);
    }
    add_losses(broker, &mut report).await;
    super::security_state::add_file_problems(broker, &mut report).await;
    let tier = Arc::clone(&broker.tier);
    report.tiered_topics = system::spawn_blocking(move || tier.topics()).await.unwrap_or_default();
    report.tiered_topics.extend(broker.tier.undeleted_topic());
    report.tier_error = broker.tier.store_error();
    report.backup_error = broker.backups.error();
    report.store_state = state_of_store(broker);
    if let Some(topic) = request.local_starts_of.clone() {
        let tier = Arc::clone(&broker.tier);
        report.local_starts = system::spawn_blocking(move || tier.local_starts(&topic)).await.unwrap_or_default();
    } else if request.flush_step != 0 && broker.backups.is_running() {
        match request.flush_step {
            flush_step::UPLOAD => broker.tier.flush(),
            flush_step::BACK_UP => broker.backups.flush(),
            _ => {}
        }
        report.is_flush_accepted = true;
        report.flush_pending = broker
            .tier
            .flush_pending()
            .or_else(|| broker.backups.flush_pending(&broker.quorum.image()));
    }
    if request.with_use {
        let topics = broker.replicas.topics().into_iter().map(|topic| TopicUse {
            name: topic.name.to_string(),
            replicas: topic.responsive_replicas().filter_map(|replica| replica.usage().ok()).collect(),
            ..TopicUse::default()
        });
        report.topics = topics.collect();
    }
    if let Some(topic) = &request.validation_of {
        report
            .validation
            .push(broker.schema_registry.validators.report(&broker.quorum.image(), topic).await);
    }
    hide_topics(broker, ctx, request, &mut report);
    report
}

/// Removes what the caller may not know of topics.
fn hide_topics(broker: &BrokerState, ctx: &RequestContext, request: &NodeQuestion, report: &mut NodeReport) {
    if let Some(authorizer) = broker.authorizer.for_request(ApiKey::DescribeLogDirs, ctx) {
        let sees = |topic: &str| authorizer.may_uncached(Operation::Describe, ResourceType::Topic, topic);
        report.topics.retain(|topic| sees(&topic.name));
        report.tiered_topics.retain(|topic| sees(&topic.name));
        report.losses.retain(|loss| sees(&loss.topic));
        report.stray_logs.retain(|log| sees(&log.topic));
        report.lost_tails.retain(|tail| sees(&tail.topic));
        report.possible_losses.retain(|loss| sees(&loss.topic));
        if let Some(topic) = &request.validation_of {
            report.validation.retain(|_| sees(topic));
            if !authorizer.may_uncached(Operation::Read, ResourceType::Topic, topic) {
                report.validation.iter_mut().for_each(|validation| validation.rejections.clear());
            }
        }
        report.senders.retain(|sender| sees(&sender.topic));
    }
}

async fn of_lost_records(broker: &BrokerState, ctx: &RequestContext, request: &NodeQuestion) -> NodeReport {
    let mut report = of_process(broker);
    if let Some(wanted) = request.intact_batches_of.first() {
        report
            .intact_batches
            .push(gaps::serve_intact_batches(&broker.replica_node, wanted).await);
    }
    let wanted = request.gaps_of.first().filter(|wanted| {
        let authorizer = broker.authorizer.for_request(ApiKey::DescribeLogDirs, ctx);
        authorizer.is_none_or(|it| it.may_uncached(Operation::Describe, ResourceType::Topic, &wanted.topic))
    });
    if let Some(wanted) = wanted {
        report
            .gaps
            .push(gaps::list(&broker.replica_node, &wanted.topic, wanted.partition).await);
    }
    report
}

fn state_of_store(broker: &BrokerState) -> i8 {
    match broker.tier.has_store() {
        true => store_state::CONFIGURED,
        false => store_state::MISSING,
    }
}

async fn add_losses(broker: &BrokerState, report: &mut NodeReport) {
    let table = Arc::clone(&broker.replicas);
    let image = broker.quorum.image();
    let find = move || {
        let topics = table.topics();
        let replicas = || topics.iter().flat_map(|topic| topic.responsive_replicas());
        let damaged = replicas().filter(|replica| replica.has_damage()).count();
        let losses = replicas().filter_map(|replica| replica.loss()).chain(table.outdated_logs(&image));
        // A replica is listed once: an outdated log counts as missing, whatever damage it has.
        let losses = BTreeMap::from_iter(losses.map(|loss| ((loss.topic.clone(), loss.partition), loss)));
        let lost_tails = replicas().filter_map(|replica| replica.lost_tail()).collect();
        let stray_logs = table.stray_logs_without_leader(&image);
        (damaged as i32, losses.into_values().collect(), lost_tails, stray_logs)
    };
    (report.damaged_replicas, report.losses, report.lost_tails, report.stray_logs) = system::spawn_blocking(find).await.unwrap_or_default();
    report.possible_losses = broker.replica_node.possible_losses();
}

pub(super) fn of_process(broker: &BrokerState) -> NodeReport {
    NodeReport {
        metadata_level_max: dohle_metadata::controller::METADATA_LEVEL,
        release: version::VERSION.to_owned(),
        commit: version::commit().map(str::to_owned),
        uptime_ms: broker.process.uptime_ms(),
        resident_bytes: process::resident_bytes().unwrap_or(-1),
        ..NodeReport::default()
    }
}
