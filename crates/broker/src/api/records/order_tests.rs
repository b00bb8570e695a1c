//! Tests that an idempotent producer's batch does not overtake one that must be retried.

use std::time::Duration;

use ottla_ids::LeaderEpoch;
use ottla_log::EpochEnd;
use ottla_replicas::fixture::replication::{LeaderResponse, apply_response, next_fetch};
use ottla_wire::ErrorCode;
use ottla_wire::records::BatchOptions;

use super::data_tests::{only_partition, produce_request, response};
use super::produce::produce;
use super::produce_appended::PendingProduce;
use crate::fixture::{BROKER, Fixture, START_MS, batch_with, context, follow};
use crate::request::RequestContext;

const HELD_BACK: Result<i64, ErrorCode> = Err(ErrorCode::NotEnoughReplicas);
const NOT_LEADER: Result<i64, ErrorCode> = Err(ErrorCode::NotLeaderOrFollower);

/// A producer's connection, on which it writes to the topic `a`.
pub(super) struct Client(RequestContext);

impl Client {
    pub(super) fn connect() -> Self {
        Self(context(12))
    }

    async fn start(&self, fixture: &Fixture, sequence: i32, value: &str) -> PendingProduce {
        let options = BatchOptions {
            producer_id: 7,
            producer_epoch: 0,
            base_sequence: sequence,
            ..BatchOptions::default()
        };
        let request = produce_request("a", 0, -1, Some(batch_with(options, &[value])));
        produce(&fixture.broker, &self.0, request).await
    }

    /// Sends one record, and returns its offset or the error.
    pub(super) async fn send(
        &self,
        fixture: &Fixture,
        sequence: i32,
        value: &str,
    ) -> Result<i64, ErrorCode> {
        finish(fixture, self.start(fixture, sequence, value).await).await
    }
}

async fn finish(fixture: &Fixture, mut pending: PendingProduce) -> Result<i64, ErrorCode> {
    pending.completed().await;
    let response = response(pending.take_outcome(&fixture.broker, "PLAINTEXT"));
    let result = only_partition(&response);
    match ErrorCode::from_code(result.error_code) {
        ErrorCode::None => Ok(result.base_offset),
        code => Err(code),
    }
}

/// Has the broker reject a batch while another broker is briefly the leader.
async fn reject(fixture: &mut Fixture, client: &Client, sequence: i32) {
    let topic_id = fixture.partition("a", 0).topic_id();
    fixture.move_leadership(topic_id, 2);
    assert_eq!(client.send(fixture, sequence, "x").await, NOT_LEADER);
    fixture.move_leadership(topic_id, BROKER);
}

fn leader() -> Fixture {
    let mut fixture = Fixture::new();
    fixture.create_replicated("a", 1, &[("max.message.bytes", "200")], &[BROKER, 2], &[BROKER]);
    fixture
}

#[tokio::test(start_paused = true)]
async fn pipelined_batches_wait_for_the_retry_of_a_new_and_of_a_known_producer() {
    let mut fixture = leader();
    let client = Client::connect();
    for first in [0, 3] {
        reject(&mut fixture, &client, first).await;
        assert_eq!(client.send(&fixture, first + 1, "x").await, HELD_BACK);
        assert_eq!(client.send(&fixture, first + 2, "x").await, HELD_BACK);
        for sequence in first..first + 3 {
            assert_eq!(client.send(&fixture, sequence, "x").await, Ok(sequence.into()));
        }
    }
}

#[tokio::test(start_paused = true)]
async fn batch_waits_for_one_that_arrived_before_the_topic_was_created_or_recreated() {
    let mut fixture = Fixture::new();
    let client = Client::connect();
    for first in [0, 2] {
        let unknown = Err(ErrorCode::UnknownTopicOrPartition);
        assert_eq!(client.send(&fixture, first, "x").await, unknown);
        let topic_id = fixture.create("a", 1, &[]);
        assert_eq!(client.send(&fixture, first + 1, "x").await, HELD_BACK);
        assert_eq!(client.send(&fixture, first, "x").await, Ok(0));
        assert_eq!(client.send(&fixture, first + 1, "x").await, Ok(1));
        fixture.delete(topic_id);
    }
}

