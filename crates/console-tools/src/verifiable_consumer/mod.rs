//! `ottla verifiable-consumer`: the equivalent of `kafka-verifiable-consumer.sh`.
//!
//! Consumes a topic as a member of a group, and reports rebalances, records and commits.

mod cli;
mod reading;
pub mod share;

use std::process::ExitCode;

use ottla_client::consumer::ConsumerConfig;

use cli::Args;
use ottla_tool_options::options::{EarlyExit, finish};
use ottla_tool_options::{connect, java_options};
use reading::read_records;

use crate::interrupt::exit_with;
use crate::key_values;

/// Runs the subcommand.
pub fn run(arguments: &[String]) -> ExitCode {
    finish(execute(arguments))
}

fn execute(arguments: &[String]) -> Result<(), EarlyExit> {
    let mut args = Args::read(arguments)?;
    key_values::add_script_defaults(&mut args.consumer);
    java_options::add_to_client(&mut args.consumer);
    let configured = ConsumerConfig::from_properties(&args.consumer);
    let config = key_values::unwrap_config(configured).map_err(EarlyExit::error)?;
    exit_with(connect::block_on(read_records(config, args))?)
}
