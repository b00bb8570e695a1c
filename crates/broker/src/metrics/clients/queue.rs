//! The queue of pushes for the collector. Adding never blocks: if the queue is full, the push is
//! dropped and counted.

use std::collections::VecDeque;
use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use ottla_coordinator_runtime::metrics::MetricsWriter;
use parking_lot::Mutex;
use tokio::sync::Notify;

/// Maximum total size of the queued pushes.
pub(super) const QUEUE_BYTES_MAX: usize = 16 << 20;

/// A single-consumer queue. Each push is a valid OTLP request, and so is any concatenation of
/// pushes.
#[derive(Debug, Default)]
pub struct ExportQueue {
    pending: Mutex<PendingPushes>,
    added: Notify,
    forwarded: AtomicU64,
    dropped: AtomicU64,
}

#[derive(Debug, Default)]
struct PendingPushes {
    pushes: VecDeque<Bytes>,
    bytes: usize,
}

impl ExportQueue {
    /// Adds a push if there is room.
    pub fn add(&self, push: Bytes) {
        let mut pending = self.pending.lock();
        if pending.bytes + push.len() > QUEUE_BYTES_MAX {
            self.count_dropped(1);
        } else if !push.is_empty() {
            pending.bytes += push.len();
            pending.pushes.push_back(push);
            self.added.notify_one();
        }
    }

    /// Waits for at least one push, then dequeues further pushes up to a total of `bytes_max`.
    pub async fn take(&self, bytes_max: usize) -> Vec<Bytes> {
        loop {
            let taken = self.pending.lock().take(bytes_max);
            if !taken.is_empty() {
                return taken;
            }
            self.added.notified().await;
        }
    }

    /// Counts pushes that the collector has accepted.
    pub fn count_forwarded(&self, pushes: usize) {
        self.forwarded.fetch_add(pushes as u64, Ordering::Relaxed);
    }

    /// Counts pushes that the collector will never get.
    pub fn count_dropped(&self, pushes: usize) {
        self.dropped.fetch_add(pushes as u64, Ordering::Relaxed);
    }

    pub(super) fn write(&self, metrics: &mut MetricsWriter<'_>) -> fmt::Result {
        let outcomes = [("forwarded", &self.forwarded), ("dropped", &self.dropped)];
        let outcomes =
            outcomes.map(|(name, count)| ([("outcome", name)], count.load(Ordering::Relaxed)));
        metrics.counters(
            "ottla_client_metrics_otlp_pushes",
            "Pushes for the collector",
            outcomes,
        )?;
        let bytes = self.pending.lock().bytes;
        metrics.gauge(
            "ottla_client_metrics_otlp_queue_bytes",
            "Bytes of pushes queued for the collector",
            bytes,
        )
    }
}

impl PendingPushes {
    fn take(&mut self, bytes_max: usize) -> Vec<Bytes> {
        let mut taken = Vec::new();
        let mut bytes = 0;
        while let Some(next) = self.pushes.front()
            && (taken.is_empty() || bytes + next.len() <= bytes_max)
        {
            bytes += next.len();
            taken.extend(self.pushes.pop_front());
        }
        self.bytes -= bytes;
        taken
    }
}
