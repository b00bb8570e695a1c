//! Tests that work on a long log makes few disk calls per hold of the partition's lock.

use std::sync::Arc;

use ottla_ids::LeaderEpoch;
use ottla_log::{Log, LogConfig};
use ottla_metadata::MetadataImage;
use ottla_mirror::state::{MirrorPartition, Phase, Stored};
use ottla_wire::messages::{MetadataRecord, PartitionChangeRecord};
use ottla_wire::records::BatchOptions;
use ottla_world::memory::{Faults, ManualClock, MemoryDisk};

use super::{Partition, ReplicaLog, timestamp};
use crate::Copiers;
use crate::fixture::remote::{Bucket, TIERED, offload, wait_until};
use crate::fixture::{BROKER, Fixture, LockHolds, START_MS, append, batch, batch_with, config};

const SEGMENTS: i64 = 200;

/// Enough to empty a short log, but less than one call per segment of a long log.
const CALLS_MAX: u32 = 150;

/// A topic `t` that this broker leads, and whose segments hold one batch each.
fn empty_log() -> (Fixture, Arc<Partition>) {
    let clock = Arc::new(ManualClock::new(START_MS));
    let mut fixture = Fixture::on(MemoryDisk::new(1), clock, &["/a", "/b"], MetadataImage::empty());
    let configs = [("internal.segment.bytes", "100")];
    fixture.create_replicated("t", 1, &configs, &[BROKER, 2], &[BROKER]);
    let partition = fixture.partition("t", 0);
    (fixture, partition)
}

/// Appends to the log directly, so that no flush is requested.
fn append_segments(partition: &Partition, partition_leader_epoch: i32) {
    let append_all = |log: &mut Log| {
        for base_offset in 0..SEGMENTS {
            let options =
                BatchOptions { base_offset, partition_leader_epoch, ..BatchOptions::default() };
            log.append_as_follower(batch_with(options, &["x"]), LeaderEpoch(0), START_MS).unwrap();
        }
        log.update_high_watermark(SEGMENTS).unwrap();
    };
    partition.with_log(append_all).unwrap();
}

fn long_log() -> (Fixture, Arc<Partition>) {
    let (fixture, partition) = empty_log();
    append_segments(&partition, 0);
    partition.flush(START_MS);
    (fixture, partition)
}

/// Starts a leader epoch with a new state of the mirror.
fn change_mirror(fixture: &mut Fixture, leader: i32, phase: Phase, start_offset: Option<i64>) {
    let id = fixture.partition("t", 0).key();
    let state = MirrorPartition { phase, start_offset, ..MirrorPartition::default() };
    let topic_id = id.topic_id;
    let change = PartitionChangeRecord { topic_id, partition_id: 0, leader, ..Default::default() };
    let change = MetadataRecord::PartitionChange(change);
    fixture.apply([state.record(&MirrorPartition::name(id)), change]);
}

fn truncating(offset: i64) -> Phase {
    Phase::Truncating { offset, is_unclean: false }
}

#[tokio::test]
async fn mirror_truncates_in_steps_before_the_replica_takes_its_role() {
    let cases = [
        (BROKER, truncating(1), Some(0), 1),
        (2, truncating(1), Some(0), 1),
        (BROKER, Phase::Mirroring, Some(1000), 1000),
    ];
    for (leader, phase, start_offset, end) in cases {
        let (mut fixture, partition) = long_log();
        let holds = LockHolds::observe(&fixture.disk);
        change_mirror(&mut fixture, leader, phase, start_offset);
        let has_role = || match leader {
            BROKER => partition.silent_followers(LeaderEpoch(1)).is_ok(),
            _ => partition.follow_position(LeaderEpoch(1)).is_some(),
        };
        while !has_role() {
            std::thread::yield_now();
        }
        assert_eq!(partition.log_offsets().unwrap().log_end, end);
        holds.assert_at_most(CALLS_MAX);
    }
}

