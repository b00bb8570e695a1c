//! `ottla connect-internal-topics`: creates the topics in which Kafka Connect workers store their
//! state.

use std::process::ExitCode;

use anyhow::{Context as _, Result};
use ottla_tool_options::options::{EarlyExit, finish};

use crate::connect_worker::read_properties;

const USAGE: &str =
    "Manage internal topics required by Kafka Connect clusters (config, status, and offset topics).

Usage: ottla connect-internal-topics create --worker-config WORKER.properties

  create                Create the topics named in a distributed worker's configuration.";

/// Runs the subcommand.
pub(crate) fn run(arguments: &[String]) -> ExitCode {
    let words: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let usage_error = |message: &str| EarlyExit::with_usage(USAGE, message);
    finish(Err(match words.as_slice() {
        [] => usage_error("No subcommand specified"),
        words if words.iter().any(|word| matches!(*word, "-h" | "--help")) => {
            EarlyExit::with_output(format!("{USAGE}\n"))
        }
        ["create", "--worker-config", file] => match create(file) {
            Ok(text) => EarlyExit::with_output(text),
            Err(error) => EarlyExit::error(format_args!("{error:#}")),
        },
        ["create", ..] => usage_error("--worker-config must be specified and non-blank"),
        [other, ..] => usage_error(&format!("Unrecognized subcommand: '{other}'")),
    }))
}

fn create(file: &str) -> Result<String> {
    let properties = read_properties(file)?;
    let runtime = tokio::runtime::Runtime::new().context("cannot start")?;
    let topics = runtime.block_on(ottla_connect::create_internal_topics(&properties))?;
    let line = |(name, is_new): &(String, bool)| {
        if *is_new {
            format!("Created internal topic: {name}\n")
        } else {
            format!("Internal topic already exists: {name}\n")
        }
    };
    Ok(topics.iter().map(line).collect())
}
