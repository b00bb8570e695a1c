//! Tests for transaction coordinator shards.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use ottla_ids::{LeaderEpoch, NodeId, ProducerEpoch};
use ottla_log::Verification;
use ottla_metadata::config::BrokerValues;
use ottla_replicas::fixture::{BROKER, Fixture, append, batch};
use ottla_transaction_coordinator::request::InitProducerId;
use ottla_transaction_coordinator::{Body, Config, Markers, Partitions, Request, Response};
use ottla_wire::ErrorCode;
use ottla_wire::messages::ListTransactionsRequest;
use ottla_wire::records::{Compression, EndedTransaction, ProducerIdAndEpoch};

use super::{MarkerWriter, TransactionCoordinators, TransactionParts};
use crate::{CoordinatorLogConfig, GroupCoordinators, Linger, TRANSACTIONS_TOPIC};

pub(super) const LOG_CONFIG: CoordinatorLogConfig = CoordinatorLogConfig {
    compression: Compression::NONE,
    load_bytes: 1_000,
    commit_timeout: None,
    linger: Linger::Adaptive,
};

/// Returns group coordinators with no partitions.
pub(super) fn groups(fixture: &Fixture) -> GroupCoordinators {
    GroupCoordinators::new(
        tokio::runtime::Handle::current(),
        fixture.clock.clone(),
        ottla_group_coordinator::Config::default(),
        LOG_CONFIG,
    )
}

/// Returns a marker writer with the fixture's metadata.
pub(super) fn markers(fixture: &Fixture) -> Arc<MarkerWriter> {
    let groups = Arc::new(groups(fixture));
    let writer = MarkerWriter::new(Arc::clone(fixture.partitions()), groups, fixture.clock.clone());
    writer.publish(&fixture.image);
    Arc::new(writer)
}

fn coordinators(fixture: &Fixture, transaction_version: i16) -> TransactionCoordinators {
    coordinators_with(fixture, transaction_version, LOG_CONFIG)
}

fn coordinators_with(
    fixture: &Fixture,
    transaction_version: i16,
    log_config: CoordinatorLogConfig,
) -> TransactionCoordinators {
    TransactionCoordinators::new(TransactionParts {
        runtime: tokio::runtime::Handle::current(),
        clock: fixture.clock.clone(),
        config: Config { transaction_version, ..Config::default() },
        log_config,
        markers: markers(fixture),
    })
}

/// The level is sent again once the queue has room, and commands beyond the limit wait for the shard to load.
#[tokio::test]
async fn transaction_version_reaches_a_shard_whose_queue_is_full() {
    let mut fixture = Fixture::new();
    fixture.create_replicated(TRANSACTIONS_TOPIC, 1, &[], &[BROKER], &[BROKER]);
    let coordinators = coordinators(&fixture, 2);
    coordinators.reconcile(
        1,
        &[fixture.partition(TRANSACTIONS_TOPIC, 0)],
        fixture.partitions().jobs(),
    );
    let queue = coordinators.queue_at(0).expect("a shard");
    while queue.send_internal(Request::from(Body::TransactionVersion(2))) {}
    coordinators.set_transaction_version(1);
    // Only transaction.version 2 lets a producer keep its transaction.
    let request = Body::InitProducerId(InitProducerId {
        transactional_id: "id".to_owned(),
        timeout_ms: 1_000,
        expected: None,
        enable_two_phase_commit: false,
        keep_prepared: true,
    });
    let rejected = Ok(Response::Producer(Err(ErrorCode::UnsupportedVersion)));
    let arrives = async {
        loop {
            let request = Request::from(request.clone());
            match queue.clone().call(request, Verification::NotRequired).await {
                response if response == rejected => break,
                // The shard is still loading or has the old level.
                Err(ErrorCode::CoordinatorLoadInProgress) | Ok(Response::NeedsProducerId) => {
                    tokio::task::yield_now().await;
                }
                other => panic!("expected an InitProducerId response, got {other:?}"),
            }
        }
    };
    let arrived = tokio::time::timeout(Duration::from_secs(20), arrives).await;
    assert!(arrived.is_ok(), "the shard still has the old level");
}

#[tokio::test]
async fn markers_are_left_to_a_later_coordinator() {
    let mut fixture = Fixture::new();
    fixture.create("data", 2, &[]);
    let writer = markers(&fixture);
    let producer = ProducerIdAndEpoch { producer_id: 7, producer_epoch: 1 };
    let later = EndedTransaction {
        producer,
        is_commit: true,
        coordinator_epoch: 5,
        transaction_version: 0,
    };
    assert_eq!(writer.write("data", 1, later).await, Ok(()));
    let markers = Markers {
        transactional_id: "id".to_owned(),
        prepared_at: 0,
        producer_id: 7,
        producer_epoch: ProducerEpoch(1),
        is_commit: true,
        transaction_version: 0,
        partitions: Partitions::from([("data".to_owned(), BTreeSet::from([0, 1]))]),
    };
    assert_eq!(writer.write_all(&markers, LeaderEpoch(4), || true).await, None);
    let all = Some(markers.partitions.clone());
    assert_eq!(writer.write_all(&markers, LeaderEpoch(5), || true).await, all);
}

/// A newly loaded coordinator must not reveal uncommitted records, which a leader change could
/// discard.
#[tokio::test(start_paused = true)]
async fn transactions_are_listed_or_rejected_while_other_replicas_are_down() {
    let mut fixture = Fixture::new();
    fixture.create_replicated(TRANSACTIONS_TOPIC, 3, &[], &[BROKER, 2], &[BROKER, 2]);
    let led = [0, 1, 2].map(|index| fixture.partition(TRANSACTIONS_TOPIC, index));
    for partition in &led {
        partition.append(batch(&["uncommitted"]), append(1)).expect("this broker is the leader");
    }
    let values = BrokerValues::new(Arc::default(), NodeId(BROKER), &fixture.image);
    let log_config = CoordinatorLogConfig::for_transactions(&values);
    let coordinators = coordinators_with(&fixture, 2, log_config);
    coordinators.reconcile(3, &led, fixture.partitions().jobs());
    let time_passes = async {
        let second = Duration::from_secs(1);
        let mut seconds = tokio::time::interval(second);
        // All shards wait concurrently.
        for _ in 0..45 {
            fixture.clock.advance(second);
            seconds.tick().await;
        }
    };
    let request = Body::List(ListTransactionsRequest::default());
    tokio::select! {
        listed = coordinators.call_all(|| Request::from(request.clone())) => {
            assert_eq!(listed, vec![Err(ErrorCode::CoordinatorNotAvailable); 3]);
        }
        () = time_passes => panic!("no response within request.timeout.ms"),
    }
}
