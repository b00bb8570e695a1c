//! `ottla leader-election`: triggers partition leader elections, like `kafka-leader-election.sh`.

use std::process::ExitCode;

use ottla_client::TopicPartition;
use ottla_client::admin::{Admin, ElectionKind};
use ottla_java::order::sort_as_hash_map;
use ottla_tool_options::connect::{self, Properties};
use ottla_tool_options::failure::ToolError;
use ottla_tool_options::files;
use ottla_tool_options::options::{EarlyExit, Options, Parser, finish};
use ottla_tool_options::output;
use ottla_wire::ErrorCode;
use serde_json::Value;

use crate::json::{ElectionFile, array, field, integer, object, text};

const EXCEPTION: &str = "com.fasterxml.jackson.databind.JsonMappingException";

/// Runs the subcommand.
pub fn run(arguments: &[String]) -> ExitCode {
    finish(leader_election(arguments))
}

fn leader_election(arguments: &[String]) -> Result<(), EarlyExit> {
    let parser = parser();
    let options = parser.parse(arguments)?;
    options.help_or_version(
        "This tool attempts to elect a new leader for a set of topic partitions. The type of elections \
         supported are preferred replicas and unclean replicas.",
    )?;
    validate(&options)?;
    let kind = election_kind(options.value("election-type")?.unwrap_or_default())?;
    let partitions = match options.value("path-to-json-file")? {
        Some(path) => Some(read_partitions_file(path)?),
        None => match (options.value("topic")?, options.number::<i32>("partition")?) {
            (Some(topic), Some(partition)) => Some(vec![TopicPartition::new(topic, partition)]),
            _ => None,
        },
    };
    let properties = properties(&options)?;
    connect::block_on(async {
        let admin = connect::admin(options.value("bootstrap-server")?, properties)?;
        elect(&admin, kind, partitions.as_deref()).await
    })
}

fn parser() -> Parser {
    let mut parser = Parser::new();
    parser
        .value(
            "bootstrap-server",
            "A hostname and port for the broker to connect to, in the form host:port. Multiple comma \
             separated URLs can be given. REQUIRED.",
        )
        .described_as("host:port");
    parser
        .value(
            "admin.config",
            "(DEPRECATED) Configuration properties files to pass to the admin client. This option will be \
             removed in a future version. Use --command-config instead.",
        )
        .described_as("config file");
    parser
        .value("command-config", "Config properties file to pass to the admin client.")
        .described_as("Config file");
    parser
        .value(
            "path-to-json-file",
            "The JSON file with the list  of partition for which leader elections should be performed. This \
             is an example format. \n{\"partitions\":\n\t[{\"topic\": \"foo\", \"partition\": 1},\n\t \
             {\"topic\": \"foobar\", \"partition\": 2}]\n}\nNot allowed if --all-topic-partitions or --topic \
             flags are specified.",
        )
        .described_as("Path to JSON file");
    parser
        .value(
            "topic",
            "Name of topic for which to perform an election. Not allowed if --path-to-json-file or \
             --all-topic-partitions is specified.",
        )
        .described_as("topic name");
    parser
        .value(
            "partition",
            "Partition id for which to perform an election. REQUIRED if --topic is specified.",
        )
        .described_as("partition id")
        .value_type("Integer");
    parser.flag(
        "all-topic-partitions",
        "Perform election on all of the eligible topic partitions based on the type of election (see the \
         --election-type flag). Not allowed if --topic or --path-to-json-file is specified.",
    );
    parser
        .value(
            "election-type",
            "Type of election to attempt. Possible values are \"preferred\" for preferred leader election or \
             \"unclean\" for unclean leader election. If preferred election is selection, the election is \
             only performed if the current leader is not the preferred leader for the topic partition. If \
             unclean election is selected, the election is only performed if there are no leader for the \
             topic partition. REQUIRED.",
        )
        .described_as("election type")
        .value_type("[PREFERRED,UNCLEAN]");
    parser
}

fn validate(options: &Options<'_>) -> Result<(), EarlyExit> {
    let missing: Vec<&str> = ["bootstrap-server", "election-type"]
        .into_iter()
        .filter(|name| !options.has(name))
        .collect();
    if !missing.is_empty() {
        return Err(EarlyExit::error(format!(
            "Missing required option(s): {}",
            missing.join(", ")
        )));
    }
    options.forbid_with("admin.config", &["command-config"])?;
    let which = ["topic", "all-topic-partitions", "path-to-json-file"];
    if which.iter().filter(|name| options.has(name)).count() != 1 {
        return Err(EarlyExit::error(format!(
            "One and only one of the following options is required: {}",
            which.join(", ")
        )));
    }
    match (options.has("topic"), options.has("partition")) {
        (true, false) => Err(EarlyExit::error("Missing required option(s): partition")),
        (false, true) => Err(EarlyExit::error("Option partition is only allowed if topic is used")),
        _ => Ok(()),
    }
}

fn election_kind(specified: &str) -> Result<ElectionKind, EarlyExit> {
    match specified.to_ascii_lowercase().as_str() {
        "preferred" => Ok(ElectionKind::Preferred),
        "unclean" => Ok(ElectionKind::Unclean),
        _ => Err(EarlyExit::error(format!(
            "Cannot parse argument '{specified}' of option election-type"
        ))),
    }
}

