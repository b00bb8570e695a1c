//! Tests damage in synced segments, which must never be handled as the torn tail of a crash.
use std::collections::BTreeMap;

use ottla_ids::LeaderEpoch;
use ottla_world::OpenMode;
use ottla_world::disk::{read_file, replace_file};

use super::*;
use crate::fixture::disk;
use crate::names::FileKind;
use crate::{CleanerMemory, CleanupPolicy, Result};

/// The log has three segments of four batches, each with two records.
const SEGMENTS: [i64; 3] = [0, 8, 16];
const END: i64 = 24;
const BASE_OFFSET: std::ops::Range<usize> = 0..8;
const LEADER_EPOCH: std::ops::Range<usize> = 12..16;

fn batch_bytes() -> usize {
    batch(&[NOW, NOW]).len()
}

fn closed() -> MemoryDisk {
    let disk = disk(1);
    let mut log = open_with(&disk, |_, config| config.segment_bytes = 4 * batch_bytes() as i32);
    for _ in 0..END / 2 {
        log.append(batch(&[NOW, NOW]), AppendOrigin::Client, leader(3)).unwrap();
    }
    log.close(NOW).unwrap();
    disk
}

fn reopen(disk: &MemoryDisk, clean: bool) -> Result<Log> {
    let mut options = OpenLogOptions::new(DIRECTORY, Arc::new(small()), NOW);
    options.clean = clean;
    options.recovery_point = END;
    options.high_watermark = END;
    Log::open(Arc::new(disk.clone()), options)
}

fn change(disk: &MemoryDisk, segment: i64, edit: impl FnOnce(&mut Vec<u8>)) {
    change_file(disk, FileKind::Records, segment, edit);
}

fn change_file(disk: &MemoryDisk, kind: FileKind, segment: i64, edit: impl FnOnce(&mut Vec<u8>)) {
    let path = kind.path(Path::new(DIRECTORY), segment);
    let mut bytes = read_file(disk, &path, 1 << 20).unwrap();
    edit(&mut bytes);
    replace_file(disk, &path, &bytes).unwrap();
}

fn remove(disk: &MemoryDisk, kind: FileKind, segment: i64) {
    disk.remove_file(&kind.path(Path::new(DIRECTORY), segment)).unwrap();
}

fn contents(disk: &MemoryDisk, suffix: &str) -> BTreeMap<String, Vec<u8>> {
    let read = |name: String| {
        let bytes = read_file(disk, &Path::new(DIRECTORY).join(&name), 1 << 20).unwrap();
        (name, bytes)
    };
    names(disk).into_iter().filter(|name| name.ends_with(suffix)).map(read).collect()
}

fn salvage(disk: &MemoryDisk, clean: bool) -> Log {
    disk.open(&Path::new(DIRECTORY).join("ottla-salvage"), OpenMode::Create).unwrap();
    reopen(disk, clean).unwrap()
}

/// Checks that two startups fail without changing a segment.
#[track_caller]
fn assert_refused(disk: &MemoryDisk, clean: bool, case: &str) {
    let before = contents(disk, ".log");
    for clean in [clean, false] {
        let error = reopen(disk, clean).map(drop).expect_err(case);
        assert!(error.is_damaged_segment(), "{case}: {error}");
        assert!(contents(disk, ".log") == before, "{case}");
    }
}

#[test]
fn damaged_batch_costs_no_other_records() {
    let all = ranges(&reopen(&closed(), true).unwrap(), 0);
    for (number, lost) in all.iter().enumerate() {
        // The base offset, the length, the magic byte, the checksum and the records.
        for (byte, mask) in
            [(0, 0x80), (2, 1), (7, 2), (7, 8), (7, 32), (11, 4), (16, 2), (18, 1), (70, 1)]
        {
            let clean = number % 2 == 0;
            let case = format!("batch {number}, byte {byte}, mask {mask}");
            let segment = SEGMENTS[number / 4];
            let disk = closed();
            change(&disk, segment, |bytes| bytes[number % 4 * batch_bytes() + byte] ^= mask);
            remove(&disk, FileKind::OffsetIndex, segment);
            assert_refused(&disk, clean, &case);
            let mut log = salvage(&disk, false);
            assert_eq!(append(&mut log, batch(&[NOW])).base_offset, END, "{case}");
            let intact = all.iter().filter(|range| *range != lost).copied().chain([(END, END)]);
            assert_eq!(ranges(&log, 0), intact.collect::<Vec<_>>(), "{case}");
        }
    }
}

