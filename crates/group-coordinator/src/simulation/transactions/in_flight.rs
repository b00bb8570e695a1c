//! In-flight batches, which can be lost, delayed, duplicated and reordered. As on a real broker,
//! they are verified before they are appended (KIP-890).

use ottla_log::Verification;
use ottla_wire::ErrorCode;

use super::cluster::{Cluster, GROUPS, partition};
use super::partition_log::ProducerBatch;
use super::producer_steps::{named, single};
use ottla_transaction_coordinator::{Body, Response};

/// A batch sent by one incarnation of a producer.
#[derive(Clone, Debug)]
pub(super) struct InFlightBatch {
    pub(super) index: usize,
    pub(super) incarnation: u64,
    pub(super) id: Option<u64>,
    pub(super) partition: usize,
    pub(super) sent: ProducerBatch,
    /// Set once the batch has been verified with the transaction coordinator.
    pub(super) verification: Option<Verification>,
}

impl Cluster {
    /// Advances one batch by a step. Returns false if no batch is in flight.
    pub(super) fn deliver(&mut self, faults: bool) -> bool {
        if self.batches.is_empty() {
            return false;
        }
        let at = self.rng.below(self.batches.len() as u64) as usize;
        if faults && self.rng.one_in(15) {
            self.batches.swap_remove(at);
            return true;
        }
        let is_repeated = faults && self.rng.one_in(10);
        let mut batch =
            if is_repeated { self.batches[at].clone() } else { self.batches.swap_remove(at) };
        let verification = match batch.verification {
            Some(verification) => verification,
            None => match self.verify(&batch, faults) {
                Some(Ok(verification)) => verification,
                Some(Err(code)) => {
                    self.handle_rejection(&batch, code);
                    return true;
                }
                None => return true,
            },
        };
        if batch.verification.is_none() && faults && self.rng.one_in(3) {
            // Other events may come before the append.
            batch.verification = Some(verification);
            self.batches.push(batch);
            return true;
        }
        self.append(&batch, verification, faults);
        true
    }

    /// Verifies a batch with the transaction coordinator. Returns `None` if there is no response.
    fn verify(
        &mut self,
        batch: &InFlightBatch,
        faults: bool,
    ) -> Option<Result<Verification, ErrorCode>> {
        let Some(id) = batch.id else { return Some(Ok(Verification::NotRequired)) };
        let adds = self.version >= 2;
        let guard = self.partitions[batch.partition].verify(&batch.sent, adds);
        if guard.is_none() {
            return Some(Ok(Verification::Required(None)));
        }
        let partitions = partition(GROUPS + batch.partition);
        let producer = named(id, batch.sent.producer);
        if !adds {
            let body = Body::VerifyPartitions { producer, partitions };
            let Some(Response::Verified(codes)) = self.send_request(body, faults) else {
                return None;
            };
            return Some(match single(&codes) {
                ErrorCode::None => Ok(Verification::Required(guard)),
                code => Err(code),
            });
        }
        let body = Body::AddPartitions { producer, partitions, client_version: 2 };
        match self.send_request(body, faults) {
            Some(Response::Added(ErrorCode::None)) => {}
            Some(Response::Added(code)) => return Some(Err(code)),
            _ => return None,
        }
        if self.is_current(batch) && self.producers[batch.index].took_over {
            self.supersede(batch.index);
        }
        // The previous transaction's marker may have removed the guard in the meantime.
        let guard = self.partitions[batch.partition].verify(&batch.sent, adds);
        Some(Ok(Verification::Required(guard)))
    }

    fn append(&mut self, batch: &InFlightBatch, verification: Verification, faults: bool) {
        match self.partitions[batch.partition].append(&batch.sent, verification) {
            Ok(appended) => {
                let message = &mut self.messages[batch.sent.message as usize];
                if appended.is_duplicate {
                    self.duplicates += 1;
                    assert_eq!(
                        message.offset,
                        Some(appended.offset),
                        "duplicate {batch:?} has a different offset"
                    );
                }
                message.offset = Some(appended.offset);
                let is_fenced = self.superseded.contains(&batch.incarnation);
                assert!(appended.is_duplicate || !is_fenced, "a fenced producer wrote {batch:?}");
                if appended.is_committed && !(faults && self.rng.one_in(12)) {
                    self.acknowledge(batch);
                }
            }
            Err(code) => self.handle_rejection(batch, code),
        }
    }

    /// Returns true if the sender has not restarted and still has the same epoch.
    fn is_current(&self, batch: &InFlightBatch) -> bool {
        let own = &self.producers[batch.index];
        own.incarnation == batch.incarnation && own.producer == Some(batch.sent.producer)
    }

    fn acknowledge(&mut self, batch: &InFlightBatch) {
        if !self.is_current(batch) {
            return;
        }
        if let Some(sender) = self.producers[batch.index].senders.get_mut(&batch.partition) {
            sender.acknowledge(&batch.sent);
            self.messages[batch.sent.message as usize].is_acknowledged = true;
        }
    }

    /// Handles a rejected batch. Errors for an already acknowledged batch are ignored.
    fn handle_rejection(&mut self, batch: &InFlightBatch, code: ErrorCode) {
        if !self.is_current(batch) {
            return;
        }
        let Some(sender) = self.producers[batch.index].senders.get(&batch.partition) else {
            return;
        };
        if !sender.waits_for(&batch.sent) {
            return;
        }
        if code == ErrorCode::OutOfOrderSequenceNumber {
            let is_next = sender.is_oldest(&batch.sent);
            assert!(!is_next, "{batch:?} is next but was rejected as out of order");
            return;
        }
        assert!(batch.id.is_some(), "{batch:?} was rejected with {code:?}");
        self.failed(batch.index, code);
    }
}
