//! Tests a directory's write-ahead log (WAL) and the logs that rely on it, on an in-memory disk.
mod crashes;
mod damage;
mod full_disk;
mod tiering;

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use ottla_ids::{BrokerEpoch, LeaderEpoch, ProducerEpoch};
use ottla_wire::records::{BatchBuilder, BatchOptions, BatchViews};
use ottla_wire::{TopicPartition, Uuid};
use ottla_world::Disk;
use ottla_world::memory::MemoryDisk;

use crate::directory::LoadOptions;
use crate::fixture::{NOW, disk as new_disk, everything, in_transaction, leader, marker};
use crate::{
    AppendOrigin, CleanupPolicy, CommitOutcome, Durability, Log, LogConfig, LogDirectory,
    PendingFlush, Wal, WalSize,
};
use ottla_world::memory::DiskCall;

const DIRECTORY_ID: Uuid = Uuid::from_halves(7, 7);
const TOPIC: Uuid = Uuid::from_halves(1, 1);
const REPLAY_MARKER: &str = "ottla-replay.deleted";
const SMALL: WalSize = WalSize { files: 3, file_bytes: 8 * 4096 };

/// A log directory whose logs use `ottla.durability=fsync`.
struct TestDirectory {
    disk: MemoryDisk,
    directory: LogDirectory,
    wal: Arc<Wal>,
    logs: Vec<Log>,
}

fn config() -> Arc<LogConfig> {
    Arc::new(LogConfig {
        segment_bytes: 20_000,
        segment_index_bytes: 240,
        durability: Durability::Fsync,
        ..LogConfig::default()
    })
}

impl TestDirectory {
    fn open(disk: &MemoryDisk) -> TestDirectory {
        TestDirectory::open_as(disk, DIRECTORY_ID)
    }

    fn open_as(disk: &MemoryDisk, id: Uuid) -> TestDirectory {
        TestDirectory::open_with(disk, id, config())
    }

    fn open_with(disk: &MemoryDisk, id: Uuid, config: Arc<LogConfig>) -> TestDirectory {
        let shared: Arc<dyn Disk> = Arc::new(disk.clone());
        let mut directory =
            LogDirectory::open(shared, Path::new("/data")).expect("the directory is not locked");
        let wal = directory.open_wal(id, SMALL).expect("no disk error");
        let config_for = |_: &TopicPartition| Arc::clone(&config);
        let options = LoadOptions { config_for: &config_for, threads: 1, now_ms: NOW };
        let loaded = directory.load(&options).expect("a readable directory");
        assert!(loaded.failed.is_empty(), "{:?}", loaded.failed);
        TestDirectory { disk: disk.clone(), directory, wal, logs: loaded.logs }
    }

    /// Creates a log and syncs its directory entries, so that its records depend only on the WAL.
    fn create(&mut self, partition: i32) -> usize {
        self.create_with_id(partition, TOPIC)
    }

    fn create_with_id(&mut self, partition: i32, id: Uuid) -> usize {
        let name = TopicPartition::new("topic", partition);
        let mut log = self.directory.create_log(&name, Some(id), config(), NOW).expect("a new log");
        let marker = log.directory().join(REPLAY_MARKER);
        self.disk.open(&marker, ottla_world::OpenMode::Create).expect("no disk error");
        log.flush(NOW).expect("no disk error");
        self.logs.push(log);
        self.logs.len() - 1
    }

    fn append(&mut self, log: usize, epoch: LeaderEpoch, value: &str) -> i64 {
        append(&mut self.logs[log], epoch, value)
    }

    fn put(&mut self, log: usize, numbers: std::ops::Range<i64>) {
        for number in numbers {
            self.append(log, LeaderEpoch(0), &number.to_string());
        }
    }

    fn commit(&mut self) -> CommitOutcome {
        let commit = self.wal.commit();
        self.apply_commit(&commit);
        commit
    }

