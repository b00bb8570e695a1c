//! `ottla verifiable-consumer`: the equivalent of `kafka-verifiable-consumer.sh`.
//!
//! Consumes a topic as a member of a group, and reports rebalances, records and commits.
//!
//! # Layout
//! - `declared`: the options and the properties derived from them
//! - `reading`: the consume loop and its events
//! - [`share`]: the same tool for share groups

mod declared;
mod reading;
pub mod share;

use std::process::ExitCode;

use ottla_client::consumer::ConsumerConfig;

use declared::Declared;
use ottla_tool_options::options::{Stop, end};
use ottla_tool_options::{connect, java_options};
use reading::read_records;

use crate::interrupt::exit_with;
use crate::key_values;

/// Runs the subcommand.
pub fn run(arguments: &[String]) -> ExitCode {
    end(execute(arguments))
}

fn execute(arguments: &[String]) -> Result<(), Stop> {
    let mut declared = Declared::read(arguments)?;
    java_options::add_to_client(&mut declared.consumer);
    let configured = ConsumerConfig::from_properties(&declared.consumer);
    let config = key_values::configured(configured).map_err(Stop::refused)?;
    exit_with(connect::block_on(read_records(config, declared))?)
}
