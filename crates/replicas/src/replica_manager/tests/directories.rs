//! Tests with several log directories: placement, reports to the controller, and failures.

use std::io;
use std::sync::Arc;

use ottla_ids::BrokerEpoch;
use ottla_log::Error;
use ottla_metadata::{MetadataImage, NO_LEADER, directory};
use ottla_wire::messages::{MetadataRecord, PartitionChangeRecord};
use ottla_wire::{ErrorCode, Uuid};
use ottla_world::memory::{Faults, ManualClock, MemoryDisk};

use crate::fixture::{BROKER, Directories, Fixture, START_MS, append, batch};
use crate::replica_manager::{DirectoryEvent, Placement};

fn fixture(directories: &[&str]) -> Fixture {
    let clock = Arc::new(ManualClock::new(START_MS));
    Fixture::on(MemoryDisk::new(1), clock, directories, MetadataImage::empty())
}

fn broken() -> Error {
    let cause = io::Error::from_raw_os_error(5);
    Error::Io { operation: "write", path: "/b/t-0/0.log".into(), cause }
}

fn directories(fixture: &Fixture, topic: &str, count: i32) -> Vec<usize> {
    (0..count).map(|index| fixture.partition(topic, index).directory()).collect()
}

#[tokio::test]
async fn new_logs_go_to_the_directory_with_the_fewest_and_are_reported() {
    let mut fixture = fixture(&["/a", "/b", "/c"]);
    let mut events = fixture.partitions().directory_events().expect("not taken yet");
    let id = fixture.create("t", 5, &[]);
    assert_eq!(directories(&fixture, "t", 5), [0, 1, 2, 0, 1]);
    assert_eq!(
        std::iter::from_fn(|| events.try_recv().ok()).collect::<Vec<_>>(),
        [DirectoryEvent::Assignments],
        "sent once"
    );
    let assignments = fixture.partitions().next_assignments().expect("three directories");
    let reported: Vec<(Uuid, Uuid, usize)> = assignments
        .iter()
        .map(|each| (each.id, each.topics[0].topic_id, each.topics[0].partitions.len()))
        .collect();
    let ids = fixture.partitions().directory_ids();
    assert_eq!(reported, [(ids[0], id, 2), (ids[1], id, 2), (ids[2], id, 1)]);
    fixture.partitions().assignments_accepted(&assignments);
    assert!(fixture.partitions().next_assignments().is_none());
    // Deleting a log frees its slot.
    fixture.delete(id);
    fixture.create("u", 1, &[]);
    assert_eq!(directories(&fixture, "u", 1), [0]);
}

#[tokio::test]
async fn placement_by_bytes_prefers_the_most_free_space() {
    let disk = MemoryDisk::new(1);
    let room = |path: &str, capacity_bytes| {
        let faults = Faults { capacity_bytes, ..Faults::default() };
        disk.set_faults_under(std::path::Path::new(path), faults);
    };
    let little = 1 << 30;
    let much = 2 << 30;
    for (path, capacity_bytes) in [("/a", little), ("/b", much), ("/c", little)] {
        room(path, capacity_bytes);
    }
    let layout = Directories {
        directories: &["/a", "/b", "/c"],
        placement: Placement::Bytes,
        ..Directories::default()
    };
    let clock = Arc::new(ManualClock::new(START_MS));
    let mut fixture =
        Fixture::with_directories(disk.clone(), clock, layout, MetadataImage::empty());
    fixture.create("t", 3, &[]);
    assert_eq!(directories(&fixture, "t", 3), [1, 1, 1]);
    // With equal free space, the directory with the fewest logs is chosen. Cordoned directories are
    // skipped.
    room("/c", much);
    fixture.create("u", 2, &[]);
    assert_eq!(directories(&fixture, "u", 2), [2, 2]);
    fixture.partitions().cordon(&["/c".to_owned()]);
    fixture.create("v", 1, &[]);
    assert_eq!(directories(&fixture, "v", 1), [1]);
    room("/b", little / 2);
    fixture.create("w", 1, &[]);
    assert_eq!(directories(&fixture, "w", 1), [0]);
}

#[tokio::test]
async fn failed_directories_take_only_their_own_partitions_offline() {
    let mut fixture = fixture(&["/a", "/b"]);
    fixture.create("t", 4, &[]);
    let waiting = fixture.partition("t", 1);
    let partitions = fixture.partitions();
    let mut events = partitions.directory_events().expect("not taken yet");
    waiting.report(&broken());
    waiting.report(&broken());
    assert!(
        std::iter::from_fn(|| events.try_recv().ok())
            .any(|events| events == DirectoryEvent::Failed(1))
    );
    assert_eq!(partitions.take_offline(1), 2);
    for (index, expected) in [(0, true), (1, false), (2, true), (3, false)] {
        let found = partitions.find("t", index, &fixture.image);
        assert_eq!(found.is_ok(), expected, "{index}");
        assert!(expected || found.err() == Some(ErrorCode::KafkaStorageError), "{index}");
    }
    assert_eq!(waiting.log_offsets().err(), Some(ErrorCode::KafkaStorageError));
    assert_eq!((partitions.offline_count(), partitions.offline_directory_count()), (2, 1));
    assert_eq!(partitions.online_directory_ids(), [partitions.directory_ids()[0]]);
    // New topics go to the other directories, and no checkpoint is attempted on the failed disk.
    fixture.create("u", 2, &[]);
    assert_eq!(directories(&fixture, "u", 2), [0, 0]);
    fixture.partitions().checkpoint_high_watermarks();
    fixture.partitions().shutdown(BrokerEpoch(1), START_MS);
    let marked = |path: &str| {
        let marker = std::path::Path::new(path).join(".kafka_cleanshutdown");
        ottla_world::Disk::exists(&fixture.disk, &marker).expect("an in-memory disk")
    };
    assert!(marked("/a") && !marked("/b"), "the logs in /b were not closed cleanly");
}

