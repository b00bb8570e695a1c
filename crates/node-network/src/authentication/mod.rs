//! TLS and SASL for this node's listeners and for its connections to other nodes.
mod core_dumps;
mod counters;
mod credentials;
mod jaas_file;
mod kerberos;
mod listener;
mod node;
pub mod protocol;
mod reload;
mod sasl;
pub(crate) mod sessions;
mod store_watch;
mod token_keys;

pub use counters::AuthCounters;
pub(crate) use counters::AuthOutcome;
pub use credentials::node_jaas_config;
pub use listener::ListenerAuthentication;
pub use node::{AuthenticationParts, NodeAuthentication, PeerScope};
pub use protocol::{ProtocolMap, SecurityProtocol};
pub(crate) use sasl::SaslListener;
pub use token_keys::requires_signed_tokens;
