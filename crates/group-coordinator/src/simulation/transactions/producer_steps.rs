//! Producer actions: begin, write, commit, abort and restart.

use std::collections::{BTreeMap, BTreeSet};

use ottla_ids::ProducerEpoch;
use ottla_transaction_coordinator::request::InitProducerId;
use ottla_transaction_coordinator::{Body, Producer as Named, Response};
use ottla_wire::ErrorCode;
use ottla_wire::records::ProducerIdAndEpoch;

use super::cluster::{Cluster, GROUPS, TARGETS, name, partition};
use super::group_offsets::WriteOutcome;
use super::in_flight::InFlightBatch;
use super::invariants::{Message, TransactionOutcome};
use super::producer::{OpenTransaction, Tag};

const TIMEOUT_MS: i32 = 20_000;

impl Cluster {
    /// Sends a request to the transaction coordinator. The response may be lost, and the request may arrive twice.
    pub(super) fn send_request(&mut self, body: Body, faults: bool) -> Option<Response> {
        if faults && self.rng.one_in(12) {
            self.coordinator.request(body.clone());
        }
        let response = self.coordinator.request(body)?;
        (!(faults && self.rng.one_in(15))).then_some(response)
    }

    pub(super) fn act(&mut self, index: usize, faults: bool) {
        let Some(id) = self.producers[index].id else { return self.act_idempotent(index, faults) };
        let Some(producer) = self.producers[index].producer else {
            return self.init(index, id, faults);
        };
        let Some(open) = &self.producers[index].open else {
            let tag = self.outcomes.len() as Tag;
            self.outcomes.push(TransactionOutcome::NotCommitted);
            self.producers[index].open =
                Some(OpenTransaction { tag, added: BTreeSet::new(), ending: None });
            return;
        };
        match open.ending {
            Some(is_commit) => self.end(index, producer, is_commit, faults),
            None if open.added.is_empty() || (faults && !self.rng.one_in(3)) => {
                let target = self.rng.below(TARGETS as u64) as usize;
                self.write(index, producer, target, faults);
            }
            None => {
                let is_commit = !self.rng.one_in(3);
                let waits = self.producers[index].waits_for();
                match waits.filter(|_| is_commit) {
                    Some(partition) => self.send(index, producer, partition, faults),
                    None => self.end(index, producer, is_commit, faults),
                }
            }
        }
    }

    /// Runs one step of an idempotent, non-transactional producer.
    fn act_idempotent(&mut self, index: usize, faults: bool) {
        let Some(producer) = self.producers[index].producer else {
            let producer_id = self.coordinator.fresh_producer_id();
            return self.producers[index]
                .begin(ProducerIdAndEpoch { producer_id, producer_epoch: 0 });
        };
        let waits = self.producers[index].waits_for();
        let any = self.rng.below((TARGETS - GROUPS) as u64) as usize;
        self.send(index, producer, waits.filter(|_| !faults).unwrap_or(any), faults);
    }

    fn init(&mut self, index: usize, id: u64, faults: bool) {
        let expected = self.producers[index].expected;
        let keep_prepared = self.version >= 2 && expected.is_none() && self.rng.one_in(4);
        let request = InitProducerId {
            transactional_id: name(id),
            timeout_ms: TIMEOUT_MS,
            expected,
            enable_two_phase_commit: false,
            keep_prepared,
        };
        match self.send_request(Body::InitProducerId(request), faults) {
            Some(Response::KeptPrepared { producer, ongoing }) => {
                self.kept += 1;
                self.producers[index].begin(producer);
                self.producers[index].took_over = true;
                let incarnation = self.producers[index].incarnation;
                self.superseded.remove(&incarnation);
                // The application has decided the transaction's outcome externally.
                let ending = Some(self.rng.one_in(2));
                let open =
                    OpenTransaction { tag: self.tags[&ongoing], added: BTreeSet::new(), ending };
                self.producers[index].open = Some(open);
            }
            Some(Response::Producer(Ok(producer))) => {
                // Once an expired ID has been removed, the coordinator cannot know that the
                // producer was fenced.
                let is_fenced = self.producers[index].is_fenced && !self.forgets_ids;
                assert!(!is_fenced, "a fenced producer recovered with {expected:?}");
                self.supersede(index);
                self.producers[index].begin(producer);
            }
            Some(Response::Producer(Err(ErrorCode::ConcurrentTransactions))) | None => {}
            Some(Response::Producer(Err(ErrorCode::ProducerFenced))) if expected.is_some() => {
                self.restart(index);
            }
            other => panic!("unexpected response {other:?}"),
        }
    }

    fn write(&mut self, index: usize, producer: ProducerIdAndEpoch, target: usize, faults: bool) {
        let own = &self.producers[index];
        let Some(open) = &own.open else { return };
        self.tags.insert(producer, open.tag);
        // Up to `transaction.version` 1, the client adds each partition once per transaction. In
        // later versions, the broker adds it.
        if self.version < 2 && !open.added.contains(&target) && !self.add(index, target, faults) {
            return;
        }
        match target {
            group @ 0..GROUPS => self.commit_offsets(index, producer, group, faults),
            target => self.send(index, producer, target - GROUPS, faults),
        }
        if let Some(open) = &mut self.producers[index].open {
            open.added.insert(target);
        }
    }

