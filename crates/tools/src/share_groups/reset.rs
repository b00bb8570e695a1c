//! `--reset-offsets`: computes a group's new start offsets, and applies them with `--execute`.

use std::collections::HashMap;

use ottla_client::TopicPartition;
use ottla_client::admin::{Admin, OffsetSpec};
use ottla_java::order::sort_as_hash_map;
use ottla_tool_options::options::{EarlyExit, Options};
use ottla_tool_options::{connect, output};
use ottla_wire::ErrorCode;

use crate::consumer_groups::reset::{
    ResetPlan, at_timestamp, check, clamp_to_log, expand_topic_arguments, format_csv, from_file,
    table,
};
use crate::datetime;
use crate::group_tools::error::GroupCommandError;
use crate::group_tools::partitions;

/// Runs the action.
pub(super) async fn reset(admin: &Admin, options: &Options<'_>) -> Result<(), GroupCommandError> {
    let group = options.value("group")?.unwrap_or_default().to_owned();
    let described = admin.describe_share_groups(std::slice::from_ref(&group)).await;
    for (_, described) in described.map_err(GroupCommandError::wrapped)? {
        match described {
            Ok(description) if matches!(&*description.state, "Empty" | "Dead") => {}
            Ok(_) => {
                return Err(EarlyExit::error(format!("Share group '{group}' is not empty.")).into());
            }
            // Offsets can be set before a group has ever had a member.
            Err(error) if error.code == ErrorCode::GroupIdNotFound => {}
            Err(error) => return Err(GroupCommandError::plain(error)),
        }
    }
    let mut plan = plan(admin, options, &group).await?;
    sort_as_hash_map(&mut plan, |(key, _)| key);
    if options.has("execute") && !plan.is_empty() {
        execute(admin, &group, &plan).await?;
    }
    let plans = if plan.is_empty() { Vec::new() } else { vec![(group, plan)] };
    output::line(if options.has("export") { format_csv(&plans, true) } else { table(&plans) })?;
    Ok(())
}

/// Sets the offsets. On failure, reports the first error and all rejected partitions.
async fn execute(admin: &Admin, group: &str, plan: &ResetPlan) -> Result<(), GroupCommandError> {
    let results =
        admin.alter_share_group_offsets(group, plan).await.map_err(GroupCommandError::plain)?;
    let mut rejected: Vec<_> = match results {
        Ok(results) => {
            results.into_iter().filter_map(|(key, result)| Some((key, result.err()?))).collect()
        }
        Err(error) => plan.iter().map(|(key, _)| (key.clone(), error.clone())).collect(),
    };
    sort_as_hash_map(&mut rejected, |(key, _)| key);
    let Some((_, first)) = rejected.first() else { return Ok(()) };
    let message = connect::message(&first.clone().into());
    let partitions: Vec<String> = rejected.iter().map(|(key, _)| key.to_string()).collect();
    let partitions = partitions.join(", ");
    Err(GroupCommandError::Runtime(format!(
        "{message} Failed altering group offsets for the following partitions: [{partitions}]"
    )))
}

/// Computes the new offsets for the partitions selected on the command line.
async fn plan(
    admin: &Admin,
    options: &Options<'_>,
    group: &str,
) -> Result<ResetPlan, GroupCommandError> {
    if let Some(path) = options.value("from-file")? {
        return from_file(admin, path, group, true).await;
    }
    let scope: Vec<TopicPartition> = if options.has("topic") {
        expand_topic_arguments(admin, options.values("topic")).await?
    } else {
        start_offsets(admin, group).await?.into_keys().collect()
    };
    check(admin, &scope).await?;
    if let Some(offset) = options.number::<i64>("to-offset")? {
        return clamp_to_log(admin, scope.into_iter().map(|key| (key, offset)).collect()).await;
    }
    if let Some(text) = options.value("to-datetime")? {
        let timestamp = datetime::parse_datetime(text).map_err(|error| {
            GroupCommandError::Runtime(format!("java.text.ParseException: {error}"))
        })?;
        return at_timestamp(admin, scope, timestamp).await;
    }
    if options.has("to-current") {
        let current = start_offsets(admin, group).await?;
        let start = |key: &TopicPartition| current.get(key).copied().flatten();
        let (known, unknown): (Vec<_>, Vec<_>) =
            scope.into_iter().partition(|key| start(key).is_some());
        let known = known.into_iter().filter_map(|key| start(&key).map(|offset| (key, offset)));
        let ends = partitions::offsets(admin, &unknown, OffsetSpec::Latest).await?;
        return Ok(known.chain(ends).collect());
    }
    let spec = if options.has("to-earliest") { OffsetSpec::Earliest } else { OffsetSpec::Latest };
    Ok(partitions::offsets(admin, &scope, spec).await?.into_iter().collect())
}

/// Returns the group's start offsets, with `None` for partitions that it has not started consuming.
async fn start_offsets(
    admin: &Admin,
    group: &str,
) -> Result<HashMap<TopicPartition, Option<i64>>, GroupCommandError> {
    let results =
        admin.list_share_group_offsets(group, None).await.map_err(GroupCommandError::wrapped)?;
    let mut current = HashMap::new();
    for (key, response) in results {
        let offset = response.map_err(GroupCommandError::wrapped)?;
        current.insert(key, offset.map(|offset| offset.start_offset));
    }
    Ok(current)
}
