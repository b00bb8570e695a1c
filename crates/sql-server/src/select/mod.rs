//! Queries that return rows to a client.

mod backlog;
mod forward;
pub(crate) mod notices;
pub(crate) mod output;
pub(crate) mod print;
mod pull;
mod push;
mod running;
mod standard;
mod table;
mod undeclared;
mod views;
mod warnings;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use ottla_client::{Cluster, ConsumerConfig, TopicPartition};
use ottla_sql::SqlState;
use ottla_sql::budget::MemoryBudget;
use ottla_sql::cuts::Frontier;
use ottla_sql::datetime::{ZONE_SETTING, Zone, session_zone};
use ottla_sql::datum::Row;
use ottla_sql::engine::{ResultRow, SelectPlan, ViewStores};
use ottla_sql::parser::request::{Command as Parsed, Request};
use ottla_sql::parser::syntax::{Expr, Query, SelectItem, Statement};
use ottla_sql::rules::Language;
use ottla_sql::types::{Column, SqlType};
use ottla_streams::{State, StreamsConfig};
use tokio::sync::mpsc;

use crate::error::{ApiError, BAD_REQUEST, QUERY_ENDPOINT, SERVER_ERROR};
use crate::keys;
use crate::memory::buffer_bytes_max;
use crate::server::Server;
use crate::statements::Session;
use crate::views::offsets::Offsets;
use crate::views::{ReadPoints, RunningView};
use notices::Notices;
pub(crate) use print::PrintedTopic;
use running::Registration;
pub(crate) use running::{ClientQueries, ClientQueryDescription};
pub(crate) use standard::{ScanProgress, is_intact};
use undeclared::described_topics;
pub(crate) use undeclared::{
    find_missing_fields, infer_sources, infer_sources_for, visible_topics,
};
use views::AwaitedViews;
pub(crate) use views::flush;
use warnings::Warning;

/// Maximum number of rows queued for a client.
const QUEUE_CAPACITY: usize = 1000;
/// How long a push query waits for records before it checks for other work.
const POLL_TIMEOUT: Duration = Duration::from_millis(200);
/// How long to wait for a newly created topic to appear in the metadata.
const CREATION_TIMEOUT: Duration = Duration::from_secs(5);
/// A key lookup relies on a check for failed rows of this age, to save a request to the brokers.
const LOOKUP_CHECK_AGE_MAX: Duration = Duration::from_millis(50);

/// The final message of a push query that was terminated.
pub(crate) const TERMINATED: &str = "Query Terminated";

/// An item in a result stream.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum ResultItem {
    Row(Row),
    /// A table row that was deleted, or that no longer matches the query. Only its key columns have
    /// values.
    Deletion(Row),
    /// All of the query's problems so far. Supersedes earlier warnings.
    Warning(Warning),
    /// How much of its input a one-time query has read.
    Progress(ScanProgress),
    /// A subscription has sent the rows that existed when it started.
    SnapshotEnd,
    /// A pull query found rows for the key at this index. Sent only to other servers.
    KeyFound(usize),
    /// The state of its sources in which a pull query reads a view. Sent only to other servers.
    Frontier(Frontier),
    /// The query has ended for the given reason.
    Final(&'static str),
    /// The query has failed.
    Error(Box<ApiError>),
}

impl ResultItem {
    /// Creates the last item of a query that has failed while running.
    pub fn failure(state: SqlState, message: impl Into<String>) -> Self {
        Self::Error(Box::new(ApiError::new(SERVER_ERROR, message).with_state(state)))
    }

    /// Like [`failure`](Self::failure), for a query whose memory comes from `budget`.
    fn failure_within(budget: &MemoryBudget, message: String) -> Self {
        let state = if budget.has_failed() { SqlState::OutOfMemory } else { SqlState::SystemError };
        Self::failure(state, message)
    }
}

