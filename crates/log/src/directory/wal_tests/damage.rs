//! Tests for WAL corruption and disk errors.
use ottla_ids::LeaderEpoch;
use ottla_wire::TopicPartition;
use ottla_world::OpenMode;
use ottla_world::disk::read_exact_at;
use ottla_world::memory::Faults;
use std::io::IoSlice;

use super::*;
use crate::CleanupPolicy;
use crate::checkpoint::write_offsets;
use crate::directory::checkpoints::{LOG_STARTS, RECOVERY_POINTS};

const WAL: &str = "/data/ottla-journal-0";
/// Commit alignment.
const BLOCK_BYTES: u64 = 4096;
const COMMIT_HEADER_BYTES: usize = 48;

/// Returns a disk whose log has lost its records. The WAL still has them, in three commits of one
/// record each.
fn three_commits(seed: u64) -> MemoryDisk {
    let disk = new_disk(seed);
    let mut fixture = TestDirectory::open(&disk);
    let log = fixture.create(0);
    for number in 0..3 {
        fixture.put(log, number..number + 1);
        fixture.commit();
    }
    drop(fixture);
    let records = Path::new("/data/topic-0/00000000000000000000.log");
    disk.open(records, OpenMode::Write).expect("a segment").set_len(0).expect("no disk error");
    disk
}

fn overwrite(disk: &MemoryDisk, position: u64, bytes: &[u8]) {
    let file = disk.open(Path::new(WAL), OpenMode::Write).expect("a WAL file");
    file.write_at(&[IoSlice::new(bytes)], position).expect("no disk error");
}

fn found(disk: &MemoryDisk) -> Vec<(i64, String)> {
    values(&TestDirectory::open(disk).logs[0])
}

#[test]
fn everything_before_a_damaged_commit_is_restored() {
    assert_eq!(found(&three_commits(1)), numbered(0..3));
    let commit = |number: u64| BLOCK_BYTES * (1 + number);
    for (what, position, bytes, left) in [
        ("a flipped bit in records", commit(1) + 166, &[0xff][..], 1),
        ("a flipped bit in a header", commit(2) + 30, &[0xff], 2),
        ("a length of nothing", commit(1) + 4, &[0, 0, 0, 0], 1),
        ("a length beyond the file", commit(1) + 4, &[0x7f, 0xff, 0xff, 0xff], 1),
        ("a length beyond everything", commit(1) + 4, &[0xff, 0xff, 0xff, 0xff], 1),
        ("a length that is a little wrong", commit(1) + 4, &[0, 0, 0, 60], 1),
        ("a torn first commit", commit(0) + 100, &[0; 40], 0),
        ("no header", 0, &[0; 512], 0),
    ] {
        let disk = three_commits(1);
        overwrite(&disk, position, bytes);
        assert_eq!(found(&disk), numbered(0..left), "{what}");
        // The log accepts new appends from that point.
        let mut fixture = TestDirectory::open(&disk);
        fixture.put(0, left..left + 1);
        fixture.logs[0].flush(NOW).expect("no disk error");
        fixture.put(0, left + 1..left + 2);
        fixture.commit();
        let fixture = fixture.crash();
        assert_eq!(values(&fixture.logs[0]), numbered(0..left + 2), "{what}, afterwards");
    }
}

#[test]
fn inconsistent_commit_with_valid_checksum_is_ignored() {
    for wrong_length in [0u32, 1, 57, 3999, u32::MAX] {
        let disk = three_commits(1);
        let file = disk.open(Path::new(WAL), OpenMode::Write).expect("a WAL file");
        let mut commit = vec![0; BLOCK_BYTES as usize];
        read_exact_at(file.as_ref(), &mut commit, 2 * BLOCK_BYTES).expect("a commit");
        let entry_bytes = u32::from_be_bytes(commit[4..8].try_into().expect("four bytes"));
        // The first entry's length.
        let at = COMMIT_HEADER_BYTES + 4;
        commit[at..at + 4].copy_from_slice(&wrong_length.to_be_bytes());
        let end = COMMIT_HEADER_BYTES + entry_bytes as usize;
        let crc = ottla_wire::records::crc32c(&commit[4..end]);
        commit[..4].copy_from_slice(&crc.to_be_bytes());
        overwrite(&disk, 2 * BLOCK_BYTES, &commit);
        let values = found(&disk);
        assert_eq!(values, numbered(0..1), "a length of {wrong_length}");
    }
}

#[test]
fn wal_of_another_directory_is_marked_stray() {
    let disk = three_commits(1);
    let other = Uuid::from_halves(9, 9);
    let mut fixture = TestDirectory::open_as(&disk, other);
    assert_eq!(values(&fixture.logs[0]), []);
    assert!(disk.exists(Path::new("/data/ottla-journal-0-stray")).expect("no disk error"));
    fixture.put(0, 0..1);
    fixture.logs[0].flush(NOW).expect("no disk error");
    drop(fixture);
    // The directory's own WAL now reuses the file number of the foreign WAL.
    let fixture = TestDirectory::open_as(&disk, other);
    assert_eq!(values(&fixture.logs[0]), numbered(0..1));
}

