//! The definitions of all settings, and the code that parses, validates and resolves their values.
//!
//! # Layout
//! - [`alterations`]: broker-side validation of requests that alter configurations
//! - [`broker`]: broker settings
//! - [`BrokerValues`]: a snapshot of one broker's configuration
//! - [`client_metrics`]: client metrics subscriptions and how they are merged for a client
//! - [`cordoned`]: log directories that do not accept new logs
//! - [`group`]: settings for groups and client metrics subscriptions
//! - [`ignored_values`]: warnings about values that have no effect
//! - [`listener`]: per-listener settings
//! - [`tiering`]: topics that use object storage, Kafka's plugin settings, and constraints on
//!   retention limits
//! - [`topic`]: topic settings
//! - [`requirements`]: constraints between broker settings
//! - [`resolve`]: a setting's effective value and its source
//! - [`schema_validation`]: topics whose records are validated against registered schemas
//! - [`server`]: a server's static configuration, with legacy names translated
//! - [`share_group`]: a share group's effective configuration
//! - [`properties`]: the `.properties` file format
pub mod alterations;
pub mod broker;
mod broker_values;
pub mod client_metrics;
pub mod cordoned;
pub mod group;
pub mod ignored_values;
mod legacy;
pub mod listener;
pub mod properties;
pub mod requirements;
pub mod resolve;
pub mod schema_validation;
pub mod server;
mod setting;
pub mod share_group;
pub mod tiering;
pub mod topic;

pub use broker::UpdateMode;
pub use broker_values::BrokerValues;
pub use listener::{ListenerKey, ListenerValues};
pub use ottla_settings::{Effect, Invalid, Key, Kind, Rule, list_items, without_logins};
pub use resolve::{ConfigSource, Layer, Layers, Values};
pub use server::{Notice, ServerConfig};
pub use setting::{BrokerSetting, GroupSetting, Integer, List, Setting, TopicSetting, ValueType};
pub use share_group::{DeadLetterConfig, ShareGroupConfig, ShareOffsetReset};
