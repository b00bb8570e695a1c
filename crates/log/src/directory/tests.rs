//! Log directory tests on an in-memory disk.
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use ottla_ids::BrokerEpoch;
use ottla_wire::records::{BatchBuilder, BatchOptions};
use ottla_wire::{TopicPartition, Uuid};
use ottla_world::Disk;
use ottla_world::disk::replace_file;
use ottla_world::memory::MemoryDisk;

use super::checkpoints::{HIGH_WATERMARKS, LOG_STARTS, RECOVERY_POINTS};
use super::*;
use crate::AppendOrigin;
use crate::config::LogConfig;
use crate::error::Error;
use crate::fixture::{NOW, leader};
use crate::log::Log;

fn config() -> Arc<LogConfig> {
    Arc::new(LogConfig { segment_index_bytes: 240, ..LogConfig::default() })
}

fn open(disk: &MemoryDisk) -> LogDirectory {
    LogDirectory::open(Arc::new(disk.clone()), Path::new("/data")).unwrap()
}

fn load(directory: &LogDirectory) -> LoadedLogs {
    let config_for = |_: &TopicPartition| config();
    directory.load(&LoadOptions { config_for: &config_for, threads: 3, now_ms: NOW }).unwrap()
}

fn append(log: &mut Log) {
    let mut builder = BatchBuilder::new(BatchOptions::default());
    builder.append(NOW, None, Some(b"value"), &[]).unwrap();
    let records: Bytes = builder.build().unwrap().freeze();
    log.append(records, AppendOrigin::Client, leader(0)).unwrap();
}

fn partition(number: i32) -> TopicPartition {
    TopicPartition::new("a-b", number)
}

#[test]
fn logs_are_loaded_with_their_checkpoints() {
    let disk = MemoryDisk::new(1);
    let directory = open(&disk);
    let id = Uuid::from_bytes([3; 16]);
    for number in 0..5 {
        let mut log = directory.create_log(&partition(number), Some(id), config(), NOW).unwrap();
        for _ in 0..=number {
            append(&mut log);
        }
        log.update_high_watermark(i64::MAX).unwrap();
        if number == 4 {
            log.increment_log_start_offset(3).unwrap();
        }
        log.close(NOW).unwrap();
    }
    directory.write_checkpoints().unwrap();
    directory.mark_clean_shutdown(BrokerEpoch(42)).unwrap();
    drop(directory);

    let directory = open(&disk);
    assert_eq!(directory.clean_shutdown_broker_epoch(), Some(BrokerEpoch(42)));
    assert!(
        !disk.exists(Path::new("/data/.kafka_cleanshutdown")).unwrap(),
        "the marker is valid for only one startup"
    );
    let loaded = load(&directory);
    assert!(loaded.failed.is_empty());
    for (number, log) in loaded.logs.iter().enumerate() {
        let end = number as i64 + 1;
        assert_eq!(*log.partition(), partition(number as i32));
        assert_eq!((log.log_end_offset(), log.high_watermark()), (end, end));
        assert_eq!(log.topic_id(), Some(id));
        assert_eq!(log.log_start_offset(), if number == 4 { 3 } else { 0 });
    }
}

#[test]
fn second_process_is_rejected() {
    let disk = MemoryDisk::new(1);
    let directory = open(&disk);
    let second = LogDirectory::open(Arc::new(disk.clone()), Path::new("/data"));
    assert!(matches!(second, Err(Error::Locked { .. })));
    drop(directory);
    open(&disk);
}

#[test]
fn deleted_and_foreign_directories() {
    let disk = MemoryDisk::new(1);
    let directory = open(&disk);
    let log = directory.create_log(&partition(0), None, config(), NOW).unwrap();
    let deleted = directory.delete_log(log, "0123456789abcdef0123456789abcdef").unwrap();
    assert_eq!(deleted, Path::new("/data/a-b-0.0123456789abcdef0123456789abcdef-delete"));
    for name in ["__cluster_metadata-0", "lost+found", "a-b-1.0f-stray", "a-b-2.0f-future", "a-b-7"]
    {
        disk.create_dir_all(&Path::new("/data").join(name)).unwrap();
    }
    let loaded = load(&directory);
    assert_eq!(loaded.deleted, std::slice::from_ref(&deleted));
    let names: Vec<&TopicPartition> = loaded.logs.iter().map(Log::partition).collect();
    assert_eq!(names, [&partition(7)]);
    directory.remove(&deleted).unwrap();
    directory.remove(&deleted).unwrap();
    assert!(!disk.exists(&deleted).unwrap());
}

