//! Tests a pair of running fetchers against a scripted leader, on a paused clock.

mod leader;

use std::sync::Arc;
use std::time::Duration;

use ottla_ids::{LeaderEpoch, NodeId};
use ottla_metadata::config::BrokerValues;
use ottla_wire::messages::fetch_response::PartitionData;
use ottla_wire::messages::register_broker_record::BrokerEndpoint;
use ottla_wire::messages::{MetadataRecord, PartitionChangeRecord, RegisterBrokerRecord};
use ottla_wire::records::BatchOptions;
use ottla_wire::{ErrorCode, Records, Uuid};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout};

use self::leader::{PendingFetch, ScriptedLeader};
use super::followed::{FollowedPartitions, Lane};
use super::{BrokerListener, FetcherConfig};
use crate::fixture::{BROKER, Fixture, HeldLock, START_MS, batch_with, config};

const LEADER: i32 = 2;
/// The partition whose replica is outside the ISR.
const MOVING: i32 = 0;
const IN_SYNC: i32 = 1;
const MS: Duration = Duration::from_millis(1);

struct Follower {
    fixture: Fixture,
    topic_id: Uuid,
    fetches: mpsc::Receiver<PendingFetch>,
}

impl Follower {
    fn new(settings: &[(&str, &str)]) -> Self {
        let mut fixture = Fixture::new();
        let settings = settings.iter().map(|&(key, value)| (key.to_owned(), value.to_owned()));
        let values =
            BrokerValues::new(Arc::new(settings.collect()), NodeId(BROKER), &fixture.image);
        let (sender, fetches) = mpsc::channel(2);
        fixture.partitions().configure(&values);
        fixture.partitions().follow_leaders(
            FetcherConfig::from_config(&values),
            BrokerListener::default(),
            Arc::new(ScriptedLeader(sender)),
        );
        fixture.apply([MetadataRecord::RegisterBroker(RegisterBrokerRecord {
            broker_id: LEADER,
            end_points: vec![BrokerEndpoint::default()],
            ..RegisterBrokerRecord::default()
        })]);
        let configs = [("follower.replication.throttled.replicas", "*")];
        let replicas = [BROKER, LEADER];
        let topic_id = fixture.create_replicated("t", 2, &configs, &replicas, &replicas);
        for (partition_id, isr) in [(MOVING, vec![LEADER]), (IN_SYNC, replicas.to_vec())] {
            fixture.apply([MetadataRecord::PartitionChange(PartitionChangeRecord {
                topic_id,
                partition_id,
                leader: LEADER,
                isr: Some(isr),
                ..PartitionChangeRecord::default()
            })]);
        }
        Self { fixture, topic_id, fetches }
    }

    async fn next(&mut self) -> PendingFetch {
        timeout(5000 * MS, self.fetches.recv()).await.ok().flatten().expect("a fetch")
    }

    /// Reports a backlog of the moving replica. Returns the live and the catch-up fetch.
    async fn fall_behind(&mut self, high_watermark: i64) -> (PendingFetch, PendingFetch) {
        let probe = self.next().await;
        let partitions = &probe.request.topics[0].partitions;
        assert!(partitions.iter().map(|each| each.partition_max_bytes).eq([1, 1 << 20]));
        probe.respond([PartitionData { records: None, ..record(MOVING, 0, high_watermark) }]);
        let mut fetches = [self.next().await, self.next().await];
        fetches.sort_by_key(PendingFetch::positions);
        let [catch_up, live] = fetches;
        assert_eq!(catch_up.positions(), [(MOVING, 0)]);
        assert_eq!(live.positions(), [(IN_SYNC, 0)]);
        (live, catch_up)
    }

    /// Lets the fetchers run, ends the live fetch, and returns the next one.
    async fn renew(&mut self, live: PendingFetch) -> PendingFetch {
        sleep(MS).await;
        live.respond([]);
        self.next().await
    }
}

fn record(partition_index: i32, base_offset: i64, high_watermark: i64) -> PartitionData {
    let options =
        BatchOptions { base_offset, partition_leader_epoch: 1, ..BatchOptions::default() };
    let records = Some(Records::Bytes(batch_with(options, &["v"])));
    PartitionData {
        partition_index,
        high_watermark,
        log_start_offset: 0,
        records,
        ..PartitionData::default()
    }
}

