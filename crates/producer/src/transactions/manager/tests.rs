//! Table-driven tests of the transaction state machine.

mod seeds;

use super::*;
use crate::transactions::request::{Answer, Answered};

const FIRST: Identity = Identity { producer_id: 7, epoch: 0 };
const SECOND: Identity = Identity { producer_id: 7, epoch: 1 };

fn versions(transaction_version: i16) -> CoordinatorVersions {
    CoordinatorVersions { features_epoch: 1, transaction_version, bumps_epochs: true }
}

fn key(partition: i32) -> TopicPartition {
    TopicPartition::new("t", partition)
}

fn offsets() -> (Vec<(TopicPartition, OffsetAndMetadata)>, GroupMetadata) {
    let committed = OffsetAndMetadata { offset: 5, ..OffsetAndMetadata::default() };
    (vec![(key(0), committed)], GroupMetadata::new("g"))
}

/// A manager under test, with a coordinator of one `transaction.version`.
struct Bench {
    manager: TransactionManager,
    versions: CoordinatorVersions,
}

impl Bench {
    /// Creates a manager that already has a producer ID.
    fn ready(transaction_version: i16) -> Bench {
        let mut bench = Bench::new(transaction_version);
        let call = bench.manager.init().expect("the transaction state allows the call");
        bench.answer(Ok(Answer::Identified(FIRST)));
        call.result().expect("the result is available").expect("InitProducerId succeeds");
        bench
    }

    fn new(transaction_version: i16) -> Bench {
        let manager = TransactionManager::new("id".into(), Duration::from_millis(100));
        Bench { manager, versions: versions(transaction_version) }
    }

    /// Creates a manager with an open transaction that has a record in partition 0.
    fn writing(transaction_version: i16) -> Bench {
        let mut bench = Bench::ready(transaction_version);
        bench.manager.begin().expect("the transaction state allows the call");
        bench.manager.check_send(&key(0)).expect("the transaction state allows the call");
        bench.manager.add_partition(&key(0));
        bench
    }

    /// Responds to the next request and returns that request.
    fn answer(&mut self, outcome: Result<Answer, Error>) -> Request {
        let next = self.manager.next_request(false).expect("a request");
        let Outgoing { request, call, .. } = next;
        let versions = Some(self.versions);
        let seen = request.clone();
        self.manager.answered(Answered { request, call, outcome, versions });
        seen
    }

    fn added(&mut self, partition: i32) {
        self.answer(Ok(Answer::Partitions(vec![(key(partition), ErrorCode::None)])));
    }
}

fn text(result: Result<impl std::fmt::Debug, Error>) -> String {
    result.expect_err("should be rejected").to_string()
}

fn failed(call: &Call) -> Error {
    call.result().expect("the result is available").expect_err("failed")
}

#[test]
fn partitions_are_added_by_request_up_to_transaction_version_1() {
    let mut bench = Bench::writing(1);
    assert!(!bench.manager.may_write(&key(0)));
    let request = bench.answer(Err(ErrorCode::ConcurrentTransactions.into()));
    assert_eq!(request, Request::AddPartitions { partitions: vec![key(0)] });
    let again = bench.manager.next_request(false).expect("the request is retried");
    assert_eq!(
        again.pause,
        Duration::from_millis(20),
        "the previous transaction is about to complete"
    );
    let results = vec![(key(0), ErrorCode::None)];
    let Outgoing { request, call, .. } = again;
    let outcome = Ok(Answer::Partitions(results));
    bench.manager.answered(Answered { request, call, outcome, versions: None });
    assert!(bench.manager.may_write(&key(0)));

    let commit = bench.manager.commit().expect("the transaction state allows the call");
    assert!(bench.manager.next_request(true).is_none(), "batches come first");
    let request = bench.answer(Ok(Answer::Ended(None)));
    assert_eq!(request, Request::End { committed: true });
    assert!(commit.result().expect("the result is available").is_ok());
    assert_eq!(bench.manager.identity(), Some(FIRST), "the epoch is unchanged");
    assert!(!bench.manager.may_write(&key(0)));
}

