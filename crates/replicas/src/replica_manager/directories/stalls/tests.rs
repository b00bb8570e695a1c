use std::path::Path;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Waker};

use ottla_ids::{LeaderEpoch, NodeId};
use ottla_metadata::{MetadataImage, directory};
use ottla_wire::messages::{FeatureLevelRecord, MetadataRecord, RegisterBrokerRecord};
use ottla_wire::{ErrorCode, TopicPartition, Uuid};
use ottla_world::memory::{DiskCall, ManualClock, MemoryDisk};
use parking_lot::Mutex;

use super::*;
use crate::Partition;
use crate::fixture::{BROKER, Fixture, START_MS, append, batch, config};
use crate::replica_manager::Copiers;

const TIMEOUT: Duration = Duration::from_secs(5);
const BOTH: &[i32] = &[BROKER, 2];

/// Returns a broker that leads `t-0` in `/a`, with an in-sync follower.
fn leader(directories: &[&str]) -> (Fixture, Arc<Partition>, StallDetector) {
    let clock = Arc::new(ManualClock::new(START_MS));
    let mut fixture = Fixture::on(MemoryDisk::new(1), clock, directories, MetadataImage::empty());
    let other = RegisterBrokerRecord { broker_id: 2, fenced: false, ..Default::default() };
    fixture.apply([MetadataRecord::RegisterBroker(other)]);
    fixture.create_replicated("t", 1, &[], BOTH, BOTH);
    fixture.partitions().start_deferring();
    let partition = fixture.partition("t", 0);
    assert_eq!(partition.directory(), 0);
    let detector = StallDetector::new(Arc::clone(fixture.partitions()), TIMEOUT);
    (fixture, partition, detector)
}

fn call(path: &str, age: Duration) -> SlowCall {
    SlowCall { operation: "sync", path: Path::new(path).into(), age }
}

/// Lets the timeout pass during `calls`, and returns true if a directory is then stalled.
fn is_stall(detector: &mut StallDetector, calls: &[SlowCall]) -> bool {
    is_stall_with_contact(detector, calls, TIMEOUT, true)
}

fn is_stall_with_contact(
    detector: &mut StallDetector,
    calls: &[SlowCall],
    interval: Duration,
    has_contact: bool,
) -> bool {
    detector.check(calls, interval, has_contact);
    detector.update_report(false, has_contact);
    detector.update_replicas(false);
    detector.stalls().next().is_some()
}

/// Runs `test` while a producer waits for the partition's lock.
fn with_blocked_write(partition: &Partition, test: impl FnOnce()) {
    partition.with_log(|_| {
        assert!(partition.is_lock_stuck());
        let mut context = Context::from_waker(Waker::noop());
        assert!(pin!(partition.ready_for_append()).poll(&mut context).is_pending());
        test();
    });
}

/// Returns the topics whose replicas are about to be reported as out of service.
fn given_up(fixture: &Fixture) -> Vec<Uuid> {
    let mut reported = fixture.partitions().next_assignments().unwrap_or_default();
    reported.retain(|each| directory::is_full(each.id));
    reported.iter().flat_map(|each| &each.topics).map(|topic| topic.topic_id).collect()
}

#[tokio::test]
async fn stall_needs_a_waiting_write_and_one_long_call_in_its_directory() {
    let (_fixture, partition, mut detector) = leader(&["/a", "/b"]);
    let hung = [call("/a/t-0", TIMEOUT)];
    assert!(!is_stall(&mut detector, &hung), "a background sync");
    partition.with_log(|_| assert!(!is_stall(&mut detector, &hung), "no write waits"));
    with_blocked_write(&partition, || {
        assert!(!is_stall(&mut detector, &[]), "a held lock");
        assert!(!is_stall(&mut detector, &[call("/a/t-0", TIMEOUT / 2)]), "shorter calls");
        assert!(!is_stall(&mut detector, &[call("/b/u-0", TIMEOUT)]), "another directory");
        assert!(is_stall(&mut detector, &hung));
    });
}

#[tokio::test]
async fn slow_writes_that_complete_beside_a_long_sync_are_no_stall() {
    let (_fixture, partition, mut detector) = leader(&["/a"]);
    for _ in 0..4 {
        with_blocked_write(&partition, || {
            detector.check(&[call("/a/x", TIMEOUT)], TIMEOUT / 2, true)
        });
        assert_eq!(detector.stalls().count(), 0);
        partition.append(batch(&["x"]), append(1)).unwrap();
    }
}

