//! `--describe`: offsets and lag, members, state, or topology of groups.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Write as _;

use ottla_client::TopicPartition;
use ottla_client::admin::{Admin, OffsetSpec, StreamsGroupDescription};
use ottla_java::order::sort_as_hash_map;
use ottla_tool_options::options::{Options, Stop};

use super::tables::{self, OffsetRow};
use super::{list, topology};
use crate::consumer_groups::failure::{Failure, remark, tell};
use crate::consumer_groups::partitions;

/// Topology description statuses: stored by the plugin, not stored, or unreadable.
const AVAILABLE: i8 = 3;
const NOT_STORED: i8 = 1;
const FAILED: i8 = 2;

/// Runs the action.
pub(super) async fn describe(admin: &Admin, options: &Options<'_>) -> Result<(), Failure> {
    let with_topology = options.has("topology");
    let verbose = options.has("verbose");
    let mut are_all_told = true;
    for group in list::chosen(admin, options).await? {
        let description = description(admin, &group, with_topology).await?;
        let text = if with_topology {
            are_all_told &= print_topology(&description)?;
            continue;
        } else if options.has("members") {
            if description.group.members.is_empty() {
                continue;
            }
            tables::members(&description.group, verbose)
        } else if options.has("state") {
            if description.group.group_state == "Empty" {
                remark(&format!("Streams group '{group}' has no active members."))?;
            }
            tables::state(&description, verbose)
        } else {
            let rows = offset_rows(admin, &description).await?;
            if description.group.members.is_empty() {
                continue;
            }
            tables::offsets(&group, &rows, verbose)
        };
        std::io::stdout().write_all(text.as_bytes()).map_err(Stop::from)?;
    }
    if are_all_told {
        Ok(())
    } else {
        Err(Failure::Stop(Stop { out: String::new(), err: String::new(), code: 1 }))
    }
}

/// Describes a group, which must exist.
pub(super) async fn description(
    admin: &Admin,
    group: &str,
    with_topology: bool,
) -> Result<StreamsGroupDescription, Failure> {
    let groups = [group.to_owned()];
    let described = admin.describe_streams_groups(&groups, with_topology).await;
    let (_, outcome) = described.map_err(Failure::named)?.remove(0);
    outcome.map_err(Failure::named)
}

/// Prints a stored description. Returns false if there is none.
fn print_topology(description: &StreamsGroupDescription) -> Result<bool, Failure> {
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
    tell(&reason)?;
    Ok(false)
}

/// Returns the partitions consumed by active tasks, with their lag.
async fn offset_rows(
    admin: &Admin,
    description: &StreamsGroupDescription,
) -> Result<Vec<OffsetRow>, Failure> {
    let mut keys: Vec<TopicPartition> = partitions_of(description).into_iter().collect();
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

fn partitions_of(description: &StreamsGroupDescription) -> BTreeSet<TopicPartition> {
    let subtopologies =
        description.group.topology.iter().flat_map(|topology| &topology.subtopologies);
    let topics: BTreeMap<&str, Vec<&str>> = subtopologies
        .flatten()
        .map(|own| {
            let repartitioned = own.repartition_source_topics.iter().map(|topic| &topic.name);
            let topics = own.source_topics.iter().chain(repartitioned).map(String::as_str);
            (own.subtopology_id.as_str(), topics.collect())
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
