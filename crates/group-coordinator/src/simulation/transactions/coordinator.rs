//! The test harness for the transaction coordinator in this simulation.

use std::ops::{Deref, DerefMut};

use bytes::Bytes;
use ottla_sim_support::Subject;
use ottla_state_machine::{Machine, Token};
use ottla_time::MonotonicMillis;
use ottla_wire::messages::{TransactionLogKey, TransactionLogValue};

use crate::harness::START_MS;
use ottla_transaction_coordinator::request::InitProducerId;
use ottla_transaction_coordinator::{
    Body, Config, Markers, Partitions, Record, Request, Response, TransactionCoordinator,
};

pub(super) struct Transactions(Config);

impl Subject for Transactions {
    type Machine = TransactionCoordinator;

    fn start(&self) -> TransactionCoordinator {
        TransactionCoordinator::new(self.0.clone())
    }

    fn round_trip(record: &Record) -> Record {
        let (key, value) = record.encode().expect("records encode");
        Record::decode(key, value).expect("records decode")
    }
}

pub(super) struct CoordinatorHarness {
    harness: ottla_sim_support::MachineHarness<Transactions>,
    next_producer_id: i64,
    /// In this leader epoch, markers have been dispatched for all transactions prepared before this
    /// offset.
    dispatched: i64,
    term: i32,
}

impl Deref for CoordinatorHarness {
    type Target = ottla_sim_support::MachineHarness<Transactions>;

    fn deref(&self) -> &Self::Target {
        &self.harness
    }
}

impl DerefMut for CoordinatorHarness {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.harness
    }
}

impl CoordinatorHarness {
    pub(super) fn new(config: Config) -> Self {
        let harness =
            ottla_sim_support::MachineHarness::new(Transactions(config), MonotonicMillis(START_MS));
        Self { harness, next_producer_id: 1_000, dispatched: 0, term: 0 }
    }

    pub(super) fn log_bytes(&self) -> Vec<(Bytes, Option<Bytes>)> {
        self.log.iter().map(|record| record.encode().expect("records encode")).collect()
    }

    /// Creates a transactional ID whose producer is already at `producer_epoch`.
    pub(super) fn create_at_epoch(&mut self, id: &str, producer_epoch: i16) {
        let value = TransactionLogValue {
            producer_id: self.fresh_producer_id(),
            producer_epoch,
            transaction_timeout_ms: 1,
            transaction_partitions: None,
            transaction_last_update_timestamp_ms: self.now.0,
            transaction_start_timestamp_ms: -1,
            ..TransactionLogValue::default()
        };
        let key = TransactionLogKey { transactional_id: id.to_owned() };
        self.harness.log.push(Record::Transaction { key, value: Some(value), value_version: 0 });
        self.harness.reload();
    }

    /// Returns the coordinator's leader epoch.
    pub(super) fn epoch(&self) -> i32 {
        self.crashes as i32
    }

    pub(super) fn fresh_producer_id(&mut self) -> i64 {
        self.next_producer_id += 1;
        self.next_producer_id
    }

    /// Sends a request. Returns `None` if the coordinator crashed or is waiting for replication.
    pub(super) fn request(&mut self, body: Body) -> Option<Response> {
        let response = self.submit(Request::from(body.clone()))?;
        if response != Response::NeedsProducerId {
            return Some(response);
        }
        let fresh_producer_id = Some(self.fresh_producer_id());
        self.submit(Request { body, fresh_producer_id })
    }

    fn submit(&mut self, request: Request) -> Option<Response> {
        let token = self.harness.submit(|_| request);
        self.harness.take_response(token)
    }

    /// Returns the markers that are ready to write and have not been dispatched in this leader
    /// epoch.
    pub(super) fn take_markers(&mut self) -> Vec<Markers> {
        if self.term != self.epoch() {
            self.term = self.epoch();
            self.dispatched = 0;
        }
        let end = self.committed_end() as i64;
        let markers = self.machine().markers(self.dispatched, end);
        self.dispatched = end;
        markers
    }

    /// Returns true while the transaction is not complete.
    pub(super) fn awaits(&self, marker: &Markers) -> bool {
        let at = marker.prepared_at;
        !self.machine().markers(at, at + 1).is_empty()
    }

    pub(super) fn written(&mut self, markers: &Markers, partitions: Partitions) {
        self.request(Body::MarkersWritten {
            transactional_id: markers.transactional_id.clone(),
            prepared_at: markers.prepared_at,
            partitions,
        });
    }

    /// Returns true if no transaction is open or about to end.
    pub(super) fn is_quiescent(&self) -> bool {
        let states = self.machine().transactions_by_state();
        states
            .keys()
            .all(|state| matches!(state.name(), "Empty" | "CompleteCommit" | "CompleteAbort"))
    }

    /// Checks that a coordinator loaded from the log makes the same decisions as the running
    /// coordinator.
    pub(super) fn check_reload(&mut self, ids: u64) {
        let now = self.now;
        let (running, loaded) = self.running_and_replayed();
        assert_eq!(running.transactions_by_state(), loaded.transactions_by_state());
        let init = |id: &str, keep_prepared| {
            Body::InitProducerId(InitProducerId {
                transactional_id: id.to_owned(),
                timeout_ms: 1,
                expected: None,
                enable_two_phase_commit: false,
                keep_prepared,
            })
        };
        for id in (0..ids).map(super::cluster::name) {
            let describe = Body::Describe { transactional_id: id.clone() };
            for body in [describe, init(&id, false), init(&id, true)] {
                let decide = |machine: &TransactionCoordinator| {
                    let fresh_producer_id = Some(7);
                    let request = Request { body: body.clone(), fresh_producer_id };
                    let decision = machine.decide(Token(0), request, now);
                    (decision.records, decision.answers)
                };
                assert_eq!(decide(loaded), decide(running), "a reload changes nothing");
            }
        }
    }
}
