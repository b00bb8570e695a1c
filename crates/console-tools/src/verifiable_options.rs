//! Options that both verifiable tools share.

use ottla_tool_options::connect::{self, Properties};
use ottla_tool_options::options::{Argument, Arguments, Command, EarlyExit};
use ottla_tool_options::output;

/// Declares `--bootstrap-server` with the Apache tool's help text.
pub(crate) fn bootstrap_server(about: &'static str) -> Argument {
    Argument::new(&["--bootstrap-server"], about).placeholder("HOST1:PORT1[,HOST2:PORT2[...]]")
}

/// Declares the connection options.
pub(crate) fn with_connection_options(command: Command, server: Argument) -> Command {
    let config = "Config properties file (config options shared with command line parameters will be \
                  overridden).";
    command
        .argument(Argument::new(&["--command-config"], config).placeholder("CONFIG-FILE"))
        .section("Connection Group", "Group of arguments for connection to brokers", [server])
}

/// Parses the command line and reads the properties file given with `--command-config` or its
/// deprecated name `old`. An empty command line prints the help and is not an error.
pub(crate) fn read(
    command: &Command,
    arguments: &[String],
    old: &'static str,
) -> Result<(Arguments, Properties), EarlyExit> {
    if arguments.is_empty() {
        let help = command.parse(&["--help".to_owned()]).expect_err("--help should exit the tool");
        return Err(EarlyExit { code: 0, ..help });
    }
    let parsed = command.parse(arguments)?;
    if parsed.has(old) && parsed.has("command-config") {
        let message = format!("Options --{old} and --command-config are mutually exclusive.");
        return Err(command.usage_error(&message));
    }
    if parsed.has(old) {
        output::deprecation(format!(
            "Option --{old} has been deprecated and will be removed in a future version. Use \
             --command-config instead."
        ))?;
    }
    let file = parsed.value("command-config").or_else(|| parsed.value(old));
    let properties = connect::command_config(file)?;
    Ok((parsed, properties))
}
