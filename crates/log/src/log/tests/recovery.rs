//! Tests opening logs after clean and unclean shutdowns.
use std::io::IoSlice;
use std::path::Path;

use ottla_ids::LeaderEpoch;
use ottla_wire::ErrorCode;
use ottla_world::OpenMode;
use ottla_world::disk::{read_file, write_all_at};
use ottla_world::memory::MemoryDisk;

use super::*;

fn file(name: &str) -> std::path::PathBuf {
    Path::new(DIRECTORY).join(name)
}

pub(super) fn overwrite(disk: &MemoryDisk, name: &str, position: u64, bytes: &[u8]) {
    let file = disk.open(&file(name), OpenMode::Write).unwrap();
    write_all_at(file.as_ref(), &mut [IoSlice::new(bytes)], position).unwrap();
}

fn bytes_of(disk: &MemoryDisk, name: &str) -> Vec<u8> {
    read_file(disk, &file(name), 1 << 20).unwrap()
}

/// Writes thirty batches across several segments and closes the log cleanly.
fn closed(disk: &MemoryDisk) -> Vec<(i64, i64)> {
    let mut log = open_with(disk, |_, config| config.segment_bytes = 1000);
    for number in 0..30 {
        append(&mut log, produced(4, 0, number * 2, 2));
    }
    let expected = ranges(&log, 0);
    log.close(NOW).unwrap();
    assert!(log.segment_count() > 2);
    expected
}

#[test]
fn closing_trims_and_opening_restores() {
    let disk = MemoryDisk::new(1);
    let expected = closed(&disk);
    let before = names(&disk);
    for name in before.iter().filter(|name| name.ends_with("index")) {
        assert!(bytes_of(&disk, name).len() < 240, "{name} is not trimmed");
    }
    assert!(before.contains(&"00000000000000000060.snapshot".to_owned()), "{before:?}");
    let mut log =
        open_with(&disk, |options, _| (options.clean, options.recovery_point) = (true, 60));
    assert_eq!(ranges(&log, 0), expected);
    assert!(append(&mut log, produced(4, 0, 58, 2)).duplicate);
    assert_eq!(append(&mut log, produced(4, 0, 60, 2)).base_offset, 60);
}

/// A producer retries all of its unacknowledged batches, up to five.
#[test]
fn batches_in_flight_are_known_after_crash() {
    let disk = MemoryDisk::new(1);
    let mut log = open(&disk);
    for number in 0..7 {
        append(&mut log, produced(4, 0, number * 2, 2));
    }
    drop(log);
    disk.kill();
    let mut log = open(&disk);
    for number in 2..7 {
        let again = append(&mut log, produced(4, 0, number * 2, 2));
        assert_eq!((again.duplicate, again.base_offset), (true, i64::from(number) * 2));
    }
    assert_eq!(
        expect_rejection(&mut log, produced(4, 0, 2, 2)).code,
        ottla_wire::ErrorCode::OutOfOrderSequenceNumber
    );
    assert_eq!(append(&mut log, produced(4, 0, 14, 2)).base_offset, 14);
}

#[test]
fn torn_tail_is_cut_off() {
    let disk = MemoryDisk::new(1);
    let expected = closed(&disk);
    let last = names(&disk).into_iter().rfind(|name| name.ends_with(".log")).unwrap();
    let len = bytes_of(&disk, &last).len() as u64;
    for (garbage, lost) in
        [(&b"\0\0\0\0"[..], 0), (&[0xff; 200], 0), (&batch(&[NOW])[..60], 0), (b"", 1)]
    {
        if garbage.is_empty() {
            overwrite(&disk, &last, len - 3, b"xxx");
        } else {
            overwrite(&disk, &last, len, garbage);
        }
        let log = open(&disk);
        assert_eq!(ranges(&log, 0), expected[..expected.len() - lost], "{garbage:?}");
        assert!(log.size() <= bytes_of(&disk, &last).len() as u64 + 10_000);
    }
}

#[test]
fn segments_after_a_torn_one_are_removed() {
    let disk = MemoryDisk::new(1);
    let expected = closed(&disk);
    overwrite(&disk, "00000000000000000000.log", 300, &[1; 50]);
    let log = open(&disk);
    let kept = ranges(&log, 0);
    assert!(!kept.is_empty() && kept.len() < 5, "{kept:?}");
    assert_eq!(kept, expected[..kept.len()]);
    assert_eq!(log.segment_count(), 1);
}

