//! Settings for the node, its role in the cluster and request limits.

use ottla_settings::{Effect, Kind, Rule};

use super::{BrokerKey, THREAD_SETTINGS_REASON, UpdateMode, key};
use crate::config::{BrokerSetting, List};

/// The settings in this category.
pub(super) static KEYS: &[BrokerKey] = &[
    *AUTO_LEADER_REBALANCE_ENABLE.entry(),
    key(
        "background.threads",
        Kind::Int,
        Some("10"),
        Rule::AtLeast(1),
        UpdateMode::ClusterWide,
        Effect::None(THREAD_SETTINGS_REASON),
        "Kafka's number of threads for background tasks.",
    ),
    *BROKER_HEARTBEAT_INTERVAL_MS.entry(),
    *BROKER_ID.entry(),
    *BROKER_RACK.entry(),
    *BROKER_SESSION_TIMEOUT_MS.entry(),
    *CONTROLLED_SHUTDOWN_ENABLE.entry(),
    *CONTROLLER_QUORUM_BOOTSTRAP_SERVERS.entry(),
    *CONTROLLER_QUORUM_VOTERS.entry(),
    *DEFAULT_REPLICATION_FACTOR.entry(),
    *DELETE_TOPIC_ENABLE.entry(),
    *FETCH_MAX_BYTES.entry(),
    *INITIAL_BROKER_REGISTRATION_TIMEOUT_MS.entry(),
    *LEADER_IMBALANCE_CHECK_INTERVAL_SECONDS.entry(),
    *MAX_INCREMENTAL_FETCH_SESSION_CACHE_SLOTS.entry(),
    *MAX_REQUEST_PARTITION_SIZE_LIMIT.entry(),
    *METADATA_LOG_DIR.entry(),
    *METADATA_LOG_MAX_RECORD_BYTES_BETWEEN_SNAPSHOTS.entry(),
    *METADATA_LOG_MAX_SNAPSHOT_INTERVAL_MS.entry(),
    *METADATA_LOG_SEGMENT_BYTES.entry(),
    *METADATA_LOG_SEGMENT_MS.entry(),
    *METADATA_MAX_IDLE_INTERVAL_MS.entry(),
    *METADATA_MAX_RETENTION_BYTES.entry(),
    *METADATA_MAX_RETENTION_MS.entry(),
    *NODE_ID.entry(),
    key(
        "ottla.console.avro.legacy.bytes.topics",
        Kind::String,
        None,
        Rule::Any,
        UpdateMode::ReadOnly,
        Effect::Full,
        "A comma-separated list of topics in which a key or value whose whole Avro schema is bytes \
         begins with a length, as Ottla wrote it before version 0.3.0.",
    ),
    key(
        "ottla.console.cluster.name",
        Kind::String,
        None,
        Rule::Any,
        UpdateMode::ReadOnly,
        Effect::Full,
        "The cluster name that the console shows in its header and page titles; defaults to the \
         cluster ID.",
    ),
    key(
        "ottla.console.connect.url",
        Kind::String,
        Some("http://localhost:8083"),
        Rule::Any,
        UpdateMode::ReadOnly,
        Effect::Full,
        "A comma-separated list of URLs of the Kafka Connect workers that the console shows; \
         empty for none.",
    ),
    key(
        "ottla.console.export.enable",
        Kind::Boolean,
        Some("true"),
        Rule::Any,
        UpdateMode::ReadOnly,
        Effect::Full,
        "Whether console users can export records to files.",
    ),
    *OTTLA_CONSOLE_LISTENER.entry(),
    key(
        "ottla.console.masks",
        Kind::String,
        None,
        Rule::Any,
        UpdateMode::ReadOnly,
        Effect::Full,
        "The fields that the console masks in values, keys and headers, as a comma-separated \
         list of TOPIC:FIELD; a topic can end in *.",
    ),
    key(
        "ottla.console.openid.client.id",
        Kind::String,
        None,
        Rule::Any,
        UpdateMode::ReadOnly,
        Effect::Full,
        "The console's OpenID Connect client ID.",
    ),
    key(
        "ottla.console.openid.client.secret",
        Kind::Password,
        None,
        Rule::Any,
        UpdateMode::ReadOnly,
        Effect::Full,
        "The console's OpenID Connect client secret; leave it unset for a public client.",
    ),
    key(
        "ottla.console.openid.scope",
        Kind::String,
        None,
        Rule::Any,
        UpdateMode::ReadOnly,
        Effect::Full,
        "A space-separated list of the OpenID Connect scopes that the console requests; \
         defaults to openid.",
    ),
    *OTTLA_CONSOLE_OPENID_URL.entry(),
    key(
        "ottla.console.read.only",
        Kind::Boolean,
        Some("false"),
        Rule::Any,
        UpdateMode::ReadOnly,
        Effect::Full,
        "Whether the console rejects all changes, regardless of the user's permissions.",
    ),
    key(
        "ottla.console.registry.url",
        Kind::String,
        None,
        Rule::Any,
        UpdateMode::ReadOnly,
        Effect::Full,
        "The URL of the schema registry that the console uses; defaults to this node's registry.",
    ),
    key(
        "ottla.console.sql.url",
        Kind::String,
        None,
        Rule::Any,
        UpdateMode::ReadOnly,
        Effect::Full,
        "The URL of the SQL server that the console uses; defaults to this node's SQL server.",
    ),
    key(
        "ottla.console.trusted.proxies",
        Kind::String,
        None,
        Rule::Any,
        UpdateMode::ReadOnly,
        Effect::Full,
        "IP addresses and CIDR ranges of proxies whose X-Forwarded-For header the console trusts, separated by commas.",
    ),
    key(
        "ottla.console.url",
        Kind::String,
        None,
        Rule::Any,
        UpdateMode::ReadOnly,
        Effect::Full,
        "The console's public URL behind a proxy, such as https://tools.example.org/kafka; \
         links are prefixed with its path, and changes are accepted from its origin.",
    ),
    key(
        "ottla.durability",
        Kind::String,
        Some("auto"),
        Rule::OneOf(&["auto", "os", "fsync"]),
        UpdateMode::ClusterWide,
        Effect::Full,
        "When records are acknowledged: with os, once they are in the page cache, as in Kafka; \
         with fsync, once they are on disk. With auto, acks=all waits for the disk unless the \
         in-sync replicas are on at least two machines.",
    ),
    *OTTLA_HTTP_LISTENER.entry(),
    *OTTLA_LOG_DIR_PLACEMENT.entry(),
    *OTTLA_LOG_DIR_RESERVE_BYTES.entry(),
    *OTTLA_JOURNAL_FILE_BYTES.entry(),
    *OTTLA_JOURNAL_FILES.entry(),
    *OTTLA_LOG_OPEN_FILES_MAX.entry(),
    key(
        "ottla.registry.config",
        Kind::String,
        None,
        Rule::Any,
        UpdateMode::ReadOnly,
        Effect::Full,
        "A file with additional settings for the schema registry that runs alongside the \
         broker, in the format used by ottla registry, including its Kafka credentials and \
         client authentication.",
    ),
    *OTTLA_REGISTRY_LISTENER.entry(),
    key(
        "ottla.sql.config",
        Kind::String,
        None,
        Rule::Any,
        UpdateMode::ReadOnly,
        Effect::Full,
        "A file with additional settings for the SQL server that runs alongside the broker, in \
         the format used by ottla sql-server, including its Kafka credentials and client \
         authentication.",
    ),
    *OTTLA_SQL_LISTENER.entry(),
    *OTTLA_SQL_POSTGRES_LISTENER.entry(),
    *PROCESS_ROLES.entry(),
    *REPLICA_ALTER_LOG_DIRS_IO_MAX_BYTES_PER_SECOND.entry(),
    *REPLICA_HIGH_WATERMARK_CHECKPOINT_INTERVAL_MS.entry(),
    *REPLICA_LAG_TIME_MAX_MS.entry(),
    *REQUEST_TIMEOUT_MS.entry(),
    key(
        "unclean.leader.election.enable",
        Kind::Boolean,
        Some("false"),
        Rule::Any,
        UpdateMode::ClusterWide,
        Effect::Full,
        "Whether an out-of-sync replica can be elected leader as a last resort, which may lose \
         records.",
    ),
    *UNCLEAN_LEADER_ELECTION_INTERVAL_MS.entry(),
];

