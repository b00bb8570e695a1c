//! The subcommand's entry point, which dispatches to an action.

use std::process::ExitCode;

use ottla_tool_options::connect;
use ottla_tool_options::options::{EarlyExit, Options, finish};
use ottla_tool_options::output;

use super::{delete, describe, list, options, reset};
use crate::group_tools::error::{GroupCommandError, print_error};

/// Runs the tool.
pub fn run(arguments: &[String]) -> ExitCode {
    finish(consumer_groups(arguments))
}

fn consumer_groups(arguments: &[String]) -> Result<(), EarlyExit> {
    let parser = options::parser();
    let options = parser.parse(arguments)?;
    options::check(&options)?;
    if let Some(pattern) = options.value("validate-regex")? {
        return validate(pattern);
    }
    connect::block_on(async {
        match run_action(&options).await {
            Ok(()) => Ok(()),
            Err(GroupCommandError::Stop(exit)) => Err(exit),
            Err(GroupCommandError::Usage(message)) => Err(options.usage(&message)),
            Err(GroupCommandError::Runtime(message)) => print_error(&format!(
                "Executing consumer group command failed due to {}",
                message.trim_end()
            )),
        }
    })
}

async fn run_action(options: &Options<'_>) -> Result<(), GroupCommandError> {
    let mut properties = connect::command_config(options.value("command-config")?)?;
    let timeout: Result<Option<i64>, EarlyExit> = options.number("timeout");
    if let Some(timeout_ms) = timeout.map_err(|exit| GroupCommandError::Runtime(exit.err))? {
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

fn validate(pattern: &str) -> Result<(), EarlyExit> {
    output::line(match ottla_re2::check(pattern) {
        Ok(()) => format!("The regular expression `{pattern}` is valid."),
        Err(error) => format!("The regular expression `{pattern}` is invalid: {error}."),
    })
}
