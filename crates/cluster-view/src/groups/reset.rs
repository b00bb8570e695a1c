//! Resets and deletes the offsets of an inactive group.

use std::collections::HashMap;
use std::ops::Range;

use ottla_client::admin::OffsetAndMetadata;
use ottla_client::{Admin, ApiError, Error, ErrorCode, PerItem, TopicPartition};

use super::group::{Group, GroupKind, Position};
use super::logs::{add_log_offsets, offsets_at};
use crate::records::epoch_ms;

/// The target of an offset reset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ResetTarget {
    Oldest,
    Newest,
    /// The first record at or after this timestamp, in milliseconds since the epoch.
    Time(i64),
    /// This offset, clamped to the range of the log.
    Offset(i64),
}

impl ResetTarget {
    /// Parses an ISO 8601 time as a reset target. The time is in UTC unless it has a UTC offset.
    #[must_use]
    pub fn parse_time(time: &str) -> Option<Self> {
        epoch_ms(time.trim()).map(Self::Time)
    }
}

/// New offsets, and their effect.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ResetPlan {
    pub offsets: Vec<(TopicPartition, i64)>,
    /// Number of records that will be reprocessed.
    pub reprocessed: i64,
    /// Number of records that will be skipped.
    pub skipped: i64,
    /// True if the counts are upper bounds, because the brokers do not report which records after
    /// its start offset a share group has finished.
    pub is_upper_bound: bool,
}

/// Returns the positions that a reset affects: every partition of `topic` if given, otherwise every
/// partition of the group's topics.
pub async fn scope(admin: &Admin, group: &Group, topic: Option<&str>) -> Vec<Position> {
    let mut group = group.clone();
    let Some(topic) = topic else {
        group.positions.retain(Position::has_start);
        return group.positions;
    };
    group.positions.retain(|position| *position.partition.topic == *topic);
    group.add_partitions(admin.cluster().metadata().partitions_of(topic));
    add_log_offsets(admin, std::slice::from_mut(&mut group)).await;
    group.positions
}

/// Plans a reset of these positions.
///
/// # Errors
/// Fails if any partition leader does not respond, because a partial reset would be surprising.
pub async fn plan(
    admin: &Admin,
    positions: &[Position],
    target: ResetTarget,
) -> Result<ResetPlan, Error> {
    let found = match target {
        ResetTarget::Time(time_ms) => {
            let queries =
                positions.iter().map(|position| (position.partition.clone(), time_ms)).collect();
            offsets_at(admin, queries)
                .await
                .into_iter()
                .map(|(key, found)| (key, found.offset))
                .collect()
        }
        _ => HashMap::new(),
    };
    Ok(plan_with(positions, target, &found)?)
}

/// Commits a plan's offsets.
///
/// # Errors
/// Fails if the group has members or the user is not authorized.
pub async fn apply(admin: &Admin, group: &Group, plan: &ResetPlan) -> Result<(), Error> {
    if group.kind == GroupKind::Share {
        return first_error(admin.alter_share_group_offsets(&group.id, &plan.offsets).await??);
    }
    let commit = |(partition, offset): &(TopicPartition, i64)| {
        (partition.clone(), OffsetAndMetadata { offset: *offset, ..OffsetAndMetadata::default() })
    };
    let commits: Vec<_> = plan.offsets.iter().map(commit).collect();
    first_error(admin.alter_group_offsets(&group.id, &commits).await?)
}

/// Deletes a group's offsets for a topic.
///
/// # Errors
/// Fails if a member is subscribed to the topic or the user is not authorized.
pub async fn delete_offsets(admin: &Admin, group: &Group, topic: &str) -> Result<(), Error> {
    if group.kind == GroupKind::Share {
        return first_error(
            admin.delete_share_group_offsets(&group.id, &[topic.to_owned()]).await??,
        );
    }
    let partitions: Vec<_> = group
        .positions
        .iter()
        .map(|position| position.partition.clone())
        .filter(|partition| *partition.topic == *topic)
        .collect();
    first_error(admin.delete_group_offsets(&group.id, &partitions).await??)
}

