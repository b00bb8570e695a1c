//! Tests for the individual rules that govern copying, expiring and reading segments.
use std::path::Path;
use std::time::Duration;

use ottla_ids::{LeaderEpoch, NodeId};
use ottla_log::{AppendOrigin, Isolation, LogConfig, TablePosition, TieringConfig};
use ottla_object_store::{Faults, ObjectStore};
use ottla_tiered::{Error, Leader, SegmentChange, SegmentEvent, SegmentState, Writer};
use ottla_wire::records::{BatchOptions, BatchViews};
use ottla_world::memory::Faults as DiskFaults;
use ottla_world::{Clock, Disk};

use crate::node::{DIRECTORY, Node, START_MS, World, batch, config, partition};
use crate::topic::advance_time;

const HOUR: Duration = Duration::from_secs(3600);
/// Size of each batch written by [`produce`]. A segment holds four batches.
const BATCH_BYTES: i64 = 100;

pub fn nothing_local() -> TieringConfig {
    TieringConfig { local_retention_bytes: 0, ..TieringConfig::default() }
}

/// Returns a leader in epoch 0 with offsets 0 to 13 in three closed segments and an active segment.
pub fn leader_with(world: &World, config: LogConfig, tiering: TieringConfig) -> (Node, Leader) {
    let node = Node::new(world, 1, config, tiering);
    let leader = node.lead(LeaderEpoch(0));
    produce(&node, 14);
    (node, leader)
}

fn produce(node: &Node, batches: usize) {
    for _ in 0..batches {
        let records = batch(BatchOptions::default(), &[node.world.now_ms()], &[7; 32]);
        assert_eq!(records.len() as i64, BATCH_BYTES);
        node.append(records, AppendOrigin::Client).unwrap();
    }
    node.log(|log| log.update_high_watermark(i64::MAX)).unwrap();
}

/// Copies and expires segments, then runs local retention. Returns the log start offset and local
/// log start offset.
pub async fn round(node: &Node, leader: &mut Leader) -> (i64, i64) {
    leader.copy(&node.handle()).await.unwrap();
    leader.expire(&node.handle()).await.unwrap();
    node.log(|log| {
        log.delete_old_segments(node.world.now_ms()).unwrap();
        (log.log_start_offset(), log.local_log_start_offset())
    })
}

pub async fn offsets_from(node: &Node, mut offset: i64) -> Vec<i64> {
    let mut found = Vec::new();
    while offset < node.log(|log| log.high_watermark()) {
        let read = node.read(offset, 250, Isolation::HighWatermark).await.unwrap();
        for batch in BatchViews::new(&read.records) {
            batch.as_ref().unwrap().check_crc().unwrap();
            found.push(batch.unwrap().base_offset);
        }
        offset = found.last().unwrap() + 1;
    }
    found
}

fn states(node: &Node) -> Vec<SegmentState> {
    node.feed.read_to_end();
    node.feed.catalog.segments(&partition()).into_iter().map(|(_, state)| state).collect()
}

#[tokio::test(start_paused = true)]
async fn size_retention_counts_records_once_that_are_remote_and_local() {
    let config = LogConfig { retention_bytes: 9 * BATCH_BYTES, ..config(400) };
    let tiering = TieringConfig { local_retention_bytes: -1, ..TieringConfig::default() };
    let (mut node, mut leader) = leader_with(&World::new(1), config, tiering);
    assert_eq!(round(&node, &mut leader).await, (4, 4));
    node.disk.kill();
    node.restart();
    let mut leader = node.lead(LeaderEpoch(1));
    node.log(|log| log.update_high_watermark(i64::MAX)).unwrap();
    assert_eq!(round(&node, &mut leader).await, (4, 4));
    let status = leader.status(&node.handle()).unwrap();
    assert_eq!((status.remote_bytes, status.copy_lag_segments), (800, 0));
}

