//! Chooses the next changes to the voter set, and the next step of each decommission. Performs no
//! I/O.
//!
//! Raft keeps any sequence of single voter changes safe. The rules here keep the quorum available: a
//! plan has at most one voter change, only a caught-up controller is added, and a voter is removed
//! only if the caught-up voters are a majority of the rest.
//!
//! The number of seeds is a minimum. Healthy voters that an operator or
//! `controller.quorum.auto.join.enable` has added beyond that number are never removed.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use ottla_ids::NodeId;
use ottla_metadata::config::broker::OTTLA_RETIRED_DIRECTORIES;
use ottla_metadata::decommission::{self, Decommission, Stage};
use ottla_metadata::{BrokerImage, ConfigResource, MetadataImage};
use ottla_raft::{Address, ReplicaKey};
use ottla_wire::Uuid;
use ottla_wire::messages::describe_quorum_response::{PartitionData, ReplicaState};

/// A replica that has not fetched for this long is not running. A running replica fetches twice per
/// second.
const SILENCE_MS: i64 = 3_000;

/// After this many consecutive failures to add a controller, other controllers take precedence.
const FAILURES_MAX: u32 = 10;

/// Why a decommission cannot continue.
#[derive(Debug, thiserror::Error)]
enum Obstacle {
    #[error(
        "node {id} is a voter in a static quorum; upgrade kraft.version to 1, or cancel the \
         decommission"
    )]
    StaticQuorum { id: NodeId },
    #[error(
        "without node {id}, the running voters would not be a majority; start the other voters, \
         or add a controller"
    )]
    NoMajority { id: NodeId },
    #[error("node {id} is still running; stop it if it runs Apache Kafka")]
    StillRunning { id: NodeId },
}

/// The active controller's settings.
#[derive(Clone, Debug)]
pub(super) struct Policy {
    /// The name of the listener that voters use.
    pub listener: String,
    pub seeds: Vec<Address>,
    /// `ottla.auto.format`. Without it, the voter set changes only for a decommission.
    pub keeps_voters: bool,
}

/// A request to the quorum or the controller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Step {
    AddVoter(ReplicaKey),
    RemoveVoter(ReplicaKey),
    /// Tells the node with these directories to exit once it is no longer a voter.
    Retire(NodeId, BTreeSet<Uuid>),
    UnregisterBroker(NodeId),
    UnregisterController(NodeId),
    DeleteSettings(NodeId, Vec<String>),
}

/// The outcome of a round.
#[derive(Debug, Default)]
pub(super) struct Plan {
    pub steps: Vec<Step>,
    /// Why a decommission cannot take its next step.
    pub obstacles: BTreeMap<NodeId, String>,
}

/// One active controller's observations. Losing them only delays decisions or changes the choice
/// between suitable controllers.
pub(super) struct Planner {
    policy: Policy,
    /// The time of the first round, on the quorum's clock.
    started_ms: Option<i64>,
    /// The directory with which each node was last a voter.
    known_voters: BTreeMap<NodeId, Uuid>,
    /// The voters that this planner has removed, as opposed to an operator.
    removed: BTreeSet<ReplicaKey>,
    /// Consecutive failures to add each node.
    failures: BTreeMap<NodeId, u32>,
}

/// A voter or an observer.
#[derive(Clone, Copy)]
struct Replica {
    key: ReplicaKey,
    /// Time since the last fetch, or since the first round if the replica has not fetched.
    silent_ms: i64,
    is_caught_up: bool,
}

/// The inputs of one round.
struct Round<'a> {
    image: &'a MetadataImage,
    decommissions: BTreeMap<NodeId, Decommission>,
    voters: Vec<Replica>,
    observers: Vec<Replica>,
    /// Time since the first round.
    observed_ms: i64,
}

impl Planner {
    pub(super) fn new(mut policy: Policy) -> Self {
        for seed in &mut policy.seeds {
            seed.host.make_ascii_lowercase();
        }
        policy.seeds.sort();
        policy.seeds.dedup();
        Self {
            policy,
            started_ms: None,
            known_voters: BTreeMap::new(),
            removed: BTreeSet::new(),
            failures: BTreeMap::new(),
        }
    }

