//! The `streams-application-reset` options and their valid combinations.

use ottla_tool_options::failure::ToolError;
use ottla_tool_options::options::{EarlyExit, Options, Parser};

use super::error::ResetError;

const ABOUT: &str = "This tool helps to quickly reset an application in order to reprocess its data from scratch.\n\
    * This tool resets offsets of input topics to the earliest available offset (by default), or to a specific defined position\
    * This tool deletes the internal topics that were created by Kafka Streams (topics starting with \"<application.id>-\").\n\
    The tool finds these internal topics automatically. If the topics flagged automatically for deletion by the dry-run are \
    unsuitable, you can specify a subset with the \"--internal-topics\" option.\n\
    * This tool will not delete output topics (if you want to delete them, you need to do it yourself with the \
    bin/kafka-topics.sh command).\n\
    * This tool will not clean up the local state on the stream application instances (the persisted stores used to cache \
    aggregation results).\n\
    You need to call KafkaStreams#cleanUp() in your application or manually delete them from the directory specified by \
    \"state.dir\" configuration (${java.io.tmpdir}/kafka-streams/<application.id> by default).\n\
    * When long session timeout has been configured, active members could take longer to get expired on the broker thus \
    blocking the reset job to complete. Use the \"--force\" option could remove those left-over members immediately. Make sure \
    to stop all stream applications when this option is specified to avoid unexpected disruptions.\n\n\
    *** Important! You will get wrong output if you don't clean up the local stores after running the reset tool!\n\n\
    *** Warning! This tool makes irreversible changes to your application. It is strongly recommended that you run this once \
    with \"--dry-run\" to preview your changes before making them.\n\n";

/// The options that select the reset position, in the order in which they are checked.
const POSITIONS: [&str; 7] = [
    "to-offset",
    "to-datetime",
    "by-duration",
    "to-earliest",
    "to-latest",
    "from-file",
    "shift-by",
];

/// Declares all options.
pub(super) fn parser() -> Parser {
    let mut parser = Parser::new();
    parser
        .value("application-id", "REQUIRED: The Kafka Streams application ID (application.id).")
        .described_as("id")
        .required();
    parser
        .value(
            "bootstrap-server",
            "The server(s) to connect to. The broker list string in the form HOST1:PORT1,HOST2:PORT2. (default: localhost:9092)",
        )
        .described_as("server to connect to");
    topic_options(&mut parser);
    position_options(&mut parser);
    parser
        .value(
            "config-file",
            "(DEPRECATED) Property file containing configs to be passed to admin clients and embedded consumer. This option will be removed in a future version. Use --command-config instead.",
        )
        .described_as("file name");
    parser
        .value(
            "command-config",
            "Config properties file to be passed to admin clients and embedded consumer.",
        )
        .described_as("file name");
    parser.flag(
        "force",
        "Force the removal of members of the consumer group (intended to remove stopped members if a long session timeout was used). Make sure to shut down all stream applications when this option is specified to avoid unexpected rebalances.",
    );
    parser.flag(
        "dry-run",
        "Display the actions that would be performed without executing the reset commands.",
    );
    parser
}

fn topic_options(parser: &mut Parser) {
    for (name, description) in [
        (
            "input-topics",
            "Comma-separated list of user input topics. For these topics, the tool by default will reset the offset to the earliest available offset. Reset to other offset position by appending other reset offset option, ex: --input-topics foo --shift-by 5",
        ),
        (
            "intermediate-topics",
            "[deprecated] Comma-separated list of intermediate user topics (topics that are input and output topics). For these topics, the tool will skip to the end.",
        ),
        (
            "internal-topics",
            "Comma-separated list of internal topics to delete. Must be a subset of the internal topics marked for deletion by the default behaviour (do a dry-run without this option to view these topics).",
        ),
    ] {
        parser.value(name, description).described_as("list").separated_by(',');
    }
}

fn position_options(parser: &mut Parser) {
    parser.value("to-offset", "Reset offsets to a specific offset.").value_type("Long");
    parser.value(
        "to-datetime",
        "Reset offsets to offset from datetime. Format: 'YYYY-MM-DDThh:mm:ss.sss'",
    );
    parser.value(
        "by-duration",
        "Reset offsets to offset by duration from current timestamp. Format: 'PnDTnHnMnS'",
    );
    parser.flag("to-earliest", "Reset offsets to earliest offset.");
    parser.flag("to-latest", "Reset offsets to latest offset.");
    parser.value("from-file", "Reset offsets to values defined in CSV file.");
    parser
        .value(
            "shift-by",
            "Reset offsets shifting current offset by 'n', where 'n' can be positive or negative",
        )
        .described_as("number-of-offsets")
        .value_type("Long");
}

/// Parses a command line. Errors are printed together with the help.
pub(super) fn parse<'a>(
    parser: &'a Parser,
    arguments: &[String],
) -> Result<Options<'a>, EarlyExit> {
    let options = parser.parse(arguments).map_err(|exit| parser.usage(exit.err.trim_end()))?;
    options.help_or_version(ABOUT)?;
    for position in POSITIONS {
        let others: Vec<&str> = POSITIONS.into_iter().filter(|other| *other != position).collect();
        options.forbid_with(position, &others)?;
    }
    Ok(options)
}

/// Returns the value of an option that may be given at most once.
pub(super) fn text<'a>(
    options: &'a Options<'_>,
    name: &str,
) -> Result<Option<&'a str>, ResetError> {
    options.value(name).map_err(|exit| ResetError::Failed(ToolError::from(exit)))
}

/// Returns an option's value as a number.
pub(super) fn number(options: &Options<'_>, name: &str) -> Result<Option<i64>, ResetError> {
    options.number(name).map_err(|exit| ResetError::Failed(ToolError::from(exit)))
}
