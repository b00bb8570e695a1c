//! `ottla get-offsets`: prints partition offsets, like `kafka-get-offsets.sh`.

use std::process::ExitCode;

use ottla_client::TopicPartition;
use ottla_client::admin::{Admin, IsolationLevel, OffsetSpec, TopicRef};
use ottla_tool_options::connect;
use ottla_tool_options::failure::ToolError;
use ottla_tool_options::options::{EarlyExit, Options, Parser, finish};
use ottla_tool_options::{old_options, output};

use crate::topic_filter::TopicFilter;

const ABOUT: &str = "An interactive shell for getting topic-partition offsets.";
/// The maximum number of partitions per describe response.
const PAGE_SIZE: i32 = 2_000;

/// Runs the subcommand.
pub fn run(arguments: &[String]) -> ExitCode {
    finish(get_offsets(&old_options::translate(arguments)))
}

fn error_occurred(message: impl std::fmt::Display) -> EarlyExit {
    EarlyExit::error(format!("Error occurred: {message}"))
}

fn get_offsets(arguments: &[String]) -> Result<(), EarlyExit> {
    let parser = parser();
    let options = parser.parse(arguments).map_err(|exit| error_occurred(exit.err.trim_end()))?;
    options.help_or_version(ABOUT)?;
    options.require(&["bootstrap-server"])?;
    let servers = options.value("bootstrap-server")?.unwrap_or_default();
    if !servers.trim_end_matches(',').split(',').all(has_port) {
        return Err(options.usage("Please provide valid host:port like host1:9091,host2:9092\n"));
    }
    let query = OffsetQuery::new(&options).map_err(|failure| error_occurred(failure.message))?;
    let mut properties = connect::command_config(options.value("command-config")?)
        .map_err(|exit| error_occurred(exit.err.trim_end()))?;
    properties.insert("client.id".to_owned(), "GetOffsetShell".to_owned());
    connect::block_on(async {
        let admin = connect::admin(Some(servers), properties)?;
        let fetched = fetch(&admin, &query, options.has("exclude-internal-topics")).await;
        for (key, offset) in fetched.map_err(|failure| error_occurred(failure.exception))? {
            output::line(format!("{}:{}:{offset}", key.topic, key.partition))?;
        }
        Ok(())
    })
}

fn parser() -> Parser {
    let mut parser = Parser::new();
    parser
        .value(
            "bootstrap-server",
            "REQUIRED. The server(s) to connect to in the form HOST1:PORT1,HOST2:PORT2.",
        )
        .described_as("HOST1:PORT1,...,HOST3:PORT3");
    parser
        .value(
            "topic-partitions",
            "Comma separated list of topic-partition patterns to get the offsets for, with the format of '([^:,]*)(?::(?:([0-9]*)|(?:([0-9]*)-([0-9]*))))?'. The first group is an optional regex for the topic name, if omitted, it matches any topic name. The section after ':' describes a 'partition' pattern, which can be: a number, a range in the format of 'NUMBER-NUMBER' (lower inclusive, upper exclusive), an inclusive lower bound in the format of 'NUMBER-', an exclusive upper bound in the format of '-NUMBER' or may be omitted to accept all partitions.",
        )
        .described_as("topic1:1,topic2:0-3,topic3,topic4:5-,topic5:-3");
    parser
        .value(
            "topic",
            "The topic to get the offsets for. It also accepts a regular expression. If not present, all authorized topics are queried. Cannot be used if --topic-partitions is present.",
        )
        .described_as("topic");
    parser
        .value(
            "partitions",
            "Comma separated list of partition ids to get the offsets for. If not present, all partitions of the authorized topics are queried. Cannot be used if --topic-partitions is present.",
        )
        .described_as("partition ids");
    parser
        .value(
            "time",
            "timestamp of the offsets before that. [Note: No offset is returned, if the timestamp greater than recently committed record timestamp is given.]",
        )
        .described_as("<timestamp> / -1 or latest / -2 or earliest / -3 or max-timestamp / -4 or earliest-local / -5 or latest-tiered / -6 or earliest-pending-upload")
        .defaults_to("latest");
    parser
        .value("command-config", "Property file containing configs to be passed to Admin Client.")
        .described_as("config file");
    parser.flag(
        "exclude-internal-topics",
        "By default, internal topics are included. If specified, internal topics are excluded.",
    );
    parser
}

