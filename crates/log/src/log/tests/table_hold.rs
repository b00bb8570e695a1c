//! Tests retention and compaction for a topic with an Iceberg table.

use ottla_ids::LeaderEpoch;

use super::*;
use crate::names::FileKind;
use crate::{CleanerMemory, CleanupPolicy, TablePosition};

const HOLD_MS: i64 = 60_000;

/// Three segments of four records each, all with the same key and very old timestamps. The segments
/// were last written at [`NOW`].
fn held_log(change: impl FnOnce(&mut LogConfig)) -> Log {
    let disk = MemoryDisk::new(1);
    let mut log = open_with(&disk, |_, config| {
        config.segment_bytes = 90 * 4;
        config.segment_index_bytes = 4096;
        config.retention_ms = -1;
        config.table_hold_ms = HOLD_MS;
        change(config);
    });
    for _ in 0..12 {
        append(&mut log, batch(&[1]));
    }
    log.update_high_watermark(12).unwrap();
    log.flush(NOW).unwrap();
    for base_offset in [0, 4, 8] {
        disk.set_modified(&FileKind::Records.path(Path::new(DIRECTORY), base_offset), NOW).unwrap();
    }
    log
}

fn at(next_offset: i64) -> TablePosition {
    TablePosition { next_offset, last_record: Some((next_offset - 1, LeaderEpoch(0))) }
}

fn start_after_retention(log: &mut Log, now_ms: i64) -> i64 {
    log.delete_old_segments(now_ms).unwrap();
    log.log_start_offset()
}

#[test]
fn retention_waits_for_the_table_until_the_limit() {
    let by_time = held_log(|config| config.retention_ms = 1000);
    let by_size = held_log(|config| config.retention_bytes = 0);
    for (mut log, limit_ms) in [(by_time, NOW + 1000 + HOLD_MS), (by_size, NOW + HOLD_MS)] {
        assert_eq!(start_after_retention(&mut log, limit_ms - 1), 0, "the position is unknown");
        log.set_table_position(at(7));
        assert_eq!(start_after_retention(&mut log, limit_ms - 1), 4);
        log.set_table_position(at(8));
        assert_eq!(start_after_retention(&mut log, limit_ms - 1), 8);
        assert_eq!(start_after_retention(&mut log, limit_ms), 12);
    }
}

#[test]
fn limit_may_be_infinite_and_deleted_records_do_not_wait() {
    let mut log = held_log(|config| {
        config.retention_bytes = 0;
        config.table_hold_ms = -1;
    });
    assert_eq!(start_after_retention(&mut log, NOW * 2), 0);
    log.increment_log_start_offset(4).unwrap();
    assert_eq!(log.delete_old_segments(NOW).unwrap(), 1);
}

#[test]
fn compaction_waits_for_the_table_until_the_limit() {
    let mut log = held_log(|config| {
        config.cleanup_policy = CleanupPolicy { delete: false, compact: true };
        config.min_cleanable_dirty_ratio = 0.0;
    });
    let compacted_to = |log: &mut Log| {
        let plan = log.plan_compaction(NOW).unwrap()?;
        Some(plan.run(log, &CleanerMemory::default(), NOW).unwrap().cleaned_to)
    };
    assert_eq!(compacted_to(&mut log), None);
    log.set_table_position(at(7));
    log.cleaned_to = 8;
    assert_eq!(compacted_to(&mut log), None, "a new table is behind the cleaner");
    log.cleaned_to = 0;
    assert_eq!(compacted_to(&mut log), Some(4));
    let plan = log.plan_compaction(NOW + HOLD_MS).unwrap().unwrap();
    assert_eq!(plan.sources.len(), 2);
}

#[test]
fn records_that_replace_a_truncated_end_wait_for_the_table() {
    let mut log = held_log(|_| {});
    log.set_table_position(at(12));
    assert_eq!(log.table_offset(), 12);
    log.truncate_to(6, NOW).unwrap();
    for _ in 0..8 {
        log.append(batch(&[1]), AppendOrigin::Client, leader(1)).unwrap();
    }
    assert_eq!(log.table_offset(), 6);
}
