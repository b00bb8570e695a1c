//! AlterPartition, which a leader sends to change its ISR.
//!
//! Version 2 identifies topics by ID. Version 3 adds the broker epoch of each proposed ISR member,
//! so that a broker that has restarted in the meantime is not considered in sync (KIP-903).

use ottla_ids::{BrokerEpoch, LeaderEpoch, NodeId, PartitionEpoch};
use ottla_metadata::{LeaderRecovery, PartitionImage, TopicImage};
use ottla_wire::messages::alter_partition_request::{
    BrokerState, PartitionData as Wanted, TopicData as WantedTopic,
};
use ottla_wire::messages::alter_partition_response::{PartitionData, TopicData};
use ottla_wire::messages::{AlterPartitionRequest, AlterPartitionResponse};
use ottla_wire::{ErrorCode, TopicIdPartition};

use super::batch::ChangeBatch;
use super::change::{Election, NO_LEADER_CHANGE};
use crate::controller::{Controller, ControllerResult};

impl Controller {
    pub(crate) fn alter_partition(
        &self,
        request: AlterPartitionRequest,
        version: i16,
    ) -> ControllerResult {
        if let Err(error) =
            self.check_broker_epoch(NodeId(request.broker_id), BrokerEpoch(request.broker_epoch))
        {
            let error_code = error.code.code();
            return ControllerResult::build_result(AlterPartitionResponse {
                error_code,
                ..Default::default()
            });
        }
        let mut changes = ChangeBatch::default();
        let topics = request
            .topics
            .into_iter()
            .map(|topic| self.alter_topic(NodeId(request.broker_id), topic, version, &mut changes))
            .collect();
        ControllerResult::new(
            changes.into_records(),
            AlterPartitionResponse { topics, ..Default::default() },
        )
    }

    fn alter_topic(
        &self,
        broker: NodeId,
        requested: WantedTopic,
        version: i16,
        changes: &mut ChangeBatch,
    ) -> TopicData {
        let topic = self.image.topics.by_id(requested.topic_id);
        let partitions = requested.partitions.into_iter().map(|mut requested| {
            if version < 3 {
                requested.new_isr_with_epochs = without_epochs(&requested.new_isr);
            }
            let index = requested.partition_index;
            let outcome = match topic {
                None => Err(ErrorCode::UnknownTopicId),
                Some(topic) => self.alter_isr(broker, topic, &requested, changes),
            };
            build_result(index, outcome)
        });
        let partitions = partitions.collect();
        TopicData { topic_id: requested.topic_id, partitions, ..Default::default() }
    }

    /// Appends the change record and returns the partition's new state.
    fn alter_isr(
        &self,
        broker: NodeId,
        topic: &TopicImage,
        requested: &Wanted,
        changes: &mut ChangeBatch,
    ) -> Result<PartitionImage, ErrorCode> {
        let index = requested.partition_index;
        let partition = topic.partition(index).ok_or(ErrorCode::UnknownTopicOrPartition)?;
        let recovery = self.validate_isr_change(broker, partition, requested)?;
        let key = TopicIdPartition::new(topic.id, index);
        let mut change = self.change(key, partition, |id| self.is_active(id));
        if self.unclean_election_enabled(&topic.name) {
            change.election = Election::Unclean;
        }
        change.isr = broker_ids(requested);
        change.is_from_leader = true;
        change.recovery = recovery;
        let Some(record) = change.build() else { return Ok(partition.clone()) };
        let mut altered = partition.clone();
        altered.merge(&record);
        let leader = record.leader;
        changes.push(record)?;
        if NodeId(leader) != broker && leader != NO_LEADER_CHANGE {
            // The new ISR completed a reassignment that removed the leader. The record is still
            // written, and the error makes the broker wait for the new metadata.
            return Err(ErrorCode::NewLeaderElected);
        }
        Ok(altered)
    }

    fn validate_isr_change(
        &self,
        broker: NodeId,
        partition: &PartitionImage,
        requested: &Wanted,
    ) -> Result<LeaderRecovery, ErrorCode> {
        // A newer epoch means that another controller is active.
        if LeaderEpoch(requested.leader_epoch) > partition.leader_epoch
            || PartitionEpoch(requested.partition_epoch) > partition.partition_epoch
        {
            return Err(ErrorCode::NotController);
        }
        if LeaderEpoch(requested.leader_epoch) < partition.leader_epoch {
            return Err(ErrorCode::FencedLeaderEpoch);
        }
        if broker != partition.leader {
            return Err(ErrorCode::InvalidRequest);
        }
        if PartitionEpoch(requested.partition_epoch) < partition.partition_epoch {
            return Err(ErrorCode::InvalidUpdateVersion);
        }
        let isr = broker_ids(requested);
        let mut sorted = isr.clone();
        sorted.sort_unstable();
        let repeats = sorted.windows(2).any(|pair| pair[0] == pair[1]);
        let has_non_replica = isr.iter().any(|id| !partition.replicas.contains(id));
        if isr.is_empty() || repeats || has_non_replica || !isr.contains(&partition.leader) {
            return Err(ErrorCode::InvalidRequest);
        }
        let recovery = LeaderRecovery::from_code(requested.leader_recovery_state)
            .ok_or(ErrorCode::InvalidRequest)?;
        let recovering = recovery == LeaderRecovery::Recovering;
        if recovering && (isr.len() > 1 || partition.leader_recovery == LeaderRecovery::Recovered) {
            return Err(ErrorCode::InvalidRequest);
        }
        if requested.new_isr_with_epochs.iter().any(|state| !self.is_eligible(state)) {
            return Err(ErrorCode::IneligibleReplica);
        }
        Ok(recovery)
    }

    /// Returns true for an active broker whose epoch matches. Versions without broker epochs use
    /// -1, which always matches.
    fn is_eligible(&self, state: &BrokerState) -> bool {
        self.image.broker(NodeId(state.broker_id)).is_some_and(|broker| {
            let epoch = BrokerEpoch(state.broker_epoch);
            broker.is_active() && (epoch == BrokerEpoch::NONE || epoch == broker.epoch)
        })
    }
}

fn broker_ids(requested: &Wanted) -> Vec<NodeId> {
    requested.new_isr_with_epochs.iter().map(|state| NodeId(state.broker_id)).collect()
}

fn without_epochs(isr: &[i32]) -> Vec<BrokerState> {
    let states = isr.iter().map(|broker_id| BrokerState {
        broker_id: *broker_id,
        broker_epoch: -1,
        ..Default::default()
    });
    states.collect()
}

/// Builds a partition's result from its new state or an error.
pub(super) fn build_result(
    index: i32,
    outcome: Result<PartitionImage, ErrorCode>,
) -> PartitionData {
    match outcome {
        Ok(partition) => accepted(index, &partition),
        Err(code) => {
            PartitionData { partition_index: index, error_code: code.code(), ..Default::default() }
        }
    }
}

fn accepted(index: i32, partition: &PartitionImage) -> PartitionData {
    PartitionData {
        partition_index: index,
        error_code: ErrorCode::None.code(),
        leader_id: partition.leader.0,
        leader_epoch: partition.leader_epoch.0,
        isr: NodeId::to_wire(&partition.isr),
        leader_recovery_state: partition.leader_recovery.code(),
        partition_epoch: partition.partition_epoch.0,
        ..Default::default()
    }
}
