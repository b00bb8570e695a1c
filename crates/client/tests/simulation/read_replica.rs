//! Tests for fetching from a follower (KIP-392) and falling back to the leader.

use std::sync::Arc;
use std::time::Duration;

use ottla_client::TopicPartition;
use ottla_client::consumer::{Consumer, ConsumerConfig, OffsetReset};
use tokio::time::{Instant, timeout};

use crate::cluster::{FaultRates, SimRng, SimulatedCluster, TOPIC, in_virtual_time};
use crate::network::connect;
use crate::partition::Partition;

const LEADER: i32 = 1;
const FOLLOWER: i32 = 2;
const METADATA_MAX_AGE: Duration = Duration::from_secs(60);

/// Reads from the follower, applies `change`, and returns how long the next record takes to arrive.
async fn time_to_next_record(change: fn(&SimulatedCluster)) -> Duration {
    let (offset, elapsed) = next_record_after(change).await;
    assert_eq!(offset, 2);
    elapsed
}

/// Reads two records from the follower, and applies `change`. Returns the offset of the next record
/// and the time until it arrives.
async fn next_record_after(change: fn(&SimulatedCluster)) -> (i64, Duration) {
    let simulated = SimulatedCluster::new(SimRng::new(1), 2, 1, FaultRates::default());
    with_partition(&simulated, |partition| {
        partition.leader = Some(LEADER);
        partition.read_replica = Some(FOLLOWER);
        partition.append_records(1);
    });
    simulated.state.lock().max_version = 13;
    let simulated = Arc::new(simulated);
    let mut config = ConsumerConfig::new("n1:9092", None);
    config.client.rack = "r".to_owned();
    config.client.metadata_max_age = METADATA_MAX_AGE;
    config.offset_reset = OffsetReset::Earliest;
    let mut consumer = Consumer::with_cluster(connect(&simulated, &config.client), config);
    consumer.assign(&[TopicPartition::new(TOPIC, 0)]).await.expect("not subscribed");
    let first = consumer.recv().await.expect("the follower has the record");
    assert_eq!(first.offset, 0);

    // Receiving a record that only the follower can serve proves that the consumer reads from it.
    with_partition(&simulated, |partition| partition.leader = None);
    with_partition(&simulated, |partition| partition.append_records(1));
    assert_eq!(consumer.recv().await.expect("the follower has the record").offset, 1);
    with_partition(&simulated, |partition| partition.leader = Some(LEADER));

    change(&simulated);
    with_partition(&simulated, |partition| partition.append_records(1));
    let changed_at = Instant::now();
    let next = timeout(2 * METADATA_MAX_AGE, consumer.recv()).await;
    let record = next.expect("the consumer goes back to the leader").expect("readable");
    (record.offset, changed_at.elapsed())
}

fn with_partition(simulated: &SimulatedCluster, change: impl FnOnce(&mut Partition)) {
    change(&mut simulated.state.lock().partitions[0]);
}

#[test]
fn consumer_leaves_a_follower_that_rejects_fetches() {
    let elapsed = in_virtual_time(time_to_next_record(|simulated| {
        with_partition(simulated, |partition| partition.move_read_replica(None, false));
    }));
    assert!(elapsed < Duration::from_secs(2), "{elapsed:?}");
}

#[test]
fn consumer_leaves_a_follower_that_cannot_be_reached() {
    let elapsed = in_virtual_time(time_to_next_record(|simulated| {
        let mut state = simulated.state.lock();
        let follower = state.nodes.get_mut(&FOLLOWER).expect("a node");
        follower.is_up = false;
        follower.crashes.send_modify(|count| *count += 1);
    }));
    // A connection attempt may have to time out.
    assert!(elapsed < Duration::from_secs(30), "{elapsed:?}");
}

#[test]
fn consumer_asks_the_leader_again_after_metadata_max_age() {
    let elapsed = in_virtual_time(time_to_next_record(|simulated| {
        with_partition(simulated, |partition| partition.move_read_replica(None, true));
    }));
    assert!(elapsed <= METADATA_MAX_AGE + Duration::from_secs(2), "{elapsed:?}");
}

#[test]
fn consumer_does_not_rewind_to_the_log_end_of_a_follower() {
    let elapsed = in_virtual_time(time_to_next_record(|simulated| {
        with_partition(simulated, |partition| {
            partition.read_replica = None;
            partition.stale_replica = Some((FOLLOWER, 1));
            partition.reports_divergence = true;
        });
    }));
    assert!(elapsed < Duration::from_secs(2), "{elapsed:?}");
}

#[test]
fn consumer_detects_a_truncation_although_the_leader_redirects_it() {
    let (offset, elapsed) = in_virtual_time(next_record_after(|simulated| {
        with_partition(simulated, |partition| partition.truncated_at = Some(1));
    }));
    assert_eq!(offset, 1);
    assert!(elapsed < Duration::from_secs(2), "{elapsed:?}");
}
