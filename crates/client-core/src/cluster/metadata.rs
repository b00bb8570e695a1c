//! Cluster metadata: brokers, topics and partitions. Performs no I/O.

use std::collections::{BTreeMap, HashMap};
use std::fmt;
use std::sync::Arc;

use ottla_wire::messages::MetadataResponse;
use ottla_wire::messages::metadata_response::{MetadataResponsePartition, MetadataResponseTopic};
use ottla_wire::{ErrorCode, Uuid};

use crate::error::ApiError;
use crate::topic_partition::TopicPartition;

/// A broker and its advertised address.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Node {
    /// `node.id`.
    pub id: i32,
    /// Advertised host; empty when the broker is not alive.
    pub host: String,
    /// Advertised port; -1 when the broker is not alive.
    pub port: i32,
    /// `broker.rack`.
    pub rack: Option<String>,
}

impl Node {
    /// Creates a placeholder for a broker whose address is not in the metadata.
    pub fn unreachable(id: i32) -> Self {
        Self { id, host: String::new(), port: -1, rack: None }
    }

    /// Returns the address as `host:port`.
    pub fn address(&self) -> String {
        format!("{}:{}", self.host, self.port)
    }
}

/// Uses the format of Kafka's tools: `127.0.0.1:9092 (id: 1 rack: null)`.
impl fmt::Display for Node {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let rack = self.rack.as_deref().unwrap_or("null");
        write!(formatter, "{}:{} (id: {} rack: {rack})", self.host, self.port, self.id)
    }
}

/// A partition's metadata.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PartitionMetadata {
    /// Partition index.
    pub partition: i32,
    /// The partition's error, if any. A partition without a leader has `LeaderNotAvailable`.
    pub error: Option<ErrorCode>,
    /// The leader, if there is one.
    pub leader: Option<i32>,
    /// The leader's epoch, -1 if unknown.
    pub leader_epoch: i32,
    /// All replicas, in order of preference.
    pub replicas: Vec<i32>,
    /// The in-sync replicas.
    pub in_sync: Vec<i32>,
    /// The offline replicas.
    pub offline: Vec<i32>,
}

/// A topic's metadata.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicMetadata {
    /// The topic name.
    pub name: Arc<str>,
    /// The topic ID, or zero with older brokers.
    pub topic_id: Uuid,
    /// Whether this is an internal topic, such as `__consumer_offsets`.
    pub is_internal: bool,
    /// The partitions, sorted by index.
    pub partitions: Vec<PartitionMetadata>,
}

/// A snapshot of the cluster's metadata.
#[derive(Clone, Debug, Default)]
pub struct MetadataImage {
    /// The cluster ID, once known.
    pub cluster_id: Option<String>,
    /// The broker that accepts requests for the controller, if known.
    pub controller_id: Option<i32>,
    /// Brokers by ID.
    pub nodes: BTreeMap<i32, Node>,
    /// Topics that exist.
    pub topics: HashMap<Arc<str>, TopicMetadata>,
    /// Error codes for the topics whose metadata the broker did not return.
    pub refused: HashMap<Arc<str>, ErrorCode>,
}

impl MetadataImage {
    /// Returns a topic's metadata, or `None` if the topic is unknown.
    pub fn topic(&self, name: &str) -> Option<&TopicMetadata> {
        self.topics.get(name)
    }

    /// Returns a topic's ID, or zero if the topic is unknown or the brokers have no topic IDs.
    pub fn topic_id(&self, name: &str) -> Uuid {
        self.topic(name).map_or(Uuid::ZERO, |topic| topic.topic_id)
    }

    /// Returns a partition's metadata, or `None` if the partition is unknown.
    pub fn partition(&self, topic: &str, partition: i32) -> Option<&PartitionMetadata> {
        let partitions = &self.topics.get(topic)?.partitions;
        let position = partitions.binary_search_by_key(&partition, |known| known.partition).ok()?;
        partitions.get(position)
    }

    /// Returns a topic's partitions, or an empty list if the topic is unknown.
    pub fn partitions_of(&self, topic: &str) -> Vec<TopicPartition> {
        let Some(topic) = self.topic(topic) else { return Vec::new() };
        let partitions = topic.partitions.iter();
        partitions.map(|one| TopicPartition::new(Arc::clone(&topic.name), one.partition)).collect()
    }

    /// Returns the node, or [`Node::unreachable`] if its address is not in the metadata.
    pub fn node(&self, id: i32) -> Node {
        self.nodes.get(&id).cloned().unwrap_or_else(|| Node::unreachable(id))
    }

