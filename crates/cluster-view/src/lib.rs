//! A cluster as a person sees it: the facts behind the console, `ottla status` and `ottla tail`.
//!
//! Asks brokers through `ottla-client` and the other servers over HTTP, with the rights of the client that it is given.
//! Knows no HTML and no terminal.
//!
//! # Layout
//! - [`topics`]: records and bytes of topics
//! - [`groups`]: groups with their members and lag
//! - [`health`]: the faults that need a person
//! - [`patience`]: a time limit for each source of facts
//! - [`partitions`]: the cause of an outage, and the producers of partitions
//! - [`traffic`]: rates of partitions, history of nodes; [`activity`]: changes and refusals
//! - [`moves`]: brokers, and replicas that move between them; [`transactions`]: those that are open
//! - [`records`]: records read, decoded, filtered and written
//! - [`rights`]: operations that a user is authorized for; [`permissions`]: decisions of ACLs
//! - [`logins`]: passwords and tokens of users, tried at the cluster
//! - [`flow`]: writers and readers of a topic, and the way of a record
//! - [`services`]: Kafka Connect, the schema registry and SQL
//! - [`figures`]: numbers, sizes and times for reading; [`text`]: text that users wrote

pub mod activity;
pub mod figures;
pub mod flow;
pub mod groups;
pub mod health;
pub mod logins;
pub mod moves;
pub mod partitions;
pub mod patience;
pub mod permissions;
pub mod records;
pub mod rights;
pub mod services;
pub mod text;
pub mod topics;
pub mod traffic;
pub mod transactions;

/// Settings of a client by Kafka's names, with its login.
pub type Properties = std::collections::BTreeMap<String, String>;
