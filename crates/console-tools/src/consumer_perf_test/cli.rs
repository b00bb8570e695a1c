//! The `kafka-consumer-perf-test.sh` options and the settings derived from them.

use std::time::Duration;

use fancy_regex::Regex;
use ottla_clock::{OsRandom, Random as _};
use ottla_java::date_pattern::Pattern;
use ottla_java::regex::anchored_pattern;
use ottla_tool_options::connect::Properties;
use ottla_tool_options::options::{EarlyExit, Options, Parser};
use ottla_tool_options::output;

use crate::key_values;

/// Topics to read.
#[derive(Debug)]
pub(super) enum Topics {
    Named(String),
    Matching(Regex),
}

/// Parsed command line.
#[derive(Debug)]
pub(super) struct Args {
    pub(super) topics: Topics,
    pub(super) report_options: ReportOptions,
    pub(super) consumer: Properties,
}

/// The options that control the length of the test and its output.
#[derive(Debug)]
pub(super) struct ReportOptions {
    pub(super) record_count: u64,
    pub(super) timeout: Duration,
    pub(super) reporting_interval: Duration,
    pub(super) shows_details: bool,
    pub(super) hides_header: bool,
    pub(super) date_format: Pattern,
}

pub(super) fn parser() -> Parser {
    let mut parser = Parser::new();
    parser
        .value("bootstrap-server", "REQUIRED: The server(s) to connect to.")
        .described_as("server to connect to");
    parser.value("topic", "The topic to consume from.").described_as("topic");
    parser
        .value(
            "include",
            "Regular expression specifying list of topics to include for consumption.",
        )
        .described_as("Java regex (String)");
    parser
        .value("group", "The group id to consume on.")
        .described_as("gid")
        .defaults_to(format!("perf-consumer-{}", OsRandom.next_u64() % 100_000));
    parser
        .value(
            "fetch-size",
            "The maximum amount of data to fetch from a single partition per request.",
        )
        .described_as("size")
        .value_type("Integer")
        .defaults_to(1024 * 1024);
    parser.flag(
        "from-latest",
        "If the consumer does not already have an established offset to consume from, start with the \
         latest record present in the log rather than the earliest record.",
    );
    declare_config_options(&mut parser, "consumer", "Consumer");
    declare_report_options(&mut parser);
    parser
}

/// Declares the options for client properties. The help uses `client` within a sentence and
/// `capitalized` at its start.
pub(super) fn declare_config_options(parser: &mut Parser, client: &str, capitalized: &str) {
    parser
        .value(
            "command-property",
            format!(
                "Kafka {client} related configuration properties like client.id. These configs take \
                 precedence over those passed via --command-config or --consumer.config."
            ),
        )
        .described_as("prop1=val1");
    parser
        .value("socket-buffer-size", "The size of the tcp RECV size.")
        .described_as("size")
        .value_type("Integer")
        .defaults_to(2 * 1024 * 1024);
    parser
        .value(
            "consumer.config",
            format!(
                "(DEPRECATED) {capitalized} config properties file. This option will be removed in a \
                 future version. Use --command-config instead."
            ),
        )
        .described_as("config file");
    parser.value("command-config", "Config properties file.").described_as("config file");
}

pub(super) fn declare_report_options(parser: &mut Parser) {
    parser.flag("print-metrics", "Print out the metrics.");
    parser.flag(
        "show-detailed-stats",
        "If set, stats are reported for each reporting interval as configured by reporting-interval.",
    );
    parser
        .optional_value(
            "timeout",
            "The maximum allowed time in milliseconds between returned records.",
        )
        .described_as("milliseconds")
        .value_type("Long")
        .defaults_to(10_000);
    parser
        .value(
            "messages",
            "(DEPRECATED) The number of records to consume. This option will be removed in a future \
             version. Use --num-records instead.",
        )
        .described_as("count")
        .value_type("Long");
    parser
        .value("num-records", "REQUIRED: The number of records to consume.")
        .described_as("count")
        .value_type("Long");
    parser
        .value("reporting-interval", "Interval in milliseconds at which to print progress info.")
        .described_as("interval_ms")
        .value_type("Long")
        .defaults_to(5000);
    parser
        .value(
            "date-format",
            "The date format to use for formatting the time field. See java.text.SimpleDateFormat for \
             options.",
        )
        .described_as("date format")
        .defaults_to("yyyy-MM-dd HH:mm:ss:SSS");
    parser.flag("hide-header", "If set, skips printing the header for the stats.");
}

