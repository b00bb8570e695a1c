//! `KafkaStreams`, the entry point for running a topology.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use ottla_streams_core::task::TaskId;
use ottla_streams_core::value::Value;
use ottla_streams_core::{Error, ErrorKind, Metric, Result, StreamsConfig, Topology};
use prometheus_client::registry::Registry;

use crate::application::Application;
use crate::errors::streams_error;
use crate::gaps::InputGap;
use crate::global;
use crate::listeners::{StandbyUpdateListener, StateRestoreListener};
use crate::metadata::{self, KeyQueryMetadata, LagInfo, StreamsMetadata, ThreadMetadata};
use crate::meters::{self, StreamsCollector};
use crate::progress;
use crate::queries::{
    self, Query, QueryableStore, ReadOnlyStore, StateQueryRequest, StateQueryResult,
    StoreQueryParameters,
};
use crate::state::State;
use crate::thread::ThreadHandle;

/// The action that an uncaught exception handler chooses after a stream thread dies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExceptionResponse {
    /// Start a new thread in place of the failed thread.
    ReplaceThread,
    /// Shut down this instance, leaving it in [`State::Error`].
    ShutdownClient,
    /// Shut down all instances of the application.
    ShutdownApplication,
}

/// Options for closing an instance, like Kafka's class of the same name.
#[derive(Clone, Copy, Debug)]
pub struct CloseOptions {
    timeout: Duration,
    remains_in_group: bool,
}

impl CloseOptions {
    /// Creates options that behave like [`KafkaStreams::close`]: tasks are reassigned immediately.
    pub fn timeout(timeout: Duration) -> Self {
        Self { timeout, remains_in_group: false }
    }

    /// Stays in the group, so that tasks are not reassigned until `session.timeout.ms` expires. Use
    /// this for an instance that has a `group.instance.id` and will restart soon.
    #[must_use]
    pub fn remain_in_group(self) -> Self {
        Self { remains_in_group: true, ..self }
    }
}

/// Runs a topology on a cluster, together with all other instances that have the same
/// `application.id`.
///
/// Must be created inside a tokio runtime, which the clients use. The topology runs on dedicated
/// threads.
pub struct KafkaStreams {
    application: Arc<Application>,
}

impl KafkaStreams {
    /// Creates an instance without starting it. Fails if the configuration is invalid, there is no
    /// tokio runtime, or the state directory cannot be locked.
    pub fn new(topology: &Topology, config: StreamsConfig) -> Result<Self> {
        let application = Application::new(topology.clone(), config)?;
        Ok(Self { application: Arc::new(application) })
    }

    /// Makes this instance the successor of `previous`, a stopped instance of the same application.
    /// Partitions created since `previous` started, including those of recreated topics, are read
    /// from the beginning even with `auto.offset.reset=none`, and even if the application cannot use
    /// its progress topic.
    pub fn continue_from(&self, previous: &Self) {
        let sources = previous.application.sources.lock().clone();
        *self.application.sources.lock() = sources;
    }

    /// Starts the threads. Fails if the instance was already started or closed.
    pub fn start(&self) -> Result<()> {
        if !self.application.transition_to(State::Rebalancing) {
            return Err(Error::new(
                ErrorKind::IllegalState,
                "The client is either already started or already stopped, cannot re-start",
            ));
        }
        let directory = self.application.directory.lock().clone();
        if let (Some(directory), Some(age)) = (directory, self.application.settings.state_age_max) {
            directory.clean(age);
        }
        global::start(&self.application)?;
        for _ in 0..self.application.settings.threads {
            ThreadHandle::start(&self.application)?;
        }
        Application::start_state_cleaner(&self.application);
        self.application.on_thread_state_change();
        Ok(())
    }

    /// Deletes this instance's local state. Fails while the instance is running.
    pub fn clean_up(&self) -> Result<()> {
        if !(self.state() == State::Created || self.state().has_completed_shutdown()) {
            return Err(Error::new(ErrorKind::IllegalState, "Cannot clean up while running."));
        }
        self.application.clean_up()
    }

