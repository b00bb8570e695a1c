//! Runs and supervises persistent queries.
//!
//! Each query is a Kafka Streams application whose tasks are shared among the service's servers. A
//! failed query is restarted with exponential backoff.

mod crash;
pub(crate) mod failover;
mod leftovers;
mod partitioning;
mod placement;
pub(crate) mod ranges;
mod tasks;
mod topics;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use ottla_client::admin::TopicRef;
use ottla_client::{Admin, ConsumerConfig, Producer};
use ottla_sql::engine::{Leftovers, PersistentQuery, VIEW_QUERY_PREFIX};
use ottla_sql::processing_errors::{ErrorReporter, ProcessingError};
use ottla_streams::{
    Discontinuity, Error, ErrorKind, InputGap, KafkaStreams, NO_TRANSACTIONS, State, StreamsConfig,
};
use parking_lot::Mutex;
use tokio::sync::watch;

use crate::drop_counters::DropCounters;
use crate::legacy::QueryTraces;
use crate::views::ViewState;
pub(crate) use leftovers::{find_leftovers, topic_id};
pub(crate) use partitioning::PartitioningCheck;
pub(crate) use placement::read_tails;
pub(crate) use tasks::StatefulTask;
pub(crate) use topics::create_compacted;

/// Number of recent errors kept per query.
const ERRORS_MAX: usize = 10;
/// Timeout for a query to commit and shut down.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(30);
/// Timeout for a query to shut down without committing.
const ABORT_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum restart delay while the cluster or the schema registry is unavailable.
const OUTAGE_BACKOFF_MAX: Duration = Duration::from_secs(5);
/// Number of attempts to delete a terminated query's group. Members on other servers may still be
/// leaving.
const CLEANUP_ATTEMPTS: u32 = 20;

/// Timeout for waits that a statement can do without: for a new query's start offsets, and for the
/// gaps that other servers have found.
const PROGRESS_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a stream-table join must wait before the query reports it.
const JOIN_WAIT_THRESHOLD: Duration = Duration::from_secs(10);
const JOIN_WAIT_CAUSE: &str = "A stream-table join is waiting for the table's earlier records. The \
    table may have a backlog, an open transaction or an unavailable partition, or another server \
    may be down or have a different time.";
/// Starts the part of an error that says how to repair a query or a Streams application.
pub(crate) const REPAIR: &str = " To repair it, ";

/// How to run a ksqlDB query on a cluster that does not allow its transactions.
pub(crate) const WITHOUT_TRANSACTIONS: &str = "Allow the server's Kafka user to write with the \
    transactional IDs that start with _confluent-ksql-, or set processing.guarantee=at_least_once, \
    with which a crash can repeat results.";

/// The queries that have not been terminated, by query ID.
pub(crate) type Queries = Mutex<BTreeMap<String, Arc<QueryHandle>>>;

/// The desired state of a query.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum DesiredState {
    Run,
    Pause,
    /// Stop the query, but keep its group and topics for the next start.
    Stop,
    /// Stop the query and delete its internal topics and offsets.
    Terminate,
}

/// A query failure.
#[derive(Clone, Debug)]
pub(crate) struct QueryError {
    /// Milliseconds since the Unix epoch.
    pub time: i64,
    pub message: String,
    /// True if the query's state does not fit the partition counts of its sources.
    pub needs_rebuild: bool,
}

