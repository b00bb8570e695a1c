//! Tests for logs with records in remote storage.
use std::path::Path;

use ottla_ids::LeaderEpoch;
use ottla_world::Disk;
use ottla_world::memory::MemoryDisk;

use super::recovery::overwrite;
use super::{DIRECTORY, NOW, append, batch, everything, leader, names, open, open_with, produced};
use crate::fixture::disk;
use crate::{AppendOrigin, EpochEnd, EpochStart, Log, ReadError, TieringConfig};

fn tiering() -> Option<TieringConfig> {
    Some(TieringConfig { local_retention_ms: 1000, ..TieringConfig::default() })
}

/// Creates segments at 0, 2, 4 and 6, each with a different producer and epoch. The log end offset
/// is 8.
fn written(disk: &MemoryDisk) -> Log {
    let mut log = open(disk);
    for epoch in 0..4 {
        log.roll(NOW).unwrap();
        log.append(produced(epoch.into(), 0, 0, 2), AppendOrigin::Client, leader(epoch)).unwrap();
    }
    log.update_high_watermark(8).unwrap();
    log
}

/// Like `written`, but offsets 0 to 3 are only in remote storage.
fn tiered(disk: &MemoryDisk) -> Log {
    let mut log = written(disk);
    log.set_tiering(tiering()).unwrap();
    log.set_highest_remote_offset(4);
    assert_eq!(log.delete_old_segments(NOW + 2000).unwrap(), 2);
    log
}

fn starts(log: &Log) -> (i64, i64) {
    (log.log_start_offset(), log.local_log_start_offset())
}

#[test]
fn only_remote_segments_leave_the_disk() {
    let mut log = written(&disk(1));
    log.set_tiering(tiering()).unwrap();
    assert_eq!(log.delete_old_segments(i64::MAX).unwrap(), 0, "nothing is known to be remote");
    log.set_highest_remote_offset(2);
    assert_eq!(log.delete_old_segments(NOW + 1000).unwrap(), 0, "not old enough");
    assert_eq!(log.delete_old_segments(i64::MAX).unwrap(), 1);
    assert_eq!(
        (starts(&log), log.offsets().log_start, log.earliest_epoch()),
        ((0, 2), 0, Some(LeaderEpoch(0)))
    );
    let rejected = log.read(everything(1));
    assert!(matches!(rejected, Err(ReadError::OutOfRange { log_start_offset: 0, .. })));
    assert!(log.log_start_needs_checkpoint());
}

#[test]
fn damaged_segment_fails_verification() {
    for (field, position) in [("base offset", 7), ("length", 11), ("epoch", 15), ("records", 65)] {
        let disk = disk(1);
        let closed = written(&disk).closed_segment(2).unwrap().unwrap();
        closed.verify().unwrap();
        overwrite(&disk, "00000000000000000002.log", position, &[0xee]);
        assert!(closed.verify().is_err_and(|error| error.is_damaged_segment()), "{field}");
    }
}

#[test]
fn active_segment_past_its_retention_is_closed_to_be_copied() {
    let mut log = tiered(&disk(1));
    log.set_highest_remote_offset(5);
    log.delete_old_segments(NOW + 2000).unwrap();
    let closed: Vec<_> =
        log.closed_segments(0).map(|each| each.base_offset..each.next_offset).collect();
    assert_eq!((closed.len(), closed[0].clone()), (1, 6..8));
}

#[test]
fn log_start_is_raised_within_remote_and_local_records() {
    let mut log = tiered(&disk(1));
    for (offset, expected, epoch) in [(3, (3, 4), 1), (4, (4, 4), 2), (7, (7, 7), 3)] {
        assert!(log.increment_log_start_offset(offset).unwrap());
        assert_eq!(starts(&log), expected);
        assert_eq!(
            log.leader_epochs()[0],
            EpochStart { leader_epoch: LeaderEpoch(epoch), start_offset: offset }
        );
    }
}

