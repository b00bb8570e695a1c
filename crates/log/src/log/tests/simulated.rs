//! Regression tests for bugs found with the simulated disk.
use ottla_ids::LeaderEpoch;
use ottla_wire::Uuid;
use ottla_world::OpenMode;
use ottla_world::memory::{Faults, MemoryDisk};

use super::*;

pub(super) fn disk(seed: u64) -> MemoryDisk {
    crate::fixture::disk(seed).with_ordered_directory_ops()
}

#[test]
fn truncated_segment_keeps_its_largest_timestamp() {
    let disk = disk(1);
    let mut log = open(&disk);
    // The first batch has no index entry.
    for timestamp in [NOW + 5000, NOW] {
        append(&mut log, batch(&[timestamp]));
    }
    log.truncate_to(1, NOW).unwrap();
    append(&mut log, batch(&[NOW + 1000]));
    let found = log.offset_for_timestamp(NOW + 4000).unwrap();
    assert_eq!(found.map(|found| found.offset), Some(0));
}

#[test]
fn gap_at_segment_end_is_not_a_torn_tail() {
    let disk = disk(1);
    let mut log = open_with(&disk, |_, config| config.segment_bytes = 200);
    for base_offset in [0, 5, 10, 20, 30] {
        let options =
            BatchOptions { base_offset, partition_leader_epoch: 0, ..BatchOptions::default() };
        log.append_as_follower(batch_with(options, &[NOW]), LeaderEpoch(0), NOW).unwrap();
    }
    assert!(log.segment_count() > 1);
    log.truncate_to(20, NOW).unwrap();
    log.roll(NOW).unwrap();
    append(&mut log, batch(&[NOW]));
    let expected = ranges(&log, 0);
    drop(log);
    disk.kill();
    assert_eq!(ranges(&open(&disk), 0), expected);
}

#[test]
fn flush_syncs_directory_entries_of_a_pending_flush() {
    for seed in 0..30 {
        let disk = disk(seed);
        let mut log = open(&disk);
        append(&mut log, batch(&[NOW]));
        let never_run = log.prepare_flush().unwrap();
        append(&mut log, batch(&[NOW]));
        log.flush(NOW).unwrap();
        drop((never_run, log));
        disk.crash();
        assert_eq!(open(&disk).log_end_offset(), 2, "seed {seed}");
    }
}

#[test]
fn flush_syncs_directory_entries_after_a_kill() {
    for seed in 0..30 {
        let disk = disk(seed);
        append(&mut open(&disk), batch(&[NOW]));
        disk.kill();
        let mut log = open(&disk);
        append(&mut log, batch(&[NOW]));
        log.flush(NOW).unwrap();
        drop(log);
        disk.crash();
        assert_eq!(open(&disk).log_end_offset(), 2, "seed {seed}");
    }
}

#[test]
fn truncated_records_do_not_come_back() {
    for seed in 0..60 {
        let disk = disk(seed);
        let mut log = open_with(&disk, |_, config| config.segment_bytes = 200);
        for _ in 0..6 {
            append(&mut log, batch(&[NOW]));
        }
        log.flush(NOW).unwrap();
        log.truncate_to(1, NOW).unwrap();
        log.append(batch(&[NOW]), AppendOrigin::Client, leader(7)).unwrap();
        drop(log);
        disk.crash();
        let log = open(&disk);
        assert!([1, 2].contains(&log.log_end_offset()), "seed {seed}");
        let is_new = log.epoch_for_offset(1) == Some(LeaderEpoch(7));
        assert!(log.log_end_offset() == 1 || is_new, "seed {seed}: an old record reappeared");
    }
}

#[test]
fn padding_in_closed_segment_is_not_a_torn_tail() {
    let disk = disk(1);
    let mut log = open(&disk);
    append(&mut log, batch(&[NOW]));
    log.roll(NOW).unwrap();
    append(&mut log, batch(&[NOW]));
    drop(log);
    disk.kill();
    let path = Path::new(DIRECTORY).join("00000000000000000000.log");
    disk.open(&path, OpenMode::Write).unwrap().set_len(10_000).unwrap();
    assert_eq!(ranges(&open(&disk), 0), [(0, 0), (1, 1)]);
}

#[test]
fn segment_closed_after_its_flush_is_synced_by_the_next() {
    for (seed, has_gap) in (0..30).flat_map(|seed| [(seed, false), (seed, true)]) {
        let disk = disk(seed);
        let mut log = open_with(&disk, |_, config| config.preallocate = true);
        append(&mut log, batch(&[NOW + 7]));
        if has_gap {
            let options = BatchOptions {
                base_offset: 5,
                partition_leader_epoch: 0,
                ..BatchOptions::default()
            };
            log.append_as_follower(batch_with(options, &[NOW]), LeaderEpoch(0), NOW).unwrap();
            log.truncate_to(5, NOW).unwrap();
        }
        log.flush(NOW).unwrap();
        log.roll(NOW).unwrap();
        append(&mut log, batch(&[NOW]));
        log.flush(NOW).unwrap();
        let recovery_point = log.recovery_point();
        let expected = ranges(&log, 0);
        drop(log);
        disk.crash();
        let log = open_with(&disk, |options, _| options.recovery_point = recovery_point);
        assert_eq!(ranges(&log, 0), expected, "seed {seed}, {has_gap}");
        let found = log.offset_for_timestamp(NOW + 7).unwrap();
        assert_eq!(found.map(|found| found.offset), Some(0), "seed {seed}, {has_gap}");
    }
}

