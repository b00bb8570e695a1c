//! The requests that tools send to a broker, in a tagged field of DescribeCluster.
//!
//! KIP-1279 has no API keys yet. Only the brokers can log in to the source, so a tool asks each broker
//! about the partitions that it leads and the groups that it coordinates.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use ottla_metadata::config::Values;
use serde::{Deserialize, Serialize};

use crate::acl_rules::SourceAcl;
use crate::command::{Action, Lineage};
use crate::config::Properties;
use crate::json::Tagged;
use crate::state::Notice;

/// A request to a broker.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Call {
    /// The broker first reads the metadata log up to this offset, from an earlier [`Reply`].
    pub min_offset: i64,
    pub request: Request,
}

/// A broker's response.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Reply {
    /// The offset up to which the broker has read the metadata log.
    pub offset: i64,
    pub result: Result<Response, RequestError>,
}

/// Why a request failed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RequestError {
    /// The client lacks the permission on the cluster.
    Denied,
    /// The request is invalid, or impossible in the current state.
    Rejected(String),
    /// The controller or the source did not respond. A change may or may not have been made.
    Unavailable(String),
}

/// The content of a [`Call`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Request {
    /// Returns [`Response::Mirrors`].
    List,
    /// Returns [`Response::Partitions`].
    Describe { mirror: Option<String>, freshness: Freshness },
    /// Returns [`Response::Lineage`]. A mirror sends this to its source.
    Lineage { topics: Vec<String> },
    /// Returns [`Response::Acls`] with the ACLs that this cluster has inherited from another one. A
    /// mirror sends this to its source.
    InheritedAcls { cluster_id: String },
    /// Returns [`Response::Preview`] for a mirror with these settings, or else with its current ones,
    /// and with these additional topic patterns. Changes nothing.
    Preview { mirror: String, properties: Option<Properties>, patterns: Vec<String> },
    /// Returns warnings as [`Response::Findings`]. `id` is random, and the same in a retry.
    Create { mirror: String, id: u64, properties: Properties },
    /// Returns warnings as [`Response::Findings`].
    Alter { mirror: String, properties: Properties },
    /// Returns warnings as [`Response::Findings`].
    Delete { mirror: String },
    /// Returns the matching topics as [`Response::Topics`], before their leaders have acted.
    Apply { mirror: String, action: Action, patterns: Vec<String> },
    /// Copies a part now, and returns what could not be copied as [`Response::Findings`].
    Sync { mirror: String, part: Part },
    /// Compares a part, and returns [`Response::Findings`].
    Verify { mirror: String, part: Part },
    /// Compares a bounded amount of a led partition's records, and returns [`Response::Compared`].
    VerifyRecords { mirror: String, topic: String, partition: i32, from: i64 },
}

/// How a broker finds the source's offsets.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Freshness {
    /// Uses the last known offsets.
    Cached,
    /// Asks the source's leaders, for a few seconds at most.
    Fresh,
    /// Also asks all of the source's brokers who those leaders are, to rule out a former leader.
    Exact,
}

/// A kind of metadata that a mirror copies.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Part {
    /// Topics, their partitions and their settings.
    Topics,
    Acls,
    Schemas,
    /// The offsets of the groups that this broker coordinates. Any broker handles the other parts.
    Groups,
}

/// The content of a [`Reply`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Response {
    Mirrors(Vec<MirrorListing>),
    Partitions(Vec<PartitionStatus>),
    Lineage(BTreeMap<String, Lineage>),
    Topics(Vec<String>),
    Acls(Vec<SourceAcl>),
    Preview(Preview),
    Findings(Vec<Finding>),
    /// `next` is the offset at which to continue, unless the comparison has ended.
    Compared {
        findings: Vec<Finding>,
        next: Option<i64>,
    },
}

/// The effect that a change would have.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Preview {
    /// The topics that would be created.
    pub created: BTreeSet<String>,
    /// The existing topics that would become read-only and follow the source.
    pub reversed: BTreeSet<String>,
    /// The partitions of those topics that have further records. A broker lists those that it leads.
    pub tails: Vec<Tail>,
    pub warnings: BTreeSet<String>,
}

/// The records that a partition has taken since the other cluster's stop.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Tail {
    pub topic: String,
    pub partition: i32,
    /// `None` if the partition has no leader that could count them.
    pub offset_count: Option<i64>,
    /// The age of the newest record by its timestamp.
    pub age_ms: Option<i64>,
}

/// A mirror, without its secrets.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MirrorListing {
    pub name: String,
    pub bootstrap_servers: String,
    pub source_cluster_id: Option<String>,
    pub copies_acls: bool,
    /// The existing topics, each with the source's settings that were left out and the reasons.
    pub topics: BTreeMap<String, Values>,
    /// Why the last round of copying metadata failed on this broker.
    pub errors: Vec<String>,
}

