//! Broker setting definitions.
//!
//! A setting that code reads is a typed constant, named after the setting and listed in its table.
//! Other settings are defined in the table itself.
mod access;
mod audit;
pub mod authorizer;
pub mod balancer;
mod client_metrics;
mod consumer_groups;
mod delegation_tokens;
mod groups;
mod kerberos;
mod keys;
mod log;
mod membership;
mod mirrors;
mod network;
mod oauth_groups;
mod quotas;
mod remote_storage;
mod replication;
mod sasl;
mod schema_validation;
mod server;
mod share_coordinators;
mod share_groups;
mod storage_credentials;
mod streams_groups;
mod tls;
pub mod topic_rules;
mod transactions;
pub mod unsupported;

pub use access::*;
pub use audit::*;
pub use authorizer::*;
pub use balancer::*;
pub use client_metrics::*;
pub use consumer_groups::*;
pub use delegation_tokens::*;
pub use groups::*;
pub use kerberos::*;
pub use keys::{
    BrokerKey, QUOTAS, UpdateMode, all, dynamic, find, is_controller_setting, is_plugin_setting,
    synonyms,
};
pub use log::*;
pub use membership::*;
pub use mirrors::*;
pub use network::*;
pub use oauth_groups::*;
pub use quotas::*;
pub use remote_storage::*;
pub use replication::*;
pub use sasl::*;
pub use schema_validation::*;
pub use server::*;
pub use share_coordinators::*;
pub use share_groups::*;
pub use storage_credentials::*;
pub use streams_groups::*;
pub use tls::*;
pub use topic_rules::*;
pub use transactions::*;

use keys::{EARLY_START_REASON, THREAD_SETTINGS_REASON, key};
