//! `MirrorSourceConnector`, which copies records to the same partitions on another cluster.
//!
//! Each task discovers topics independently and reads its share of their partitions, so new topics
//! do not restart running tasks.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use ottla_client::consumer::Discontinuity;
use ottla_client::{Consumer, ConsumerRecord, ErrorCode, TopicPartition, Uuid};
use ottla_connect_api::config::{ConfigDef, ConfigKey, ConfigType, Importance, Properties, checks};
use ottla_connect_api::data::{Schema, SchemaAndValue, SchemaType, Value};
use ottla_connect_api::json::Json;
use ottla_connect_api::record::{ConnectRecord, Header};
use ottla_connect_api::{
    BoxFuture, ConnectError, Connector, RecordPosition, SourceConnector, SourceOffsets,
    SourceRecord, SourceTask,
};
use ottla_connect_warnings as warnings;
use ottla_connectors_common::descriptor;
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::discovery;
use super::formats::OffsetSync;
use super::offset_syncs::OffsetSyncs;
use super::offsets::{self, SourceOffset};
use super::settings::{
    MirrorConfig, TaskShare, blacklist_key, definition, one_class, patterns, replication_keys,
    task_configs,
};
use super::topics::{Partitions, TopicReplicator};

/// How long a denied fetch is reported if it does not happen again.
const DENIAL_EXPIRY: Duration = Duration::from_secs(15);

const CONFIG_FILTER: &str = "org.apache.kafka.connect.mirror.DefaultConfigPropertyFilter";

/// The default for `config.properties.exclude`. Kafka lists the two timestamp limits by their
/// broker-level names (KAFKA-20163), which match no topic setting. A target topic with these limits
/// would reject records that have aged on the source.
const EXCLUDED_CONFIGS: &str = "follower\\.replication\\.throttled\\.replicas, \
    leader\\.replication\\.throttled\\.replicas, message\\.timestamp\\.difference\\.max\\.ms, \
    message\\.timestamp\\.before\\.max\\.ms, message\\.timestamp\\.after\\.max\\.ms, \
    message\\.timestamp\\.type, unclean\\.leader\\.election\\.enable, min\\.insync\\.replicas";

/// Kafka's `MirrorSourceConnector`.
pub struct MirrorSource;

fn keys() -> Vec<ConfigKey> {
    let key = |name, kind, text| ConfigKey::new(name, kind, text).importance(Importance::Low);
    let flag = |name, text| key(name, ConfigType::Boolean, text).or("true");
    let interval = |name, text| key(name, ConfigType::Long, text).or("600");
    let own = vec![
        key(
            "config.properties.exclude",
            ConfigType::List,
            "Topic configurations to exclude from replication.",
        )
        .or(EXCLUDED_CONFIGS)
        .importance(Importance::High)
        .check(patterns),
        blacklist_key("config.properties.blacklist"),
        key(
            "config.property.filter.class",
            ConfigType::Class,
            "Class that selects the topic configurations to replicate.",
        )
        .or(CONFIG_FILTER)
        .check(|name, value| one_class(name, value, &[CONFIG_FILTER])),
        key(
            "use.defaults.from",
            ConfigType::String,
            "Cluster whose default configuration applies to replicated topics.",
        )
        .or("target")
        .check(|name, value| checks::one_of(name, value, &["source", "target"])),
        flag("refresh.topics.enabled", "Periodically check for new topics and partitions."),
        interval("refresh.topics.interval.seconds", "Interval between checks for new topics."),
        flag("sync.topic.configs.enabled", "Replicate topic configurations."),
        interval(
            "sync.topic.configs.interval.seconds",
            "Interval between topic configuration syncs.",
        ),
        flag("sync.topic.acls.enabled", "Replicate topic ACLs."),
        interval("sync.topic.acls.interval.seconds", "Interval between topic ACL syncs."),
        key(
            "replication.factor",
            ConfigType::Int,
            "Replication factor of new topics on the target cluster, or -1 for its default.",
        )
        .or("-1"),
        key(
            "offset.lag.max",
            ConfigType::Long,
            "Maximum number of records by which a translated offset may lag.",
        )
        .or("100"),
        flag(
            "heartbeats.replication.enabled",
            "Whether to replicate heartbeats topics even if `topics` does not match them.",
        ),
    ];
    replication_keys().into_iter().chain(own).collect()
}

impl Connector for MirrorSource {
    descriptor!(
        class = "org.apache.kafka.connect.mirror.MirrorSourceConnector",
        task_class = "org.apache.kafka.connect.mirror.MirrorSourceTask",
    );

