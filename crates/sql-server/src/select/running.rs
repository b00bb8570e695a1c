//! The queries that stream rows to this server's clients: push queries, pull queries on streams,
//! one-time queries and `PRINT`. `ksql.max.push.queries` limits the queries that end by themselves,
//! and separately all others, so that subscribers cannot keep a query from running.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_sql::rules::Language;
use ottla_sql::types::Column;
use parking_lot::Mutex;
use tokio::sync::watch;

use crate::drop_counters::{CounterGuard, DropCounters};
use crate::error::{ApiError, TOO_MANY_QUERIES};
use crate::rights::Rights;
use crate::statements::Session;

/// Prefixes of the IDs of client queries, in uppercase.
const ID_PREFIXES: [&str; 4] = ["TRANSIENT_", "SCALABLE_PUSH_QUERY_", "QUERY_", "PRINT_"];

/// The details that `SHOW QUERIES` and `EXPLAIN` show about a client query.
#[derive(Clone, Debug, Default)]
pub(crate) struct ClientQueryDescription {
    pub id: String,
    /// Statement text, including the semicolon.
    pub statement: String,
    pub columns: Vec<Column>,
    /// Streams and tables that the query reads.
    pub sources: Vec<String>,
    pub topology: String,
    pub language: Language,
    /// The principal that started the query.
    pub owner: String,
    /// Whether the query ends once it has read the existing records.
    pub is_finite: bool,
}

impl ClientQueryDescription {
    pub fn new(id: String, statement: &str, session: &Session) -> Self {
        let owner = session.caller.principal.clone();
        Self { id, statement: format!("{statement};"), owner, ..Self::default() }
    }
}

struct Entry {
    description: ClientQueryDescription,
    cancel: watch::Sender<bool>,
}

/// The running client queries. They are keyed by their ID in uppercase, as the parser returns it.
#[derive(Clone)]
pub(crate) struct ClientQueries {
    entries: Arc<Mutex<BTreeMap<String, Entry>>>,
    drop_counters: DropCounters,
}

/// A running query's registration, which is removed on drop.
pub(super) struct Registration {
    client_queries: ClientQueries,
    key: String,
    _drop_counters: CounterGuard,
    /// Becomes true when the query must stop.
    pub cancelled: watch::Receiver<bool>,
}

impl Drop for Registration {
    fn drop(&mut self) {
        self.client_queries.entries.lock().remove(&self.key);
    }
}

impl ClientQueries {
    pub fn new(drop_counters: DropCounters) -> Self {
        Self { entries: Arc::default(), drop_counters }
    }

    /// Returns true if a client query on this or another server could have this ID.
    pub fn is_possible_id(id: &str) -> bool {
        ID_PREFIXES.iter().any(|prefix| id.to_uppercase().starts_with(prefix))
    }

    pub(super) fn register(
        &self,
        description: ClientQueryDescription,
        limit: usize,
    ) -> Result<Registration, ApiError> {
        let mut running = self.entries.lock();
        let is_finite = description.is_finite;
        if running.values().filter(|other| other.description.is_finite == is_finite).count()
            >= limit
        {
            let kind = if is_finite { "one-time" } else { "push" };
            return Err(ApiError::new(
                TOO_MANY_QUERIES,
                format!(
                    "Maximum number of {kind} queries exceeded: {limit}. Set ksql.max.push.queries to allow more."
                ),
            ));
        }
        let (cancel, cancelled) = watch::channel(false);
        let key = description.id.to_uppercase();
        let guard = self.drop_counters.register(&description.id);
        running.insert(key.clone(), Entry { description, cancel });
        Ok(Registration { client_queries: self.clone(), key, _drop_counters: guard, cancelled })
    }

    pub fn descriptions(&self) -> Vec<ClientQueryDescription> {
        self.entries.lock().values().map(|entry| entry.description.clone()).collect()
    }

    /// Stops a query. Returns false if no query that the caller may manage has this ID.
    pub fn cancel(&self, id: &str, rights: Option<&Rights>) -> bool {
        let key = id.to_uppercase();
        let mut entries = self.entries.lock();
        let owner = entries.get(&key).map(|entry| &entry.description.owner[..]);
        rights.is_none_or(|rights| rights.may_manage(owner))
            && entries.remove(&key).is_some_and(|entry| entry.cancel.send(true).is_ok())
    }

    pub fn cancel_all(&self) {
        self.entries.lock().clear();
    }

    pub fn count(&self) -> usize {
        self.entries.lock().len()
    }
}
