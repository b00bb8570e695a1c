//! `ClickHouseSink`, which inserts records into existing tables over HTTP. It accepts the settings
//! of ClickHouse's official connector.
//!
//! # Layout
//! - `sink`: the connector and its task, which bisects a failed insert to isolate the rejected rows
//! - `config`: settings; no I/O
//! - `server`: runs statements over HTTP and classifies errors
//! - `columns`, `rows`, `scalars`: column types, row encoding and range checks; no I/O
//! - `text_rows`: the same checks for rows that arrive as strings; no I/O
//! - `warnings`: reports the data that the server leaves out without an error

mod columns;
mod config;
mod rows;
mod scalars;
mod server;
mod sink;
mod text_rows;
mod warnings;

pub use sink::ClickHouseSink;