#[tokio::test]
async fn mirror_truncation_blocks_the_replica_and_outlasts_its_leader_epoch() {
    let (mut fixture, partition) = long_log();
    // The truncation is queued after a flush that cannot begin.
    let paused = partition.queued_tasks.running.lock().await;
    partition.request_flush();
    change_mirror(&mut fixture, 2, truncating(1), Some(0));
    assert_eq!(partition.follow_position(LeaderEpoch(1)), None, "a fetch reports the truncation");
    change_mirror(&mut fixture, BROKER, Phase::Stopping { epoch: 2, is_aligned: false }, Some(0));
    let stop = || partition.end_mirror(LeaderEpoch(2), LeaderEpoch(2), START_MS);
    stop().unwrap_err();
    drop(paused);
    partition.serving_unblocked().await;
    assert_eq!(stop().unwrap().mirrored_end, 1);
}

#[tokio::test]
async fn promotion_of_a_moved_log_visits_no_closed_segment() {
    let (fixture, partition) = long_log();
    let holds = LockHolds::observe(&fixture.disk);
    fixture.partitions().move_to(&partition.name(), "/b", &fixture.image, START_MS).unwrap();
    let copiers = Copiers::new(Arc::clone(fixture.partitions()), fixture.clock.clone());
    copiers.start(Some(1)).unwrap();
    while partition.future_directory().is_some() {
        std::thread::yield_now();
    }
    copiers.stop();
    assert_eq!(partition.directory(), 1);
    partition.with_log(|log| log.aborted_transactions(0, SEGMENTS)).unwrap().unwrap();
    holds.assert_at_most(CALLS_MAX);
    assert_eq!(partition.append(batch(&["x"]), append(1)).unwrap().base_offset, SEGMENTS);
}

#[tokio::test]
async fn full_log_is_synced_without_the_lock_before_it_resumes() {
    let (fixture, partition) = empty_log();
    append_segments(&partition, 0);
    fixture.fill_disk();
    partition.append(batch(&["x"]), append(1)).unwrap_err();
    assert!(partition.is_disk_full());
    fixture.disk.set_faults(Faults::default());
    let holds = LockHolds::observe(&fixture.disk);
    partition.resume(START_MS);
    holds.assert_at_most(CALLS_MAX);
    assert_eq!(partition.with_log(|log| log.recovery_point()), Some(SEGMENTS));
    assert_eq!(partition.append(batch(&["x"]), append(1)).unwrap().base_offset, SEGMENTS);
}

#[tokio::test]
async fn maintenance_on_demand_syncs_without_the_lock() {
    let (fixture, partition) = empty_log();
    append_segments(&partition, 0);
    let holds = LockHolds::observe(&fixture.disk);
    fixture.partitions().roll_old_segments(START_MS);
    holds.assert_at_most(CALLS_MAX);
    assert_eq!(partition.with_log(|log| log.recovery_point()), Some(SEGMENTS));
}

#[tokio::test]
async fn table_hold_reads_file_times_without_the_lock() {
    for compact in [false, true] {
        let (fixture, partition) = long_log();
        partition.with_log(|log| {
            let mut config =
                LogConfig { table_hold_ms: 1, retention_bytes: 0, ..(**log.config()).clone() };
            config.cleanup_policy.compact = compact;
            log.update_config(Arc::new(config));
        });
        let holds = LockHolds::observe(&fixture.disk);
        if compact {
            Log::load_dirty_timestamps(&mut partition.log_lock()).unwrap();
            assert!(partition.with_log(|log| log.dirty_stats(START_MS)).unwrap().is_ok());
        } else {
            assert_eq!(partition.delete_old_segments(START_MS).unwrap(), SEGMENTS as usize);
        }
        holds.assert_at_most(CALLS_MAX);
    }
}

