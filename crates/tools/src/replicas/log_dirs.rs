//! `ottla log-dirs`: prints the replicas in each broker's log directories as JSON, like
//! `kafka-log-dirs.sh`.

use std::process::ExitCode;

use ottla_client::ApiError;
use ottla_client::admin::{Admin, DescribeClusterOptions, LogDirDescription, ReplicaLog};
use ottla_java::order::sort_as_hash_map;
use ottla_tool_options::connect;
use ottla_tool_options::failure::ToolError;
use ottla_tool_options::message_json::json_string;
use ottla_tool_options::options::{EarlyExit, Options, Parser, finish};
use ottla_tool_options::output;

/// Runs the subcommand.
pub fn run(arguments: &[String]) -> ExitCode {
    finish(log_dirs(arguments))
}

fn log_dirs(arguments: &[String]) -> Result<(), EarlyExit> {
    let parser = parser();
    let options = parser.parse(arguments)?;
    options.help_or_version(
        "This tool helps to query log directory usage on the specified brokers.",
    )?;
    options.require(&["bootstrap-server", "describe"])?;
    let mut properties = connect::command_config(options.value("command-config")?)?;
    properties.entry("client.id".to_owned()).or_insert_with(|| "log-dirs-tool".to_owned());
    let topics = listed(&options, "topic-list")?;
    let mut brokers = Vec::new();
    for id in listed(&options, "broker-list")? {
        let invalid = |_| EarlyExit::error(format!("For input string: \"{id}\""));
        brokers.push(id.parse::<i32>().map_err(invalid)?);
    }
    let servers = options.value("bootstrap-server")?;
    connect::block_on(async {
        let admin = connect::admin(servers, properties)?;
        describe(&admin, &brokers, &topics)
            .await
            .map_err(|failure| EarlyExit::error(failure.exception))
    })
}

fn parser() -> Parser {
    let mut parser = Parser::new();
    parser
        .value("bootstrap-server", "REQUIRED: the server(s) to use for bootstrapping")
        .described_as("The server(s) to use for bootstrapping");
    parser
        .value("command-config", "Property file containing configs to be passed to Admin Client.")
        .described_as("Admin client property file");
    parser.flag("describe", "Describe the specified log directories on the specified brokers.");
    parser
        .value(
            "topic-list",
            "The list of topics to be queried in the form \"topic1,topic2,topic3\". All topics will be queried if no topic list is specified",
        )
        .described_as("Topic list")
        .defaults_to("");
    parser
        .value(
            "broker-list",
            "The list of brokers to be queried in the form \"0,1,2\". All brokers in the cluster will be queried if no broker list is specified",
        )
        .described_as("Broker list")
        .defaults_to("");
    parser
}

fn listed(options: &Options<'_>, name: &str) -> Result<Vec<String>, EarlyExit> {
    let text = options.value(name)?.unwrap_or_default();
    Ok(text.split(',').filter(|part| !part.is_empty()).map(str::to_owned).collect())
}

async fn describe(admin: &Admin, requested: &[i32], topics: &[String]) -> Result<(), ToolError> {
    let cluster = admin.describe_cluster(DescribeClusterOptions::default()).await?;
    let known: Vec<i32> = cluster.nodes.iter().map(|known| known.node.id).collect();
    let mut unknown: Vec<i32> =
        requested.iter().filter(|id| !known.contains(id)).copied().collect();
    let joined = |ids: &[i32]| ids.iter().map(i32::to_string).collect::<Vec<_>>().join(",");
    if !unknown.is_empty() {
        unknown.dedup();
        sort_as_hash_map(&mut unknown, |id| id);
        let message = format!(
            "ERROR: The given brokers do not exist from --broker-list: {}. Current existent brokers: {}",
            joined(&unknown),
            joined(&known)
        );
        return Err(ToolError { message: message.clone(), exception: message });
    }
    let mut brokers = if requested.is_empty() { known } else { requested.to_vec() };
    brokers.sort_unstable();
    brokers.dedup();
    sort_as_hash_map(&mut brokers, |id| id);
    output::line("Querying brokers for log directories information")?;
    let mut described = Vec::new();
    for (broker, directories) in admin.describe_log_dirs(&brokers, None).await? {
        described.push((broker, directories?));
    }
    sort_as_hash_map(&mut described, |(broker, _)| broker);
    output::line(format!("Received log directory information from brokers {}", joined(&brokers)))?;
    let brokers: Vec<String> = described
        .into_iter()
        .map(|(broker, directories)| {
            let directories: Vec<String> = directories
                .into_iter()
                .map(|(path, result)| directory(&path, result, topics))
                .collect();
            format!("{{\"broker\":{broker},\"logDirs\":[{}]}}", directories.join(","))
        })
        .collect();
    Ok(output::line(format!("{{\"brokers\":[{}],\"version\":1}}", brokers.join(",")))?)
}

fn directory(path: &str, result: Result<LogDirDescription, ApiError>, topics: &[String]) -> String {
    let (replicas, error) = match result {
        Ok(description) => (description.replicas, "null".to_owned()),
        Err(error) => (Vec::new(), json_string(&error.code.exception_name())),
    };
    let is_selected = |replica: &ReplicaLog| {
        topics.is_empty() || topics.iter().any(|topic| **topic == *replica.partition.topic)
    };
    let mut replicas: Vec<ReplicaLog> = replicas.into_iter().filter(is_selected).collect();
    sort_as_hash_map(&mut replicas, |replica| &replica.partition);
    let replicas: Vec<String> = replicas
        .iter()
        .map(|replica| {
            format!(
                "{{\"partition\":{},\"size\":{},\"offsetLag\":{},\"isFuture\":{}}}",
                json_string(&replica.partition.to_string()),
                replica.size,
                replica.offset_lag,
                replica.is_future
            )
        })
        .collect();
    format!(
        "{{\"partitions\":[{}],\"error\":{error},\"logDir\":{}}}",
        replicas.join(","),
        json_string(path)
    )
}

#[cfg(test)]
mod tests {
    use ottla_client::TopicPartition;
    use ottla_wire::ErrorCode;

    use super::*;

    #[test]
    fn directories_are_printed_in_kafkas_order() {
        let replica = |topic: &str, partition| ReplicaLog {
            partition: TopicPartition::new(topic, partition),
            size: 350,
            offset_lag: 0,
            is_future: false,
        };
        let description = LogDirDescription {
            path: "/data".to_owned(),
            total_bytes: None,
            usable_bytes: None,
            is_cordoned: false,
            replicas: vec![replica("beta", 0), replica("alpha", 0), replica("shared", 0)],
        };
        let topics = ["beta".to_owned(), "shared".to_owned()];
        assert_eq!(
            directory("/data", Ok(description), &topics),
            "{\"partitions\":[{\"partition\":\"shared-0\",\"size\":350,\"offsetLag\":0,\"isFuture\":false},\
             {\"partition\":\"beta-0\",\"size\":350,\"offsetLag\":0,\"isFuture\":false}],\"error\":null,\"logDir\":\"/data\"}"
        );
        assert_eq!(
            directory("/data", Err(ApiError::new(ErrorCode::KafkaStorageError)), &[]),
            "{\"partitions\":[],\"error\":\"org.apache.kafka.common.errors.KafkaStorageException\",\"logDir\":\"/data\"}"
        );
    }
}
