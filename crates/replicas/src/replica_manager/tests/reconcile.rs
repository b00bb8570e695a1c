//! Tests that hosted partitions follow the metadata, survive restarts, and are fully removed on
//! deletion.

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use ottla_ids::BrokerEpoch;
use ottla_metadata::MetadataImage;
use ottla_wire::messages::{MetadataRecord, PartitionChangeRecord, PartitionRecord};
use ottla_wire::{ErrorCode, TopicPartition};
use ottla_world::memory::{Faults, ManualClock, MemoryDisk};
use ottla_world::{Clock, Disk};

use crate::fixture::{BROKER, Fixture, START_MS, append, batch, config};

#[tokio::test]
async fn topics_are_created_grown_and_deleted() {
    let mut fixture = Fixture::new();
    let id = fixture.create("a", 2, &[]);
    assert_eq!(fixture.subdirectories("/data"), ["a-0", "a-1"]);
    assert!(fixture.partition("a", 1).is_leader());
    assert_eq!(
        fixture.partitions().topic_by_id(id).map(|topic| topic.name.to_string()),
        Some("a".into())
    );
    let grown = PartitionRecord {
        partition_id: 2,
        topic_id: id,
        replicas: vec![BROKER],
        isr: vec![BROKER],
        leader: BROKER,
        leader_epoch: 0,
        partition_epoch: 0,
        ..PartitionRecord::default()
    };
    fixture.apply([MetadataRecord::Partition(grown)]);
    assert_eq!(fixture.partitions().all().len(), 3);
    let held = fixture.partition("a", 0);
    fixture.delete(id);
    assert!(fixture.partitions().get("a", 0).is_none());
    assert_eq!(
        held.append(batch(&["x"]), append(1)).map_err(|failure| failure.code),
        Err(ErrorCode::NotLeaderOrFollower)
    );
    let left = fixture.subdirectories("/data");
    assert!(left.len() == 3 && left.iter().all(|name| name.ends_with("-delete")), "{left:?}");
    // The name can be reused immediately, and the files are removed a minute later.
    fixture.create("a", 1, &[]);
    fixture.clock.advance(Duration::from_secs(61));
    fixture.partitions().remove_deleted(fixture.clock.now_ms());
    assert_eq!(fixture.subdirectories("/data"), ["a-0"]);
}

#[tokio::test]
async fn reassigned_replicas_are_deleted() {
    let mut fixture = Fixture::new();
    let topic_id = fixture.create_replicated("a", 1, &[], &[BROKER, 2], &[BROKER, 2]);
    let change = PartitionChangeRecord {
        topic_id,
        partition_id: 0,
        replicas: Some(vec![2, 3]),
        isr: Some(vec![2, 3]),
        leader: 2,
        ..PartitionChangeRecord::default()
    };
    fixture.apply([MetadataRecord::PartitionChange(change)]);
    assert!(fixture.partitions().get("a", 0).is_none());
    let left = fixture.subdirectories("/data");
    assert!(left.len() == 1 && left[0].ends_with("-delete"), "{left:?}");
}

#[tokio::test]
async fn topic_recreated_during_downtime_gets_a_new_log() {
    let mut fixture = Fixture::new();
    fixture.create("a", 1, &[]);
    fixture
        .partition("a", 0)
        .append(batch(&["old"]), append(1))
        .expect("the replica should be the leader");
    fixture.partitions().shutdown(BrokerEpoch(5), START_MS);
    let Fixture { disk, clock, broker, .. } = fixture;
    drop(broker);

    let mut others = Fixture::new();
    others.create("b", 1, &[]);
    others.create("a", 1, &[]);
    let fixture = Fixture::on(disk, clock, &["/data"], others.image.as_ref().clone());
    assert_eq!(fixture.partition("a", 0).log_offsets().expect("open").log_end, 0);
    // The old log is set aside, because only an operator can tell whether it is still needed.
    assert_eq!(fixture.subdirectories("/data").len(), 3, "{:?}", fixture.subdirectories("/data"));
}

