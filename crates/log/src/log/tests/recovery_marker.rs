//! Tests restarting after a kill, when the process's writes may not have reached the disk.
use ottla_ids::LeaderEpoch;
use ottla_wire::Uuid;
use ottla_world::OpenMode;
use ottla_world::memory::{Faults, MemoryDisk};

use super::simulated::disk;
use super::*;
use crate::RECOVERY_MARKER_FILE;

fn small_segments(disk: &MemoryDisk, recovery_point: i64) -> Log {
    open_with(disk, |options, config| {
        config.segment_bytes = 300;
        options.recovery_point = recovery_point;
    })
}

fn has_recovery_marker(disk: &MemoryDisk) -> bool {
    names(disk).iter().any(|name| name == RECOVERY_MARKER_FILE)
}

fn append_in(log: &mut Log, leader_epoch: i32) {
    log.append(batch(&[NOW]), AppendOrigin::Client, leader(leader_epoch)).unwrap();
}

/// Returns the base offset and leader epoch of every batch.
fn batches(log: &Log) -> Vec<(i64, i32)> {
    let epoch_at = |at| {
        let bytes = log.read(everything(at)).unwrap().slice.read().unwrap();
        first_batch(&bytes).partition_leader_epoch
    };
    ranges(log, 0).into_iter().map(|(base, _)| (base, epoch_at(base))).collect()
}

/// Runs `act` on a log of eight batches, stopping the machine at each disk operation in turn, and
/// checks the result with `look`. Returns the number of stops.
fn crash_at_each_operation(
    seed: u64,
    is_flushed: bool,
    act: impl Fn(&mut Log) -> bool,
    look: impl Fn(&MemoryDisk, u64, i64),
) -> u64 {
    let mut stop = 0;
    loop {
        let disk = disk(seed);
        let mut log = small_segments(&disk, 0);
        (0..8).for_each(|_| append_in(&mut log, 0));
        if is_flushed {
            log.flush(NOW).unwrap();
        }
        disk.stop_after(stop);
        let is_complete = act(&mut log);
        // The broker also checkpoints offline logs.
        let checkpoint = log.recovery_point();
        drop(log);
        look(&disk, stop, checkpoint);
        if is_complete {
            return stop;
        }
        stop += 1;
    }
}

#[test]
fn records_of_failed_sync_are_written_again_after_kill() {
    let topic_id = Uuid::from_halves(1, 2);
    // A process that is killed during the sync does not see it fail.
    for (seed, sync_error_stops) in (0..200).flat_map(|seed| [(seed, false), (seed, true)]) {
        let disk = disk(seed);
        let mut log = small_segments(&disk, 0);
        log.assign_topic_id(topic_id).unwrap();
        append_in(&mut log, 0);
        log.flush(NOW).unwrap();
        let recovery_point = log.recovery_point();
        (1..9).for_each(|epoch| append_in(&mut log, epoch));
        disk.set_faults(Faults { sync_error_one_in: 2, sync_error_stops, ..Faults::default() });
        if log.flush(NOW).is_ok() {
            continue;
        }
        drop(log);
        disk.kill();
        assert!(has_recovery_marker(&disk), "seed {seed}");
        let mut log = small_segments(&disk, recovery_point);
        assert!(
            !has_recovery_marker(&disk),
            "seed {seed}: the doubt marker should be removed after a sync"
        );
        append_in(&mut log, 9);
        log.flush(NOW).unwrap();
        let expected = batches(&log);
        let recovery_point = log.recovery_point();
        drop(log);
        disk.crash();
        let log = small_segments(&disk, recovery_point);
        assert_eq!(batches(&log), expected, "seed {seed}");
        assert_eq!(log.topic_id(), Some(topic_id), "seed {seed}");
        let epochs = |log: &Log| expected.iter().map(|(at, _)| log.epoch_for_offset(*at)).collect();
        let found: Vec<Option<LeaderEpoch>> = epochs(&log);
        let sent: Vec<Option<LeaderEpoch>> =
            expected.iter().map(|(_, epoch)| Some(LeaderEpoch(*epoch))).collect();
        assert_eq!(found, sent, "seed {seed}");
    }
}