/// The runtime state of a persistent query.
pub(crate) struct QueryHandle {
    pub query: PersistentQuery,
    /// Text of the query's statement.
    pub statement: String,
    /// A query whose join misses matches keeps running, but reports its state as `ERROR`.
    pub partitioning: PartitioningCheck,
    /// The rows of an earlier query that this query deletes, unless it writes their keys again.
    pub leftovers: Option<Leftovers>,
    pub view: ViewState,
    /// When this server learned of the query, in milliseconds since the Unix epoch.
    pub created_at_ms: i64,
    /// True if the query was already in the command topic when this server started.
    pub is_restored: AtomicBool,
    desired_state: watch::Sender<DesiredState>,
    /// Signals a RESUME of a query that is not paused, which may be waiting after a failover.
    resumptions: watch::Sender<()>,
    /// Why this server has paused its tasks of the query, whatever the desired state is.
    disk_shortage: Mutex<Option<String>>,
    /// True once the first run has stored its start offsets or has ended.
    has_started: watch::Sender<bool>,
    has_stopped: watch::Sender<bool>,
    streams: Mutex<Option<Arc<KafkaStreams>>>,
    errors: Mutex<VecDeque<QueryError>>,
    /// Whether a source topic was missing at the last failure, and the query has not run since.
    lacks_source: AtomicBool,
    shown_watermark: Mutex<Option<i64>>,
    /// Whether the query is a placeholder whose topology could not be built.
    is_placeholder: bool,
    /// Initial and maximum restart delay.
    backoff: (Duration, Duration),
}

impl QueryHandle {
    pub fn new(
        query: PersistentQuery,
        statement: String,
        backoff: (Duration, Duration),
        partitioning: PartitioningCheck,
        leftovers: Option<Leftovers>,
    ) -> Arc<Self> {
        if let Some(steps) = &query.monitor.steps {
            steps.set_replacing(leftovers.is_some());
        }
        Arc::new(Self { leftovers, ..Self::unstarted(query, statement, backoff, partitioning) })
    }

    fn unstarted(
        query: PersistentQuery,
        statement: String,
        backoff: (Duration, Duration),
        partitioning: PartitioningCheck,
    ) -> Self {
        Self {
            query,
            statement,
            partitioning,
            leftovers: None,
            view: ViewState::default(),
            created_at_ms: now_ms(),
            is_restored: AtomicBool::new(false),
            desired_state: watch::Sender::new(DesiredState::Run),
            resumptions: watch::Sender::default(),
            disk_shortage: Mutex::default(),
            has_started: watch::Sender::new(false),
            has_stopped: watch::Sender::new(false),
            streams: Mutex::default(),
            errors: Mutex::default(),
            lacks_source: AtomicBool::new(false),
            shown_watermark: Mutex::default(),
            is_placeholder: false,
            backoff,
        }
    }

    /// Creates a placeholder for a query that cannot run. Its group and state stores are kept until
    /// it can run or is terminated.
    pub fn placeholder(query: PersistentQuery, statement: String, cause: String) -> Arc<Self> {
        let backoff = (Duration::ZERO, Duration::ZERO);
        let running = Self {
            has_started: watch::Sender::new(true),
            is_placeholder: true,
            ..Self::unstarted(query, statement, backoff, PartitioningCheck::default())
        };
        running.record_error(cause, false);
        Arc::new(running)
    }

    /// Starts the query after the query that it replaces has stopped. `reporter` receives the gaps in
    /// its input.
    pub fn start(
        self: &Arc<Self>,
        admin: Admin,
        producer: Producer,
        queries: Arc<Queries>,
        replaced: Option<Arc<Self>>,
        reporter: Option<ErrorReporter>,
        drop_counters: DropCounters,
    ) {
        let running = Arc::clone(self);
        tokio::spawn(async move {
            if let Some(replaced) = replaced {
                replaced.wait_until_stopped().await;
            }
            let counter_guard = drop_counters.register(&running.query.id);
            let config = running.consumer_config();
            let placement = &running.partitioning.placement;
            tokio::select! {
                () = running.supervise(&admin, &producer, reporter.clone()) => {}
                never = placement.watch(&admin, config, &running.query.id, reporter.clone()) => match never {},
                never = running.partitioning.watch(&admin, &running.query.id) => match never {},
                never = running.delete_table_leftovers(&admin, &producer) => match never {},
            }
            drop(counter_guard);
            running.has_started.send_replace(true);
            if *running.desired_state.borrow() == DesiredState::Terminate {
                running.remove_stores();
                running.clean_up(&admin, &queries).await;
            }
            running.has_stopped.send_replace(true);
        });
    }

    pub fn pause(&self) {
        self.set_desired_state(DesiredState::Pause);
    }