#[tokio::test]
async fn replaceable_replicas_of_a_stalled_directory_are_out_of_service_until_it_responds() {
    let (mut fixture, partition, mut detector) = leader(&["/a", "/b"]);
    fixture.create_replicated("healthy", 1, &[], BOTH, BOTH);
    assert!(fixture.partitions().is_replaceable());
    fixture.create_replicated("last", 1, &[], BOTH, &[BROKER]);
    assert!(!fixture.partitions().is_replaceable());
    assert_eq!(fixture.partition("last", 0).directory(), 0);
    let pending = partition.append(batch(&["x"]), append(-1)).unwrap();
    with_blocked_write(&partition, || {
        assert!(is_stall(&mut detector, &[call("/a/t-0", TIMEOUT)]));
        assert_eq!(given_up(&fixture), [partition.topic_id()]);
        assert_eq!(fixture.partitions().successor("t", 0), Some(NodeId(2)));
        assert_eq!(partition.is_acknowledged(&pending, -1), Err(ErrorCode::NotLeaderOrFollower));
        assert!(!partition.delays_appends());
        fixture.create("new", 2, &[]);
        assert_eq!(fixture.partition("new", 1).directory(), 1);
        for topic in ["t", "healthy", "last"] {
            let outcome = fixture.partition(topic, 0).append(batch(&["x"]), append(1));
            assert_eq!(outcome.is_err(), topic == "t");
        }
    });
    assert!(!is_stall(&mut detector, &[]));
    fixture.partitions().apply_deferred(START_MS);
    assert_eq!(given_up(&fixture), []);
    partition.append(batch(&["x"]), append(1)).unwrap();
}

#[tokio::test]
async fn stall_is_reported_only_if_the_controller_responds_before_it_ends() {
    let hung = [call("/a/t-0", TIMEOUT)];
    let moment = TIMEOUT / 10;
    for is_pause_shared in [true, false] {
        let (fixture, partition, mut detector) = leader(&["/a"]);
        fixture.partitions().renew_lease(Duration::ZERO);
        assert!(detector.has_controller_contact());
        fixture.clock.advance(TIMEOUT);
        assert!(!detector.has_controller_contact());
        with_blocked_write(&partition, || {
            assert!(is_stall_with_contact(&mut detector, &hung, TIMEOUT, false));
            assert!(partition.is_stalled());
            assert_eq!(given_up(&fixture), []);
            assert!(is_stall_with_contact(&mut detector, &hung, moment, !is_pause_shared));
        });
        assert!(is_stall_with_contact(&mut detector, &[], moment, false));
        assert_eq!(is_stall_with_contact(&mut detector, &[], moment, true), !is_pause_shared);
        assert_eq!(partition.is_stalled(), !is_pause_shared);
        assert_eq!(given_up(&fixture).is_empty(), is_pause_shared);
    }
}

#[tokio::test]
async fn without_directories_in_the_metadata_leaders_serve_until_the_broker_is_fenced() {
    let (mut fixture, partition, mut detector) = leader(&["/a"]);
    let name = "metadata.version".to_owned();
    let level = FeatureLevelRecord { name, feature_level: 14, ..Default::default() };
    fixture.apply([MetadataRecord::FeatureLevel(level)]);
    with_blocked_write(&partition, || {
        assert!(is_stall(&mut detector, &[call("/a/t-0", TIMEOUT)]));
        assert!(!partition.is_stalled());
        detector.update_replicas(true);
        assert!(partition.is_stalled());
        assert_eq!(given_up(&fixture), []);
    });
}

#[tokio::test]
async fn broker_that_is_told_it_is_fenced_keeps_serving_as_the_last_in_sync_replica() {
    let (mut fixture, partition, mut detector) = leader(&["/a", "/b"]);
    fixture.create_replicated("healthy", 1, &[], BOTH, BOTH);
    fixture.create("last", 1, &[]);
    with_blocked_write(&partition, || {
        assert!(is_stall(&mut detector, &[call("/a/t-0", TIMEOUT)]));
        detector.update_replicas(true);
        assert!(fixture.partition("healthy", 0).is_stalled());
        assert!(!fixture.partition("last", 0).is_stalled());
    });
}

#[tokio::test]
async fn metadata_updates_and_metrics_skip_a_locked_partition() {
    let (mut fixture, partition, _) = leader(&["/a"]);
    partition.with_log(|_| {
        fixture.apply([config("t", "min.insync.replicas", Some("2"))]);
        fixture.move_leadership(partition.topic_id(), 2);
        assert_eq!(partition.leader(), (NodeId(2), LeaderEpoch(1)));
        assert!(partition.usage().is_some());
        assert!(!fixture.partitions().apply_deferred(START_MS));
    });
    partition.append(batch(&["x"]), append(1)).expect_err("another broker leads");
    partition.with_log(|_| fixture.move_leadership(partition.topic_id(), BROKER));
    assert!(partition.delays_appends() && !partition.is_leader());

    assert!(fixture.partitions().apply_deferred(START_MS));
    assert!(!partition.delays_appends());
    assert_eq!(partition.settings().min_insync_replicas, 2);
    assert_eq!(partition.append(batch(&["x"]), append(1)).unwrap().leader_epoch, LeaderEpoch(2));
}

