//! Global stores. Every instance reads all partitions of their topics and shares the stores among
//! its tasks.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ottla_client::cluster::MetadataImage;
use ottla_client::{Consumer, Error as ClientError, TopicPartition, Uuid};
use ottla_streams_core::store::{Bounds, RowChange, StoredRange, StoredRows};
use ottla_streams_core::task::{Task, TaskId};
use ottla_streams_core::topology::{GlobalStore, TaskOptions};
use ottla_streams_core::{Error, Result};
use parking_lot::{Mutex, RwLock};
use tokio::sync::watch;

use crate::application::Application;
use crate::errors::{client_error, streams_error};
use crate::state::State;
use crate::state_dir::{
    LeaderEpochs, OpenError, Positions, TaskState, TopicIds, has_diverged,
    topic_with_expired_tombstones,
};
use crate::task_timeout::TaskTimeout;
use crate::thread::to_input_record;
use crate::topics::TOPIC_PROPAGATION_TIMEOUT;

/// Name of the global stores' directory, next to the task directories.
pub(crate) const DIRECTORY: &str = "global";
/// Poll timeout, also used as the retry backoff.
const POLL_TIMEOUT: Duration = Duration::from_millis(100);

/// The contents of the global stores, shared with readers.
pub(crate) struct GlobalStores {
    stores: Vec<GlobalStore>,
    memory: BTreeMap<Arc<str>, SharedRows>,
    state: Mutex<Option<Arc<TaskState>>>,
    /// True once all topics have been read up to their end offsets.
    is_ready: watch::Sender<bool>,
}

impl GlobalStores {
    pub fn new(stores: Vec<GlobalStore>) -> Self {
        let in_memory = stores.iter().filter(|store| !store.is_on_disk);
        let memory =
            in_memory.map(|store| (Arc::clone(&store.name), SharedRows::default())).collect();
        let is_ready = watch::Sender::new(stores.is_empty());
        Self { stores, memory, state: Mutex::default(), is_ready }
    }

    pub fn is_empty(&self) -> bool {
        self.stores.is_empty()
    }

    /// True if one of the stores has this name.
    pub fn contains(&self, name: &str) -> bool {
        self.stores.iter().any(|store| *store.name == *name)
    }

    /// Returns true if `topic` populates a persistent store.
    fn is_on_disk(&self, topic: &str) -> bool {
        self.stores.iter().any(|store| store.is_on_disk && *store.topic == *topic)
    }

    /// Waits until the stores can be read.
    pub async fn ready(&self) {
        // The sender lives as long as `self`.
        let _ = self.is_ready.subscribe().wait_for(|is_ready| *is_ready).await;
    }

    /// Returns the topic IDs, omitting topics for which the brokers report no ID.
    fn topic_ids(&self, image: &MetadataImage) -> TopicIds {
        let topics = self.stores.iter().filter_map(|store| image.topic(&store.topic));
        let ids = topics.map(|topic| (Arc::clone(&topic.name), topic.topic_id));
        ids.filter(|(_, id)| *id != Uuid::ZERO).collect()
    }

    /// Clears the stores populated from a deleted topic.
    fn clear_topic(&self, topic: &str) -> Result<()> {
        let state = self.state.lock().clone();
        for store in self.stores.iter().filter(|store| *store.topic == *topic) {
            if let Some(rows) = self.memory.get(&store.name) {
                rows.0.write().clear();
                continue;
            }
            let Some(state) = &state else { continue };
            let Some(rows) = state.rows(&store.name) else { continue };
            loop {
                let all = rows.range((Bound::Unbounded, Bound::Unbounded));
                let deleted = all
                    .take(BATCH_ROWS)
                    .map(|row| Ok((row?.0, None)))
                    .collect::<Result<Vec<RowChange>>>()?;
                if deleted.is_empty() {
                    break;
                }
                state.write(
                    vec![(Arc::clone(&store.name), deleted)],
                    &Positions::new(),
                    &LeaderEpochs::default(),
                )?;
            }
        }
        Ok(())
    }

    /// Gives a task access to all global stores.
    pub fn attach_to(&self, task: &mut Task) {
        let state = self.state.lock().clone();
        for store in &self.stores {
            let rows = match self.memory.get(&store.name) {
                Some(rows) => Some(Box::new(rows.clone()) as Box<dyn StoredRows>),
                None => state.as_ref().and_then(|state| state.rows(&store.name)),
            };
            rows.into_iter().for_each(|rows| task.keep_on_disk(&store.name, rows));
        }
    }
}