    /// Plans a round from the leader's description of the quorum. A voter that has been silent for
    /// `heal_after_ms` is considered dead.
    pub(super) fn plan(
        &mut self,
        image: &MetadataImage,
        quorum: &PartitionData,
        heal_after_ms: Option<i64>,
    ) -> Plan {
        // The leader reports the current time as its own last fetch.
        let replicas = quorum.current_voters.iter().chain(&quorum.observers);
        let now_ms = replicas.map(|replica| replica.last_fetch_timestamp).max().unwrap_or(0);
        let started_ms = *self.started_ms.get_or_insert(now_ms);
        let convert = |state: &ReplicaState| {
            let fetched_ms = Some(state.last_fetch_timestamp).filter(|at| *at >= 0);
            let caught_up_ms = state.last_caught_up_timestamp;
            Replica {
                key: ReplicaKey {
                    id: NodeId(state.replica_id),
                    directory_id: state.replica_directory_id,
                },
                silent_ms: now_ms - fetched_ms.unwrap_or(started_ms),
                is_caught_up: caught_up_ms >= 0 && now_ms - caught_up_ms < SILENCE_MS,
            }
        };
        let round = Round {
            image,
            decommissions: Decommission::all(image),
            voters: quorum.current_voters.iter().map(convert).collect(),
            observers: quorum.observers.iter().map(convert).collect(),
            observed_ms: now_ms - started_ms,
        };
        let keys = round.voters.iter().map(|voter| (voter.key.id, voter.key.directory_id));
        self.known_voters.extend(keys);
        let candidates = self.candidates(&round);
        let spare = candidates.first().copied().filter(|key| !self.is_failing(key.id));
        let mut plan = Plan::default();
        for (id, found) in &round.decommissions {
            match round.next_step(*id, found.stage, spare) {
                Ok(step) => plan.steps.extend(step),
                Err(obstacle) => drop(plan.obstacles.insert(*id, obstacle.to_string())),
            }
        }
        if image.kraft_version > 0 {
            let change = self.replace_leaving_voter(&round, spare);
            let repair = || self.repair(&round, &candidates, spare, heal_after_ms);
            let spread = || self.spread_across_racks(&round, spare?);
            plan.steps.extend(change.or_else(repair).or_else(spread));
        }
        plan
    }

    /// Records whether a step succeeded.
    pub(super) fn record(&mut self, step: &Step, is_success: bool) {
        match step {
            Step::AddVoter(key) if is_success => {
                self.failures.remove(&key.id);
                self.removed.remove(key);
            }
            Step::AddVoter(key) => {
                let count = self.failures.entry(key.id).or_default();
                *count = count.saturating_add(1);
            }
            Step::RemoveVoter(key) if is_success => {
                self.removed.insert(*key);
            }
            _ => {}
        }
    }

    /// Returns true if an operator has removed the voter, perhaps to take the node away.
    fn was_removed(&self, key: ReplicaKey) -> bool {
        self.known_voters.get(&key.id) == Some(&key.directory_id) && !self.removed.contains(&key)
    }

    fn is_seed(&self, image: &MetadataImage, id: NodeId) -> bool {
        self.address(image, id).is_some_and(|address| self.policy.seeds.contains(&address))
    }

    fn is_failing(&self, id: NodeId) -> bool {
        self.failures.get(&id).is_some_and(|count| *count >= FAILURES_MAX)
    }

    /// Returns the controllers that can be added now, best first.
    fn candidates(&self, round: &Round<'_>) -> Vec<ReplicaKey> {
        let serving = round.staying().filter(|voter| voter.is_caught_up);
        let racks: BTreeSet<&str> = serving.filter_map(|voter| round.rack(voter.key.id)).collect();
        let mut candidates: Vec<ReplicaKey> = round
            .observers
            .iter()
            .filter(|observer| {
                round.is_eligible(observer) && round.voter(observer.key.id).is_none()
            })
            .map(|observer| observer.key)
            .filter(|key| self.address(round.image, key.id).is_some())
            .collect();
        candidates.sort_by_key(|key| {
            let known = self.known_voters.get(&key.id);
            let has_new_disk = known.is_some_and(|known| *known != key.directory_id);
            let was_removed = self.was_removed(*key);
            let is_cordoned = round.is_cordoned(key.id);
            let is_seed = self.is_seed(round.image, key.id);
            let shares_rack = round.rack(key.id).is_some_and(|rack| racks.contains(rack));
            let is_failing = self.is_failing(key.id);
            (is_failing, !has_new_disk, was_removed, is_cordoned, !is_seed, shares_rack, key.id)
        });
        candidates
    }

    /// Returns the address that a controller has registered for the voters' listener.
    fn address(&self, image: &MetadataImage, id: NodeId) -> Option<Address> {
        let mut endpoints = image.controllers.get(&id)?.end_points.iter();
        let endpoint =
            endpoints.find(|endpoint| endpoint.name.eq_ignore_ascii_case(&self.policy.listener))?;
        Some(Address { host: endpoint.host.to_ascii_lowercase(), port: endpoint.port })
    }

