//! The plan of a snapshot, made under the log's lock: its offsets, the pieces that may stay, and the batches to write.
//!
//! Old pieces followed by all later records are a valid log, however much the cleaner has taken from the local one.
//! Once a new piece lacks records, every old piece has to be compared with the log: the tombstone of a record that it
//! still has may be among the missing ones.
use std::path::PathBuf;

use ottla_log::{EpochStart, Log, ProducersAt};

use super::{Manifest, Piece};
use crate::batches::Batches;
use crate::error::{Error, Result};
use crate::lineage::{Lineage, end_in_epoch};

/// Tells the states of a log apart between which the cleaner has run. A log that moves counts anew.
pub(crate) type Compactions = (PathBuf, u64);

/// The demands of a leader on its next snapshot.
#[derive(Debug)]
pub(crate) struct Wish<'a> {
    pub(crate) previous: Option<&'a Manifest>,
    /// The previous snapshot was made of this log by this leader.
    pub(crate) is_own: bool,
    pub(crate) leader_epoch: i32,
    /// Takes the records above the high watermark too.
    pub(crate) reaches_log_end: bool,
    /// State of the log when the previous pieces were known to equal it.
    pub(crate) compared: Option<&'a Compactions>,
    /// Compares the old pieces whatever the log's policy.
    pub(crate) must_compare: bool,
    /// Puts the comparison off if it can: acknowledgements wait.
    pub(crate) is_urgent: bool,
    pub(crate) piece_bytes: usize,
}

/// A log at one moment.
#[derive(Debug)]
pub(crate) struct Plan {
    pub(crate) log_start: i64,
    pub(crate) start: i64,
    pub(crate) end: i64,
    pub(crate) epochs: Vec<EpochStart>,
    pub(crate) producers: ProducersAt,
    /// Producers at `start`, if that follows remote segments.
    pub(crate) remote_producers: Option<ProducersAt>,
    /// Old pieces, with the log's batches if they are to be compared.
    pub(crate) kept: Vec<(Piece, Option<Batches>)>,
    pub(crate) rest: Batches,
    pub(crate) compactions: Compactions,
    /// The pieces will equal the log.
    pub(crate) is_exact: bool,
    /// The previous snapshot has records that the log should have, and has not.
    pub(crate) drops_records: bool,
}

impl Plan {
    pub(crate) fn of(log: &Log, wish: &Wish<'_>) -> Result<Self> {
        let (log_start, log_end) = (log.log_start_offset(), end_in_epoch(log, wish.leader_epoch));
        if log_end < log.local_log_start_offset() {
            return Err(Error::Over);
        }
        let previous = wish.previous;
        let shared = previous.and_then(|previous| match wish.is_own {
            true => Some(previous.end.min(log_end)),
            false => Lineage::up_to(log.leader_epochs(), log_end).shared_end(&previous.lineage()),
        });
        let shared = shared.unwrap_or(-1);
        let start = first_in_pieces(log, previous, shared).min(log_end);
        // The high watermark of a new leader may be behind what was committed.
        let committed = log.high_watermark().max(shared).clamp(start, log_end);
        let end = if wish.reaches_log_end { log_end } else { committed };

        let mut pieces = usable_pieces(previous, start, shared);
        let after = |pieces: &[Piece]| pieces.last().map_or(start, |last| last.offsets.end)..end;
        let mut rest = Batches::of(log, after(&pieces))?;
        if !rest.is_done() {
            pieces.truncate(unmerged_count(&pieces, rest.bytes(), wish.piece_bytes));
            rest = Batches::of(log, after(&pieces))?;
        }
        let compactions = (log.directory().to_owned(), log.compactions());
        let is_known = pieces.is_empty() || wish.compared == Some(&compactions);
        let is_due = log.config().cleanup_policy.compact && !wish.is_urgent;
        let compares = !is_known && (wish.must_compare || is_due);
        let with_batches = |piece: Piece| {
            let offsets = piece.offsets.start.max(start)..piece.offsets.end;
            Ok((piece, compares.then(|| Batches::of(log, offsets)).transpose()?))
        };

        // Producer state cannot be compared, so it is not taken from another leader's snapshot that is in doubt.
        let is_trusted = wish.is_own || !wish.must_compare;
        let at_end = previous.filter(|previous| is_trusted && previous.end <= shared);
        let at_end = at_end.map(|previous| (previous.end, &previous.producers));
        let at_start = previous.filter(|previous| previous.start <= shared);
        let at_start = at_start.and_then(|it| Some((it.start, &it.remote.as_ref()?.producers)));
        let remote_producers = (start > log_start).then(|| log.producers_at(start, at_start));
        Ok(Self {
            log_start,
            start,
            end,
            epochs: Lineage::up_to(log.leader_epochs(), end).epochs,
            producers: log.producers_at(end, at_end)?,
            remote_producers: remote_producers.transpose()?,
            kept: pieces.into_iter().map(with_batches).collect::<Result<_>>()?,
            rest,
            compactions,
            is_exact: is_known || compares,
            drops_records: previous
                .is_some_and(|it| it.end > shared.max(log_start).max(it.log_start)),
        })
    }
}

/// The first offset that no remote segment holds.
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

/// The old pieces that hold the log's records from `start` on.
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

/// Number of pieces that stay before so many new bytes. A piece is written again only into one that is at least half
/// as large again, so both the copies of a record and the small pieces are logarithmic in number.
fn unmerged_count(pieces: &[Piece], new_bytes: usize, piece_bytes: usize) -> usize {
    let (mut count, mut bytes) = (pieces.len(), new_bytes);
    while let Some(last) = pieces[..count].last()
        && last.bytes <= 2 * bytes
        && last.bytes + bytes <= piece_bytes
    {
        (count, bytes) = (count - 1, bytes + last.bytes);
    }
    count
}
