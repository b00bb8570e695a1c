//! `ottla console-share-consumer`: the equivalent of `kafka-console-share-consumer.sh`.
//!
//! A record is acknowledged only after it has been written to standard output. Closing the consumer
//! releases any remaining records.

use std::process::ExitCode;
use std::time::Instant;

use ottla_client::{AcknowledgeType, Error, ShareConsumer, ShareConsumerConfig, ShareRecord};
use ottla_tool_options::connect::{self, Properties};
use ottla_tool_options::failure::ToolError;
use ottla_tool_options::options::{EarlyExit, Options, Parser, finish};
use ottla_tool_options::{java_options, local_broker};

use super::cli::{self, PrintOptions};
use super::printer::{CLOSE_TIMEOUT, Printer, StopReason, unknown_error};
use crate::interrupt::{Interrupt, exit_with};
use crate::key_values;

const LOGGER: &str = "org.apache.kafka.tools.consumer.ConsoleShareConsumer";
/// The default for both `group.id` and `client.id`.
const NAME: &str = "console-share-consumer";
/// The former name of `--command-config`.
const DEPRECATED_CONFIG_OPTION: &str = "consumer-config";

/// Runs the subcommand.
pub fn run(arguments: &[String]) -> ExitCode {
    finish(execute(arguments))
}

fn execute(arguments: &[String]) -> Result<(), EarlyExit> {
    let parser = parser();
    let options = parser.parse(arguments).map_err(|exit| parser.usage(exit.err.trim_end()))?;
    let kind = check(&options)?;
    let properties = properties(&options)?;
    let print_options = PrintOptions::read(&options, "reject-message-on-error")?;
    let topic = options.value("topic")?.unwrap_or_default();
    let config = key_values::unwrap_config(ShareConsumerConfig::from_properties(&properties))
        .map_err(|exception| unknown_error(&exception, LOGGER))?;
    local_broker::warn_if_refused(&config.client.bootstrap_servers);
    exit_with(connect::block_on(async {
        let convert_error = |error: Error| unknown_error(&ToolError::from(error).exception, LOGGER);
        let mut interrupt = Interrupt::new()?;
        let mut consumer = ShareConsumer::new(config).map_err(convert_error)?;
        consumer.subscribe([topic]).await.map_err(convert_error)?;
        let mut printer = Printer::new(print_options, LOGGER, "rejecting");
        let read = read_records(&mut consumer, &mut printer, kind, &mut interrupt).await;
        let end = read.err().unwrap_or(StopReason::LimitReached);
        printer.finish(end, interrupt.unless_interrupted(consumer.close(CLOSE_TIMEOUT))).await
    })?)
}

fn parser() -> Parser {
    let mut parser = Parser::new();
    parser.value("topic", "The topic to consume from.").described_as("topic");
    parser.value("group", "The share group id of the consumer.").described_as("share group id");
    parser.flag("reject", "If specified, messages are rejected as they are consumed.");
    parser.flag("release", "If specified, messages are released as they are consumed.");
    parser.flag(
        "reject-message-on-error",
        "If there is an error when processing a message, reject it instead of halting.",
    );
    cli::declare_config_options(&mut parser, DEPRECATED_CONFIG_OPTION);
    cli::declare_formatter_options(&mut parser, "Kafka", " print.delivery=true|false\n");
    cli::declare_exit_options(&mut parser, "share consumer", "Integer");
    parser
}

/// Validates the command line and returns the acknowledgment type for printed records.
fn check(options: &Options<'_>) -> Result<AcknowledgeType, EarlyExit> {
    options.help_or_version(
        "This tool helps to read data from Kafka topics using share groups and outputs it to standard \
         output.",
    )?;
    if !options.has("topic") {
        return Err(options.usage("--topic is a required argument"));
    }
    options.require(&["bootstrap-server"])?;
    match (options.has("reject"), options.has("release")) {
        (true, true) => {
            Err(options.usage("At most one of --reject and --release may be specified."))
        }
        (true, false) => Ok(AcknowledgeType::Reject),
        (false, true) => Ok(AcknowledgeType::Release),
        (false, false) => Ok(AcknowledgeType::Accept),
    }
}

fn properties(options: &Options<'_>) -> Result<Properties, EarlyExit> {
    let (file, property_option) = cli::property_options(options, DEPRECATED_CONFIG_OPTION)?;
    let group = cli::group(options, file, property_option, DEPRECATED_CONFIG_OPTION)?;
    let mut properties = key_values::collect(options, file, property_option)?;
    for (key, value) in [
        ("bootstrap.servers", options.value("bootstrap-server")?.unwrap_or_default()),
        ("group.id", group.as_deref().unwrap_or(NAME)),
        ("share.acknowledgement.mode", "explicit"),
    ] {
        properties.insert(key.to_owned(), value.to_owned());
    }
    properties.entry("client.id".to_owned()).or_insert_with(|| NAME.to_owned());
    java_options::add_to_client(&mut properties);
    Ok(properties)
}

async fn read_records(
    consumer: &mut ShareConsumer,
    printer: &mut Printer,
    kind: AcknowledgeType,
    interrupt: &mut Interrupt,
) -> Result<(), StopReason> {
    let mut last_record_at = Instant::now();
    while !printer.is_limit_reached() {
        let records = tokio::select! {
            records = consumer.poll(printer.remaining_wait(last_record_at)) => records.map_err(StopReason::Failed)?,
            code = interrupt.recv() => return Err(StopReason::Interrupted(code)),
        };
        if !records.is_empty() {
            print(consumer, printer, &records, kind).await?;
            last_record_at = Instant::now();
        } else if printer.remaining_wait(last_record_at).is_zero() {
            return Err(StopReason::TimedOut);
        }
    }
    Ok(())
}

/// Prints records up to the message limit and acknowledges them.
async fn print(
    consumer: &mut ShareConsumer,
    printer: &mut Printer,
    records: &[ShareRecord],
    kind: AcknowledgeType,
) -> Result<(), StopReason> {
    let mut kinds = Vec::new();
    let mut result = Ok(());
    for record in records {
        match printer.print(record, Some(record.delivery_count)).await {
            Ok(true) => kinds.push(kind),
            Ok(false) => kinds.push(AcknowledgeType::Reject),
            Err(end @ StopReason::OutputFailed(_)) => return Err(end),
            Err(end) => result = Err(end),
        }
        if result.is_err() || printer.is_limit_reached() {
            break;
        }
    }
    printer.flush().await?;
    for (record, kind) in records.iter().zip(kinds) {
        consumer.acknowledge(record, kind).map_err(StopReason::Failed)?;
    }
    result
}
