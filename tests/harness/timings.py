"""Short timings for tests that wait for a rebalance or a failover. Every release accepts these keys.

A node or cluster with `timings={}` has the defaults."""

SHORT_GROUP_TIMINGS = {
    **{f"group.{kind}.heartbeat.interval.ms": 500 for kind in ("consumer", "share", "streams")},
    "group.consumer.assignment.interval.ms": 0,
}
SHORT_CLUSTER_TIMINGS = {**SHORT_GROUP_TIMINGS, "broker.session.timeout.ms": 3000, "controller.quorum.fetch.timeout.ms": 400}
# For tests that rely on who leads: with the short session, a broker that stalls for two seconds is fenced.
STABLE_LEADERS = {"broker_session_timeout_ms": 9000}
