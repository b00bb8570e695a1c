//! Reconciles the hosted partitions with the cluster metadata.
//!
//! This is the only module that creates and deletes partitions or updates their leaders and
//! settings. It is called by a single task, in metadata log order. It does not wait for a partition
//! whose disk is slow, but leaves it to [`super::deferred`].

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use ottla_log::Log;
use ottla_metadata::{
    Changes, ConfigResource, LeaderRecovery, MetadataImage, PartitionImage, ResourceType,
    TopicChangeKind, TopicImage,
};
use ottla_wire::{TopicPartition, Uuid};

use super::creation::{CreationMode, SYNCHRONOUS_CREATIONS_MAX};
use super::deletion::UnclaimedLog;
use super::{ReplicaManager, ReplicaState, TopicReplicas};
use crate::partition::{
    Assignment, MirrorRole, Partition, PartitionIdentity, Services, SnapshotSettings, TopicSettings,
};

/// The metadata and options for one reconciliation.
#[derive(Clone, Copy)]
pub(super) struct Target<'a> {
    pub(super) image: &'a MetadataImage,
    pub(super) creation_mode: CreationMode,
    pub(super) now_ms: i64,
}

impl ReplicaManager {
    /// Applies a metadata update. `image` already includes `changes`.
    pub fn reconcile(self: &Arc<Self>, changes: &Changes, image: &Arc<MetadataImage>, now_ms: i64) {
        self.change(changes, image, now_ms);
        self.create_planned();
    }

    /// Returns a count that grows while a metadata update proceeds from one partition to the next.
    #[must_use]
    pub fn reconcile_progress(&self) -> u64 {
        self.state_changes.load(Ordering::Relaxed)
    }

    fn change(&self, changes: &Changes, image: &Arc<MetadataImage>, now_ms: i64) {
        let _state_change_guard = self.state_change_lock.lock();
        // An aborted startup shuts down while still subscribed to the metadata. Opening a log now
        // would leave unsynced files in a directory that is marked as cleanly shut down.
        if self.creation.is_stopped() {
            return;
        }
        *self.image.lock() = Some(Arc::clone(image));
        self.cluster.publish(image);
        // A topic may be deleted and recreated with the same name within a single delta.
        let is_gone = |kind| matches!(kind, TopicChangeKind::Deleted);
        for (id, _) in changes.topics.iter().filter(|(_, change)| is_gone(change.kind)) {
            self.delete_topic(*id, now_ms);
        }
        let changed = || changes.topics.iter().filter(|(_, change)| !is_gone(change.kind));
        let count: usize = changed().map(|(_, change)| change.partitions.len()).sum();
        let creation_mode = if count > SYNCHRONOUS_CREATIONS_MAX {
            CreationMode::Background
        } else {
            CreationMode::Immediate
        };
        for (id, change) in changed() {
            if let Some(topic) = image.topics.by_id(*id) {
                self.reconcile_partitions(
                    topic,
                    &change.partitions,
                    Target { image, creation_mode, now_ms },
                );
            }
        }
        self.discard_recovered();
        self.reconfigure(&changes.configs, image);
        if !changes.brokers.is_empty() {
            self.all().iter().for_each(|partition| partition.on_brokers_changed());
        }
        if changes.brokers.contains(&self.settings.broker_id) {
            self.compare_leaderless(image);
        }
        self.cluster.handovers.announce(self.cluster.now());
        // This visits every partition, and most updates are the controller's no-op records.
        if !(changes.topics.is_empty() && changes.configs.is_empty() && changes.brokers.is_empty())
        {
            self.reconcile_remote_tasks();
        }
    }