#[tokio::test(start_paused = true)]
async fn in_sync_replica_does_not_wait_for_a_backlog() {
    let mut follower = Follower::new(&[]);
    let (live, _catch_up) = follower.fall_behind(100).await;
    live.respond([record(IN_SYNC, 0, 0)]);
    assert_eq!(follower.next().await.positions(), [(IN_SYNC, 1)]);
}

#[tokio::test(start_paused = true)]
async fn caught_up_replica_stays_live_and_unthrottled_while_the_leader_may_wait_for_it() {
    let mut follower = Follower::new(&[("follower.replication.throttled.rate", "1")]);
    let (live, catch_up) = follower.fall_behind(1).await;
    assert_eq!(live.request.max_wait_ms, 50);
    catch_up.respond([record(MOVING, 0, 1)]);
    let live = follower.renew(live).await;
    assert_eq!(live.positions(), [(MOVING, 1), (IN_SYNC, 0)]);
    assert_eq!(live.request.max_wait_ms, 500);

    let delay = follower.fixture.partitions().cluster.lag_max * 2 / 3;
    sleep(delay).await;
    live.respond([record(MOVING, 1, 100)]);
    let live = follower.next().await;
    assert_eq!(live.positions(), [(MOVING, 2), (IN_SYNC, 0)]);
    sleep(delay).await;
    live.respond([record(MOVING, 2, 100)]);
    let live = follower.next().await;
    assert_eq!(live.positions(), [(IN_SYNC, 0)]);
    sleep(5000 * MS).await;
    assert!(follower.fetches.is_empty(), "the replica should be throttled again");
}

#[tokio::test(start_paused = true)]
async fn partition_is_not_handed_over_during_a_request() {
    let mut follower = Follower::new(&[]);
    let (live, catch_up) = follower.fall_behind(100).await;
    follower.fixture.move_leadership(follower.topic_id, LEADER);
    let live = follower.renew(live).await;
    assert_eq!(live.positions(), [(IN_SYNC, 0)]);
    catch_up.respond([record(MOVING, 0, 100)]);
    assert_eq!(follower.renew(live).await.positions(), [(MOVING, 0), (IN_SYNC, 0)]);
}

#[tokio::test(start_paused = true)]
async fn replica_is_fetched_live_while_the_isr_is_too_small() {
    let mut follower = Follower::new(&[]);
    let (live, catch_up) = follower.fall_behind(100).await;
    follower.fixture.apply([config("t", "min.insync.replicas", Some("2"))]);
    catch_up.respond([record(MOVING, 0, 100)]);
    assert_eq!(follower.renew(live).await.positions(), [(MOVING, 1), (IN_SYNC, 0)]);
}

#[tokio::test(start_paused = true)]
async fn throttled_replica_shares_the_catch_up_fetcher_while_the_isr_is_too_small() {
    let mut follower = Follower::new(&[("follower.replication.throttled.rate", "1000000")]);
    let (_live, catch_up) = follower.fall_behind(100).await;
    follower.fixture.apply([config("t", "min.insync.replicas", Some("2"))]);
    catch_up.respond([record(MOVING, 0, 100)]);
    assert_eq!(follower.next().await.positions(), [(MOVING, 1)]);
}

#[tokio::test(start_paused = true)]
async fn copy_is_paced_only_while_producers_make_progress() {
    let mut follower = Follower::new(&[]);
    let (_live, mut catch_up) = follower.fall_behind(100).await;
    let unpaced = (Duration::ZERO, 10 << 20);
    let steps = [
        ("idle", 2 * MS, 100, unpaced),
        // Appending takes no time on this clock, and the round trip causes no pause.
        ("producing", 2 * MS, 101, (Duration::ZERO, 256 << 10)),
        ("blocked after a restart", 200 * MS, 101, unpaced),
    ];
    for (offset, (name, round_trip, high_watermark, expected)) in (0..).zip(steps) {
        sleep(round_trip).await;
        catch_up.respond([record(MOVING, offset, high_watermark)]);
        let responded_at = Instant::now();
        catch_up = follower.next().await;
        assert_eq!((responded_at.elapsed(), catch_up.request.max_bytes), expected, "{name}");
    }
}

