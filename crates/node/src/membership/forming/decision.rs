//! Decides whether a node with empty directories joins a cluster, forms one or waits. Performs no
//! I/O.
//!
//! # Protocol
//! In each round the node polls every seed. Rounds do not overlap, and a decision uses only the
//! responses of one round.
//!
//! 1. If a seed has a cluster that has held an election, the node joins it as an observer.
//! 2. If a seed has a cluster whose first voters include this node's directory, the node formats
//!    with the same voters.
//! 3. If every seed is empty and configured alike, each seed *proposes* the cluster ID that it
//!    derives from the seeds' directory IDs.
//! 4. If every seed already reports the node's own proposal, the node formats with the seeds as
//!    voters.
//!
//! # Why there is only one cluster
//! Seeing all seeds empty is not enough to format. A seed could lose its disk between the polls of
//! two others, which would then format with different voters. Rule 4 prevents this. Suppose that
//! two seeds format by that rule. The seed whose last round started first has reported the same
//! proposal ever since, and then its cluster. The other seed polled it in that time, so both have
//! the same cluster ID. Proposals need not be durable, because a restarted node starts a new round.
//!
//! A cluster that has not held an election can still vanish with a single disk, after which the
//! seeds form another. Rules 1 and 2 therefore bind only the first voters to such a cluster, and
//! each of them blocks rule 3 for as long as it keeps its disk. Once a cluster has held an election,
//! rule 3 requires the loss of every seed's disk. The new cluster then has a different ID, so nodes
//! with records from the old cluster refuse to join it.

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::sync::Arc;

use ottla_raft::{Address, ReplicaKey};
use ottla_wire::{DecodeError, ErrorCode, Uuid};
use sha2::{Digest as _, Sha256};

use super::report::{EmptySeed, Member, SeedReport};
use crate::controller::bootstrap::Voter;
use crate::quorum::host_and_port;

/// Why a seed has given no report.
#[derive(Clone, Debug, thiserror::Error)]
pub(super) enum SeedError {
    #[error(transparent)]
    Connection(Arc<ottla_connection::Error>),
    #[error("{0}; a new cluster has no SCRAM users yet, so its seeds need PLAIN or certificates")]
    Authentication(Arc<ottla_connection::Error>),
    #[error("this node's principal needs the Alter permission on the cluster")]
    NotAuthorized,
    #[error("{}: {message}", .code.name())]
    Rejected { code: ErrorCode, message: String },
    #[error("it reports no cluster ID")]
    NoClusterId,
    #[error("its response is malformed: {0}")]
    Malformed(DecodeError),
}

/// A seed's report, or the reason why there is none.
pub(super) type SeedResponse = Result<SeedReport, SeedError>;

/// The outcome of a round.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Decision {
    /// Format for this cluster. `voters` is empty unless the node is one of the first voters.
    Format { cluster_id: String, voters: Vec<Voter> },
    /// Start another round. The string completes the phrase "waiting for".
    Wait(String),
    /// Exit, because the seed at this address has the node's ID.
    DuplicateId(String),
}

/// A node with empty directories.
#[derive(Clone, Debug)]
pub(super) struct Forming {
    seeds: Vec<Address>,
    own: EmptySeed,
}

impl Forming {
    /// Creates the state of a starting node. `users` are the mechanisms and names of the first
    /// SCRAM users. The order of the seeds and the case of their names do not matter.
    pub(super) fn new<'a>(
        key: ReplicaKey,
        mut seeds: Vec<Address>,
        users: impl Iterator<Item = (i8, &'a str)>,
    ) -> Self {
        for seed in &mut seeds {
            seed.host.make_ascii_lowercase();
        }
        seeds.sort();
        seeds.dedup();
        let users: BTreeSet<String> =
            users.map(|(mechanism, name)| format!("{mechanism}:{name}\n")).collect();
        let own = EmptySeed {
            key,
            seeds: seeds.iter().map(host_and_port).collect(),
            users: digest(&users.into_iter().collect::<String>()),
            proposal: None,
        };
        Self { seeds, own }
    }

    /// Returns the seeds to poll.
    pub(super) fn seeds(&self) -> &[Address] {
        &self.seeds
    }

    /// Returns the report for other nodes. It must be published before the next round starts.
    pub(super) fn report(&self) -> SeedReport {
        SeedReport::Empty(self.own.clone())
    }

