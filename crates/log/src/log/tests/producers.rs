//! Tests duplicate detection after a restart, when a snapshot has only each producer's last batch.
use ottla_wire::ErrorCode;
use ottla_world::memory::{Faults, MemoryDisk};

use super::simulated::disk;
use super::*;
use crate::log::replay::read_back_from;

const PRODUCER: i64 = 4;

/// Returns batch `number` of a producer that sends two records per batch.
fn sent(number: i32) -> Bytes {
    produced(PRODUCER, 0, number * 2, 2)
}

/// Writes six of the producer's batches, each followed by another producer's record, and rolls
/// after each batch in `rolls`.
fn write(log: &mut Log, rolls: &[i32]) {
    for number in 0..6 {
        append(log, sent(number));
        append(log, batch(&[NOW]));
        if rolls.contains(&number) {
            log.roll(NOW).unwrap();
        }
    }
}

/// Asserts that the `known` batches return their original offsets, the previous batch is rejected,
/// and the next batch is appended.
fn assert_duplicates_detected(log: &mut Log, known: std::ops::Range<i32>, when: &str) {
    let before = sent(known.start - 1);
    let code = expect_rejection(log, before.clone()).code;
    assert_eq!(code, ErrorCode::OutOfOrderSequenceNumber, "{when}");
    for number in known.clone() {
        let again = append(log, sent(number));
        let expected = (true, i64::from(number) * 3);
        assert_eq!((again.duplicate, again.base_offset), expected, "{when}: batch {number}");
    }
    let end = log.log_end_offset();
    let next = append(log, sent(known.end));
    assert_eq!((next.duplicate, next.base_offset), (false, end), "{when}");
    assert_eq!(expect_rejection(log, before).code, ErrorCode::OutOfOrderSequenceNumber, "{when}");
}

#[test]
fn last_five_batches_are_known_after_clean_restart() {
    for rolls in [&[][..], &[2], &[5], &[0, 1, 2, 3, 4]] {
        let disk = disk(1);
        let mut log = open(&disk);
        write(&mut log, rolls);
        log.close(NOW).unwrap();
        drop(log);
        disk.kill();
        let mut log =
            open_with(&disk, |options, _| (options.clean, options.recovery_point) = (true, 18));
        assert_duplicates_detected(&mut log, 1..6, &format!("rolled after {rolls:?}"));
    }
}

#[test]
fn batches_before_the_log_start_offset_are_known_after_clean_restart() {
    let disk = disk(1);
    let mut log = open(&disk);
    write(&mut log, &[]);
    log.close(NOW).unwrap();
    drop(log);
    disk.kill();
    let mut log = open_with(&disk, |options, _| {
        options.clean = true;
        options.recovery_point = 18;
    });
    log.update_high_watermark(18).unwrap();
    log.increment_log_start_offset(15).unwrap();
    assert_duplicates_detected(&mut log, 1..6, "after DeleteRecords");
}

#[test]
fn batches_across_segments_are_known_after_crash() {
    let disk = disk(1);
    let mut log = open(&disk);
    write(&mut log, &[3]);
    log.flush(NOW).unwrap();
    let recovery_point = log.recovery_point();
    drop(log);
    disk.kill();
    let mut log = open_with(&disk, |options, _| options.recovery_point = recovery_point);
    assert_duplicates_detected(&mut log, 1..6, "killed");
}

#[test]
fn remaining_batches_are_known_after_truncation() {
    for rolls in [&[][..], &[1], &[3], &[0, 1, 2, 3, 4]] {
        let mut log = log_with(|_| {});
        write(&mut log, rolls);
        log.truncate_to(15, NOW).unwrap();
        // The sixth batch evicted the first, which may or may not be found again.
        let when = format!("rolled after {rolls:?}");
        for number in 1..5 {
            let again = append(&mut log, sent(number));
            assert_eq!(
                (again.duplicate, again.base_offset),
                (true, i64::from(number) * 3),
                "{when}"
            );
        }
        assert_eq!(append(&mut log, sent(5)).base_offset, 15, "{when}");
        assert!(!append(&mut log, sent(6)).duplicate, "{when}");
    }
}

