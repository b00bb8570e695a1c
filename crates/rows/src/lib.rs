//! Pure. Formats rows for `ottla sql`, `ottla tail` and the web console, so that a value looks the
//! same in all three.
//!
//! # Layout
//! - [`response`]: decodes the streamed result of a SQL query
//! - [`entities`]: formats the responses to other SQL statements
//! - `row`: a row, which may be a deletion
//! - `writer`: formats a result's header and rows
//! - [`table`], [`csv`], [`json`]: the formats
//! - [`csv_reader`]: splits CSV into records
//! - [`text`]: safe display of user-supplied text

pub mod csv;
pub mod csv_reader;
pub mod entities;
pub mod json;
pub mod response;
mod row;
pub mod table;
pub mod text;
mod writer;

pub use row::Row;
pub use writer::{Format, RowWriter};