pub const AUTO_LEADER_REBALANCE_ENABLE: BrokerSetting<bool> = key(
    "auto.leader.rebalance.enable",
    Kind::Boolean,
    Some("true"),
    Rule::Any,
    UpdateMode::ReadOnly,
    Effect::Full,
    "Whether leadership automatically moves back to preferred replicas.",
)
.typed();

pub const BROKER_HEARTBEAT_INTERVAL_MS: BrokerSetting<i64> = key(
    "broker.heartbeat.interval.ms",
    Kind::Int,
    Some("2000"),
    Rule::Any,
    UpdateMode::ReadOnly,
    Effect::Full,
    "The interval between a broker's heartbeats to the controller. If not set, brokers in \
     a cluster send a heartbeat every 500 ms.",
)
.typed();

pub const BROKER_ID: BrokerSetting<i64> = key(
    "broker.id",
    Kind::Int,
    Some("-1"),
    Rule::Any,
    UpdateMode::ReadOnly,
    Effect::Full,
    "The old name of node.id, which takes precedence.",
)
.typed();

pub const BROKER_RACK: BrokerSetting<String> = key(
    "broker.rack",
    Kind::String,
    None,
    Rule::Any,
    UpdateMode::ReadOnly,
    Effect::Full,
    "The rack of the broker, used to spread replicas.",
)
.typed();

