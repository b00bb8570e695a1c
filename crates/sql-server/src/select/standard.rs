//! The queries that run on the batch executor: subscriptions, and those that read their topics once.
//!
//! Like ksqlDB's push queries, they have no consumer group, topics or files. One input record can
//! produce any number of rows, so the executor itself waits while the client's queue is full.

mod compaction;
mod gate;
mod scan;
mod state;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use ottla_client::TopicPartition;
use ottla_sql::budget::MemoryBudget;
use ottla_sql::engine::{ResultRow, RowOutput, StandardClientQuery};
use ottla_sql::executor::statement_error;
use ottla_sql::expression::Supervisor;
use ottla_sql::parser::syntax::Query;
use ottla_sql::processing_errors::ErrorReporter;
use ottla_sql::standard::Plan;
use ottla_sql::{Engine, SqlState};
use ottla_streams::task::InputRecord;
use ottla_streams::{Completeness, Error, ErrorKind, to_input_record};
use ottla_world::Worker;
use tokio::runtime::Handle;
use tokio::sync::{mpsc, watch};
use tokio::time::Instant;

use super::push::{Inputs, run_blocking};
use super::views::{AwaitedViews, watch_definitions};
use super::warnings::WarningCollector;
use super::{
    ClientQueryDescription, QueryResult, Registration, ResultItem, RowStream, push_queries_max,
};
use crate::error::{ApiError, BAD_REQUEST};
use crate::memory::query_budget;
use crate::server::Server;
use crate::statements::Session;
use crate::views::{ReadPoint, ReadPoints};
pub(crate) use compaction::is_intact;
use gate::Gate;
pub(crate) use scan::ScanProgress;
use scan::{Part, Scan};
pub(super) use state::serve;
use state::{StateReader, ViewStates};

/// Maximum number of row groups queued for a client.
const QUEUE_CAPACITY: usize = 4;
/// How long a push query waits for records before it advances time.
const TICK_INTERVAL: Duration = Duration::from_millis(100);
/// The time before a one-time query's first progress report, and between its reports.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(500);
/// How often a query that has sent no rows starts again after [`Stop::StateClosed`].
const RESTARTS_MAX: usize = 3;

/// A query's final message, or its error.
type Outcome = Result<&'static str, Stop>;

/// Why a query has ended early.
enum Stop {
    /// An error that has its SQLSTATE, such as that of a failed row.
    Error(Box<ApiError>),
    /// The query was canceled, has run out of memory, or cannot read its input.
    Interrupted(String),
    /// The state of a view has become unreadable, because the view was moved or replaced.
    StateClosed(String),
}

impl From<String> for Stop {
    fn from(reason: String) -> Self {
        Self::Interrupted(reason)
    }
}

impl From<ApiError> for Stop {
    fn from(error: ApiError) -> Self {
        Self::Error(Box::new(error))
    }
}

/// The connection between a running query and its client.
#[derive(Clone)]
struct Client {
    items: mpsc::Sender<Vec<ResultItem>>,
    /// Closes when the query is terminated or the server stops.
    canceled: watch::Receiver<bool>,
    warnings: WarningCollector,
    budget: Arc<MemoryBudget>,
    has_sent_rows: Arc<AtomicBool>,
}

enum Reader {
    Push(Box<PushReader>),
    OneTime(Box<Scan>),
}

struct PushReader {
    inputs: Inputs,
    points: ReadPoints,
    /// The state of the first rows, and the views' rows that replace their topics up to there.
    first: Option<(ReadPoint, BTreeMap<String, StateReader>)>,
}

/// The inputs from which a query can start, and start again.
struct Execution {
    server: Arc<Server>,
    session: Session,
    planned: Arc<(Engine, Plan)>,
    views: AwaitedViews,
    is_push: bool,
}

impl Execution {
    async fn prepare(&self) -> Result<StandardClientQuery, ApiError> {
        let planned = Arc::clone(&self.planned);
        run_blocking(move || planned.0.batch_query(&planned.1)).await
    }

