//! Tests for moving logs between directories on an in-memory disk.

use std::io::IoSlice;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use ottla_ids::{BrokerEpoch, LeaderEpoch, PartitionEpoch};
use ottla_metadata::MetadataImage;
use ottla_wire::messages::{MetadataRecord, PartitionChangeRecord};
use ottla_wire::records::BatchOptions;
use ottla_wire::{ErrorCode, TopicPartition, Uuid};
use ottla_world::memory::{Faults, ManualClock, MemoryDisk};
use ottla_world::worker::simulation;
use ottla_world::{Disk, OpenMode};

use crate::fixture::remote::Bucket;
use crate::fixture::{BROKER, Directories, Fixture, START_MS, append, batch, batch_with, config};
use crate::partition::{CopyOutcome, FutureUsage};
use crate::replica_manager::Copiers;

/// Two directories and a topic `t` in `/a` with a few records.
fn fixture() -> Fixture {
    let clock = Arc::new(ManualClock::new(START_MS));
    let mut fixture = Fixture::on(MemoryDisk::new(1), clock, &["/a", "/b"], MetadataImage::empty());
    fixture.create("t", 1, &[("segment.bytes", "1048576")]);
    let partition = fixture.partition("t", 0);
    for value in ["x", "y", "z"] {
        partition.append(batch(&[value]), append(1)).expect("appended");
    }
    fixture
}

fn name() -> TopicPartition {
    TopicPartition::new("t", 0)
}

fn request_move(fixture: &Fixture, path: &str) -> Result<(), ErrorCode> {
    fixture.partitions().move_to(&name(), path, &fixture.image, START_MS)
}

/// Restarts on the same disk, with metadata that assigns the log to directory `known`.
fn restarted(before: Fixture, known: Uuid) -> Fixture {
    let Fixture { disk, clock, image, broker } = before;
    drop(broker);
    Fixture::on(disk, clock, &["/a", "/b"], in_directory(&image, known))
}

/// Returns metadata that assigns the log to `directory`.
fn in_directory(image: &MetadataImage, directory: Uuid) -> MetadataImage {
    let mut image = image.clone();
    let change = PartitionChangeRecord {
        topic_id: image.topics.by_name("t").expect("a topic").id,
        partition_id: 0,
        directories: Some(vec![directory]),
        ..PartitionChangeRecord::default()
    };
    image.apply(&MetadataRecord::PartitionChange(change)).expect("a known partition");
    image
}

/// Runs the copier threads until all moves have finished.
fn copy(fixture: &Fixture) {
    let copiers = Copiers::new(Arc::clone(&fixture.broker.partitions), fixture.clock.clone());
    copiers.start(Some(1)).expect("a thread");
    let partition = fixture.partition("t", 0);
    while partition.future_directory().is_some() {
        std::thread::yield_now();
    }
    copiers.stop();
}

#[tokio::test]
async fn moved_logs_keep_their_offsets_and_report_their_directory() {
    let fixture = fixture();
    let partition = fixture.partition("t", 0);
    partition.delete_records(1).expect("below the high watermark");
    let before = partition.log_offsets().expect("online");
    let assignments = fixture.partitions().next_assignments().expect("a new log");
    fixture.partitions().assignments_accepted(&assignments);
    assert_eq!(request_move(&fixture, "/b"), Ok(()));
    assert_eq!(
        partition.future_usage().map(|copy| (copy.directory, copy.offset_lag)),
        Some((1, 3))
    );
    copy(&fixture);
    assert_eq!(partition.directory(), 1);
    assert_eq!(partition.log_offsets().expect("online"), before);
    assert_eq!(fixture.subdirectories("/b"), ["t-0"]);
    let left = fixture.subdirectories("/a");
    assert!(left.len() == 1 && left[0].ends_with("-delete"), "{left:?}");
    let assignments =
        fixture.partitions().next_assignments().expect("the log is in a different directory");
    assert_eq!(assignments[0].id, fixture.partitions().directory_ids()[1]);
    // Appends continue at the same offset.
    let appended = partition.append(batch(&["more"]), append(1)).expect("appended");
    assert_eq!(appended.base_offset, 3);
    partition.flush(START_MS);
    assert_eq!(partition.with_log(|log| log.recovery_point()), Some(4));
}

