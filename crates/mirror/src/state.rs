//! The state of mirrors in the metadata log.
//!
//! The state is stored in configuration records of broker -2. No broker has this ID, so Apache Kafka
//! ignores the records, and clients can neither describe nor change them. Each value is the JSON form
//! of a type in this module. **These names are a stored format** (version 1).
//!
//! | Key | Value |
//! |---|---|
//! | `ottla.mirror.MIRROR` | [`Mirror`] |
//! | `ottla.topic.TOPIC` | [`MirrorTopic`] |
//! | `ottla.partition.TOPIC_ID/INDEX` | [`MirrorPartition`] |
//! | `ottla.rejection.MIRROR/TOPIC` | [`Rejection`] |
//! | `ottla.acl.MIRROR/ACL_ID` | [`CopiedAcl`] |
//! | `ottla.inherited.MIRROR/ACL_ID` | [`InheritedAcl`] |
//!
//! Earlier releases ignore unknown keys and members, but cannot read an entry with an unknown variant.
//!
//! Every change to a partition's state or to its topic's [`Status`] starts a new leader epoch. A
//! leader therefore reads the state once per epoch, and the epoch fences its appends and reports.

use std::collections::BTreeSet;
use std::fmt;
use std::ops::Bound;

use ottla_ids::NodeId;
use ottla_metadata::config::Values;
use ottla_metadata::version::MIRRORS_FEATURE;
use ottla_metadata::{ConfigResource, MetadataImage, TopicImage};
use ottla_wire::messages::{ConfigRecord, MetadataRecord};
use ottla_wire::{TopicIdPartition, TopicPartition, Uuid};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::acl_rules::SourceAcl;
use crate::config::Properties;
use crate::cutoff::Cutoff;
use crate::json;

/// The number of truncations that a partition remembers separately.
const TRUNCATIONS_MAX: usize = 16;

/// Returns the resource that stores the state.
#[must_use]
pub fn resource() -> ConfigResource {
    ConfigResource::broker(NodeId(-2))
}

/// Returns the name of an entry that belongs to a mirror or a topic.
pub fn scoped(owner: impl fmt::Display, name: impl fmt::Display) -> String {
    format!("{owner}/{name}")
}

/// Returns a registered node that lacks [`MIRRORS_FEATURE`].
#[must_use]
pub fn node_without_mirrors(image: &MetadataImage) -> Option<NodeId> {
    let feature = MIRRORS_FEATURE.0;
    let brokers = image.brokers.values().filter(|broker| !broker.features.contains_key(feature));
    // At older metadata versions, the registration of a removed controller remains.
    let are_current =
        image.metadata_version().is_none_or(|version| version.unregisters_controllers());
    let controllers = image.controllers.iter().filter(|(_, controller)| {
        are_current && !controller.features.iter().any(|known| known.name == feature)
    });
    brokers.map(|broker| broker.id).chain(controllers.map(|(id, _)| *id)).next()
}

/// A kind of stored entry.
pub trait Stored: Serialize + DeserializeOwned {
    /// The part of the key before the entry's name.
    const PREFIX: &'static str;

    /// Returns the entry with this name.
    fn get(image: &MetadataImage, name: &str) -> Option<Self> {
        let value = image.configs.get(&resource())?.get(&[Self::PREFIX, name].concat())?;
        serde_json::from_str(value).ok()
    }

    /// Returns all entries with their names, in order.
    fn all(image: &MetadataImage) -> Vec<(&str, Self)> {
        with_prefix(image, Self::PREFIX)
    }

    /// Returns the entries whose names are [`scoped`] by `owner`, with the rest of their names.
    fn owned_by<'a>(image: &'a MetadataImage, owner: &str) -> Vec<(&'a str, Self)> {
        with_prefix(image, &[Self::PREFIX, owner, "/"].concat())
    }

    /// Returns the record that stores this entry.
    fn record(&self, name: &str) -> MetadataRecord {
        config_record([Self::PREFIX, name].concat(), Some(json::encode(self)))
    }

    /// Returns the record that removes an entry.
    #[must_use]
    fn removal(name: &str) -> MetadataRecord {
        config_record([Self::PREFIX, name].concat(), None)
    }
}

