//! HTTP for the servers of Ottla: metrics, Kafka Connect, the schema registry and SQL.
//!
//! The servers have their own routes and their own words for a refusal. What lies in front of the routes is here.
//!
//! # Use
//! A server reads an [`HttpConfig`] by the names that its settings have in Apache's or Confluent's server, binds an
//! [`HttpListener`] for each [`Address`], and gives it to [`HttpServer::start`] with its routes. Each request passes
//! the listener's [`Gate`].
//!
//! # Layout
//! - `address`: places to listen on
//! - `listener`: bound addresses; `https`: their certificates
//! - `server`: serves a listener until it is stopped; `connection`: one connection; `quota`: limits for each user or address
//! - `body`: bodies of requests; `query`: their parameters
//! - `gate`: rules for all requests; `guard`: pages of other sites; `cross_origin`: sites that may read answers;
//!   `response_headers`: headers of every answer
//! - `login`: users with passwords; `caller`: the sender of a request, and the audit log; `proxies`: senders
//!   behind a reverse proxy
//! - [`confluent`]: settings that Confluent's servers share
//! - `config`: settings of a server, and mistakes in them; `start_error`: reasons for which it does not start

mod address;
mod body;
mod caller;
mod config;
pub mod confluent;
mod connection;
mod cross_origin;
mod gate;
mod guard;
mod https;
mod listener;
mod login;
mod proxies;
mod query;
mod quota;
mod response_headers;
mod server;
mod start_error;

pub use address::{Address, machine_name};
pub use body::{
    BodyCharge, BodyError, body_deadline, check_json_size, form_fields, read_body, read_json,
};
pub use caller::{Asked, Peer};
pub use config::{ConfigError, HttpConfig, KEYS, tls_settings};
pub use cross_origin::CrossOrigin;
pub use gate::Gate;
pub use guard::{Foreign, Pages, is_loopback};
pub use https::Https;
pub use listener::HttpListener;
pub use login::{Denied, Login, authorization_of_file};
pub use proxies::TrustedProxies;
pub use query::parameters;
pub use quota::{Quota, QuotaPermit};
pub use response_headers::ResponseHeaders;
pub use server::HttpServer;
pub use start_error::StartError;
