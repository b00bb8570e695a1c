//! Pure. Kafka-style configuration settings. Brokers, topics, groups, clients, Streams, Connect,
//! connectors, the schema registry and SQL each define tables of [`Key`]s, and this crate parses,
//! validates and documents their values.
//!
//! # Layout
//! - [`key`]: the definition of a setting
//! - [`kind`]: types and typed values
//! - [`rule`]: validation rules beyond the type
//! - [`invalid`]: the error for an invalid value, with Kafka's message
//! - [`values`]: a component's parsed configuration
//! - [`review`](mod@review): notices for settings that are unknown or have no effect, and errors
//!   for unsupported protective settings
//! - `removed`: the settings that are rejected because Ottla has removed them
//! - [`page`]: reference tables for the manual
//! - `secrets`: redaction of sensitive values

pub mod invalid;
pub mod key;
pub mod kind;
pub mod page;
mod removed;
pub mod review;
pub mod rule;
mod secrets;
pub mod values;

pub use invalid::Invalid;
pub use key::{Effect, Key};
pub use kind::{Kind, Value, list_items};
pub use removed::check_not_removed;
pub use review::{Notice, review};
pub use rule::Rule;
pub use secrets::{WithoutSecrets, is_secret, without_logins};
pub use values::Values;
