//! A node's network layer.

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
mod hung;
pub mod limits;
mod listener;
mod local;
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

pub use controller_connection::ControllerHandler;
pub use descriptors::for_logs as descriptors_for_logs;
pub use endpoint::{Endpoint, Endpoints};
pub use host::{HostNetwork, SocketOptions};
pub use limits::Limits;
pub use listener::{
    BoundListener, LIST_SOCKETS, Network, NetworkOptions, SecuredListeners, serve_while_forming,
};
pub use local::{call_broker, dispatch};
pub use node_limits::NodeLimits;
pub use request_error::RequestError;
pub use simulated::SimulatedConnection;
pub use socket::Listener;