#[tokio::test]
async fn topic_that_is_recreated_while_locked_starts_empty() {
    let (mut fixture, old, _) = leader(&["/a"]);
    old.append(batch(&["x"]), append(1)).unwrap();
    old.with_log(|_| {
        fixture.delete(old.topic_id());
        fixture.create("t", 1, &[]);
        assert!(fixture.partitions().get("t", 0).is_none());
    });
    assert!(fixture.partitions().apply_deferred(START_MS));
    assert_eq!(fixture.partition("t", 0).append(batch(&["y"]), append(1)).unwrap().base_offset, 0);
}

/// Runs `test` while a move of `t-0` to `/b` is blocked in a call on a path with this `suffix`.
fn with_hung_move(fixture: &mut Fixture, suffix: &'static str, test: impl FnOnce(&mut Fixture)) {
    static TURN: Mutex<()> = Mutex::new(());
    static HANG: Mutex<Option<&str>> = Mutex::new(None);
    static GATE: Mutex<()> = Mutex::new(());
    static IS_HUNG: AtomicBool = AtomicBool::new(false);

    let _turn = TURN.lock();
    let partitions = Arc::clone(fixture.partitions());
    partitions.move_to(&TopicPartition::new("t", 0), "/b", &fixture.image, START_MS).unwrap();
    let gate = GATE.lock();
    *HANG.lock() = Some(suffix);
    fixture.disk.set_observer(|call, path| {
        let matches = |suffix: &mut &str| path.to_string_lossy().ends_with(*suffix);
        if call == DiskCall::Other
            && path.starts_with("/b")
            && HANG.lock().take_if(matches).is_some()
        {
            IS_HUNG.store(true, Ordering::SeqCst);
            drop(GATE.lock());
        }
    });
    let copiers = Copiers::new(partitions, fixture.clock.clone());
    copiers.start(Some(1)).unwrap();
    while !IS_HUNG.swap(false, Ordering::SeqCst) {
        std::thread::yield_now();
    }
    test(fixture);
    drop(gate);
    copiers.stop();
    // Otherwise, a later call on this disk could take the hang that is meant for the next test.
    fixture.disk.set_observer(|_, _| {});
}

#[tokio::test]
async fn hung_copy_blocks_no_write_report_request_or_deletion() {
    let (mut fixture, partition, mut detector) = leader(&["/a", "/b"]);
    fixture.create("u", 1, &[]);
    partition.append(batch(&["x"]), append(1)).unwrap();
    with_hung_move(&mut fixture, ".log", |fixture| {
        partition.append(batch(&["y"]), append(1)).unwrap();
        assert!(!is_stall(&mut detector, &[call("/b/t-0", TIMEOUT)]));
        assert_eq!(partition.future_usage().map(|usage| usage.directory), Some(1));
        let name = TopicPartition::new("t", 0);
        let cancelled = fixture.partitions().move_to(&name, "/a", &fixture.image, START_MS);
        assert_eq!(cancelled, Err(ErrorCode::KafkaStorageError));
        fixture.delete(partition.topic_id());
        assert!(!fixture.partitions().apply_deferred(START_MS));

        fixture.create_replicated("t", 1, &[], BOTH, BOTH);
        assert_eq!(given_up(fixture), []);
        fixture.partitions().create_missing(START_MS);
        assert_eq!(given_up(fixture).len(), 1, "the new replica cannot be created yet");
    });
    assert!(fixture.partitions().apply_deferred(START_MS));
    assert_eq!(given_up(&fixture), []);
}

#[tokio::test]
async fn hung_promotion_is_a_stall_of_the_destination() {
    let (mut fixture, partition, mut detector) = leader(&["/a", "/b"]);
    with_hung_move(&mut fixture, "-future", |fixture| {
        assert!(partition.is_lock_stuck());
        let mut context = Context::from_waker(Waker::noop());
        assert!(pin!(partition.ready_for_append()).poll(&mut context).is_pending());
        assert!(is_stall(&mut detector, &[call("/b/t-0", TIMEOUT)]));
        assert_eq!(given_up(fixture), [partition.topic_id()]);
    });
}
