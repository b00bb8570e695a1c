//! Tests for the transactional ID lifecycle.

use bytes::Bytes;
use ottla_ids::ProducerEpoch;
use ottla_state_machine::Runner;
use ottla_wire::ErrorCode;
use ottla_wire::messages::ListTransactionsRequest;
use ottla_wire::records::{Batches, ProducerIdAndEpoch};

use super::harness::{Harness, TIMEOUT_MS, named, topic};
use super::request::InitProducerId;
use super::{Body, Config, Record, Response, TransactionCoordinator};

const ID: &str = "payments";

fn epoch(producer: ProducerIdAndEpoch, by: i16) -> ProducerIdAndEpoch {
    ProducerIdAndEpoch { producer_epoch: producer.producer_epoch + by, ..producer }
}

/// Returns a producer with the highest epoch that a client may use.
fn exhausted(harness: &mut Harness) -> ProducerIdAndEpoch {
    let producer = harness.init(ID, None).expect("a new producer");
    record_epoch(harness, i16::MAX - 1);
    ProducerIdAndEpoch { producer_epoch: i16::MAX - 1, ..producer }
}

/// Rewrites the epoch in the last record.
fn record_epoch(harness: &mut Harness, producer_epoch: i16) {
    harness.rewrite(|log| match log.last_mut() {
        Some(Record::Transaction { value: Some(value), .. }) => {
            value.producer_epoch = producer_epoch;
        }
        _ => panic!("expected a transaction record"),
    });
}

/// Logs written by some Kafka versions contain producers that use the coordinator's reserved epoch.
#[test]
fn abort_succeeds_without_a_free_epoch() {
    for times_out in [false, true] {
        let mut harness = Harness::new(Config::default());
        let last = exhausted(&mut harness);
        assert_eq!(harness.add(ID, last, 2, &[0]), ErrorCode::None);
        record_epoch(&mut harness, i16::MAX);
        if times_out {
            harness.advance(2 * TIMEOUT_MS)
        } else {
            assert_eq!(harness.init(ID, None), Err(ErrorCode::ConcurrentTransactions));
        }
        let markers = harness.write_markers();
        assert_eq!(markers[0].producer_epoch, ProducerEpoch(i16::MAX));
        assert_eq!(
            markers[0].transaction_version, 0,
            "a higher version would make the log require a newer epoch"
        );
        let next = harness.init(ID, None).expect("expected a new producer ID");
        assert_ne!(next.producer_id, last.producer_id);
    }
}

#[test]
fn last_epoch_is_reserved_for_the_coordinator() {
    for ends in [false, true] {
        let mut harness = Harness::new(Config::default());
        let producer = exhausted(&mut harness);
        assert_eq!(harness.add(ID, producer, 2, &[0]), ErrorCode::None);
        // The transaction times out, and its abort uses the last epoch.
        harness.advance(2 * TIMEOUT_MS);
        harness.write_markers();
        assert_eq!(harness.state(ID), Some("CompleteAbort"));
        let next = if ends {
            harness.end(ID, producer, 2, false)
        } else {
            harness.init(ID, Some(producer))
        };
        let next = next.expect("the producer should recover");
        assert_ne!(next.producer_id, producer.producer_id, "expected a new producer ID");
        assert_eq!(next.producer_epoch, 0);
    }
}

#[test]
fn init_producer_id_bumps_the_epoch_or_recovers() {
    let mut harness = Harness::new(Config::default());
    let first = harness.init(ID, None).expect("a new producer");
    assert_eq!(first.producer_epoch, 0);
    assert_eq!(harness.init(ID, None), Ok(epoch(first, 1)), "the first producer is fenced");
    assert_eq!(harness.init(ID, Some(first)), Err(ErrorCode::ProducerFenced));
    let current = epoch(first, 1);
    assert_eq!(harness.init(ID, Some(current)), Ok(epoch(first, 2)));
    assert_eq!(
        harness.init(ID, Some(current)),
        Ok(epoch(first, 2)),
        "a retry after a lost response should get the same epoch"
    );
    harness.reload();
    // As in Kafka, the last epoch is not in the log.
    assert_eq!(harness.init(ID, Some(current)), Err(ErrorCode::ProducerFenced));
    assert_eq!(
        harness.init(ID, Some(ProducerIdAndEpoch { producer_id: 7, producer_epoch: 0 })),
        Err(ErrorCode::ProducerFenced)
    );
    assert_ne!(
        harness.init("other", None).expect("another producer").producer_id,
        first.producer_id
    );
}