#[test]
fn files_with_other_names_are_left_alone() {
    let disk = three_commits(1);
    for name in ["ottla-journal-", "ottla-journal-01", "ottla-journal-x", "ottla-journal-+1"] {
        disk.open(&Path::new("/data").join(name), OpenMode::Create).expect("an unused name");
    }
    assert_eq!(found(&disk), numbered(0..3));
    assert!(disk.exists(Path::new("/data/ottla-journal-01")).expect("no disk error"));
}

#[test]
fn wal_stops_at_a_failed_disk_and_loses_nothing() {
    let fault_cases = [
        Faults { write_error_one_in: 1, ..Faults::default() },
        Faults { sync_error_one_in: 1, ..Faults::default() },
    ];
    for (seed, faults) in (0..20).flat_map(|seed| fault_cases.map(|faults| (seed, faults))) {
        let disk = new_disk(seed);
        let mut fixture = TestDirectory::open(&disk);
        let log = fixture.create(0);
        fixture.put(log, 0..5);
        fixture.commit();
        fixture.put(log, 5..8);
        disk.set_faults_under(Path::new(WAL), faults);
        assert!(fixture.wal.commit().error.is_some());
        disk.set_faults(Faults::default());
        assert!(fixture.wal.problem().is_some());
        fixture.put(log, 8..9);
        assert_eq!(fixture.wal.commit().entries, 0, "a failed commit is not retried");
        assert!(fixture.logs[log].durable_end() <= 5 && fixture.logs[log].waits_for_flush());
        let fixture = fixture.crash();
        let found = values(&fixture.logs[0]);
        assert!(found.len() >= 5, "seed {seed}: {found:?}");
        assert_eq!(found[..5], numbered(0..5), "seed {seed}");
    }
}

#[test]
fn wal_keeps_records_of_a_failed_flush() {
    let mut rejected = 0;
    for (seed, sync_reports_full) in (0..60).flat_map(|seed| [(seed, false), (seed, true)]) {
        let disk = new_disk(seed);
        let mut fixture = TestDirectory::open(&disk);
        let log = fixture.create(0);
        let other = fixture.create(1);
        fixture.put(log, 0..5);
        fixture.put(other, 0..1);
        fixture.commit();
        // After a failed sync, the next sync may succeed without persisting anything.
        let faults = Faults { sync_error_one_in: 2, sync_reports_full, ..Faults::default() };
        disk.set_faults_under(Path::new("/data/topic-0"), faults);
        if fixture.logs[log].flush(NOW).is_ok() {
            continue;
        }
        rejected += 1;
        disk.set_faults(Faults::default());
        assert!(fixture.logs[log].is_offline());
        // The WAL retains the records either way. If the disk is only full, other logs can still
        // use the WAL.
        assert_eq!(fixture.wal.problem().is_some(), !sync_reports_full);
        fixture.wal.close().expect_err("the WAL is still needed");
        let fixture = fixture.crash();
        assert_eq!(values(&fixture.logs[0]), numbered(0..5), "seed {seed}");
        assert_eq!(values(&fixture.logs[1]), numbered(0..1), "seed {seed}");
    }
    assert!(rejected > 50, "{rejected} flushes failed");
}

#[test]
fn full_disk_affects_one_log_and_loses_nothing_acknowledged() {
    let disk = new_disk(1);
    let mut fixture = TestDirectory::open(&disk);
    let log = fixture.create(0);
    let other = fixture.create(1);
    fixture.put(log, 0..5);
    fixture.commit();
    let faults = Faults { capacity_bytes: 1, ..Faults::default() };
    disk.set_faults_under(Path::new("/data/topic-0"), faults);
    fixture.logs[log].append(batch("x"), AppendOrigin::Client, leader(0)).expect_err("a full disk");
    assert!(fixture.logs[log].is_disk_full() && fixture.wal.problem().is_none());
    fixture.put(other, 0..1);
    fixture.commit();
    assert_eq!(fixture.logs[other].durable_end(), 1, "other logs keep working");
    disk.set_faults(Faults::default());
    let fixture = fixture.crash();
    assert_eq!(values(&fixture.logs[0]), numbered(0..5));
    assert_eq!(values(&fixture.logs[1]), numbered(0..1));
}

#[test]
fn unopened_log_keeps_its_records_and_leaves_the_wal_to_the_others() {
    let unreadable = Faults { read_error_one_in: 1, ..Faults::default() };
    let unwritable = Faults { write_error_one_in: 1, ..unreadable };
    for (faults, is_wal_free) in [(unreadable, true), (unwritable, false)] {
        let disk = three_commits(1);
        disk.set_faults_under(Path::new("/data/topic-0"), faults);
        for _ in 0..2 {
            let shared: Arc<dyn Disk> = Arc::new(disk.clone());
            let mut directory =
                LogDirectory::open(shared, Path::new("/data")).expect("an unlocked directory");
            let wal = directory.open_wal(DIRECTORY_ID, SMALL).expect("no disk error");
            let options = LoadOptions { config_for: &|_| config(), threads: 1, now_ms: NOW };
            let loaded = directory.load(&options).expect("a readable directory");
            assert_eq!(loaded.failed.len(), 1);
            assert_eq!(wal.problem().is_none(), is_wal_free);
            assert_eq!(disk.exists(Path::new(WAL)).expect("no disk error"), !is_wal_free);
        }
        disk.set_faults(Faults::default());
        assert_eq!(found(&disk), numbered(0..3));
        assert!(!disk.exists(Path::new("/data/topic-0/ottla-journal-0")).expect("no disk error"));
    }
}

