//! Resolves the configuration of a topic's partitions.
//!
//! Topic settings override broker settings, as defined by the settings table in
//! `ottla_metadata::config`.

use std::sync::Arc;

use ottla_ids::NodeId;
use ottla_log::{
    BrokerCompression, CleanupPolicy, Durability, LogConfig, TieringConfig, TimestampType,
};
use ottla_metadata::config::tiering::{is_diskless, snapshots_enabled};
use ottla_metadata::config::{BrokerValues, Layers, TopicSetting, Values, broker, resolve, topic};
use ottla_metadata::{MetadataImage, directory};
use ottla_mirror::state::MirrorTopic;
use ottla_tiered::METADATA_TOPIC;
use ottla_wire::{TopicPartition, Uuid};

/// Kafka's internal topics, which are never tiered regardless of their settings.
const NEVER_TIERED: [&str; 4] =
    ["__consumer_offsets", "__transaction_state", "__share_group_state", METADATA_TOPIC];

/// How long a record with an old timestamp is kept: the default of `retention.ms`.
const APPEND_HOLD_MS: i64 = 7 * 24 * 60 * 60 * 1000;

/// The settings of a topic's partitions.
#[derive(Clone, Debug, PartialEq)]
pub struct TopicSettings {
    pub log: Arc<LogConfig>,
    /// `min.insync.replicas`.
    pub min_insync_replicas: i32,
}

impl Default for TopicSettings {
    fn default() -> Self {
        Self { log: Arc::default(), min_insync_replicas: 1 }
    }
}

/// A topic's tiered storage settings.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct TopicTiering {
    /// `None` unless the topic is tiered.
    pub tiering: Option<TieringConfig>,
    /// `remote.log.delete.on.disable`.
    pub deletes_on_disable: bool,
}

/// A topic's snapshot and diskless settings.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct SnapshotSettings {
    pub snapshots_enabled: bool,
    /// `ottla.diskless.enable`.
    pub is_diskless: bool,
}

/// Resolves settings from the broker's properties file and the cluster metadata.
#[derive(Clone, Debug)]
pub struct SettingsSource {
    pub broker_id: NodeId,
    /// The properties file and the command line.
    pub file: Arc<Values>,
}

/// This broker's replica of a partition, according to the metadata.
#[derive(Clone, Copy, Debug)]
pub(crate) struct KnownReplica {
    pub topic_id: Uuid,
    pub directory: Uuid,
    /// Whether the partition has other replicas.
    pub has_peers: bool,
}

impl KnownReplica {
    /// Returns true if the metadata names this directory, which may be full.
    pub fn is_in(self, id: Uuid) -> bool {
        [id, directory::full(id)].contains(&self.directory)
    }
}

impl SettingsSource {
    /// Looks up this broker's replica in the metadata.
    pub(crate) fn known_replica(
        &self,
        image: &MetadataImage,
        partition: &TopicPartition,
    ) -> Option<KnownReplica> {
        let topic = image.topics.by_name(&partition.topic)?;
        let known = topic.partition(partition.partition)?;
        let directory = known.directory_of(self.broker_id)?;
        Some(KnownReplica { topic_id: topic.id, directory, has_peers: known.replicas.len() > 1 })
    }

    /// Returns a topic's effective settings.
    #[must_use]
    pub fn topic(&self, image: &MetadataImage, topic: &str) -> TopicSettings {
        let overrides = image.configs.topic(topic).map(Arc::as_ref);
        let values = self.values(image);
        let mut settings = EffectiveConfig { overrides, layers: values.layers() }.settings();
        // A mirror deletes exactly what its source deletes.
        if MirrorTopic::writer(image, topic).is_some() {
            let log = Arc::make_mut(&mut settings.log);
            log.retention_ms = -1;
            log.retention_bytes = -1;
        }
        settings
    }

