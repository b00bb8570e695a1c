//! The topics that have Iceberg tables enabled, and their settings. Performs no I/O.

use std::time::Duration;

use ottla_client::Uuid;
use ottla_iceberg::{Mode, PartitionBy, Source, WriteMode};

/// How often topic settings are polled.
pub const LOOKUP_INTERVAL: Duration = Duration::from_secs(1);

/// Maximum commit interval. Files that stayed uncommitted for days would be deleted as orphans.
const COMMIT_INTERVAL_MAX: Duration = Duration::from_hours(12);

/// The tables to write, according to the cluster metadata.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DesiredTables {
    pub topics: Vec<TableTopic>,
    /// False in a single-broker cluster, which needs no election.
    pub has_other_brokers: bool,
}

/// A topic whose `ottla.iceberg.mode` is not `off`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TableTopic {
    pub name: String,
    pub(crate) source: Source,
    pub(crate) partitions: i32,
    pub(crate) commit_interval: Duration,
    pub(crate) partition_by: Option<PartitionBy>,
    pub(crate) placeholder: Option<String>,
    pub(crate) legacy_avro_bytes: Option<bool>,
    pub(crate) snapshot_retention_ms: Option<i64>,
}

impl TableTopic {
    /// Reads a topic's settings, which have already been validated. Returns `None` if the topic has
    /// no table enabled.
    pub fn read<'a>(
        name: &str,
        id: Uuid,
        partitions: i32,
        setting: impl Fn(&str) -> Option<&'a str>,
    ) -> Option<Self> {
        let setting = |key| setting(key).map(str::trim);
        let mode = match setting("ottla.iceberg.mode")? {
            "raw" => Mode::Raw,
            "schema" => Mode::Schema,
            _ => return None,
        };
        let write_mode = match setting("ottla.iceberg.write.mode") {
            Some("upsert") => WriteMode::Upsert,
            Some("debezium") => WriteMode::Debezium,
            _ => WriteMode::Append,
        };
        let interval = setting("ottla.iceberg.commit.interval.ms")
            .and_then(|ms| ms.parse().ok())
            .map_or(Duration::from_mins(1), Duration::from_millis);
        Some(Self {
            name: name.to_owned(),
            source: Source { topic_id: id.to_string(), mode, write_mode },
            partitions,
            commit_interval: interval.min(COMMIT_INTERVAL_MAX),
            partition_by: setting("ottla.iceberg.partition.by").and_then(PartitionBy::parse),
            placeholder: setting("ottla.iceberg.unavailable.value.placeholder").map(str::to_owned),
            legacy_avro_bytes: setting("ottla.iceberg.avro.legacy.bytes")
                .map(|flag| flag.eq_ignore_ascii_case("true")),
            snapshot_retention_ms: setting("ottla.iceberg.snapshot.retention.ms")
                .and_then(|ms| ms.parse().ok()),
        })
    }

    /// Returns true if a writer opened for this topic can continue with the settings in `other`.
    pub(crate) fn has_same_writer(&self, other: &Self) -> bool {
        self.source == other.source
            && self.partition_by == other.partition_by
            && self.placeholder == other.placeholder
            && self.legacy_avro_bytes == other.legacy_avro_bytes
    }
}
