//! `MirrorSourceConnector`, which copies records to the same partitions on another cluster.
//!
//! Each task discovers topics independently and reads its share of their partitions, so new topics
//! do not restart running tasks.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use ottla_client::{Consumer, ConsumerRecord, TopicPartition};
use ottla_connect_api::config::{ConfigDef, ConfigKey, ConfigType, Importance, Properties, checks};
use ottla_connect_api::data::{Schema, SchemaAndValue, SchemaType, Value};
use ottla_connect_api::json::Json;
use ottla_connect_api::record::{ConnectRecord, Header};
use ottla_connect_api::{
    BoxFuture, ConnectError, Connector, RecordPosition, SourceConnector, SourceOffsets,
    SourceRecord, SourceTask,
};
use ottla_time::ExponentialBackoff;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::offset_syncs::OffsetSyncs;
use super::offsets;
use super::settings::{
    MirrorConfig, NameFilter, Side, TaskShare, definition, one_class, patterns, replication_keys,
    task_configs,
};
use super::topics::TopicReplicator;

/// The initial backoff while topics are missing on the target. It doubles after each attempt.
const RETRY_BACKOFF_MIN: Duration = Duration::from_secs(1);
const RETRY_BACKOFF_MAX: Duration = Duration::from_secs(60);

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
            "Replication factor of new topics on the target cluster.",
        )
        .or("2"),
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
    fn class(&self) -> &'static str {
        "org.apache.kafka.connect.mirror.MirrorSourceConnector"
    }

    fn task_class(&self) -> &'static str {
        "org.apache.kafka.connect.mirror.MirrorSourceTask"
    }

    fn version(&self) -> &'static str {
        ottla_connectors_common::VERSION
    }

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

    fn exactly_once(&self, config: &Properties) -> Option<bool> {
        let config = MirrorConfig::new(&self.config(), config);
        Some(config.is_ok_and(|config| config.reads_committed()))
    }

    fn check_offset(&self, partition: &Json, offset: &Json) -> Result<(), ConnectError> {
        offsets::check(partition, &["cluster", "topic"], true, offset, false)
    }
}