#[test]
fn invalid_init_producer_id_is_rejected() {
    let base = InitProducerId {
        transactional_id: ID.to_owned(),
        timeout_ms: TIMEOUT_MS,
        expected: None,
        enable_two_phase_commit: false,
        keep_prepared: false,
    };
    let timeout = |timeout_ms| InitProducerId { timeout_ms, ..base.clone() };
    let cases = [
        (
            InitProducerId { transactional_id: String::new(), ..base.clone() },
            ErrorCode::InvalidRequest,
        ),
        (timeout(0), ErrorCode::InvalidTransactionTimeout),
        (timeout(-1), ErrorCode::InvalidTransactionTimeout),
        (timeout(900_001), ErrorCode::InvalidTransactionTimeout),
        (
            InitProducerId { enable_two_phase_commit: true, ..base.clone() },
            ErrorCode::TransactionalIdAuthorizationFailed,
        ),
    ];
    for (request, code) in cases {
        let mut harness = Harness::new(Config::default());
        let response = harness.call(Body::InitProducerId(request.clone()));
        assert_eq!(response, Some(Response::Producer(Err(code))), "{request:?}");
        assert!(harness.log.is_empty());
    }
    let mut harness = Harness::new(Config { two_phase_commit: true, ..Config::default() });
    let request = InitProducerId { enable_two_phase_commit: true, timeout_ms: 5, ..base };
    let Some(Response::Producer(Ok(producer))) = harness.call(Body::InitProducerId(request)) else {
        panic!("two-phase commit should be allowed")
    };
    assert_eq!(harness.add(ID, producer, 2, &[0]), ErrorCode::None);
    harness.advance(i32::MAX);
    assert_eq!(harness.state(ID), Some("Ongoing"), "a prepared transaction never times out");
}

#[test]
fn keep_prepared_needs_transaction_version_2() {
    let config = Config { transaction_version: 1, ..Config::default() };
    let kept = Harness::new(config).keep(ID);
    assert_eq!(kept, Response::Producer(Err(ErrorCode::UnsupportedVersion)));
}

/// KIP-939: a restarted producer finds its prepared transaction and ends it.
#[test]
fn prepared_transaction_is_ended_by_the_restarted_producer() {
    for (is_commit, done) in [(true, "CompleteCommit"), (false, "CompleteAbort")] {
        let mut harness = Harness::new(Config::default());
        let first = harness.init(ID, None).expect("a new producer");
        assert_eq!(harness.add(ID, first, 2, &[0, 1]), ErrorCode::None);
        let mut before = first;
        let mut client = first;
        for restart in 1..=3 {
            before = client;
            let Response::KeptPrepared { producer, ongoing } = harness.keep(ID) else {
                panic!("the prepared transaction should be kept")
            };
            assert_eq!((producer, ongoing), (epoch(first, restart), first));
            client = producer;
            harness.reload();
            assert_eq!(harness.state(ID), Some("Ongoing"));
        }
        for late in [first, before] {
            assert_eq!(harness.end(ID, late, 2, true), Err(ErrorCode::ProducerFenced));
            assert_eq!(harness.add(ID, late, 2, &[2]), ErrorCode::ProducerFenced);
            assert_eq!(harness.init(ID, Some(late)), Err(ErrorCode::ProducerFenced));
        }
        assert_eq!(harness.add(ID, client, 2, &[2]), ErrorCode::InvalidTxnState);
        let next = harness.end(ID, client, 2, is_commit).expect("EndTxn should succeed");
        assert_eq!(next, epoch(client, 1));
        harness.reload();
        let markers = harness.write_markers();
        assert_eq!(
            (markers[0].producer_id, markers[0].producer_epoch.0),
            (first.producer_id, first.producer_epoch + 1)
        );
        assert_eq!((markers[0].is_commit, &markers[0].partitions), (is_commit, &topic(&[0, 1])));
        assert_eq!(harness.state(ID), Some(done));
        // The response was lost, so the producer retries.
        assert_eq!(harness.end(ID, client, 2, is_commit), Ok(next));
        assert_eq!(harness.add(ID, next, 2, &[0]), ErrorCode::None);
    }
}

