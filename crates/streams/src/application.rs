//! State shared by all threads of an application instance.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use ottla_client::admin::Admin;
use ottla_client::consumer::OffsetReset;
use ottla_client::{Cluster, Uuid};
use ottla_streams_core::assignor::{ProcessId, RUNNING, UNKNOWN_OFFSET_SUM};
use ottla_streams_core::dsl::AutoOffsetReset;
use ottla_streams_core::task::{PartitionCount, TaskId};
use ottla_streams_core::topology::FirstOffset;
use ottla_streams_core::{Error, Result, StreamsConfig, Topology};
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::sync::{OnceCell, watch};

use crate::abort::AbortSignal;
use crate::batch_settings;
use crate::errors::{client_error, record_error, streams_error};
use crate::global::{self, GlobalStores};
use crate::group_member;
use crate::listeners::Listeners;
use crate::progress::ProgressTopic;
use crate::settings::Settings;
use crate::sources::KnownSources;
use crate::state::{State, ThreadState};
use crate::state_dir::StateDirectory;
use crate::streams::ExceptionResponse;
use crate::thread::ThreadHandle;

/// How long a topic's partition count is cached.
const METADATA_AGE: Duration = Duration::from_secs(60);

/// Called after each state transition with the new state and the old state.
pub(crate) type StateListener = Box<dyn Fn(State, State) + Send + Sync>;
/// Decides what to do when a thread dies with an error.
pub(crate) type UncaughtHandler = Box<dyn Fn(&Error) -> ExceptionResponse + Send + Sync>;

pub(crate) struct Application {
    pub topology: Topology,
    pub config: StreamsConfig,
    pub settings: Settings,
    /// Identifies the instance. The default client IDs are derived from it.
    pub process_id: ProcessId,
    /// The state directory. `None` if the instance is closed, or if it has no persistent stores and
    /// cannot use the directory.
    pub directory: Mutex<Option<Arc<StateDirectory>>>,
    pub client_id: String,
    pub admin: Admin,
    pub global: GlobalStores,
    pub runtime: Handle,
    pub abort: AbortSignal,
    pub threads: Mutex<Vec<Arc<ThreadHandle>>>,
    pub listener: Mutex<Option<StateListener>>,
    pub uncaught_handler: Mutex<Option<UncaughtHandler>>,
    pub listeners: Listeners,
    /// The reason why this instance, as group leader, failed to assign the tasks.
    pub assignment_error: Mutex<Option<Error>>,
    /// When assignments started failing on a missing source topic, if they still are.
    pub source_missing_since: Mutex<Option<Instant>>,
    pub sources: Mutex<KnownSources>,
    pub progress: ProgressTopic,
    /// Set once the group members of the instance's last run are being removed, or if there was no
    /// such run.
    pub predecessor_removed: OnceCell<()>,
    /// True while processing is paused. The threads keep running.
    pub is_paused: AtomicBool,
    /// True once any thread has received an assignment.
    has_joined: AtomicBool,
    state: watch::Sender<State>,
    /// The last error that terminated the instance or one of its threads.
    last_error: Mutex<Option<Error>>,
    /// The error that is currently causing a thread to retry.
    retriable_error: Mutex<Option<Error>>,
    failed_threads: AtomicU64,
    /// True once the uncaught exception handler has chosen to shut down all instances.
    shuts_down_all: AtomicBool,
    /// True if the threads stay in the group on shutdown.
    remains_in_group: AtomicBool,
}

