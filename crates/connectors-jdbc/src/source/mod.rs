//! Polls tables for rows, with the modes of Confluent's JDBC source.
//!
//! Polling does not see deletes or the intermediate states of a row. The log-based CDC sources do.
//!
//! # Layout
//! - `connector`: the connectors and their task
//! - `config`: settings with Confluent's names
//! - `tables` (pure): table selection
//! - `inspection`: checks that the selected tables can be read completely
//! - `conditions`: the warnings that each poll renews
//! - `reader`: runs the queries
//! - `rows` (pure): builds a table's query and converts its rows to records
//! - `granularity` (pure): timestamps with more than milliseconds
//! - `mode` (pure): the columns and the condition that detect new rows
//! - `position` (pure): offsets
//! - `dialect`: database-specific behavior

mod conditions;
mod config;
mod connector;
mod dialect;
mod granularity;
mod inspection;
mod mode;
mod position;
mod reader;
mod rows;
mod tables;

pub use config::NumericMapping;
pub use connector::{AivenJdbcSource, JdbcSource};
pub use dialect::{Clock, ColumnRole, Origin, Row, RowTime, SourceColumn, SourceDialect, TimeKind};
pub use tables::TableType;
