//! Object storage settings for tiered topics, diskless topics, snapshots and tables.

use ottla_settings::{Effect, Kind, Rule};

use super::{BrokerKey, UpdateMode, key};
use crate::config::{BrokerSetting, Values};

const MAX: &str = "9223372036854775807";
const IN_MEMORY: &str = "followers look up that offset in memory";
const NO_PLUGIN: &str = "the node accesses the object storage at ottla.remote.storage.url directly";
const ONE_TOPIC: &str = "remote segment metadata is always stored in __remote_log_metadata";

pub(super) static KEYS: &[BrokerKey] = &[
    *FOLLOWER_FETCH_LAST_TIERED_OFFSET_ENABLE.entry(),
    *OTTLA_DISKLESS_UPLOAD_INTERVAL_MS.entry(),
    *OTTLA_ICEBERG_CONFIG.entry(),
    *OTTLA_ICEBERG_LISTENER.entry(),
    *OTTLA_REMOTE_SNAPSHOT_INTERVAL_MS.entry(),
    *OTTLA_REMOTE_STORAGE_ENDPOINT.entry(),
    *OTTLA_REMOTE_STORAGE_ID.entry(),
    *OTTLA_REMOTE_STORAGE_REGION.entry(),
    *OTTLA_REMOTE_STORAGE_REPLACE_ID.entry(),
    *OTTLA_REMOTE_STORAGE_SSE.entry(),
    *OTTLA_REMOTE_STORAGE_SSE_KMS_KEY_ID.entry(),
    *OTTLA_REMOTE_STORAGE_URL.entry(),
    *REMOTE_FETCH_MAX_WAIT_MS.entry(),
    *REMOTE_LIST_OFFSETS_REQUEST_TIMEOUT_MS.entry(),
    *REMOTE_LOG_INDEX_FILE_CACHE_TOTAL_SIZE_BYTES.entry(),
    *REMOTE_LOG_MANAGER_COPIER_THREAD_POOL_SIZE.entry(),
    *REMOTE_LOG_MANAGER_COPY_MAX_BYTES_PER_SECOND.entry(),
    *REMOTE_LOG_MANAGER_COPY_QUOTA_WINDOW_NUM.entry(),
    *REMOTE_LOG_MANAGER_COPY_QUOTA_WINDOW_SIZE_SECONDS.entry(),
    *REMOTE_LOG_MANAGER_EXPIRATION_THREAD_POOL_SIZE.entry(),
    *REMOTE_LOG_MANAGER_FETCH_MAX_BYTES_PER_SECOND.entry(),
    *REMOTE_LOG_MANAGER_FETCH_QUOTA_WINDOW_NUM.entry(),
    *REMOTE_LOG_MANAGER_FETCH_QUOTA_WINDOW_SIZE_SECONDS.entry(),
    key(
        "remote.log.manager.follower.thread.pool.size",
        Kind::Int,
        Some("2"),
        Rule::AtLeast(1),
        UpdateMode::ClusterWide,
        Effect::None(IN_MEMORY),
        "How many threads look up the highest remote offset for followers.",
    ),
    *REMOTE_LOG_MANAGER_TASK_INTERVAL_MS.entry(),
    key(
        "remote.log.manager.thread.pool.size",
        Kind::Int,
        Some("2"),
        Rule::AtLeast(1),
        UpdateMode::ReadOnly,
        Effect::None(IN_MEMORY),
        "The old name of remote.log.manager.follower.thread.pool.size.",
    ),
    key(
        "remote.log.metadata.custom.metadata.max.bytes",
        Kind::Int,
        Some("128"),
        Rule::AtLeast(0),
        UpdateMode::ReadOnly,
        Effect::None(NO_PLUGIN),
        "The maximum size of the custom metadata that a plugin can store with each remote \
         segment.",
    ),
    *REMOTE_LOG_METADATA_MANAGER_CLASS_NAME.entry(),
    key(
        "remote.log.metadata.manager.class.path",
        Kind::String,
        None,
        Rule::Any,
        UpdateMode::ReadOnly,
        Effect::None(ONE_TOPIC),
        "The class path of the Java class that manages remote segment metadata.",
    ),
    *REMOTE_LOG_METADATA_MANAGER_IMPL_PREFIX.entry(),
    key(
        "remote.log.metadata.manager.listener.name",
        Kind::String,
        None,
        Rule::NonEmpty,
        UpdateMode::ReadOnly,
        Effect::None("brokers access __remote_log_metadata through the inter-broker listener"),
        "The listener on which a broker reads and writes __remote_log_metadata.",
    ),
    *REMOTE_LOG_READER_MAX_PENDING_TASKS.entry(),
    *REMOTE_LOG_READER_THREADS.entry(),
    key(
        "remote.log.storage.manager.class.name",
        Kind::String,
        None,
        Rule::NonEmpty,
        UpdateMode::ReadOnly,
        Effect::None(NO_PLUGIN),
        "The Java class that accesses remote storage.",
    ),
    key(
        "remote.log.storage.manager.class.path",
        Kind::String,
        None,
        Rule::Any,
        UpdateMode::ReadOnly,
        Effect::None(NO_PLUGIN),
        "The class path of the Java class that accesses remote storage.",
    ),
    *REMOTE_LOG_STORAGE_MANAGER_IMPL_PREFIX.entry(),
    *REMOTE_LOG_STORAGE_SYSTEM_ENABLE.entry(),
];