/// Number of rows copied at a time, since a reader may only need the first few.
const BATCH_ROWS: usize = 500;

/// In-memory rows shared by multiple tasks.
#[derive(Clone, Default)]
struct SharedRows(Arc<RwLock<BTreeMap<Bytes, Bytes>>>);

impl SharedRows {
    fn apply(&self, changes: Vec<RowChange>) {
        let mut rows = self.0.write();
        for (key, value) in changes {
            match value {
                // The key is a slice of a buffer with all changed keys, which it would keep alive.
                Some(value) => rows.insert(Bytes::copy_from_slice(&key), value),
                None => rows.remove(&key),
            };
        }
    }
}

impl StoredRows for SharedRows {
    fn get(&self, key: &Bytes) -> Result<Option<Bytes>> {
        Ok(self.0.read().get(key).cloned())
    }

    fn range(&self, bounds: Bounds) -> StoredRange<'_> {
        let (mut from, to) = bounds;
        let mut has_ended = false;
        let batches = std::iter::from_fn(move || {
            if has_ended {
                return None;
            }
            let rows = self.0.read();
            let found: Vec<_> = rows
                .range((from.clone(), to.clone()))
                .take(BATCH_ROWS)
                .map(|(key, value)| (key.clone(), value.clone()))
                .collect();
            has_ended = found.len() < BATCH_ROWS;
            if let Some((last, _)) = found.last() {
                from = Bound::Excluded(last.clone());
                // `BTreeMap::range` can panic if the start and end bounds are equal.
                has_ended |= matches!(&to, Bound::Included(to) | Bound::Excluded(to) if to <= last);
            }
            Some(found)
        });
        Box::new(batches.flatten().map(Ok))
    }

    fn approximate_len(&self) -> usize {
        self.0.read().len()
    }
}

/// Consumer for the global topics. Retries while the cluster is unavailable.
struct GlobalConsumer<'a> {
    application: &'a Arc<Application>,
    consumer: Consumer,
    task_timeout: TaskTimeout,
}

impl<'a> GlobalConsumer<'a> {
    fn new(application: &'a Arc<Application>) -> Result<Self> {
        let mut config = application.settings.global_consumer.clone();
        config.client.client_id = format!("{}-global-consumer", application.client_id);
        let consumer = Consumer::new(config).map_err(|error| client_error(&error))?;
        Ok(Self { application, consumer, task_timeout: TaskTimeout::default() })
    }

    /// Retries a request until it succeeds or fails permanently.
    async fn retry<T>(
        &mut self,
        mut request: impl AsyncFnMut(&mut Consumer) -> std::result::Result<T, ClientError>,
    ) -> Result<T> {
        loop {
            let error = match request(&mut self.consumer).await {
                Ok(response) => {
                    self.task_timeout.clear();
                    return Ok(response);
                }
                Err(error) => error,
            };
            self.task_timeout.check(client_error(&error), self.application).await?;
            tracing::warn!(%error, "cannot read the topics of global stores, will retry");
            tokio::time::sleep(POLL_TIMEOUT).await;
        }
    }

    /// Returns the partitions of all global topics.
    async fn partitions(&mut self) -> Result<Vec<TopicPartition>> {
        let application = self.application;
        let topics: BTreeSet<_> =
            application.global.stores.iter().map(|store| &store.topic).collect();
        let mut partitions = Vec::new();
        for topic in topics {
            let known = self.retry(async |consumer| {
                consumer.cluster().metadata_once_known(&[topic], TOPIC_PROPAGATION_TIMEOUT).await
            });
            let found = known.await?.partitions_of(topic);
            if found.is_empty() {
                return Err(streams_error(format!(
                    "There are no partitions available for topic {topic}"
                )));
            }
            partitions.extend(found);
        }
        Ok(partitions)
    }
}

/// Thread that keeps the global stores up to date.
struct GlobalThread<'a> {
    reader: GlobalConsumer<'a>,
    task: Task,
    topics: TopicIds,
    /// The last metadata image checked for recreated topics.
    checked_image: Arc<MetadataImage>,
}

/// Starts the thread, if there are global stores.
pub(crate) fn start(application: &Arc<Application>) -> Result<()> {
    if application.global.is_empty() {
        return Ok(());
    }
    let running = Arc::clone(application);
    let run = move || {
        let outcome = running.runtime.clone().block_on(run(&running));
        if let Err(error) = outcome {
            Application::global_thread_failed(&running, &error);
        }
    };
    let name = format!("{}-GlobalStreamThread", application.client_id);
    let spawned = std::thread::Builder::new().name(name).spawn(run);
    spawned
        .map(drop)
        .map_err(|error| streams_error(format!("cannot start the global stream thread: {error}")))
}

