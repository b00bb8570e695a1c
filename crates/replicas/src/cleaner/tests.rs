//! Tests for the cleaner's scheduling and checkpoints.

use std::io::IoSlice;
use std::path::Path;

use bytes::Bytes;
use ottla_ids::BrokerEpoch;
use ottla_log::{Isolation, ReadOptions};
use ottla_metadata::MetadataImage;
use ottla_wire::messages::{ConfigRecord, MetadataRecord, PartitionChangeRecord};
use ottla_wire::records::{BatchBuilder, BatchOptions, Batches};
use ottla_world::memory::Faults;
use ottla_world::{Disk, OpenMode};

use crate::fixture::{BROKER, Fixture, START_MS, append, config};
use crate::partition::Partition;

const COMPACT: [(&str, &str); 4] = [
    ("cleanup.policy", "compact"),
    ("segment.bytes", "400"),
    ("segment.index.bytes", "480"),
    ("min.cleanable.dirty.ratio", "0.01"),
];

fn keyed(key: &str, value: Option<&str>) -> Bytes {
    let mut builder = BatchBuilder::new(BatchOptions::default());
    builder
        .append(START_MS, Some(key.as_bytes()), value.map(str::as_bytes), &[])
        .expect("a small record");
    builder.build().expect("a small batch").freeze()
}

/// Writes `records` records that cycle through `keys` keys, and flushes the log.
fn write(fixture: &Fixture, topic: &str, keys: usize, records: usize) {
    let partition = fixture.partition(topic, 0);
    for number in 0..records {
        let record = keyed(&format!("k{}", number % keys), Some(&format!("v{number}")));
        partition.append(record, append(1)).expect("appended");
    }
    partition.flush(START_MS);
}

fn offsets(partition: &Partition) -> Vec<i64> {
    let mut found = Vec::new();
    let mut next = partition.log_offsets().expect("open").log_start;
    loop {
        let options = ReadOptions {
            start_offset: next,
            max_bytes: 1 << 20,
            min_one_batch: true,
            isolation: Isolation::LogEnd,
        };
        let read = partition.with_log(|log| log.read(options)).expect("open").expect("readable");
        let bytes = read.slice.read().expect("readable");
        if bytes.is_empty() {
            return found;
        }
        for batch in Batches::new(bytes) {
            let Ok(batch) = batch else { break };
            next = batch.view().last_offset() + 1;
            let records = batch.records(1 << 20).expect("within the size limit");
            found.extend(records.iter().map(|record| record.expect("complete data").offset));
        }
    }
}

/// Overwrites the magic byte of the first batch in a log's last closed segment.
fn set_magic(fixture: &Fixture, topic: &str, magic: u8) {
    let directory = Path::new("/data").join(format!("{topic}-0"));
    let names = fixture.disk.read_dir(&directory).expect("a log").into_iter();
    let mut segments: Vec<String> =
        names.map(|entry| entry.name).filter(|name| name.ends_with(".log")).collect();
    segments.sort();
    let path = directory.join(&segments[segments.len() - 2]);
    let file = fixture.disk.open(&path, OpenMode::Write).expect("a segment");
    file.write_at(&[IoSlice::new(&[magic])], 16).expect("written");
}

fn broker_config(broker: &str, name: &str, value: &str) -> MetadataRecord {
    MetadataRecord::Config(ConfigRecord {
        resource_type: 4,
        resource_name: broker.to_owned(),
        name: name.to_owned(),
        value: Some(value.to_owned()),
        ..ConfigRecord::default()
    })
}