pub const FOLLOWER_FETCH_LAST_TIERED_OFFSET_ENABLE: BrokerSetting<bool> = key(
    "follower.fetch.last.tiered.offset.enable",
    Kind::Boolean,
    Some("false"),
    Rule::Any,
    UpdateMode::ClusterWide,
    Effect::Full,
    "Whether an empty follower of a tiered partition replicates only the records that are \
     not yet in remote storage, instead of the leader's entire local log.",
)
.typed();

pub const OTTLA_DISKLESS_UPLOAD_INTERVAL_MS: BrokerSetting<i64> = key(
    "ottla.diskless.upload.interval.ms",
    Kind::Int,
    Some("10"),
    Rule::Between(0, 10_000),
    UpdateMode::ClusterWide,
    Effect::Full,
    "The minimum interval between a broker's diskless uploads, measured start to start. A \
     longer interval means fewer requests but higher produce latency. It does not apply while \
     8 MiB or more are waiting.",
)
.typed();

pub const OTTLA_ICEBERG_CONFIG: BrokerSetting<String> = key(
    "ottla.iceberg.config",
    Kind::String,
    None,
    Rule::Any,
    UpdateMode::ReadOnly,
    Effect::Full,
    "A file with additional settings for the Iceberg table service that runs alongside the \
     broker, such as its Kafka credentials, schema registry or an external catalog.",
)
.typed();

pub const OTTLA_ICEBERG_LISTENER: BrokerSetting<String> = key(
    "ottla.iceberg.listener",
    Kind::String,
    None,
    Rule::Any,
    UpdateMode::ReadOnly,
    Effect::Full,
    "The address of the Iceberg REST catalog for topic tables, as host:port or \
     https://host:port; the catalog is disabled if this is not set.",
)
.typed();

pub const OTTLA_REMOTE_SNAPSHOT_INTERVAL_MS: BrokerSetting<i64> = key(
    "ottla.remote.snapshot.interval.ms",
    Kind::Int,
    Some("60000"),
    Rule::BetweenOr(1, 2_147_483_647, -1),
    UpdateMode::ClusterWide,
    Effect::Full,
    "How far the snapshots of metadata and topics in object storage can lag behind the \
     cluster; -1 disables snapshots except for diskless topics.",
)
.typed();

pub const OTTLA_REMOTE_STORAGE_ENDPOINT: BrokerSetting<String> = key(
    "ottla.remote.storage.endpoint",
    Kind::String,
    None,
    Rule::Any,
    UpdateMode::ReadOnly,
    Effect::Full,
    "The URL of a compatible server, emulator or private endpoint, such as \
     http://127.0.0.1:9000; for S3, defaults to AWS_ENDPOINT_URL_S3, AWS_ENDPOINT_URL or \
     Amazon's endpoint.",
)
.typed();

pub const OTTLA_REMOTE_STORAGE_ID: BrokerSetting<String> = key(
    "ottla.remote.storage.id",
    Kind::String,
    None,
    Rule::Any,
    UpdateMode::ClusterWide,
    Effect::Full,
    "The ID in the bucket's identity.json, which every node verifies; the active \
     controller sets it, and a value in a configuration file is ignored.",
)
.typed();

pub const OTTLA_REMOTE_STORAGE_REGION: BrokerSetting<String> = key(
    "ottla.remote.storage.region",
    Kind::String,
    None,
    Rule::Any,
    UpdateMode::ReadOnly,
    Effect::Full,
    "The bucket's region; defaults to AWS_REGION, AWS_DEFAULT_REGION or us-east-1.",
)
.typed();

pub const OTTLA_REMOTE_STORAGE_REPLACE_ID: BrokerSetting<String> = key(
    "ottla.remote.storage.replace.id",
    Kind::String,
    None,
    Rule::Any,
    UpdateMode::ReadOnly,
    Effect::Full,
    "Allows a one-time replacement of a permanently lost bucket with an empty one. Set it to \
     the lost bucket's ID, or to the literal value none if no ID was recorded.",
)
.typed();