#[test]
fn non_contiguous_batches_are_not_duplicates() {
    let disk = disk(1);
    let mut log = open(&disk);
    let reopen = |mut log: Log, log_start_offset: i64| {
        log.close(NOW).unwrap();
        let end = log.log_end_offset();
        drop(log);
        disk.kill();
        open_with(&disk, |options, _| {
            options.clean = true;
            options.recovery_point = end;
            options.log_start_offset = log_start_offset;
        })
    };
    write(&mut log, &[2]);
    // A new producer epoch resets the sequence, in memory and on disk.
    append(&mut log, produced(PRODUCER, 1, 0, 2));
    append(&mut log, produced(PRODUCER, 1, 2, 2));
    let mut log = reopen(log, 0);
    assert_eq!(append(&mut log, produced(PRODUCER, 1, 0, 2)).base_offset, 18);
    assert_eq!(expect_rejection(&mut log, sent(5)).code, ErrorCode::InvalidProducerEpoch);
    // Other producers are known by their last batch, and start from scratch once they expire.
    for base_sequence in [0, 1, 2] {
        append(&mut log, produced(9, 0, base_sequence, 1));
    }
    let mut log = reopen(log, 0);
    log.expire_producers(i64::MAX);
    append(&mut log, produced(9, 0, 7, 1));
    let mut log = reopen(log, 0);
    assert_eq!(
        expect_rejection(&mut log, produced(9, 0, 2, 1)).code,
        ErrorCode::OutOfOrderSequenceNumber
    );
    // A deleted batch is still recognized while its segment exists.
    append(&mut log, produced(9, 0, 8, 1));
    append(&mut log, produced(9, 0, 9, 1));
    log.update_high_watermark(log.log_end_offset()).unwrap();
    let start = log.log_end_offset() - 2;
    log.increment_log_start_offset(start).unwrap();
    let mut log = reopen(log, start);
    assert_eq!(append(&mut log, produced(9, 0, 8, 1)).base_offset, start);
    assert_eq!(append(&mut log, produced(9, 0, 7, 1)).base_offset, start - 1);
}

#[test]
fn transaction_continues_after_a_restart() {
    let disk = disk(1);
    let mut log = open(&disk);
    let record = |sequence| batch_with(in_transaction(PRODUCER, sequence), &[NOW]);
    (0..3).for_each(|sequence| assert!(!append(&mut log, record(sequence)).duplicate));
    log.close(NOW).unwrap();
    drop(log);
    disk.kill();
    let mut log =
        open_with(&disk, |options, _| (options.clean, options.recovery_point) = (true, 3));
    for sequence in 0..3 {
        let batches = log.append_policy().validate(record(sequence), AppendOrigin::Client, NOW);
        log.would_append(&batches.unwrap(), leader(0)).unwrap();
        let again = append(&mut log, record(sequence));
        assert_eq!((again.duplicate, again.base_offset), (true, i64::from(sequence)));
    }
    // The duplicate is still detected after the transaction has ended.
    log.append(marker(PRODUCER, true), AppendOrigin::Coordinator, leader(0)).unwrap();
    assert!(append(&mut log, record(0)).duplicate);
}

