//! The subcommand's entry point and error messages.

use std::process::ExitCode;

use ottla_client::Error;
use ottla_tool_options::connect;
use ottla_tool_options::options::{EarlyExit, finish};

use super::{cli, hanging, show};

/// Runs the subcommand.
pub fn run(arguments: &[String]) -> ExitCode {
    finish(transactions(arguments))
}

fn transactions(arguments: &[String]) -> Result<(), EarlyExit> {
    let command = cli::command();
    let arguments = command.parse(arguments)?;
    let properties = connect::command_config(arguments.value("command-config"))
        .map_err(|exit| failed("Failed to load admin client properties", exit.err.trim_end()))?;
    connect::block_on(async {
        let admin = connect::admin(arguments.value("bootstrap-server"), properties)?;
        match arguments.subcommand {
            Some("list") => show::list(&admin, &arguments).await,
            Some("describe") => show::describe(&admin, &arguments).await,
            Some("describe-producers") => show::describe_producers(&admin, &arguments).await,
            Some("abort") => hanging::abort(&admin, &arguments).await,
            Some("find-hanging") => hanging::find(&admin, &arguments).await,
            _ => hanging::force_terminate(&admin, &arguments).await,
        }
    })
}

/// Reports a failed action, worded as in the Apache tool.
pub(super) fn failed(what: &str, reason: &str) -> EarlyExit {
    EarlyExit::error(format!("{what}: {reason}. Enable debug logging for additional detail."))
}

/// Returns a function that reports a client error as a failure of `what`.
pub(super) fn failure_context(what: impl Into<String>) -> impl FnOnce(Error) -> EarlyExit {
    let what = what.into();
    move |error| failed(&what, &connect::message(&error))
}

/// Returns the current time in milliseconds since the epoch.
pub(super) fn now_ms() -> i64 {
    let since = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH);
    i64::try_from(since.unwrap_or_default().as_millis()).unwrap_or(i64::MAX)
}
