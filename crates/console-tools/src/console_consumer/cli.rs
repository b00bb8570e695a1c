//! The `kafka-console-consumer.sh` options and the properties derived from them.

use std::time::Duration;

use ottla_clock::{OsRandom, Random as _};
use ottla_tool_options::connect::Properties;
use ottla_tool_options::mode::Mode;
use ottla_tool_options::options::{EarlyExit, Options, Parser};
use ottla_tool_options::output;

use super::formatter::{DEFAULT_FORMATTER, Formatter};
use crate::key_values;

/// The help text for formatter properties, split around `print.delivery`, which only the share
/// consumer lists.
const FORMATTER_PROPERTIES: [&str; 2] = [
    " Default properties include: \n print.timestamp=true|false\n print.key=true|false\n \
     print.offset=true|false\n",
    " print.epoch=true|false\n print.partition=true|false\n print.headers=true|false\n \
     print.value=true|false\n key.separator=<key.separator>\n line.separator=<line.separator>\n \
     headers.separator=<headers.separator>\n null.literal=<null.literal>\n \
     key.deserializer=<key.deserializer>\n value.deserializer=<value.deserializer>\n \
     header.deserializer=<header.deserializer>\nUsers can also pass in customized properties for their \
     formatter; more specifically, users can pass in properties keyed with 'key.deserializer.', \
     'value.deserializer.' and 'headers.deserializer.' prefixes to configure their deserializers.",
];

/// The former name of `--command-config`.
const DEPRECATED_CONFIG_OPTION: &str = "consumer.config";

/// The position at which to start consuming.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum StartOffset {
    Earliest,
    Latest,
    At(i64),
}

/// The topics or partition to consume.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Subscription {
    Topic(String),
    Partition(String, i32, StartOffset),
    /// Topics whose entire name matches the pattern.
    Matching(String),
}

/// Parsed command line.
#[derive(Debug)]
pub(super) struct Args {
    pub(super) source: Subscription,
    pub(super) consumer: Properties,
    pub(super) print_options: PrintOptions,
}

/// The options that control what is printed and when to stop.
#[derive(Debug)]
pub(super) struct PrintOptions {
    pub(super) formatter: Formatter,
    /// The maximum number of records to print.
    pub(super) messages_max: Option<u64>,
    /// The maximum time to wait for a record.
    pub(super) timeout: Option<Duration>,
    pub(super) skip_on_error: bool,
    pub(super) prints_events: bool,
}

/// Replaces `--whitelist`, which was removed in Kafka 4, with `--include`.
pub(super) fn translate(arguments: &[String]) -> Vec<String> {
    let has_include =
        arguments.iter().any(|word| word == "--include" || word.starts_with("--include="));
    let mut kept = Vec::new();
    let mut rest = arguments.iter();
    while let Some(word) = rest.next() {
        let (option, joined) = match word.split_once('=') {
            Some((option, value)) => (option, Some(value.to_owned())),
            None => (word.as_str(), None),
        };
        if option != "--whitelist" {
            kept.push(word.clone());
            continue;
        }
        let Some(value) = joined.or_else(|| rest.next().cloned()) else {
            kept.push(word.clone());
            break;
        };
        if has_include {
            output::warn("--whitelist is ignored: --include says which topics to read");
        } else {
            output::warn("--whitelist is the old name of --include");
            kept.extend(["--include".to_owned(), value]);
        }
    }
    kept
}

