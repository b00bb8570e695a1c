//! `ottla console-producer`: the equivalent of `kafka-console-producer.sh`.
//!
//! A separate thread reads standard input in blocks, and each line becomes a record. Lines are sent
//! byte for byte: unlike in Java, invalid UTF-8 is not replaced.

mod cli;
mod line_reader;
mod lines;
mod schema_fields;
mod sending;

use std::process::ExitCode;

use ottla_client::producer::ProducerConfig;
use ottla_tool_options::options::{EarlyExit, finish};
use ottla_tool_options::{connect, java_options, local_broker, old_options, output};

use crate::schema_formats;

/// Runs the subcommand.
pub fn run(arguments: &[String]) -> ExitCode {
    finish(execute(&old_options::translate(arguments)))
}

fn execute(arguments: &[String]) -> Result<(), EarlyExit> {
    let parser = cli::parser();
    let usage_error = |exit: EarlyExit| parser.usage(exit.err.trim_end());
    let options = parser.parse(arguments).map_err(usage_error)?;
    let mut args = cli::Args::read(&options)?;
    java_options::add_to_client(&mut args.producer);
    if args.schema_format.is_some() {
        schema_formats::add_jaas_file(&mut args.producer);
    }
    let reader = line_reader::LineReader::new(&args.topic, &args.reader)?;
    let configured = ProducerConfig::from_properties(&args.producer).map_err(|error| {
        EarlyExit::error(format!("org.apache.kafka.common.config.ConfigException: {error}"))
    })?;
    for warning in &configured.warnings {
        output::warn(warning);
    }
    local_broker::wait_until_listening(&configured.config.client.bootstrap_servers)?;
    let schemas = args.schema_format.map(|format| (format, args.reader));
    let work = sending::send_lines(configured.config, reader, schemas, args.is_sync);
    match connect::block_on(work)? {
        0 => Ok(()),
        code => Err(EarlyExit { out: String::new(), err: String::new(), code }),
    }
}
