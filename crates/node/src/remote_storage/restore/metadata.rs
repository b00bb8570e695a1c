//! Builds the restored cluster's metadata by reducing the lost cluster's metadata to a single node.
//!
//! The lost cluster kept running after its last image, so every counter jumps ahead to avoid
//! reusing a value. This applies to producer IDs, leader epochs and broker epochs. Broker epochs
//! are metadata log offsets and appear in journal names.

use std::collections::HashMap;

use ottla_ids::{LeaderEpoch, NodeId};
use ottla_metadata::config::ServerConfig;
use ottla_metadata::config::broker::{CONTROLLER_QUORUM_VOTERS, OTTLA_REMOTE_STORAGE_ID};
use ottla_metadata::{
    ApplyError, ConfigResource, MetadataImage, NO_LEADER, Provenance, Replayer, ResourceType,
    directory,
};
use ottla_tiered::METADATA_TOPIC;
use ottla_wire::messages::{
    ConfigRecord, MetadataRecord, PartitionRecord, RegisterBrokerRecord, TopicRecord,
};
use ottla_wire::{TopicIdPartition, Uuid};

use super::directories::Directory;
use super::records::BoxError;
use crate::controller::bootstrap::{self, listener_name, own_voter};
use crate::metadata_log::DIRECTORY;
use crate::metadata_log::snapshot_file::{self, QuorumRecords, SnapshotId};
use crate::remote_storage::identity::RecordedIdentity;
use crate::remote_storage::images::RESTORE_GAP;

/// Amount added to leader and partition epochs. Clients ignore metadata with epochs lower than they
/// have already seen.
pub(super) const EPOCH_GAP: i32 = 1_000;

/// Number of producer IDs allocated per metadata record.
const PRODUCER_ID_BLOCK: i64 = 1_000;

/// The restored node and the directories of its replicas.
pub(super) struct SingleNode {
    pub node_id: NodeId,
    pub directories: Vec<Uuid>,
    /// Directory and leader epoch, by topic ID and partition.
    pub replicas: HashMap<TopicIdPartition, (Uuid, LeaderEpoch)>,
    /// The bucket's actual identity, which may be newer than the image.
    pub bucket: RecordedIdentity,
}

impl SingleNode {
    /// Builds the metadata as a clean shutdown would leave it. The broker is fenced, and its epoch
    /// is the image's offset.
    pub(super) fn image(
        &self,
        lost: &MetadataImage,
        now_ms: i64,
    ) -> Result<MetadataImage, ApplyError> {
        // Including the elapsed time makes a second restore from the same image jump past the
        // first.
        let gap = RESTORE_GAP + (now_ms - lost.provenance.timestamp_ms).max(0);
        let offset = lost.provenance.offset + gap;
        let own = RegisterBrokerRecord {
            broker_id: self.node_id.0,
            broker_epoch: offset,
            fenced: true,
            log_dirs: self.directories.clone(),
            ..Default::default()
        };
        let mut records: Vec<_> =
            lost.records().filter_map(|record| self.restore_record(record)).collect();
        records.push(MetadataRecord::RegisterBroker(own));
        if self.bucket != RecordedIdentity::Nothing {
            records.push(MetadataRecord::Config(self.bucket.to_record()));
        }
        let epoch = LeaderEpoch(lost.provenance.epoch.0.saturating_add(1));
        let mut replayer = Replayer::default();
        replayer.load_snapshot(&records, Provenance { offset, epoch, timestamp_ms: now_ms })?;
        let next_producer_id = lost.next_producer_id.saturating_add(gap * PRODUCER_ID_BLOCK);
        Ok(MetadataImage { next_producer_id, ..replayer.image().clone() })
    }

