//! Tests that distinguish lost logs from logs that were never written.

use std::path::Path;
use std::sync::Arc;

use ottla_metadata::{MetadataImage, directory};
use ottla_wire::Uuid;
use ottla_wire::messages::{MetadataRecord, PartitionChangeRecord, RegisterBrokerRecord};
use ottla_world::Disk;
use ottla_world::disk::replace_file;
use ottla_world::memory::{ManualClock, MemoryDisk};

use crate::fixture::{BROKER, Directories, Fixture, START_MS, append, batch};

/// A registered broker that leads `t-0` in `/a` and `t-1` in `/b`.
fn running() -> (Fixture, Uuid) {
    let clock = Arc::new(ManualClock::new(START_MS));
    let mut fixture = Fixture::on(MemoryDisk::new(1), clock, &["/a", "/b"], MetadataImage::empty());
    let log_dirs = fixture.partitions().directory_ids();
    let registration = RegisterBrokerRecord { broker_id: BROKER, log_dirs, ..Default::default() };
    fixture.apply([MetadataRecord::RegisterBroker(registration)]);
    let id = fixture.create_replicated("t", 2, &[], &[BROKER, 2], &[BROKER]);
    (fixture, id)
}

/// Kills the broker, deletes the `removed` directories, and returns the partitions reported as lost
/// after a restart.
fn lost_without(fixture: Fixture, removed: &[&str]) -> Vec<i32> {
    let Fixture { disk, clock, image, broker } = fixture;
    drop(broker);
    for path in removed {
        disk.remove_dir_all(Path::new(path)).expect("a directory");
    }
    let directories = Directories { directories: &["/a", "/b"], ..Directories::default() };
    let fixture = Fixture::built_on(disk, clock, directories, image.as_ref().clone());
    let lost = fixture.partitions().lost_replicas(&image).into_iter();
    let partitions = lost.flat_map(|directory| directory.topics).flat_map(|topic| topic.partitions);
    partitions.map(|partition| partition.partition_index).collect()
}

#[tokio::test]
async fn missing_log_is_lost_only_if_it_had_records() {
    let (fixture, _) = running();
    fixture.partition("t", 1).append(batch(&["x"]), append(1)).expect("appended");
    assert_eq!(lost_without(fixture, &["/a/t-0", "/b/t-1"]), [1]);
}

#[tokio::test]
async fn log_that_another_release_has_written_is_lost_although_the_inventory_lacks_it() {
    let (fixture, _) = running();
    let checkpoint = Path::new("/b/replication-offset-checkpoint");
    replace_file(&fixture.disk, checkpoint, b"0\n1\nt 1 100\n").expect("written");
    assert_eq!(lost_without(fixture, &["/a/t-0", "/b/t-1"]), [1]);
}

/// The fixture gives the emptied directory its old ID, as an operator does when restoring a voter.
#[tokio::test]
async fn emptied_directory_may_have_held_any_unassigned_replica() {
    let (fixture, _) = running();
    assert_eq!(lost_without(fixture, &["/a/t-0", "/b"]), [0, 1]);
}

#[tokio::test]
async fn emptied_directory_does_not_affect_replicas_that_are_assigned_elsewhere() {
    let (mut fixture, topic_id) = running();
    for (partition_id, directory) in (0..).zip(fixture.partitions().directory_ids()) {
        let directories = Some(vec![directory, Uuid::from_halves(7, 7)]);
        let change =
            PartitionChangeRecord { topic_id, partition_id, directories, ..Default::default() };
        fixture.apply([MetadataRecord::PartitionChange(change)]);
    }
    assert_eq!(lost_without(fixture, &["/a/t-0", "/b"]), [1]);
}

#[tokio::test]
async fn log_of_an_earlier_topic_does_not_stand_in_for_a_lost_one() {
    let (fixture, _) = running();
    fixture.disk.create_dir_all(Path::new("/a/t-1")).expect("an unused name");
    let text = format!("version: 0\ntopic_id: {}", Uuid::from_halves(9, 9));
    replace_file(&fixture.disk, Path::new("/a/t-1/partition.metadata"), text.as_bytes())
        .expect("written");
    assert_eq!(lost_without(fixture, &["/b"]), [1]);
}

#[tokio::test]
async fn leaderless_partitions_of_other_brokers_are_not_lost() {
    let (mut fixture, _) = running();
    let theirs = fixture.create_replicated("theirs", 1, &[], &[2, 3], &[2]);
    fixture.move_leadership(theirs, ottla_metadata::NO_LEADER.0);
    assert!(lost_without(fixture, &[]).is_empty());
}

#[tokio::test]
async fn empty_replica_is_reported_as_lost_once_the_in_sync_replica_is() {
    let (mut fixture, topic_id) = running();
    fixture.partition("t", 1).append(batch(&["x"]), append(1)).expect("appended");
    let own = fixture.partitions().directory_ids();
    for (other, expected) in [(Uuid::from_halves(7, 7), &[][..]), (directory::LOST, &[0])] {
        fixture.apply((0..).zip(&own).map(|(partition_id, own)| {
            MetadataRecord::PartitionChange(PartitionChangeRecord {
                topic_id,
                partition_id,
                leader: ottla_metadata::NO_LEADER.0,
                isr: Some(vec![2]),
                directories: Some(vec![*own, other]),
                ..Default::default()
            })
        }));
        let reported = fixture.partitions().next_assignments().unwrap_or_default().into_iter();
        let lost = reported.filter(|each| each.id == directory::LOST).flat_map(|each| each.topics);
        let lost = lost.flat_map(|topic| topic.partitions).map(|each| each.partition_index);
        assert_eq!(lost.collect::<Vec<_>>(), expected);
    }
}