    /// Commits and stops all threads. Returns false if shutdown did not finish within `timeout`.
    pub async fn close(&self, timeout: Duration) -> bool {
        let application = &self.application;
        let mut states = application.watch_state();
        if application.transition_to(State::PendingShutdown) {
            Application::stop_threads(application, State::NotRunning);
        }
        let closed = states.wait_for(|state| state.has_completed_shutdown());
        tokio::time::timeout(timeout, closed).await.is_ok_and(|found| found.is_ok())
    }

    /// Like `close`, with options.
    pub async fn close_with(&self, options: CloseOptions) -> bool {
        if options.remains_in_group {
            self.application.remain_in_group();
        }
        self.close(options.timeout).await
    }

    /// Stops all threads without waiting for the cluster. As after a crash, processing later resumes
    /// from the last commit. Returns false if a thread is still busy after `timeout`.
    ///
    /// Call this if [`close`](Self::close) has timed out. A thread that is still waiting when the
    /// tokio runtime shuts down panics.
    pub async fn abort(&self, timeout: Duration) -> bool {
        // The state changes first, because threads only exit without an error during a shutdown.
        self.close(Duration::ZERO).await;
        self.application.abort.raise();
        self.close(timeout).await
    }

    /// Pauses processing until [`resume`](Self::resume), without leaving the group. Stores are
    /// still restored and can be queried.
    pub fn pause(&self) {
        self.application.is_paused.store(true, Ordering::Relaxed);
    }

    /// Resumes processing after [`pause`](Self::pause).
    pub fn resume(&self) {
        self.application.is_paused.store(false, Ordering::Relaxed);
    }

    /// True between [`pause`](Self::pause) and [`resume`](Self::resume).
    pub fn is_paused(&self) -> bool {
        self.application.is_paused()
    }

    /// Returns an untyped read-only view of a local store. Fails if the store does not exist or the
    /// instance is not running.
    pub fn store(&self, name: &str) -> Result<ReadOnlyStore> {
        self.store_with(name)
    }

    /// Like `store`, with parameters that select a partition or allow stale reads.
    pub fn store_with(&self, parameters: impl Into<StoreQueryParameters>) -> Result<ReadOnlyStore> {
        ReadOnlyStore::new(Arc::clone(&self.application), parameters.into())
    }

    /// Returns a typed read-only view of a local store, as in `let counts:
    /// ReadOnlyKeyValueStore<String, i64> = streams.get_store("counts")?`.
    ///
    /// Fails if the store does not exist or is of a different kind, or if the instance is not
    /// running.
    pub fn get_store<S: QueryableStore>(
        &self,
        parameters: impl Into<StoreQueryParameters>,
    ) -> Result<S> {
        let parameters = parameters.into();
        let name = parameters.name.clone();
        let store = ReadOnlyStore::new(Arc::clone(&self.application), parameters)?;
        match self.application.topology.store_kind(&name) {
            Some(kind) if kind != S::KIND => Err(Error::new(
                ErrorKind::InvalidStateStore,
                format!(
                    "Cannot get state store {name} because it is a {kind} store, not a {} store.",
                    S::KIND
                ),
            )),
            _ => Ok(S::of(store)),
        }
    }

    /// Runs a query against a store's local partitions. Returns a result for each partition and the
    /// input position that the results reflect.
    pub fn query<Q: Query>(
        &self,
        request: &StateQueryRequest<Q>,
    ) -> Result<StateQueryResult<Q::Answer>> {
        queries::execute(&self.application, request)
    }

    /// Returns this instance's metrics, with the same names and groups as in Kafka Streams.
    pub fn metrics(&self) -> Vec<Metric> {
        meters::read(&self.application)
    }

    /// Registers the numeric metrics with a Prometheus registry, as gauges such as
    /// `kafka_streams_stream_thread_metrics_process_rate`.
    pub fn register_metrics(&self, registry: &mut Registry) {
        registry.register_collector(Box::new(StreamsCollector(Arc::clone(&self.application))));
    }

    /// Returns the instances that set `application.server`, with their stores and partitions.
    pub fn metadata_for_all_streams_clients(&self) -> Result<Vec<StreamsMetadata>> {
        metadata::instances(&self.application)
    }

    /// Returns the instances that host an active or standby replica of `store`.
    pub fn streams_metadata_for_store(&self, store: &str) -> Result<Vec<StreamsMetadata>> {
        let mut instances = self.metadata_for_all_streams_clients()?;
        instances.retain(|instance| {
            instance.state_store_names.contains(store)
                || instance.standby_state_store_names.contains(store)
        });
        Ok(instances)
    }