    fn apply_commit(&mut self, commit: &CommitOutcome) {
        for (key, committed) in &commit.logs {
            let log = self.logs.iter_mut().find(|log| log.wal_key() == Some(*key));
            if let Some(log) = log {
                log.on_wal_commit(*committed);
            }
        }
        for log in &mut self.logs {
            if log.wal_key().is_some_and(|key| commit.rejected_logs.contains(&key)) {
                log.on_wal_rejected();
            }
        }
    }

    /// Simulates a power failure and reopens the directory.
    fn crash(self) -> TestDirectory {
        let disk = self.into_disk();
        disk.crash();
        TestDirectory::open(&disk)
    }

    /// Kills the process, which preserves the page cache, and reopens the directory.
    fn kill(self) -> TestDirectory {
        let disk = self.into_disk();
        disk.kill();
        TestDirectory::open(&disk)
    }

    fn into_disk(self) -> MemoryDisk {
        self.disk.clone()
    }
}

fn batch(value: &str) -> Bytes {
    let mut builder = BatchBuilder::new(BatchOptions::default());
    builder.append(NOW, None, Some(value.as_bytes()), &[]).expect("a small record");
    builder.build().expect("a batch").freeze()
}

fn append(log: &mut Log, leader_epoch: LeaderEpoch, value: &str) -> i64 {
    log.append(batch(value), AppendOrigin::Client, leader(leader_epoch.0))
        .expect("accepted")
        .last_offset
        + 1
}

/// Returns every value in the log with its offset.
fn values(log: &Log) -> Vec<(i64, String)> {
    let mut found = Vec::new();
    let mut start_offset = log.log_start_offset();
    while start_offset < log.log_end_offset() {
        let bytes = log
            .read(everything(start_offset))
            .expect("in range")
            .slice
            .read()
            .expect("no disk error");
        for batch in BatchViews::new(&bytes) {
            let batch = batch.expect("a batch");
            for record in batch.records(1 << 20).expect("records").views() {
                let record = record.expect("a record");
                let value = record.value.expect("a value");
                let offset = batch.base_offset + i64::from(record.offset_delta);
                found.push((offset, String::from_utf8(value.to_vec()).expect("valid UTF-8")));
            }
            start_offset = batch.next_offset();
        }
    }
    found
}

fn numbered(range: std::ops::Range<i64>) -> Vec<(i64, String)> {
    range.map(|number| (number, number.to_string())).collect()
}

#[test]
fn committed_records_are_restored_into_torn_segment() {
    let mut lost = 0;
    for seed in 0..50 {
        let mut fixture = TestDirectory::open(&new_disk(seed));
        let log = fixture.create(0);
        fixture.put(log, 0..10);
        assert_eq!(fixture.logs[log].durable_end(), 0, "nothing has been synced yet");
        let commit = fixture.commit();
        assert_eq!(
            (commit.entries, fixture.wal.stats().commits),
            (10, 1),
            "a single sync covers all entries"
        );
        assert_eq!(fixture.logs[log].durable_end(), 10);
        let disk = fixture.into_disk();
        disk.crash();
        lost += usize::from(without_wal(&disk).log_end_offset() < 10);
        let fixture = TestDirectory::open(&disk);
        assert_eq!(values(&fixture.logs[0]), numbered(0..10), "seed {seed}");
        // A second recovery has nothing to restore.
        let fixture = fixture.crash();
        assert_eq!(values(&fixture.logs[0]), numbered(0..10), "seed {seed}, again");
    }
    assert!(lost > 10, "the segments lost too little data to exercise the WAL");
}

/// Opens the log without replaying the WAL, leaving the disk unchanged.
fn without_wal(disk: &MemoryDisk) -> Log {
    let options = crate::OpenLogOptions::new("/data/topic-0", config(), NOW);
    let found = crate::UnopenedLog::find(Arc::new(disk.clone()), options).expect("a log");
    found.open(&crate::RecoveryProgress::default()).expect("no disk error")
}

