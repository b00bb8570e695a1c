//! Decides when to copy a segment and how far retention advances the log start offset. Performs no
//! I/O.
use ottla_log::{LogConfig, TableHold, TieringConfig};

use crate::lineage::SegmentRange;
use crate::metadata::SegmentIndex;

/// Returns true if a closed, stable segment has reached its copy lag (KIP-1241). `newer_bytes` is
/// the size of the log after the segment.
pub(super) fn is_due(
    tiering: &TieringConfig,
    config: &LogConfig,
    age_ms: i64,
    newer_bytes: u64,
) -> bool {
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
    segment_ranges: &[SegmentRange],
    local_bytes: u64,
    config: &LogConfig,
    hold: Option<TableHold>,
    now_ms: i64,
) -> Option<i64> {
    if !config.cleanup_policy.delete {
        return None;
    }
    let mut bytes = local_bytes + segment_ranges.iter().map(bytes_of).sum::<u64>();
    let expired = segment_ranges.iter().take_while(|segment_range| {
        bytes -= bytes_of(segment_range);
        let age_ms = now_ms.saturating_sub(segment_range.segment.max_timestamp_ms);
        let is_held = |delay_ms: i64| {
            hold.is_some_and(|hold| {
                let copied_ms = index.started_ms(&segment_range.segment).unwrap_or(now_ms);
                hold.retains(segment_range.offsets.end, copied_ms.saturating_add(delay_ms), now_ms)
            })
        };
        let is_too_old = config.retention_ms >= 0 && age_ms > config.retention_ms;
        let is_excess = u64::try_from(config.retention_bytes).is_ok_and(|kept| bytes >= kept);
        (is_too_old && !is_held(config.retention_ms)) || (is_excess && !is_held(0))
    });
    expired.last().map(|segment_range| segment_range.offsets.end)
}

/// Estimates a piece's size from its fraction of the segment's offsets, so that overlapping
/// segments are not counted twice.
fn bytes_of(segment_range: &SegmentRange) -> u64 {
    let own = segment_range.offsets.end.abs_diff(segment_range.offsets.start);
    let all = segment_range.segment.end_offset.abs_diff(segment_range.segment.start_offset) + 1;
    (u128::from(segment_range.segment.bytes) * u128::from(own) / u128::from(all)) as u64
}
