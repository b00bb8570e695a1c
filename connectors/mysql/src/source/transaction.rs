//! Groups binlog events into transactions and buffers their contents until the outcome is known.
//! Performs no I/O.
//!
//! The binlog contains rows that never took effect. A transaction that used a temporary or
//! non-transactional table is logged even if it ends with `ROLLBACK` or undoes some rows with
//! `ROLLBACK TO`. An XA transaction is logged when it is prepared, and its outcome follows later as
//! a separate transaction.
//!
//! Memory is bounded: if a transaction is too large, only its position and rolled-back ranges are
//! kept, and the reader fetches its events a second time.

#[cfg(test)]
mod tests;

use std::collections::HashMap;
use std::ops::Range;
use std::sync::Arc;

use super::catalog::Catalog;
use super::config::SourceConfig;
use super::ddl::{Dialect, Statement};
use super::definition::TableName;
use super::events::Source;
use crate::binlog::{self, Body, Event, Gtid, Header, Query, Rows, TableMap};

/// Maximum number of bytes buffered for one transaction, and for all prepared XA transactions
/// combined.
pub const BUFFERED_BYTES_MAX: usize = 16 << 20;
/// Maximum number of tables whose filter result is cached.
const CACHED_TABLES_MAX: usize = 1024;

/// A transaction or a standalone statement.
#[derive(Default)]
pub struct Transaction {
    pub file: String,
    /// Header of the first event.
    pub first: Header,
    /// Position of MySQL's `BEGIN`, which Debezium's offsets use for the transaction.
    pub begin_pos: Option<u32>,
    /// The GTID and its text.
    pub gtid: Option<(Gtid, String)>,
    /// Whether the transaction has a `BEGIN` and a commit, unlike a standalone statement.
    pub is_open: bool,
    /// Whether `gtid.source.*` excludes the transaction's rows.
    pub is_excluded: bool,
    is_uncommitted_alter: bool,
    commit_us: Option<i64>,
    thread: Option<u32>,
    /// Index of the current event, counted from `BEGIN`.
    index: u64,
    items: Vec<Item>,
    buffered_bytes: usize,
    /// Whether the items were dropped because they did not fit in memory.
    is_released: bool,
    /// Each savepoint's event index, keyed by lowercase name.
    savepoints: HashMap<String, u64>,
    /// Sorted, disjoint ranges of the event indexes that were rolled back.
    rolled_back: Vec<Range<u64>>,
}

/// An event that matters to the connector.
pub struct Item {
    pub index: u64,
    pub header: Header,
    pub content: Content,
}

pub enum Content {
    Rows(Rows),
    /// A statement and its text.
    Statement(Box<Statement>, String),
    /// The text of the statement that produced the following rows.
    Annotation(String),
    /// The reason why an event cannot be decoded.
    Unreadable(String),
}

/// How a transaction ends. XA transactions are identified by their XID.
#[derive(Debug, PartialEq, Eq)]
pub enum TransactionOutcome {
    /// Everything that was not rolled back takes effect.
    Final,
    Prepare(String),
    CommitPrepared(String),
    RollBackPrepared(String),
}

/// A transaction whose last event has been read.
pub struct EndedTransaction {
    pub transaction: Transaction,
    pub outcome: TransactionOutcome,
    /// Position after the last event, if the server reports it.
    pub end_pos: Option<u32>,
}

impl Transaction {
    /// Takes the buffered items. Returns `None` if they must be read again.
    pub fn take_items(&mut self) -> Option<Vec<Item>> {
        self.buffered_bytes = 0;
        (!self.is_released).then(|| std::mem::take(&mut self.items))
    }

    /// Returns true if the rows of the event with this index were rolled back.
    pub fn is_rolled_back(&self, index: u64) -> bool {
        let following = self.rolled_back.partition_point(|range| range.start <= index);
        self.rolled_back[..following].last().is_some_and(|range| range.contains(&index))
    }

    /// Returns the source metadata for an event in this transaction.
    pub fn source<'a>(&'a self, header: &Header, query: Option<&'a str>) -> Source<'a> {
        Source {
            time_us: self.commit_us.unwrap_or(i64::from(header.timestamp) * 1_000_000),
            snapshot: "false",
            server_id: header.server_id,
            gtid: self.gtid.as_ref().map(|(_, text)| text.as_str()),
            file: &self.file,
            pos: header.position().or(self.first.position()).map_or(0, u64::from),
            row: 0,
            thread: self.thread,
            query,
        }
    }