    /// Adds a partition to the transaction. Returns false on failure.
    fn add(&mut self, index: usize, target: usize, faults: bool) -> bool {
        let own = &self.producers[index];
        let (Some(id), Some(producer)) = (own.id, own.producer) else { return false };
        let body = Body::AddPartitions {
            producer: named(id, producer),
            partitions: partition(target),
            client_version: if self.version >= 2 { 2 } else { 0 },
        };
        match self.send_request(body, faults) {
            Some(Response::Added(ErrorCode::None)) => {
                if self.producers[index].took_over {
                    self.supersede(index);
                }
                true
            }
            Some(Response::Added(code)) => {
                self.failed(index, code);
                false
            }
            _ => false,
        }
    }

    fn commit_offsets(
        &mut self,
        index: usize,
        producer: ProducerIdAndEpoch,
        group: usize,
        faults: bool,
    ) {
        let own = &self.producers[index];
        let (Some(id), Some(tag)) = (own.id, own.open.as_ref().map(|open| open.tag)) else {
            return;
        };
        let incarnation = own.incarnation;
        let mut guard = self.groups[group].verify(producer);
        if guard.is_some() && self.version >= 2 {
            if !self.add(index, group, faults) {
                return;
            }
            guard = self.groups[group].verify(producer);
        } else if guard.is_some() {
            let producer = named(id, producer);
            let partitions = partition(group);
            match self.send_request(Body::VerifyPartitions { producer, partitions }, faults) {
                Some(Response::Verified(codes)) => match single(&codes) {
                    ErrorCode::None => {}
                    code => return self.failed(index, code),
                },
                _ => return,
            }
        }
        match self.groups[group].write(producer, (id, tag), guard) {
            WriteOutcome::Done => {
                assert!(
                    !self.superseded.contains(&incarnation),
                    "a fenced producer committed offsets"
                );
                self.written_groups.entry(tag).or_default().insert(group);
            }
            WriteOutcome::Unknown => {}
            WriteOutcome::Rejected(code) => self.failed(index, code),
        }
    }

    /// Sends a new message or retries an unacknowledged one.
    fn send(&mut self, index: usize, producer: ProducerIdAndEpoch, partition: usize, faults: bool) {
        let number = self.messages.len() as u64;
        let own = &mut self.producers[index];
        let tag = own.open.as_ref().map(|open| open.tag);
        let sender = own.senders.entry(partition).or_default();
        let waiting = sender.unacknowledged.len();
        let is_new = sender.has_room() && (waiting == 0 || (faults && !self.rng.one_in(3)));
        let sent = if is_new {
            self.messages.push(Message { tag, partition, offset: None, is_acknowledged: false });
            sender.add(producer, number, tag.is_some())
        } else if faults && self.rng.one_in(4) {
            sender.unacknowledged[self.rng.below(waiting as u64) as usize]
        } else {
            sender.unacknowledged[0]
        };
        let id = own.id;
        let incarnation = own.incarnation;
        self.batches.push(InFlightBatch {
            index,
            incarnation,
            id,
            partition,
            sent,
            verification: None,
        });
    }

    fn end(&mut self, index: usize, producer: ProducerIdAndEpoch, is_commit: bool, faults: bool) {
        let own = &mut self.producers[index];
        let (Some(id), Some(open)) = (own.id, &mut own.open) else { return };
        open.ending = Some(is_commit);
        let tag = open.tag as usize;
        if is_commit {
            self.outcomes[tag] = TransactionOutcome::Unknown;
        }
        let client_version = if self.version >= 2 { 2 } else { 0 };
        let body = Body::End { producer: named(id, producer), is_commit, client_version };
        match self.send_request(body, faults) {
            Some(Response::Producer(Ok(next))) => {
                self.commits += usize::from(is_commit);
                self.outcomes[tag] = if is_commit {
                    TransactionOutcome::Committed
                } else {
                    TransactionOutcome::Aborted
                };
                let own = &mut self.producers[index];
                own.open = None;
                if client_version >= 2 {
                    own.begin(next);
                } else if own.waits_for().is_some() {
                    // The last batches may or may not have arrived, so the producer bumps its epoch
                    // (KIP-360).
                    own.senders.clear();
                    own.producer = None;
                    own.expected = Some(producer);
                }
            }
            Some(Response::Producer(Err(code))) => self.failed(index, code),
            _ => {}
        }
    }

    /// Handles an error by retrying, bumping the epoch or restarting.
    pub(super) fn failed(&mut self, index: usize, code: ErrorCode) {
        match code {
            ErrorCode::ConcurrentTransactions => {}
            ErrorCode::ProducerFenced
            | ErrorCode::InvalidProducerEpoch
            | ErrorCode::InvalidProducerIdMapping
            | ErrorCode::InvalidTxnState
            | ErrorCode::TransactionAbortable => {
                self.fenced += 1;
                let own = &self.producers[index];
                let before = own.producer;
                let is_fenced = self.superseded.contains(&own.incarnation);
                let continues = self.rng.one_in(if is_fenced { 4 } else { 2 });
                self.restart(index);
                if continues {
                    let own = &mut self.producers[index];
                    own.expected = before;
                    own.is_fenced = is_fenced;
                }
            }
            other => panic!("unexpected response {other:?}"),
        }
    }
}

/// Combines a producer ID and epoch with its transactional ID.
pub(super) fn named(id: u64, producer: ProducerIdAndEpoch) -> Named {
    let ProducerIdAndEpoch { producer_id, producer_epoch } = producer;
    Named { transactional_id: name(id), producer_id, producer_epoch: ProducerEpoch(producer_epoch) }
}

/// Returns the error code of the request's only partition.
pub(super) fn single(codes: &BTreeMap<String, BTreeMap<i32, ErrorCode>>) -> ErrorCode {
    let mut codes = codes.values().flat_map(BTreeMap::values);
    *codes.next().expect("an error code for the only partition")
}
