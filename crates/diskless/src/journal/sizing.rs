//! Chooses the size limit of the next journal object. This module performs no I/O.
//!
//! One object is in flight at a time, so larger objects raise the throughput while a write's fixed
//! latency dominates. Once the network is the limit, they only delay every partition's
//! acknowledgments. The limit is therefore what the last large write transferred in a second.
use std::time::Duration;

/// The largest limit, as a multiple of the smallest. Encoding an object needs twice its size.
const GROWTH_MAX: usize = 4;
const WRITE_DURATION_TARGET: Duration = Duration::from_secs(1);

/// Returns the limit after a write of `bytes` has taken `duration`.
pub(super) fn next_limit(limit_min: usize, bytes: usize, duration: Duration) -> usize {
    let in_target = bytes as u128 * WRITE_DURATION_TARGET.as_micros() / duration.as_micros().max(1);
    usize::try_from(in_target).unwrap_or(usize::MAX).clamp(limit_min, GROWTH_MAX * limit_min)
}
