//! `ottla configs`: the equivalent of `kafka-configs.sh`.
//!
//! As in the Apache tool, a usage error is a single line, and a broker error includes the exception
//! class.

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