#[test]
fn prepared_transaction_is_aborted_by_init_without_keep() {
    let mut harness = Harness::new(Config::default());
    let first = harness.init(ID, None).expect("a new producer");
    harness.add(ID, first, 2, &[0]);
    let Response::KeptPrepared { producer: client, .. } = harness.keep(ID) else {
        panic!("the prepared transaction should be kept")
    };
    assert_eq!(harness.init(ID, None), Err(ErrorCode::ConcurrentTransactions));
    assert_eq!(harness.end(ID, client, 2, true), Err(ErrorCode::ConcurrentTransactions));
    harness.write_markers();
    assert_eq!(harness.state(ID), Some("CompleteAbort"));
    assert_eq!(harness.end(ID, client, 2, true), Err(ErrorCode::InvalidTxnState));
    assert_eq!(harness.add(ID, client, 2, &[0]), ErrorCode::ProducerFenced);
    assert_eq!(harness.init(ID, None), Ok(epoch(client, 2)));
    // Without an open transaction there is nothing to keep.
    let Response::Producer(Ok(next)) = harness.keep(ID) else {
        panic!("there should be no transaction to keep")
    };
    assert_eq!(next, epoch(client, 3));
}

/// As in Kafka, the epoch is bumped three times, and the producer ID rotates if its epochs run out.
#[test]
fn prepared_transaction_gets_a_new_producer_id_when_epochs_are_used_up() {
    for start in [i16::MAX - 2, i16::MAX - 3] {
        let mut harness = Harness::new(Config::default());
        let mut first = harness.init(ID, None).expect("a new producer");
        while first.producer_epoch < start + 1 {
            first = harness.init(ID, None).expect("the next epoch");
        }
        harness.add(ID, first, 2, &[0]);
        let Response::KeptPrepared { producer: client, ongoing } = harness.keep(ID) else {
            panic!("the prepared transaction should be kept")
        };
        assert_eq!(ongoing, first);
        let rotates = first.producer_epoch == i16::MAX - 1;
        assert_eq!(client.producer_id != first.producer_id, rotates, "{start}");
        assert_eq!(client.producer_epoch, if rotates { 0 } else { i16::MAX - 1 });
        let fenced = harness.end(ID, first, 2, true);
        assert_eq!(fenced, Err(ErrorCode::ProducerFenced), "{start}");
        let next = harness.end(ID, client, 2, true).expect("EndTxn should succeed");
        harness.reload();
        let markers = harness.write_markers();
        assert_eq!(markers[0].producer_epoch, ProducerEpoch(first.producer_epoch + 1));
        assert_ne!(next.producer_id, first.producer_id);
        assert_eq!(next.producer_epoch, if rotates { 1 } else { 0 });
        assert_eq!(
            harness.end(ID, client, 2, true),
            Ok(next),
            "{start}: a retry should get the same result"
        );
        assert_eq!(harness.add(ID, next, 2, &[0]), ErrorCode::None, "{start}");
    }
}

