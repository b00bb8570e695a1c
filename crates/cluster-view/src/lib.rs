//! An operator's view of a cluster: the data shown by the console, `ottla status` and `ottla tail`.
//!
//! This crate queries brokers through `ottla-client` and the other services over HTTP, with the
//! permissions of the client that the caller passes in. It knows nothing about HTML or terminals.
//!
//! # Layout
//! - [`topics`]: record counts, schema validation, Iceberg tables and protection of topics
//! - [`storage`]: sizes of topics on disk and in object storage
//! - [`settings`]: settings with their descriptions and choices
//! - [`groups`]: groups with their members and lag
//! - [`queues`]: dead-letter topics of share groups, and redrives
//! - [`health`]: problems that need attention
//! - [`timeouts`]: the timeout for each data source
//! - [`partitions`]: outage causes and active producers of partitions
//! - [`traffic`]: partition rates and node history
//! - [`activity`]: changes and denied requests
//! - [`moves`]: brokers and partition reassignments
//! - [`stop_safety`]: whether a node can be stopped without an outage
//! - [`balancing`]: the balancer's status and decommissions
//! - [`transactions`]: open transactions
//! - [`records`]: reading, decoding, filtering and producing records
//! - [`authorized_operations`]: a user's authorized operations
//! - [`permissions`]: ACL evaluation
//! - [`logins`]: verifying users' passwords and tokens against the cluster
//! - [`flow`]: writers and readers of a topic, and the path of a record
//! - [`services`]: Kafka Connect, the schema registry and SQL
//! - [`format`]: formatting of numbers, sizes and times
//! - [`text`]: safe display of user-supplied text

pub mod activity;
pub mod authorized_operations;
pub mod balancing;
pub mod flow;
pub mod format;
pub mod groups;
pub mod health;
pub mod logins;
pub mod moves;
pub mod partitions;
pub mod permissions;
pub mod queues;
pub mod records;
pub mod services;
pub mod settings;
pub mod stop_safety;
pub mod storage;
pub mod text;
pub mod timeouts;
pub mod topics;
pub mod traffic;
pub mod transactions;

/// Kafka client settings by name, including credentials.
pub type Properties = std::collections::BTreeMap<String, String>;
