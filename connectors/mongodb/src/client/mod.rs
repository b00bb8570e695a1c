//! A client for a replica set primary, a `mongos` or a standalone server.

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