    async fn open(&self, query: &mut StandardClientQuery) -> Result<Reader, ApiError> {
        let Self { server, views, .. } = self;
        let states = ViewStates::new(server, &self.session, query);
        let inputs = query.topics.clone();
        let config = query.config.clone();
        let names: Vec<_> = inputs.iter().map(|topic| &topic.name[..]).collect();
        let points = ReadPoints::new(server, &names);
        if self.is_push {
            points.synchronize().await;
            let mut inputs = Inputs::open(server, &inputs, &config).await?;
            let mut first = None;
            if let Some(point) =
                points.first().filter(|_| query.starts_with_snapshot && !points.is_empty())
            {
                let readers = states.open(&point).await;
                for topic in readers.keys() {
                    inputs.skip_to(topic, point.ends(topic).expect("the rows belong to a mark"))?;
                }
                first = Some((point, readers));
            }
            return Ok(Reader::Push(Box::new(PushReader { inputs, points, first })));
        }
        // A subscription receives the session's writes anyway.
        let (written, ()) =
            tokio::join!(views.wait_for_writes(server, &names), points.synchronize());
        written?;
        let scan =
            Scan::open(server, &inputs, states, query.ranges.clone(), &config, views, points);
        Ok(Reader::OneTime(Box::new(scan.await?)))
    }
}

/// Starts a query. Its start offsets, and a one-time query's end offsets, are fixed when this
/// returns, unless it waits for a view.
pub(super) async fn run(
    server: &Arc<Server>,
    query: &Query,
    plan: Plan,
    statement: &str,
    session: &Session,
) -> Result<QueryResult, ApiError> {
    let is_push = query.is_subscription();
    let mut engine = server.metastore().engine.clone();
    session.apply_to(&mut engine);
    let id = engine.standard_query_id(query, server.next_query_number());
    let warnings = WarningCollector::default();
    let reporter = warnings.reporter(&id, engine.reporter.take());
    engine.reporter = Some(Arc::clone(&reporter));
    let budget = query_budget().part();
    engine.memory_budget = Arc::clone(&budget);
    let language = engine.language(query, session.requested_language(&engine));
    let sources: Vec<_> = engine.catalog.expand_views(query).sources().map(str::to_owned).collect();
    let execution = Execution {
        server: Arc::clone(server),
        session: session.clone(),
        planned: Arc::new((engine, plan)),
        views: AwaitedViews::new(server, session, sources.iter().map(String::as_str)),
        is_push,
    };
    let mut query = execution.prepare().await?;
    let pending = execution.views.pending(server);
    let reader = match pending.map_err(|message| ApiError::new(BAD_REQUEST, message))? {
        Some(_) => None,
        None => Some(execution.open(&mut query).await?),
    };
    let view_change = watch_definitions(server, &sources);
    let columns = query.columns.clone();
    let description = ClientQueryDescription {
        columns: columns.clone(),
        sources,
        topology: query.explanation.clone(),
        language,
        is_finite: !is_push,
        ..ClientQueryDescription::new(id.clone(), statement, session)
    };
    let registration = server.client_queries.register(description, push_queries_max(server))?;
    let (items, receiver) = mpsc::channel(QUEUE_CAPACITY);
    let canceled = registration.cancelled.clone();
    let client = Client { items, canceled, warnings, budget, has_sent_rows: Arc::default() };
    let execution = execute(execution, query, reader, reporter, client.clone());
    let execution = async move {
        tokio::select! {
            outcome = execution => outcome,
            reason = view_change => Err(reason.into()),
        }
    };
    tokio::spawn(async move {
        // The query runs separately, so that a panic cannot look like the end of the result.
        let outcome = if is_push {
            tokio::spawn(execution).await.map_err(|error| error.to_string())
        } else {
            run_on_new_thread(execution).await
        };
        let outcome =
            outcome.unwrap_or_else(|error| Err(format!("The query failed: {error}").into()));
        client.end(outcome, is_push, registration).await;
    });
    Ok(QueryResult {
        id,
        columns,
        rows: RowStream::LiveGroups(receiver),
        is_subscription: is_push,
        zone: None,
    })
}

