//! The subcommand's entry point and error reporting.

use std::process::ExitCode;

use ottla_tool_options::options::{EarlyExit, finish};
use ottla_tool_options::{connect, old_options};
use regex::Regex;

use super::entity::Entities;
use super::error::ConfigCommandError;
use super::{alter, cli, describe};

/// Runs the subcommand.
pub fn run(arguments: &[String]) -> ExitCode {
    finish(execute(&old_options::translate(arguments)))
}

fn execute(arguments: &[String]) -> Result<(), EarlyExit> {
    let parser = cli::parser();
    let options = parser.parse(arguments)?;
    options.help_or_version(
        "This tool helps to manipulate and describe entity config for a topic, client, user, broker, ip, \
         client-metrics or group",
    )?;
    let entities = Entities::from_options(&options)?;
    let report_error = |exception: &str| {
        let formatted: Vec<String> =
            arguments.iter().map(|argument| redact_secrets(argument)).collect();
        let line = formatted.join(" ");
        EarlyExit::error(format!(
            "Error while executing config command with args '{line}'\n{exception}"
        ))
    };
    let unreadable = |exit: EarlyExit| {
        report_error(&format!("java.nio.file.NoSuchFileException: {}", exit.err.trim_end()))
    };
    let mut properties =
        connect::command_config(options.value("command-config")?).map_err(unreadable)?;
    let servers = (options.value("bootstrap-server")?, options.value("bootstrap-controller")?);
    connect::set_bootstrap_servers(&mut properties, servers.0, servers.1);
    connect::block_on(async {
        let admin = connect::admin(None, properties)?;
        let result = if options.has("alter") {
            alter::alter(&admin, &options, &entities).await
        } else {
            describe::describe(&admin, &entities, options.has("all")).await
        };
        result.map_err(|error| match error {
            ConfigCommandError::Usage(message) => EarlyExit::error(message),
            ConfigCommandError::Stop(exit) => exit,
            ConfigCommandError::Exception(exception) => report_error(&exception),
            ConfigCommandError::Cluster(failure) => {
                let exception = failure.exception;
                report_error(&format!(
                    "java.util.concurrent.ExecutionException: {exception}\nCaused by: {exception}"
                ))
            }
        })
    })
}

/// Redacts passwords and secret keys in an argument. Their values may contain spaces and, inside
/// brackets, commas.
fn redact_secrets(argument: &str) -> String {
    let credentials = r"(\[(?:iterations=[^,\]]*,)?password=)[^\]]*";
    let settings =
        r"((?:jaas\.config|password|ssl\.keystore\.key|secret\.key)=)(?:\[[^\]]*\]|[^,]+)";
    let secrets = Regex::new(&format!("{credentials}|{settings}")).expect("a valid regex");
    secrets.replace_all(argument, "${1}${2}[hidden]").into_owned()
}

#[cfg(test)]
mod tests {
    use super::redact_secrets;

    #[test]
    fn secrets_are_hidden() {
        for (line, formatted) in [
            (
                "--user a --add-config SCRAM-SHA-256=[iterations=5000,password=b]",
                "--user a --add-config SCRAM-SHA-256=[iterations=5000,password=[hidden]]",
            ),
            (
                "--add-config x.ssl.keystore.password=b,x.ssl.keystore.location=/c --broker 1",
                "--add-config x.ssl.keystore.password=[hidden],x.ssl.keystore.location=/c --broker 1",
            ),
            (
                "--add-config sasl.jaas.config=[M required user_a=\"b\";],max.connections=1",
                "--add-config sasl.jaas.config=[hidden],max.connections=1",
            ),
            ("SCRAM-SHA-256=[password=b c,d],e=1", "SCRAM-SHA-256=[password=[hidden]],e=1"),
            ("ssl.keystore.key=-----BEGIN PRIVATE KEY----- b,e=1", "ssl.keystore.key=[hidden],e=1"),
            ("--alter --topic password", "--alter --topic password"),
        ] {
            assert_eq!(redact_secrets(line), formatted);
        }
    }
}
