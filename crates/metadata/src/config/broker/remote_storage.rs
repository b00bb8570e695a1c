//! Object storage settings for tiered topics, diskless topics, snapshots and tables.

use ottla_settings::{Effect, Kind, Rule};

use super::{BrokerKey, Update, key};

const MAX: &str = "9223372036854775807";
const IN_MEMORY: &str = "followers look up that offset in memory";
const NO_PLUGIN: &str = "the node accesses the object storage at ottla.remote.storage.url directly";
const ONE_TOPIC: &str = "remote segment metadata is always stored in __remote_log_metadata";

pub(super) static KEYS: &[BrokerKey] = &[
    key(
        "follower.fetch.last.tiered.offset.enable",
        Kind::Boolean,
        Some("false"),
        (Rule::Any, Update::ClusterWide),
        Effect::Full,
        "Whether an empty follower of a tiered partition replicates only the records that are \
         not yet in remote storage, instead of the leader's entire local log.",
    ),
    key(
        "ottla.diskless.upload.interval.ms",
        Kind::Int,
        Some("10"),
        (Rule::Between(0, 10_000), Update::ClusterWide),
        Effect::Full,
        "The minimum interval between a broker's diskless uploads, measured start to start. A \
         longer interval means fewer requests but higher produce latency.",
    ),
    key(
        "ottla.iceberg.config",
        Kind::String,
        None,
        (Rule::Any, Update::ReadOnly),
        Effect::Full,
        "A file with additional settings for the Iceberg table service that runs alongside the \
         broker, such as its Kafka credentials, schema registry or an external catalog.",
    ),
    key(
        "ottla.iceberg.listener",
        Kind::String,
        None,
        (Rule::Any, Update::ReadOnly),
        Effect::Full,
        "The address of the Iceberg REST catalog for topic tables, as host:port or \
         https://host:port; the catalog is disabled if this is not set.",
    ),
    key(
        "ottla.remote.snapshot.interval.ms",
        Kind::Int,
        Some("60000"),
        (Rule::BetweenOr(1, 2_147_483_647, -1), Update::ClusterWide),
        Effect::Full,
        "How far the snapshots of metadata and topics in object storage can lag behind the \
         cluster; -1 disables snapshots except for diskless topics.",
    ),
    key(
        "ottla.remote.storage.endpoint",
        Kind::String,
        None,
        (Rule::Any, Update::ReadOnly),
        Effect::Full,
        "The URL of a compatible server, emulator or private endpoint, such as \
         http://127.0.0.1:9000; for S3, defaults to AWS_ENDPOINT_URL_S3, AWS_ENDPOINT_URL or \
         Amazon's endpoint.",
    ),
    key(
        "ottla.remote.storage.id",
        Kind::String,
        None,
        (Rule::Any, Update::ClusterWide),
        Effect::Full,
        "The ID in the bucket's identity.json, which every node verifies; the active \
         controller sets it, and a value in a configuration file is ignored.",
    ),
    key(
        "ottla.remote.storage.region",
        Kind::String,
        None,
        (Rule::Any, Update::ReadOnly),
        Effect::Full,
        "The bucket's region; defaults to AWS_REGION, AWS_DEFAULT_REGION or us-east-1.",
    ),
    key(
        "ottla.remote.storage.replace.id",
        Kind::String,
        None,
        (Rule::Any, Update::ReadOnly),
        Effect::Full,
        "Allows a one-time replacement of a permanently lost bucket with an empty one. Set it to \
         the lost bucket's ID, or to the literal value none if no ID was recorded.",
    ),
    key(
        "ottla.remote.storage.sse",
        Kind::String,
        None,
        (Rule::Any, Update::ReadOnly),
        Effect::Full,
        "The server-side encryption for S3 writes: AES256 or aws:kms. If unset, the bucket's \
         default applies.",
    ),
    key(
        "ottla.remote.storage.sse.kms.key.id",
        Kind::String,
        None,
        (Rule::Any, Update::ReadOnly),
        Effect::Full,
        "The id or ARN of the KMS key for ottla.remote.storage.sse=aws:kms; the AWS managed key applies when not set.",
    ),
    key(
        "ottla.remote.storage.url",
        Kind::String,
        None,
        (Rule::Any, Update::ReadOnly),
        Effect::Full,
        "Where tiered segments, diskless records, snapshots and tables are stored, as \
         s3://bucket/prefix, gs://bucket/prefix, \
         abfss://container@account.dfs.core.windows.net/prefix or file:///directory; must be \
         the same on every node.",
    ),
    key(
        "remote.fetch.max.wait.ms",
        Kind::Int,
        Some("500"),
        (Rule::AtLeast(1), Update::ClusterWide),
        Effect::Full,
        "How long a fetch waits for remote records; a slower read continues in the background \
         and serves the next fetch.",
    ),
    key(
        "remote.list.offsets.request.timeout.ms",
        Kind::Long,
        Some("30000"),
        (Rule::AtLeast(1), Update::ClusterWide),
        Effect::Full,
        "The timeout for a timestamp lookup in remote segments, if the request does not \
         specify one.",
    ),
    key(
        "remote.log.index.file.cache.total.size.bytes",
        Kind::Long,
        Some("1073741824"),
        (Rule::AtLeast(1), Update::ClusterWide),
        Effect::Full,
        "The maximum size of the cache for remote segment indexes.",
    ),
    key(
        "remote.log.manager.copier.thread.pool.size",
        Kind::Int,
        Some("10"),
        (Rule::AtLeast(1), Update::ClusterWide),
        Effect::Full,
        "How many partitions copy segments to remote storage at once.",
    ),
    key(
        "remote.log.manager.copy.max.bytes.per.second",
        Kind::Long,
        Some(MAX),
        (Rule::AtLeast(1), Update::ClusterWide),
        Effect::Full,
        "The maximum rate at which a broker copies segments to remote storage.",
    ),
    key(
        "remote.log.manager.copy.quota.window.num",
        Kind::Int,
        Some("11"),
        (Rule::AtLeast(1), Update::ReadOnly),
        Effect::Full,
        "The number of windows over which the remote copy rate is measured.",
    ),
    key(
        "remote.log.manager.copy.quota.window.size.seconds",
        Kind::Int,
        Some("1"),
        (Rule::AtLeast(1), Update::ReadOnly),
        Effect::Full,
        "The length of each window for the remote copy quota.",
    ),
    key(
        "remote.log.manager.expiration.thread.pool.size",
        Kind::Int,
        Some("10"),
        (Rule::AtLeast(1), Update::ClusterWide),
        Effect::Full,
        "How many partitions delete remote segments at once.",
    ),
    key(
        "remote.log.manager.fetch.max.bytes.per.second",
        Kind::Long,
        Some(MAX),
        (Rule::AtLeast(1), Update::ClusterWide),
        Effect::Full,
        "The maximum rate at which a broker reads from remote storage.",
    ),
    key(
        "remote.log.manager.fetch.quota.window.num",
        Kind::Int,
        Some("11"),
        (Rule::AtLeast(1), Update::ReadOnly),
        Effect::Full,
        "The number of windows over which the remote fetch rate is measured.",
    ),
    key(
        "remote.log.manager.fetch.quota.window.size.seconds",
        Kind::Int,
        Some("1"),
        (Rule::AtLeast(1), Update::ReadOnly),
        Effect::Full,
        "The length of each window for the remote fetch quota.",
    ),
    key(
        "remote.log.manager.follower.thread.pool.size",
        Kind::Int,
        Some("2"),
        (Rule::AtLeast(1), Update::ClusterWide),
        Effect::None(IN_MEMORY),
        "How many threads look up the highest remote offset for followers.",
    ),
    key(
        "remote.log.manager.task.interval.ms",
        Kind::Long,
        Some("30000"),
        (Rule::AtLeast(1), Update::ReadOnly),
        Effect::Full,
        "How often each tiered partition copies its closed segments and deletes expired remote ones.",
    ),
    key(
        "remote.log.manager.thread.pool.size",
        Kind::Int,
        Some("2"),
        (Rule::AtLeast(1), Update::ReadOnly),
        Effect::None(IN_MEMORY),
        "The old name of remote.log.manager.follower.thread.pool.size.",
    ),
    key(
        "remote.log.metadata.custom.metadata.max.bytes",
        Kind::Int,
        Some("128"),
        (Rule::AtLeast(0), Update::ReadOnly),
        Effect::None(NO_PLUGIN),
        "The maximum size of the custom metadata that a plugin can store with each remote \
         segment.",
    ),
    key(
        "remote.log.metadata.manager.class.name",
        Kind::String,
        Some(
            "org.apache.kafka.server.log.remote.metadata.storage.TopicBasedRemoteLogMetadataManager",
        ),
        (Rule::NonEmpty, Update::ReadOnly),
        Effect::None(ONE_TOPIC),
        "The Java class that manages remote segment metadata; with tiered storage enabled, the \
         broker does not start if this is changed from the default.",
    ),
    key(
        "remote.log.metadata.manager.class.path",
        Kind::String,
        None,
        (Rule::Any, Update::ReadOnly),
        Effect::None(ONE_TOPIC),
        "The class path of the Java class that manages remote segment metadata.",
    ),
    key(
        "remote.log.metadata.manager.impl.prefix",
        Kind::String,
        Some("rlmm.config."),
        (Rule::NonEmpty, Update::ReadOnly),
        Effect::Full,
        "The prefix of the settings that configure the __remote_log_metadata topic.",
    ),
    key(
        "remote.log.metadata.manager.listener.name",
        Kind::String,
        None,
        (Rule::NonEmpty, Update::ReadOnly),
        Effect::None("brokers access __remote_log_metadata through the inter-broker listener"),
        "The listener on which a broker reads and writes __remote_log_metadata.",
    ),
    key(
        "remote.log.reader.max.pending.tasks",
        Kind::Int,
        Some("100"),
        (Rule::AtLeast(1), Update::ReadOnly),
        Effect::Full,
        "The maximum number of queued remote reads.",
    ),
    key(
        "remote.log.reader.threads",
        Kind::Int,
        Some("10"),
        (Rule::AtLeast(1), Update::ClusterWide),
        Effect::Full,
        "How many remote reads run at once.",
    ),
    key(
        "remote.log.storage.manager.class.name",
        Kind::String,
        None,
        (Rule::NonEmpty, Update::ReadOnly),
        Effect::None(NO_PLUGIN),
        "The Java class that accesses remote storage.",
    ),
    key(
        "remote.log.storage.manager.class.path",
        Kind::String,
        None,
        (Rule::Any, Update::ReadOnly),
        Effect::None(NO_PLUGIN),
        "The class path of the Java class that accesses remote storage.",
    ),
    key(
        "remote.log.storage.manager.impl.prefix",
        Kind::String,
        Some("rsm.config."),
        (Rule::NonEmpty, Update::ReadOnly),
        Effect::Full,
        "The prefix for Aiven plugin settings. You can use those settings \
         instead of ottla.remote.storage.url.",
    ),
    key(
        "remote.log.storage.system.enable",
        Kind::Boolean,
        Some("false"),
        (Rule::Any, Update::ReadOnly),
        Effect::Full,
        "Whether topics can keep old segments in remote storage; set it on both brokers and \
         controllers.",
    ),
];