#[test]
fn log_is_flushed_before_its_wal_appends_are_durable() {
    let disk = new_disk(1);
    let mut fixture = TestDirectory::open(&disk);
    let name = TopicPartition::new("topic", 0);
    let log = fixture.directory.create_log(&name, Some(TOPIC), config(), NOW).expect("a new log");
    fixture.logs.push(log);
    fixture.put(0, 0..3);
    fixture.commit();
    let log = &mut fixture.logs[0];
    assert!(log.waits_for_flush(), "the directory entries may not be on disk");
    assert_eq!(log.durable_end(), 0);
    log.flush(NOW).expect("no disk error");
    assert_eq!((log.durable_end(), log.waits_for_flush()), (3, false));
    fixture.put(0, 3..5);
    assert_eq!(fixture.logs[0].durable_end(), 3);
    fixture.commit();
    assert_eq!((fixture.logs[0].durable_end(), fixture.logs[0].recovery_point()), (5, 3));
}

#[test]
fn batches_too_large_for_the_wal_are_flushed() {
    let mut fixture = TestDirectory::open(&new_disk(1));
    let log = fixture.create(0);
    let large = "x".repeat(SMALL.file_bytes as usize / 2);
    let size = WalSize { files: 3, file_bytes: 4 * 4096 };
    let replay = crate::Replay::read(&fixture.disk, Path::new("/data"), DIRECTORY_ID, true)
        .expect("no disk error");
    let disk: Arc<dyn Disk> = Arc::new(fixture.disk.clone());
    let small = Arc::new(Wal::new(disk, Path::new("/data"), DIRECTORY_ID, size, &replay));
    small.start();
    fixture.logs[log].attach_wal(Arc::clone(&small));
    fixture.append(log, LeaderEpoch(0), &large);
    assert!(fixture.logs[log].waits_for_flush());
    assert_eq!(small.commit().entries, 0);
    fixture.logs[log].flush(NOW).expect("no disk error");
    assert_eq!(fixture.logs[log].durable_end(), 1);
    fixture.append(log, LeaderEpoch(0), "small");
    assert!(!fixture.logs[log].waits_for_flush(), "the WAL resumes from the flushed offset");
}

#[test]
fn full_wal_waits_for_segments() {
    let mut fixture = TestDirectory::open(&new_disk(1));
    let busy = fixture.create(0);
    let idle = fixture.create(1);
    fixture.put(idle, 0..1);
    let mut acknowledged = 0;
    let logs_to_flush = loop {
        fixture.put(busy, acknowledged..acknowledged + 1);
        let commit = fixture.commit();
        assert!(acknowledged < 100, "the WAL never filled up");
        if fixture.logs[busy].durable_end() == acknowledged {
            break commit.logs_to_flush;
        }
        acknowledged += 1;
        // Only the busy log is flushed.
        fixture.logs[busy].flush(NOW).expect("no disk error");
    };
    assert_eq!(logs_to_flush, [fixture.logs[idle].wal_key().expect("the log has a topic ID")]);
    assert_eq!(fixture.wal.stats().waits, 1);
    fixture.commit();
    assert_eq!(fixture.logs[busy].durable_end(), acknowledged, "nothing is overwritten");
    fixture.logs[idle].flush(NOW).expect("no disk error");
    fixture.commit();
    assert_eq!(fixture.logs[busy].durable_end(), acknowledged + 1);
    let fixture = fixture.crash();
    assert_eq!(values(&fixture.logs[0]), numbered(0..acknowledged + 1));
    assert_eq!(values(&fixture.logs[1]), numbered(0..1));
}