/// Runs a query on its own thread. The allocator keeps freed memory for the thread that allocated it,
/// and hands it to the next new thread. Queries on changing threads would each leave memory behind.
async fn run_on_new_thread(
    execution: impl Future<Output = Outcome> + Send + 'static,
) -> Result<Outcome, String> {
    let worker = Worker::spawn("sql-query", execution).map_err(|error| error.to_string())?;
    worker.finished().await.ok_or_else(|| "its thread panicked".to_owned())
}

/// Runs a query. Without a reader, it first waits for its views to catch up.
async fn execute(
    execution: Execution,
    mut query: StandardClientQuery,
    mut reader: Option<Reader>,
    reporter: ErrorReporter,
    client: Client,
) -> Outcome {
    let attempts = async {
        let first_warning = client.warnings.total();
        let mut restarts = 0;
        loop {
            let outcome = attempt(&execution, query, reader.take(), &reporter, &client).await;
            let is_repeatable =
                restarts < RESTARTS_MAX && !client.has_sent_rows.load(Ordering::Relaxed);
            if !(is_repeatable && matches!(outcome, Err(Stop::StateClosed(_)))) {
                return outcome;
            }
            restarts += 1;
            client.warnings.reset_to(first_warning.clone());
            query = execution.prepare().await?;
        }
    };
    tokio::select! {
        outcome = attempts => outcome,
        reason = client.stopped() => Err(reason.into()),
    }
}

async fn attempt(
    execution: &Execution,
    mut query: StandardClientQuery,
    reader: Option<Reader>,
    reporter: &ErrorReporter,
    client: &Client,
) -> Outcome {
    let Execution { server, views, .. } = execution;
    let watched = client.clone();
    let is_canceled = move || watched.is_canceled() || watched.items.is_closed();
    query.set_supervisor(Supervisor::new(&client.budget, is_canceled));
    let reader = if let Some(reader) = reader {
        reader
    } else {
        while let Some(progress) = views.wait(server).await? {
            views.check_withheld(server).await?;
            client.send(vec![ResultItem::Progress(progress)]).await?;
        }
        execution.open(&mut query).await?
    };
    // The end offsets are fixed, so this finds every failure that was committed with those rows.
    client.warnings.add(views.check_failures(server, Duration::ZERO).await?);
    match reader {
        Reader::Push(reader) => tokio::select! {
            outcome = push(server, query, *reader, reporter, client) => outcome,
            error = views.wait_for_failure(server) => Err(error.into()),
        },
        Reader::OneTime(scan) => one_time(server, query, *scan, client).await,
    }
}