#[test]
fn transactions_of_every_version_commit_and_abort() {
    for (version, is_commit) in [(0, true), (0, false), (2, true), (2, false)] {
        let mut harness =
            Harness::new(Config { transaction_version: version, ..Config::default() });
        let mut producer = harness.init(ID, None).expect("a new producer");
        for round in 0..3 {
            assert_eq!(harness.add(ID, producer, version, &[0, 1]), ErrorCode::None);
            assert_eq!(harness.add(ID, producer, version, &[1, 2]), ErrorCode::None);
            let records = harness.log.len();
            assert_eq!(harness.add(ID, producer, version, &[0, 2]), ErrorCode::None);
            assert_eq!(
                harness.log.len(),
                records,
                "re-adding partitions should not write a record"
            );
            let ended =
                harness.end(ID, producer, version, is_commit).expect("EndTxn should succeed");
            let next = if version == 2 { epoch(producer, 1) } else { producer };
            assert_eq!(ended, if version == 2 { next } else { ProducerIdAndEpoch::NONE });
            assert_eq!(
                harness.state(ID),
                Some(if is_commit { "PrepareCommit" } else { "PrepareAbort" })
            );
            for code in [
                harness.add(ID, next, version, &[0]),
                harness
                    .end(ID, producer, version, is_commit)
                    .expect_err("should fail while markers are pending"),
                harness.init(ID, None).expect_err("should fail while markers are pending"),
            ] {
                assert_eq!(code, ErrorCode::ConcurrentTransactions, "round {round}");
            }
            let markers = harness.write_markers();
            assert_eq!(markers.len(), 1);
            assert_eq!(markers[0].partitions, topic(&[0, 1, 2]));
            assert_eq!(
                (markers[0].is_commit, markers[0].producer_epoch.0),
                (is_commit, next.producer_epoch)
            );
            assert_eq!(
                harness.state(ID),
                Some(if is_commit { "CompleteCommit" } else { "CompleteAbort" })
            );
            // The response was lost.
            assert_eq!(harness.end(ID, producer, version, is_commit), Ok(ended));
            assert_eq!(
                harness.end(ID, producer, version, !is_commit),
                Err(ErrorCode::InvalidTxnState)
            );
            producer = next;
        }
    }
}

/// Checks Kafka's table of which EndTxn requests `transaction.version` 2 accepts without an open
/// transaction.
#[test]
fn end_txn_without_an_open_transaction() {
    let state = |harness: &mut Harness, state: &str| -> ProducerIdAndEpoch {
        let producer = harness.init(ID, None).expect("a new producer");
        if state == "Empty" {
            return producer;
        }
        assert_eq!(harness.add(ID, producer, 2, &[0]), ErrorCode::None);
        let next =
            harness.end(ID, producer, 2, state == "CompleteCommit").expect("EndTxn should succeed");
        harness.write_markers();
        assert_eq!(harness.state(ID), Some(state));
        next
    };
    let fenced = Err(ErrorCode::ProducerFenced);
    let invalid = Err(ErrorCode::InvalidTxnState);
    // The expected epoch increase or error for a retried abort, an abort, a retried commit and a
    // commit.
    let cases = [
        ("Empty", [fenced, Ok(1), fenced, invalid]),
        ("CompleteAbort", [Ok(0), Ok(1), invalid, invalid]),
        ("CompleteCommit", [invalid, Ok(1), Ok(0), invalid]),
    ];
    for (name, expected) in cases {
        for (index, expected) in expected.into_iter().enumerate() {
            let is_repeated = index % 2 == 0;
            let is_commit = index >= 2;
            let mut harness = Harness::new(Config::default());
            let current = state(&mut harness, name);
            let requested = if is_repeated { epoch(current, -1) } else { current };
            let response = harness.end(ID, requested, 2, is_commit);
            let expected = expected.map(|by| epoch(current, by));
            assert_eq!(response, expected, "{name}, repeated {is_repeated}, commit {is_commit}");
        }
    }
}

#[test]
fn unknown_producers_are_rejected() {
    for version in [0, 2] {
        let mut harness =
            Harness::new(Config { transaction_version: version, ..Config::default() });
        let producer = harness.init(ID, None).expect("a new producer");
        let other = ProducerIdAndEpoch { producer_id: 3, ..producer };
        for (id, producer, code) in [
            ("", producer, ErrorCode::InvalidRequest),
            ("unknown", producer, ErrorCode::InvalidProducerIdMapping),
            (ID, other, ErrorCode::InvalidProducerIdMapping),
            (ID, epoch(producer, 1), ErrorCode::ProducerFenced),
            (ID, epoch(producer, -1), ErrorCode::ProducerFenced),
        ] {
            assert_eq!(harness.add(id, producer, version, &[0]), code, "{id} {producer:?}");
            assert_eq!(harness.end(id, producer, version, true), Err(code), "{id} {producer:?}");
            let body =
                Body::VerifyPartitions { producer: named(id, producer), partitions: topic(&[4]) };
            let Some(Response::Verified(codes)) = harness.call(body) else {
                panic!("expected a verification response")
            };
            assert_eq!(codes["topic"][&4], code);
        }
    }
}

