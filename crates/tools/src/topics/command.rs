//! The subcommand's entry point, which dispatches to an action.

use std::process::ExitCode;

use ottla_tool_options::options::{EarlyExit, finish};
use ottla_tool_options::{connect, old_options};

use super::{change, cli, describe, select};

/// Runs the subcommand.
pub fn run(arguments: &[String]) -> ExitCode {
    finish(execute(&old_options::translate(arguments)))
}

fn execute(arguments: &[String]) -> Result<(), EarlyExit> {
    let parser = cli::parser();
    let options = parser.parse(arguments)?;
    cli::check(&options)?;
    let properties = connect::command_config(options.value("command-config")?)?;
    let servers = options.value("bootstrap-server")?;
    connect::block_on(async {
        let admin = connect::admin(servers, properties)?;
        let result = if options.has("create") {
            change::create(&admin, &options).await
        } else if options.has("alter") {
            change::alter(&admin, &options).await
        } else if options.has("list") {
            select::list(&admin, &options).await
        } else if options.has("describe") {
            describe::describe(&admin, &options).await
        } else {
            change::delete(&admin, &options).await
        };
        result.or_else(|failure| {
            failure.report_command_failure("topic", "org.apache.kafka.tools.TopicCommand")
        })
    })
}