    fn has_key(&self, _name: &str) -> bool {
        // Each MirrorMaker connector receives all of the flow's settings, including client
        // settings.
        true
    }

    fn makes_clients(&self) -> bool {
        true
    }

    fn config(&self) -> ConfigDef {
        definition(keys())
    }

    fn task_configs(
        &self,
        config: &Properties,
        tasks_max: usize,
    ) -> Result<Vec<Properties>, ConnectError> {
        let is_enabled = self.config().parse(config)?.flag("enabled");
        Ok(if is_enabled { task_configs(config, tasks_max.max(1)) } else { Vec::new() })
    }
}

impl SourceConnector for MirrorSource {
    fn start<'a>(
        &'a self,
        config: &'a Properties,
        offsets: &'a dyn SourceOffsets,
    ) -> BoxFuture<'a, Result<Box<dyn SourceTask>, ConnectError>> {
        Box::pin(async move {
            let task = MirrorSourceTask::start(&self.config(), config, offsets)?;
            Ok(Box::new(task) as Box<dyn SourceTask>)
        })
    }

    fn preflight<'a>(
        &'a self,
        config: &'a Properties,
        _offsets: &'a dyn SourceOffsets,
    ) -> BoxFuture<'a, Result<Vec<(String, String)>, ConnectError>> {
        Box::pin(async move {
            if self.task_configs(config, 1)?.is_empty() {
                return Ok(Vec::new());
            }
            let config = MirrorConfig::new(&self.config(), config)?;
            let comparison =
                TopicReplicator::new(&config)?.replicate(true).await.map_err(|error| {
                    ConnectError::connect(format!(
                        "cannot compare the topics of the clusters: {error}"
                    ))
                })?;
            Ok(comparison
                .rejections
                .into_iter()
                .map(|message| ("topics".to_owned(), message))
                .collect())
        })
    }

    fn exactly_once(&self, config: &Properties) -> Option<bool> {
        let config = MirrorConfig::new(&self.config(), config);
        Some(config.is_ok_and(|config| config.reads_committed()))
    }

    fn check_offset(&self, partition: &Json, offset: &Json) -> Result<(), ConnectError> {
        offsets::check(partition, &["cluster", "topic"], true, offset, false)?;
        if !offset.is_null() && SourceOffset::from_stored(offset).is_none() {
            return Err(ConnectError::connect(
                "The offset's 'topicId' and 'targetTopicId' keys must be topic IDs",
            ));
        }
        Ok(())
    }
}

struct MirrorSourceTask {
    config: MirrorConfig,
    consumer: Consumer,
    /// This task's source partitions that also exist on the target cluster.
    desired: watch::Receiver<Partitions>,
    assigned: Partitions,
    /// Whether transforms may send the records to other topics than the target topics.
    has_transforms: bool,
    /// The offset after which each partition continues, where known.
    positions: BTreeMap<TopicPartition, SourceOffset>,
    /// Partitions whose committed offset lacks a topic ID.
    unidentified: BTreeSet<TopicPartition>,
    /// The time of the last denied fetch, while it is reported.
    denied_at: Option<Instant>,
    syncs: Option<OffsetSyncs>,
    /// Aborted when the task is dropped.
    _background: JoinSet<()>,
}

impl MirrorSourceTask {
    fn start(
        definition: &ConfigDef,
        properties: &Properties,
        committed: &dyn SourceOffsets,
    ) -> Result<Self, ConnectError> {
        let config = MirrorConfig::new(definition, properties)?;
        let share = TaskShare::new(properties);
        let mut background = JoinSet::new();
        let syncs = if config.settings.flag("emit.offset-syncs.enabled") {
            Some(OffsetSyncs::start(&config, &mut background)?)
        } else {
            None
        };
        let desired = discovery::start(&config, share, &mut background)?;
        let parse_position = |(partition, offset): (Json, Json)| {
            let cluster = partition.get("cluster")?.as_str()?;
            let key = offsets::topic_partition(&partition)?;
            let offset = SourceOffset::from_stored(&offset)?;
            (cluster == config.policy.source).then_some((key, offset))
        };
        let positions: BTreeMap<_, _> =
            committed.all().into_iter().filter_map(parse_position).collect();
        let unidentified = positions.iter().filter(|(key, position)| {
            position.topic_id.is_zero() && share.owns(&key.topic, key.partition)
        });
        Ok(Self {
            consumer: config.replication_consumer()?,
            desired,
            assigned: Partitions::new(),
            has_transforms: properties
                .get("transforms")
                .is_some_and(|list| !list.trim().is_empty()),
            unidentified: unidentified.map(|(key, _)| key.clone()).collect(),
            positions,
            denied_at: None,
            syncs,
            config,
            _background: background,
        })
    }

