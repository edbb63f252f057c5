//! Reads a group's history of generations and commits from `__consumer_offsets`.
//!
//! The lag at some time is the first offset with a later timestamp, less the offset that was committed then. So nobody has to take samples.

use std::collections::{BTreeMap, VecDeque};

use dohle_client::admin::any_groups::GroupType;
use dohle_client::admin::offsets::at;
use dohle_client::config::IsolationLevel::{ReadCommitted, ReadUncommitted};
use dohle_client::{Admin, ClientError, ConsumerRecord, TopicPartition};
use dohle_protocol::ErrorCode;
use dohle_protocol::acl::Operation;
use dohle_protocol::consumer_protocol::ConsumerProtocolAssignment;
use dohle_protocol::coordinator_records::{GroupMetadataValue, GroupRecord};
use dohle_protocol::placement::partition_of;
use dohle_records::scan::Stretches;
use dohle_service::clock::now_ms;
use serde::Deserialize;
use serde_json::{Value, json};

use super::groups::{self, lag};
use super::scan::{Extent, TimedScan};
use super::topics::{self, offsets, with_leader};
use crate::caller::Caller;
use crate::error::RestError;
use crate::limits::{CLUSTER_WAIT_MAX, CONSOLE_GENERATIONS_MAX, CONSOLE_HISTORY_RECORDS_MAX, CONSOLE_LAG_POINTS};
use crate::response::{Parameters, RestResult, json};

const OFFSETS_TOPIC: &str = "__consumer_offsets";

#[derive(Deserialize)]
pub(super) struct Wanted {
    group: String,
    /// The `next` of an earlier answer: only what has come since is read.
    from: Option<i64>,
    /// How far back the lag is wanted.
    minutes: Option<u16>,
}

/// Needs the right to read `__consumer_offsets`.
pub(super) async fn get(caller: Caller, Parameters(wanted): Parameters<Wanted>) -> RestResult {
    let admin = caller.clients().admin().await?;
    if crate::groups::describe(&admin, &wanted.group).await?.group_type == GroupType::Share {
        // It has neither commits nor generations.
        return Ok(json(&json!({"next": null, "generations": [], "lag": []})));
    }
    if !admin.denied_topics(Operation::Read, &[OFFSETS_TOPIC.to_owned()]).await?.is_empty() {
        return Err(ClientError::refused(ErrorCode::TopicAuthorizationFailed.code(), None).into());
    }
    let topic = topics::describe(&admin, OFFSETS_TOPIC).await?;
    let index = partition_of(&wanted.group, i32::try_from(topic.partitions.len().max(1)).unwrap_or(i32::MAX));
    let mut led = with_leader(&topic);
    led.retain(|tp| tp.partition == index);
    let start = offsets(&admin, &led, at::EARLIEST, ReadCommitted).await?.into_values().next();
    let end = offsets(&admin, &led, at::LATEST, ReadCommitted).await?.into_values().next();
    let unread = || RestError::unavailable(format!("{OFFSETS_TOPIC}-{index} cannot be read at present."));
    let (start, end) = start.zip(end).ok_or_else(unread)?;
    let start = start.max(wanted.from.unwrap_or(0)).max(end - CONSOLE_HISTORY_RECORDS_MAX);
    let stretch = Stretches::from([(index, start..end)]);
    let mut scan = TimedScan::begin(&caller, &topic, stretch, ReadCommitted, Extent::All, CLUSTER_WAIT_MAX).await?;
    let mut past = Past::default();
    while let Some(records) = scan.next().await? {
        records.into_iter().for_each(|record| past.note(&wanted.group, record));
    }
    if !scan.left().is_empty() {
        return Err(unread());
    }
    // Another scan may have its turn.
    drop(scan);
    past.is_whole = past.records == end;
    let lag = match wanted.minutes {
        Some(minutes) => past_lag(&admin, &wanted.group, &past, i64::from(minutes) * 60_000).await?,
        None => Vec::new(),
    };
    let generations = past
        .generations
        .iter()
        .map(|(offset, time_ms, value)| shown(*offset, *time_ms, value));
    Ok(json(
        &json!({"next": end, "generations": generations.collect::<Value>(), "lag": lag}),
    ))
}

/// What the records that were read say of one group.
#[derive(Default)]
struct Past {
    /// Of all groups, as is the next.
    records: i64,
    began_ms: Option<i64>,
    /// Every record that was ever written has been read: compaction has taken none.
    is_whole: bool,
    /// The last ones, each with the offset and time of its record.
    generations: VecDeque<(i64, i64, GroupMetadataValue)>,
    /// Times and offsets, in the order of the log.
    commits: BTreeMap<TopicPartition, Vec<(i64, i64)>>,
}

