//! Reads the records for the next journal object from the local logs.
use std::sync::Arc;

use crate::keys::partition_path;
use bytes::Bytes;
use ottla_wire::records::crc32c;

use super::members::Turn;
use super::object::{Entry, Index};
use crate::batches::{Batches, Chunk};
use crate::error::{Error, Result};
use crate::lineage::end_in_epoch;
use crate::seams::{Journaled, LeaderLog};
use crate::storage::locked;

/// The result of reading one member's log.
#[derive(Debug)]
pub(super) enum Gathered {
    /// There is nothing to upload, or leadership has ended.
    Nothing,
    Share(Share),
    /// The member cannot continue without a snapshot, because its records are unreadable or it is
    /// already waiting for one.
    NeedsSnapshot,
}

/// One member's contribution to a journal object.
#[derive(Debug)]
pub(super) struct Share {
    chunk: Chunk,
    log_start: i64,
    /// True if the log has no further records to upload.
    pub(super) is_all: bool,
}

impl Share {
    pub(super) fn reach(&self) -> Journaled {
        let end = self.chunk.offsets.end;
        Journaled { end, log_start: self.log_start.min(end) }
    }
}

/// Reads about `bytes_max` bytes from the logs, dividing the space equally if they have more.
/// Members that do not fit are omitted from the result. Blocks on disk I/O.
pub(super) fn gather<L: LeaderLog>(
    turns: Vec<(Turn, Arc<L>)>,
    bytes_max: usize,
) -> Vec<(Turn, Arc<L>, Gathered)> {
    let found: Vec<_> = turns.iter().map(|(turn, log)| find(turn, log.as_ref())).collect();
    let sizes = found.iter().flatten().flatten().map(|(batches, _)| batches.bytes());
    let share_bytes = share_bytes(sizes.collect(), bytes_max);
    let mut outcomes = Vec::new();
    let mut bytes = 0;
    for ((turn, log), found) in turns.into_iter().zip(found) {
        if bytes >= bytes_max {
            break;
        }
        let share = found.and_then(|found| {
            let Some((mut batches, log_start)) = found else { return Ok(None) };
            let chunk = batches.read(share_bytes);
            // A follower may truncate its log, so the bytes are valid only if this broker is still
            // the leader.
            locked(log.as_ref(), |_| Ok(()))?;
            Ok(Some(Share { chunk: chunk?, log_start, is_all: batches.is_done() }))
        });
        let outcome = match share {
            Ok(Some(share)) => {
                bytes += share.chunk.bytes.len();
                Gathered::Share(share)
            }
            Ok(None) | Err(Error::Over) => Gathered::Nothing,
            Err(Error::Contended) => Gathered::NeedsSnapshot,
            Err(error) => {
                tracing::warn!(partition = %partition_path(turn.key), %error, "cannot read records for the journal: they will be uploaded with the next \
                     snapshot");
                Gathered::NeedsSnapshot
            }
        };
        outcomes.push((turn, log, outcome));
    }
    outcomes
}

/// Returns the batches that have not been uploaded, and the log start offset. Returns
/// [`Error::Contended`] if a snapshot is needed first.
fn find(turn: &Turn, log: &impl LeaderLog) -> Result<Option<(Batches, i64)>> {
    locked(log, |log| {
        let stored = turn.stored;
        let end = end_in_epoch(log, turn.leader_epoch);
        let log_start = log.log_start_offset().min(end);
        if stored.covers(Journaled { end, log_start }) {
            return Ok(None);
        }
        if turn.is_waiting || stored.end < log.local_log_start_offset() {
            return Err(Error::Contended);
        }
        Ok(Some((Batches::of(log, stored.end..end.max(stored.end))?, log_start)))
    })
}

/// Returns the largest per-member limit at which everything fits. Space that small members do not
/// use goes to the others.
fn share_bytes(mut sizes: Vec<usize>, bytes_max: usize) -> usize {
    sizes.sort_unstable();
    let mut left = bytes_max;
    for (index, size) in sizes.iter().enumerate() {
        let share = left / (sizes.len() - index);
        if *size > share {
            return share;
        }
        left -= size;
    }
    bytes_max
}

/// Encodes a journal object from the members' shares.
pub(super) fn encode(shares: &[(Turn, Share)], time_ms: i64) -> Bytes {
    let mut position = 0;
    let entry = |(turn, share): &(Turn, Share)| {
        let Chunk { offsets, bytes, .. } = &share.chunk;
        position += bytes.len() as u64;
        Entry {
            partition: turn.key,
            leader_epoch: turn.leader_epoch,
            log_start: share.reach().log_start,
            offsets: offsets.clone(),
            position: position - bytes.len() as u64,
            bytes: bytes.len(),
            crc: crc32c(bytes),
        }
    };
    let mut entries: Vec<Entry> = shares.iter().map(entry).collect();
    entries.sort_unstable_by_key(|entry| entry.partition);
    let mut object = Index { time_ms, entries, fenced: Vec::new() }.encode();
    object.reserve_exact(position as usize);
    for (_, share) in shares {
        object.extend_from_slice(&share.chunk.bytes);
    }
    object.into()
}