fn properties(options: &Options<'_>) -> Result<Properties, EarlyExit> {
    let path = match options.value("admin.config")? {
        Some(path) => {
            output::deprecation(
                "Option --admin.config has been deprecated and will be removed in a future version. Use \
                 --command-config instead.",
            )?;
            Some(path)
        }
        None => options.value("command-config")?,
    };
    let mut properties = connect::command_config(path)?;
    for (key, value) in [("default.api.timeout.ms", "30000"), ("request.timeout.ms", "15000")] {
        properties.entry(key.to_owned()).or_insert_with(|| value.to_owned());
    }
    Ok(properties)
}

fn read_partitions_file(path: &str) -> Result<Vec<TopicPartition>, EarlyExit> {
    let text = files::json::<ElectionFile>(path).map_err(|error| {
        let apache_message = format!("java.io.IOException: Unable to read file {path}");
        EarlyExit::error(error.message(&apache_message))
    })?;
    let file: Value = serde_json::from_str(&text)
        .map_err(|_| EarlyExit::error("Replica election data is empty"))?;
    partitions(&file).map_err(EarlyExit::error)
}

/// Returns the partitions in the file, in the same order as the Apache tool.
fn partitions(file: &Value) -> Result<Vec<TopicPartition>, String> {
    let mapping = |reason: String| format!("{EXCEPTION}: {reason}");
    let listed = object(file)
        .map_err(mapping)?
        .get("partitions")
        .ok_or("Replica election data is missing \"partitions\" field")?;
    let mut partitions: Vec<TopicPartition> = Vec::new();
    let mut duplicates: Vec<TopicPartition> = Vec::new();
    for entry in array(listed).map_err(mapping)? {
        let entry = object(entry).map_err(mapping)?;
        let topic = field(entry, "topic").and_then(text).map_err(mapping)?;
        let partition = field(entry, "partition").and_then(integer).map_err(mapping)?;
        let key = TopicPartition::new(topic, partition);
        let is_known = partitions.contains(&key);
        let list = if is_known { &mut duplicates } else { &mut partitions };
        if !list.contains(&key) {
            list.push(key);
        }
    }
    sort_as_hash_map(&mut partitions, |key| key);
    sort_as_hash_map(&mut duplicates, |key| key);
    if duplicates.is_empty() {
        return Ok(partitions);
    }
    Err(format!("Replica election data contains duplicate partitions: [{}]", join(&duplicates)))
}

fn join(keys: &[TopicPartition]) -> String {
    keys.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}

async fn elect(
    admin: &Admin,
    kind: ElectionKind,
    partitions: Option<&[TopicPartition]>,
) -> Result<(), EarlyExit> {
    let results = match admin.elect_leaders(kind, partitions).await {
        Ok(results) => results,
        Err(error) => {
            let message = match &error {
                ottla_client::Error::Timeout { .. } => "Timeout waiting for election results",
                error if error.code() == Some(ErrorCode::ClusterAuthorizationFailed) => {
                    "Not authorized to perform leader election"
                }
                _ => {
                    let exception = ToolError::from(error.clone()).exception;
                    let class = "java.util.concurrent.ExecutionException";
                    return Err(EarlyExit::error(format!("{class}: {exception}")));
                }
            };
            output::announce_error(message)?;
            return Err(EarlyExit::error(message));
        }
    };
    let name = if kind == ElectionKind::Preferred { "PREFERRED" } else { "UNCLEAN" };
    let mut elected = Vec::new();
    let mut unneeded = Vec::new();
    let mut failed = Vec::new();
    for (key, result) in results {
        match result {
            Ok(()) => elected.push(key),
            Err(error) if error.code == ErrorCode::ElectionNotNeeded => unneeded.push(key),
            Err(error) => failed.push((key, ToolError::from(error).exception)),
        }
    }
    sort_as_hash_map(&mut elected, |key| key);
    sort_as_hash_map(&mut unneeded, |key| key);
    sort_as_hash_map(&mut failed, |(key, _)| key);
    if !elected.is_empty() {
        let elected = join(&elected);
        output::line(format_args!(
            "Successfully completed leader election ({name}) for partitions {elected}"
        ))?;
    }
    if !unneeded.is_empty() {
        let unneeded = join(&unneeded);
        output::line(format_args!("Valid replica already elected for partitions {unneeded}"))?;
    }
    for (key, exception) in &failed {
        output::error_line(format_args!(
            "Error completing leader election ({name}) for partition: {key}: {exception}"
        ))?;
    }
    match failed.len() {
        0 => Ok(()),
        count => Err(EarlyExit::error(format!("{count} replica(s) could not be elected"))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_are_read_as_kafka_reads_them() {
        let read = |text: &str| partitions(&serde_json::from_str(text).expect("JSON"));
        let item = r#"{"topic":"a","partition":1}"#;
        let good = read(&format!(r#"{{"partitions":[{item},{{"topic":"a","partition":0}}]}}"#));
        assert_eq!(good.expect("valid").len(), 2);
        for (text, expected) in [
            ("{}".to_owned(), "missing \"partitions\" field"),
            (r#"{"partitions":[{"topic":"a"}]}"#.to_owned(), "No such field exists: `partition`"),
            (format!(r#"{{"partitions":[{item},{item}]}}"#), "duplicate partitions: [a-1]"),
            ("[]".to_owned(), "Expected JSON object"),
        ] {
            let error = read(&text).expect_err("invalid input should be rejected");
            assert!(error.contains(expected), "{text}: {error}");
        }
    }
}
