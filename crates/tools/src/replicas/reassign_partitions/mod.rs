//! `ottla reassign-partitions`: the equivalent of `kafka-reassign-partitions.sh`.

mod assignment;
mod cli;
mod command;
mod error;
mod execute;
mod generate;
mod plan;
mod throttle;
mod verify;

pub use command::run;