#[test]
fn verification_finds_added_partitions() {
    let mut harness = Harness::new(Config::default());
    let producer = harness.init(ID, None).expect("a new producer");
    assert_eq!(harness.add(ID, producer, 0, &[0]), ErrorCode::None);
    let body = Body::VerifyPartitions { producer: named(ID, producer), partitions: topic(&[0, 1]) };
    let Some(Response::Verified(codes)) = harness.call(body.clone()) else {
        panic!("expected a verification response")
    };
    assert_eq!(codes["topic"][&0], ErrorCode::None);
    assert_eq!(codes["topic"][&1], ErrorCode::TransactionAbortable);
    harness.end(ID, producer, 0, true).expect("EndTxn should succeed");
    let Some(Response::Verified(codes)) = harness.call(body) else {
        panic!("expected a verification response")
    };
    assert_eq!(codes["topic"][&0], ErrorCode::ConcurrentTransactions);
}

#[test]
fn new_producer_aborts_the_open_transaction() {
    for (version, epochs) in [(0, 2), (2, 2)] {
        let mut harness =
            Harness::new(Config { transaction_version: version, ..Config::default() });
        let old = harness.init(ID, None).expect("a new producer");
        assert_eq!(harness.add(ID, old, version, &[0]), ErrorCode::None);
        assert_eq!(harness.init(ID, None), Err(ErrorCode::ConcurrentTransactions));
        assert_eq!(harness.state(ID), Some("PrepareAbort"));
        assert_eq!(harness.init(ID, None), Err(ErrorCode::ConcurrentTransactions));
        assert_eq!(
            harness.write_markers()[0].producer_epoch,
            ProducerEpoch(old.producer_epoch + 1)
        );
        let rejected =
            if version == 2 { ErrorCode::InvalidTxnState } else { ErrorCode::ProducerFenced };
        assert_eq!(harness.end(ID, old, version, true), Err(rejected));
        assert_eq!(harness.init(ID, None), Ok(epoch(old, epochs)));
        assert_eq!(harness.end(ID, old, version, true), Err(ErrorCode::ProducerFenced));
        assert_eq!(harness.add(ID, old, version, &[0]), ErrorCode::ProducerFenced);
    }
}

#[test]
fn exhausted_producer_gets_a_new_id() {
    let mut harness = Harness::new(Config::default());
    let last = exhausted(&mut harness);
    let fresh = harness.init(ID, None).expect("expected a new producer ID");
    assert!(fresh.producer_id != last.producer_id && fresh.producer_epoch == 0);

    let mut harness = Harness::new(Config::default());
    let last = exhausted(&mut harness);
    let fresh = harness.init(ID, Some(last)).expect("expected a new producer ID");
    assert_ne!(fresh.producer_id, last.producer_id);
    assert_eq!(
        harness.init(ID, Some(last)),
        Ok(fresh),
        "a retry after a lost response should get the same epoch"
    );

    let mut harness = Harness::new(Config::default());
    let last = exhausted(&mut harness);
    assert_eq!(harness.add(ID, last, 2, &[0]), ErrorCode::None);
    let fresh = harness.end(ID, last, 2, true).expect("expected a new producer ID");
    assert!(fresh.producer_id != last.producer_id && fresh.producer_epoch == 0);
    harness.reload();
    let markers = harness.write_markers();
    assert_eq!((markers[0].producer_id, markers[0].producer_epoch.0), (last.producer_id, i16::MAX));
    assert_eq!(
        harness.end(ID, last, 2, true),
        Ok(fresh),
        "a retry after a lost response should get the same epoch"
    );
    assert_eq!(harness.add(ID, fresh, 2, &[0]), ErrorCode::None);

    // Fencing uses the reserved epoch and assigns a new producer ID.
    let mut harness = Harness::new(Config::default());
    let last = exhausted(&mut harness);
    assert_eq!(harness.add(ID, last, 2, &[0]), ErrorCode::None);
    assert_eq!(harness.init(ID, None), Err(ErrorCode::ConcurrentTransactions));
    assert_eq!(harness.write_markers()[0].producer_epoch, ProducerEpoch(i16::MAX));
    let next = harness.init(ID, None).expect("expected the next epoch under a new producer ID");
    assert!(next.producer_id != last.producer_id && next.producer_epoch == 1);
}