pub const OTTLA_REMOTE_STORAGE_SSE: BrokerSetting<String> = key(
    "ottla.remote.storage.sse",
    Kind::String,
    None,
    Rule::Any,
    UpdateMode::ReadOnly,
    Effect::Full,
    "The server-side encryption for S3 writes: AES256 or aws:kms. If unset, the bucket's \
     default applies.",
)
.typed();

pub const OTTLA_REMOTE_STORAGE_SSE_KMS_KEY_ID: BrokerSetting<String> = key(
    "ottla.remote.storage.sse.kms.key.id",
    Kind::String,
    None,
    Rule::Any,
    UpdateMode::ReadOnly,
    Effect::Full,
    "The id or ARN of the KMS key for ottla.remote.storage.sse=aws:kms; the AWS managed key applies when not set.",
).typed();

pub const OTTLA_REMOTE_STORAGE_URL: BrokerSetting<String> = key(
    "ottla.remote.storage.url",
    Kind::String,
    None,
    Rule::Any,
    UpdateMode::ReadOnly,
    Effect::Full,
    "Where tiered segments, diskless records, snapshots and tables are stored, as \
     s3://bucket/prefix, gs://bucket/prefix, \
     abfss://container@account.dfs.core.windows.net/prefix or file:///directory; must be \
     the same on every node.",
)
.typed();

pub const REMOTE_FETCH_MAX_WAIT_MS: BrokerSetting<i64> = key(
    "remote.fetch.max.wait.ms",
    Kind::Int,
    Some("500"),
    Rule::AtLeast(1),
    UpdateMode::ClusterWide,
    Effect::Full,
    "How long a fetch waits for remote records; a slower read continues in the background \
     and serves the next fetch.",
)
.typed();

pub const REMOTE_LIST_OFFSETS_REQUEST_TIMEOUT_MS: BrokerSetting<i64> = key(
    "remote.list.offsets.request.timeout.ms",
    Kind::Long,
    Some("30000"),
    Rule::AtLeast(1),
    UpdateMode::ClusterWide,
    Effect::Full,
    "The timeout for a timestamp lookup in remote segments, if the request does not \
     specify one.",
)
.typed();

pub const REMOTE_LOG_INDEX_FILE_CACHE_TOTAL_SIZE_BYTES: BrokerSetting<i64> = key(
    "remote.log.index.file.cache.total.size.bytes",
    Kind::Long,
    Some("1073741824"),
    Rule::AtLeast(1),
    UpdateMode::ClusterWide,
    Effect::Full,
    "The maximum size of the cache for remote segment indexes.",
)
.typed();

pub const REMOTE_LOG_MANAGER_COPIER_THREAD_POOL_SIZE: BrokerSetting<i64> = key(
    "remote.log.manager.copier.thread.pool.size",
    Kind::Int,
    Some("10"),
    Rule::AtLeast(1),
    UpdateMode::ClusterWide,
    Effect::Full,
    "How many partitions copy segments to remote storage at once.",
)
.typed();

pub const REMOTE_LOG_MANAGER_COPY_MAX_BYTES_PER_SECOND: BrokerSetting<i64> = key(
    "remote.log.manager.copy.max.bytes.per.second",
    Kind::Long,
    Some(MAX),
    Rule::AtLeast(1),
    UpdateMode::ClusterWide,
    Effect::Full,
    "The maximum rate at which a broker copies segments to remote storage.",
)
.typed();

pub const REMOTE_LOG_MANAGER_COPY_QUOTA_WINDOW_NUM: BrokerSetting<i64> = key(
    "remote.log.manager.copy.quota.window.num",
    Kind::Int,
    Some("11"),
    Rule::AtLeast(1),
    UpdateMode::ReadOnly,
    Effect::Full,
    "The number of windows over which the remote copy rate is measured.",
)
.typed();

pub const REMOTE_LOG_MANAGER_COPY_QUOTA_WINDOW_SIZE_SECONDS: BrokerSetting<i64> = key(
    "remote.log.manager.copy.quota.window.size.seconds",
    Kind::Int,
    Some("1"),
    Rule::AtLeast(1),
    UpdateMode::ReadOnly,
    Effect::Full,
    "The length of each window for the remote copy quota.",
)
.typed();

pub const REMOTE_LOG_MANAGER_EXPIRATION_THREAD_POOL_SIZE: BrokerSetting<i64> = key(
    "remote.log.manager.expiration.thread.pool.size",
    Kind::Int,
    Some("10"),
    Rule::AtLeast(1),
    UpdateMode::ClusterWide,
    Effect::Full,
    "How many partitions delete remote segments at once.",
)
.typed();

