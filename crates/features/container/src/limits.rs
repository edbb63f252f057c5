//! Sizes and timeouts.

use std::time::Duration;

/// The length of `CLUSTER_ID`. Generated ids have 22 characters.
pub(crate) const CLUSTER_ID_BYTES_MAX: usize = 255;

/// The size of a file that a variable names.
pub(crate) const FILE_BYTES_MAX: u64 = 4 << 20;

/// Kafka's default for `--add-scram`.
pub(crate) const SCRAM_ITERATIONS: u32 = 4096;

/// How long a new broker waits for ZooKeeper and the other brokers, unless `zookeeper.connection.timeout.ms` is longer.
pub(crate) const DISCOVERY_TIMEOUT: Duration = Duration::from_secs(60);

/// The same for a broker that has data, which then starts with the addresses that it knows.
pub(crate) const REDISCOVERY_TIMEOUT: Duration = Duration::from_secs(15);

/// How long an empty broker in a container lets brokers with data register in an empty ZooKeeper, before it creates a cluster.
pub(crate) const CREATION_DELAY: Duration = Duration::from_secs(2);

/// The same if its replication factors imply other brokers, or it has seen one.
pub(crate) const REPLICATED_CREATION_DELAY: Duration = Duration::from_secs(10);

/// The same if another broker may be running without ZooKeeper. That one tries to connect only every five seconds.
pub(crate) const STANDALONE_REGISTRATION_DELAY: Duration = Duration::from_secs(7);

/// How long an empty broker listens for its former peers before it creates a cluster without ZooKeeper. A leader calls several times in it.
pub(crate) const PEER_CALL_WAIT: Duration = Duration::from_millis(1500);

pub(crate) const DISCOVERY_RETRY: Duration = Duration::from_millis(200);

/// For a probe of another broker's port, and for optional requests to ZooKeeper.
pub(crate) const PROBE_TIMEOUT: Duration = Duration::from_secs(5);

pub(crate) const CREATE_TOPICS_TIMEOUT: Duration = Duration::from_secs(30);
pub(crate) const CREATE_TOPICS_RETRY: Duration = Duration::from_millis(500);