impl Past {
    fn note(&mut self, wanted: &str, record: ConsumerRecord) {
        self.records += 1;
        self.began_ms.get_or_insert(record.timestamp_ms);
        match record.key.and_then(|key| GroupRecord::decode(key, record.value).ok()?) {
            Some(GroupRecord::GroupMetadata { group, value }) if group == wanted => match value {
                Some(value) => self.generations.push_back((record.offset, record.timestamp_ms, value)),
                // What came before was another group of this name.
                None => self.generations.clear(),
            },
            Some(GroupRecord::OffsetCommit {
                group,
                topic,
                partition,
                value,
            }) if group == wanted => {
                let commits = self.commits.entry(TopicPartition::new(topic, partition)).or_default();
                match value {
                    Some(value) => commits.push((record.timestamp_ms, value.offset)),
                    None => commits.clear(),
                }
            }
            _ => {}
        }
        if self.generations.len() > CONSOLE_GENERATIONS_MAX {
            self.generations.pop_front();
        }
    }

    /// What was committed at a time, given what is now; `None` if the records cannot tell.
    fn committed_at(&self, time_ms: i64, now: &BTreeMap<TopicPartition, i64>) -> Option<BTreeMap<TopicPartition, i64>> {
        self.began_ms.filter(|began_ms| *began_ms <= time_ms)?;
        let mut then = BTreeMap::new();
        for (tp, &offset) in now {
            let offset = match self.commits.get(tp) {
                None => offset,
                Some(commits) => match commits.iter().rfind(|(at_ms, _)| *at_ms <= time_ms) {
                    Some(&(_, offset)) => offset,
                    None if self.is_whole => continue,
                    None => return None,
                },
            };
            then.insert(tp.clone(), offset);
        }
        Some(then).filter(|then| !then.is_empty())
    }
}

/// Pairs of a time and the lag of all partitions together, spread over as much of the window as the commits cover.
async fn past_lag(admin: &Admin, group: &str, past: &Past, window_ms: i64) -> Result<Vec<(i64, i64)>, RestError> {
    let committed = groups::committed(admin, group).await?;
    let ends = groups::ends(admin, committed.keys().cloned().collect()).await?;
    let readable = committed.into_iter().filter(|(tp, _)| ends.contains_key(tp));
    let now: BTreeMap<TopicPartition, i64> = readable.map(|(tp, committed)| (tp, committed.offset)).collect();
    let partitions: Vec<TopicPartition> = now.keys().cloned().collect();
    let starts = offsets(admin, &partitions, at::EARLIEST, ReadUncommitted).await?;
    let until_ms = now_ms();
    let firsts = past.commits.values().filter_map(|commits| Some(commits.first()?.0));
    let first_ms = firsts.min().filter(|_| past.is_whole).or(past.began_ms).unwrap_or(until_ms);
    let from_ms = first_ms.clamp(until_ms - window_ms, until_ms);
    let mut points = Vec::new();
    for step in 0..CONSOLE_LAG_POINTS {
        let time_ms = from_ms + (until_ms - from_ms) * step / CONSOLE_LAG_POINTS;
        let Some(then) = past.committed_at(time_ms, &now) else { continue };
        let later = crate::offsets::offsets_at(admin, &then.keys().map(|tp| (tp.clone(), time_ms + 1)).collect()).await?;
        let lags = then
            .iter()
            .map(|(tp, &committed)| match later.get(tp).copied().filter(|end| *end >= 0) {
                // Retention has taken the records that would tell where the log ended then.
                Some(end) if end > committed && end > 0 && starts.get(tp) == Some(&end) => None,
                end => Some(lag(end.unwrap_or(ends[tp]), committed)),
            });
        let lags: Option<Vec<i64>> = lags.collect();
        points.extend(lags.map(|lags| (time_ms, lags.into_iter().fold(0, i64::saturating_add))));
    }
    Ok(points)
}

fn shown(offset: i64, time_ms: i64, generation: &GroupMetadataValue) -> Value {
    let members = generation.members.iter().map(|member| {
        let assignment = ConsumerProtocolAssignment::decode(member.assignment.clone()).ok();
        let assignment = assignment.filter(|_| generation.protocol_type == "consumer");
        let topics = assignment.iter().flat_map(|assignment| &assignment.assigned_partitions);
        let partitions = topics.flat_map(|topic| topic.partitions.iter().map(|index| json!([topic.topic, index])));
        json!({
            "id": member.member_id, "instance": member.group_instance_id, "client": member.client_id, "host": member.client_host,
            "partitions": partitions.collect::<Value>(),
        })
    });
    json!({"offset": offset, "time_ms": time_ms, "generation": generation.generation, "members": members.collect::<Value>()})
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_whose_commits_may_be_compacted_away_has_no_lag() {
        let [early, late, idle] = [0, 1, 2].map(|index| TopicPartition::new("t", index));
        let mut past = Past {
            began_ms: Some(5),
            commits: BTreeMap::from([(early.clone(), vec![(10, 1), (20, 2)]), (late.clone(), vec![(30, 3)])]),
            ..Past::default()
        };
        let now = BTreeMap::from([(early, 2), (late, 3), (idle, 7)]);
        let at = |past: &Past, time_ms| past.committed_at(time_ms, &now).map(|then| Vec::from_iter(then.into_values()));
        assert_eq!([4, 15, 30].map(|time_ms| at(&past, time_ms)), [None, None, Some(vec![2, 3, 7])]);
        past.is_whole = true;
        assert_eq!(at(&past, 15), Some(vec![1, 7]));
    }
}
