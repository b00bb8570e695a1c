//! A client for a replica set primary, a `mongos` or a standalone server.
//!
//! # Layout
//! - `uri`: parses the connection string; no I/O
//! - `srv`: resolves the hosts and options of `mongodb+srv://`
//! - `deployment`: TLS and primary discovery
//! - `connection`: the wire protocol
//! - `auth`: SCRAM authentication
//! - `cursor`: batched results
//! - `error`: classifies server errors; no I/O

mod auth;
mod connection;
mod cursor;
mod deployment;
mod error;
mod srv;
mod uri;

pub use connection::Connection;
pub use cursor::Cursor;
pub use deployment::{Deployment, SECRET_KEYS, connection_keys};
pub use error::MongoError;
pub use uri::Uri;
