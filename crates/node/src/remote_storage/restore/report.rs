//! The outcome of a restore.

use ottla_ids::NodeId;

/// Contents of a restored cluster, and what it lacks. Times are milliseconds since the Unix epoch.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct RestoreReport {
    pub cluster_id: String,
    /// The object storage URL.
    pub url: String,
    pub node_id: NodeId,
    /// Time of the last metadata change.
    pub metadata_ms: i64,
    pub topics: usize,
    pub partitions: usize,
    /// Partitions with a snapshot.
    pub snapshots: usize,
    /// Times of the oldest and newest snapshots.
    pub snapshots_ms: Option<(i64, i64)>,
    /// Snapshots whose later records are in a journal.
    pub journaled: usize,
    pub remote_segments: usize,
    /// SCRAM credentials.
    pub credentials: usize,
    pub acls: usize,
    /// Open transactions that were completed, counted once per partition. Zero in a dry run.
    pub committed_transactions: usize,
    pub aborted_transactions: usize,
    /// Topics with no records in object storage. Also lists, as `TOPIC-INDEX`, individual empty
    /// partitions that a group had consumed from.
    pub empty_topics: Vec<String>,
    /// Groups that had a committed offset beyond the log end offset. Empty in a dry run.
    pub reset_groups: Vec<String>,
    /// Per-broker settings that do not apply to this node.
    pub dropped_settings: Vec<String>,
    /// IDs of topics that have snapshots for partitions missing from the metadata.
    pub unknown_topics: Vec<String>,
    /// One message per partition whose earliest remote segments were deleted after its snapshot.
    pub expired: Vec<String>,
    /// One message per damaged or missing object that was skipped.
    pub damaged: Vec<String>,
}