    fn release(&mut self) {
        self.items = Vec::new();
        self.buffered_bytes = 0;
        self.is_released = true;
    }

    fn roll_back_from(&mut self, start: u64) {
        while self.rolled_back.last().is_some_and(|range| range.start >= start) {
            self.rolled_back.pop();
        }
        match self.rolled_back.last_mut() {
            Some(last) if last.end >= start => last.end = self.index,
            _ => self.rolled_back.push(start..self.index),
        }
    }
}

/// Assembles a connection's events into transactions.
pub struct Assembler {
    file: String,
    current: Option<Transaction>,
    buffered_bytes_max: usize,
    dialect: Dialect,
    /// Whether a table's rows are needed, by table ID.
    filtered: HashMap<u64, (Arc<TableMap>, bool)>,
}

impl Assembler {
    pub fn new(dialect: Dialect, buffered_bytes_max: usize) -> Assembler {
        Assembler {
            file: String::new(),
            current: None,
            buffered_bytes_max,
            dialect,
            filtered: HashMap::new(),
        }
    }

    /// Returns the name of the file being read.
    pub fn file(&self) -> &str {
        &self.file
    }

    /// Returns true between transactions.
    pub fn is_idle(&self) -> bool {
        self.current.is_none()
    }

    /// Returns the transaction being read.
    pub fn current(&mut self) -> Option<&mut Transaction> {
        self.current.as_mut()
    }

    /// Adds the next event. If it ends a transaction, returns that transaction.
    pub fn push(
        &mut self,
        event: &Event,
        config: &SourceConfig,
        catalog: &Catalog,
    ) -> Option<EndedTransaction> {
        let header = &event.header;
        let mut ended = None;
        match &event.body {
            Body::Heartbeat { .. } => return None,
            Body::Rotate { file, .. } => {
                ended = self.abandon();
                self.file.clone_from(file);
            }
            Body::Gtid(begin) => {
                ended = self.abandon();
                self.begin(header, begin, config);
            }
            Body::Query(query) => ended = self.query(header, query),
            Body::Statement(text) if config.has_queries => {
                let annotation = || Content::Annotation(String::from_utf8_lossy(text).into_owned());
                self.buffer(header, text.len(), annotation);
            }
            Body::Rows(rows) if self.is_needed(&rows.table, config, catalog) => {
                self.buffer(header, rows.size(), || Content::Rows(rows.detached()));
            }
            Body::Unreadable(reason) => {
                self.buffer(header, reason.len(), || Content::Unreadable(reason.clone()));
            }
            Body::Xid(_) | Body::XaPrepare { is_one_phase: true, .. } => {
                ended = self.end(header, TransactionOutcome::Final);
            }
            Body::XaPrepare { xid, .. } => {
                ended = self.end(header, TransactionOutcome::Prepare(xid.clone()))
            }
            _ => {}
        }
        if let Some(transaction) = &mut self.current {
            transaction.index += 1;
        }
        ended
    }

    fn begin(&mut self, header: &Header, begin: &binlog::Transaction, config: &SourceConfig) {
        let gtid = begin.gtid.as_ref().map(|gtid| (gtid.clone(), gtid.to_string()));
        // The text starts with the UUID or the domain.
        let separator = if self.dialect.is_mariadb { '-' } else { ':' };
        let source = gtid.as_ref().and_then(|(_, text)| text.split(separator).next());
        let is_excluded = config.filters_rows_by_source
            && source.is_some_and(|source| !config.has_source(source));
        self.current = Some(Transaction {
            file: self.file.clone(),
            first: *header,
            gtid,
            is_open: begin.is_begin,
            is_excluded,
            is_uncommitted_alter: begin.is_uncommitted_alter,
            commit_us: begin.commit_time_us.map(u64::cast_signed),
            ..Transaction::default()
        });
    }

