//! Configuration of a Raft replica.

use ottla_ids::NodeId;
use ottla_wire::Uuid;

use crate::replica::{Address, Endpoints, ReplicaKey};
use crate::voter_set::{VersionRange, Voter};

/// Replica settings.
#[derive(Clone, Debug)]
pub struct QuorumConfig {
    pub cluster_id: String,
    /// This replica's node ID and metadata directory ID.
    pub replica: ReplicaKey,
    /// Name of the controllers' first listener, on which replicas talk to each other.
    pub listener: String,
    /// This controller's addresses. A broker has none.
    pub endpoints: Endpoints,
    /// The `kraft.version` levels that this replica supports.
    pub kraft_versions: VersionRange,
    /// True for a controller, whether it is a voter or not.
    pub is_controller: bool,
    /// `controller.quorum.auto.join.enable`
    pub auto_join: bool,
    /// `controller.quorum.bootstrap.servers`. If empty, the leader is discovered through the static
    /// voters.
    pub bootstrap_servers: Vec<Address>,
    pub timeouts: Timeouts,
}

/// Timeouts in milliseconds, and request size limits.
#[derive(Clone, Copy, Debug)]
pub struct Timeouts {
    /// `controller.quorum.election.timeout.ms`
    pub election_ms: i64,
    /// `controller.quorum.fetch.timeout.ms`
    pub fetch_ms: i64,
    /// Time without a successful fetch after which a follower looks for a new leader. Kafka uses
    /// `fetch_ms` for this.
    pub silent_leader_ms: i64,
    /// `controller.quorum.election.backoff.max.ms`
    pub election_backoff_max_ms: i64,
    /// `controller.quorum.request.timeout.ms`
    pub request_ms: i64,
    /// `controller.quorum.retry.backoff.ms`
    pub retry_backoff_ms: i64,
    /// `controller.quorum.append.linger.ms`
    pub append_linger_ms: i64,
    /// Maximum delay before a follower starts an election after the leader's process has exited.
    /// `None` waits for `fetch_ms`, as Kafka does.
    pub dead_leader_ms: Option<i64>,
    /// `controller.quorum.fetch.max.bytes`
    pub fetch_bytes_max: i32,
    /// `controller.quorum.fetch.snapshot.max.bytes`
    pub fetch_snapshot_bytes_max: i32,
}

impl Default for Timeouts {
    /// Returns Kafka's defaults.
    fn default() -> Self {
        Self {
            election_ms: 1000,
            fetch_ms: 2000,
            silent_leader_ms: 2000,
            election_backoff_max_ms: 1000,
            request_ms: 2000,
            retry_backoff_ms: 20,
            append_linger_ms: 25,
            dead_leader_ms: None,
            fetch_bytes_max: 1024 * 1024,
            fetch_snapshot_bytes_max: 1024 * 1024,
        }
    }
}

impl QuorumConfig {
    /// Describes this replica as a voter.
    pub(crate) fn local_voter(&self) -> Voter {
        Voter {
            key: self.replica,
            endpoints: self.endpoints.clone(),
            kraft_versions: self.kraft_versions,
        }
    }

    /// Returns true if a request is addressed to this replica. Older versions specify no recipient
    /// and always match.
    pub(crate) fn is_addressed(&self, id: NodeId, directory_id: Uuid) -> bool {
        !id.is_valid() || ReplicaKey { id, directory_id }.matches(self.replica)
    }
}
