//! Tests for partitions whose logs are still loading.

use std::path::Path;
use std::sync::Arc;

use ottla_ids::BrokerEpoch;
use ottla_metadata::MetadataImage;
use ottla_wire::messages::{MetadataRecord, RemoveTopicRecord};
use ottla_wire::{ErrorCode, Uuid};
use ottla_world::Disk;
use ottla_world::disk::replace_file;
use ottla_world::memory::{ManualClock, MemoryDisk};

use crate::fixture::{Directories, Fixture, START_MS, append, batch};

/// The disk left behind by a killed broker: two topics with two records each, fully checkpointed.
fn killed_broker_disk() -> (MemoryDisk, Arc<ManualClock>, MetadataImage, [Uuid; 2]) {
    let mut fixture = Fixture::new();
    let ids = ["a", "b"].map(|topic| fixture.create(topic, 1, &[]));
    for topic in ["a", "b"] {
        let partition = fixture.partition(topic, 0);
        partition.append(batch(&["x", "y"]), append(1)).expect("appended");
        partition.flush(START_MS);
        partition.delete_records(1).expect("deleted");
    }
    fixture.partitions().checkpoint_recovery_points();
    fixture.partitions().checkpoint_high_watermarks();
    fixture.partitions().checkpoint_log_starts();
    fixture.disk.crash();
    let Fixture { disk, clock, image, .. } = fixture;
    (disk, clock, image.as_ref().clone(), ids)
}

fn error_code(fixture: &Fixture, topic: &str) -> Option<ErrorCode> {
    fixture.partitions().find(topic, 0, &fixture.image).err()
}

fn checkpoints(fixture: &Fixture) -> [String; 3] {
    [
        "recovery-point-offset-checkpoint",
        "replication-offset-checkpoint",
        "log-start-offset-checkpoint",
    ]
    .map(|name| fixture.text(&format!("/data/{name}")))
}

/// Makes a log fail to open by writing records in a pre-2017 format, which recovery does not
/// truncate.
fn damage(disk: &MemoryDisk, log: &str) {
    let mut old = vec![0; 34];
    old[8..12].copy_from_slice(&22i32.to_be_bytes());
    old[12..16].copy_from_slice(&0xcc2f_79d9_u32.to_be_bytes());
    old[16] = 1;
    old[26..].fill(0xff);
    let path = Path::new(log).join("00000000000000000000.log");
    replace_file(disk, &path, &old).expect("written");
}

fn is_marked_clean(fixture: &Fixture) -> bool {
    fixture.disk.exists(Path::new("/data/.kafka_cleanshutdown")).expect("a disk")
}

fn removed(topic_id: Uuid) -> MetadataRecord {
    MetadataRecord::RemoveTopic(RemoveTopicRecord { topic_id, ..Default::default() })
}

#[tokio::test]
async fn partitions_have_no_leader_until_their_log_is_open() {
    let (disk, clock, image, _) = killed_broker_disk();
    let mut fixture = Fixture::loading_on(disk, clock, image);
    assert_eq!(error_code(&fixture, "a"), Some(ErrorCode::NotLeaderOrFollower));
    assert_eq!(error_code(&fixture, "missing"), Some(ErrorCode::UnknownTopicOrPartition));
    assert_eq!(
        fixture.partitions().offline_count(),
        0,
        "a loading log should not count as offline"
    );
    let remaining = |fixture: &Fixture| {
        fixture.partitions().loading_progress().map(|each| each.remaining_logs).collect::<Vec<_>>()
    };
    assert_eq!(remaining(&fixture), [2]);
    // A partition whose log is open is available in the meantime.
    fixture.create("c", 1, &[]);
    fixture.partition("c", 0).append(batch(&["z"]), append(1)).expect("appended");
    fixture.load();
    for topic in ["a", "b"] {
        let offsets = fixture.partition(topic, 0).log_offsets().expect("online");
        assert_eq!((offsets.log_start, offsets.high_watermark, offsets.log_end), (1, 2, 2));
        fixture
            .partition(topic, 0)
            .append(batch(&["z"]), append(1))
            .expect("the replica should be the leader");
    }
    assert_eq!(remaining(&fixture), [0]);
}

#[tokio::test]
async fn unopened_logs_keep_checkpoints_and_block_the_clean_shutdown_marker() {
    let (disk, clock, image, _) = killed_broker_disk();
    let fixture = Fixture::loading_on(disk, clock, image);
    let expected = ["0\n2\na 0 2\nb 0 2\n"; 2];
    let log_starts = "0\n2\na 0 1\nb 0 1\n";
    fixture.partitions().checkpoint_recovery_points();
    fixture.partitions().checkpoint_high_watermarks();
    fixture.partitions().checkpoint_log_starts();
    assert_eq!(checkpoints(&fixture), [expected[0], expected[1], log_starts]);
    fixture.partitions().shutdown(BrokerEpoch(5), START_MS);
    assert_eq!(checkpoints(&fixture), [expected[0], expected[1], log_starts]);
    assert!(!is_marked_clean(&fixture), "no log was opened");
}

