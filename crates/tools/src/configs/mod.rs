//! `ottla configs`: what `kafka-configs.sh` does.
//!
//! A wrong command line gets a message of one line, a refusal of a broker one with the exception's class, as in
//! Apache's tool.
//!
//! # Layout
//! - `verb`, `trouble`: actions, and the words of failures
//! - `declared`, `quota_names`: the options and the keys that their help lists
//! - `entity`: what is configured, and which command lines make sense
//! - `describe`, `change`: topics, brokers, loggers, client metrics, groups
//! - `dead_letters`: a warning for a share group's dead-letter topic that cannot work
//! - `quotas`: users, clients and addresses; `scram`: credentials of users

mod change;
mod dead_letters;
mod declared;
mod describe;
mod entity;
mod quota_names;
mod quotas;
mod scram;
mod trouble;
mod verb;

pub use verb::run;
