//! Plans a snapshot: its offsets, the pieces to reuse, and the batches to upload.
//!
//! Old pieces followed by all later records form a valid log, no matter how much the local log has
//! been compacted. If a new piece has compaction gaps, however, every old piece must be compared
//! with the log. An old piece could otherwise keep a record whose tombstone was removed from the
//! new piece.
use std::path::PathBuf;

use ottla_ids::LeaderEpoch;
use ottla_log::{EpochStart, Log, ProducersAt};
use ottla_tiered::LockedLog;

use super::{Manifest, Piece};
use crate::batches::BatchReader;
use crate::error::{Error, Result};
use crate::lineage::{Lineage, end_in_epoch};
use crate::storage::with_locked_log;

/// A value that changes whenever a log is compacted. It includes the path because the count resets
/// when the log moves.
pub(crate) type CompactionVersion = (PathBuf, u64);

/// A leader's options for its next snapshot.
#[derive(Debug)]
pub(crate) struct PlanOptions<'a> {
    pub(crate) previous: Option<&'a Manifest>,
    /// True if this leader made the previous snapshot from this log.
    pub(crate) is_own: bool,
    pub(crate) leader_epoch: LeaderEpoch,
    /// Whether to include records above the high watermark.
    pub(crate) includes_uncommitted: bool,
    /// The log's compaction state when the previous pieces were last known to match it.
    pub(crate) verified_compactions: Option<&'a CompactionVersion>,
    /// Whether to compare the old pieces regardless of the cleanup policy.
    pub(crate) must_compare: bool,
    /// Whether to defer the comparison if possible, because acknowledgments are waiting.
    pub(crate) is_urgent: bool,
    pub(crate) piece_bytes: usize,
}

/// A point-in-time view of a log from which a snapshot is written.
#[derive(Debug)]
pub(crate) struct SnapshotPlan {
    pub(crate) log_start: i64,
    pub(crate) local_start: i64,
    pub(crate) start: i64,
    pub(crate) end: i64,
    pub(crate) epochs: Vec<EpochStart>,
    pub(crate) producers: ProducersAt,
    /// Producer state at `start`, if remote segments precede it.
    pub(crate) remote_producers: Option<ProducersAt>,
    /// Old pieces, with the log's batches if they are to be compared.
    pub(crate) reused: Vec<(Piece, Option<BatchReader>)>,
    pub(crate) rest: BatchReader,
    pub(crate) compactions: CompactionVersion,
    /// True if the pieces will match the log exactly.
    pub(crate) is_exact: bool,
    /// True if the previous snapshot has records that are unexpectedly missing from the log.
    pub(crate) drops_records: bool,
}

impl SnapshotPlan {
    /// Returns [`Error::Conflict`] if the log is compacted while its segments are being opened, or
    /// if retention deletes one of them first.
    pub(crate) fn new(log: &impl LockedLog, options: &PlanOptions<'_>) -> Result<Self> {
        let (mut plan, mut pieces, is_compacted) = with_locked_log(log, |log| {
            let (plan, pieces) = Self::without_batches(log, options)?;
            Ok((plan, pieces, log.config().cleanup_policy.compact))
        })?;
        let Self { start, end, .. } = plan;
        let after = |pieces: &[Piece]| pieces.last().map_or(start, |last| last.offsets.end)..end;
        plan.rest = BatchReader::open(log, after(&pieces))?;
        if !plan.rest.is_done() {
            pieces.truncate(unmerged_count(&pieces, plan.rest.bytes(), options.piece_bytes));
            plan.rest = BatchReader::open(log, after(&pieces))?;
        }
        let is_known = pieces.is_empty() || options.verified_compactions == Some(&plan.compactions);
        let is_due = is_compacted && !options.is_urgent;
        let compares = !is_known && (options.must_compare || is_due);
        plan.is_exact = is_known || compares;
        for piece in pieces {
            let offsets = piece.offsets.start.max(start)..piece.offsets.end;
            let batches = compares.then(|| BatchReader::open(log, offsets)).transpose()?;
            plan.reused.push((piece, batches));
        }
        if with_locked_log(log, |log| Ok(compaction_version(log)))? != plan.compactions {
            return Err(Error::Conflict);
        }
        Ok(plan)
    }

