//! `ClickHouseSink`: records as rows of existing tables, over HTTP, with the settings of ClickHouse's own sink.
//!
//! # Layout
//! - `sink`: the connector, and its task, which halves an insert until the rows that the server refuses stand alone
//! - `config`: pure: settings
//! - `server`: statements over HTTP, and the meaning of their errors
//! - `columns`, `rows`: pure: types of columns; the row for a record

mod columns;
mod config;
mod rows;
mod server;
mod sink;

pub use sink::ClickHouseSink;
