//! Which clients are blamed for rebalances, and which are not.

use dohle_coordinator::monitor::History;
use dohle_coordinator::{Cause, GroupEvent, GroupType, MemberInfo, limits};
use dohle_protocol::observations::{HISTORY_MS, ObservationRequest};

/// Builds an event. Each member has its own connection, numbered like the member.
fn event(second: i64, cause: Cause, client_id: &str, member: u64) -> GroupEvent {
    GroupEvent {
        time_ms: second * 1_000,
        group_id: "g".to_owned(),
        group_type: GroupType::Classic,
        cause,
        member: Some(MemberInfo::new(&member.to_string(), None, client_id, "/10.0.0.1").with_timeouts(10_000, 20_000)),
        fenced: None,
        reason: String::new(),
        other_members: 2,
        keeps_assignment: false,
        connection: member,
    }
}

/// The problems right after the last event.
fn blamed(events: impl IntoIterator<Item = GroupEvent>) -> Vec<String> {
    let mut history = History::default();
    let mut now_ms = 0;
    for event in events {
        now_ms = event.time_ms;
        history.record(event);
    }
    assert_eq!(history.problems(None, now_ms + limits::REBALANCE_WINDOW_MS, |_| false), []);
    let problems = history.problems(None, now_ms, |_| false);
    problems.into_iter().map(|problem| problem.message).collect()
}

/// A member that lives for 20 seconds of each minute.
fn short_life(member: u64, client_id: &str, end: Cause) -> [GroupEvent; 2] {
    let start = 60 * member as i64;
    [
        event(start, Cause::Joined, client_id, member),
        event(start + 20, end, client_id, member),
    ]
}

#[test]
fn a_deployment_and_its_rollback_are_no_finding_although_all_members_have_one_name() {
    for end in [Cause::Left, Cause::SessionExpired, Cause::ConnectionClosed, Cause::Disconnected] {
        let started = (1..=10).map(|member| event(0, Cause::Joined, "app", member));
        let replace = |old: u64| {
            let second = 20 * old as i64;
            let follow_up = event(second + 2, Cause::Rejoined, "app", old + 1);
            [
                event(second, end, "app", old),
                event(second + 1, Cause::Joined, "app", old + 10),
                follow_up,
            ]
        };
        assert_eq!(blamed(started.chain((1..=20).flat_map(replace))), [""; 0], "{end:?}");
    }
}

#[test]
fn a_job_that_runs_alone_every_minute_is_no_finding() {
    let runs = (1..=10).flat_map(|member| short_life(member, "job", Cause::Left));
    assert_eq!(blamed(runs.map(|event| GroupEvent { other_members: 0, ..event })), [""; 0]);
}

#[test]
fn a_crash_loop_is_named_also_with_a_new_client_id_at_each_start() {
    let crashes = |name: fn(u64) -> String| blamed((1..=3).flat_map(|member| short_life(member, &name(member), Cause::SessionExpired)));
    let expected = "client \"app\" at 10.0.0.1 keeps crashing or pausing, 3 times in 2min; the last time it was removed: its session expired \
                    after 10000 ms without a heartbeat";
    assert_eq!(crashes(|_| "app".to_owned()), [expected]);
    assert_eq!(
        crashes(|member| format!("app-{member}")),
        [expected.replace("\"app\"", "\"app-3\"")]
    );
}

#[test]
fn a_crash_counts_when_the_connection_closes_and_not_again_when_the_session_expires() {
    let mut history = History::default();
    for member in 1..=3 {
        let second = 5 * member as i64;
        history.record(event(second, Cause::Joined, "app", member));
        assert_eq!(history.problems(None, second * 1_000, |_| false), []);
        let closed = history.on_connection_closed("g", member, (second + 4) * 1_000);
        history.record(closed.unwrap());
    }
    for member in 1..=3 {
        history.record(event(45, Cause::SessionExpired, "app", member));
    }
    let expected =
        r#"client "app" at 10.0.0.1 keeps crashing, 3 times in 10s; the last time it closed its connection without leaving the group"#;
    assert_eq!(history.problems(None, 45_000, |_| false)[0].message, expected);

    history.record(event(50, Cause::Joined, "app", 4));
    history.record(event(60, Cause::Removed, "app", 4));
    assert_eq!(history.on_connection_closed("g", 4, 61_000), None);
}