pub(super) fn parser() -> Parser {
    let mut parser = Parser::new();
    parser.value("topic", "The topic to consume from.").described_as("topic");
    parser
        .value(
            "include",
            "Regular expression specifying list of topics to include for consumption.",
        )
        .described_as("Java regex (String)");
    parser
        .value(
            "partition",
            "The partition to consume from. Consumption starts from the end of the partition unless \
             '--offset' is specified.",
        )
        .described_as("partition")
        .value_type("Integer");
    parser
        .value(
            "offset",
            "The offset to consume from (a non-negative number), or 'earliest' which means from \
             beginning, or 'latest' which means from end",
        )
        .described_as("consume offset")
        .defaults_to("latest");
    parser
        .value(
            "isolation-level",
            "Set to read_committed in order to filter out transactional messages which are not committed. \
             Set to read_uncommitted to read all messages.",
        )
        .defaults_to(match Mode::current() {
            Mode::Apache => "read_uncommitted",
            Mode::Ottla | Mode::Complete => "read_committed",
        });
    parser
        .value("group", "The consumer group id of the consumer.")
        .described_as("consumer group id");
    parser.flag(
        "from-beginning",
        "If the consumer does not already have an established offset to consume from, start with the \
         earliest message present in the log rather than the latest message.",
    );
    parser.flag(
        "skip-message-on-error",
        "If there is an error when processing a message, skip it instead of halt.",
    );
    declare_config_options(&mut parser, DEPRECATED_CONFIG_OPTION);
    declare_formatter_options(&mut parser, "kafka", "");
    declare_exit_options(&mut parser, "consumer", "Long");
    parser
}

/// Declares the options for the consumer's properties; `deprecated_config_option` is the former name of `--command-config`.
pub(super) fn declare_config_options(parser: &mut Parser, deprecated_config_option: &'static str) {
    let future = "This option will be removed in a future version. Use";
    let property_option = "Consumer config properties in the form key=value.";
    let file = "Consumer config properties file. Note that [command-property] takes precedence over \
                this config.";
    parser
        .value(
            "consumer-property",
            format!("(DEPRECATED) {property_option} {future} --command-property instead."),
        )
        .described_as("consumer_prop");
    parser.value("command-property", property_option).described_as("consumer_prop");
    parser
        .value(
            deprecated_config_option,
            format!("(DEPRECATED) {file} {future} --command-config instead."),
        )
        .described_as("config file");
    parser.value("command-config", file).described_as("config file");
    parser
        .value("bootstrap-server", "REQUIRED: The server(s) to connect to.")
        .described_as("server to connect to");
}

/// Declares the formatter options. `kafka` is the tool's capitalization of that word, and `further`
/// lists additional properties.
pub(super) fn declare_formatter_options(parser: &mut Parser, kafka: &str, further: &str) {
    parser
        .value(
            "formatter",
            format!("The name of a class to use for formatting {kafka} messages for display."),
        )
        .described_as("class")
        .defaults_to(DEFAULT_FORMATTER);
    let properties = FORMATTER_PROPERTIES.join(further);
    let about = "The properties to initialize the message formatter.";
    parser
        .value(
            "property",
            format!(
                "(DEPRECATED) {about}{properties}\nThis option will be removed in a future \
                 version. Use --formatter-property instead."
            ),
        )
        .described_as("prop");
    parser.value("formatter-property", format!("{about}{properties}")).described_as("prop");
    parser
        .value(
            "formatter-config",
            "Config properties file to initialize the message formatter. Note that [formatter-property] \
             takes precedence over this config.",
        )
        .described_as("config file");
    for (name, subject, placeholder) in [
        ("key-deserializer", "keys", "deserializer for keys"),
        ("value-deserializer", "values", "deserializer for values"),
    ] {
        parser
            .value(name, format!("The name of the class to use for deserializing {subject}."))
            .described_as(placeholder);
    }
}

/// Declares the options that control when the tool exits. `timeout_type` is the Java type of
/// `--timeout-ms`.
pub(super) fn declare_exit_options(
    parser: &mut Parser,
    consumer: &str,
    timeout_type: &'static str,
) {
    parser
        .value(
            "max-messages",
            "The maximum number of messages to consume before exiting. If not set, consumption is \
             continual.",
        )
        .described_as("num_messages")
        .value_type("Integer");
    parser
        .value(
            "timeout-ms",
            "If specified, exit if no message is available for consumption for the specified interval.",
        )
        .described_as("timeout_ms")
        .value_type(timeout_type);
    parser.flag(
        "enable-systest-events",
        format!(
            "Log lifecycle events of the {consumer} in addition to logging consumed messages. (This is \
             specific for system tests.)"
        ),
    );
}

