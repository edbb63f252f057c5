//! Adds the clients that have changed the cluster through this broker to the diagnostics for `dohle explain`.

use std::collections::BTreeMap;

use dohle_broker::cluster_history::Resource;
use dohle_broker::state::BrokerState;
use dohle_controller_runtime::authors::AuthoredChange;
use dohle_protocol::ApiKey;
use dohle_protocol::client_observations::ObservedClient;
use dohle_protocol::cluster_observations::ChangeAuthor;
use dohle_protocol::observations::{Event, Observations};

/// `includes` accepts the resources that are wanted and visible. Without `with_users`, principals are left out.
pub(super) fn add(broker: &BrokerState, includes: &dyn Fn(Resource<'_>) -> bool, with_users: bool, observations: &mut Observations) {
    // Streams applications delete records all the time, so those of one topic and client are one event.
    let mut deletions: BTreeMap<(String, String, String), Event> = BTreeMap::new();
    for change in broker.controller.authors.recent(observations.now_ms) {
        let resource = match change.resource_type {
            "topic" => Resource::Topic(&change.resource),
            "group" => Resource::Group(&change.resource),
            _ => Resource::Cluster,
        };
        if !includes(resource) {
            continue;
        }
        let mut client = ObservedClient::clone(&change.client);
        client.user = client.user.filter(|_| with_users);
        match change.api {
            ApiKey::CreateAcls => observations.events.push(event(&change, client, "acl_created", "created an ACL")),
            ApiKey::DeleteAcls => observations.events.push(event(&change, client, "acls_deleted", "deleted ACLs")),
            ApiKey::DeleteRecords => {
                let key = (change.resource.clone(), client.client_id.clone(), client.host.clone());
                let predicate = format!("deleted the records of topic {} before these offsets", change.resource);
                let mut event = event(&change, client, "records_deleted", &predicate);
                event.topic = Some(change.resource.clone());
                if let Some(earlier) = deletions.get(&key) {
                    event.time_ms = earlier.time_ms;
                    event.count += earlier.count;
                }
                deletions.insert(key, event);
            }
            _ => observations.authors.extend(author(&change, client)),
        }
    }
    observations.events.extend(deletions.into_values());
}

/// The event for a change that the brokers do not describe from the metadata log.
fn event(change: &AuthoredChange, client: ObservedClient, kind: &str, predicate: &str) -> Event {
    Event {
        time_ms: change.time_ms,
        last_ms: change.time_ms,
        kind: kind.to_owned(),
        message: format!("Client {client} {predicate}: {}", change.details),
        client_id: Some(client.client_id),
        host: Some(client.host),
        user: client.user,
        ..Event::default()
    }
}

fn author(change: &AuthoredChange, client: ObservedClient) -> Option<ChangeAuthor> {
    let kind = match (change.api, change.resource_type) {
        (ApiKey::CreateTopics, _) => "topic_created",
        (ApiKey::DeleteTopics, _) => "topic_deleted",
        (ApiKey::CreatePartitions, _) => "partitions_added",
        (ApiKey::AlterPartitionReassignments, _) => "reassignment_started",
        (_, "topic") => "topic_configured",
        (_, "broker") => "broker_configured",
        (_, "group") => "group_configured",
        (_, "quota") => "quota_changed",
        _ => return None,
    };
    Some(ChangeAuthor {
        kind: kind.to_owned(),
        resource: change.resource.clone(),
        after_offset: change.offsets.0,
        last_offset: change.offsets.1,
        client,
        is_automatic: change.is_automatic,
        ..ChangeAuthor::default()
    })
}
