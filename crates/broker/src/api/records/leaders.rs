//! Leader hints and endpoints for clients that sent a request to the wrong broker (KIP-951).

use std::collections::BTreeMap;

use ottla_ids::{LeaderEpoch, NodeId};
use ottla_metadata::MetadataImage;
use ottla_replicas::ReplicaManager;
use ottla_wire::{ErrorCode, TopicIdPartition};

/// A broker that clients can reach.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Node {
    pub id: NodeId,
    pub host: String,
    pub port: i32,
    pub rack: Option<String>,
}

/// Collects the leaders that a response refers to.
pub(super) struct LeaderHints<'a> {
    partitions: &'a ReplicaManager,
    image: &'a MetadataImage,
    listener: &'a str,
    nodes: BTreeMap<NodeId, Node>,
}

impl<'a> LeaderHints<'a> {
    pub(super) fn new(
        partitions: &'a ReplicaManager,
        image: &'a MetadataImage,
        listener: &'a str,
    ) -> Self {
        Self { partitions, image, listener, nodes: BTreeMap::new() }
    }

    /// Returns the leader ID and epoch, and records the leader's endpoint for the response.
    ///
    /// If there is no leader, both are −1, which omits the tagged field. librdkafka can crash on a
    /// response that contains this field with leader −1 together with the endpoint of another
    /// partition's leader (librdkafka issue 5280).
    pub(super) fn leader(&mut self, topic: &str, index: i32) -> (NodeId, LeaderEpoch) {
        // The epoch of the successor is unknown, so the client must refresh its metadata.
        if self.partitions.successor(topic, index).is_some() {
            return (NodeId::NONE, LeaderEpoch::NONE);
        }
        let hosted = self.partitions.get(topic, index).map(|partition| partition.leader());
        let leader = hosted.or_else(|| {
            let partition = self.image.topics.by_name(topic)?.partition(index)?;
            Some((partition.leader, partition.leader_epoch))
        });
        let (id, epoch) =
            leader.filter(|(id, _)| id.is_valid()).unwrap_or((NodeId::NONE, LeaderEpoch::NONE));
        if let Some(broker) = self.image.broker(id).filter(|broker| !broker.fenced)
            && let Some(endpoint) = broker.endpoint(self.listener)
        {
            let node = Node {
                id,
                host: endpoint.host.clone(),
                port: i32::from(endpoint.port),
                rack: broker.rack.clone(),
            };
            self.nodes.insert(id, node);
        }
        (id, epoch)
    }

    /// Looks up a partition's leader by topic ID if `code` is an error that redirects the client.
    pub(super) fn leader_for_error(
        &mut self,
        code: ErrorCode,
        id: TopicIdPartition,
    ) -> Option<(NodeId, LeaderEpoch)> {
        if !matches!(code, ErrorCode::NotLeaderOrFollower | ErrorCode::FencedLeaderEpoch) {
            return None;
        }
        let topic = self.image.topics.by_id(id.topic_id)?;
        Some(self.leader(&topic.name, id.partition))
    }

    /// Returns the recorded brokers, sorted by ID.
    pub(super) fn into_nodes(self) -> Vec<Node> {
        self.nodes.into_values().collect()
    }
}
