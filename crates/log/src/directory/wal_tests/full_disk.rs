//! Tests with too little disk space for some or all of the WAL files.

use std::path::{Path, PathBuf};

use ottla_ids::LeaderEpoch;
use ottla_world::Disk;
use ottla_world::memory::{Faults, MemoryDisk};

use super::{NOW, SMALL, TestDirectory, new_disk, numbered, values};

/// Prevents the WAL file in `slot` from growing.
fn exhaust_space(disk: &MemoryDisk, slot: usize) {
    let faults = Faults { capacity_bytes: 1, ..Faults::default() };
    disk.set_faults_under(&file(slot), faults);
}

fn file(slot: usize) -> PathBuf {
    PathBuf::from(format!("/data/ottla-journal-{slot}"))
}

fn has_file(fixture: &TestDirectory, slot: usize) -> bool {
    fixture.disk.exists(&file(slot)).expect("no disk error")
}

#[test]
fn logs_are_flushed_until_there_is_space_for_a_wal() {
    for slot in 0..2 {
        let mut fixture = TestDirectory::open(&new_disk(1));
        let log = fixture.create(0);
        exhaust_space(&fixture.disk, slot);
        fixture.put(log, 0..5);
        let commit = fixture.commit();
        assert_eq!((commit.rejected_logs.len(), commit.entries, commit.logs.len()), (1, 0, 0));
        assert!(fixture.logs[log].waits_for_flush());
        assert_eq!(fixture.logs[log].durable_end(), 0, "the segment could still lose the data");
        fixture.logs[log].flush(NOW).expect("no disk error");
        assert_eq!(fixture.logs[log].durable_end(), 5);

        fixture.wal.maintain(false);
        fixture.commit();
        assert!(fixture.wal.problem().is_some());
        assert!(!has_file(&fixture, 0) && !has_file(&fixture, 1), "no file is left behind");
        fixture.put(log, 5..6);
        assert!(fixture.logs[log].waits_for_flush());
        fixture.logs[log].flush(NOW).expect("no disk error");

        fixture.disk.set_faults(Faults::default());
        fixture.wal.maintain(false);
        assert_eq!(fixture.wal.problem(), None);
        fixture.put(log, 6..9);
        assert_eq!(fixture.commit().entries, 3);
        assert_eq!(fixture.logs[log].durable_end(), 9);
        assert_eq!(values(&fixture.crash().logs[0]), numbered(0..9));
    }
}

#[test]
fn wal_without_space_for_all_files_uses_fewer() {
    let mut fixture = TestDirectory::open(&new_disk(1));
    let log = fixture.create(0);
    exhaust_space(&fixture.disk, SMALL.files - 1);
    for number in 0..60 {
        fixture.put(log, number..number + 1);
        let commit = fixture.commit();
        assert_eq!(commit.rejected_logs, []);
        if fixture.logs[log].durable_end() == number {
            // The WAL is full: neither file can be reused until the segment is flushed.
            fixture.logs[log].flush(NOW).expect("no disk error");
            fixture.commit();
        }
        assert_eq!(fixture.logs[log].durable_end(), number + 1);
    }
    assert!(fixture.wal.stats().waits > 0);
    assert!(has_file(&fixture, 1) && !has_file(&fixture, 2));
    let fixture = fixture.crash();
    assert_eq!(values(&fixture.logs[0]), numbered(0..60));
}

#[test]
fn wal_leaves_the_last_free_space_to_the_logs() {
    let mut fixture = TestDirectory::open(&new_disk(1));
    let log = fixture.create(0);
    fixture.disk.limit_volume(Path::new("/data"), Some(3 * SMALL.file_bytes));
    fixture.put(log, 0..1);
    assert_eq!(fixture.commit().rejected_logs.len(), 1);
    assert!(!has_file(&fixture, 0));
}

#[test]
fn wal_gives_its_space_back_once_the_logs_have_flushed() {
    for (seed, is_flushed) in (0..20).flat_map(|seed| [(seed, false), (seed, true)]) {
        let mut fixture = TestDirectory::open(&new_disk(seed));
        let log = fixture.create(0);
        fixture.put(log, 0..5);
        fixture.commit();
        fixture.wal.maintain(false);
        assert_eq!(fixture.wal.problem(), None, "the volume has space");
        fixture.disk.limit_volume(Path::new("/data"), Some(SMALL.file_bytes - 1));
        fixture.wal.maintain(false);
        assert_eq!(fixture.commit().logs_to_flush.len(), 1);
        if is_flushed {
            fixture.logs[log].flush(NOW).expect("no disk error");
            fixture.commit();
            // The freed space is not enough to start again.
            fixture.wal.maintain(false);
        }
        assert_eq!(has_file(&fixture, 0), !is_flushed);
        assert_eq!(values(&fixture.crash().logs[0]), numbered(0..5), "seed {seed}");
    }
}

/// Overwriting a block needs space on a copy-on-write file system.
#[test]
fn wal_resumes_after_a_sync_without_space() {
    for seed in 0..20 {
        let mut fixture = TestDirectory::open(&new_disk(seed));
        let log = fixture.create(0);
        fixture.put(log, 0..5);
        fixture.commit();
        let faults = Faults { sync_error_one_in: 1, sync_reports_full: true, ..Faults::default() };
        fixture.disk.set_faults_under(&file(0), faults);
        fixture.put(log, 5..7);
        assert!(fixture.commit().error.is_some());
        assert_eq!(fixture.logs[log].waits_for_flush(), !fixture.logs[log].is_offline());
        fixture.logs[log].flush(NOW).expect("no disk error");
        assert_eq!(fixture.logs[log].durable_end(), 7);
        fixture.disk.set_faults(Faults::default());
        fixture.commit();
        fixture.wal.maintain(false);
        fixture.put(log, 7..8);
        assert_eq!(fixture.commit().entries, 1);
        assert_eq!(values(&fixture.crash().logs[0]), numbered(0..8), "seed {seed}");
    }
}

#[test]
fn records_after_a_truncation_are_not_durable_while_a_replay_would_replace_them() {
    let mut fixture = TestDirectory::open(&new_disk(1));
    let log = fixture.create(0);
    let other = fixture.create(1);
    fixture.put(log, 0..5);
    fixture.put(other, 0..1);
    fixture.commit();
    fixture.wal.maintain(true);
    fixture.logs[log].truncate_to(3, NOW).expect("no disk error");
    fixture.append(log, LeaderEpoch(1), "new");
    fixture.logs[log].flush(NOW).expect("no disk error");
    assert_eq!(fixture.commit().truncated_logs, []);
    assert_eq!(fixture.logs[log].durable_end(), 3, "the other log still needs the WAL");
    fixture.logs[other].flush(NOW).expect("no disk error");
    assert_eq!(fixture.commit().truncated_logs.len(), 1);
    assert_eq!(fixture.logs[log].durable_end(), 4);
    assert_eq!(values(&fixture.crash().logs[0])[3..], [(3, "new".to_owned())]);
}