/// A mirror.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mirror {
    /// Distinguishes successive mirrors with the same name.
    pub id: u64,
    /// The settings, with references to config providers unresolved.
    pub properties: Properties,
    /// The topic patterns that `--start` has added.
    pub started: BTreeSet<String>,
    /// The ID of the source cluster, from the first contact on.
    pub source_cluster_id: Option<String>,
    /// True once all topics have been stopped, until a `--start` leads to a running topic.
    pub is_stopped: bool,
    /// The patterns that `--start` has added since that stop.
    pub restarted: BTreeSet<String>,
    /// True from the reversal of a topic until the mirror has adopted the ACLs that its source
    /// inherited from this cluster.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub adopts_acls: bool,
}

/// A topic that is or was mirrored. The entry outlives both its mirror and its topic, so that a
/// stopped topic stays stopped, a topic ID is never used twice, and the former source can mirror the
/// topic back.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MirrorTopic {
    /// The mirror. A stopped topic has none after the mirror's deletion or another `--start`.
    pub mirror: Option<String>,
    pub status: Status,
    /// The topic's ID in this cluster.
    #[serde(with = "json::uuid")]
    pub topic_id: Uuid,
    pub source: Origin,
    /// When mirroring began, on the controller's wall clock.
    pub started_ms: i64,
    /// The source's settings as they were last copied. Only changes to them are copied again.
    pub copied: Values,
    /// The source's settings that were left out, with the reasons.
    pub skipped: Values,
    /// The copied settings that a user has set here to the same value.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub pinned: BTreeSet<String>,
    /// The first partition's leader epoch at the last failover before this cluster's copy began.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub earlier_failover: Option<i32>,
}

/// A topic's identity in another cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Origin {
    pub cluster_id: String,
    /// Zero if the cluster has no topic IDs.
    #[serde(with = "json::uuid")]
    pub topic_id: Uuid,
}

/// The operator's last request for a topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Status {
    Active,
    Paused,
    /// The partitions are stopping or have stopped.
    Stopped,
}

/// A partition of a [`MirrorTopic`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MirrorPartition {
    pub phase: Phase,
    /// The offset at which a shorter log restarts, because the source has no earlier records. `None`
    /// until the first leader has asked the source.
    pub start_offset: Option<i64>,
    /// The source's log start offset when the partition was mirrored back. The log keeps its own
    /// earlier records until that offset advances.
    pub reversed_start: Option<i64>,
    /// Why mirroring is suspended until `--recover`.
    pub failure: Option<String>,
    pub notices: Vec<Notice>,
    /// The last leader epoch before the partition was mirrored back.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reversed_epoch: Option<i32>,
    /// In ascending order of both offset and epoch. They outlive the notices and the mirror.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub truncations: Vec<Truncation>,
    /// The offset at which the replicas of a stopped partition forget the source's producers. `None`
    /// if the stop has appended a control batch for that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub producer_reset: Option<i64>,
    /// `None` before the stop, and after a stop by an earlier release.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cutoff: Option<Cutoff>,
}

/// The removal of records that consumers may have read. Other records take their offsets.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Truncation {
    /// The first offset that was replaced.
    pub offset: i64,
    /// The last leader epoch before the truncation.
    pub epoch: i32,
}

/// The steps in a mirrored partition's life. Only the last one accepts writes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Phase {
    /// The source has taken the partition over from this cluster. The leader finds out which records
    /// the source lacks, and sets them aside.
    Aligning(Handover),
    /// Every replica removes its records from `offset` on. `is_unclean` is true if the source once had
    /// them.
    Truncating {
        offset: i64,
        is_unclean: bool,
    },
    #[default]
    Mirroring,
    /// The leader aborts the open transactions. `epoch` is the first leader
    /// epoch that belongs to this cluster, and `is_aligned` is true if the earlier records are the
    /// source's.
    Stopping {
        epoch: i32,
        is_aligned: bool,
    },
    Stopped(Handover),
}

/// The point at which a log stops being a copy of its source.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Handover {
    /// The first leader epoch that is not the source's.
    pub epoch: i32,
    /// The offset after the last mirrored record.
    pub offset: i64,
}

