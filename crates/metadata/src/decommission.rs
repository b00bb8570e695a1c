//! The state of a node's decommission, which is stored in the node's dynamic configuration so that
//! every controller can continue it.
//!
//! | `ottla.decommission` | `ottla.retired.directories` | Stage |
//! |---|---|---|
//! | `true` | | [`Stage::Draining`] |
//! | `true` | directory IDs | [`Stage::Leaving`] |
//! | | directory IDs | [`Stage::Done`] |

use std::collections::BTreeMap;

use ottla_ids::NodeId;
use ottla_wire::additions::Addition;
use ottla_wire::messages::describe_quorum_request::{PartitionData, TopicData};
use ottla_wire::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig,
};
use ottla_wire::messages::{DescribeQuorumRequest, IncrementalAlterConfigsRequest};
use ottla_wire::{DecodeError, EncodeError, Reader, Uuid, Writer};

use crate::config::broker::{OTTLA_DECOMMISSION, OTTLA_RETIRED_DIRECTORIES};
use crate::config::{Values, list_items};
use crate::{ConfigResource, MetadataImage, ResourceType};

/// Stands for the directories of a dead controller that the active controller has never heard from.
/// It matches any node that starts with a metadata log.
pub const UNKNOWN_DIRECTORY: Uuid = Uuid::ZERO;

/// Minimum encoded size of a [`Progress`].
const PROGRESS_BYTES_MIN: usize = 10;

/// How far a decommission has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    /// The balancer moves the node's replicas. Only this stage can be canceled.
    Draining,
    /// The node leaves the quorum, exits and is unregistered.
    Leaving,
    /// The node is gone, and no other node has taken its ID.
    Done,
}

/// A node's decommission.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Decommission {
    pub stage: Stage,
    /// The node's directory IDs, from [`Stage::Leaving`] on.
    pub directories: Vec<Uuid>,
}

impl Decommission {
    /// Returns a node's decommission, if it has one.
    #[must_use]
    pub fn find(image: &MetadataImage, id: NodeId) -> Option<Self> {
        Self::from_values(image.configs.get(&ConfigResource::broker(id))?)
    }

    /// Returns all decommissions.
    #[must_use]
    pub fn all(image: &MetadataImage) -> BTreeMap<NodeId, Self> {
        let nodes = image.configs.nodes();
        nodes.filter_map(|(id, values)| Some((id, Self::from_values(values)?))).collect()
    }

    fn from_values(values: &Values) -> Option<Self> {
        let retired = values.get(OTTLA_RETIRED_DIRECTORIES.name());
        let stage = match (
            is_requested(values.get(OTTLA_DECOMMISSION.name()).map(String::as_str)),
            retired,
        ) {
            (true, None) => Stage::Draining,
            (true, Some(_)) => Stage::Leaving,
            (false, Some(_)) => Stage::Done,
            (false, None) => return None,
        };
        let listed = retired.into_iter().flat_map(|list| list_items(list));
        Some(Self { stage, directories: listed.filter_map(|id| id.parse().ok()).collect() })
    }

    /// Returns true if the node with this ID and these directories has to exit. Once the
    /// decommission is done, a node with other directories can use the ID.
    #[must_use]
    pub fn retires(&self, directories: &[Uuid]) -> bool {
        match self.stage {
            Stage::Draining => false,
            Stage::Leaving => true,
            Stage::Done => directories.iter().any(|id| self.directories.contains(id)),
        }
    }
}

/// Returns true if this value of `ottla.decommission` asks for a decommission.
#[must_use]
pub fn is_requested(value: Option<&str>) -> bool {
    value.is_some_and(|value| value.trim().eq_ignore_ascii_case("true"))
}

/// Counts the replicas that are assigned to a broker, including those being added or removed.
#[must_use]
pub fn replica_count(image: &MetadataImage, id: NodeId) -> usize {
    let partitions = image.topics.iter().flat_map(|topic| topic.partitions.values());
    partitions.filter(|partition| partition.replicas.contains(&id)).count()
}

/// Returns true if a node has a registration that can be removed. Controller registrations are
/// permanent at older metadata versions.
#[must_use]
pub fn is_registered(image: &MetadataImage, id: NodeId) -> bool {
    let is_removable =
        image.metadata_version().is_some_and(|level| level.unregisters_controllers());
    image.broker(id).is_some() || (is_removable && image.controllers.contains_key(&id))
}

/// Returns the request that starts a node's decommission, or cancels it.
#[must_use]
pub fn request(node_id: i32, is_requested: bool) -> IncrementalAlterConfigsRequest {
    let change = (OTTLA_DECOMMISSION.name().to_owned(), is_requested.then(|| "true".to_owned()));
    settings_request(NodeId(node_id), [change])
}

/// Returns a request that changes a node's dynamic settings. A value of `None` deletes the setting.
pub fn settings_request(
    id: NodeId,
    changes: impl IntoIterator<Item = (String, Option<String>)>,
) -> IncrementalAlterConfigsRequest {
    const SET: i8 = 0;
    const DELETE: i8 = 1;
    let configs = changes.into_iter().map(|(name, value)| AlterableConfig {
        name,
        config_operation: if value.is_some() { SET } else { DELETE },
        value,
        ..AlterableConfig::default()
    });
    let resource = AlterConfigsResource {
        resource_type: ResourceType::Broker.code(),
        resource_name: id.to_string(),
        configs: configs.collect(),
        ..AlterConfigsResource::default()
    };
    IncrementalAlterConfigsRequest { resources: vec![resource], ..Default::default() }
}

/// Returns a request that describes the quorum and asks for a [`DecommissionReport`].
#[must_use]
pub fn report_request() -> DescribeQuorumRequest {
    let topic = TopicData {
        topic_name: "__cluster_metadata".to_owned(),
        partitions: vec![PartitionData::default()],
        ..TopicData::default()
    };
    DescribeQuorumRequest {
        topics: vec![topic],
        unknown_tagged_fields: vec![DecommissionReport::question()],
    }
}

/// The active controller's view of all decommissions, in a tagged field of DescribeQuorum.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DecommissionReport {
    pub nodes: Vec<Progress>,
}

/// The progress of one decommission.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Progress {
    pub node_id: i32,
    pub stage: Stage,
    /// The number of replicas that the node still has.
    pub replicas: u32,
    /// The obstacle to the next step, other than the replicas.
    pub obstacle: Option<String>,
}

impl Addition for DecommissionReport {
    const TAG: u32 = 0x4f7a;

    fn write(&self, writer: &mut Writer) -> Result<(), EncodeError> {
        writer.array(true, &self.nodes, |writer, node| {
            writer.i32(node.node_id);
            writer.i8(match node.stage {
                Stage::Draining => 0,
                Stage::Leaving => 1,
                Stage::Done => 2,
            });
            writer.u32(node.replicas);
            writer.nullable_string(true, node.obstacle.as_deref())
        })
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let nodes = reader.array(true, PROGRESS_BYTES_MIN, |reader| {
            Ok(Progress {
                node_id: reader.i32()?,
                stage: match reader.i8()? {
                    0 => Stage::Draining,
                    2 => Stage::Done,
                    _ => Stage::Leaving,
                },
                replicas: reader.u32()?,
                obstacle: reader.nullable_string(true)?,
            })
        })?;
        Ok(Self { nodes })
    }
}
