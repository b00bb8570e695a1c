//! The `kafka-producer-perf-test.sh` options and the settings derived from them.

use std::time::Duration;

use ottla_client::Uuid;
use ottla_clock::{OsRandom, Random as _};
use ottla_tool_options::connect::{self, Properties};
use ottla_tool_options::options::{Argument, Arguments, Command, EarlyExit};
use ottla_tool_options::output;

const ONE_OF: &str = "Note that you must provide exactly one of --record-size, --payload-file or --payload-monotonic.";

/// The payload source.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Payload {
    /// The given number of random letters.
    Random(usize),
    /// The contents of a file, split at the delimiter.
    File { path: String, delimiter: String },
    /// The record's sequence number.
    Monotonic,
}

/// How record keys are generated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Keys {
    /// No record has a key.
    Absent,
    /// Numbers below this bound, round-robin.
    RoundRobin(u64),
    /// Random numbers below this bound.
    Random(u64),
}

/// Parsed command line.
#[derive(Debug)]
pub(super) struct Args {
    pub(super) topic: String,
    pub(super) record_count: u64,
    pub(super) warmup_records: u64,
    pub(super) payload: Payload,
    pub(super) keys: Keys,
    /// The seed for random payloads and keys.
    pub(super) seed: i64,
    /// The target rate in records per second. Zero or less means unlimited.
    pub(super) throughput: f64,
    pub(super) reporting_interval: Duration,
    /// Time after which a transaction is committed; `None` without transactions.
    pub(super) transaction_duration: Option<Duration>,
    pub(super) producer: Properties,
}

/// The default for `--transaction-duration-ms`.
const TRANSACTION_DURATION_MS: i64 = 3000;

fn command() -> Command {
    let command = Command::new("kafka-producer-perf-test")
        .show_defaults()
        .help_code(1)
        .description(
            "This tool is used to verify the producer performance. To enable transactions, you can \
             specify a transactional id or set a transaction duration using --transaction-duration-ms. \
             There are three ways to specify the transactional id: set transactional.id=<id> via \
             --command-property, set transactional.id=<id> in the config file via --command-config, or \
             use --transactional-id <id>.",
        )
        .argument(Argument::new(
            &["--bootstrap-server"],
            "The server(s) to connect to. This config takes precedence over bootstrap.servers specified \
             via --command-property or --command-config.",
        ).placeholder("BOOTSTRAP-SERVER"))
        .argument(Argument::new(&["--topic"], "Produce records to this topic.").required())
        .argument(
            Argument::new(&["--num-records"], "Number of records to produce.")
                .placeholder("NUM-RECORDS")
                .number::<i64>("Long")
                .required(),
        )
        .argument(
            Argument::new(
                &["--payload-delimiter"],
                "Provides the delimiter to be used when --payload-file is provided. Defaults to new \
                 line. Note that this parameter will be ignored if --payload-file is not provided.",
            )
            .placeholder("PAYLOAD-DELIMITER")
            .default("\\n"),
        )
        .argument(
            Argument::new(
                &["--throughput"],
                "Throttle maximum record throughput to *approximately* THROUGHPUT records/sec. Set this \
                 to -1 to disable throttling.",
            )
            .number::<f64>("Double")
            .required(),
        );
    transactions_and_payloads(configuration(command))
}

/// Declares the options for producer properties.
fn configuration(command: Command) -> Command {
    let pairs = "PROP-NAME=PROP-VALUE";
    let example = "Example: --command-property linger.ms=10 batch.size=32768";
    command
        .argument(
            Argument::new(
                &["--producer-props"],
                format!(
                    "(DEPRECATED) Kafka producer related configuration properties like client.id. These \
                     configs take precedence over those passed via --command-config or --producer.config. \
                     This option will be removed in a future version. Use --command-property instead. \
                     {example}"
                ),
            )
            .placeholder(pairs)
            .many(),
        )
        .argument(
            Argument::new(
                &["--command-property"],
                format!(
                    "Kafka producer related configuration properties like client.id. These configs take \
                     precedence over those passed via --command-config or --producer.config. {example}"
                ),
            )
            .placeholder(pairs)
            .many(),
        )
        .argument(
            Argument::new(
                &["--producer.config"],
                "(DEPRECATED) Producer config properties file. This option will be removed in a future \
                 version. Use --command-config instead.",
            )
            .placeholder("CONFIG-FILE"),
        )
        .argument(
            Argument::new(&["--command-config"], "Producer config properties file.")
                .placeholder("CONFIG-FILE"),
        )
}