#[tokio::test]
async fn compaction_keeps_the_last_record_of_each_key_and_its_progress() {
    let mut fixture = Fixture::new();
    fixture.create("compacted", 1, &COMPACT);
    fixture.create("plain", 1, &[("segment.bytes", "400")]);
    write(&fixture, "compacted", 3, 40);
    write(&fixture, "plain", 3, 40);
    assert!(fixture.broker.cleaner.clean_once());
    assert!(!fixture.broker.cleaner.clean_once(), "one pass should be enough");
    let left = offsets(&fixture.partition("compacted", 0));
    assert!(left.len() < 12 && left.ends_with(&[37, 38, 39]), "{left:?}");
    assert_eq!(offsets(&fixture.partition("plain", 0)).len(), 40);
    let written = fixture.text("/data/cleaner-offset-checkpoint");
    assert!(written.starts_with("0\n1\ncompacted 0 "), "{written}");
    let report = fixture.broker.cleaner.report();
    assert_eq!((report.dirty_percent, report.since_last_run_ms), (0, 0));
    assert!((1..60).contains(&report.recopy_percent), "{report:?}");

    // The cleaner offset survives a restart.
    let image = MetadataImage::clone(&fixture.image);
    let disk = fixture.disk.clone();
    let clock = fixture.clock.clone();
    fixture.partitions().shutdown(BrokerEpoch(1), START_MS);
    drop(fixture);
    let mut fixture = Fixture::on(disk, clock, &["/data"], image);
    assert!(!fixture.broker.cleaner.clean_once());
    // A new topic with the same name is cleaned from the beginning.
    let id = fixture.partition("compacted", 0).topic_id();
    fixture.delete(id);
    fixture.create("compacted", 1, &COMPACT);
    write(&fixture, "compacted", 3, 90);
    assert!(fixture.broker.cleaner.clean_once());
    assert!(offsets(&fixture.partition("compacted", 0)).len() < 12);
}

#[tokio::test]
async fn cleanup_policy_changes_take_effect_at_once() {
    let mut fixture = Fixture::new();
    let small = [("segment.bytes", "400"), ("segment.index.bytes", "480")];
    fixture.create("t", 1, &small);
    fixture.apply([config("t", "retention.ms", Some("1000"))]);
    write(&fixture, "t", 1, 20);
    assert!(!fixture.broker.cleaner.clean_once());
    fixture.apply([
        config("t", "cleanup.policy", Some("compact")),
        config("t", "min.cleanable.dirty.ratio", Some("0")),
    ]);
    assert!(fixture.broker.cleaner.clean_once());
    let partition = fixture.partition("t", 0);
    assert!(offsets(&partition).len() < 8);
    // A compacted log keeps its old segments unless its policy also includes `delete`.
    fixture.clock.advance(std::time::Duration::from_secs(60));
    fixture.partitions().run_retention(START_MS + 60_000);
    assert!(!offsets(&partition).is_empty());
    fixture.apply([config("t", "cleanup.policy", Some("compact,delete"))]);
    fixture.partitions().run_retention(START_MS + 60_000);
    assert!(offsets(&partition).is_empty());
}

#[tokio::test]
async fn crash_during_the_last_compaction_of_a_topic_loses_no_records() {
    for operations in 0.. {
        let mut fixture = Fixture::new();
        fixture.create("t", 1, &COMPACT);
        write(&fixture, "t", 3, 12);
        fixture.disk.stop_after(operations);
        fixture.broker.cleaner.clean_once();
        let is_complete = !fixture.disk.is_stopped();

        let Fixture { disk, clock, image, broker } = fixture;
        drop(broker);
        disk.kill();
        let mut image = image.as_ref().clone();
        image.apply(&config("t", "cleanup.policy", Some("delete"))).expect("a valid record");
        let fixture = Fixture::on(disk, clock, &["/data"], image);
        let left = offsets(&fixture.partition("t", 0));
        assert!(left.ends_with(&[9, 10, 11]), "after {operations} operations: {left:?}");
        if is_complete {
            assert!(left.len() < 12, "the log should be compacted");
            break;
        }
    }
}