pub const BROKER_SESSION_TIMEOUT_MS: BrokerSetting<i64> = key(
    "broker.session.timeout.ms",
    Kind::Int,
    Some("9000"),
    Rule::Any,
    UpdateMode::ReadOnly,
    Effect::Full,
    "How long a broker can go without sending a heartbeat before the controller fences it. \
     If not set, brokers that send a heartbeat every 500 ms are fenced after 2 s.",
)
.typed();

pub const CONTROLLED_SHUTDOWN_ENABLE: BrokerSetting<bool> = key(
    "controlled.shutdown.enable",
    Kind::Boolean,
    Some("true"),
    Rule::Any,
    UpdateMode::ReadOnly,
    Effect::Full,
    "Whether a broker transfers partition leadership before it shuts down.",
)
.typed();

pub const CONTROLLER_QUORUM_BOOTSTRAP_SERVERS: BrokerSetting<List> = key(
    "controller.quorum.bootstrap.servers",
    Kind::List,
    Some(""),
    Rule::Any,
    UpdateMode::ReadOnly,
    Effect::Full,
    "The endpoints used to discover the metadata quorum.",
)
.typed();

pub const CONTROLLER_QUORUM_VOTERS: BrokerSetting<List> = key(
    "controller.quorum.voters",
    Kind::List,
    Some(""),
    Rule::Any,
    UpdateMode::ReadOnly,
    Effect::Full,
    "The voters of the metadata quorum, as id@host:port.",
)
.typed();

pub const DEFAULT_REPLICATION_FACTOR: BrokerSetting<i64> = key(
    "default.replication.factor",
    Kind::Int,
    Some("1"),
    Rule::Any,
    UpdateMode::ReadOnly,
    Effect::Full,
    "The default replication factor for new topics. If it is not set and \
     ottla.replication.automatic is on, topics have one replica per broker, up to three.",
)
.typed();

pub const DELETE_TOPIC_ENABLE: BrokerSetting<bool> = key(
    "delete.topic.enable",
    Kind::Boolean,
    Some("true"),
    Rule::Any,
    UpdateMode::ReadOnly,
    Effect::Full,
    "Whether topics may be deleted.",
)
.typed();

