//! `ClickHouseSink`, which inserts records into existing tables over HTTP. It accepts the settings
//! of ClickHouse's official connector.
//!
//! # Layout
//! - `sink`: the connector and its task, which bisects a failed insert to isolate the rejected rows
//! - `config`: settings; no I/O
//! - `server`: runs statements over HTTP and classifies errors
//! - `columns`, `rows`: column types and row encoding; no I/O

mod columns;
mod config;
mod rows;
mod server;
mod sink;

pub use sink::ClickHouseSink;
