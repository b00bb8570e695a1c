//! Tests for filling the disk, freeing space, and resuming writes.
use ottla_ids::LeaderEpoch;
use ottla_wire::Uuid;
use ottla_world::memory::{Faults, MemoryDisk};

use super::*;
use crate::{CleanupPolicy, Error, RECOVERY_MARKER_FILE, TieringConfig};

fn used_bytes(disk: &MemoryDisk) -> u64 {
    let space = disk.space(Path::new("/")).unwrap();
    space.total_bytes - space.free_bytes
}

/// Limits the disk to `free_bytes` of free space.
fn fill(disk: &MemoryDisk, free_bytes: u64) {
    let capacity_bytes = used_bytes(disk) + free_bytes;
    disk.set_faults(Faults { capacity_bytes, ..Faults::default() });
}

fn segments_of(disk: &MemoryDisk, segment_bytes: i32, batches: usize) -> Log {
    let mut log = open_with(disk, |_, config| {
        config.segment_bytes = segment_bytes;
        config.file_delete_delay_ms = 60_000;
    });
    for _ in 0..batches {
        append(&mut log, batch(&[NOW, NOW]));
    }
    let end = log.log_end_offset();
    log.update_high_watermark(end).unwrap();
    log
}

/// Retries `attempt`, because creating a file on a full disk fails intermittently.
fn eventually(mut attempt: impl FnMut() -> bool) -> bool {
    (0..30).any(|_| attempt())
}

fn fail(log: &mut Log, records: Bytes) -> Error {
    match log.append(records, AppendOrigin::Client, leader(0)) {
        Err(AppendError::Storage(error)) => error,
        other => panic!("expected a storage error, got {other:?}"),
    }
}

#[test]
fn full_disk_rejects_appends_and_serves_reads_until_it_has_space() {
    for free_bytes in [0, 1, 60, 100] {
        let disk = MemoryDisk::new(1);
        let mut log = segments_of(&disk, 10_000, 3);
        fill(&disk, free_bytes);
        let first = fail(&mut log, batch(&[NOW, NOW]));
        assert!(matches!(first, Error::Io { .. }) && first.is_disk_full(), "{first}");
        assert!(matches!(fail(&mut log, batch(&[NOW])), Error::DiskFull { .. }));
        assert_eq!((log.is_disk_full(), log.is_offline()), (true, false));
        assert_eq!(ranges(&log, 0), [(0, 1), (2, 3), (4, 5)]);
        assert!(!log.try_resume(NOW).unwrap(), "nothing was freed");

        disk.set_faults(Faults::default());
        assert!(log.try_resume(NOW).unwrap());
        assert_eq!(append(&mut log, batch(&[NOW])).base_offset, 6);
        drop(log);
        disk.kill();
        assert_eq!(ranges(&open(&disk), 0), [(0, 1), (2, 3), (4, 5), (6, 6)]);
    }
}

#[test]
fn producers_on_full_disk_send_the_failed_batch_again() {
    let disk = MemoryDisk::new(1);
    let mut log = segments_of(&disk, 10_000, 0);
    append(&mut log, produced(7, 0, 0, 2));
    fill(&disk, 10);
    fail(&mut log, produced(7, 0, 2, 2));
    disk.set_faults(Faults::default());
    assert!(log.try_resume(NOW).unwrap());
    let again = append(&mut log, produced(7, 0, 2, 2));
    assert_eq!((again.base_offset, again.duplicate), (2, false));
    assert!(append(&mut log, produced(7, 0, 0, 2)).duplicate);
}

#[test]
fn batch_that_was_rolled_back_does_not_return_after_a_kill_and_a_crash() {
    let abort = || marker(7, false);
    let mut checked = 0;
    for seed in 0..200 {
        let disk = MemoryDisk::new(seed);
        let mut log = segments_of(&disk, 10_000, 0);
        append(&mut log, batch_with(in_transaction(7, 0), &[NOW]));
        // The marker fits, but its entry in the transaction index does not.
        fill(&disk, abort().len() as u64);
        log.append(abort(), AppendOrigin::Coordinator, leader(0)).unwrap_err();
        if !names(&disk).iter().any(|name| name.ends_with(".txnindex")) {
            // The disk cannot create files, so it cannot create `ottla-doubt` either.
            continue;
        }
        drop(log);
        disk.kill();
        disk.set_faults(Faults::default());

        let mut log = open(&disk);
        append(&mut log, batch(&[NOW, NOW]));
        drop(log);
        disk.crash();
        assert!(!ranges(&open(&disk), 0).contains(&(1, 1)), "seed {seed}");
        checked += 1;
    }
    assert!(checked > 0);
}

