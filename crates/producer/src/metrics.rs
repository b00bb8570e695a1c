//! Producer metrics. The sender records them per request, never per record.

use std::time::Duration;

use ottla_client_core::metrics::ClientKind::Producer;

use super::batch::SealedBatch;
use super::sender::Shared;

/// Records metrics for a request's batches. As in Kafka, retried records are counted again.
pub(super) fn record_sent_batches(shared: &Shared, batches: &[SealedBatch]) {
    let Some(mut meters) = shared.cluster.meters() else { return };
    let now = shared.now();
    for batch in batches {
        let records = u64::from(batch.count.unsigned_abs());
        meters.count(Producer, "record.send", records);
        meters.count(Producer, "record.retry", if batch.attempts > 0 { records } else { 0 });
        meters.sample(Producer, "record.queue.time", now.saturating_sub(batch.created_at) as f64);
        meters.sample(Producer, "batch.size", batch.bytes.len() as f64);
    }
}

/// Records a response's throttle time.
pub(super) fn record_throttle_time(shared: &Shared, time: Duration) {
    if let Some(mut meters) = shared.cluster.meters() {
        meters.sample(Producer, "produce.throttle.time", time.as_millis() as f64);
    }
}
