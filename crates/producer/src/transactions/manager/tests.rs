//! Table-driven tests of the transaction state machine.

mod seeds;

use ottla_client_core::admin::OffsetAndMetadata;

use super::*;
use crate::transactions::request::{CompletedRequest, CoordinatorResponse};

const FIRST: ProducerIdentity = ProducerIdentity { producer_id: 7, epoch: 0 };
const SECOND: ProducerIdentity = ProducerIdentity { producer_id: 7, epoch: 1 };

fn versions(transaction_version: i16) -> CoordinatorVersions {
    CoordinatorVersions { features_epoch: 1, transaction_version, bumps_epochs: true }
}

fn key(partition: i32) -> TopicPartition {
    TopicPartition::new("t", partition)
}

fn offsets() -> (Vec<TopicOffset>, GroupMetadata) {
    let committed = OffsetAndMetadata { offset: 5, ..OffsetAndMetadata::default() };
    (vec![(key(0), committed).into()], GroupMetadata::new("g"))
}

/// A manager under test, with a coordinator at a given `transaction.version`.
struct Fixture {
    manager: TransactionManager,
    versions: CoordinatorVersions,
}

impl Fixture {
    /// Creates a manager that already has a producer ID.
    fn ready(transaction_version: i16) -> Fixture {
        let mut fixture = Fixture::new(transaction_version);
        let call = fixture.manager.init().expect("the transaction state allows the call");
        fixture.respond(Ok(CoordinatorResponse::ProducerId(FIRST)));
        call.result().expect("the result is available").expect("InitProducerId succeeds");
        fixture
    }

    fn new(transaction_version: i16) -> Fixture {
        let manager = TransactionManager::new("id".into(), Duration::from_millis(100));
        Fixture { manager, versions: versions(transaction_version) }
    }

    /// Creates a manager with an open transaction that has a record in partition 0.
    fn writing(transaction_version: i16) -> Fixture {
        let mut fixture = Fixture::ready(transaction_version);
        fixture.manager.begin().expect("the transaction state allows the call");
        fixture.manager.check_send(&key(0)).expect("the transaction state allows the call");
        fixture.manager.add_partition(&key(0));
        fixture
    }

    /// Responds to the next request and returns that request.
    fn respond(&mut self, result: Result<CoordinatorResponse, Error>) -> Request {
        let next = self.manager.next_request(false).expect("a request");
        let OutgoingRequest { request, call, .. } = next;
        let versions = Some(self.versions);
        let seen = request.clone();
        self.manager.handle_response(CompletedRequest { request, call, result, versions });
        seen
    }

    fn added(&mut self, partition: i32) {
        self.respond(Ok(CoordinatorResponse::Partitions(vec![(key(partition), ErrorCode::None)])));
    }
}

fn text(result: Result<impl std::fmt::Debug, Error>) -> String {
    result.expect_err("should be rejected").to_string()
}

fn failed(call: &TransactionalCall) -> Error {
    call.result().expect("the result is available").expect_err("the call should fail")
}

#[test]
fn partitions_are_added_by_request_up_to_transaction_version_1() {
    let mut fixture = Fixture::writing(1);
    assert!(!fixture.manager.may_write(&key(0)));
    let request = fixture.respond(Err(ErrorCode::ConcurrentTransactions.into()));
    assert_eq!(request, Request::AddPartitions { partitions: vec![key(0)] });
    let again = fixture.manager.next_request(false).expect("the request is retried");
    assert_eq!(
        again.backoff,
        Duration::from_millis(20),
        "the previous transaction is about to complete"
    );
    let results = vec![(key(0), ErrorCode::None)];
    let OutgoingRequest { request, call, .. } = again;
    let result = Ok(CoordinatorResponse::Partitions(results));
    fixture.manager.handle_response(CompletedRequest { request, call, result, versions: None });
    assert!(fixture.manager.may_write(&key(0)));

    let commit = fixture.manager.commit().expect("the transaction state allows the call");
    assert!(fixture.manager.next_request(true).is_none(), "batches come first");
    let request = fixture.respond(Ok(CoordinatorResponse::Ended(None)));
    assert_eq!(request, Request::End { committed: true });
    assert!(commit.result().expect("the result is available").is_ok());
    assert_eq!(fixture.manager.identity(), Some(FIRST), "the epoch is unchanged");
    assert!(!fixture.manager.may_write(&key(0)));
}

#[test]
fn every_transaction_has_its_epoch_from_transaction_version_2() {
    let mut fixture = Fixture::writing(2);
    assert!(fixture.manager.may_write(&key(0)), "the leader adds the partition");
    let (offsets, group) = offsets();
    let sent = fixture
        .manager
        .send_offsets(&offsets, &group)
        .expect("the transaction state allows the call");
    let results = CoordinatorResponse::Partitions(vec![(key(0), ErrorCode::None)]);
    let request = fixture.respond(Ok(results));
    assert!(matches!(request, Request::CommitOffsets { .. }), "AddOffsetsToTxn is not needed");
    assert!(sent.result().expect("the result is available").is_ok());
    let commit = fixture.manager.commit().expect("the transaction state allows the call");
    fixture.respond(Ok(CoordinatorResponse::Ended(Some(SECOND))));
    assert!(commit.result().expect("the result is available").is_ok());
    assert_eq!(fixture.manager.identity(), Some(SECOND));
}

