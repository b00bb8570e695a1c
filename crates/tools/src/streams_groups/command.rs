//! The subcommand's entry point, which dispatches to an action.

use std::process::ExitCode;

use ottla_tool_options::connect;
use ottla_tool_options::options::{EarlyExit, Options, finish};

use super::{delete, describe, list, options, reset};
use crate::group_tools::error::GroupCommandError;

/// Runs the tool.
pub fn run(arguments: &[String]) -> ExitCode {
    finish(streams_groups(arguments))
}

fn streams_groups(arguments: &[String]) -> Result<(), EarlyExit> {
    let parser = options::parser();
    let options = parser.parse(arguments)?;
    options::check(&options)?;
    connect::block_on(async {
        match run_action(&options).await {
            Ok(()) => Ok(()),
            Err(GroupCommandError::Stop(exit)) => Err(exit),
            Err(GroupCommandError::Usage(message)) => Err(options.usage(&message)),
            Err(GroupCommandError::Runtime(message)) => Err(EarlyExit {
                out: format!(
                    "\nError: Executing streams group command failed due to {}\n",
                    message.trim_end()
                ),
                err: String::new(),
                code: 1,
            }),
        }
    })
}

async fn run_action(options: &Options<'_>) -> Result<(), GroupCommandError> {
    let mut properties = connect::command_config(options.value("command-config")?)?;
    if let Some(timeout_ms) = options.number::<i64>("timeout")? {
        let timeout_ms = timeout_ms.clamp(0, i32::MAX.into()).to_string();
        properties.insert("default.api.timeout.ms".to_owned(), timeout_ms);
    }
    let admin = connect::admin(options.value("bootstrap-server")?, properties)
        .map_err(|exit| GroupCommandError::Runtime(exit.err))?;
    if options.has("list") {
        list::list(&admin, options).await
    } else if options.has("describe") {
        describe::describe(&admin, options).await
    } else if options.has("delete") {
        delete::delete_groups(&admin, options).await
    } else if options.has("reset-offsets") {
        reset::reset(&admin, options).await
    } else {
        delete::delete_offsets(&admin, options).await
    }
}
