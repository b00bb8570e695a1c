//! The web console, for any Kafka cluster: HTML from the server, and one small script.
//!
//! It is a client. It reaches brokers through `ottla-client` as the user who has logged in, and has no login of its own.
//!
//! # Layout
//! - `config`: its settings; `server`: listens, and leads each request to its page
//! - `sites`: requests that another site may have sent; `sessions`: browsers and their logins
//! - `provider`: tokens from a provider of OpenID Connect
//! - `visit`: a request with its session, as pages see it; `refusal`: errors for people
//! - `audit`: logins and changes in the audit log
//! - `streams`: answers that are sent piece by piece
//! - `pages`: a file for each; `parts`: addresses, layout, forms and tables that they share
//! - `assets`: style sheet and script

mod assets;
mod audit;
mod config;
mod pages;
mod parts;
mod provider;
mod refusal;
mod server;
mod sessions;
mod sites;
mod streams;
mod visit;

pub use config::ConsoleConfig;
pub use server::ConsoleServer;