#[test]
fn records_are_restored_into_a_log_that_only_the_inventory_identifies() {
    let disk = new_disk(1);
    let mut fixture = TestDirectory::open(&disk);
    fixture.directory.inventory().begin();
    let log = fixture.create(0);
    fixture.put(log, 0..3);
    fixture.commit();
    drop(fixture);
    cut(&disk, "00000000000000000000.log", 0);
    cut(&disk, "partition.metadata", 5);
    assert_eq!(found(&disk), numbered(0..3));
}

#[test]
fn skipped_log_takes_its_records_from_the_wal() {
    let disk = three_commits(1);
    let mut directory = LogDirectory::open(Arc::new(disk.clone()), Path::new("/data"))
        .expect("an unlocked directory");
    directory.open_wal(DIRECTORY_ID, SMALL).expect("no disk error");
    directory.skip_log(&directory.list().expect("no disk error").partitions[0]);
    assert!(!disk.exists(Path::new(WAL)).expect("no disk error"));
    drop(directory);
    assert_eq!(found(&disk), numbered(0..3));
}

#[test]
fn records_are_restored_into_segments_with_smaller_limits() {
    let disk = new_disk(1);
    let mut fixture = TestDirectory::open(&disk);
    let log = fixture.create(0);
    let large = "x".repeat(5_000);
    for value in ["small", &large, "last"] {
        fixture.append(log, LeaderEpoch(0), value);
    }
    fixture.commit();
    drop(fixture);
    cut(&disk, "00000000000000000000.log", 0);
    let smaller = LogConfig { segment_bytes: 1_000, ..(*config()).clone() };
    let fixture = TestDirectory::open_with(&disk, DIRECTORY_ID, Arc::new(smaller));
    let expected = [(0, "small".to_owned()), (1, large), (2, "last".to_owned())];
    assert_eq!(values(&fixture.logs[0]), expected);
}

/// Truncates one of the log's files.
fn cut(disk: &MemoryDisk, name: &str, len: u64) {
    let path = Path::new("/data/topic-0").join(name);
    disk.open(&path, OpenMode::Write).expect("a file").set_len(len).expect("no disk error");
}

#[test]
fn holes_not_left_by_compaction_are_filled() {
    for (synced_to, left) in [(0, numbered(0..6)), (6, [numbered(0..2), numbered(3..6)].concat())] {
        let disk = new_disk(1);
        let mut fixture = TestDirectory::open(&disk);
        let log = fixture.create(0);
        fixture.put(log, 0..2);
        let whole = fixture.logs[log].size();
        fixture.put(log, 2..3);
        fixture.logs[log].roll(NOW).expect("no disk error");
        fixture.put(log, 3..6);
        fixture.commit();
        let points = [(TopicPartition::new("topic", 0), synced_to)].into();
        write_offsets(&disk, &fixture.directory.path().join(RECOVERY_POINTS), &points)
            .expect("no disk error");
        drop(fixture);
        // The file size is stale: a whole batch is missing, but nothing looks torn.
        cut(&disk, "00000000000000000000.log", whole);
        let compact = CleanupPolicy { delete: false, compact: true };
        let compacted = LogConfig { cleanup_policy: compact, ..(*config()).clone() };
        let fixture = TestDirectory::open_with(&disk, DIRECTORY_ID, Arc::new(compacted));
        assert_eq!(values(&fixture.logs[0]), left, "synced to {synced_to}");
        assert_eq!(fixture.logs[0].log_end_offset(), 6);
    }
}

#[test]
fn restored_batch_keeps_the_log_start() {
    let disk = new_disk(1);
    let mut fixture = TestDirectory::open(&disk);
    let log = fixture.create(0);
    let mut builder = BatchBuilder::new(BatchOptions::default());
    for value in ["0", "1", "2"] {
        builder.append(NOW, None, Some(value.as_bytes()), &[]).expect("a small record");
    }
    let records = builder.build().expect("a batch").freeze();
    fixture.logs[log].append(records, AppendOrigin::Client, leader(0)).expect("accepted");
    fixture.commit();
    let starts = [(TopicPartition::new("topic", 0), 2)].into();
    write_offsets(&disk, &fixture.directory.path().join(LOG_STARTS), &starts)
        .expect("no disk error");
    drop(fixture);
    cut(&disk, "00000000000000000000.log", 0);
    let fixture = TestDirectory::open(&disk);
    assert_eq!((fixture.logs[0].log_start_offset(), fixture.logs[0].log_end_offset()), (2, 3));
}
