//! Commits many offsets to one partition of `__consumer_offsets`, and waits for them to be loaded
//! after a restart.

use crate::membership::{CoordinatorType, call_with_retry, find_coordinator, for_each};
use crate::pace::back_off;
use crate::peer::{Peer, RESPONSE_TIMEOUT};
use crate::template::now_ns;
use anyhow::{Context, Result, bail, ensure};
use ottla_java::order::HashCode;
use ottla_wire::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use ottla_wire::messages::offset_fetch_request::OffsetFetchRequestTopic;
use ottla_wire::messages::{OffsetCommitRequest, OffsetFetchRequest};
use serde_json::{Value, json};
use std::time::{Duration, Instant};

const COMMIT_VERSION: i16 = 8;
const FETCH_VERSION: i16 = 7;
/// The offset that every group commits.
const OFFSET: i64 = 7;
/// The default of `offsets.topic.num.partitions`.
const OFFSETS_PARTITIONS: i32 = 50;
/// Backoff before retrying a server that is not ready.
const RETRY_BACKOFF: Duration = Duration::from_millis(1);

/// Options for `commit`.
#[derive(Debug, clap::Args)]
pub struct CommitOptions {
    /// host:port
    #[arg(long)]
    bootstrap: String,
    #[arg(long)]
    topic: String,
    /// Number of partitions for which each group commits an offset
    #[arg(long)]
    partitions: i32,
    /// Number of groups that share one partition of the offsets topic; one extra group uses another
    /// partition
    #[arg(long)]
    groups: usize,
    #[arg(long, default_value_t = 8)]
    connections: usize,
}

/// Options for `await-offsets`.
#[derive(Debug, clap::Args)]
pub struct AwaitOptions {
    /// host:port
    #[arg(long)]
    bootstrap: String,
    #[arg(long)]
    topic: String,
    #[arg(long)]
    group: String,
}

/// Returns a request that commits an offset for each of the first `partitions` partitions, without
/// group membership.
pub fn commit_request(group: &str, topic: &str, partitions: i32) -> OffsetCommitRequest {
    let partition = |partition_index| OffsetCommitRequestPartition {
        partition_index,
        committed_offset: OFFSET,
        ..OffsetCommitRequestPartition::default()
    };
    OffsetCommitRequest {
        group_id: group.to_owned(),
        generation_id_or_member_epoch: -1,
        topics: vec![OffsetCommitRequestTopic {
            name: topic.to_owned(),
            partitions: (0..partitions).map(partition).collect(),
            ..OffsetCommitRequestTopic::default()
        }],
        ..OffsetCommitRequest::default()
    }
}

/// Commits the offsets. Returns the names of the last group in the shared partition and of the
/// group in another partition.
pub fn commit(options: &CommitOptions) -> Result<Value> {
    let mut names = colocated_names(options.groups);
    let last = names.last().context("at least one group is required")?.clone();
    let index = offsets_partition(&last);
    let mut elsewhere = (0..).map(|number: u64| format!("alone-{number}"));
    let alone = elsewhere
        .find(|name| offsets_partition(name) != index)
        .context("cannot find a group name for another partition")?;
    names.push(alone.clone());
    for_each(&options.bootstrap, options.connections, &names, |peer, group| {
        find_coordinator(peer, CoordinatorType::Group, group)?;
        let request = commit_request(group, &options.topic, options.partitions);
        call_with_retry(peer, &request, COMMIT_VERSION, |response| {
            let partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
            partitions.map(|partition| partition.error_code).find(|code| *code != 0).unwrap_or(0)
        })
    })?;
    Ok(json!({ "last": last, "alone": alone }))
}

/// Polls until the group's committed offset is available, and returns the time it appeared.
pub fn wait(options: &AwaitOptions) -> Result<Value> {
    let request = OffsetFetchRequest {
        group_id: options.group.clone(),
        topics: Some(vec![OffsetFetchRequestTopic {
            name: options.topic.clone(),
            partition_indexes: vec![0],
            ..OffsetFetchRequestTopic::default()
        }]),
        ..OffsetFetchRequest::default()
    };
    let started_at = Instant::now();
    let mut peer = None;
    loop {
        match fetch_committed_offset(&mut peer, &options.bootstrap, &request) {
            Ok(Some(OFFSET)) => return Ok(json!({ "answered_at_ns": now_ns() })),
            Ok(Some(other)) => {
                bail!("{} has the unexpected committed offset {other}", options.group)
            }
            Ok(None) => {}
            Err(_) => peer = None,
        }
        ensure!(
            started_at.elapsed() < RESPONSE_TIMEOUT,
            "{} was not loaded within {RESPONSE_TIMEOUT:?}",
            options.group
        );
        back_off(started_at, RETRY_BACKOFF);
    }
}

/// Fetches the committed offset. Returns `None` if the coordinator is not ready.
fn fetch_committed_offset(
    peer: &mut Option<Peer>,
    bootstrap: &str,
    request: &OffsetFetchRequest,
) -> Result<Option<i64>> {
    let peer = match peer {
        Some(peer) => peer,
        None => peer.insert(Peer::connect(bootstrap)?),
    };
    let response = peer.call(request, FETCH_VERSION)?;
    let partition = response.topics.first().and_then(|topic| topic.partitions.first());
    Ok(partition.filter(|_| response.error_code == 0).map(|each| each.committed_offset))
}

/// Returns group names that all map to the same partition.
fn colocated_names(count: usize) -> Vec<String> {
    let all = (0..).map(|number: u64| format!("group-of-consumers-{number}"));
    let index = offsets_partition("group-of-consumers-0");
    all.filter(|name| offsets_partition(name) == index).take(count).collect()
}

/// Returns a group's `__consumer_offsets` partition, based on the Java hash code of its name.
fn offsets_partition(group: &str) -> i32 {
    // `i32::MIN` has no absolute value and maps to zero.
    group.hash_code().checked_abs().unwrap_or(0) % OFFSETS_PARTITIONS
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn offsets_partition_matches_kafka() {
        // "group".hashCode() is 98629247.
        assert_eq!(offsets_partition("group"), 98_629_247 % 50);
        assert_eq!(offsets_partition(""), 0);
        let together = colocated_names(20);
        assert_eq!(together.len(), 20);
        assert!(
            together.iter().all(|name| offsets_partition(name) == offsets_partition(&together[0]))
        );
    }
}