    /// Returns this instance's stream threads and their tasks.
    pub fn metadata_for_local_threads(&self) -> Vec<ThreadMetadata> {
        metadata::thread_metadata(&self.application)
    }

    /// Returns the changelog lag of each local store, by store name and partition.
    pub async fn all_local_store_partition_lags(
        &self,
    ) -> Result<BTreeMap<String, BTreeMap<i32, LagInfo>>> {
        metadata::lags(&self.application).await
    }

    /// Returns the instances that host `key` in `store`. Returns `None` if the key's partition is
    /// unassigned or its instance does not set `application.server`.
    pub async fn query_metadata_for_key(
        &self,
        store: &str,
        key: &Value,
    ) -> Result<Option<KeyQueryMetadata>> {
        metadata::for_key(&self.application, store, key).await
    }

    /// Like `query_metadata_for_key`, for a store that serializes keys differently from its source
    /// topic. The partition is computed from the topic's serialization.
    pub async fn query_metadata_for_input_key(
        &self,
        store: &str,
        key: &Value,
    ) -> Result<Option<KeyQueryMetadata>> {
        metadata::for_input_key(&self.application, store, key).await
    }

    /// Returns the instances that host each partition of `store`. Omits partitions whose instance
    /// does not set `application.server`.
    pub fn query_metadata_for_partitions(&self, store: &str) -> Result<Vec<KeyQueryMetadata>> {
        metadata::for_partitions(&self.application, store)
    }

    /// Returns the current state.
    pub fn state(&self) -> State {
        self.application.state()
    }

    /// Returns how long the instance has been catching up on input that was written before it
    /// started or received new tasks. Returns `None` if it has caught up or is paused.
    pub fn catching_up_for(&self) -> Option<Duration> {
        if self.is_paused() {
            return None;
        }
        let threads = self.application.threads.lock().clone();
        let live = threads.iter().filter(|thread| thread.is_alive());
        live.filter_map(|thread| thread.lagging_since()).map(|since| since.elapsed()).max()
    }

    /// Gives the batch stages a turn, because something besides their input has changed.
    #[doc(hidden)]
    pub fn wake(&self) {
        self.application.threads.lock().iter().for_each(|thread| thread.wake.notify_one());
    }

    /// Returns the longest time for which a batch stage has been leaving a record in its input.
    #[doc(hidden)]
    pub fn batch_input_blocked_for(&self) -> Option<Duration> {
        let threads = self.application.threads.lock().clone();
        let live = threads.iter().filter(|thread| thread.is_alive());
        live.filter_map(|thread| *thread.blocked_since.lock()).map(|since| since.elapsed()).max()
    }

    /// Returns the approximate size in bytes of each running task's persistent stores.
    #[doc(hidden)]
    pub fn state_sizes(&self) -> BTreeMap<TaskId, u64> {
        let threads = self.application.threads.lock().clone();
        let live = threads.iter().filter(|thread| thread.is_alive());
        live.flat_map(|thread| thread.tasks.lock().state_sizes()).collect()
    }

    /// Returns the retriable error that is keeping the instance from running, such as an outage or
    /// a missing topic. Returns `None` unless the instance is rebalancing.
    pub fn retriable_error(&self) -> Option<Error> {
        self.application.retriable_error().filter(|_| self.state() == State::Rebalancing)
    }

    /// Waits until the instance reaches `state`. If it shuts down first, returns the error that
    /// stopped it.
    pub async fn wait_for(&self, state: State) -> Result<()> {
        let mut states = self.application.watch_state();
        let found = states.wait_for(|now| *now == state || now.has_completed_shutdown()).await;
        match found {
            Ok(found) if *found == state => Ok(()),
            _ => Err(self.application.last_error().unwrap_or_else(|| {
                streams_error(format!("the instance shut down before reaching state {state}"))
            })),
        }
    }

    /// Waits until the application has decided where it starts to read its source topics. With
    /// `auto.offset.reset=latest`, all records that are written afterward will be processed, even if
    /// the instance crashes. Also returns if the instance shuts down.
    pub async fn wait_for_start_offsets(&self) {
        let mut prepared = self.application.progress.is_prepared.subscribe();
        let mut states = self.application.watch_state();
        tokio::select! {
            _ = prepared.wait_for(|is_prepared| *is_prepared) => {}
            _ = states.wait_for(|state| state.has_completed_shutdown()) => {}
        }
    }

