//! Writes records as rows, like Confluent's JDBC sink.

mod changed_keys;
mod changes;
mod collisions;
mod config;
mod connector;
pub mod debezium;
mod dialect;
mod fields;
mod keys;
mod offset_keys;
mod rounded_keys;
pub mod statements;
mod table_warnings;
mod tables;
mod topic_ids;
mod writer;
mod zones;

pub use config::{InsertMode, KeyMode, SinkConfig};
pub use connector::{AivenJdbcSink, DebeziumJdbcSink, JdbcSink};
pub use dialect::{
    Action, ColumnChange, ColumnTimes, ExistingColumn, Filling, Index, Run, SinkDialect, WriteError,
};
pub use fields::SinkColumn;