/// Declares the options for transactions, reporting and payloads.
fn transactions_and_payloads(command: Command) -> Command {
    command
        .argument(
            Argument::new(&["--print-metrics"], "Print out metrics at the end of the test.").flag(),
        )
        .argument(
            Argument::new(
                &["--transactional-id"],
                "The transactional id to use. This config takes precedence over the transactional.id \
                 specified via --command-property or --command-config. Note that if the transactional id \
                 is not specified while --transaction-duration-ms is provided, the default value for the \
                 transactional id will be performance-producer- followed by a random uuid.",
            )
            .placeholder("TRANSACTIONAL-ID"),
        )
        .argument(
            Argument::new(
                &["--transaction-duration-ms"],
                "The maximum duration of each transaction. The commitTransaction will be called after \
                 this time has elapsed. The value should be greater than 0. If the transactional id is \
                 specified via --command-property, --command-config or --transactional-id but \
                 --transaction-duration-ms is not specified, the default value will be 3000.",
            )
            .placeholder("TRANSACTION-DURATION")
            .number::<i64>("Long"),
        )
        .argument(
            Argument::new(
                &["--warmup-records"],
                "The number of records to treat as warmup. These initial records will not be included in \
                 steady-state statistics. An additional summary line will be printed describing the \
                 steady-state statistics.",
            )
            .placeholder("WARMUP-RECORDS")
            .number::<i64>("Long")
            .default(0),
        )
        .argument(
            Argument::new(
                &["--reporting-interval"],
                "Interval in milliseconds at which to print progress info.",
            )
            .placeholder("INTERVAL-MS")
            .number::<i64>("Long")
            .default(5000),
        )
        .argument(
            Argument::new(
                &["--record-key-range"],
                "The range of keys to use when --key-distribution is 'range' or 'random'. Keys will be \
                 integers in [0, KEY-RANGE). Required for range and random distributions.",
            )
            .placeholder("KEY-RANGE")
            .number::<i32>("Integer"),
        )
        .argument(
            Argument::new(
                &["--key-distribution"],
                "The key distribution to use: 'none' for null keys, 'range' for round-robin keys in \
                 [0, KEY-RANGE), or 'random' for random keys in [0, KEY-RANGE). Requires \
                 --record-key-range when set to 'range' or 'random'.",
            )
            .placeholder("KEY-DISTRIBUTION")
            .choices(&["none", "range", "random"])
            .default("none"),
        )
        .argument(
            Argument::new(
                &["--random-seed"],
                "Seed for the pseudo-random number generator used by --key-distribution random and random \
                 payload generation. The default value of 0 ensures deterministic, reproducible benchmark \
                 runs. Set to a different value when non-repeating sequences are required.",
            )
            .placeholder("RANDOM-SEED")
            .number::<i64>("Long")
            .default(0),
        )
        .exclusive(true, ONE_OF, payload_arguments())
}

fn payload_arguments() -> [Argument; 3] {
    [
        Argument::new(&["--record-size"], format!("Record size in bytes. {ONE_OF}"))
            .placeholder("RECORD-SIZE")
            .number::<i32>("Integer"),
        Argument::new(
            &["--payload-file"],
            format!(
                "File to read the record payloads from. This works only for UTF-8 encoded text files. \
                 Payloads will be read from this file and a payload will be randomly selected when \
                 sending records. {ONE_OF}"
            ),
        )
        .placeholder("PAYLOAD-FILE"),
        Argument::new(
            &["--payload-monotonic"],
            format!("Payload is a monotonically increasing integer. {ONE_OF}"),
        )
        .flag(),
    ]
}

