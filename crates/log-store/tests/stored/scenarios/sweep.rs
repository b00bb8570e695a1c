//! Objects that no leader deletes.
use std::time::Duration;

use bytes::Bytes;
use ottla_log_store::{LogStore, Parts, SWEEP_GRACE};
use ottla_object_store::ObjectStore;

use super::{broker, journal_one, lead, produce, rebuilt, take_over};
use crate::node::{HOUR, Kind, View, World, partition};
use crate::topic::pass;

/// An image without brokers. Leaders write by the one at offset 10.
fn view(offset: i64, wants_snapshots: Option<bool>) -> View {
    let topics = wants_snapshots.map(|wants| (partition(0).topic_id, wants)).into_iter().collect();
    View { offset, topics, ..View::default() }
}

async fn swept(world: &World, view: View) -> u64 {
    world.log_store().sweep(&view, SWEEP_GRACE).await.unwrap().objects
}

#[tokio::test(start_paused = true)]
async fn a_deleted_topic_goes_at_once_but_by_no_stale_or_foreign_image() {
    let world = World::new(1, &[Kind::Plain], 1000);
    let node = broker(&world, 1);
    let mut leader = lead(&node, 0);
    produce(&node, 0, 0, 3);
    leader.snapshot().await.unwrap();
    assert_eq!(swept(&world, view(11, Some(false))).await, 0, "the grace is not over");
    assert_eq!(swept(&world, view(9, None)).await, 0);
    let foreign =
        LogStore::simulated(Parts { cluster_id: "theirs".to_owned(), ..world.parts() }, 1000);
    assert_eq!(foreign.sweep(&view(11, None), Duration::ZERO).await.unwrap().objects, 0);
    assert_eq!(swept(&world, view(11, None)).await, 2);
    assert_eq!(world.store.keys(), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn a_leader_does_not_build_on_the_pieces_of_a_swept_snapshot() {
    let world = World::new(1, &[Kind::Plain], 200);
    let node = broker(&world, 1);
    let mut leader = lead(&node, 0);
    produce(&node, 0, 0, 10);
    leader.snapshot().await.unwrap();
    pass(2 * HOUR).await;
    swept(&world, view(11, Some(false))).await;
    assert_eq!(world.store.keys().len(), 1);
    assert_eq!(world.log_store().describe(&partition(0)).await.unwrap(), None);
    produce(&node, 0, 0, 1);
    leader.snapshot().await.unwrap();
    assert_eq!(rebuilt(&world, 0).await.log_end_offset(), 11);
}

#[tokio::test(start_paused = true)]
async fn an_unlisted_piece_goes_once_its_manifest_can_no_longer_be_written() {
    let world = World::new(1, &[Kind::Plain], 1000);
    let node = broker(&world, 1);
    lead(&node, 0).snapshot().await.unwrap();
    let piece = |number: u64| {
        format!("snapshots/{}/0/piece-{number:020}-{:016x}", partition(0).topic_id, 7)
    };
    for number in [1, 2] {
        world.store.put(&piece(number), Bytes::from("late")).await.unwrap();
    }
    swept(&world, view(11, Some(true))).await;
    assert_eq!(world.keys("/piece-"), [piece(2)]);
}

#[tokio::test(start_paused = true)]
async fn a_dead_journal_stays_while_it_is_claimed_and_its_fence_a_day_longer() {
    let world = World::new(1, &[Kind::Plain], 1000);
    let (first, second) = (broker(&world, 1), broker(&world, 2));
    let _former = take_over(&first, 0, 0).await;
    journal_one(&first, 0).await;
    pass(100 * HOUR).await;
    assert_eq!(swept(&world, view(11, Some(true))).await, 0);
    let _leader = take_over(&second, 0, 1).await;
    swept(&world, view(11, Some(true))).await;
    let left = ["wal/1/1/00000000000000000001", "wal/1/1/start-00000000000000000001"];
    assert_eq!(world.keys("wal/1/"), left);
    pass(25 * HOUR).await;
    swept(&world, View { brokers: [(1, 1)].into(), ..view(11, Some(true)) }).await;
    assert_eq!(world.keys("wal/1/"), left);
    swept(&world, view(11, Some(true))).await;
    assert_eq!(world.keys("wal/1/"), [""; 0]);
}