#[test]
fn recovery_marker_can_be_created_on_a_full_disk() {
    let disk = disk(1);
    let mut log = open(&disk);
    append(&mut log, batch(&[NOW]));
    // On a full disk, creating an empty file sometimes fails, and writing data always fails.
    while !has_recovery_marker(&disk) {
        disk.set_faults(Faults { capacity_bytes: 1, ..Faults::default() });
        crate::log::durability::create_recovery_marker(&disk, Path::new(DIRECTORY));
    }
    drop(log);
    disk.kill();
    assert_eq!(open(&disk).log_end_offset(), 1);
    assert!(!has_recovery_marker(&disk));
}

#[test]
fn unsynced_truncation_of_killed_process_is_kept() {
    for seed in 0..40 {
        let cut = |log: &mut Log| log.truncate_to(3, NOW).is_ok();
        let stops = crash_at_each_operation(seed, true, cut, |disk, stop, _| {
            disk.kill();
            // The checkpoint predates the truncation.
            let mut log = small_segments(disk, 8);
            (0..4).for_each(|_| append_in(&mut log, 7));
            let expected = batches(&log);
            drop(log);
            disk.crash();
            let found = batches(&small_segments(disk, 8));
            assert!(
                expected.starts_with(&found),
                "seed {seed}, stop {stop}: {found:?} is not a prefix of {expected:?}"
            );
        });
        assert!(stops > 5, "the machine stopped only {stops} times");
    }
}

#[test]
fn checkpoint_from_before_a_truncation_is_ignored() {
    let mut found_torn = 0;
    for seed in 0..60 {
        let disk = disk(seed);
        let mut log = small_segments(&disk, 0);
        (0..12).for_each(|_| append_in(&mut log, 0));
        log.flush(NOW).unwrap();
        let checkpoint = log.recovery_point();
        log.truncate_to(1, NOW).unwrap();
        (0..11).for_each(|_| append_in(&mut log, 7));
        assert!(has_recovery_marker(&disk), "the checkpoint is still at {checkpoint}");
        let expected = batches(&log);
        drop(log);
        disk.crash();
        let mut log = small_segments(&disk, checkpoint);
        let found = batches(&log);
        found_torn += usize::from(found.len() < expected.len());
        assert!(
            expected.starts_with(&found),
            "seed {seed}: {found:?} is not a prefix of {expected:?}"
        );
        // The checkpoint is trusted again once the log has been flushed up to it.
        while log.log_end_offset() < checkpoint {
            append_in(&mut log, 8);
        }
        log.flush(NOW).unwrap();
        assert!(!has_recovery_marker(&disk), "seed {seed}");
    }
    assert!(found_torn > 20, "{found_torn}");
}

#[test]
fn checkpoint_from_a_recovery_is_ignored_after_a_truncation() {
    for seed in 0..60 {
        let disk = disk(seed);
        let mut log = small_segments(&disk, 0);
        (0..12).for_each(|_| append_in(&mut log, 0));
        drop(log);
        disk.kill();
        // A torn tail makes recovery sync the log, so no flush precedes the checkpoint.
        let last = names(&disk).into_iter().filter(|name| name.ends_with(".log")).max().unwrap();
        let file = disk.open(&Path::new(DIRECTORY).join(last), OpenMode::Write).unwrap();
        file.set_len(file.len().unwrap() - 1).unwrap();
        let mut log = small_segments(&disk, 0);
        let checkpoint = log.recovery_point();
        assert_eq!(checkpoint, 11);
        log.truncate_to(1, NOW).unwrap();
        (0..11).for_each(|_| append_in(&mut log, 7));
        let expected = batches(&log);
        drop(log);
        disk.crash();
        let found = batches(&small_segments(&disk, checkpoint));
        assert!(
            expected.starts_with(&found),
            "seed {seed}: {found:?} is not a prefix of {expected:?}"
        );
    }
}

#[test]
fn interrupted_full_truncation_is_detected() {
    for seed in 0..20 {
        let truncate_fully = |log: &mut Log| log.truncate_fully_and_start_at(50, NOW).is_ok();
        crash_at_each_operation(seed, false, truncate_fully, |disk, stop, checkpoint| {
            disk.crash();
            let log = small_segments(disk, checkpoint);
            let found = ranges(&log, log.log_start_offset());
            let is_prefix =
                found.iter().zip(log.log_start_offset()..).all(|(at, next)| at.0 == next);
            assert!(is_prefix, "seed {seed}, stop {stop}: {found:?}");
        });
    }
}