#[tokio::test]
async fn missing_partitions_have_an_error_by_cause() {
    let mut fixture = Fixture::new();
    fixture.create("ours", 1, &[]);
    fixture.create_replicated("theirs", 1, &[], &[2], &[2]);
    let cases = [
        ("ours", 0, None),
        ("ours", 1, Some(ErrorCode::UnknownTopicOrPartition)),
        ("ours", -1, Some(ErrorCode::UnknownTopicOrPartition)),
        ("theirs", 0, Some(ErrorCode::NotLeaderOrFollower)),
        ("missing", 0, Some(ErrorCode::UnknownTopicOrPartition)),
    ];
    for (topic, index, expected) in cases {
        let found = fixture.partitions().find(topic, index, &fixture.image);
        assert_eq!(found.err(), expected, "{topic}-{index}");
    }
}

#[tokio::test]
async fn changed_configurations_reach_the_partitions() {
    let mut fixture = Fixture::new();
    fixture.create("a", 1, &[("max.message.bytes", "100")]);
    let partition = fixture.partition("a", 0);
    let long = "x".repeat(200);
    let rejected = partition.append(batch(&[&long]), append(1)).map_err(|failure| failure.code);
    assert_eq!(rejected.err(), Some(ErrorCode::MessageTooLarge));
    fixture.apply([config("a", "max.message.bytes", Some("1000"))]);
    assert!(partition.append(batch(&[&long]), append(1)).is_ok());
    fixture.apply([config("a", "max.message.bytes", None)]);
    assert_eq!(partition.settings().log.max_message_bytes, 1_048_588);
}

#[tokio::test]
async fn records_and_offsets_survive_a_clean_restart() {
    let mut fixture = Fixture::new();
    fixture.create("a", 1, &[]);
    let gone = fixture.create("gone", 1, &[]);
    fixture.partition("a", 0).append(batch(&["x", "y"]), append(-1)).expect("appended");
    fixture.partitions().shutdown(BrokerEpoch(5), START_MS);
    assert!(fixture.disk.exists(Path::new("/data/.kafka_cleanshutdown")).expect("a disk"));
    // A topic is deleted while the broker is down.
    let Fixture { disk, clock, image, broker } = fixture;
    drop(broker);
    let mut image = image.as_ref().clone();
    let removal = ottla_wire::messages::RemoveTopicRecord { topic_id: gone, ..Default::default() };
    image.apply(&MetadataRecord::RemoveTopic(removal)).expect("a topic");
    let fixture = Fixture::on(disk, clock, &["/data"], image);
    let offsets = fixture.partition("a", 0).log_offsets().expect("online");
    assert_eq!((offsets.high_watermark, offsets.log_end), (2, 2));
    let left = fixture.subdirectories("/data");
    assert!(left.iter().any(|name| name == "a-0"), "{left:?}");
    assert!(!left.iter().any(|name| name == "gone-0"), "{left:?}");
    // No metadata record deleted the topic, so the log is set aside.
    let Fixture { disk, clock, image, broker } = fixture;
    broker.partitions.shutdown(BrokerEpoch(5), START_MS);
    drop(broker);
    let fixture = Fixture::on(disk, clock, &["/data"], image.as_ref().clone());
    fixture.partitions().remove_deleted(START_MS + 60_000);
    let left = fixture.subdirectories("/data");
    assert!(left.iter().any(|name| name.starts_with("gone-0.") && name.ends_with("-stray")));
    assert_eq!(left.len(), 2, "{left:?}");
}

#[tokio::test]
async fn flushed_records_survive_a_crash() {
    let mut fixture = Fixture::new();
    fixture.create("a", 1, &[]);
    let partition = fixture.partition("a", 0);
    partition.append(batch(&["kept"]), append(-1)).expect("appended");
    partition.flush(START_MS);
    fixture.partitions().checkpoint_recovery_points();
    fixture.partitions().checkpoint_high_watermarks();
    partition.append(batch(&["perhaps"]), append(-1)).expect("appended");
    fixture.disk.crash();
    let Fixture { disk, clock, image, .. } = fixture;
    let fixture = Fixture::on(disk, clock, &["/data"], image.as_ref().clone());
    let offsets = fixture.partition("a", 0).log_offsets().expect("online");
    assert!((1..=2).contains(&offsets.log_end), "{offsets:?}");
    assert_eq!(offsets.high_watermark, offsets.log_end);
}

