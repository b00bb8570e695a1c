//! The subcommand's entry point and error reporting.

use std::process::ExitCode;

use ottla_tool_options::options::{Stop, end};
use ottla_tool_options::{connect, old_options};
use regex::Regex;

use super::entity::Entities;
use super::trouble::Trouble;
use super::{change, declared, describe};

/// Runs the subcommand.
pub fn run(arguments: &[String]) -> ExitCode {
    end(execute(&old_options::translate(arguments)))
}

fn execute(arguments: &[String]) -> Result<(), Stop> {
    let parser = declared::parser();
    let options = parser.parse(arguments)?;
    options.help_or_version(
        "This tool helps to manipulate and describe entity config for a topic, client, user, broker, ip, \
         client-metrics or group",
    )?;
    let entities = Entities::of(&options)?;
    let told = |exception: &str| {
        let shown: Vec<String> =
            arguments.iter().map(|argument| without_secrets(argument)).collect();
        let line = shown.join(" ");
        Stop::refused(format!(
            "Error while executing config command with args '{line}'\n{exception}"
        ))
    };
    let unreadable =
        |stop: Stop| told(&format!("java.nio.file.NoSuchFileException: {}", stop.err.trim_end()));
    let mut properties =
        connect::command_config(options.text("command-config")?).map_err(unreadable)?;
    let servers = (options.text("bootstrap-server")?, options.text("bootstrap-controller")?);
    connect::name_servers(&mut properties, servers.0, servers.1);
    connect::block_on(async {
        let admin = connect::admin(None, properties)?;
        let outcome = if options.has("alter") {
            change::alter(&admin, &options, &entities).await
        } else {
            describe::describe(&admin, &entities, options.has("all")).await
        };
        outcome.map_err(|trouble| match trouble {
            Trouble::Mistake(message) => Stop::refused(message),
            Trouble::Stop(stop) => stop,
            Trouble::Fault(exception) => told(&exception),
            Trouble::Refusal(failure) => {
                let exception = failure.exception;
                told(&format!(
                    "java.util.concurrent.ExecutionException: {exception}\nCaused by: {exception}"
                ))
            }
        })
    })
}

/// Redacts passwords and secret keys in an argument. Their values may contain spaces and, inside
/// brackets, commas.
fn without_secrets(argument: &str) -> String {
    let credentials = r"(\[(?:iterations=[^,\]]*,)?password=)[^\]]*";
    let settings =
        r"((?:jaas\.config|password|ssl\.keystore\.key|secret\.key)=)(?:\[[^\]]*\]|[^,]+)";
    let secrets = Regex::new(&format!("{credentials}|{settings}")).expect("a valid expression");
    secrets.replace_all(argument, "${1}${2}[hidden]").into_owned()
}

#[cfg(test)]
mod tests {
    use super::without_secrets;

    #[test]
    fn secrets_are_hidden() {
        for (line, shown) in [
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
            assert_eq!(without_secrets(line), shown);
        }
    }
}
