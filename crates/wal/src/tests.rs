//! Tests for WAL recovery in isolation. Tests that involve logs are in `ottla-log`.
use std::path::Path;
use std::sync::Arc;

use ottla_ids::LeaderEpoch;
use ottla_wire::{TopicIdPartition, Uuid};
use ottla_world::Disk;
use ottla_world::memory::MemoryDisk;

use super::*;

const DIRECTORY: &str = "/data";
const DIRECTORY_ID: Uuid = Uuid::from_halves(7, 7);
const KEY: TopicIdPartition = TopicIdPartition { topic_id: Uuid::ONE, partition: 0 };
const SMALL: WalSize = WalSize { files: 2, file_bytes: 4 * 4096 };

fn disk(seed: u64) -> MemoryDisk {
    let disk = MemoryDisk::new(seed);
    disk.create_dir_all(Path::new(DIRECTORY)).expect("the path should be unused");
    disk.sync_dir(Path::new("/")).expect("a healthy disk");
    disk
}

fn read_replay(disk: &MemoryDisk, directory_id: Uuid) -> Replay {
    Replay::read(disk, Path::new(DIRECTORY), directory_id, false).expect("a healthy disk")
}

fn begin(disk: &MemoryDisk) -> Wal {
    let replay = read_replay(disk, DIRECTORY_ID);
    let shared: Arc<dyn Disk> = Arc::new(disk.clone());
    let wal = Wal::new(shared, Path::new(DIRECTORY), DIRECTORY_ID, SMALL, &replay);
    wal.start();
    wal
}

/// Appends one record at `offset`.
fn append(wal: &Wal, offset: i64) {
    let value = format!("record {offset}");
    let append = WalAppend {
        previous_end_offset: offset,
        base_offset: offset,
        last_offset: offset,
        leader_epoch: LeaderEpoch(0),
        truncations: 0,
        records: [value.as_bytes(), b"!"],
    };
    assert!(wal.append(KEY, &append));
}

/// Verifies the records in the planned appends and returns their offsets.
fn planned(replay: &Replay) -> Vec<i64> {
    let Some(plan) = replay.log(KEY) else { return Vec::new() };
    let offset = |append: &PlannedAppend| {
        let records = replay.records(append.records).expect("a healthy disk");
        assert_eq!(records, format!("record {}!", append.base_offset));
        append.base_offset
    };
    plan.appends.iter().map(offset).collect()
}

#[test]
fn replay_finds_only_committed_records() {
    for seed in 0..50 {
        let disk = disk(seed);
        let wal = begin(&disk);
        for offset in 0..6 {
            append(&wal, offset);
            if offset % 2 == 1 {
                let commit = wal.commit();
                assert_eq!(commit.logs[&KEY].end_offset, offset + 1);
            }
        }
        append(&wal, 6);
        disk.crash();
        let replay = read_replay(&disk, DIRECTORY_ID);
        assert_eq!(planned(&replay), [0, 1, 2, 3, 4, 5], "seed {seed}");
        // Starting the WAL again discards the old entries.
        begin(&disk);
        assert!(read_replay(&disk, DIRECTORY_ID).is_empty(), "seed {seed}");
    }
}

#[test]
fn full_wal_waits_for_flushes() {
    let disk = disk(1);
    let wal = begin(&disk);
    let mut end = 0;
    let logs_to_flush = loop {
        append(&wal, end);
        let commit = wal.commit();
        if commit.entries == 0 {
            break commit.logs_to_flush;
        }
        end += 1;
    };
    assert_eq!(logs_to_flush, [KEY]);
    assert_eq!(planned(&read_replay(&disk, DIRECTORY_ID)), (0..end).collect::<Vec<_>>());
    wal.on_flushed(KEY, end);
    assert_eq!(wal.commit().entries, 1);
    disk.crash();
    assert!(planned(&read_replay(&disk, DIRECTORY_ID)).contains(&end));
}

#[test]
fn replay_finds_events_of_a_log() {
    for (event, left, log_start) in [
        (WalEvent::Truncated(1), vec![0], None),
        (WalEvent::LogStartMoved(1), vec![0, 1], Some(1)),
        (WalEvent::FullyTruncated(9), vec![], Some(9)),
        (WalEvent::Removed, vec![], None),
    ] {
        let disk = disk(1);
        let wal = begin(&disk);
        (0..2).for_each(|offset| append(&wal, offset));
        wal.commit();
        wal.append_event(KEY, event);
        wal.commit();
        disk.crash();
        let replay = read_replay(&disk, DIRECTORY_ID);
        assert_eq!(planned(&replay), left, "{event:?}");
        assert_eq!(replay.log(KEY).and_then(|plan| plan.log_start), log_start, "{event:?}");
        // Another directory's WAL is ignored.
        assert!(read_replay(&disk, Uuid::ONE).is_empty());
    }
}

#[test]
fn size_follows_the_volume() {
    let default = WalSize::default();
    assert_eq!(default.fitted_to(1 << 40), default);
    assert_eq!(default.fitted_to(128 << 20).file_bytes, 1 << 20);
    assert_eq!(default.fitted_to(1_000_000_000).file_bytes % 4096, 0);
    assert_eq!(default.fitted_to(0).file_bytes, 64 << 10);
}

#[test]
fn interrupted_removal_never_replays_a_truncated_append() {
    for (seed, stop) in (0..10).flat_map(|seed| (0..6).map(move |stop| (seed, stop))) {
        let disk = disk(seed);
        let wal = begin(&disk);
        // The first file has three appends, and the second has their truncation.
        for offset in 0..3 {
            append(&wal, offset);
            wal.commit();
        }
        wal.append_event(KEY, WalEvent::Truncated(0));
        wal.commit();
        wal.on_flushed(KEY, 0);
        disk.stop_after(stop);
        let _ = wal.close();
        disk.crash();
        assert_eq!(planned(&read_replay(&disk, DIRECTORY_ID)), [], "seed {seed}, stop {stop}");
    }
}

#[test]
fn extracted_entries_equal_the_original_ones() {
    let disk = disk(1);
    let wal = begin(&disk);
    (0..3).for_each(|offset| append(&wal, offset));
    wal.append_event(KEY, WalEvent::Truncated(2));
    wal.append_event(KEY, WalEvent::LogStartMoved(1));
    wal.commit();
    let directory = Path::new("/data/log");
    disk.create_dir_all(directory).expect("an unused name");
    disk.sync_dir(Path::new(DIRECTORY)).expect("a healthy disk");
    read_replay(&disk, DIRECTORY_ID).extract(&[KEY], &disk, directory).expect("a healthy disk");
    disk.crash();
    let copy = Replay::read(&disk, directory, DIRECTORY_ID, false).expect("a healthy disk");
    assert_eq!(planned(&copy), [0, 1]);
    assert_eq!(copy.log(KEY).and_then(|plan| plan.log_start), Some(1));
    assert!(copy.needs_markers());
}