/// A partition of a mirror. Every broker lists all partitions, but only the leader knows the details.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartitionStatus {
    pub mirror: String,
    pub topic: String,
    pub partition: i32,
    pub state: State,
    /// The leader, or -1 if there is none or the topic was rejected.
    pub leader: i32,
    /// The leader epoch, or -1 if the topic was rejected.
    pub leader_epoch: i32,
    /// The high watermark, if the responding broker is the leader.
    pub destination_offset: Option<i64>,
    /// The source's last known high watermark. For a stopped partition, this is the end of the
    /// mirrored records unless `is_source_fresh`.
    pub source_offset: Option<i64>,
    /// True if the source reported `source_offset` during this request. For a stopped partition, only
    /// [`Freshness::Exact`] asks the source.
    pub is_source_fresh: bool,
    /// True if the leader's log has records that are not committed or are in an open transaction.
    pub is_unstable: bool,
    pub retry_attempt: u32,
    pub error: Option<String>,
    pub notices: Vec<Notice>,
    /// The records that a stopped partition is known to lack, as sentences.
    pub loss: Option<String>,
    /// The source's offsets that had expired here before the partition was mirrored back. Only
    /// [`Freshness::Exact`] finds them.
    pub expired: Option<Range<i64>>,
}

/// A partition's state, with the names of KIP-1279.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum State {
    LogAlignment,
    EpochFencing,
    Mirroring,
    UleRecovery,
    Pausing,
    Paused,
    Stopping,
    Stopped,
    Failed,
}

/// A difference between the clusters, or a remark.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Finding {
    /// True if it is not safe to switch applications to the destination.
    pub is_unsafe: bool,
    /// The topic, if the finding concerns only one.
    pub topic: Option<String>,
    /// Complete sentences that name their subject.
    pub text: String,
    pub scope: Scope,
    /// The setting that differs, by whose name an operator can accept the difference.
    #[serde(default)]
    pub setting: Option<String>,
}

/// Whether a [`Finding`] results from a comparison.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Scope {
    #[default]
    Compared,
    /// The source has something that the mirror leaves out on purpose.
    Excluded,
    /// Something could not be compared.
    Unchecked,
}

impl PartitionStatus {
    /// Returns the number of offsets that remain to be copied, if both ends are known.
    #[must_use]
    pub fn lag(&self) -> Option<i64> {
        Some(self.source_offset?.saturating_sub(self.destination_offset?).max(0))
    }
}

impl State {
    /// Returns the name that tools and metrics show.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::LogAlignment => "LOG_ALIGNMENT",
            Self::EpochFencing => "EPOCH_FENCING",
            Self::Mirroring => "MIRRORING",
            Self::UleRecovery => "ULE_RECOVERY",
            Self::Pausing => "PAUSING",
            Self::Paused => "PAUSED",
            Self::Stopping => "STOPPING",
            Self::Stopped => "STOPPED",
            Self::Failed => "FAILED",
        }
    }
}

impl Finding {
    /// Creates a finding that makes a switch unsafe.
    pub fn difference(text: impl Into<String>) -> Self {
        Self { is_unsafe: true, ..Self::note(text) }
    }

    /// Creates a finding that the operator only has to know about.
    pub fn note(text: impl Into<String>) -> Self {
        let text = text.into();
        Self { is_unsafe: false, topic: None, text, scope: Scope::Compared, setting: None }
    }

    /// Creates a finding about a setting that has different values in the two clusters.
    pub fn for_setting(name: &str, is_unsafe: bool, text: impl Into<String>) -> Self {
        Self { is_unsafe, setting: Some(name.to_owned()), ..Self::note(text) }
    }

    /// Creates a finding about something that the mirror leaves out on purpose.
    pub fn excluded(text: impl Into<String>) -> Self {
        Self { scope: Scope::Excluded, ..Self::note(text) }
    }

    /// Creates a finding about something that could not be compared.
    pub fn unchecked(text: impl Into<String>) -> Self {
        Self { scope: Scope::Unchecked, ..Self::note(text) }
    }

    /// Returns the word that precedes the finding in a tool's output.
    #[must_use]
    pub fn label(&self) -> &'static str {
        match self.scope {
            _ if self.is_unsafe => "UNSAFE",
            Scope::Compared => "NOTE",
            Scope::Excluded => "EXCLUDED",
            Scope::Unchecked => "UNCHECKED",
        }
    }

    /// Limits the finding to a topic.
    #[must_use]
    pub fn about(self, topic: &str) -> Self {
        Self { topic: Some(topic.to_owned()), ..self }
    }
}

impl Tagged for Call {}
impl Tagged for Reply {}