#[tokio::test(start_paused = true)]
async fn remote_retention_waits_for_the_table_and_local_retention_does_not() {
    let config = LogConfig { retention_bytes: 0, table_hold_ms: 60_000, ..config(400) };
    let tiering =
        TieringConfig { local_retention_bytes: 2 * BATCH_BYTES, ..TieringConfig::default() };
    let (node, mut leader) = leader_with(&World::new(1), config, tiering);
    assert_eq!(round(&node, &mut leader).await, (0, 12));
    node.log(|log| log.set_table_position(TablePosition { next_offset: 7, last_record: None }));
    assert_eq!(round(&node, &mut leader).await, (4, 12));
    advance_time(Duration::from_secs(60)).await;
    assert_eq!(round(&node, &mut leader).await, (12, 12));
}

#[tokio::test(start_paused = true)]
async fn segment_waits_for_its_copy_lag_in_time_or_bytes() {
    let tiering = TieringConfig {
        copy_lag_ms: 60_000,
        copy_lag_bytes: 6 * BATCH_BYTES,
        ..TieringConfig::default()
    };
    let (node, mut leader) = leader_with(&World::new(1), config(400), tiering);
    assert_eq!(leader.copy(&node.handle()).await.unwrap().segments, 2);
    assert_eq!(leader.status(&node.handle()).unwrap().copy_lag_bytes, 400);
    advance_time(Duration::from_secs(60)).await;
    assert_eq!(leader.copy(&node.handle()).await.unwrap().segments, 1);
}

#[tokio::test(start_paused = true)]
async fn segment_of_an_open_transaction_is_not_copied() {
    let (node, mut leader) = leader_with(&World::new(1), config(400), nothing_local());
    let options = BatchOptions {
        producer_id: 1,
        producer_epoch: 0,
        base_sequence: 0,
        is_transactional: true,
        ..BatchOptions::default()
    };
    node.append(batch(options, &[START_MS], b""), AppendOrigin::Client).unwrap();
    produce(&node, 10);
    assert_eq!(round(&node, &mut leader).await, (0, 12));
}

#[tokio::test(start_paused = true)]
async fn outage_of_hours_adds_one_try_to_the_topic_and_keeps_the_disk() {
    let world = World::new(1);
    let (node, mut leader) = leader_with(&world, config(400), nothing_local());
    world.store.start_outage(HOUR * 5);
    for _ in 0..10 {
        assert!(matches!(leader.copy(&node.handle()).await, Err(Error::Store(_))));
        assert!(matches!(leader.expire(&node.handle()).await, Err(Error::Store(_))));
        assert_eq!(node.log(|log| log.delete_old_segments(world.now_ms())).unwrap(), 0);
        advance_time(HOUR / 2).await;
    }
    assert_eq!(world.topic.records.lock().len(), 2);
    assert_eq!(round(&node, &mut leader).await, (0, 12));
    assert_eq!(states(&node), [SegmentState::CopyFinished; 3]);
    assert_eq!(offsets_from(&node, 0).await, Vec::from_iter(0..14));
}

#[tokio::test(start_paused = true)]
async fn write_that_arrives_after_its_deletion_is_deleted_too() {
    let world = World::new(1);
    let (node, mut leader) = leader_with(&world, config(250), TieringConfig::default());
    world.store.set_faults(Faults { late: 1, late_max: HOUR / 4, ..Faults::default() });
    leader.copy(&node.handle()).await.unwrap_err();
    world.store.set_faults(Faults::default());
    leader.expire(&node.handle()).await.unwrap();
    advance_time(HOUR).await;
    assert_eq!((world.store.keys().len(), states(&node)), (1, vec![SegmentState::DeleteStarted]));
    advance_time(HOUR).await;
    leader.expire(&node.handle()).await.unwrap();
    assert_eq!((world.store.keys(), states(&node)), (vec![], vec![]));
}

