//! A quorum's voter set.

use std::collections::BTreeMap;

use ottla_ids::NodeId;
use ottla_wire::Uuid;
use ottla_wire::messages::VotersRecord;
use ottla_wire::messages::voters_record::{self, KRaftVersionFeature};

use crate::jitter::Jitter;
use crate::replica::{Address, Endpoints, ReplicaKey, endpoints_from, endpoints_into};

/// The inclusive range of versions that a replica supports.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct VersionRange {
    pub min: i16,
    pub max: i16,
}

impl VersionRange {
    /// Returns true if `version` is supported.
    pub fn contains(self, version: i16) -> bool {
        (self.min..=self.max).contains(&version)
    }
}

/// A voter and its advertised endpoints.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Voter {
    pub key: ReplicaKey,
    pub endpoints: Endpoints,
    /// Supported `kraft.version` levels.
    pub kraft_versions: VersionRange,
}

/// Voters by node ID.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct VoterSet(BTreeMap<NodeId, Voter>);

impl VoterSet {
    /// Creates a static voter set from `controller.quorum.voters`, which has no directory IDs.
    pub fn from_addresses(
        listener: &str,
        addresses: impl IntoIterator<Item = (NodeId, Address)>,
    ) -> Self {
        let voter = |(id, address)| Voter {
            key: ReplicaKey { id, directory_id: Uuid::ZERO },
            endpoints: Endpoints::one(listener, address),
            kraft_versions: VersionRange::default(),
        };
        Self::new(addresses.into_iter().map(voter))
    }

    /// Creates a set from the given voters.
    pub fn new(voters: impl IntoIterator<Item = Voter>) -> Self {
        Self(voters.into_iter().map(|voter| (voter.key.id, voter)).collect())
    }

    /// Creates a set from a control record.
    pub fn from_record(record: &VotersRecord) -> Self {
        Self::new(record.voters.iter().map(|voter| Voter {
            key: ReplicaKey { id: NodeId(voter.voter_id), directory_id: voter.voter_directory_id },
            endpoints: endpoints_from!(voter.endpoints),
            kraft_versions: VersionRange {
                min: voter.k_raft_version_feature.min_supported_version,
                max: voter.k_raft_version_feature.max_supported_version,
            },
        }))
    }

    /// Converts the set to a control record.
    pub fn to_record(&self) -> VotersRecord {
        let voters = self.0.values().map(|voter| voters_record::Voter {
            voter_id: voter.key.id.0,
            voter_directory_id: voter.key.directory_id,
            endpoints: endpoints_into!(voter.endpoints, voters_record::Endpoint),
            k_raft_version_feature: KRaftVersionFeature {
                min_supported_version: voter.kraft_versions.min,
                max_supported_version: voter.kraft_versions.max,
                ..KRaftVersionFeature::default()
            },
            ..voters_record::Voter::default()
        });
        VotersRecord { voters: voters.collect(), ..VotersRecord::default() }
    }

    /// Returns the voters in ascending ID order.
    pub fn iter(&self) -> impl Iterator<Item = &Voter> {
        self.0.values()
    }

    /// Returns the voter with the given node ID.
    pub fn get(&self, id: NodeId) -> Option<&Voter> {
        self.0.get(&id)
    }

    /// Returns the number of voters.
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Returns true if there are no voters.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns true if the replica is a voter.
    pub fn contains(&self, replica: ReplicaKey) -> bool {
        self.0.get(&replica.id).is_some_and(|voter| voter.key.matches(replica))
    }

    /// Returns a voter's endpoints, which are empty if the node is not a voter.
    pub fn endpoints(&self, id: NodeId) -> Endpoints {
        self.0.get(&id).map(|voter| voter.endpoints.clone()).unwrap_or_default()
    }