pub const FETCH_MAX_BYTES: BrokerSetting<i64> = key(
    "fetch.max.bytes",
    Kind::Int,
    Some("57671680"),
    Rule::AtLeast(1024),
    UpdateMode::ReadOnly,
    Effect::Full,
    "The maximum number of bytes in a fetch response.",
)
.typed();

pub const INITIAL_BROKER_REGISTRATION_TIMEOUT_MS: BrokerSetting<i64> = key(
    "initial.broker.registration.timeout.ms",
    Kind::Int,
    Some("60000"),
    Rule::Any,
    UpdateMode::ReadOnly,
    Effect::Full,
    "How long a starting broker tries to register with the controller.",
)
.typed();

pub const LEADER_IMBALANCE_CHECK_INTERVAL_SECONDS: BrokerSetting<i64> = key(
    "leader.imbalance.check.interval.seconds",
    Kind::Long,
    Some("300"),
    Rule::AtLeast(1),
    UpdateMode::ReadOnly,
    Effect::Full,
    "How often the controller checks for partitions to move back to their preferred leader.",
)
.typed();

pub const MAX_INCREMENTAL_FETCH_SESSION_CACHE_SLOTS: BrokerSetting<i64> = key(
    "max.incremental.fetch.session.cache.slots",
    Kind::Int,
    Some("1000"),
    Rule::AtLeast(0),
    UpdateMode::ReadOnly,
    Effect::Full,
    "How many incremental fetch sessions are kept.",
)
.typed();

pub const MAX_REQUEST_PARTITION_SIZE_LIMIT: BrokerSetting<i64> = key(
    "max.request.partition.size.limit",
    Kind::Int,
    Some("2000"),
    Rule::AtLeast(1),
    UpdateMode::ReadOnly,
    Effect::Full,
    "How many partitions one DescribeTopicPartitions response may hold.",
)
.typed();

pub const METADATA_LOG_DIR: BrokerSetting<String> = key(
    "metadata.log.dir",
    Kind::String,
    None,
    Rule::Any,
    UpdateMode::ReadOnly,
    Effect::Full,
    "The directory of the metadata log; the first of log.dirs when not set.",
)
.typed();

pub const METADATA_LOG_MAX_RECORD_BYTES_BETWEEN_SNAPSHOTS: BrokerSetting<i64> = key(
    "metadata.log.max.record.bytes.between.snapshots",
    Kind::Long,
    Some("20971520"),
    Rule::AtLeast(1),
    UpdateMode::ReadOnly,
    Effect::Full,
    "The number of bytes of new metadata records that triggers a snapshot.",
)
.typed();

pub const METADATA_LOG_MAX_SNAPSHOT_INTERVAL_MS: BrokerSetting<i64> = key(
    "metadata.log.max.snapshot.interval.ms",
    Kind::Long,
    Some("3600000"),
    Rule::AtLeast(0),
    UpdateMode::ReadOnly,
    Effect::Full,
    "The maximum time between metadata snapshots when little has changed; 0 disables \
     time-based snapshots.",
)
.typed();

pub const METADATA_LOG_SEGMENT_BYTES: BrokerSetting<i64> = key(
    "metadata.log.segment.bytes",
    Kind::Int,
    Some("1073741824"),
    Rule::AtLeast(8388608),
    UpdateMode::ReadOnly,
    Effect::Full,
    "The segment size of the metadata log.",
)
.typed();

pub const METADATA_LOG_SEGMENT_MS: BrokerSetting<i64> = key(
    "metadata.log.segment.ms",
    Kind::Long,
    Some("604800000"),
    Rule::Any,
    UpdateMode::ReadOnly,
    Effect::Full,
    "The maximum time before a new metadata log segment is rolled.",
)
.typed();

pub const METADATA_MAX_IDLE_INTERVAL_MS: BrokerSetting<i64> = key(
    "metadata.max.idle.interval.ms",
    Kind::Int,
    Some("500"),
    Rule::AtLeast(0),
    UpdateMode::ReadOnly,
    Effect::Full,
    "How often an idle controller writes a no-op record, which shows that it is alive.",
)
.typed();