    /// Retries creating logs that failed for lack of disk space or file descriptors, replaces damaged
    /// logs, and returns the logs that were created.
    pub fn create_missing(&self, now_ms: i64) -> Vec<TopicPartition> {
        let _state_change_guard = self.state_change_lock.lock();
        let Some(image) = self.image.lock().clone() else { return Vec::new() };
        self.replace_damaged(&image);
        let missing = self.missing.lock().clone();
        let mut created = Vec::new();
        for name in missing {
            let topic = image.topics.by_name(&name.topic);
            let hosted = topic.and_then(|topic| Some((topic, self.topic_by_id(topic.id)?)));
            if let Some((topic, hosted)) = hosted
                && let ReplicaState::Offline = hosted.replica(name.partition)
            {
                hosted.set(name.partition, ReplicaState::Absent);
                let indices = BTreeSet::from([name.partition]);
                let target =
                    Target { image: &image, creation_mode: CreationMode::Immediate, now_ms };
                self.reconcile_partitions(topic, &indices, target);
                match hosted.replica(name.partition) {
                    ReplicaState::Offline => continue,
                    ReplicaState::Online(_) => {
                        tracing::info!(partition = %name, "log created on retry");
                        created.push(name.clone());
                    }
                    ReplicaState::Absent | ReplicaState::Planned | ReplicaState::Loading => {}
                }
            }
            self.missing.lock().remove(&name);
            self.jobs.creation.succeeded(&name);
        }
        created
    }

    fn delete_topic(&self, id: Uuid, now_ms: i64) {
        if let Some(topic) = self.topics.remove(id) {
            for (index, replica) in topic.states() {
                self.state_changes.fetch_add(1, Ordering::Relaxed);
                self.delete_replica(&topic, index, replica, now_ms);
            }
        }
    }

    /// Reconciles some of a topic's partitions with the metadata. The caller holds the `changing`
    /// lock.
    pub(super) fn reconcile_partitions(
        &self,
        topic: &TopicImage,
        indices: &BTreeSet<i32>,
        target: Target<'_>,
    ) {
        let Target { image, now_ms, .. } = target;
        let last = indices.last().and_then(|index| usize::try_from(*index).ok());
        let broker_id = self.settings.broker_id;
        let mut hosted = self.topic_by_id(topic.id);
        let mut settings = None;
        let keys = self.settings.snapshot_settings(image, &topic.name, self.cluster.has_store());
        for index in indices {
            self.state_changes.fetch_add(1, Ordering::Relaxed);
            let Some(partition) = topic.partition(*index) else { continue };
            if !partition.replicas.contains(&broker_id) {
                if let Some(hosted) = &hosted {
                    self.stop_replica(hosted, *index, now_ms);
                }
                continue;
            }
            let hosted = hosted.get_or_insert_with(|| {
                let hosted = Arc::new(TopicReplicas::new(Arc::clone(&topic.name), topic.id));
                self.topics.insert(&hosted);
                hosted
            });
            hosted.grow(last.unwrap_or_default());
            self.detach_if_unchecked(hosted, *index, partition, target);
            if let ReplicaState::Absent | ReplicaState::Planned | ReplicaState::Loading =
                hosted.replica(*index)
            {
                let (settings, tiering) = settings.get_or_insert_with(|| {
                    let settings = Arc::new(self.settings.topic(image, &topic.name));
                    (settings, self.settings.tiering(image, &topic.name))
                });
                let replica = self.host(hosted, *index, partition, settings, target);
                // Apply the tiering settings and the assignment before requests can find the
                // partition.
                if let ReplicaState::Online(partition) = &replica {
                    match partition.begin_update() {
                        Some(update) => update.configure(Arc::clone(settings), *tiering, keys),
                        None => self.defer_update(partition),
                    }
                }
                self.assign(&replica, image, partition, keys);
                if let ReplicaState::Online(partition) = &replica {
                    self.resume_move(partition, now_ms);
                }
                hosted.set(*index, replica);
            } else {
                self.assign(&hosted.replica(*index), image, partition, keys);
            }
        }
        self.reconcile_remote_tasks();
    }

    fn stop_replica(&self, topic: &TopicReplicas, index: i32, now_ms: i64) {
        let replica = topic.replica(index);
        topic.set(index, ReplicaState::Absent);
        self.delete_replica(topic, index, replica, now_ms);
    }