#[test]
fn log_that_is_opened_without_its_settings_hides_remote_records_and_keeps_them() {
    let disk = disk(1);
    tiered(&disk).close(NOW).unwrap();
    let mut log = open_with(&disk, |options, _| options.clean = true);
    log.set_tiering(None).unwrap();
    assert_eq!(
        (starts(&log), log.epoch_for_offset(3), log.earliest_epoch()),
        ((4, 4), None, Some(LeaderEpoch(2)))
    );
    assert_eq!(
        log.end_offset_for_epoch(LeaderEpoch(0)),
        Some(EpochEnd { leader_epoch: LeaderEpoch(0), end_offset: 4 })
    );
    log.append(batch(&[NOW]), AppendOrigin::Client, leader(9)).unwrap();
    disk.crash();
    let mut log = open(&disk);
    log.set_tiering(tiering()).unwrap();
    assert_eq!(
        (starts(&log), log.epoch_for_offset(3), log.highest_remote_offset()),
        ((0, 4), Some(LeaderEpoch(1)), None)
    );
    assert_eq!(log.active_producers().len(), 4, "two producers are known only from the snapshot");
}

#[test]
fn tiered_log_has_only_kafkas_files() {
    let disk = disk(1);
    tiered(&disk).close(NOW).unwrap();
    let mut others = names(&disk);
    others.retain(|name| !name.starts_with("0000"));
    assert_eq!(others, ["leader-epoch-checkpoint"]);
}

#[test]
fn truncation_into_remote_records_empties_the_log_at_its_start() {
    let mut log = tiered(&disk(1));
    log.truncate_to(4, NOW).unwrap();
    assert_eq!(
        (starts(&log), log.highest_remote_offset(), log.active_producers().len()),
        ((0, 4), None, 2)
    );
    log.truncate_to(2, NOW).unwrap();
    assert_eq!((starts(&log), log.log_end_offset(), log.latest_epoch()), ((0, 0), 0, None));
}

#[test]
fn closed_segment_has_the_same_producers_without_its_snapshots() {
    let disk = disk(1);
    let log = written(&disk);
    let closed = log.closed_segment(5).unwrap().unwrap();
    assert_eq!(
        closed.leader_epochs(),
        [EpochStart { leader_epoch: LeaderEpoch(2), start_offset: 4 }]
    );
    let indexes = closed.read_indexes().unwrap();
    assert_eq!(indexes.leader_epochs, "0\n3\n0 0\n1 2\n2 4\n");
    for offset in [6, 4, 2] {
        let path = Path::new(DIRECTORY).join(format!("{offset:020}.snapshot"));
        if offset == 6 {
            assert_eq!(
                ottla_world::disk::read_file(&disk, &path, 1000).unwrap(),
                indexes.producer_snapshot
            );
        }
        disk.remove_file(&path).unwrap();
        assert_eq!(closed.read_indexes().unwrap(), indexes, "without the snapshot at {offset}");
    }
    assert!(log.closed_segment(6).unwrap().is_none());
}

#[test]
fn repeated_batches_are_known_when_only_remote_segments_have_them() {
    let disk = disk(1);
    let mut log = open(&disk);
    log.set_tiering(tiering()).unwrap();
    (0..7).for_each(|sequence| _ = append(&mut log, produced(1, 0, sequence, 1)));
    log.roll(NOW).unwrap();
    log.update_high_watermark(7).unwrap();
    log.set_highest_remote_offset(6);
    assert_eq!(log.delete_old_segments(NOW + 2000).unwrap(), 1);
    log.flush(NOW).unwrap();
    drop(log);
    disk.kill();
    let mut restarted = open_with(&disk, |options, _| options.log_start_offset = 0);
    restarted.set_tiering(tiering()).unwrap();
    let mut follower = open(&MemoryDisk::new(2));
    follower.start_after_remote(&restarted.remote_part().unwrap().unwrap(), NOW).unwrap();
    for log in [&mut restarted, &mut follower] {
        for sequence in 2..7 {
            let repeated = append(log, produced(1, 0, sequence, 1));
            assert_eq!((repeated.duplicate, repeated.base_offset), (true, sequence.into()));
        }
    }
}

#[test]
fn damaged_snapshot_of_a_remote_segment_changes_nothing() {
    let mut part = tiered(&disk(1)).remote_part().unwrap().unwrap();
    part.producer_snapshot.truncate(20);
    let mut log = written(&disk(2));
    log.start_after_remote(&part, NOW).unwrap_err();
    assert_eq!((log.is_offline(), log.log_end_offset()), (false, 8));
}
