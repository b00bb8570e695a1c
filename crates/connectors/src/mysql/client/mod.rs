//! A client of MySQL and MariaDB: queries with results as text. It never sends a file to a server.
//!
//! # Layout
//! - `settings`, `encryption`: place of a database, from settings or a JDBC URL
//! - `connection`: statements and their answers; `rows`: columns and values of a result
//! - `login`: the handshake; `password`: proofs of a password
//! - `packets`: framing; `cursor`: numbers and strings in a packet
//! - `quote`: names and values in statements
//! - `error`: failures, and which of them pass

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
