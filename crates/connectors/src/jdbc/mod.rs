//! Records as rows and rows as records, with the settings of Confluent's and Aiven's JDBC connectors.
//!
//! Nothing here knows the types, the catalogue or the protocol of a database: `postgres::dialect` and `mysql::dialect` do.
//!
//! # Layout
//! - [`sink`]: records as rows
//! - [`source`]: rows by repeated queries
//! - `database`: the database that settings name, and the keys that sink and source share
//! - `dialect`: a connection, its failures, and names in its SQL
//! - `times`: pure: arithmetic for `db.timezone`

mod database;
mod dialect;
pub mod sink;
pub mod source;
mod times;

pub use dialect::{DatabaseError, Dialect, Quotes, TableName};
pub use sink::{AivenJdbcSink, PostgresSink};
pub use source::{AivenJdbcSource, JdbcSource};