async fn push(
    server: &Server,
    mut query: StandardClientQuery,
    reader: PushReader,
    reporter: &ErrorReporter,
    client: &Client,
) -> Outcome {
    let PushReader { mut inputs, points, first } = reader;
    let mut completeness = watch_partitions(&mut query, &inputs);
    let mut gate = Gate::new(server, &query, points);
    if let Some((point, readers)) = first {
        gate.start_at(&point, |topic| readers.contains_key(topic));
        let now = gate.clock(server.admin.cluster().now_ms());
        for (topic, reader) in readers {
            query.follow_state(&topic, now);
            let tick_at = query.passes_rows_through.then_some(now);
            load(&mut query, &topic, reader, tick_at, client).await?;
        }
    }
    let mut is_in_snapshot = query.starts_with_snapshot;
    // The first rows do not wait for new records.
    let mut has_more = true;
    while !query.has_reached_limit() {
        let is_blocked = |key: &TopicPartition| query.is_blocked(&key.topic) || gate.holds(key);
        inputs.pause_blocked(is_blocked).map_err(|error| error.to_string())?;
        let timeout = if has_more { Duration::ZERO } else { TICK_INTERVAL };
        let polled = inputs.poll_until(timeout, gate.wait_for_marks()).await;
        let mut records = polled.map_err(|error| error.to_string())?;
        inputs.report_gaps(reporter);
        let now = server.admin.cluster().now_ms();
        completeness.refresh(&server.admin, inputs.cluster(), &Handle::current());
        // The partition counts must be at least as recent as the high watermarks.
        if inputs.update_partitions().await.map_err(|error| error.to_string())? {
            completeness = watch_partitions(&mut query, &inputs);
            records.retain(|record| inputs.contains(&record.topic_partition()));
        }
        let records: Vec<_> = gate.admit(records).into_iter().map(to_input_record).collect();
        let now = gate.clock(now);
        for (key, confirmation) in completeness.confirm(|partition| inputs.position(partition)) {
            query.confirm(&key.topic, key.partition, confirmation);
        }
        let backlogs = inputs.backlogs(|partition| completeness.high_watermark(partition));
        let backlog = |topic: &str, partition: i32| {
            backlogs.get(&TopicPartition::new(topic, partition)).copied()
        };
        let is_loading = query.starts_with_snapshot && !gate.is_consistent(&mut inputs);
        let step = |output: &mut RowOutput<'_>| {
            for run in records.chunk_by(is_same_partition) {
                query.process(run, backlog(&run[0].topic, run[0].partition), now, output)?;
            }
            if is_loading { Ok(false) } else { query.tick(&backlog, now, output) }
        };
        has_more = client.compute(step).await?;
        if is_in_snapshot && !is_loading && !has_more && !query.has_reached_limit() {
            is_in_snapshot = false;
            client.send(vec![ResultItem::SnapshotEnd]).await?;
        }
    }
    Ok("Limit Reached")
}

/// Sets the query's partition counts, and returns a new tracker for their completeness.
fn watch_partitions(query: &mut StandardClientQuery, inputs: &Inputs) -> Completeness {
    let mut partitions = BTreeSet::new();
    for (topic, count) in inputs.partition_counts() {
        query.set_partitions(&topic, count);
        if query.needs_completeness(&topic) {
            partitions.extend((0..count).map(|index| TopicPartition::new(&topic[..], index)));
        }
    }
    let mut completeness = Completeness::default();
    completeness.watch(partitions);
    completeness
}

async fn one_time(
    server: &Server,
    mut query: StandardClientQuery,
    mut scan: Scan,
    client: &Client,
) -> Outcome {
    for (topic, count) in scan.partition_counts() {
        query.set_partitions(topic, count);
    }
    let mut reported_at = Instant::now();
    while let Some(part) = scan.next_part()? {
        let topics = match part {
            Part::Stored(topic, reader) => {
                load(&mut query, &topic, reader, None, client).await?;
                vec![topic]
            }
            Part::Topics(topics) => {
                while !query.has_reached_limit()
                    && let Some(records) = scan.poll().await?
                {
                    let now = server.admin.cluster().now_ms();
                    let step = |output: &mut RowOutput<'_>| {
                        let mut runs = records.chunk_by(is_same_partition);
                        runs.try_for_each(|run| query.process(run, None, now, output))
                    };
                    client.compute(step).await?;
                    if reported_at.elapsed() >= PROGRESS_INTERVAL {
                        client.send(vec![ResultItem::Progress(scan.progress())]).await?;
                        reported_at = Instant::now();
                    }
                }
                topics
            }
        };
        if query.has_reached_limit() {
            return Ok("Limit Reached");
        }
        for topic in topics {
            client.compute(|output| query.end_topic(&topic, output)).await?;
        }
    }
    drop(scan);
    client.compute(|output| query.finish(output)).await?;
    Ok("Query Completed")
}