/// A replica fetches from its log end offset, so it would never receive the records in a gap.
#[tokio::test(start_paused = true)]
async fn power_failure_leaves_no_gap_in_a_replicated_log() {
    // The flush worker does not run, because this test never yields.
    let _simulation = ottla_world::worker::simulation::enter(|| None);
    for (seed, policy) in (0..200).zip(["compact", "delete"].into_iter().cycle()) {
        let clock = Arc::new(ManualClock::new(START_MS));
        let disk = MemoryDisk::new(seed);
        let mut fixture = Fixture::on(disk, clock, &["/data"], MetadataImage::empty());
        let replicas = [BROKER, 9];
        let configs = [("cleanup.policy", policy), ("internal.segment.bytes", "100")];
        fixture.create_replicated("a", 1, &configs, &replicas, &replicas);
        let mut builder = ottla_wire::records::BatchBuilder::new(Default::default());
        builder.append(START_MS, Some(b"key"), Some(b"value"), &[]).expect("a small record");
        let records = builder.build().expect("a small batch").freeze();
        for _ in 0..3 {
            fixture.partition("a", 0).append(records.clone(), append(1)).expect("appended");
        }

        fixture.disk.crash();
        let Fixture { disk, clock, image, .. } = fixture;
        let fixture = Fixture::on(disk, clock, &["/data"], image.as_ref().clone());
        let Some(partition) = fixture.partitions().get("a", 0) else { continue };
        partition.with_log(|log| {
            let batches = log.size() / records.len() as u64;
            assert_eq!(batches as i64, log.log_end_offset(), "seed {seed}, {policy}");
        });
    }
}

#[tokio::test(start_paused = true)]
async fn deleted_records_stay_deleted_after_a_power_failure() {
    let _simulation = ottla_world::worker::simulation::enter(|| None);
    for seed in 0..50 {
        let clock = Arc::new(ManualClock::new(START_MS));
        let disk = MemoryDisk::new(seed);
        let mut fixture = Fixture::on(disk, clock, &["/data"], MetadataImage::empty());
        fixture.create("a", 1, &[("internal.segment.bytes", "100")]);
        let partition = fixture.partition("a", 0);
        for _ in 0..3 {
            partition.append(batch(&["value"]), append(1)).expect("appended");
        }
        partition.with_log(|log| log.flush(START_MS).expect("flushed"));
        partition.delete_records(2).expect("deleted");
        fixture.partitions().run_retention(START_MS);
        fixture.partitions().checkpoint_log_starts();

        fixture.disk.crash();
        let Fixture { disk, clock, image, .. } = fixture;
        let fixture = Fixture::on(disk, clock, &["/data"], image.as_ref().clone());
        let offsets = fixture.partition("a", 0).log_offsets().expect("open");
        assert_eq!(offsets.log_start, 2, "seed {seed}");
    }
}

#[tokio::test]
async fn failed_writes_take_the_partition_offline() {
    let mut fixture = Fixture::new();
    fixture.create("a", 1, &[]);
    let partition = fixture.partition("a", 0);
    fixture.disk.set_faults(Faults { write_error_one_in: 1, ..Faults::default() });
    let failure = partition.append(batch(&["x"]), append(1)).expect_err("a broken disk");
    assert_eq!(failure.code, ErrorCode::KafkaStorageError);
    fixture.disk.set_faults(Faults::default());
    let failure = partition.append(batch(&["x"]), append(1)).expect_err("still offline");
    assert_eq!(failure.code, ErrorCode::KafkaStorageError);
    assert_eq!(fixture.partitions().offline_count(), 1);
}