impl From<ResultRow> for ResultItem {
    fn from(row: ResultRow) -> Self {
        if row.is_tombstone { Self::Deletion(row.columns) } else { Self::Row(row.columns) }
    }
}

/// A stream of result rows.
pub(crate) enum RowStream {
    /// Rows from a pull query on a table.
    Table(mpsc::Receiver<Vec<ResultItem>>),
    /// Rows from a running query, which stops when the receiver is dropped.
    Live(mpsc::Receiver<ResultItem>),
    /// Like `Live`, for a query that produces its rows in groups.
    LiveGroups(mpsc::Receiver<Vec<ResultItem>>),
}

impl RowStream {
    /// Waits for at least one item and returns the available items, or `None` at the end. This
    /// method is cancel safe.
    pub async fn next(&mut self) -> Option<Vec<ResultItem>> {
        match self {
            Self::Table(items) | Self::LiveGroups(items) => items.recv().await,
            Self::Live(items) => {
                let mut next = Vec::new();
                (items.recv_many(&mut next, QUEUE_CAPACITY).await > 0).then_some(next)
            }
        }
    }
}

/// A query result.
pub(crate) struct QueryResult {
    pub id: String,
    pub columns: Vec<Column>,
    pub rows: RowStream,
    /// Whether every response format must show deletions.
    pub is_subscription: bool,
    /// The time zone in which a REST response shows instants, with their offsets. Without one, they
    /// have ksqlDB's form, in which UTC is implied.
    pub zone: Option<Zone>,
}

/// The streaming output of `SELECT` or `PRINT`.
pub(crate) enum QueryOutput {
    RowStream(QueryResult, Notices),
    Printed(PrintedTopic),
}

/// Runs a request's single `SELECT` or `PRINT` statement.
pub(crate) async fn run(
    server: &Arc<Server>,
    statement: &str,
    mut session: Session,
) -> Result<QueryOutput, ApiError> {
    let mut parsed = session.parse(server, statement)?;
    let last = parsed.pop();
    for before in &parsed {
        match before {
            Parsed::Statement(parsed) if !matches!(parsed.statement, Statement::Select(_)) => {
                session.apply(&parsed.statement)?;
            }
            _ => {
                return Err(ApiError::new(
                    BAD_REQUEST,
                    format!(
                        "Expected exactly one KSQL statement; found {} instead",
                        parsed.len() + 1
                    ),
                ));
            }
        }
    }
    match last {
        Some(Parsed::Statement(parsed)) => match &parsed.statement {
            Statement::Select(query) => {
                let zone = result_zone(server, query, &session)?;
                let (result, notices) = start(server, query, &parsed.text, session).await?;
                Ok(QueryOutput::RowStream(QueryResult { zone, ..result }, notices))
            }
            _ => Err(not_a_query(&parsed.text)),
        },
        Some(Parsed::Request(Request::Print(print), text)) => {
            print::run(server, &print, &text, &session).await.map(QueryOutput::Printed)
        }
        Some(other) => Err(not_a_query(other.text())),
        None => Err(ApiError::new(BAD_REQUEST, "The request has no statement")),
    }
}

/// Returns the time zone for a query's instants, unless they must have ksqlDB's form. A client of
/// ksqlDB can send a query in PostgreSQL's language, but selects neither that language nor a zone.
fn result_zone(
    server: &Server,
    query: &Query,
    session: &Session,
) -> Result<Option<Zone>, ApiError> {
    let metastore = server.metastore();
    let requested = session.requested_language(&metastore.engine);
    let accepts_offsets =
        requested == Language::Postgresql || session.properties.contains_key(ZONE_SETTING);
    if !accepts_offsets || metastore.engine.language(query, requested) == Language::Ksqldb {
        return Ok(None);
    }
    session_zone(&session.properties).map(Some).map_err(|error| ApiError::new(BAD_REQUEST, error))
}

