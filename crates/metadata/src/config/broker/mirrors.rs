//! Settings for cluster mirrors (KIP-1279).

use ottla_settings::{Effect, Kind, Rule};

use super::{BrokerKey, UpdateMode, key};
use crate::config::BrokerSetting;

/// The settings in this category.
pub(super) static KEYS: &[BrokerKey] = &[
    *MIRROR_FAILED_RETRY_MAX_ATTEMPTS.entry(),
    *MIRROR_METADATA_REFRESH_INTERVAL_MS.entry(),
    *MIRROR_NUM_REPLICA_FETCHERS.entry(),
    *MIRROR_REPLICATION_THROTTLED_RATE.entry(),
];

pub const MIRROR_FAILED_RETRY_MAX_ATTEMPTS: BrokerSetting<i64> = key(
    "mirror.failed.retry.max.attempts",
    Kind::Int,
    Some("20"),
    Rule::AtLeast(0),
    UpdateMode::ClusterWide,
    Effect::Full,
    "How often a failed mirror partition is retried before it needs `--recover`. An unreachable \
     source uses no attempts.",
)
.typed();

pub const MIRROR_METADATA_REFRESH_INTERVAL_MS: BrokerSetting<i64> = key(
    "mirror.metadata.refresh.interval.ms",
    Kind::Long,
    Some("60000"),
    Rule::AtLeast(1),
    UpdateMode::ClusterWide,
    Effect::Full,
    "How often a mirror copies new topics, partitions, topic settings, ACLs, group offsets and \
     schemas.",
)
.typed();

pub const MIRROR_NUM_REPLICA_FETCHERS: BrokerSetting<i64> = key(
    "mirror.num.replica.fetchers",
    Kind::Int,
    Some("1"),
    Rule::AtLeast(1),
    UpdateMode::ClusterWide,
    Effect::Full,
    "The number of connections on which each mirror fetches from each source broker.",
)
.typed();

pub const MIRROR_REPLICATION_THROTTLED_RATE: BrokerSetting<i64> = key(
    "mirror.replication.throttled.rate",
    Kind::Long,
    Some("9223372036854775807"),
    Rule::AtLeast(1),
    UpdateMode::ClusterWide,
    Effect::Full,
    "The maximum rate, in bytes per second, at which this broker fetches for all mirrors together.",
)
.typed();