    /// Deletes everything that this broker stores under a replica's name, regardless of the
    /// replica's state.
    fn delete_replica(
        &self,
        topic: &TopicReplicas,
        index: i32,
        replica: ReplicaState,
        now_ms: i64,
    ) {
        let name = TopicPartition::new(Arc::clone(&topic.name), index);
        match replica {
            ReplicaState::Absent => return,
            ReplicaState::Planned => {}
            ReplicaState::Online(partition) => self.delete_or_defer(partition, now_ms),
            ReplicaState::Loading => self.delete_when_loaded(&name, topic.id),
            ReplicaState::Offline => {
                self.missing.lock().remove(&name);
                self.jobs.forget(&name);
                if self.failed.lock().contains_key(&name) {
                    // A log that may be the last copy is set aside instead.
                    if !self.awaits_recovery(&name, Some(topic.id)) {
                        self.delete_when_loaded(&name, topic.id);
                    }
                    self.discard_failed(&name);
                }
            }
        }
        self.remove_leftover_future_log(&name, now_ms);
    }

    /// Attaches a newly opened log to its partition. The caller holds the `changing` lock.
    pub(super) fn attach_opened_log(&self, name: &TopicPartition) {
        let image = self.image.lock().clone();
        if let Some(image) = image {
            if let Some(topic) = image.topics.by_name(&name.topic) {
                let indices = BTreeSet::from([name.partition]);
                let now_ms = self.environment.clock.now_ms();
                let target =
                    Target { image: &image, creation_mode: CreationMode::Immediate, now_ms };
                self.reconcile_partitions(topic, &indices, target);
            }
            if self.is_caught_up() && !self.hosts(name) {
                let unclaimed = self.unclaimed.lock().remove(name);
                if let Some(UnclaimedLog { directory, log }) = unclaimed {
                    self.discard(directory, log);
                }
                self.discard_failed(name);
            }
        }
    }

    /// Registers an opened log from disk.
    pub(super) fn register_log(&self, directory: usize, log: Log) {
        self.unclaimed.lock().insert(log.partition().clone(), UnclaimedLog { directory, log });
    }

    /// Hosts a partition, using its loaded log or creating a new log now or in the background.
    fn host(
        &self,
        topic: &TopicReplicas,
        index: i32,
        image: &PartitionImage,
        settings: &Arc<TopicSettings>,
        target: Target<'_>,
    ) -> ReplicaState {
        let name = TopicPartition::new(Arc::clone(&topic.name), index);
        if self.claim_failed(&name, topic.id) {
            return ReplicaState::Offline;
        }
        if self.loading.is_waiting(&name) {
            return ReplicaState::Loading;
        }
        let claimed = self
            .claim(&name, topic.id)
            .and_then(|found| self.keep_unless_outdated(found, topic.id, image, &settings.log));
        let is_new = claimed.is_none();
        if is_new && target.creation_mode == CreationMode::Background {
            self.creation.plan(topic.id, index);
            return ReplicaState::Planned;
        }
        let Some(UnclaimedLog { directory, log }) = claimed.or_else(|| {
            let assigned = image.directory_of(self.settings.broker_id);
            let is_restoring = self.needs_restore_marker(target.image, &topic.name, image);
            let created =
                self.create(&name, topic.id, assigned, settings, is_restoring, target.now_ms)?;
            // Creation adopts a future log, and reopens a log that could not be set aside.
            let kept = self.keep_unless_outdated(created, topic.id, image, &settings.log);
            if kept.is_none() {
                self.missing.lock().insert(name.clone());
            }
            kept
        }) else {
            return ReplicaState::Offline;
        };
        self.mark_new_copy(&log, image);
        self.requested_directories.forget(&name);
        let generation =
            if is_new { self.created_logs.fetch_add(1, Ordering::Relaxed) + 1 } else { 0 };
        let identity = PartitionIdentity {
            topic: Arc::clone(&topic.name),
            topic_id: topic.id,
            index,
            broker_id: self.settings.broker_id,
            generation,
        };
        let services = Services {
            flusher: self.flusher.clone(),
            jobs: Arc::clone(&self.jobs),
            cluster: Arc::clone(&self.cluster),
            slot: self.states.slot(directory),
        };
        let partition = Partition::new(identity, log, Arc::clone(settings), services);
        if is_new {
            partition.mark_log_new();
        }
        if is_new || self.can_rebuild(&name, topic.id, image) {
            partition.mark_checked(image.partition_epoch);
        }
        let partition = Arc::new(partition);
        self.wals.register(&partition);
        ReplicaState::Online(partition)
    }