#[test]
fn offsets_of_lost_synced_records_are_not_assigned_again() {
    let losses: [fn(&MemoryDisk); 4] = [
        |disk| change(disk, 16, |bytes| bytes.truncate(batch_bytes())),
        |disk| change(disk, 16, |bytes| bytes[batch_bytes()..].fill(0)),
        |disk| remove(disk, FileKind::Records, 16),
        |disk| SEGMENTS.iter().for_each(|segment| remove(disk, FileKind::Records, *segment)),
    ];
    for (number, lose) in losses.iter().enumerate() {
        for clean in [false, true] {
            let disk = closed();
            lose(&disk);
            assert_refused(&disk, clean, &format!("loss {number}"));
            assert_eq!(salvage(&disk, clean).log_end_offset(), END);
            assert_eq!(reopen(&disk, false).unwrap().log_end_offset(), END);
        }
    }
}

#[test]
fn damaged_checkpoints_cost_no_records() {
    for (recovery_point, log_start_offset) in [(END + 100, 0), (END, END + 100)] {
        let log = open_with(&closed(), |options, _| {
            options.clean = true;
            options.recovery_point = recovery_point;
            options.log_start_offset = log_start_offset;
        });
        assert_eq!((log.log_start_offset(), log.log_end_offset()), (0, END));
    }
}

#[test]
fn interrupted_index_rebuild_is_repeated() {
    let expected = contents(&closed(), "");
    for operations in 0..80 {
        let disk = closed();
        remove(&disk, FileKind::OffsetIndex, 0);
        disk.stop_after(operations);
        let _ = reopen(&disk, true);
        disk.kill();
        reopen(&disk, true).unwrap();
        assert!(contents(&disk, "") == expected, "{operations}: {:?}", names(&disk));
    }
}

#[test]
fn damaged_leader_epoch_does_not_enter_the_cache() {
    for number in 0..4 {
        let disk = closed();
        change(&disk, 16, |bytes| bytes[number * batch_bytes() + LEADER_EPOCH.start] ^= 1);
        assert_eq!(reopen(&disk, false).unwrap().latest_epoch(), Some(LeaderEpoch(3)));
    }
}

#[test]
fn follower_does_not_copy_damaged_offsets_or_epochs() {
    let all = ranges(&reopen(&closed(), true).unwrap(), 0);
    for number in 1..4 {
        for byte in [BASE_OFFSET.start + 2, BASE_OFFSET.end - 1, LEADER_EPOCH.start] {
            let disk = closed();
            change(&disk, 0, |bytes| bytes[number * batch_bytes() + byte] ^= 0x40);
            let leader = reopen(&disk, true).unwrap();
            let mut follower = log_with(|_| {});
            for _ in 0..3 {
                if let Ok(read) = leader.read(everything(follower.log_end_offset())) {
                    let _ =
                        follower.append_fetched(read.slice.read().unwrap(), LeaderEpoch(3), NOW);
                }
            }
            let copied = ranges(&follower, 0);
            assert!(copied.len() <= number && all.starts_with(&copied), "{number} {byte}");
        }
    }
}

#[test]
fn slice_with_overlapping_batches_is_an_error() {
    let disk = closed();
    change(&disk, 0, |bytes| bytes[batch_bytes() + BASE_OFFSET.end - 1] = 1);
    let slice = reopen(&disk, true).unwrap().read(everything(0)).unwrap().slice;
    assert!(slice.batches().nth(1).unwrap().unwrap_err().is_damaged_segment());
}

fn compact(mut log: Log) -> Result<()> {
    let cleanup_policy = CleanupPolicy { delete: false, compact: true };
    log.update_config(Arc::new(LogConfig { cleanup_policy, ..small() }));
    log.update_high_watermark(END).unwrap();
    log.plan_compaction(NOW)?.unwrap().run(&mut log, &CleanerMemory::default(), NOW).map(drop)
}

