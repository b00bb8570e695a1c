//! Commands to the primary of a replica set, to a `mongos` or to a single server.
//!
//! # Layout
//! - `uri`: pure: the connection string
//! - `srv`: the hosts and options of `mongodb+srv://`; `dns`: queries for its records
//! - `deployment`: TLS, and the search for the primary
//! - `connection`: one socket, and the messages on it
//! - `login`: SCRAM
//! - `cursor`: results in batches
//! - `error`: pure: errors of the server, and the rule which of them pass

mod connection;
mod cursor;
mod deployment;
mod dns;
mod error;
mod login;
mod srv;
mod uri;

pub use connection::Connection;
pub use cursor::Cursor;
pub use deployment::{Deployment, SECRET_KEYS, connection_keys};
pub use error::MongoError;
pub use uri::Uri;
