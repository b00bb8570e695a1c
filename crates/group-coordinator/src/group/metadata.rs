//! The coordinator's view of the cluster metadata: topics and group configuration.

use std::collections::BTreeSet;
use std::sync::Arc;

use ottla_ids::NodeId;
use ottla_metadata::config::{BrokerSetting, GroupSetting};
use ottla_metadata::{ConfigResource, MetadataImage, ResourceType};
use ottla_mirror::state::{MirrorTopic, Status};
use ottla_state_machine::Millis;
use ottla_wire::Uuid;
use twox_hash::xxhash3_64::Hasher;

use crate::mirrored::MirrorHistory;
use crate::modern::Protocol;

/// The internal topic that stores groups and their offsets.
const OFFSETS_TOPIC: &str = "__consumer_offsets";

/// The first byte of a topic's hash input, which identifies the hash format.
const HASH_MAGIC: u8 = 0;

/// Cluster metadata, with the versions in which topics last changed.
#[derive(Clone, Debug, PartialEq)]
pub struct Metadata {
    image: Arc<MetadataImage>,
    /// Version of the image in which a topic was last created.
    topics_created: i64,
    /// Version of the image in which a topic was last created, changed or deleted.
    topics_changed: i64,
}

/// A group's effective configuration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct GroupSettings {
    pub(crate) session_timeout_ms: i32,
    pub(crate) heartbeat_interval_ms: i32,
    pub(crate) assignment_interval_ms: i32,
}

impl AsRef<Self> for GroupSettings {
    fn as_ref(&self) -> &Self {
        self
    }
}

impl Metadata {
    /// Creates the metadata for a new coordinator.
    #[must_use]
    pub fn new(image: Arc<MetadataImage>) -> Self {
        let version = image.provenance.offset;
        Self { image, topics_created: version, topics_changed: version }
    }

    /// Returns the metadata for a newer image.
    #[must_use]
    pub fn next(&self, image: Arc<MetadataImage>, topics: TopicChanges) -> Self {
        let version = image.provenance.offset;
        let later = |has_changed: bool, before: i64| if has_changed { version } else { before };
        Self {
            topics_created: later(topics == TopicChanges::Created, self.topics_created),
            topics_changed: later(topics != TopicChanges::None, self.topics_changed),
            image,
        }
    }

    pub(crate) fn version(&self) -> i64 {
        self.image.provenance.offset
    }

    /// Returns false until the metadata contains the topic that this coordinator is stored in.
    pub(crate) fn is_loaded(&self) -> bool {
        self.id_of(OFFSETS_TOPIC).is_some()
    }

    pub(crate) fn topics_created(&self) -> i64 {
        self.topics_created
    }

    pub(crate) fn topics_changed(&self) -> i64 {
        self.topics_changed
    }

    pub(crate) fn topic_names(&self) -> impl Iterator<Item = &str> {
        self.image.topics.iter().map(|topic| topic.name.as_ref())
    }

    pub(crate) fn id_of(&self, topic: &str) -> Option<Uuid> {
        self.image.topics.id_of(topic)
    }

    pub(crate) fn name_of(&self, topic: Uuid) -> Option<&str> {
        self.image.topics.by_id(topic).map(|topic| topic.name.as_ref())
    }

    pub(crate) fn partition_count(&self, topic: Uuid) -> i32 {
        let count = self.image.topics.by_id(topic).map_or(0, |topic| topic.partitions.len());
        i32::try_from(count).unwrap_or(i32::MAX)
    }

    /// Returns a topic's partition count, or `None` if the topic does not exist.
    pub(crate) fn partition_count_of(&self, topic: &str) -> Option<i32> {
        self.id_of(topic).map(|topic| self.partition_count(topic))
    }

    /// Returns when the mirroring of a topic began, or `None` if it is not mirrored or has stopped.
    pub(crate) fn mirrored_since(&self, topic: Uuid) -> Option<Millis> {
        let entry = MirrorTopic::current(&self.image, self.name_of(topic)?)?;
        (entry.status != Status::Stopped).then_some(entry.started_ms)
    }

