//! `--reset-offsets`: computes a group's new offsets, and commits them with `--execute`.

use ottla_client::TopicPartition;
use ottla_client::admin::{Admin, StreamsGroupDescription};
use ottla_java::order::sort_as_hash_map;
use ottla_tool_options::options::Options;
use ottla_tool_options::output;
use ottla_wire::ErrorCode;

use super::{internal_topics, list};
use crate::consumer_groups::reset::{
    ResetPlan, expand_topic_arguments, format_csv, plan_and_commit,
};
use crate::group_tools::error::{GroupCommandError, print_error};
use crate::group_tools::partitions;

/// Runs the action.
pub(super) async fn reset(admin: &Admin, options: &Options<'_>) -> Result<(), GroupCommandError> {
    let mut selected = list::selected_groups(admin, options).await?;
    sort_as_hash_map(&mut selected, |group| group);
    let mut plans = Vec::new();
    let takes_inputs = options.has("all-input-topics");
    let described = admin.describe_streams_groups(&selected, false).await;
    for (group, result) in described.map_err(GroupCommandError::wrapped)? {
        let description = match result {
            Ok(description) => Some(description),
            // Offsets for explicitly listed topics can be set before a group has ever had a member.
            Err(error) if error.code == ErrorCode::GroupIdNotFound && !takes_inputs => None,
            Err(error) => return Err(GroupCommandError::wrapped(error)),
        };
        let state = description.as_ref().map_or("Dead", |known| &known.group.group_state);
        let plan = if matches!(state, "Empty" | "Dead") {
            reset_inactive(admin, options, &group, description.as_ref()).await?
        } else {
            print_error(&format!(
                "Assignments can only be reset if the group '{group}' is inactive, but the current state is {state}."
            ))?;
            ResetPlan::new()
        };
        plans.push((group, plan));
    }
    if options.has("export") {
        return Ok(output::line(format_csv(&plans, options.values("group").len() == 1))?);
    }
    Ok(output::line(table(&plans))?)
}

async fn reset_inactive(
    admin: &Admin,
    options: &Options<'_>,
    group: &str,
    description: Option<&StreamsGroupDescription>,
) -> Result<ResetPlan, GroupCommandError> {
    let scope = scope(admin, options, group, description).await?;
    let plan = plan_and_commit(admin, options, group, scope).await?;
    if options.has("execute") {
        let topics = match description {
            Some(known) if options.has("delete-all-internal-topics") => {
                internal_topics::deletable_topics(admin, known).await?
            }
            _ => options.values("delete-internal-topic").to_vec(),
        };
        if !topics.is_empty() {
            let failed = internal_topics::delete(admin, &topics).await?;
            internal_topics::report_failures(group, &failed)?;
        }
    }
    Ok(plan)
}

/// Returns the partitions selected on the command line.
async fn scope(
    admin: &Admin,
    options: &Options<'_>,
    group: &str,
    description: Option<&StreamsGroupDescription>,
) -> Result<Vec<TopicPartition>, GroupCommandError> {
    let committed = partitions::committed(admin, group).await?;
    if options.has("all-input-topics") {
        let inputs = description.map(internal_topics::input_topics).unwrap_or_default();
        let mut keys: Vec<TopicPartition> =
            committed.into_keys().filter(|key| inputs.contains(&*key.topic)).collect();
        keys.sort();
        return Ok(keys);
    }
    if !options.has("input-topic") {
        let message =
            "One of the reset scopes should be defined: --all-input-topics, --input-topic.";
        let is_from_file = options.has("from-file");
        return if is_from_file {
            Ok(Vec::new())
        } else {
            Err(GroupCommandError::Usage(message.to_owned()))
        };
    }
    let keys = expand_topic_arguments(admin, options.values("input-topic")).await?;
    if keys.iter().any(|key| !committed.contains_key(key)) {
        print_error(&format!("One or more topics are not part of the group '{group}'."))?;
        return Ok(Vec::new());
    }
    Ok(keys)
}

/// Formats the plans in fixed-width columns.
fn table(plans: &[(String, ResetPlan)]) -> String {
    let mut text =
        format!("\n{:<30} {:<30} {:<10} {:<15}", "GROUP", "TOPIC", "PARTITION", "NEW-OFFSET");
    for (group, plan) in plans {
        for (key, offset) in plan {
            let topic = &key.topic;
            let partition = key.partition;
            text.push_str(&format!("\n{group:<30} {topic:<30} {partition:<10} {offset:<15}"));
        }
    }
    text
}
