//! An operator changes `flush.policy`, `min.insync.replicas` and `cleanup.policy`, and the checker follows which values may be in force.

use std::ops::Range;
use std::time::Duration;

use anyhow::{Result, ensure};
use dohle_client::Admin;
use dohle_client::admin::configs::ConfigChange;
use dohle_protocol::messages::describe_configs::{DescribeConfigsRequest, DescribeConfigsResource};

use crate::clients::Shared;
use crate::os::{self, NEVER, now};
use crate::time::secs;
use crate::topics::{self, ACCOUNTS, TABLE};
use crate::{MachineId, trace};

/// Each change also gives this key a new value, which shows whether a broker has applied it.
const VERSION_KEY: &str = "max.message.bytes";
const VERSION_MIN: usize = 1_000_000;
const TOPIC_RESOURCE: i8 = 2;
/// A request that took longer may have been sent twice, and the delayed copy could take effect at any time.
pub(crate) const PROMPT_REQUEST_MAX: Duration = secs(1);

#[derive(Debug)]
pub(crate) struct Change {
    /// Whether it sets the later settings of the plan, or the first ones.
    pub(crate) is_later: bool,
    compacts: bool,
    /// From the request until every broker has applied a later change.
    time: Range<Duration>,
    /// Since when it cannot take effect again.
    confirmed_at: Duration,
}

/// The creation of the topics, and all changes since.
#[derive(Debug)]
pub(crate) struct Changes(Vec<Change>);

impl Default for Changes {
    fn default() -> Changes {
        Changes(vec![Change {
            is_later: false,
            compacts: true,
            time: Duration::ZERO..NEVER,
            confirmed_at: Duration::ZERO,
        }])
    }
}

impl Changes {
    pub(crate) fn during(&self, time: Range<Duration>) -> impl Iterator<Item = &Change> {
        self.0
            .iter()
            .filter(move |it| it.time.start <= time.end && time.start <= it.time.end)
    }

    pub(crate) fn may_have_compacted_since(&self, time: Duration) -> bool {
        self.during(time..NEVER).any(|change| change.compacts)
    }

    fn begin(&mut self, is_later: bool, compacts: bool, at: Duration) -> usize {
        self.0.push(Change {
            is_later,
            compacts,
            time: at..NEVER,
            confirmed_at: NEVER,
        });
        self.0.len() - 1
    }

    /// All brokers have applied this change, so those that were confirmed before it began are over.
    fn complete(&mut self, index: usize, at: Duration) {
        let start = self.0[index].time.start;
        for earlier in self.0[..index].iter_mut().filter(|it| it.confirmed_at <= start) {
            earlier.time.end = earlier.time.end.min(at);
        }
    }
}

/// A change that the controller has confirmed.
pub(crate) struct Confirmed {
    index: usize,
    topics: Vec<String>,
}

/// Switches between the first and the later settings, and draws the cleanup policy of the compacted topics.
pub(crate) async fn change(admin: &Admin, shared: &Shared) -> Result<Confirmed> {
    let policy = ["compact", "compact,delete", "delete", "delete"][os::below(4)];
    // A mirror applies the change at another time.
    let compacts = policy != "delete" || shared.options.mirror.is_some();
    let is_later = shared.history.borrow().changes.0.len() % 2 == 1;
    let started = now();
    let index = shared.history.borrow_mut().changes.begin(is_later, compacts, started);
    let set = |key: &str, value: &dyn ToString| ConfigChange::Set(key.to_owned(), value.to_string());
    let mut requests = Vec::new();
    for name in topics::of(shared) {
        let mut changes = Vec::from_iter(matches!(name, TABLE | ACCOUNTS).then(|| set("cleanup.policy", &policy)));
        if let Some(later) = shared.later_topics.borrow().get(name) {
            let topic = if is_later { later } else { &shared.drawn_topics[name] };
            changes.push(set("min.insync.replicas", &topic.min_isr));
            changes.push(match &topic.flush_policy {
                Some(policy) => set("flush.policy", policy),
                None => ConfigChange::Delete("flush.policy".to_owned()),
            });
        }
        if !changes.is_empty() {
            changes.push(set(VERSION_KEY, &(VERSION_MIN + index)));
            requests.push((name.to_owned(), changes));
        }
    }
    trace::line(format_args!("changes {requests:?}"));
    admin
        .alter_topic_configs(&requests)
        .await?
        .into_values()
        .collect::<Result<(), _>>()?;
    if now() < started + PROMPT_REQUEST_MAX {
        shared.history.borrow_mut().changes.0[index].confirmed_at = now();
    }
    let topics = requests.into_iter().map(|(name, _)| name).collect();
    Ok(Confirmed { index, topics })
}

impl Confirmed {
    /// Waits until no broker has the earlier settings, and tells the checker. A broker that is down learns the change when it starts.
    pub(crate) async fn wait_for_brokers(&self, shared: &Shared) {
        for id in shared.cluster.brokers() {
            while shared.cluster.is_running(id) && self.ensure_applied(shared, id).await.is_err() {
                tokio::time::sleep(secs(1)).await;
            }
        }
        tokio::time::sleep(secs(1)).await;
        trace::line(format_args!("all brokers have applied change {}", self.index));
        trace::count("checker: saw all brokers apply new settings");
        shared.history.borrow_mut().changes.complete(self.index, now());
    }

    async fn ensure_applied(&self, shared: &Shared, id: MachineId) -> Result<()> {
        let resources = self.topics.iter().map(|topic| DescribeConfigsResource {
            resource_type: TOPIC_RESOURCE,
            resource_name: topic.clone(),
            configuration_keys: Some(vec![VERSION_KEY.to_owned()]),
            ..Default::default()
        });
        let request = DescribeConfigsRequest {
            resources: resources.collect(),
            ..Default::default()
        };
        let last = shared.history.borrow().changes.0.len();
        for result in shared.cluster.call_broker(id, &request).await?.results {
            let version = result.configs.first().and_then(|entry| entry.value.as_ref()?.parse::<usize>().ok());
            let is_applied = version.is_some_and(|it| (VERSION_MIN + self.index..VERSION_MIN + last).contains(&it));
            ensure!(is_applied, "node {id} has {result:?}");
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_setting_counts_until_all_brokers_have_a_later_one_and_an_unconfirmed_one_for_ever() {
        let mut changes = Changes::default();
        let first = changes.begin(true, false, secs(10));
        assert!(changes.may_have_compacted_since(secs(20)));
        changes.complete(first, secs(12));
        assert!(changes.may_have_compacted_since(secs(11)) && !changes.may_have_compacted_since(secs(13)));
        let second = changes.begin(false, true, secs(20));
        changes.complete(second, secs(21));
        let during = |time| Vec::from_iter(changes.during(time).map(|change| change.is_later));
        assert_eq!(during(secs(1)..secs(2)), [false]);
        assert_eq!(during(secs(13)..secs(14)), [true]);
        assert_eq!(during(secs(30)..secs(31)), [true, false]);
    }
}
