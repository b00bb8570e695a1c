//! Tests with full log directories.

use std::path::Path;
use std::sync::Arc;

use ottla_metadata::{MetadataImage, directory};
use ottla_wire::Uuid;
use ottla_wire::messages::{MetadataRecord, RegisterBrokerRecord};
use ottla_world::Disk;
use ottla_world::memory::{Faults, ManualClock, MemoryDisk};

use crate::fixture::{BROKER, Fixture, START_MS, append, batch, config};

/// Accepts the pending assignments, and returns the directory ID and topic ID of each.
fn take_reported(fixture: &Fixture) -> Vec<(Uuid, Uuid)> {
    let reported = fixture.partitions().next_assignments().unwrap_or_default();
    fixture.partitions().assignments_accepted(&reported);
    let pairs =
        reported.iter().flat_map(|each| each.topics.iter().map(|topic| (each.id, topic.topic_id)));
    pairs.collect()
}

#[tokio::test]
async fn only_full_replicas_that_others_can_replace_are_reported_as_full() {
    let mut fixture = Fixture::new();
    let other = RegisterBrokerRecord { broker_id: 2, fenced: false, ..Default::default() };
    fixture.apply([MetadataRecord::RegisterBroker(other)]);
    let replicated = fixture.create_replicated("replicated", 1, &[], &[BROKER, 2], &[BROKER, 2]);
    let last = fixture.create_replicated("last", 1, &[], &[BROKER, 2], &[BROKER]);
    fixture.create_replicated("idle", 1, &[], &[BROKER, 2], &[BROKER, 2]);
    take_reported(&fixture);
    fixture.fill_disk();
    for topic in ["replicated", "last"] {
        fixture.partition(topic, 0).append(batch(&["x"]), append(1)).expect_err("a full disk");
    }
    let id = fixture.partitions().directory_ids()[0];
    fixture.partitions().resume_full_logs(START_MS);
    assert_eq!(take_reported(&fixture), [(id, last), (directory::full(id), replicated)]);

    fixture.disk.set_faults(Faults::default());
    fixture.partitions().resume_full_logs(START_MS);
    assert_eq!(take_reported(&fixture), [(id, replicated), (id, last)]);
}

#[tokio::test]
async fn replica_without_space_for_a_new_log_is_reported_as_full() {
    let mut fixture = Fixture::new();
    let other = RegisterBrokerRecord { broker_id: 2, fenced: false, ..Default::default() };
    fixture.apply([MetadataRecord::RegisterBroker(other)]);
    fixture.create("old", 1, &[]);
    take_reported(&fixture);
    fixture.fill_disk();
    let new = fixture.create_replicated("new", 1, &[], &[BROKER, 2], &[BROKER, 2]);
    let id = fixture.partitions().directory_ids()[0];
    assert_eq!(take_reported(&fixture), [(directory::full(id), new)]);

    fixture.disk.set_faults(Faults::default());
    assert_eq!(fixture.partitions().create_missing(START_MS).len(), 1);
    assert_eq!(take_reported(&fixture), [(id, new)]);
}

#[tokio::test]
async fn space_is_freed_at_once_in_a_full_directory() {
    let mut fixture = Fixture::new();
    let value = "x".repeat(10_000);
    let ids = ["deleted", "expired", "emptied"].map(|topic| {
        let id = fixture.create(topic, 1, &[]);
        fixture.partition(topic, 0).append(batch(&[&value]), append(1)).expect("enough space");
        id
    });
    fixture.delete(ids[0]);
    fixture.apply([config("expired", "retention.ms", Some("1"))]);
    fixture.partition("emptied", 0).delete_records(1).expect("the leader");
    fixture.partitions().resume_full_logs(START_MS + 10);
    assert!(stored_bytes(&fixture) > 30_000, "the usual delays apply while there is space");

    let capacity_bytes = stored_bytes(&fixture) + 1_000;
    fixture.disk.set_faults(Faults { capacity_bytes, ..Faults::default() });
    fixture.partitions().resume_full_logs(START_MS + 10);
    assert!(stored_bytes(&fixture) < 10_000, "{} bytes are left", stored_bytes(&fixture));
}

/// Returns the size of the files of all logs, including deleted logs.
fn stored_bytes(fixture: &Fixture) -> u64 {
    let mut bytes = 0;
    for name in fixture.subdirectories("/data") {
        let log = Path::new("/data").join(name);
        for entry in fixture.disk.read_dir(&log).expect("a directory") {
            bytes += fixture.disk.metadata(&log.join(entry.name)).expect("a file").len;
        }
    }
    bytes
}

#[tokio::test]
async fn new_logs_avoid_a_full_directory() {
    let clock = Arc::new(ManualClock::new(START_MS));
    let mut fixture = Fixture::on(MemoryDisk::new(1), clock, &["/a", "/b"], MetadataImage::empty());
    let value = "x".repeat(100_000);
    fixture.create("first", 2, &[]);
    fixture.partition("first", 0).append(batch(&[&value]), append(1)).expect("enough space");
    let almost_full = Faults { capacity_bytes: 105_000, ..Faults::default() };
    fixture.disk.set_faults_under(Path::new("/a"), almost_full);
    fixture.create("second", 2, &[]);
    assert_eq!([0, 1].map(|index| fixture.partition("second", index).directory()), [1, 1]);
}