impl Args {
    pub(super) fn read(arguments: &[String]) -> Result<Self, EarlyExit> {
        let command = command();
        if arguments.is_empty() {
            let help =
                command.parse(&["--help".to_owned()]).expect_err("--help should exit the tool");
            return Err(EarlyExit { code: 0, ..help });
        }
        let parsed = command.parse(arguments)?;
        let number = |name: &str, default: i64| parsed.number::<i64>(name).unwrap_or(default);
        let records = number("num-records", 0);
        let warmup = number("warmup-records", 0);
        let size = parsed.number::<i32>("record-size");
        check(&command, &parsed, records, warmup, size)?;
        let payload = match (size, parsed.value("payload-file")) {
            (Some(size), _) => Payload::Random(usize::try_from(size).unwrap_or_default()),
            (None, Some(path)) => {
                let delimiter = parsed.value("payload-delimiter").unwrap_or("\\n");
                let delimiter = if delimiter == "\\n" { "\n" } else { delimiter }.to_owned();
                Payload::File { path: path.to_owned(), delimiter }
            }
            (None, None) => Payload::Monotonic,
        };
        let interval = number("reporting-interval", 5000).unsigned_abs();
        let mut producer = properties(&parsed)?;
        let transaction_duration = transactions(&parsed, &mut producer);
        Ok(Self {
            topic: parsed.value("topic").unwrap_or_default().to_owned(),
            record_count: records.unsigned_abs(),
            warmup_records: u64::try_from(warmup).unwrap_or(0),
            payload,
            keys: keys(&command, &parsed)?,
            seed: number("random-seed", 0),
            throughput: parsed.number("throughput").unwrap_or(-1.0),
            reporting_interval: Duration::from_millis(interval),
            transaction_duration,
            producer,
        })
    }
}

fn keys(command: &Command, parsed: &Arguments) -> Result<Keys, EarlyExit> {
    let range = parsed.number::<i32>("record-key-range");
    if range.is_some_and(|range| range <= 0) {
        return Err(command.usage_error("--record-key-range should be greater than zero."));
    }
    let range = range.map(|range| u64::from(range.unsigned_abs()));
    match (parsed.value("key-distribution"), range) {
        (Some("range"), Some(range)) => Ok(Keys::RoundRobin(range)),
        (Some("random"), Some(range)) => Ok(Keys::Random(range)),
        (Some("range" | "random"), None) => Err(command.usage_error(
            "--record-key-range is required when --key-distribution is 'range' or 'random'.",
        )),
        (_, Some(_)) => Err(command.usage_error(
            "--key-distribution must be 'range' or 'random' when --record-key-range is specified.",
        )),
        (_, None) => Ok(Keys::Absent),
    }
}

fn check(
    command: &Command,
    parsed: &Arguments,
    records: i64,
    warmup: i64,
    size: Option<i32>,
) -> Result<(), EarlyExit> {
    let positive = |name: &str| {
        if parsed.number::<i64>(name).is_some_and(|number| number <= 0) {
            return Err(command.usage_error(&format!("--{name} should be greater than zero.")));
        }
        Ok(())
    };
    positive("num-records")?;
    if warmup >= records {
        return Err(command.usage_error(
            "The value for --warmup-records must be strictly fewer than the number of records in the \
             test, --num-records.",
        ));
    }
    if size.is_some_and(|size| size <= 0) {
        return Err(command.usage_error("--record-size should be greater than zero."));
    }
    let sources = [
        "bootstrap-server",
        "command-property",
        "producer-props",
        "producer.config",
        "command-config",
    ];
    if !sources.iter().any(|name| parsed.has(name)) {
        return Err(command.usage_error(
            "At least one of --bootstrap-server, --command-property, --producer-props, \
             --producer.config or --command-config must be specified.",
        ));
    }
    for (new, old) in
        [("command-property", "producer-props"), ("command-config", "producer.config")]
    {
        if parsed.has(new) && parsed.has(old) {
            let message = format!("--{new} and --{old} cannot be specified together.");
            return Err(command.usage_error(&message));
        }
    }
    positive("transaction-duration-ms")?;
    positive("reporting-interval")?;
    if parsed.has("print-metrics") {
        return Err(command.usage_error("--print-metrics: this producer keeps no metrics."));
    }
    Ok(())
}

fn properties(parsed: &Arguments) -> Result<Properties, EarlyExit> {
    for (old, new) in
        [("producer-props", "command-property"), ("producer.config", "command-config")]
    {
        if parsed.has(old) {
            output::deprecation(format_args!(
                "Option --{old} has been deprecated and will be removed in a future version. Use --{new} \
                 instead."
            ))?;
        }
    }
    let file = parsed.value("command-config").or_else(|| parsed.value("producer.config"));
    let mut properties = connect::command_config(file)?;
    for name in ["command-property", "producer-props"] {
        for pair in parsed.values(name) {
            let Some((key, value)) = pair.split_once('=') else {
                return Err(EarlyExit::error(format!(
                    "java.lang.IllegalArgumentException: Invalid property: {pair}"
                )));
            };
            properties.insert(key.to_owned(), value.to_owned());
        }
    }
    if let Some(servers) = parsed.value("bootstrap-server") {
        properties.insert("bootstrap.servers".to_owned(), servers.to_owned());
    }
    let client_id = properties.entry("client.id".to_owned());
    client_id.or_insert_with(|| "perf-producer-client".to_owned());
    Ok(properties)
}

