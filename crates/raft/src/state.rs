//! A replica's states within an epoch.

use std::collections::{BTreeMap, BTreeSet};

use bytes::BytesMut;
use ottla_ids::NodeId;
use ottla_time::MonotonicMillis;

use crate::leader::Leader;
use crate::log_index::LogPosition;
use crate::replica::{Endpoints, ReplicaKey};
use crate::voter_set::VoterSet;

/// Replica state. An observer is unattached or a follower.
#[derive(Clone, Debug)]
pub(crate) enum EpochState {
    /// Looks for the leader. A voter stands for election at `election_at`.
    Unattached { leader: Option<NodeId>, voted: Option<ReplicaKey>, election_at: MonotonicMillis },
    /// Requests pre-votes without starting a new epoch.
    Prospective(Prospective),
    /// Asks for votes.
    Candidate { votes: Votes, ends_at: MonotonicMillis },
    /// Appends records.
    Leader(Box<Leader>),
    /// Replicates the leader's log.
    Follower(Follower),
    /// Was the leader of this epoch, and asks the voters to elect another one.
    Resigned {
        successors: Vec<ReplicaKey>,
        unacknowledged: BTreeSet<NodeId>,
        ends_at: MonotonicMillis,
    },
}

/// A voter requesting pre-votes.
#[derive(Clone, Debug)]
pub(crate) struct Prospective {
    /// The leader that this replica followed in this epoch, and follows again if the pre-vote
    /// fails.
    pub leader: Option<NodeId>,
    pub endpoints: Endpoints,
    pub voted: Option<ReplicaKey>,
    pub votes: Votes,
    /// When to ask the rejecting voters again. They may also have lost the leader by then.
    pub retry_at: MonotonicMillis,
    pub ends_at: MonotonicMillis,
}

/// A replica that knows its leader.
#[derive(Clone, Debug)]
pub(crate) struct Follower {
    pub leader: NodeId,
    pub endpoints: Endpoints,
    pub voted: Option<ReplicaKey>,
    /// A voter stands for election if no fetch succeeds by this time.
    pub fetch_deadline: MonotonicMillis,
    /// A follower grants pre-votes until its first successful fetch.
    pub has_fetched: bool,
    /// When to next check this replica's entry in the voter set.
    pub update_at: MonotonicMillis,
    /// True once the leader has this voter's addresses and versions, with kraft.version 0.
    pub has_updated: bool,
    pub download: Option<SnapshotDownload>,
}

/// A snapshot being downloaded from the leader.
#[derive(Clone, Debug)]
pub(crate) struct SnapshotDownload {
    pub id: LogPosition,
    pub position: i64,
    /// The bytes of the first batch received so far.
    pub head: BytesMut,
}

impl SnapshotDownload {
    pub fn new(id: LogPosition) -> Self {
        Self { id, position: 0, head: BytesMut::new() }
    }
}

/// The tally of an election or a pre-vote.
#[derive(Clone, Debug)]
pub(crate) struct Votes(BTreeMap<NodeId, (ReplicaKey, Option<bool>)>);

impl Votes {
    /// Starts a tally for `voters`, counting this replica's own vote if it is a voter.
    pub fn new(voters: &VoterSet, own: ReplicaKey) -> Self {
        let vote = |key: ReplicaKey| (key, key.matches(own).then_some(true));
        Self(voters.iter().map(|voter| (voter.key.id, vote(voter.key))).collect())
    }

    /// Records a voter's response.
    pub fn record(&mut self, id: NodeId, is_granted: bool) {
        if let Some((_, vote)) = self.0.get_mut(&id) {
            *vote = Some(is_granted);
        }
    }

    /// Returns true if a majority has granted its vote.
    pub fn is_won(&self) -> bool {
        self.count(Some(true)) >= self.majority()
    }

    /// Returns true if a majority can no longer be reached.
    pub fn is_lost(&self) -> bool {
        self.count(Some(true)) + self.count(None) < self.majority()
    }

    /// Returns the voters that have not responded.
    pub fn pending(&self) -> Vec<ReplicaKey> {
        self.0.values().filter(|(_, vote)| vote.is_none()).map(|(key, _)| *key).collect()
    }

    /// Returns the voters that have not granted their vote.
    pub fn missing(&self) -> Vec<ReplicaKey> {
        self.0.values().filter(|(_, vote)| *vote != Some(true)).map(|(key, _)| *key).collect()
    }

    /// Returns the IDs of the voters that granted their vote.
    pub fn granting(&self) -> Vec<NodeId> {
        let granting = self.0.iter().filter(|(_, (_, vote))| *vote == Some(true));
        granting.map(|(id, _)| *id).collect()
    }

    fn count(&self, vote: Option<bool>) -> usize {
        self.0.values().filter(|(_, cast)| *cast == vote).count()
    }

    fn majority(&self) -> usize {
        self.0.len() / 2 + 1
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::replica::Address;

    fn votes(voters: i32) -> Votes {
        let address = |id| (NodeId(id), Address { host: "h".to_owned(), port: 1 });
        Votes::new(
            &VoterSet::from_addresses("C", (1..=voters).map(address)),
            ReplicaKey { id: NodeId(1), directory_id: ottla_wire::Uuid::ONE },
        )
    }

    #[test]
    fn majority_of_all_voters_decides() {
        assert!(votes(1).is_won());
        let mut four = votes(4);
        four.record(NodeId(2), true);
        assert!(!four.is_won() && !four.is_lost(), "two of four is not a majority");
        four.record(NodeId(9), true);
        assert!(!four.is_won(), "a non-voter does not count");
        let mut lost = four.clone();
        four.record(NodeId(3), true);
        assert!(four.is_won());
        assert_eq!((four.granting(), four.pending().len()), (NodeId::from_wire(&[1, 2, 3]), 1));
        lost.record(NodeId(3), false);
        assert!(!lost.is_lost());
        lost.record(NodeId(4), false);
        assert!(lost.is_lost());
    }
}
