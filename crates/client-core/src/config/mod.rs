//! Kafka's client properties, read into plain structs.
//!
//! Keys, defaults, ranges and messages are Kafka's. Unknown keys, and values without an effect, become warnings.

mod client;
/// Tables of keys, for those who describe them.
#[doc(hidden)]
pub mod keys;
mod properties;

pub use client::{AddressLookup, ClientConfig, MetadataRecovery};
pub use properties::{ConfigError, Configured, Properties, Warning, invalid};