/// Starts a query whose statement is `text`.
pub(crate) async fn start(
    server: &Arc<Server>,
    query: &Query,
    text: &str,
    mut session: Session,
) -> Result<(QueryResult, Notices), ApiError> {
    let prepared = notices::prepare(server, query, &mut session).await;
    let (notices, permit) = prepared.map_err(|error| error.in_statement(text))?;
    let started = select(server, query, text, &session).await.and_then(|result| match permit {
        Some(permit) => permit.guard(server, &session, query, result),
        None => Ok(result),
    });
    match started {
        Ok(result) => Ok((result, notices)),
        Err(error) => Err(notices.explain(error).in_statement(text)),
    }
}

/// Returns a query's columns without running it.
pub(crate) async fn describe(
    server: &Arc<Server>,
    query: &Query,
    mut session: Session,
) -> Result<Vec<Column>, ApiError> {
    let (notices, _) = notices::prepare(server, query, &mut session).await?;
    let mut engine = server.metastore().engine.clone();
    session.apply_to(&mut engine);
    let query = query.clone();
    let plan = move || engine.result_columns(&query);
    push::run_blocking(plan).await.map_err(|error| notices.explain(error))
}

fn not_a_query(text: &str) -> ApiError {
    let message = "Statement type is not supported by this endpoint: send it to /ksql";
    ApiError {
        code: QUERY_ENDPOINT,
        state: SqlState::FeatureNotSupported,
        ..ApiError::for_statement(message, text)
    }
}

async fn select(
    server: &Arc<Server>,
    query: &Query,
    text: &str,
    session: &Session,
) -> Result<QueryResult, ApiError> {
    if let Some(request) = &session.row_request {
        return standard::serve(server, query, request);
    }
    let views = AwaitedViews::new(server, session, query.sources());
    let mut stores = view_stores(server, query, &views, session);
    loop {
        return match plan(server, query, text, session, stores).await? {
            SelectPlan::Store(pull) if pull.source.view.is_some() && !session.skips_forwarding => {
                let has_waited = views.wait_for_writes(server, &[]).await?;
                let points = ReadPoints::new(server, &[&pull.source.format.topic]);
                views.read_point(&points, Offsets::new()).await?;
                let age_max = if has_waited { Duration::ZERO } else { LOOKUP_CHECK_AGE_MAX };
                let skipped = views.check_failures(server, age_max).await?;
                match pull::run(server, pull, text, session.clone(), skipped).await {
                    // The view's topic has the same rows.
                    Err(error) if error.code == SERVER_ERROR && session.partitions.is_none() => {
                        stores = ViewStores::Unavailable;
                        continue;
                    }
                    outcome => outcome,
                }
            }
            SelectPlan::Store(pull) => {
                pull::run(server, pull, text, session.clone(), Warning::default()).await
            }
            _ if session.partitions.is_some() => {
                let message = "Only a query that reads a state store can be limited to partitions.";
                Err(ApiError::new(BAD_REQUEST, message))
            }
            SelectPlan::Push => push::run(server, query.clone(), text, session.clone()).await,
            SelectPlan::Batch(plan) => standard::run(server, query, plan, text, session).await,
        };
    }
}

/// Returns how the stores of a query's views can be read.
fn view_stores(
    server: &Server,
    query: &Query,
    views: &AwaitedViews,
    session: &Session,
) -> ViewStores {
    if session.skips_forwarding {
        return if session.partitions.is_some() {
            ViewStores::Remote
        } else {
            ViewStores::Complete
        };
    }
    if !matches!(views.pending(server), Ok(None)) {
        return ViewStores::Unavailable;
    }
    let is_remote = |view: RunningView| {
        view.query.state() == "RUNNING"
            && view.query.has_statistics()
            && view.steps().is_some_and(|steps| steps.last_rows().is_none())
            && view.query.streams().is_some_and(|streams| {
                streams.state() == State::Running && streams.state_sizes().is_empty()
            })
    };
    let view = RunningView::find(server, &query.from.name);
    if view.is_some_and(is_remote) { ViewStores::Remote } else { ViewStores::Complete }
}

