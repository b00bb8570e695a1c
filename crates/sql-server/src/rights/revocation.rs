//! Ends a running query whose caller has lost the right to read one of its topics.
//!
//! The rights are checked after rows have been read and before they are passed on, so a record that
//! is written after the server has learned of a revocation never reaches the client.

use std::sync::Arc;
use std::time::Duration;

use ottla_security::acl::Operation;
use ottla_sql::catalog::Source;
use ottla_sql::parser::syntax::Query;
use tokio::sync::mpsc;

use super::{Action, Rights, Scope};
use crate::error::{ApiError, BAD_REQUEST};
use crate::select::{QueryResult, ResultItem, RowStream};
use crate::server::Server;
use crate::statements::Session;

/// How often a query without new rows is checked.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// The proof that a restricted caller may start a query.
pub(crate) struct Permit {
    rights: Rights,
    sources: Vec<Arc<Source>>,
}

impl Permit {
    /// Checks a query whose undeclared topics have been sampled. Returns `None` if its caller is not
    /// restricted.
    pub fn for_query(
        server: &Server,
        session: &Session,
        query: &Query,
    ) -> Result<Option<Self>, ApiError> {
        let Some(rights) = Rights::of(server, session)? else { return Ok(None) };
        let metastore = server.metastore();
        let scope = Scope::new(&rights, &metastore.engine).with_session(session);
        scope.check(Action::Select(query))?;
        let sources = sources(scope, query);
        Ok(Some(Self { rights, sources }))
    }

    /// Makes the result of the query end if the caller loses a right.
    ///
    /// Fails if a name has changed its meaning since the check, because the query may then have been
    /// planned for another topic.
    pub fn guard(
        self,
        server: &Server,
        session: &Session,
        query: &Query,
        result: QueryResult,
    ) -> Result<QueryResult, ApiError> {
        let metastore = server.metastore();
        let scope = Scope::new(&self.rights, &metastore.engine).with_session(session);
        if !sources(scope, query).iter().map(Arc::as_ptr).eq(self.sources.iter().map(Arc::as_ptr)) {
            let message = "A source changed while the query was starting. Run the query again.";
            return Err(ApiError::new(BAD_REQUEST, message));
        }
        // A lookup returns only rows that existed when it was allowed.
        if matches!(result.rows, RowStream::Table(_)) {
            return Ok(result);
        }
        let topics: Vec<_> = self.sources.iter().map(|it| it.format.topic.clone()).collect();
        let (sender, receiver) = mpsc::channel(1);
        let failure = |error: ApiError| vec![ResultItem::Error(Box::new(error))];
        tokio::spawn(relay(self.rights, topics, result.rows, sender, failure));
        Ok(QueryResult { rows: RowStream::LiveGroups(receiver), ..result })
    }
}

/// Makes the lines of `PRINT` end if the caller loses the right to read the topic.
pub(crate) fn guard_lines(
    rights: Rights,
    topic: &str,
    lines: mpsc::Receiver<String>,
) -> mpsc::Receiver<String> {
    let (sender, receiver) = mpsc::channel(1);
    let failure = |error: ApiError| format!("error: {error}");
    tokio::spawn(relay(rights, vec![topic.to_owned()], lines, sender, failure));
    receiver
}

fn sources(scope: Scope<'_>, query: &Query) -> Vec<Arc<Source>> {
    let expanded = scope.engine.catalog.expand_views(query);
    expanded.sources().filter_map(|name| scope.source(name).cloned()).collect()
}

/// The output of a query, which stops when its output is dropped.
trait Output: Send {
    type Item: Send;

    /// Waits for the next item. This method is cancel safe.
    fn receive(&mut self) -> impl Future<Output = Option<Self::Item>> + Send;
}

impl Output for RowStream {
    type Item = Vec<ResultItem>;

    fn receive(&mut self) -> impl Future<Output = Option<Self::Item>> + Send {
        self.next()
    }
}

impl Output for mpsc::Receiver<String> {
    type Item = String;

    fn receive(&mut self) -> impl Future<Output = Option<Self::Item>> + Send {
        self.recv()
    }
}

/// Passes items on for as long as the caller may read the topics.
async fn relay<O: Output>(
    rights: Rights,
    topics: Vec<String>,
    mut output: O,
    sender: mpsc::Sender<O::Item>,
    failure: fn(ApiError) -> O::Item,
) {
    while let Ok(slot) = sender.reserve().await {
        let item = tokio::select! {
            item = output.receive() => match item {
                Some(item) => Some(item),
                None => return,
            },
            () = tokio::time::sleep(CHECK_INTERVAL) => None,
            () = sender.closed() => return,
        };
        if let Err(error) = check(&rights, &topics) {
            rights.log(&error);
            return slot.send(failure(error));
        }
        if let Some(item) = item {
            slot.send(item);
        }
    }
}

fn check(rights: &Rights, topics: &[String]) -> Result<(), ApiError> {
    let Some(rights) = rights.refreshed()? else { return Ok(()) };
    topics.iter().try_for_each(|topic| rights.require(Operation::Read, topic))
}
