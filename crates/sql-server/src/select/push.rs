//! ksqlDB's push queries.
//!
//! A push query runs the same tasks as a persistent query, with its state in memory. It has no
//! consumer group, internal topics or files, so nothing needs to be cleaned up when the client
//! disconnects.
//!
//! The query has one task per partition.

mod inputs;
mod tasks;

use std::collections::VecDeque;
use std::sync::Arc;

use ottla_client::ConsumerRecord;
use ottla_sql::budget::{MemoryBudget, Reservation};
use ottla_sql::dropped_rows::{DropReason, DroppedRows};
use ottla_sql::engine::{ResultRow, RowReceiver};
use ottla_sql::expression::Supervisor;
use ottla_sql::parser::syntax::Query;
use ottla_sql::processing_errors::{ErrorReporter, ProcessingError, RecordLocation};
use parking_lot::Mutex;
use tokio::sync::mpsc;

use super::backlog::Backlog;
use super::warnings::WarningCollector;
use super::{
    ClientQueryDescription, POLL_TIMEOUT, QUEUE_CAPACITY, QueryResult, Registration, ResultItem,
    RowStream, push_queries_max,
};
use crate::error::{ApiError, SERVER_ERROR};
use crate::memory::query_budget;
use crate::server::Server;
use crate::statements::Session;
use crate::statements::choices::have_default_placement;
pub(super) use inputs::Inputs;
use tasks::Tasks;

/// Rows produced by the tasks but not yet sent.
type Output = Arc<Mutex<VecDeque<ResultRow>>>;

struct PushExecution {
    server: Arc<Server>,
    inputs: Inputs,
    /// True to skip records without a key or a value, as ksqlDB's scalable push queries do.
    skips_nulls: bool,
    tasks: Tasks,
    budget: Arc<MemoryBudget>,
    /// The memory of the tasks' state.
    reservation: Reservation,
    output: Output,
    warnings: WarningCollector,
    reporter: ErrorReporter,
    backlog: Backlog,
    supervisor: Arc<Supervisor>,
    /// Number of rows left before the `LIMIT` is reached.
    rows_left: Option<usize>,
}

/// Starts a query. A source that starts at the latest offset includes every record written after
/// this returns.
pub(super) async fn run(
    server: &Arc<Server>,
    query: Query,
    statement: &str,
    session: Session,
) -> Result<QueryResult, ApiError> {
    let mut engine = server.metastore().engine.clone();
    session.apply_to(&mut engine);
    let id = engine.client_query_id(&query, server.next_query_number());
    let warnings = WarningCollector::default();
    let reporter = warnings.reporter(&id, engine.reporter.take());
    engine.reporter = Some(Arc::clone(&reporter));
    let output = Output::default();
    let receiver: RowReceiver = {
        let output = Arc::clone(&output);
        Arc::new(move |row| output.lock().push_back(row))
    };
    let sources = query.sources().map(str::to_owned).collect();
    let (query, joined, engine) = run_blocking(move || {
        let joined = engine.joined_sources_to_sample(&query);
        Ok((engine.client_query(&query, receiver)?, joined, engine))
    })
    .await?;
    let is_copartitioned = have_default_placement(server, &engine, &joined).await;
    let description = ClientQueryDescription {
        columns: query.columns.clone(),
        sources,
        topology: query.topology.describe().to_string(),
        ..ClientQueryDescription::new(id.clone(), statement, &session)
    };
    let inputs = Inputs::open(server, &query.topics, &query.config).await?;
    let counts = inputs.partition_counts();
    let now = server.admin.cluster().now_ms();
    let tasks = run_blocking(move || {
        Tasks::start(query.topology, query.config, &counts, is_copartitioned, now)
            .map_err(|error| ottla_sql::Error::new(error.message()))
    })
    .await?;
    let registration = server.client_queries.register(description, push_queries_max(server))?;
    let (sender, receiver) = mpsc::channel(QUEUE_CAPACITY);
    let client = sender.clone();
    let canceled = registration.cancelled.clone();
    let is_canceled = move || client.is_closed() || canceled.has_changed().unwrap_or(true);
    let budget = query_budget().part();
    let push = PushExecution {
        supervisor: Supervisor::new(&budget, is_canceled),
        server: Arc::clone(server),
        inputs,
        skips_nulls: query.is_scalable && query.has_key,
        tasks,
        reservation: budget.reserve(),
        budget,
        output,
        warnings,
        reporter,
        backlog: Backlog::default(),
        rows_left: query.limit,
    };
    tokio::spawn(push.run(sender, registration));
    Ok(QueryResult {
        id,
        columns: query.columns,
        rows: RowStream::Live(receiver),
        is_subscription: false,
        zone: None,
    })
}

