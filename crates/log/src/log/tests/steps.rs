//! Tests of the work that takes a log's lock once per step.
use std::sync::atomic::{AtomicU64, Ordering};

use super::*;
use crate::{Error, LogLock, LogSteps, TieringConfig, TimestampTarget};

const SEGMENTS: i64 = 100;

/// A lock that counts disk calls, and calls `between` before each step. That function stops the work
/// by returning false.
struct CountingLock<'a, Between> {
    log: &'a mut Log,
    disk: &'a MemoryDisk,
    between: Between,
    cold_reads: Arc<AtomicU64>,
    calls_max: u64,
}

impl<Between: FnMut(&mut Log) -> bool> LogLock for CountingLock<'_, Between> {
    fn with_log<T>(&mut self, step: impl FnOnce(&mut Log) -> T) -> Option<T> {
        if !(self.between)(self.log) {
            return None;
        }
        let calls = || self.disk.operations() + self.cold_reads.load(Ordering::Relaxed);
        let before = calls();
        let outcome = step(self.log);
        self.calls_max = self.calls_max.max(calls() - before);
        self.log.check_consistency().unwrap();
        Some(outcome)
    }
}

fn lock<'a, Between: FnMut(&mut Log) -> bool>(
    log: &'a mut Log,
    disk: &'a MemoryDisk,
    between: Between,
) -> CountingLock<'a, Between> {
    let cold_reads = Arc::new(AtomicU64::new(0));
    let counter = Arc::clone(&cold_reads);
    disk.evict(move || {
        counter.fetch_add(1, Ordering::Relaxed);
    });
    CountingLock { log, disk, between, cold_reads, calls_max: 0 }
}

/// Returns a committed log with one record per segment, and no cached timestamps.
fn reopened_log(disk: &MemoryDisk, segments: i64) -> Log {
    disk.create_dir_all(Path::new("/data")).unwrap();
    disk.sync_dir(Path::new("/")).unwrap();
    let mut log = open(disk);
    for sequence in 0..segments {
        log.roll(NOW).unwrap();
        append(&mut log, produced(7, 0, sequence as i32, 1));
    }
    log.close(NOW).unwrap();
    let mut log = open_with(disk, |options, config| {
        options.clean = true;
        options.recovery_point = segments;
        config.retention_ms = 1;
    });
    log.update_high_watermark(segments).unwrap();
    log
}

#[test]
fn retention_makes_few_disk_calls_per_step() {
    for (tiering, deleted) in [(None, 100), (Some(TieringConfig::default()), 99)] {
        let disk = MemoryDisk::new(1);
        let mut log = reopened_log(&disk, SEGMENTS);
        log.set_tiering(tiering).unwrap();
        log.set_highest_remote_offset(SEGMENTS - 2);
        let mut lock = lock(&mut log, &disk, |_| true);
        assert_eq!(LogSteps::new(&mut lock).delete_old_segments(NOW + 2).unwrap(), deleted);
        LogSteps::new(&mut lock).remove_deleted_files(i64::MAX).unwrap();
        assert!(lock.calls_max < 30, "{} calls", lock.calls_max);
        assert!(names(&disk).len() < 12, "{:?}", names(&disk));
    }
}

#[test]
fn long_truncations_make_few_disk_calls_per_step() {
    for end in [1, 2 * SEGMENTS] {
        let disk = MemoryDisk::new(1);
        let mut log = reopened_log(&disk, SEGMENTS);
        let mut lock = lock(&mut log, &disk, |_| true);
        if end < SEGMENTS {
            LogSteps::new(&mut lock).truncate_as_follower(end, NOW).unwrap();
        } else {
            LogSteps::new(&mut lock).skip_to(end, NOW).unwrap();
        }
        assert!(lock.calls_max < 80, "{} calls", lock.calls_max);
        assert_eq!(log.log_end_offset(), end);
    }
}

#[test]
fn truncation_rebuilds_the_producer_state_between_steps() {
    let disk = MemoryDisk::new(1);
    let mut log = open_with(&disk, |_, config| {
        config.segment_bytes = 1 << 30;
        config.segment_index_bytes = 1 << 16;
    });
    for number in 0..200 {
        append(&mut log, produced(7, 0, number * 300, 300));
    }
    let mut lock = lock(&mut log, &disk, |_| true);
    LogSteps::new(&mut lock).truncate_as_follower(199 * 300, NOW).unwrap();
    assert!(lock.calls_max < 40, "{} calls", lock.calls_max);
    assert!(lock.cold_reads.load(Ordering::Relaxed) > 100, "every batch was read");
    assert!(append(&mut log, produced(7, 0, 197 * 300, 300)).duplicate);
    assert!(!append(&mut log, produced(7, 0, 199 * 300, 300)).duplicate);
}

