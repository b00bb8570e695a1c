//! Tests that with `ottla.durability=fsync`, records are acknowledged and readable only once they
//! are on disk.

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use ottla_ids::BrokerEpoch;
use ottla_log::Isolation;
use ottla_metadata::MetadataImage;
use ottla_supervision::JobKind;
use ottla_wire::ErrorCode;
use ottla_world::Disk;
use ottla_world::memory::{Faults, ManualClock, MemoryDisk};

use super::Partition;
use crate::fixture::{Fixture, START_MS, append, batch, config};
use crate::waiters::{Waiter, WakeCondition};

const FSYNC: [(&str, &str); 1] = [("ottla.durability", "fsync")];
const WAL: &str = "/data/ottla-journal-0";

/// Waits as a produce request does.
pub(super) async fn is_durable(
    partition: &Partition,
    end: i64,
    acks: i16,
) -> Result<(), ErrorCode> {
    let deadline = tokio::time::Instant::now() + Duration::from_secs(30);
    loop {
        let waiter = Waiter::for_commit();
        let _registration = partition.waiters().register(&waiter, WakeCondition::Committed(end));
        if partition.is_durable(end, acks)? {
            return Ok(());
        }
        let woken = tokio::time::timeout_at(deadline, waiter.woken()).await;
        woken.expect("the records should become durable");
    }
}

/// A broker with one partition containing a single synced record.
async fn with_a_record() -> (Fixture, Arc<Partition>) {
    let mut fixture = Fixture::new();
    fixture.create("a", 1, &FSYNC);
    let partition = fixture.partition("a", 0);
    partition.append(batch(&["x"]), append(1)).expect("accepted");
    is_durable(&partition, 1, 1).await.expect("durable");
    (fixture, partition)
}

/// Restarts the broker on the same disk.
pub(super) fn restarted(fixture: Fixture) -> Fixture {
    let Fixture { disk, clock, image, broker } = fixture;
    drop(broker);
    Fixture::on(disk, clock, &["/data"], image.as_ref().clone())
}

#[tokio::test]
async fn acknowledged_records_survive_a_crash() {
    for acks in [1, -1] {
        let mut fixture = Fixture::new();
        fixture.create("a", 2, &FSYNC);
        let mut partitions = Vec::new();
        for index in 0..2 {
            let partition = fixture.partition("a", index);
            for value in ["x", "y", "z"] {
                let end = partition.append(batch(&[value]), append(acks)).expect("accepted");
                is_durable(&partition, end.last_offset + 1, acks).await.expect("durable");
            }
            let readable = partition.readable_end(Isolation::HighWatermark);
            assert_eq!(readable, Ok(3), "durable records should be readable");
            partitions.push(partition);
        }
        fixture.disk.crash();
        let fixture = restarted(fixture);
        for index in 0..2 {
            let offsets = fixture.partition("a", index).log_offsets().expect("online");
            assert_eq!((offsets.log_end, offsets.high_watermark), (3, 3));
        }
    }
}

#[tokio::test]
async fn acknowledged_record_survives_in_a_log_that_regained_its_topic_id() {
    for seed in 0..20 {
        let clock = Arc::new(ManualClock::new(START_MS));
        let disk = MemoryDisk::new(seed);
        let mut fixture = Fixture::on(disk, clock, &["/data"], MetadataImage::empty());
        fixture.create("a", 1, &FSYNC);
        fixture.partitions().shutdown(BrokerEpoch(1), START_MS);
        fixture.disk.remove_file(Path::new("/data/a-0/partition.metadata")).expect("removed");
        fixture.disk.sync_dir(Path::new("/data/a-0")).expect("synced");

        let fixture = restarted(fixture);
        let partition = fixture.partition("a", 0);
        partition.append(batch(&["x"]), append(1)).expect("accepted");
        is_durable(&partition, 1, 1).await.expect("durable");
        fixture.disk.crash();
        let fixture = restarted(fixture);
        let offsets = fixture.partition("a", 0).log_offsets().expect("online");
        assert_eq!(offsets.log_end, 1, "seed {seed}");
    }
}

#[tokio::test]
async fn records_that_are_not_durable_cannot_be_read() {
    let (fixture, partition) = with_a_record().await;
    partition.with_log(|log| log.flush(START_MS)).expect("open").expect("a working disk");
    let faults = Faults { sync_error_one_in: 1, ..Faults::default() };
    fixture.disk.set_faults(faults);
    partition.append(batch(&["y"]), append(1)).expect("accepted");
    assert_eq!(is_durable(&partition, 2, 1).await, Err(ErrorCode::KafkaStorageError));
    assert_ne!(partition.readable_end(Isolation::HighWatermark), Ok(2));
    let rejected = partition.append(batch(&["z"]), append(1)).expect_err("offline");
    assert_eq!(rejected.code, ErrorCode::KafkaStorageError);
}

#[tokio::test]
async fn suspended_wal_is_reported_and_writes_continue() {
    let (fixture, partition) = with_a_record().await;
    let faults = Faults { sync_error_one_in: 1, sync_reports_full: true, ..Faults::default() };
    fixture.disk.set_faults_under(Path::new(WAL), faults);
    partition.append(batch(&["y"]), append(1)).expect("accepted");
    is_durable(&partition, 2, 1).await.expect("durable");
    let failing = || {
        fixture.partitions().resume_full_logs(START_MS);
        fixture.clock.advance(JobKind::GRACE);
        let jobs = fixture.partitions().jobs().failing();
        jobs.iter().any(|job| job.kind.name == "log-journal")
    };
    let deadline = Instant::now() + Duration::from_secs(30);
    while !failing() {
        assert!(Instant::now() < deadline, "the WAL is not reported");
    }
    fixture.disk.set_faults(Faults::default());
    while failing() {
        assert!(Instant::now() < deadline, "the WAL does not resume");
    }
}

