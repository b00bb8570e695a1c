//! `ottla consumer-perf-test`: the equivalent of `kafka-consumer-perf-test.sh`.

mod cli;
mod measuring;
mod report;
pub mod share;

use std::process::ExitCode;
use std::time::Duration;

use ottla_client::Error;
use ottla_client::consumer::{Consumer, ConsumerConfig};

use cli::Args;
use measuring::measure;
use ottla_tool_options::failure::ToolError;
use ottla_tool_options::options::{EarlyExit, finish};
use ottla_tool_options::{connect, java_options, old_options};

use crate::key_values;

/// The default timeout of Java's `close()`.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(30);

/// Runs the subcommand.
pub fn run(arguments: &[String]) -> ExitCode {
    finish(execute(&old_options::translate(arguments)))
}

fn execute(arguments: &[String]) -> Result<(), EarlyExit> {
    let parser = cli::parser();
    let options = parser.parse(arguments)?;
    let mut args = Args::read(&options)?;
    key_values::add_script_defaults(&mut args.consumer);
    java_options::add_to_client(&mut args.consumer);
    let configured = ConsumerConfig::from_properties(&args.consumer);
    let config = key_values::unwrap_config(configured).map_err(EarlyExit::error)?;
    let work = async {
        let convert_error = |error: Error| EarlyExit::error(ToolError::from(error).exception);
        let mut consumer = Consumer::new(config).map_err(convert_error)?;
        let result = measure(&mut consumer, &args).await;
        let closed = consumer.close(CLOSE_TIMEOUT).await.map_err(convert_error);
        result.and(closed)
    };
    connect::block_on(work)
}
