//! Tests with too little disk space for some or all of the WAL files.

use std::path::PathBuf;

use ottla_world::Disk;
use ottla_world::memory::Faults;

use super::{NOW, SMALL, TestDirectory, new_disk, numbered, values};

/// Prevents the WAL file in `slot` from growing.
fn exhaust_space(disk: &ottla_world::memory::MemoryDisk, slot: usize) {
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
fn logs_are_flushed_without_space_for_a_wal() {
    for slot in 0..2 {
        let mut fixture = TestDirectory::open(&new_disk(1));
        let log = fixture.create(0);
        exhaust_space(&fixture.disk, slot);
        fixture.put(log, 0..5);
        let commit = fixture.commit();
        assert_eq!(
            commit.rejected_logs,
            [fixture.logs[log].wal_key().expect("the log has a topic ID")]
        );
        assert_eq!((commit.entries, commit.logs.len()), (0, 0));
        fixture.logs[log].on_wal_rejected();
        assert!(fixture.logs[log].waits_for_flush());
        assert_eq!(fixture.logs[log].durable_end(), 0, "the segment could still lose the data");
        assert!(
            !has_file(&fixture, 0) && !has_file(&fixture, 1),
            "partially allocated files are removed"
        );
        fixture.logs[log].flush(NOW).expect("no disk error");
        assert_eq!(fixture.logs[log].durable_end(), 5);
        // Without disk space, the WAL accepts no entries.
        fixture.put(log, 5..7);
        assert!(fixture.logs[log].waits_for_flush());
        fixture.logs[log].truncate_to(6, NOW).expect("no disk error");
        assert!(fixture.commit().rejected_logs.is_empty());
        assert!(!fixture.wal.has_failed());
        fixture.wal.close().expect("nothing to invalidate");
        let fixture = fixture.kill();
        assert_eq!(values(&fixture.logs[0]), numbered(0..6));
        let fixture = fixture.crash();
        assert_eq!(values(&fixture.logs[0])[..5], numbered(0..5)[..]);
        // The WAL is recreated once there is space.
        fixture.disk.set_faults(Faults::default());
        let mut fixture = fixture.kill();
        let end = fixture.logs[0].log_end_offset();
        fixture.logs[0].flush(NOW).expect("no disk error");
        fixture.put(0, end..end + 1);
        fixture.commit();
        assert_eq!(fixture.logs[0].durable_end(), end + 1);
        assert!(has_file(&fixture, 0));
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
fn oversized_wal_is_restored_from_and_removed() {
    let mut fixture = TestDirectory::open(&new_disk(3));
    let log = fixture.create(0);
    fixture.put(log, 0..5);
    fixture.commit();
    let disk = fixture.into_disk();
    disk.crash();
    disk.remove_file(&file(1)).expect("the file was preallocated");
    exhaust_space(&disk, 1);
    let fixture = TestDirectory::open(&disk);
    assert_eq!(values(&fixture.logs[0]), numbered(0..5));
    assert!(!has_file(&fixture, 0) && !has_file(&fixture, 1));
    let mut fixture = fixture.crash();
    assert_eq!(values(&fixture.logs[0]), numbered(0..5), "removed after it was restored");
    fixture.put(0, 5..6);
    assert_eq!(fixture.commit().entries, 1, "the disk has free space again");
}

#[test]
fn wal_starts_once_there_is_space() {
    let mut fixture = TestDirectory::open(&new_disk(1));
    let log = fixture.create(0);
    assert!(!fixture.wal.resume_if_space_available().expect("no disk error"), "nothing to resume");
    exhaust_space(&fixture.disk, 1);
    fixture.put(log, 0..5);
    assert_eq!(fixture.commit().rejected_logs.len(), 1);
    fixture.logs[log].on_wal_rejected();
    fixture.logs[log].flush(NOW).expect("no disk error");
    // There is still no space, so no files are left behind and no entries are submitted.
    assert!(!fixture.wal.resume_if_space_available().expect("no disk error"));
    assert!(!has_file(&fixture, 0) && !has_file(&fixture, 1));
    fixture.put(log, 5..6);
    assert!(fixture.logs[log].waits_for_flush());
    fixture.logs[log].flush(NOW).expect("no disk error");
    fixture.disk.set_faults(Faults::default());
    assert!(fixture.wal.resume_if_space_available().expect("no disk error"));
    assert!(
        !fixture.wal.resume_if_space_available().expect("no disk error"),
        "the WAL has already resumed"
    );
    fixture.put(log, 6..9);
    let commit = fixture.commit();
    assert_eq!((commit.rejected_logs.len(), commit.entries), (0, 3));
    assert_eq!(fixture.logs[log].durable_end(), 9);
    let fixture = fixture.crash();
    assert_eq!(values(&fixture.logs[0]), numbered(0..9), "the WAL restores what the segment lost");
}
