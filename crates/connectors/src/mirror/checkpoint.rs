//! `MirrorCheckpointConnector`, which translates the committed offsets of source consumer groups to
//! offsets on the target cluster.
//!
//! Consumers that move to the target cluster resume from these checkpoints. With
//! `sync.group.offsets.enabled`, the offsets are also committed for groups that have no members on
//! the target.
//!
//! One loop reads the offset syncs and lists the groups. Each group is replicated by a separate
//! tokio task (`group`), so a group that is denied, or whose coordinator is unavailable, does not
//! delay the others.

mod group;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use ottla_client::admin::GroupsFilter;
use ottla_client::{Admin, Error};
use ottla_connect_api::config::{ConfigDef, ConfigKey, ConfigType, Importance, Properties};
use ottla_connect_api::json::Json;
use ottla_connect_api::{
    BoxFuture, ConnectError, Connector, SourceConnector, SourceOffsets, SourceRecord, SourceTask,
};
use parking_lot::Mutex;
use tokio::sync::{mpsc, watch};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{Instant, sleep};

use self::group::GroupReplicator;
use super::formats::{Checkpoint, OffsetSync};
use super::internal_topics::{self, TopicReader};
use super::offsets;
use super::settings::{
    MirrorConfig, NameFilter, Side, TaskShare, definition, interval, patterns, replication_keys,
    task_configs,
};

const RETRY_BACKOFF: Duration = Duration::from_secs(2);

/// The minimum interval between checkpoint rounds.
const INTERVAL_MIN: Duration = Duration::from_millis(100);

/// The maximum number of groups with checkpoints queued for the worker.
const WAITING_GROUPS_MAX: usize = 256;

/// Kafka's `MirrorCheckpointConnector`.
pub struct MirrorCheckpoint;

fn keys() -> Vec<ConfigKey> {
    let key = |name, kind, text| ConfigKey::new(name, kind, text).importance(Importance::Low);
    let own = vec![
        key("groups", ConfigType::List, "Groups to replicate: names and regular expressions.")
            .or(".*")
            .importance(Importance::High)
            .check(patterns),
        key("groups.exclude", ConfigType::List, "Groups to exclude. Takes precedence over groups.")
            .or("console-consumer-.*, connect-.*, __.*")
            .importance(Importance::High)
            .check(patterns),
        key("group.filter.class", ConfigType::Class, "Class that selects the groups to replicate.")
            .or("org.apache.kafka.connect.mirror.DefaultGroupFilter")
            .check(|name, value| {
                super::settings::one_class(
                    name,
                    value,
                    &["org.apache.kafka.connect.mirror.DefaultGroupFilter"],
                )
            }),
        key(
            "refresh.groups.enabled",
            ConfigType::Boolean,
            "Periodically check for new consumer groups.",
        )
        .or("true"),
        key(
            "refresh.groups.interval.seconds",
            ConfigType::Long,
            "Interval between checks for new groups.",
        )
        .or("600"),
        key("emit.checkpoints.enabled", ConfigType::Boolean, "Write checkpoints.").or("true"),
        key(
            "emit.checkpoints.interval.seconds",
            ConfigType::Long,
            "Interval between checkpoints for each group.",
        )
        .or("60"),
        key(
            "sync.group.offsets.enabled",
            ConfigType::Boolean,
            "Commit translated offsets on the target cluster, for groups without members there.",
        )
        .or("false"),
        key(
            "sync.group.offsets.interval.seconds",
            ConfigType::Long,
            "Interval between consumer group offset syncs.",
        )
        .or("60"),
        key(
            "checkpoints.topic.replication.factor",
            ConfigType::Short,
            "Replication factor of the checkpoints topic.",
        )
        .or("3"),
    ];
    replication_keys().into_iter().chain(own).collect()
}

impl Connector for MirrorCheckpoint {
    fn class(&self) -> &'static str {
        "org.apache.kafka.connect.mirror.MirrorCheckpointConnector"
    }

    fn task_class(&self) -> &'static str {
        "org.apache.kafka.connect.mirror.MirrorCheckpointTask"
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
        let settings = self.config().parse(config)?;
        if !settings.flag("enabled") {
            return Ok(Vec::new());
        }
        if !settings.flag("emit.checkpoints.enabled") {
            return Err(ConnectError::config(
                "MirrorCheckpointConnector can't run with emit.checkpoints.enabled set to false",
            ));
        }
        if !settings.flag("emit.offset-syncs.enabled") {
            return Err(ConnectError::config(
                "MirrorCheckpointConnector can't run without offset syncs",
            ));
        }
        if interval(&settings, "emit.checkpoints").is_none() {
            return Ok(Vec::new());
        }
        Ok(task_configs(config, tasks_max.max(1)))
    }
}