#[test]
fn a_member_that_reconnects_has_not_crashed() {
    let mut history = History::default();
    for member in 1..=3 {
        let joined = event(5 * member as i64, Cause::Joined, "app", member);
        history.record(joined.clone());
        history.record(history.on_connection_closed("g", member, joined.time_ms + 4_000).unwrap());
    }
    assert_eq!(history.problems(None, 20_000, |_| false).len(), 1);
    history.on_reconnected("g", &event(0, Cause::Joined, "app", 2).member.unwrap().id);
    assert_eq!(history.problems(None, 20_000, |_| false), []);
}

#[test]
fn a_member_that_leaves_and_returns_on_its_connection_has_exceeded_its_poll_interval() {
    let lives = |seconds: i64| {
        let life = move |member: u64| {
            let start = 60 * member as i64;
            [
                event(start, Cause::Joined, "slow", member),
                event(start + seconds, Cause::Left, "slow", member),
            ]
        };
        blamed((1..=3).flat_map(life).take(5).map(|event| GroupEvent { connection: 1, ..event }))
    };
    assert!(lives(20)[0].starts_with("client \"slow\" at 10.0.0.1 probably exceeded max.poll.interval.ms=20000"));
    assert_eq!(lives(5), [""; 0], "it has only unsubscribed, twice");
}

#[test]
fn a_member_that_leaves_and_stays_connected_is_explained_once_it_has_been_a_member_for_its_poll_interval() {
    let revealed = |seconds| {
        let mut history = History::default();
        history.record(event(0, Cause::Joined, "slow", 1));
        history.record(event(seconds, Cause::Left, "slow", 1));
        assert_eq!(history.on_still_connected("g", 2), None);
        let lingering = history.on_still_connected("g", 1);
        let returned = history.record(event(seconds + 60, Cause::Joined, "slow", 1));
        [lingering, returned].map(|event| event.map(|event| event.cause))
    };
    assert_eq!(revealed(20), [Some(Cause::LeftButConnected), Some(Cause::LeftAndReturned)]);
    assert_eq!(revealed(19), [None, None]);
}

#[test]
fn members_that_come_and_go_with_new_names_and_addresses_are_reported_later_than_a_crash_loop() {
    let lives = |count: u64| {
        let events = (1..=count).flat_map(|member| short_life(member, &format!("pod-{member}"), Cause::Left));
        blamed(events.map(|mut event| {
            event.member.as_mut().unwrap().host = format!("10.0.0.{}", event.connection);
            event
        }))
    };
    assert_eq!(lives(5), [""; 0]);
    let expected = r#"members keep coming and going, 6 times in 5min; most recently client "pod-6" at 10.0.0.6 left"#;
    assert_eq!(lives(6), [expected]);
}

#[test]
fn a_deployment_of_static_members_without_client_ids_is_no_finding() {
    let restart = |member: u64| {
        let mut event = event(20 * member as i64, Cause::Restarted, "", member);
        event.member.as_mut().unwrap().instance_id = Some(format!("app-{member}"));
        event
    };
    assert_eq!(blamed((1..=10).map(restart)), [""; 0]);
}

#[test]
fn a_member_that_keeps_asking_for_rebalances_is_quoted() {
    let request = |number: i64| GroupEvent {
        reason: "forced\n".to_owned(),
        ..event(10 * number, Cause::Rejoined, "app", 1)
    };
    let expected = r#"client "app" at 10.0.0.1 asked for a rebalance (its reason: "forced\n"), 5 times in 40s"#;
    assert_eq!(blamed((0..5).map(request)), [expected]);
}

#[test]
fn the_history_of_many_groups_keeps_the_latest_events_and_reports_truncation() {
    let mut history = History::default();
    for number in 0..50_000 {
        history.record(GroupEvent {
            group_id: format!("g{number}"),
            time_ms: number,
            ..event(0, Cause::Joined, "app", 1)
        });
    }
    let all = ObservationRequest {
        with_history: true,
        ..ObservationRequest::default()
    };
    let timeline = history.timeline(&all);
    assert!(timeline.len() < limits::HISTORY_BYTES_MAX / 500, "{}", timeline.len());
    assert!(timeline.iter().any(|event| event.group.as_deref() == Some("g49999")));
    assert!(history.is_truncated(None, 50_000));
    history.expire(50_000 + HISTORY_MS);
    assert_eq!(
        (history.timeline(&all).len(), history.is_truncated(None, 50_000 + HISTORY_MS)),
        (0, false)
    );
}
