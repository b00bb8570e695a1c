//! Tests that the cleaner never relies on unsynced records, which a crash can lose.
use super::*;

const PRODUCER: i64 = 5;

fn produced(epoch: i16, base_sequence: i32, is_transactional: bool, pairs: &[Pair]) -> Bytes {
    let options = BatchOptions {
        producer_id: PRODUCER,
        producer_epoch: epoch,
        base_sequence,
        is_transactional,
        ..BatchOptions::default()
    };
    batch(options, pairs)
}

fn end(log: &mut Log, epoch: i16, is_commit: bool) {
    let marker = EndTransactionMarker { is_commit, coordinator_epoch: 0 };
    append(log, AppendOrigin::Coordinator, marker.batch(PRODUCER, epoch, NOW).unwrap().freeze());
}

/// Compacts the part of the log that is on disk.
fn compact_flushed(log: &mut Log, now_ms: i64) -> Option<i64> {
    let plan = log.plan_full_compaction(now_ms).unwrap()?;
    Some(run(log, plan, now_ms))
}

/// Returns the base offset and record count of every batch.
fn counts(log: &Log) -> Vec<(i64, i32)> {
    let bytes = log.read(everything(log.log_start_offset())).unwrap().slice.read().unwrap();
    BatchViews::new(&bytes)
        .map(|batch| batch.map(|batch| (batch.base_offset, batch.count)).unwrap())
        .collect()
}

#[test]
fn transaction_counts_as_open_until_its_marker_is_synced() {
    for is_commit in [false, true] {
        let mut log = open(&disk(1), false, 0);
        put(&mut log, &[pair("a", Some("first"))]);
        let records = produced(0, 0, true, &[pair("a", Some("second"))]);
        append(&mut log, AppendOrigin::Client, records);
        log.roll(NOW).unwrap();
        put(&mut log, &[pair("c", None)]);
        log.flush(NOW).unwrap();
        end(&mut log, 0, is_commit);
        assert_eq!(compact_flushed(&mut log, NOW), None, "the marker could be lost in a crash");
        assert!(log.has_closed_unflushed(), "the marker should trigger a flush");
        let in_progress = log.prepare_flush().unwrap().expect("a marker to sync");
        assert_eq!(compact_flushed(&mut log, NOW), None, "the flush is still in progress");
        log.finish_flush(in_progress.run(), NOW).unwrap();
        assert!(!log.has_closed_unflushed());
        assert_eq!(compact_flushed(&mut log, NOW), Some(2));
        let left = if is_commit { "second" } else { "first" };
        assert_eq!(records_of(&log, "a"), [Some(left.to_owned())]);
    }
}

fn records_of(log: &Log, key: &str) -> Vec<Option<String>> {
    records(log).into_iter().filter(|(_, known, _)| known == key).map(|found| found.2).collect()
}

#[test]
fn unsynced_marker_of_killed_process_does_not_count() {
    let disk = disk(1);
    let mut log = open(&disk, false, 0);
    append(&mut log, AppendOrigin::Client, produced(0, 0, true, &[pair("a", Some("void"))]));
    log.roll(NOW).unwrap();
    put(&mut log, &[pair("c", None)]);
    log.flush(NOW).unwrap();
    let recovery_point = log.recovery_point();
    end(&mut log, 0, false);
    drop(log);
    disk.kill();
    let mut log = open(&disk, false, recovery_point);
    log.update_high_watermark(log.log_end_offset()).unwrap();
    assert_eq!(compact_flushed(&mut log, NOW), None);
    log.flush(NOW).unwrap();
    assert_eq!(compact_flushed(&mut log, NOW), Some(1));
}