#[test]
fn rollback_of_a_short_write_is_marked_only_if_it_removes_a_complete_batch() {
    let at = |base_offset| {
        let options = BatchOptions { base_offset, partition_leader_epoch: 0, ..Default::default() };
        batch_with(options, &[NOW])
    };
    let size = at(1).len() as u64;
    for (free_bytes, has_complete_batch) in [(size - 1, false), (size + 1, true)] {
        // Creating a file on a full disk fails intermittently.
        let is_marked = (0..30).any(|seed| {
            let disk = MemoryDisk::new(seed);
            let mut log = open(&disk);
            log.append_as_follower(at(0), LeaderEpoch(0), NOW).unwrap();
            fill(&disk, free_bytes);
            let records = [at(1), at(2)].concat().into();
            log.append_as_follower(records, LeaderEpoch(0), NOW).unwrap_err();
            names(&disk).iter().any(|name| name == RECOVERY_MARKER_FILE)
        });
        assert_eq!(is_marked, has_complete_batch);
    }
}

#[test]
fn failed_follower_append_does_not_move_the_start_of_an_epoch() {
    let fetched = |base_offset, partition_leader_epoch| {
        let options =
            BatchOptions { base_offset, partition_leader_epoch, ..BatchOptions::default() };
        batch_with(options, &[NOW, NOW])
    };
    let records = Bytes::from([fetched(2, 0), fetched(4, 1)].concat());
    let disk = MemoryDisk::new(1);
    let mut log = segments_of(&disk, 10_000, 1);
    fill(&disk, 60);
    log.append_as_follower(records.clone(), LeaderEpoch(1), NOW).unwrap_err();
    assert_eq!(log.latest_epoch(), Some(LeaderEpoch(0)));

    disk.set_faults(Faults::default());
    assert!(log.try_resume(NOW).unwrap());
    log.append_as_follower(records, LeaderEpoch(1), NOW).unwrap();
    assert_eq!(log.epoch_for_offset(0), Some(LeaderEpoch(0)));
    assert_eq!(log.epoch_for_offset(4), Some(LeaderEpoch(1)));
}

#[test]
fn retention_frees_full_disk_so_that_log_resumes() {
    let retention: [fn(&mut LogConfig); 2] =
        [|config| config.retention_bytes = 0, |config| config.retention_ms = 1_000];
    for change in retention {
        let disk = MemoryDisk::new(1);
        let mut log = segments_of(&disk, 300, 20);
        fill(&disk, 0);
        fail(&mut log, batch(&[NOW]));
        let mut config = LogConfig::clone(log.config());
        change(&mut config);
        log.update_config(Arc::new(config));
        let is_empty =
            |log: &mut Log| log.delete_old_segments(NOW + 2_000).is_ok() && log.size() == 0;
        assert!(eventually(|| is_empty(&mut log)));
        assert_eq!((log.log_start_offset(), log.log_end_offset()), (40, 40));
        // The simulated disk frees the space of deleted files only when their directory is synced.
        disk.sync_dir(Path::new(DIRECTORY)).unwrap();
        assert!(eventually(|| log.try_resume(NOW).unwrap()), "{:?}", names(&disk));
        assert_eq!(append(&mut log, batch(&[NOW])).base_offset, 40);
    }
}

#[test]
fn old_segments_are_deleted_even_if_no_file_can_be_created() {
    for seed in 0..20 {
        let disk = MemoryDisk::new(seed);
        let mut log = segments_of(&disk, 300, 20);
        fill(&disk, 0);
        fail(&mut log, batch(&[NOW]));
        let config = LogConfig { retention_bytes: 0, ..(**log.config()).clone() };
        log.update_config(Arc::new(config));
        assert!(log.delete_old_segments(NOW).unwrap() > 0, "seed {seed}");
        assert_eq!(log.segment_count(), 1, "seed {seed}");
    }
}

#[test]
fn deleted_records_free_full_disk_even_from_the_only_segment() {
    let disk = MemoryDisk::new(1);
    let mut log = segments_of(&disk, 2_000, 10);
    assert_eq!(log.segment_count(), 1);
    fill(&disk, 0);
    fail(&mut log, batch(&[NOW]));
    assert!(log.increment_log_start_offset(20).unwrap());
    assert!(eventually(|| log.delete_old_segments(NOW).is_ok() && log.size() == 0));
    fill(&disk, 3_000);
    assert!(eventually(|| log.try_resume(NOW).unwrap()));
    append(&mut log, batch(&[NOW]));
    drop(log);
    disk.kill();
    assert_eq!(ranges(&open(&disk), 20), [(20, 20)]);
}

#[test]
fn full_tiered_log_rolls_its_only_segment_so_that_it_can_be_copied() {
    let disk = MemoryDisk::new(1);
    let mut log = segments_of(&disk, 10_000, 3);
    let tiering = TieringConfig { local_retention_ms: 1000, ..TieringConfig::default() };
    log.set_tiering(Some(tiering)).unwrap();
    log.set_highest_remote_offset(-1);
    fill(&disk, 0);
    fail(&mut log, batch(&[NOW]));

    // The node's reserve provides space for everything except records.
    disk.set_faults(Faults::default());
    log.delete_old_segments(NOW + 2000).unwrap();
    assert!(log.is_disk_full());
    assert_eq!(log.closed_segments(0).count(), 1);
}