    fn restore_record(&self, record: MetadataRecord) -> Option<MetadataRecord> {
        match record {
            MetadataRecord::RegisterBroker(_) | MetadataRecord::RegisterController(_) => None,
            MetadataRecord::Config(config) if !keeps_setting(&config, self.node_id) => None,
            MetadataRecord::Config(config) if config.name == OTTLA_REMOTE_STORAGE_ID.name() => None,
            MetadataRecord::Partition(lost) => {
                let PartitionRecord { topic_id, partition_id, .. } = lost;
                let (directory, leader_epoch) =
                    *self.replicas.get(&TopicIdPartition::new(topic_id, partition_id))?;
                Some(MetadataRecord::Partition(PartitionRecord {
                    topic_id,
                    partition_id,
                    replicas: vec![self.node_id.0],
                    isr: vec![self.node_id.0],
                    directories: vec![directory],
                    leader: NO_LEADER.0,
                    leader_epoch: leader_epoch.0,
                    partition_epoch: lost.partition_epoch.saturating_add(EPOCH_GAP),
                    ..Default::default()
                }))
            }
            other => Some(other),
        }
    }
}

/// Returns false for other brokers' settings, and for cordons, which refer to directories on the
/// lost machine.
fn keeps_setting(config: &ConfigRecord, node_id: NodeId) -> bool {
    let is_per_broker =
        config.resource_type == ResourceType::Broker.code() && !config.resource_name.is_empty();
    !is_per_broker
        || config.resource_name == ConfigResource::replication().name
        || (config.resource_name == node_id.to_string() && config.name != "cordoned.log.dirs")
}

/// Lists the per-broker settings that the restored node does not inherit, as `KEY of broker ID`.
pub(super) fn dropped_settings(lost: &MetadataImage, node_id: NodeId) -> Vec<String> {
    let dropped = lost.records().filter_map(|record| match record {
        MetadataRecord::Config(config) if !keeps_setting(&config, node_id) => Some(config),
        _ => None,
    });
    dropped.map(|config| format!("{} of broker {}", config.name, config.resource_name)).collect()
}

/// Adds `__remote_log_metadata` to an image that is older than the first remote segment.
pub(super) fn with_segments_topic(
    lost: &MetadataImage,
    topic_id: Uuid,
) -> Result<MetadataImage, ApplyError> {
    let name = METADATA_TOPIC.to_owned();
    let topic = TopicRecord { name: name.clone(), topic_id, ..Default::default() };
    let directories = vec![directory::UNASSIGNED];
    let partition = PartitionRecord { topic_id, directories, ..Default::default() };
    let mut records = vec![MetadataRecord::Topic(topic), MetadataRecord::Partition(partition)];
    let settings = [
        ("cleanup.policy", "delete"),
        ("flush.messages", "1"),
        ("retention.bytes", "-1"),
        ("retention.ms", "-1"),
    ];
    records.extend(settings.map(|(key, value)| {
        MetadataRecord::Config(ConfigRecord {
            resource_type: ResourceType::Topic.code(),
            resource_name: name.clone(),
            name: key.to_owned(),
            value: Some(value.to_owned()),
            ..Default::default()
        })
    }));
    let mut replayer = Replayer::new(lost.clone());
    replayer.apply_batch(&records, lost.provenance)?;
    Ok(replayer.image().clone())
}

/// Writes an image as the only snapshot of a metadata log, whose only voter is this node.
pub(super) fn write_log(
    directory: &Directory,
    config: &ServerConfig,
    node_id: NodeId,
    image: &MetadataImage,
) -> Result<(), BoxError> {
    let mut quorum = QuorumRecords::default();
    if config.list(CONTROLLER_QUORUM_VOTERS).is_empty() {
        let voters = [own_voter(config, node_id, directory.id)];
        let first = bootstrap::voters(bootstrap::KRAFT_VERSION, &voters, &listener_name(config), 0)
            .map_err(|error| error.to_string())?;
        quorum =
            snapshot_file::parse(first, SnapshotId::from_provenance(Provenance::EMPTY))?.quorum;
    }
    let disk = directory.open.disk().as_ref();
    let directory = directory.open.path();
    let log = directory.join(DIRECTORY);
    disk.create_dir_all(&log)?;
    snapshot_file::write(disk, &log, image, &quorum)?;
    Ok(disk.sync_dir(directory)?)
}