/// Passes the rows in a view's state to a query. With `tick_at`, a subscription emits them as it goes.
async fn load(
    query: &mut StandardClientQuery,
    topic: &str,
    mut reader: StateReader,
    tick_at: Option<i64>,
    client: &Client,
) -> Result<(), Stop> {
    let unreadable = |cause| {
        Stop::StateClosed(format!(
            "Cannot read the rows of topic '{topic}'. Run the query again: {cause}"
        ))
    };
    while !query.has_reached_limit()
        && let Some(chunk) = reader.next_chunk(query.matches()).await.map_err(unreadable)?
    {
        let step = |output: &mut RowOutput<'_>| {
            query.load(topic, &chunk, output)?;
            tick_at.map_or(Ok(false), |now| query.tick(&|_, _| None, now, output))
        };
        client.compute(step).await?;
    }
    Ok(())
}

fn is_same_partition(left: &InputRecord, right: &InputRecord) -> bool {
    left.partition == right.partition
        && (Arc::ptr_eq(&left.topic, &right.topic) || left.topic == right.topic)
}

impl Client {
    /// Runs a step of the executor outside the runtime's workers, and sends its rows and warnings.
    async fn compute<T>(
        &self,
        step: impl FnOnce(&mut RowOutput<'_>) -> ottla_streams::Result<T>,
    ) -> Result<T, Stop> {
        // Wait for a slow client here if possible, where waiting does not occupy a thread.
        drop(self.items.reserve_many(QUEUE_CAPACITY - 1).await);
        let mut output = |rows: Vec<ResultRow>| {
            self.has_sent_rows.store(true, Ordering::Relaxed);
            let sending = self.send(rows.into_iter().map(ResultItem::from).collect());
            let sent = Handle::current().block_on(sending);
            sent.map_err(|reason| Error::new(ErrorKind::Streams, reason))
        };
        let outcome = tokio::task::block_in_place(|| step(&mut output));
        if let Some(error) = outcome.as_ref().err().and_then(statement_error) {
            return Err(ApiError::from(error).into());
        }
        if let Some(warning) = self.warnings.take_update() {
            self.send(vec![ResultItem::Warning(warning)]).await?;
        }
        tokio::task::yield_now().await;
        outcome.map_err(|error| match std::error::Error::source(&error) {
            Some(cause) => format!("{error}: {cause}").into(),
            None => error.to_string().into(),
        })
    }

    async fn send(&self, items: Vec<ResultItem>) -> Result<(), String> {
        tokio::select! {
            biased;
            reason = self.stopped() => Err(reason),
            sent = self.items.send(items) => sent.map_err(|error| error.to_string()),
        }
    }

    fn is_canceled(&self) -> bool {
        self.canceled.has_changed().unwrap_or(true)
    }

    /// Waits until the query must stop, and returns the reason.
    async fn stopped(&self) -> String {
        let mut canceled = self.canceled.clone();
        tokio::select! {
            _ = canceled.changed() => "the query was terminated".to_owned(),
            () = self.items.closed() => "the client has disconnected".to_owned(),
        }
    }

    async fn end(self, outcome: Outcome, is_push: bool, registration: Registration) {
        let last = match outcome {
            Ok(message) => ResultItem::Final(message),
            Err(Stop::Error(error)) => ResultItem::Error(error),
            Err(Stop::Interrupted(message) | Stop::StateClosed(message)) if !self.is_canceled() => {
                ResultItem::failure_within(&self.budget, message)
            }
            Err(_) if is_push => ResultItem::Final(super::TERMINATED),
            // Some formats omit the final message, and a partial answer must not look complete.
            Err(_) => ResultItem::failure(
                SqlState::QueryCanceled,
                "The query was terminated before its result was complete.",
            ),
        };
        // A stalled client may never take the last item.
        drop(registration);
        // The client may have disconnected.
        let _ = self.items.send(vec![last]).await;
    }
}