    /// Returns the reversals and truncations of a topic.
    pub(crate) fn mirror_history(&self, topic: &str) -> MirrorHistory<'_> {
        MirrorHistory::new(&self.image, topic)
    }

    /// Returns a group's override for a setting.
    pub(crate) fn group_value<T>(&self, group_id: &str, setting: GroupSetting<T>) -> Option<&str> {
        let resource = ConfigResource { kind: ResourceType::Group, name: group_id.to_owned() };
        self.image.configs.get(&resource)?.get(setting.name()).map(String::as_str)
    }

    /// Returns the dynamic value of a broker setting, or `default`.
    pub(crate) fn broker_number(
        &self,
        broker_id: NodeId,
        setting: BrokerSetting<i64>,
        default: i32,
    ) -> i32 {
        let resources = [ConfigResource::broker(broker_id), ConfigResource::all_brokers()];
        let mut values = resources
            .iter()
            .filter_map(|resource| self.image.configs.get(resource)?.get(setting.name()));
        values.next().and_then(|value| value.trim().parse().ok()).unwrap_or(default)
    }

    /// Resolves settings in order of precedence: group override, per-broker value, cluster-wide
    /// value, then `defaults`.
    pub(crate) fn settings<P: Protocol>(
        &self,
        group_id: &str,
        broker_id: NodeId,
        defaults: GroupSettings,
    ) -> GroupSettings {
        let number = |setting, default: i32| {
            let value = self.group_value(group_id, setting);
            value.and_then(|value| value.trim().parse().ok()).unwrap_or(default)
        };
        // This is the only one of these broker settings that is dynamic.
        let assignment_interval_ms = self.broker_number(
            broker_id,
            P::BROKER_ASSIGNMENT_INTERVAL,
            defaults.assignment_interval_ms,
        );
        GroupSettings {
            session_timeout_ms: number(P::SESSION_TIMEOUT, defaults.session_timeout_ms),
            heartbeat_interval_ms: number(P::HEARTBEAT_INTERVAL, defaults.heartbeat_interval_ms),
            assignment_interval_ms: number(P::ASSIGNMENT_INTERVAL, assignment_interval_ms),
        }
    }

    /// Hashes the given topics, skipping any that do not exist (KIP-1101). Returns zero if none
    /// exist.
    pub(crate) fn hash_of(&self, topics: &BTreeSet<&str>) -> i64 {
        // Kafka sorts names by UTF-16 code unit, as Java does. Topic names are ASCII, so the order
        // is the same here.
        let hashes = topics.iter().filter_map(|topic| self.hash_of_topic(topic));
        let bytes: Vec<u8> = hashes.flat_map(u64::to_le_bytes).collect();
        if bytes.is_empty() { 0 } else { Hasher::oneshot(&bytes).cast_signed() }
    }

    fn hash_of_topic(&self, name: &str) -> Option<u64> {
        let topic = self.image.topics.by_name(name)?;
        let mut bytes = vec![HASH_MAGIC];
        // Each half is a Java long, hashed in little-endian order.
        for half in topic.id.as_bytes().as_chunks::<8>().0 {
            bytes.extend(half.iter().rev());
        }
        write_text(&mut bytes, name);
        let count = self.partition_count(topic.id);
        bytes.extend(count.to_le_bytes());
        for index in 0..count {
            bytes.extend(index.to_le_bytes());
            let replicas = topic.partition(index).map_or(&[][..], |partition| &partition.replicas);
            let mut racks: Vec<&str> =
                replicas.iter().filter_map(|id| self.image.broker(*id)?.rack.as_deref()).collect();
            racks.sort_unstable();
            for rack in racks {
                bytes.extend(units(rack).to_le_bytes());
                write_text(&mut bytes, rack);
            }
        }
        Some(Hasher::oneshot(&bytes))
    }
}

/// How topics changed between two images.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TopicChanges {
    /// No topics changed.
    None,
    /// Topics were changed or deleted.
    Modified,
    /// Topics were created.
    Created,
}

fn units(text: &str) -> i32 {
    i32::try_from(text.encode_utf16().count()).unwrap_or(i32::MAX)
}

/// Writes a string as hash4j does: its UTF-16 code units, followed by their count.
fn write_text(bytes: &mut Vec<u8>, text: &str) {
    bytes.extend(text.encode_utf16().flat_map(u16::to_le_bytes));
    bytes.extend(units(text).to_le_bytes());
}
