//! A seeded simulation of the state machine against a coordinator that loses requests and
//! responses.

use ottla_clock::Random;
use ottla_clock::SeededRandom;

use super::*;

const SEEDS: std::ops::Range<u64> = 0..2000;
const PARTITIONS: u64 = 4;
/// Number of steps within which a call must complete after message loss stops.
const RECOVERY_STEPS_MAX: u32 = 100;

/// A transaction's coordinator, and the leaders of its partitions.
struct Coordinator {
    version: i16,
    identity: ProducerIdentity,
    /// The partitions in the open transaction.
    partitions: BTreeSet<TopicPartition>,
    has_offsets: bool,
    /// The identity and result of the last EndTxn, for handling retries.
    ended: Option<(ProducerIdentity, bool)>,
}

impl Coordinator {
    fn serve(&mut self, outgoing: &OutgoingRequest) -> Result<CoordinatorResponse, Error> {
        let identity = outgoing.identity;
        let is_current = identity == Some(self.identity);
        match &outgoing.request {
            Request::InitProducerId { current } => {
                assert!(current.is_none_or(|current| current.epoch <= self.identity.epoch));
                self.partitions.clear();
                self.has_offsets = false;
                self.identity = self.identity.next().expect("the epoch is not exhausted");
                Ok(CoordinatorResponse::ProducerId(self.identity))
            }
            Request::AddPartitions { partitions } => {
                assert!(is_current && self.version < 2);
                self.partitions.extend(partitions.iter().cloned());
                let results = partitions.iter().map(|key| (key.clone(), ErrorCode::None));
                Ok(CoordinatorResponse::Partitions(results.collect()))
            }
            Request::AddOffsets { .. } => {
                assert!(is_current && self.version < 2);
                self.has_offsets = true;
                Ok(CoordinatorResponse::OffsetsAdded)
            }
            Request::CommitOffsets { commit } => {
                assert!(is_current && (self.has_offsets || self.version == 2));
                self.has_offsets = true;
                let results =
                    commit.offsets.iter().map(|offset| (offset.partition.clone(), ErrorCode::None));
                Ok(CoordinatorResponse::Partitions(results.collect()))
            }
            Request::End { committed } => {
                let is_open = !self.partitions.is_empty() || self.has_offsets;
                let repeats =
                    !is_open && identity.map(|identity| (identity, *committed)) == self.ended;
                assert!(
                    repeats || (is_current && (is_open || !committed)),
                    "EndTxn without an open transaction"
                );
                if !repeats {
                    self.ended = identity.map(|identity| (identity, *committed));
                    self.partitions.clear();
                    self.has_offsets = false;
                    if self.version == 2 {
                        self.identity = self.identity.next().expect("the epoch is not exhausted");
                    }
                }
                Ok(CoordinatorResponse::Ended((self.version == 2).then_some(self.identity)))
            }
        }
    }
}

struct Run {
    rng: SeededRandom,
    manager: TransactionManager,
    coordinator: Coordinator,
    /// Partitions with an outstanding batch.
    batches: Vec<TopicPartition>,
    /// The percentage of requests and responses that are lost.
    losses: u64,
}

impl Run {
    fn chance(&self, percent: u64) -> bool {
        self.rng.below(100) < percent
    }

    /// Advances batches and requests by one step.
    fn step(&mut self) {
        if let Some(error) = self.manager.unsent_batch_error() {
            assert!(matches!(error, Error::Api(_) | Error::TransactionAborted));
            let manager = &self.manager;
            self.batches.retain(|key| manager.may_write(key));
        }
        if self.chance(60)
            && let Some(index) = self.batches.iter().position(|key| self.manager.may_write(key))
        {
            let key = self.batches.remove(index);
            assert_eq!(self.manager.identity(), Some(self.coordinator.identity));
            if self.coordinator.version == 2 {
                self.coordinator.partitions.insert(key);
            } else {
                assert!(
                    self.coordinator.partitions.contains(&key),
                    "a partition was written before it was added"
                );
            }
        }
        let has_batches = !self.batches.is_empty();
        let Some(outgoing) = self.manager.next_request(has_batches) else { return };
        assert!(
            self.manager.next_request(has_batches).is_none(),
            "only one request may be in flight"
        );
        assert!(!has_batches || !matches!(outgoing.request, Request::End { .. }));
        let lost = || Error::Disconnected { address: "c:1".to_owned(), detail: String::new() };
        let result = if !self.chance(self.losses) {
            self.coordinator.serve(&outgoing)
        } else if self.chance(50) {
            Err(ErrorCode::ConcurrentTransactions.into())
        } else {
            Err(lost())
        };
        let result = if self.chance(self.losses) { Err(lost()) } else { result };
        let OutgoingRequest { request, call, .. } = outgoing;
        let versions = Some(versions(self.coordinator.version));
        self.manager.handle_response(CompletedRequest { request, call, result, versions });
    }

    fn finish(&mut self, call: &TransactionalCall) -> Result<(), Error> {
        for _ in 0..RECOVERY_STEPS_MAX {
            if let Some(result) = call.result() {
                return result;
            }
            self.step();
        }
        self.losses = 0;
        for _ in 0..RECOVERY_STEPS_MAX {
            self.step();
        }
        call.result().expect("the call completes once message loss stops")
    }

    fn transaction(&mut self) {
        self.manager.begin().expect("the last transaction has ended");
        let mut has_failed = false;
        for _ in 0..self.rng.below(8) {
            let key =
                key(i32::try_from(self.rng.below(PARTITIONS)).expect("within the size limit"));
            if self.manager.check_send(&key).is_err() {
                assert!(has_failed);
                break;
            }
            self.manager.add_partition(&key);
            self.batches.push(key);
            if self.chance(5) {
                self.batches.pop();
                self.manager.send_failed(&ErrorCode::InvalidRecord.into());
                has_failed = true;
            }
            if self.chance(50) {
                self.step();
            }
        }
        if !has_failed && self.chance(30) {
            let (offsets, group) = offsets();
            let sent = self
                .manager
                .send_offsets(&offsets, &group)
                .expect("the transaction state allows the call");
            self.finish(&sent).expect("committed with the transaction");
        }
        if self.chance(70) {
            let committed = self.manager.commit().and_then(|call| self.finish(&call));
            assert_eq!(committed.is_err(), has_failed, "{committed:?}");
            if committed.is_ok() {
                return;
            }
        }
        let call = self.manager.abort().expect("the transaction state allows the call");
        self.finish(&call).expect("aborted");
    }
}

#[test]
fn transactions_complete_despite_message_loss() {
    for seed in SEEDS {
        let rng = SeededRandom::new(seed);
        let version = i16::try_from(rng.below(3)).expect("within the size limit");
        let losses = rng.below(60);
        let coordinator = Coordinator {
            version,
            identity: FIRST,
            partitions: BTreeSet::new(),
            has_offsets: false,
            ended: None,
        };
        let manager = TransactionManager::new("id".into(), Duration::from_millis(100));
        let mut run = Run { rng, manager, coordinator, batches: Vec::new(), losses };
        let result = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| {
            let call = run.manager.init().expect("the transaction state allows the call");
            run.finish(&call).expect("InitProducerId succeeds");
            for _ in 0..5 {
                run.transaction();
                assert!(run.coordinator.partitions.is_empty() && !run.coordinator.has_offsets);
            }
        }));
        assert!(result.is_ok(), "seed {seed}, transaction.version {version}");
    }
}
