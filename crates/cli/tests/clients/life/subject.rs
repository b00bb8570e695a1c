//! All that differs between the databases whose tables are copied.

use std::path::Path;
use std::process::Child;

use ottla_sim::Dice;

use super::changes::Table;
use super::kinds::Kind;
use crate::node::Node;

/// One of the two databases of a server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Side {
    Original,
    Copy,
}

/// A server with two databases. Both have the function `shown`, which makes one short line of a text, and `-` of null.
pub trait Subject {
    const KINDS: &'static [Kind];
    /// Beginning of the names of the tables' topics.
    const TOPICS: &'static str;
    /// Function that makes JSON of names and values.
    const OBJECT: &'static str;
    /// Statement behind a change of a table, after which a transaction is open.
    const AFTER_ALTER: &'static str;

    /// End of an insert that writes over the row of its key.
    fn conflict(table: &Table) -> String;

    /// Statement behind the definition of a column.
    fn storage(table: &str, column: &str, kind: &Kind) -> Option<String>;

    /// Statements that create a table.
    fn create(table: &Table) -> String;

    /// Query for the names of a table's columns but for `id` and `region`, in their order.
    fn columns(table: &str) -> String;

    /// Settings of a source of the original.
    fn source(&self, node: &Node) -> String;

    /// Settings with which a sink reaches the copy.
    fn connection(&self) -> String;

    /// A line for each row, or the server's refusal.
    fn try_rows(&self, side: Side, sql: &str) -> Result<String, String>;

    /// Begins to run a file of statements in the original, up to the first that fails.
    fn script(&self, file: &Path) -> Child;

    fn kill(&mut self);

    fn start_again(&mut self);

    /// Has the server forget the changes that `change` makes, while no source runs.
    fn lose_changes(&self, dice: &Dice, change: impl FnOnce());

    /// Rows of the original.
    fn rows(&self, sql: &str) -> String {
        self.try_rows(Side::Original, sql).unwrap_or_else(|error| panic!("{sql}: {error}"))
    }
}

/// Settings of a sink that fills a second database by the manual's recipe.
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