impl SourceConnector for MirrorCheckpoint {
    fn start<'a>(
        &'a self,
        config: &'a Properties,
        _offsets: &'a dyn SourceOffsets,
    ) -> BoxFuture<'a, Result<Box<dyn SourceTask>, ConnectError>> {
        Box::pin(async move {
            let share = TaskShare::new(config);
            let config = MirrorConfig::new(&self.config(), config)?;
            let settings = &config.settings;
            let (side, syncs_topic) = config.offset_syncs();
            let syncs = Syncs {
                admin: config.admin(side, "offset-syncs-admin")?,
                reader: TopicReader::new(
                    config.consumer(side, "offset-syncs-consumer")?,
                    &syncs_topic,
                ),
                topic: syncs_topic,
            };
            let filter = NameFilter::new(settings.list("groups"), settings.list("groups.exclude"))?;
            let (sender, records) = mpsc::channel(WAITING_GROUPS_MAX);
            let replicator = GroupReplicator {
                source: config.admin(Side::Source, "checkpoint-source-admin")?,
                target: config.admin(Side::Target, "checkpoint-target-admin")?,
                topics: config.topic_filter()?,
                translator: Mutex::default(),
                emitted: Mutex::default(),
                records: sender,
                config,
            };
            let checkpoints = Checkpoints {
                replicator: Arc::new(replicator),
                syncs,
                filter,
                share,
                rounds: watch::Sender::new(()),
                groups: BTreeMap::new(),
                tasks: JoinSet::new(),
            };
            let mut background = JoinSet::new();
            background.spawn(checkpoints.run());
            Ok(Box::new(CheckpointTask { records, _background: background }) as Box<dyn SourceTask>)
        })
    }

    fn check_offset(&self, partition: &Json, offset: &Json) -> Result<(), ConnectError> {
        offsets::check(partition, &["group", "topic"], true, offset, true)
    }
}

struct CheckpointTask {
    records: mpsc::Receiver<Vec<SourceRecord>>,
    /// Aborted when the task is dropped.
    _background: JoinSet<()>,
}

impl SourceTask for CheckpointTask {
    fn poll(&mut self) -> BoxFuture<'_, Result<Vec<SourceRecord>, ConnectError>> {
        Box::pin(async move {
            let mut batches = Vec::new();
            if self.records.recv_many(&mut batches, WAITING_GROUPS_MAX).await == 0 {
                return Err(ConnectError::connect("checkpoints ended unexpectedly"));
            }
            Ok(batches.into_iter().flatten().collect())
        })
    }
}

/// The offset-syncs topic, which maps source offsets to target offsets.
struct Syncs {
    admin: Admin,
    topic: String,
    reader: TopicReader,
}

/// The loop that keeps the offset syncs and the set of groups up to date.
struct Checkpoints {
    replicator: Arc<GroupReplicator>,
    syncs: Syncs,
    filter: NameFilter,
    share: TaskShare,
    /// Wakes the per-group tasks after the offset syncs have been read.
    rounds: watch::Sender<()>,
    groups: BTreeMap<String, AbortHandle>,
    tasks: JoinSet<()>,
}

impl Checkpoints {
    async fn run(mut self) {
        while let Err(error) = self.load().await {
            tracing::warn!(%error, "checkpoints cannot be read, will retry");
            sleep(RETRY_BACKOFF).await;
        }
        let config = &self.replicator.config;
        let emit = config.interval("emit.checkpoints").unwrap_or_default().max(INTERVAL_MIN);
        let refresh = config.interval("refresh.groups");
        // A listing waits for every broker, so it runs concurrently with the rounds.
        let (found, mut listings) = mpsc::channel(1);
        self.tasks.spawn(list_groups(self.replicator.source.clone(), refresh, found));
        let mut started = Instant::now();
        loop {
            tokio::select! {
                Some(listing) = listings.recv() => self.update_groups(listing),
                () = sleep(emit.saturating_sub(started.elapsed())) => {
                    started = Instant::now();
                    if let Err(error) = self.read_syncs(false).await {
                        tracing::warn!(%error, "offset syncs cannot be read, will retry");
                    }
                    self.rounds.send_replace(());
                }
            }
        }
    }