#[test]
fn every_transaction_has_its_epoch_from_transaction_version_2() {
    let mut bench = Bench::writing(2);
    assert!(bench.manager.may_write(&key(0)), "the leader adds the partition");
    let (offsets, group) = offsets();
    let sent = bench
        .manager
        .send_offsets(&offsets, &group)
        .expect("the transaction state allows the call");
    let results = Answer::Partitions(vec![(key(0), ErrorCode::None)]);
    let request = bench.answer(Ok(results));
    assert!(matches!(request, Request::CommitOffsets { .. }), "AddOffsetsToTxn is not needed");
    assert!(sent.result().expect("the result is available").is_ok());
    let commit = bench.manager.commit().expect("the transaction state allows the call");
    bench.answer(Ok(Answer::Ended(Some(SECOND))));
    assert!(commit.result().expect("the result is available").is_ok());
    assert_eq!(bench.manager.identity(), Some(SECOND));
}

#[test]
fn offsets_are_added_before_they_are_committed_up_to_transaction_version_1() {
    let mut bench = Bench::ready(0);
    bench.manager.begin().expect("the transaction state allows the call");
    let (offsets, group) = offsets();
    let sent = bench
        .manager
        .send_offsets(&offsets, &group)
        .expect("the transaction state allows the call");
    assert!(matches!(bench.answer(Ok(Answer::OffsetsAdded)), Request::AddOffsets { .. }));
    let loading = ErrorCode::CoordinatorLoadInProgress;
    bench.answer(Ok(Answer::Partitions(vec![(key(0), loading)])));
    assert!(sent.result().is_none(), "tried again");
    let request = bench.answer(Ok(Answer::Partitions(vec![(key(0), ErrorCode::None)])));
    assert!(matches!(request, Request::CommitOffsets { .. }));
    assert!(sent.result().expect("the result is available").is_ok());
    bench.manager.commit().expect("the transaction state allows the call");
    assert_eq!(bench.answer(Ok(Answer::Ended(None))), Request::End { committed: true });
}

#[test]
fn empty_transactions_end_without_a_request() {
    for version in 0..=2 {
        let mut bench = Bench::ready(version);
        for committed in [true, false] {
            bench.manager.begin().expect("the transaction state allows the call");
            let end = if committed { bench.manager.commit() } else { bench.manager.abort() };
            assert!(bench.manager.next_request(false).is_none());
            assert!(
                end.expect("the transaction state allows the call")
                    .result()
                    .expect("the result is available")
                    .is_ok()
            );
        }
    }
}

#[test]
fn newer_transaction_version_begins_with_a_new_epoch() {
    let mut bench = Bench::writing(1);
    bench.added(0);
    bench.versions = CoordinatorVersions { features_epoch: 2, ..versions(2) };
    let commit = bench.manager.commit().expect("the transaction state allows the call");
    bench.answer(Ok(Answer::Ended(None)));
    assert!(commit.result().is_none());
    let request = bench.answer(Ok(Answer::Identified(SECOND)));
    assert_eq!(request, Request::Identify { current: Some(FIRST) });
    assert!(commit.result().expect("the result is available").is_ok());
    assert!(bench.manager.is_implicit());
}

