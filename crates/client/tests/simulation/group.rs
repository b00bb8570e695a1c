//! The state of a simulated group: classic and consumer protocol members, and committed offsets.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use ottla_wire::ErrorCode;
use tokio::time::Instant;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Phase {
    #[default]
    Stable,
    /// Waiting for members to rejoin, until the given deadline.
    PreparingRebalance(Instant),
    /// Waiting for the leader's assignment.
    CompletingRebalance,
}

#[derive(Debug)]
pub struct Member {
    pub metadata: Bytes,
    pub protocol_type: String,
    pub protocols: Vec<String>,
    pub joined: bool,
    last_heartbeat: Instant,
    session: Duration,
    pub assignment: Option<Bytes>,
    /// Consumer protocol fields.
    pub epoch: i32,
    previous_epoch: i32,
    owned: BTreeSet<i32>,
    assigned: BTreeSet<i32>,
    reported: Option<BTreeSet<i32>>,
}

#[derive(Debug, Default)]
pub struct Group {
    pub phase: Phase,
    pub generation: i32,
    pub leader: String,
    pub members: BTreeMap<String, Member>,
    pub committed: BTreeMap<i32, i64>,
    /// Leader epochs that were committed with the offsets.
    pub committed_epochs: BTreeMap<i32, i32>,
    member_id_counter: u32,
    pending: BTreeSet<String>,
    /// Member ID of each static member.
    instances: BTreeMap<String, String>,
}

impl Group {
    pub fn new_id(&mut self) -> String {
        self.member_id_counter += 1;
        let id = format!("member-{}", self.member_id_counter);
        self.pending.insert(id.clone());
        id
    }

    /// Registers a static member and removes the member that previously had its instance ID.
    pub fn replace_instance(&mut self, instance_id: &str, id: &str) {
        if let Some(replaced) = self.instances.insert(instance_id.to_owned(), id.to_owned()) {
            self.members.remove(&replaced);
        }
    }

    /// Rejects a static member that has been replaced.
    pub fn check_instance(&self, instance_id: Option<&String>, id: &str) -> Result<(), ErrorCode> {
        let current = instance_id.and_then(|instance_id| self.instances.get(instance_id));
        let is_replaced = current.is_some_and(|current| current != id);
        if is_replaced { Err(ErrorCode::FencedInstanceId) } else { Ok(()) }
    }

    pub fn join(
        &mut self,
        id: &str,
        protocol_type: &str,
        protocols: Vec<(String, Bytes)>,
        session: Duration,
        rebalance_timeout: Duration,
    ) -> Result<(), ErrorCode> {
        self.expire();
        let is_compatible = |known: &Member| {
            let mut names = protocols.iter().map(|(name, _)| name);
            known.protocol_type == protocol_type && names.any(|name| known.protocols.contains(name))
        };
        if !self.members.iter().all(|(other, known)| other == id || is_compatible(known)) {
            return Err(ErrorCode::InconsistentGroupProtocol);
        }
        if !self.pending.remove(id) && !self.members.contains_key(id) {
            return Err(ErrorCode::UnknownMemberId);
        }
        let metadata = protocols.first().map(|(_, metadata)| metadata.clone()).unwrap_or_default();
        let names = protocols.into_iter().map(|(name, _)| name).collect();
        let mut member = Member::new(metadata, session);
        member.protocol_type = protocol_type.to_owned();
        member.protocols = names;
        member.joined = true;
        self.members.insert(id.to_owned(), member);
        self.prepare_rebalance(rebalance_timeout);
        Ok(())
    }

    /// Completes the join phase once all members have joined or the deadline has passed.
    pub fn try_complete_join(&mut self) {
        let Phase::PreparingRebalance(until) = self.phase else { return };
        if Instant::now() >= until {
            self.members.retain(|_, member| member.joined);
        }
        if self.members.values().all(|member| member.joined) {
            self.generation += 1;
            self.phase = Phase::CompletingRebalance;
            if !self.members.contains_key(&self.leader) {
                self.leader = self.members.keys().next().cloned().unwrap_or_default();
            }
            for member in self.members.values_mut() {
                member.joined = false;
                member.assignment = None;
                member.last_heartbeat = Instant::now();
            }
        }
    }

    pub fn check(&mut self, id: &str, generation: i32) -> Result<(), ErrorCode> {
        self.expire();
        let member = self.members.get_mut(id).ok_or(ErrorCode::UnknownMemberId)?;
        if generation != self.generation {
            return Err(ErrorCode::IllegalGeneration);
        }
        member.last_heartbeat = Instant::now();
        match self.phase {
            Phase::PreparingRebalance(_) => Err(ErrorCode::RebalanceInProgress),
            _ => Ok(()),
        }
    }

