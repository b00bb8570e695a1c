//! Reports replicas' log directories to the controller (KIP-858).
//!
//! The metadata assigns a directory to every replica. If the log is in a different directory, the
//! broker sends AssignReplicasToDirs until the controller accepts it.

use std::collections::BTreeMap;

use ottla_ids::{BrokerEpoch, NodeId};
use ottla_metadata::config::broker::OTTLA_AUTO_FORMAT;
use ottla_metadata::{MetadataImage, PartitionImage, directory};
use ottla_wire::messages::AssignReplicasToDirsRequest;
use ottla_wire::messages::assign_replicas_to_dirs_request::{
    DirectoryData, PartitionData, TopicData,
};
use ottla_wire::{TopicIdPartition, Uuid};
use parking_lot::Mutex;

use super::lost::{Candidacy, candidacy, delays_election, stays_lost};
use super::states::DirectoryEvent;
use crate::partition::Partition;
use crate::replica_manager::ReplicaManager;

/// Maximum number of replicas per request, as in Kafka.
pub(super) const REPLICAS_PER_REQUEST_MAX: usize = 2_250;

/// Replicas to report, with their directory. Bounded by the number of hosted partitions.
#[derive(Debug, Default)]
pub(in crate::replica_manager) struct Assignments(Mutex<BTreeMap<TopicIdPartition, Uuid>>);

impl ReplicaManager {
    /// Reports a replica's directory to the controller if it differs from the metadata.
    pub(in crate::replica_manager) fn compare_assignment(
        &self,
        partition: &Partition,
        image: &PartitionImage,
    ) {
        let own = self.settings.broker_id;
        let known = image.directory_of(own);
        let actual = self.directory_to_report(partition, image);
        let replica = partition.key();
        let is_active = self.cluster.image().broker(own).is_some_and(|broker| broker.is_active());
        let auto_format = self.settings.file.get(OTTLA_AUTO_FORMAT.name());
        let formats_itself =
            auto_format.is_some_and(|value| value.trim().eq_ignore_ascii_case("true"));
        if !formats_itself
            && delays_election(image, own)
            && partition.log_offsets().is_ok_and(|offsets| offsets.log_end == 0)
        {
            return self.report_assignment(replica, directory::LOST);
        }
        if known == Some(actual) {
            if is_active && candidacy(image, own) == Candidacy::Next {
                // Apache Kafka's controller bases the election on the directory assignments from
                // before the report, so a second report is needed to trigger it.
                self.report_assignment(replica, actual);
            } else {
                self.assignments.0.lock().remove(&replica);
            }
            return;
        }
        let has_records = || partition.log_offsets().is_ok_and(|offsets| offsets.log_end > 0);
        if stays_lost(image, own, is_active && !formats_itself) && !has_records() {
            return;
        }
        if self.directories.len() == 1 && self.absent.is_empty() && known == Some(Uuid::ZERO) {
            // The metadata does not track directories, and with only one directory there is nothing
            // to report.
            return;
        }
        self.report_assignment(replica, actual);
    }

    /// Rechecks the directories of leaderless partitions, which this broker may now be able to
    /// lead.
    pub(in crate::replica_manager) fn compare_leaderless(&self, image: &MetadataImage) {
        for partition in self.all() {
            let known = image.partition(partition.topic_id(), partition.index());
            if let Some(known) = known.filter(|known| !known.has_leader()) {
                self.compare_assignment(&partition, known);
            }
        }
    }

    pub(in crate::replica_manager) fn report_assignment(
        &self,
        replica: TopicIdPartition,
        directory: Uuid,
    ) {
        let mut waiting = self.assignments.0.lock();
        let was_empty = waiting.is_empty();
        waiting.insert(replica, directory);
        drop(waiting);
        if was_empty {
            self.states.notify(DirectoryEvent::Assignments);
        }
    }

    /// Returns true if the controller has yet to accept a report about this replica.
    pub(in crate::replica_manager) fn has_pending_assignment(
        &self,
        replica: TopicIdPartition,
    ) -> bool {
        self.assignments.0.lock().contains_key(&replica)
    }

    /// Returns the next assignments to report, or `None` if there are none.
    #[must_use]
    pub fn next_assignments(&self) -> Option<Vec<DirectoryData>> {
        let waiting = self.assignments.0.lock();
        let next = waiting.iter().map(|(replica, directory)| (*replica, *directory));
        let directories = grouped(next.take(REPLICAS_PER_REQUEST_MAX));
        (!directories.is_empty()).then_some(directories)
    }

    /// Dequeues the assignments that the controller accepted. Replicas that have moved since remain
    /// queued.
    pub fn assignments_accepted(&self, accepted: &[DirectoryData]) {
        let mut waiting = self.assignments.0.lock();
        for directory in accepted {
            for topic in &directory.topics {
                for partition in &topic.partitions {
                    let replica = TopicIdPartition::new(topic.topic_id, partition.partition_index);
                    if waiting.get(&replica) == Some(&directory.id) {
                        waiting.remove(&replica);
                    }
                }
            }
        }
    }
}

/// Groups replicas by directory and topic for a request.
pub(super) fn grouped(
    replicas: impl Iterator<Item = (TopicIdPartition, Uuid)>,
) -> Vec<DirectoryData> {
    let mut directories: BTreeMap<Uuid, BTreeMap<Uuid, Vec<i32>>> = BTreeMap::new();
    for (replica, directory) in replicas {
        directories
            .entry(directory)
            .or_default()
            .entry(replica.topic_id)
            .or_default()
            .push(replica.partition);
    }
    let topic = |(topic_id, indexes): (Uuid, Vec<i32>)| TopicData {
        topic_id,
        partitions: indexes.into_iter().map(partition).collect(),
        ..TopicData::default()
    };
    let directory = |(id, topics): (Uuid, BTreeMap<Uuid, Vec<i32>>)| DirectoryData {
        id,
        topics: topics.into_iter().map(topic).collect(),
        ..DirectoryData::default()
    };
    directories.into_iter().map(directory).collect()
}

fn partition(partition_index: i32) -> PartitionData {
    PartitionData { partition_index, ..PartitionData::default() }
}

/// Builds an AssignReplicasToDirs request.
#[must_use]
pub fn assignment_request(
    broker_id: NodeId,
    broker_epoch: BrokerEpoch,
    directories: Vec<DirectoryData>,
) -> AssignReplicasToDirsRequest {
    AssignReplicasToDirsRequest {
        broker_id: broker_id.0,
        broker_epoch: broker_epoch.0,
        directories,
        ..AssignReplicasToDirsRequest::default()
    }
}
