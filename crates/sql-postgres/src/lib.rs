//! A listener that lets PostgreSQL's clients use the SQL server.
//!
//! It translates messages and values. The SQL server plans, authorizes and runs
//! every statement.
//!
//! # Layout
//! - `error`: errors and their SQLSTATE codes
//! - `types`, `values`: PostgreSQL's types, and values in its text and binary formats
//! - `settings`, `transaction`: the state of a session
//! - `statement`: classifies a statement, and finds its sources
//! - `catalog`: `pg_catalog` and `information_schema`
//! - `copy`: the options and formats of `COPY`
//! - `client`: framing, flow control and cancellation
//! - `startup`: TLS and authentication
//! - `session`: the simple and the extended protocol
//! - `listener`: accepts connections
mod catalog;
mod client;
mod copy;
mod error;
mod listener;
mod session;
mod settings;
mod startup;
mod statement;
mod transaction;
mod types;
mod values;

pub use listener::PostgresServer;
