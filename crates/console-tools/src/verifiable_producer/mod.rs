//! `ottla verifiable-producer`: the equivalent of `kafka-verifiable-producer.sh`.
//!
//! Sends increasing numbers, and reports whether each was acknowledged.

mod cli;
mod sending;

use std::process::ExitCode;

use ottla_client::producer::ProducerConfig;

use cli::Args;
use ottla_tool_options::options::{EarlyExit, finish};
use ottla_tool_options::{connect, java_options, output};
use sending::send_numbers;

/// Runs the subcommand.
pub fn run(arguments: &[String]) -> ExitCode {
    finish(execute(arguments))
}

fn execute(arguments: &[String]) -> Result<(), EarlyExit> {
    let mut args = Args::read(arguments)?;
    java_options::add_to_client(&mut args.producer);
    let configured = ProducerConfig::from_properties(&args.producer).map_err(|error| {
        EarlyExit::error(format!("org.apache.kafka.common.config.ConfigException: {error}"))
    })?;
    for warning in &configured.warnings {
        output::warn(warning);
    }
    match connect::block_on(send_numbers(configured.config, args))? {
        0 => Ok(()),
        code => Err(EarlyExit { out: String::new(), err: String::new(), code }),
    }
}
