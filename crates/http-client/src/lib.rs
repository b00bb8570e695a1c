//! An HTTP/1.1 client whose TLS is configured with Kafka's settings.
//!
//! The functions return boxed futures, so that hyper and TLS are compiled once here instead of in
//! every calling crate.
//!
//! # Layout
//! - `client`: requests and responses
//! - `connection`: connections and the idle pool
//! - `endpoint`: occasional requests to one URL
//! - `error`: client errors
//! - `text`: encoding of credentials, hosts and path segments
mod client;
mod connection;
mod endpoint;
mod error;
mod text;

pub use client::{Answer, HttpClient, OpenBody};
pub use connection::{Stream, connect};
pub use endpoint::Endpoint;
pub use error::HttpError;
pub use hyper::{Method, Request, Response, StatusCode, header};
pub use text::{authority, authorization, escaped};
