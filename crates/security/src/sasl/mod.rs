//! SASL authentication for clients and servers.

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
pub use server::{Login, LoginCredential, SaslServer};
pub use session::{Answer, Claim, SaslSession, SessionSettings};
