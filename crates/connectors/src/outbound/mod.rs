//! Parts that the clients of all connectors share. They know no connector and no protocol but HTTP.
//!
//! # Layout
//! - `tls`: Kafka's `ssl.…` keys behind a connector's prefix
//! - `socket`: connections over TCP, with or without TLS
//! - `backoff`: pauses between attempts, and their end
//! - `failure`: failures of one attempt, and the rule which answers and errors of HTTP pass by themselves

mod backoff;
mod failure;
mod socket;
mod tls;

pub use backoff::Backoff;
pub use failure::{Failure, passes};
pub use socket::{Address, Socket, connection_failure, within};
pub use tls::{TlsKeys, client_tls};
