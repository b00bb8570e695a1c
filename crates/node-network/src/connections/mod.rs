//! A node's network layer.
//!
//! # Layout
//! - [`endpoint`]: the configured listeners
//! - `host`, `tcp`: the interface to the host's network, and its real implementation
//! - `socket`, `simulated`: listening and accepted sockets, over TCP or in a simulation
//! - `host_name`: the default advertised hostname
//! - `loopback`: keeps `localhost` from being advertised to other hosts
//! - `listener`: binds listeners and accepts connections
//! - [`limits`]: connection count limits
//! - `connection_rates`: connection creation rate limits
//! - `node_limits`: both kinds of limits for all listeners of a node
//! - `connection`: serves a broker connection, responding in request order
//! - `controller_connection`: serves a controller connection, one request at a time
//! - `halves`, `tls_stream`: the read and write halves of TCP and TLS connections
//! - `secured`: sets up connections that use TLS or SASL
//! - `sasl`: SASL on one connection
//! - `handshake_slots`: limits concurrent handshakes
//! - `read_buffer`, `write_buffer`: the read and write buffers
//! - `pipeline`: in-flight requests
//! - `transfer`: sends file contents with `sendfile`
//! - `response_times`: response queue and send time metrics
//! - `descriptors`: divides file descriptors between connections and logs
//! - `budget`: limits the total size of requests in memory
//! - `fixture`: test fixtures

mod budget;
mod connection;
mod connection_rates;
mod controller_connection;
mod descriptors;
pub mod endpoint;
#[cfg(test)]
mod fixture;
mod halves;
mod handshake_slots;
mod host;
mod host_name;
pub mod limits;
mod listener;
mod login_audit;
pub mod loopback;
mod node_limits;
mod pipeline;
mod read_buffer;
mod request_error;
mod response_times;
mod sasl;
mod secured;
mod simulated;
mod socket;
mod tcp;
mod tls_stream;
mod transfer;
mod write_buffer;

pub use controller_connection::{ControllerHandler, call_broker};
pub use descriptors::for_logs as descriptors_for_logs;
pub use endpoint::{Endpoint, Endpoints};
pub use host::{HostNetwork, SocketOptions};
pub use limits::Limits;
pub use listener::{
    BoundListener, LIST_SOCKETS, Network, NetworkOptions, SecuredListeners, serve_while_forming,
};
pub use node_limits::NodeLimits;
pub use request_error::RequestError;
pub use simulated::SimulatedConnection;
pub use socket::Listener;