#[test]
fn snapshot_of_lost_records_is_ignored() {
    let disk = disk(1);
    let mut log = open(&disk);
    append(&mut log, produced(1, 0, 0, 3));
    log.roll(NOW).unwrap();
    let path = Path::new(DIRECTORY).join("00000000000000000003.snapshot");
    let stale = ottla_world::disk::read_file(&disk, &path, 1 << 20).unwrap();
    drop(log);
    disk.kill();
    let mut log = open(&disk);
    log.truncate_to(0, NOW).unwrap();
    append(&mut log, produced(2, 0, 0, 3));
    drop(log);
    disk.kill();
    ottla_world::disk::replace_file(&disk, &path, &stale).unwrap();
    let producers: Vec<i64> =
        open(&disk).active_producers().iter().map(|producer| producer.producer_id).collect();
    assert_eq!(producers, [2]);
}

#[test]
fn flush_syncs_topic_id_of_killed_process() {
    let topic_id = Uuid::from_halves(1, 2);
    for seed in 0..30 {
        let disk = disk(seed);
        open(&disk).assign_topic_id(topic_id).unwrap();
        disk.kill();
        let mut log = open(&disk);
        append(&mut log, batch(&[NOW]));
        log.flush(NOW).unwrap();
        drop(log);
        disk.crash();
        assert_eq!(open(&disk).topic_id(), Some(topic_id), "seed {seed}");
    }
}

#[test]
fn interrupted_rebuild_of_epochs_is_repeated() {
    let recover = |disk: &MemoryDisk| {
        let mut options = OpenLogOptions::new(DIRECTORY, Arc::new(small()), NOW);
        options.recovery_point = 12;
        Log::open(Arc::new(disk.clone()), options)
    };
    for seed in 0..6 {
        let mut stop = 0;
        loop {
            let disk = disk(seed);
            let mut log = open_with(&disk, |_, config| config.segment_bytes = 200);
            for epoch in 0..12 {
                log.append(batch(&[NOW]), AppendOrigin::Client, leader(epoch)).unwrap();
            }
            log.flush(NOW).unwrap();
            drop(log);
            disk.kill();
            let path = Path::new(DIRECTORY).join("leader-epoch-checkpoint");
            ottla_world::disk::replace_file(&disk, &path, b"").unwrap();
            disk.stop_after(stop);
            let is_complete = recover(&disk).is_ok();
            disk.crash();
            let log = recover(&disk).unwrap();
            let epochs: Vec<Option<LeaderEpoch>> =
                (0..12).map(|at| log.epoch_for_offset(at)).collect();
            assert_eq!(
                epochs,
                (0..12).map(LeaderEpoch).map(Some).collect::<Vec<_>>(),
                "seed {seed}, stop {stop}"
            );
            if is_complete {
                break;
            }
            stop += 1;
        }
        assert!(stop > 3, "the machine stopped only {stop} times");
    }
}

/// Writes and flushes several segments, with an aborted transaction in the first. Returns the log
/// end offset.
fn with_aborted(disk: &MemoryDisk) -> i64 {
    let mut log = open(disk);
    append(&mut log, batch_with(in_transaction(5, 0), &[NOW]));
    log.append(marker(5, false), AppendOrigin::Coordinator, leader(0)).unwrap();
    for _ in 0..3 {
        log.roll(NOW).unwrap();
        append(&mut log, batch(&[NOW]));
    }
    log.flush(NOW).unwrap();
    log.recovery_point()
}

fn aborted(log: &mut Log) -> usize {
    log.update_high_watermark(log.log_end_offset()).unwrap();
    let isolation = Isolation::TransactionCommitted;
    let read = log.read(ReadOptions { isolation, ..everything(0) }).unwrap();
    read.aborted_transactions.unwrap().len()
}

#[test]
fn indexes_rebuilt_before_the_recovery_point_are_synced() {
    for seed in 0..30 {
        let disk = disk(seed);
        let recovery_point = with_aborted(&disk);
        let reopen = || open_with(&disk, |options, _| options.recovery_point = recovery_point);
        disk.kill();
        disk.remove_file(&Path::new(DIRECTORY).join("00000000000000000000.index")).unwrap();
        let mut log = reopen();
        append(&mut log, batch(&[NOW]));
        log.flush(NOW).unwrap();
        drop(log);
        disk.crash();
        assert_eq!(aborted(&mut reopen()), 1, "seed {seed}");
    }
}

#[test]
fn torn_transaction_index_is_rebuilt() {
    let disk = disk(1);
    let recovery_point = with_aborted(&disk);
    disk.kill();
    let path = Path::new(DIRECTORY).join("00000000000000000000.txnindex");
    disk.open(&path, OpenMode::Write).unwrap().set_len(20).unwrap();
    let mut log = open_with(&disk, |options, _| options.recovery_point = recovery_point);
    assert_eq!(aborted(&mut log), 1);
}

#[test]
fn log_reports_offsets_after_failed_full_truncation() {
    let disk = disk(1);
    let mut log = open(&disk);
    append(&mut log, batch(&[NOW]));
    disk.set_faults(Faults { directory_error_one_in: 1, ..Faults::default() });
    log.truncate_fully_and_start_at(5, NOW).unwrap_err();
    assert!(log.is_offline() && !log.has_padding());
    assert!(!log.is_flush_due(NOW), "{:?}", log.offsets());
    assert_eq!(log.segment_count(), 1);
}