    /// Returns a topic's effective tiered storage settings.
    pub(crate) fn tiering(&self, image: &MetadataImage, topic: &str) -> TopicTiering {
        // Tiering can be enabled only by a topic setting, not by a broker default.
        let overrides = image.configs.topic(topic).filter(|_| !NEVER_TIERED.contains(&topic));
        let Some(overrides) = overrides else { return TopicTiering::default() };
        let values = self.values(image);
        EffectiveConfig { overrides: Some(overrides.as_ref()), layers: values.layers() }.tiering()
    }

    /// Returns a topic's effective snapshot and diskless settings. `has_store` is true if the
    /// broker uses object storage.
    pub(crate) fn snapshot_settings(
        &self,
        image: &MetadataImage,
        topic: &str,
        has_store: bool,
    ) -> SnapshotSettings {
        let overrides = image.configs.topic(topic).map(Arc::as_ref);
        SnapshotSettings {
            snapshots_enabled: has_store
                && MirrorTopic::writer(image, topic).is_none()
                && snapshots_enabled(topic, overrides, self.values(image).layers()),
            is_diskless: overrides.is_some_and(is_diskless),
        }
    }

    /// Returns the broker's effective settings.
    #[must_use]
    pub(crate) fn values(&self, image: &MetadataImage) -> BrokerValues {
        BrokerValues::new(Arc::clone(&self.file), self.broker_id, image)
    }
}

struct EffectiveConfig<'a> {
    overrides: Option<&'a Values>,
    layers: Layers<'a>,
}

