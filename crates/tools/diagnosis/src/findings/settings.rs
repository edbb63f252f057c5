//! The kinds of findings about settings of the cluster that cannot work.

use dohle_protocol::client_observations::problem;

use super::{Kind, Severity};
use crate::advice::Remedy;

const RENEW: &str = "replace that certificate in the node's key store, which is reloaded when it changes; see docs/operating/tls.md";

pub(crate) static CERTIFICATE_INVALID: Kind = Kind::new(
    Severity::Degraded,
    "certificate_invalid",
    "Certificates of nodes that have expired, or are not valid yet",
    RENEW,
)
.causing(&[problem::CANNOT_CONNECT, "node_impaired", "under_replicated"]);

pub(crate) static CERTIFICATE_EXPIRES: Kind = Kind::new(
    Severity::Risk,
    "certificate_expires",
    "Certificates of nodes that expire soon",
    RENEW,
);

/// The variant of `client_cannot_connect` in which the client is not at fault.
pub(crate) static REJECTS_CERTIFICATE: Kind = Kind::new(
    Severity::Client,
    problem::CANNOT_CONNECT,
    "Clients that cannot connect to a broker whose certificate is not valid",
    "replace the broker's certificate first, and leave the clients' settings as they are",
)
.failing_writes();

pub(crate) static ADDRESS_SHARED: Kind = Kind::new(
    Severity::Degraded,
    "address_shared",
    "Addresses that several brokers advertise",
    "a client must reach each partition's leader, so a load balancer can serve only as the bootstrap address",
)
.with_remedies(&[Remedy::Restart(
    "give each of these brokers its own host or port in advertised.listeners, and restart them one by one",
)])
.causing(&[problem::ERRORS_PERSIST])
.failing_writes();

pub(crate) static LISTENER_MISSING: Kind = Kind::new(
    Severity::Notice,
    "listener_missing",
    "Brokers that lack a listener of the others",
    "clients of that listener cannot use the partitions that this broker leads. Compare its listeners with those of the others",
);

pub(crate) static CLOCK_SKEWED: Kind = Kind::new(
    Severity::Notice,
    "clock_skewed",
    "Brokers whose clocks disagree",
    "check the time synchronization of both machines. Retention, tokens and certificates depend on it",
);

pub(crate) static THROTTLE_TOO_LOW: Kind = Kind::new(
    Severity::Risk,
    "throttle_too_low",
    "Replication throttles below the write rate, so that replicas cannot catch up",
    "raise the throttle well above that rate on the leaders and the followers, as far as their network allows; see \"Throttles\" in \
     docs/operating/reassignment.md",
)
.causing(&["moving", "move_stalled", "under_replicated", "under_min_in_sync"]);
