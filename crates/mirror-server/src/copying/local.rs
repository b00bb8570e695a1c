//! Completes truncations and stops, which need the followers but not the source.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::Arc;
use std::time::Duration;

use ottla_ids::LeaderEpoch;
use ottla_mirror::command::{Event, StopDetails};
use ottla_mirror::cutoff::Cutoff;
use ottla_mirror::state::{Notice, Phase};
use ottla_replicas::MirrorEnd;
use ottla_wire::TopicIdPartition;

use super::partition::{Interruption, PartitionCopy, Progress, Step};
use crate::link::Link;
use crate::source::MirrorError;

/// Time between checks of the followers' progress.
const CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// The number of aborted transactions that a partition's notice lists.
const TRANSACTIONS_LISTED_MAX: usize = 100;

/// The stops whose abort markers have been written, by partition and leader epoch.
type Written = BTreeMap<(TopicIdPartition, LeaderEpoch), MirrorEnd>;

pub(super) async fn run(link: Arc<Link>) {
    let mut changed = link.copies.subscribe();
    let mut written = Written::new();
    loop {
        let mut is_waiting = false;
        let mut complete = Vec::new();
        for (id, copy) in link.copies.all().iter() {
            if !matches!(copy.progress.lock().step, Step::Local) {
                continue;
            }
            let outcome = match copy.stored.phase {
                Phase::Stopping { epoch, .. } => stop(&link, *id, copy, epoch, &mut written).await,
                _ => finish_truncation(copy).await,
            };
            copy.progress.lock().error = outcome.as_ref().err().cloned();
            is_waiting = true;
            complete.extend(outcome.map(|report| (Arc::clone(copy), report)));
        }
        if !complete.is_empty() {
            report(&link, complete).await;
        }
        if is_waiting {
            tokio::time::sleep(CHECK_INTERVAL).await;
        } else {
            written.clear();
            let _ = changed.changed().await;
        }
    }
}

/// Reports the partitions whose log start offsets can be checkpointed. The source no longer corrects
/// that offset after a stop, and a truncation may have lowered it.
async fn report(link: &Link, complete: Vec<(Arc<PartitionCopy>, Interruption)>) {
    let mut written = BTreeMap::new();
    for (copy, report) in complete {
        let directory = copy.partition.directory();
        let is_written = match written.get(&directory) {
            Some(is_written) => *is_written,
            None => link.host.broker.replicas.checkpoint_log_start_of(&copy.partition).await,
        };
        written.insert(directory, is_written);
        let mut progress = copy.progress.lock();
        if is_written {
            copy.interrupt(link, &mut progress, report);
        } else {
            let message = "The log start offset cannot be checkpointed.".to_owned();
            progress.error = Some(MirrorError::Unavailable(message));
        }
    }
}

async fn stop(
    link: &Link,
    id: TopicIdPartition,
    copy: &Arc<PartitionCopy>,
    stop_epoch: i32,
    written: &mut Written,
) -> Result<Interruption, MirrorError> {
    let leader_epoch = copy.leader_epoch;
    let end = match written.entry((id, leader_epoch)) {
        Entry::Occupied(entry) => entry.into_mut(),
        Entry::Vacant(entry) => {
            let now_ms = link.host.clock.now_ms();
            let ending = copy.run_blocking(move |copy| {
                copy.partition.end_mirror(leader_epoch, LeaderEpoch(stop_epoch), now_ms)
            });
            entry.insert(ending.await??)
        }
    };
    copy.check_responsive()?;
    let expected = end.clone();
    let is_committed =
        copy.access(move |copy| copy.partition.has_committed_mirror_end(leader_epoch, &expected));
    if !is_committed.await?? {
        let message =
            "The stop is waiting for enough in-sync replicas to reach the end of the log.";
        return Err(MirrorError::Unavailable(message.to_owned()));
    }
    let mut progress = copy.progress.lock();
    progress.stop = Some(stop_details(end, &progress));
    let count = end.aborted.len();
    let mut transactions = end.aborted.clone();
    transactions.sort_by_key(|transaction| transaction.first_offset);
    transactions.truncate(TRANSACTIONS_LISTED_MAX);
    let notice = (count > 0).then_some(Notice::Aborted { count, transactions });
    Ok(Interruption::Report(Event::Stopped(end.mirrored_end), notice))
}

fn stop_details(end: &MirrorEnd, progress: &Progress) -> StopDetails {
    // An earlier leader epoch may have appended the markers.
    let has_markers = end.log_end > end.mirrored_end;
    StopDetails {
        producer_reset: Some(end.log_end),
        cutoff: Cutoff {
            source_end: progress.source_end,
            failure: progress.unresolved_failure.clone(),
            changed_ms: progress.changed_ms,
            complete_ms: progress.complete_ms.filter(|_| !has_markers),
            ..Cutoff::default()
        },
    }
}

/// Waits for every replica, even outside the ISR. The source may use the epochs of the truncated
/// records for other records, so a replica that returned later could not detect that it diverges.
async fn finish_truncation(copy: &Arc<PartitionCopy>) -> Result<Interruption, MirrorError> {
    copy.check_responsive()?;
    let silent = copy.access(|copy| copy.partition.silent_followers(copy.leader_epoch)).await??;
    if silent.is_empty() {
        return Ok(Interruption::Report(Event::Truncated, None));
    }
    Err(MirrorError::Unavailable(format!(
        "The replicas on the brokers {silent:?} have not truncated their logs yet. Start these \
         brokers, or reassign the partition."
    )))
}
