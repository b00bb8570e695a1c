//! `ottla configs`: the equivalent of `kafka-configs.sh`.
//!
//! As in the Apache tool, a usage error is a single line, and a broker error includes the exception
//! class.
//!
//! # Layout
//! - `command`, `error`: the entry point and error reporting
//! - `cli`, `quota_names`: the options, and the settings listed in their help
//! - `entity`: selecting and validating entities
//! - `describe`, `alter`: topics, brokers, loggers, client metrics and groups
//! - `dead_letters`: the warning about an unusable dead-letter topic
//! - `quotas`: quotas for users, clients and IP addresses
//! - `scram`: user credentials

mod alter;
mod cli;
mod command;
mod dead_letters;
mod describe;
mod entity;
mod error;
mod quota_names;
mod quotas;
mod scram;

pub use command::run;