    /// Chooses the offsets. Also returns the old pieces that could be reused.
    fn without_batches(log: &Log, options: &PlanOptions<'_>) -> Result<(Self, Vec<Piece>)> {
        let log_start = log.log_start_offset();
        let log_end = end_in_epoch(log, options.leader_epoch);
        if log_end < log.local_log_start_offset() {
            return Err(Error::Cancelled);
        }
        let previous = options.previous;
        let shared = previous
            .and_then(|previous| {
                if options.is_own {
                    Some(previous.end.min(log_end))
                } else {
                    Lineage::up_to(log.leader_epochs(), log_end).shared_end(&previous.lineage())
                }
            })
            .unwrap_or(-1);
        let start = first_in_pieces(log, previous, shared).min(log_end);
        // A new leader's high watermark may lag behind what was committed.
        let committed = log.high_watermark().max(shared).clamp(start, log_end);
        let end = if options.includes_uncommitted { log_end } else { committed };

        // Producer state cannot be compared, so it is not reused from another leader's snapshot if
        // that snapshot is in doubt.
        let is_trusted = options.is_own || !options.must_compare;
        let at_end = previous
            .filter(|previous| is_trusted && previous.end <= shared)
            .map(|previous| (previous.end, &previous.producers));
        let at_start = previous
            .filter(|previous| previous.start <= shared)
            .and_then(|it| Some((it.start, &it.remote.as_ref()?.producers)));
        let remote_producers = (start > log_start).then(|| log.producers_at(start, at_start));
        let plan = Self {
            log_start,
            local_start: log.local_log_start_offset(),
            start,
            end,
            epochs: Lineage::up_to(log.leader_epochs(), end).epochs,
            producers: log.producers_at(end, at_end)?,
            remote_producers: remote_producers.transpose()?,
            reused: Vec::new(),
            rest: BatchReader::default(),
            compactions: compaction_version(log),
            is_exact: false,
            drops_records: previous
                .is_some_and(|it| it.end > shared.max(log_start).max(it.log_start)),
        };
        Ok((plan, usable_pieces(previous, start, shared)))
    }
}

fn compaction_version(log: &Log) -> CompactionVersion {
    (log.directory().to_owned(), log.compactions())
}

/// Returns the first offset that is not in a remote segment.
fn first_in_pieces(log: &Log, previous: Option<&Manifest>, shared: i64) -> i64 {
    let remote_end = match log.highest_remote_offset() {
        Some(highest) => Some(highest + 1),
        // Tiering has not run yet in this epoch.
        None => previous
            .filter(|it| log.tiering().is_some() && it.remote.is_some() && it.start <= shared)
            .map(|previous| previous.start),
    };
    remote_end.unwrap_or(0).max(log.local_log_start_offset())
}

/// Returns the old pieces that contain the log's records starting at `start`.
fn usable_pieces(previous: Option<&Manifest>, start: i64, shared: i64) -> Vec<Piece> {
    let all = previous.iter().flat_map(|previous| &previous.pieces);
    let usable = all.filter(|piece| start < piece.offsets.end && piece.offsets.end <= shared);
    let pieces: Vec<Piece> = usable.cloned().collect();
    if pieces.first().is_some_and(|first| first.offsets.start > start) {
        Vec::new()
    } else {
        pieces
    }
}

/// Returns how many pieces are kept rather than merged with `new_bytes` of new data. A piece is
/// merged only into a piece at least 1.5 times its size, so both the number of times a record is
/// uploaded and the number of small pieces are logarithmic.
fn unmerged_count(pieces: &[Piece], new_bytes: usize, piece_bytes: usize) -> usize {
    let mut count = pieces.len();
    let mut bytes = new_bytes;
    while let Some(last) = pieces[..count].last()
        && last.bytes <= 2 * bytes
        && last.bytes + bytes <= piece_bytes
    {
        count -= 1;
        bytes += last.bytes;
    }
    count
}
