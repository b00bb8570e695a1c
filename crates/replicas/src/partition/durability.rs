//! Decides when `ottla.durability=auto` syncs, and which requests wait for the disk.
//!
//! A replica syncs unless it and the in-sync replicas are on at least two machines. The high
//! watermark waits for every in-sync replica, so a committed record is then either on disk or in the
//! memory of two machines. The leader decides with the ISR that the controller has confirmed, before
//! it advances the high watermark with that ISR. A replica that starts to sync flushes at once,
//! because it may now have the only copy of earlier records.

use std::sync::Arc;
use std::time::Duration;

use ottla_log::{Durability, Log};

use super::Partition;
use super::state::PartitionState;
use crate::waiters::{Waiter, WakeCondition};

/// How long a lookup waits for a sync before it uses the current high watermark.
const SYNC_WAIT_MAX: Duration = Duration::from_secs(1);

impl Partition {
    /// Tells the log whether another machine has its records. Call this whenever the ISR changes.
    pub(super) fn update_remote_copy(self: &Arc<Self>, state: &mut PartitionState) {
        let isr = state.leadership.assignment.isr.iter().copied();
        let has_remote_copy = self.cluster.image().has_other_machine(self.identity.broker_id, isr);
        let Some(log) = &mut state.log else { return };
        let did_sync = log.syncs();
        log.set_has_remote_copy(has_remote_copy);
        if did_sync && !log.syncs() {
            self.waiters.committed(log.log_end_offset());
        } else if !did_sync && log.waits_for_flush() {
            self.request_awaited_flush();
        }
    }

    /// Waits until the records appended so far are on disk. A producer that was acknowledged
    /// before the sync then finds its records below the high watermark, as it would in Kafka.
    pub async fn earlier_appends_synced(&self) {
        let Some(end) = self.unsynced_end() else { return };
        let synced = async {
            loop {
                let waiter = Waiter::for_commit();
                let _registration = self.waiters.register(&waiter, WakeCondition::Committed(end));
                if self.current_summary().durable_end.is_none_or(|durable| durable >= end) {
                    return;
                }
                waiter.woken().await;
            }
        };
        let _ = tokio::time::timeout(SYNC_WAIT_MAX, synced).await;
    }
}

/// Returns true if the log's disk no longer delays the acknowledgment of the records below `offset`.
pub(super) fn is_flushed(log: &Log, offset: i64, required_acks: i16) -> bool {
    let config = log.config();
    if log.syncs() {
        if log.durable_end() >= offset {
            return true;
        }
        if config.durability == Durability::Fsync || required_acks == -1 || log.is_backlogged() {
            return false;
        }
    }
    config.flush_messages == i64::MAX || offset - log.recovery_point() < config.flush_messages
}
