//! The broker keys that belong to no feature with a list of its own.

use dohle_coordinator::differences;
use dohle_metadata::config::key::ConfigKind::{Boolean, Int, List, String as Text};
use dohle_metadata::config::key::{ConfigKey, ConfigKind, Dynamic};

const fn key(name: &'static str, kind: ConfigKind, default: Option<&'static str>, doc: &'static str) -> ConfigKey {
    ConfigKey::new(name, kind, default, doc)
}

/// In the order of their names.
pub(crate) const BROKER_KEYS: &[ConfigKey] = &[
    key(
        "advertised.listeners",
        List,
        None,
        "NAME://HOST:PORT for each listener: the address that clients connect to. If it is not set, each client gets the address that it \
         connected to, or the listener's host name if its TLS certificate is valid for that name and not for the address.",
    ),
    key(
        "agent.config",
        Text,
        None,
        "Configuration file of an agent that runs in this process (docs/operating/agent/README.md); there is none if it is not set.",
    ),
    key(
        "agent.name",
        Text,
        None,
        "Which agent of agent.config; needed if the file describes several.",
    ),
    key(
        "allow.everyone.if.no.acl.found",
        Boolean,
        Some("false"),
        "Whether a resource without any ACL is open to all users. It applies only with authorizer.class.name.",
    ),
    key(
        "authorizer.class.name",
        Text,
        None,
        "Enables authorization with ACLs: org.apache.kafka.metadata.authorizer.StandardAuthorizer. If it is not set, all requests are \
         allowed. It must be the same on all nodes.",
    ),
    key(
        "auto.create.topics.enable",
        Boolean,
        Some("true"),
        "Whether a Metadata request for an unknown topic creates it.",
    ),
    key(
        "auto.leader.rebalance.enable",
        Boolean,
        Some("true"),
        "Whether leadership returns automatically to the preferred leader, the first replica of a partition.",
    )
    .dynamic(Dynamic::ClusterWide),
    key(
        "broker.heartbeat.interval.ms",
        ConfigKind::int_from(1),
        Some("1000"),
        "How often a broker sends a heartbeat to the controller; a single node sends none.",
    ),
    key(
        "broker.id",
        ConfigKind::int_from(-1),
        Some("-1"),
        "Older name of node.id; if both are set they must be equal.",
    ),
    key(
        "broker.rack",
        Text,
        None,
        "Rack of this broker: replicas are spread over racks, and Metadata responses include it.",
    ),
    key(
        "broker.session.timeout.ms",
        ConfigKind::int_from(1),
        Some("9000"),
        "A broker is fenced, and loses its leaderships, when the controller has had no heartbeat from it for this long.",
    ),
    key(
        "connections.max.idle.ms",
        ConfigKind::long_from(-1),
        Some("600000"),
        "An idle connection is closed after this time; -1 never closes.",
    ),
    key(
        "console.allowed.hosts",
        List,
        None,
        "Additional host names by which browsers may reach a console without authentication. Addresses, localhost and the name of its \
         listener always work.",
    ),
    key(
        "console.listener",
        Text,
        None,
        "HOST:PORT or https://HOST:PORT of the console (docs/operating/console.md); there is none if it is not set. Its TLS settings are \
         console.ssl.*.",
    ),
    key(
        "console.read.only",
        Boolean,
        Some("false"),
        "The console refuses every change, whatever the user's permissions.",
    ),
    key(
        "controller.listener.names",
        List,
        Some("CONTROLLER"),
        "Names of listeners that belong to the controller, not to clients.",
    ),
    key(
        "controller.quota.window.num",
        ConfigKind::int_from(1),
        Some("11"),
        "Number of windows over which unused controller_mutation_rate accumulates as a burst.",
    ),
    key(
        "controller.quota.window.size.seconds",
        ConfigKind::int_from(1),
        Some("1"),
        "Length of a window of controller_mutation_rate.",
    ),
    key(
        "default.replication.factor",
        Int {
            min: 1,
            max: i16::MAX as i32,
        },
        Some("1"),
        "Replication factor of topics that are created automatically or with -1. If it is not set, it is 3 once three brokers are \
         registered.",
    ),
    key(
        "delegation.token.expiry.check.interval.ms",
        ConfigKind::long_from(1),
        Some("3600000"),
        "How often the active controller removes expired delegation tokens.",
    ),
    key(
        "delegation.token.expiry.time.ms",
        ConfigKind::long_from(1),
        Some("86400000"),
        "How long a delegation token is valid after it was created or renewed.",
    ),
    key(
        "delegation.token.max.lifetime.ms",
        ConfigKind::long_from(1),
        Some("604800000"),
        "How long after its creation a delegation token can be kept valid by renewals.",
    ),
    key(
        "delegation.token.secret.key",
        ConfigKind::Password,
        None,
        "Enables delegation tokens (docs/operating/delegation-tokens.md), whose secrets are derived from it. It must be the same on all nodes.",
    ),
    key("delete.topic.enable", Boolean, Some("true"), "Whether topics can be deleted."),
    key(
        "dynamic.connection.limits.enable",
        Boolean,
        Some("true"),
        "Whether connection limits that were altered at run time are in force (not a Kafka setting). Restart with false if they lock the \
         administrator out.",
    ),
    key(
        "fetch.max.bytes",
        ConfigKind::int_from(1024),
        Some("57671680"),
        "Maximum bytes of records in one fetch response.",
    ),
    key(
        "follower.replication.throttled.rate",
        ConfigKind::long_from(0),
        Some("9223372036854775807"),
        "Maximum bytes per second that this broker fetches for the replicas that follower.replication.throttled.replicas names, while \
         they are outside the ISR.",
    )
    .dynamic(Dynamic::PerBroker),
    key(
        "group.initial.rebalance.delay.ms",
        ConfigKind::int_from(0),
        Some("3000"),
        "How long an empty group waits for more members after the first one has joined.",
    ),
    key(
        "group.max.session.timeout.ms",
        ConfigKind::int_from(1),
        Some("1800000"),
        "Longest session timeout that a member of a group may ask for.",
    ),
    key(
        "group.max.size",
        ConfigKind::int_from(1),
        Some("2147483647"),
        "Maximum number of members in one group.",
    ),
    key(
        "group.min.session.timeout.ms",
        ConfigKind::int_from(i32::MIN),
        Some("6000"),
        "Shortest session timeout that a member of a group may ask for; 0 or less is no limit.",
    ),
    key(
        "inter.broker.listener.name",
        Text,
        None,
        "Name of the listener that brokers use among themselves; if it is not set, the first one with security.inter.broker.protocol, or in plain text.",
    ),
    key(
        "kafka.differences.disable",
        ConfigKind::EnumList(differences::DISABLE_NAMES),
        Some(""),
        "Differences from Apache Kafka to switch off; docs/reference/differences.md describes them (not a Kafka setting).",
    ),
    key(
        "kafka.differences.enable",
        ConfigKind::EnumList(differences::ENABLE_NAMES),
        Some(""),
        "Differences from Apache Kafka to switch on, besides the default ones (not a Kafka setting).",
    ),
    key(
        "leader.imbalance.check.interval.seconds",
        ConfigKind::long_from(1),
        Some("300"),
        "How often the controller checks whether the preferred leaders lead.",
    ),
    key(
        "leader.imbalance.per.broker.percentage",
        ConfigKind::int_from(0),
        Some("10"),
        "Leadership moves back to a broker when others lead more than this percentage of the partitions whose preferred leader it is \
         (Kafka 4 does not have this key).",
    )
    .dynamic(Dynamic::ClusterWide),
    key(
        "leader.replication.throttled.rate",
        ConfigKind::long_from(0),
        Some("9223372036854775807"),
        "Maximum bytes per second that this broker sends to followers of the partitions that leader.replication.throttled.replicas names. \
         In-sync followers count, but are never throttled.",
    )
    .dynamic(Dynamic::PerBroker),
    key(
        "listener.security.protocol.map",
        List,
        Some("PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT,SASL_SSL:SASL_SSL"),
        "NAME:PROTOCOL for each listener; the protocols are PLAINTEXT, SSL, SASL_PLAINTEXT and SASL_SSL. A controller's listener needs no entry for PLAINTEXT.",
    ),
    key(
        "listeners",
        List,
        Some("PLAINTEXT://localhost:9092"),
        "NAME://HOST:PORT to listen on. localhost is 127.0.0.1 and ::1; no host is every interface. Those in controller.listener.names are for \
         other nodes.",
    ),
    key(
        "log.background.io.min.bytes.per.second",
        ConfigKind::long_from(1 << 20),
        Some("16777216"),
        "Bytes per second that each log directory leaves to cold reads, the scrub, the cleaner, uploads and replica copies while its syncs are slow.",
    )
    .dynamic(Dynamic::ClusterWide),
    key(
        "log.cleaner.backoff.ms",
        ConfigKind::long_from(0),
        Some("15000"),
        "How long the cleaner waits after a segment of a compacted log is closed before it checks whether the log is dirty enough.",
    )
    .dynamic(Dynamic::ClusterWide),
    key(
        "log.cleaner.dedupe.buffer.size",
        ConfigKind::long_from(1024),
        Some("134217728"),
        "Maximum bytes of memory for the keys of the logs being cleaned, 24 for each key; allocated when needed, shared by all threads.",
    )
    .dynamic(Dynamic::ClusterWide),
    key(
        "log.cleaner.enable",
        Boolean,
        Some("true"),
        "Whether logs with cleanup.policy=compact are compacted. Without it they grow without limit.",
    ),
    key(
        "log.cleaner.io.buffer.load.factor",
        ConfigKind::Double { min: 0.01, max: 1.0 },
        Some("0.9"),
        "How full log.cleaner.dedupe.buffer.size may get; a fuller table is slower.",
    )
    .dynamic(Dynamic::ClusterWide),
    key(
        "log.cleaner.io.max.bytes.per.second",
        ConfigKind::Double { min: 1.0, max: f64::MAX },
        Some("1.7976931348623157E308"),
        "Maximum bytes per second that the cleaner reads and writes, on average.",
    )
    .dynamic(Dynamic::ClusterWide),
    key(
        "log.cleaner.threads",
        ConfigKind::int_from(1),
        Some("1"),
        "How many logs are cleaned at the same time.",
    )
    .dynamic(Dynamic::ClusterWide),
    key(
        "log.dir",
        Text,
        Some("./dohle-data"),
        "Directory for the logs if log.dirs is not set.",
    ),
    key(
        "log.dir.io.timeout.ms",
        ConfigKind::int_from(1000),
        Some("20000"),
        "How long a disk may fail to respond before its log directory goes offline. It comes back when its disk responds again.",
    ),
    key(
        "log.direct.write.buffer.bytes",
        ConfigKind::long_from(0),
        Some("134217728"),
        "Maximum memory for large appends under flush.policy=commit, which are written with direct I/O and then served from it. 0: all \
         writes go through the page cache.",
    ),
    key(
        "log.dirs",
        List,
        None,
        "Directories for the logs; new partitions go to the one with the fewest partitions that is not low on disk space. The first also \
         holds the metadata.",
    ),
    key(
        "log.flush.offset.checkpoint.interval.ms",
        ConfigKind::int_from(1),
        Some("60000"),
        "How often recovery points are written; after a crash, logs are checked from there.",
    ),
    key(
        "log.retention.check.interval.ms",
        ConfigKind::long_from(1),
        Some("300000"),
        "How often logs are checked for segments past their retention.",
    ),
    key(
        "log.scrub.interval.ms",
        ConfigKind::long_from(-1),
        Some("604800000"),
        "How often all logs are read from the disk to verify their checksums; first within an hour of the start. 0 or -1: never.",
    )
    .dynamic(Dynamic::ClusterWide),
    key(
        "log.scrub.io.max.bytes.per.second",
        ConfigKind::long_from(1024),
        Some("8388608"),
        "Maximum bytes per second that the scrub reads, from all log directories together.",
    )
    .dynamic(Dynamic::ClusterWide),
    key(
        "max.connection.creation.rate",
        ConfigKind::int_from(0),
        Some("2147483647"),
        "Maximum number of new connections per second; further ones wait. With the prefix listener.name.NAME., it limits one listener. At \
         run time it cannot be set to 0.",
    )
    .dynamic(Dynamic::ClusterWide),
    key(
        "max.connections",
        ConfigKind::int_from(0),
        Some("2147483647"),
        "Maximum number of open connections; further ones wait. Controller listeners are not counted, and a separate inter-broker \
         listener is not limited. At run time it cannot be set to 0.",
    )
    .dynamic(Dynamic::ClusterWide),
    key(
        "max.connections.per.ip",
        ConfigKind::int_from(0),
        Some("2147483647"),
        "Maximum number of open connections from one address. A limit of 0 that was set at run time does not apply to the broker's own \
         machine.",
    )
    .dynamic(Dynamic::ClusterWide),
    key(
        "max.connections.per.ip.overrides",
        ConfigKind::Pairs,
        None,
        "ADDRESS:NUMBER for addresses with a limit of their own in place of max.connections.per.ip. Host names are not resolved.",
    )
    .dynamic(Dynamic::ClusterWide),
    key(
        "max.incremental.fetch.session.cache.slots",
        ConfigKind::int_from(0),
        Some("1000"),
        "Maximum number of incremental fetch sessions; clients beyond it name all their partitions in each fetch.",
    ),
    key(
        "max.request.partition.size.limit",
        ConfigKind::int_from(1),
        Some("2000"),
        "Maximum number of partitions in one DescribeTopicPartitions response.",
    ),
    key("node.id", ConfigKind::int_from(0), Some("1"), "Id of this node in its cluster."),
    key(
        "num.partitions",
        ConfigKind::int_from(1),
        Some("1"),
        "Partitions of topics that are created automatically or with -1.",
    ),
    key(
        "num.replica.alter.log.dirs.threads",
        ConfigKind::ANY_INT,
        None,
        "Logs that are copied to other directories of this broker at the same time; without it, or below 1, as many as there are directories.",
    ),
    key(
        "offset.metadata.max.bytes",
        ConfigKind::int_from(0),
        Some("4096"),
        "Maximum bytes of metadata that a consumer may store with a committed offset.",
    ),
    key(
        "offsets.load.buffer.size",
        ConfigKind::int_from(1),
        Some("5242880"),
        "How many bytes of __consumer_offsets are read at a time when groups are loaded.",
    ),
    key(
        "offsets.retention.check.interval.ms",
        ConfigKind::long_from(1),
        Some("600000"),
        "How often groups are checked for expired offsets.",
    ),
    key(
        "offsets.retention.minutes",
        ConfigKind::int_from(1),
        Some("10080"),
        "How long committed offsets are kept before they expire, counted from when the last member has left the group or, in a group \
         without members, from the commit.",
    ),
    key(
        "offsets.topic.num.partitions",
        ConfigKind::int_from(1),
        Some("50"),
        "Partitions of __consumer_offsets when it is created. Do not change the number afterwards: it decides which partition holds a \
         group.",
    ),
    key(
        "offsets.topic.replication.factor",
        Int {
            min: 1,
            max: i16::MAX as i32,
        },
        Some("3"),
        "Replicas of __consumer_offsets when it is created; no more than there are brokers.",
    ),
    key(
        "offsets.topic.segment.bytes",
        ConfigKind::int_from(1 << 20),
        Some("104857600"),
        "Segment size of __consumer_offsets when it is created.",
    ),
    key(
        "process.roles",
        List,
        Some("broker,controller"),
        "Roles of this node: a broker serves clients, a controller votes on the metadata.",
    ),
    key(
        "producer.id.expiration.check.interval.ms",
        ConfigKind::int_from(1),
        Some("600000"),
        "How often producer ids are checked for expiration.",
    ),
    key(
        "producer.id.expiration.ms",
        ConfigKind::int_from(1),
        Some("86400000"),
        "The state of an idle producer id, including its sequence numbers, expires after this time.",
    )
    .dynamic(Dynamic::ClusterWide),
    key(
        "producer.state.max.bytes",
        ConfigKind::long_from(64 << 10),
        Some("1073741824"),
        "Memory for the state of producers in all partitions of a broker. From half of it on, clients that create many producers are \
         throttled; at the limit, idle producers are evicted.",
    )
    .dynamic(Dynamic::ClusterWide),
    key(
        "queued.max.request.bytes",
        ConfigKind::long_from(-1),
        Some("-1"),
        "Maximum bytes of requests in memory, of all connections together: half for complete requests, half for large ones that are \
         partly received. 0 and -1 mean 256 MiB, or less under a memory limit (docs/operating/sizing.md).",
    ),
    key(
        "quota.window.size.seconds",
        ConfigKind::int_from(1),
        Some("1"),
        "Time over which an unused byte, request time or connection quota accumulates as a burst.",
    ),
    key(
        "replica.alter.log.dirs.io.max.bytes.per.second",
        ConfigKind::long_from(0),
        Some("9223372036854775807"),
        "Bytes per second that this broker copies from one of its directories to another, of all logs that move together.",
    )
    .dynamic(Dynamic::ClusterWide),
    key(
        "replica.lag.time.max.ms",
        ConfigKind::long_from(1),
        Some("30000"),
        "A follower leaves the ISR when it has not caught up with its leader for this long.",
    ),
    key(
        "replica.selector.class",
        Text,
        None,
        "org.apache.kafka.common.replica.RackAwareReplicaSelector lets consumers that name their rack read from an in-sync replica there.",
    ),
    key(
        "rest.access.control.allow.headers",
        List,
        None,
        "Request headers that pages may send to the REST proxy (CORS); any if it is not set.",
    ),
    key(
        "rest.access.control.allow.methods",
        List,
        None,
        "Methods that pages may use on the REST proxy (CORS); all if it is not set.",
    ),
    key(
        "rest.access.control.allow.origin",
        List,
        None,
        "Origins whose pages may use the REST proxy (CORS), or *; none if it is not set.",
    ),
    key(
        "rest.access.control.expose.headers",
        List,
        None,
        "Response headers of the REST proxy that pages may read (CORS); location, allow, content-length and date if it is not set.",
    ),
    key(
        "rest.advertised.listeners",
        List,
        None,
        "URL that clients of the REST proxy are given for further requests; if it is not set, the first of rest.listeners.",
    ),
    key(
        "rest.authentication.cache.ms",
        ConfigKind::long_from(0),
        Some("30000"),
        "How long the REST proxy caches a successful authentication before it checks with the cluster again.",
    ),
    key(
        "rest.authentication.method",
        List,
        None,
        "How callers of the REST proxy authenticate: BASIC, OAUTHBEARER, both, or NONE. By default as the node's SASL listeners allow. A \
         node with authentication or ACLs has an open proxy only with NONE.",
    ),
    key(
        "rest.authentication.realm",
        Text,
        Some("KafkaRest"),
        "The realm in the WWW-Authenticate header of the REST proxy.",
    ),
    key(
        "rest.authentication.skip.paths",
        List,
        Some("/healthz,/readyz"),
        "Paths of the REST proxy that need no authentication; /, /metrics and /openapi.json may be among them too.",
    ),
    key(
        "rest.body.timeout.ms",
        ConfigKind::long_from(1),
        Some("10000"),
        "How long the body of a request to the REST proxy may take; one that arrives at 16 KiB/s or more may take longer.",
    ),
    key(
        "rest.confluent.rest.auth.propagate.method",
        Text,
        None,
        "SSL: callers of the REST proxy act as the users that their certificates name (docs/developing/rest.md).",
    ),
    key(
        "rest.confluent.rest.auth.ssl.principal.mapping.rules",
        Text,
        None,
        "Like ssl.principal.mapping.rules, for the certificates of the REST proxy's callers.",
    ),
    key(
        "rest.consumer.instance.timeout.ms",
        ConfigKind::long_from(1),
        Some("300000"),
        "A consumer instance of the REST proxy is closed after this time without a request.",
    ),
    key(
        "rest.consumer.instances.max",
        ConfigKind::int_from(0),
        Some("4000"),
        "Maximum number of consumer instances of the REST proxy.",
    ),
    key(
        "rest.consumer.request.timeout.ms",
        ConfigKind::long_from(0),
        Some("1000"),
        "How long a read through the REST proxy waits for records if neither the request nor its instance says.",
    ),
    key(
        "rest.headers.timeout.ms",
        ConfigKind::long_from(1),
        Some("30000"),
        "How long a connection to the REST proxy may take until the headers of the next request have arrived.",
    ),
    key("rest.id", Text, None, "Part of the names of consumer instances of the REST proxy."),
    key(
        "rest.listeners",
        List,
        None,
        "http://HOST:PORT or https://HOST:PORT of a REST proxy in this process; there is none if it is not set.",
    ),
    key(
        "rest.ssl.client.authentication",
        Text,
        None,
        "Whether the REST proxy asks callers for certificates: NONE, REQUESTED or REQUIRED. The other ssl.* keys also take the prefix \
         rest.",
    ),
    key(
        "socket.request.max.bytes",
        ConfigKind::int_from(1),
        Some("104857600"),
        "Maximum bytes of one request; a connection that sends a larger one is closed.",
    ),
    key(
        "super.users",
        Text,
        None,
        "Principals that bypass all ACLs, separated by semicolons: User:admin;User:broker. Nodes that are not among them need the \
         ClusterAction permission on the cluster; controllers have to be among them.",
    ),
    key(
        "tables.config",
        Text,
        None,
        "Configuration file with which this process writes topics to Iceberg tables (docs/operating/tables.md).",
    ),
    key(
        "telemetry.max.bytes",
        ConfigKind::int_from(1),
        Some("1048576"),
        "Maximum size of the metrics that a client pushes at once, after compression.",
    ),
    key(
        "transaction.abort.timed.out.transaction.cleanup.interval.ms",
        ConfigKind::int_from(1),
        Some("10000"),
        "How often the leader of a partition with an open transaction checks whether a coordinator will complete it. If none will, the \
         transaction is hanging, and the leader ends it.",
    ),
    key(
        "transaction.connection.fencing.enable",
        Boolean,
        Some("true"),
        "Set it to false if clients connect through a proxy whose connections they share. That switches off the differences \
         connection-fencing, early-abort and early-abort-java (not a Kafka setting).",
    ),
    key(
        "transaction.max.timeout.ms",
        ConfigKind::int_from(1),
        Some("900000"),
        "Longest timeout that a transactional producer may ask for.",
    ),
    key(
        "transaction.remove.expired.transaction.cleanup.interval.ms",
        ConfigKind::int_from(1),
        Some("3600000"),
        "How often transactional ids are checked for expiration.",
    ),
    key(
        "transaction.state.log.load.buffer.size",
        ConfigKind::int_from(1),
        Some("5242880"),
        "How many bytes of __transaction_state are read at a time when transactions are loaded.",
    ),
    key(
        "transaction.state.log.min.isr",
        ConfigKind::int_from(1),
        Some("2"),
        "min.insync.replicas of __transaction_state when it is created.",
    ),
    key(
        "transaction.state.log.num.partitions",
        ConfigKind::int_from(1),
        Some("50"),
        "Partitions of __transaction_state when it is created. Do not change the number afterwards: it decides which partition holds a \
         transactional id.",
    ),
    key(
        "transaction.state.log.replication.factor",
        Int {
            min: 1,
            max: i16::MAX as i32,
        },
        Some("3"),
        "Replicas of __transaction_state when it is created; no more than there are brokers.",
    ),
    key(
        "transaction.state.log.segment.bytes",
        ConfigKind::int_from(1),
        Some("104857600"),
        "Segment size of __transaction_state when it is created; at least 1 MiB.",
    ),
    key(
        "transactional.id.expiration.ms",
        ConfigKind::int_from(1),
        Some("604800000"),
        "An idle transactional id expires after this time.",
    ),
    key(
        "transactional.id.max.per.partition",
        ConfigKind::int_from(1),
        Some("500000"),
        "Maximum number of transactional ids in one partition of __transaction_state. Beyond it the oldest finished ones are evicted (not \
         a Kafka setting).",
    ),
    key(
        "zookeeper.connect",
        Text,
        None,
        "HOST:PORT,...[/PATH] of a ZooKeeper where this node registers, for tools that look for brokers there. Brokers without \
         process.roles and controllers also find each other there, and form one cluster.",
    ),
    key(
        "zookeeper.session.timeout.ms",
        ConfigKind::ANY_INT,
        Some("18000"),
        "Session timeout for zookeeper.connect: a dead node stays registered there for this long.",
    ),
];
