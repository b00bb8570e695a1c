//! The subcommand's entry point, which dispatches to an action.

use std::process::ExitCode;

use ottla_tool_options::connect;
use ottla_tool_options::options::{EarlyExit, Options, finish};

use super::{delete, describe, list, options, redrive, reset};
use crate::group_tools::error::{GroupCommandError, print_error};

/// Runs the tool.
pub fn run(arguments: &[String]) -> ExitCode {
    finish(share_groups(arguments))
}

fn share_groups(arguments: &[String]) -> Result<(), EarlyExit> {
    let parser = options::parser();
    let options = parser.parse(arguments)?;
    options::check(&options)?;
    connect::block_on(async {
        match run_action(&options).await {
            Ok(()) => Ok(()),
            Err(GroupCommandError::Stop(exit)) => Err(exit),
            Err(GroupCommandError::Usage(message)) => Err(options.usage(&message)),
            // The Apache tool exits with status 0 after a failure, but this action has no Apache
            // counterpart to match.
            Err(GroupCommandError::Runtime(message)) if options.has("redrive") => {
                Err(EarlyExit::error(format!("cannot send dead letters back: {message}")))
            }
            Err(GroupCommandError::Runtime(message)) => print_error(&format!(
                "Executing share group command failed due to {}",
                message.trim_end()
            )),
        }
    })
}

async fn run_action(options: &Options<'_>) -> Result<(), GroupCommandError> {
    let mut properties = connect::command_config(options.value("command-config")?)?;
    let timeout: Option<i64> = options.number("timeout")?;
    if let Some(timeout_ms) = timeout {
        let timeout_ms = timeout_ms.clamp(0, i32::MAX.into()).to_string();
        properties.insert("default.api.timeout.ms".to_owned(), timeout_ms);
    }
    let admin = connect::admin(options.value("bootstrap-server")?, properties)?;
    if options.has("list") {
        list::list(&admin, options).await
    } else if options.has("describe") {
        describe::describe(&admin, options).await
    } else if options.has("redrive") {
        redrive::redrive(&admin, options).await
    } else if options.has("delete") {
        delete::delete_groups(&admin, options).await
    } else if options.has("reset-offsets") {
        reset::reset(&admin, options).await
    } else {
        delete::delete_offsets(&admin, options).await
    }
}