#[test]
fn full_truncation_is_atomic() {
    for (seed, is_killed) in (0..40).map(|seed| (seed, seed % 2 == 0)) {
        let truncate_fully = |log: &mut Log| log.truncate_fully_and_start_at(50, NOW).is_ok();
        let stops =
            crash_at_each_operation(seed, true, truncate_fully, |disk, stop, checkpoint| {
                if is_killed {
                    disk.kill()
                } else {
                    disk.crash()
                }
                let mut log = small_segments(disk, checkpoint);
                let start = log.log_start_offset();
                assert!([0, 50].contains(&start), "seed {seed}, stop {stop}: starts at {start}");
                let found = ranges(&log, start).len();
                assert_eq!(found, if start == 0 { 8 } else { 0 }, "seed {seed}, stop {stop}");
                if start == 50 {
                    assert_eq!((log.latest_epoch(), log.active_producers()), (None, Vec::new()));
                }
                // New records must not be mistaken for records that were to be truncated.
                let end = log.log_end_offset();
                append_in(&mut log, 3);
                drop(log);
                disk.kill();
                let log = small_segments(disk, checkpoint);
                assert_eq!((log.log_start_offset(), log.log_end_offset()), (start, end + 1));
            });
        assert!(stops > 10, "the machine stopped only {stops} times");
    }
}

#[test]
fn emptied_transaction_index_stays_empty() {
    for seed in 0..40 {
        let disk = disk(seed);
        let mut log = open(&disk);
        append(&mut log, batch(&[NOW]));
        append(&mut log, batch_with(in_transaction(5, 0), &[NOW]));
        log.append(marker(5, false), AppendOrigin::Coordinator, leader(0)).unwrap();
        log.roll(NOW).unwrap();
        append(&mut log, batch(&[NOW]));
        log.flush(NOW).unwrap();
        log.truncate_to(1, NOW).unwrap();
        append_in(&mut log, 7);
        log.roll(NOW).unwrap();
        append_in(&mut log, 7);
        log.roll(NOW).unwrap();
        append_in(&mut log, 7);
        log.flush(NOW).unwrap();
        let recovery_point = log.recovery_point();
        drop(log);
        disk.crash();
        let log = open_with(&disk, |options, _| options.recovery_point = recovery_point);
        let read = ReadOptions { isolation: Isolation::TransactionCommitted, ..everything(0) };
        let mut log = log;
        log.update_high_watermark(log.log_end_offset()).unwrap();
        let aborted = log.read(read).unwrap().aborted_transactions.unwrap();
        assert!(aborted.is_empty(), "seed {seed}: {aborted:?}");
    }
}

#[test]
fn clean_shutdown_syncs_only_changed_files() {
    let disk = disk(1);
    let mut log = small_segments(&disk, 0);
    (0..8).for_each(|_| append_in(&mut log, 0));
    log.close(NOW).unwrap();
    let expected = ranges(&log, 0);
    drop(log);
    disk.kill();
    let reopen = || {
        open_with(&disk, |options, config| {
            config.segment_bytes = 300;
            options.clean = true;
            options.recovery_point = 8;
        })
    };
    let mut log = reopen();
    let before = disk.operations();
    log.close(NOW).unwrap();
    assert_eq!(disk.operations(), before, "an untouched log needs no disk operations");
    // Deleted segments stay deleted.
    let mut log = reopen();
    log.update_high_watermark(8).unwrap();
    log.increment_log_start_offset(5).unwrap();
    assert!(log.delete_old_segments(NOW).unwrap() > 0);
    let start = log.log_start_offset();
    log.close(NOW).unwrap();
    drop(log);
    disk.crash();
    let left: Vec<(i64, i64)> =
        expected.into_iter().filter(|(base, _)| *base >= start - 2).collect();
    let log = reopen();
    assert!(left.ends_with(&ranges(&log, log.log_start_offset())));
    assert!(log.log_start_offset() > 0, "deleted segments reappeared");
}

#[test]
fn clean_shutdown_keeps_a_new_log() {
    for (seed, clean) in (0..40).flat_map(|seed| [(seed, false), (seed, true)]) {
        let disk = disk(seed);
        let mut log = open_with(&disk, |options, _| options.clean = clean);
        log.assign_topic_id(Uuid::from_halves(1, 2)).unwrap();
        log.close(NOW).unwrap();
        drop(log);
        disk.crash();
        let mut log = open_with(&disk, |options, _| options.clean = true);
        assert_eq!(log.topic_id(), Some(Uuid::from_halves(1, 2)), "seed {seed}");
        assert_eq!(log.segment_count(), 1);
        append(&mut log, batch(&[NOW]));
    }
}