#[tokio::test(start_paused = true)]
async fn batch_waits_for_one_that_was_truncated_before_its_error_is_decided() {
    let mut fixture = Fixture::new();
    let topic_id = fixture.create_replicated("a", 1, &[], &[BROKER, 2], &[BROKER, 2]);
    let client = Client::connect();
    let first = client.start(&fixture, 0, "x").await;

    fixture.move_leadership(topic_id, 2);
    let partition = fixture.partition("a", 0);
    let fetch = next_fetch(&partition, LeaderEpoch(1)).expect("a follower");
    let end = EpochEnd { leader_epoch: LeaderEpoch(0), end_offset: 0 };
    assert!(apply_response(&partition, &fetch, LeaderResponse::Diverging(end), START_MS));
    fixture.move_leadership(topic_id, BROKER);

    assert_eq!(client.send(&fixture, 1, "x").await, HELD_BACK);
    assert_eq!(finish(&fixture, first).await, NOT_LEADER);
}

#[tokio::test(start_paused = true)]
async fn pipelined_batches_are_appended_while_earlier_ones_wait_for_a_replica() {
    let mut fixture = Fixture::new();
    fixture.create_replicated("a", 1, &[], &[BROKER, 2], &[BROKER, 2]);
    let client = Client::connect();
    // The log may have expired the producer, so it can start at any sequence.
    let first = client.start(&fixture, i32::MAX, "x").await;
    let second = client.start(&fixture, 0, "x").await;
    follow(&fixture.partition("a", 0), 2, 0, 2);
    assert_eq!(finish(&fixture, first).await, Ok(0));
    assert_eq!(finish(&fixture, second).await, Ok(1));
    assert_eq!(client.send(&fixture, 5, "x").await, Err(ErrorCode::OutOfOrderSequenceNumber));
}

#[tokio::test(start_paused = true)]
async fn batch_is_appended_at_once_if_the_rejected_one_has_reached_the_log_another_way() {
    let mut fixture = leader();
    let client = Client::connect();
    reject(&mut fixture, &client, 0).await;
    assert_eq!(Client::connect().send(&fixture, 0, "x").await, Ok(0));
    assert_eq!(client.send(&fixture, 1, "x").await, Ok(1));
}

#[tokio::test(start_paused = true)]
async fn producer_that_gives_up_on_a_batch_learns_of_the_gap_with_its_next_retry() {
    let mut fixture = leader();
    let client = Client::connect();
    assert_eq!(client.send(&fixture, 0, "x").await, Ok(0));
    reject(&mut fixture, &client, 1).await;
    assert_eq!(client.send(&fixture, 2, "x").await, HELD_BACK);
    assert_eq!(client.send(&fixture, 2, "x").await, Err(ErrorCode::OutOfOrderSequenceNumber));
}

#[tokio::test(start_paused = true)]
async fn batch_waits_for_the_parts_of_one_that_was_too_large() {
    let fixture = leader();
    let client = Client::connect();
    assert_eq!(client.send(&fixture, 0, &"x".repeat(200)).await, Err(ErrorCode::MessageTooLarge));
    assert_eq!(client.send(&fixture, 1, "x").await, HELD_BACK);
    assert_eq!(client.send(&fixture, 0, "x").await, Ok(0));
}

#[tokio::test(start_paused = true)]
async fn new_leader_makes_an_unknown_producer_retry_a_batch_that_is_not_its_first() {
    for (elapsed_s, first_attempt) in [(59, HELD_BACK), (60, Ok(0))] {
        let mut fixture = leader();
        reject(&mut fixture, &Client::connect(), 0).await;
        fixture.clock.advance(Duration::from_secs(elapsed_s));
        let client = Client::connect();
        assert_eq!(client.send(&fixture, 1, "x").await, first_attempt);
        assert_eq!(client.send(&fixture, 1, "x").await, Ok(0));
    }
}
