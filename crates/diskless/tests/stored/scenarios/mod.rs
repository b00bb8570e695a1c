//! Tests for individual rules, without random faults.
mod failover;
mod formats;
mod journal;
mod pacing;
mod snapshots;
mod sweep;

use std::sync::Arc;

use bytes::Bytes;
use ottla_diskless::{JournalId, Leader};
use ottla_ids::{BrokerEpoch, LeaderEpoch, NodeId};
use ottla_log::Log;
use ottla_object_store::ObjectStore;

use crate::node::{Handle, Node, World, partition};

/// A non-transactional producer.
const PRODUCER: i64 = 1;

/// Creates a broker on an empty disk, with its ID as its epoch.
fn broker(world: &World, node_id: i32) -> Node {
    Node::new(
        world,
        JournalId { node_id: NodeId(node_id), broker_epoch: BrokerEpoch(node_id.into()) },
    )
}

/// Creates a leader that is not diskless.
fn lead(node: &Node, epoch: i32) -> Leader<Handle> {
    let (leader, handle) = node.lead(0, LeaderEpoch(epoch), 10, false);
    handle.serve();
    leader
}

/// A diskless leader whose log was checked against the history.
async fn fail_over(node: &Node, index: usize, epoch: i32) -> (Leader<Handle>, Arc<Handle>) {
    let (mut leader, handle) = node.lead(index, LeaderEpoch(epoch), 10, true);
    leader.fail_over().await.unwrap();
    handle.serve();
    (leader, handle)
}

/// Appends single-record batches with this key.
fn produce(node: &Node, index: usize, key: u8, count: u64) {
    (0..count).for_each(|value| node.produce(index, PRODUCER, &[(key, Some(value))]));
    node.commit(index);
}

/// Appends a record and writes one journal object.
async fn journal_one(node: &Node, index: usize) {
    produce(node, index, 0, 1);
    node.journal.upload().await.unwrap();
}

fn acknowledged(world: &World, index: usize) -> i64 {
    world.histories[index].lock().end()
}

/// Rebuilds the log from object storage and checks it against the history.
async fn rebuilt(world: &World, index: usize) -> Log {
    let mut log = world.new_log(index);
    world.log_store().rebuild(&partition(index), &mut log).await.unwrap().unwrap();
    world.histories[index].lock().check(&log).unwrap();
    log
}

/// Flips a bit at byte `position` of an object. A negative position counts from the end.
async fn damage(world: &World, key: &str, position: isize) {
    let mut bytes = world.store.get(key).await.unwrap().to_vec();
    let position = position.rem_euclid(bytes.len() as isize) as usize;
    bytes[position] ^= 1;
    world.store.put(key, Bytes::from(bytes)).await.unwrap();
}
