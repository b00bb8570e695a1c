//! The records of a journal's next object, read from the logs.
use std::sync::Arc;

use bytes::Bytes;
use ottla_wire::records::crc32c;

use super::members::Turn;
use super::object::{Entry, Index};
use crate::batches::{Batches, Chunk};
use crate::error::{Error, Result};
use crate::lineage::end_in_epoch;
use crate::seams::{Journaled, LeaderLog};
use crate::storage::locked;

/// The outcome of a member's turn.
#[derive(Debug)]
pub(super) enum Gathered {
    /// The store lacks nothing, or the leadership is over.
    Nothing,
    Share(Share),
    /// Only a snapshot can go on: the records cannot be read, or the member waits for one.
    NeedsSnapshot,
}

/// The part of one member in an object.
#[derive(Debug)]
pub(super) struct Share {
    chunk: Chunk,
    log_start: i64,
    /// The log has no more.
    pub(super) is_all: bool,
}

impl Share {
    pub(super) fn reach(&self) -> Journaled {
        let end = self.chunk.offsets.end;
        Journaled { end, log_start: self.log_start.min(end) }
    }
}

/// Reads about `bytes_max` from the logs, in equal shares where they have more. Members without room get no outcome.
/// Blocks.
pub(super) fn gather<L: LeaderLog>(
    turns: Vec<(Turn, Arc<L>)>,
    bytes_max: usize,
) -> Vec<(Turn, Arc<L>, Gathered)> {
    let found: Vec<_> = turns.iter().map(|(turn, log)| find(turn, log.as_ref())).collect();
    let sizes = found.iter().flatten().flatten().map(|(batches, _)| batches.bytes());
    let share_bytes = share_bytes(sizes.collect(), bytes_max);
    let (mut outcomes, mut bytes) = (Vec::new(), 0);
    for ((turn, log), found) in turns.into_iter().zip(found) {
        if bytes >= bytes_max {
            break;
        }
        let share = found.and_then(|found| {
            let Some((mut batches, log_start)) = found else { return Ok(None) };
            let chunk = batches.read(share_bytes);
            // A follower truncates, so the bytes were the leader's only if it still leads.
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
                tracing::warn!(partition = %turn.key, %error, "cannot read records for the journal: they wait for a snapshot");
                Gathered::NeedsSnapshot
            }
        };
        outcomes.push((turn, log, outcome));
    }
    outcomes
}

/// The batches that the store lacks, and the log start. [`Error::Contended`] when the journal cannot take them.
fn find(turn: &Turn, log: &impl LeaderLog) -> Result<Option<(Batches, i64)>> {
    locked(log, |log| {
        let (stored, end) = (turn.stored, end_in_epoch(log, turn.leader_epoch));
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

/// The largest share with which all fit: what the small ones leave goes to the others.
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

/// The object with these shares.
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