async fn run(application: &Arc<Application>) -> Result<()> {
    let mut states = application.watch_state();
    let work = async {
        let mut thread = GlobalThread::start(application).await?;
        loop {
            thread.step().await?;
        }
    };
    let outcome = tokio::select! {
        outcome = work => outcome,
        _ = states.wait_for(|state| !matches!(state, State::Created | State::Rebalancing | State::Running)) => Ok(()),
    };
    *application.global.state.lock() = None;
    outcome
}

impl<'a> GlobalThread<'a> {
    async fn start(application: &'a Arc<Application>) -> Result<Self> {
        let mut reader = GlobalConsumer::new(application)?;
        let partitions = reader.partitions().await?;
        let start_offsets: Positions = reader
            .retry(async |consumer| consumer.beginning_offsets(&partitions).await)
            .await?
            .into_iter()
            .collect();
        let end_offsets: Positions = reader
            .retry(async |consumer| consumer.end_offsets(&partitions).await)
            .await?
            .into_iter()
            .collect();
        let checked_image = reader.consumer.cluster().metadata();
        let topics = application.global.topic_ids(&checked_image);
        let positions = open_state(application, &topics, &start_offsets, &end_offsets).await?;
        let options = TaskOptions {
            id: TaskId::new(-1, -1),
            wall_clock: reader.consumer.cluster().now_ms(),
            emit_interval: 0,
        };
        let mut task = application.topology.global().task(&application.config, &options)?;
        application.global.attach_to(&mut task);
        task.init()?;
        let client = |error| client_error(&error);
        reader.consumer.assign(&partitions).await.map_err(client)?;
        for (partition, start) in &start_offsets {
            let position = positions.get(partition).unwrap_or(start);
            reader.consumer.seek(partition, *position).map_err(client)?;
        }
        let mut thread = Self { reader, task, topics, checked_image };
        for (partition, end) in end_offsets {
            while thread.position(&partition).await? < end {
                thread.step().await?;
            }
        }
        application.global.is_ready.send_replace(true);
        Ok(thread)
    }

    async fn position(&mut self, partition: &TopicPartition) -> Result<i64> {
        self.reader.retry(async |consumer| consumer.position(partition).await).await
    }

    /// Polls once and applies the records to the stores.
    async fn step(&mut self) -> Result<()> {
        let mut records =
            self.reader.retry(async |consumer| consumer.poll(POLL_TIMEOUT).await).await?;
        let recreated = self.reset_recreated_topics()?;
        // These records were fetched from an offset that belonged to the old topic.
        records.retain(|record| !recreated.contains_key(&record.topic));
        if records.is_empty() {
            return Ok(());
        }
        let global = &self.reader.application.global;
        let mut positions = Positions::new();
        self.task.set_time(self.reader.consumer.cluster().now_ms());
        for record in records {
            if global.is_on_disk(&record.topic) {
                positions.insert(record.topic_partition(), record.offset + 1);
            }
            self.task.update_global(to_input_record(record))?;
        }
        let mut changes = Vec::new();
        for store in &global.stores {
            let changed = self.task.take_changes(&store.name)?;
            match global.memory.get(&store.name) {
                Some(rows) => rows.apply(changed),
                None => changes.push((Arc::clone(&store.name), changed)),
            }
        }
        let state = global.state.lock().clone();
        let Some(state) = state else { return Ok(()) };
        let consumer = &self.reader.consumer;
        state.write(changes, &positions, &LeaderEpochs::known_to([consumer.cluster()]))?;
        if consumer.assignment().iter().all(|partition| consumer.lag(partition) == Some(0)) {
            state.set_current_at(consumer.cluster().now_ms())?;
        }
        Ok(())
    }
}