/// An event that the operator has to know about. `--recover` clears a partition's notices.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Notice {
    /// The source deleted these offsets before they were copied.
    Missed { from: i64, to: i64 },
    /// The source compacted records that had not been copied for `delete.retention.ms`.
    Compacted { from: i64 },
    /// These offsets are not on the source, and were moved to a directory on a broker.
    SetAside { from: i64, to: i64, broker: i32, path: String },
    /// The stop aborted `count` transactions, of which the earliest are listed.
    Aborted { count: usize, transactions: Vec<OpenTransaction> },
}

/// A transaction without a marker.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OpenTransaction {
    pub producer_id: i64,
    pub first_offset: i64,
}

/// A source topic that a mirror selects but cannot copy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rejection {
    pub reason: String,
    /// The number of partitions on the source.
    pub partitions: usize,
    /// `Active` if the topic is tried again in each round, and `Paused` if only `--start` does so.
    /// `--stop` dismisses the failure.
    pub status: Status,
}

/// Marks an ACL that a mirror has created, and may therefore remove.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CopiedAcl {}

/// An ACL that a mirror's source had in the last round. The entry outlives both the ACL and the mirror,
/// so that the former source can find out which of its ACLs this cluster has removed.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct InheritedAcl {
    /// The ID of the source cluster.
    pub cluster_id: String,
    pub acl: SourceAcl,
}

impl Stored for InheritedAcl {
    const PREFIX: &'static str = "ottla.inherited.";
}

impl Stored for Mirror {
    const PREFIX: &'static str = "ottla.mirror.";
}

impl Stored for MirrorTopic {
    const PREFIX: &'static str = "ottla.topic.";
}

impl Stored for MirrorPartition {
    const PREFIX: &'static str = "ottla.partition.";
}

impl Stored for Rejection {
    const PREFIX: &'static str = "ottla.rejection.";
}

impl Stored for CopiedAcl {
    const PREFIX: &'static str = "ottla.acl.";
}

impl Mirror {
    /// Returns true if this cluster has taken over the ACLs and schemas. A topic that appears on the
    /// source afterward is still mirrored, but does not change that.
    #[must_use]
    pub fn is_stopped(image: &MetadataImage, name: &str) -> bool {
        Self::get(image, name).is_some_and(|mirror| mirror.is_stopped)
    }
}

impl MirrorTopic {
    /// Returns the entry of an existing topic, unless it is about an earlier topic with this name.
    #[must_use]
    pub fn current(image: &MetadataImage, name: &str) -> Option<Self> {
        Self::get(image, name).filter(|entry| image.topics.id_of(name) == Some(entry.topic_id))
    }

    /// Returns a mirror's existing topics, including the stopped ones.
    #[must_use]
    pub fn of_mirror<'a>(image: &'a MetadataImage, mirror: &str) -> Vec<(&'a TopicImage, Self)> {
        let own = Self::all(image).into_iter().filter(|(_, entry)| entry.belongs_to(mirror));
        own.filter_map(|(_, entry)| Some((image.topics.by_id(entry.topic_id)?.as_ref(), entry)))
            .collect()
    }

    /// Returns the mirror that writes a topic, unless the topic is being stopped.
    #[must_use]
    pub fn writer(image: &MetadataImage, name: &str) -> Option<String> {
        Self::current(image, name).filter(|entry| entry.status != Status::Stopped)?.mirror
    }

    /// Returns true if the topic is in this mirror.
    #[must_use]
    pub fn belongs_to(&self, mirror: &str) -> bool {
        self.mirror.as_deref() == Some(mirror)
    }

    /// Returns the state of each mirrored partition.
    pub fn partitions(&self, image: &MetadataImage) -> impl Iterator<Item = MirrorPartition> {
        let ids = (0..i32::MAX).map(|index| TopicIdPartition::new(self.topic_id, index));
        ids.map_while(|id| MirrorPartition::find(image, id))
    }

    /// Returns true if this is a stopped and deleted copy of a topic that the source has replaced
    /// with one that has the ID `source_id`.
    #[must_use]
    pub fn is_superseded(&self, image: &MetadataImage, source_id: Uuid) -> bool {
        self.status == Status::Stopped
            && self.source.topic_id != source_id
            && image.topics.by_id(self.topic_id).is_none()
    }

    /// Returns the handover of each mirrored partition, or `None` until all of them have stopped.
    #[must_use]
    pub fn handovers(&self, image: &MetadataImage) -> Option<Vec<Handover>> {
        self.partitions(image)
            .map(|partition| match partition.phase {
                Phase::Stopped(handover) => Some(handover),
                _ => None,
            })
            .collect()
    }
}