#[tokio::test]
async fn full_disks_stop_appends_until_there_is_space() {
    let mut fixture = Fixture::new();
    let small = [("segment.bytes", "100"), ("segment.index.bytes", "48")];
    fixture.create("a", 1, &small);
    let partition = fixture.partition("a", 0);
    for value in ["x", "y", "z"] {
        partition.append(batch(&[value]), append(1)).expect("enough disk space");
    }
    fixture.fill_disk();
    for _ in 0..2 {
        let failure = partition.append(batch(&["w"]), append(1)).expect_err("a full disk");
        assert_eq!(failure.code, ErrorCode::KafkaStorageError);
    }
    assert_eq!(
        partition.log_offsets().map(|offsets| offsets.log_end),
        Ok(3),
        "reads should still work"
    );
    assert_eq!(fixture.partitions().offline_count(), 0);
    fixture.partitions().resume_full_logs(START_MS);
    partition.append(batch(&["w"]), append(1)).expect_err("nothing was deleted");

    // Keep the last segment, because a full disk may have no space to create a new one.
    let deletion = partition.delete_records(2).expect("deleting records needs no free space");
    assert_eq!(deletion.low_watermark, 2);
    fixture.disk.set_faults(Faults::default());
    partition
        .append(batch(&["w"]), append(1))
        .expect_err("appends should fail until the next attempt to resume");
    fixture.partitions().resume_full_logs(START_MS);
    let appended =
        partition.append(batch(&["w"]), append(1)).expect("space should be available again");
    assert_eq!(appended.base_offset, 3);
}

#[tokio::test]
async fn logs_are_created_once_the_disk_has_space() {
    let mut fixture = Fixture::new();
    fixture.create("a", 1, &[]);
    fixture.fill_disk();
    fixture.create("b", 1, &[]);
    let found = |fixture: &Fixture| fixture.partitions().find("b", 0, &fixture.image).err();
    assert_eq!(found(&fixture), Some(ErrorCode::KafkaStorageError));
    assert_eq!(fixture.partitions().create_missing(START_MS), []);
    assert_eq!(found(&fixture), Some(ErrorCode::KafkaStorageError));

    fixture.disk.set_faults(Faults::default());
    let created = fixture.partitions().create_missing(START_MS);
    assert_eq!(created, [TopicPartition::new("b", 0)]);
    fixture
        .partition("b", 0)
        .append(batch(&["x"]), append(1))
        .expect("the partition should be available");
    assert_eq!(fixture.partitions().create_missing(START_MS), []);
    assert_eq!(fixture.partitions().offline_count(), 0);
}

#[tokio::test]
async fn new_logs_go_to_the_directory_with_the_fewest() {
    let clock = Arc::new(ManualClock::new(START_MS));
    let disk = MemoryDisk::new(3);
    let mut fixture = Fixture::on(disk, clock, &["/one", "/two"], MetadataImage::empty());
    fixture.create("a", 3, &[]);
    fixture.create("b", 1, &[]);
    let one = fixture.subdirectories("/one");
    let two = fixture.subdirectories("/two");
    assert_eq!((one.len(), two.len()), (2, 2), "{one:?} {two:?}");
}

#[tokio::test]
async fn checkpoints_hold_every_partition() {
    let mut fixture = Fixture::new();
    fixture.create("a", 1, &[]);
    fixture.partition("a", 0).append(batch(&["x"]), append(1)).expect("appended");
    fixture.partitions().checkpoint_high_watermarks();
    assert_eq!(fixture.text("/data/replication-offset-checkpoint"), "0\n1\na 0 1\n");
}

