//! TLS by Kafka's settings (`ssl.…`), for servers and clients.
//!
//! rustls speaks TLS. This crate gives it keys, trusted certificates and rules, so that what works with Java's TLS
//! works here: the same stores, the same names of protocols and ciphers, the same certificates.
//!
//! # Layout
//! - `server`, `client`: both ends, with the reload of their stores
//! - [`session`]: records after a server's handshake, encrypted in place; `opening`: that handshake
//! - `settings`: protocols, ciphers and the demands on a peer
//! - `stores`: reading key stores and trust stores, and noticing that they have changed
//! - `identity`: own keys with their certificates
//! - `trust`: validates a peer's certificate; `issuers`: certificates that webpki refuses and Java accepts
//! - `verifier`: rustls's questions to `trust`
//! - `trial`: a handshake in memory
//! - `error`: mistakes in settings; `failure`: handshakes that failed, in words for people
//! - `disabled`: the client's types in a build without the Cargo feature `tls`

#[cfg(feature = "tls")]
mod client;
#[cfg(not(feature = "tls"))]
mod disabled;
mod error;
#[cfg(feature = "tls")]
mod failure;
#[cfg(feature = "tls")]
mod identity;
#[cfg(feature = "tls")]
mod issuers;
#[cfg(feature = "tls")]
mod opening;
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

/// Looks up a setting by its key. For a listener, its own key (`listener.name.x.…`) takes precedence.
pub type Settings<'a> = &'a (dyn Fn(&str) -> Option<String> + 'a);