impl Args {
    pub(super) fn read(options: &Options<'_>) -> Result<Self, EarlyExit> {
        check(options)?;
        let (file, property_option) = property_options(options, DEPRECATED_CONFIG_OPTION)?;
        let group = group(options, file, property_option, DEPRECATED_CONFIG_OPTION)?;
        if group.is_some() && options.has("partition") {
            return Err(options.usage("Options group and partition cannot be specified together."));
        }
        let consumer = consumer_properties(options, file, property_option, group)?;
        let source = source(options)?;
        Ok(Self {
            source,
            consumer,
            print_options: PrintOptions::read(options, "skip-message-on-error")?,
        })
    }
}

impl PrintOptions {
    /// Reads the options. `on_error` names the flag that lets the tool continue after a record
    /// fails to format.
    pub(super) fn read(options: &Options<'_>, on_error: &str) -> Result<Self, EarlyExit> {
        let timeout = options.number::<i64>("timeout-ms")?.unwrap_or(-1);
        let messages_max = options.number::<i32>("max-messages")?.unwrap_or(-1);
        Ok(Self {
            formatter: formatter(options)?,
            // Only -1 means unlimited; other negative numbers mean zero records.
            messages_max: (messages_max != -1).then_some(u64::try_from(messages_max).unwrap_or(0)),
            timeout: u64::try_from(timeout).ok().map(Duration::from_millis),
            skip_on_error: options.has(on_error),
            prints_events: options.has("enable-systest-events"),
        })
    }
}

fn check(options: &Options<'_>) -> Result<(), EarlyExit> {
    options.help_or_version(
        "This tool helps to read data from Kafka topics and outputs it to standard output.",
    )?;
    if options.has("topic") == options.has("include") {
        return Err(
            options.usage("Exactly one of the following arguments is required: [topic], [include]")
        );
    }
    if options.has("partition") {
        if !options.has("topic") {
            return Err(options.usage("The topic is required when partition is specified."));
        }
        if options.has("from-beginning") && options.has("offset") {
            return Err(
                options.usage("Options from-beginning and offset cannot be specified together.")
            );
        }
    } else if options.has("offset") {
        return Err(options.usage("The partition is required when offset is specified."));
    }
    options.require(&["bootstrap-server"])
}

/// Returns the option names, deprecated or current, that were used for the properties file and for
/// individual properties.
pub(super) fn property_options(
    options: &Options<'_>,
    deprecated_config_option: &'static str,
) -> Result<(&'static str, &'static str), EarlyExit> {
    let renamed =
        [("consumer-property", "command-property"), (deprecated_config_option, "command-config")];
    for (old, new) in renamed {
        if options.has(old) && options.has(new) {
            let message = format!("Options --{old} and --{new} cannot be specified together.");
            return Err(options.usage(&message));
        }
    }
    for (old, new) in renamed {
        deprecated(options, old, new)?;
    }
    let [property_option, file] =
        renamed.map(|(old, new)| if options.has(old) { old } else { new });
    Ok((file, property_option))
}

fn deprecated(options: &Options<'_>, old: &str, new: &str) -> Result<(), EarlyExit> {
    if !options.has(old) {
        return Ok(());
    }
    output::deprecation(format_args!(
        "Option --{old} is deprecated and will be removed in a future version. Use --{new} instead."
    ))
}

/// Returns the group ID. It may be specified in several places, but the values must agree.
pub(super) fn group(
    options: &Options<'_>,
    file: &str,
    property_option: &str,
    deprecated_config_option: &str,
) -> Result<Option<String>, EarlyExit> {
    let mut groups: Vec<String> = Vec::new();
    if options.has("group") {
        groups.extend(options.value("group")?.map(str::to_owned));
    }
    groups.extend(key_values::read_file(options, file)?.remove("group.id"));
    let mut singles: Vec<String> = key_values::parse_entries(options.values(property_option))
        .filter_map(|(key, value)| (key == "group.id").then_some(value))
        .collect();
    groups.extend(singles.pop());
    groups.dedup();
    if groups.iter().any(|group| *group != groups[0]) {
        let detected: Vec<String> = groups.iter().map(|group| format!("'{group}'")).collect();
        return Err(options.usage(&format!(
            "The group ids provided in different places (directly using '--group', via \
             '--consumer-property', or via '--{deprecated_config_option}') do not match. Detected group ids: {}",
            detected.join(", ")
        )));
    }
    Ok(groups.into_iter().next())
}