#[tokio::test]
async fn logs_that_may_be_in_an_offline_directory_are_not_recreated() {
    let mut before = fixture(&["/a", "/b"]);
    before.create("t", 2, &[]);
    before.partitions().shutdown(BrokerEpoch(1), START_MS);
    let Fixture { disk, clock, image, broker, .. } = before;
    drop(broker);
    let image = Arc::unwrap_or_clone(image);
    let layout = Directories { directories: &["/a"], absent: &["/b"], ..Directories::default() };
    let after = Fixture::with_directories(disk, clock, layout, image);
    let partitions = after.partitions();
    assert!(partitions.find("t", 0, &after.image).is_ok());
    assert_eq!(partitions.find("t", 1, &after.image).err(), Some(ErrorCode::KafkaStorageError));
    assert_eq!(partitions.offline_directory_count(), 1);
}

/// Sending the previous broker epoch claims a clean shutdown, which implies that no records were
/// lost.
#[tokio::test]
async fn broker_without_a_directory_or_a_log_claims_no_clean_shutdown() {
    let mut before = fixture(&["/a", "/b"]);
    before.create_replicated("t", 2, &[], &[BROKER, 2], &[BROKER, 2]);
    assert_eq!(directories(&before, "t", 2), [0, 1]);
    before.partitions().shutdown(BrokerEpoch(7), START_MS);
    let disk = before.disk.clone();
    let image = before.image.as_ref().clone();
    drop(before);
    let epoch = |directories: &[&str], absent: &[&str]| {
        let clock = Arc::new(ManualClock::new(START_MS));
        let layout = Directories { directories, absent, ..Directories::default() };
        let fixture = Fixture::built_on(disk.clone(), clock, layout, image.clone());
        fixture.load();
        let epoch = fixture.partitions().previous_epoch(&image);
        fixture.partitions().shutdown(BrokerEpoch(7), START_MS);
        epoch
    };
    assert_eq!(epoch(&["/a", "/b"], &[]), BrokerEpoch(7));
    assert_eq!(epoch(&["/a"], &["/b"]), BrokerEpoch::NONE, "a directory can't be opened");
    assert_eq!(epoch(&["/a", "/b"], &[]), BrokerEpoch(7));
    assert_eq!(epoch(&["/a"], &[]), BrokerEpoch::NONE, "a directory was removed from log.dirs");
}

/// The disk was missing at one startup, so the metadata marks its replica as lost and the partition
/// has no leader.
#[tokio::test]
async fn replica_whose_directory_comes_back_is_reported_with_it() {
    let mut before = fixture(&["/a", "/b"]);
    let topic_id = before.create_replicated("t", 2, &[], &[BROKER, 2], &[BROKER]);
    assert_eq!(directories(&before, "t", 2), [0, 1]);
    before
        .partition("t", 1)
        .append(batch(&["kept"]), append(1))
        .expect("the replica should be the leader");
    let lost = PartitionChangeRecord {
        topic_id,
        partition_id: 1,
        leader: NO_LEADER.0,
        directories: Some(vec![directory::LOST, Uuid::from_halves(7, 7)]),
        ..PartitionChangeRecord::default()
    };
    let mut image = before.image.as_ref().clone();
    image.apply(&MetadataRecord::PartitionChange(lost)).expect("a known partition");
    before.partitions().shutdown(BrokerEpoch(1), START_MS);
    let disk = before.disk.clone();
    drop(before);
    let reported = |paths: &[&str]| {
        let clock = Arc::new(ManualClock::new(START_MS));
        let fixture = Fixture::on(disk.clone(), clock, paths, image.clone());
        let reported = fixture.partitions().next_assignments().unwrap_or_default();
        let lost_directories: Vec<Uuid> = reported
            .into_iter()
            .filter(|directory| {
                directory.topics[0]
                    .partitions
                    .iter()
                    .any(|partition| partition.partition_index == 1)
            })
            .map(|directory| directory.id)
            .collect();
        let end = fixture.partition("t", 1).log_offsets().expect("online").log_end;
        fixture.partitions().shutdown(BrokerEpoch(1), START_MS);
        (lost_directories, end)
    };
    assert_eq!(reported(&["/a"]), (vec![], 0), "the replica should stay marked as lost");
    assert_eq!(reported(&["/a", "/b"]), (vec![Uuid::from_halves(0xd1, 1)], 1));
}