    /// Adds the successor of a decommissioned voter first, so that the quorum never shrinks
    /// needlessly.
    fn replace_leaving_voter(&self, round: &Round<'_>, spare: Option<ReplicaKey>) -> Option<Step> {
        let mut leaving = round.voters.iter().filter(|voter| round.is_leaving(voter.key.id));
        leaving.clone().next()?;
        let staying = round.staying().count();
        let is_short = if self.policy.keeps_voters && staying <= self.policy.seeds.len() {
            staying < self.policy.seeds.len()
        } else {
            // The operator chose the size. An even number of voters tolerates no more failures than
            // one voter fewer.
            staying.is_multiple_of(2) || staying < leaving.clone().count()
        };
        match (leaving.find(|voter| round.can_remove(voter.key.id)), spare) {
            (None, Some(spare)) => Some(Step::AddVoter(spare)),
            (Some(_), Some(spare)) if is_short => Some(Step::AddVoter(spare)),
            (voter, _) => voter.map(|voter| Step::RemoveVoter(voter.key)),
        }
    }

    /// Restores the number of working voters. A lost voter is removed before its successor is added,
    /// which tolerates as many failures as the opposite order and needs no memory of the removal.
    fn repair(
        &self,
        round: &Round<'_>,
        candidates: &[ReplicaKey],
        spare: Option<ReplicaKey>,
        heal_after_ms: Option<i64>,
    ) -> Option<Step> {
        if !self.policy.keeps_voters {
            return None;
        }
        let target = self.policy.seeds.len();
        // The silence distinguishes a new disk from a second process with the same node ID.
        let silent_for = |millis: i64| {
            round.voters.iter().filter(move |voter| {
                voter.silent_ms >= millis.max(SILENCE_MS) && round.can_remove(voter.key.id)
            })
        };
        let has_new_disk = |voter: &&Replica| {
            let mut twins = round.observers.iter().filter(|other| other.key.id == voter.key.id);
            twins.any(|twin| round.is_eligible(twin))
        };
        if round.voters.len() < target
            && let Some(spare) = spare
        {
            return Some(Step::AddVoter(spare));
        }
        if let Some(voter) = silent_for(SILENCE_MS).find(has_new_disk) {
            return Some(Step::RemoveVoter(voter.key));
        }
        if round.voters.len() < target {
            return candidates.first().copied().map(Step::AddVoter);
        }
        let dead = silent_for(heal_after_ms?).next()?;
        (spare.is_some() || round.voters.len() > target).then_some(Step::RemoveVoter(dead.key))
    }

    /// Makes room for a controller in an unused rack, such as a rack that has returned after its
    /// voter was replaced. Seeds keep their votes. The next round adds `spare`, because the removed
    /// voter ranks below it.
    fn spread_across_racks(&self, round: &Round<'_>, spare: ReplicaKey) -> Option<Step> {
        let voters_in = |rack: &str| {
            round.voters.iter().filter(|voter| round.rack(voter.key.id) == Some(rack)).count()
        };
        let is_stable = self.policy.keeps_voters
            && round.voters.len() == self.policy.seeds.len()
            && round.staying().filter(|voter| voter.is_caught_up).count() == round.voters.len();
        let is_wanted = !self.was_removed(spare) && !round.is_cordoned(spare.id);
        if !is_stable || !is_wanted || voters_in(round.rack(spare.id)?) > 0 {
            return None;
        }
        let crowded = round.voters.iter().find(|voter| {
            !self.is_seed(round.image, voter.key.id)
                && round.rack(voter.key.id).is_some_and(|rack| voters_in(rack) > 1)
        });
        crowded.map(|voter| Step::RemoveVoter(voter.key))
    }
}

