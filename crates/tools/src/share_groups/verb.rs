//! The subcommand's entry point, which dispatches to an action.

use std::process::ExitCode;

use ottla_tool_options::connect;
use ottla_tool_options::options::{Options, Stop, end};

use super::{delete, describe, list, options, redrive, reset};
use crate::consumer_groups::failure::{Failure, tell};

/// Runs the tool.
pub fn run(arguments: &[String]) -> ExitCode {
    end(share_groups(arguments))
}

fn share_groups(arguments: &[String]) -> Result<(), Stop> {
    let parser = options::parser();
    let options = parser.parse(arguments)?;
    options::check(&options)?;
    connect::block_on(async {
        match act(&options).await {
            Ok(()) => Ok(()),
            Err(Failure::Stop(stop)) => Err(stop),
            Err(Failure::Usage(message)) => Err(options.usage(&message)),
            // The Apache tool exits with status 0 after a failure, but this action has no Apache
            // counterpart to match.
            Err(Failure::Work(message)) if options.has("redrive") => {
                Err(Stop::refused(format!("cannot send dead letters back: {message}")))
            }
            Err(Failure::Work(message)) => {
                tell(&format!("Executing share group command failed due to {}", message.trim_end()))
            }
        }
    })
}

async fn act(options: &Options<'_>) -> Result<(), Failure> {
    let mut properties = connect::command_config(options.text("command-config")?)?;
    let timeout: Option<i64> = options.number("timeout")?;
    if let Some(timeout_ms) = timeout {
        let timeout_ms = timeout_ms.clamp(0, i32::MAX.into()).to_string();
        properties.insert("default.api.timeout.ms".to_owned(), timeout_ms);
    }
    let admin = connect::admin(options.text("bootstrap-server")?, properties)?;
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