impl Application {
    pub fn new(topology: Topology, mut config: StreamsConfig) -> Result<Self> {
        batch_settings::apply(&topology, &mut config)?;
        let settings = Settings::read(&config)?;
        if settings.has_streams_group {
            group_member::check(&topology, &settings)?;
        }
        settings.warnings.iter().for_each(|warning| tracing::warn!("{warning}"));
        let runtime = Handle::try_current()
            .map_err(|_| streams_error("KafkaStreams must be created inside a tokio runtime"))?;
        let cluster = Cluster::new(settings.admin.clone()).map_err(|error| client_error(&error))?;
        let mut bytes = [0; 16];
        cluster.random().fill(&mut bytes);
        let new_id = Uuid::from_random(bytes);
        let opened = StateDirectory::open(&settings.state_dir, &settings.application_id, new_id);
        // Without persistent stores, the directory only keeps the process ID across restarts.
        let directory = if topology.has_stores_on_disk() { Some(opened?) } else { opened.ok() };
        if let Some(directory) = &directory {
            directory.restrict_permissions(settings.is_group_writable);
        }
        let process_id = directory.as_ref().map_or(new_id, |directory| directory.process_id);
        let predecessor_removed = OnceCell::new_with((process_id == new_id).then_some(()));
        let process_id = ProcessId(*process_id.as_bytes());
        let client_id = match &settings.client_id {
            Some(id) => id.clone(),
            None => format!("{}-{process_id}", settings.application_id),
        };
        let global = GlobalStores::new(topology.global_stores());
        Ok(Self {
            global,
            progress: ProgressTopic::new(&settings.application_id),
            predecessor_removed,
            topology,
            config,
            settings,
            process_id,
            directory: Mutex::new(directory.map(Arc::new)),
            client_id,
            admin: Admin::new(cluster),
            runtime,
            abort: AbortSignal::default(),
            threads: Mutex::default(),
            listener: Mutex::default(),
            uncaught_handler: Mutex::default(),
            listeners: Listeners::default(),
            assignment_error: Mutex::default(),
            source_missing_since: Mutex::default(),
            sources: Mutex::default(),
            is_paused: AtomicBool::new(false),
            has_joined: AtomicBool::new(false),
            state: watch::Sender::new(State::Created),
            last_error: Mutex::default(),
            retriable_error: Mutex::default(),
            failed_threads: AtomicU64::new(0),
            shuts_down_all: AtomicBool::new(false),
            remains_in_group: AtomicBool::new(false),
        })
    }

    pub fn has_batch_stages(&self) -> bool {
        self.topology.batch_stages().next().is_some()
    }

    pub fn is_paused(&self) -> bool {
        self.is_paused.load(Ordering::Relaxed)
    }

    /// Records that a thread has received an assignment.
    pub fn mark_joined(&self) {
        self.has_joined.store(true, Ordering::Relaxed);
    }

    pub fn has_joined(&self) -> bool {
        self.has_joined.load(Ordering::Relaxed)
    }

    pub fn shuts_down_all(&self) -> bool {
        self.shuts_down_all.load(Ordering::Relaxed)
    }

    /// Keeps the threads in the group after shutdown, until their sessions time out.
    pub fn remain_in_group(&self) {
        self.remains_in_group.store(true, Ordering::Relaxed);
    }

    pub fn remains_in_group(&self) -> bool {
        self.remains_in_group.load(Ordering::Relaxed)
    }

    /// Returns the source topics that the topology names, without repartition topics.
    pub fn input_topics(&self) -> Result<BTreeSet<Arc<str>>> {
        let mut topics = BTreeSet::new();
        for subtopology in self.topology.topics(&self.config)? {
            let sources = subtopology.sources.into_iter();
            topics.extend(sources.filter(|topic| !subtopology.repartitions.contains_key(topic)));
        }
        Ok(topics)
    }

    /// Returns where the application first starts to read a source topic.
    pub fn reset_policy(&self, topic: &str) -> OffsetReset {
        match self.topology.first_offset(topic) {
            Ok(Some(FirstOffset::Age(age))) => OffsetReset::ByDuration(age),
            Ok(Some(FirstOffset::Policy(AutoOffsetReset::Earliest))) => OffsetReset::Earliest,
            Ok(Some(FirstOffset::Policy(AutoOffsetReset::Latest))) => OffsetReset::Latest,
            Ok(Some(FirstOffset::Policy(AutoOffsetReset::None))) => OffsetReset::None,
            _ => self.settings.consumer.offset_reset,
        }
    }