/// A container image may have been built in the middle of a move.
#[tokio::test]
async fn move_completes_although_neither_log_can_be_renamed() {
    let fixture = fixture();
    assert_eq!(request_move(&fixture, "/b"), Ok(()));
    let future = Path::new("/b").join(&fixture.subdirectories("/b")[0]);
    for log in [Path::new("/a/t-0"), &future] {
        fixture.disk.set_faults_under(log, Faults { pins_directories: true, ..Faults::default() });
    }
    copy(&fixture);
    assert!(fixture.subdirectories("/a").is_empty());
    assert_eq!(fixture.subdirectories("/b"), ["t-0"]);
    let appended = fixture.partition("t", 0).append(batch(&["more"]), append(1));
    assert_eq!(appended.expect("appended").base_offset, 3);
}

/// Starts a move whose destination then loses its free space, and returns once it may be retried.
fn with_postponed_move() -> Fixture {
    let fixture = fixture();
    let large = batch(&[&"x".repeat(500_000)]);
    fixture.partition("t", 0).append(large, append(1)).expect("appended");
    assert_eq!(request_move(&fixture, "/b"), Ok(()));
    fixture.disk.limit_volume(Path::new("/b"), Some(300_000));
    copy(&fixture);
    assert!(fixture.partitions().jobs.moves.has_failed(name()));
    fixture.clock.advance(Duration::from_mins(1));
    fixture
}

#[tokio::test]
async fn move_that_cannot_fit_writes_nothing() {
    let fixture = fixture();
    let large = batch(&[&"x".repeat(500_000)]);
    fixture.partition("t", 0).append(large, append(1)).expect("appended");
    fixture.disk.limit_volume(Path::new("/b"), Some(300_000));
    assert_eq!(request_move(&fixture, "/b"), Ok(()));
    assert!(fixture.subdirectories("/b").is_empty());
    assert!(fixture.partitions().jobs.moves.has_failed(name()));
}

#[tokio::test]
async fn postponed_move_has_no_copy_and_waits_until_the_log_fits() {
    let fixture = with_postponed_move();
    fixture.partitions().remove_deleted(START_MS);
    fixture.partitions().resume_full_logs(START_MS);
    assert!(fixture.subdirectories("/b").is_empty());
    let progress = fixture.partitions().move_progress(&fixture.partition("t", 0));
    assert_eq!(progress, Some(FutureUsage { directory: 1, bytes: 0, offset_lag: 4 }));

    fixture.disk.limit_volume(Path::new("/b"), None);
    fixture.partitions().resume_full_logs(START_MS);
    // The threads cannot be started a second time.
    let partition = fixture.partition("t", 0);
    partition.copy_chunk(1 << 20, START_MS).expect("copied");
    let progress = fixture.partitions().move_progress(&partition);
    assert_eq!(progress.map(|copy| (copy.directory, copy.offset_lag)), Some((1, 0)));
}

#[tokio::test]
async fn copy_in_progress_counts_against_the_free_space() {
    let mut fixture = fixture();
    fixture.create("u", 1, &[]);
    let [first, second] = ["t", "u"].map(|topic| fixture.partition(topic, 0));
    for partition in [&first, &second] {
        partition.append(batch(&[&"x".repeat(500_000)]), append(1)).expect("appended");
    }
    assert_eq!(request_move(&fixture, "/b"), Ok(()));
    fixture.disk.limit_volume(Path::new("/b"), Some(2_000_000));
    fixture.partitions().claim_space(&first).expect("space for one log");
    assert!(!fixture.partitions().has_space_for_copy(&second, 1));
    fixture.partitions().release_space(&first);
    assert!(fixture.partitions().has_space_for_copy(&second, 1));
}

#[tokio::test]
async fn postponed_move_can_be_canceled() {
    let fixture = with_postponed_move();
    assert_eq!(request_move(&fixture, "/a"), Ok(()));
    assert!(!fixture.partitions().jobs.moves.has_failed(name()));
    fixture.disk.limit_volume(Path::new("/b"), None);
    fixture.partitions().resume_full_logs(START_MS);
    assert_eq!(fixture.partition("t", 0).future_directory(), None);
}