struct MirrorSourceTask {
    config: MirrorConfig,
    consumer: Consumer,
    /// This task's source partitions that also exist on the target cluster.
    desired: watch::Receiver<BTreeSet<TopicPartition>>,
    assigned: BTreeSet<TopicPartition>,
    /// The next offset for each partition, where known.
    positions: BTreeMap<TopicPartition, i64>,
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
        let settings = &config.settings;
        let topics = TopicReplicator {
            source: config.admin(Side::Source, "replication-source-admin")?,
            target: config.admin(Side::Target, "replication-target-admin")?,
            policy: config.policy.clone(),
            target_alias: config.target.clone(),
            topics: config.topic_filter()?,
            with_heartbeats: settings.flag("heartbeats.replication.enabled"),
            replication_factor: settings.number("replication.factor").unwrap_or(-1),
            excluded_configs: NameFilter::new(settings.list("config.properties.exclude"), &[])?,
            with_source_defaults: settings.text("use.defaults.from") == Some("source"),
            is_without_acls: AtomicBool::new(false),
        };
        let topics = Arc::new(topics);
        let (found, desired) = watch::channel(BTreeSet::new());
        let refresh = config.interval("refresh.topics");
        background.spawn(find_partitions(Arc::clone(&topics), share, refresh, found));
        // Only the first task syncs topic configurations and ACLs.
        if share.index == 0 {
            for (aspect, key) in
                [(Aspect::Configs, "sync.topic.configs"), (Aspect::Acls, "sync.topic.acls")]
            {
                if let Some(interval) = config.interval(key) {
                    background.spawn(sync_periodically(Arc::clone(&topics), aspect, interval));
                }
            }
        }
        let parse_position = |(partition, offset): (Json, Json)| {
            let cluster = partition.get("cluster")?.as_str()?;
            let key = offsets::topic_partition(&partition)?;
            let offset = offset.get("offset")?.as_i64()?;
            (cluster == config.policy.source).then_some((key, offset + 1))
        };
        Ok(Self {
            consumer: config.consumer(Side::Source, "replication-consumer")?,
            desired,
            assigned: BTreeSet::new(),
            positions: committed.all().into_iter().filter_map(parse_position).collect(),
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
        let all: Vec<TopicPartition> = desired.iter().cloned().collect();
        self.consumer.assign(&all).await?;
        for partition in desired.difference(&self.assigned) {
            if let Some(position) = self.positions.get(partition) {
                self.consumer.seek(partition, *position)?;
            }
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

    fn record(&mut self, record: ConsumerRecord) -> SourceRecord {
        let partition = offsets::partition(&self.config.policy.source, &record);
        let offset = offsets::offset(record.offset);
        self.positions.insert(record.topic_partition(), record.offset + 1);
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
        SourceRecord { record: copy, partition, offset }
    }
}

impl SourceTask for MirrorSourceTask {
    fn poll(&mut self) -> BoxFuture<'_, Result<Vec<SourceRecord>, ConnectError>> {
        Box::pin(async move {
            let records = self.next().await;
            // As in Kafka, errors from the source cluster do not fail the task.
            let records = records.map_err(|error| {
                ConnectError::retriable(format!(
                    "cluster {} cannot be read: {error}",
                    self.config.policy.source
                ))
            })?;
            Ok(records.into_iter().map(|record| self.record(record)).collect())
        })
    }

    fn acknowledged(&mut self, partition: &Json, offset: &Json, position: Option<&RecordPosition>) {
        let (Some(syncs), Some(position)) = (&self.syncs, position) else { return };
        let upstream = offset.get("offset").and_then(Json::as_i64);
        if let (Some(partition), Some(upstream)) = (offsets::topic_partition(partition), upstream)
            && position.offset >= 0
        {
            syncs.add(partition, upstream, position.offset);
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

/// Continuously discovers partitions and creates any that the target lacks.
async fn find_partitions(
    topics: Arc<TopicReplicator>,
    share: TaskShare,
    refresh: Option<Duration>,
    found: watch::Sender<BTreeSet<TopicPartition>>,
) {
    let mut backoff = ExponentialBackoff::new(RETRY_BACKOFF_MIN, RETRY_BACKOFF_MAX);
    loop {
        let is_complete = match topics.replicate().await {
            Ok((mut partitions, is_complete)) => {
                partitions.retain(|key| share.owns(&key.topic, key.partition));
                found.send_if_modified(|known| {
                    let is_new = *known != partitions;
                    *known = partitions;
                    is_new
                });
                is_complete
            }
            Err(error) => {
                tracing::warn!(%error, "topics cannot be compared, will retry");
                false
            }
        };
        if is_complete {
            backoff.reset();
            match refresh {
                Some(refresh) => sleep(refresh.max(RETRY_BACKOFF_MIN)).await,
                None => std::future::pending().await,
            }
        } else {
            // New topics take a moment to appear in the metadata, and some can never be created.
            sleep(backoff.next_delay()).await;
        }
    }
}

/// A kind of topic metadata that is synced periodically.
#[derive(Clone, Copy, Debug)]
enum Aspect {
    Configs,
    Acls,
}

/// Replicates an aspect of all topics immediately and then at every interval. A failed attempt is
/// retried sooner.
async fn sync_periodically(topics: Arc<TopicReplicator>, aspect: Aspect, interval: Duration) {
    let interval = interval.max(RETRY_BACKOFF_MIN);
    let mut backoff = ExponentialBackoff::new(RETRY_BACKOFF_MIN, RETRY_BACKOFF_MAX);
    loop {
        let done = match aspect {
            Aspect::Configs => topics.sync_configs().await,
            Aspect::Acls => topics.sync_acls().await,
        };
        match done {
            Ok(()) => {
                backoff.reset();
                sleep(interval).await;
            }
            Err(error) => {
                tracing::warn!(%error, "{aspect:?} of topics cannot be replicated, will retry");
                sleep(backoff.next_delay().min(interval)).await;
            }
        }
    }
}

#[cfg(test)]
mod tests {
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