#[tokio::test]
async fn damaged_logs_do_not_keep_others_from_being_compacted() {
    let mut fixture = Fixture::new();
    for topic in ["little", "much", "damaged"] {
        fixture.create(topic, 1, &COMPACT);
        write(&fixture, topic, 2, 40);
    }
    while fixture.broker.cleaner.clean_once() {}
    write(&fixture, "little", 2, 20);
    write(&fixture, "much", 2, 200);
    assert!(fixture.broker.cleaner.clean_once());
    assert!(offsets(&fixture.partition("much", 0)).len() < 20);
    let before = offsets(&fixture.partition("little", 0)).len();
    assert!(before > 15, "{before}");
    write(&fixture, "damaged", 2, 300);
    set_magic(&fixture, "damaged", 9);
    while fixture.broker.cleaner.clean_once() {}
    assert!(offsets(&fixture.partition("little", 0)).len() < before);
    let report = fixture.broker.cleaner.report();
    let (directory, uncleanable) = &report.uncleanable[0];
    assert_eq!((directory.as_str(), uncleanable.partitions), ("/data", 1));
    assert!(uncleanable.bytes > 0);
    // After a settings change, the corrupt log is retried.
    set_magic(&fixture, "damaged", 2);
    fixture.apply([broker_config("", "log.cleaner.backoff.ms", "7")]);
    fixture.broker.cleaner.start().expect("the threads should start");
    fixture.apply([broker_config("", "log.cleaner.backoff.ms", "8")]);
    while offsets(&fixture.partition("damaged", 0)).len() > 20 {
        std::thread::yield_now();
    }
    fixture.broker.cleaner.stop();
}

#[tokio::test]
async fn compaction_on_full_disk_is_deferred_regardless_of_clock_steps() {
    let mut fixture = Fixture::new();
    fixture.create("a", 1, &COMPACT);
    write(&fixture, "a", 2, 40);
    fixture.disk.set_faults(Faults { capacity_bytes: 1, ..Faults::default() });
    assert!(fixture.broker.cleaner.clean_once());
    fixture.disk.set_faults(Faults::default());
    assert!(!fixture.broker.cleaner.clean_once());
    assert_eq!(offsets(&fixture.partition("a", 0)).len(), 40);
    fixture.clock.step(-3_600_000);
    assert!(fixture.broker.cleaner.clean_once());
    assert!(offsets(&fixture.partition("a", 0)).len() < 12);
}

#[tokio::test]
async fn cleaner_threads_follow_the_settings() {
    let mut fixture = Fixture::new();
    fixture.broker.cleaner.start().expect("the threads should start");
    assert_eq!(fixture.broker.cleaner.thread_count(), 1);
    fixture.apply([broker_config("", "log.cleaner.threads", "3")]);
    assert_eq!(fixture.broker.cleaner.thread_count(), 3);
    fixture.apply([broker_config("1", "log.cleaner.threads", "2")]);
    assert_eq!(fixture.broker.cleaner.thread_count(), 2);
    fixture.broker.cleaner.stop();
    assert_eq!(fixture.broker.cleaner.thread_count(), 0);
}

#[tokio::test]
async fn deleted_topics_stop_their_compaction() {
    let mut fixture = Fixture::new();
    let id = fixture.create("slow", 1, &COMPACT);
    // At one byte per second, the run stays throttled until the deletion aborts it.
    fixture.apply([broker_config("", "log.cleaner.io.max.bytes.per.second", "1")]);
    write(&fixture, "slow", 3, 40);
    let partition = fixture.partition("slow", 0);
    fixture.broker.cleaner.start().expect("the threads should start");
    while partition.can_begin_cleaning() {
        std::thread::yield_now();
    }
    fixture.delete(id);
    assert!(fixture.partitions().get("slow", 0).is_none());
    fixture.broker.cleaner.stop();
    assert_eq!(fixture.broker.cleaner.report().uncleanable[0].1.partitions, 0);
}

#[tokio::test]
async fn uncleanable_log_is_reported_and_does_not_affect_its_successor() {
    let mut fixture = Fixture::new();
    let id = fixture.create("t", 1, &COMPACT);
    write(&fixture, "t", 2, 40);
    set_magic(&fixture, "t", 9);
    while fixture.broker.cleaner.clean_once() {}
    fixture.clock.advance(ottla_supervision::JobKind::GRACE);
    let failing = fixture.partitions().jobs().failing();
    assert_eq!((failing[0].kind.name, failing[0].subjects[0].as_str()), ("log-cleaner", "t-0"));

    fixture.delete(id);
    fixture.create("t", 1, &COMPACT);
    write(&fixture, "t", 2, 40);
    assert!(fixture.broker.cleaner.clean_once());
    assert_eq!(fixture.partitions().jobs().failing(), []);
}