    /// Returns true if a new log may have to be filled from object storage, because this broker has
    /// won an unclean election or may yet win one. A diskless partition always recovers.
    fn needs_restore_marker(
        &self,
        image: &MetadataImage,
        topic: &str,
        partition: &PartitionImage,
    ) -> bool {
        let is_recovering_here = partition.leader == self.settings.broker_id
            && partition.leader_recovery == LeaderRecovery::Recovering;
        let is_complete = !is_recovering_here
            && partition.has_leader()
            && partition.isr.contains(&self.settings.broker_id);
        if is_complete || !self.cluster.has_store() {
            return false;
        }
        let settings = self.settings.snapshot_settings(image, topic, true);
        !settings.is_diskless
            && (is_recovering_here || !partition.has_leader() || settings.snapshots_enabled)
    }

    /// Creates a log in the first candidate directory where creation succeeds.
    fn create(
        &self,
        name: &TopicPartition,
        topic_id: Uuid,
        assigned: Option<Uuid>,
        settings: &TopicSettings,
        is_restoring: bool,
        now_ms: i64,
    ) -> Option<UnclaimedLog> {
        let candidates = self.candidate_directories(name, assigned);
        if self.postpone_creation(name, topic_id, &candidates) {
            return None;
        }
        // Log only the first failure, because creation is retried every few seconds and may fail
        // for days.
        let is_first = !self.missing.lock().contains(name);
        if candidates.is_empty() && is_first {
            tracing::error!(partition = %name, "cannot create a log: its directory is offline");
        }
        let mut full_directory = None;
        for directory in candidates {
            let log_directory = &self.directories[directory].log_directory;
            let config = Arc::clone(&settings.log);
            if Some(self.directories[directory].id) == assigned
                && let Some(log) =
                    self.adopt_future_log(name, topic_id, directory, Arc::clone(&config), now_ms)
            {
                return Some(UnclaimedLog { directory, log });
            }
            let created = if is_restoring {
                let unique = self.unique_suffix();
                log_directory.create_restoring_log(name, topic_id, config, &unique, now_ms)
            } else {
                log_directory.create_log(name, Some(topic_id), config, now_ms)
            };
            match created {
                Ok(log) => {
                    self.jobs.creation.succeeded(name);
                    return Some(UnclaimedLog { directory, log });
                }
                Err(error) => {
                    if is_first {
                        tracing::error!(partition = %name, %error, "cannot create a log, will retry");
                    }
                    if error.is_disk_full() {
                        full_directory = Some(directory);
                    }
                    self.jobs.creation.failed(name, &error);
                    self.states.report(directory, &error);
                }
            }
        }
        if let Some(directory) = full_directory {
            self.report_no_space_for_log(topic_id, name.partition, directory);
        }
        self.missing.lock().insert(name.clone());
        None
    }