#[tokio::test]
async fn records_that_waited_for_a_sync_are_committed_by_the_move() {
    let mut fixture = fixture();
    fixture.apply([config("t", "ottla.durability", Some("fsync"))]);
    let partition = fixture.partition("t", 0);
    // Append directly to the log, because the partition would request a sync.
    let partition_leader_epoch = partition.leader().1;
    let options = BatchOptions {
        base_offset: 3,
        partition_leader_epoch: partition_leader_epoch.0,
        ..BatchOptions::default()
    };
    let record = batch_with(options, &["unsynced"]);
    let appended =
        partition.with_log(|log| log.append_as_follower(record, LeaderEpoch(i32::MAX), START_MS));
    appended.expect("open").expect("appended");
    assert_eq!(request_move(&fixture, "/b"), Ok(()));
    copy(&fixture);
    assert_eq!(partition.log_offsets().expect("online").high_watermark, 4);
}

#[tokio::test]
async fn copies_are_truncated_with_their_log() {
    let mut fixture = fixture();
    let partition = fixture.partition("t", 0);
    assert_eq!(request_move(&fixture, "/b"), Ok(()));
    partition.copy_chunk(1 << 20, START_MS).expect("copied");
    // Truncate the log as a follower of a new leader would.
    partition.with_log(|log| log.truncate_to(1, START_MS)).expect("open").expect("truncated");
    fixture.move_leadership(partition.topic_id(), BROKER);
    for value in ["other", "records", "altogether"] {
        partition.append(batch(&[value]), append(1)).expect("appended");
    }
    copy(&fixture);
    let path = PathBuf::from("/b/t-0/00000000000000000000.log");
    let copied = ottla_world::disk::read_file(&fixture.disk, &path, 10_000).expect("a segment");
    let text = String::from_utf8_lossy(&copied);
    assert!(text.contains("altogether") && !text.contains('z'), "{text}");
    assert_eq!(partition.log_offsets().expect("online").log_end, 4);
}

/// Each list has the leader epochs of the records that follow the common ones.
#[tokio::test]
async fn copies_lose_the_epochs_that_their_log_has_lost() {
    let cases: [(&[i32], &[i32]); 3] =
        [(&[2], &[1, 1]), (&[2, 2], &[1, 1, 3]), (&[1, 3], &[2, 2, 4])];
    for (lost, kept) in cases {
        let fixture = fixture();
        let partition = fixture.partition("t", 0);
        let replace_tail = |epochs: &[i32]| {
            partition.with_log(|log| {
                log.truncate_to(3, START_MS).expect("truncated");
                for (base_offset, &partition_leader_epoch) in (3..).zip(epochs) {
                    let options =
                        BatchOptions { base_offset, partition_leader_epoch, ..Default::default() };
                    log.append_fetched(batch_with(options, &["v"]), LeaderEpoch(9), START_MS)
                        .expect("appended");
                }
            });
            partition.copy_chunk(1 << 20, START_MS).expect("copied");
        };
        assert_eq!(request_move(&fixture, "/b"), Ok(()));
        replace_tail(lost);
        replace_tail(kept);
        let (copy, _) = partition.take_future(|_| true).expect("a copy");
        let batches = copy.scan_batches(0, 0).expect("readable");
        let epochs: Vec<i32> = batches.iter().map(|batch| batch.partition_leader_epoch).collect();
        assert_eq!(&epochs[3..], kept, "after losing {lost:?}");
    }
}