impl MirrorPartition {
    /// Returns a partition's state, or `None` if the partition was never mirrored.
    #[must_use]
    pub fn find(image: &MetadataImage, id: TopicIdPartition) -> Option<Self> {
        image.configs.get(&resource())?;
        Self::get(image, &Self::name(id))
    }

    /// Returns [`Self::producer_reset`] for a partition of the topic that has this name now.
    #[must_use]
    pub fn producer_reset_of(image: &MetadataImage, name: &TopicPartition) -> Option<i64> {
        let id = TopicIdPartition::new(image.topics.id_of(&name.topic)?, name.partition);
        Self::find(image, id)?.producer_reset
    }

    /// Remembers a truncation. Merging two can make a group repeat records, but not skip any.
    pub fn add_truncation(&mut self, offset: i64, epoch: i32) {
        self.truncations.retain(|earlier| earlier.offset < offset);
        self.truncations.push(Truncation { offset, epoch });
        if self.truncations.len() > TRUNCATIONS_MAX {
            let oldest = self.truncations.remove(0);
            self.truncations[0].offset = oldest.offset;
        }
    }

    /// Returns the name of a partition's entry.
    #[must_use]
    pub fn name(id: TopicIdPartition) -> String {
        scoped(id.topic_id, id.partition)
    }
}

impl Phase {
    /// Returns true while the log's leader epochs are those of the source.
    #[must_use]
    pub fn follows_source(self) -> bool {
        !matches!(self, Self::Stopping { .. } | Self::Stopped(_))
    }
}

impl Notice {
    /// Returns true if the copy may lack something that the source once had.
    #[must_use]
    pub fn is_loss(&self) -> bool {
        matches!(self, Self::Missed { .. } | Self::Compacted { .. })
    }
}

impl fmt::Display for Notice {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Missed { from, to } => write!(
                formatter,
                "The mirror missed {} offsets ({from} to {}), which the source deleted before they \
                 were copied.",
                to - from,
                to - 1
            ),
            Self::Compacted { from } => write!(
                formatter,
                "The mirror was behind for longer than delete.retention.ms, and the source has \
                 compacted the offsets from {from} on. Tombstones and transaction markers may be \
                 missing. If --verify finds a difference, stop and delete the topic, and start it again."
            ),
            Self::SetAside { from, to, broker, path } => write!(
                formatter,
                "Truncated {} offsets ({from} to {}) that the source does not have. Their records \
                 were set aside in {path} on broker {broker}.",
                to - from,
                to - 1
            ),
            Self::Aborted { count, transactions } => {
                write!(formatter, "The stop aborted {count} open transaction(s)")?;
                for (index, open) in transactions.iter().enumerate() {
                    let separator = if index == 0 { ':' } else { ',' };
                    let OpenTransaction { producer_id, first_offset } = open;
                    write!(
                        formatter,
                        "{separator} producer {producer_id} from offset {first_offset}"
                    )?;
                }
                formatter.write_str(".")
            }
        }
    }
}

/// Returns the message with which a mirrored topic rejects a change.
#[must_use]
pub fn read_only_message(topic: &str, mirror: &str) -> String {
    format!(
        "Topic '{topic}' is read-only, because the mirror '{mirror}' copies it from another cluster. \
         Promote or stop it first with `ottla cluster-mirrors`."
    )
}

fn with_prefix<'a, T: DeserializeOwned>(
    image: &'a MetadataImage,
    prefix: &str,
) -> Vec<(&'a str, T)> {
    let Some(values) = image.configs.get(&resource()) else { return Vec::new() };
    values
        .range::<str, _>((Bound::Included(prefix), Bound::Unbounded))
        .map_while(|(key, value)| Some((key.strip_prefix(prefix)?, value)))
        .filter_map(|(name, value)| Some((name, serde_json::from_str(value).ok()?)))
        .collect()
}

fn config_record(name: String, value: Option<String>) -> MetadataRecord {
    let resource = resource();
    MetadataRecord::Config(ConfigRecord {
        resource_type: resource.kind.code(),
        resource_name: resource.name,
        name,
        value,
        ..ConfigRecord::default()
    })
}
