//! Reads the records for the next journal object from the local logs.
use std::sync::Arc;

use crate::keys::partition_path;
use bytes::Bytes;
use ottla_wire::records::crc32c;

use super::members::QueuedMember;
use super::object::{IndexEntry, ObjectIndex};
use super::unless_hung::UnlessHung;
use crate::batches::{BatchReader, Chunk};
use crate::error::{Error, Result};
use crate::lineage::end_in_epoch;
use crate::storage::with_locked_log;
use crate::traits::{JournaledOffsets, LeaderLog};

/// The result of reading a member's log.
#[derive(Debug)]
pub(super) enum GatherOutcome {
    /// There is nothing to upload, or leadership has ended.
    Nothing,
    Records(Contribution),
    /// The member cannot continue without a snapshot, because its records are unreadable or it is
    /// already waiting for one.
    NeedsSnapshot,
}

/// One member's contribution to a journal object.
#[derive(Debug)]
pub(super) struct Contribution {
    chunk: Chunk,
    crc: u32,
    log_start: i64,
    /// True if the log has no further records to upload.
    pub(super) is_drained: bool,
}

impl Contribution {
    pub(super) fn offsets(&self) -> JournaledOffsets {
        let end = self.chunk.offsets.end;
        JournaledOffsets { end, log_start: self.log_start.min(end) }
    }
}

/// Reads about `bytes_max` bytes from the logs, dividing the space equally if they have more.
/// Members that do not fit are omitted from the result. Blocks on disk I/O.
pub(super) fn gather<L: LeaderLog>(
    queued_members: Vec<(QueuedMember, Arc<L>)>,
    bytes_max: usize,
) -> Vec<(QueuedMember, Arc<L>, GatherOutcome)> {
    let found: Vec<_> =
        queued_members.iter().map(|(queued, log)| pending_batches(queued, log.as_ref())).collect();
    let sizes = found.iter().flatten().flatten().map(|(batches, _)| batches.bytes());
    let bytes_per_member = member_byte_limit(sizes.collect(), bytes_max);
    let mut outcomes = Vec::new();
    let mut bytes = 0;
    for ((queued, log), found) in queued_members.into_iter().zip(found) {
        if bytes >= bytes_max {
            break;
        }
        let contribution = found.and_then(|found| {
            let Some((mut batches, log_start)) = found else { return Ok(None) };
            let chunk = batches.read(bytes_per_member);
            // A follower may truncate its log, so the bytes are valid only if this broker is still
            // the leader.
            with_locked_log(&UnlessHung(log.as_ref()), |_| Ok(()))?;
            let chunk = chunk?;
            let crc = crc32c(&chunk.bytes);
            Ok(Some(Contribution { chunk, crc, log_start, is_drained: batches.is_done() }))
        });
        let outcome = match contribution {
            Ok(Some(contribution)) => {
                bytes += contribution.chunk.bytes.len();
                GatherOutcome::Records(contribution)
            }
            Ok(None) | Err(Error::Cancelled) => GatherOutcome::Nothing,
            Err(Error::Conflict) => GatherOutcome::NeedsSnapshot,
            Err(error) => {
                tracing::warn!(partition = %partition_path(queued.key), %error, "cannot read records for the journal: they will be uploaded with the next \
                     snapshot");
                GatherOutcome::NeedsSnapshot
            }
        };
        outcomes.push((queued, log, outcome));
    }
    outcomes
}

/// Returns the batches that have not been uploaded, and the log start offset. Returns
/// [`Error::Conflict`] if a snapshot is needed first.
fn pending_batches(
    queued: &QueuedMember,
    log: &impl LeaderLog,
) -> Result<Option<(BatchReader, i64)>> {
    let log = &UnlessHung(log);
    let pending = with_locked_log(log, |log| {
        let stored = queued.stored;
        let end = end_in_epoch(log, queued.leader_epoch);
        let log_start = log.log_start_offset().min(end);
        if stored.covers(JournaledOffsets { end, log_start }) {
            return Ok(None);
        }
        if queued.is_waiting || stored.end < log.local_log_start_offset() {
            return Err(Error::Conflict);
        }
        Ok(Some((stored.end..end.max(stored.end), log_start)))
    })?;
    let Some((offsets, log_start)) = pending else { return Ok(None) };
    Ok(Some((BatchReader::open(log, offsets)?, log_start)))
}

/// Returns the largest per-member limit at which everything fits. Space that small members do not
/// use goes to the others.
fn member_byte_limit(mut sizes: Vec<usize>, bytes_max: usize) -> usize {
    sizes.sort_unstable();
    let mut left = bytes_max;
    for (index, size) in sizes.iter().enumerate() {
        let limit = left / (sizes.len() - index);
        if *size > limit {
            return limit;
        }
        left -= size;
    }
    bytes_max
}

/// Encodes a journal object from the members' shares.
pub(super) fn encode(contributions: &[(QueuedMember, Contribution)], time_ms: i64) -> Bytes {
    let mut position = 0;
    let entry = |(queued, contribution): &(QueuedMember, Contribution)| {
        let Chunk { offsets, bytes, .. } = &contribution.chunk;
        position += bytes.len() as u64;
        IndexEntry {
            partition: queued.key,
            leader_epoch: queued.leader_epoch,
            log_start: contribution.offsets().log_start,
            offsets: offsets.clone(),
            position: position - bytes.len() as u64,
            bytes: bytes.len(),
            crc: contribution.crc,
        }
    };
    let mut entries: Vec<IndexEntry> = contributions.iter().map(entry).collect();
    entries.sort_unstable_by_key(|entry| entry.partition);
    assert!(
        entries.is_sorted_by(|one, next| one.partition < next.partition),
        "a journal object has one entry per partition"
    );
    let mut object = ObjectIndex { time_ms, entries, fenced: Vec::new() }.encode();
    object.reserve_exact(position as usize);
    for (_, contribution) in contributions {
        object.extend_from_slice(&contribution.chunk.bytes);
    }
    object.into()
}