    /// Returns the topic and the application ID of a view that writes marks.
    pub fn mark_writer(&self) -> Option<(Arc<str>, Arc<str>)> {
        let query = &self.query;
        let writer = || (query.sink_topic[..].into(), query.config.application_id().into());
        query.monitor.steps.is_some().then(writer)
    }

    pub fn is_paused(&self) -> bool {
        *self.desired_state.borrow() == DesiredState::Pause
    }

    pub fn disk_shortage(&self) -> Option<String> {
        self.disk_shortage.lock().clone()
    }

    /// Pauses this server's tasks for a reason, or lets them continue.
    pub fn set_disk_shortage(&self, reason: Option<String>) {
        match &reason {
            Some(reason) => tracing::error!(query = %self.query.id, reason, "query paused"),
            None => tracing::info!(query = %self.query.id, "disk space is available again"),
        }
        *self.disk_shortage.lock() = reason;
        self.desired_state.send_modify(|_| {});
    }

    fn must_pause(&self) -> bool {
        self.is_paused() || self.disk_shortage.lock().is_some()
    }

    pub fn resume(&self) {
        if !self.is_paused() {
            self.resumptions.send_replace(());
        }
        self.set_desired_state(DesiredState::Run);
    }

    pub fn stop(&self) {
        self.set_desired_state(DesiredState::Stop);
    }

    pub fn terminate(&self) {
        self.set_desired_state(DesiredState::Terminate);
    }

    fn set_desired_state(&self, next: DesiredState) {
        self.desired_state.send_if_modified(|desired_state| {
            let is_final = matches!(desired_state, DesiredState::Stop | DesiredState::Terminate);
            !is_final && std::mem::replace(desired_state, next) != next
        });
    }

    /// Waits until the query has stored where it starts to read. It then processes all later
    /// records, even if the server crashes before the query has joined its group.
    pub async fn wait_until_started(&self) {
        let mut has_started = self.has_started.subscribe();
        let started = has_started.wait_for(|has_started| *has_started);
        if tokio::time::timeout(PROGRESS_TIMEOUT, started).await.is_err() {
            tracing::warn!(query = %self.query.id, "query is slow to start");
        }
    }

    /// Waits until the query has stopped and finished cleaning up.
    pub async fn wait_until_stopped(&self) {
        // The sender lives as long as `self`.
        let _ = self.has_stopped.subscribe().wait_for(|has_stopped| *has_stopped).await;
    }

    /// Returns the current Kafka Streams instance, if any.
    pub fn streams(&self) -> Option<Arc<KafkaStreams>> {
        self.streams.lock().clone()
    }

    pub fn errors(&self) -> Vec<QueryError> {
        self.errors.lock().iter().cloned().collect()
    }

    /// Returns the latest gaps in the query's input, newest first. Each partition of a recreated
    /// topic has its own gap, but the topic is listed once.
    pub fn gaps(&self) -> Vec<QueryError> {
        let mut gaps = self.streams().map(|streams| streams.input_gaps()).unwrap_or_default();
        let mut new_topics = BTreeSet::new();
        gaps.retain(|gap| match &gap.cause {
            Discontinuity::Recreated { new_id, .. } => new_topics.insert(*new_id),
            _ => true,
        });
        let error = |gap: InputGap| QueryError {
            time: gap.time_ms,
            message: gap.to_string(),
            needs_rebuild: false,
        };
        gaps.into_iter().map(error).collect()
    }

    /// Adds the gaps that other servers have found to [`gaps`](Self::gaps).
    pub async fn load_gaps(&self) {
        let Some(streams) = self.streams() else { return };
        let loaded = tokio::time::timeout(PROGRESS_TIMEOUT, streams.load_input_gaps()).await;
        if !matches!(loaded, Ok(Ok(()))) {
            tracing::warn!(query = %self.query.id, ?loaded, "cannot read the gaps in the query's input");
        }
    }

    /// Returns true if the query fails because its state does not fit its sources' partitions.
    pub fn needs_rebuild(&self) -> bool {
        self.has_failed() && self.errors.lock().front().is_some_and(|error| error.needs_rebuild)
    }