#[test]
fn error_codes_are_retried_abort_or_end_the_producer() {
    use ErrorCode::*;
    use State::{AbortableError, FatalError, Uninitialized};
    let (offsets, group) = offsets();
    let commit = OffsetsOfGroup { group: Arc::new(group), offsets };
    let identify = Request::Identify { current: Option::None };
    let add = Request::AddPartitions { partitions: vec![key(0)] };
    let add_offsets = Request::AddOffsets { commit: commit.clone() };
    let offsets = Request::CommitOffsets { commit };
    let end = Request::End { committed: true };
    let abort = Request::End { committed: false };
    let every = [&identify, &add, &add_offsets, &offsets, &end, &abort];
    // requests, error codes, resulting state (`None` if the request is retried)
    let cases: [(&[&Request], &[ErrorCode], Option<State>); 13] = [
        (
            &every,
            &[NotCoordinator, CoordinatorNotAvailable, CoordinatorLoadInProgress],
            Option::None,
        ),
        (&every, &[ConcurrentTransactions, RequestTimedOut], Option::None),
        (&every, &[ProducerFenced, InvalidProducerEpoch], Some(FatalError)),
        (
            &[&identify, &add, &add_offsets, &offsets, &end],
            &[TransactionAbortable],
            Some(AbortableError),
        ),
        (&[&abort], &[TransactionAbortable, UnknownProducerId], Some(FatalError)),
        (
            &[&identify],
            &[TransactionalIdAuthorizationFailed, ClusterAuthorizationFailed],
            Some(Uninitialized),
        ),
        (&[&identify], &[InvalidTransactionTimeout], Some(FatalError)),
        (
            &[&add, &add_offsets, &end],
            &[TransactionalIdAuthorizationFailed, InvalidTxnState, InvalidProducerIdMapping],
            Some(FatalError),
        ),
        (&[&add, &add_offsets, &end], &[UnknownProducerId], Some(AbortableError)),
        (&[&add], &[TopicAuthorizationFailed, OperationNotAttempted], Some(AbortableError)),
        (&[&add_offsets, &offsets], &[GroupAuthorizationFailed], Some(AbortableError)),
        (
            &[&offsets],
            &[FencedInstanceId, UnknownMemberId, IllegalGeneration, StaleMemberEpoch],
            Some(AbortableError),
        ),
        (
            &[&offsets],
            &[TransactionalIdAuthorizationFailed, UnsupportedForMessageFormat],
            Some(FatalError),
        ),
    ];
    for (requests, codes, expected) in cases {
        for (request, code) in
            requests.iter().flat_map(|one| codes.iter().map(move |code| (one, code)))
        {
            let mut bench = Bench::ready(1);
            bench.manager.state = match request {
                Request::Identify { .. } => State::Initializing,
                Request::End { committed: true } => State::Committing,
                Request::End { committed: false } => State::Aborting,
                _ => State::InTransaction,
            };
            let before = bench.manager.state;
            bench.manager.has_begun = true;
            let call = Arc::new(Call::default());
            bench.manager.enqueue((*request).clone(), Arc::clone(&call), Option::None);
            // Responses with per-partition results carry the error code in those results.
            let outcome = match request {
                Request::AddPartitions { .. } | Request::CommitOffsets { .. } => {
                    Ok(Answer::Partitions(vec![(key(0), *code)]))
                }
                _ => Err((*code).into()),
            };
            bench.answer(outcome);
            let what = format!("{code} to {request:?}");
            assert_eq!(bench.manager.state, expected.unwrap_or(before), "{what}");
            assert_eq!(call.result().is_none(), expected.is_none(), "{what}");
            assert_eq!(bench.manager.is_busy(), expected.is_none(), "{what}");
        }
    }
}

#[test]
fn calls_in_the_wrong_state_return_kafkas_error_messages() {
    let mut bench = Bench::new(1);
    let refused = "TransactionalId id: Invalid transition attempted from state";
    assert_eq!(
        text(bench.manager.begin()),
        format!("{refused} UNINITIALIZED to state IN_TRANSACTION")
    );
    assert_eq!(
        text(bench.manager.check_send(&key(0))),
        "Cannot add partition t-0 to transaction before completing a call to initTransactions"
    );
    let mut bench = Bench::ready(1);
    assert_eq!(
        text(bench.manager.commit()),
        format!("{refused} READY to state COMMITTING_TRANSACTION")
    );
    assert_eq!(text(bench.manager.init()), format!("{refused} READY to state INITIALIZING"));
    assert_eq!(
        text(bench.manager.check_send(&key(0))),
        "Cannot add partition t-0 to transaction while in state  READY"
    );
    let (offsets, group) = offsets();
    assert_eq!(
        text(bench.manager.send_offsets(&offsets, &group)),
        "Cannot send offsets if a transaction is not in progress (currentState= READY)"
    );
    bench.manager.begin().expect("the producer is still usable");
}

#[test]
fn calls_that_timed_out_are_repeated_before_others() {
    let mut bench = Bench::writing(2);
    let first = bench.manager.commit().expect("the transaction state allows the call");
    assert_eq!(
        text(bench.manager.abort()),
        "Cannot attempt operation `abortTransaction` because the previous call to `commitTransaction` timed out and \
         must be retried"
    );
    assert!(text(bench.manager.begin()).contains("`beginTransaction`"));
    let again = bench.manager.commit().expect("the call can be retried");
    assert!(Arc::ptr_eq(&first, &again));
    bench.answer(Ok(Answer::Ended(Some(SECOND))));
    assert!(text(bench.manager.begin()).contains("must be retried"), "the result was not seen");
    assert!(again.result().expect("the result is available").is_ok());
    bench.manager.begin().expect("the transaction state allows the call");
}