fn has_port(address: &str) -> bool {
    let port = address.rsplit_once(':').map_or("", |(_, port)| port);
    !port.is_empty() && port.bytes().all(|byte| byte.is_ascii_digit())
}

/// The requested partitions and the kind of offset to look up.
struct OffsetQuery {
    rules: Vec<Rule>,
    spec: OffsetSpec,
}

/// A topic filter and the partitions to select from matching topics.
struct Rule {
    topics: TopicFilter,
    partitions: Partitions,
}

#[derive(Debug, PartialEq, Eq)]
enum Partitions {
    /// The listed partitions, or all partitions if the list is empty.
    Listed(Vec<i32>),
    /// A range with an inclusive start and an exclusive end.
    Range(i32, i32),
}

impl Partitions {
    fn contains(&self, partition: i32) -> bool {
        match self {
            Self::Listed(listed) => listed.is_empty() || listed.contains(&partition),
            Self::Range(from, to) => (*from..*to).contains(&partition),
        }
    }
}

impl OffsetQuery {
    fn new(options: &Options<'_>) -> Result<Self, ToolError> {
        if options.has("topic-partitions") && (options.has("topic") || options.has("partitions")) {
            let message = "--topic-partitions cannot be used with --topic or --partitions";
            return Err(ToolError::new("", message));
        }
        let spec = parse_offset_spec(options.value("time")?.unwrap_or("latest"))?;
        let rules = match options.value("topic-partitions")? {
            Some(patterns) => patterns.split(',').map(parse_rule).collect::<Result<_, _>>()?,
            None => {
                let topics = TopicFilter::new(options.value("topic")?.unwrap_or(".*"))?;
                let listed = parse_partitions(options.value("partitions")?.unwrap_or_default())?;
                vec![Rule { topics, partitions: Partitions::Listed(listed) }]
            }
        };
        Ok(Self { rules, spec })
    }

    fn matches_topic(&self, topic: &str) -> bool {
        self.rules.iter().any(|rule| rule.topics.allows(topic, false))
    }

    fn allows(&self, topic: &str, partition: i32) -> bool {
        let fits =
            |rule: &Rule| rule.topics.allows(topic, false) && rule.partitions.contains(partition);
        self.rules.iter().any(fits)
    }
}

fn parse_partitions(text: &str) -> Result<Vec<i32>, ToolError> {
    if text.is_empty() {
        return Ok(Vec::new());
    }
    let numbers = text.split(',').map(str::parse).collect::<Result<Vec<i32>, _>>();
    numbers.map_err(|_| {
        let invalid =
            format!("--partitions expects a comma separated list of numeric partition ids, but received: {text}");
        ToolError::new("", invalid)
    })
}

/// Parses `topic`, `topic:1`, `topic:1-3`, `topic:1-` or `topic:-3`. The topic is optional.
fn parse_rule(pattern: &str) -> Result<Rule, ToolError> {
    let invalid = || {
        ToolError::new(
            "",
            format!("org.apache.kafka.tools.TerseException: Invalid rule specification: {pattern}"),
        )
    };
    let (topic, partitions) = pattern.split_once(':').unwrap_or((pattern, ""));
    let number = |text: &str, default: i32| match text {
        "" => Ok(default),
        text if text.bytes().all(|byte| byte.is_ascii_digit()) => text.parse().map_err(|_| {
            ToolError::new(
                "java.lang.NumberFormatException",
                format!("For input string: \"{text}\""),
            )
        }),
        _ => Err(invalid()),
    };
    let partitions = match partitions.split_once('-') {
        Some((from, to)) => Partitions::Range(number(from, 0)?, number(to, i32::MAX)?),
        None if partitions.is_empty() => Partitions::Range(0, i32::MAX),
        None => Partitions::Listed(vec![number(partitions, 0)?]),
    };
    let topics = TopicFilter::new(if topic.is_empty() { ".*" } else { topic })?;
    Ok(Rule { topics, partitions })
}