#[test]
fn truncated_and_deleted_records_are_not_restored() {
    type Change = fn(&mut TestDirectory);
    let truncate: Change = |fixture| {
        fixture.logs[0].truncate_to(6, NOW).expect("no disk error");
    };
    let raise: Change = |fixture| {
        fixture.logs[0].update_high_watermark(10).expect("online");
        fixture.logs[0].increment_log_start_offset(7).expect("below the high watermark");
    };
    let truncate_fully: Change = |fixture| {
        fixture.logs[0].truncate_fully_and_start_at(20, NOW).expect("no disk error");
    };
    let recreate: Change = |fixture| {
        let log = fixture.logs.remove(0);
        let gone = fixture.directory.delete_log(log, "0123").expect("no disk error");
        fixture.directory.remove(&gone).expect("no disk error");
        fixture.create_with_id(0, Uuid::from_halves(2, 2));
    };
    let again: Change = |fixture| {
        let log = fixture.logs.remove(0);
        let gone = fixture.directory.delete_log(log, "0123").expect("no disk error");
        fixture.directory.remove(&gone).expect("no disk error");
        fixture.create(0);
    };
    for (change, left) in [
        (truncate, 0..6),
        (raise, 7..10),
        (truncate_fully, 20..20),
        (recreate, 0..0),
        (again, 0..0),
    ] {
        for seed in 0..20 {
            let mut fixture = TestDirectory::open(&new_disk(seed));
            let log = fixture.create(0);
            fixture.put(log, 0..10);
            fixture.commit();
            change(&mut fixture);
            fixture.commit();
            let fixture = if seed % 2 == 0 { fixture.crash() } else { fixture.kill() };
            assert_eq!(values(&fixture.logs[0]), numbered(left.clone()), "seed {seed}");
            assert_eq!(fixture.logs[0].log_end_offset(), left.end, "seed {seed}");
        }
    }
}

#[test]
fn new_records_replace_truncated_ones_after_crash() {
    for seed in 0..50 {
        let mut fixture = TestDirectory::open(&new_disk(seed));
        let log = fixture.create(0);
        fixture.put(log, 0..10);
        fixture.commit();
        fixture.logs[log].truncate_to(4, NOW).expect("no disk error");
        for value in ["new 4", "new 5"] {
            fixture.append(log, LeaderEpoch(1), value);
        }
        fixture.commit();
        let fixture = fixture.crash();
        let mut expected = numbered(0..4);
        expected.extend([(4, "new 4".to_owned()), (5, "new 5".to_owned())]);
        assert_eq!(values(&fixture.logs[0]), expected, "seed {seed}");
        assert_eq!(fixture.logs[0].epoch_for_offset(5), Some(LeaderEpoch(1)), "seed {seed}");
    }
}

/// A follower truncates between two batches. The next batch follows an offset gap and is written at
/// the end of the file.
#[test]
fn records_after_truncation_within_a_gap_are_restored() {
    let replicate = |fixture: &mut TestDirectory, base_offset: i64| {
        let options =
            BatchOptions { base_offset, partition_leader_epoch: 0, ..BatchOptions::default() };
        let mut builder = BatchBuilder::new(options);
        builder.append(NOW, None, Some(b"value"), &[]).expect("a small record");
        let records = builder.build().expect("a batch").freeze();
        fixture.logs[0].append_as_follower(records, LeaderEpoch(0), NOW).expect("accepted");
    };
    for seed in 0..50 {
        let mut fixture = TestDirectory::open(&new_disk(seed));
        let log = fixture.create(0);
        for base_offset in [0, 10] {
            replicate(&mut fixture, base_offset);
            fixture.commit();
        }
        fixture.logs[log].truncate_to(10, NOW).expect("no disk error");
        replicate(&mut fixture, 10);
        fixture.commit();
        assert_eq!(fixture.logs[log].durable_end(), 11);
        let fixture = fixture.crash();
        let offsets: Vec<i64> =
            values(&fixture.logs[0]).iter().map(|(offset, _)| *offset).collect();
        assert_eq!(offsets, [0, 10], "seed {seed}");
    }
}

