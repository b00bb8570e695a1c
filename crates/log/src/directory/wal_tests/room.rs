//! Tests with too little disk space for some or all of the WAL files.

use std::path::PathBuf;

use ottla_world::Disk;
use ottla_world::memory::Faults;

use super::{NOW, SMALL, TestDirectory, new_disk, numbered, values};

/// Prevents the WAL file in `slot` from growing.
fn no_room(disk: &ottla_world::memory::MemoryDisk, slot: usize) {
    let faults = Faults { capacity_bytes: 1, ..Faults::default() };
    disk.set_faults_under(&file(slot), faults);
}

fn file(slot: usize) -> PathBuf {
    PathBuf::from(format!("/data/ottla-journal-{slot}"))
}

fn has_file(place: &TestDirectory, slot: usize) -> bool {
    place.disk.exists(&file(slot)).expect("a disk that works")
}

#[test]
fn logs_are_flushed_without_room_for_a_journal() {
    for slot in 0..2 {
        let mut place = TestDirectory::open(&new_disk(1));
        let log = place.create(0);
        no_room(&place.disk, slot);
        place.put(log, 0..5);
        let commit = place.commit();
        assert_eq!(commit.refused, [place.logs[log].journal_key().expect("it has an id")]);
        assert_eq!((commit.entries, commit.logs.len()), (0, 0));
        place.logs[log].not_journaled();
        assert!(place.logs[log].waits_for_flush());
        assert_eq!(place.logs[log].durable_end(), 0, "the segment may lose it");
        assert!(!has_file(&place, 0) && !has_file(&place, 1), "what there was is taken back");
        place.logs[log].flush(NOW).expect("a disk that works");
        assert_eq!(place.logs[log].durable_end(), 5);
        // Without disk space, the WAL accepts no entries.
        place.put(log, 5..7);
        assert!(place.logs[log].waits_for_flush());
        place.logs[log].truncate_to(6, NOW).expect("a disk that works");
        assert!(place.commit().refused.is_empty());
        assert!(!place.journal.has_failed());
        place.journal.close().expect("nothing to void");
        let place = place.kill();
        assert_eq!(values(&place.logs[0]), numbered(0..6));
        let place = place.crash();
        assert_eq!(values(&place.logs[0])[..5], numbered(0..5)[..]);
        // The WAL is recreated once there is space.
        place.disk.set_faults(Faults::default());
        let mut place = place.kill();
        let end = place.logs[0].log_end_offset();
        place.logs[0].flush(NOW).expect("a disk that works");
        place.put(0, end..end + 1);
        place.commit();
        assert_eq!(place.logs[0].durable_end(), end + 1);
        assert!(has_file(&place, 0));
    }
}

#[test]
fn journal_without_room_for_all_files_uses_fewer() {
    let mut place = TestDirectory::open(&new_disk(1));
    let log = place.create(0);
    no_room(&place.disk, SMALL.files - 1);
    for number in 0..60 {
        place.put(log, number..number + 1);
        let commit = place.commit();
        assert_eq!(commit.refused, []);
        if place.logs[log].durable_end() == number {
            // The WAL is full: neither file can be reused until the segment is flushed.
            place.logs[log].flush(NOW).expect("a disk that works");
            place.commit();
        }
        assert_eq!(place.logs[log].durable_end(), number + 1);
    }
    assert!(place.journal.stats().waits > 0);
    assert!(has_file(&place, 1) && !has_file(&place, 2));
    let place = place.crash();
    assert_eq!(values(&place.logs[0]), numbered(0..60));
}

#[test]
fn oversized_journal_is_restored_from_and_removed() {
    let mut place = TestDirectory::open(&new_disk(3));
    let log = place.create(0);
    place.put(log, 0..5);
    place.commit();
    let disk = place.leave();
    disk.crash();
    disk.remove_file(&file(1)).expect("it was made ahead");
    no_room(&disk, 1);
    let place = TestDirectory::open(&disk);
    assert_eq!(values(&place.logs[0]), numbered(0..5));
    assert!(!has_file(&place, 0) && !has_file(&place, 1));
    let mut place = place.crash();
    assert_eq!(values(&place.logs[0]), numbered(0..5), "removed after it was restored");
    place.put(0, 5..6);
    assert_eq!(place.commit().entries, 1, "the disk has room again");
}

#[test]
fn journal_starts_once_there_is_room() {
    let mut place = TestDirectory::open(&new_disk(1));
    let log = place.create(0);
    assert!(
        !place.journal.resume_if_space_available().expect("a disk that works"),
        "it lacks nothing"
    );
    no_room(&place.disk, 1);
    place.put(log, 0..5);
    assert_eq!(place.commit().refused.len(), 1);
    place.logs[log].not_journaled();
    place.logs[log].flush(NOW).expect("a disk that works");
    // There is still no space, so no files are left behind and no entries are submitted.
    assert!(!place.journal.resume_if_space_available().expect("a disk that works"));
    assert!(!has_file(&place, 0) && !has_file(&place, 1));
    place.put(log, 5..6);
    assert!(place.logs[log].waits_for_flush());
    place.logs[log].flush(NOW).expect("a disk that works");
    place.disk.set_faults(Faults::default());
    assert!(place.journal.resume_if_space_available().expect("a disk that works"));
    assert!(
        !place.journal.resume_if_space_available().expect("a disk that works"),
        "it has one now"
    );
    place.put(log, 6..9);
    let commit = place.commit();
    assert_eq!((commit.refused.len(), commit.entries), (0, 3));
    assert_eq!(place.logs[log].durable_end(), 9);
    let place = place.crash();
    assert_eq!(values(&place.logs[0]), numbered(0..9), "the journal has what the segment lost");
}