#[test]
fn unloadable_log_does_not_affect_others() {
    let disk = MemoryDisk::new(1);
    let directory = open(&disk);
    for number in 0..2 {
        append(&mut directory.create_log(&partition(number), None, config(), NOW).unwrap());
    }
    let path = Path::new("/data/a-b-0/00000000000000000000.log");
    let mut segment = ottla_world::disk::read_file(&disk, path, 1000).unwrap();
    // The base offset is now too far from the segment's.
    segment[2] ^= 1;
    replace_file(&disk, path, &segment).unwrap();
    let loaded = load(&directory);
    assert_eq!(loaded.failed[0].0, partition(0));
    assert_eq!(loaded.logs.len(), 1);
}

#[test]
fn garbage_in_a_checkpoint_causes_a_longer_recovery() {
    let disk = MemoryDisk::new(1);
    let directory = open(&disk);
    let mut log = directory.create_log(&partition(0), None, config(), NOW).unwrap();
    append(&mut log);
    for name in [RECOVERY_POINTS, HIGH_WATERMARKS, LOG_STARTS] {
        replace_file(&disk, &Path::new("/data").join(name), b"garbage").unwrap();
    }
    drop(directory);
    assert_eq!(load(&open(&disk)).logs[0].log_end_offset(), 1);
}

#[test]
fn new_directory_and_parents_survive_a_power_loss() {
    let path = Path::new("/srv/ottla/data");
    for seed in 0..40 {
        let disk = MemoryDisk::new(seed);
        let open = || LogDirectory::open(Arc::new(disk.clone()), path).unwrap();
        let directory = open();
        let mut log = directory.create_log(&partition(0), None, config(), NOW).unwrap();
        append(&mut log);
        log.flush(NOW).unwrap();
        drop((log, directory));
        disk.crash();
        let loaded = load(&open());
        let ends: Vec<i64> = loaded.logs.iter().map(Log::log_end_offset).collect();
        assert_eq!(ends, [1], "seed {seed}");
    }
}

/// Otherwise, a log that was modified after a kill and restart would appear to be cleanly closed.
#[test]
fn clean_shutdown_marker_is_used_once() {
    let mut killed = 0;
    let mut used_up = 0;
    for (seed, operations) in (0..40).flat_map(|seed| (0..8).map(move |after| (seed, after))) {
        let disk = MemoryDisk::new(seed);
        open(&disk).mark_clean_shutdown(BrokerEpoch(7)).unwrap();
        disk.stop_after(operations);
        killed +=
            u32::from(LogDirectory::open(Arc::new(disk.clone()), Path::new("/data")).is_err());
        disk.kill();
        let is_clean = |disk: &MemoryDisk| open(disk).clean_shutdown_broker_epoch().is_some();
        if !is_clean(&disk) {
            used_up += 1;
            disk.crash();
            assert!(!is_clean(&disk), "seed {seed}, killed after {operations} operations");
        }
    }
    assert!(
        killed > 40 && used_up > 40,
        "{killed} runs killed, {used_up} clean shutdown markers consumed"
    );
}

/// Creates a log with five committed records, and checkpoints its high watermark.
fn committed_log(directory: &LogDirectory) -> Log {
    let mut log = directory.create_log(&partition(0), None, config(), NOW).unwrap();
    for _ in 0..5 {
        append(&mut log);
    }
    log.update_high_watermark(5).unwrap();
    directory.write_checkpoints().unwrap();
    log
}

/// Appends an uncommitted record, and returns the high watermark after a power failure.
fn recovered_high_watermark(disk: &MemoryDisk, directory: LogDirectory, mut log: Log) -> i64 {
    append(&mut log);
    log.flush(NOW).unwrap();
    drop((log, directory));
    disk.crash();
    load(&open(disk)).logs[0].high_watermark()
}

#[test]
fn record_that_replaces_committed_ones_is_uncommitted_after_a_crash() {
    for is_full_truncation in [false, true] {
        let disk = MemoryDisk::new(1);
        let directory = open(&disk);
        let mut log = committed_log(&directory);
        if is_full_truncation {
            log.truncate_fully_and_start_at(2, NOW).unwrap();
        } else {
            log.truncate_to(2, NOW).unwrap();
        }
        assert_eq!(recovered_high_watermark(&disk, directory, log), 2);
    }
}