#[test]
fn transactions_time_out_and_ids_expire() {
    let mut harness = Harness::new(Config::default());
    let producer = harness.init(ID, None).expect("a new producer");
    assert_eq!(harness.add(ID, producer, 2, &[0]), ErrorCode::None);
    harness.advance(TIMEOUT_MS);
    assert_eq!(harness.state(ID), Some("Ongoing"));
    harness.advance(10_000);
    assert_eq!(harness.state(ID), Some("PrepareAbort"));
    harness.write_markers();
    assert_eq!(harness.add(ID, producer, 2, &[0]), ErrorCode::ProducerFenced);
    harness.advance(604_800_000 - 3_600_000);
    assert_eq!(harness.state(ID), Some("CompleteAbort"));
    harness.advance(2 * 3_600_000);
    assert_eq!(harness.state(ID), None);
    assert_eq!(harness.loaded().machine().transactions.len(), 0);
}

#[test]
fn markers_are_written_again_after_a_reload() {
    let mut harness = Harness::new(Config::default());
    let producer = harness.init(ID, None).expect("a new producer");
    assert_eq!(harness.add(ID, producer, 2, &[0, 1]), ErrorCode::None);
    harness.end(ID, producer, 2, true).expect("EndTxn should succeed");
    let first = harness.markers();
    let one = Body::MarkersWritten {
        transactional_id: ID.to_owned(),
        prepared_at: first[0].prepared_at,
        partitions: topic(&[0]),
    };
    harness.call(one);
    assert_eq!(harness.state(ID), Some("PrepareCommit"));
    harness.reload();
    assert_eq!(harness.markers(), first, "all markers should be written again after a reload");
    let stale = Body::MarkersWritten {
        transactional_id: ID.to_owned(),
        prepared_at: 0,
        partitions: topic(&[0, 1]),
    };
    harness.call(stale);
    assert_eq!(
        harness.state(ID),
        Some("PrepareCommit"),
        "a report for a different EndTxn should be ignored"
    );
    for partition in [1, 0] {
        harness.call(Body::MarkersWritten {
            transactional_id: ID.to_owned(),
            prepared_at: first[0].prepared_at,
            partitions: topic(&[partition]),
        });
    }
    assert_eq!(harness.state(ID), Some("CompleteCommit"));
}

#[test]
fn transactions_are_listed_by_filter() {
    let mut harness = Harness::new(Config::default());
    for id in ["pay-1", "pay-2", "other"] {
        harness.init(id, None).expect("a new producer");
    }
    let second =
        harness.runner.machine().find("pay-2").expect("the transaction should exist").producer();
    assert_eq!(harness.add("pay-2", second, 2, &[0]), ErrorCode::None);
    harness.now += 1_000;
    let base = ListTransactionsRequest { duration_filter: -1, ..Default::default() };
    let states = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect();
    let pattern = |text: &str| ListTransactionsRequest {
        transactional_id_pattern: Some(text.to_owned()),
        ..base.clone()
    };
    let cases: [(ListTransactionsRequest, &[&str]); 9] = [
        (base.clone(), &["other", "pay-1", "pay-2"]),
        (
            ListTransactionsRequest { state_filters: states(&["Ongoing"]), ..base.clone() },
            &["pay-2"],
        ),
        (ListTransactionsRequest { state_filters: states(&["Nothing"]), ..base.clone() }, &[]),
        (
            ListTransactionsRequest {
                producer_id_filters: vec![second.producer_id],
                ..base.clone()
            },
            &["pay-2"],
        ),
        (
            ListTransactionsRequest { duration_filter: 999, ..base.clone() },
            &["other", "pay-1", "pay-2"],
        ),
        (ListTransactionsRequest { duration_filter: 1_000, ..base.clone() }, &["other", "pay-1"]),
        (pattern("pay-."), &["pay-1", "pay-2"]),
        (pattern("pay"), &[]),
        (pattern(""), &["other", "pay-1", "pay-2"]),
    ];
    for (request, expected) in cases {
        let Some(Response::Listed(listed)) = harness.call(Body::List(request.clone())) else {
            panic!("expected a list response")
        };
        let ids: Vec<&str> =
            listed.transaction_states.iter().map(|each| each.transactional_id.as_str()).collect();
        assert_eq!(ids, expected, "{request:?}");
    }
    let Some(Response::Listed(rejected)) = harness.call(Body::List(pattern("("))) else { panic!() };
    assert_eq!(rejected.error_code, ErrorCode::InvalidRegularExpression.code());
}