impl EffectiveConfig<'_> {
    fn settings(&self) -> TopicSettings {
        let policy = self.string(topic::CLEANUP_POLICY);
        let has = |item| policy.split(',').any(|entry| entry.trim() == item);
        let log = LogConfig {
            segment_bytes: self.segment_bytes(),
            segment_ms: self.number(topic::SEGMENT_MS),
            segment_jitter_ms: self.number(topic::SEGMENT_JITTER_MS),
            segment_index_bytes: self.int(topic::SEGMENT_INDEX_BYTES),
            retention_ms: self.number(topic::RETENTION_MS),
            append_hold_ms: Some(self.append_hold_ms()),
            retention_bytes: self.number(topic::RETENTION_BYTES),
            flush_messages: self.number(topic::FLUSH_MESSAGES),
            flush_ms: self.number(topic::FLUSH_MS),
            index_interval_bytes: self.int(topic::INDEX_INTERVAL_BYTES),
            file_delete_delay_ms: self.number(topic::FILE_DELETE_DELAY_MS),
            delete_retention_ms: self.number(topic::DELETE_RETENTION_MS),
            min_compaction_lag_ms: self.number(topic::MIN_COMPACTION_LAG_MS),
            max_compaction_lag_ms: self.number(topic::MAX_COMPACTION_LAG_MS),
            min_cleanable_dirty_ratio: self.fraction(topic::MIN_CLEANABLE_DIRTY_RATIO),
            cleanup_policy: CleanupPolicy { delete: has("delete"), compact: has("compact") },
            max_message_bytes: self.int(topic::MAX_MESSAGE_BYTES),
            max_decompressed_message_bytes: self.int(topic::MAX_DECOMPRESSED_MESSAGE_BYTES),
            compression: self.compression(),
            preallocate: self.flag(topic::PREALLOCATE),
            timestamp_type: match self.string(topic::MESSAGE_TIMESTAMP_TYPE).as_str() {
                "LogAppendTime" => TimestampType::LogAppendTime,
                _ => TimestampType::CreateTime,
            },
            timestamp_before_max_ms: self.number(topic::MESSAGE_TIMESTAMP_BEFORE_MAX_MS),
            timestamp_after_max_ms: self.number(topic::MESSAGE_TIMESTAMP_AFTER_MAX_MS),
            durability: match self.string(topic::OTTLA_DURABILITY).as_str() {
                "fsync" => Durability::Fsync,
                "os" => Durability::Os,
                _ => Durability::Auto,
            },
            producer_id_expiration_ms: self.producer_id_expiration_ms(),
            table_hold_ms: self.table_hold_ms(),
        };
        TopicSettings {
            log: Arc::new(log),
            min_insync_replicas: self.int(topic::MIN_INSYNC_REPLICAS),
        }
    }

    fn tiering(&self) -> TopicTiering {
        let tiering = self.flag(topic::REMOTE_STORAGE_ENABLE).then(|| TieringConfig {
            local_retention_ms: self.number(topic::LOCAL_RETENTION_MS),
            local_retention_bytes: self.number(topic::LOCAL_RETENTION_BYTES),
            copy_lag_ms: self.number(topic::REMOTE_COPY_LAG_MS),
            copy_lag_bytes: self.number(topic::REMOTE_COPY_LAG_BYTES),
            is_copy_disabled: self.flag(topic::REMOTE_LOG_COPY_DISABLE),
        });
        TopicTiering { tiering, deletes_on_disable: self.flag(topic::REMOTE_LOG_DELETE_ON_DISABLE) }
    }

    fn string<T>(&self, setting: TopicSetting<T>) -> String {
        resolve::topic_value(setting.entry(), self.overrides, self.layers).trim().to_owned()
    }

    fn parsed<Number: std::str::FromStr, T>(&self, setting: TopicSetting<T>) -> Number {
        self.string(setting).parse().ok().unwrap_or_else(|| {
            // Values are validated before they are stored, but the metadata log may have been
            // written elsewhere.
            tracing::warn!(
                key = setting.name(),
                "invalid topic configuration ignored, default used"
            );
            let default = setting.key().default.and_then(|default| default.parse().ok());
            default.expect("numeric topic keys have numeric defaults")
        })
    }

    fn append_hold_ms(&self) -> i64 {
        let retention_ms = self.number(topic::RETENTION_MS);
        let is_whole = self.flag(topic::OTTLA_RETENTION_FROM_APPEND) && retention_ms >= 0;
        if is_whole { retention_ms } else { APPEND_HOLD_MS }
    }

    fn flag(&self, setting: TopicSetting<bool>) -> bool {
        self.string(setting).eq_ignore_ascii_case("true")
    }

    fn number(&self, setting: TopicSetting<i64>) -> i64 {
        self.parsed(setting)
    }

    fn int(&self, setting: TopicSetting<i64>) -> i32 {
        self.parsed(setting)
    }

    fn fraction(&self, setting: TopicSetting<f64>) -> f64 {
        self.parsed(setting)
    }

    fn table_hold_ms(&self) -> i64 {
        let has_table = self.overrides.is_some_and(topic::has_table);
        if has_table { self.number(topic::OTTLA_ICEBERG_HOLD_MAX_MS) } else { 0 }
    }

    fn segment_bytes(&self) -> i32 {
        self.string(topic::INTERNAL_SEGMENT_BYTES)
            .parse()
            .unwrap_or_else(|_| self.int(topic::SEGMENT_BYTES))
    }

    fn compression(&self) -> BrokerCompression {
        match self.string(topic::COMPRESSION_TYPE).as_str() {
            "uncompressed" => BrokerCompression::Uncompressed,
            "gzip" => BrokerCompression::Gzip(self.int(topic::COMPRESSION_GZIP_LEVEL)),
            "snappy" => BrokerCompression::Snappy,
            "lz4" => BrokerCompression::Lz4(self.int(topic::COMPRESSION_LZ4_LEVEL)),
            "zstd" => BrokerCompression::Zstd(self.int(topic::COMPRESSION_ZSTD_LEVEL)),
            _ => BrokerCompression::Producer,
        }
    }

    fn producer_id_expiration_ms(&self) -> i64 {
        let layers = resolve::broker(broker::PRODUCER_ID_EXPIRATION_MS.key(), &[], self.layers);
        let nearest = layers.into_iter().next().and_then(|layer| layer.value);
        let parsed = nearest.and_then(|value| value.trim().parse().ok());
        parsed.unwrap_or(LogConfig::default().producer_id_expiration_ms)
    }
}

