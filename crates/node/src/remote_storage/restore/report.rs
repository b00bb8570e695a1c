//! The outcome of a restore.

/// Contents of a restored cluster, and what it lacks. Times are milliseconds since the Unix epoch.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct RestoreReport {
    pub cluster_id: String,
    /// URL of the store.
    pub url: String,
    pub node_id: i32,
    /// Time of the last change of the metadata.
    pub metadata_ms: i64,
    pub topics: usize,
    pub partitions: usize,
    /// Partitions with a snapshot.
    pub snapshots: usize,
    /// Times of the oldest and the newest of these.
    pub snapshots_ms: Option<(i64, i64)>,
    /// Snapshots whose later records are in a journal.
    pub journaled: usize,
    pub remote_segments: usize,
    /// SCRAM credentials.
    pub credentials: usize,
    pub acls: usize,
    /// Open transactions that were ended, one for each partition; none in a dry run.
    pub committed_transactions: usize,
    pub aborted_transactions: usize,
    /// Topics of which the store has no records, and as `TOPIC-INDEX` such partitions of others that a group has read.
    pub empty_topics: Vec<String>,
    /// Groups with an offset beyond the end of its partition; none in a dry run.
    pub groups_set_back: Vec<String>,
    /// Settings of single brokers that do not apply to this node.
    pub dropped_settings: Vec<String>,
    /// Topic ids with snapshots of partitions that are not in the metadata.
    pub unknown_topics: Vec<String>,
    /// A sentence for each partition whose first remote segments are gone since its snapshot.
    pub expired: Vec<String>,
    /// A sentence for each damaged or missing object that was skipped.
    pub damaged: Vec<String>,
}
