//! A seeded simulation of one partition's batches against brokers that hang, fail and change
//! leadership.

use std::collections::VecDeque;

use bytes::Bytes;
use ottla_clock::Random;
use ottla_clock::SeededRandom;
use ottla_wire::ErrorCode;
use ottla_wire::records::{Batch, RECORDS_BYTES_MAX};

use super::*;
use crate::batch_action::{BatchAction, BatchContext, is_unwritten, next_action};
use crate::delivery::{BatchResult, Delivery};

const SEEDS: std::ops::Range<u64> = 0..2_000;
const STEPS: u32 = 400;
const NODES: i32 = 2;
const REQUESTS_MAX: usize = 5;
/// Number of steps within which all batches must complete after the faults stop.
const RECOVERY_STEPS_MAX: u32 = 2_000;

/// A batch in the log.
struct LoggedBatch {
    epoch: i16,
    first: i32,
    last: i32,
    values: Vec<u32>,
}

/// The log shared by all replicas, with a broker's sequence checks.
#[derive(Default)]
struct Log {
    batches: Vec<LoggedBatch>,
    /// Number of batches acknowledged to the producer. The next leader may lack any later batches.
    committed: usize,
}

impl Log {
    fn append(&mut self, bytes: &Bytes) -> ErrorCode {
        let batch = Batch::first(bytes).expect("a batch");
        let epoch = batch.producer_epoch;
        let first = batch.base_sequence;
        let last = batch.last_sequence();
        if let Some(newest) = self.batches.last() {
            let known = newest.epoch;
            let expected = newest.last + 1;
            let remembered = self.batches.iter().rev().take(5).filter(|old| old.epoch == known);
            if epoch == known
                && remembered.into_iter().any(|old| (old.first, old.last) == (first, last))
            {
                return ErrorCode::None;
            }
            if epoch < known {
                return ErrorCode::InvalidProducerEpoch;
            }
            if first != if epoch == known { expected } else { 0 } {
                return ErrorCode::OutOfOrderSequenceNumber;
            }
        }
        let records = batch.records(RECORDS_BYTES_MAX).expect("readable");
        let value = |value: &[u8]| u32::from_be_bytes(value[..4].try_into().expect("four bytes"));
        let values = records
            .views()
            .map(|record| value(record.expect("readable").value.expect("the record has a value")));
        self.batches.push(LoggedBatch { epoch, first, last, values: values.collect() });
        ErrorCode::None
    }

    fn values(&self) -> Vec<u32> {
        self.batches.iter().flat_map(|batch| batch.values.iter().copied()).collect()
    }
}

/// An in-flight request, and its response once the broker has handled it.
struct InFlightRequest {
    batch: SealedBatch,
    response: Option<ErrorCode>,
}

struct Run {
    rng: SeededRandom,
    accumulator: Accumulator,
    identity: ProducerIdentity,
    now: Millis,
    log: Log,
    leader: i32,
    /// The leader as known to the producer.
    known_leader: i32,
    /// Requests to each node, in order.
    in_flight: [VecDeque<InFlightRequest>; NODES as usize],
    /// Requests from closed connections that their broker may still read.
    late: Vec<(i32, Bytes)>,
    completions: Vec<PendingDelivery>,
}

impl Run {
    fn chance(&self, percent: u64) -> bool {
        self.rng.below(100) < percent
    }

    fn any_node(&self) -> i32 {
        i32::try_from(self.rng.below(NODES as u64)).expect("within the size limit")
    }

    fn send(&mut self) {
        let known_leader = self.known_leader;
        let leader = |_: &TopicPartition| Some(known_leader);
        let requests = self.in_flight.each_ref().map(VecDeque::len);
        let may_send = |node: i32| requests[node as usize] < REQUESTS_MAX;
        let routes =
            DrainContext { may_send: &may_send, ..drain_context(&leader, Some(self.identity)) };
        let drained = self.accumulator.drain(self.now, &routes);
        if drained.needs_new_epoch {
            self.identity = self.identity.next().expect("the epoch is not exhausted");
        }
        for batch in drained.by_leader.into_values().flatten() {
            self.in_flight[known_leader as usize]
                .push_back(InFlightRequest { batch, response: None });
        }
    }

    /// Makes the node handle its next request.
    fn serve(&mut self, node: i32) {
        let is_leader = node == self.leader;
        let is_moved = self.chance(10);
        let unread =
            self.in_flight[node as usize].iter_mut().find(|request| request.response.is_none());
        let Some(request) = unread else { return };
        request.response = Some(if is_leader {
            match self.log.append(&request.batch.bytes) {
                // The batch is written, but leadership moves before it is replicated, or
                // replication is slow.
                ErrorCode::None if is_moved && self.now.is_multiple_of(2) => {
                    ErrorCode::NotLeaderOrFollower
                }
                ErrorCode::None if is_moved => ErrorCode::RequestTimedOut,
                ErrorCode::None => {
                    self.log.committed = self.log.batches.len();
                    ErrorCode::None
                }
                rejected => rejected,
            }
        } else {
            ErrorCode::NotLeaderOrFollower
        });
    }