    /// Reads the existing checkpoints and offset syncs.
    async fn load(&mut self) -> Result<(), Error> {
        let config = &self.replicator.config;
        let number = |key: &str| config.settings.number(key).unwrap_or(-1);
        let topic = config.policy.checkpoints_topic();
        let factor = number("checkpoints.topic.replication.factor");
        internal_topics::ensure(&self.replicator.target, &topic, factor).await?;
        let factor = number("offset-syncs.topic.replication.factor");
        internal_topics::ensure(&self.syncs.admin, &self.syncs.topic, factor).await?;
        let only_latest = match self.read_checkpoints(&topic).await {
            Ok(()) => false,
            Err(error) if error.is_retriable() => return Err(error),
            Err(error) => {
                tracing::warn!(topic, %error, "earlier checkpoints cannot be read: only later offsets are translated");
                true
            }
        };
        self.read_syncs(only_latest).await
    }

    async fn read_checkpoints(&mut self, topic: &str) -> Result<(), Error> {
        let consumer = self
            .replicator
            .config
            .consumer(Side::Target, "checkpoints-target-consumer")
            .map_err(|error| Error::Misuse { detail: error.message.clone() })?;
        for record in TopicReader::new(consumer, topic).read_to_end().await? {
            let (Some(key), Some(value)) = (&record.key, &record.value) else { continue };
            if let Some(checkpoint) = Checkpoint::decode(key, value)
                && self.share.owns(&checkpoint.group, 0)
            {
                self.replicator.remember(checkpoint);
            }
        }
        Ok(())
    }

    async fn read_syncs(&mut self, only_latest: bool) -> Result<(), Error> {
        for record in self.syncs.reader.read_to_end().await? {
            let (Some(key), Some(value)) = (&record.key, &record.value) else { continue };
            match OffsetSync::decode(key, value) {
                Some(sync) => self.replicator.translator.lock().apply(sync, only_latest),
                None => {
                    tracing::warn!(
                        topic = self.syncs.topic,
                        offset = record.offset,
                        "skipped an invalid offset-sync record"
                    );
                }
            }
        }
        Ok(())
    }

    /// Starts a task for each new group, and stops the tasks for groups that no longer exist.
    fn update_groups(&mut self, listing: Listing) {
        if listing.is_complete {
            self.groups.retain(|group, task| {
                let exists = listing.groups.contains(group);
                if !exists {
                    task.abort();
                }
                exists
            });
        }
        while self.tasks.try_join_next().is_some() {}
        for group in listing.groups {
            let is_included = self.filter.matches(&group) && self.share.owns(&group, 0);
            if is_included && !self.groups.contains_key(&group) {
                let replicator = Arc::clone(&self.replicator);
                let task = self.tasks.spawn(replicator.run(group.clone(), self.rounds.subscribe()));
                self.groups.insert(group, task);
            }
        }
    }
}

/// The source cluster's consumer groups.
struct Listing {
    groups: BTreeSet<String>,
    /// False if a broker did not respond, in which case its groups are missing.
    is_complete: bool,
}

/// Lists the groups immediately and then every `refresh` interval. An incomplete listing is retried
/// sooner.
async fn list_groups(source: Admin, refresh: Option<Duration>, found: mpsc::Sender<Listing>) {
    let filter = GroupsFilter {
        protocol_types: vec!["consumer".to_owned(), String::new()],
        ..GroupsFilter::default()
    };
    loop {
        let listed = source.list_groups(&filter).await;
        let (groups, errors) = listed.unwrap_or_else(|error| (Vec::new(), vec![error]));
        if let Some(error) = errors.first() {
            tracing::warn!(%error, "cannot list all groups of the source cluster, will retry");
        }
        let groups = groups.into_iter().map(|group| group.group_id).collect();
        let is_complete = errors.is_empty();
        if found.send(Listing { groups, is_complete }).await.is_err() {
            return;
        }
        match refresh {
            _ if !is_complete => sleep(RETRY_BACKOFF).await,
            Some(refresh) => sleep(refresh.max(INTERVAL_MIN)).await,
            None => return,
        }
    }
}