#[test]
fn records_outside_the_wal_stay_after_replayed_records() {
    let mut fixture = TestDirectory::open(&new_disk(1));
    let log = fixture.create(0);
    fixture.put(log, 0..5);
    fixture.commit();
    let relaxed = LogConfig { durability: Durability::Os, ..(*config()).clone() };
    fixture.logs[log].update_config(Arc::new(relaxed));
    fixture.put(log, 5..8);
    assert_eq!(fixture.logs[log].durable_end(), 8, "the page cache is enough");
    fixture.logs[log].update_config(config());
    fixture.put(log, 8..9);
    fixture.commit();
    assert!(fixture.logs[log].waits_for_flush(), "the WAL has a gap");
    assert_eq!(fixture.logs[log].durable_end(), 0);
    fixture.logs[log].flush(NOW).expect("no disk error");
    assert_eq!(fixture.logs[log].durable_end(), 9);
    let fixture = fixture.kill();
    assert_eq!(values(&fixture.logs[0]), numbered(0..9));
}

#[test]
fn clean_shutdown_empties_the_wal() {
    let disk = new_disk(1);
    let mut fixture = TestDirectory::open(&disk);
    let log = fixture.create(0);
    fixture.put(log, 0..10);
    fixture.commit();
    fixture.logs[log].close(NOW).expect("no disk error");
    fixture.wal.close().expect("every log is closed");
    fixture.directory.mark_clean_shutdown(BrokerEpoch(1)).expect("no disk error");
    drop(fixture);
    // A process that does not use the WAL truncates the log and leaves no clean shutdown marker.
    let mut log = without_wal(&disk);
    log.truncate_to(3, NOW).expect("no disk error");
    drop(log);
    disk.remove_file(Path::new("/data/.kafka_cleanshutdown")).expect("the file exists");
    let fixture = TestDirectory::open(&disk);
    assert_eq!(values(&fixture.logs[0]), numbered(0..3));
}

#[test]
fn wal_is_not_replayed_after_kafka_has_opened_the_log() {
    let disk = new_disk(1);
    let mut fixture = TestDirectory::open(&disk);
    let log = fixture.create(0);
    fixture.put(log, 0..10);
    fixture.commit();
    drop(fixture);
    disk.remove_file(&Path::new("/data/topic-0").join(REPLAY_MARKER)).expect("the file exists");
    let mut log = without_wal(&disk);
    log.truncate_to(3, NOW).expect("no disk error");
    append(&mut log, LeaderEpoch(1), "kafka");
    drop(log);
    let fixture = TestDirectory::open(&disk);
    assert_eq!(values(&fixture.logs[0])[2..], [(2, "2".to_owned()), (3, "kafka".to_owned())]);
}

#[test]
fn flush_that_began_before_the_marker_does_not_anchor_a_run() {
    let mut fixture = TestDirectory::open(&new_disk(1));
    let name = TopicPartition::new("topic", 0);
    let log = fixture.directory.create_log(&name, Some(TOPIC), config(), NOW).expect("a new log");
    fixture.logs.push(log);
    let outcome = fixture.logs[0].prepare_flush().expect("online").expect("new files").run();
    fixture.put(0, 0..1);
    fixture.logs[0].finish_flush(outcome, NOW).expect("no disk error");
    fixture.commit();
    assert_eq!((fixture.logs[0].durable_end(), fixture.logs[0].waits_for_flush()), (0, true));
}

#[test]
fn large_appends_are_written_once() {
    let disk = new_disk(1);
    let mut directory =
        LogDirectory::open(Arc::new(disk), Path::new("/data")).expect("an unlocked directory");
    let wal = directory.open_wal(DIRECTORY_ID, WalSize::default()).expect("no disk error");
    let config = Arc::new(LogConfig { durability: Durability::Auto, ..LogConfig::default() });
    let name = TopicPartition::new("topic", 0);
    let mut log = directory.create_log(&name, Some(TOPIC), config, NOW).expect("a new log");
    append(&mut log, LeaderEpoch(0), &"x".repeat(200_000));
    assert_eq!((wal.commit().entries, log.durable_end()), (0, 0));
    assert!(log.waits_for_flush());
}