pub const METADATA_MAX_RETENTION_BYTES: BrokerSetting<i64> = key(
    "metadata.max.retention.bytes",
    Kind::Long,
    Some("104857600"),
    Rule::Any,
    UpdateMode::ReadOnly,
    Effect::Full,
    "How many bytes of metadata log and snapshots are kept.",
)
.typed();

pub const METADATA_MAX_RETENTION_MS: BrokerSetting<i64> = key(
    "metadata.max.retention.ms",
    Kind::Long,
    Some("604800000"),
    Rule::Any,
    UpdateMode::ReadOnly,
    Effect::Full,
    "How long metadata log segments and snapshots are kept.",
)
.typed();

pub const NODE_ID: BrokerSetting<Option<i64>> = key(
    "node.id",
    Kind::Int,
    None,
    Rule::AtLeast(0),
    UpdateMode::ReadOnly,
    Effect::Full,
    "The node's id, unique in the cluster.",
)
.typed();

pub const OTTLA_CONSOLE_LISTENER: BrokerSetting<String> = key(
    "ottla.console.listener",
    Kind::String,
    None,
    Rule::Any,
    UpdateMode::ReadOnly,
    Effect::Full,
    "The address of the web console that runs alongside the broker, as host:port or \
     https://host:port; the console is disabled if this is not set.",
)
.typed();

pub const OTTLA_CONSOLE_OPENID_URL: BrokerSetting<String> = key(
    "ottla.console.openid.url",
    Kind::String,
    None,
    Rule::Any,
    UpdateMode::ReadOnly,
    Effect::Full,
    "The OpenID Connect issuer that console users log in with, such as \
     https://login.example.org/realms/shop; its tokens are passed to an OAUTHBEARER \
     listener.",
)
.typed();

pub const OTTLA_HTTP_LISTENER: BrokerSetting<String> = key(
    "ottla.http.listener",
    Kind::String,
    None,
    Rule::Any,
    UpdateMode::ReadOnly,
    Effect::Full,
    "The address of the HTTP metrics and health endpoints, as host:port or \
     https://host:port; they are disabled if this is not set.",
)
.typed();

pub const OTTLA_LOG_DIR_PLACEMENT: BrokerSetting<String> = key(
    "ottla.log.dir.placement",
    Kind::String,
    Some("partitions"),
    Rule::OneOf(&["partitions", "bytes"]),
    UpdateMode::ReadOnly,
    Effect::Full,
    "How the directory for a new log is chosen: partitions picks the directory with the \
     fewest partitions, and bytes picks the directory with the most free space.",
)
.typed();

pub const OTTLA_LOG_DIR_RESERVE_BYTES: BrokerSetting<i64> = key(
    "ottla.log.dir.reserve.bytes",
    Kind::Long,
    Some("8388608"),
    Rule::Between(0, 1 << 31),
    UpdateMode::ReadOnly,
    Effect::Full,
    "The space that each log directory and metadata.log.dir set aside for metadata changes \
     and restarts on a full volume. At most 1/64 of the volume is used; 0 disables the reserve.",
)
.typed();

pub const OTTLA_JOURNAL_FILE_BYTES: BrokerSetting<i64> = key(
    "ottla.journal.file.bytes",
    Kind::Long,
    Some("67108864"),
    Rule::Between(1 << 20, 1 << 31),
    UpdateMode::ReadOnly,
    Effect::Full,
    "The size of each file in a log directory's write-ahead log (WAL). If this is not set, the \
     files together take at most 1/32 of the volume.",
)
.typed();

pub const OTTLA_JOURNAL_FILES: BrokerSetting<i64> = key(
    "ottla.journal.files",
    Kind::Int,
    Some("4"),
    Rule::Between(2, 1024),
    UpdateMode::ReadOnly,
    Effect::Full,
    "The number of files in a log directory's write-ahead log (WAL); a file is reused once \
     its records have been flushed to segments.",
)
.typed();