#[test]
fn producer_read_back_is_bounded() {
    let mut log = log_with(|config| config.segment_bytes = 1_000);
    for number in 0..60 {
        append(&mut log, produced(PRODUCER, 0, number, 1));
    }
    assert!(log.segment_count() > 3);
    let bytes_from = |log: &Log, start: i64, end: i64| -> u64 {
        let held = |at: &(i64, i64)| at.0 >= start && at.0 < end;
        let each = log.size() / 60;
        ranges(log, 0).iter().filter(|at| held(at)).count() as u64 * each
    };
    for (end, bytes_max) in (1..=60).flat_map(|end| [(end, 0), (end, 150), (end, 1_500)]) {
        let start = read_back_from(&log.readers_before(end, bytes_max), end, bytes_max).unwrap();
        let bytes = bytes_from(&log, start, end);
        assert!(bytes <= bytes_max, "{bytes} bytes before offset {end}, limit {bytes_max}");
        // The index has an entry for every few of these batches.
        assert!(
            start == 0 || bytes + 500 > bytes_max,
            "{bytes} bytes before offset {end}, limit {bytes_max}"
        );
    }
    assert_eq!(read_back_from(&log.readers_before(60, 1 << 20), 60, 1 << 20).unwrap(), 0);
}

#[test]
fn failed_producer_read_back_is_retried() {
    let disk = disk(1);
    let mut log = open(&disk);
    write(&mut log, &[]);
    log.close(NOW).unwrap();
    drop(log);
    disk.kill();
    let mut log =
        open_with(&disk, |options, _| (options.clean, options.recovery_point) = (true, 18));
    disk.set_faults(Faults { read_error_one_in: 1, ..Faults::default() });
    let failed = log.append(sent(1), AppendOrigin::Client, leader(0));
    assert!(matches!(failed, Err(AppendError::Storage(_))), "{failed:?}");
    disk.set_faults(Faults::default());
    assert_duplicates_detected(&mut log, 1..6, "readable again");
}

#[test]
fn damaged_records_do_not_block_producers() {
    let disk = MemoryDisk::new(1);
    let mut log = open(&disk);
    write(&mut log, &[5]);
    log.close(NOW).unwrap();
    drop(log);
    disk.kill();
    let path = Path::new(DIRECTORY).join("00000000000000000000.log");
    let file = disk.open(&path, ottla_world::OpenMode::Write).unwrap();
    file.write_at(&[std::io::IoSlice::new(&[0; 61])], 0).unwrap();
    let mut log =
        open_with(&disk, |options, _| (options.clean, options.recovery_point) = (true, 18));
    assert_eq!(expect_rejection(&mut log, sent(1)).code, ErrorCode::OutOfOrderSequenceNumber);
    assert_eq!(append(&mut log, sent(6)).base_offset, 18);
}

#[test]
fn producer_reset_frees_the_ids_also_after_recovery() {
    for is_reopened in [false, true] {
        let disk = disk(1);
        let mut log = open(&disk);
        write(&mut log, &[2]);
        let reset = crate::producer_reset(NOW, 1).freeze();
        log.append(reset, AppendOrigin::Coordinator, leader(0)).unwrap();
        if is_reopened {
            drop(log);
            log = open(&disk);
        }
        let first = append(&mut log, sent(0));
        assert_eq!((first.duplicate, first.base_offset), (false, 19));
        assert!(!append(&mut log, sent(1)).duplicate);
    }
}

#[test]
fn reset_offset_frees_the_ids_once_in_every_replay() {
    const RESET: i64 = 18;
    let reopen =
        |disk: &_| open_with(disk, |options, _| options.producer_reset_offset = Some(RESET));
    for (rolls, reopened_before) in [&[][..], &[2], &[5]]
        .into_iter()
        .flat_map(|rolls| (0..4).map(move |reopened_before| (rolls, reopened_before)))
    {
        let disk = disk(1);
        let mut log = open(&disk);
        write(&mut log, rolls);
        log.set_producer_reset_offset(Some(RESET));
        for number in 0..3 {
            if number == reopened_before {
                drop(log);
                log = reopen(&disk);
            }
            let context = format!("{rolls:?}, {reopened_before}, {number}");
            if number > 0 {
                assert_eq!(append(&mut log, sent(0)).base_offset, RESET, "{context}");
            }
            let appended = append(&mut log, sent(number));
            assert_eq!(appended.base_offset, RESET + 2 * i64::from(number), "{context}");
        }
        log.truncate_as_follower(RESET, NOW).unwrap();
        assert_eq!(log.active_producers(), []);
    }
}