    fn query(&mut self, header: &Header, query: &Query) -> Option<EndedTransaction> {
        let dialect = Dialect {
            has_ansi_quotes: query.has_ansi_quotes(),
            has_plain_backslashes: !query.has_backslash_escapes(),
            coerces: !query.is_strict(),
            ..self.dialect
        };
        let sql = query.text();
        let transaction = self.current.get_or_insert_with(|| Transaction {
            file: self.file.clone(),
            first: *header,
            ..Transaction::default()
        });
        let is_open = transaction.is_open;
        match Statement::parse(&sql, &query.database, dialect) {
            _ if transaction.is_uncommitted_alter => {}
            Statement::Begin if !is_open => {
                transaction.is_open = true;
                transaction.index = 0;
                transaction.begin_pos = header.position();
                transaction.thread = Some(query.thread);
                return None;
            }
            Statement::XaCommit(xid) if !is_open => {
                return self.end(header, TransactionOutcome::CommitPrepared(xid));
            }
            Statement::XaRollback(xid) if !is_open => {
                return self.end(header, TransactionOutcome::RollBackPrepared(xid));
            }
            Statement::Commit | Statement::XaCommit(_) => {
                return self.end(header, TransactionOutcome::Final);
            }
            Statement::Rollback | Statement::XaRollback(_) => {
                transaction.roll_back_from(0);
                return self.end(header, TransactionOutcome::Final);
            }
            Statement::Savepoint(name) => {
                transaction.savepoints.insert(name.to_lowercase(), transaction.index);
            }
            Statement::RollbackTo(name) => {
                // The server also ignores accents in these names, so an unknown name still refers
                // to a logged savepoint.
                let savepoints = &transaction.savepoints;
                let start =
                    savepoints.get(&name.to_lowercase()).or_else(|| savepoints.values().max());
                transaction.roll_back_from(start.copied().unwrap_or(0));
            }
            Statement::Begin | Statement::Other => {}
            statement => {
                let content = || Content::Statement(Box::new(statement), sql.trim().to_owned());
                self.buffer(header, sql.len(), content);
            }
        }
        if is_open { None } else { self.end(header, TransactionOutcome::Final) }
    }

    /// Returns true for rows from a captured table or the signaling table.
    fn is_needed(&mut self, map: &Arc<TableMap>, config: &SourceConfig, catalog: &Catalog) -> bool {
        if self.current.as_ref().is_none_or(|transaction| transaction.is_excluded) {
            return false;
        }
        if let Some((known, is_needed)) = self.filtered.get(&map.id)
            && Arc::ptr_eq(known, map)
        {
            return *is_needed;
        }
        if self.filtered.len() >= CACHED_TABLES_MAX {
            self.filtered.clear();
        }
        let name = catalog.folded(&TableName::new(&map.database, &map.table));
        let is_needed = config.has_table(&name) || config.is_signal_table(&name, catalog);
        self.filtered.insert(map.id, (Arc::clone(map), is_needed));
        is_needed
    }

    fn buffer(&mut self, header: &Header, bytes: usize, content: impl FnOnce() -> Content) {
        let Some(transaction) = self.current.as_mut().filter(|current| !current.is_released) else {
            return;
        };
        transaction.buffered_bytes += bytes + size_of::<Item>();
        if transaction.buffered_bytes > self.buffered_bytes_max {
            transaction.release();
        } else {
            let item = Item { index: transaction.index, header: *header, content: content() };
            transaction.items.push(item);
        }
    }

    fn end(&mut self, last: &Header, outcome: TransactionOutcome) -> Option<EndedTransaction> {
        let end_pos = Some(last.next_position).filter(|pos| *pos > 0);
        Some(EndedTransaction { transaction: self.current.take()?, outcome, end_pos })
    }

    /// Ends a transaction that has no final event. If it is open, a server crash interrupted it and
    /// it was rolled back.
    fn abandon(&mut self) -> Option<EndedTransaction> {
        let transaction = self.current.take().filter(|transaction| !transaction.is_open)?;
        Some(EndedTransaction { transaction, outcome: TransactionOutcome::Final, end_pos: None })
    }
}

/// Prepared XA transactions awaiting their outcome.
#[derive(Default)]
pub struct PreparedTransactions {
    by_xid: HashMap<String, Transaction>,
    buffered_bytes: usize,
}

impl PreparedTransactions {
    pub fn insert(&mut self, xid: String, mut transaction: Transaction) {
        self.remove(&xid);
        if self.buffered_bytes + transaction.buffered_bytes > BUFFERED_BYTES_MAX {
            transaction.release();
        }
        self.buffered_bytes += transaction.buffered_bytes;
        self.by_xid.insert(xid, transaction);
    }

    pub fn remove(&mut self, xid: &str) -> Option<Transaction> {
        let transaction = self.by_xid.remove(xid)?;
        self.buffered_bytes -= transaction.buffered_bytes;
        Some(transaction)
    }

    /// Adds transactions from an earlier part of the binlog. An XID can be reused, so existing
    /// entries take precedence.
    pub fn add_earlier(&mut self, earlier: PreparedTransactions) {
        for (xid, transaction) in earlier.by_xid {
            if !self.by_xid.contains_key(&xid) {
                self.insert(xid, transaction);
            }
        }
    }
}