#[tokio::test(start_paused = true)]
async fn tiering_reads_missing_leader_epochs_without_the_lock() {
    let (mut fixture, partition) = empty_log();
    partition.with_log(|log| log.truncate_fully_and_start_at(0, START_MS)).unwrap().unwrap();
    append_segments(&partition, LeaderEpoch::NONE.0);
    partition.flush(START_MS);
    Bucket::default().attach(fixture.partitions(), &[]);
    let holds = LockHolds::observe(&fixture.disk);
    fixture.apply([config("t", TIERED[0].0, Some(TIERED[0].1))]);
    wait_until(|| partition.with_log(|log| log.highest_remote_offset()) > Some(Some(0))).await;
    holds.assert_at_most(CALLS_MAX);
    assert_eq!(partition.with_log(|log| log.earliest_epoch()), Some(Some(LeaderEpoch(0))));
}

#[tokio::test(start_paused = true)]
async fn search_in_both_tiers_reads_local_records_without_the_lock() {
    let mut fixture = Fixture::new();
    Bucket::default().attach(fixture.partitions(), &[]);
    fixture.create("t", 1, &TIERED);
    let partition = fixture.partition("t", 0);
    for _ in 0..10 {
        partition.append(batch(&["x"]), append(1)).unwrap();
    }
    offload(fixture.partitions(), &partition).await;
    let mut later = ottla_wire::records::BatchBuilder::new(BatchOptions::default());
    later.append(START_MS + 1, None, None, &[]).unwrap();
    partition.append(later.build().unwrap().freeze(), append(1)).unwrap();
    let remote = partition.cluster.remote.load_full().unwrap();
    let log = ReplicaLog::in_epoch(&partition, LeaderEpoch(0));
    // A background flush must not make calls during the search.
    let _no_flush = partition.queued_tasks.running.lock().await;
    for time in [START_MS + 1, timestamp::MAX] {
        let holds = LockHolds::observe(&fixture.disk);
        let found = remote.search(&log, time, None).await.unwrap();
        holds.assert_at_most(0);
        assert_eq!(found.map(|found| found.offset), Some(10));
    }
}

#[tokio::test]
async fn follower_does_not_empty_a_long_log_within_an_append() {
    // Either replica may have deleted the records before the batch that the leader sends.
    for (own_start, leader_start) in [(0, SEGMENTS), (SEGMENTS, 0)] {
        let (mut fixture, partition) = long_log();
        partition.delete_records(own_start).unwrap();
        fixture.move_leadership(partition.topic_id(), 2);
        let options = BatchOptions {
            base_offset: SEGMENTS - 1,
            partition_leader_epoch: 1,
            ..BatchOptions::default()
        };
        let fetched = super::FetchedRecords {
            fetch_offset: SEGMENTS,
            records: batch_with(options, &["x", "y"]),
            high_watermark: SEGMENTS + 1,
            log_start_offset: leader_start,
        };
        let holds = LockHolds::observe(&fixture.disk);
        let append = || partition.append_fetched(LeaderEpoch(1), fetched.clone(), START_MS);
        assert_eq!(append(), Err(super::FollowerError::EndsInsideBatch));
        let position = partition.follow_position(LeaderEpoch(1)).unwrap();
        partition.restart_at_end(LeaderEpoch(1), position, START_MS).unwrap();
        assert_eq!(append(), Ok(SEGMENTS + 1));
        holds.assert_at_most(CALLS_MAX);
        assert_eq!(partition.log_offsets().unwrap().log_start, SEGMENTS);
    }
}

#[tokio::test]
async fn records_are_set_aside_in_steps() {
    let (fixture, partition) = long_log();
    let holds = LockHolds::observe(&fixture.disk);
    let path = partition.set_aside(1, "0").unwrap();
    holds.assert_at_most(CALLS_MAX);
    let files = ottla_world::Disk::read_dir(&fixture.disk, &path).unwrap();
    assert_eq!(files.len() as i64, SEGMENTS - 1);
}
