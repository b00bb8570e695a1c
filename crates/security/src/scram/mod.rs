//! SCRAM-SHA-256 and SCRAM-SHA-512 (RFC 5802, RFC 7677), with Kafka's extension for delegation
//! tokens.

pub mod client;
pub mod credential;
pub mod mechanism;
mod messages;
#[cfg(any(test, not(feature = "ring")))]
mod portable_hashes;
#[cfg(feature = "ring")]
mod ring_hashes;
pub mod server;

#[cfg(test)]
mod tests;

pub use client::ScramClient;
pub use credential::{ITERATIONS_DEFAULT, ITERATIONS_MAX, ITERATIONS_MIN, ScramCredential};
pub use mechanism::ScramMechanism;
pub use server::ScramServer;

// Only `portable_hashes` needs this crate, but a feature cannot remove a dependency.
#[cfg(feature = "ring")]
use pbkdf2 as _;
