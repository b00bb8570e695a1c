//! The tables of configuration keys, and all that reads them: validation, defaults, sources, files.
//!
//! # Layout
//! - [`alterations`]: requests that a broker refuses before the controller sees them
//! - [`broker`]: the keys of a broker; [`BrokerValues`]: the values of one broker at one moment
//! - [`client_metrics`]: subscriptions to client metrics, and their sum for one client
//! - [`cordoned`]: directories that take no new logs
//! - [`group`]: the keys of groups and of subscriptions to client metrics
//! - [`idle_values`]: values that are set without effect
//! - [`listener`]: keys of one listener
//! - [`tiering`]: topics that use the object store, keys of Kafka's plug-ins, and rules between limits of retention
//! - [`topic`]: the keys of a topic
//! - [`requirements`]: rules between the keys of a broker
//! - [`resolve`]: the value in force of a key, and its source
//! - [`server`]: a server's configuration as given, with old spellings translated
//! - [`share_group`]: the settings of a share group
//! - [`properties`]: the `.properties` file format
pub mod alterations;
pub mod broker;
mod broker_values;
pub mod client_metrics;
pub mod cordoned;
pub mod group;
pub mod idle_values;
mod legacy;
pub mod listener;
pub mod properties;
pub mod requirements;
pub mod resolve;
pub mod server;
pub mod share_group;
pub mod tiering;
pub mod topic;

pub use broker::Update;
pub use broker_values::BrokerValues;
pub use listener::{ListenerKey, ListenerValues};
pub use ottla_settings::{Effect, Invalid, Key, Kind, Rule, list_items, without_logins};
pub use resolve::{Layer, Layers, Source, Values};
pub use server::{Notice, ServerConfig};
pub use share_group::{DeadLetterConfig, ShareGroupConfig, ShareOffsetReset};
