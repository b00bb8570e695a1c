//! `ottla console-consumer`: the equivalent of `kafka-console-consumer.sh`.
//!
//! As in the Apache tool, an error while consuming is logged and the tool exits with status 0,
//! whereas startup and formatting errors exit with status 1. When run as `ottla console-consumer`,
//! every error exits with status 1, and reaching `--timeout-ms` is not an error. Unlike in the
//! Apache tool, a failed write also exits with status 1, unless the reader of a pipe has gone.
//! `ottla console-consumer` also has the Rust client's defaults instead of the Java client's.

mod cli;
mod formatter;
mod printer;
mod reading;
pub mod share;

use std::process::ExitCode;

use ottla_client::consumer::ConsumerConfig;
use ottla_tool_options::options::{EarlyExit, finish};
use ottla_tool_options::{connect, java_options, local_broker, old_options};

use self::formatter::Formatter;
use crate::interrupt::exit_with;
use crate::key_values;
use crate::schema_formats;

const LOGGER: &str = "org.apache.kafka.tools.consumer.ConsoleConsumer";

/// Runs the subcommand.
pub fn run(arguments: &[String]) -> ExitCode {
    finish(execute(&cli::translate(&old_options::translate(arguments))))
}

fn execute(arguments: &[String]) -> Result<(), EarlyExit> {
    let parser = cli::parser();
    let usage_error = |exit: EarlyExit| parser.usage(exit.err.trim_end());
    let options = parser.parse(arguments).map_err(usage_error)?;
    let mut args = cli::Args::read(&options)?;
    key_values::add_script_defaults(&mut args.consumer);
    java_options::add_to_client(&mut args.consumer);
    if matches!(args.print_options.formatter, Formatter::Schema(_)) {
        schema_formats::add_jaas_file(&mut args.consumer);
    }
    let configured = ConsumerConfig::from_properties(&args.consumer);
    let config = key_values::unwrap_config(configured)
        .map_err(|exception| printer::unknown_error(&exception, LOGGER))?;
    local_broker::warn_if_refused(&config.client.bootstrap_servers);
    exit_with(connect::block_on(reading::read_records(config, args))?)
}
