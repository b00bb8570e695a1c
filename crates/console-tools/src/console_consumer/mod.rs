//! `ottla console-consumer`: what `kafka-console-consumer.sh` does.
//!
//! Failures while records are read are logged and end the tool with exit code 0, as in Apache's tool; earlier ones, and
//! those of writing a record, with 1. `ottla console-consumer` ends with 1 after each; `--timeout-ms` is none there.
//!
//! # Layout
//! - `declared`: the options, and the properties that follow from them
//! - `reading`: records out of the cluster
//! - `printer`: records onto standard output, and the end of the tool
//! - `formatter`: a record into bytes
//! - [`share`]: the same tool for share groups

mod declared;
mod formatter;
mod printer;
mod reading;
pub mod share;

use std::process::ExitCode;

use ottla_client::consumer::ConsumerConfig;
use ottla_command_line::options::{Stop, end};
use ottla_command_line::{connect, java_options, local_broker, old_options};

use crate::interrupt::exit_with;
use crate::key_values;

const LOGGER: &str = "org.apache.kafka.tools.consumer.ConsoleConsumer";

/// Runs the verb.
pub fn run(arguments: &[String]) -> ExitCode {
    end(execute(&declared::translate(&old_options::translate(arguments))))
}

fn execute(arguments: &[String]) -> Result<(), Stop> {
    let parser = declared::parser();
    let refused = |stop: Stop| parser.usage(stop.err.trim_end());
    let options = parser.parse(arguments).map_err(refused)?;
    let mut declared = declared::Declared::read(&options)?;
    java_options::add_to_client(&mut declared.consumer);
    let configured = ConsumerConfig::from_properties(&declared.consumer);
    let config = key_values::configured(configured)
        .map_err(|exception| printer::unknown_error(&exception, LOGGER))?;
    local_broker::warn_if_refused(&config.client.bootstrap_servers);
    exit_with(connect::block_on(reading::read_records(config, declared))?)
}
