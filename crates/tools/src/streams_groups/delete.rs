//! `--delete` and `--delete-offsets`.

use std::collections::BTreeMap;

use ottla_client::Error;
use ottla_client::admin::Admin;
use ottla_java::order::sort_as_hash_map;
use ottla_tool_options::connect;
use ottla_tool_options::options::Options;
use ottla_tool_options::output;

use super::{describe, internal_topics, list};
use crate::consumer_groups::delete::{delete_partition_offsets, named_partitions};
use crate::group_tools::error::{GroupCommandError, report_undeleted};
use crate::group_tools::partitions;

/// Deletes empty groups and, if requested, their internal topics.
pub(super) async fn delete_groups(
    admin: &Admin,
    options: &Options<'_>,
) -> Result<(), GroupCommandError> {
    let mut selected = list::selected_groups(admin, options).await?;
    sort_as_hash_map(&mut selected, |group| group);
    selected.dedup();
    let known = list::groups(admin, Vec::new()).await?;
    let states: BTreeMap<&str, &str> =
        known.iter().map(|group| (group.group_id.as_str(), group.state.as_str())).collect();
    let mut deleted = Vec::new();
    let mut failed = Vec::new();
    let mut topics = BTreeMap::new();
    for group in selected {
        if let Some(reason) = deletion_error(&group, states.get(group.as_str()).copied()) {
            failed.push((group, reason));
            continue;
        }
        if options.has("delete-all-internal-topics") {
            let description = describe::description(admin, &group, false).await?;
            topics.insert(
                group.clone(),
                internal_topics::deletable_topics(admin, &description).await?,
            );
        }
        let result = match admin.delete_groups(std::slice::from_ref(&group)).await {
            Ok(results) => {
                let error = results.into_iter().find_map(|(_, result)| result.err());
                error.map_or(Ok(()), |error| Err(Error::Api(error)))
            }
            Err(error) => Err(error),
        };
        match result {
            Ok(()) => deleted.push(group),
            Err(error) => failed.push((group, connect::exception(&error))),
        }
    }
    report_groups(&deleted, &failed)?;
    topics.retain(|group, topics| deleted.contains(group) && !topics.is_empty());
    delete_topics(admin, topics).await
}

/// Returns the Apache tool's error message if the group cannot be deleted.
fn deletion_error(group: &str, state: Option<&str>) -> Option<String> {
    match state.map(str::to_lowercase).as_deref() {
        Some("empty") => None,
        Some(_) => Some(format!(
            "org.apache.kafka.common.errors.GroupNotEmptyException: Streams group '{group}' is not EMPTY."
        )),
        None => Some(format!(
            "java.lang.IllegalArgumentException: Group '{group}' does not exist or is not a streams group."
        )),
    }
}

fn quoted<'a>(groups: impl Iterator<Item = &'a String>) -> String {
    groups.map(|group| format!("'{group}'")).collect::<Vec<_>>().join(", ")
}

fn report_groups(deleted: &[String], failed: &[(String, String)]) -> Result<(), GroupCommandError> {
    let names = quoted(deleted.iter());
    if failed.is_empty() {
        return Ok(output::line(format!(
            "Deletion of requested streams groups ({names}) was successful."
        ))?);
    }
    report_undeleted("streams", failed)?;
    if !deleted.is_empty() {
        output::line(format!("\nThese streams groups were deleted successfully: {names}."))?;
    }
    Ok(())
}

async fn delete_topics(
    admin: &Admin,
    topics: BTreeMap<String, Vec<String>>,
) -> Result<(), GroupCommandError> {
    let mut failures = Vec::new();
    for (group, topics) in &topics {
        let failed = internal_topics::delete(admin, topics).await?;
        for (topic, _) in &failed {
            output::announce_error(format!("Failed to delete internal topic: {topic}"))?;
        }
        failures.extend(failed.into_iter().next().map(|(_, error)| (group, error)));
    }
    if topics.is_empty() {
        return Ok(());
    }
    if failures.is_empty() {
        let names = quoted(topics.keys());
        return Ok(output::line(format!(
            "Deletion of associated internal topics of the streams groups ({names}) was successful."
        ))?);
    }
    output::announce_error("Deletion of some associated internal topics failed:")?;
    for (group, error) in failures {
        let reason = connect::exception(&Error::Api(error));
        output::error_line(format!(
            "* Internal topics of the streams group '{group}' could not be deleted due to: {reason}"
        ))?;
    }
    Ok(())
}

/// Deletes a group's offsets.
pub(super) async fn delete_offsets(
    admin: &Admin,
    options: &Options<'_>,
) -> Result<(), GroupCommandError> {
    let group = options.value("group")?.unwrap_or_default().to_owned();
    if !options.has("all-input-topics") {
        let (keys, unknown) = named_partitions(admin, options.values("input-topic")).await?;
        return delete_partition_offsets(admin, &group, keys, unknown).await;
    }
    let description = describe::description(admin, &group, false).await?;
    let inputs = internal_topics::input_topics(&description);
    let committed = partitions::committed(admin, &group).await?;
    let mut keys: Vec<_> =
        committed.into_keys().filter(|key| inputs.contains(&*key.topic)).collect();
    keys.sort();
    delete_partition_offsets(admin, &group, keys, Vec::new()).await
}
