//! The latest resets and deletions of each group's offsets, with their authors and the old offsets. They are retained regardless of their age.

use std::collections::{BTreeMap, VecDeque};

use dohle_protocol::client_observations::ObservedClient;
use dohle_protocol::group_observations::{OFFSETS_DELETED, OFFSETS_RESET, OffsetChange};
use dohle_protocol::observations::{Event, HISTORY_MS, ObservationRequest, Observations};

use crate::limits;

#[derive(Debug, Clone)]
pub struct Reset {
    /// The wall-clock time.
    pub time_ms: i64,
    pub author: ObservedClient,
    pub offsets: Vec<OffsetChange>,
    /// The connection of a commit that may be the first of a consumer that assigns its partitions itself. Its next commit shows that.
    pub tentative_on: Option<u64>,
}

#[derive(Debug, Clone)]
struct Entry {
    reset: Reset,
    /// The number of offsets that were cut off.
    omitted: usize,
}

#[derive(Debug, Default)]
pub struct Resets {
    /// The entries of each group, oldest first. No list is empty.
    groups: BTreeMap<String, VecDeque<Entry>>,
    bytes: usize,
    /// The time of the latest entry that was dropped to stay within the memory limit.
    dropped_ms: Option<i64>,
}

impl Resets {
    /// Offsets that have not changed are left out.
    pub fn record(&mut self, group: &str, mut reset: Reset) {
        let offsets = &mut reset.offsets;
        // Of two commits for one partition, the later one counts.
        offsets.reverse();
        offsets.sort_by(|one, other| (&one.topic, one.partition).cmp(&(&other.topic, other.partition)));
        offsets.dedup_by(|one, other| (&one.topic, one.partition) == (&other.topic, other.partition));
        offsets.retain(|it| it.old_offset != it.new_offset);
        if offsets.is_empty() {
            return;
        }
        let omitted = offsets.len().saturating_sub(limits::RESET_PARTITIONS_MAX);
        offsets.truncate(limits::RESET_PARTITIONS_MAX);
        offsets.shrink_to_fit();
        let entries = self.groups.entry(group.to_owned()).or_default();
        // The time identifies a reset within its group.
        reset.time_ms = entries
            .back()
            .map_or(reset.time_ms, |last| reset.time_ms.max(last.reset.time_ms + 1));
        let entry = Entry { reset, omitted };
        self.bytes += entry.bytes(group);
        entries.push_back(entry);
        if entries.len() > limits::RESETS_PER_GROUP_MAX {
            self.bytes -= entries.pop_front().map_or(0, |oldest| oldest.bytes(group));
        }
        if self.bytes > limits::RESET_BYTES_MAX {
            self.shrink();
        }
    }

    /// Forgets what has turned out to be the regular commits of the consumer on this connection.
    pub fn on_regular_commit(&mut self, group: &str, connection: u64) {
        let Some(entries) = self.groups.get_mut(group) else { return };
        let is_regular = |entry: &Entry| entry.reset.tentative_on == Some(connection);
        self.bytes -= entries.iter().filter(|it| is_regular(it)).map(|it| it.bytes(group)).sum::<usize>();
        entries.retain(|entry| !is_regular(entry));
        if entries.is_empty() {
            self.groups.remove(group);
        }
    }

    /// Drops the older half of the entries.
    fn shrink(&mut self) {
        let mut times = Vec::from_iter(self.groups.values().flatten().map(|entry| entry.reset.time_ms));
        times.sort_unstable();
        let until_ms = times[(times.len() - 1) / 2];
        self.dropped_ms = Some(until_ms);
        self.groups.retain(|group, entries| {
            while let Some(oldest) = entries.pop_front_if(|entry| entry.reset.time_ms <= until_ms) {
                self.bytes -= oldest.bytes(group);
            }
            !entries.is_empty()
        });
    }

    /// Adds the requested events, without the topics that `sees_topic` rejects. The caller filters them by group.
    pub fn report(
        &self,
        request: &ObservationRequest,
        sees_topic: &dyn Fn(&str) -> bool,
        with_users: bool,
        observations: &mut Observations,
    ) {
        if !request.with_history {
            return;
        }
        let since_ms = observations.now_ms - HISTORY_MS;
        let has_subject = request.group.is_some() || request.topic.is_some() || request.client_id.is_some();
        observations.has_dropped_events |= self.dropped_ms > Some(since_ms);
        let is_wanted = |(group, _): &(&String, &VecDeque<Entry>)| request.group.as_ref().is_none_or(|wanted| wanted == *group);
        for (group, entries) in self.groups.iter().filter(is_wanted) {
            for entry in entries {
                let list = match entry.reset.time_ms > since_ms {
                    true => &mut observations.events,
                    false if has_subject => &mut observations.earlier_events,
                    false => continue,
                };
                let event = entry.to_event(group, request, sees_topic, with_users);
                list.extend(event.filter(|event| request.includes(event)));
            }
        }
    }
}

impl Entry {
    fn bytes(&self, group: &str) -> usize {
        let author = &self.reset.author;
        let names = group.len() + author.client_id.len() + author.user.as_ref().map_or(0, String::len);
        let offsets = self.reset.offsets.iter().map(|it| size_of::<OffsetChange>() + it.topic.len());
        4 * size_of::<Entry>() + names + offsets.sum::<usize>()
    }

    fn to_event(&self, group: &str, request: &ObservationRequest, sees_topic: &dyn Fn(&str) -> bool, with_users: bool) -> Option<Event> {
        let Reset { time_ms, offsets, .. } = &self.reset;
        let is_shown = |topic: &str| request.topic.as_deref().is_none_or(|wanted| wanted == topic) && sees_topic(topic);
        let topics = offsets.chunk_by(|one, next| one.topic == next.topic);
        let shown = Vec::from_iter(topics.filter(|of_topic| is_shown(&of_topic[0].topic)).flatten());
        let (first, last) = (shown.first()?, shown.last()?);
        let mut author = self.reset.author.clone();
        author.user = author.user.filter(|_| with_users);
        let is_deletion = offsets.iter().all(|it| it.new_offset < 0);
        let (kind, verb) = if is_deletion {
            (OFFSETS_DELETED, "deleted")
        } else {
            (OFFSETS_RESET, "reset")
        };
        let named = Vec::from_iter(shown.iter().copied().take(limits::RESET_NAMED_PARTITIONS_MAX).map(describe));
        let mut message = format!("Client {author} {verb} offsets of group {group}: {}", named.join(", "));
        if shown.len() > named.len() {
            message += &format!(", and {} more", shown.len() - named.len());
        }
        if self.omitted > 0 {
            message += &format!(". The old offsets of {} further partitions were not recorded", self.omitted);
        }
        let omitted = self.omitted + usize::from(shown.len() < offsets.len());
        Some(Event {
            time_ms: *time_ms,
            last_ms: *time_ms,
            kind: kind.to_owned(),
            message,
            group: Some(group.to_owned()),
            topic: (first.topic == last.topic).then(|| first.topic.clone()),
            client_id: Some(author.client_id),
            host: Some(author.host),
            user: author.user,
            offsets: shown.iter().copied().filter(|_| request.group.is_some()).cloned().collect(),
            omitted_offsets: i32::try_from(omitted).unwrap_or(i32::MAX),
            ..Event::default()
        })
    }
}

fn describe(change: &OffsetChange) -> String {
    let text = |offset: i64| if offset < 0 { "none".to_owned() } else { offset.to_string() };
    format!(
        "{}-{} from {} to {}",
        change.topic,
        change.partition,
        text(change.old_offset),
        text(change.new_offset)
    )
}
