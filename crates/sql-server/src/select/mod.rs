//! Queries that return rows to a client.
//!
//! # Layout
//! - `push`: runs a topology without a consumer group or internal topics
//! - `pull`: pull queries on tables
//! - `table`: reads local state stores
//! - `forward`: reads from other servers
//! - `print`: `PRINT`
//! - `warnings`: counts the records that a query skips
//! - `backlog`: limits the bytes buffered for a slow client
//! - `output`: response formats

mod backlog;
mod forward;
pub(crate) mod output;
mod print;
mod pull;
mod push;
mod table;
mod warnings;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_client::{Cluster, TopicPartition};
use ottla_sql::datum::Row;
use ottla_sql::engine::ResultRow;
use ottla_sql::parser::request::{Command as Parsed, Request};
use ottla_sql::parser::syntax::{Query, Statement};
use ottla_sql::types::Column;
use parking_lot::Mutex;
use tokio::sync::{mpsc, watch};

use crate::error::{ApiError, BAD_REQUEST, QUERY_ENDPOINT, TOO_MANY_QUERIES};
use crate::keys;
use crate::server::Server;
use crate::statements::Session;
pub(crate) use print::PrintedTopic;
use warnings::Warning;

/// Maximum number of rows queued for a client.
const QUEUE_CAPACITY: usize = 1000;
/// How long to wait for a newly created topic to appear in the metadata.
const CREATION_TIMEOUT: Duration = Duration::from_secs(5);

/// An item in a result stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ResultItem {
    Row(Row),
    /// A table row that was deleted, or that no longer matches the query. Only its key columns have
    /// values.
    Deletion(Row),
    /// All of the query's problems so far. Supersedes earlier warnings.
    Warning(Warning),
    /// A pull query found rows for the key at this index. Sent only to other servers.
    KeyFound(usize),
    /// The query has ended for the given reason.
    Final(&'static str),
    /// The query has failed.
    Error(String),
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
}

impl RowStream {
    /// Waits for at least one item and returns the available items, or `None` at the end. This
    /// method is cancel safe.
    pub async fn next(&mut self) -> Option<Vec<ResultItem>> {
        match self {
            Self::Table(items) => items.recv().await,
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
}

/// The streaming output of `SELECT` or `PRINT`.
pub(crate) enum QueryOutput {
    RowStream(QueryResult),
    Printed(PrintedTopic),
}

/// The running client queries, each with its cancellation signal.
#[derive(Default)]
pub(crate) struct ClientQueries(Arc<Mutex<BTreeMap<String, watch::Sender<bool>>>>);

/// A running query's registration, which is removed on drop.
pub(super) struct Registration {
    client_queries: Arc<Mutex<BTreeMap<String, watch::Sender<bool>>>>,
    id: String,
    /// Becomes true when the query must stop.
    pub cancelled: watch::Receiver<bool>,
}

impl Drop for Registration {
    fn drop(&mut self) {
        self.client_queries.lock().remove(&self.id);
    }
}

impl ClientQueries {
    fn register(&self, id: &str, limit: usize) -> Result<Registration, ApiError> {
        let mut running = self.0.lock();
        if running.len() >= limit {
            return Err(ApiError::new(
                TOO_MANY_QUERIES,
                format!(
                    "Maximum number of push queries exceeded: {limit}. Set ksql.max.push.queries to allow more."
                ),
            ));
        }
        let (cancel, cancelled) = watch::channel(false);
        running.insert(id.to_owned(), cancel);
        Ok(Registration { client_queries: Arc::clone(&self.0), id: id.to_owned(), cancelled })
    }

    /// Stops a query. Returns false if no query has this ID.
    pub fn cancel(&self, id: &str) -> bool {
        let cancel = self.0.lock().remove(id);
        cancel.is_some_and(|cancel| cancel.send(true).is_ok())
    }

    pub fn cancel_all(&self) {
        self.0.lock().clear();
    }

    pub fn count(&self) -> usize {
        self.0.lock().len()
    }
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
                let with_statement = |error: ApiError| match error.statement {
                    None if error.code == BAD_REQUEST => {
                        ApiError::for_statement(error.message, &parsed.text)
                    }
                    _ => error,
                };
                select(server, query, &parsed.text, &session)
                    .await
                    .map(QueryOutput::RowStream)
                    .map_err(with_statement)
            }
            _ => Err(not_a_query(&parsed.text)),
        },
        Some(Parsed::Request(Request::Print(print), _)) => {
            print::run(server, &print).await.map(QueryOutput::Printed)
        }
        Some(other) => Err(not_a_query(other.text())),
        None => Err(ApiError::new(BAD_REQUEST, "The request has no statement")),
    }
}

fn not_a_query(text: &str) -> ApiError {
    let message = "Statement type is not supported by this endpoint: send it to /ksql";
    ApiError { code: QUERY_ENDPOINT, ..ApiError::for_statement(message, text) }
}

async fn select(
    server: &Arc<Server>,
    query: &Query,
    text: &str,
    session: &Session,
) -> Result<QueryResult, ApiError> {
    let metastore = server.metastore();
    let owned_session = session.clone();
    let owned_query = query.clone();
    if query.emit.is_none() && metastore.engine.reads_table(query) {
        return pull::run(server, owned_query, text, owned_session).await;
    }
    push::run(server, owned_query, owned_session).await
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

/// Returns the maximum number of concurrent push queries.
fn push_queries_max(server: &Server) -> usize {
    keys::number(&server.metastore().engine.settings, "ksql.max.push.queries").unwrap_or(0)
}
