//! `--delete` and `--delete-offsets`.

use ottla_client::TopicPartition;
use ottla_client::admin::{Admin, TopicRef};
use ottla_client::{ApiError, Error};
use ottla_java::order::sort_as_hash_map;
use ottla_tool_options::connect;
use ottla_tool_options::options::Options;
use ottla_tool_options::output;
use ottla_wire::ErrorCode;

use super::list;
use crate::group_tools::error::{
    GroupCommandError, format_api_error, print_error, report_undeleted,
};
use crate::group_tools::partitions;

/// The maximum number of partitions per describe response.
const PAGE_SIZE: i32 = 2_000;

/// Deletes groups.
pub(super) async fn delete_groups(
    admin: &Admin,
    options: &Options<'_>,
) -> Result<(), GroupCommandError> {
    let mut selected = list::selected_groups(admin, options).await?;
    sort_as_hash_map(&mut selected, |group| group);
    let mut deleted = Vec::new();
    let mut failed = Vec::new();
    for group in selected {
        let result = match admin.delete_groups(std::slice::from_ref(&group)).await {
            Ok(results) => {
                let error = results.into_iter().find_map(|(_, result)| result.err());
                error.map_or(Ok(()), |error| Err(Error::Api(error)))
            }
            Err(error) => Err(error),
        };
        match result {
            Ok(()) => deleted.push(format!("'{group}'")),
            Err(error) => failed.push((group, connect::exception(&error))),
        }
    }
    if failed.is_empty() {
        let deleted = deleted.join(", ");
        return Ok(output::line(format!(
            "Deletion of requested consumer groups ({deleted}) was successful."
        ))?);
    }
    report_undeleted("consumer", &failed)?;
    if !deleted.is_empty() {
        let deleted = deleted.join(", ");
        output::line(format!("\nThese consumer groups were deleted successfully: {deleted}"))?;
    }
    Ok(())
}

/// The result for each partition. Partition -1 represents a topic whose partitions are unknown.
pub(crate) type Results = Vec<(TopicPartition, Result<(), ApiError>)>;

/// Deletes a group's offsets.
pub(super) async fn delete_offsets(
    admin: &Admin,
    options: &Options<'_>,
) -> Result<(), GroupCommandError> {
    let group = options.value("group")?.unwrap_or_default().to_owned();
    let (keys, unknown) = named_partitions(admin, options.values("topic")).await?;
    delete_partition_offsets(admin, &group, keys, unknown).await
}

/// Deletes offsets and prints the result for each partition. `results` holds the errors for unknown
/// partitions.
pub(crate) async fn delete_partition_offsets(
    admin: &Admin,
    group: &str,
    keys: Vec<TopicPartition>,
    mut results: Results,
) -> Result<(), GroupCommandError> {
    let deleted = match admin.delete_group_offsets(group, &keys).await {
        // The coordinator lookup or authentication failed.
        Err(Error::Api(error)) => Err(error),
        result => result.map_err(GroupCommandError::wrapped)?,
    };
    let error = match deleted {
        Ok(single) => {
            let error = single.iter().find_map(|(_, result)| result.clone().err());
            results.extend(single);
            error
        }
        Err(error) => {
            results.extend(keys.into_iter().map(|key| (key, Err(error.clone()))));
            Some(error)
        }
    };
    report_outcome(group, error.map(|error| error.code))?;
    results.sort_by_key(|(key, _)| format!("{}{}", key.topic, key.partition));
    output::line(table(&results))?;
    Ok(())
}

/// Returns the partitions specified on the command line, and errors for topics that do not exist.
pub(crate) async fn named_partitions(
    admin: &Admin,
    arguments: &[String],
) -> Result<(Vec<TopicPartition>, Results), GroupCommandError> {
    let mut keys = Vec::new();
    let mut unknown = Results::new();
    let mut topics = Vec::new();
    for argument in arguments {
        if argument.contains(':') {
            keys.extend(partitions::parse(argument)?)
        } else {
            topics.push(TopicRef::Name(argument.clone()))
        }
    }
    topics.sort();
    topics.dedup();
    let described = match topics.as_slice() {
        [] => Vec::new(),
        topics => match admin.describe_topics(topics, PAGE_SIZE).await {
            Err(Error::Api(error)) => {
                topics.iter().map(|topic| (topic.clone(), Err(error.clone()))).collect()
            }
            result => result.map_err(GroupCommandError::wrapped)?,
        },
    };
    for (topic, description) in described {
        let TopicRef::Name(name) = topic else { continue };
        match description {
            Ok(description) => {
                let indexes = description.partitions.into_iter().map(|found| found.partition);
                keys.extend(indexes.map(|index| TopicPartition::new(name.as_str(), index)));
            }
            Err(error) => unknown.push((TopicPartition::new(name, -1), Err(error))),
        }
    }
    keys.sort();
    keys.dedup();
    Ok((keys, unknown))
}

fn report_outcome(group: &str, error: Option<ErrorCode>) -> Result<(), GroupCommandError> {
    match error {
        None => {
            output::line(format!("Request succeeded for deleting offsets from group {group}."))?;
        }
        Some(
            code @ (ErrorCode::InvalidGroupId
            | ErrorCode::GroupIdNotFound
            | ErrorCode::GroupAuthorizationFailed
            | ErrorCode::NonEmptyGroup),
        ) => print_error(code.message())?,
        Some(
            ErrorCode::GroupSubscribedToTopic
            | ErrorCode::TopicAuthorizationFailed
            | ErrorCode::UnknownTopicOrPartition,
        ) => print_error("Encountered some partition-level error, see the follow-up details.")?,
        Some(code) => print_error(&format!("Encountered some unknown error: {}", code.name()))?,
    }
    Ok(())
}

fn table(results: &Results) -> String {
    let width = results.iter().map(|(key, _)| key.topic.chars().count()).fold(15, usize::max);
    let mut text = format!("\n{:<width$} {:<10} {:<15}", "TOPIC", "PARTITION", "STATUS");
    for (key, result) in results {
        let partition = match key.partition {
            -1 => "-".to_owned(),
            partition => partition.to_string(),
        };
        let status = match result {
            Ok(()) => "Successful".to_owned(),
            Err(error) => format!("Error: {}", format_api_error(error)),
        };
        text.push_str(&format!("\n{:<width$} {partition:<10} {status:<15}", key.topic));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_partition_has_its_status() {
        let results = vec![
            (TopicPartition::new("a.rather.long.topic.name", 1), Ok(())),
            (
                TopicPartition::new("nonexistent", -1),
                Err(ApiError::new(ErrorCode::UnknownTopicOrPartition)),
            ),
        ];
        assert_eq!(
            table(&results),
            "\n\
             TOPIC                    PARTITION  STATUS         \n\
             a.rather.long.topic.name 1          Successful     \n\
             nonexistent              -          Error: org.apache.kafka.common.errors.UnknownTopicOrPartitionException: This server does not host this topic-partition."
        );
    }
}