fn exactly_one(options: &Options<'_>, first: &str, second: &str) -> Result<(), EarlyExit> {
    if options.has(first) != options.has(second) {
        return Ok(());
    }
    Err(options.usage(&format!(
        "Exactly one of the following arguments is required: [{first}], [{second}]"
    )))
}

impl Args {
    pub(super) fn read(options: &Options<'_>) -> Result<Self, EarlyExit> {
        options.help_or_version("This tool is used to verify the consumer performance.")?;
        options.require(&["bootstrap-server"])?;
        exactly_one(options, "topic", "include")?;
        let report_options = ReportOptions::read(options)?;
        let topics = match options.value("topic")? {
            Some(topic) => Topics::Named(topic.to_owned()),
            None => {
                let expression = options.value("include")?.unwrap_or_default();
                let regex = Regex::new(&anchored_pattern(expression)).map_err(|error| {
                    EarlyExit::error(format!("java.util.regex.PatternSyntaxException: {error}"))
                })?;
                Topics::Matching(regex)
            }
        };
        let mut consumer =
            properties(options, "max.partition.fetch.bytes", "perf-consumer-client")?;
        let reset = if options.has("from-latest") { "latest" } else { "earliest" };
        consumer.insert("auto.offset.reset".to_owned(), reset.to_owned());
        Ok(Self { topics, report_options, consumer })
    }
}

impl ReportOptions {
    pub(super) fn read(options: &Options<'_>) -> Result<Self, EarlyExit> {
        exactly_one(options, "messages", "num-records")?;
        options.forbid_with("consumer.config", &["command-config"])?;
        for (old, new) in [("messages", "num-records"), ("consumer.config", "command-config")] {
            if options.has(old) {
                output::deprecation(format_args!(
                    "Warning: --{old} is deprecated. Use --{new} instead."
                ))?;
            }
        }
        if options.has("print-metrics") {
            return Err(options.usage("--print-metrics: this consumer keeps no metrics."));
        }
        let count = if options.has("messages") { "messages" } else { "num-records" };
        let millis = |name: &str| {
            let number = options.number::<i64>(name)?.unwrap_or_default();
            Ok::<_, EarlyExit>(Duration::from_millis(u64::try_from(number).unwrap_or(0)))
        };
        let reporting_interval = millis("reporting-interval")?;
        if reporting_interval.is_zero() {
            return Err(EarlyExit::error(
                "java.lang.IllegalArgumentException: Reporting interval must be greater than 0.",
            ));
        }
        let format = options.value("date-format")?.unwrap_or_default();
        Ok(Self {
            record_count: options.number::<u64>(count)?.unwrap_or_default(),
            timeout: millis("timeout")?,
            reporting_interval,
            shows_details: options.has("show-detailed-stats"),
            hides_header: options.has("hide-header"),
            date_format: Pattern::simple(format).map_err(|error| {
                EarlyExit::error(format!("java.lang.IllegalArgumentException: {error}"))
            })?,
        })
    }

    /// Warns if fewer records were read than requested.
    pub(super) fn warn_if_short(&self, record_count: u64) -> Result<(), EarlyExit> {
        if record_count >= self.record_count {
            return Ok(());
        }
        output::line(format_args!(
            "WARNING: Exiting before consuming the expected number of records: timeout ({} ms) exceeded. \
             You can use the --timeout option to increase the timeout.",
            self.timeout.as_millis()
        ))
    }
}

/// Builds the client properties. `--fetch-size` sets the property named by `fetch_size_key`.
pub(super) fn properties(
    options: &Options<'_>,
    fetch_size_key: &str,
    default_client_id: &str,
) -> Result<Properties, EarlyExit> {
    let is_old = options.has("consumer.config");
    let file = if is_old { "consumer.config" } else { "command-config" };
    let mut properties = key_values::collect(options, file, "command-property")?;
    for (key, option) in [
        ("bootstrap.servers", "bootstrap-server"),
        ("group.id", "group"),
        ("receive.buffer.bytes", "socket-buffer-size"),
        (fetch_size_key, "fetch-size"),
    ] {
        if let Some(value) = options.value(option)? {
            properties.insert(key.to_owned(), value.to_owned());
        }
    }
    properties.insert("check.crcs".to_owned(), "false".to_owned());
    properties.entry("client.id".to_owned()).or_insert_with(|| default_client_id.to_owned());
    Ok(properties)
}