fn consumer_properties(
    options: &Options<'_>,
    file: &str,
    property_option: &str,
    group: Option<String>,
) -> Result<Properties, EarlyExit> {
    let mut properties = key_values::collect(options, file, property_option)?;
    let from_beginning = options.has("from-beginning");
    match properties.get("auto.offset.reset") {
        Some(reset) if from_beginning && reset != "earliest" => {
            return Err(EarlyExit::error(format!(
                "Can't simultaneously specify --from-beginning and 'auto.offset.reset={reset}', please \
                 remove one option"
            )));
        }
        None if from_beginning => {
            properties.insert("auto.offset.reset".to_owned(), "earliest".to_owned());
        }
        _ => {}
    }
    let servers = options.value("bootstrap-server")?.unwrap_or_default();
    properties.insert("bootstrap.servers".to_owned(), servers.to_owned());
    properties.entry("client.id".to_owned()).or_insert_with(|| "console-consumer".to_owned());
    key_values::merge(&mut properties, "isolation.level", options, "isolation-level")?;
    let group = match group {
        Some(group) => group,
        // There is no point in committing offsets for a randomly named group.
        None => {
            let auto_commit = properties.entry("enable.auto.commit".to_owned());
            auto_commit.or_insert_with(|| "false".to_owned());
            format!("console-consumer-{}", OsRandom.next_u64() % 100_000)
        }
    };
    properties.insert("group.id".to_owned(), group);
    Ok(properties)
}

fn source(options: &Options<'_>) -> Result<Subscription, EarlyExit> {
    let Some(topic) = options.value("topic")? else {
        let expression = options.value("include")?.unwrap_or_default();
        return Ok(Subscription::Matching(expression.to_owned()));
    };
    let start = start(options)?;
    Ok(match options.number::<i32>("partition")? {
        Some(partition) => Subscription::Partition(topic.to_owned(), partition, start),
        None => Subscription::Topic(topic.to_owned()),
    })
}

fn start(options: &Options<'_>) -> Result<StartOffset, EarlyExit> {
    if !options.has("offset") {
        let from_beginning = options.has("from-beginning");
        return Ok(if from_beginning { StartOffset::Earliest } else { StartOffset::Latest });
    }
    let text = options.value("offset")?.unwrap_or_default();
    match text.to_lowercase().as_str() {
        "earliest" => Ok(StartOffset::Earliest),
        "latest" => Ok(StartOffset::Latest),
        number => {
            let number = number.strip_prefix('+').unwrap_or(number).parse().ok();
            number.filter(|offset| *offset >= 0).map(StartOffset::At).ok_or_else(|| {
                options.usage(&format!(
                    "The provided offset value '{text}' is incorrect. Valid values are 'earliest', \
                     'latest', or a non-negative long."
                ))
            })
        }
    }
}

fn formatter(options: &Options<'_>) -> Result<Formatter, EarlyExit> {
    if options.has("formatter-property") && options.has("property") {
        return Err(options
            .usage("Options --property and --formatter-property cannot be specified together."));
    }
    deprecated(options, "property", "formatter-property")?;
    let property_option = if options.has("property") { "property" } else { "formatter-property" };
    let mut properties =
        key_values::collect_without_profile(options, "formatter-config", property_option)?;
    for (option, key) in
        [("key-deserializer", "key.deserializer"), ("value-deserializer", "value.deserializer")]
    {
        if let Some(class) = options.value(option)?.filter(|class| !class.is_empty()) {
            properties.insert(key.to_owned(), class.to_owned());
        }
    }
    let class = options.value("formatter")?.unwrap_or(DEFAULT_FORMATTER);
    Formatter::new(class, &properties).ok_or_else(|| options.usage(class))
}
