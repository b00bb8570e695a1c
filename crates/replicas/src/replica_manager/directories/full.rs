//! Handles log directories whose volume is full.
//!
//! A replica whose log has run out of space would reject records as the leader, and would hold back
//! the high watermark as a follower. While another in-sync replica can lead, the broker therefore
//! assigns it to [`directory::full`], and the controller removes it from the ISR like a replica in
//! a failed directory. The broker's other replicas are not affected. The last in-sync replica
//! remains the leader, so that consumers can read and DeleteRecords can free space.
//!
//! The replica keeps fetching, to learn of deleted records. Once its log accepts writes again, the
//! broker reports the real directory, and the replica joins the ISR when it has caught up.

use ottla_metadata::{PartitionImage, directory};
use ottla_wire::{TopicIdPartition, Uuid};

use crate::partition::Partition;
use crate::replica_manager::ReplicaManager;

/// A volume with less free space cannot hold a batch of the default `max.message.bytes`.
const FREE_BYTES_MIN: u64 = 1_100_000;

impl ReplicaManager {
    /// Returns true if a directory's volume has next to no free space.
    pub(super) fn is_out_of_space(&self, directory: usize) -> bool {
        self.lacks_space_for(directory, 0)
    }

    /// Returns true if `bytes` more would leave a directory's volume with next to no free space.
    pub(in crate::replica_manager) fn lacks_space_for(&self, directory: usize, bytes: u64) -> bool {
        self.space(directory)
            .is_ok_and(|space| space.free_bytes < bytes + FREE_BYTES_MIN.min(space.total_bytes / 8))
    }

    /// Returns the directory ID that the metadata should have for a replica.
    pub(super) fn directory_to_report(
        &self,
        partition: &Partition,
        known: &PartitionImage,
    ) -> Uuid {
        let id = self.directories[partition.directory()].id;
        if partition.is_stalled() && self.reports_stalls() && self.can_fail_over(partition.key()) {
            return directory::full(id);
        }
        if self.can_step_down(known) && partition.is_disk_full() { directory::full(id) } else { id }
    }

    /// Takes a replica out of the ISR because `directory` has no space to create its log.
    pub(in crate::replica_manager) fn report_no_space_for_log(
        &self,
        topic_id: Uuid,
        index: i32,
        directory: usize,
    ) {
        let image = self.cluster.image();
        if let Some(known) = image.partition(topic_id, index)
            && self.is_caught_up()
            && known.isr.contains(&self.settings.broker_id)
            && self.can_step_down(known)
        {
            let id = directory::full(self.directories[directory].id);
            self.report_assignment(TopicIdPartition::new(topic_id, index), id);
        }
    }

    fn can_step_down(&self, known: &PartitionImage) -> bool {
        let image = self.cluster.image();
        image.metadata_version().unwrap_or_default().supports_directories()
            && image.can_lead_without(known, self.settings.broker_id)
    }
}
