//! `ottla producer-perf-test`: the equivalent of `kafka-producer-perf-test.sh`.

mod cli;
mod measuring;
mod payloads;
mod statistics;
mod transactions;

use std::process::ExitCode;

use ottla_client::producer::ProducerConfig;

use cli::Args;
use measuring::measure;
use ottla_tool_options::options::{EarlyExit, finish};
use ottla_tool_options::{connect, java_options, output};
use payloads::Payloads;

/// Runs the subcommand.
pub fn run(arguments: &[String]) -> ExitCode {
    finish(execute(arguments))
}

fn execute(arguments: &[String]) -> Result<(), EarlyExit> {
    let mut args = Args::read(arguments)?;
    java_options::add_to_client(&mut args.producer);
    let payloads = Payloads::new(&args)?;
    let configured = ProducerConfig::from_properties(&args.producer).map_err(|error| {
        EarlyExit::error(format!("org.apache.kafka.common.config.ConfigException: {error}"))
    })?;
    for warning in &configured.warnings {
        output::warn(warning);
    }
    if args.warmup_records > 0 {
        output::line(format_args!(
            "Warmup first {} records. Steady state results will print after the complete test summary.",
            args.warmup_records
        ))?;
    }
    connect::block_on(measure(configured.config, args, payloads))
}