#[test]
fn garbage_in_an_index_loses_no_records() {
    for name in ["00000000000000000000.index", "00000000000000000000.timeindex"] {
        for garbage in [&[0xff; 7][..], &[0xff; 24], &[0; 24], &[0x7f; 12 * 8], &[1; 12 * 8]] {
            for clean in [true, false] {
                let disk = MemoryDisk::new(1);
                let expected = closed(&disk);
                let whole = bytes_of(&disk, name);
                overwrite(&disk, name, 0, garbage);
                // Everything is flushed, so recovery scans only the last segment.
                let log = open_with(&disk, |options, _| {
                    options.clean = clean;
                    options.recovery_point = 60
                });
                assert_eq!(ranges(&log, 0), expected, "{name} {garbage:?} {clean}");
                for offset in 0..60 {
                    assert!(!log.read(everything(offset)).unwrap().slice.is_empty());
                }
                assert!(log.offset_for_timestamp(NOW).is_ok());
                drop(log);
                disk.remove_file(&file(name)).unwrap();
                open_with(&disk, |options, _| (options.clean, options.recovery_point) = (true, 60));
                if name.ends_with(".index") {
                    assert_eq!(bytes_of(&disk, name), whole, "a missing index is rebuilt");
                }
            }
        }
    }
}

#[test]
fn left_over_files_are_removed() {
    let disk = MemoryDisk::new(1);
    let expected = closed(&disk);
    for name in [
        "00000000000000000000.log.deleted",
        "00000000000000000005.log.cleaned",
        "00000000000000000777.index",
        "00000000000000000003.snapshot",
        "leader-epoch-checkpoint.tmp",
    ] {
        disk.open(&file(name), OpenMode::Create).unwrap();
    }
    let log = open_with(&disk, |options, _| options.clean = true);
    assert_eq!(ranges(&log, 0), expected);
    let names = names(&disk);
    assert!(!names.iter().any(|name| name.contains("777") || name.contains("05.log")), "{names:?}");
    assert!(!names.contains(&"00000000000000000003.snapshot".to_owned()));
}

#[test]
fn lost_epochs_are_read_from_the_records() {
    for contents in [&b""[..], b"garbage", b"0\n2\n0 0\n"] {
        let disk = MemoryDisk::new(1);
        let mut log = open(&disk);
        for epoch in [0, 0, 2, 5] {
            log.append(batch(&[NOW]), AppendOrigin::Client, leader(epoch)).unwrap();
        }
        log.close(NOW).unwrap();
        let path = file("leader-epoch-checkpoint");
        ottla_world::disk::replace_file(&disk, &path, contents).unwrap();
        let log = open_with(&disk, |options, _| options.clean = true);
        let ends: Vec<i64> = [0, 2, 5]
            .map(|epoch| log.end_offset_for_epoch(LeaderEpoch(epoch)).unwrap().end_offset)
            .into();
        assert_eq!(ends, [2, 3, 4], "{contents:?}");
    }
}

#[test]
fn topic_id_is_persisted_and_validated() {
    let id = ottla_wire::Uuid::from_bytes([7; 16]);
    let disk = MemoryDisk::new(1);
    let mut log = open(&disk);
    assert_eq!(log.topic_id(), None);
    log.assign_topic_id(id).unwrap();
    log.assign_topic_id(id).unwrap();
    assert!(log.assign_topic_id(ottla_wire::Uuid::from_bytes([8; 16])).is_err());
    assert_eq!(
        bytes_of(&disk, "partition.metadata"),
        format!("version: 0\ntopic_id: {id}").as_bytes()
    );
    append(&mut log, batch(&[NOW]));
    log.flush(NOW).unwrap();
    disk.crash();
    assert_eq!(open(&disk).topic_id(), Some(id));
}

#[test]
fn log_start_comes_from_the_checkpoint() {
    let disk = MemoryDisk::new(1);
    closed(&disk);
    for (checkpointed, expected) in [(0, 0), (7, 7), (60, 60), (61, 61)] {
        let log = open_with(&disk, |options, _| {
            (options.clean, options.log_start_offset) = (true, checkpointed)
        });
        assert_eq!(
            (log.log_start_offset(), log.log_end_offset()),
            (expected, expected.max(60)),
            "{checkpointed}"
        );
    }
}

#[test]
fn producers_of_deleted_records_survive_a_crash() {
    let disk = MemoryDisk::new(1);
    let mut log = open(&disk);
    append(&mut log, produced(5, 0, 0, 2));
    append(&mut log, produced(6, 0, 0, 2));
    log.update_high_watermark(4).unwrap();
    log.increment_log_start_offset(2).unwrap();
    let producers = |log: &Log| -> Vec<i64> {
        log.active_producers().iter().map(|producer| producer.producer_id).collect()
    };
    assert_eq!(producers(&log), [5, 6]);
    drop(log);
    let log = open_with(&disk, |options, _| options.log_start_offset = 2);
    assert_eq!(producers(&log), [5, 6]);
}