#[test]
fn offsets_are_added_before_they_are_committed_up_to_transaction_version_1() {
    let mut fixture = Fixture::ready(0);
    fixture.manager.begin().expect("the transaction state allows the call");
    let (offsets, group) = offsets();
    let sent = fixture
        .manager
        .send_offsets(&offsets, &group)
        .expect("the transaction state allows the call");
    assert!(matches!(
        fixture.respond(Ok(CoordinatorResponse::OffsetsAdded)),
        Request::AddOffsets { .. }
    ));
    let loading = ErrorCode::CoordinatorLoadInProgress;
    fixture.respond(Ok(CoordinatorResponse::Partitions(vec![(key(0), loading)])));
    assert!(sent.result().is_none(), "the request should be retried");
    let request =
        fixture.respond(Ok(CoordinatorResponse::Partitions(vec![(key(0), ErrorCode::None)])));
    assert!(matches!(request, Request::CommitOffsets { .. }));
    assert!(sent.result().expect("the result is available").is_ok());
    fixture.manager.commit().expect("the transaction state allows the call");
    assert_eq!(
        fixture.respond(Ok(CoordinatorResponse::Ended(None))),
        Request::End { committed: true }
    );
}

#[test]
fn empty_transactions_end_without_a_request() {
    for version in 0..=2 {
        let mut fixture = Fixture::ready(version);
        for committed in [true, false] {
            fixture.manager.begin().expect("the transaction state allows the call");
            let end = if committed { fixture.manager.commit() } else { fixture.manager.abort() };
            assert!(fixture.manager.next_request(false).is_none());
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
    let mut fixture = Fixture::writing(1);
    fixture.added(0);
    fixture.versions = CoordinatorVersions { features_epoch: 2, ..versions(2) };
    let commit = fixture.manager.commit().expect("the transaction state allows the call");
    fixture.respond(Ok(CoordinatorResponse::Ended(None)));
    assert!(commit.result().is_none());
    let request = fixture.respond(Ok(CoordinatorResponse::ProducerId(SECOND)));
    assert_eq!(request, Request::InitProducerId { current: Some(FIRST) });
    assert!(commit.result().expect("the result is available").is_ok());
    assert!(fixture.manager.is_implicit());
}

#[test]
fn error_codes_are_retried_abort_or_end_the_producer() {
    use ErrorCode::*;
    use TransactionState::{AbortableError, FatalError, Uninitialized};
    let (offsets, group) = offsets();
    let commit = GroupOffsets { group: Arc::new(group), offsets };
    let identify = Request::InitProducerId { current: Option::None };
    let add = Request::AddPartitions { partitions: vec![key(0)] };
    let add_offsets = Request::AddOffsets { commit: commit.clone() };
    let offsets = Request::CommitOffsets { commit };
    let end = Request::End { committed: true };
    let abort = Request::End { committed: false };
    let every = [&identify, &add, &add_offsets, &offsets, &end, &abort];
    // requests, error codes, resulting state (`None` if the request is retried)
    let cases: [(&[&Request], &[ErrorCode], Option<TransactionState>); 13] = [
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
            let mut fixture = Fixture::ready(1);
            fixture.manager.state = match request {
                Request::InitProducerId { .. } => TransactionState::Initializing,
                Request::End { committed: true } => TransactionState::Committing,
                Request::End { committed: false } => TransactionState::Aborting,
                _ => TransactionState::InTransaction,
            };
            let before = fixture.manager.state;
            fixture.manager.has_started = true;
            let call = Arc::new(TransactionalCall::default());
            fixture.manager.enqueue((*request).clone(), Arc::clone(&call), Option::None);
            // Responses with per-partition results carry the error code in those results.
            let result = match request {
                Request::AddPartitions { .. } | Request::CommitOffsets { .. } => {
                    Ok(CoordinatorResponse::Partitions(vec![(key(0), *code)]))
                }
                _ => Err((*code).into()),
            };
            fixture.respond(result);
            let what = format!("{code} to {request:?}");
            assert_eq!(fixture.manager.state, expected.unwrap_or(before), "{what}");
            assert_eq!(call.result().is_none(), expected.is_none(), "{what}");
            assert_eq!(fixture.manager.is_busy(), expected.is_none(), "{what}");
        }
    }
}

#[test]
fn calls_in_the_wrong_state_return_kafkas_error_messages() {
    let mut fixture = Fixture::new(1);
    let rejected = "TransactionalId id: Invalid transition attempted from state";
    assert_eq!(
        text(fixture.manager.begin()),
        format!("{rejected} UNINITIALIZED to state IN_TRANSACTION")
    );
    assert_eq!(
        text(fixture.manager.check_send(&key(0))),
        "Cannot add partition t-0 to transaction before completing a call to initTransactions"
    );
    let mut fixture = Fixture::ready(1);
    assert_eq!(
        text(fixture.manager.commit()),
        format!("{rejected} READY to state COMMITTING_TRANSACTION")
    );
    assert_eq!(text(fixture.manager.init()), format!("{rejected} READY to state INITIALIZING"));
    assert_eq!(
        text(fixture.manager.check_send(&key(0))),
        "Cannot add partition t-0 to transaction while in state  READY"
    );
    let (offsets, group) = offsets();
    assert_eq!(
        text(fixture.manager.send_offsets(&offsets, &group)),
        "Cannot send offsets if a transaction is not in progress (currentState= READY)"
    );
    fixture.manager.begin().expect("the producer is still usable");
}

#[test]
fn calls_that_timed_out_are_repeated_before_others() {
    let mut fixture = Fixture::writing(2);
    let first = fixture.manager.commit().expect("the transaction state allows the call");
    assert_eq!(
        text(fixture.manager.abort()),
        "Cannot attempt operation `abortTransaction` because the previous call to `commitTransaction` timed out and \
         must be retried"
    );
    assert!(text(fixture.manager.begin()).contains("`beginTransaction`"));
    let again = fixture.manager.commit().expect("the call can be retried");
    assert!(Arc::ptr_eq(&first, &again));
    fixture.respond(Ok(CoordinatorResponse::Ended(Some(SECOND))));
    assert!(text(fixture.manager.begin()).contains("must be retried"), "the result was not seen");
    assert!(again.result().expect("the result is available").is_ok());
    fixture.manager.begin().expect("the transaction state allows the call");
}

#[test]
fn failed_records_make_the_transaction_abortable() {
    for version in [1, 2] {
        let mut fixture = Fixture::writing(version);
        if version == 1 {
            fixture.added(0);
        }
        let commit = fixture.manager.commit().expect("the transaction state allows the call");
        fixture.manager.send_failed(&ErrorCode::InvalidRecord.into());
        assert!(fixture.manager.next_request(false).is_none());
        let error = failed(&commit);
        assert!(matches!(error, Error::TransactionFailed { .. }), "{error:?}");
        assert_eq!(error.code(), Some(ErrorCode::InvalidRecord));
        assert!(text(fixture.manager.commit()).starts_with("Cannot execute transactional method"));
        let waiting = fixture.manager.unsent_batch_error().expect("unsent batches fail");
        assert_eq!(waiting.code(), Some(ErrorCode::InvalidRecord));

        let abort = fixture.manager.abort().expect("the transaction state allows the call");
        let next = (version == 2).then_some(SECOND);
        assert_eq!(
            fixture.respond(Ok(CoordinatorResponse::Ended(next))),
            Request::End { committed: false }
        );
        if version == 1 {
            let request = fixture.respond(Ok(CoordinatorResponse::ProducerId(SECOND)));
            assert_eq!(
                request,
                Request::InitProducerId { current: Some(FIRST) },
                "sequences have a gap"
            );
        }
        assert!(abort.result().expect("the result is available").is_ok());
        assert_eq!(fixture.manager.identity(), Some(SECOND));
        fixture.manager.begin().expect("a new transaction can begin");
    }
}

#[test]
fn fenced_producers_fail_every_call() {
    let mut fixture = Fixture::writing(1);
    fixture.respond(Err(ErrorCode::InvalidProducerEpoch.into()));
    let fenced = "Producer with transactionalId 'id' and (producerId=7, epoch=0) has been fenced by \
                  another producer with the same transactionalId";
    let error = fixture.manager.commit().expect_err("should be rejected");
    assert!(matches!(error, Error::ProducerFailed { .. }), "{error:?}");
    assert_eq!((error.code(), &*error.to_string()), (Some(ErrorCode::ProducerFenced), fenced));
    assert_eq!(text(fixture.manager.abort()), fenced);
    assert_eq!(text(fixture.manager.begin()), fenced);
    assert!(fixture.manager.fatal_error().is_some());
}

#[test]
fn old_coordinators_cannot_close_a_gap() {
    let mut fixture = Fixture::new(0);
    fixture.versions.bumps_epochs = false;
    let call = fixture.manager.init().expect("the transaction state allows the call");
    fixture.respond(Ok(CoordinatorResponse::ProducerId(FIRST)));
    call.result().expect("the result is available").expect("InitProducerId succeeds");
    fixture.manager.begin().expect("the transaction state allows the call");
    fixture.manager.send_failed(&ErrorCode::InvalidRecord.into());
    assert_eq!(fixture.manager.state, TransactionState::FatalError);
}

#[test]
fn state_transitions_match_kafka() {
    let transitions: Vec<String> = TransactionState::ALL
        .iter()
        .map(|from| {
            let next = TransactionState::ALL.iter().filter(|next| from.can_transition_to(**next));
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
    assert_eq!(transitions, expected);
}
