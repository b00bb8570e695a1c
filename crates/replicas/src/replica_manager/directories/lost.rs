//! Handles replicas whose log was lost because the disk was replaced or wiped while the broker was
//! down.
//!
//! The metadata may still list such a replica as in sync or as an eligible leader replica (ELR). If
//! it became the leader, the other replicas would truncate their logs to match its empty log. At
//! startup, the broker therefore does not claim a clean shutdown, and first reports the replica's
//! directory as lost, which prevents its election. It reports the new directory once the partition
//! has a leader.
//!
//! A missing log is not necessarily lost: the broker may have been down, or may have crashed,
//! before creating it. If the directories that could hold the log are intact and their inventories
//! do not list it, the replica never had any records. Its log is then created normally, and it can
//! be elected. A directory without an inventory proves nothing, even if its ID is unchanged.
//!
//! No records are written to a replica while it is marked as lost. If its log does have records,
//! the original disk must have returned, and its directory is reported immediately.
//!
//! If all replicas are lost, there is no data to protect, and an Ottla controller elects one of
//! them. Apache Kafka's controller never elects a replica without a directory, so in that case the
//! broker that is next in line reports its directory. With `ottla.auto.format`, neither happens
//! without an unclean election, because the volumes may just not be mounted. An
//! out-of-sync replica that never received a record has nothing to protect either, so it is reported
//! as lost once the in-sync replicas are.

use std::collections::BTreeSet;

use ottla_ids::{BrokerEpoch, NodeId};
use ottla_metadata::{MetadataImage, PartitionImage, TopicImage, directory};
use ottla_wire::messages::assign_replicas_to_dirs_request::DirectoryData;
use ottla_wire::{TopicIdPartition, TopicPartition, Uuid};

use super::assignments::{REPLICAS_PER_REQUEST_MAX, grouped};
use crate::replica_manager::{OpenDirectory, ReplicaManager};

impl ReplicaManager {
    /// Returns as many lost replicas as fit in one request. Call this after listing the logs on
    /// disk and before [`reconcile`](Self::reconcile) creates new logs.
    #[must_use]
    pub fn lost_replicas(&self, image: &MetadataImage) -> Vec<DirectoryData> {
        let lost = image.topics.iter().flat_map(|topic| {
            let partitions = topic.partitions.iter();
            let lost =
                partitions.filter(|(index, partition)| self.is_lost(topic, **index, partition));
            lost.map(|(index, _)| (TopicIdPartition::new(topic.id, *index), directory::LOST))
        });
        grouped(lost.take(REPLICAS_PER_REQUEST_MAX))
    }

    /// Returns the broker epoch before a clean shutdown. Returns -1 after an unclean shutdown, or
    /// if a replica that the metadata considers complete has lost its log. Call this at the same
    /// stage as [`lost_replicas`](Self::lost_replicas).
    #[must_use]
    pub fn previous_epoch(&self, image: &MetadataImage) -> BrokerEpoch {
        let has_lost = |topic: &TopicImage| {
            let mut counting =
                topic.partitions.iter().filter(|(_, partition)| self.is_in_isr_or_elr(partition));
            counting.any(|(index, partition)| self.is_lost(topic, *index, partition))
        };
        if image.topics.iter().any(|topic| has_lost(topic)) {
            return BrokerEpoch::NONE;
        }
        self.clean_shutdown_epoch()
    }

    /// Returns the partitions that would start empty, because their only replica was in this
    /// broker's previous directories and none of those is present. Call this at the same stage as
    /// [`lost_replicas`](Self::lost_replicas).
    #[must_use]
    pub fn sole_replicas_left_behind(&self, image: &MetadataImage) -> Vec<TopicPartition> {
        let previous = &self.previous_directories;
        if previous.is_empty() || self.directories.iter().any(|open| previous.contains(&open.id)) {
            return Vec::new();
        }
        // A diskless partition is recovered from object storage.
        let diskless: BTreeSet<Uuid> = image.diskless_topics().map(|topic| topic.id).collect();
        let mut missing = Vec::new();
        for topic in image.topics.iter().filter(|topic| !diskless.contains(&topic.id)) {
            for (index, partition) in &topic.partitions {
                let name = TopicPartition::new(&*topic.name, *index);
                if partition.replicas == [self.settings.broker_id]
                    && !self.has_log(&name, topic.id, None)
                {
                    missing.push(name);
                }
            }
        }
        missing
    }

    /// Returns true if this broker is in the ISR, the ELR or the last known ELR.
    fn is_in_isr_or_elr(&self, partition: &PartitionImage) -> bool {
        let PartitionImage { isr, elr, last_known_elr, .. } = partition;
        [isr, elr, last_known_elr].iter().any(|ids| ids.contains(&self.settings.broker_id))
    }

    fn is_lost(&self, topic: &TopicImage, index: i32, partition: &PartitionImage) -> bool {
        let known = partition.directory_of(self.settings.broker_id);
        let is_in_isr_or_elr = self.is_in_isr_or_elr(partition);
        if !partition.replicas.contains(&self.settings.broker_id)
            || !is_in_isr_or_elr && partition.has_leader()
            || partition.replicas.len() < 2
            || known == Some(directory::LOST)
        {
            return false;
        }
        let name = TopicPartition::new(&*topic.name, index);
        if self.has_log(&name, topic.id, known)
            || self.candidate_directories(&name, known).is_empty()
        {
            return false;
        }
        // A replica outside those sets can win only an unclean election, which should prefer any
        // replica that has a log.
        !is_in_isr_or_elr || self.may_have_had_records(&name, topic.id, known)
    }

