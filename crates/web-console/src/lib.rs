//! The web console for any Kafka cluster, built from server-rendered HTML and one small script.
//!
//! The console is an ordinary client. It connects to brokers through `ottla-client` as the
//! logged-in user, and has no credentials of its own.
//!
//! # Layout
//! - `config`: settings
//! - `server`: the listener and request dispatch
//! - `origin_policy`: protection against cross-site requests
//! - `sessions`: browser sessions and their credentials
//! - `provider`: the OpenID Connect client
//! - `request_context`: the request and session context passed to pages
//! - `error`: user-facing errors
//! - `audit`: audit logging of logins and changes
//! - `streams`: streaming responses
//! - `submissions`: protection against repeated forms
//! - `redrives`: redrives that run in the background
//! - `pages`: one file per page
//! - `parts`: shared URLs, layout, forms and tables
//! - `assets`: the stylesheet and script

mod assets;
mod audit;
mod config;
mod error;
mod origin_policy;
mod pages;
mod parts;
mod provider;
mod redrives;
mod request_context;
mod scripts;
mod server;
mod sessions;
mod streams;
mod submissions;

pub use config::ConsoleConfig;
pub use server::ConsoleServer;