    /// Returns the latest gaps in each input partition, newest first: those that this instance has
    /// found, and those that were stored when it started or last called
    /// [`load_input_gaps`](Self::load_input_gaps).
    pub fn input_gaps(&self) -> Vec<InputGap> {
        self.application.progress.gaps.lock().all().to_vec()
    }

    /// Adds the gaps that other instances have found to [`input_gaps`](Self::input_gaps). Fails if
    /// the progress topic cannot be read.
    pub async fn load_input_gaps(&self) -> Result<()> {
        progress::load_gaps(&self.application).await
    }

    /// Sets a listener that is called when a task of this instance finds a gap in its input, before
    /// it processes the records after the gap. The listener blocks the stream thread. Fails after
    /// `start`.
    pub fn set_input_gap_listener(
        &self,
        listener: impl Fn(&InputGap) + Send + Sync + 'static,
    ) -> Result<()> {
        self.check_created("InputGapListener")?;
        *self.application.listeners.gap.write() = Some(Box::new(listener));
        Ok(())
    }

    /// Sets a listener that is called with the new and the old state after each transition. Fails
    /// after `start`.
    pub fn set_state_listener(
        &self,
        listener: impl Fn(State, State) + Send + Sync + 'static,
    ) -> Result<()> {
        self.check_created("StateListener")?;
        *self.application.listener.lock() = Some(Box::new(listener));
        Ok(())
    }

    /// Sets the handler that decides what to do when a stream thread dies. By default, the instance
    /// shuts down. Fails after `start`.
    pub fn set_uncaught_exception_handler(
        &self,
        handler: impl Fn(&Error) -> ExceptionResponse + Send + Sync + 'static,
    ) -> Result<()> {
        self.check_created("UncaughtExceptionHandler")?;
        *self.application.uncaught_handler.lock() = Some(Box::new(handler));
        Ok(())
    }

    /// Sets the listener for state restoration. Fails after `start`.
    pub fn set_global_state_restore_listener(
        &self,
        listener: impl StateRestoreListener + 'static,
    ) -> Result<()> {
        self.check_created("GlobalStateRestoreListener")?;
        *self.application.listeners.restore.write() = Some(Arc::new(listener));
        Ok(())
    }

    /// Sets the listener for standby updates. Fails after `start`.
    pub fn set_standby_update_listener(
        &self,
        listener: impl StandbyUpdateListener + 'static,
    ) -> Result<()> {
        self.check_created("StandbyUpdateListener")?;
        *self.application.listeners.standby.write() = Some(Arc::new(listener));
        Ok(())
    }

    fn check_created(&self, what: &str) -> Result<()> {
        match self.state() {
            State::Created => Ok(()),
            state => Err(Error::new(
                ErrorKind::IllegalState,
                format!("Can only set {what} before calling start(). Current state is: {state}"),
            )),
        }
    }

    /// Starts an additional thread and returns its name, or `None` if the instance is not running.
    pub fn add_stream_thread(&self) -> Result<Option<String>> {
        if !self.state().is_running_or_rebalancing() {
            return Ok(None);
        }
        let thread = ThreadHandle::start(&self.application)?;
        self.application.on_thread_state_change();
        Ok(Some(thread.name().to_owned()))
    }

    /// Stops a thread and returns its name, or `None` if no thread is running. Its tasks are
    /// reassigned.
    pub async fn remove_stream_thread(&self) -> Option<String> {
        if !self.state().is_running_or_rebalancing() {
            return None;
        }
        let thread =
            self.application.threads.lock().iter().find(|thread| thread.is_alive()).cloned()?;
        thread.stop();
        thread.wait_for_exit().await;
        self.application.threads.lock().retain(|other| !Arc::ptr_eq(other, &thread));
        self.application.on_thread_state_change();
        Some(thread.name().to_owned())
    }
}

impl Drop for KafkaStreams {
    fn drop(&mut self) {
        if self.application.transition_to(State::PendingShutdown) {
            Application::stop_threads(&self.application, State::NotRunning);
        }
    }
}