    /// Returns a non-retriable error for `topics`, if there is one. Authorization failures take
    /// precedence over invalid names. As in Java's clients, a policy that prevents a topic's
    /// automatic creation is not such an error, because somebody can still create the topic.
    pub fn refusal<'a>(&self, topics: impl Iterator<Item = &'a str> + Clone) -> Option<ApiError> {
        let first = [ErrorCode::TopicAuthorizationFailed, ErrorCode::InvalidTopicException];
        let codes = topics.clone().filter_map(|topic| self.refused.get(topic).copied());
        let fatal_codes =
            codes.filter(|code| !code.is_retriable() && *code != ErrorCode::PolicyViolation);
        let code = fatal_codes.min_by_key(|code| {
            first.iter().position(|known| known == code).unwrap_or(first.len())
        })?;
        let names: Vec<&str> =
            topics.filter(|topic| self.refused.get(*topic) == Some(&code)).collect();
        Some(topic_error(code, &names))
    }

    /// Returns the partition's leader. Fails if the topic has an error, or if the partition is
    /// unknown or has no leader.
    pub fn leader(&self, partition: &TopicPartition) -> Result<Node, ApiError> {
        if let Some(code) = self.refused.get(&partition.topic) {
            return Err(topic_error(*code, &[&partition.topic]));
        }
        let known = self
            .partition(&partition.topic, partition.partition)
            .ok_or(ErrorCode::UnknownTopicOrPartition)?;
        let leader = known.leader.and_then(|id| self.nodes.get(&id));
        leader.cloned().ok_or_else(|| ErrorCode::LeaderNotAvailable.into())
    }

    /// Merges a response.
    pub(super) fn apply(&mut self, response: MetadataResponse, scope: Scope) {
        self.cluster_id = response.cluster_id.or(self.cluster_id.take());
        self.controller_id = Some(response.controller_id).filter(|id| *id >= 0);
        let node = |broker: ottla_wire::messages::metadata_response::MetadataResponseBroker| Node {
            id: broker.node_id,
            host: broker.host,
            port: broker.port,
            rack: broker.rack,
        };
        self.nodes = response.brokers.into_iter().map(node).map(|node| (node.id, node)).collect();
        let before = match scope {
            Scope::AllTopics => {
                self.refused.clear();
                std::mem::take(&mut self.topics)
            }
            Scope::SomeTopics => HashMap::new(),
        };
        for topic in response.topics {
            self.apply_topic(topic, &before);
        }
    }

    fn apply_topic(
        &mut self,
        topic: MetadataResponseTopic,
        before: &HashMap<Arc<str>, TopicMetadata>,
    ) {
        let Some(name) = topic.name.as_deref().map(Arc::<str>::from) else { return };
        let code = ErrorCode::from_code(topic.error_code);
        if code.is_error() && topic.partitions.is_empty() {
            self.topics.remove(&name);
            self.refused.insert(name, code);
            return;
        }
        self.refused.remove(&name);
        let old = self.topics.get(&name).or_else(|| before.get(&name));
        // Leader epochs restart when a topic is deleted and recreated.
        let old = old.filter(|old| old.topic_id == topic.topic_id);
        let mut partitions: Vec<PartitionMetadata> = topic
            .partitions
            .into_iter()
            .map(|new| newest(PartitionMetadata::from(new), old))
            .collect();
        partitions.sort_by_key(|partition| partition.partition);
        let topic_id = topic.topic_id;
        let is_internal = topic.is_internal;
        let topic = TopicMetadata { name: Arc::clone(&name), topic_id, is_internal, partitions };
        self.topics.insert(name, topic);
    }
}

/// Builds an error with the message that Kafka's clients use.
fn topic_error(code: ErrorCode, topics: &[&str]) -> ApiError {
    let names = topics.join(", ");
    let message = match code {
        ErrorCode::TopicAuthorizationFailed => {
            Some(format!("Not authorized to access topics: [{names}]"))
        }
        ErrorCode::InvalidTopicException => Some(format!("Invalid topics: [{names}]")),
        _ => None,
    };
    ApiError { code, message }
}

/// The part of the cluster that a response covers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Scope {
    /// All topics. A topic that is missing from the response has been deleted.
    AllTopics,
    /// Some topics. The metadata of other topics is unchanged.
    SomeTopics,
}

impl From<MetadataResponsePartition> for PartitionMetadata {
    fn from(partition: MetadataResponsePartition) -> Self {
        let code = ErrorCode::from_code(partition.error_code);
        Self {
            partition: partition.partition_index,
            error: Some(code).filter(|code| code.is_error()),
            leader: Some(partition.leader_id).filter(|id| *id >= 0),
            leader_epoch: partition.leader_epoch,
            replicas: partition.replica_nodes,
            in_sync: partition.isr_nodes,
            offline: partition.offline_replicas,
        }
    }
}