#[test]
fn compaction_and_truncation_work_on_a_full_disk() {
    let disk = MemoryDisk::new(1);
    let mut log = segments_of(&disk, 300, 20);
    let mut config = LogConfig::clone(log.config());
    config.cleanup_policy = CleanupPolicy { compact: true, delete: false };
    log.update_config(Arc::new(config));
    fill(&disk, 0);
    fail(&mut log, batch(&[NOW]));
    log.flush(NOW).unwrap();
    assert!(log.plan_compaction(NOW).unwrap().is_some());
    assert!(log.truncate_to(30, NOW).unwrap());
    assert_eq!((log.log_end_offset(), log.is_disk_full()), (30, true));
    disk.set_faults(Faults::default());
    assert!(log.try_resume(NOW).unwrap());
    assert_eq!(append(&mut log, batch(&[NOW])).base_offset, 30);
}

#[test]
fn failed_sync_on_full_disk_is_repaired_before_the_log_resumes() {
    let mut resumed = 0;
    let mut lost = 0;
    for seed in 0..40 {
        let disk = crate::fixture::disk(seed);
        let mut log = segments_of(&disk, 300, 10);
        disk.set_faults(Faults {
            sync_error_one_in: 1,
            sync_reports_full: true,
            ..Faults::default()
        });
        assert!(log.flush(NOW).is_err());
        assert_eq!((log.is_disk_full(), log.is_offline()), (true, true), "reads may find gaps");
        disk.set_faults(Faults::default());
        assert!(
            log.prepare_flush().is_err(),
            "a retried flush would succeed without persisting anything"
        );
        match log.try_resume(NOW) {
            Ok(true) => {
                resumed += 1;
                append(&mut log, batch(&[NOW]));
                let recovery_point = log.recovery_point();
                assert_eq!(recovery_point, 20);
                drop(log);
                disk.crash();
                let log = open_with(&disk, |options, _| options.recovery_point = recovery_point);
                assert!(log.log_end_offset() >= 20, "seed {seed}");
            }
            // The page cache dropped records, so only recovery at startup can determine what
            // remains.
            Err(error) => {
                lost += 1;
                assert!(matches!(error, Error::Corrupt { .. }), "seed {seed}: {error}");
                assert_eq!((log.is_disk_full(), log.is_offline()), (false, true));
            }
            Ok(false) => panic!("seed {seed}: did not resume despite free space"),
        }
    }
    assert!(resumed > 0 && lost > 0, "{resumed} resumed, {lost} lost records");
}

#[test]
fn recovery_on_full_disk_does_not_clear_a_failed_sync() {
    let disk = MemoryDisk::new(1);
    let mut log = segments_of(&disk, 10_000, 1);
    disk.set_faults(Faults { sync_error_one_in: 1, sync_reports_full: true, ..Faults::default() });
    assert!(log.flush(NOW).is_err());
    let full = Error::DiskFull { path: DIRECTORY.into() };
    assert_eq!(log.tolerate_full_disk::<()>(Err(full)).unwrap(), None);
    assert_eq!((log.is_disk_full(), log.is_offline()), (true, true));
}

/// The process may have been killed during a sync whose outcome is unknown.
#[test]
fn log_opens_on_full_disk_after_a_crash_and_resumes() {
    for (seed, has_recovery_marker) in (0..30).flat_map(|seed| [(seed, false), (seed, true)]) {
        let disk = MemoryDisk::new(seed);
        let mut log = segments_of(&disk, 2_000, 40);
        log.assign_topic_id(Uuid::from_halves(1, 2)).unwrap();
        log.flush(NOW).unwrap();
        for _ in 0..20 {
            append(&mut log, batch(&[NOW]));
        }
        let recovery_point = log.recovery_point();
        drop(log);
        disk.kill();
        if has_recovery_marker {
            crate::log::durability::create_recovery_marker(&disk, Path::new(DIRECTORY));
        }
        fill(&disk, 0);
        let mut log = open_with(&disk, |options, config| {
            options.recovery_point = recovery_point;
            config.segment_bytes = 2_000;
        });
        assert_eq!((log.log_end_offset(), log.is_offline()), (100, false), "seed {seed}");
        assert_eq!(ranges(&log, 0).len(), 60);
        let is_marked = || names(&disk).iter().any(|name| name == RECOVERY_MARKER_FILE);
        if has_recovery_marker {
            log.flush(NOW).unwrap();
            assert!(is_marked(), "seed {seed}: not everything is on disk");
            assert!(log.close(NOW).is_err(), "the next startup must recover the log again");
        }
        disk.set_faults(Faults::default());
        assert!(log.try_resume(NOW).unwrap());
        assert!(!is_marked(), "seed {seed}");
        append(&mut log, batch(&[NOW]));
    }
}

#[test]
fn topic_id_that_is_assigned_on_a_full_disk_is_written_before_appends_resume() {
    let disk = MemoryDisk::new(1);
    let mut log = segments_of(&disk, 10_000, 1);
    let topic_id = "AAAAAAAAAAcAAAAAAAAABw".parse::<Uuid>().unwrap();
    fill(&disk, 0);
    assert!(log.assign_topic_id(topic_id).unwrap_err().is_disk_full());
    disk.set_faults(Faults::default());
    assert!(log.try_resume(NOW).unwrap());
    drop(log);
    disk.crash();
    assert_eq!(open(&disk).topic_id(), Some(topic_id));
}
