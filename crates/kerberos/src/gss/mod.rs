//! The SASL mechanism GSSAPI (RFC 4752) with Kerberos 5 (RFC 4121).
//!
//! ```text
//! client (initiator)                          server (acceptor)
//! AP-REQ: ticket and authenticator      →
//!                                       ←     AP-REP              only with mutual
//! empty message                         →                         authentication
//!                                       ←     wrap token: the security layers on offer
//! wrap token: the chosen layer          →
//!                                       ←     empty message
//! ```
//!
//! As in Kafka, the only layer is "none", so the exchange authenticates the connection but does not
//! protect later requests. That is the job of TLS.
//!
//! # Layout
//! - `service`: verifies an AP-REQ with the keytab
//! - `acceptor`, `initiator`: the state of each side's exchange
//! - `replay`: remembers the authenticators that were accepted
//! - `token`: the framing of AP-REQ and AP-REP, and the constants that both sides share
//! - `wrap`, `wrap_rc4`: wrap tokens
//! - `fuzzing`: the entry point for the fuzz target
//! - `error`: the reasons why authentication fails

mod acceptor;
mod error;
#[doc(hidden)]
pub mod fuzzing;
mod initiator;
mod replay;
mod service;
mod token;
mod wrap;
mod wrap_rc4;

#[cfg(test)]
mod tests;

pub use acceptor::Acceptor;
pub use error::{AcceptError, InvalidToken};
pub use initiator::Initiator;
pub use replay::ReplayCache;
pub use service::Service;