#[tokio::test]
async fn durability_of_a_topic_changes_while_it_is_online() {
    let mut fixture = Fixture::new();
    fixture.create("a", 1, &[]);
    let partition = fixture.partition("a", 0);
    partition.append(batch(&["x"]), append(1)).expect("accepted");
    assert_eq!(partition.is_durable(1, 1), Ok(true), "the page cache is enough");
    assert!(!fixture.disk.exists(Path::new(WAL)).expect("a working disk"));
    fixture.apply([config("a", FSYNC[0].0, Some(FSYNC[0].1))]);
    partition.append(batch(&["y"]), append(1)).expect("accepted");
    is_durable(&partition, 2, 1).await.expect("durable");
    partition.append(batch(&["y"]), append(1)).expect("accepted");
    is_durable(&partition, 3, -1).await.expect("durable");
    assert!(fixture.disk.exists(Path::new(WAL)).expect("a working disk"));
    fixture.apply([config("a", FSYNC[0].0, None)]);
    partition.append(batch(&["z"]), append(1)).expect("accepted");
    assert_eq!(partition.is_durable(4, 1), Ok(true));
    assert_eq!(partition.readable_end(Isolation::HighWatermark), Ok(4));
}

#[tokio::test]
async fn recovered_records_are_readable_once_they_are_on_disk() {
    let (mut fixture, partition) = with_a_record().await;
    drop(partition);
    // The first restart restores the record from the WAL, and the second finds it only in the
    // segment.
    for _ in 0..2 {
        fixture.disk.kill();
        fixture = restarted(fixture);
        let partition = fixture.partition("a", 0);
        is_durable(&partition, 1, -1).await.expect("durable");
        assert_eq!(partition.readable_end(Isolation::HighWatermark), Ok(1));
    }
}

#[tokio::test]
async fn acknowledgements_wait_for_a_flush_without_space_for_a_wal() {
    let mut fixture = Fixture::new();
    fixture.create("a", 1, &FSYNC);
    let faults = Faults { capacity_bytes: 1, ..Faults::default() };
    fixture.disk.set_faults_under(Path::new(WAL), faults);
    let partition = fixture.partition("a", 0);
    for end in 1..=3 {
        partition.append(batch(&["x"]), append(1)).expect("accepted");
        is_durable(&partition, end, 1).await.expect("durable");
        assert!(partition.with_log(|log| log.recovery_point()) >= Some(end), "on disk");
    }
    assert!(!fixture.disk.exists(Path::new(WAL)).expect("a working disk"));
    drop(partition);
    fixture.disk.crash();
    let fixture = restarted(fixture);
    assert_eq!(fixture.partition("a", 0).log_offsets().expect("online").log_end, 3);
}

#[tokio::test]
async fn wal_files_are_reused() {
    let mut fixture = Fixture::new();
    fixture.create("a", 3, &FSYNC);
    // The fixture's WAL has three files of sixteen blocks.
    for round in 0..70 {
        for index in 0..3 {
            let partition = fixture.partition("a", index);
            let end = partition.append(batch(&["x"]), append(1)).expect("accepted").last_offset + 1;
            assert_eq!(end, round + 1);
            is_durable(&partition, end, 1).await.expect("durable");
        }
    }
    let names = fixture.disk.read_dir(Path::new("/data")).expect("a directory").into_iter();
    let wals = names.filter(|entry| entry.name.starts_with("ottla-journal-")).count();
    assert_eq!(wals, 3);
    fixture.disk.crash();
    let fixture = restarted(fixture);
    for index in 0..3 {
        assert_eq!(fixture.partition("a", index).log_offsets().expect("online").log_end, 70);
    }
}

#[tokio::test]
async fn a_clean_shutdown_leaves_nothing_to_restore() {
    let (fixture, partition) = with_a_record().await;
    partition.append(batch(&["y"]), append(1)).expect("accepted");
    fixture.partitions().shutdown(BrokerEpoch(5), START_MS);
    drop(partition);
    let marker = Path::new("/data/.kafka_cleanshutdown");
    assert!(fixture.disk.exists(marker).expect("a working disk"));
    fixture.disk.crash();
    let fixture = restarted(fixture);
    let partition = fixture.partition("a", 0);
    assert_eq!(partition.log_offsets().expect("online").log_end, 2);
    let end = partition.append(batch(&["z"]), append(1)).expect("accepted").last_offset + 1;
    is_durable(&partition, end, 1).await.expect("durable");
}

#[tokio::test]
async fn wal_files_are_reused_after_their_topic_is_deleted() {
    let mut fixture = Fixture::new();
    let gone = fixture.create("gone", 1, &FSYNC);
    fixture.create("a", 1, &FSYNC);
    let partition = fixture.partition("gone", 0);
    partition.append(batch(&["x"]), append(1)).expect("accepted");
    fixture.delete(gone);
    drop(partition);
    let partition = fixture.partition("a", 0);
    let started_at = Instant::now();
    for number in 1..=120 {
        partition.append(batch(&["x"]), append(1)).expect("accepted");
        is_durable(&partition, number, 1).await.expect("durable");
    }
    assert!(started_at.elapsed() < Duration::from_secs(30));
}

#[tokio::test]
async fn enabling_fsync_flushes_an_idle_partition() {
    let mut fixture = Fixture::new();
    fixture.create("a", 1, &[]);
    let partition = fixture.partition("a", 0);
    partition.append(batch(&["x"]), append(1)).expect("accepted");
    fixture.apply([config("a", FSYNC[0].0, Some(FSYNC[0].1))]);
    is_durable(&partition, 1, 1).await.expect("durable");
}