#[test]
fn log_can_lead_after_any_step_of_a_truncation() {
    for steps in 0.. {
        let disk = MemoryDisk::new(1);
        let mut log = reopened_log(&disk, 12);
        let mut allowed = 0..steps;
        let mut lock = lock(&mut log, &disk, |_| allowed.next().is_some());
        let outcome = LogSteps::new(&mut lock).truncate_as_follower(2, NOW);
        let end = log.log_end_offset();
        assert_eq!(append(&mut log, produced(7, 0, end as i32, 1)).base_offset, end);
        assert_eq!(ranges(&log, 0).len() as i64, end + 1);
        if !matches!(outcome, Err(Error::Stopped { .. })) {
            return assert_eq!(end, 2);
        }
    }
}

#[test]
fn truncation_survives_retention_before_any_step() {
    for step in 0..12 {
        let disk = MemoryDisk::new(1);
        let mut log = reopened_log(&disk, 12);
        let mut steps = 0..;
        let mut lock = lock(&mut log, &disk, |log| {
            if steps.next() == Some(step) {
                log.delete_old_segments(NOW + 2).unwrap();
                log.remove_deleted_files(i64::MAX).unwrap();
            }
            true
        });
        LogSteps::new(&mut lock).truncate_as_follower(2, NOW).unwrap();
        assert_eq!(append(&mut log, batch(&[NOW])).base_offset, 2);
    }
}

#[test]
fn retention_leaves_alone_a_log_that_restarts_before_any_step() {
    for step in 0..15 {
        let disk = MemoryDisk::new(1);
        let mut log = reopened_log(&disk, 4);
        let mut steps = 0..;
        let mut lock = lock(&mut log, &disk, |log| {
            if steps.next() == Some(step) {
                log.truncate_fully_and_start_at(0, NOW).unwrap();
                append(log, batch(&[NOW + 2]));
                log.update_high_watermark(1).unwrap();
            }
            true
        });
        LogSteps::new(&mut lock).delete_old_segments(NOW + 2).unwrap();
        assert_eq!(ranges(&log, 0), [(0, 0)]);
        assert!(names(&disk).contains(&format!("{:020}.index", 0)), "step {step}");
    }
}

#[test]
fn power_failure_during_retention_leaves_no_gap() {
    for (seed, operations) in (0..5).flat_map(|seed| (0..60).map(move |after| (seed, after))) {
        let disk = MemoryDisk::new(seed);
        let mut log = reopened_log(&disk, 6);
        log.increment_log_start_offset(5).unwrap();
        disk.stop_after(operations);
        let _ = log.delete_old_segments(NOW);
        disk.crash();
        let log = open(&disk);
        let start = log.log_start_offset();
        assert_eq!(ranges(&log, start).len() as i64, 6 - start, "{seed}, {operations}");
    }
}

#[test]
fn lookup_by_timestamp_needs_no_disk_call_under_the_lock() {
    for target in [TimestampTarget::AtLeast(NOW), TimestampTarget::Max] {
        let disk = MemoryDisk::new(1);
        let mut log = reopened_log(&disk, 3);
        let before = disk.operations();
        let mut search = log.prepare_search(target);
        assert_eq!(disk.operations(), before);
        assert_eq!(search.run().unwrap().unwrap().offset, 0);
        append(&mut log, batch(&[NOW]));
        assert!(log.finish_search(&search));
        log.increment_log_start_offset(1).unwrap();
        assert!(!log.finish_search(&search), "the record has been deleted");

        let mut search = log.prepare_search(target);
        assert_eq!(search.run().unwrap().unwrap().offset, 1);
        log.truncate_to(1, NOW).unwrap();
        assert!(!log.finish_search(&search), "the record has been truncated");
    }
}

