//! Shared HTTP infrastructure for Ottla's servers: metrics, Kafka Connect, the schema registry and
//! SQL.
//!
//! Each server has its own routes and error format. This crate provides everything that comes
//! before routing.
//!
//! # Usage
//! A server reads an [`HttpConfig`] using the setting names of its Apache or Confluent counterpart,
//! binds an [`HttpListener`] for each [`Address`], and passes the listener and its routes to
//! [`HttpServer::start`]. Every request goes through the listener's [`Gate`].
//!
//! # Layout
//! - `address`, `listener`: listener addresses and bound sockets
//! - [`localhost`]: listening on both loopback addresses
//! - `https`: TLS for listeners
//! - `server`, `connection`: the accept loop and connection handling
//! - `quota`: per-user and per-address limits
//! - `path`, `accept`: path normalization and content negotiation
//! - `body`, `query`: request bodies and query parameters
//! - `gate`: checks applied to every request
//! - `guard`: cross-site request protection
//! - `cors`: CORS
//! - `response_headers`: headers added to every response
//! - `login`: Basic authentication
//! - `session_login`: the same authentication for the connections of another protocol
//! - `caller`: caller identity and the access log
//! - `audit`: callers and rejections in the cluster's audit log
//! - `proxies`: client addresses behind a reverse proxy
//! - [`confluent`]: settings shared by Confluent's servers
//! - `config`: server settings and configuration errors
//! - `start_error`: startup errors

mod accept;
mod address;
mod audit;
mod body;
mod caller;
mod config;
pub mod confluent;
mod connection;
mod cors;
mod gate;
mod guard;
mod https;
mod listener;
pub mod localhost;
mod login;
mod path;
mod proxies;
mod query;
mod quota;
mod response_headers;
mod server;
mod session_login;
mod start_error;

pub use accept::{TieBreak, negotiate};
pub use address::{Address, machine_name};
pub use body::{
    BodyCharge, BodyError, body_deadline, check_json_size, form_fields, read_body, read_json,
};
pub use caller::{Peer, RequestInfo};
pub use config::{ConfigError, HttpConfig, KEYS, tls_settings};
pub use cors::CorsPolicy;
pub use gate::Gate;
pub use guard::{CrossSite, OriginPolicy, is_loopback};
pub use https::Https;
pub use listener::HttpListener;
pub use login::{AccessError, BasicAuth, authorization_from_file};
pub use path::PathRules;
pub use proxies::TrustedProxies;
pub use query::parameters;
pub use quota::{Quota, QuotaPermit};
pub use response_headers::ResponseHeaders;
pub use server::{HttpServer, uses_reserved_descriptor};
pub use session_login::Login;
pub use start_error::StartError;