#[test]
fn cleaner_does_not_rewrite_damaged_batches() {
    for byte in [BASE_OFFSET.start + 2, LEADER_EPOCH.start, LEADER_EPOCH.end - 1, 70] {
        let damaged = || {
            let disk = closed();
            change(&disk, 8, |bytes| bytes[3 * batch_bytes() + byte] ^= 1);
            disk
        };
        assert!(compact(reopen(&damaged(), true).unwrap()).unwrap_err().is_damaged_segment());
        let disk = damaged();
        let salvaged = salvage(&disk, true);
        if LEADER_EPOCH.contains(&byte) {
            assert!(contents(&disk, ".log") == contents(&closed(), ".log"));
        }
        compact(salvaged).unwrap();
    }
}

#[test]
fn lost_segment_in_the_middle_keeps_the_log_closed() {
    let losses: [fn(&MemoryDisk); 2] =
        [|disk| change(disk, 8, Vec::clear), |disk| remove(disk, FileKind::Records, 8)];
    for lose in losses {
        let disk = closed();
        lose(&disk);
        assert!(reopen(&disk, true).unwrap_err().is_damaged_segment());
        assert_refused(&disk, false, "later startups");
        assert_eq!(ranges(&salvage(&disk, false), 0).len(), 8);
    }
}

#[test]
fn lost_tail_of_a_closed_segment_is_not_skipped() {
    let disk = closed();
    change(&disk, 8, |bytes| bytes.truncate(batch_bytes()));
    let log = reopen(&disk, true).unwrap();
    assert!(log.read(everything(10)).is_err());
    assert!(log.closed_segment(8).unwrap_err().is_damaged_segment());
    assert!(compact(log).unwrap_err().is_damaged_segment());
    assert_eq!(ranges(&salvage(&disk, true), 0).len(), 9);
}

#[test]
fn damaged_timestamps_do_not_affect_retention() {
    type Edit = fn(&mut Vec<u8>);
    let edits: [(FileKind, Edit); 5] = [
        (FileKind::TimeIndex, |bytes| *bytes = vec![0; 12]),
        (FileKind::TimeIndex, |bytes| bytes.truncate(12)),
        (FileKind::TimeIndex, |bytes| bytes[13] ^= 1),
        (FileKind::Records, |bytes| bytes[3 * batch_bytes() + 36] ^= 1),
        (FileKind::Records, |bytes| bytes[3 * batch_bytes() + 37] ^= 1),
    ];
    for (number, (kind, edit)) in edits.into_iter().enumerate() {
        let disk = disk(1);
        let mut log = open(&disk);
        for timestamp in NOW - 3..=NOW {
            append(&mut log, batch(&[timestamp, timestamp]));
        }
        log.roll(NOW).unwrap();
        log.close(NOW).unwrap();
        change_file(&disk, kind, 0, edit);
        let mut log = open_with(&disk, |options, _| options.clean = true);
        log.update_high_watermark(8).unwrap();
        let expiry_ms = NOW + small().retention_ms;
        assert_eq!(log.delete_old_segments(expiry_ms).unwrap(), 0, "{number}");
        assert_eq!(log.delete_old_segments(expiry_ms + 1).unwrap(), 1, "{number}");
    }
}

#[test]
fn transactions_survive_a_corrupt_index_and_lost_snapshots() {
    let disk = disk(1);
    let mut log = open(&disk);
    append(&mut log, batch_with(in_transaction(1, 0), &[NOW]));
    log.append(marker(1, false), AppendOrigin::Coordinator, leader(0)).unwrap();
    append(&mut log, batch_with(in_transaction(2, 0), &[NOW]));
    log.close(NOW).unwrap();
    let expected = contents(&disk, ".txnindex");
    change_file(&disk, FileKind::TransactionIndex, 0, |bytes| bytes[12] ^= 1);
    remove(&disk, FileKind::ProducerSnapshot, 3);
    let mut log = open_with(&disk, |options, _| options.clean = true);
    log.update_high_watermark(3).unwrap();
    assert_eq!(log.last_stable_offset(), 2);
    assert_eq!(contents(&disk, ".txnindex"), expected);
}

#[test]
fn truncation_below_the_high_watermark_leaves_ended_transactions_stable() {
    let mut log = open(&disk(1));
    append(&mut log, batch_with(in_transaction(1, 0), &[NOW]));
    log.append(marker(1, true), AppendOrigin::Coordinator, leader(0)).unwrap();
    append(&mut log, batch_with(in_transaction(2, 0), &[NOW]));
    log.update_high_watermark(3).unwrap();
    log.truncate_to(2, NOW).unwrap();
    assert_eq!(log.last_stable_offset(), 2);
}