#[test]
fn describe_shows_known_ids_and_rejects_others() {
    let mut harness = Harness::new(Config::default());
    let producer = harness.init(ID, None).expect("a new producer");
    assert_eq!(harness.add(ID, producer, 2, &[3, 1]), ErrorCode::None);
    for (id, code) in [
        ("", ErrorCode::InvalidRequest),
        ("unknown", ErrorCode::TransactionalIdNotFound),
        (ID, ErrorCode::None),
    ] {
        let Some(Response::Described(described)) =
            harness.call(Body::Describe { transactional_id: id.to_owned() })
        else {
            panic!("expected a describe response")
        };
        assert_eq!(described.error_code, code.code(), "{id}");
        if code == ErrorCode::None {
            assert_eq!(described.transaction_state, "Ongoing");
            assert_eq!(described.topics[0].partitions, [1, 3]);
            assert_eq!(described.transaction_timeout_ms, TIMEOUT_MS);
        }
    }
}

/// A log written by Kafka 4.3.1. A Java producer committed, aborted, and committed with offsets.
/// During its last transaction it was fenced by a second producer, which then committed.
const KAFKA_LOG: &[u8] = include_bytes!("../../../tests/golden/transactions/kafka-4.3.1.log");

#[test]
fn kafka_log_round_trips_byte_for_byte() {
    let mut runner = Runner::new(TransactionCoordinator::new(Config::default()), 10);
    let mut records = 0;
    for batch in Batches::new(Bytes::from_static(KAFKA_LOG)) {
        let batch = batch.expect("a complete batch");
        for record in batch.records(1 << 20).expect("records").iter() {
            let record = record.expect("a record");
            let key = record.key.expect("a key");
            let value = record.value;
            let decoded =
                Record::decode(key.clone(), value.clone()).expect("the record should decode");
            let encoded = decoded.encode().expect("the record should encode");
            assert_eq!(encoded, (key, value), "offset {}", record.offset);
            runner.replay(record.offset, &decoded);
            records += 1;
        }
    }
    assert_eq!(records, 19);
    let machine = runner.machine();
    let transaction = machine.find("scene").expect("the transactional ID should exist");
    assert_eq!(transaction.state.name(), "CompleteCommit");
    let rerecorded =
        super::state::Transaction::from_record(transaction.recorded_at, &transaction.to_record());
    assert_eq!(rerecorded, *transaction);
}

/// A transaction's start time is persisted, so its timeout uses the wall clock, as in Kafka.
#[test]
fn transaction_timeout_follows_the_wall_clock() {
    let mut harness = Harness::new(Config::default());
    let producer = harness.init(ID, None).expect("a new producer");
    assert_eq!(harness.add(ID, producer, 2, &[0]), ErrorCode::None);
    harness.advance(10_000);
    assert_eq!(harness.state(ID), Some("Ongoing"));
    harness.runner.set_wall_clock_lead(i64::from(TIMEOUT_MS));
    harness.advance(10_000);
    assert_eq!(harness.state(ID), Some("PrepareAbort"));
}