#[tokio::test(start_paused = true)]
async fn throttled_copy_is_not_paced() {
    let mut follower = Follower::new(&[("follower.replication.throttled.rate", "1000000")]);
    let (_live, catch_up) = follower.fall_behind(100).await;
    catch_up.respond([record(MOVING, 0, 101)]);
    assert_eq!(follower.next().await.request.max_bytes, 10 << 20);
}

#[tokio::test]
async fn replica_with_a_stuck_lock_does_not_delay_the_others() {
    let mut follower = Follower::new(&[]);
    let fetch = follower.next().await;
    let held = HeldLock::new(follower.fixture.partition("t", MOVING));
    fetch.respond([record(MOVING, 0, 1), record(IN_SYNC, 0, 0)]);
    let mut fetch = follower.next().await;
    assert_eq!(fetch.positions(), [(IN_SYNC, 1)]);
    drop(held);
    while fetch.positions().len() == 1 {
        assert_eq!(fetch.request.max_wait_ms, 50);
        fetch = follower.renew(fetch).await;
    }
    assert_eq!(fetch.positions(), [(MOVING, 1), (IN_SYNC, 1)]);
}

#[test]
fn only_changed_replicas_are_examined() {
    let mut fixture = Fixture::new();
    let replicas = [BROKER, LEADER];
    let topic_id = fixture.create_replicated("t", 1, &[], &replicas, &replicas);
    fixture.move_leadership(topic_id, LEADER);
    let partition = fixture.partition("t", 0);
    let followed = FollowedPartitions::default();
    followed.set(partition.key(), &partition, LeaderEpoch(1));
    let fetch_offsets = || -> Vec<_> {
        let changes = followed.take_changes(Lane::Live, Instant::now());
        changes.partitions.into_iter().map(|(_, fetch)| Some(fetch?.1.fetch_offset)).collect()
    };
    assert_eq!(fetch_offsets(), [Some(0)]);
    assert_eq!(fetch_offsets(), []);
    partition.with_log(|log| log.truncate_fully_and_start_at(7, START_MS).expect("truncated"));
    assert_eq!(fetch_offsets(), [Some(7)]);
    followed.remove(partition.key());
    assert_eq!(fetch_offsets(), [None]);
    assert_eq!(fetch_offsets(), []);
}

#[tokio::test(start_paused = true)]
async fn new_leader_is_retried_quickly_unless_a_backoff_is_configured() {
    let configured = [("replica.fetch.backoff.ms", "70")];
    for (settings, backoffs) in [(&[][..], [2, 2, 4, 8, 16, 32, 50]), (&configured, [70; 7])] {
        let mut follower = Follower::new(settings);
        let mut fetch = follower.next().await;
        for backoff in backoffs {
            fetch.respond([MOVING, IN_SYNC].map(|partition_index| PartitionData {
                partition_index,
                error_code: ErrorCode::UnknownLeaderEpoch.code(),
                ..PartitionData::default()
            }));
            let responded_at = Instant::now();
            fetch = follower.next().await;
            assert_eq!(responded_at.elapsed(), backoff * MS);
        }
    }
}

#[tokio::test]
async fn first_fetch_does_not_acknowledge_unsynced_records() {
    let mut follower = Follower::new(&[]);
    follower.fixture.apply([config("t", "ottla.durability", Some("fsync"))]);
    let partitions = [MOVING, IN_SYNC].map(|index| follower.fixture.partition("t", index));
    for partition in &partitions {
        let options = BatchOptions { partition_leader_epoch: 0, ..BatchOptions::default() };
        let records = batch_with(options, &["v"]);
        partition.with_log(|log| {
            log.append_as_follower(records, LeaderEpoch(1), START_MS).expect("appended");
        });
    }
    for (index, fetch_offset) in follower.next().await.positions() {
        assert_eq!((fetch_offset, partitions[index as usize].unsynced_end()), (1, None));
    }
}