#[tokio::test]
async fn every_checkpoint_during_loading_lists_every_log() {
    const LOGS: i32 = 100;
    let mut fixture = Fixture::new();
    for number in 0..LOGS {
        let topic = format!("t{number}");
        fixture.create(&topic, 1, &[]);
        let partition = fixture.partition(&topic, 0);
        partition.append(batch(&["x", "y"]), append(1)).expect("appended");
        partition.flush(START_MS);
        partition.delete_records(1).expect("deleted");
    }
    fixture.partitions().checkpoint_log_starts();
    fixture.disk.crash();
    let Fixture { disk, clock, image, .. } = fixture;

    let fixture = Fixture::loading_on(disk, clock, image.as_ref().clone());
    fixture.partitions().start_loading(&fixture.image, |_| ()).expect("the threads should start");
    let mut is_done = false;
    while !is_done {
        is_done = fixture.partitions().loading.is_done();
        fixture.partitions().checkpoint_log_starts();
        let text = fixture.text("/data/log-start-offset-checkpoint");
        assert_eq!(text.lines().nth(1), Some(LOGS.to_string().as_str()));
    }
    fixture.partitions().wait_for_logs();
}

/// The broker may shut down before its logs have been matched to the metadata.
#[tokio::test]
async fn unclaimed_logs_keep_their_checkpoints() {
    let (disk, clock, image, _) = killed_broker_disk();
    let directories = Directories { directories: &["/data"], ..Directories::default() };
    let fixture = Fixture::built_on(disk, clock, directories, image);
    let before = checkpoints(&fixture);
    fixture.load();
    fixture.partitions().shutdown(BrokerEpoch(5), START_MS);
    assert_eq!(checkpoints(&fixture), before);
    assert!(is_marked_clean(&fixture), "every log was closed");
}

#[tokio::test]
async fn checkpoints_of_closed_logs_are_final() {
    let (disk, clock, image, _) = killed_broker_disk();
    let fixture = Fixture::on(disk, clock, &["/data"], image);
    fixture.partitions().shutdown(BrokerEpoch(5), START_MS);
    let last = checkpoints(&fixture);
    fixture.partitions().checkpoint_recovery_points();
    fixture.partitions().checkpoint_high_watermarks();
    fixture.partitions().checkpoint_log_starts();
    assert_eq!(checkpoints(&fixture), last);
    assert_eq!(last[2], "0\n2\na 0 1\nb 0 1\n");
}

#[tokio::test]
async fn logs_of_topics_deleted_while_loading_are_removed_once_open() {
    let (disk, clock, image, [id, _]) = killed_broker_disk();
    let mut fixture = Fixture::loading_on(disk, clock, image);
    fixture.apply([removed(id)]);
    assert_eq!(error_code(&fixture, "a"), Some(ErrorCode::UnknownTopicOrPartition));
    // The name is reused immediately, and the new topic has none of the old records.
    fixture.create("a", 1, &[]);
    fixture.load();
    assert_eq!(fixture.partition("a", 0).log_offsets().expect("online").log_end, 0);
    let entries = fixture.disk.read_dir(Path::new("/data")).expect("a directory");
    let old: Vec<&str> = (entries.iter().map(|entry| entry.name.as_str()))
        .filter(|name| name.starts_with("a-0."))
        .collect();
    assert!(old.len() == 1 && old[0].ends_with("-delete"), "{old:?}");
}

#[tokio::test]
async fn logs_of_unknown_topics_are_marked_stray() {
    let (disk, clock, image, _) = killed_broker_disk();
    let mut image = image;
    let [a, _] = ["a", "b"].map(|name| image.topics.by_name(name).expect("a topic").id);
    image.apply(&removed(a)).expect("a topic");
    let fixture = Fixture::loading_on(disk, clock, image);
    fixture.load();
    let entries = fixture.disk.read_dir(Path::new("/data")).expect("a directory");
    let is_stray = |name: &str| name.starts_with("a-0.") && name.ends_with("-stray");
    assert!(entries.iter().any(|entry| is_stray(&entry.name)), "{entries:?}");
}

#[tokio::test]
async fn partitions_of_damaged_logs_are_offline() {
    let (disk, clock, image, _) = killed_broker_disk();
    damage(&disk, "/data/a-0");
    let fixture = Fixture::loading_on(disk, clock, image);
    fixture.load();
    assert_eq!(error_code(&fixture, "a"), Some(ErrorCode::KafkaStorageError));
    assert_eq!(error_code(&fixture, "b"), None);
    assert_eq!(fixture.partitions().offline_count(), 1);

    // The log is not considered cleanly closed, and its deleted records stay deleted.
    let before = checkpoints(&fixture);
    fixture.partitions().checkpoint_recovery_points();
    fixture.partitions().checkpoint_high_watermarks();
    fixture.partitions().checkpoint_log_starts();
    assert_eq!(checkpoints(&fixture), before);
    fixture.partitions().shutdown(BrokerEpoch(5), START_MS);
    assert_eq!(checkpoints(&fixture), before);
    assert!(!is_marked_clean(&fixture));
}

/// The log's files may be permanently corrupt.
#[tokio::test]
async fn corrupt_logs_of_deleted_topics_do_not_prevent_clean_shutdown() {
    let (disk, clock, image, [id, _]) = killed_broker_disk();
    damage(&disk, "/data/a-0");
    let mut fixture = Fixture::loading_on(disk, clock, image);
    fixture.load();
    fixture.apply([removed(id)]);
    fixture.partitions().shutdown(BrokerEpoch(5), START_MS);
    assert!(is_marked_clean(&fixture));
}

#[tokio::test]
async fn unopened_logs_of_a_failed_directory_are_offline() {
    let (disk, clock, image, _) = killed_broker_disk();
    let fixture = Fixture::loading_on(disk, clock, image);
    assert_eq!(fixture.partitions().take_offline(0), 2);
    fixture.load();
    assert_eq!(error_code(&fixture, "a"), Some(ErrorCode::KafkaStorageError));
    assert_eq!(fixture.partitions().offline_count(), 2);
}