async fn plan(
    server: &Server,
    query: &Query,
    text: &str,
    session: &Session,
    views: ViewStores,
) -> Result<SelectPlan, ApiError> {
    let metastore = server.metastore();
    let requested = session.requested_language(&metastore.engine);
    let uses_defaults =
        session.properties.is_empty() && session.functions.is_none() && session.inferred.is_empty();
    // The server's engine would turn the types that ksqlDB lacks into strings.
    let is_unchanged = |column: &Column| !column.kind.any(&SqlType::is_text_in_ksqldb);
    let source = metastore.engine.catalog.sources.get(&query.from.name);
    let is_plain = source.is_some_and(|source| source.columns.iter().all(is_unchanged));
    if uses_defaults && is_plain && has_distinct_names(query) && is_quick_to_plan(query, text) {
        return Ok(metastore.engine.plan_select(query, requested, views)?);
    }
    let mut engine = metastore.engine.clone();
    session.apply_to(&mut engine);
    let query = query.clone();
    push::run_blocking(move || engine.plan_select(&query, requested, views)).await
}

/// Returns true if no two columns can have one name. The server's engine would number them.
fn has_distinct_names(query: &Query) -> bool {
    let mut names = BTreeSet::new();
    query.items.len() == 1
        || query.items.iter().all(|item| match item {
            SelectItem::Expression(_, Some(name))
            | SelectItem::Expression(Expr::Column(_, name, _), None) => {
                names.insert(name.to_lowercase())
            }
            _ => false,
        })
}

/// Returns true for a short query that only compares one source's columns with constants. Planning
/// it takes less time than a switch to another thread.
fn is_quick_to_plan(query: &Query, text: &str) -> bool {
    const TEXT_BYTES_MAX: usize = 500;
    let computes = |part: &Expr| {
        !matches!(part, Expr::Column(..) | Expr::Literal(_) | Expr::Compare(..) | Expr::And(..))
    };
    text.len() <= TEXT_BYTES_MAX
        && query.has_pull_syntax()
        && !query.expressions().any(|expression| expression.any(&computes))
}

/// Returns the consumer settings of a persistent query with this configuration, without its group.
/// The consumer has its own connections, because other requests would wait for its long polls.
fn consumer_config(server: &Server, config: &StreamsConfig) -> Result<ConsumerConfig, ApiError> {
    let mut consumer = ottla_streams::main_consumer_config(config)
        .map_err(|error| ApiError::new(BAD_REQUEST, error.message()))?;
    consumer.client.client_id.clone_from(&server.config.client.client_id);
    consumer.group_id = None;
    consumer.group_instance_id = None;
    let buffer_bytes = i32::try_from(buffer_bytes_max()).unwrap_or(i32::MAX);
    consumer.fetch_bytes_max = consumer.fetch_bytes_max.min(buffer_bytes);
    consumer.fetch_wait_max = consumer.fetch_wait_max.min(POLL_TIMEOUT);
    Ok(consumer)
}

/// Returns the partitions of a topic that may have just been created, or an empty list if it does
/// not exist.
async fn partitions_of(
    cluster: &Cluster,
    topic: &str,
) -> Result<Vec<TopicPartition>, ottla_client::Error> {
    let metastore = cluster.metadata_once_known(&[topic], CREATION_TIMEOUT).await?;
    Ok(metastore.partitions_of(topic))
}

fn missing_topic(name: &str) -> ApiError {
    ApiError::new(BAD_REQUEST, format!("Topic '{name}' does not exist."))
        .with_state(SqlState::UndefinedTable)
}

/// Returns the maximum number of concurrent push queries.
fn push_queries_max(server: &Server) -> usize {
    keys::number(&server.metastore().engine.settings, "ksql.max.push.queries").unwrap_or(0)
}
