//! Forged requests with IDs and epochs that no producer has. They must be rejected and have no
//! effect.

use ottla_log::Verification;
use ottla_transaction_coordinator::{Body, Response};
use ottla_wire::ErrorCode;
use ottla_wire::records::ProducerIdAndEpoch;

use super::cluster::{Cluster, GROUPS, IDS, TARGETS, partition};
use super::partition_log::ProducerBatch;
use super::producer_steps::{named, single};

impl Cluster {
    pub(super) fn send_forged_request(&mut self) {
        let id = self.rng.below(IDS + 1);
        let known = self.producers.iter().filter(|other| other.id == Some(id));
        let Some(known) = known.filter_map(|other| other.producer).next() else { return };
        let ProducerIdAndEpoch { producer_id, producer_epoch } = known;
        // An epoch that is never reached, or an unknown producer ID.
        let unreached = producer_epoch.checked_add(10_000).filter(|_| self.rng.one_in(2));
        let claimed = match unreached {
            Some(producer_epoch) => ProducerIdAndEpoch { producer_id, producer_epoch },
            None => ProducerIdAndEpoch { producer_id: producer_id + 10_000, producer_epoch },
        };
        self.forged += 1;
        let target = self.rng.below(TARGETS as u64) as usize;
        if target >= GROUPS && self.rng.one_in(4) {
            return self.write_unverified(claimed, target - GROUPS);
        }
        let producer = named(id, claimed);
        let partitions = partition(target);
        let client_version = if self.version >= 2 { 2 } else { 0 };
        let before = self.coordinator.log.len();
        let crashes = self.coordinator.crashes;
        let response = self.coordinator.request(match self.rng.below(3) {
            0 => Body::End { producer, is_commit: self.rng.one_in(2), client_version },
            1 => Body::AddPartitions { producer, partitions, client_version },
            _ => Body::VerifyPartitions { producer, partitions },
        });
        let code = match response {
            None => return,
            Some(Response::Producer(Err(code)) | Response::Added(code)) => code,
            Some(Response::Verified(codes)) => single(&codes),
            other => panic!("unexpected response to a forged request: {other:?}"),
        };
        assert_ne!(code, ErrorCode::None, "{claimed:?} was accepted");
        let has_changed =
            self.coordinator.crashes == crashes && self.coordinator.log.len() != before;
        assert!(!has_changed, "a forged request changed the log");
    }

    /// Writes a transactional batch that was not verified with the coordinator.
    fn write_unverified(&mut self, producer: ProducerIdAndEpoch, index: usize) {
        let sent = ProducerBatch { producer, sequence: 0, is_transactional: true, message: 0 };
        let appended = self.partitions[index].append(&sent, Verification::Required(None));
        assert!(appended.is_err(), "{producer:?} started a hanging transaction");
    }
}
