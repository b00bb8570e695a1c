//! Reads the MySQL or MariaDB binary log as a replica does. Only `stream` performs I/O.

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
