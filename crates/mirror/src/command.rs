//! The changes that brokers request from the controller.
//!
//! A [`Command`] travels in a tagged field of an otherwise empty AlterPartition request, which only
//! nodes may send. A command can arrive twice, so each one is idempotent.

use std::collections::BTreeSet;

use ottla_metadata::MetadataImage;
use ottla_metadata::config::Values;
use ottla_wire::Uuid;
use serde::{Deserialize, Serialize};

use crate::acl_rules::SourceAcl;
use crate::config::Properties;
use crate::cutoff::Cutoff;
use crate::json::{self, Tagged};
use crate::state::{Handover, MirrorTopic, Notice, Origin};

/// A change to one mirror.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Command {
    pub mirror: String,
    /// The mirror's ID, which keeps a late command from affecting another mirror with this name.
    pub id: u64,
    pub change: Change,
}

/// The content of a [`Command`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Change {
    Create(Properties),
    /// Replaces the settings.
    Alter(Properties),
    Delete,
    /// Applies an action to the topics that match one of the patterns.
    Apply {
        action: Action,
        patterns: Vec<String>,
    },
    /// Creates or updates `topics`, and forgets the rejections of the `vanished` topics.
    SyncTopics {
        source_cluster_id: String,
        topics: Vec<SourceTopic>,
        vanished: Vec<String>,
    },
    /// Makes the mirror's copied ACLs equal to this list.
    SyncAcls(Vec<SourceAcl>),
    /// Turns these ACLs into the mirror's copies, if it has just reversed a topic.
    AdoptAcls(Vec<SourceAcl>),
    /// Records the progress of partition leaders.
    Report(Vec<Report>),
}

/// An operator's action on a mirror's topics.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Action {
    Start,
    Pause,
    Resume,
    Recover,
    Stop,
    /// A stop after the tool has checked that the copy is complete.
    Promote,
}

/// A topic as the source describes it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SourceTopic {
    pub name: String,
    /// Zero if the source has no topic IDs.
    #[serde(with = "json::uuid")]
    pub topic_id: Uuid,
    /// The leader epoch of each partition.
    pub leader_epochs: Vec<i32>,
    /// The settings to copy, or why they cannot be read.
    pub configs: Result<Values, String>,
    /// The settings whose values are defaults of the source's brokers.
    pub inherited: BTreeSet<String>,
    pub lineage: Option<Lineage>,
}

/// Where a cluster has mirrored a topic from.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Lineage {
    pub origin: Origin,
    /// The handover of each partition, or `None` if the topic has not stopped.
    pub handovers: Option<Vec<Handover>>,
    /// The mirror that writes the topic, unless the topic is being stopped.
    pub writer: Option<String>,
    /// The cutoff of each stopped partition, without its failure.
    #[serde(default)]
    pub cutoffs: Vec<Cutoff>,
    /// See [`MirrorTopic::earlier_failover`].
    #[serde(default)]
    pub earlier_failover: Option<i32>,
}

impl Lineage {
    /// Returns a topic's lineage in this cluster, or `None` if the topic was never mirrored.
    #[must_use]
    pub fn find(image: &MetadataImage, topic: &str) -> Option<Self> {
        let entry = MirrorTopic::current(image, topic)?;
        let cutoffs = entry.partitions(image).filter_map(|partition| partition.cutoff);
        Some(Self {
            cutoffs: cutoffs.map(|cutoff| Cutoff { failure: None, ..cutoff }).collect(),
            handovers: entry.handovers(image),
            earlier_failover: entry.earlier_failover,
            origin: entry.source,
            writer: MirrorTopic::writer(image, topic),
        })
    }

    /// Returns the first partition's leader epoch at the stop.
    #[must_use]
    pub fn stop_epoch(&self) -> Option<i32> {
        self.handovers.as_ref()?.first().map(|first| first.epoch)
    }

    /// Returns true if the topic was stopped without a promotion.
    #[must_use]
    pub fn has_failed_over(&self) -> bool {
        self.cutoffs.iter().any(|cutoff| cutoff.is_failover)
    }

    /// Returns the stop epoch of the topic's last failover, in this or an earlier cluster.
    #[must_use]
    pub fn last_failover(&self) -> Option<i32> {
        self.stop_epoch().filter(|_| self.has_failed_over()).or(self.earlier_failover)
    }

    /// Returns the handovers if the other cluster, whose lineage this is, has taken a topic over from
    /// this cluster and has been the last one to do so.
    #[must_use]
    pub fn takeover(
        &self,
        image: &MetadataImage,
        cluster_id: &str,
        topic: &str,
    ) -> Option<&[Handover]> {
        let own_stop = match MirrorTopic::current(image, topic) {
            Some(own) => own.handovers(image)?,
            None => Vec::new(),
        };
        let is_from_here = self.origin.cluster_id == cluster_id
            && image.topics.id_of(topic) == Some(self.origin.topic_id);
        // Each stop has a higher epoch than the stop before it.
        let first_epoch = |handovers: &[Handover]| handovers.first().map(|first| first.epoch);
        let handovers = self.handovers.as_deref()?;
        (is_from_here && first_epoch(handovers) > first_epoch(&own_stop)).then_some(handovers)
    }
}

/// A leader's request to change its partition's state. It is ignored in any other leader epoch.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Report {
    #[serde(with = "json::uuid")]
    pub topic_id: Uuid,
    pub partition: i32,
    pub leader_epoch: i32,
    pub event: Event,
    pub notice: Option<Notice>,
    /// The details of [`Event::Stopped`].
    pub stop: Option<StopDetails>,
}

/// The knowledge with which a leader completes a stop.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct StopDetails {
    /// See [`MirrorPartition::producer_reset`](crate::state::MirrorPartition::producer_reset).
    pub producer_reset: Option<i64>,
    pub cutoff: Cutoff,
}

/// The reason for a [`Report`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Event {
    /// The source has reached this leader epoch, which the partition's epoch must not be below.
    SourceEpoch(i32),
    /// The source's log starts at this offset.
    SourceStart(i64),
    /// The records from `offset` on have to be removed, and have been set aside. The source's log start
    /// offset is given if the partition is mirrored back.
    Diverged {
        offset: i64,
        source_start: Option<i64>,
    },
    /// Every replica has removed those records.
    Truncated,
    /// The end of the stop is committed. The mirrored records end at this offset.
    Stopped(i64),
    Failed(String),
    /// The report only carries a notice.
    Noticed,
}

/// The controller's response.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct CommandResult(pub Result<Outcome, String>);

/// The effect of a command.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Outcome {
    /// An offset of the metadata log that includes the change.
    pub offset: i64,
    /// True if the change did not fit in one batch, so that the command has to be sent again.
    pub is_partial: bool,
    /// The topics that an action matched, or that a round has started.
    pub topics: Vec<String>,
    /// The parts of the command that were rejected, as sentences.
    pub errors: Vec<String>,
}

impl Tagged for Command {}
impl Tagged for CommandResult {}
