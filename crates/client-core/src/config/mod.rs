//! Parses Kafka client properties into plain structs.
//!
//! Names, defaults, ranges and error messages match Kafka's. Unknown settings and values that have
//! no effect produce warnings.

mod client;
/// The setting definitions, for code that describes them.
#[doc(hidden)]
pub mod keys;
mod properties;

pub use client::{AddressLookup, ClientConfig, MetadataRecovery};
pub use properties::{ConfigError, Configured, Properties, Warning, invalid};