    /// Returns why the query is blocked or has failed, or `None` if it is running normally.
    pub fn cause(&self) -> Option<String> {
        if let Some(shortage) = self.disk_shortage() {
            return Some(shortage);
        }
        if *self.desired_state.borrow() != DesiredState::Pause && self.has_failed() {
            return self.errors.lock().front().map(|error| error.message.clone());
        }
        let streams = self.streams()?;
        let Some(blocker) = streams.retriable_error() else {
            let is_waiting = self.query.monitor.steps.is_none()
                && streams.batch_input_blocked_for()? >= JOIN_WAIT_THRESHOLD;
            return (is_waiting && !self.is_paused()).then(|| JOIN_WAIT_CAUSE.to_owned());
        };
        let causes: Vec<_> = causes(&blocker).into_iter().map(Error::message).collect();
        Some(self.describe(&causes))
    }

    /// Joins the messages of an error and its causes, and adds the remedy if one is known.
    fn describe(&self, causes: &[&str]) -> String {
        let message = causes.join("\nCaused by: ");
        // A view cannot run without transactions.
        if causes.contains(&NO_TRANSACTIONS) && !self.query.id.starts_with(VIEW_QUERY_PREFIX) {
            return message.replacen(
                NO_TRANSACTIONS,
                &format!("{NO_TRANSACTIONS}. {WITHOUT_TRANSACTIONS}"),
                1,
            );
        }
        message
    }

    /// Returns true if the query's topology could not be built.
    pub fn is_placeholder(&self) -> bool {
        self.is_placeholder
    }

