//! The subcommand's entry point, which dispatches to an action.

use std::process::ExitCode;
use std::time::Duration;

use ottla_tool_options::connect;
use ottla_tool_options::files;
use ottla_tool_options::options::{EarlyExit, Options, finish};

use super::cli;
use super::error::ReassignCommandError;
use super::execute::{ExecuteOptions, cancel, execute};
use super::generate::generate;
use super::verify::{list, verify};
use crate::json::ReassignmentFile;

/// Throttles in bytes per second, or `None` for no throttle.
#[derive(Clone, Copy, Debug)]
pub(super) struct Throttles {
    pub(super) inter_broker: Option<i64>,
    pub(super) log_dirs: Option<i64>,
}

/// Runs the subcommand.
pub fn run(arguments: &[String]) -> ExitCode {
    finish(reassign_partitions(arguments))
}

fn reassign_partitions(arguments: &[String]) -> Result<(), EarlyExit> {
    let parser = cli::parser();
    let options = parser.parse(arguments)?;
    options.help_or_version("This tool helps to move topic partitions between replicas.")?;
    let action = cli::action(&options)?;
    run_action(&options, action).map_err(ReassignCommandError::into_stop)
}

fn run_action(options: &Options<'_>, action: &str) -> Result<(), ReassignCommandError> {
    let mut properties = connect::command_config(options.value("command-config")?)?;
    let servers = (options.value("bootstrap-server")?, options.value("bootstrap-controller")?);
    connect::set_bootstrap_servers(&mut properties, servers.0, servers.1);
    let client_id = "reassign-partitions-tool".to_owned();
    properties.entry("client.id".to_owned()).or_insert(client_id);
    // As in Kafka, a malformed number is detected while the action runs and reported as an action
    // failure.
    let number = |name| {
        let read = options.number::<i64>(name);
        read.map_err(|exit| ReassignCommandError::failed(exit.err.trim_end()))
    };
    let limit = |name| Ok::<_, ReassignCommandError>(number(name)?.filter(|rate| *rate >= 0));
    let timeout_ms = number("timeout")?.unwrap_or_default();
    let timeout = Duration::from_millis(u64::try_from(timeout_ms).unwrap_or(0));
    let preserve_throttles = options.has("preserve-throttles");
    let plan = || file(options, "reassignment-json-file");
    connect::block_on(async {
        let admin = connect::admin(None, properties)?;
        let result = async {
            match action {
                "verify" => verify(&admin, &plan()?, preserve_throttles).await,
                "generate" => {
                    let topics = file(options, "topics-to-move-json-file")?;
                    let brokers = options.value("broker-list")?.unwrap_or_default();
                    generate(&admin, &topics, brokers, !options.has("disable-rack-aware")).await
                }
                "execute" => {
                    let execute_options = ExecuteOptions {
                        is_additional: options.has("additional"),
                        allows_factor_change: !options.has("disallow-replication-factor-change"),
                        throttles: Throttles {
                            inter_broker: limit("throttle")?,
                            log_dirs: limit("replica-alter-log-dirs-throttle")?,
                        },
                        timeout,
                    };
                    execute(&admin, &plan()?, &execute_options).await
                }
                "cancel" => cancel(&admin, &plan()?, preserve_throttles, timeout).await,
                _ => list(&admin).await,
            }
        };
        result.await.map_err(ReassignCommandError::into_stop)
    })
    .map_err(ReassignCommandError::Stopped)
}

fn file(options: &Options<'_>, name: &str) -> Result<String, ReassignCommandError> {
    let path = options.value(name)?.unwrap_or_default();
    files::json::<ReassignmentFile>(path).map_err(|error| {
        ReassignCommandError::failed(error.message(&format!("Unable to read file {path}")))
    })
}