pub const OTTLA_LOG_OPEN_FILES_MAX: BrokerSetting<i64> = key(
    "ottla.log.open.files.max",
    Kind::Long,
    Some("-1"),
    Rule::AtLeast(-1),
    UpdateMode::ReadOnly,
    Effect::Full,
    "The maximum number of open log files; -1 means half of the process's open file limit. \
     Other files are opened on demand.",
)
.typed();

pub const OTTLA_REGISTRY_LISTENER: BrokerSetting<String> = key(
    "ottla.registry.listener",
    Kind::String,
    None,
    Rule::Any,
    UpdateMode::ReadOnly,
    Effect::Full,
    "The address of the schema registry that runs alongside the broker, as host:port or \
     https://host:port; the registry is disabled if this is not set.",
)
.typed();

pub const OTTLA_SQL_LISTENER: BrokerSetting<String> = key(
    "ottla.sql.listener",
    Kind::String,
    None,
    Rule::Any,
    UpdateMode::ReadOnly,
    Effect::Full,
    "The address of the SQL server that runs alongside the broker, as host:port or \
     https://host:port; the server is disabled if this is not set.",
)
.typed();

pub const OTTLA_SQL_POSTGRES_LISTENER: BrokerSetting<String> = key(
    "ottla.sql.postgres.listener",
    Kind::String,
    None,
    Rule::Any,
    UpdateMode::ReadOnly,
    Effect::Full,
    "The address at which the SQL server that runs alongside the broker accepts PostgreSQL \
     clients, as host:port; the listener is disabled if this is not set.",
)
.typed();

pub const PROCESS_ROLES: BrokerSetting<List> = key(
    "process.roles",
    Kind::List,
    None,
    Rule::ListOf { items: &["broker", "controller"], empty: false },
    UpdateMode::ReadOnly,
    Effect::Full,
    "The roles of the node: broker, controller, or both.",
)
.typed();

pub const REPLICA_ALTER_LOG_DIRS_IO_MAX_BYTES_PER_SECOND: BrokerSetting<i64> = key(
    "replica.alter.log.dirs.io.max.bytes.per.second",
    Kind::Long,
    Some("9223372036854775807"),
    Rule::AtLeast(0),
    UpdateMode::ClusterWide,
    Effect::Full,
    "The maximum total rate at which replicas are moved between log directories, in bytes \
     per second.",
)
.typed();

pub const REPLICA_HIGH_WATERMARK_CHECKPOINT_INTERVAL_MS: BrokerSetting<i64> = key(
    "replica.high.watermark.checkpoint.interval.ms",
    Kind::Long,
    Some("5000"),
    Rule::Any,
    UpdateMode::ReadOnly,
    Effect::Full,
    "How often high watermarks are checkpointed.",
)
.typed();

pub const REPLICA_LAG_TIME_MAX_MS: BrokerSetting<i64> = key(
    "replica.lag.time.max.ms",
    Kind::Long,
    Some("30000"),
    Rule::Any,
    UpdateMode::ReadOnly,
    Effect::Full,
    "How long a follower can lag before it is removed from the ISR.",
)
.typed();

pub const REQUEST_TIMEOUT_MS: BrokerSetting<i64> = key(
    "request.timeout.ms",
    Kind::Int,
    Some("30000"),
    Rule::Any,
    UpdateMode::ReadOnly,
    Effect::Full,
    "How long the broker waits for a response from another node, or for a transaction \
     state change to be replicated.",
)
.typed();

pub const UNCLEAN_LEADER_ELECTION_INTERVAL_MS: BrokerSetting<i64> = key(
    "unclean.leader.election.interval.ms",
    Kind::Long,
    Some("300000"),
    Rule::AtLeast(1),
    UpdateMode::ReadOnly,
    Effect::Full,
    "How often the controller checks for partitions that need an unclean leader election.",
)
.typed();