#[test]
fn new_logs_share_the_sync_of_their_log_directory() {
    static SYNCS: AtomicUsize = AtomicUsize::new(0);
    let mut fixture = TestDirectory::open(&new_disk(1));
    for partition in 0..40 {
        let name = TopicPartition::new("topic", partition);
        let log = fixture.directory.create_log(&name, Some(TOPIC), config(), NOW).expect("a log");
        fixture.logs.push(log);
        fixture.put(partition as usize, 0..1);
    }
    fixture.disk.set_observer(|call, path| {
        if call == DiskCall::Sync && path == Path::new("/data") {
            SYNCS.fetch_add(1, Ordering::Relaxed);
        }
    });
    let prepare = |log: &mut Log| log.prepare_flush().expect("online").expect("a record");
    let outcomes = PendingFlush::run_together(fixture.logs.iter_mut().map(prepare).collect());
    assert_eq!(SYNCS.load(Ordering::Relaxed), 1);
    for (log, outcome) in fixture.logs.iter_mut().zip(outcomes) {
        log.finish_flush(outcome, NOW).expect("no disk error");
    }
    let fixture = fixture.crash();
    assert_eq!(fixture.logs.iter().filter(|log| values(log) == numbered(0..1)).count(), 40);
}

#[test]
fn needed_wal_is_not_emptied() {
    let mut fixture = TestDirectory::open(&new_disk(1));
    let log = fixture.create(0);
    fixture.put(log, 0..10);
    fixture.commit();
    fixture.wal.close().expect_err("a log is still open");
}

#[test]
fn backlog_is_reported() {
    let mut fixture = TestDirectory::open(&new_disk(1));
    let log = fixture.create(0);
    let large = "x".repeat(SMALL.file_bytes as usize / 2);
    let mut count = 0;
    while !fixture.logs[log].is_backlogged() {
        fixture.append(log, LeaderEpoch(0), &large);
        count += 1;
        assert!(count < 10_000, "the WAL never fell behind");
    }
    while fixture.wal.commit().entries > 0 {
        fixture.logs[log].flush(NOW).expect("no disk error");
    }
    assert!(!fixture.logs[log].is_backlogged());
}

/// A gap left by a crash looks like a compaction gap, and this one is below the log start offset.
/// It must still be restored: without its marker, the transaction would block `read_committed`
/// consumers forever.
#[test]
fn end_of_a_deleted_transaction_is_restored() {
    for seed in 0..100 {
        let disk = new_disk(seed).with_ordered_directory_ops();
        let mut fixture = TestDirectory::open(&disk);
        let log = fixture.create(0);
        let mut builder = BatchBuilder::new(in_transaction(5, 0));
        builder.append(NOW, Some(b"key"), Some(b"value"), &[]).expect("a small record");
        let records = builder.build().expect("a batch").freeze();
        let log = &mut fixture.logs[log];
        log.append(records, AppendOrigin::Client, leader(0)).expect("accepted");
        log.append(marker(5, true), AppendOrigin::Coordinator, leader(0)).expect("accepted");
        log.roll(NOW).expect("no disk error");
        log.update_high_watermark(2).expect("online");
        log.increment_log_start_offset(2).expect("below the high watermark");
        fixture.commit();
        drop(fixture);
        disk.crash();
        let cleanup_policy = CleanupPolicy { delete: false, compact: true };
        let compacted = LogConfig { cleanup_policy, ..LogConfig::clone(&config()) };
        let fixture = TestDirectory::open_with(&disk, DIRECTORY_ID, Arc::new(compacted));
        let log = &fixture.logs[0];
        assert_eq!((log.log_start_offset(), log.log_end_offset()), (2, 2), "seed {seed}");
        assert!(!log.has_open_transaction(5, ProducerEpoch(0)), "seed {seed}");
    }
}
