//! The definitions of all settings, and the code that parses, validates and resolves their values.
pub mod alterations;
pub mod broker;
mod broker_values;
pub mod client_metrics;
pub mod cordoned;
pub mod dead_letters;
pub mod group;
mod legacy;
pub mod listener;
pub mod preconditions;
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
