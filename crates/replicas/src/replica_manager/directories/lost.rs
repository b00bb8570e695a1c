//! Replicas whose log is gone: the disk was replaced or emptied while the broker was away.
//!
//! The metadata may still count such a replica among those with every record. As the leader it would have the others drop
//! theirs. So a broker that starts does not claim a clean shutdown, and tells the controller first that their directory is
//! lost: then they can't be elected. The new directory is named once the partition has a leader.
//!
//! A missing log is not always lost: the broker may have been down, or may have crashed, before it created the log. If the
//! directories that could hold the log are intact and their inventories do not list it, the replica never had a record. It is
//! then created like any new log and may be elected. A directory without an inventory proves nothing, whatever its id.
//!
//! No records are written to a lost replica meanwhile. So a log that has records is the old one, whose disk is back, and its directory is
//! named at once.
//!
//! If all replicas are lost there is nothing to keep. A controller of Ottla elects one of them. Apache Kafka's elects none
//! without a directory, so the broker that is next in line names its own then.

use ottla_log::TopicPartition;
use ottla_metadata::{MetadataImage, PartitionImage, TopicImage, directory};
use ottla_wire::Uuid;
use ottla_wire::messages::assign_replicas_to_dirs_request::DirectoryData;

use super::assignments::{REPLICAS_PER_REQUEST_MAX, grouped};
use crate::replica_manager::{OpenDirectory, ReplicaManager};

impl ReplicaManager {
    /// Replicas to report as lost, as many as fit a request. Call it after the logs on disk are known, and before
    /// [`reconcile`](Self::reconcile) creates others.
    #[must_use]
    pub fn lost_replicas(&self, image: &MetadataImage) -> Vec<DirectoryData> {
        let lost = image.topics.iter().flat_map(|topic| {
            let partitions = topic.partitions.iter();
            let lost =
                partitions.filter(|(index, partition)| self.is_lost(topic, **index, partition));
            lost.map(|(index, _)| ((topic.id, *index), directory::LOST))
        });
        grouped(lost.take(REPLICAS_PER_REQUEST_MAX))
    }

    /// Epoch of the registration before a clean shutdown; −1 after any other, and if the log of a replica is gone that the
    /// metadata counts among those with every record. Call it when [`lost_replicas`](Self::lost_replicas) may be called.
    #[must_use]
    pub fn previous_epoch(&self, image: &MetadataImage) -> i64 {
        let has_lost = |topic: &TopicImage| {
            let mut counting =
                topic.partitions.iter().filter(|(_, partition)| self.counts(partition));
            counting.any(|(index, partition)| self.is_lost(topic, *index, partition))
        };
        if image.topics.iter().any(|topic| has_lost(topic)) {
            return -1;
        }
        self.clean_shutdown_epoch()
    }

    /// True if the metadata takes this broker's replica for one that has, or may have, every record.
    fn counts(&self, partition: &PartitionImage) -> bool {
        let PartitionImage { isr, elr, last_known_elr, .. } = partition;
        [isr, elr, last_known_elr].iter().any(|ids| ids.contains(&self.settings.broker_id))
    }

    fn is_lost(&self, topic: &TopicImage, index: i32, partition: &PartitionImage) -> bool {
        let known = partition.directory_of(self.settings.broker_id);
        let counts = self.counts(partition);
        if !partition.replicas.contains(&self.settings.broker_id)
            || !counts && partition.has_leader()
            || partition.replicas.len() < 2
            || known == Some(directory::LOST)
        {
            return false;
        }
        let name = TopicPartition::new(&*topic.name, index);
        if self.has_log(&name, topic.id, known) || self.places(&name, known).is_empty() {
            return false;
        }
        // Only an unclean election can choose a replica that does not count, and it should prefer any replica with a log.
        !counts || self.may_have_had_records(&name, topic.id, known)
    }

    /// True if a log of this partition is on disk. The log of an earlier topic with the same name does not count.
    fn has_log(&self, name: &TopicPartition, topic_id: Uuid, assigned: Option<Uuid>) -> bool {
        let is_own = |id: Option<Uuid>| id.is_none_or(|id| id == topic_id);
        // In this order: a log that is opened meanwhile is found in the next place.
        if let Some(directory) = self.loading.waiting_in(name) {
            let open = &self.directories[directory];
            // The assigned directory cannot have held the logs of two topics under one name, so its file need not be read.
            return Some(open.id) == assigned
                || is_own(open.log_directory.topic_id_of(name).ok().flatten());
        }
        let failed = self.failed.lock().get(name).map(|failed| failed.topic_id);
        let unclaimed =
            || self.unclaimed.lock().get(name).map(|unclaimed| unclaimed.log.topic_id());
        failed.or_else(unclaimed).is_some_and(is_own)
    }

    /// True unless the inventories prove that a replica without a log never had a record.
    fn may_have_had_records(
        &self,
        name: &TopicPartition,
        topic_id: Uuid,
        assigned: Option<Uuid>,
    ) -> bool {
        let is_intact = |id: &Uuid| {
            let open = self.directories.iter().find(|open| open.id == *id);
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
            // Apache Kafka and earlier releases leave the inventory as it is, but they write checkpoints.
            None => {
                open.log_directory.high_watermarks().get(name).is_some_and(|offset| *offset > 0)
            }
        };
        !are_intact || self.directories.iter().any(had_records)
    }
}

/// The part that a broker's replica has in the election of a leader that a partition lacks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Candidacy {
    /// The controller elects it if it can lead.
    Next,
    /// No next leader is known, so that an operator has to choose.
    Open,
    /// Another replica is next, or the partition has a leader.
    None,
}

/// The part of a replica, by the sets that Apache Kafka elects from.
pub(super) fn candidacy(partition: &PartitionImage, broker: i32) -> Candidacy {
    let PartitionImage { isr, elr, last_known_elr, .. } = partition;
    let next = [isr, elr, last_known_elr].into_iter().find(|ids| ids.iter().any(|id| *id >= 0));
    match next {
        _ if partition.has_leader() => Candidacy::None,
        None => Candidacy::Open,
        Some(ids) if ids.contains(&broker) => Candidacy::Next,
        Some(_) => Candidacy::None,
    }
}

/// True while a replica must stay lost: there is no leader, and another replica may have the records or is to lead first.
pub(super) fn stays_lost(partition: &PartitionImage, broker: i32, is_active: bool) -> bool {
    let are_all_lost = partition.directories.iter().all(|id| *id == directory::LOST);
    let may_lead = are_all_lost && is_active && candidacy(partition, broker) != Candidacy::None;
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
            leader: NO_LEADER,
            ..Default::default()
        };
        PartitionImage::from_record(&record)
    }

    #[test]
    fn lost_replica_comes_back_when_all_are_lost_and_it_is_next() {
        let (lost, here) = (directory::LOST, Uuid::from_halves(7, 7));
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
            assert_eq!(stays_lost(&partition, 1, true), expected, "{case}");
            assert!(stays_lost(&partition, 1, false), "{case}: a fenced broker waits");
        }
        let led = PartitionImage { leader: 2, ..partition([lost, here], &[2], &[]) };
        assert!(!stays_lost(&led, 1, false));
    }
}
