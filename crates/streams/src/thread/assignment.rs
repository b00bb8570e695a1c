//! Applies an assignment by creating, restoring, starting and closing the thread's tasks.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use ottla_client::admin::TopicOffset;
use ottla_client::{TopicPartition, Uuid};
use ottla_streams_core::assignor::error_code;
use ottla_streams_core::task::{Task, TaskId};
use ottla_streams_core::topology::TaskOptions;
use ottla_streams_core::{Error, ErrorKind, Result};

use super::restore::Changelog;
use super::tasks::{LocalTask, TaskRole};
use super::worker::Worker;
use crate::application::Application;
use crate::errors::{client_error, streams_error};
use crate::progress::{self, Start};
use crate::state::ThreadState;
use crate::state_dir::{
    EngineOptions, OpenError, Positions, TaskState, TopicIds, has_diverged,
    topic_with_expired_tombstones,
};
use crate::task_assignor::ReceivedAssignment;
use crate::{batch_settings, topics};

/// A task's on-disk state, and what remains to be restored.
struct LocalState {
    state: Option<TaskState>,
    changelogs: Vec<Changelog>,
}

impl Worker<'_> {
    /// Creates and closes tasks to match the latest assignment.
    pub async fn apply_assignment(&mut self) -> Result<()> {
        let ReceivedAssignment { partitions, info } = self.handle.assignment();
        self.check_assignment_error(info.error_code).await?;
        self.next_rebalance_ms = info.next_rebalance_ms;
        // Creating tasks can outlast the transaction timeout. It opens stores, and waits for the
        // transactions of other members.
        if self.shared.output.lock().await.has_open_transaction() {
            if self.consumer.is_rebalancing() {
                // A commit would race with the next generation, which brings its own assignment.
                return Ok(());
            }
            self.commit().await?;
        }
        let active = info.tasks(&partitions)?;
        let standby = info.standby_tasks;
        let present = {
            let mut tasks = self.shared.tasks.lock();
            for id in tasks.ids() {
                if !active.contains_key(&id) && !standby.contains_key(&id) {
                    tasks.remove(id);
                    self.handle.meters.task_closed.record(1, 0, Duration::ZERO, self.now());
                }
            }
            tasks.roles()
        };
        self.restorer.retain(&present.keys().copied().collect()).await?;
        *self.shared.input_cluster.lock() = Some(self.consumer.cluster().clone());
        self.is_assigned = true;
        self.application.mark_joined();
        self.rejected_since = None;
        self.waits_for_state = false;
        self.history = None;
        let mut uncommitted = Vec::new();
        for (id, partitions) in active {
            let partitions = partitions
                .into_iter()
                .map(|(topic, partition)| TopicPartition { topic, partition })
                .collect();
            match present.get(&id) {
                None => {
                    let created = self.create_task(id, partitions, TaskRole::Restoring).await?;
                    self.waits_for_state |= created.is_none();
                    uncommitted.extend(created.into_iter().flatten());
                }
                Some(TaskRole::Standby) if self.reads_changelog(id) => {
                    self.shared.tasks.lock().remove(id);
                    let created = self.create_task(id, partitions, TaskRole::Restoring).await?;
                    self.waits_for_state |= created.is_none();
                    uncommitted.extend(created.into_iter().flatten());
                }
                Some(role) => {
                    // A new topic may match a source pattern, or a topic may have been deleted.
                    let added = self.shared.tasks.lock().assign(id, partitions);
                    let committed = self.offsets_to_resume(added.clone()).await?;
                    uncommitted.extend(without_offset(added, &committed));
                    if let Some(task) = self.shared.tasks.lock().get_mut(id) {
                        task.resume_from(&committed);
                        if *role == TaskRole::Standby {
                            task.role = TaskRole::Restoring;
                        }
                    }
                    if *role == TaskRole::Standby {
                        self.restorer.promote(id).await?;
                    }
                }
            }
        }
        for id in standby.keys().filter(|id| !present.contains_key(id)) {
            let created = self.create_task(*id, BTreeSet::new(), TaskRole::Standby).await?;
            self.waits_for_state |= created.is_none();
        }
        self.start_partitions(uncommitted).await?;
        let image = self.consumer.cluster().metadata();
        let has_patterns = !self.application.topology.source_patterns()?.is_empty();
        self.application.sources.lock().record(&image, has_patterns);
        let is_new = |id: &TaskId| present.get(id).is_none_or(|role| *role == TaskRole::Standby);
        let new = self.shared.tasks.lock().partitions_of(is_new);
        self.add_backlog(&new).await;
        let threads = self.application.threads.lock().len().max(1);
        self.shared.tasks.lock().limit_caches(self.application.settings.cache_bytes / threads);
        self.pause_full_partitions()
    }

    /// Handles the error code that the group leader sent with the assignment.
    async fn check_assignment_error(&self, code: i32) -> Result<()> {
        let error = match code {
            error_code::NONE => return Ok(()),
            error_code::INCOMPLETE_SOURCE_TOPIC_METADATA => Error::new(
                ErrorKind::MissingSourceTopic,
                "One or more source topics were missing during rebalance",
            ),
            error_code::SHUTDOWN_REQUESTED => {
                tracing::error!(
                    thread = self.handle.name(),
                    "shutdown of the application requested by another instance"
                );
                Application::on_shutdown_requested(self.application);
                return Ok(());
            }
            _ => streams_error(
                "Hit an unexpected exception during task assignment phase of rebalance",
            ),
        };
        // Only the group leader knows the cause, but any instance can check the topics.
        let mut reason = self.application.assignment_error.lock().clone();
        if reason.is_none() {
            reason = topics::plan(self.application, BTreeMap::new()).await.err();
        }
        Err(match reason {
            Some(reason) => {
                let message = format!("{}: {}", error.message(), reason.message());
                Error::new(error.kind(), message).caused_by(reason)
            }
            None => error,
        })
    }

    /// Returns true if a source topic doubles as the changelog of one of the task's stores. A
    /// standby task skips such changelogs, because it does not know how far the active task has
    /// processed them.
    fn reads_changelog(&self, id: TaskId) -> bool {
        self.changelogs(id).values().any(|changelog| self.reads(changelog))
    }

    fn reads(&self, partition: &TopicPartition) -> bool {
        self.subtopologies.iter().any(|subtopology| subtopology.sources.contains(&partition.topic))
    }

    /// Returns a task's changelog partitions by store name.
    fn changelogs(&self, id: TaskId) -> BTreeMap<Arc<str>, TopicPartition> {
        let own = self.subtopologies.iter().filter(|subtopology| subtopology.id == id.subtopology);
        let changelogs = own.flat_map(|subtopology| &subtopology.changelogs).map(|changelog| {
            let partition = TopicPartition::new(Arc::clone(&changelog.topic), id.partition);
            (Arc::clone(&changelog.store), partition)
        });
        changelogs.collect()
    }

    /// Creates a task and starts restoring its stores. Returns the task's partitions that have no
    /// committed offset, or `None` if another thread still has its state open.
    async fn create_task(
        &mut self,
        id: TaskId,
        partitions: BTreeSet<TopicPartition>,
        role: TaskRole,
    ) -> Result<Option<Vec<TopicPartition>>> {
        let subtopology = usize::try_from(id.subtopology).unwrap_or_default();
        let Some(topology) = self.application.topology.subtopology(subtopology) else {
            return Ok(Some(Vec::new()));
        };
        let options = TaskOptions {
            id,
            wall_clock: self.now(),
            emit_interval: self.application.settings.emit_interval,
        };
        let mut task = topology.task(&self.application.config, &options)?;
        let changelogs = self.changelogs(id);
        self.application.global.attach_to(&mut task);
        task.count_partitions_by(if task.needs_completeness() {
            self.input_partition_count()
        } else {
            self.application.partition_count()
        });
        if self.application.settings.records_debug_metrics {
            let uncommitted = Instant::now();
            task.measure_by(Arc::new(move || uncommitted.elapsed()));
        }
        let committed = self.offsets_to_resume(partitions.iter().cloned().collect()).await?;
        let uncommitted = without_offset(partitions.iter().cloned().collect(), &committed);
        let opened_at = self.now();
        let Some(found) = self.open_state(id, &task, &changelogs).await? else { return Ok(None) };
        // The consumer reports a recreated source topic that doubles as a changelog.
        let logged = changelogs.iter().filter(|(_, changelog)| !self.reads(changelog));
        let logged: Vec<_> = logged.map(|(store, _)| Arc::clone(store)).collect();
        let topic_ids = self.topic_ids(&changelogs, &logged).await?;
        progress::check_changelogs(self.application, topic_ids).await?;
        if let Some(state) = &found.state {
            for store in task.stores_on_disk() {
                state.rows(&store).into_iter().for_each(|rows| task.keep_on_disk(&store, rows));
            }
        }
        let positions = found.changelogs.iter().map(Changelog::first_position).collect();
        self.restorer.register(id, found.changelogs, role).await?;
        let mut task = LocalTask::new(task, partitions, role, changelogs, found.state, positions);
        task.set_opened_at(opened_at);
        task.resume_from(&committed);
        self.shared.tasks.lock().add(id, task);
        self.handle.meters.task_created.record(1, 0, Duration::ZERO, self.now());
        Ok(Some(uncommitted))
    }

    /// Returns the committed offset for each partition that has one. Waits for pending
    /// transactional offset commits.
    pub async fn committed_offsets(
        &mut self,
        partitions: Vec<TopicPartition>,
    ) -> Result<Vec<TopicOffset>> {
        if partitions.is_empty() {
            return Ok(Vec::new());
        }
        let committed = self.consumer.committed_topic_offsets(&partitions).await;
        committed.map_err(|error| client_error(&error))
    }

    /// Returns the committed offsets of changelogs that are also source topics, defaulting to 0.
    async fn restore_limits(
        &mut self,
        changelogs: &BTreeMap<Arc<str>, TopicPartition>,
    ) -> Result<Positions> {
        let read: Vec<_> =
            changelogs.values().filter(|partition| self.reads(partition)).cloned().collect();
        let mut limits: Positions = read.iter().map(|partition| (partition.clone(), 0)).collect();
        let committed = self.committed_offsets(read.clone()).await?;
        for (partition, (_, start)) in self.stored_starts(&without_offset(read, &committed)).await?
        {
            if let Start::Lost(commit) = start {
                limits.insert(partition, commit.offset);
            }
        }
        let committed = committed.into_iter();
        limits.extend(committed.map(|committed| (committed.partition, committed.offset.offset)));
        Ok(limits)
    }

    /// Opens a task's local state and determines the changelog ranges to restore. Returns `None`
    /// while another thread has the state open.
    async fn open_state(
        &mut self,
        id: TaskId,
        task: &Task,
        changelogs: &BTreeMap<Arc<str>, TopicPartition>,
    ) -> Result<Option<LocalState>> {
        let limits = self.restore_limits(changelogs).await?;
        let stores = task.stores_on_disk();
        let directory = self.application.directory.lock().clone();
        let (false, Some(directory)) = (stores.is_empty(), directory) else {
            let changelogs =
                self.restorer.find_ranges(changelogs, &Positions::new(), &limits).await?;
            return Ok(Some(LocalState {
                state: None,
                changelogs: changelogs.unwrap_or_default(),
            }));
        };
        let dir = directory.task_path(id);
        let delete = || {
            let is_deleted = directory.delete(&id.to_string(), Duration::ZERO);
            // If the state is locked, another thread has opened it in the meantime.
            if !is_deleted && TaskState::lock(&dir).is_some() {
                Err(streams_error(format!("the local state of task {id} cannot be deleted")))
            } else {
                Ok(())
            }
        };
        let can_be_restored = stores.iter().all(|store| changelogs.contains_key(store));
        let topics = self.topic_ids(changelogs, &stores).await?;
        loop {
            let state = match TaskState::open_with(&dir, &stores, self.engine_options(id, task)) {
                Ok(state) => state,
                Err(OpenError::Locked) => return Ok(None),
                Err(OpenError::Corrupt(error)) if can_be_restored => {
                    tracing::warn!(
                        thread = self.handle.name(), task = %id, %error,
                        "local state is damaged; deleting and restoring it"
                    );
                    delete()?;
                    continue;
                }
                Err(OpenError::Corrupt(error) | OpenError::Failed(error)) => return Err(error),
            };
            let positions = state.positions_where(|partition| {
                let mut stores = changelogs.iter().filter(|(_, changelog)| *changelog == partition);
                stores.any(|(store, _)| state.had_store(store))
            })?;
            if state.matches_topic_ids(&topics)?
                && let Some(changelogs) =
                    self.restorer.find_ranges(changelogs, &positions, &limits).await?
                && !has_diverged(&self.application.admin, &state, &positions).await?
            {
                // State without positions is restored from the beginning.
                let now = self.now();
                let current_at = state.current_at()?.filter(|_| !positions.is_empty());
                let current_at = current_at.unwrap_or(now);
                if let Some(topic) =
                    self.expired_changelog(&changelogs, &positions, now - current_at).await?
                {
                    if can_be_restored {
                        tracing::warn!(
                            thread = self.handle.name(), task = %id, topic,
                            "local state is older than delete.retention.ms and may have missed deletions; deleting and restoring it"
                        );
                        drop(state);
                        delete()?;
                        continue;
                    }
                    tracing::warn!(
                        thread = self.handle.name(), task = %id, topic,
                        "local state is older than delete.retention.ms and may have missed deletions; keeping it because a store has no changelog"
                    );
                }
                state.set_current_at(current_at)?;
                state.save_topic_ids(&topics)?;
                return Ok(Some(LocalState { state: Some(state), changelogs }));
            }
            tracing::warn!(
                thread = self.handle.name(), task = %id,
                "local state does not belong to the changelogs; deleting and restoring it"
            );
            drop(state);
            delete()?;
        }
    }

    /// Returns a changelog that may have lost tombstones after the positions of state with this age.
    async fn expired_changelog(
        &self,
        changelogs: &[Changelog],
        positions: &Positions,
        age_ms: i64,
    ) -> Result<Option<String>> {
        // A transaction's marker follows the position of its last record.
        let markers = i64::from(self.application.settings.exactly_once);
        let behind = changelogs.iter().filter(|changelog| changelog.remaining() > markers);
        let behind: Vec<_> = behind.map(|changelog| changelog.first_position().0).collect();
        let resumed = behind.iter().filter(|partition| positions.contains_key(partition));
        let topics = resumed.map(|partition| &*partition.topic).collect();
        topic_with_expired_tombstones(&self.application.admin, topics, age_ms).await
    }

    fn engine_options(&self, id: TaskId, task: &Task) -> EngineOptions {
        if !task.has_batch_stages() {
            return EngineOptions::default();
        }
        let own = self.subtopologies.iter().filter(|subtopology| subtopology.id == id.subtopology);
        let partitions = own.flat_map(|subtopology| subtopology.repartitions.values().flatten());
        let tasks = partitions.max().map_or(1, |count| count.unsigned_abs() as usize);
        let cache_bytes = self.application.settings.cache_bytes;
        let topology = &self.application.topology;
        batch_settings::engine_options(topology, cache_bytes, tasks, task.stores_on_disk().len())
    }

    /// Returns the topic IDs of the stores' changelogs, omitting topics for which the brokers
    /// report no ID.
    async fn topic_ids(
        &self,
        changelogs: &BTreeMap<Arc<str>, TopicPartition>,
        stores: &[Arc<str>],
    ) -> Result<TopicIds> {
        let topics: Vec<&str> = stores
            .iter()
            .filter_map(|store| changelogs.get(store))
            .map(|changelog| &*changelog.topic)
            .collect();
        if topics.is_empty() {
            return Ok(TopicIds::new());
        }
        let image = self
            .application
            .admin
            .cluster()
            .metadata_of(&topics)
            .await
            .map_err(|error| client_error(&error))?;
        let known = topics.iter().filter_map(|topic| image.topic(topic));
        let ids = known.map(|topic| (Arc::clone(&topic.name), topic.topic_id));
        Ok(ids.filter(|(_, id)| *id != Uuid::ZERO).collect())
    }

    /// Runs one restoration step and starts any fully restored tasks.
    pub async fn restore(&mut self) -> Result<()> {
        if !self.restorer.is_idle() {
            let meters = &self.handle.meters;
            let activity =
                if self.restorer.is_restoring_active() { &meters.restore } else { &meters.update };
            let uncommitted = Instant::now();
            let records = self.restorer.step(&self.shared.tasks).await?;
            let saving = self.restorer.take_saving_time();
            let now = self.now();
            activity.record(1, records, uncommitted.elapsed().saturating_sub(saving), now);
            if records > 0 {
                self.task_timeout.clear();
            }
            meters.checkpoint.record(1, 0, saving, now);
        }
        let all_run = {
            let mut tasks = self.shared.tasks.lock();
            for (id, role) in tasks.roles() {
                if role != TaskRole::Restoring || self.restorer.is_restoring(id) {
                    continue;
                }
                if let Some(task) = tasks.get_mut(id) {
                    if task.task.has_batch_stages() {
                        // Restoration may have taken long, and a stage measures idleness from its start.
                        task.task.set_time(self.now());
                    }
                    task.task.init()?;
                    task.role = TaskRole::Running;
                    tracing::info!(thread = self.handle.name(), task = %id, "task running");
                }
            }
            tasks.are_all_running()
        };
        let is_running = self.is_assigned && !self.waits_for_state && all_run;
        let state = if is_running { ThreadState::Running } else { ThreadState::Starting };
        if self.handle.set_state(state) {
            if is_running {
                self.task_timeout.clear();
                self.application.set_retriable_error(None);
                self.handle.set_lagging(self.handle.lagging_since().is_some());
            }
            self.application.on_thread_state_change();
        }
        Ok(())
    }
}

/// Returns the partitions that have no committed offset.
fn without_offset(
    mut partitions: Vec<TopicPartition>,
    committed: &[TopicOffset],
) -> Vec<TopicPartition> {
    partitions.retain(|partition| committed.iter().all(|known| known.partition != *partition));
    partitions
}