/// Returns the newer of two partition states, because a lagging broker may report an older leader
/// epoch (KIP-320).
fn newest(new: PartitionMetadata, old: Option<&TopicMetadata>) -> PartitionMetadata {
    let old = old
        .and_then(|topic| topic.partitions.iter().find(|known| known.partition == new.partition));
    match old {
        Some(old) if new.leader_epoch >= 0 && old.leader_epoch > new.leader_epoch => old.clone(),
        _ => new,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn metadata_response(topics: &[(&str, i16, &[(i32, i32, i32)])]) -> MetadataResponse {
        let topics = topics.iter().map(|(name, error_code, partitions)| MetadataResponseTopic {
            name: Some((*name).to_owned()),
            error_code: *error_code,
            partitions: partitions
                .iter()
                .map(|(partition_index, leader_id, leader_epoch)| MetadataResponsePartition {
                    partition_index: *partition_index,
                    leader_id: *leader_id,
                    leader_epoch: *leader_epoch,
                    ..MetadataResponsePartition::default()
                })
                .collect(),
            ..MetadataResponseTopic::default()
        });
        MetadataResponse { topics: topics.collect(), ..MetadataResponse::default() }
    }

    fn leader(image: &MetadataImage, topic: &str, partition: i32) -> Option<(Option<i32>, i32)> {
        image.partition(topic, partition).map(|known| (known.leader, known.leader_epoch))
    }

    #[test]
    fn older_epochs_are_ignored_and_errors_replace_topics() {
        let mut image = MetadataImage::default();
        image.apply(
            metadata_response(&[("a", 0, &[(1, 2, 7), (0, 1, 5)]), ("b", 0, &[(0, 1, 1)])]),
            Scope::SomeTopics,
        );
        assert_eq!(leader(&image, "a", 0), Some((Some(1), 5)));
        image.apply(metadata_response(&[("a", 0, &[(0, 3, 4), (1, -1, 8)])]), Scope::SomeTopics);
        assert_eq!(leader(&image, "a", 0), Some((Some(1), 5)));
        assert_eq!(leader(&image, "a", 1), Some((None, 8)));
        assert_eq!(leader(&image, "b", 0), Some((Some(1), 1)));
        image.apply(metadata_response(&[("a", 3, &[])]), Scope::SomeTopics);
        assert_eq!(leader(&image, "a", 0), None);
        assert_eq!(image.refused.get("a"), Some(&ErrorCode::UnknownTopicOrPartition));
        image.apply(metadata_response(&[("c", 0, &[(0, 1, 1)])]), Scope::AllTopics);
        assert_eq!(leader(&image, "b", 0), None);
        assert!(image.refused.is_empty());
    }

    #[test]
    fn errors_name_their_topics() {
        let mut image = MetadataImage::default();
        let invalid = ErrorCode::InvalidTopicException.code();
        let secret = ErrorCode::TopicAuthorizationFailed.code();
        let later = ErrorCode::LeaderNotAvailable.code();
        let topic_errors = [("a b", invalid), ("c d", invalid), ("e", secret), ("f", later)];
        let topics: Vec<(&str, i16, &[(i32, i32, i32)])> =
            topic_errors.map(|(name, code)| (name, code, &[] as &[_])).to_vec();
        image.apply(metadata_response(&topics), Scope::SomeTopics);
        let cases: [(&[&str], Option<&str>); 5] = [
            (&["a b"], Some("Invalid topics: [a b]")),
            (&["a b", "c d", "f", "g"], Some("Invalid topics: [a b, c d]")),
            (&["a b", "e"], Some("Not authorized to access topics: [e]")),
            (&["f"], None),
            (&["g"], None),
        ];
        for (names, expected) in cases {
            let error = image.refusal(names.iter().copied());
            assert_eq!(error.map(|found| found.to_string()).as_deref(), expected, "{names:?}");
        }
        let leader = image.leader(&TopicPartition::new("a b", 0));
        assert_eq!(
            leader.map_err(|refusal| refusal.to_string()),
            Err("Invalid topics: [a b]".into())
        );
    }

    #[test]
    fn nodes_print_as_kafka_prints_them() {
        let node = Node { id: 3, host: "h".to_owned(), port: 9092, rack: Some("r".to_owned()) };
        assert_eq!(node.to_string(), "h:9092 (id: 3 rack: r)");
    }
}
