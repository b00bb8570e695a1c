//! Tests that a consumer learns of a failover while the former leader's disk hangs.

use std::num::NonZeroUsize;
use std::pin::pin;
use std::sync::{Arc, mpsc};
use std::time::Duration;

use futures_util::FutureExt as _;
use ottla_replicas::fixture::{HeldLock, stall};
use ottla_replicas::timestamp;
use ottla_wire::ErrorCode;
use ottla_wire::messages::offset_for_leader_epoch_request::{
    OffsetForLeaderPartition, OffsetForLeaderTopic,
};
use ottla_wire::messages::{FetchRequest, OffsetForLeaderEpochRequest};
use ottla_world::worker::ServerRuntime;
use tokio::sync::oneshot;

use super::data_tests::{fetch_request, fetched_partitions, produce, produce_request};
use super::tiered_tests::listed;
use super::{fetch, offset_for_leader_epoch};
use crate::fixture::{BROKER, Fixture, batch, context};

fn leader() -> Fixture {
    let mut fixture = Fixture::new();
    fixture.create_replicated("a", 1, &[], &[BROKER, 2], &[BROKER, 2]);
    fixture.partitions().start_deferring();
    fixture
}

/// Fetches the first records of `a` with a long poll, and returns the error code.
async fn poll(fixture: &Fixture) -> ErrorCode {
    let request = FetchRequest { max_wait_ms: 60_000, ..fetch_request(&[("a", 0)]) };
    let output = fetch(&fixture.broker, &context(12), request).await;
    ErrorCode::from_code(fetched_partitions(&output)[0].1.error_code)
}

async fn look_up_epoch(fixture: &Fixture) -> ErrorCode {
    let partitions = vec![OffsetForLeaderPartition::default()];
    let topic = OffsetForLeaderTopic { topic: "a".to_owned(), partitions, ..Default::default() };
    let request = OffsetForLeaderEpochRequest { topics: vec![topic], ..Default::default() };
    let response = offset_for_leader_epoch(&fixture.broker, &context(4), request).await;
    ErrorCode::from_code(response.topics[0].partitions[0].error_code)
}

#[test]
fn fetch_responds_while_the_producer_that_woke_it_hangs_in_its_next_append() {
    let runtime = ServerRuntime::new(NonZeroUsize::new(2).unwrap()).unwrap();
    runtime.block_on(async {
        let mut fixture = Fixture::new();
        fixture.create("a", 1, &[]);
        fixture.create("b", 1, &[]);
        let fixture = Arc::new(fixture);
        let consumer = Arc::clone(&fixture);
        let (wait, is_waiting) = oneshot::channel();
        let (respond, response) = mpsc::channel();
        tokio::spawn(async move {
            let (code, _) = tokio::join!(biased; poll(&consumer), async { wait.send(()) });
            respond.send(code)
        });
        is_waiting.await.unwrap();
        let producer = tokio::spawn(async move {
            for topic in ["a", "b"] {
                produce(&fixture, 12, produce_request(topic, 0, 1, Some(batch(&["x"])))).await;
            }
            response.recv_timeout(Duration::from_secs(30))
        });
        assert_eq!(producer.await.unwrap(), Ok(ErrorCode::None));
    });
}

#[tokio::test(start_paused = true)]
async fn fetch_is_sent_to_the_new_leader_while_the_lock_is_stuck() {
    let mut fixture = leader();
    let partition = fixture.partition("a", 0);
    let _held = HeldLock::new(Arc::clone(&partition));
    fixture.move_leadership(partition.topic_id(), 2);
    assert_eq!(poll(&fixture).await, ErrorCode::NotLeaderOrFollower);
}

#[tokio::test]
async fn lookups_that_wait_for_a_stuck_lock_end_with_the_stall_or_the_release() {
    for expected in [ErrorCode::NotLeaderOrFollower, ErrorCode::None] {
        let fixture = leader();
        let partition = fixture.partition("a", 0);
        let held = HeldLock::new(Arc::clone(&partition));
        let mut offset = pin!(listed(&fixture, timestamp::EARLIEST));
        let mut epoch = pin!(look_up_epoch(&fixture));
        assert_eq!((offset.as_mut().now_or_never(), epoch.as_mut().now_or_never()), (None, None));
        if expected == ErrorCode::None {
            drop(held);
        } else {
            stall(&partition);
        }
        assert_eq!((offset.await.0, epoch.await), (expected, expected));
    }
}
