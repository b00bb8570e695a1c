//! The subcommand's entry point, which dispatches to an action.

use std::process::ExitCode;

use ottla_tool_options::connect;
use ottla_tool_options::options::{Options, Stop, end};

use super::{delete, describe, list, options, reset};
use crate::consumer_groups::failure::Failure;

/// Runs the tool.
pub fn run(arguments: &[String]) -> ExitCode {
    end(streams_groups(arguments))
}

fn streams_groups(arguments: &[String]) -> Result<(), Stop> {
    let parser = options::parser();
    let options = parser.parse(arguments)?;
    options::check(&options)?;
    connect::block_on(async {
        match act(&options).await {
            Ok(()) => Ok(()),
            Err(Failure::Stop(stop)) => Err(stop),
            Err(Failure::Usage(message)) => Err(options.usage(&message)),
            Err(Failure::Work(message)) => Err(Stop {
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

async fn act(options: &Options<'_>) -> Result<(), Failure> {
    let mut properties = connect::command_config(options.text("command-config")?)?;
    if let Some(timeout_ms) = options.number::<i64>("timeout")? {
        let timeout_ms = timeout_ms.clamp(0, i32::MAX.into()).to_string();
        properties.insert("default.api.timeout.ms".to_owned(), timeout_ms);
    }
    let admin = connect::admin(options.text("bootstrap-server")?, properties)
        .map_err(|stop| Failure::Work(stop.err))?;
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