    pub fn leave(&mut self, id: &str) {
        if self.members.remove(id).is_some() {
            self.prepare_rebalance(Duration::from_secs(3));
        }
    }

    /// Validates an offset commit from a classic member.
    pub fn may_commit(&mut self, id: &str, generation: i32) -> Result<(), ErrorCode> {
        match self.check(id, generation) {
            Err(ErrorCode::RebalanceInProgress) => Ok(()),
            Ok(()) if self.phase == Phase::CompletingRebalance => {
                Err(ErrorCode::RebalanceInProgress)
            }
            other => other,
        }
    }

    fn prepare_rebalance(&mut self, rebalance_timeout: Duration) {
        if !matches!(self.phase, Phase::PreparingRebalance(_)) {
            self.phase = Phase::PreparingRebalance(Instant::now() + rebalance_timeout);
        }
    }

    fn expire(&mut self) {
        let before = self.members.len();
        self.members
            .retain(|_, member| member.joined || member.last_heartbeat.elapsed() < member.session);
        if self.members.len() != before {
            self.prepare_rebalance(Duration::from_secs(3));
        }
    }

    /// Handles a consumer protocol heartbeat. Returns the member epoch and, if it changed, the
    /// assignment.
    pub fn heartbeat(
        &mut self,
        id: &str,
        epoch: i32,
        owned: Option<BTreeSet<i32>>,
        is_full: bool,
        partitions: i32,
    ) -> Result<(i32, Option<BTreeSet<i32>>), ErrorCode> {
        let before = self.members.len();
        self.members.retain(|_, member| member.last_heartbeat.elapsed() < member.session);
        let mut changed = before != self.members.len();
        if epoch < 0 {
            self.members.remove(id).ok_or(ErrorCode::UnknownMemberId)?;
            self.generation += 1;
            return Ok((epoch, None));
        }
        if epoch == 0 && self.members.get(id).is_none_or(|known| known.previous_epoch != 0) {
            self.members.insert(id.to_owned(), Member::new(Bytes::new(), Duration::from_secs(2)));
            changed = true;
        }
        if changed {
            self.generation += 1;
        }
        let target = self.target(id, partitions);
        let taken: BTreeSet<i32> = self
            .members
            .iter()
            .filter(|(other, _)| *other != id)
            .flat_map(|(_, other)| other.assigned.union(&other.owned).copied().collect::<Vec<_>>())
            .collect();
        let generation = self.generation;
        let member = self.members.get_mut(id).ok_or(ErrorCode::UnknownMemberId)?;
        if epoch != member.epoch && epoch != member.previous_epoch {
            return Err(ErrorCode::FencedMemberEpoch);
        }
        member.last_heartbeat = Instant::now();
        if let Some(owned) = owned {
            member.owned = owned;
        }
        member.assigned.retain(|one| target.contains(one));
        if member.owned.is_subset(&member.assigned) {
            if member.epoch != generation {
                member.previous_epoch = member.epoch;
                member.epoch = generation;
            }
            member.assigned.extend(target.difference(&taken));
        }
        let sends_assignment = is_full || member.reported.as_ref() != Some(&member.assigned);
        member.reported = Some(member.assigned.clone());
        Ok((member.epoch, sends_assignment.then(|| member.assigned.clone())))
    }

    /// Validates an offset commit from a consumer protocol member.
    pub fn may_commit_in_epoch(&self, id: &str, epoch: i32) -> Result<(), ErrorCode> {
        let member = self.members.get(id).ok_or(ErrorCode::UnknownMemberId)?;
        if member.epoch == epoch { Ok(()) } else { Err(ErrorCode::StaleMemberEpoch) }
    }

    fn target(&self, id: &str, partitions: i32) -> BTreeSet<i32> {
        let Some(at) = self.members.keys().position(|known| known == id) else {
            return BTreeSet::new();
        };
        let is_assigned = |one: &i32| *one as usize % self.members.len() == at;
        (0..partitions).filter(is_assigned).collect()
    }
}

impl Member {
    fn new(metadata: Bytes, session: Duration) -> Member {
        Member {
            metadata,
            protocol_type: String::new(),
            protocols: Vec::new(),
            joined: false,
            last_heartbeat: Instant::now(),
            session,
            assignment: None,
            epoch: 0,
            previous_epoch: 0,
            owned: BTreeSet::new(),
            assigned: BTreeSet::new(),
            reported: None,
        }
    }
}