impl GlobalThread<'_> {
    /// Resets the stores whose topics were deleted and recreated. Returns those topics.
    fn reset_recreated_topics(&mut self) -> Result<TopicIds> {
        let consumer = &mut self.reader.consumer;
        let application = self.reader.application;
        let image = consumer.cluster().metadata();
        if Arc::ptr_eq(&self.checked_image, &image) {
            return Ok(TopicIds::new());
        }
        self.checked_image = Arc::clone(&image);
        let mut recreated = application.global.topic_ids(&image);
        recreated.retain(|topic, id| self.topics.get(topic).is_some_and(|last| last != id));
        if recreated.is_empty() {
            return Ok(recreated);
        }
        let mut partitions = consumer.assignment();
        partitions.retain(|partition| recreated.contains_key(&partition.topic));
        for topic in recreated.keys() {
            tracing::warn!(%topic, "the topic was deleted and created again; rebuilding its global stores");
            application.global.clear_topic(topic)?;
        }
        consumer.seek_to_beginning(&partitions).map_err(|error| client_error(&error))?;
        if let Some(state) = application.global.state.lock().clone() {
            let persistent =
                partitions.into_iter().filter(|one| application.global.is_on_disk(&one.topic));
            let starts = persistent.map(|partition| (partition, 0)).collect();
            state.write(Vec::new(), &starts, &LeaderEpochs::known_to([consumer.cluster()]))?;
            state.save_topic_ids(&recreated)?;
        }
        self.topics.extend(recreated.clone());
        Ok(recreated)
    }
}

/// Opens the persistent stores and returns the offsets at which to resume reading. Deletes the
/// local state if it does not match the topics, which happens when a topic was recreated, or if it
/// may have missed tombstones.
async fn open_state(
    application: &Application,
    topics: &TopicIds,
    start_offsets: &Positions,
    end_offsets: &Positions,
) -> Result<Positions> {
    let stores = &application.global.stores;
    let on_disk: Vec<Arc<str>> = stores
        .iter()
        .filter(|store| store.is_on_disk)
        .map(|store| Arc::clone(&store.name))
        .collect();
    let directory = application.directory.lock().clone();
    let (false, Some(directory)) = (on_disk.is_empty(), directory) else {
        return Ok(Positions::new());
    };
    let delete = || {
        if directory.delete(DIRECTORY, Duration::ZERO) {
            Ok(())
        } else {
            Err(streams_error("the local state of global stores cannot be deleted"))
        }
    };
    loop {
        let state = match TaskState::open(&directory.subdirectory(DIRECTORY), &on_disk) {
            Ok(state) => state,
            Err(OpenError::Locked) => {
                return Err(streams_error("the global state directory is locked"));
            }
            Err(OpenError::Corrupt(error)) => {
                tracing::warn!(%error, "local state of global stores is damaged; deleting and restoring it");
                delete()?;
                continue;
            }
            Err(OpenError::Failed(error)) => return Err(error),
        };
        let positions = state.positions_where(|partition| {
            let mut stores = stores.iter().filter(|store| store.topic == partition.topic);
            stores.any(|store| state.had_store(&store.name))
        })?;
        let is_in_range = |(partition, position): (&TopicPartition, &i64)| {
            start_offsets.get(partition).is_some_and(|start| start <= position)
                && end_offsets.get(partition).is_some_and(|end| position <= end)
        };
        if state.matches_topic_ids(topics)?
            && positions.iter().all(is_in_range)
            && !has_diverged(&application.admin, &state, &positions).await?
        {
            let now = application.admin.cluster().now_ms();
            let current_at = state.current_at()?.filter(|_| !positions.is_empty()).unwrap_or(now);
            let behind = positions.iter().filter(|(key, position)| **position < end_offsets[*key]);
            let behind = behind.map(|(partition, _)| &*partition.topic).collect();
            let age_ms = now - current_at;
            if let Some(topic) =
                topic_with_expired_tombstones(&application.admin, behind, age_ms).await?
            {
                tracing::warn!(
                    topic,
                    "local state of global stores is older than delete.retention.ms and may have \
                     missed deletions; deleting and restoring it"
                );
                drop(state);
                delete()?;
                continue;
            }
            state.set_current_at(current_at)?;
            state.save_topic_ids(topics)?;
            *application.global.state.lock() = Some(Arc::new(state));
            return Ok(positions);
        }
        tracing::warn!(
            "local state does not belong to the topics of global stores; deleting and \
             restoring it"
        );
        drop(state);
        delete()?;
    }
}

impl Application {
    /// Shuts the instance down, because the global thread cannot be replaced.
    fn global_thread_failed(this: &Arc<Self>, error: &Error) {
        tracing::error!(?error, "global stream thread failed");
        this.record_error(error);
        if this.transition_to(State::PendingError) {
            Self::stop_threads(this, State::Error);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shared_rows_do_not_keep_a_batch_of_keys_alive() {
        let keys = Bytes::from(vec![b'k'; 1000]);
        let rows = SharedRows::default();
        rows.apply(vec![(keys.slice(..1), Some(Bytes::from_static(b"value")))]);
        assert_eq!(rows.approximate_len(), 1);
        assert!(keys.is_unique());
    }
}
