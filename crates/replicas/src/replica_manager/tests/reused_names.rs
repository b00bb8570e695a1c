//! Tests for logs that reuse a name, either because a topic was recreated or because a replica was
//! reassigned away and back.

use std::path::Path;
use std::sync::Arc;

use ottla_ids::BrokerEpoch;
use ottla_metadata::MetadataImage;
use ottla_wire::messages::{MetadataRecord, PartitionChangeRecord};
use ottla_wire::{ErrorCode, TopicPartition, Uuid};
use ottla_world::Disk;
use ottla_world::disk::replace_file;
use ottla_world::memory::{ManualClock, MemoryDisk};

use crate::fixture::{BROKER, Fixture, START_MS, append, batch, config};
use crate::partition::CopyOutcome;

const CHECKPOINTS: [&str; 4] = [
    "log-start-offset-checkpoint",
    "recovery-point-offset-checkpoint",
    "replication-offset-checkpoint",
    "cleaner-offset-checkpoint",
];

/// A broker whose topic `t` has offset 3 in every checkpoint file in `/a`.
fn with_old_topic(directories: &[&str]) -> (Fixture, Uuid) {
    let clock = Arc::new(ManualClock::new(START_MS));
    let mut fixture = Fixture::on(MemoryDisk::new(1), clock, directories, MetadataImage::empty());
    let id = fixture.create("t", 1, &[]);
    let partition = fixture.partition("t", 0);
    partition.append(batch(&["old"; 3]), append(1)).expect("appended");
    partition.with_log(|log| log.roll(START_MS).expect("rolled"));
    partition.flush(START_MS);
    fixture.apply([config("t", "cleanup.policy", Some("compact"))]);
    assert!(fixture.broker.cleaner.clean_once());
    fixture.apply([config("t", "cleanup.policy", None)]);

    partition.delete_records(3).expect("deleted");
    let partitions = fixture.partitions();
    partitions.checkpoint_log_starts();
    partitions.checkpoint_recovery_points();
    partitions.checkpoint_high_watermarks();
    assert_eq!(stale_checkpoints(&fixture), CHECKPOINTS);
    (fixture, id)
}

fn stale_checkpoints(fixture: &Fixture) -> Vec<&'static str> {
    let is_stale = |file: &&str| fixture.text(&format!("/a/{file}")).contains("t 0 3");
    CHECKPOINTS.into_iter().filter(is_stale).collect()
}

/// Returns metadata in which `t` has a different topic ID.
fn recreated_image() -> MetadataImage {
    let mut others = Fixture::new();
    let first = others.create("t", 1, &[]);
    others.delete(first);
    others.create("t", 1, &[]);
    others.image.as_ref().clone()
}

/// Kills the process and starts another one.
fn restarted(fixture: Fixture, directories: &[&str], image: Option<MetadataImage>) -> Fixture {
    let Fixture { disk, clock, image: last, broker } = fixture;
    drop(broker);
    Fixture::on(disk, clock, directories, image.unwrap_or_else(|| last.as_ref().clone()))
}

fn offsets(fixture: &Fixture) -> (i64, i64) {
    let offsets = fixture.partition("t", 0).log_offsets().expect("online");
    (offsets.log_start, offsets.log_end)
}

fn reassign(fixture: &mut Fixture, topic_id: Uuid, broker: i32) {
    let change = PartitionChangeRecord {
        topic_id,
        partition_id: 0,
        replicas: Some(vec![broker]),
        isr: Some(vec![broker]),
        leader: broker,
        ..PartitionChangeRecord::default()
    };
    fixture.apply([MetadataRecord::PartitionChange(change)]);
}

fn damage_topic_id(fixture: &Fixture) {
    replace_file(&fixture.disk, Path::new("/a/t-0/partition.metadata"), b"damaged")
        .expect("written");
}

#[track_caller]
fn assert_new_record_survives_a_kill(fixture: Fixture) {
    assert!(stale_checkpoints(&fixture).is_empty(), "{:?}", stale_checkpoints(&fixture));
    fixture.partition("t", 0).append(batch(&["new"]), append(1)).expect("appended");
    assert_eq!(offsets(&restarted(fixture, &["/a"], None)), (0, 1));
}

