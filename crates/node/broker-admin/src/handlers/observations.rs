//! Collects this broker's diagnostics (events, timings, client problems) for Dohle's tools, attached to the DescribeCluster response.

use std::collections::BTreeSet;

use dohle_broker::cluster_history::Resource;
use dohle_broker::state::BrokerState;
use dohle_network::{ClientAuthorizer, RequestContext};
use dohle_protocol::ApiKey;
use dohle_protocol::acl::{CLUSTER_NAME, Operation, ResourceType};
use dohle_protocol::observations::{Event, HISTORY_MS, ObservationRequest, Observations};
use dohle_replication_runtime::timings;
use dohle_service::clock;

use super::cluster_observations;

/// Decides which resources the caller may describe. It holds `None` if there is no authorizer.
pub(super) struct Visibility<'a>(Option<ClientAuthorizer<'a>>);

impl Visibility<'_> {
    fn may(&self, operation: Operation, resource_type: ResourceType, name: &str) -> bool {
        let authorizer = self.0.as_ref();
        authorizer.is_none_or(|authorizer| authorizer.may_uncached(operation, resource_type, name))
    }

    fn sees(&self, resource_type: ResourceType, name: &str) -> bool {
        self.may(Operation::Describe, resource_type, name)
    }

    pub(super) fn group(&self, id: &str) -> bool {
        self.sees(ResourceType::Group, id)
    }

    pub(super) fn topic(&self, name: &str) -> bool {
        self.sees(ResourceType::Topic, name)
    }

    pub(super) fn cluster(&self) -> bool {
        let authorizer = self.0.as_ref();
        authorizer.is_none_or(|authorizer| authorizer.may_cluster_silently(Operation::Describe))
    }

    /// Whether the caller may read the settings of the resource.
    pub(super) fn configs(&self, resource: Resource<'_>) -> bool {
        match resource {
            Resource::Cluster => self.may(Operation::DescribeConfigs, ResourceType::Cluster, CLUSTER_NAME),
            Resource::Topic(name) => self.may(Operation::DescribeConfigs, ResourceType::Topic, name),
            Resource::Group(id) => self.may(Operation::DescribeConfigs, ResourceType::Group, id),
        }
    }

    fn event(&self, event: &Event) -> bool {
        match (event.group.as_deref(), event.topic.as_deref()) {
            (None, None) => self.cluster(),
            (group, topic) => group.is_none_or(|id| self.group(id)) && topic.is_none_or(|name| self.topic(name)),
        }
    }
}

pub(super) fn observe(broker: &BrokerState, ctx: &RequestContext, request: &ObservationRequest) -> Observations {
    let visibility = Visibility(broker.authorizer.for_request(ApiKey::DescribeCluster, ctx));
    let now_ms = clock::now_ms();
    let mut observations = Observations {
        now_ms,
        uptime_ms: broker.process.uptime_ms(),
        is_first_start: broker.process.is_first_start(),
        ..Observations::default()
    };
    if visibility.cluster() {
        add_timings(broker, &mut observations);
    }

    observations.events.extend(throttled_producers(broker, now_ms));
    cluster_observations::add(broker, request, &visibility, &mut observations);
    let (sees_group, sees_topic) = (|id: &str| visibility.group(id), |name: &str| visibility.topic(name));
    broker.groups.observe(request, &sees_group, &sees_topic, &mut observations);
    broker
        .groups
        .report_resets(request, &sees_topic, visibility.cluster(), &mut observations);
    let may = |operation, resource_type, name: &str| visibility.may(operation, resource_type, name);
    broker.client_observer.report(ctx, request, &may, &mut observations);
    let sees_transactional_id = |id: &str| visibility.sees(ResourceType::TransactionalId, id);
    let interventions = &broker.services.interventions;
    interventions.report(request, &sees_transactional_id, clock::steady_ms(), &mut observations);
    observations.earlier_events.retain(|event| visibility.event(event));

    // Events were collected unfiltered, so keep only the recent ones that were requested and that the caller may see.
    let is_recent = |event: &Event| event.time_ms.max(event.last_ms) > now_ms - HISTORY_MS;
    observations
        .events
        .retain(|event| is_recent(event) && request.includes(event) && visibility.event(event));
    observations
}

/// Collects this broker's diagnostics, including the reports of the log directories, which need disk reads.
pub(super) async fn observe_all(broker: &BrokerState, ctx: &RequestContext, request: &ObservationRequest) -> Observations {
    if !request.aborts_of.is_empty() {
        let topics = {
            let visibility = Visibility(broker.authorizer.for_request(ApiKey::DescribeCluster, ctx));
            BTreeSet::from_iter(request.aborts_of.iter().map(String::as_str).filter(|name| visibility.topic(name)))
        };
        return Observations {
            aborts: cluster_observations::aborts(broker, &topics).await,
            ..Observations::default()
        };
    }
    Box::pin(broker.groups.refresh_lags()).await;
    broker.client_observer.collect().await;
    let sees_cluster = Visibility(broker.authorizer.for_request(ApiKey::DescribeCluster, ctx)).cluster();
    let directories = match sees_cluster {
        true => cluster_observations::directories(broker, request).await,
        false => Vec::new(),
    };
    Observations {
        directories,
        ..observe(broker, ctx, request)
    }
}

fn throttled_producers(broker: &BrokerState, now_ms: i64) -> impl Iterator<Item = Event> {
    let clock_offset_ms = now_ms - clock::steady_ms();
    broker.services.producer_budget.offenders().into_iter().filter_map(move |client| {
        let (first_ms, last_ms) = client.throttled_ms?;
        Some(Event {
            time_ms: first_ms + clock_offset_ms,
            last_ms: last_ms + clock_offset_ms,
            count: i64::try_from(client.throttled).unwrap_or(i64::MAX),
            kind: "producers_throttled".to_owned(),
            message: format!(
                "New producers of client {} of {} were throttled to stay within producer.state.max.bytes",
                client.pattern, client.principal
            ),
            client_id: Some(client.client_id),
            ..Event::default()
        })
    })
}

/// Adds the sync times, the scheduling delay, the followers' acknowledgement delays, and the time without a controller.
fn add_timings(broker: &BrokerState, observations: &mut Observations) {
    let measured = &broker.services.timings;
    let now_ms = clock::steady_ms();
    observations.syncs = timings::syncs(&broker.replica_node);
    observations.scheduling_delay_ms = measured.scheduling_delay_ms(now_ms).unwrap_or(-1);
    observations.followers = measured.followers(now_ms);
    observations.slow_spells = measured.spells(now_ms);
    observations.slow_threshold_ms = broker.config.balancer(&broker.quorum.image()).slow_broker_threshold_ms;
    observations.controller_silence_ms = i64::try_from(broker.quorum.time_without_leader().as_millis()).unwrap_or(i64::MAX);
}
