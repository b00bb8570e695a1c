//! The database-specific parts of the crash test.

use std::path::Path;
use std::process::Child;

use ottla_sim_support::SimRng;

use super::changes::Table;
use super::kinds::ColumnType;
use crate::clients::connect::Worker;
use crate::clients::node::Node;

/// One of a server's two databases.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Side {
    Original,
    Copy,
}

/// A server with two databases. Both define the function `shown`, which abbreviates a string to one
/// short line and returns `-` for null.
pub trait TestDatabase {
    const KINDS: &'static [ColumnType];
    /// The prefix of the tables' topic names.
    const TOPICS: &'static str;
    /// The SQL function that builds a JSON object from names and values.
    const OBJECT: &'static str;
    /// The statement to run after altering a table, to ensure that a transaction is open.
    const AFTER_ALTER: &'static str;
    /// Statements that write to the log without changing a row.
    const MESSAGES: &'static [&'static str] = &[];

    /// Returns the clause that turns an insert into an upsert.
    fn conflict(table: &Table) -> String;

    /// Returns the statement, if any, to run after defining a column.
    fn storage(table: &str, column: &str, kind: &ColumnType) -> Option<String>;

    /// Returns the statements that create a table.
    fn create(table: &Table) -> String;

    /// Returns a query for a table's column names in order, excluding `id` and `region`.
    fn columns(table: &str) -> String;

    /// Returns the source connector settings for the original database.
    fn source(&self, node: &Node) -> String;

    /// Returns the sink's connection settings for the copy.
    fn connection(&self) -> String;

    /// Runs a query, and returns one line per row or the server's error.
    fn try_rows(&self, side: Side, sql: &str) -> Result<String, String>;

    /// Starts running a script in the original database. The script stops at the first error.
    fn script(&self, file: &Path) -> Child;

    fn kill(&mut self);

    fn restart(&mut self);

    /// Runs `change` while no source is running, and makes the server discard the resulting log
    /// entries.
    fn lose_changes(&self, rng: &SimRng, change: impl FnOnce());

    /// Stops the worker, and commits `sql` afterward. The transaction may begin earlier.
    fn stop_before_commit(&self, worker: Worker, sql: &str) {
        worker.stop();
        self.rows(sql);
    }

    /// Runs a query in the original database.
    fn rows(&self, sql: &str) -> String {
        self.try_rows(Side::Original, sql).unwrap_or_else(|error| panic!("{sql}: {error}"))
    }
}

/// Returns the settings for a sink that fills a second database, as described in the manual.
pub fn sink(connection: &str, topics: &str) -> String {
    format!(
        "connector.class=JdbcSink\ntopics={topics}\n{connection}\ninsert.mode=upsert\npk.mode=record_key\n\
         delete.enabled=true\nauto.create=true\nauto.evolve=true\nreplace.null.with.default=false\n\
         retry.backoff.ms=200\ntransforms=row\n\
         transforms.row.type=io.debezium.transforms.ExtractNewRecordState\n\
         transforms.row.delete.tombstone.handling.mode=delete-to-tombstone\n\
         transforms.row.replace.null.with.default=false\n"
    )
}
