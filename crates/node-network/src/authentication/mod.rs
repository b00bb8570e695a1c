//! TLS and SASL for this node's listeners and for its connections to other nodes.
//!
//! # Layout
//! - [`protocol`]: the security protocol of each listener
//! - `listener`: TLS and SASL on one listener
//! - `sasl`: a listener's SASL mechanisms and users
//! - `kerberos`: keytabs, tickets and name mapping for GSSAPI
//! - `counters`: authentication metrics
//! - `token_keys`: the keys that verify signed tokens
//! - `credentials`: TLS and SASL for connections to other nodes
//! - `node`: all listeners of a node
//! - `reload`: the task that applies changes to TLS settings and files
//! - `core_dumps`: disables core dumps in a process that holds keys
//! - `store_watch`: reloads key stores and trust stores that have changed
//! - `jaas_file`: the JAAS file specified in `KAFKA_OPTS`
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
mod store_watch;
mod token_keys;

pub use counters::AuthCounters;
pub(crate) use counters::AuthOutcome;
pub use credentials::node_jaas_config;
pub use listener::ListenerAuthentication;
pub use node::{AuthenticationParts, NodeAuthentication, PeerScope};
pub use protocol::{ProtocolMap, SecurityProtocol};
pub(crate) use sasl::SaslListener;
