//! The `kafka-verifiable-share-consumer.sh` options and the settings derived from them.

use ottla_client::AcknowledgeType;
use ottla_tool_options::connect::Properties;
use ottla_tool_options::options::{Argument, Command, EarlyExit};

use crate::verifiable_consumer::cli::with_connection_options;
use crate::verifiable_options;

/// The acknowledgment types by their Java names.
pub(super) const TYPES: [(&str, AcknowledgeType); 4] = [
    ("ACCEPT", AcknowledgeType::Accept),
    ("RELEASE", AcknowledgeType::Release),
    ("REJECT", AcknowledgeType::Reject),
    ("RENEW", AcknowledgeType::Renew),
];

const COMMITS: [(&str, CommitMode); 3] =
    [("AUTO", CommitMode::Auto), ("ASYNC", CommitMode::Async), ("SYNC", CommitMode::Sync)];

/// The call that sends acknowledgements.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CommitMode {
    /// The next poll.
    Auto,
    Async,
    Sync,
}

/// Parsed command line.
#[derive(Debug)]
pub(super) struct Args {
    pub(super) topic: String,
    /// The number of acknowledged records after which the tool exits, or `None` for no limit.
    pub(super) message_count: Option<u64>,
    /// Whether to report each record.
    pub(super) is_verbose: bool,
    pub(super) commit: CommitMode,
    /// A cycle of acknowledgment types, indexed by offset. Empty for implicit acknowledgment.
    pub(super) pattern: Vec<AcknowledgeType>,
    /// The `share.auto.offset.reset` value to set on the group.
    pub(super) offset_reset: Option<String>,
    pub(super) consumer: Properties,
}

fn command() -> Command {
    let command = Command::new("verifiable-share-consumer")
        .show_defaults()
        .help_code(1)
        .description(
            "This tool creates a share group and consumes messages from a specific topic and emits \
             share consumer events (e.g. share consumer startup, received messages, and offsets \
             acknowledged) as JSON objects to STDOUT.",
        )
        .argument(Argument::new(&["--topic"], "Consumes messages from this topic.").required())
        .argument(
            Argument::new(&["--group-id"], "The group id of the share group")
                .placeholder("GROUP-ID")
                .required(),
        )
        .argument(
            Argument::new(
                &["--max-messages"],
                "Consume this many messages. If -1 (the default), the share consumers will consume \
                 until the process is killed externally",
            )
            .placeholder("MAX-MESSAGES")
            .number::<i32>("Integer")
            .default(-1),
        )
        .argument(Argument::new(&["--verbose"], "Enable to log individual consumed records").flag())
        .argument(
            Argument::new(
                &["--acknowledgement-mode"],
                "Acknowledgement mode for the share consumers (must be either 'auto', 'sync' or \
                 'async')",
            )
            .placeholder("ACKNOWLEDGEMENT-MODE")
            .default("auto"),
        )
        .argument(
            Argument::new(
                &["--ack-pattern"],
                "Comma-separated cycle of accept|release|reject|renew applied to each consumed record \
                 via AcknowledgeType, selected by (record offset % pattern length). RENEW re-delivers \
                 the same record, so its next delivery advances to the following pattern entry instead \
                 of renewing again (a pattern of only 'renew' is rejected, since it could never \
                 resolve). When set, the share consumer uses explicit acknowledgement and requires \
                 --acknowledgement-mode to be 'sync' or 'async'.",
            )
            .placeholder("ACK-PATTERN")
            .default(""),
        )
        .argument(
            Argument::new(
                &["--offset-reset-strategy"],
                "Share group offset reset strategy (must be either 'earliest' or 'latest')",
            )
            .placeholder("OFFSET-RESET-STRATEGY")
            .default(""),
        );
    with_connection_options(command)
}

impl Args {
    pub(super) fn read(arguments: &[String]) -> Result<Self, EarlyExit> {
        let command = command();
        // This tool never had `--consumer.config`, so the parser rejects that option.
        let (parsed, mut consumer) =
            verifiable_options::read(&command, arguments, "consumer.config")?;
        let specified = |name| parsed.value(name).filter(|text| !text.is_empty());
        let class = "tools.VerifiableShareConsumer.AcknowledgementMode";
        let commit =
            constant(class, &COMMITS, specified("acknowledgement-mode").unwrap_or("auto"))?;
        let names =
            specified("ack-pattern").into_iter().flat_map(|text| text.split_terminator(','));
        let pattern: Vec<AcknowledgeType> = names
            .map(|name| constant("clients.consumer.AcknowledgeType", &TYPES, name))
            .collect::<Result<_, _>>()?;
        if !pattern.is_empty() {
            check_pattern(&pattern, commit).map_err(|message| command.usage_error(message))?;
            consumer.insert("share.acknowledgement.mode".to_owned(), "explicit".to_owned());
        }
        for (key, option) in [("group.id", "group-id"), ("bootstrap.servers", "bootstrap-server")] {
            consumer.extend(parsed.value(option).map(|value| (key.to_owned(), value.to_owned())));
        }
        let count = parsed.number::<i32>("max-messages").unwrap_or(-1);
        Ok(Self {
            topic: parsed.value("topic").unwrap_or_default().to_owned(),
            message_count: u64::try_from(count).ok(),
            is_verbose: parsed.has("verbose"),
            commit,
            pattern,
            offset_reset: specified("offset-reset-strategy").map(str::to_lowercase),
            consumer,
        })
    }
}

fn check_pattern(pattern: &[AcknowledgeType], commit: CommitMode) -> Result<(), &'static str> {
    if commit == CommitMode::Auto {
        return Err(
            "--ack-pattern requires --acknowledgement-mode to be 'sync' or 'async', not 'auto'",
        );
    }
    if pattern.iter().all(|kind| *kind == AcknowledgeType::Renew) {
        return Err(
            "--ack-pattern must contain at least one non-RENEW type; a pattern of only 'renew' \
                    would re-deliver every record indefinitely without ever resolving it",
        );
    }
    Ok(())
}

/// Looks up a Kafka enum constant by name, ignoring case.
fn constant<T: Copy>(class: &str, constants: &[(&str, T)], text: &str) -> Result<T, EarlyExit> {
    let name = text.trim().to_uppercase();
    let found = constants.iter().find(|(known, _)| *known == name).map(|(_, value)| *value);
    found.ok_or_else(|| {
        EarlyExit::error(format!("No enum constant org.apache.kafka.{class}.{name}"))
    })
}
