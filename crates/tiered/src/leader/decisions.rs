//! Decides when to copy a segment and how far retention advances the log start offset. Performs no
//! I/O.
use ottla_log::{LogConfig, TableHold, Tiering};

use crate::lineage::Piece;
use crate::metadata::SegmentIndex;

/// Returns true if a closed, stable segment has reached its copy lag (KIP-1241). `newer_bytes` is
/// the size of the log after the segment.
pub(super) fn is_due(tiering: &Tiering, config: &LogConfig, age_ms: i64, newer_bytes: u64) -> bool {
    let or = |lag: i64, local_retention: i64| if lag < 0 { local_retention } else { lag };
    let lag_ms = or(tiering.copy_lag_ms, tiering.effective_local_retention_ms(config));
    let lag_bytes = or(tiering.copy_lag_bytes, tiering.effective_local_retention_bytes(config));
    // A timestamp in the future would keep this and all later segments from being copied.
    (lag_ms >= 0 && (age_ms >= lag_ms || age_ms < 0))
        || u64::try_from(lag_bytes).is_ok_and(|lag_bytes| newer_bytes >= lag_bytes)
}

/// Returns the offset after the oldest pieces that exceed `retention.ms` or `retention.bytes` and
/// are not held for the topic's Iceberg table. `local_bytes` is the size of the local log after the
/// last piece.
pub(super) fn retained_from(
    index: &SegmentIndex,
    pieces: &[Piece],
    local_bytes: u64,
    config: &LogConfig,
    hold: Option<TableHold>,
    now_ms: i64,
) -> Option<i64> {
    if !config.cleanup_policy.delete {
        return None;
    }
    let mut bytes = local_bytes + pieces.iter().map(bytes_of).sum::<u64>();
    let expired = pieces.iter().take_while(|piece| {
        bytes -= bytes_of(piece);
        let age_ms = now_ms.saturating_sub(piece.segment.max_timestamp_ms);
        let is_held = |delay_ms: i64| {
            hold.is_some_and(|hold| {
                let copied_ms = index.started_ms(&piece.segment).unwrap_or(now_ms);
                hold.keeps(piece.offsets.end, copied_ms.saturating_add(delay_ms), now_ms)
            })
        };
        let is_too_old = config.retention_ms >= 0 && age_ms > config.retention_ms;
        let is_excess = u64::try_from(config.retention_bytes).is_ok_and(|kept| bytes >= kept);
        (is_too_old && !is_held(config.retention_ms)) || (is_excess && !is_held(0))
    });
    expired.last().map(|piece| piece.offsets.end)
}

/// Estimates a piece's size from its fraction of the segment's offsets, so that overlapping
/// segments are not counted twice.
fn bytes_of(piece: &Piece) -> u64 {
    let own = piece.offsets.end.abs_diff(piece.offsets.start);
    let all = piece.segment.end_offset.abs_diff(piece.segment.start_offset) + 1;
    (u128::from(piece.segment.bytes) * u128::from(own) / u128::from(all)) as u64
}
