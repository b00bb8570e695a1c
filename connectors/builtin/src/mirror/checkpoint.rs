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

use std::collections::btree_map::Entry;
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
use ottla_connect_warnings::{self as warnings, inherit};
use ottla_connectors_common::descriptor;
use parking_lot::Mutex;
use tokio::sync::{mpsc, watch};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{Instant, sleep};

use self::group::GroupReplicator;
use super::formats::{Checkpoint, OffsetSync, TOPIC_ID_HEADER};
use super::internal_topics::{self, TopicReader};
use super::offsets;
use super::problems::Problems;
use super::settings::{
    MirrorConfig, NameFilter, Side, TaskShare, blacklist_key, definition, interval, patterns,
    replication_keys, task_configs,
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
        blacklist_key("groups.blacklist"),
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
    descriptor!(
        class = "org.apache.kafka.connect.mirror.MirrorCheckpointConnector",
        task_class = "org.apache.kafka.connect.mirror.MirrorCheckpointTask",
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
            let filter = NameFilter::new(settings.list("groups"), &config.excluded("groups"))?;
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
                share_groups: Problems::conditions(),
            };
            let mut background = JoinSet::new();
            background.spawn(inherit(checkpoints.run()));
            Ok(Box::new(CheckpointTask { records, _background: background }) as Box<dyn SourceTask>)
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
            config.check_connection(Side::Source).await?;
            config.check_connection(Side::Target).await?;
            Ok(Vec::new())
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
    /// The warnings about selected share groups.
    share_groups: Problems,
}

impl Checkpoints {
    async fn run(mut self) {
        let mut failures = Problems::retrying();
        while let Err(error) = self.load().await {
            failures.set([format!("cannot read the checkpoints and offset syncs: {error}")]);
            sleep(RETRY_BACKOFF).await;
        }
        failures.set([]);
        let config = &self.replicator.config;
        let emit = config.interval("emit.checkpoints").unwrap_or_default().max(INTERVAL_MIN);
        let refresh = config.interval("refresh.groups");
        // A listing waits for every broker, so it runs concurrently with the rounds.
        let (found, mut listings) = mpsc::channel(1);
        self.tasks.spawn(inherit(list_groups(self.replicator.source.clone(), refresh, found)));
        let mut started = Instant::now();
        loop {
            tokio::select! {
                Some(listing) = listings.recv() => self.update_groups(listing),
                () = sleep(emit.saturating_sub(started.elapsed())) => {
                    started = Instant::now();
                    let error = self.read_syncs(false).await.err();
                    failures.set(error.map(|error| format!("cannot read offset syncs: {error}")));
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
                warnings::warn(
                    &topic,
                    format_args!(
                        "cannot read {topic}, so only later offsets are translated: {error}"
                    ),
                );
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
            let header = record.headers.iter().find(|header| header.key == TOPIC_ID_HEADER);
            match OffsetSync::decode(key, value, header.and_then(|header| header.value.as_deref()))
            {
                Some(sync) => self.replicator.translator.lock().apply(sync, only_latest),
                None => {
                    warnings::skipped(
                        &self.syncs.topic,
                        format_args!(
                            "skipped the invalid offset sync at offset {} of {}",
                            record.offset, self.syncs.topic
                        ),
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
        let is_included = |group: &String| self.filter.matches(group) && self.share.owns(group, 0);
        if self.replicator.config.interval("sync.group.offsets").is_some() {
            self.share_groups
                .set(listing.share_groups.into_iter().filter(is_included).map(|group| {
                format!(
                    "the offsets of share group {group} are not replicated; hint: set its start \
                     offsets on the target cluster, and add it to groups.exclude"
                )
            }));
        }
        for group in listing.groups.into_iter().filter(is_included) {
            if let Entry::Vacant(entry) = self.groups.entry(group.clone()) {
                let replicator = Arc::clone(&self.replicator);
                entry.insert(
                    self.tasks.spawn(inherit(replicator.run(group, self.rounds.subscribe()))),
                );
            }
        }
    }
}

/// The source cluster's groups.
#[derive(Default)]
struct Listing {
    /// Consumer groups and streams groups, which commit offsets in the same way.
    groups: BTreeSet<String>,
    share_groups: Vec<String>,
    /// False if a broker did not respond, in which case its groups are missing.
    is_complete: bool,
}

/// Lists the groups immediately and then every `refresh` interval. An incomplete listing is retried
/// sooner.
async fn list_groups(source: Admin, refresh: Option<Duration>, found: mpsc::Sender<Listing>) {
    let mut failures = Problems::retrying();
    loop {
        let listed = source.list_groups(&GroupsFilter::default()).await;
        let (groups, errors) = listed.unwrap_or_else(|error| (Vec::new(), vec![error]));
        failures.set(
            errors
                .first()
                .map(|error| format!("cannot list all groups of the source cluster: {error}")),
        );
        let is_complete = errors.is_empty();
        let mut listing = Listing { is_complete, ..Listing::default() };
        for group in groups {
            match group.protocol_type.as_str() {
                "consumer" | "streams" | "" => {
                    listing.groups.insert(group.group_id);
                }
                "share" => listing.share_groups.push(group.group_id),
                _ => {}
            }
        }
        if found.send(listing).await.is_err() {
            return;
        }
        match refresh {
            _ if !is_complete => sleep(RETRY_BACKOFF).await,
            Some(refresh) => sleep(refresh.max(INTERVAL_MIN)).await,
            None => return,
        }
    }
}