    /// Delivers the node's next response to the producer.
    fn deliver_response(&mut self, node: i32) {
        let in_flight = &mut self.in_flight[node as usize];
        let Some(InFlightRequest { mut batch, response: Some(code) }) =
            in_flight.pop_front_if(|request| request.response.is_some())
        else {
            return;
        };
        batch.may_be_written |= code.is_error() && !is_unwritten(code);
        let context = BatchContext {
            code,
            record_count: 1,
            retries_left: !batch.completion.is_complete(),
            is_next: Some(self.accumulator.is_next(&batch)),
            is_transactional: false,
        };
        match next_action(&context) {
            BatchAction::Done | BatchAction::Duplicate => {
                self.accumulator.complete(&batch);
                batch
                    .completion
                    .complete(BatchResult::Appended { base_offset: 0, append_time: None });
            }
            BatchAction::Retry => self.retry_batch(batch),
            BatchAction::RetryWithNewEpoch => {
                self.accumulator.mark_sequence_mismatch(&batch.partition);
                self.retry_batch(batch);
            }
            BatchAction::Split | BatchAction::Fail => {
                self.accumulator.abandon(&batch);
                batch.completion.fail(code.into());
            }
        }
    }

    fn retry_batch(&mut self, batch: SealedBatch) {
        if batch.completion.is_complete() {
            self.accumulator.abandon(&batch);
        } else {
            self.accumulator.requeue(&batch.order.clone(), vec![batch]);
        }
    }

    /// Closes the connection to a node, which may still handle the requests it has received.
    fn disconnect(&mut self, node: i32) {
        for InFlightRequest { mut batch, response } in
            std::mem::take(&mut self.in_flight[node as usize])
        {
            if response.is_none() && self.chance(50) {
                self.late.push((node, batch.bytes.clone()));
            }
            batch.may_be_written = true;
            self.retry_batch(batch);
        }
    }

    /// Elects the other node. It has all acknowledged batches and some of the rest.
    fn elect(&mut self) {
        self.leader = NODES - 1 - self.leader;
        let uncertain = self.log.batches.len() - self.log.committed;
        if self.chance(30) && uncertain > 0 {
            let kept = self.log.committed + self.rng.below(uncertain as u64) as usize;
            self.log.batches.truncate(kept);
        }
    }

    fn read_late(&mut self) {
        if !self.late.is_empty() {
            let (node, bytes) = self.late.remove(0);
            if node == self.leader {
                self.log.append(&bytes);
            }
        }
    }

    fn add(&mut self) {
        let number = u32::try_from(self.completions.len()).expect("the count fits in a u32");
        let value = [number.to_be_bytes(); 10].concat();
        let content = RecordContent { timestamp: 1, key: None, value: Some(&value), headers: &[] };
        let memory = Arc::new(Semaphore::new(1)).try_acquire_owned().ok();
        let key = TopicPartition::new("t", 0);
        let added = self.accumulator.add(&key, &content, &mut { memory }, self.now);
        self.completions.push(added.expect("valid").expect("memory was reserved").delivery);
    }

    fn step(&mut self) {
        let node = self.any_node();
        match self.rng.below(100) {
            0..25 => self.add(),
            25..50 => self.send(),
            50..70 => self.serve(node),
            70..88 => self.deliver_response(node),
            88..90 => self.disconnect(node),
            90..91 => self.elect(),
            91..94 => self.known_leader = self.leader,
            94..96 => self.read_late(),
            _ => {
                self.now += self.rng.below(60);
                self.accumulator.expire(self.now);
            }
        }
    }

    /// Runs without faults until all batches have completed.
    fn finish(&mut self) {
        self.known_leader = self.leader;
        for _ in 0..RECOVERY_STEPS_MAX {
            if self.accumulator.is_empty() {
                return;
            }
            self.send();
            for node in 0..NODES {
                self.serve(node);
                self.deliver_response(node);
            }
        }
        panic!("batches still pending: {:?}", self.accumulator);
    }
}

#[tokio::test]
async fn records_are_written_once_and_in_order_whatever_fails() {
    for seed in SEEDS {
        let batch_config = BatchConfig { batch_size: 200, linger: 0, ..config() };
        let mut run = Run {
            rng: SeededRandom::new(seed),
            accumulator: Accumulator::new(batch_config),
            identity: IDENTITY,
            now: 0,
            log: Log::default(),
            leader: 0,
            known_leader: 0,
            in_flight: Default::default(),
            late: Vec::new(),
            completions: Vec::new(),
        };
        for _ in 0..STEPS {
            run.step();
        }
        run.finish();
        let values = run.log.values();
        assert!(values.is_sorted_by(|one, next| one < next), "seed {seed}: {values:?}");
        for (number, pending) in (0..).zip(run.completions) {
            assert!(pending.completion.is_complete(), "seed {seed}: {number}");
            let written = Delivery::from(pending).await;
            assert!(
                written.is_err() || values.contains(&number),
                "seed {seed}: record {number} was lost"
            );
        }
    }
}