    /// Returns a predicate that tests whether the application reads or writes a topic.
    pub fn used_topics(&self) -> Result<impl Fn(&str) -> bool> {
        let mut topics: BTreeSet<Arc<str>> = BTreeSet::new();
        for subtopology in self.topology.topics(&self.config)? {
            topics.extend(subtopology.sources);
            topics.extend(subtopology.sinks);
            topics.extend(subtopology.changelogs.into_iter().map(|changelog| changelog.topic));
        }
        topics.extend(self.topology.global_stores().into_iter().map(|store| store.topic));
        topics.insert(Arc::clone(&self.progress.partition.topic));
        let patterns = self.topology.source_patterns()?;
        Ok(move |topic: &str| {
            topics.contains(topic) || patterns.iter().any(|pattern| pattern.is_match(topic))
        })
    }

    /// Returns a function that looks up a topic's partition count for custom partitioners. Stream
    /// threads call it from inside the runtime, where they cannot use `block_on`, so a cache miss
    /// is resolved on a helper thread.
    pub fn partition_count(&self) -> PartitionCount {
        let cluster = self.admin.cluster().clone();
        let runtime = self.runtime.clone();
        let abort = self.abort.clone();
        let known: Mutex<HashMap<String, (i32, Instant)>> = Mutex::default();
        Arc::new(move |topic| {
            let found = known.lock().get(topic).copied();
            if let Some((count, _)) = found.filter(|(_, found)| found.elapsed() < METADATA_AGE) {
                return Ok(count);
            }
            let lookup = abort.guard(async { Ok(cluster.metadata_of(&[topic]).await) });
            let fetched = std::thread::scope(|scope| {
                let fetch = scope.spawn(|| runtime.block_on(lookup));
                fetch.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
            });
            let image = fetched?.map_err(|error| {
                record_error(
                    format!("Could not get partition information for topic {topic}."),
                    &error,
                )
            })?;
            let count = image.topic(topic).map_or(0, |topic| topic.partitions.len());
            let count = i32::try_from(count).unwrap_or(i32::MAX);
            if count == 0 {
                return Err(streams_error(format!(
                    "Could not get partition information for topic {topic}. This can happen if the topic does not exist."
                )));
            }
            known.lock().insert(topic.to_owned(), (count, Instant::now()));
            Ok(count)
        })
    }

    /// Returns the offset sums that a thread reports: those of its own tasks, and those of on-disk
    /// tasks that no thread of this instance owns.
    pub fn offset_sums(&self, thread: &ThreadHandle) -> BTreeMap<TaskId, i64> {
        let used = |thread: &Arc<ThreadHandle>| thread.tasks.lock().ids();
        let used: BTreeSet<_> = self.threads.lock().iter().flat_map(used).collect();
        let directory = self.directory.lock().clone();
        let mut sums = BTreeMap::new();
        for task in directory.iter().flat_map(|directory| directory.tasks()) {
            if !used.contains(&task) {
                let sum = directory.as_ref().and_then(|directory| directory.offset_sum(task));
                sums.insert(task, sum.unwrap_or(UNKNOWN_OFFSET_SUM));
            }
        }
        let own = thread.tasks.lock().offset_sums();
        sums.extend(own.into_iter().map(|(task, sum)| (task, sum.unwrap_or(RUNNING))));
        sums
    }

    /// Records an error that terminated a thread.
    pub fn record_error(&self, error: &Error) {
        *self.last_error.lock() = Some(error.clone());
    }

    /// Returns the last error that terminated a thread.
    pub fn last_error(&self) -> Option<Error> {
        self.last_error.lock().clone()
    }

    /// Records an error that causes a thread to retry. `None` clears the error.
    pub fn set_retriable_error(&self, error: Option<&Error>) {
        *self.retriable_error.lock() = error.cloned();
    }

    /// Returns the last retriable error, or `None` once a retry has succeeded.
    pub fn retriable_error(&self) -> Option<Error> {
        self.retriable_error.lock().clone()
    }

    /// Returns the number of threads that died with an error.
    pub fn failed_threads(&self) -> u64 {
        self.failed_threads.load(Ordering::Relaxed)
    }

    pub fn state(&self) -> State {
        *self.state.borrow()
    }

    pub fn watch_state(&self) -> watch::Receiver<State> {
        self.state.subscribe()
    }