    /// Decides from one response per seed, in the order of [`Forming::seeds`].
    pub(super) fn finish_round(&mut self, responses: &[SeedResponse]) -> Decision {
        assert_eq!(responses.len(), self.seeds.len(), "a round polls every seed");
        let mut members = Vec::new();
        let mut empty = Vec::new();
        let mut problems = Vec::new();
        for (address, response) in self.own.seeds.iter().zip(responses) {
            match response {
                Ok(SeedReport::Member(member)) => members.push((address.as_str(), member)),
                Ok(SeedReport::Empty(seed)) => {
                    problems.extend(self.conflict(address, seed, &empty));
                    empty.push((address.as_str(), seed));
                }
                Err(reason) => problems.push(format!("{address} does not respond ({reason})")),
            }
        }
        if !members.is_empty() {
            return self.join(&members);
        }
        if !problems.is_empty() {
            let problems = problems.join("; ");
            return Decision::Wait(format!(
                "a seed that has a cluster, or for all seeds to form one: {problems}"
            ));
        }
        if !empty.iter().any(|(_, seed)| seed.key == self.own.key) {
            return Decision::Wait("the seeds to form a cluster".to_owned());
        }
        let voters = self.seeds.iter().zip(&empty).map(|(address, (_, seed))| Voter {
            id: seed.key.id,
            directory: seed.key.directory_id,
            host: address.host.clone(),
            port: address.port,
        });
        let voters: Vec<Voter> = voters.collect();
        let cluster_id = cluster_id(&voters);
        let agrees = |seed: &EmptySeed| seed.proposal.as_ref() == Some(&cluster_id);
        if agrees(&self.own) && empty.iter().all(|(_, seed)| agrees(seed)) {
            return Decision::Format { cluster_id, voters };
        }
        let pending = empty.iter().filter(|(_, seed)| !agrees(seed)).map(|(address, _)| *address);
        let pending = pending.collect::<Vec<_>>().join(", ");
        self.own.proposal = Some(cluster_id);
        Decision::Wait(format!("these seeds to reach all other seeds: {pending}"))
    }

    /// Returns the reason why an empty seed cannot form a cluster with this node and with the seeds
    /// that precede it.
    fn conflict(
        &self,
        address: &str,
        seed: &EmptySeed,
        earlier: &[(&str, &EmptySeed)],
    ) -> Option<String> {
        if seed.seeds != self.own.seeds {
            return Some(format!("{address} has different seeds ({})", seed.seeds.join(",")));
        }
        if let Some((other, twin)) = earlier.iter().find(|(_, other)| other.key.id == seed.key.id) {
            return Some(if twin.key == seed.key {
                format!("{other} and {address} are the same node, which must be listed only once")
            } else {
                format!("{other} and {address} both have node.id={}", seed.key.id)
            });
        }
        (seed.users != self.own.users)
            .then(|| format!("{address} has different users in ottla.bootstrap.scram"))
    }

    /// Decides from the reports of the seeds that have a cluster.
    fn join(&self, members: &[(&str, &Member)]) -> Decision {
        let (address, first) = members[0];
        let cluster_id = first.cluster_id.clone();
        if let Some((other, member)) =
            members.iter().find(|(_, member)| member.cluster_id != cluster_id)
        {
            return Decision::Wait(format!(
                "the seeds to belong to one cluster: {address} is in cluster {cluster_id}, but \
                 {other} is in cluster {}",
                member.cluster_id
            ));
        }
        let ReplicaKey { id, directory_id } = self.own.key;
        if let Some((twin, _)) = members.iter().find(|(_, member)| member.node_id == Some(id)) {
            return Decision::DuplicateId((*twin).to_owned());
        }
        let is_own = |voter: &Voter| voter.id == id && voter.directory == directory_id;
        let mut voter_sets = members.iter().map(|(_, member)| &member.first_voters);
        if let Some(voters) = voter_sets.find(|voters| voters.iter().any(is_own)) {
            return Decision::Format { cluster_id, voters: voters.clone() };
        }
        if members.iter().any(|(_, member)| member.has_elected) {
            return Decision::Format { cluster_id, voters: Vec::new() };
        }
        Decision::Wait(format!(
            "cluster {cluster_id} at {address} to elect its first controller; hint: if most seeds \
             lost their disks before that election, empty the directories of the other seeds too"
        ))
    }
}

/// Derives a cluster's ID from its first voters. As with random IDs, the result has no dash.
pub(super) fn cluster_id(voters: &[Voter]) -> String {
    let keys: Vec<String> =
        voters.iter().map(|voter| format!("{}:{}", voter.id, voter.directory)).collect();
    let mut id = digest(&keys.join(",")).to_string();
    while id.contains('-') {
        id = digest(&id).to_string();
    }
    id
}

fn digest(text: &str) -> Uuid {
    let mut bytes = [0; 16];
    bytes.copy_from_slice(&Sha256::digest(text.as_bytes())[..16]);
    Uuid::from_random(bytes)
}
