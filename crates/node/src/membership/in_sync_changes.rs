//! Sends ISR changes to the controller, one AlterPartition request at a time.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_ids::{BrokerEpoch, LeaderEpoch, NodeId, PartitionEpoch};
use ottla_replicas::{IsrDecision, IsrProposal, Partition, ReplicaManager};
use ottla_wire::messages::AlterPartitionResponse;
use ottla_wire::messages::alter_partition_request::{BrokerState, PartitionData, TopicData};
use ottla_wire::{ErrorCode, TopicIdPartition, Uuid};
use tokio::task::JoinHandle;

use crate::membership::BrokerRegistration;

/// Backoff before retrying after a top-level error.
const RETRY_BACKOFF: Duration = Duration::from_millis(50);

/// Proposed changes, each with its partition.
type Proposals = Vec<(Arc<Partition>, IsrProposal)>;

/// Handle to the task, which is aborted on drop.
#[derive(Debug)]
pub(crate) struct InSyncChanges(JoinHandle<()>);

impl InSyncChanges {
    /// Starts the task on the current runtime.
    pub(crate) fn start(
        partitions: Arc<ReplicaManager>,
        registration: Arc<BrokerRegistration>,
    ) -> Self {
        Self(tokio::spawn(async move {
            loop {
                partitions.isr_change_proposed().await;
                let proposals = partitions.take_isr_proposals();
                if !proposals.is_empty() {
                    propose(&partitions, &registration, &proposals).await;
                }
            }
        }))
    }
}

impl Drop for InSyncChanges {
    fn drop(&mut self) {
        self.0.abort();
    }
}

async fn propose(
    partitions: &ReplicaManager,
    registration: &BrokerRegistration,
    proposals: &Proposals,
) {
    match registration.alter_partitions(topics(proposals)).await {
        Ok(response) => apply_decisions(partitions, proposals, response),
        Err(code) => {
            tracing::warn!(
                code = code.name(),
                "the controller did not process the ISR changes, will retry"
            );
            proposals.iter().for_each(|(partition, _)| partitions.requeue_isr_proposal(partition));
            tokio::time::sleep(RETRY_BACKOFF).await;
        }
    }
}

/// Applies the controller's decisions to the partitions.
fn apply_decisions(
    partitions: &ReplicaManager,
    proposals: &Proposals,
    response: AlterPartitionResponse,
) {
    let decisions = decisions(response);
    for (partition, proposal) in proposals {
        let decision = decisions
            .get(&TopicIdPartition::new(partition.topic_id(), partition.index()))
            .cloned()
            .unwrap_or(IsrDecision::Rejected(ErrorCode::UnknownServerError));
        let topic = partition.topic();
        let index = partition.index();
        tracing::debug!(%topic, partition = index, ?decision, "controller responded to ISR change");
        if partition.on_isr_decision(proposal, decision) {
            partitions.requeue_isr_proposal(partition);
        }
    }
}

/// Builds the topic list of an AlterPartition request.
fn topics(proposals: &Proposals) -> Vec<TopicData> {
    let mut topics: BTreeMap<Uuid, Vec<PartitionData>> = BTreeMap::new();
    for (partition, proposal) in proposals {
        let broker = |(broker_id, broker_epoch): &(NodeId, BrokerEpoch)| BrokerState {
            broker_id: broker_id.0,
            broker_epoch: broker_epoch.0,
            ..BrokerState::default()
        };
        topics.entry(partition.topic_id()).or_default().push(PartitionData {
            partition_index: partition.index(),
            leader_epoch: proposal.leader_epoch.0,
            partition_epoch: proposal.partition_epoch.0,
            new_isr_with_epochs: proposal.brokers.iter().map(broker).collect(),
            ..PartitionData::default()
        });
    }
    let topic = |(topic_id, partitions)| TopicData { topic_id, partitions, ..TopicData::default() };
    topics.into_iter().map(topic).collect()
}

fn decisions(response: AlterPartitionResponse) -> BTreeMap<TopicIdPartition, IsrDecision> {
    let mut decisions = BTreeMap::new();
    for topic in response.topics {
        for partition in topic.partitions {
            let decision = match ErrorCode::from_code(partition.error_code) {
                ErrorCode::None => IsrDecision::Current {
                    isr: NodeId::from_wire(&partition.isr),
                    leader_epoch: LeaderEpoch(partition.leader_epoch),
                    partition_epoch: PartitionEpoch(partition.partition_epoch),
                },
                code => IsrDecision::Rejected(code),
            };
            let key = TopicIdPartition::new(topic.topic_id, partition.partition_index);
            decisions.insert(key, decision);
        }
    }
    decisions
}