    /// Returns the state's name for API responses.
    pub fn state(&self) -> &'static str {
        if self.must_pause() {
            return "PAUSED";
        }
        if self.has_failed() || self.partitioning.failed_topic().is_some() {
            "ERROR"
        } else {
            "RUNNING"
        }
    }

    fn has_failed(&self) -> bool {
        match self.streams() {
            Some(_) if self.lacks_source.load(Ordering::Relaxed) => true,
            Some(streams) => matches!(streams.state(), State::Error | State::PendingError),
            None => !self.errors.lock().is_empty(),
        }
    }

    async fn supervise(&self, admin: &Admin, producer: &Producer, reporter: Option<ErrorReporter>) {
        let mut desired_states = self.desired_state.subscribe();
        let mut backoff = self.backoff.0;
        let mut last = None;
        loop {
            if matches!(
                *desired_states.borrow_and_update(),
                DesiredState::Stop | DesiredState::Terminate
            ) {
                return;
            }
            if self.is_placeholder {
                // The sender lives as long as `self`.
                let _ = desired_states.changed().await;
                continue;
            }
            let is_final = |state: &DesiredState| {
                matches!(state, DesiredState::Stop | DesiredState::Terminate)
            };
            let prepare = async {
                self.recover_from_failover(admin, producer).await;
                Box::pin(topics::create_failure_topic(admin, &self.query)).await
            };
            let mut outcome = tokio::select! {
                prepared = prepare => prepared,
                _ = desired_states.wait_for(is_final) => return,
            };
            if outcome.is_ok() {
                outcome = self.run(admin, &mut desired_states, &mut last, reporter.clone()).await;
            }
            self.has_started.send_replace(true);
            *self.streams.lock() = None;
            let Err(error) = outcome else {
                backoff = self.backoff.0;
                continue;
            };
            let causes = causes(&error);
            // An outage is not the query's fault, so resume soon after it ends, however long it
            // lasted. A deleted topic may also be recreated.
            let has_cause = |kind| causes.iter().any(|cause| cause.kind() == kind);
            let lacks_source = has_cause(ErrorKind::MissingSourceTopic);
            self.lacks_source.store(lacks_source, Ordering::Relaxed);
            let is_outage = lacks_source || has_cause(ErrorKind::Timeout);
            let delay = if is_outage { backoff.min(OUTAGE_BACKOFF_MAX) } else { backoff };
            let mut causes: Vec<_> = causes.into_iter().map(Error::message).collect();
            // A query is repaired with statements, not with the command for Streams applications.
            let mismatch = causes.iter().rev().find_map(|cause| cause.split_once(REPAIR));
            if let Some((mismatch, _)) = mismatch {
                causes = vec![mismatch];
            }
            let message = self.describe(&causes);
            tracing::error!(
                query = %self.query.id, error = message.replace("\nCaused by", ""),
                restart_ms = u64::try_from(delay.as_millis()).unwrap_or(u64::MAX),
                "query failed"
            );
            self.record_error(message, mismatch.is_some());
            // A change to the desired state also ends the wait.
            let _ = tokio::time::timeout(delay, desired_states.changed()).await;
            if !is_outage {
                backoff = (backoff * 2).min(self.backoff.1);
            }
        }
    }

    /// Runs the query until it is stopped or fails. A paused query keeps its tasks, so its tables
    /// remain readable. `last` holds the previous Streams instance and is replaced with the new
    /// instance.
    async fn run(
        &self,
        admin: &Admin,
        desired_states: &mut watch::Receiver<DesiredState>,
        last: &mut Option<Arc<KafkaStreams>>,
        reporter: Option<ErrorReporter>,
    ) -> ottla_streams::Result<()> {
        let streams = KafkaStreams::new(&self.query.topology, self.query.config.clone())?;
        match last.take() {
            Some(last) => streams.continue_from(&last),
            None => crash::warn_about_repeated_rows(admin, &self.query, &streams).await,
        }
        if self.must_pause() {
            streams.pause();
        }
        if let Some(reporter) = reporter {
            let query = self.query.id.clone();
            streams.set_input_gap_listener(move |gap| {
                reporter(ProcessingError::new(&query, gap.to_string(), None, None));
            })?;
        }
        streams.start()?;
        let streams = Arc::new(streams);
        *self.streams.lock() = Some(Arc::clone(&streams));
        *last = Some(Arc::clone(&streams));
        loop {
            tokio::select! {
                ended = streams.wait_for(State::NotRunning) => return ended,
                () = streams.wait_for_start_offsets(), if !*self.has_started.borrow() => {
                    self.has_started.send_replace(true);
                }
                Ok(()) = streams.wait_for(State::Running), if self.lacks_source.load(Ordering::Relaxed) => {
                    self.lacks_source.store(false, Ordering::Relaxed);
                }
                _ = desired_states.changed() => {}
            }
            let desired_state = *desired_states.borrow_and_update();
            match desired_state {
                DesiredState::Stop | DesiredState::Terminate => break,
                _ if self.must_pause() => streams.pause(),
                _ => streams.resume(),
            }
        }
        if !streams.close(CLOSE_TIMEOUT).await {
            tracing::warn!(query = %self.query.id, "query did not stop in time; abandoning its last commit");
            if !streams.abort(ABORT_TIMEOUT).await {
                tracing::warn!(query = %self.query.id, "query is slow to stop");
            }
        }
        Ok(())
    }

    fn record_error(&self, message: String, needs_rebuild: bool) {
        let mut errors = self.errors.lock();
        errors.truncate(ERRORS_MAX - 1);
        errors.push_front(QueryError { time: now_ms(), message, needs_rebuild });
    }

    /// Returns the settings of the query's consumer. Invalid settings make the query itself fail.
    fn consumer_config(&self) -> Option<ConsumerConfig> {
        ottla_streams::main_consumer_config(&self.query.config).ok()
    }

    pub fn state_directory(&self) -> PathBuf {
        state_root(&self.query.config).join(self.query.config.application_id())
    }

    /// Deletes the local state stores. A query that failed or never ran cannot delete them itself.
    fn remove_stores(&self) {
        let directory = self.state_directory();
        if directory.exists()
            && let Err(error) = std::fs::remove_dir_all(&directory)
        {
            tracing::warn!(query = %self.query.id, %error, "could not delete the query's local state");
        }
    }

    /// Deletes the offsets and then the internal topics. All servers must have stopped the query
    /// first, or they would keep writing.
    async fn clean_up(&self, admin: &Admin, queries: &Queries) {
        let application = self.query.config.application_id().to_owned();
        self.delete_group(admin, &application).await;
        let topics = admin.list_topics(true).await.unwrap_or_default();
        // Read the queries after the topics, to include a query that started in the meantime.
        let live_applications: Vec<_> = queries
            .lock()
            .values()
            .map(|running| running.query.config.application_id().to_owned())
            .collect();
        let topics: Vec<_> = topics
            .into_iter()
            .filter(|topic| owns_topic(&application, &topic.name, &live_applications))
            .map(|topic| TopicRef::Name(topic.name))
            .collect();
        if topics.is_empty() {
            return;
        }
        let error = match admin.delete_topics(&topics).await {
            Ok(outcomes) => {
                let mut errors = outcomes.into_iter().filter_map(|(_, outcome)| outcome.err());
                // Another server may have deleted a topic first.
                let error = errors
                    .find(|error| error.code != ottla_client::ErrorCode::UnknownTopicOrPartition);
                error.map(|error| error.to_string())
            }
            Err(error) => Some(error.to_string()),
        };
        if let Some(error) = error {
            tracing::warn!(query = %self.query.id, error, "could not delete the query's internal topics");
        }
    }

    async fn delete_group(&self, admin: &Admin, application: &str) {
        for _ in 0..CLEANUP_ATTEMPTS {
            let deleted = admin.delete_groups(&[application.to_owned()]).await;
            let is_done = deleted.is_ok_and(|groups| {
                groups.iter().all(|(_, outcome)| match outcome {
                    Ok(()) => true,
                    Err(error) => error.code == ottla_client::ErrorCode::GroupIdNotFound,
                })
            });
            if is_done {
                return;
            }
            tokio::time::sleep(Duration::from_millis(500)).await;
        }
        tracing::warn!(query = %self.query.id, group = application, "could not delete the query's committed offsets");
    }
}

