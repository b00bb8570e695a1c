//! Pure. Configuration keys as Kafka defines them: brokers, topics, groups, clients, Streams, Connect, connectors, the
//! registry and SQL each keep tables of [`Key`]s, and this crate reads, checks, refuses and documents their values.
//!
//! # Layout
//! - [`key`]: one key, and the texts of its values
//! - [`kind`]: types, and values by their type
//! - [`rule`]: bounds on values beyond their type
//! - [`invalid`]: the refusal of a value, in Kafka's words
//! - [`values`]: values of a part's configuration, by key
//! - [`review`](mod@review): notices about keys that are unknown or have no effect, refusals of those that would protect
//! - [`page`]: tables of keys in the manual
//! - `secrets`: settings that are not shown

pub mod invalid;
pub mod key;
pub mod kind;
pub mod page;
pub mod review;
pub mod rule;
mod secrets;
pub mod values;

pub use invalid::Invalid;
pub use key::{Effect, Key};
pub use kind::{Kind, Value, list_items};
pub use review::{Notice, review};
pub use rule::Rule;
pub use secrets::{WithoutSecrets, is_secret, without_logins};
pub use values::Values;
