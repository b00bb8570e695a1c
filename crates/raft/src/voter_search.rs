//! Finds voters that have moved away from the addresses in the log.
//!
//! A voter announces its new address to the leader. If a majority moves at once, there is no
//! leader, and none can be elected at the old addresses. When a voter stays silent, a replica
//! therefore sends that voter's Vote request to each bootstrap server in turn.
//!
//! This is safe because a Vote request identifies its recipient by node ID and directory ID. Any
//! other replica responds with `INVALID_VOTER_KEY` and no vote, so no vote is counted twice. Voters
//! without a directory ID are never searched for. Once there is a leader, each voter updates its
//! entry in the log, and that entry replaces the address found here.

use std::collections::BTreeMap;

use ottla_ids::NodeId;
use ottla_time::MonotonicMillis;

use crate::event::Destination;
use crate::quorum::Quorum;
use crate::replica::Address;

/// A replica's searches, keyed by the voter's node ID.
#[derive(Clone, Debug, Default)]
pub(crate) struct VoterSearch {
    silent: BTreeMap<NodeId, SilentVoter>,
    found: BTreeMap<NodeId, FoundVoter>,
}

/// A voter that has not responded to a Vote request.
#[derive(Clone, Debug)]
struct SilentVoter {
    since: MonotonicMillis,
    attempts: usize,
    /// The bootstrap server that got the last request, unless it went to the voter's known address.
    guess: Option<Address>,
}

#[derive(Clone, Debug)]
struct FoundVoter {
    /// The outdated address in the log.
    recorded: Address,
    actual: Address,
}

impl VoterSearch {
    /// Ends all searches, because there is a leader.
    pub fn end(&mut self) {
        self.silent.clear();
    }

    /// Returns true if the last Vote request for a voter went to a server that may be a different
    /// replica.
    pub fn is_guessing(&self, id: NodeId) -> bool {
        self.silent.get(&id).is_some_and(|voter| voter.guess.is_some())
    }
}

impl Quorum {
    /// Returns a voter's address on the controller listener.
    pub(crate) fn voter_destination(&self, id: NodeId) -> Option<Destination> {
        let recorded = self.recorded_address(id)?;
        let found = self.search.found.get(&id).filter(|found| found.recorded == *recorded);
        Some(Destination { id, address: found.map_or(recorded, |found| &found.actual).clone() })
    }

    /// Returns the destination of the next Vote request. After an election timeout without a
    /// response, rotates through the bootstrap servers and the known address.
    pub(crate) fn next_vote_destination(&mut self, id: NodeId) -> Option<Destination> {
        let known = self.voter_destination(id)?;
        let guesses = self.possible_addresses(&known);
        let silent = SilentVoter { since: self.now, attempts: 0, guess: None };
        let silent = self.search.silent.entry(id).or_insert(silent);
        if self.now.millis_since(silent.since) >= self.config.timeouts.election_ms {
            silent.guess = guesses.get(silent.attempts % (guesses.len() + 1)).cloned();
            silent.attempts += 1;
        }
        Some(Destination { id, address: silent.guess.clone().unwrap_or(known.address) })
    }

    /// Records that the last Vote request reached the intended voter.
    pub(crate) fn voter_has_responded(&mut self, id: NodeId) {
        self.refused_at.remove(&id);
        let guess = self.search.silent.remove(&id).and_then(|voter| voter.guess);
        if let Some((actual, recorded)) = guess.zip(self.recorded_address(id).cloned()) {
            self.search.found.insert(id, FoundVoter { recorded, actual });
        }
    }

    fn recorded_address(&self, id: NodeId) -> Option<&Address> {
        self.log.voters().get(id)?.endpoints.get(&self.config.listener)
    }

    /// Returns the other addresses where a voter might be. Another voter's address is included only
    /// if this replica has also moved, since the voters may then have swapped addresses.
    fn possible_addresses(&self, known: &Destination) -> Vec<Address> {
        let voters = self.log.voters();
        if voters.get(known.id).is_none_or(|voter| voter.key.directory_id.is_zero()) {
            return Vec::new();
        }
        let own = self.config.endpoints.get(&self.config.listener);
        let has_moved = self.recorded_address(self.config.replica.id) != own;
        let belongs_to_other_voter = |address: &Address| {
            let mut others = voters.iter().filter(|voter| voter.key.id != known.id);
            others.any(|voter| self.recorded_address(voter.key.id) == Some(address))
        };
        // The voter may have returned to its recorded address after it was found elsewhere.
        let addresses = self.config.bootstrap_servers.iter().chain(self.recorded_address(known.id));
        addresses
            .filter(|address| **address != known.address && Some(*address) != own)
            .filter(|address| has_moved || !belongs_to_other_voter(address))
            .cloned()
            .collect()
    }
}
