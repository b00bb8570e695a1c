//! `ottla verifiable-share-consumer`: the equivalent of `kafka-verifiable-share-consumer.sh`.
//!
//! Consumes a topic as a member of a share group, and reports records and acknowledgments.

mod cli;
mod reading;

use std::process::ExitCode;

use ottla_client::ShareConsumerConfig;
use ottla_tool_options::options::{EarlyExit, finish};
use ottla_tool_options::{connect, java_options};

use crate::interrupt::exit_with;
use crate::key_values;

/// Runs the subcommand.
pub fn run(arguments: &[String]) -> ExitCode {
    finish(execute(arguments))
}

fn execute(arguments: &[String]) -> Result<(), EarlyExit> {
    let mut args = cli::Args::read(arguments)?;
    java_options::add_to_client(&mut args.consumer);
    let configured = ShareConsumerConfig::from_properties(&args.consumer);
    let config = key_values::unwrap_config(configured).map_err(EarlyExit::error)?;
    exit_with(connect::block_on(reading::read_records(config, args))?)
}