    /// Assigns the most recently discovered partitions, resuming each at its last position.
    async fn assign(&mut self) -> Result<(), ottla_client::Error> {
        let desired = self.desired.borrow_and_update().clone();
        if desired == self.assigned {
            return Ok(());
        }
        let all: Vec<TopicPartition> = desired.keys().cloned().collect();
        self.consumer.assign(&all).await?;
        for partition in desired.keys().filter(|key| !self.assigned.contains_key(key)) {
            if let Some(position) = self.positions.get(partition) {
                self.consumer.seek_in_topic(
                    partition,
                    position.topic_id,
                    position.offset.saturating_add(1),
                )?;
            }
        }
        for (partition, target_id) in &desired {
            self.follow_target(partition, *target_id)?;
        }
        tracing::info!(
            source = self.config.policy.source,
            target = self.config.target,
            partitions = desired.len(),
            "replicating"
        );
        self.assigned = desired;
        Ok(())
    }

    /// Starts a partition again if its records were copied to a topic that has since been deleted.
    fn follow_target(
        &mut self,
        partition: &TopicPartition,
        target_id: Uuid,
    ) -> Result<(), ottla_client::Error> {
        let Some(position) = self.positions.get_mut(partition) else { return Ok(()) };
        if target_id.is_zero() || position.target_id == target_id {
            return Ok(());
        }
        let former_id = std::mem::replace(&mut position.target_id, target_id);
        self.unidentified.insert(partition.clone());
        if former_id.is_zero() {
            return Ok(());
        }
        let consequence = if self.has_transforms {
            "it gets only new records; hint: to replicate it again, reset the connector's offsets"
        } else {
            self.consumer.seek_to_beginning(std::slice::from_ref(partition))?;
            self.positions.remove(partition);
            self.unidentified.remove(partition);
            "it is replicated again from its start"
        };
        let topic = self.config.policy.remote_topic(&partition.topic);
        warnings::warn(
            &format!("target {topic}"),
            format_args!("topic {topic} was deleted on the target cluster, so {consequence}"),
        );
        Ok(())
    }

    async fn next(&mut self) -> Result<Vec<ConsumerRecord>, ottla_client::Error> {
        loop {
            self.assign().await?;
            if self.assigned.is_empty() {
                if self.desired.changed().await.is_err() {
                    // Discovery stops only when the task is shutting down.
                    std::future::pending::<()>().await;
                }
                continue;
            }
            tokio::select! {
                biased;
                Ok(()) = self.desired.changed() => {}
                polled = self.consumer.poll(self.config.poll_timeout()) => return polled,
            }
        }
    }

    /// Reports the positions that the consumer could not continue from.
    fn report_discontinuities(&mut self) {
        for discontinuity in self.consumer.take_discontinuities() {
            let partition = discontinuity.partition();
            self.unidentified.remove(partition);
            let subject = format!("position in {partition}");
            match &discontinuity {
                Discontinuity::Deleted { .. } => warnings::skipped(
                    &subject,
                    format_args!("{discontinuity}, so the target cluster lacks their records"),
                ),
                Discontinuity::Recreated { .. } => warnings::warn(
                    &format!("ID of {}", partition.topic),
                    format_args!(
                        "{discontinuity}; on the target cluster, its records follow those of the \
                         deleted topic"
                    ),
                ),
                _ => warnings::warn(
                    &subject,
                    format_args!("{discontinuity}, so the partition is replicated from its start"),
                ),
            }
        }
    }

    /// Keeps a denied topic in the task's status while the polls for other topics succeed.
    fn report_denial(&mut self, error: Option<&ottla_client::Error>) {
        if let Some(error) = error
            && error.code() == Some(ErrorCode::TopicAuthorizationFailed)
        {
            warnings::warn("denial", format_args!("not all topics are replicated: {error}"));
            self.denied_at = Some(Instant::now());
        } else if self.denied_at.take_if(|at| at.elapsed() > DENIAL_EXPIRY).is_some() {
            warnings::resolve("denial");
        }
    }

