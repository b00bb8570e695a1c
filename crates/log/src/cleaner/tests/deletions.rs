//! Tests when expired tombstones and markers have to stay.
use super::*;

const EXPIRED: i64 = NOW + 1000;

fn compact_within(log: &mut Log, clearance: Clearance) -> Option<i64> {
    let mut plan = log.plan_repeated_compaction(EXPIRED).unwrap().unwrap();
    plan.restrict_to(clearance);
    plan.run(log, &CleanerMemory::default(), EXPIRED).unwrap().held_to
}

fn first_offset(log: &Log) -> i64 {
    let bytes = log.read(everything(0)).unwrap().slice.read().unwrap();
    BatchViews::new(&bytes).next().unwrap().unwrap().base_offset
}

/// Returns a log with a value, its tombstone at offset 1, and another key.
fn log_with_tombstone() -> Log {
    let mut log = open(&disk(1), false, 0);
    for record in [pair("a", Some("1")), pair("a", None), pair("b", Some("1"))] {
        put(&mut log, &[record]);
    }
    log.roll(NOW).unwrap();
    log
}

#[test]
fn tombstone_stays_until_the_clearance_covers_it() {
    let mut log = log_with_tombstone();
    compact(&mut log, NOW);
    assert_eq!(compact_within(&mut log, Clearance { offset: 1, ..Clearance::NONE }), Some(2));
    assert_eq!(first_offset(&log), 1);
    assert_eq!(compact_within(&mut log, Clearance { offset: 2, ..Clearance::NONE }), None);
    assert_eq!(first_offset(&log), 2);
}

#[test]
fn marker_needs_both_the_offset_and_the_time_of_the_clearance() {
    for is_commit in [false, true] {
        let mut log = open(&disk(1), false, 0);
        for (sequence, is_commit) in [(0, is_commit), (1, true)] {
            let records = batch(in_transaction(5, sequence), &[pair("a", Some("1"))]);
            append(&mut log, AppendOrigin::Client, records);
            append(&mut log, AppendOrigin::Coordinator, marker(5, is_commit));
        }
        log.roll(NOW).unwrap();
        compact(&mut log, NOW);
        compact(&mut log, NOW);
        for (offset, markers_expired_ms, first) in [(1, EXPIRED, 1), (4, NOW, 1), (4, EXPIRED, 2)] {
            compact_within(&mut log, Clearance { offset, markers_expired_ms });
            assert_eq!(first_offset(&log), first);
        }
    }
}

#[test]
fn tombstone_that_arrives_expired_outlasts_the_value() {
    let mut leader = log_with_tombstone();
    compact(&mut leader, NOW);
    let mut log = open(&disk(2), false, 0);
    put(&mut log, &[pair("a", Some("1"))]);
    let fetched = leader.read(everything(1)).unwrap().slice.read().unwrap();
    log.append_fetched(fetched, LeaderEpoch(0), NOW).unwrap();
    log.update_high_watermark(3).unwrap();
    log.roll(NOW).unwrap();
    for first in [1, 2] {
        compact(&mut log, EXPIRED);
        assert_eq!(first_offset(&log), first);
    }
}

#[test]
fn retention_of_a_tombstone_does_not_begin_beyond_a_full_offset_map() {
    let mut log = open(&disk(1), false, 0);
    for record in [pair("a", Some("1")), pair("b", Some("1")), pair("a", None)] {
        put(&mut log, &[record]);
    }
    log.roll(NOW).unwrap();
    log.flush(NOW).unwrap();
    let memory = CleanerMemory { dedupe_bytes: 24, ..CleanerMemory::default() };
    log.plan_compaction(NOW).unwrap().unwrap().run(&mut log, &memory, NOW).unwrap();
    compact(&mut log, EXPIRED);
    compact(&mut log, EXPIRED);
    assert_eq!(latest(&records(&log))["a"], (2, None));
}

#[test]
fn tiered_log_keeps_its_tombstones() {
    let mut log = log_with_tombstone();
    log.set_tiering(Some(crate::TieringConfig::default())).unwrap();
    compact(&mut log, NOW);
    compact(&mut log, EXPIRED);
    assert_eq!(first_offset(&log), 1);
}