fn first_error<K>(results: PerItem<K, ()>) -> Result<(), Error> {
    Ok(results.into_iter().try_for_each(|(_, result)| result)?)
}

/// Builds the plan. `found` holds the ListOffsets results for [`ResetTarget::Time`].
fn plan_with(
    positions: &[Position],
    target: ResetTarget,
    found: &HashMap<TopicPartition, i64>,
) -> Result<ResetPlan, ApiError> {
    let mut plan = ResetPlan::default();
    for position in positions {
        let Position { partition, log, unfinished, .. } = position;
        let no_response = || ApiError {
            code: ErrorCode::LeaderNotAvailable,
            message: Some(format!("the leader of {partition} did not return its offsets")),
        };
        let Range { start, end } = log.clone().ok_or_else(no_response)?;
        let requested = match target {
            ResetTarget::Oldest => start,
            ResetTarget::Newest => end,
            ResetTarget::Offset(offset) => offset,
            // There is no record at or after the timestamp.
            ResetTarget::Time(_) => match *found.get(partition).ok_or_else(no_response)? {
                ..0 => end,
                offset => offset,
            },
        };
        let new = requested.clamp(start, end);
        let old = position.next_offset().unwrap_or(end).clamp(start, end);
        // A share group finishes records out of order, and a reset discards that progress.
        let finished = unfinished.map_or(0, |unfinished| (end - old - unfinished).max(0));
        plan.reprocessed += (old - new).max(0) + finished.min(end - new);
        plan.skipped += (new - old).clamp(0, end - old - finished);
        plan.is_upper_bound |= finished > 0 && old < new && new < end;
        plan.offsets.push((partition.clone(), new));
    }
    Ok(plan)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn position(partition: i32, committed: i64, log: Range<i64>) -> Position {
        let new = Position::new(TopicPartition::new("t", partition));
        Position { committed: Some(committed), log: Some(log), ..new }
    }

    #[test]
    fn plans_stay_within_the_logs_and_count_both_directions() {
        let first = position(0, 50, 10..100);
        let second = position(1, 2, 5..20);
        let found = HashMap::from([(first.partition.clone(), 30), (second.partition.clone(), -1)]);
        let planned = |target| {
            let plan = plan_with(&[first.clone(), second.clone()], target, &found).unwrap();
            (plan.offsets[0].1, plan.offsets[1].1, plan.reprocessed, plan.skipped)
        };
        assert_eq!(planned(ResetTarget::Oldest), (10, 5, 40, 0));
        assert_eq!(planned(ResetTarget::Newest), (100, 20, 0, 65));
        assert_eq!(planned(ResetTarget::Offset(40)), (40, 20, 10, 15));
        assert_eq!(planned(ResetTarget::Time(0)), (30, 20, 20, 15));
    }

    #[test]
    fn share_group_plans_exclude_finished_records() {
        let positions = [Position { unfinished: Some(2), ..position(0, 10, 0..14) }];
        let planned = |target| {
            let plan = plan_with(&positions, target, &HashMap::new()).unwrap();
            (plan.reprocessed, plan.skipped, plan.is_upper_bound)
        };
        assert_eq!(planned(ResetTarget::Newest), (0, 2, false));
        assert_eq!(planned(ResetTarget::Oldest), (12, 0, false));
        assert_eq!(planned(ResetTarget::Offset(13)), (1, 2, true));
    }

    #[test]
    fn unavailable_partition_fails_the_whole_plan() {
        let led = position(0, 1, 0..9);
        let lost = Position { log: None, ..position(1, 1, 0..9) };
        assert!(plan_with(&[led.clone(), lost], ResetTarget::Oldest, &HashMap::new()).is_err());
        assert!(plan_with(&[led], ResetTarget::Time(0), &HashMap::new()).is_err());
    }
}