impl Round<'_> {
    fn voter(&self, id: NodeId) -> Option<&Replica> {
        self.voters.iter().find(|voter| voter.key.id == id)
    }

    fn rack(&self, id: NodeId) -> Option<&str> {
        self.image.broker(id)?.rack.as_deref()
    }

    fn is_cordoned(&self, id: NodeId) -> bool {
        self.image.broker(id).is_some_and(BrokerImage::is_cordoned)
    }

    fn replicas_of(&self, id: NodeId) -> impl Iterator<Item = &Replica> {
        self.voters.iter().chain(&self.observers).filter(move |replica| replica.key.id == id)
    }

    fn is_leaving(&self, id: NodeId) -> bool {
        self.decommissions.get(&id).is_some_and(|found| found.stage == Stage::Leaving)
    }

    fn staying(&self) -> impl Iterator<Item = &Replica> {
        self.voters.iter().filter(|voter| !self.is_leaving(voter.key.id))
    }

    /// Returns true if the quorum can commit without this voter.
    fn can_remove(&self, id: NodeId) -> bool {
        let others = self.voters.iter().filter(|voter| voter.key.id != id);
        others.clone().filter(|voter| voter.is_caught_up).count() > others.count() / 2
    }

    /// Returns true for a healthy controller that stays in the cluster and is the only running
    /// process with its ID.
    fn is_eligible(&self, observer: &Replica) -> bool {
        let ReplicaKey { id, directory_id } = observer.key;
        let is_departing = self
            .decommissions
            .get(&id)
            .is_some_and(|found| found.stage == Stage::Draining || found.retires(&[directory_id]));
        let running = self.replicas_of(id).filter(|replica| replica.silent_ms < SILENCE_MS);
        observer.is_caught_up
            && !directory_id.is_zero()
            && !is_departing
            && running.count() == 1
            && self.image.controllers.contains_key(&id)
            && self.image.broker(id).is_none_or(|broker| !broker.fenced)
    }

    /// Returns the next step of a decommission other than a voter change, or its obstacle.
    fn next_step(
        &self,
        id: NodeId,
        stage: Stage,
        spare: Option<ReplicaKey>,
    ) -> Result<Option<Step>, Obstacle> {
        if stage == Stage::Done {
            let is_reused = decommission::is_registered(self.image, id);
            return Ok(is_reused.then(|| {
                Step::DeleteSettings(id, vec![OTTLA_RETIRED_DIRECTORIES.name().to_owned()])
            }));
        }
        // The balancer moves the replicas and reports its own obstacles.
        if decommission::replica_count(self.image, id) > 0 {
            return Ok(None);
        }
        let is_voter = self.voter(id).is_some();
        if is_voter && self.image.kraft_version == 0 {
            return Err(Obstacle::StaticQuorum { id });
        }
        if is_voter && !self.can_remove(id) && spare.is_none() {
            return Err(Obstacle::NoMajority { id });
        }
        let broker = self.image.broker(id);
        if stage == Stage::Draining {
            let replicas = self.replicas_of(id).map(|replica| replica.key.directory_id);
            let logs = broker.into_iter().flat_map(|broker| broker.directories.iter().copied());
            let mut directories: BTreeSet<Uuid> =
                replicas.chain(logs).filter(|directory| !directory.is_zero()).collect();
            if directories.is_empty() {
                directories.insert(decommission::UNKNOWN_DIRECTORY);
            }
            return Ok(Some(Step::Retire(id, directories)));
        }
        if is_voter {
            return Ok(None);
        }
        if self.observed_ms < SILENCE_MS
            || self.replicas_of(id).any(|replica| replica.silent_ms < SILENCE_MS)
            || broker.is_some_and(|broker| !broker.fenced)
        {
            return Err(Obstacle::StillRunning { id });
        }
        if broker.is_some() {
            return Ok(Some(Step::UnregisterBroker(id)));
        }
        if decommission::is_registered(self.image, id) {
            return Ok(Some(Step::UnregisterController(id)));
        }
        let settings = self.image.configs.get(&ConfigResource::broker(id)).into_iter();
        let names = settings
            .flat_map(|values| values.keys())
            .filter(|name| *name != OTTLA_RETIRED_DIRECTORIES.name());
        Ok(Some(Step::DeleteSettings(id, names.cloned().collect())))
    }
}

impl Step {
    pub(super) fn node_id(&self) -> NodeId {
        match self {
            Self::AddVoter(key) | Self::RemoveVoter(key) => key.id,
            Self::Retire(id, _)
            | Self::UnregisterBroker(id)
            | Self::UnregisterController(id)
            | Self::DeleteSettings(id, _) => *id,
        }
    }
}

impl fmt::Display for Step {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::AddVoter(ReplicaKey { id, directory_id }) => {
                write!(formatter, "add voter {id} with directory {directory_id}")
            }
            Self::RemoveVoter(ReplicaKey { id, directory_id }) => {
                write!(formatter, "remove voter {id} with directory {directory_id}")
            }
            Self::Retire(id, _) => write!(formatter, "tell decommissioned node {id} to exit"),
            Self::UnregisterBroker(id) => write!(formatter, "unregister broker {id}"),
            Self::UnregisterController(id) => write!(formatter, "unregister controller {id}"),
            Self::DeleteSettings(id, names) => {
                write!(formatter, "delete the settings {} of node {id}", names.join(", "))
            }
        }
    }
}