#[tokio::test]
async fn move_starts_the_current_epoch_only_on_the_leader() {
    for leader in [BROKER, BROKER + 1] {
        let mut fixture = fixture();
        let partition = fixture.partition("t", 0);
        let written_epoch = partition.leader().1;
        fixture.move_leadership(partition.topic_id(), leader);
        let current_epoch = partition.leader().1;
        assert!(current_epoch > written_epoch);
        assert_eq!(request_move(&fixture, "/b"), Ok(()));
        copy(&fixture);
        assert_eq!(partition.directory(), 1);
        if leader == BROKER {
            assert_eq!(partition.with_log(|log| log.latest_epoch()), Some(Some(current_epoch)));
        } else {
            let position = partition.follow_position(current_epoch).expect("a follower");
            assert_eq!(position.last_fetched_epoch, written_epoch);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn sync_of_an_abandoned_copy_does_not_apply_to_its_replacement() {
    let fixture = fixture();
    let partition = fixture.partition("t", 0);
    assert_eq!(request_move(&fixture, "/b"), Ok(()));
    partition.copy_chunk(1 << 20, START_MS).expect("copied");
    let _simulation = simulation::enter(|| Some(Duration::from_secs(1)));
    let restart_move = async {
        assert_eq!(request_move(&fixture, "/a"), Ok(()));
        assert_eq!(request_move(&fixture, "/b"), Ok(()));
        partition.copy_chunk(1 << 20, START_MS).expect("copied");
    };
    let (flushed, ()) = tokio::join!(biased; partition.flush_future(START_MS), restart_move);
    flushed.expect("flushed");
    let (copy, _) = partition.take_future(|_| true).expect("a copy");
    assert_eq!(copy.recovery_point(), 0);
}

/// The future log may still have segments that the current log has deleted.
#[tokio::test]
async fn deleted_records_do_not_come_back_from_a_copy_with_older_segments() {
    let fixture = fixture();
    let partition = fixture.partition("t", 0);
    let large = "v".repeat(600_000);
    for _ in 0..2 {
        partition.append(batch(&[&large]), append(1)).expect("appended");
    }
    assert_eq!(partition.with_log(|log| log.segment_count()), Some(2));
    partition.flush(START_MS);
    assert_eq!(request_move(&fixture, "/b"), Ok(()));
    while partition.copy_chunk(1 << 20, START_MS).expect("copied") != CopyOutcome::CaughtUp {}
    partition.delete_records(4).expect("below the high watermark");
    fixture.partitions().run_retention(START_MS);
    assert_eq!(partition.with_log(|log| log.segment_count()), Some(1));
    fixture.partitions().checkpoint_log_starts();
    copy(&fixture);
    let known = fixture.partitions().directory_ids()[1];
    let Fixture { disk, clock, image, broker } = fixture;
    disk.crash();
    let moved = in_directory(&image, known);
    drop((partition, broker));
    let after = Fixture::on(disk, clock, &["/a", "/b"], moved);
    assert_eq!(after.partition("t", 0).directory(), 1);
    assert_eq!(after.partition("t", 0).log_offsets().expect("online").log_start, 4);
}

#[tokio::test]
async fn impossible_moves_get_kafkas_error_codes() {
    let mut fixture = fixture();
    let unknown = TopicPartition::new("u", 0);
    let image = Arc::clone(&fixture.image);
    let request_move_of = |name: &TopicPartition, path: &str| {
        fixture.partitions().move_to(name, path, &image, START_MS)
    };
    assert_eq!(request_move_of(&name(), "/c"), Err(ErrorCode::LogDirNotFound));
    assert_eq!(request_move_of(&unknown, "/b"), Err(ErrorCode::UnknownTopicOrPartition));
    let long = TopicPartition::new("l".repeat(249), 0);
    assert_eq!(request_move_of(&long, "/c"), Err(ErrorCode::InvalidTopicException));
    fixture.partitions().cordon(&["/b".to_owned()]);
    assert_eq!(request_move_of(&name(), "/b"), Err(ErrorCode::InvalidReplicaAssignment));
    fixture.partitions().cordon(&[]);
    // The directory is used once the log is created.
    assert_eq!(request_move_of(&unknown, "/a"), Err(ErrorCode::UnknownTopicOrPartition));
    fixture.create("u", 1, &[]);
    assert_eq!(fixture.partition("u", 0).directory(), 0);
    fixture.partitions().take_offline(1);
    let error = ottla_log::Error::Io {
        operation: "write",
        path: "/b/x".into(),
        cause: std::io::Error::from_raw_os_error(5),
    };
    fixture.partitions().states.report(1, &error);
    assert_eq!(request_move(&fixture, "/b"), Err(ErrorCode::KafkaStorageError));
    assert_eq!(request_move(&fixture, "/a"), Ok(()), "the log is already in that directory");
}

/// A crash between the two renames that end a move leaves the log in both directories.
#[tokio::test]
async fn duplicate_logs_are_resolved_by_the_metadata() {
    let before = fixture();
    copy_to(&before, "/b/t-0");
    before.partitions().shutdown(BrokerEpoch(1), START_MS);
    let known = before.partitions().directory_ids()[0];
    let after = restarted(before, known);
    assert_eq!(after.partition("t", 0).directory(), 0);
    assert_eq!(after.partition("t", 0).log_offsets().expect("online").log_end, 3);
    let left = after.subdirectories("/b");
    assert!(left.len() == 1 && left[0].ends_with("-stray"), "{left:?}");
}

/// Moves the log to `/b`, and appends a fourth record. The metadata still names `/a`, which keeps
/// the original if `keeps_original`, as after a failed rename.
fn moved_unknown_to_the_controller(keeps_original: bool) -> Fixture {
    let fixture = fixture();
    let partition = fixture.partition("t", 0);
    partition.flush(START_MS);
    assert_eq!(request_move(&fixture, "/b"), Ok(()));
    copy(&fixture);
    partition.append(batch(&["after the move"]), append(1)).expect("appended");
    fixture.partitions().shutdown(BrokerEpoch(1), START_MS);
    if keeps_original {
        let deleted = Path::new("/a").join(&fixture.subdirectories("/a")[0]);
        fixture.disk.rename(&deleted, Path::new("/a/t-0")).expect("renamed");
    }
    fixture
}

/// Restarts with only `/a`, and metadata that names `known`. `absent` lists the offline directories.
fn restarted_without_the_destination(before: Fixture, known: Uuid, absent: &[&str]) -> Fixture {
    let Fixture { disk, clock, image, broker } = before;
    drop(broker);
    let directories = Directories { directories: &["/a"], absent, ..Directories::default() };
    Fixture::with_directories(disk, clock, directories, in_directory(&image, known))
}

#[tokio::test]
async fn moved_log_is_kept_before_the_metadata_names_it() {
    for keeps_original in [false, true] {
        let before = moved_unknown_to_the_controller(keeps_original);
        let known = before.partitions().directory_ids()[0];
        let offline = restarted_without_the_destination(before, known, &["/b"]);
        assert!(offline.partitions().all().is_empty(), "no log may replace the moved one");

        let after = restarted(offline, known);
        assert_eq!(after.partition("t", 0).directory(), 1);
        assert_eq!(after.partition("t", 0).log_offsets().expect("online").log_end, 4);
        assert!(has_marker(&after, "/a"));
        let destination = after.partitions().directory_ids()[1];
        assert!(!has_marker(&restarted(after, destination), "/a"));
    }
}

#[tokio::test]
async fn original_that_cannot_be_renamed_is_reported_and_not_used() {
    let before = moved_unknown_to_the_controller(true);
    let known = before.partitions().directory_ids()[0];
    let immutable = Faults { directory_error_one_in: 1, ..Faults::default() };
    before.disk.set_faults_under(Path::new("/a/t-0"), immutable);
    let after = restarted(before, known);
    assert_eq!(after.partition("t", 0).directory(), 1);
    assert_eq!(after.partition("t", 0).log_offsets().expect("online").log_end, 4);
    assert!(after.partitions().jobs.outdated.has_failed("/a/t-0"));

    after.partitions().shutdown(BrokerEpoch(1), START_MS);
    let offline = restarted_without_the_destination(after, known, &["/b"]);
    assert!(offline.partitions().all().is_empty(), "the original is still known to be outdated");
}

#[tokio::test]
async fn ambiguous_logs_keep_only_their_own_partition_offline() {
    let mut before = fixture();
    before.create("u", 1, &[]);
    copy_to(&before, "/b/t-0");
    before.partitions().shutdown(BrokerEpoch(1), START_MS);
    let after = restarted(before, Uuid::from_halves(9, 9));
    assert!(after.partitions().get("t", 0).is_none());
    assert!(after.partitions().jobs.opening.has_failed(name()));
    assert!(after.partitions().get("u", 0).is_some());

    after.partitions().shutdown(BrokerEpoch(1), START_MS);
    after.disk.remove_dir_all(Path::new("/b/t-0")).expect("both logs are untouched");
    let repaired = restarted(after, Uuid::from_halves(9, 9));
    assert_eq!(repaired.partition("t", 0).log_offsets().expect("online").log_end, 3);
}

/// Returns true if a directory has a marker after the broker has removed those that it can.
fn has_marker(fixture: &Fixture, directory: &str) -> bool {
    fixture.partitions().remove_deleted(START_MS);
    let entries = fixture.disk.read_dir(Path::new(directory)).expect("listed");
    entries.iter().any(|entry| entry.name.ends_with(".moved"))
}

/// The controller may still apply the report of the first move.
#[tokio::test]
async fn marker_stays_while_a_report_is_pending() {
    let before = moved_unknown_to_the_controller(false);
    let known = before.partitions().directory_ids()[0];
    let fixture = restarted(before, known);
    assert_eq!(request_move(&fixture, "/a"), Ok(()));
    copy(&fixture);
    assert!(has_marker(&fixture, "/b"));
    fixture.partitions().assignments_accepted(&fixture.partitions().next_assignments().unwrap());
    assert!(!has_marker(&fixture, "/b"));
}

#[tokio::test]
async fn partial_copy_does_not_replace_an_offline_log() {
    let before = moved_unknown_to_the_controller(false);
    let known = before.partitions().directory_ids()[0];
    let moving_back = restarted(before, known);
    assert_eq!(request_move(&moving_back, "/a"), Ok(()));
    moving_back.partitions().shutdown(BrokerEpoch(1), START_MS);
    assert!(
        restarted_without_the_destination(moving_back, known, &["/b"])
            .partitions()
            .all()
            .is_empty()
    );
}

#[tokio::test]
async fn log_is_not_used_while_the_directory_in_the_metadata_is_offline() {
    let before = fixture();
    let other = before.partitions().directory_ids()[1];
    before.partitions().shutdown(BrokerEpoch(1), START_MS);
    assert!(
        restarted_without_the_destination(before, other, &["/b"]).partitions().all().is_empty()
    );
}

#[tokio::test]
async fn original_is_set_aside_if_other_replicas_can_replace_it() {
    let before = moved_unknown_to_the_controller(true);
    let change = PartitionChangeRecord {
        topic_id: before.image.topics.by_name("t").expect("a topic").id,
        partition_id: 0,
        replicas: Some(vec![BROKER, BROKER + 1]),
        directories: Some(before.partitions().directory_ids()),
        ..PartitionChangeRecord::default()
    };
    let Fixture { disk, clock, image, broker } = before;
    drop(broker);
    let mut image = MetadataImage::clone(&image);
    image.apply(&MetadataRecord::PartitionChange(change)).expect("a known partition");
    let after = Fixture::on(disk, clock, &["/a"], image);
    assert_eq!(after.partition("t", 0).log_offsets().expect("online").log_end, 0);
    assert!(after.subdirectories("/a").iter().any(|name| name.ends_with("-stray")));
}

#[tokio::test]
async fn original_that_was_used_again_is_kept() {
    let before = moved_unknown_to_the_controller(true);
    let known = before.partitions().directory_ids()[0];
    let without = restarted_without_the_destination(before, known, &[]);
    without.partition("t", 0).append(batch(&["x", "y"]), append(1)).expect("appended");
    without.partitions().shutdown(BrokerEpoch(1), START_MS);
    let after = restarted(without, known);
    assert_eq!(after.partition("t", 0).directory(), 0);
    assert_eq!(after.partition("t", 0).log_offsets().expect("online").log_end, 5);
}

/// The node ran without `/a` and created an empty replacement log.
#[tokio::test]
async fn log_with_records_replaces_an_empty_one() {
    for known in [1, 0] {
        let before = fixture();
        before.partitions().shutdown(BrokerEpoch(1), START_MS);
        before.disk.create_dir_all(Path::new("/b/t-0")).expect("an unused name");
        let known = before.partitions().directory_ids()[known];
        let after = restarted(before, known);
        assert_eq!(after.partition("t", 0).directory(), 0);
        assert_eq!(after.partition("t", 0).log_offsets().expect("online").log_end, 3);
        assert!(after.subdirectories("/b").is_empty(), "{:?}", after.subdirectories("/b"));
    }
}

/// `preallocate` gives an empty log a large file.
#[tokio::test]
async fn preallocated_log_is_considered_empty() {
    let mut before = fixture();
    before.apply([config("t", "preallocate", Some("true"))]);
    before.partitions().shutdown(BrokerEpoch(1), START_MS);
    before.disk.create_dir_all(Path::new("/b/t-0")).expect("an unused name");
    let path = Path::new("/b/t-0/00000000000000000000.log");
    let segment = before.disk.open(path, OpenMode::CreateNew).expect("an unused name");
    segment.allocate(1 << 20).expect("enough disk space");
    drop(segment);
    let known = before.partitions().directory_ids()[1];
    let after = restarted(before, known);
    assert_eq!(after.partition("t", 0).directory(), 0);
    assert_eq!(after.partition("t", 0).log_offsets().expect("online").log_end, 3);
}

/// Otherwise, every startup would recover the future log's directory.
#[tokio::test]
async fn corrupt_future_logs_are_recreated() {
    let before = fixture();
    assert_eq!(request_move(&before, "/b"), Ok(()));
    before.partition("t", 0).copy_chunk(1 << 20, START_MS).expect("copied");
    let directory = before.subdirectories("/b").pop().expect("a copy");
    let path = Path::new("/b").join(directory).join("00000000000000000000.log");
    let segment = before.disk.open(&path, OpenMode::Write).expect("a segment");
    // A batch's checksum does not cover its offset.
    let offset = (1_i64 << 40).to_be_bytes();
    segment.write_at(&[IoSlice::new(&offset)], 0).expect("written");
    drop(segment);
    let known = before.partitions().directory_ids()[0];
    // The process is killed.
    let after = restarted(before, known);
    copy(&after);
    assert_eq!(after.partition("t", 0).directory(), 1);
    assert_eq!(after.partition("t", 0).log_offsets().expect("online").log_end, 3);
    assert_eq!(after.subdirectories("/b"), ["t-0"]);
    after.partitions().shutdown(BrokerEpoch(7), START_MS);
    let last = restarted(after, known);
    assert_eq!(
        last.partitions().clean_shutdown_epoch(),
        BrokerEpoch(7),
        "nothing is left to recover"
    );
}

#[tokio::test]
async fn copy_is_kept_when_the_original_is_lost_during_a_move() {
    let before = fixture();
    assert_eq!(request_move(&before, "/b"), Ok(()));
    before.partition("t", 0).copy_chunk(1 << 20, START_MS).expect("copied");
    before.disk.remove_dir_all(Path::new("/a/t-0")).expect("removed");
    let known = before.partitions().directory_ids()[0];
    let after = restarted(before, known);
    copy(&after);
    let kept = after.subdirectories("/b").pop().expect("a directory");
    let segment = Path::new("/b").join(&kept).join("00000000000000000000.log");
    assert!(after.disk.metadata(&segment).expect("a segment").len > 0, "{kept}");
}

/// Copies the only segment of `t-0` into another directory.
fn copy_to(fixture: &Fixture, directory: &str) {
    fixture.disk.create_dir_all(Path::new(directory)).expect("an unused name");
    let segment = "00000000000000000000.log";
    let from = Path::new("/a/t-0").join(segment);
    let records = ottla_world::disk::read_file(&fixture.disk, &from, 10_000).expect("a segment");
    let to = Path::new(directory).join(segment);
    ottla_world::disk::replace_file(&fixture.disk, &to, &records).expect("written");
}

#[tokio::test]
async fn moved_log_keeps_its_markers() {
    let fixture = fixture();
    Bucket::default().attach_all(fixture.partitions(), 1, &[]);
    let partition = fixture.partition("t", 0);
    partition.delete_records(-1).unwrap();
    partition.with_log(|log| log.create_restore_marker().unwrap());
    partition.with_log(|log| log.write_assignment_marker(PartitionEpoch(1)).unwrap());
    assert_eq!(request_move(&fixture, "/b"), Ok(()));
    copy(&fixture);
    for marker in ["/b/t-0/ottla-assigned", "/b/t-0/ottla-restoring", "/b/t-0/ottla-emptied"] {
        assert!(fixture.disk.exists(Path::new(marker)).unwrap(), "{marker}");
    }
}