#[test]
fn full_truncation_makes_few_disk_calls_per_step() {
    for start in [0, SEGMENTS / 2, 2 * SEGMENTS] {
        let disk = MemoryDisk::new(1);
        let mut log = reopened_log(&disk, SEGMENTS);
        let mut lock = lock(&mut log, &disk, |_| true);
        LogSteps::new(&mut lock).truncate_fully_and_start_at(start, NOW).unwrap();
        assert!(lock.calls_max < 120, "{} calls", lock.calls_max);
        assert!(names(&disk).len() < 7, "{:?}", names(&disk));
        assert_eq!(append(&mut log, batch(&[NOW])).base_offset, start);
    }
}

#[test]
fn interrupted_full_truncation_leaves_all_old_records_or_none() {
    type Action = fn(&mut Log);
    let actions: [(Action, i64); 4] = [
        (|_| {}, 0),
        (|log| log.flush(NOW).unwrap(), 0),
        (|log| assert!(log.close(NOW).is_ok()), 0),
        (
            |log| {
                append(log, batch(&[NOW]));
                log.flush(NOW).unwrap();
            },
            1,
        ),
    ];
    for (start, (action, appended)) in [7, 30].into_iter().flat_map(|at| actions.map(|it| (at, it)))
    {
        for (seed, steps) in (0..4).flat_map(|seed| (0..8).map(move |steps| (seed, steps))) {
            let disk = MemoryDisk::new(seed);
            let mut log = reopened_log(&disk, 20);
            let mut allowed = 0..steps;
            let mut lock = lock(&mut log, &disk, |_| allowed.next().is_some());
            let _ = LogSteps::new(&mut lock).truncate_fully_and_start_at(start, NOW);
            let offsets = (log.log_start_offset(), log.log_end_offset());
            assert!(
                [(0, 20), (start, start)].contains(&offsets),
                "{offsets:?} after {steps} steps"
            );
            action(&mut log);
            disk.crash();
            let log = open(&disk);
            let found = (log.log_start_offset(), log.log_end_offset() - appended);
            assert_eq!(found, offsets, "seed {seed}, {steps} steps");
        }
    }
}

#[test]
fn first_flush_of_a_recovered_tiered_log_makes_few_disk_calls_per_step() {
    let disk = MemoryDisk::new(1);
    let mut log = reopened_log(&disk, 1);
    for _ in 0..SEGMENTS {
        log.roll(NOW).unwrap();
        append(&mut log, batch(&[NOW]));
    }
    disk.kill();
    let mut log = open(&disk);
    log.set_tiering(Some(TieringConfig::default())).unwrap();
    let mut lock = lock(&mut log, &disk, |_| true);
    LogSteps::new(&mut lock).flush(NOW).unwrap();
    assert!(lock.calls_max < 60, "{} calls", lock.calls_max);
    assert_eq!(log.recovery_point(), SEGMENTS + 1);
}

#[test]
fn flush_of_many_segments_makes_few_disk_calls_per_step() {
    let disk = MemoryDisk::new(1);
    let mut log = reopened_log(&disk, 1);
    for _ in 0..SEGMENTS {
        log.roll(NOW).unwrap();
        append(&mut log, batch(&[NOW]));
    }
    log.segments.values().for_each(|segment| segment.release());
    let mut lock = lock(&mut log, &disk, |_| true);
    let flushed = lock.with_log(Log::prepare_flush).unwrap().unwrap().unwrap().run().unwrap();
    while lock.with_log(|log| log.finish_part_of_flush(flushed)).unwrap().unwrap() {}
    lock.with_log(|log| log.finish_flush(Ok(flushed), NOW)).unwrap().unwrap();
    assert!(lock.calls_max < 40, "{} calls", lock.calls_max);
    disk.crash();
    assert_eq!(ranges(&open(&disk), 0).len() as i64, SEGMENTS + 1);
}

#[test]
fn earlier_batches_of_producers_are_read_between_steps() {
    let disk = MemoryDisk::new(1);
    let mut log = reopened_log(&disk, SEGMENTS);
    let retry = produced(7, 0, 97, 1);
    let batches = log.append_policy().validate(retry.clone(), AppendOrigin::Client, NOW).unwrap();
    assert!(log.needs_read_back(&batches, leader(0)));
    let mut lock = lock(&mut log, &disk, |_| true);
    LogSteps::new(&mut lock).read_back_producers().unwrap();
    assert_eq!(lock.calls_max, 0);
    assert!(!log.needs_read_back(&batches, leader(0)));
    assert!(append(&mut log, retry).duplicate);
}