fn parse_offset_spec(time: &str) -> Result<OffsetSpec, ToolError> {
    Ok(match time {
        "latest" | "-1" => OffsetSpec::Latest,
        "earliest" | "-2" => OffsetSpec::Earliest,
        "max-timestamp" | "-3" => OffsetSpec::MaxTimestamp,
        "earliest-local" | "-4" => OffsetSpec::EarliestLocal,
        "latest-tiered" | "-5" => OffsetSpec::LatestTiered,
        "earliest-pending-upload" | "-6" => OffsetSpec::EarliestPendingUpload,
        _ => OffsetSpec::Timestamp(time.parse().map_err(|_| {
            ToolError::new(
                "",
                format!(
                    "Malformed time argument {time}. Please use -1 or latest / -2 or earliest / -3 or max-timestamp / -4 or earliest-local / -5 or latest-tiered / -6 or earliest-pending-upload, or a specified long format timestamp"
                ),
            )
        })?),
    })
}

/// Returns the offsets for the selected partitions, sorted by partition name.
async fn fetch(
    admin: &Admin,
    query: &OffsetQuery,
    exclude_internal: bool,
) -> Result<Vec<(TopicPartition, i64)>, ToolError> {
    let topics = admin.list_topics(!exclude_internal).await?;
    let names: Vec<TopicRef> = topics
        .into_iter()
        .map(|topic| topic.name)
        .filter(|name| query.matches_topic(name))
        .map(TopicRef::Name)
        .collect();
    let mut queries = Vec::new();
    for (_, topic) in admin.describe_topics(&names, PAGE_SIZE).await? {
        let topic = topic?;
        let indexes = topic
            .partitions
            .iter()
            .map(|found| found.partition)
            .filter(|index| query.allows(&topic.name, *index));
        queries.extend(
            indexes.map(|index| (TopicPartition::new(topic.name.as_str(), index), query.spec)),
        );
    }
    if queries.is_empty() {
        let message = "Could not match any topic-partitions with the specified filters".to_owned();
        return Err(ToolError { message: message.clone(), exception: message });
    }
    let mut offsets = Vec::new();
    let results = admin.list_offsets(&queries, IsolationLevel::ReadUncommitted).await?;
    for (key, response) in results {
        match response {
            Ok(found) if found.offset >= 0 => offsets.push((key, found.offset)),
            Ok(_) => {}
            Err(error) => {
                let exception = ToolError::from(error).exception;
                output::tolerated_error(format!(
                    "Skip getting offsets for topic-partition {key} due to error: {exception}"
                ));
            }
        }
    }
    offsets.sort_by_key(|(key, _)| key.to_string());
    Ok(offsets)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rules_select_topics_and_partitions() {
        for (pattern, allowed, excluded) in [
            ("topic1:1", Some(("topic1", 1)), ("topic1", 0)),
            ("topic2:0-3", Some(("topic2", 2)), ("topic2", 3)),
            ("t.*", Some(("topic3", 7)), ("other", 7)),
            ("topic4:5-", Some(("topic4", 5)), ("topic4", 4)),
            ("topic5:-3", Some(("topic5", 2)), ("topic5", 3)),
            (":2", Some(("any", 2)), ("any", 1)),
        ] {
            let rule =
                parse_rule(pattern).unwrap_or_else(|failure| panic!("{pattern}: {failure:?}"));
            let query = OffsetQuery { rules: vec![rule], spec: OffsetSpec::Latest };
            if let Some((topic, partition)) = allowed {
                assert!(query.allows(topic, partition), "{pattern}");
            }
            assert!(!query.allows(excluded.0, excluded.1), "{pattern}");
        }
        for pattern in ["beta:x", "beta:1-2-3", "beta:1:2"] {
            let failure = parse_rule(pattern).err().map(|failure| failure.message);
            let message = format!(
                "org.apache.kafka.tools.TerseException: Invalid rule specification: {pattern}"
            );
            assert_eq!(failure, Some(message));
        }
    }

    #[test]
    fn time_accepts_names_and_numbers() {
        for (time, expected) in [
            ("earliest", OffsetSpec::Earliest),
            ("-1", OffsetSpec::Latest),
            ("-3", OffsetSpec::MaxTimestamp),
            ("earliest-local", OffsetSpec::EarliestLocal),
            ("-5", OffsetSpec::LatestTiered),
            ("-6", OffsetSpec::EarliestPendingUpload),
            ("1700000000000", OffsetSpec::Timestamp(1_700_000_000_000)),
        ] {
            assert_eq!(parse_offset_spec(time), Ok(expected), "{time}");
        }
        assert!(
            parse_offset_spec("yesterday")
                .is_err_and(|failure| failure.message.starts_with("Malformed"))
        );
    }
}