#[cfg(test)]
mod tests {
    use ottla_metadata::config::Effect;

    use super::*;

    fn values(pairs: &[(&str, &str)]) -> Values {
        pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
    }

    fn settings(overrides: &[(&str, &str)], file: &[(&str, &str)]) -> TopicSettings {
        let overrides = values(overrides);
        let file = values(file);
        let layers = Layers { broker: None, cluster: None, file: &file };
        EffectiveConfig { overrides: Some(&overrides), layers }.settings()
    }

    #[test]
    fn defaults_match_the_log_config() {
        // A log outside a partition, such as the metadata log, decides by itself when to sync.
        let log = Arc::new(LogConfig {
            durability: Durability::Auto,
            append_hold_ms: Some(LogConfig::default().retention_ms),
            ..LogConfig::default()
        });
        assert_eq!(settings(&[], &[]), TopicSettings { log, ..TopicSettings::default() });
    }

    #[test]
    fn topic_values_configure_the_log() {
        let overrides = [
            ("cleanup.policy", "compact,delete"),
            ("compression.type", "zstd"),
            ("compression.zstd.level", "7"),
            ("message.timestamp.type", "LogAppendTime"),
            ("min.insync.replicas", "2"),
            ("retention.ms", "nonsense"),
        ];
        let found = settings(&overrides, &[("log.retention.bytes", "99"), ("log.roll.hours", "1")]);
        assert_eq!(found.log.cleanup_policy, CleanupPolicy { delete: true, compact: true });
        assert_eq!(found.log.compression, BrokerCompression::Zstd(7));
        assert_eq!(found.log.timestamp_type, TimestampType::LogAppendTime);
        assert_eq!(found.min_insync_replicas, 2);
        assert_eq!(found.log.retention_bytes, 99);
        assert_eq!(found.log.segment_ms, 3_600_000);
        assert_eq!(found.log.retention_ms, 604_800_000);
    }

    #[test]
    fn only_a_topic_with_a_table_waits_for_it() {
        let limit = ("ottla.iceberg.hold.max.ms", "7");
        assert_eq!(settings(&[limit, ("ottla.iceberg.mode", "off")], &[]).log.table_hold_ms, 0);
        assert_eq!(settings(&[limit, ("ottla.iceberg.mode", "raw")], &[]).log.table_hold_ms, 7);
    }

    #[test]
    fn topic_and_broker_values_configure_tiering() {
        let overrides = values(&[
            ("remote.storage.enable", "TRUE"),
            ("local.retention.ms", "1"),
            ("remote.copy.lag.bytes", "4"),
            ("remote.log.copy.disable", "true"),
            ("remote.log.delete.on.disable", "true"),
        ]);
        let file = values(&[("log.local.retention.bytes", "2"), ("log.remote.copy.lag.ms", "3")]);
        let layers = Layers { broker: None, cluster: None, file: &file };
        let tiering = Some(TieringConfig {
            local_retention_ms: 1,
            local_retention_bytes: 2,
            copy_lag_ms: 3,
            copy_lag_bytes: 4,
            is_copy_disabled: true,
        });
        let expected = TopicTiering { tiering, deletes_on_disable: true };
        assert_eq!(EffectiveConfig { overrides: Some(&overrides), layers }.tiering(), expected);
        assert_eq!(EffectiveConfig { overrides: None, layers }.tiering(), TopicTiering::default());
    }

