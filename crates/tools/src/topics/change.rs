//! Creating, altering and deleting topics.

use std::collections::{BTreeMap, BTreeSet};

use ottla_client::admin::{Admin, CreateTopicsOptions, NewPartitions, NewTopic, TopicRef};
use ottla_cluster_view::moves::{FactorChange, Placement};
use ottla_metadata::config::topic;
use ottla_tool_options::failure::ToolError;
use ottla_tool_options::options::Options;
use ottla_tool_options::output;
use ottla_wire::ErrorCode;

use super::targets;

/// The maximum number of partitions per describe response.
const PAGE_SIZE: i32 = 2000;

/// Runs `--create`.
pub(super) async fn create(admin: &Admin, options: &Options<'_>) -> Result<(), ToolError> {
    let name = options.value("topic")?.unwrap_or_default();
    let topic = NewTopic {
        name: name.to_owned(),
        partitions: options.number("partitions")?,
        replication_factor: None,
        assignments: (0..).zip(assignment(options)?).collect(),
        configs: configs(options)?,
    };
    let replication_factor: Option<i32> = options.number("replication-factor")?;
    if name.contains(['.', '_']) {
        output::line(
            "WARNING: Due to limitations in metric names, topics with a period ('.') or underscore \
             ('_') could collide. To avoid issues it is best to use either, but not both.",
        )?;
    }
    let replication_factor = replication_factor.map(checked_factor).transpose()?;
    if topic.partitions.is_some_and(|partitions| partitions < 1) {
        return Err(ToolError::illegal_argument("The partitions must be greater than 0"));
    }
    if name.is_empty() {
        let class = "org.apache.kafka.common.errors.InvalidTopicException";
        let message = "The given topic name '' cannot be represented in a request.";
        return Err(ToolError::new(class, message));
    }
    let topic = NewTopic { replication_factor, ..topic };
    let results = admin.create_topics(&[topic], CreateTopicsOptions::default()).await?;
    for (name, result) in results {
        match result {
            Ok(_) => output::line(format_args!("Created topic {name}."))?,
            Err(error)
                if error.code == ErrorCode::TopicAlreadyExists && options.has("if-not-exists") => {}
            Err(error) => return Err(error.into()),
        }
    }
    Ok(())
}

fn checked_factor(factor: i32) -> Result<i16, ToolError> {
    i16::try_from(factor).ok().filter(|factor| *factor >= 1).ok_or_else(|| {
        let max = i16::MAX;
        ToolError::illegal_argument(format!(
            "The replication factor must be between 1 and {max} inclusive"
        ))
    })
}

/// Runs `--alter`.
pub(super) async fn alter(admin: &Admin, options: &Options<'_>) -> Result<(), ToolError> {
    match options.number("replication-factor")? {
        Some(factor) => change_factor(admin, options, checked_factor(factor)?).await,
        None => add_partitions(admin, options).await,
    }
}

async fn change_factor(admin: &Admin, options: &Options<'_>, factor: i16) -> Result<(), ToolError> {
    let names = targets::find(admin, options).await?;
    let placement = Placement::read(admin).await?;
    let change = FactorChange::plan(&placement, names.clone(), factor.unsigned_abs().into())
        .map_err(|error| {
            ToolError::illegal_argument(format!("{error}\n  hint: {}", error.hint()))
        })?;
    let changed: BTreeSet<_> =
        change.targets.iter().map(|(key, _)| key.topic.to_string()).collect();
    change.start(admin).await?;
    for name in names {
        if changed.contains(&name) {
            output::line(format_args!(
                "Started changing the replication factor of topic {name} to {factor}."
            ))?;
        } else {
            output::line(format_args!("Topic {name} has a replication factor of {factor}."))?;
        }
    }
    Ok(())
}

async fn add_partitions(admin: &Admin, options: &Options<'_>) -> Result<(), ToolError> {
    let assignment = assignment(options)?;
    configs(options)?;
    let total: i32 = options.number("partitions")?.unwrap_or_default();
    let names = targets::find(admin, options).await?;
    let mut additions = Vec::new();
    for topic in names {
        let assignments = if assignment.is_empty() {
            None
        } else {
            let requested = [TopicRef::Name(topic.clone())];
            let described = admin.describe_topics(&requested, PAGE_SIZE).await?;
            let mut current = 0;
            for (_, description) in described {
                current += description?.partitions.len();
            }
            Some(assignment.iter().skip(current).cloned().collect())
        };
        additions.push(NewPartitions { topic, total, assignments });
    }
    if additions.is_empty() {
        return Ok(());
    }
    let results = admin.create_partitions(&additions, false).await?;
    report(results, |name| format!("Increased the partitions of topic {name} to {total}."))
}

