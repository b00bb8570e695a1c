//! The binary log of MySQL and MariaDB, as a replica reads it. All but `stream` is pure.
//!
//! # Layout
//! - `stream`: asks a server for its log
//! - `event`: events; `decoder`: from bytes to events; `query`, `transaction`, `compression`: parts of that
//! - `table`: columns of a table; `rows`, `value`: values of its rows
//! - `decimal`, `time`, `json`, `charset`: forms of values
//! - `gtid`: identifiers of transactions, and their sets

mod charset;
mod compression;
mod decimal;
mod decoder;
mod event;
mod gtid;
mod json;
mod query;
mod rows;
mod stream;
mod table;
#[cfg(test)]
mod tests;
mod time;
mod transaction;
mod value;

pub use charset::Charset;
pub use decimal::Decimal;
pub use decoder::Decoder;
pub use event::{Body, Event, Header, Transaction};
pub use gtid::{Gtid, GtidSet};
pub use json::{json_text, patched_json_text};
pub use query::Query;
pub use rows::{Change, Images, Rows};
pub use stream::{Dump, Start, Stream};
pub use table::{TableColumn, TableMap};
pub use time::{Date, DateTime};
pub use value::Value;
