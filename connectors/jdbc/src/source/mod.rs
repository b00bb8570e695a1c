//! Polls tables for rows, with the modes of Confluent's JDBC source.
//!
//! Polling does not see deletes or the intermediate states of a row. The log-based CDC sources do.

mod blocks;
mod conditions;
mod config;
mod connector;
mod dialect;
mod granularity;
mod inspection;
mod late_rows;
mod mode;
mod position;
mod reader;
mod rows;
mod tables;
mod window;

pub use config::NumericMapping;
pub use connector::{AivenJdbcSource, JdbcSource};
pub use dialect::{Clock, ColumnRole, Origin, Row, RowTime, SourceColumn, SourceDialect, TimeKind};
pub use granularity::has_microseconds;
pub use position::Position;
pub use tables::TableType;
pub use window::OpenTransaction;
