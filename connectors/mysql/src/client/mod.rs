//! A MySQL and MariaDB client that uses the text protocol. It never sends local files to a server.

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