pub const REMOTE_LOG_MANAGER_FETCH_MAX_BYTES_PER_SECOND: BrokerSetting<i64> = key(
    "remote.log.manager.fetch.max.bytes.per.second",
    Kind::Long,
    Some(MAX),
    Rule::AtLeast(1),
    UpdateMode::ClusterWide,
    Effect::Full,
    "The maximum rate at which a broker reads from remote storage.",
)
.typed();

pub const REMOTE_LOG_MANAGER_FETCH_QUOTA_WINDOW_NUM: BrokerSetting<i64> = key(
    "remote.log.manager.fetch.quota.window.num",
    Kind::Int,
    Some("11"),
    Rule::AtLeast(1),
    UpdateMode::ReadOnly,
    Effect::Full,
    "The number of windows over which the remote fetch rate is measured.",
)
.typed();

pub const REMOTE_LOG_MANAGER_FETCH_QUOTA_WINDOW_SIZE_SECONDS: BrokerSetting<i64> = key(
    "remote.log.manager.fetch.quota.window.size.seconds",
    Kind::Int,
    Some("1"),
    Rule::AtLeast(1),
    UpdateMode::ReadOnly,
    Effect::Full,
    "The length of each window for the remote fetch quota.",
)
.typed();

pub const REMOTE_LOG_MANAGER_TASK_INTERVAL_MS: BrokerSetting<i64> = key(
    "remote.log.manager.task.interval.ms",
    Kind::Long,
    Some("30000"),
    Rule::AtLeast(1),
    UpdateMode::ReadOnly,
    Effect::Full,
    "How often each tiered partition copies its closed segments and deletes expired remote ones.",
)
.typed();

pub const REMOTE_LOG_METADATA_MANAGER_CLASS_NAME: BrokerSetting<String> = key(
    "remote.log.metadata.manager.class.name",
    Kind::String,
    Some("org.apache.kafka.server.log.remote.metadata.storage.TopicBasedRemoteLogMetadataManager"),
    Rule::NonEmpty,
    UpdateMode::ReadOnly,
    Effect::None(ONE_TOPIC),
    "The Java class that manages remote segment metadata; with tiered storage enabled, the \
     broker does not start if this is changed from the default.",
)
.typed();

pub const REMOTE_LOG_METADATA_MANAGER_IMPL_PREFIX: BrokerSetting<String> = key(
    "remote.log.metadata.manager.impl.prefix",
    Kind::String,
    Some("rlmm.config."),
    Rule::NonEmpty,
    UpdateMode::ReadOnly,
    Effect::Full,
    "The prefix of the settings that configure the __remote_log_metadata topic.",
)
.typed();

pub const REMOTE_LOG_READER_MAX_PENDING_TASKS: BrokerSetting<i64> = key(
    "remote.log.reader.max.pending.tasks",
    Kind::Int,
    Some("100"),
    Rule::AtLeast(1),
    UpdateMode::ReadOnly,
    Effect::Full,
    "The maximum number of queued remote reads.",
)
.typed();

pub const REMOTE_LOG_READER_THREADS: BrokerSetting<i64> = key(
    "remote.log.reader.threads",
    Kind::Int,
    Some("10"),
    Rule::AtLeast(1),
    UpdateMode::ClusterWide,
    Effect::Full,
    "How many remote reads run at once.",
)
.typed();

pub const REMOTE_LOG_STORAGE_MANAGER_IMPL_PREFIX: BrokerSetting<String> = key(
    "remote.log.storage.manager.impl.prefix",
    Kind::String,
    Some("rsm.config."),
    Rule::NonEmpty,
    UpdateMode::ReadOnly,
    Effect::Full,
    "The prefix for Aiven plugin settings. You can use those settings \
     instead of ottla.remote.storage.url.",
)
.typed();

pub const REMOTE_LOG_STORAGE_SYSTEM_ENABLE: BrokerSetting<bool> = key(
    "remote.log.storage.system.enable",
    Kind::Boolean,
    Some("false"),
    Rule::Any,
    UpdateMode::ReadOnly,
    Effect::Full,
    "Whether topics can keep old segments in remote storage; set it on both brokers and \
     controllers.",
)
.typed();

/// Returns true if a node with this static configuration writes Iceberg tables.
#[must_use]
pub fn writes_tables(file: &Values) -> bool {
    [OTTLA_ICEBERG_LISTENER, OTTLA_ICEBERG_CONFIG]
        .iter()
        .any(|setting| file.get(setting.name()).is_some_and(|value| !value.trim().is_empty()))
}