/// Returns the directory that has a subdirectory for each query.
pub(crate) fn state_root(config: &StreamsConfig) -> PathBuf {
    let configured = config.get("state.dir").map(PathBuf::from);
    configured.unwrap_or_else(|| std::env::temp_dir().join("kafka-streams"))
}

/// Returns true if `topic` is an internal topic of `application`.
///
/// Topics are matched by prefix, because a placeholder query has no topology that lists them. Query
/// IDs may contain dashes, so a topic belongs to the longest application ID that matches.
fn owns_topic(application: &str, topic: &str, live_applications: &[String]) -> bool {
    let matches = |id: &str| topic.strip_prefix(id).is_some_and(|rest| rest.starts_with('-'));
    matches(application)
        && !live_applications.iter().any(|other| other.len() > application.len() && matches(other))
}

/// Returns the milliseconds since the Unix epoch.
pub(crate) fn now_ms() -> i64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis();
    i64::try_from(now).unwrap_or(i64::MAX)
}

/// Returns an error and its chain of causes.
fn causes(error: &Error) -> Vec<&Error> {
    std::iter::successors(Some(error), |error| error.cause()).collect()
}

/// Cleans up after queries that were terminated while this server was down: deletes their local
/// state stores and anything that other servers failed to delete.
pub(crate) async fn clean_up(
    admin: Admin,
    queries: Arc<Queries>,
    terminated: Vec<Arc<QueryHandle>>,
) {
    let traces = match QueryTraces::load(&admin).await {
        Ok(traces) => traces,
        Err(error) => {
            tracing::warn!(%error, "could not delete state stores and consumer groups of terminated queries");
            return;
        }
    };
    for running in terminated {
        running.remove_stores();
        if traces.has_run(running.query.config.application_id()) {
            running.clean_up(&admin, &queries).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cleanup_keeps_the_topics_of_a_query_with_a_longer_id() {
        let live = ["query_A", "query_A-B"].map(str::to_owned);
        assert!(owns_topic("query_A", "query_A-Join-repartition", &live));
        assert!(owns_topic("query_A-B", "query_A-B-Join-repartition", &live));
        assert!(!owns_topic("query_A", "query_AB-Join-repartition", &live));
        assert!(!owns_topic("query_A", "query_A-B-Join-repartition", &live));
    }
}
