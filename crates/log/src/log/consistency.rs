//! The invariants of a log's in-memory state.
use ottla_ids::{LeaderEpoch, ProducerEpoch};
use ottla_wire::records::BatchHeader;

use super::{Log, Offsets};
use crate::epochs::EpochStart;

impl Log {
    /// Checks the offsets, leader epochs and producer state without accessing the disk. An offline
    /// log is exempt, because an operation may have failed halfway.
    ///
    /// # Errors
    /// Describes the first invariant that does not hold.
    pub fn check_consistency(&self) -> Result<(), String> {
        if self.is_offline() {
            return Ok(());
        }
        let Offsets { log_start, last_stable, high_watermark, log_end } = self.offsets();
        check_order(
            "log start <= last stable offset <= high watermark <= log end",
            &[log_start, last_stable, high_watermark, log_end],
        )?;
        check_order(
            "log start <= local log start <= high watermark",
            &[log_start, self.log_start, high_watermark],
        )?;
        check_order("recovery point <= log end", &[self.recovery_point, log_end])?;
        check_order("end of the records <= log end", &[self.records_end, log_end])?;
        check_order("active segment <= log end", &[self.active().base_offset(), log_end])?;
        let epochs = self.epochs.entries();
        if !epochs.is_sorted_by(EpochStart::precedes) {
            return Err(format!("the leader epochs are out of order: {epochs:?}"));
        }
        if let Some(latest) = epochs.last() {
            check_order("start of the latest epoch <= log end", &[latest.start_offset, log_end])?;
        }
        self.check_published()?;
        self.producers.check_consistency()
    }

    /// Asserts the order of the stored offsets. The last stable offset is derived from them.
    pub(super) fn assert_offsets_ordered(&self) {
        let Self { name, log_start, high_watermark, log_end, .. } = self;
        assert!(
            log_start <= high_watermark && high_watermark <= log_end,
            "high watermark {high_watermark} of {name} is outside {log_start}..={log_end}"
        );
    }

    /// Asserts that the epochs and producers reflect a batch that the leader has just written.
    pub(super) fn assert_applied(&self, header: &BatchHeader) {
        let name = &self.name;
        let epoch = LeaderEpoch(header.partition_leader_epoch);
        let latest = self.latest_epoch();
        assert!(
            epoch == LeaderEpoch::NONE || latest == Some(epoch),
            "the latest epoch of {name} is {latest:?} after an append in epoch {epoch}"
        );
        if header.has_producer_id() && header.is_transactional() && !header.is_control() {
            assert!(
                self.has_open_transaction(header.producer_id, ProducerEpoch(header.producer_epoch)),
                "{name} has no open transaction after appending {header:?}"
            );
        }
    }
}

fn check_order(expected: &str, offsets: &[i64]) -> Result<(), String> {
    if offsets.is_sorted() { Ok(()) } else { Err(format!("expected {expected}: {offsets:?}")) }
}