/// Runs a step that may block, for example on a request to the schema registry.
pub(super) async fn run_blocking<T: Send + 'static>(
    step: impl FnOnce() -> ottla_sql::Result<T> + Send + 'static,
) -> Result<T, ApiError> {
    tokio::task::spawn_blocking(step)
        .await
        .map_err(|error| ApiError::new(SERVER_ERROR, format!("Error while preparing: {error}")))?
        .map_err(ApiError::from)
}

impl PushExecution {
    async fn run(mut self, sender: mpsc::Sender<ResultItem>, mut registration: Registration) {
        let outcome = tokio::select! {
            outcome = self.read(&sender) => outcome,
            () = sender.closed() => return,
            // The sender is dropped when the server stops.
            _ = registration.cancelled.changed() => Ok(super::TERMINATED),
        };
        // The supervisor may have noticed the termination first.
        let is_terminated = registration.cancelled.has_changed().unwrap_or(true);
        let outcome = if is_terminated { Ok(super::TERMINATED) } else { outcome };
        let last = match outcome {
            Ok(message) => ResultItem::Final(message),
            Err(message) => ResultItem::failure_within(&self.budget, message),
        };
        // Free the query's state now, because a stalled client may never take the last item.
        drop(self);
        drop(registration);
        // The client may have disconnected.
        let _ = sender.send(last).await;
    }

    /// Reads and processes records until the query ends, and returns the reason.
    async fn read(&mut self, sender: &mpsc::Sender<ResultItem>) -> Result<&'static str, String> {
        let mut has_more = false;
        while self.rows_left != Some(0) {
            if !has_more {
                self.backlog.wait_for_client(sender).await;
                self.fetch().await?;
            }
            let awaited = self.inputs.awaited();
            let now = self.server.admin.cluster().now_ms();
            let output = &self.output;
            let is_full = || output.lock().len() >= QUEUE_CAPACITY;
            // Functions may take a long time, and schemas may have to be fetched.
            let process = || self.tasks.process(now, &awaited, &is_full);
            has_more = tokio::task::block_in_place(|| self.supervisor.run(process))
                .map_err(|error| format!("{error:?}"))?;
            self.supervisor.check()?;
            self.reservation.resize(self.tasks.state_bytes())?;
            self.send_output(sender).await?;
            tokio::task::yield_now().await;
        }
        Ok("Limit Reached")
    }

    /// Dispatches the polled records to their tasks.
    async fn fetch(&mut self) -> Result<(), String> {
        if self.inputs.update_partitions().await.map_err(|error| error.to_string())? {
            let counts = self.inputs.partition_counts();
            let now = self.server.admin.cluster().now_ms();
            tokio::task::block_in_place(|| self.tasks.add_partitions(&counts, now))
                .map_err(|error| error.message().to_owned())?;
        }
        self.inputs
            .update_buffered(|partition| self.tasks.buffered(partition))
            .map_err(|error| error.to_string())?;
        let mut records =
            self.inputs.poll(POLL_TIMEOUT).await.map_err(|error| error.to_string())?;
        if self.skips_nulls {
            records.retain(|record| record.value.is_some() && self.check_key(record));
        }
        self.inputs.report_gaps(&self.reporter);
        self.backlog.add(&records);
        tokio::task::block_in_place(|| self.tasks.add_records(records))
            .map_err(|error| format!("{error:?}"))
    }

    /// Returns true if the record has a key, and otherwise reports it as dropped.
    fn check_key(&self, record: &ConsumerRecord) -> bool {
        if record.key.is_none() {
            let location = RecordLocation {
                topic: Some(record.topic.to_string()),
                partition: record.partition,
                offset: record.offset,
            };
            let message = "A scalable push query skips records without a key".to_owned();
            let dropped = DroppedRows::one(DropReason::NullKey);
            // The reporter adds the query ID.
            (self.reporter)(ProcessingError::new("", message, Some(location), Some(dropped)));
        }
        record.key.is_some()
    }

    async fn send_output(&mut self, sender: &mpsc::Sender<ResultItem>) -> Result<(), String> {
        let mut rows = std::mem::take(&mut *self.output.lock());
        if let Some(left) = &mut self.rows_left {
            rows.truncate(*left);
            *left -= rows.len();
        }
        let warning = self.warnings.take_update().map(ResultItem::Warning);
        for item in warning.into_iter().chain(rows.into_iter().map(ResultItem::from)) {
            sender.send(item).await.map_err(|_| "the client has disconnected")?;
        }
        Ok(())
    }
}
