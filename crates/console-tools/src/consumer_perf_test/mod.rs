//! `ottla consumer-perf-test`: the equivalent of `kafka-consumer-perf-test.sh`.
//!
//! # Layout
//! - `declared`: the options and the settings derived from them
//! - `measuring`: the consume loop
//! - `report`: formatting the results
//! - [`share`]: the same tool for share groups

mod declared;
mod measuring;
mod report;
pub mod share;

use std::process::ExitCode;
use std::time::Duration;

use ottla_client::Error;
use ottla_client::consumer::{Consumer, ConsumerConfig};

use declared::Declared;
use measuring::measure;
use ottla_tool_options::failure::Failure;
use ottla_tool_options::options::{Stop, end};
use ottla_tool_options::{connect, java_options, old_options};

use crate::key_values;

/// The default timeout of Java's `close()`.
const CLOSE: Duration = Duration::from_secs(30);

/// Runs the subcommand.
pub fn run(arguments: &[String]) -> ExitCode {
    end(execute(&old_options::translate(arguments)))
}

fn execute(arguments: &[String]) -> Result<(), Stop> {
    let parser = declared::parser();
    let options = parser.parse(arguments)?;
    let mut declared = Declared::read(&options)?;
    java_options::add_to_client(&mut declared.consumer);
    let configured = ConsumerConfig::from_properties(&declared.consumer);
    let config = key_values::configured(configured).map_err(Stop::refused)?;
    let work = async {
        let told = |error: Error| Stop::refused(Failure::from(error).exception);
        let mut consumer = Consumer::new(config).map_err(told)?;
        let outcome = measure(&mut consumer, &declared).await;
        let closed = consumer.close(CLOSE).await.map_err(told);
        outcome.and(closed)
    };
    connect::block_on(work)
}
