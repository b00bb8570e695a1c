//! A sink and a source that accept the settings of Confluent's and Aiven's JDBC connectors.
//!
//! Database-specific types, catalogs and protocols belong in `postgres::dialect` and
//! `mysql::dialect`, not here.
//!
//! # Layout
//! - [`sink`]: writes records as rows
//! - [`source`]: polls tables for rows
//! - `database`: the configured database, and the settings shared by the sink and the source
//! - `dialect`: connections, errors and SQL identifiers
//! - `times` (pure): arithmetic for `db.timezone`

mod database;
mod dialect;
pub mod sink;
pub mod source;
mod times;

pub use dialect::{DatabaseError, Dialect, Quotes, TableName};
pub use sink::{AivenJdbcSink, PostgresSink};
pub use source::{AivenJdbcSource, JdbcSource};
