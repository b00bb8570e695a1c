//! A MySQL and MariaDB client that uses the text protocol. It never sends local files to a server.
//!
//! # Layout
//! - `settings`, `encryption`: connection parameters, from settings or a JDBC URL
//! - `connection`: statements and responses
//! - `rows`: columns and values of a result set
//! - `login`, `password`: the handshake and password authentication
//! - `packets`: framing
//! - `cursor`: reads numbers and strings from a packet
//! - `quote`: quoting of identifiers and literals
//! - `error`: errors, and which of them are transient

mod connection;
pub(super) mod cursor;
mod encryption;
mod error;
mod login;
pub(super) mod packets;
mod password;
mod quote;
mod rows;
mod settings;

pub use connection::Connection;
pub use encryption::{Encryption, SslMode};
pub use error::{MySqlError, failed};
pub use login::Flavor;
pub use quote::{push_bytes, push_text, quoted_name, quoted_text};
pub use rows::{Column, ColumnType, RawRow, Row};
pub use settings::{PORT, Server, is_driver_key, is_url};
