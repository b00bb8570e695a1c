//! Logins by SASL, for both sides.
//!
//! # Layout
//! - [`mechanism`]: names; `plain`: PLAIN
//! - [`server`]: one exchange of a server; [`accounts`]: what it looks up
//! - [`session`]: the requests SaslHandshake and SaslAuthenticate, re-authentication, lifetimes
//! - [`client`]: one exchange of a client; [`client_config`]: its settings

pub mod accounts;
pub mod client;
pub mod client_config;
mod error;
pub mod mechanism;
mod plain;
pub mod server;
pub mod session;

#[cfg(test)]
mod tests;

pub use accounts::Accounts;
pub use client::SaslClient;
pub use client_config::{ClientLogin, TokenSource};
pub use error::{LoginError, Step};
pub use mechanism::Mechanism;
pub use server::{Login, SaslServer};
pub use session::{Answer, Claim, SaslSession, SessionSettings};
