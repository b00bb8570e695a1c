//! A test harness that sends requests to a transaction coordinator and simulates writing its
//! markers.

use std::ops::{Deref, DerefMut};

use ottla_ids::ProducerEpoch;
use ottla_sim_support::Subject;
use ottla_state_machine::Millis;
use ottla_time::MonotonicMillis;
use ottla_wire::ErrorCode;
use ottla_wire::records::ProducerIdAndEpoch;

use super::request::{InitProducerId, Partitions};
use super::{Body, Config, Markers, Producer, Record, Request, Response, TransactionCoordinator};

/// Time at the start of a test.
pub(super) const START_MS: Millis = 1_700_000_000_000;
pub(super) const TIMEOUT_MS: i32 = 60_000;

/// A partition's transactional IDs.
pub(super) struct TransactionSubject(Config);

impl Subject for TransactionSubject {
    type Machine = TransactionCoordinator;

    fn start(&self) -> TransactionCoordinator {
        TransactionCoordinator::new(self.0.clone())
    }

    fn round_trip(record: &Record) -> Record {
        let (key, value) = record.encode().expect("the record should encode");
        Record::decode(key, value).expect("the record should decode")
    }
}

/// A coordinator with an in-memory log.
pub(super) struct Harness {
    harness: ottla_sim_support::MachineHarness<TransactionSubject>,
    next_producer_id: i64,
}

impl Deref for Harness {
    type Target = ottla_sim_support::MachineHarness<TransactionSubject>;

    fn deref(&self) -> &Self::Target {
        &self.harness
    }
}

impl DerefMut for Harness {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.harness
    }
}

impl Harness {
    pub(super) fn new(config: Config) -> Self {
        let harness = ottla_sim_support::MachineHarness::new(
            TransactionSubject(config),
            MonotonicMillis(START_MS),
        );
        Self { harness, next_producer_id: 1_000 }
    }

    /// Sends a request. Returns `None` if the coordinator crashed before responding.
    pub(super) fn call(&mut self, body: Body) -> Option<Response> {
        let response = self.submit(Request::from(body.clone()))?;
        if response != Response::NeedsProducerId {
            return Some(response);
        }
        self.next_producer_id += 1;
        self.submit(Request { body, fresh_producer_id: Some(self.next_producer_id) })
    }

    fn submit(&mut self, request: Request) -> Option<Response> {
        let token = self.harness.submit(|_| request);
        self.take_response(token)
    }

    /// Returns the markers that are ready to be written.
    pub(super) fn markers(&self) -> Vec<Markers> {
        self.machine().markers(0, self.committed_end() as i64)
    }

    /// Reports all markers as written and returns them.
    pub(super) fn write_markers(&mut self) -> Vec<Markers> {
        let markers = self.markers();
        for each in &markers {
            let written = Body::MarkersWritten {
                transactional_id: each.transactional_id.clone(),
                prepared_at: each.prepared_at,
                partitions: each.partitions.clone(),
            };
            assert_eq!(self.call(written), Some(Response::Done));
        }
        markers
    }

    pub(super) fn init(
        &mut self,
        id: &str,
        expected: Option<ProducerIdAndEpoch>,
    ) -> Result<ProducerIdAndEpoch, ErrorCode> {
        let request = InitProducerId {
            transactional_id: id.to_owned(),
            timeout_ms: TIMEOUT_MS,
            expected,
            enable_two_phase_commit: false,
            keep_prepared: false,
        };
        producer_of(self.call(Body::InitProducerId(request)))
    }

    /// Sends an InitProducerId request that keeps the prepared transaction.
    pub(super) fn keep(&mut self, id: &str) -> Response {
        let request = InitProducerId {
            transactional_id: id.to_owned(),
            timeout_ms: TIMEOUT_MS,
            expected: None,
            enable_two_phase_commit: false,
            keep_prepared: true,
        };
        self.call(Body::InitProducerId(request)).expect("expected a response")
    }

    pub(super) fn add(
        &mut self,
        id: &str,
        producer: ProducerIdAndEpoch,
        client_version: i16,
        partitions: &[i32],
    ) -> ErrorCode {
        let producer = named(id, producer);
        let partitions = topic(partitions);
        match self.call(Body::AddPartitions { producer, partitions, client_version }) {
            Some(Response::Added(code)) => code,
            other => panic!("expected an AddPartitions response, got {other:?}"),
        }
    }

    pub(super) fn end(
        &mut self,
        id: &str,
        producer: ProducerIdAndEpoch,
        client_version: i16,
        is_commit: bool,
    ) -> Result<ProducerIdAndEpoch, ErrorCode> {
        let producer = named(id, producer);
        producer_of(self.call(Body::End { producer, is_commit, client_version }))
    }

    pub(super) fn state(&self, id: &str) -> Option<&'static str> {
        self.machine().find(id).map(|transaction| transaction.state.name())
    }
}

pub(super) fn named(id: &str, producer: ProducerIdAndEpoch) -> Producer {
    Producer {
        transactional_id: id.to_owned(),
        producer_id: producer.producer_id,
        producer_epoch: ProducerEpoch(producer.producer_epoch),
    }
}

/// Returns the given partitions of the topic named `topic`.
pub(super) fn topic(partitions: &[i32]) -> Partitions {
    Partitions::from([("topic".to_owned(), partitions.iter().copied().collect())])
}

fn producer_of(response: Option<Response>) -> Result<ProducerIdAndEpoch, ErrorCode> {
    match response {
        Some(Response::Producer(result)) => result,
        other => panic!("expected a producer response, got {other:?}"),
    }
}
