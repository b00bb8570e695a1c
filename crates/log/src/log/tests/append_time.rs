//! Tests for retention that counts from the time at which records were produced.
use ottla_ids::LeaderEpoch;

use super::*;

const RETENTION_MS: i64 = 1000;
const OLD: i64 = NOW - 30 * RETENTION_MS;

/// Opens a log with four batches per segment. The disk dates its files `NOW`.
fn open_small(disk: &MemoryDisk, retention_ms: i64) -> Log {
    open_with(disk, |_, config| {
        config.segment_bytes = 90 * 4;
        config.segment_index_bytes = 4096;
        config.retention_ms = retention_ms;
        config.append_hold_ms = Some(RETENTION_MS);
    })
}

fn new_disk() -> MemoryDisk {
    MemoryDisk::new(1).with_file_time(NOW)
}

/// Returns twelve batches with old timestamps, from offset 0 on.
fn old_batches(timestamp: i64) -> impl Iterator<Item = Bytes> {
    (0..12).map(move |base_offset| {
        let options =
            BatchOptions { base_offset, partition_leader_epoch: 0, ..BatchOptions::default() };
        batch_with(options, &[timestamp])
    })
}

fn start_after_retention(log: &mut Log, now_ms: i64) -> i64 {
    log.update_high_watermark(12).unwrap();
    log.delete_old_segments(now_ms).unwrap();
    log.log_start_offset()
}

#[test]
fn old_timestamps_are_held_after_the_append_unless_the_limit_is_shorter() {
    for (retention_ms, start) in [(RETENTION_MS - 1, 12), (RETENTION_MS, 0), (4 * RETENTION_MS, 0)]
    {
        let mut log = open_small(&new_disk(), retention_ms);
        for _ in 0..12 {
            append(&mut log, batch(&[OLD]));
        }
        assert_eq!(start_after_retention(&mut log, NOW + RETENTION_MS), start);
        assert_eq!(start_after_retention(&mut log, NOW + RETENTION_MS + 1), 12);
    }
}

#[test]
fn copied_segments_expire_by_their_timestamps_and_replicated_ones_do_not() {
    for (leader_high_watermark, start, start_after_restart) in [(0, 0, 0), (6, 4, 4), (12, 12, 8)] {
        for (restarts, expected) in [(false, start), (true, start_after_restart)] {
            let disk = new_disk();
            let mut log = open_small(&disk, RETENTION_MS);
            for records in old_batches(OLD) {
                log.append_replicated(records, LeaderEpoch(0), leader_high_watermark, NOW).unwrap();
            }
            if restarts {
                log.flush(NOW).unwrap();
                drop(log);
                log = open_small(&disk, RETENTION_MS);
            }
            assert_eq!(start_after_retention(&mut log, NOW), expected, "{leader_high_watermark}");
        }
    }
}

#[test]
fn copy_of_a_backfill_is_held_after_the_copy() {
    for restarts in [false, true] {
        let disk = new_disk();
        let mut log = open_small(&disk, RETENTION_MS);
        for records in old_batches(NOW - 2 * 24 * 60 * 60 * 1000) {
            log.append_fetched(records, LeaderEpoch(0), NOW).unwrap();
        }
        if restarts {
            log.flush(NOW).unwrap();
            drop(log);
            log = open_small(&disk, RETENTION_MS);
        }
        assert_eq!(start_after_retention(&mut log, NOW + RETENTION_MS), 0);
        assert_eq!(start_after_retention(&mut log, NOW + RETENTION_MS + 1), 12);
    }
}