#[tokio::test]
async fn topic_recreated_while_the_broker_runs_has_no_old_offsets() {
    let (mut fixture, id) = with_old_topic(&["/a"]);
    fixture.delete(id);
    fixture.create("t", 1, &[]);
    assert_new_record_survives_a_kill(fixture);
}

#[tokio::test]
async fn topic_recreated_while_the_broker_is_down_has_no_old_offsets() {
    let (fixture, _) = with_old_topic(&["/a"]);
    assert_new_record_survives_a_kill(restarted(fixture, &["/a"], Some(recreated_image())));
}

#[tokio::test]
async fn recreated_topic_does_not_adopt_a_log_that_lost_its_topic_id() {
    let (fixture, _) = with_old_topic(&["/a"]);
    damage_topic_id(&fixture);
    replace_file(&fixture.disk, Path::new("/a/ottla-inventory"), b"version: 0\n").expect("written");
    let fixture = restarted(fixture, &["/a"], Some(recreated_image()));
    assert!(fixture.subdirectories("/a").iter().any(|name| name.ends_with("-stray")));
    assert_new_record_survives_a_kill(fixture);
}

#[tokio::test]
async fn replica_reassigned_away_and_back_has_no_old_offsets() {
    let (mut fixture, id) = with_old_topic(&["/a"]);
    reassign(&mut fixture, id, 2);
    reassign(&mut fixture, id, BROKER);
    assert_new_record_survives_a_kill(fixture);
}

#[tokio::test]
async fn offline_replica_reassigned_away_and_back_is_created_again() {
    let (fixture, id) = with_old_topic(&["/a"]);
    fixture.partitions().shutdown(BrokerEpoch(1), START_MS);
    damage_topic_id(&fixture);
    let mut fixture = restarted(fixture, &["/a"], None);
    assert_eq!(fixture.partitions().offline_count(), 1);
    reassign(&mut fixture, id, 2);
    assert!(fixture.subdirectories("/a").iter().all(|name| name.ends_with("-delete")));
    reassign(&mut fixture, id, BROKER);
    fixture.partitions().checkpoint_log_starts();
    assert_new_record_survives_a_kill(fixture);
}

/// After a clean shutdown, the damaged log cannot be opened. After a crash, it opens without a
/// topic ID.
#[tokio::test]
async fn log_with_a_corrupt_topic_id_is_not_adopted_by_a_later_topic() {
    for is_clean in [true, false] {
        let (fixture, _) = with_old_topic(&["/a"]);
        if is_clean {
            fixture.partitions().shutdown(BrokerEpoch(1), START_MS);
        }
        damage_topic_id(&fixture);
        let fixture = restarted(fixture, &["/a"], Some(recreated_image()));
        assert!(
            fixture.subdirectories("/a").iter().any(|name| name.ends_with("-stray")),
            "{is_clean}"
        );
        assert_new_record_survives_a_kill(fixture);
    }
}

#[tokio::test]
async fn log_that_cannot_be_opened_is_a_failing_job_until_its_topic_is_deleted() {
    let (fixture, id) = with_old_topic(&["/a"]);
    fixture.partitions().shutdown(BrokerEpoch(1), START_MS);
    damage_topic_id(&fixture);
    let mut fixture = restarted(fixture, &["/a"], None);
    let failing = fixture.partitions().jobs().failing();
    assert_eq!(failing.iter().map(|job| job.kind.name).collect::<Vec<_>>(), ["log-open"]);

    fixture.delete(id);
    assert_eq!(fixture.partitions().jobs().failing(), []);
}

#[tokio::test]
async fn power_failure_does_not_give_a_recreated_topic_the_old_records() {
    for seed in 0..300 {
        let clock = Arc::new(ManualClock::new(START_MS));
        let disk = MemoryDisk::new(seed);
        let mut fixture = Fixture::on(disk, clock, &["/a"], MetadataImage::empty());
        let id = fixture.create("t", 1, &[]);
        fixture.partition("t", 0).append(batch(&["old"; 3]), append(1)).expect("appended");
        fixture.disk.sync_dir(Path::new("/a")).expect("synced");
        fixture.delete(id);
        fixture.create("t", 1, &[]);
        fixture.partition("t", 0).append(batch(&["new"]), append(1)).expect("appended");
        fixture.disk.crash();

        let fixture = restarted(fixture, &["/a"], None);
        // The unsynced replica may be lost as a whole.
        let found = fixture.partitions().find("t", 0, &fixture.image);
        let log_end = found.ok().and_then(|found| found.with_log(|log| log.log_end_offset()));
        assert!(log_end <= Some(1), "seed {seed}: the log ends at {log_end:?}");
    }
}

