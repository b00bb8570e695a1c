//! TLS for servers and clients, configured with Kafka's `ssl.*` settings.
//!
//! rustls implements the protocol. This crate supplies it with keys, trusted certificates and
//! validation rules, so that a Java configuration works unchanged, with the same stores, protocol
//! and cipher names, and certificates.
//!
//! # Layout
//! - `server`, `client`: the two sides, including store reloading
//! - [`session`]: in-place record encryption after a server handshake
//! - `handshake`: the handshake for such a session
//! - `settings`: protocols, cipher suites and peer verification settings
//! - `stores`: loads key stores and trust stores, and detects changes
//! - `identity`: local keys and certificates
//! - `trust`: validates a peer's certificate
//! - `issuers`: validates certificates that webpki rejects but Java accepts
//! - `verifier`: adapts `trust` to rustls
//! - `trial`: an in-memory handshake
//! - `error`: configuration errors
//! - `failure`: messages for failed handshakes
//! - `disabled`: stub client types for builds without the Cargo feature `tls`

#[cfg(feature = "tls")]
mod client;
#[cfg(not(feature = "tls"))]
mod disabled;
mod error;
#[cfg(feature = "tls")]
mod failure;
#[cfg(feature = "tls")]
mod handshake;
#[cfg(feature = "tls")]
mod identity;
#[cfg(feature = "tls")]
mod issuers;
#[cfg(feature = "tls")]
mod server;
#[cfg(feature = "tls")]
pub mod session;
#[cfg(feature = "tls")]
mod settings;
#[cfg(feature = "tls")]
mod stores;
#[cfg(feature = "tls")]
mod trial;
#[cfg(feature = "tls")]
mod trust;
#[cfg(feature = "tls")]
mod verifier;

#[cfg(all(test, feature = "tls"))]
mod tests;

#[cfg(feature = "tls")]
pub use client::ClientTls;
#[cfg(not(feature = "tls"))]
pub use disabled::{ClientTls, TlsFailure};
pub use error::TlsError;
#[cfg(feature = "tls")]
pub use failure::TlsFailure;
#[cfg(feature = "tls")]
pub use server::ServerTls;
#[cfg(feature = "tls")]
pub use session::Session;
#[cfg(feature = "tls")]
pub use tokio_rustls::{client::TlsStream as ClientStream, server::TlsStream as ServerStream};

/// Looks up a setting by name. For a listener, the `listener.name.x.*` override takes precedence.
pub type Settings<'a> = &'a (dyn Fn(&str) -> Option<String> + 'a);
