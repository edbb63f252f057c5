//! What a broker remembers of offset resets, and who sees it.

use dohle_coordinator::limits;
use dohle_coordinator::monitor::{Reset, Resets};
use dohle_protocol::client_observations::ObservedClient;
use dohle_protocol::group_observations::OffsetChange;
use dohle_protocol::observations::{HISTORY_MS, ObservationRequest, Observations};

/// Each change has a topic, a partition, and the old and the new offset.
fn reset(changes: impl IntoIterator<Item = (&'static str, i32, i64, i64)>) -> Reset {
    let change = |(topic, partition, old_offset, new_offset): (&str, i32, i64, i64)| OffsetChange {
        topic: topic.to_owned(),
        partition,
        old_offset,
        new_offset,
        ..OffsetChange::default()
    };
    Reset {
        time_ms: 1_000,
        author: ObservedClient {
            client_id: "script".to_owned(),
            host: "h".to_owned(),
            user: Some("User:ann".to_owned()),
            ..ObservedClient::default()
        },
        offsets: changes.into_iter().map(change).collect(),
        tentative_on: None,
    }
}

/// A caller that is no administrator sees neither users nor the topic `secret`.
fn report(resets: &Resets, is_administrator: bool, now_ms: i64) -> Observations {
    let request = ObservationRequest {
        with_history: true,
        group: Some("g".to_owned()),
        ..ObservationRequest::default()
    };
    let mut observations = Observations {
        now_ms,
        ..Observations::default()
    };
    resets.report(
        &request,
        &|topic| is_administrator || topic != "secret",
        is_administrator,
        &mut observations,
    );
    observations
}

#[test]
fn a_reset_names_its_author_and_the_changed_offsets_that_the_caller_may_see() {
    let mut resets = Resets::default();
    resets.record("g", reset([("t", 0, 5, 5)]));
    resets.record("g", reset([("t", 1, 9, 3), ("t", 0, 5, 5), ("secret", 0, -1, 2), ("t", 1, 9, 0)]));
    let shown = |is_administrator| {
        let [event] = report(&resets, is_administrator, 2_000).events.try_into().unwrap();
        (event.message, event.offsets.len(), event.omitted_offsets)
    };
    let whole = "Client script at h (User:ann) reset offsets of group g: secret-0 from none to 2, t-1 from 9 to 0";
    assert_eq!(shown(true), (whole.to_owned(), 2, 0));
    assert_eq!(
        shown(false),
        ("Client script at h reset offsets of group g: t-1 from 9 to 0".to_owned(), 1, 1)
    );
}

#[test]
fn the_latest_resets_outlast_the_hour_with_distinct_times_and_admit_a_cut() {
    let mut resets = Resets::default();
    for _ in 0..2 * limits::RESETS_PER_GROUP_MAX {
        resets.record(
            "g",
            reset((0..limits::RESET_PARTITIONS_MAX as i32 + 7).map(|index| ("t", index, 1, 0))),
        );
    }
    let events = report(&resets, true, 2 * HISTORY_MS).earlier_events;
    assert_eq!(events.len(), limits::RESETS_PER_GROUP_MAX);
    assert!(events.is_sorted_by(|one, next| one.time_ms < next.time_ms));
    assert_eq!(
        (events[0].offsets.len(), events[0].omitted_offsets),
        (limits::RESET_PARTITIONS_MAX, 7)
    );
    assert!(
        events[0]
            .message
            .ends_with("The old offsets of 7 further partitions were not recorded")
    );
    for group in 0..200 {
        resets.record(&group.to_string(), reset((0..1_000).map(|index| ("t", index, 1, 0))));
    }
    assert!(report(&resets, true, 2_000).has_dropped_events);
}

#[test]
fn the_first_commit_of_a_consumer_is_no_reset_once_it_commits_again() {
    let mut resets = Resets::default();
    let first_commit = Reset {
        tentative_on: Some(7),
        ..reset([("t", 0, 1, 2)])
    };
    resets.record("g", first_commit);
    for (connection, events) in [(8, 1), (7, 0)] {
        resets.on_regular_commit("g", connection);
        assert_eq!(report(&resets, true, 2_000).events.len(), events);
    }
}