    /// Returns a voter's election delay after the leader's process has exited. Delays are staggered
    /// to avoid split votes. Even the first voter waits briefly, so that the other voters can
    /// detect the failure.
    pub(crate) fn election_delay_ms(
        &self,
        id: NodeId,
        leader: NodeId,
        wait_ms: i64,
        jitter: &mut Jitter,
    ) -> i64 {
        let others = self.0.keys().filter(|voter| **voter != leader);
        let slot = others.clone().position(|voter| *voter == id);
        let slots = others.count();
        let count = |number: usize| i64::try_from(number).unwrap_or(i64::MAX);
        match slot {
            Some(slot) => {
                let each_ms = wait_ms / count(slots);
                each_ms * count(slot) + each_ms / 5 + jitter.below(each_ms / 5)
            }
            None => jitter.below(wait_ms),
        }
    }

    /// Returns true if the set contains `voter` with different endpoints or versions.
    pub fn is_outdated(&self, voter: &Voter) -> bool {
        self.0
            .get(&voter.key.id)
            .is_some_and(|known| known.key.matches(voter.key) && known != voter)
    }

    /// Returns the set with a voter added, or `None` if the node is already a voter.
    pub fn with(&self, voter: Voter) -> Option<Self> {
        let mut voters = self.0.clone();
        voters.insert(voter.key.id, voter).is_none().then_some(Self(voters))
    }

    /// Returns the set with a voter removed, or `None` if the replica is not a voter or is the only
    /// voter.
    pub fn without(&self, replica: ReplicaKey) -> Option<Self> {
        let mut voters = self.0.clone();
        voters.remove(&replica.id).filter(|voter| voter.key == replica && !voters.is_empty())?;
        Some(Self(voters))
    }

    /// Returns the set with a voter's endpoints and versions updated, or `None` if the replica is
    /// not a voter.
    pub fn updated(&self, voter: Voter) -> Option<Self> {
        self.contains(voter.key).then(|| self.described(voter)).flatten()
    }

    /// Like [`VoterSet::updated`], but matches by node ID only, for voters whose directory IDs were
    /// unknown.
    pub fn described(&self, voter: Voter) -> Option<Self> {
        let mut voters = self.0.clone();
        voters.insert(voter.key.id, voter)?;
        Some(Self(voters))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn voter(id: i32, directory: u8) -> Voter {
        let address = Address { host: format!("h{id}"), port: 9093 };
        Voter {
            key: ReplicaKey { id: NodeId(id), directory_id: Uuid::from_bytes([directory; 16]) },
            endpoints: Endpoints::one("controller", address),
            kraft_versions: VersionRange { min: 0, max: 1 },
        }
    }

    #[test]
    fn record_holds_the_whole_set() {
        let voters = VoterSet::new([voter(2, 2), voter(1, 1)]);
        assert_eq!(VoterSet::from_record(&voters.to_record()), voters);
        assert_eq!(
            voters.endpoints(NodeId(2)).get("Controller").map(|address| address.port),
            Some(9093)
        );
    }

    #[test]
    fn voters_stand_for_election_in_turn_when_the_leader_is_gone() {
        let voters = VoterSet::new([voter(1, 1), voter(2, 2), voter(5, 5)]);
        let mut jitter = Jitter::new(7);
        for _ in 0..100 {
            let mut slot = |id| voters.election_delay_ms(id, NodeId(2), 300, &mut jitter);
            assert!((30..60).contains(&slot(NodeId(1))) && (180..210).contains(&slot(NodeId(5))));
            assert!(
                (0..300).contains(&slot(NodeId(9))),
                "a non-voter also gets a delay within range"
            );
        }
    }

    #[test]
    fn changes_need_the_right_directory() {
        let voters = VoterSet::new([voter(1, 1), voter(2, 2)]);
        assert_eq!(voters.with(voter(2, 9)), None);
        assert_eq!(voters.without(voter(2, 9).key), None);
        assert_eq!(voters.updated(voter(2, 9)), None);
        let one = voters.without(voter(2, 2).key).expect("a voter was removed");
        assert_eq!(one.without(voter(1, 1).key), None, "the last voter stays");
        assert_eq!(one.with(voter(2, 9)).map(|voters| voters.len()), Some(2));
    }
}