    /// Returns true if this partition has a log on disk, ignoring the log of an earlier topic with
    /// the same name.
    fn has_log(&self, name: &TopicPartition, topic_id: Uuid, assigned: Option<Uuid>) -> bool {
        let is_own = |id: Option<Uuid>| id.is_none_or(|id| id == topic_id);
        // Check in this order, so that a log that finishes opening concurrently is found by a later
        // check.
        if let Some(directory) = self.loading.waiting_in(name) {
            let open = &self.directories[directory];
            // The assigned directory cannot have held logs for two topics with the same name, so
            // there is no need to read the file.
            return Some(open.id) == assigned
                || is_own(open.log_directory.read_topic_id(name).ok().flatten());
        }
        let failed = self.failed.lock().get(name).map(|failed| failed.topic_id);
        let unclaimed =
            || self.unclaimed.lock().get(name).map(|unclaimed| unclaimed.log.topic_id());
        failed.or_else(unclaimed).is_some_and(is_own)
    }

    /// Returns true unless the inventories prove that a replica without a log never had any
    /// records.
    fn may_have_had_records(
        &self,
        name: &TopicPartition,
        topic_id: Uuid,
        assigned: Option<Uuid>,
    ) -> bool {
        let is_intact = |id: &Uuid| {
            let open = self
                .directories
                .iter()
                .find(|open| [open.id, directory::full(open.id)].contains(id));
            open.is_some_and(|open| open.log_directory.inventory().is_complete())
        };
        let are_intact = match assigned.filter(|id| !directory::is_reserved(*id)) {
            Some(assigned) => is_intact(&assigned),
            None => {
                !self.previous_directories.is_empty()
                    && self.previous_directories.iter().all(is_intact)
            }
        };
        let had_records = |open: &OpenDirectory| match open.log_directory.inventory().topic_id(name)
        {
            Some(listed) => listed == topic_id,
            // Apache Kafka does not update the inventory, but it does write checkpoints.
            None => {
                open.log_directory.high_watermarks().get(name).is_some_and(|offset| *offset > 0)
            }
        };
        !are_intact || self.directories.iter().any(had_records)
    }
}

/// A replica's standing in the election for a leaderless partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Candidacy {
    /// The controller elects this replica as soon as it is able to lead.
    Next,
    /// No replica is next in line, so an operator must choose.
    Open,
    /// Another replica is next, or the partition has a leader.
    None,
}

/// Determines a replica's standing from the sets that Apache Kafka elects from.
pub(super) fn candidacy(partition: &PartitionImage, broker: NodeId) -> Candidacy {
    let PartitionImage { isr, elr, last_known_elr, .. } = partition;
    let next =
        [isr, elr, last_known_elr].into_iter().find(|ids| ids.iter().any(|id| id.is_valid()));
    match next {
        _ if partition.has_leader() => Candidacy::None,
        None => Candidacy::Open,
        Some(ids) if ids.contains(&broker) => Candidacy::Next,
        Some(_) => Candidacy::None,
    }
}

/// Returns true if every replica that could be elected cleanly is lost, and the controller waits
/// because this replica may have records.
pub(super) fn delays_election(partition: &PartitionImage, broker: NodeId) -> bool {
    let PartitionImage { isr, elr, last_known_elr, adding, .. } = partition;
    let is_lost = |id: NodeId| partition.directory_of(id) == Some(directory::LOST);
    let mut candidates = isr.iter().chain(elr).chain(last_known_elr).peekable();
    !partition.has_leader()
        && !is_lost(broker)
        && !adding.contains(&broker)
        && candidates.peek().is_some()
        && candidates.all(|id| is_lost(*id))
}

/// Returns true if a replica must stay marked as lost because there is no leader and another
/// replica may have the records or takes precedence. `may_volunteer` is false if the broker must not
/// offer to lead with an empty log.
pub(super) fn stays_lost(partition: &PartitionImage, broker: NodeId, may_volunteer: bool) -> bool {
    let are_all_lost = partition.directories.iter().all(|id| *id == directory::LOST);
    let may_lead = are_all_lost && may_volunteer && candidacy(partition, broker) != Candidacy::None;
    partition.directory_of(broker) == Some(directory::LOST) && !partition.has_leader() && !may_lead
}

#[cfg(test)]
mod tests {
    use ottla_metadata::NO_LEADER;

    use super::*;

    fn partition(directories: [Uuid; 2], isr: &[i32], last_known: &[i32]) -> PartitionImage {
        let record = ottla_wire::messages::PartitionRecord {
            replicas: vec![1, 2],
            directories: directories.to_vec(),
            isr: isr.to_vec(),
            last_known_elr: Some(last_known.to_vec()),
            leader: NO_LEADER.0,
            ..Default::default()
        };
        PartitionImage::from_record(&record)
    }

    #[test]
    fn lost_replica_comes_back_when_all_are_lost_and_it_is_next() {
        let lost = directory::LOST;
        let here = Uuid::from_halves(7, 7);
        let cases = [
            ("another one may have the records", [lost, here], &[1][..], &[][..], true),
            ("the last one in sync", [lost, lost], &[1], &[], false),
            ("another one was the last", [lost, lost], &[2], &[], true),
            ("the last leader", [lost, lost], &[], &[1], false),
            ("another one led last", [lost, lost], &[], &[2], true),
            ("nobody knows", [lost, lost], &[], &[-1], false),
        ];
        for (case, directories, isr, last_known, expected) in cases {
            let partition = partition(directories, isr, last_known);
            assert_eq!(stays_lost(&partition, NodeId(1), true), expected, "{case}");
            assert!(stays_lost(&partition, NodeId(1), false), "{case}: a fenced broker waits");
        }
        let led = PartitionImage { leader: NodeId(2), ..partition([lost, here], &[2], &[]) };
        assert!(!stays_lost(&led, NodeId(1), false));
    }
}
