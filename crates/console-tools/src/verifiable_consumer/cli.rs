//! The `kafka-verifiable-consumer.sh` options and the settings derived from them.

use std::time::Duration;

use ottla_tool_options::connect::Properties;
use ottla_tool_options::options::{Argument, Arguments, Command, EarlyExit};

use crate::verifiable_options;

const RANGE: &str = "org.apache.kafka.clients.consumer.RangeAssignor";

/// Parsed command line.
#[derive(Debug)]
pub(super) struct Args {
    pub(super) topic: String,
    /// The maximum number of messages, or `None` for no limit.
    pub(super) message_count: Option<u64>,
    /// Whether to report each record.
    pub(super) is_verbose: bool,
    /// Whether auto-commit is enabled.
    pub(super) auto_commit: bool,
    /// The timeout for closing the consumer.
    pub(super) close_timeout: Duration,
    pub(super) consumer: Properties,
}

fn command() -> Command {
    let command = Command::new("verifiable-consumer")
        .show_defaults()
        .help_code(1)
        .description(
            "This tool consumes messages from a specific topic and emits consumer events (e.g. \
             group rebalances, received messages, and offsets committed) as JSON objects to \
             STDOUT.",
        )
        .argument(Argument::new(&["--topic"], "Consumes messages from this topic.").required())
        .argument(
            Argument::new(
                &["--group-protocol"],
                "Group protocol (must be one of CLASSIC, CONSUMER)",
            )
            .placeholder("GROUP-PROTOCOL")
            .default("classic"),
        )
        .argument(
            Argument::new(
                &["--group-remote-assignor"],
                "Group remote assignor; only used if the group protocol is CONSUMER",
            )
            .placeholder("GROUP-REMOTE-ASSIGNOR"),
        )
        .argument(
            Argument::new(&["--group-id"], "The group id of the consumer group")
                .placeholder("GROUP-ID")
                .required(),
        )
        .argument(
            Argument::new(&["--group-instance-id"], "A unique identifier of the consumer instance")
                .placeholder("GROUP-INSTANCE-ID"),
        )
        .argument(
            Argument::new(
                &["--max-messages"],
                "Consume this many messages. If -1 (the default), the consumer will consume until \
                 the process is killed externally",
            )
            .placeholder("MAX-MESSAGES")
            .number::<i32>("Integer")
            .default(-1),
        )
        .argument(
            Argument::new(
                &["--session-timeout"],
                "Set the consumer's session timeout, note that this configuration is not supported \
                 when group protocol is consumer",
            )
            .placeholder("TIMEOUT-MS")
            .number::<i32>("Integer"),
        );
    with_consumer_options(command)
}

/// Declares the options for the consumer's behavior and connection.
fn with_consumer_options(command: Command) -> Command {
    let command = command
        .argument(Argument::new(&["--verbose"], "Enable to log individual consumed records").flag())
        .argument(
            Argument::new(&["--enable-autocommit"], "Enable offset auto-commit on consumer").flag(),
        )
        .argument(
            Argument::new(
                &["--close-timeout"],
                "Timeout in milliseconds for closing the consumer (default: 30000)",
            )
            .placeholder("CLOSE-TIMEOUT-MS")
            .number::<i32>("Integer")
            .default(30_000),
        )
        .argument(
            Argument::new(
                &["--reset-policy"],
                "Set reset policy (must be either 'earliest', 'latest', or 'none')",
            )
            .placeholder("RESET-POLICY")
            .default("earliest"),
        )
        .argument(
            Argument::new(
                &["--assignment-strategy"],
                "Set assignment strategy (e.g. \
                 org.apache.kafka.clients.consumer.RoundRobinAssignor); only used if the group \
                 protocol is CLASSIC",
            )
            .placeholder("ASSIGNMENT-STRATEGY")
            .default(RANGE),
        )
        .argument(
            Argument::new(
                &["--consumer.config"],
                "(DEPRECATED) Consumer config properties file. This option will be removed in a \
                 future version. Use --command-config instead",
            )
            .placeholder("CONFIG-FILE"),
        );
    with_connection_options(command)
}

/// Declares the connection options.
pub(super) fn with_connection_options(command: Command) -> Command {
    let servers = "The server(s) to connect to. Comma-separated list of Kafka brokers in the form \
                   HOST1:PORT1,HOST2:PORT2,...";
    let server = verifiable_options::bootstrap_server(servers).required();
    verifiable_options::with_connection_options(command, server)
}

impl Args {
    pub(super) fn read(arguments: &[String]) -> Result<Self, EarlyExit> {
        let (parsed, file) = verifiable_options::read(&command(), arguments, "consumer.config")?;
        let count = parsed.number::<i32>("max-messages").unwrap_or(-1);
        let close_timeout_ms = parsed.number::<i32>("close-timeout").unwrap_or(30_000);
        let close_timeout_ms = u64::try_from(close_timeout_ms).map_err(|_| {
            EarlyExit::error("java.lang.IllegalArgumentException: The timeout cannot be negative.")
        })?;
        Ok(Self {
            topic: parsed.value("topic").unwrap_or_default().to_owned(),
            message_count: u64::try_from(count).ok(),
            is_verbose: parsed.has("verbose"),
            auto_commit: parsed.has("enable-autocommit"),
            close_timeout: Duration::from_millis(close_timeout_ms),
            consumer: properties(&parsed, file),
        })
    }
}

/// Adds the properties derived from the options to those from the file.
fn properties(parsed: &Arguments, mut properties: Properties) -> Properties {
    let auto_commit = parsed.has("enable-autocommit").to_string();
    let is_classic = parsed
        .value("group-protocol")
        .is_none_or(|protocol| protocol.eq_ignore_ascii_case("classic"));
    for (key, value) in [
        ("group.protocol", parsed.value("group-protocol").or(Some("classic"))),
        ("group.remote.assignor", parsed.value("group-remote-assignor").filter(|_| !is_classic)),
        (
            "partition.assignment.strategy",
            parsed.value("assignment-strategy").or(Some(RANGE)).filter(|_| is_classic),
        ),
        ("session.timeout.ms", parsed.value("session-timeout").filter(|_| is_classic)),
        ("group.id", parsed.value("group-id")),
        ("group.instance.id", parsed.value("group-instance-id")),
        ("bootstrap.servers", parsed.value("bootstrap-server")),
        ("enable.auto.commit", Some(auto_commit.as_str())),
        ("auto.offset.reset", parsed.value("reset-policy").or(Some("earliest"))),
    ] {
        if let Some(value) = value {
            properties.insert(key.to_owned(), value.to_owned());
        }
    }
    properties
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_become_properties() {
        let cases = [
            ("", "partition.assignment.strategy", Some(RANGE)),
            ("", "enable.auto.commit", Some("false")),
            ("--enable-autocommit", "enable.auto.commit", Some("true")),
            ("--reset-policy latest", "auto.offset.reset", Some("latest")),
            ("--session-timeout 7000", "session.timeout.ms", Some("7000")),
            ("--group-protocol consumer --session-timeout 7000", "session.timeout.ms", None),
        ];
        for (line, key, expected) in cases {
            let line = format!("--topic t --group-id g --bootstrap-server a:1 {line}");
            let arguments: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
            let args = Args::read(&arguments).expect("valid");
            assert_eq!(args.consumer.get(key).map(String::as_str), expected, "{line}");
        }
    }
}