/// A producer snapshot omits transactions that ended above the high watermark, whose markers may
/// still be truncated.
#[test]
fn marker_above_high_watermark_does_not_count_after_restart() {
    for is_commit in [false, true] {
        let disk = disk(1);
        let mut log = open(&disk, false, 0);
        put(&mut log, &[pair("a", Some("first"))]);
        let records = produced(0, 0, true, &[pair("a", Some("second"))]);
        append(&mut log, AppendOrigin::Client, records);
        log.roll(NOW).unwrap();
        let marker_at = log.log_end_offset();
        end(&mut log, 0, is_commit);
        log.close(NOW).unwrap();
        drop(log);
        let mut log = open(&disk, true, 0);
        log.update_high_watermark(marker_at).unwrap();
        assert_eq!(compact_flushed(&mut log, NOW), None, "the marker could still be truncated");
        log.update_high_watermark(log.log_end_offset()).unwrap();
        assert_eq!(compact_flushed(&mut log, NOW), Some(2));
        let left = if is_commit { "second" } else { "first" };
        assert_eq!(records_of(&log, "a"), [Some(left.to_owned())]);
    }
}

#[test]
fn emptied_marker_keeps_the_epoch() {
    let disk = disk(1);
    let mut log = open(&disk, false, 0);
    append(&mut log, AppendOrigin::Client, produced(0, 0, true, &[pair("a", Some("1"))]));
    // KIP-890 bumps the producer epoch.
    end(&mut log, 1, true);
    put(&mut log, &[pair("a", Some("2"))]);
    for run in 0..3 {
        log.roll(NOW).unwrap();
        put(&mut log, &[pair("b", Some("x"))]);
        compact(&mut log, NOW + run * 10_000).expect("something to compact");
    }
    assert!(counts(&log).contains(&(1, 0)), "{:?}", counts(&log));
    let before = log.active_producers();
    drop(log);
    disk.kill();
    let log = open(&disk, false, 0);
    let after = log.active_producers();
    assert_eq!((after[0].producer_epoch.0, after[0].last_sequence), (1, -1));
    assert_eq!(after.len(), before.len());
    assert_eq!(after[0].current_transaction_start_offset, -1);
}

#[test]
fn last_synced_batch_stays_while_a_later_one_is_unsynced() {
    let disk = disk(1);
    let mut log = open(&disk, false, 0);
    append(&mut log, AppendOrigin::Client, produced(0, 0, false, &[pair("a", Some("1"))]));
    put(&mut log, &[pair("a", Some("2"))]);
    log.roll(NOW).unwrap();
    put(&mut log, &[pair("b", Some("x"))]);
    log.flush(NOW).unwrap();
    let recovery_point = log.recovery_point();
    for (epoch, sequence) in [(0, 1), (1, 0), (1, 1), (1, 2)] {
        let records = produced(epoch, sequence, false, &[pair("b", Some("y"))]);
        append(&mut log, AppendOrigin::Client, records);
    }
    assert_eq!(compact_flushed(&mut log, NOW), Some(2));
    assert_eq!(counts(&log)[..2], [(0, 0), (1, 1)], "the batch should be emptied, not removed");
    log.truncate_to(recovery_point, NOW).unwrap();
    let left = log.active_producers();
    assert_eq!((left[0].producer_epoch.0, left[0].last_sequence), (0, 0));
    // Once five later batches are on disk, the earlier batch is no longer needed.
    for sequence in 1..=5 {
        let records = produced(0, sequence, false, &[pair("b", Some("z"))]);
        append(&mut log, AppendOrigin::Client, records);
    }
    compact(&mut log, NOW).expect("something to compact");
    assert_eq!(counts(&log)[0], (1, 1));
}

#[test]
fn last_committed_batch_stays_while_a_later_one_is_above_the_high_watermark() {
    let mut log = open(&disk(1), false, 0);
    append(&mut log, AppendOrigin::Client, produced(0, 0, false, &[pair("a", Some("1"))]));
    put(&mut log, &[pair("a", Some("2"))]);
    log.roll(NOW).unwrap();
    let later = produced(0, 1, false, &[pair("b", Some("y"))]);
    log.append(later, AppendOrigin::Client, leader(0)).unwrap();
    log.flush(NOW).unwrap();
    assert_eq!(compact_flushed(&mut log, NOW), Some(2));
    assert_eq!(counts(&log), [(0, 0), (1, 1)], "the batch should be emptied, not removed");
}