    /// Transitions to `next`. Returns false if Kafka's state machine does not allow the transition.
    pub fn transition_to(&self, next: State) -> bool {
        let mut last = None;
        self.state.send_if_modified(|state| {
            if !state.can_become(next) {
                return false;
            }
            last = Some(std::mem::replace(state, next));
            true
        });
        let Some(last) = last.filter(|last| *last != next) else { return last.is_some() };
        tracing::info!(client = %self.client_id, "state transition from {last} to {next}");
        if let Some(listener) = &*self.listener.lock() {
            listener(next, last);
        }
        true
    }

    /// Deletes all local state.
    pub fn clean_up(&self) -> Result<()> {
        if !self.topology.has_stores_on_disk() {
            return Ok(());
        }
        let directory = match self.directory.lock().clone() {
            Some(directory) => directory,
            None => {
                let state_dir = &self.settings.state_dir;
                let id = &self.settings.application_id;
                Arc::new(StateDirectory::open(state_dir, id, Uuid::ZERO)?)
            }
        };
        directory.clean(Duration::ZERO);
        directory.delete(global::DIRECTORY, Duration::ZERO);
        Ok(())
    }

    /// Updates the instance's state after a thread has changed state.
    pub fn on_thread_state_change(&self) {
        let states: Vec<ThreadState> =
            self.threads.lock().iter().map(|thread| thread.state()).collect();
        if let Some(next) = self.state().after_threads(&states) {
            self.transition_to(next);
        }
    }
}

impl Application {
    /// Stops all threads. The instance transitions to `last` once they have exited.
    pub fn stop_threads(this: &Arc<Self>, last: State) {
        let threads = this.threads.lock().clone();
        threads.iter().for_each(|thread| thread.stop());
        let application = Arc::clone(this);
        this.runtime.spawn(async move {
            for thread in threads {
                thread.wait_for_exit().await;
            }
            *application.directory.lock() = None;
            application.transition_to(last);
        });
    }

    /// Periodically deletes the local state of tasks that have migrated away, until the instance
    /// closes.
    pub fn start_state_cleaner(this: &Arc<Self>) {
        let application = Arc::downgrade(this);
        let delay = this.settings.cleanup_delay;
        let mut states = this.watch_state();
        this.runtime.spawn(async move {
            loop {
                let ended = states.wait_for(|state| state.has_completed_shutdown());
                if tokio::time::timeout(delay.max(Duration::from_secs(1)), ended).await.is_ok() {
                    return;
                }
                let directory =
                    application.upgrade().and_then(|this| this.directory.lock().clone());
                let Some(directory) = directory else { return };
                // Fails only if the runtime is shutting down.
                let _ = tokio::task::spawn_blocking(move || directory.clean(delay)).await;
            }
        });
    }

    /// Shuts this instance down because some instance requested an application-wide shutdown.
    pub fn on_shutdown_requested(this: &Arc<Self>) {
        if this.transition_to(State::PendingError) {
            Self::stop_threads(this, State::Error);
        }
    }

    /// Passes a thread's fatal error to the uncaught exception handler and acts on the response.
    pub fn on_thread_failure(this: &Arc<Self>, thread: &ThreadHandle, error: &Error) {
        this.failed_threads.fetch_add(1, Ordering::Relaxed);
        this.record_error(error);
        let response = match &*this.uncaught_handler.lock() {
            Some(handler) => handler(error),
            None => ExceptionResponse::ShutdownClient,
        };
        tracing::error!(thread = thread.name(), ?error, ?response, "stream thread failed");
        if response == ExceptionResponse::ShutdownApplication {
            this.shuts_down_all.store(true, Ordering::Relaxed);
        }
        // An application-wide shutdown also needs a new thread, to notify the group leader.
        if response != ExceptionResponse::ShutdownClient && this.state().is_running_or_rebalancing()
        {
            match ThreadHandle::start(this) {
                Ok(_) => return,
                Err(error) => tracing::error!(?error, "cannot replace the failed stream thread"),
            }
        }
        if this.transition_to(State::PendingError) {
            Self::stop_threads(this, State::Error);
        }
    }
}