/// The log starts at a segment's base offset, so its start is not checkpointed and earlier segments
/// must not reappear.
#[test]
fn clean_shutdown_makes_deletions_durable() {
    for seed in 0..40 {
        let disk = disk(seed);
        let mut log = small_segments(&disk, 0);
        (0..8).for_each(|_| append_in(&mut log, 0));
        let bases =
            names(&disk).into_iter().filter_map(|name| name.strip_suffix(".log")?.parse().ok());
        let start: i64 = bases.max().unwrap();
        log.update_high_watermark(8).unwrap();
        log.increment_log_start_offset(start).unwrap();
        assert!(log.log_start_is_within_segment());
        log.close(NOW).unwrap();
        drop(log);
        disk.kill();
        let reopen = |log_start_offset| {
            open_with(&disk, |options, config| {
                config.segment_bytes = 300;
                options.clean = true;
                options.recovery_point = 8;
                options.log_start_offset = log_start_offset;
            })
        };
        let mut log = reopen(start);
        log.update_high_watermark(8).unwrap();
        assert!(log.delete_old_segments(NOW).unwrap() > 0);
        assert!(!log.log_start_is_within_segment());
        log.close(NOW).unwrap();
        drop(log);
        disk.crash();
        assert_eq!(reopen(0).log_start_offset(), start, "seed {seed}: deleted segments reappeared");
    }
}

#[test]
fn log_start_stays_in_the_checkpoint_if_deleting_segments_fails() {
    for stop in 0.. {
        let disk = disk(1);
        let mut log = small_segments(&disk, 0);
        (0..8).for_each(|_| append_in(&mut log, 0));
        log.update_high_watermark(8).unwrap();
        let start = log.closed_segments(0).next().unwrap().next_offset;
        log.increment_log_start_offset(start).unwrap();
        disk.stop_after(stop);
        if log.delete_old_segments(NOW).is_ok() {
            assert!(!log.log_start_needs_checkpoint());
            break;
        }
        assert!(log.log_start_needs_checkpoint(), "after {stop} operations");
    }
}

/// The log's first flush fails while syncing `partition.metadata`.
#[test]
fn topic_id_of_failed_sync_is_written_again() {
    let topic_id = Uuid::from_halves(1, 2);
    for seed in 0..100 {
        let disk = disk(seed);
        let mut log = open(&disk);
        log.assign_topic_id(topic_id).unwrap();
        append_in(&mut log, 0);
        let file = Path::new(DIRECTORY).join("partition.metadata");
        disk.set_faults_under(&file, Faults { sync_error_one_in: 1, ..Faults::default() });
        log.flush(NOW).unwrap_err();
        drop(log);
        disk.kill();
        let mut log = open(&disk);
        // If the ID is not in the page cache either, the broker assigns it again.
        let is_known = log.topic_id().is_some();
        append_in(&mut log, 0);
        log.flush(NOW).unwrap();
        drop(log);
        disk.crash();
        assert_eq!(open(&disk).topic_id().is_some(), is_known, "seed {seed}");
    }
}

#[test]
fn recovery_marker_exists_during_a_sync() {
    let disk = disk(1);
    let mut log = small_segments(&disk, 0);
    (0..2).for_each(|_| append_in(&mut log, 0));
    let in_progress = log.prepare_flush().unwrap().expect("something to sync");
    assert!(has_recovery_marker(&disk));
    log.truncate_to(1, NOW).unwrap();
    assert!(
        has_recovery_marker(&disk),
        "the truncation's sync says nothing about the flush in progress"
    );
    log.finish_flush(in_progress.run(), NOW).unwrap();
    assert!(!has_recovery_marker(&disk));
    append_in(&mut log, 1);
    let in_progress = log.prepare_flush().unwrap().expect("something to sync");
    append_in(&mut log, 1);
    log.flush(NOW).unwrap();
    assert!(has_recovery_marker(&disk), "the first flush may still fail");
    log.finish_flush(in_progress.run(), NOW).unwrap();
    assert!(!has_recovery_marker(&disk));
    // An abandoned flush is no longer in progress.
    append_in(&mut log, 1);
    drop(log.prepare_flush().unwrap().expect("something to sync"));
    assert!(has_recovery_marker(&disk));
    log.close(NOW).unwrap();
    assert!(!has_recovery_marker(&disk));
}
