//! `--redrive`: sends a group's dead-letter records back to their original partitions. This is an
//! Ottla extension, which the console shares.

use std::collections::BTreeMap;

use ottla_client::TopicPartition;
use ottla_client::admin::Admin;
use ottla_cluster_view::queues::redrive::{
    Counts, Mode, Redrive, RedriveError, Scope, Skipped, compaction_warnings,
};
use ottla_cluster_view::queues::{self, DEAD_LETTER_TOPIC};
use ottla_tool_options::options::Options;
use ottla_tool_options::output;

use crate::group_tools::error::GroupCommandError;
use crate::table::table;

/// Runs the action.
pub(super) async fn redrive(admin: &Admin, options: &Options<'_>) -> Result<(), GroupCommandError> {
    let group = options.value("group")?.unwrap_or_default();
    let topic = match options.value("topic")? {
        Some(topic) => topic.to_owned(),
        None => dead_letter_topic(admin, group).await?,
    };
    let mode = if options.has("dry-run") { Mode::DryRun } else { Mode::Execute };
    let scope = Scope::current(admin, &topic).await.map_err(GroupCommandError::plain)?;
    let mut redrive = Redrive::open(admin, group, &scope, mode).await.map_err(command_error)?;
    while !redrive.is_done() {
        for Skipped { partition, offset, reason } in redrive.step().await.map_err(command_error)? {
            output::warn(format_args!("skipped offset {offset} of {partition}: {reason}"));
        }
    }
    if mode == Mode::DryRun {
        for warning in compaction_warnings(admin, redrive.destinations()).await {
            output::warn(warning);
        }
    }
    Ok(output::line(report(group, &topic, mode, redrive.counts_by_partition()))?)
}

async fn dead_letter_topic(admin: &Admin, group: &str) -> Result<String, GroupCommandError> {
    let topic = queues::dead_letter_topic(admin, group).await.map_err(GroupCommandError::plain)?;
    topic.ok_or_else(|| {
        GroupCommandError::Runtime(format!(
            "share group '{group}' has no {DEAD_LETTER_TOPIC}\n\
             hint: specify its dead-letter topic with --topic"
        ))
    })
}

fn command_error(error: RedriveError) -> GroupCommandError {
    match error {
        RedriveError::Client(error) => GroupCommandError::plain(error),
        other => GroupCommandError::Runtime(other.to_string()),
    }
}

fn report(
    group: &str,
    topic: &str,
    mode: Mode,
    counts_by_partition: &BTreeMap<TopicPartition, Counts>,
) -> String {
    if counts_by_partition.is_empty() {
        return format!("No new dead letters of group '{group}' in '{topic}'.");
    }
    let row = |(key, counts): (&TopicPartition, &Counts)| {
        let [sent, skipped] = [counts.sent, counts.skipped].map(|count| count.to_string());
        [group.to_owned(), key.topic.to_string(), key.partition.to_string(), sent, skipped]
    };
    let sent = if mode == Mode::Execute { "SENT" } else { "TO-SEND" };
    let rows: Vec<_> = counts_by_partition.iter().map(row).collect();
    table(["GROUP", "TOPIC", "PARTITION", sent, "SKIPPED"], &rows)
}
