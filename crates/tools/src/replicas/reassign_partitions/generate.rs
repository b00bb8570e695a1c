//! `--generate`: prints the current replica assignment and proposes a new one.

use std::collections::BTreeMap;

use ottla_client::TopicPartition;
use ottla_client::admin::{Admin, DescribeClusterOptions};
use ottla_tool_options::output;

use super::assignment::{Broker, assign};
use super::error::ReassignCommandError;
use super::plan::{Assignments, find_duplicates, join, to_json, topics};
use super::verify::{current_log_dirs, describe};

/// Runs the action.
pub(super) async fn generate(
    admin: &Admin,
    file: &str,
    broker_list: &str,
    is_rack_aware: bool,
) -> Result<(), ReassignCommandError> {
    let number = |text: &str| {
        text.parse::<i32>()
            .map_err(|_| ReassignCommandError::failed(format!("For input string: \"{text}\"")))
    };
    let requested: Vec<i32> = broker_list.split(',').map(number).collect::<Result<_, _>>()?;
    let duplicates = find_duplicates(&requested);
    if !duplicates.is_empty() {
        let duplicates = join(&duplicates, ", ");
        let message = format!("Broker list contains duplicate entries: [{duplicates}]");
        return Err(ReassignCommandError::Failed(message));
    }
    let names = topics(file)?;
    let duplicates = find_duplicates(&names);
    if !duplicates.is_empty() {
        let duplicates = duplicates.join(", ");
        let message =
            format!("List of topics to reassign contains duplicate entries: [{duplicates}]");
        return Err(ReassignCommandError::Failed(message));
    }
    let current = current_assignments(admin, &names).await?;
    let brokers = brokers(admin, &requested, is_rack_aware).await?;
    let proposed = propose(admin, &current, &brokers)?;
    let directories = current_log_dirs(admin, &current).await?;
    let current = to_json(&current, &directories);
    output::line(format_args!("Current partition replica assignment\n{current}\n"))?;
    let proposed = to_json(&proposed, &[]);
    output::line(format_args!("Proposed partition reassignment configuration\n{proposed}"))?;
    Ok(())
}

/// Returns the topics' current replica assignment.
async fn current_assignments(
    admin: &Admin,
    topics: &[String],
) -> Result<Assignments, ReassignCommandError> {
    let mut current = Assignments::new();
    for (name, description) in describe(admin, topics).await? {
        let Some(description) = description else {
            let class = "org.apache.kafka.common.errors.UnknownTopicOrPartitionException";
            return Err(ReassignCommandError::Failed(format!("{class}: Topic {name} not found.")));
        };
        current.extend(description.into_iter().enumerate().map(|(index, replicas)| {
            let partition = i32::try_from(index).unwrap_or(i32::MAX);
            (TopicPartition::new(&*name, partition), replicas)
        }));
    }
    Ok(current)
}

async fn brokers(
    admin: &Admin,
    requested: &[i32],
    is_rack_aware: bool,
) -> Result<Vec<Broker>, ReassignCommandError> {
    let cluster = admin.describe_cluster(DescribeClusterOptions::default()).await?;
    let nodes = cluster.nodes.into_iter().map(|node| node.node);
    let found: Vec<Broker> = nodes
        .filter(|node| requested.contains(&node.id))
        .map(|node| Broker { id: node.id, rack: node.rack.filter(|_| is_rack_aware) })
        .collect();
    let without = found.iter().filter(|broker| broker.rack.is_none()).count();
    if is_rack_aware && without != 0 && without != found.len() {
        return Err(ReassignCommandError::failed(
            "Not all brokers have rack information. Add --disable-rack-aware in command line to make \
             replica assignment without rack information.",
        ));
    }
    Ok(found)
}

/// Proposes an assignment, using the replication factor of each topic's first partition.
fn propose(
    admin: &Admin,
    current: &Assignments,
    brokers: &[Broker],
) -> Result<Assignments, ReassignCommandError> {
    let mut by_topic: BTreeMap<&str, Vec<&Vec<i32>>> = BTreeMap::new();
    for (key, replicas) in current {
        by_topic.entry(&key.topic).or_default().push(replicas);
    }
    let random_below = |bound: usize| {
        let drawn = admin.cluster().random().below(bound as u64);
        usize::try_from(drawn).unwrap_or_default()
    };
    let mut proposed = Assignments::new();
    for (topic, partitions) in by_topic {
        let replication_factor = partitions.first().map_or(0, |replicas| replicas.len());
        let assigned = assign(brokers, partitions.len(), replication_factor, &random_below)?;
        proposed.extend(
            (0..)
                .zip(assigned)
                .map(|(partition, replicas)| (TopicPartition::new(topic, partition), replicas)),
        );
    }
    Ok(proposed)
}