/// Runs `--delete`.
pub(super) async fn delete(admin: &Admin, options: &Options<'_>) -> Result<(), ToolError> {
    let names = targets::find(admin, options).await?;
    if names.is_empty() {
        return Ok(());
    }
    let topics: Vec<TopicRef> = names.iter().cloned().map(TopicRef::Name).collect();
    let results = admin.delete_topics(&topics).await?.into_iter().map(|(_, result)| result);
    report(names.into_iter().zip(results).collect(), |name| format!("Deleted topic {name}."))
}

/// Describes each change and returns the first error. It uses standard error, because scripts expect
/// the empty standard output of Kafka's tool.
fn report(
    results: ottla_client::PerItem<String, ()>,
    describe: impl Fn(&str) -> String,
) -> Result<(), ToolError> {
    for (name, _) in results.iter().filter(|(_, result)| result.is_ok()) {
        output::plain_error(describe(name));
    }
    results.into_iter().try_for_each(|(_, result)| result.map_err(ToolError::from))
}

/// Parses `--replica-assignment` into a list of brokers for each partition.
fn assignment(options: &Options<'_>) -> Result<Vec<Vec<i32>>, ToolError> {
    let text = options.value("replica-assignment")?.unwrap_or_default();
    let mut partitions: Vec<Vec<i32>> = Vec::new();
    for (index, part) in text.split(',').enumerate().take_while(|_| !text.is_empty()) {
        let brokers = part.split(':').map(broker).collect::<Result<Vec<i32>, ToolError>>()?;
        let duplicates = duplicates(&brokers);
        if !duplicates.is_empty() {
            return Err(ToolError::new(
                "org.apache.kafka.tools.AdminCommandFailedException",
                format!("Partition replica lists may not contain duplicate entries: {duplicates}"),
            ));
        }
        if partitions.first().is_some_and(|first| first.len() != brokers.len()) {
            let listed: Vec<String> = brokers.iter().map(i32::to_string).collect();
            return Err(ToolError::new(
                "org.apache.kafka.tools.AdminOperationException",
                format!(
                    "Partition {index} has different replication factor: [{}]",
                    listed.join(", ")
                ),
            ));
        }
        partitions.push(brokers);
    }
    Ok(partitions)
}

fn broker(text: &str) -> Result<i32, ToolError> {
    let text = text.trim();
    text.strip_prefix('+').unwrap_or(text).parse().map_err(|_| {
        let message = format!("For input string: \"{text}\"");
        ToolError::new("java.lang.NumberFormatException", message)
    })
}

fn duplicates(brokers: &[i32]) -> String {
    let mut duplicates: Vec<i32> = brokers
        .iter()
        .enumerate()
        .filter(|(index, broker)| brokers[..*index].contains(broker))
        .map(|(_, broker)| *broker)
        .collect();
    duplicates.sort_unstable();
    duplicates.dedup();
    duplicates.iter().map(i32::to_string).collect::<Vec<String>>().join(",")
}

/// Parses the `--config` settings, and validates them as far as possible without a broker.
fn configs(options: &Options<'_>) -> Result<BTreeMap<String, String>, ToolError> {
    let mut configs = BTreeMap::new();
    for pair in options.values("config") {
        // As in Java, trailing empty parts are dropped.
        let mut parts: Vec<&str> = pair.split('=').map(str::trim).collect();
        while parts.last().is_some_and(|part| part.is_empty()) {
            parts.pop();
        }
        let [key, value] = parts.as_slice() else {
            return Err(ToolError::illegal_argument(
                "requirement failed: Invalid topic config: all configs to be added must be in the \
                 format \"key=val\".",
            ));
        };
        configs.insert((*key).to_owned(), (*value).to_owned());
    }
    for (key, value) in &configs {
        let known = topic::find(key).ok_or_else(|| {
            ToolError::new(
                "org.apache.kafka.common.errors.InvalidConfigurationException",
                format!("Unknown topic config name: {key}"),
            )
        })?;
        known.key.validate(value).map_err(|invalid| {
            ToolError::new("org.apache.kafka.common.config.ConfigException", invalid.to_string())
        })?;
    }
    Ok(configs)
}
