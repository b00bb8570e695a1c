//! In-flight transaction markers, which can be delayed, duplicated, reordered or sent by a previous
//! coordinator.

use ottla_state_machine::Millis;
use ottla_time::MonotonicMillis;
use ottla_transaction_coordinator::{Markers, Partitions};
use ottla_wire::ErrorCode;
use ottla_wire::records::{EndedTransaction, ProducerIdAndEpoch};

use super::cluster::{Cluster, GROUPS, partition, targets_of};

#[derive(Clone)]
pub(super) struct InFlightMarker {
    markers: Markers,
    target: usize,
    /// Epoch of the coordinator that sent the marker.
    coordinator_epoch: i32,
    /// When a marker that was already delivered will be delivered again.
    repeated_at: Option<MonotonicMillis>,
}

impl Cluster {
    /// Delivers one marker, occasionally scheduling a duplicate. Returns false if no marker is in
    /// flight.
    pub(super) fn deliver_marker(&mut self, faults: bool) -> bool {
        let coordinator_epoch = self.coordinator.epoch();
        for markers in self.coordinator.take_markers() {
            for target in targets_of(&markers.partitions) {
                let markers = markers.clone();
                let repeated_at = None;
                self.markers.push(InFlightMarker {
                    markers,
                    target,
                    coordinator_epoch,
                    repeated_at,
                });
            }
            if markers.partitions.is_empty() {
                self.coordinator.written(&markers, Partitions::new());
            }
        }
        if self.markers.is_empty() {
            return false;
        }
        let at = self.rng.below(self.markers.len() as u64) as usize;
        if faults && self.markers[at].repeated_at.is_some_and(|at| at > self.coordinator.now) {
            return true;
        }
        let is_repeated = faults && self.rng.one_in(8);
        let marker = if is_repeated {
            let later = self.coordinator.now + self.rng.below(20_000) as Millis;
            let marker = self.markers[at].clone();
            self.markers[at].repeated_at = Some(later);
            marker
        } else {
            self.markers.swap_remove(at)
        };
        let is_ours = marker.coordinator_epoch == coordinator_epoch;
        // Before KIP-890, only a newer coordinator epoch distinguishes a late marker from the next
        // transaction's marker. A target that has not seen that epoch would accept the marker, as
        // it would in Kafka, so skip the delivery.
        let is_over =
            marker.markers.transaction_version < 2 && !self.coordinator.awaits(&marker.markers);
        if is_over && !self.knows_newer(&marker) {
            return true;
        }
        if self.write_marker(&marker) {
            // A former coordinator does not wait for this result.
            if is_ours {
                self.coordinator.written(&marker.markers, partition(marker.target));
            }
        } else if is_ours && !is_repeated {
            // The target's broker crashed or has not committed the marker, so the writer retries.
            self.markers.push(marker);
        }
        true
    }

    /// Returns true if a later coordinator has written to the target for the same producer.
    fn knows_newer(&self, marker: &InFlightMarker) -> bool {
        let log = match marker.target {
            group @ 0..GROUPS => self.groups[group].log(),
            target => &self.partitions[target - GROUPS],
        };
        let known = log.coordinator_epoch(marker.markers.producer_id);
        known.is_some_and(|known| known > marker.coordinator_epoch)
    }

    /// Returns true if the target has this marker, or a later one.
    fn write_marker(&mut self, marker: &InFlightMarker) -> bool {
        let markers = &marker.markers;
        let ended = EndedTransaction {
            producer: ProducerIdAndEpoch {
                producer_id: markers.producer_id,
                producer_epoch: markers.producer_epoch.0,
            },
            is_commit: markers.is_commit,
            coordinator_epoch: marker.coordinator_epoch,
            transaction_version: markers.transaction_version,
        };
        let marked = match marker.target {
            group @ 0..GROUPS => self.groups[group].write_marker(ended),
            target => self.partitions[target - GROUPS]
                .write_marker(ended)
                .map(|appended| appended.is_committed),
        };
        match marked {
            Ok(is_committed) => is_committed,
            Err(ErrorCode::InvalidProducerEpoch) => true,
            Err(ErrorCode::TransactionCoordinatorFenced) => {
                assert!(
                    marker.coordinator_epoch < self.coordinator.epoch(),
                    "the current coordinator was fenced"
                );
                false
            }
            Err(other) => panic!("unexpected error {other:?}"),
        }
    }
}
