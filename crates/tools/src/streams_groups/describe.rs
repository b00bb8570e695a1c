//! `--describe`: shows each group's offsets and lag, members, state, or topology.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Write as _;

use ottla_client::TopicPartition;
use ottla_client::admin::{Admin, OffsetSpec, StreamsGroupDescription};
use ottla_java::order::sort_as_hash_map;
use ottla_tool_options::options::{EarlyExit, Options};

use super::tables::{self, OffsetRow};
use super::{list, topology};
use crate::group_tools::error::{GroupCommandError, print_error, print_notice};
use crate::group_tools::partitions;

/// Topology description statuses: stored by the plugin, not stored, or unreadable.
const AVAILABLE: i8 = 3;
const NOT_STORED: i8 = 1;
const FAILED: i8 = 2;

/// Runs the action.
pub(super) async fn describe(
    admin: &Admin,
    options: &Options<'_>,
) -> Result<(), GroupCommandError> {
    let with_topology = options.has("topology");
    let verbose = options.has("verbose");
    let mut all_described = true;
    for group in list::selected_groups(admin, options).await? {
        let description = description(admin, &group, with_topology).await?;
        let text = if with_topology {
            all_described &= print_topology(&description)?;
            continue;
        } else if options.has("members") {
            if description.group.members.is_empty() {
                continue;
            }
            tables::members(&description.group, verbose)
        } else if options.has("state") {
            if description.group.group_state == "Empty" {
                print_notice(&format!("Streams group '{group}' has no active members."))?;
            }
            tables::state(&description, verbose)
        } else {
            let rows = offset_rows(admin, &description).await?;
            if description.group.members.is_empty() {
                continue;
            }
            tables::offsets(&group, &rows, verbose)
        };
        std::io::stdout().write_all(text.as_bytes()).map_err(EarlyExit::from)?;
    }
    if all_described {
        Ok(())
    } else {
        Err(GroupCommandError::Stop(EarlyExit { out: String::new(), err: String::new(), code: 1 }))
    }
}

/// Describes a group, which must exist.
pub(super) async fn description(
    admin: &Admin,
    group: &str,
    with_topology: bool,
) -> Result<StreamsGroupDescription, GroupCommandError> {
    let groups = [group.to_owned()];
    let described = admin.describe_streams_groups(&groups, with_topology).await;
    let (_, result) = described.map_err(GroupCommandError::with_class)?.remove(0);
    result.map_err(GroupCommandError::with_class)
}

/// Prints a stored description. Returns false if there is none.
fn print_topology(description: &StreamsGroupDescription) -> Result<bool, GroupCommandError> {
    let group = &description.group;
    let id = &group.group_id;
    let reason = match (group.topology_description_status, &group.topology_description) {
        (AVAILABLE, Some(topology)) => {
            ottla_tool_options::output::line(topology::text(topology))?;
            return Ok(true);
        }
        (NOT_STORED, _) => format!("No topology description is stored for streams group '{id}'."),
        (FAILED, _) => format!(
            "The broker failed to fetch the topology description for streams group '{id}'. See the broker logs for \
             details."
        ),
        _ => format!(
            "No topology description is available for streams group '{id}' (status: NOT_REQUESTED)."
        ),
    };
    print_error(&reason)?;
    Ok(false)
}

/// Returns the partitions consumed by active tasks, with their lag.
async fn offset_rows(
    admin: &Admin,
    description: &StreamsGroupDescription,
) -> Result<Vec<OffsetRow>, GroupCommandError> {
    let mut keys: Vec<TopicPartition> = assigned_partitions(description).into_iter().collect();
    sort_as_hash_map(&mut keys, |key| key);
    let starts = partitions::offsets(admin, &keys, OffsetSpec::Earliest).await?;
    let ends = partitions::offsets(admin, &keys, OffsetSpec::Latest).await?;
    let committed = partitions::committed(admin, &description.group.group_id).await?;
    let row = |key: TopicPartition| {
        let offset = committed.get(&key);
        let end = ends.get(&key).copied().unwrap_or(0);
        let from = offset.map(|offset| offset.offset).or_else(|| starts.get(&key).copied());
        OffsetRow {
            offset: offset.map(|offset| offset.offset),
            leader_epoch: offset.and_then(|offset| offset.leader_epoch),
            end,
            lag: end - from.unwrap_or(0),
            partition: key,
        }
    };
    Ok(keys.into_iter().map(row).collect())
}

fn assigned_partitions(description: &StreamsGroupDescription) -> BTreeSet<TopicPartition> {
    let subtopologies =
        description.group.topology.iter().flat_map(|topology| &topology.subtopologies);
    let topics: BTreeMap<&str, Vec<&str>> = subtopologies
        .flatten()
        .map(|subtopology| {
            let repartitioned =
                subtopology.repartition_source_topics.iter().map(|topic| &topic.name);
            let topics = subtopology.source_topics.iter().chain(repartitioned).map(String::as_str);
            (subtopology.subtopology_id.as_str(), topics.collect())
        })
        .collect();
    let tasks = description.group.members.iter().flat_map(|member| &member.assignment.active_tasks);
    let keys = tasks.flat_map(|tasks| {
        let topics = topics.get(tasks.subtopology_id.as_str()).into_iter().flatten();
        topics.flat_map(|topic| {
            tasks.partitions.iter().map(|partition| TopicPartition::new(*topic, *partition))
        })
    });
    keys.collect()
}