/// If any option enables transactions, sets a transactional ID and returns the transaction
/// duration.
fn transactions(parsed: &Arguments, producer: &mut Properties) -> Option<Duration> {
    const ID: &str = "transactional.id";
    let duration = parsed.number::<i64>("transaction-duration-ms");
    if let Some(id) = parsed.value("transactional-id") {
        producer.insert(ID.to_owned(), id.to_owned());
    }
    if duration.is_none() && !producer.contains_key(ID) {
        return None;
    }
    producer.entry(ID.to_owned()).or_insert_with(|| {
        let mut bytes = [0; 16];
        OsRandom.fill(&mut bytes);
        format!("performance-producer-{}", Uuid::from_random(bytes))
    });
    let duration = duration.unwrap_or(TRANSACTION_DURATION_MS);
    Some(Duration::from_millis(duration.unsigned_abs()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn command_lines_are_validated() {
        let base = "--topic t --num-records 10 --throughput -1";
        let cases = [
            ("--record-size 5 --bootstrap-server a:1", Ok(Payload::Random(5))),
            (
                "--payload-monotonic --command-property bootstrap.servers=a:1",
                Ok(Payload::Monotonic),
            ),
            (
                "--record-size 0 --bootstrap-server a:1",
                Err("--record-size should be greater than zero."),
            ),
            ("--record-size 1", Err("At least one of")),
            (
                "--record-size 1 --bootstrap-server a:1 --key-distribution range",
                Err("--record-key-range is required"),
            ),
            (
                "--record-size 1 --bootstrap-server a:1 --record-key-range 5",
                Err("--key-distribution must be"),
            ),
            (
                "--record-size 1 --bootstrap-server a:1 --key-distribution random --record-key-range 0",
                Err("--record-key-range should be greater than zero."),
            ),
            ("--record-size 1 --payload-monotonic", Err("not allowed with argument")),
            ("--record-size 1 --bootstrap-server a:1 --warmup-records 10", Err("strictly fewer")),
            (
                "--record-size 1 --bootstrap-server a:1 --transaction-duration-ms 0",
                Err("--transaction-duration-ms should be greater than zero."),
            ),
        ];
        for (line, expected) in cases {
            let words: Vec<String> =
                format!("{base} {line}").split(' ').map(str::to_owned).collect();
            match (Args::read(&words), expected) {
                (Ok(args), Ok(payload)) => assert_eq!(args.payload, payload, "{line}"),
                (Err(exit), Err(words)) => {
                    let text: Vec<&str> = exit.err.split_whitespace().collect();
                    assert!(text.join(" ").contains(words), "{line}: {}", exit.err);
                }
                (found, expected) => panic!("{line}: expected {expected:?}, found {found:?}"),
            }
        }
    }

    #[test]
    fn transactions_are_enabled_by_id_or_duration() {
        // Options, expected ID prefix, expected duration.
        let cases = [
            ("", None, None),
            ("--transactional-id a", Some("a"), Some(3000)),
            ("--command-property transactional.id=b", Some("b"), Some(3000)),
            (
                "--transactional-id a --command-property transactional.id=b --transaction-duration-ms 7",
                Some("a"),
                Some(7),
            ),
            ("--transaction-duration-ms 9", Some("performance-producer-"), Some(9)),
        ];
        for (options, id, duration) in cases {
            let line = format!(
                "--topic t --num-records 1 --throughput -1 --record-size 1 --bootstrap-server a:1 {options}"
            );
            let arguments: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
            let args = Args::read(&arguments).expect("valid");
            let found = args.producer.get("transactional.id");
            assert_eq!(found.is_some(), id.is_some(), "{options}");
            assert!(
                found.is_none_or(|found| found.starts_with(id.unwrap_or_default())),
                "{options}"
            );
            assert_eq!(args.transaction_duration, duration.map(Duration::from_millis), "{options}");
        }
    }
}
