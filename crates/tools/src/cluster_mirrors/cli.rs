//! Parses the command line and reads the mirror's file.

use std::time::Duration;

use ottla_mirror::config::{Patterns, Properties, split_patterns};
use ottla_tool_options::connect;
use ottla_tool_options::options::{EarlyExit, Options, Parser};

const ABOUT: &str = "Creates and manages cluster mirrors, which copy topics from another cluster \
                     and keep every offset. Connect to the destination cluster.";

/// The options that only some actions accept.
const DETAILS: [&str; 8] =
    ["mirror", "mirror-config", "topics", "timeout", "accept", "failed", "json", "dry-run"];
const WITH_FILE: &[&str] = &["mirror", "mirror-config"];
const WITH_TOPICS: &[&str] = &["mirror", "topics"];

const ACTIONS: [(Action, &str, &str); 12] = [
    (Action::Create, "create", "Create a mirror of the topics that match topics.include."),
    (Action::Alter, "alter", "Replace all of a mirror's settings."),
    (Action::Start, "start", "Mirror these topics as well."),
    (Action::Pause, "pause", "Suspend copying. The topics stay read-only."),
    (Action::Resume, "resume", "Continue copying paused topics."),
    (Action::Recover, "recover", "Retry failed partitions, and clear their notices."),
    (Action::Stop, "stop", "Fail over: make topics writable now, without the source."),
    (Action::Promote, "promote", "Wait until the copy is complete, then make topics writable."),
    (Action::Verify, "verify", "Compare the clusters. Exit with 0 only if it is safe to switch."),
    (Action::Delete, "delete", "Delete a mirror whose topics are all stopped."),
    (Action::List, "list", "List the mirrors."),
    (Action::Describe, "describe", "Show the lag and the state of each partition."),
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Action {
    Create,
    Alter,
    Start,
    Pause,
    Resume,
    Recover,
    Stop,
    Promote,
    Verify,
    Delete,
    List,
    Describe,
}

/// A valid command line.
#[derive(Debug)]
pub(super) struct Arguments {
    pub action: Action,
    /// Empty for all mirrors.
    pub mirror: String,
    /// References to config providers are left for the brokers to resolve.
    pub properties: Properties,
    pub topics: Vec<String>,
    /// The compiled `topics`.
    pub selection: Patterns,
    pub timeout: Duration,
    /// The settings whose differences do not fail `--verify`.
    pub accepted: Vec<String>,
    pub only_failed: bool,
    pub is_json: bool,
    pub is_dry_run: bool,
}

pub(super) fn parser() -> Parser {
    let mut parser = Parser::new();
    parser
        .value("bootstrap-server", "REQUIRED: The destination cluster to connect to.")
        .described_as("server to connect to");
    parser
        .value("command-config", "Property file with client settings for the destination.")
        .described_as("command config property file");
    for (_, name, description) in ACTIONS {
        parser.flag(name, description);
    }
    parser.value("mirror", "The name of the mirror.").described_as("name");
    parser
        .value(
            "mirror-config",
            "Property file with the source's address and login, and what to copy.",
        )
        .described_as("mirror property file");
    parser
        .value("topics", "Comma-separated regular expressions, each for a whole topic name.")
        .described_as("patterns");
    parser
        .value("timeout", "How long --promote waits for the copy to be complete.")
        .described_as("seconds")
        .value_type("Integer")
        .defaults_to(60);
    parser
        .value(
            "accept",
            "With --verify, comma-separated settings whose differences are acceptable, each as \
             SETTING or TOPIC:SETTING. May be repeated.",
        )
        .described_as("settings");
    parser.flag("failed", "With --describe, show only the failed partitions.");
    parser.flag("json", "With --describe, print JSON.");
    parser.flag(
        "dry-run",
        "With --create, --alter or --start, show which topics would be mirrored and which records \
         would be set aside, and change nothing.",
    );
    parser
}

impl Arguments {
    pub(super) fn from_options(options: &Options<'_>) -> Result<Self, EarlyExit> {
        options.help_or_version(ABOUT)?;
        let given: Vec<_> = ACTIONS.into_iter().filter(|(_, name, _)| options.has(name)).collect();
        let [(action, name, _)] = given[..] else {
            let names = ACTIONS.map(|(_, name, _)| format!("--{name}")).join(", ");
            return Err(
                options.usage(&format!("Command must include exactly one action: {names}."))
            );
        };
        let (required, optional) = action.details();
        options.require(&["bootstrap-server"])?;
        options.require(required)?;
        let mut forbidden = DETAILS.to_vec();
        forbidden.retain(|detail| !required.contains(detail) && !optional.contains(detail));
        options.forbid_with(name, &forbidden)?;

        let list = options.value("topics")?.unwrap_or(".*");
        let topics: Vec<String> = split_patterns(list).map(str::to_owned).collect();
        if topics.is_empty() {
            return Err(options.usage("--topics needs at least one pattern."));
        }
        let file = options.value("mirror-config")?.map(connect::properties_file).transpose()?;
        let seconds: u32 = options.number("timeout")?.expect("the option has a default");
        let accepted = options.values("accept").iter().flat_map(|list| list.split(','));
        Ok(Self {
            action,
            mirror: options.value("mirror")?.unwrap_or_default().to_owned(),
            properties: Properties(file.unwrap_or_default()),
            selection: Patterns::new(&topics).map_err(EarlyExit::error)?,
            topics,
            timeout: Duration::from_secs(seconds.into()),
            accepted: accepted.map(|name| name.trim().to_owned()).collect(),
            only_failed: options.has("failed"),
            is_json: options.has("json"),
            is_dry_run: options.has("dry-run"),
        })
    }
}

impl Action {
    /// Returns the required and the optional [`DETAILS`].
    fn details(self) -> (&'static [&'static str], &'static [&'static str]) {
        match self {
            Self::Create | Self::Alter => (WITH_FILE, &["dry-run"]),
            Self::Start => (WITH_TOPICS, &["dry-run"]),
            Self::Pause | Self::Resume | Self::Recover | Self::Stop => (WITH_TOPICS, &[]),
            Self::Promote => (WITH_TOPICS, &["timeout"]),
            Self::Verify => (&["mirror"], &["topics", "accept"]),
            Self::Delete => (&["mirror"], &[]),
            Self::List => (&[], &[]),
            Self::Describe => (&[], &["mirror", "failed", "json"]),
        }
    }
}