#[tokio::test(start_paused = true)]
async fn deletion_is_ignored_from_a_deposed_leader_and_for_a_copy_that_has_finished() {
    let world = World::new(1);
    let (node, mut deposed) = leader_with(&world, config(400), TieringConfig::default());
    deposed.init_remote_offset(&node.handle()).await.unwrap();
    round(&node, &mut node.lead(LeaderEpoch(1))).await;
    assert!(matches!(deposed.expire(&node.handle()).await, Err(Error::Cancelled)));
    let segment_id = node.feed.catalog.segments(&partition())[0].0.id;
    for (leader_epoch, skip_if_finished, expected) in [
        (0, false, SegmentState::CopyFinished),
        (1, true, SegmentState::CopyFinished),
        (1, false, SegmentState::DeleteStarted),
    ] {
        let change = SegmentChange::Updated { segment_id, state: SegmentState::DeleteStarted };
        let writer = Some(Writer { leader_epoch: LeaderEpoch(leader_epoch), skip_if_finished });
        let event = SegmentEvent {
            partition: partition(),
            broker_id: NodeId(2),
            timestamp_ms: START_MS,
            change,
            writer,
        };
        world.topic.records.lock().push(event.encode().unwrap());
        assert_eq!(states(&node)[0], expected, "{writer:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn topic_without_copying_is_read_and_without_tiering_is_deleted() {
    let world = World::new(1);
    let (node, mut leader) = leader_with(&world, config(400), nothing_local());
    assert_eq!(round(&node, &mut leader).await, (0, 12));
    let read_only = TieringConfig { is_copy_disabled: true, ..TieringConfig::default() };
    node.log(|log| log.set_tiering(Some(read_only))).unwrap();
    produce(&node, 10);
    assert_eq!(round(&node, &mut leader).await, (0, 12));
    assert_eq!(offsets_from(&node, 0).await, Vec::from_iter(0..24));
    assert!(matches!(leader.delete_disabled(&node.handle()).await, Err(Error::Cancelled)));
    assert_eq!(world.store.keys().len(), 9);

    node.log(|log| log.set_tiering(None)).unwrap();
    leader.delete_disabled(&node.handle()).await.unwrap();
    assert_eq!(world.store.keys(), [""; 0]);
    node.log(|log| log.set_tiering(Some(nothing_local()))).unwrap();
    assert_eq!(round(&node, &mut leader).await, (12, 22));
    assert_eq!(offsets_from(&node, 12).await, Vec::from_iter(12..24));
}

#[tokio::test(start_paused = true)]
async fn lost_epochs_and_checkpoints_are_restored_from_the_store() {
    let world = World::new(1);
    let (mut node, _) = leader_with(&world, config(400), nothing_local());
    let mut leader = node.lead(LeaderEpoch(1));
    produce(&node, 8);
    assert_eq!(round(&node, &mut leader).await, (0, 20));
    for _ in 0..2 {
        node.disk.kill();
        node.disk.remove_file(&Path::new(DIRECTORY).join("leader-epoch-checkpoint")).unwrap();
        node.restart();
        node.restart();
    }
    assert_eq!(round(&node, &mut node.lead(LeaderEpoch(2))).await, (0, 20));
    assert_eq!(offsets_from(&node, 0).await, Vec::from_iter(0..20));
    assert_eq!(node.log(|log| log.epoch_for_offset(13)), Some(LeaderEpoch(0)));
}

#[tokio::test(start_paused = true)]
async fn records_that_a_lost_checkpoint_brings_back_are_copied() {
    let (mut node, _) = leader_with(&World::new(1), config(400), nothing_local());
    node.log(|log| log.increment_log_start_offset(14)).unwrap();
    node.disk.kill();
    node.restart();
    let mut leader = node.lead(LeaderEpoch(1));
    node.log(|log| log.update_high_watermark(14)).unwrap();
    assert_eq!(round(&node, &mut leader).await, (0, 12));
}

#[tokio::test(start_paused = true)]
async fn deletion_that_was_never_checkpointed_leaves_no_gap() {
    for is_disk_full in [false, true] {
        let (mut node, mut leader) = leader_with(&World::new(1), config(400), nothing_local());
        assert_eq!(round(&node, &mut leader).await, (0, 12));
        produce(&node, 12);
        node.log(|log| log.flush(START_MS)).unwrap();
        if is_disk_full {
            node.disk.set_faults(DiskFaults { capacity_bytes: 1, ..DiskFaults::default() });
            let records = batch(BatchOptions::default(), &[START_MS], b"");
            node.append(records, AppendOrigin::Client).unwrap_err();
        }
        node.log(|log| {
            log.increment_log_start_offset(22).unwrap();
            log.delete_old_segments(START_MS).unwrap();
        });
        node.disk.crash();
        node.disk.set_faults(DiskFaults::default());
        node.restart();
        node.feed.read_to_end();
        node.log(|log| log.update_high_watermark(i64::MAX)).unwrap();
        let in_gap = node.read(12, 250, Isolation::HighWatermark).await.map(drop);
        assert!(matches!(in_gap, Err(Error::OutOfRange { .. })), "{is_disk_full}: {in_gap:?}");
        let (log_start, _) = round(&node, &mut node.lead(LeaderEpoch(1))).await;
        assert_eq!(offsets_from(&node, log_start).await, Vec::from_iter(22..26), "{is_disk_full}");
    }
}

#[tokio::test(start_paused = true)]
async fn read_after_restart_waits_for_the_metadata_topic() {
    let world = World::new(1);
    let (mut node, mut leader) = leader_with(&world, config(400), nothing_local());
    round(&node, &mut leader).await;
    node.disk.kill();
    node.restart();
    let load = async {
        advance_time(Duration::from_secs(60)).await;
        node.feed.read_to_end();
    };
    let (read, ()) = tokio::join!(node.read(1, 1, Isolation::HighWatermark), load);
    assert_eq!(read.unwrap().records.len() as i64, BATCH_BYTES);
}

#[tokio::test(start_paused = true)]
async fn indexes_are_downloaded_once_while_the_cache_has_space() {
    let world = World::new(1);
    let (node, mut leader) = leader_with(&world, config(400), nothing_local());
    round(&node, &mut leader).await;
    for (cache_bytes, expected) in [(1 << 20, 3), (1 << 20, 1), (10, 3), (10, 3)] {
        node.storage.set_index_cache_bytes(cache_bytes);
        let before = world.store.requests();
        node.read(2, 1000, Isolation::HighWatermark).await.unwrap();
        assert_eq!(world.store.requests() - before, expected, "{cache_bytes}");
    }
}

#[tokio::test(start_paused = true)]
async fn damaged_objects_give_errors_or_the_right_records() {
    let world = World::new(1);
    let (node, mut leader) = leader_with(&world, config(400), nothing_local());
    round(&node, &mut leader).await;
    node.storage.set_index_cache_bytes(1);
    let expected = node.read(3, 1, Isolation::HighWatermark).await.unwrap();
    for key in &world.store.keys()[..3] {
        let whole = world.store.get(key).await.unwrap();
        for position in 0..whole.len() {
            let mut flipped = whole.to_vec();
            flipped[position] ^= 0x85;
            for damaged in [whole.slice(..position), flipped.into()] {
                world.store.put(key, damaged).await.unwrap();
                let read = node.read(3, 1, Isolation::HighWatermark).await;
                // Consumers check the records themselves.
                assert!(
                    key.ends_with(".log") || read.is_err() || read.unwrap() == expected,
                    "{key} {position}"
                );
            }
        }
        world.store.put(key, whole).await.unwrap();
    }
}

/// Restarts a node whose `__remote_log_metadata` has lost the events in this range, and returns its next leader.
fn lose_events(node: &mut Node, lost: std::ops::Range<usize>) -> Leader {
    node.world.topic.records.lock().drain(lost);
    node.disk.kill();
    node.restart();
    node.feed.read_to_end();
    let leader = node.lead(LeaderEpoch(1));
    node.log(|log| log.update_high_watermark(i64::MAX)).unwrap();
    leader
}

#[tokio::test(start_paused = true)]
async fn segments_are_listed_again_whichever_events_were_lost() {
    // Each of the three segments has two events.
    for lost in (0..6).flat_map(|first| (first + 1..=6).map(move |end| first..end)) {
        let (mut node, mut leader) = leader_with(&World::new(1), config(400), nothing_local());
        assert_eq!(round(&node, &mut leader).await, (0, 12));
        let mut leader = lose_events(&mut node, lost.clone());
        assert_eq!(round(&node, &mut leader).await, (0, 14), "{lost:?}");
        assert_eq!(offsets_from(&node, 0).await, (0..14).collect::<Vec<_>>(), "{lost:?}");
        assert_eq!(states(&node), [SegmentState::CopyFinished; 4], "{lost:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn segments_that_only_the_leader_knows_are_listed_again_once() {
    let world = World::new(1);
    let (node, mut leader) = leader_with(&world, config(400), nothing_local());
    round(&node, &mut leader).await;
    world.topic.records.lock().clear();
    *node.feed.applied.lock() = 0;
    node.feed.catalog.mark_events_lost(|_| true);

    for _ in 0..2 {
        leader.init_remote_offset(&node.handle()).await.unwrap();
    }
    assert_eq!(world.topic.records.lock().len(), 6);
    let follower = Node::new(&world, 2, config(400), nothing_local());
    follower.feed.read_to_end();
    assert_eq!(states(&follower), [SegmentState::CopyFinished; 3]);
}

#[tokio::test(start_paused = true)]
async fn read_does_not_skip_a_segment_that_is_only_unlisted() {
    let (mut node, mut leader) = leader_with(&World::new(1), config(400), nothing_local());
    round(&node, &mut leader).await;
    lose_events(&mut node, 2..4);
    let read = node.read(4, 250, Isolation::HighWatermark).await;
    assert!(matches!(read, Err(Error::OutOfRange { offset: 4 })), "{read:?}");
}

#[tokio::test(start_paused = true)]
async fn log_start_does_not_pass_an_unlisted_segment_that_is_damaged() {
    let (mut node, mut leader) = leader_with(&World::new(1), config(400), nothing_local());
    round(&node, &mut leader).await;
    let (first, _) = node.feed.catalog.segments(&partition()).remove(0);
    let [_, indexes, _] = partition().object_keys(&first);
    node.world.store.delete(&indexes).await.unwrap();
    let mut leader = lose_events(&mut node, 0..6);
    let outcome = leader.init_remote_offset(&node.handle()).await;
    assert!(matches!(outcome, Err(Error::Unreadable { .. })), "{outcome:?}");
    assert_eq!(node.log(|log| log.log_start_offset()), 0);
}

#[tokio::test(start_paused = true)]
async fn local_segments_whose_listed_copies_are_gone_are_copied_again() {
    let (mut node, mut leader) = leader_with(&World::new(1), config(400), nothing_local());
    leader.copy(&node.handle()).await.unwrap();
    for (segment, _) in node.feed.catalog.segments(&partition()) {
        for key in partition().object_keys(&segment) {
            node.world.store.delete(&key).await.unwrap();
        }
    }
    let mut leader = lose_events(&mut node, 0..0);
    assert_eq!(round(&node, &mut leader).await, (0, 12));
    assert_eq!(offsets_from(&node, 0).await, (0..14).collect::<Vec<_>>());
}

#[tokio::test(start_paused = true)]
async fn segments_of_a_discarded_history_are_not_listed_again() {
    let world = World::new(1);
    let (discarded, mut leader) = leader_with(&world, config(400), nothing_local());
    produce(&discarded, 8);
    round(&discarded, &mut leader).await;
    world.topic.records.lock().clear();
    advance_time(HOUR).await;

    let (mut node, mut leader) = leader_with(&world, config(400), nothing_local());
    assert_eq!(round(&node, &mut leader).await, (0, 12));
    let current = node.feed.catalog.segments(&partition());
    let mut leader = lose_events(&mut node, 0..6);
    leader.init_remote_offset(&node.handle()).await.unwrap();
    assert_eq!(node.feed.catalog.segments(&partition()), current);
}
