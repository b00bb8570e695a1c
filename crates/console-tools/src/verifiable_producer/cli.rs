//! The `kafka-verifiable-producer.sh` options and the settings derived from them.

use std::time::Duration;

use ottla_client::producer::ProducerRecord;
use ottla_tool_options::connect::Properties;
use ottla_tool_options::options::{Argument, Command, EarlyExit};

use crate::verifiable_options;

/// Shortest sleep when throttling.
const SLEEP_MIN: Duration = Duration::from_millis(2);

/// Parsed command line.
#[derive(Debug)]
pub(super) struct Args {
    pub(super) topic: String,
    /// The maximum number of messages, or `None` for no limit.
    pub(super) message_count: Option<u64>,
    /// The target rate in messages per second. A negative value means unlimited.
    pub(super) throughput: i64,
    /// The timestamp of the first message, in milliseconds.
    created_at: Option<i64>,
    prefix: Option<i32>,
    repeating_keys: Option<u64>,
    pub(super) producer: Properties,
}

fn command() -> Command {
    let command = Command::new("verifiable-producer")
        .show_defaults()
        .help_code(1)
        .description(
            "This tool produces increasing integers to the specified topic and prints JSON \
             metadata to stdout on each \"send\" request, making externally visible which messages \
             have been acked and which have not.",
        )
        .argument(Argument::new(&["--topic"], "Produce messages to this topic.").required())
        .argument(
            Argument::new(
                &["--max-messages"],
                "Produce this many messages. If -1, produce messages until the process is killed \
                 externally.",
            )
            .placeholder("MAX-MESSAGES")
            .number::<i32>("Integer")
            .default(-1),
        )
        .argument(
            Argument::new(
                &["--throughput"],
                "If set >= 0, throttle maximum message throughput to *approximately* THROUGHPUT \
                 messages/sec.",
            )
            .number::<i32>("Integer")
            .default(-1),
        )
        .argument(
            Argument::new(
                &["--acks"],
                "Acks required on each produced message. See Kafka docs on acks for details.",
            )
            .number::<i32>("Integer")
            .choices(&["0", "1", "-1"])
            .default(-1),
        )
        .argument(
            Argument::new(
                &["--producer.config"],
                "(DEPRECATED) Producer config properties file. This option will be removed in a \
                 future version. Use --command-config instead.",
            )
            .placeholder("CONFIG-FILE"),
        );
    with_record_options(command)
}

/// Declares the options for the record contents and the connection.
fn with_record_options(command: Command) -> Command {
    let command = command
        .argument(
            Argument::new(
                &["--message-create-time"],
                "Send messages with creation time starting at the arguments value, in milliseconds \
                 since epoch",
            )
            .placeholder("CREATE-TIME")
            .number::<i64>("Long")
            .default(-1),
        )
        .argument(
            Argument::new(
                &["--value-prefix"],
                "If specified, each produced value will have this prefix with a dot separator",
            )
            .placeholder("VALUE-PREFIX")
            .number::<i32>("Integer"),
        )
        .argument(
            Argument::new(
                &["--repeating-keys"],
                "If specified, each produced record will have a key starting at 0 increment by 1 \
                 up to the number specified (exclusive), then the key is set to 0 again",
            )
            .placeholder("REPEATING-KEYS")
            .number::<i32>("Integer"),
        );
    let servers = "REQUIRED: The server(s) to connect to. Comma-separated list of Kafka brokers in \
                   the form HOST1:PORT1,HOST2:PORT2,...";
    let server = verifiable_options::bootstrap_server(servers).required_group();
    verifiable_options::with_connection_options(command, server)
}

impl Args {
    pub(super) fn read(arguments: &[String]) -> Result<Self, EarlyExit> {
        let (parsed, mut producer) =
            verifiable_options::read(&command(), arguments, "producer.config")?;
        // As in Kafka, the file takes precedence over the options.
        for (key, value) in [
            // No retries: every failed send must be reported.
            ("retries", "0"),
            ("acks", parsed.value("acks").unwrap_or("-1")),
            ("bootstrap.servers", parsed.value("bootstrap-server").unwrap_or_default()),
        ] {
            producer.entry(key.to_owned()).or_insert_with(|| value.to_owned());
        }
        let count = parsed.number::<i32>("max-messages").unwrap_or(-1);
        let created_at = parsed.number::<i64>("message-create-time");
        let keys = parsed.number::<i32>("repeating-keys");
        Ok(Self {
            topic: parsed.value("topic").unwrap_or_default().to_owned(),
            message_count: u64::try_from(count).ok(),
            throughput: i64::from(parsed.number::<i32>("throughput").unwrap_or(-1)),
            created_at: created_at.filter(|timestamp| *timestamp >= 0),
            prefix: parsed.number("value-prefix"),
            repeating_keys: keys.and_then(|keys| u64::try_from(keys).ok()).filter(|keys| *keys > 0),
            producer,
        })
    }

    /// Builds the record with this sequence number. `elapsed` is the time since the start.
    pub(super) fn record(&self, number: u64, elapsed: Duration) -> ProducerRecord {
        let value = match self.prefix {
            Some(prefix) => format!("{prefix}.{number}"),
            None => number.to_string(),
        };
        let elapsed = i64::try_from(elapsed.as_millis()).unwrap_or(i64::MAX);
        ProducerRecord {
            timestamp: self.created_at.map(|timestamp| timestamp.saturating_add(elapsed)),
            key: self.repeating_keys.map(|keys| (number % keys).to_string().into()),
            ..ProducerRecord::new(&*self.topic, value)
        }
    }

    /// Returns how long to sleep to stay within `--throughput`.
    pub(super) fn throttle_delay(&self, sent: u64, elapsed: Duration) -> Option<Duration> {
        let rate = u64::try_from(self.throughput).ok()?;
        if rate == 0 {
            // A throughput of zero means that nothing more should be sent.
            return Some(Duration::from_hours(1));
        }
        let due = Duration::from_millis(sent.saturating_mul(1000) / rate);
        Some(due.saturating_sub(elapsed)).filter(|delay| *delay >= SLEEP_MIN)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn args(line: &str) -> Args {
        let line = format!("--topic t --bootstrap-server a:1 {line}");
        let arguments: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
        Args::read(&arguments).expect("valid")
    }

    #[test]
    fn records_follow_the_options() {
        let second = Duration::from_secs(1);
        let record =
            args("--value-prefix 3 --repeating-keys 2 --message-create-time 500").record(5, second);
        assert_eq!(record.value.as_deref(), Some(&b"3.5"[..]));
        assert_eq!(record.key.as_deref(), Some(&b"1"[..]));
        assert_eq!(record.timestamp, Some(1500));
        let bare = args("").record(5, second);
        assert_eq!((bare.key, bare.timestamp), (None, None));
    }

    #[test]
    fn throughput_is_throttled() {
        let slow = args("--throughput 10");
        assert_eq!(
            slow.throttle_delay(10, Duration::from_millis(400)),
            Some(Duration::from_millis(600))
        );
        assert_eq!(slow.throttle_delay(10, Duration::from_secs(2)), None);
        assert_eq!(args("").throttle_delay(10, Duration::ZERO), None);
    }
}