#[test]
fn producers_are_remembered_after_all_records_are_deleted() {
    for (is_clean, deletes_segments) in [(true, true), (true, false), (false, true), (false, false)]
    {
        let disk = MemoryDisk::new(1);
        let mut log = open(&disk);
        append(&mut log, produced(5, 0, 0, 2));
        log.update_high_watermark(2).unwrap();
        log.increment_log_start_offset(2).unwrap();
        if deletes_segments {
            log.roll(NOW).unwrap();
            assert_eq!(log.delete_old_segments(NOW).unwrap(), 1);
        }
        if is_clean {
            log.close(NOW).unwrap();
        }
        drop(log);
        let mut log = open_with(&disk, |options, _| {
            options.log_start_offset = 2;
            options.clean = is_clean;
        });
        for _ in 0..2 {
            let rejection = expect_rejection(&mut log, produced(5, 0, 4, 2));
            assert_eq!(rejection.code, ErrorCode::OutOfOrderSequenceNumber);
            assert!(append(&mut log, produced(5, 0, 0, 2)).duplicate);
            assert_eq!(append(&mut log, produced(5, 0, 2, 2)).base_offset, 2);
            log.truncate_to(2, NOW).unwrap();
        }
    }
}

/// The checkpoint can date from before a truncation, and the leader may have compacted the records.
#[test]
fn gap_at_the_recovery_point_is_accepted_if_a_later_batch_confirms_it() {
    let disk = MemoryDisk::new(1);
    let mut log = open(&disk);
    for base_offset in [8, 9] {
        let records = batch_with(BatchOptions { base_offset, ..BatchOptions::default() }, &[NOW]);
        log.append_as_follower(records, LeaderEpoch(1), NOW).unwrap();
    }
    drop(log);
    let log = open_with(&disk, |options, _| {
        options.recovery_point = 1;
        options.high_watermark = 10;
    });
    assert_eq!(log.log_end_offset(), 10);
}

/// Also covers the states in which Kafka's cleaner can be interrupted.
#[test]
fn interrupted_swaps_are_finished_or_undone_as_in_kafka() {
    let copy = |disk: &MemoryDisk, from: &str, to: &str| {
        let bytes = bytes_of(disk, from);
        disk.open(&file(to), OpenMode::Create).unwrap();
        overwrite(disk, to, 0, &bytes);
    };
    let segment = "00000000000000000000";
    // The new segment is complete but its indexes are not renamed yet. It replaces the old segment.
    let disk = MemoryDisk::new(1);
    let expected = closed(&disk);
    copy(&disk, &format!("{segment}.log"), &format!("{segment}.log.swap"));
    copy(&disk, &format!("{segment}.index"), &format!("{segment}.index.swap"));
    assert_eq!(ranges(&open_with(&disk, |options, _| options.clean = true), 0), expected);
    // The `.log` file has been renamed, but the transaction index has not.
    let disk = MemoryDisk::new(1);
    closed(&disk);
    let index = format!("{segment}.txnindex");
    disk.open(&file(&format!("{index}.swap")), OpenMode::Create).unwrap();
    drop(open_with(&disk, |options, _| options.clean = true));
    let found = names(&disk);
    assert!(found.contains(&index) && !found.contains(&format!("{index}.swap")), "{found:?}");
    // A segment was split, and a later part is ready but the first is not. Both are discarded.
    let disk = MemoryDisk::new(1);
    let expected = closed(&disk);
    disk.open(&file(&format!("{segment}.log.cleaned")), OpenMode::Create).unwrap();
    copy(&disk, &format!("{segment}.log"), "00000000000000000003.log.swap");
    assert_eq!(ranges(&open_with(&disk, |options, _| options.clean = true), 0), expected);
    let found = names(&disk);
    assert!(
        !found.iter().any(|name| name.ends_with(".swap") || name.contains("03.log")),
        "{found:?}"
    );
}

#[test]
fn records_that_return_after_a_crash_have_their_epochs() {
    let disk = MemoryDisk::new(1);
    let mut log = open(&disk);
    for epoch in [0, 1, 1, 2] {
        log.append(batch(&[NOW]), AppendOrigin::Client, leader(epoch)).unwrap();
    }
    log.update_high_watermark(4).unwrap();
    log.increment_log_start_offset(3).unwrap();
    drop(log);

    let log = open(&disk);
    assert_eq!(log.log_start_offset(), 0, "the start offset was not checkpointed");
    let end = |epoch| log.end_offset_for_epoch(LeaderEpoch(epoch)).unwrap().end_offset;
    assert_eq!([0, 1, 2].map(end), [1, 3, 4]);
}