#[test]
fn failed_records_make_the_transaction_abortable() {
    for version in [1, 2] {
        let mut bench = Bench::writing(version);
        if version == 1 {
            bench.added(0);
        }
        let commit = bench.manager.commit().expect("the transaction state allows the call");
        bench.manager.send_failed(&ErrorCode::InvalidRecord.into());
        assert!(bench.manager.next_request(false).is_none());
        let error = failed(&commit);
        assert!(matches!(error, Error::TransactionFailed { .. }), "{error:?}");
        assert_eq!(error.code(), Some(ErrorCode::InvalidRecord));
        assert!(text(bench.manager.commit()).starts_with("Cannot execute transactional method"));
        let waiting = bench.manager.error_of_waiting_batches().expect("unsent batches fail");
        assert_eq!(waiting.code(), Some(ErrorCode::InvalidRecord));

        let abort = bench.manager.abort().expect("the transaction state allows the call");
        let next = Some(SECOND).filter(|_| version == 2);
        assert_eq!(bench.answer(Ok(Answer::Ended(next))), Request::End { committed: false });
        if version == 1 {
            let request = bench.answer(Ok(Answer::Identified(SECOND)));
            assert_eq!(request, Request::Identify { current: Some(FIRST) }, "sequences have a gap");
        }
        assert!(abort.result().expect("the result is available").is_ok());
        assert_eq!(bench.manager.identity(), Some(SECOND));
        bench.manager.begin().expect("a new transaction can begin");
    }
}

#[test]
fn fenced_producers_fail_every_call() {
    let mut bench = Bench::writing(1);
    bench.answer(Err(ErrorCode::InvalidProducerEpoch.into()));
    let fenced = "Producer with transactionalId 'id' and (producerId=7, epoch=0) has been fenced by \
                  another producer with the same transactionalId";
    let error = bench.manager.commit().expect_err("should be rejected");
    assert!(matches!(error, Error::ProducerFailed { .. }), "{error:?}");
    assert_eq!((error.code(), &*error.to_string()), (Some(ErrorCode::ProducerFenced), fenced));
    assert_eq!(text(bench.manager.abort()), fenced);
    assert_eq!(text(bench.manager.begin()), fenced);
    assert!(bench.manager.fatal_error().is_some());
}

#[test]
fn old_coordinators_can_not_close_a_gap() {
    let mut bench = Bench::new(0);
    bench.versions.bumps_epochs = false;
    let call = bench.manager.init().expect("the transaction state allows the call");
    bench.answer(Ok(Answer::Identified(FIRST)));
    call.result().expect("the result is available").expect("InitProducerId succeeds");
    bench.manager.begin().expect("the transaction state allows the call");
    bench.manager.send_failed(&ErrorCode::InvalidRecord.into());
    assert_eq!(bench.manager.state, State::FatalError);
}

#[test]
fn states_follow_each_other_as_in_kafka() {
    let ways: Vec<String> = State::ALL
        .iter()
        .map(|from| {
            let next = State::ALL.iter().filter(|next| from.may_become(**next));
            let next: Vec<&str> = next.map(|next| next.name()).collect();
            format!("{}: {}", from.name(), next.join(" "))
        })
        .collect();
    let expected = [
        "UNINITIALIZED: INITIALIZING FATAL_ERROR",
        "INITIALIZING: READY ABORTABLE_ERROR FATAL_ERROR",
        "READY: UNINITIALIZED IN_TRANSACTION FATAL_ERROR",
        "IN_TRANSACTION: COMMITTING_TRANSACTION ABORTING_TRANSACTION ABORTABLE_ERROR FATAL_ERROR",
        "COMMITTING_TRANSACTION: INITIALIZING READY ABORTABLE_ERROR FATAL_ERROR",
        "ABORTING_TRANSACTION: INITIALIZING READY FATAL_ERROR",
        "ABORTABLE_ERROR: UNINITIALIZED ABORTING_TRANSACTION ABORTABLE_ERROR FATAL_ERROR",
        "FATAL_ERROR: FATAL_ERROR",
    ];
    assert_eq!(ways, expected);
}
