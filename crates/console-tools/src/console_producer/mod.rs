//! `ottla console-producer`: the equivalent of `kafka-console-producer.sh`.
//!
//! A separate thread reads standard input in blocks, and each line becomes a record. Lines are sent
//! byte for byte: unlike in Java, invalid UTF-8 is not replaced.
//!
//! # Layout
//! - `declared`: the options and the properties derived from them
//! - `lines`: splitting blocks into lines
//! - `line_reader`: parsing a line into a key, value and headers
//! - `schema_fields`: serializing keys and values with a schema
//! - `sending`: producing the records

mod declared;
mod line_reader;
mod lines;
mod schema_fields;
mod sending;

use std::process::ExitCode;

use ottla_client::producer::ProducerConfig;
use ottla_tool_options::options::{Stop, end};
use ottla_tool_options::{connect, java_options, local_broker, old_options, output};

/// Runs the subcommand.
pub fn run(arguments: &[String]) -> ExitCode {
    end(execute(&old_options::translate(arguments)))
}

fn execute(arguments: &[String]) -> Result<(), Stop> {
    let parser = declared::parser();
    let refused = |stop: Stop| parser.usage(stop.err.trim_end());
    let options = parser.parse(arguments).map_err(refused)?;
    let mut declared = declared::Declared::read(&options)?;
    java_options::add_to_client(&mut declared.producer);
    let reader = line_reader::LineReader::new(&declared.topic, &declared.reader)?;
    let configured = ProducerConfig::from_properties(&declared.producer).map_err(|error| {
        Stop::refused(format!("org.apache.kafka.common.config.ConfigException: {error}"))
    })?;
    for warning in &configured.warnings {
        output::warn(warning);
    }
    local_broker::wait_until_it_listens(&configured.config.client.bootstrap_servers)?;
    let schemas = declared.schema_format.map(|format| (format, declared.reader));
    let work = sending::send_lines(configured.config, reader, schemas, declared.is_sync);
    match connect::block_on(work)? {
        0 => Ok(()),
        code => Err(Stop { out: String::new(), err: String::new(), code }),
    }
}