#[test]
fn truncation_limits_a_high_watermark_checkpoint_that_is_in_progress() {
    for seed in 0..50 {
        let disk = MemoryDisk::new(seed);
        let directory = open(&disk);
        let mut log = committed_log(&directory);
        append(&mut log);
        log.update_high_watermark(6).unwrap();
        std::thread::scope(|scope| {
            scope.spawn(|| directory.write_checkpoints().unwrap());
            log.truncate_to(5, NOW).unwrap();
            append(&mut log);
        });
        assert_eq!(recovered_high_watermark(&disk, directory, log), 5);
    }
}

#[test]
fn truncation_does_not_limit_later_high_watermarks() {
    let disk = MemoryDisk::new(1);
    let directory = open(&disk);
    let mut log = committed_log(&directory);
    log.truncate_to(2, NOW).unwrap();
    append(&mut log);
    log.update_high_watermark(3).unwrap();
    directory.write_checkpoints().unwrap();
    assert_eq!(recovered_high_watermark(&disk, directory, log), 3);
}

#[test]
fn record_that_replaces_deleted_ones_survives_a_crash() {
    let disk = MemoryDisk::new(1);
    let directory = open(&disk);
    let mut log = committed_log(&directory);
    log.increment_log_start_offset(4).unwrap();
    directory.write_checkpoints().unwrap();
    log.truncate_to(2, NOW).unwrap();
    assert_eq!(recovered_high_watermark(&disk, directory, log), 2);
    let offsets = load(&open(&disk)).logs[0].offsets();
    assert_eq!((offsets.log_start, offsets.log_end), (2, 3));
}

#[test]
fn unchanged_checkpoint_is_written_only_if_it_is_missing() {
    let disk = MemoryDisk::new(1);
    let directory = open(&disk);
    let mut log = committed_log(&directory);
    append(&mut log);
    let before = disk.operations();
    directory.write_checkpoints().unwrap();
    assert_eq!(disk.operations(), before);
    let path = directory.path.join(HIGH_WATERMARKS);
    disk.remove_file(&path).unwrap();
    directory.write_checkpoints().unwrap();
    assert!(disk.exists(&path).unwrap());
}

#[test]
fn restart_before_the_next_append_does_not_keep_the_old_high_watermark() {
    for checkpoints_while_loading in [0, 2] {
        let disk = MemoryDisk::new(1);
        let directory = open(&disk);
        let mut log = committed_log(&directory);
        log.truncate_to(2, NOW).unwrap();
        drop((log, directory));
        disk.crash();

        let directory = open(&disk);
        let log = load(&directory).logs.remove(0);
        for _ in 0..checkpoints_while_loading {
            directory.write_checkpoints().unwrap();
        }
        assert_eq!(recovered_high_watermark(&disk, directory, log), 2);
    }
}

#[test]
fn high_watermark_of_an_earlier_topic_stays_ignored_once_there_is_an_inventory() {
    let disk = MemoryDisk::new(1);
    let directory = open(&disk);
    // A release without an inventory recreated the topic after its last checkpoint, and crashed.
    directory.create_log(&partition(0), Some(Uuid::from_bytes([7; 16])), config(), NOW).unwrap();
    replace_file(&disk, &directory.path.join(HIGH_WATERMARKS), b"0\n1\na-b 0 5\n").unwrap();
    disk.set_modified(&directory.path.join(HIGH_WATERMARKS), NOW - 1).unwrap();
    disk.set_modified(&directory.log_path(&partition(0)).join("partition.metadata"), NOW).unwrap();
    drop(directory);

    let directory = open(&disk);
    assert!(directory.high_watermarks().is_empty());
    let log = load(&directory).logs.remove(0);
    directory.inventory.begin();
    assert_eq!(recovered_high_watermark(&disk, directory, log), 0);
}

#[test]
fn interrupted_retention_does_not_bring_back_expired_records() {
    struct UntilFirstDeletion(Log);

    impl crate::LogLock for UntilFirstDeletion {
        fn with_log<T>(&mut self, step: impl FnOnce(&mut Log) -> T) -> Option<T> {
            self.0.has_segment_before(1).then(|| step(&mut self.0))
        }
    }

    let disk = MemoryDisk::new(1);
    let directory = open(&disk);
    let mut log = directory.create_log(&partition(0), None, config(), NOW).unwrap();
    for _ in 0..20 {
        append(&mut log);
        log.roll(NOW).unwrap();
    }
    log.update_high_watermark(20).unwrap();
    let mut lock = UntilFirstDeletion(log);
    let outcome = crate::LogSteps::new(&mut lock).delete_old_segments(2 * NOW);
    assert!(matches!(outcome, Err(Error::Stopped { .. })), "{outcome:?}");
    drop((lock, directory));
    assert_eq!(load(&open(&disk)).logs[0].log_start_offset(), 20);
}