#[tokio::test]
async fn log_with_a_torn_topic_id_stays_with_its_topic() {
    let (fixture, _) = with_old_topic(&["/a"]);
    damage_topic_id(&fixture);
    assert_eq!(offsets(&restarted(fixture, &["/a"], None)), (3, 3));
}

#[tokio::test]
async fn move_removes_old_offsets_from_its_destination() {
    let (mut fixture, id) = with_old_topic(&["/a", "/b"]);
    fixture.delete(id);
    fixture.create("other", 1, &[]);
    fixture.create("t", 1, &[]);
    assert_eq!(fixture.partition("t", 0).directory(), 1);
    let name = TopicPartition::new("t", 0);
    fixture
        .partitions()
        .move_to(&name, "/a", &fixture.image, START_MS)
        .expect("the move should start");
    assert!(stale_checkpoints(&fixture).is_empty());
}

#[tokio::test]
async fn copy_of_a_topic_that_was_recreated_while_the_broker_was_down_is_removed() {
    let (fixture, _) = with_old_topic(&["/a", "/b"]);
    let partition = fixture.partition("t", 0);
    fixture
        .partitions()
        .move_to(&partition.name(), "/b", &fixture.image, START_MS)
        .expect("the move should start");
    while partition.copy_chunk(1 << 20, START_MS).expect("copied") != CopyOutcome::CaughtUp {}
    let mut image = recreated_image();
    let change = PartitionChangeRecord {
        topic_id: image.topics.id_of("t").expect("a topic"),
        partition_id: 0,
        directories: Some(vec![fixture.partitions().directory_ids()[1]]),
        ..PartitionChangeRecord::default()
    };
    image.apply(&MetadataRecord::PartitionChange(change)).expect("a known partition");
    let fixture = restarted(fixture, &["/a", "/b"], Some(image));
    assert_eq!(offsets(&fixture), (0, 0));
    fixture.partitions().remove_deleted(START_MS);
    assert_eq!(fixture.subdirectories("/b"), ["t-0"]);
}

#[tokio::test]
async fn request_with_the_metadata_of_a_deleted_topic_does_not_reach_its_successor() {
    let (mut fixture, id) = with_old_topic(&["/a"]);
    let old_image = Arc::clone(&fixture.image);
    fixture.delete(id);
    fixture.create("t", 1, &[]);
    let found = fixture.partitions().find("t", 0, &old_image);
    assert_eq!(found.err(), Some(ErrorCode::NotLeaderOrFollower));
}

/// Releases without an inventory could leave a deleted topic's checkpoint entries in place for a
/// recreated topic.
#[tokio::test]
async fn checkpoint_that_is_older_than_the_log_is_ignored_after_an_upgrade() {
    for (is_upgrade, checkpoint_ms, expected) in
        [(true, 1, (0, 1)), (true, 3, (3, 3)), (false, 1, (3, 3))]
    {
        let (mut fixture, id) = with_old_topic(&["/a"]);
        fixture.delete(id);
        fixture.create("t", 1, &[]);
        fixture.partition("t", 0).append(batch(&["new"]), append(1)).expect("appended");
        let checkpoint = Path::new("/a/log-start-offset-checkpoint");
        replace_file(&fixture.disk, checkpoint, b"0\n1\nt 0 3\n").expect("written");
        fixture.disk.set_modified(checkpoint, checkpoint_ms).expect("a file");
        fixture.disk.set_modified(Path::new("/a/t-0/partition.metadata"), 2).expect("a file");
        if is_upgrade {
            fixture.disk.remove_file(Path::new("/a/ottla-inventory")).expect("a file");
        }
        let fixture = restarted(fixture, &["/a"], None);
        assert_eq!(offsets(&fixture), expected, "{is_upgrade} {checkpoint_ms}");
        assert_eq!(offsets(&restarted(fixture, &["/a"], None)), expected, "after the next crash");
    }
}
