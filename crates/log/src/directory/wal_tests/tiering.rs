//! Tests tiered logs with a WAL, crashing the machine at every disk operation.
use ottla_ids::LeaderEpoch;

use super::{NOW, TestDirectory, everything, new_disk};
use crate::{EpochStart, Log, TieringConfig};

const TIERING: TieringConfig = TieringConfig {
    local_retention_ms: -2,
    local_retention_bytes: 0,
    copy_lag_ms: 0,
    copy_lag_bytes: -1,
    is_copy_disabled: false,
};

/// Creates a tiered log that starts at offset 1, with segments at 0, 3, 6 and 9, each in a
/// different leader epoch. The records are durable only in the WAL.
fn tiered(seed: u64) -> TestDirectory {
    let mut fixture = TestDirectory::open(&new_disk(seed));
    fixture.create(0);
    fixture.logs[0].set_tiering(Some(TIERING)).unwrap();
    for offset in 0..11 {
        if offset % 3 == 0 {
            fixture.logs[0].roll(NOW).unwrap();
        }
        fixture.append(0, LeaderEpoch(offset / 3), "value");
    }
    fixture.logs[0].update_high_watermark(11).unwrap();
    fixture.logs[0].increment_log_start_offset(1).unwrap();
    fixture.commit();
    fixture
}

fn restarted(fixture: TestDirectory, seed: u64) -> TestDirectory {
    let mut fixture = if seed.is_multiple_of(4) { fixture.kill() } else { fixture.crash() };
    fixture.logs[0].set_tiering(Some(TIERING)).unwrap();
    fixture
}

fn epochs(log: &Log) -> Vec<(i32, i64)> {
    let pair = |epoch: &EpochStart| (epoch.leader_epoch.0, epoch.start_offset);
    log.leader_epochs().iter().map(pair).collect()
}

fn assert_has_no_hole(log: &Log, seed: u64) {
    for offset in log.local_log_start_offset()..log.log_end_offset() {
        let bytes = log.read(everything(offset)).unwrap().slice.read().unwrap();
        assert_eq!(bytes[..8], offset.to_be_bytes(), "seed {seed}");
    }
}

#[test]
fn log_start_and_epochs_survive_a_crash_in_local_retention_without_checkpoints() {
    let mut local_starts = std::collections::BTreeSet::new();
    for seed in 0..320 {
        let mut fixture = tiered(seed);
        fixture.logs[0].set_highest_remote_offset(8);
        fixture.disk.stop_after(seed / 8);
        let _ = fixture.logs[0].delete_old_segments(NOW);
        let fixture = restarted(fixture, seed);
        let log = &fixture.logs[0];
        assert_eq!((log.log_start_offset(), log.log_end_offset()), (1, 11), "seed {seed}");
        assert_eq!(epochs(log), [(0, 1), (1, 3), (2, 6), (3, 9)], "seed {seed}");
        assert_has_no_hole(log, seed);
        local_starts.insert(log.local_log_start_offset());
    }
    assert_eq!(Vec::from_iter(local_starts), [1, 3, 6, 9]);
}

#[test]
fn start_after_remote_records_is_whole_or_absent_after_a_crash() {
    let mut leader = tiered(0);
    leader.logs[0].set_highest_remote_offset(8);
    leader.logs[0].delete_old_segments(NOW).unwrap();
    let part = leader.logs[0].remote_part().unwrap().unwrap();
    let mut ends = std::collections::BTreeSet::new();
    for seed in 0..400 {
        let mut fixture = TestDirectory::open(&new_disk(seed));
        fixture.create(0);
        fixture.put(0, 0..2);
        fixture.commit();
        fixture.disk.stop_after(seed / 4);
        let is_done = fixture.logs[0].start_after_remote(&part, NOW).is_ok();
        fixture.wal.commit();
        let fixture = restarted(fixture, seed);
        let log = &fixture.logs[0];
        let offsets = (log.log_start_offset(), log.local_log_start_offset(), log.log_end_offset());
        if is_done || offsets.2 > 2 {
            assert_eq!(log.remote_part().unwrap().as_ref(), Some(&part), "seed {seed}");
        } else {
            assert!(offsets.1 <= 1, "seed {seed}: {offsets:?}");
        }
        assert_has_no_hole(log, seed);
        ends.insert(offsets.2);
    }
    assert!(ends.contains(&2) && ends.contains(&9), "{ends:?}");
}