#[tokio::test]
async fn checkpointed_progress_does_not_apply_to_a_log_that_was_created_later() {
    let mut fixture = Fixture::new();
    let id = fixture.create("t", 1, &COMPACT);
    write(&fixture, "t", 3, 40);
    assert!(fixture.broker.cleaner.clean_once());
    fixture.partitions().shutdown(BrokerEpoch(1), START_MS);
    let Fixture { disk, clock, image, broker } = fixture;
    drop(broker);
    let mut fixture = Fixture::on(disk, clock, &["/data"], image.as_ref().clone());
    fixture.delete(id);
    fixture.create("t", 1, &COMPACT);
    write(&fixture, "t", 3, 40);
    assert!(fixture.broker.cleaner.clean_once());
    assert!(offsets(&fixture.partition("t", 0)).len() < 12);
}

#[tokio::test]
async fn dirtiest_log_does_not_starve_the_others() {
    let mut fixture = Fixture::new();
    for topic in ["busy", "quiet"] {
        fixture.create(topic, 1, &COMPACT);
        write(&fixture, topic, 2, 40);
    }
    while fixture.broker.cleaner.clean_once() {}
    write(&fixture, "quiet", 2, 20);
    for _ in 0..2 {
        write(&fixture, "busy", 2, 200);
        assert!(fixture.broker.cleaner.clean_once());
    }
    assert!(offsets(&fixture.partition("quiet", 0)).len() < 12);
}

#[tokio::test]
async fn compaction_that_is_discarded_repeatedly_is_reported() {
    let mut fixture = Fixture::new();
    fixture.create("t", 1, &COMPACT);
    let partition = fixture.partition("t", 0);
    let schedule = super::schedule::Schedule::new(fixture.partitions());
    let failing_after = |attempt: &dyn Fn()| {
        attempt();
        fixture.clock.advance(ottla_supervision::JobKind::GRACE);
        fixture.partitions().jobs().failing().len()
    };
    assert_eq!(failing_after(&|| schedule.on_discarded(&partition)), 0);
    assert_eq!(failing_after(&|| schedule.on_discarded(&partition)), 1);
    assert_eq!(failing_after(&|| schedule.on_cleaned(&partition)), 0);
}

#[tokio::test]
async fn tombstone_is_held_and_reported_until_the_offline_replica_is_unassigned() {
    let mut fixture = Fixture::new();
    let topic_id = fixture.create_replicated("t", 1, &COMPACT, &[BROKER, 9], &[BROKER]);
    fixture.apply([config("t", "delete.retention.ms", Some("0"))]);
    let partition = fixture.partition("t", 0);
    for value in [Some("old"), None] {
        partition.append(keyed("gone", value), append(1)).expect("appended");
    }
    for _ in 0..3 {
        write(&fixture, "t", 2, 20);
        while fixture.broker.cleaner.clean_once() {}
    }
    assert_eq!(offsets(&partition)[0], 1);
    assert_eq!(fixture.broker.cleaner.report().holding_deletions, 1);
    fixture.clock.advance(crate::jobs::TOMBSTONES.grace);
    assert_eq!(fixture.partitions().jobs().failing()[0].kind.name, "log-tombstones");

    let replicas = Some(vec![BROKER]);
    let change = PartitionChangeRecord {
        topic_id,
        partition_id: 0,
        replicas,
        ..PartitionChangeRecord::default()
    };
    fixture.apply([MetadataRecord::PartitionChange(change)]);
    while fixture.broker.cleaner.clean_once() {}
    assert!(offsets(&partition)[0] > 1, "the removal should not need another write");
    assert_eq!(fixture.broker.cleaner.report().holding_deletions, 0);
    assert_eq!(fixture.partitions().jobs().failing(), []);
}

#[tokio::test]
async fn one_scan_serves_all_logs_that_are_due() {
    let mut fixture = Fixture::new();
    for topic in ["a", "b"] {
        fixture.create(topic, 1, &COMPACT);
        write(&fixture, topic, 2, 40);
    }
    assert!(fixture.broker.cleaner.clean_once());
    fixture.clock.step(5);
    assert!(fixture.broker.cleaner.clean_once());
    assert_eq!(fixture.broker.cleaner.report().since_last_run_ms, 5);
}
