//! Tests the state of the log between the steps of a compaction.
use ottla_world::memory::Faults;

use super::*;
use crate::{Error, LogLock};

/// Calls a function with the number of each step, before the cleaner gets the log.
struct Interleaved<'a, Between> {
    log: &'a mut Log,
    steps: usize,
    between: Between,
}

impl<Between: FnMut(&mut Log, usize) -> bool> LogLock for Interleaved<'_, Between> {
    fn with_log<T>(&mut self, step: impl FnOnce(&mut Log) -> T) -> Option<T> {
        self.steps += 1;
        (self.between)(self.log, self.steps).then(|| step(self.log))
    }
}

/// Compacts the log for as long as `between` returns true.
fn compact_with(
    log: &mut Log,
    between: impl FnMut(&mut Log, usize) -> bool,
) -> crate::Result<CleanerStats> {
    let plan = log.plan_compaction(NOW).unwrap().unwrap();
    plan.run(&mut Interleaved { log, steps: 0, between }, &CleanerMemory::default(), NOW)
}

/// Writes three groups of two segments, each with an aborted transaction.
fn dirty_log(disk: &MemoryDisk) -> Log {
    let mut log = open(disk, false, 0);
    for number in 0..6 {
        put(&mut log, &[pair(&format!("k{}", number % 4), (number != 5).then_some("value"))]);
        let aborted = batch(in_transaction(number, 0), &[pair("k0", Some("void"))]);
        append(&mut log, AppendOrigin::Client, aborted);
        append(&mut log, AppendOrigin::Coordinator, marker(number, false));
        log.roll(NOW).unwrap();
    }
    put(&mut log, &[pair("last", Some("value"))]);
    log.flush(NOW).unwrap();
    log
}

/// Returns the latest committed record of each key, and the first offset of each aborted transaction.
fn contents(log: &Log) -> (Vec<(i64, Option<String>)>, Vec<i64>) {
    let aborted = log.aborted_transactions(0, i64::MAX).unwrap();
    let aborted: Vec<i64> = aborted.iter().map(|aborted| aborted.first_offset).collect();
    let mut committed = records(log);
    committed.retain(|(offset, ..)| !aborted.contains(offset));
    (latest(&committed).into_values().collect(), aborted)
}

fn file_names(disk: &MemoryDisk) -> Vec<String> {
    disk.read_dir(Path::new(DIRECTORY)).unwrap().into_iter().map(|entry| entry.name).collect()
}

#[test]
fn log_is_readable_between_all_steps() {
    let mut log = dirty_log(&disk(1));
    let expected = contents(&log);
    let read = |log: &mut Log, step| {
        assert_eq!(contents(log), expected, "step {step}");
        true
    };
    compact_with(&mut log, read).unwrap();
    assert_eq!(log.segment_count(), 4);
}

#[test]
fn power_failure_at_any_disk_call_changes_no_value() {
    for seed in 0..6 {
        for operations in 0.. {
            let disk = disk(seed * 1000 + operations);
            let mut log = dirty_log(&disk);
            let expected = contents(&log);
            let recovery_point = log.recovery_point();
            disk.stop_after(operations);
            let is_complete = compact_with(&mut log, |_, _| true).is_ok();
            drop(log);
            disk.crash();
            let log = open(&disk, false, recovery_point);
            assert_eq!(contents(&log), expected, "seed {seed}, {operations} operations");
            if is_complete {
                break;
            }
        }
    }
}

#[test]
fn crash_does_not_install_a_compaction_over_later_changes() {
    type Change = fn(&mut Log);
    let truncated: Change = |log| log.truncate_as_follower(4, NOW).unwrap();
    let emptied: Change = |log| log.truncate_fully_and_start_at(100, NOW).unwrap();
    let deleted: Change = |log| {
        let cleanup_policy = CleanupPolicy { delete: true, compact: false };
        log.update_config(Arc::new(LogConfig { cleanup_policy, ..config() }));
        log.increment_log_start_offset(6).unwrap();
        log.delete_old_segments(NOW).unwrap();
    };
    for change in [truncated, emptied, deleted] {
        for changed_at in 1.. {
            let disk = disk(changed_at as u64);
            let mut log = dirty_log(&disk);
            let mut expected = None;
            let _ = compact_with(&mut log, |log, step| {
                if step == changed_at {
                    change(log);
                    put(log, &[pair("new", Some("value"))]);
                    log.flush(NOW).unwrap();
                    expected = Some(contents(log));
                    disk.stop_after(0);
                }
                step < changed_at
            });
            let Some(expected) = expected else { break };
            let recovery_point = log.recovery_point();
            drop(log);
            disk.crash();
            assert_eq!(
                contents(&open(&disk, false, recovery_point)),
                expected,
                "step {changed_at}"
            );
        }
    }
}

#[test]
fn revoked_compaction_leaves_no_files() {
    for revoked_at in 1.. {
        let disk = disk(1);
        let mut log = dirty_log(&disk);
        let expected = contents(&log);
        let outcome = compact_with(&mut log, |log, step| {
            step != revoked_at || log.revoke_compaction().is_ok()
        });
        assert_eq!(contents(&log), expected);
        assert_no_temporary_files(&disk);
        match outcome {
            Ok(_) => break,
            Err(error) => assert!(matches!(error, Error::Stopped { .. }), "{error}"),
        }
    }
}

#[test]
fn one_step_renames_the_files_of_at_most_one_segment() {
    let disk = disk(1);
    let mut log = dirty_log(&disk);
    log.update_config(Arc::new(LogConfig { segment_bytes: 1 << 20, ..config() }));
    let mut before = 0;
    let count = |_: &mut Log, _| {
        let renamed =
            file_names(&disk).iter().filter(|name| name.ends_with(".log.deleted")).count();
        assert!(renamed <= before + 1);
        before = renamed;
        true
    };
    compact_with(&mut log, count).unwrap();
    assert_eq!(log.segment_count(), 2);
}

#[test]
fn compaction_needs_space_for_one_segment_despite_the_deletion_delay() {
    let disk = disk(1);
    let mut log = open(&disk, false, 0);
    log.update_config(Arc::new(LogConfig { file_delete_delay_ms: 60_000, ..config() }));
    for number in 0..400 {
        put(&mut log, &[pair(&format!("k{}", number.min(300)), Some("value"))]);
    }
    log.roll(NOW).unwrap();
    log.flush(NOW).unwrap();
    let size = |name: &String| disk.metadata(&Path::new(DIRECTORY).join(name)).unwrap().len;
    let used: u64 = file_names(&disk).iter().map(size).sum();
    disk.set_faults(Faults { capacity_bytes: used + 2000, ..Faults::default() });
    compact_with(&mut log, |_, _| true).unwrap();
    assert_eq!(records(&log).len(), 301);
}