    /// Takes a partition's loaded log. A log from another topic with the same name is discarded.
    fn claim(&self, name: &TopicPartition, topic_id: Uuid) -> Option<UnclaimedLog> {
        let UnclaimedLog { directory, mut log } = self.unclaimed.lock().remove(name)?;
        let owner = log.topic_id().or_else(|| self.former_topic_id(directory, name));
        let may_be_foreign = match owner {
            Some(owner) => owner != topic_id,
            None => self.has_lost_topic_id(directory, &log),
        };
        if may_be_foreign {
            if owner.is_none() {
                tracing::warn!(
                    partition = %name,
                    "a log that was never synced has lost its topic ID, so it may belong to a \
                     deleted topic: the replica starts empty"
                );
            }
            self.discard(directory, log);
            return None;
        }
        // The replica may have been reassigned away and back while its log was loading.
        self.take_pending_deletion(name, owner);
        if log.topic_id().is_none()
            && let Err(error) = log.assign_topic_id(topic_id)
        {
            tracing::error!(partition = %name, %error, "cannot use the log of a partition");
        }
        Some(UnclaimedLog { directory, log })
    }

    fn reconfigure(&self, changed: &BTreeSet<ConfigResource>, image: &MetadataImage) {
        let topic_resources = changed.iter().filter(|each| each.kind == ResourceType::Topic);
        for ConfigResource { name, .. } in topic_resources {
            self.cluster.throttles.configure_topic(image, name, self.settings.broker_id);
        }
        let own = self.settings.broker_id.to_string();
        let is_ours = |resource: &ConfigResource| {
            resource.kind == ResourceType::Broker
                && (resource.name.is_empty() || resource.name == own)
        };
        let topics: Vec<Arc<TopicReplicas>> = if changed.iter().any(is_ours) {
            image.topics.iter().filter_map(|topic| self.topic_by_id(topic.id)).collect()
        } else {
            let topics = changed.iter().filter(|each| each.kind == ResourceType::Topic);
            topics.filter_map(|each| self.topic(&each.name)).collect()
        };
        for topic in topics {
            self.configure_partitions(&topic.name, &topic.online(), image);
        }
    }

    /// Applies a topic's settings to some of its partitions.
    pub(super) fn configure_partitions(
        &self,
        topic: &str,
        partitions: &[Arc<Partition>],
        image: &MetadataImage,
    ) {
        let settings = Arc::new(self.settings.topic(image, topic));
        let tiering = self.settings.tiering(image, topic);
        let snapshots = self.settings.snapshot_settings(image, topic, self.cluster.has_store());
        for partition in partitions {
            match partition.begin_update() {
                Some(update) => update.configure(Arc::clone(&settings), tiering, snapshots),
                None => self.defer_update(partition),
            }
        }
    }

    pub(super) fn assign(
        &self,
        replica: &ReplicaState,
        metadata: &MetadataImage,
        image: &PartitionImage,
        snapshot_settings: SnapshotSettings,
    ) {
        let ReplicaState::Online(partition) = replica else { return };
        self.compare_assignment(partition, image);
        let assignment = Assignment {
            leader: image.leader,
            leader_epoch: image.leader_epoch,
            partition_epoch: image.partition_epoch,
            replicas: image.replicas.clone(),
            isr: image.isr.clone(),
            has_eligible_replicas: !image.elr.is_empty(),
            is_recovering: image.leader_recovery == LeaderRecovery::Recovering,
            mirror: MirrorRole::find(metadata, partition.key()),
        };
        let topic = partition.topic();
        if assignment.mirror.is_some() {
            self.configure_partitions(topic, std::slice::from_ref(partition), metadata);
        }
        let index = partition.index();
        let leader = image.leader;
        let leader_epoch = image.leader_epoch;
        let Some(update) = partition.begin_update() else { return self.defer_update(partition) };
        match update.assign(assignment, snapshot_settings) {
            Ok(()) => {
                tracing::debug!(%topic, partition = index, leader = leader.0, leader_epoch = leader_epoch.0, "assigned");
                if let Some(fetchers) = self.fetchers.get() {
                    fetchers.follow(partition, leader, leader_epoch);
                }
            }
            Err(error) => {
                tracing::error!(%topic, partition = index, %error, "cannot become leader: the log cannot be written");
                partition.report(&error);
            }
        }
    }
}