    /// Converts the records of the latest poll, and advances the positions.
    fn convert(&mut self, records: Vec<ConsumerRecord>) -> Vec<SourceRecord> {
        let mut copies = Vec::with_capacity(records.len());
        let mut records = records.into_iter().peekable();
        // Records from the same partition are consecutive.
        while let Some(first) = records.peek() {
            let key = first.topic_partition();
            let topic_id = self.consumer.topic_id(&key).unwrap_or_default();
            let target_id = self.assigned.get(&key).copied().unwrap_or_default();
            let mut position = SourceOffset { topic_id, target_id, offset: first.offset };
            while let Some(record) = records
                .next_if(|record| record.partition == key.partition && record.topic == key.topic)
            {
                position.offset = record.offset;
                copies.push(SourceRecord {
                    record: self.copy(record),
                    partition: offsets::partition(&self.config.policy.source, &key),
                    offset: position.to_compact(),
                });
            }
            self.unidentified.remove(&key);
            self.positions.insert(key, position);
        }
        copies
    }

    fn copy(&self, record: ConsumerRecord) -> ConnectRecord {
        let bytes = |schema: Schema, bytes: Option<ottla_client::Bytes>| {
            SchemaAndValue::new(schema, bytes.map_or(Value::Null, Value::Bytes))
        };
        let mut copy = ConnectRecord::new(
            self.config.policy.remote_topic(&record.topic),
            bytes(Schema::new(SchemaType::Bytes), record.value),
        );
        copy.partition = Some(record.partition);
        copy.timestamp = Some(record.timestamp).filter(|timestamp| *timestamp >= 0);
        copy.key = bytes(Schema::optional(SchemaType::Bytes), record.key);
        let header = |header: ottla_client::RecordHeader| Header {
            key: String::from_utf8_lossy(&header.key).into_owned(),
            value: bytes(Schema::optional(SchemaType::Bytes), header.value),
        };
        copy.headers = record.headers.into_iter().map(header).collect();
        copy
    }
}

impl SourceTask for MirrorSourceTask {
    fn poll(&mut self) -> BoxFuture<'_, Result<Vec<SourceRecord>, ConnectError>> {
        Box::pin(async move {
            let records = self.next().await;
            self.report_discontinuities();
            self.report_denial(records.as_ref().err());
            // As in Kafka, errors from the source cluster do not fail the task.
            let records = records.map_err(|error| {
                ConnectError::retriable(format!(
                    "cluster {} cannot be read: {error}",
                    self.config.policy.source
                ))
            })?;
            Ok(self.convert(records))
        })
    }

    /// Adds topic IDs to the offsets of idle partitions, which no record would update.
    fn passed_offsets(&mut self) -> Vec<(Json, Json)> {
        let mut identified = Vec::new();
        self.unidentified.retain(|key| {
            let known = self.consumer.topic_id(key).zip(self.positions.get_mut(key));
            let Some((topic_id, position)) = known else { return true };
            position.topic_id = topic_id;
            identified
                .push((offsets::partition(&self.config.policy.source, key), position.to_compact()));
            false
        });
        identified
    }

    fn written_out(&self, partition: Json, offset: Json) -> (Json, Json) {
        (partition, SourceOffset::from_compact(&offset).map_or(offset, SourceOffset::to_stored))
    }

    fn acknowledged(&mut self, partition: &Json, offset: &Json, position: Option<&RecordPosition>) {
        let (Some(syncs), Some(position)) = (&self.syncs, position) else { return };
        let upstream = SourceOffset::from_compact(offset);
        if let (Some(partition), Some(upstream)) = (offsets::topic_partition(partition), upstream)
            && position.offset >= 0
        {
            syncs.add(OffsetSync {
                partition,
                topic_id: upstream.topic_id,
                upstream: upstream.offset,
                downstream: position.offset,
            });
        }
    }

    fn committed<'a>(&'a mut self, _offsets: &'a [(Json, Json)]) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            if let Some(syncs) = &self.syncs {
                syncs.write_all().await;
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::super::settings::NameFilter;
    use super::*;

    #[test]
    fn timestamp_limits_of_topics_are_excluded_by_default() {
        let patterns: Vec<String> =
            EXCLUDED_CONFIGS.split(',').map(|pattern| pattern.trim().to_owned()).collect();
        let excluded = NameFilter::new(&patterns, &[]).expect("valid patterns");
        assert!(excluded.matches("message.timestamp.before.max.ms"));
        assert!(excluded.matches("message.timestamp.after.max.ms"));
        assert!(!excluded.matches("retention.ms"));
    }
}
