//! Seeded crash tests: flushed records survive, and the recovered log is a prefix of the original.
use ottla_world::Random;
use ottla_world::memory::{Faults, MemoryDisk, SeededRandom};

use super::*;

const SEEDS: u64 = 300;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Plain,
    CompactedAfterEveryOtherCrash,
    /// With [`Log::ensure_prefix_guarantee`].
    PrefixGuaranteed,
    PrefixGuaranteedCompacted,
}

struct Model {
    /// Offset ranges of the appended batches.
    appended: Vec<(i64, i64)>,
    flushed: i64,
    checkpointed: i64,
}

/// Runs a seeded random sequence of appends, rolls, flushes, restarts and crashes.
fn run(seed: u64, kind: Kind) {
    let random = SeededRandom::new(seed);
    let mut disk = crate::fixture::disk(seed);
    let is_guaranteed = matches!(kind, Kind::PrefixGuaranteed | Kind::PrefixGuaranteedCompacted);
    if !is_guaranteed {
        disk = disk.with_ordered_directory_ops();
    }
    let mut model = Model { appended: Vec::new(), flushed: 0, checkpointed: 0 };
    let mut sequence = 0;
    for restart in 0..4 {
        let recovery_point = model.checkpointed;
        let mut log = open_with(&disk, |options, config| {
            options.recovery_point = recovery_point;
            config.segment_bytes = 700;
            config.cleanup_policy.compact = kind == Kind::PrefixGuaranteedCompacted
                || kind == Kind::CompactedAfterEveryOtherCrash && restart % 2 == 1;
        });
        if is_guaranteed {
            log.ensure_prefix_guarantee().unwrap();
        }
        check(&log, &mut model, seed, restart);
        sequence = restored_sequence(&log, sequence);
        run_workload(&mut log, &mut model, &mut sequence, &random, &disk);
        disk.set_faults(Faults::default());
        disk.crash();
    }
}

fn run_workload(
    log: &mut Log,
    model: &mut Model,
    sequence: &mut i32,
    random: &SeededRandom,
    disk: &MemoryDisk,
) {
    let may_fail_at_roll = log.has_prefix_guarantee;
    for _ in 0..random.below(40) {
        match random.below(10) {
            0 => {
                if random.below(4) == 0 {
                    disk.set_faults(Faults { sync_error_one_in: 3, ..Faults::default() });
                }
                if log.flush(NOW).is_err() {
                    return;
                }
                model.flushed = log.log_end_offset();
                // The checkpoint is written later than the flush, if at all.
                if random.below(2) == 0 {
                    model.checkpointed = log.recovery_point();
                }
            }
            1 => {
                if log.roll(NOW).is_err() {
                    return assert!(may_fail_at_roll);
                }
            }
            _ => {
                let count = 1 + random.below(5) as usize;
                let epoch = (log.log_end_offset() / 50) as i32;
                let records = produced(1, 0, *sequence, count);
                let Ok(appended) = log.append(records, AppendOrigin::Client, leader(epoch)) else {
                    return assert!(may_fail_at_roll && log.is_offline());
                };
                *sequence += count as i32;
                model.appended.push((appended.base_offset, appended.last_offset));
            }
        }
    }
}

fn check(log: &Log, model: &mut Model, seed: u64, restart: i32) {
    let found = ranges(log, 0);
    let context = format!("seed {seed}, life {restart}");
    assert!(log.log_end_offset() >= model.flushed, "{context}: flushed to {} lost", model.flushed);
    assert_eq!(found, model.appended[..found.len()], "{context}: not a prefix");
    model.appended.truncate(found.len());
    model.flushed = log.log_end_offset();
    for (base_offset, _) in &found {
        let epoch = log.epoch_for_offset(*base_offset);
        assert!(
            epoch.is_some_and(|epoch| i64::from(epoch.0) <= base_offset / 50),
            "{context}: epoch {epoch:?}"
        );
    }
}

/// Returns the sequence that follows the producer's last surviving record.
fn restored_sequence(log: &Log, sequence: i32) -> i32 {
    let restored = log.active_producers().first().map_or(0, |producer| producer.last_sequence + 1);
    assert!(restored <= sequence);
    assert_eq!(i64::from(restored), log.log_end_offset(), "sequence numbers should be consecutive");
    restored
}

#[test]
fn flushed_records_survive_and_survivors_are_a_prefix() {
    for seed in 0..SEEDS {
        run(seed, Kind::Plain);
    }
}

#[test]
fn prefix_guarantee_holds_when_directory_changes_are_reordered() {
    for seed in 0..SEEDS {
        run(seed, Kind::PrefixGuaranteed);
        run(seed, Kind::PrefixGuaranteedCompacted);
    }
}

#[test]
fn survivors_are_a_prefix_although_the_cleanup_policy_changes() {
    for seed in 0..SEEDS {
        run(seed, Kind::CompactedAfterEveryOtherCrash);
    }
}
