//! The workloads of a consumer with assigned partitions and of a group member.

use std::time::Duration;

use anyhow::Result;

use super::actor::{Actor, IsDone, REQUEST_TIMEOUT};
use super::reader::{Reader, next_offsets};
use crate::history::{Commit, Event, GroupId, Outcome};
use crate::scenario::GroupProtocol;
use crate::{Violation, trace};

/// Exceeds the time for which a consumer waits for a leader that recognizes its leader epoch.
const STALL_MAX: Duration = Duration::from_secs(40);

/// Reads all partitions from their log start offsets.
pub(super) async fn run_assigned(
    actor: &Actor,
    topic: &str,
    reads_committed: bool,
    is_done: IsDone<'_>,
) -> Result<()> {
    let mut reader = Reader::new(actor, reads_committed);
    let session = reader.session;
    let partitions = reader.consumer.partitions_of(topic).await?;
    reader.consumer.assign(&partitions).await?;
    while !is_done() {
        reader.poll().await?;
    }
    // The cluster has healed, so the consumer must continue even if its position was truncated.
    if actor.is_stopping() {
        let ends = reader.consumer.end_offsets(&partitions).await?;
        if let Some(partition) = reader.read_to(&ends, STALL_MAX).await? {
            let detail = format!("{} is stuck in {partition}", actor.name);
            actor.history().report(Violation::new("consumer catches up", detail));
        }
    }
    for (partition, offset) in reader.consumer.beginning_offsets(&partitions).await? {
        actor.history().record(Event::LogStartObserved { session, partition, offset });
    }
    reader.close().await;
    Ok(())
}

/// Reads as a member of a group, and commits after about half of the polls.
pub(super) async fn run_member(
    actor: &Actor,
    group: GroupId,
    protocol: GroupProtocol,
    topic: &str,
    is_done: IsDone<'_>,
) -> Result<()> {
    let reads_committed = actor.rng.one_in(2) && !actor.history().is_loss_permitted();
    let mut reader = Reader::join(actor, group, protocol, topic, reads_committed).await?;
    while !is_done() {
        let offsets = next_offsets(&reader.poll().await?);
        if offsets.is_empty() || actor.rng.one_in(2) {
            continue;
        }
        let started_at = trace::now();
        let result = reader.consumer.commit_existing(&offsets).await;
        let ended_at = trace::now();
        // A slow commit may have been retried, and its first attempt can still arrive later.
        let is_final = result.is_ok() && ended_at - started_at < REQUEST_TIMEOUT / 2;
        let outcome = if is_final { Outcome::Ok } else { Outcome::Unknown };
        for (partition, next) in offsets {
            let commit =
                Commit { group, offset: next.offset, interval: started_at..ended_at, outcome };
            actor.history().record(Event::OffsetCommitted(partition, commit));
        }
    }
    reader.close().await;
    Ok(())
}
