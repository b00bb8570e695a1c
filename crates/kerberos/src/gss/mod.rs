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
