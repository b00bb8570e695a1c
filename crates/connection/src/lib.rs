//! A connection to one broker or controller, with TLS, SASL authentication, version negotiation and
//! request pipelining.
//!
//! Clients use it to reach brokers, and servers use it to reach each other. It handles framing,
//! headers and versions. Choosing a peer, retrying and interpreting responses are left to the
//! caller.
//!
//! # Layout
//! - `connection`: opening a connection and sending requests
//! - `peer`: connections between nodes, which check the identity of the other node
//! - `response`: awaiting and decoding responses
//! - `dial`: resolving `host:port` and connecting, over TCP or in a simulation
//! - [`security`]: TLS and SASL
//! - `exchange`: the task that owns the socket
//! - `frame`: length-prefixed frames (no I/O)
//! - `throttle`: throttle times in responses (no I/O)
//! - `versions`: ApiVersions and version selection
//! - `options`, `error`: connection settings and errors
#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

mod connection;
mod dial;
mod error;
mod exchange;
mod frame;
mod options;
mod peer;
mod response;
pub mod security;
mod throttle;
mod versions;

pub use connection::{Connection, REQUESTS_QUEUED_MAX};
pub use dial::{Connecting, Dialer, Network, Resolving, Stream, Tcp};
pub use error::Error;
pub use options::{ConnectionOptions, ExpectedPeer};
pub use peer::{ControllerIdentity, PeerConnection, UNCONFIRMED_LIFETIME};
pub use response::PendingResponse;
pub use security::{AuthenticationError, Security, SecurityError};
pub use versions::{VersionRanges, newest_version};