    /// Every setting that a partition uses, with a non-default value.
    const OTHERS: [(&str, &str); 25] = [
        ("cleanup.policy", "compact"),
        ("compression.type", "gzip"),
        ("delete.retention.ms", "7"),
        ("file.delete.delay.ms", "7"),
        ("flush.messages", "7"),
        ("flush.ms", "7"),
        ("index.interval.bytes", "7"),
        ("internal.segment.bytes", "7"),
        ("max.compaction.lag.ms", "7"),
        ("max.decompressed.message.bytes", "7"),
        ("max.message.bytes", "7"),
        ("message.timestamp.after.max.ms", "7"),
        ("message.timestamp.before.max.ms", "7"),
        ("message.timestamp.type", "LogAppendTime"),
        ("min.cleanable.dirty.ratio", "0.7"),
        ("min.compaction.lag.ms", "7"),
        ("min.insync.replicas", "7"),
        ("ottla.durability", "fsync"),
        ("preallocate", "true"),
        ("retention.bytes", "7"),
        ("retention.ms", "7"),
        ("segment.bytes", "1048577"),
        ("segment.index.bytes", "70"),
        ("segment.jitter.ms", "7"),
        ("segment.ms", "7"),
    ];

    /// Compression levels, which need a codec (see above), and settings for the controller,
    /// replication, share groups, tiering, tables and schema validation.
    const ELSEWHERE: [&str; 35] = [
        "compression.gzip.level",
        "compression.lz4.level",
        "compression.zstd.level",
        "confluent.key.schema.validation",
        "confluent.key.subject.name.strategy",
        "confluent.value.schema.validation",
        "confluent.value.subject.name.strategy",
        "errors.deadletterqueue.group.enable",
        "follower.replication.throttled.replicas",
        "leader.replication.throttled.replicas",
        "local.retention.bytes",
        "local.retention.ms",
        "mirror.unclean.leader.election.enable",
        "ottla.diskless.enable",
        "ottla.iceberg.avro.legacy.bytes",
        "ottla.iceberg.commit.interval.ms",
        "ottla.iceberg.hold.max.ms",
        "ottla.iceberg.mode",
        "ottla.iceberg.partition.by",
        "ottla.iceberg.snapshot.retention.ms",
        "ottla.iceberg.unavailable.value.placeholder",
        "ottla.iceberg.write.mode",
        "ottla.remote.snapshot.enable",
        "ottla.retention.from.append",
        "ottla.schema.validation.mode",
        "redpanda.key.schema.id.validation",
        "redpanda.key.subject.name.strategy",
        "redpanda.value.schema.id.validation",
        "redpanda.value.subject.name.strategy",
        "remote.copy.lag.bytes",
        "remote.copy.lag.ms",
        "remote.log.copy.disable",
        "remote.log.delete.on.disable",
        "remote.storage.enable",
        "unclean.leader.election.enable",
    ];

    #[test]
    fn every_setting_takes_effect_from_every_source() {
        let none = Values::new();
        for (name, value) in OTHERS {
            let changed = settings(&[(name, value)], &[]);
            assert_ne!(changed, TopicSettings::default(), "{name}");
            let entry = topic::find(name).expect("a topic key");
            let same = entry.synonyms.iter().filter(|each| each.unit == topic::Unit::Same);
            for synonym in same {
                let set = values(&[(synonym.name, value)]);
                let layers = [
                    Layers { broker: Some(&set), cluster: None, file: &none },
                    Layers { broker: None, cluster: Some(&set), file: &none },
                    Layers { broker: None, cluster: None, file: &set },
                ];
                for layers in layers {
                    let found = EffectiveConfig { overrides: None, layers }.settings();
                    assert_eq!(found, changed, "{}", synonym.name);
                }
            }
        }
        let mut known: Vec<&str> = OTHERS.iter().map(|(name, _)| *name).chain(ELSEWHERE).collect();
        known.sort_unstable();
        let full: Vec<&str> = topic::TOPIC_KEYS
            .iter()
            .filter(|entry| entry.key.effect == Effect::Full)
            .map(|entry| entry.key.name)
            .collect();
        assert_eq!(known, full, "a topic setting has no effect");
    }
}
