//! Raises leader epochs above those in object storage after the cluster has been restored from a
//! disk backup.
//!
//! The node requests this by sending AlterPartition with version [`RAISE_EPOCHS_VERSION`]. For each
//! partition, the request carries the new leader epoch and the partition epoch on which the node
//! based its decision.

use ottla_ids::{LeaderEpoch, PartitionEpoch};
use ottla_metadata::PartitionImage;
use ottla_wire::messages::alter_partition_request::PartitionData;
use ottla_wire::messages::alter_partition_response::TopicData;
use ottla_wire::messages::{AlterPartitionRequest, AlterPartitionResponse, MetadataRecord};
use ottla_wire::{ErrorCode, Uuid};

use super::isr::build_result;
use crate::controller::{Controller, ControllerResult};

/// The internal AlterPartition version that raises leader epochs. It is never accepted over the
/// network.
pub const RAISE_EPOCHS_VERSION: i16 = -2;

impl Controller {
    pub(crate) fn raise_leader_epochs(&self, request: AlterPartitionRequest) -> ControllerResult {
        let mut records = Vec::new();
        let mut topics = Vec::new();
        for topic in request.topics {
            let topic_id = topic.topic_id;
            let mut partitions = Vec::new();
            for requested in &topic.partitions {
                let index = requested.partition_index;
                let outcome = self.with_raised_epoch(topic_id, requested);
                if let Ok(raised) = &outcome {
                    // A PartitionChangeRecord can only bump the epoch by one.
                    records.push(MetadataRecord::Partition(raised.to_record(topic_id, index)));
                }
                partitions.push(build_result(index, outcome));
            }
            topics.push(TopicData { topic_id, partitions, ..Default::default() });
        }
        ControllerResult::new(records, AlterPartitionResponse { topics, ..Default::default() })
    }

    fn with_raised_epoch(
        &self,
        topic_id: Uuid,
        requested: &PartitionData,
    ) -> Result<PartitionImage, ErrorCode> {
        let partition = self
            .image
            .partition(topic_id, requested.partition_index)
            .ok_or(ErrorCode::UnknownTopicOrPartition)?;
        if PartitionEpoch(requested.partition_epoch) != partition.partition_epoch {
            return Err(ErrorCode::InvalidUpdateVersion);
        }
        if LeaderEpoch(requested.leader_epoch) <= partition.leader_epoch {
            return Err(ErrorCode::FencedLeaderEpoch);
        }
        Ok(PartitionImage {
            leader_epoch: LeaderEpoch(requested.leader_epoch),
            partition_epoch: PartitionEpoch(partition.partition_epoch.0.wrapping_add(1)),
            // Diskless mode may have been disabled in the skipped epochs.
            diskless_since: None,
            ..PartitionImage::clone(partition)
        })
    }
}

#[cfg(test)]
mod tests {
    use ottla_wire::messages::alter_partition_request;

    use super::*;
    use crate::fixture::TestController;

    fn raise(
        fixture: &mut TestController,
        leader_epoch: i32,
        partition_epoch: i32,
    ) -> PartitionImage {
        let topic = alter_partition_request::TopicData {
            topic_id: fixture.controller.image.topics.id_of("t").expect("the topic exists"),
            partitions: vec![PartitionData { leader_epoch, partition_epoch, ..Default::default() }],
            ..Default::default()
        };
        let request = AlterPartitionRequest { topics: vec![topic], ..Default::default() };
        fixture.call(request, RAISE_EPOCHS_VERSION);
        fixture.partition("t", 0)
    }

    #[test]
    fn only_the_epochs_change_and_only_upwards_from_the_state_that_was_seen() {
        let mut fixture = TestController::with_store(&[1, 2], true);
        fixture.topic("t", &[&[1, 2]]);
        let raised = PartitionImage {
            leader_epoch: LeaderEpoch(1_004),
            partition_epoch: PartitionEpoch(1),
            ..fixture.partition("t", 0)
        };
        assert_eq!(raise(&mut fixture, 1_004, 0), raised);
        assert_eq!(raise(&mut fixture, 2_000, 0), raised);
        assert_eq!(raise(&mut fixture, 7, 1), raised);
    }
}
