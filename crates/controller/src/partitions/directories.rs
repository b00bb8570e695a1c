//! AssignReplicasToDirs, which records each replica's log directory (KIP-858), and the handling of
//! offline directories.

use ottla_ids::{BrokerEpoch, NodeId};
use ottla_metadata::{BrokerImage, directory};
use ottla_wire::messages::assign_replicas_to_dirs_request::DirectoryData as WantedDirectory;
use ottla_wire::messages::assign_replicas_to_dirs_response::{
    DirectoryData, PartitionData, TopicData,
};
use ottla_wire::messages::{
    AssignReplicasToDirsRequest, AssignReplicasToDirsResponse, BrokerRegistrationChangeRecord,
    MetadataRecord,
};
use ottla_wire::{ErrorCode, TopicIdPartition, Uuid};

use super::batch::ChangeBatch;
use super::leaders::BrokerChange;
use crate::controller::{Controller, ControllerResult};

impl Controller {
    pub(crate) fn assign_replicas_to_dirs(
        &self,
        request: AssignReplicasToDirsRequest,
    ) -> ControllerResult {
        let reject = |code: ErrorCode| {
            let error_code = code.code();
            ControllerResult::build_result(AssignReplicasToDirsResponse {
                error_code,
                ..Default::default()
            })
        };
        if !self.metadata_version().supports_directories() {
            return reject(ErrorCode::UnsupportedVersion);
        }
        if let Err(error) =
            self.check_broker_epoch(NodeId(request.broker_id), BrokerEpoch(request.broker_epoch))
        {
            return reject(error.code);
        }
        let Some(broker) = self.image.broker(NodeId(request.broker_id)) else {
            return reject(ErrorCode::BrokerIdNotRegistered);
        };
        let mut changes = ChangeBatch::default();
        let directories = request
            .directories
            .into_iter()
            .map(|requested| self.assign(broker, requested, &mut changes))
            .collect();
        ControllerResult::new(
            changes.into_records(),
            AssignReplicasToDirsResponse { directories, ..Default::default() },
        )
    }

    fn assign(
        &self,
        broker: &BrokerImage,
        requested: WantedDirectory,
        changes: &mut ChangeBatch,
    ) -> DirectoryData {
        let changed = match requested.id {
            // The log is gone, so the replica can no longer be assumed to have every record.
            directory::LOST => BrokerChange { unclean: broker.id, ..BrokerChange::NONE },
            id if !broker.has_online_directory(id) => BrokerChange::leaving(broker.id),
            _ => BrokerChange::NONE,
        };
        let mut topics = Vec::new();
        for topic in requested.topics {
            let mut partitions = Vec::new();
            for partition in topic.partitions {
                let key = TopicIdPartition::new(topic.topic_id, partition.partition_index);
                let outcome = self.assign_one(broker.id, key, requested.id, changed, changes);
                partitions.push(PartitionData {
                    partition_index: partition.partition_index,
                    error_code: outcome.err().unwrap_or(ErrorCode::None).code(),
                    ..Default::default()
                });
            }
            topics.push(TopicData { topic_id: topic.topic_id, partitions, ..Default::default() });
        }
        DirectoryData { id: requested.id, topics, ..Default::default() }
    }

    fn assign_one(
        &self,
        broker: NodeId,
        key: TopicIdPartition,
        directory: Uuid,
        changed: BrokerChange,
        changes: &mut ChangeBatch,
    ) -> Result<(), ErrorCode> {
        let topic = self.image.topics.by_id(key.topic_id).ok_or(ErrorCode::UnknownTopicId)?;
        let partition = topic.partition(key.partition).ok_or(ErrorCode::UnknownTopicOrPartition)?;
        if !partition.replicas.contains(&broker) {
            return Err(ErrorCode::NotLeaderOrFollower);
        }
        if directory::is_full(directory) && !self.can_give_up(key, broker) {
            // The other replicas have left since the broker decided. The last one stays, so that
            // the partition can still be read and its records can be deleted.
            return Ok(());
        }
        let rules = self.election_rules(topic);
        let mut change = self.change_after(changed, rules, key, partition);
        change.directories.insert(broker, directory);
        change.build().map_or(Ok(()), |record| changes.push(record))
    }

    /// Removes replicas from their ISRs when a heartbeat reports that their directories have
    /// failed.
    pub(crate) fn directories_offline(
        &self,
        broker: &BrokerImage,
        offline: &[Uuid],
    ) -> Vec<MetadataRecord> {
        let (lost, left): (Vec<Uuid>, Vec<Uuid>) =
            broker.directories.iter().partition(|id| offline.contains(id));
        if lost.is_empty() {
            return Vec::new();
        }
        let mut records = Vec::new();
        for directory in lost {
            let partitions = self.index.in_directory(directory);
            records.extend(self.partition_changes(BrokerChange::leaving(broker.id), partitions));
        }
        records.push(MetadataRecord::BrokerRegistrationChange(BrokerRegistrationChangeRecord {
            broker_id: broker.id.0,
            broker_epoch: broker.epoch.0,
            log_dirs: left,
            ..Default::default()
        }));
        records
    }
}