#[tokio::test]
async fn log_start_offsets_within_a_segment_are_checkpointed() {
    let mut fixture = Fixture::new();
    fixture.create("a", 1, &[]);
    fixture.create("b", 1, &[]);
    for topic in ["a", "b"] {
        fixture.partition(topic, 0).append(batch(&["x", "y"]), append(1)).expect("appended");
    }
    fixture.partition("a", 0).delete_records(1).expect("deleted");
    fixture.partitions().checkpoint_log_starts();
    assert_eq!(fixture.text("/data/log-start-offset-checkpoint"), "0\n1\na 0 1\n");
    fixture.disk.crash();
    let Fixture { disk, clock, image, .. } = fixture;
    let fixture = Fixture::on(disk, clock, &["/data"], image.as_ref().clone());
    assert_eq!(fixture.partition("a", 0).log_offsets().expect("online").log_start, 1);
}

#[tokio::test]
async fn idle_producers_expire() {
    let mut fixture = Fixture::new();
    fixture.create("a", 1, &[]);
    let options = ottla_wire::records::BatchOptions {
        producer_id: 7,
        producer_epoch: 0,
        base_sequence: 0,
        ..Default::default()
    };
    let records = crate::fixture::batch_with(options, &["x"]);
    fixture.partition("a", 0).append(records, append(1)).expect("appended");
    let known = |fixture: &Fixture| {
        let partition = fixture.partition("a", 0);
        partition.with_log(|log| log.active_producers().len()).expect("open")
    };
    fixture.partitions().expire_producers(START_MS + 2000);
    assert_eq!(known(&fixture), 1);
    let record = ottla_wire::messages::ConfigRecord {
        resource_type: 4,
        name: "producer.id.expiration.ms".to_owned(),
        value: Some("1000".to_owned()),
        ..Default::default()
    };
    fixture.apply([MetadataRecord::Config(record)]);
    fixture.partitions().expire_producers(START_MS + 2000);
    assert_eq!(known(&fixture), 0);
}

#[tokio::test]
async fn deleted_segments_are_removed_after_their_delay() {
    let mut fixture = Fixture::new();
    let small = [("segment.bytes", "100"), ("segment.index.bytes", "48")];
    fixture.create("a", 1, &small);
    fixture.apply([
        config("a", "file.delete.delay.ms", Some("5000")),
        config("a", "retention.bytes", Some("0")),
    ]);
    for _ in 0..3 {
        fixture.partition("a", 0).append(batch(&["x"]), append(1)).expect("appended");
    }
    let deleted = || {
        let entries = fixture.disk.read_dir(Path::new("/data/a-0")).expect("a log");
        entries.into_iter().filter(|entry| entry.name.ends_with(".deleted")).count()
    };
    fixture.partitions().run_retention(START_MS);
    assert!(deleted() > 2, "renamed");
    fixture.partitions().remove_deleted(START_MS + 4999);
    assert!(deleted() > 2);
    fixture.partitions().remove_deleted(START_MS + 5000);
    assert_eq!(deleted(), 0);
}

#[tokio::test]
async fn preallocated_space_is_trimmed_once_a_log_is_quiet() {
    let mut fixture = Fixture::new();
    fixture.create("a", 1, &[]);
    let partition = fixture.partition("a", 0);
    let value = "x".repeat(30_000);
    let append = |_| partition.append(batch(&[&value]), append(1)).expect("appended").bytes;
    let bytes: u64 = (0..4).map(append).sum();
    let path = Path::new("/data/a-0/00000000000000000000.log");
    let file_bytes = || fixture.disk.metadata(path).expect("a file").len;
    assert!(file_bytes() > bytes);
    // The flush thread checks periodically. Advancing the clock makes the log idle.
    fixture.clock.advance(Duration::from_millis(250));
    let deadline = Instant::now() + Duration::from_secs(30);
    while file_bytes() > bytes && Instant::now() < deadline {
        std::thread::yield_now();
    }
    assert_eq!(file_bytes(), bytes);
}

#[tokio::test]
async fn metadata_that_arrives_after_shutdown_leaves_the_disk_unchanged() {
    let mut fixture = Fixture::new();
    fixture.partitions().shutdown(ottla_ids::BrokerEpoch(5), START_MS);
    fixture.create("late", 1, &[]);
    assert_eq!(fixture.subdirectories("/data"), [] as [&str; 0]);
}
