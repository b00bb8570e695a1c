//! The replica's role according to the metadata, and the high watermark.
//!
//! The high watermark is the smallest log end offset among the in-sync replicas. If the leader is
//! the only in-sync replica, it advances with every append. If the log syncs, it also waits until
//! the records are on disk, so clients and coordinators never see a record that a crash could lose.
//! For a diskless partition, it also waits until the records are in object storage.
//!
//! The high watermark does not advance while the ISR is smaller than `min.insync.replicas`. A
//! replica that leaves the ISR in that state therefore still has every committed record, which is
//! what makes it an eligible leader replica. If the controller keeps such replicas beside a
//! sufficient ISR, the leader has it remove them first. There are two exceptions:
//!
//! - The records that a diskless leader has recovered from object storage, which every later
//!   diskless leader recovers too.
//! - The records that every replica has, if only full volumes keep replicas out of the ISR.
//!   Retention stops at the high watermark, so those volumes could otherwise never be freed.

use std::sync::Arc;

use ottla_ids::{LeaderEpoch, NodeId, PartitionEpoch};
use ottla_log::Log;
use ottla_metadata::directory;
use ottla_time::MonotonicTime;
use ottla_wire::ErrorCode;
use tokio::time::Instant;

use super::Partition;
use super::consumers::ReadableFollower;
use super::leader_state::{Follower, FollowerFetch, IsrProposal, LeaderState};
use super::lock::PartitionGuard;
use super::mirror_truncation::MirrorTruncation;
use super::mirroring::MirrorRole;
use super::state::PartitionState;
use super::storage_state::Election;
use crate::cluster::Cluster;

/// The metadata's view of a partition.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Assignment {
    /// The leader's broker ID, or -1 if there is no leader.
    pub leader: NodeId,
    pub leader_epoch: LeaderEpoch,
    pub partition_epoch: PartitionEpoch,
    pub replicas: Vec<NodeId>,
    pub isr: Vec<NodeId>,
    /// True if the controller may elect a replica outside the ISR as complete (KIP-966).
    pub has_eligible_replicas: bool,
    /// True after an unclean election, or any election for a diskless partition, until the leader
    /// reports that it has recovered (KIP-704).
    pub is_recovering: bool,
    /// `None` unless the partition is or was mirrored.
    pub mirror: Option<Box<MirrorRole>>,
}

/// The role of this broker's replica.
#[derive(Debug)]
pub(super) enum Role {
    Leader(LeaderState),
    /// Elected at this monotonic time, but not serving until the log has been recovered from object
    /// storage.
    Recovering(MonotonicTime),
    /// The leader according to stale metadata. A newer leader has fenced this broker in object
    /// storage.
    Fenced,
    /// Neither serves nor fetches until a mirror's truncation is complete.
    Truncating(MirrorTruncation),
    /// Copies the leader's log, or waits for a leader.
    Follower,
}

#[derive(Debug)]
pub(super) struct Leadership {
    pub(super) assignment: Assignment,
    pub(super) role: Role,
    /// The leader epoch in which this broker's current leadership began. Later epochs are
    /// re-elections of the same leader.
    led_since: LeaderEpoch,
    /// The number of replicas that a reassignment is still adding.
    adding_count: usize,
    /// The replicas whose volumes are full or stalled. They may fetch, but must not join the ISR.
    full_replicas: Vec<NodeId>,
}

/// The controller's decision on a proposed ISR change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum IsrDecision {
    /// The current ISR.
    Current {
        isr: Vec<NodeId>,
        leader_epoch: LeaderEpoch,
        partition_epoch: PartitionEpoch,
    },
    Rejected(ErrorCode),
}

impl Default for Leadership {
    fn default() -> Self {
        let assignment = Assignment {
            leader: NodeId::NONE,
            leader_epoch: LeaderEpoch::NONE,
            ..Assignment::default()
        };
        Self {
            assignment,
            role: Role::Follower,
            led_since: LeaderEpoch::NONE,
            adding_count: 0,
            full_replicas: Vec::new(),
        }
    }
}

impl Leadership {
    pub(super) fn is_leader(&self, broker_id: NodeId) -> bool {
        self.assignment.leader == broker_id
    }

    /// Returns true if the metadata names this broker as the leader but its log may be missing
    /// acknowledged records, or if a mirror is truncating the log.
    pub(super) fn is_serving_blocked(&self) -> bool {
        matches!(self.role, Role::Recovering(_) | Role::Fenced | Role::Truncating(_))
    }

    /// Returns true if another broker is the leader.
    pub(super) fn follows(&self, broker_id: NodeId) -> bool {
        self.assignment.leader.is_valid() && self.assignment.leader != broker_id
    }

    pub(super) fn leader_epoch(&self) -> LeaderEpoch {
        self.assignment.leader_epoch
    }

    /// Returns true if this broker has been the leader continuously since `leader_epoch`.
    /// Otherwise, records from that epoch may have been truncated and replaced.
    pub(super) fn has_led_since(&self, leader_epoch: LeaderEpoch) -> bool {
        matches!(self.role, Role::Leader(_)) && self.led_since <= leader_epoch
    }

    /// Returns true if `replica` is in the ISR.
    pub(super) fn is_in_sync(&self, replica: NodeId) -> bool {
        self.assignment.isr.contains(&replica)
    }

    /// Returns the in-sync followers and their log start offsets. Empty unless this broker is the
    /// leader.
    pub(super) fn followers_in_sync(&self, now: MonotonicTime) -> Vec<(i64, ReadableFollower)> {
        let Some(leader_state) = self.leader_state() else { return Vec::new() };
        let view = |replica: &NodeId| {
            let (log_start, log_end, lag) = leader_state.progress(*replica, now)?;
            Some((log_start, ReadableFollower { broker: *replica, log_end, lag }))
        };
        self.assignment.isr.iter().filter_map(view).collect()
    }

    /// Returns true if other brokers have replicas.
    pub(super) fn is_replicated(&self) -> bool {
        self.assignment.replicas.len() > 1
    }

    /// Returns true while the high watermark is below the start of the leader epoch, which means
    /// that a new leader does not know yet which records are committed.
    pub(super) fn is_lagging(&self, high_watermark: i64) -> bool {
        let epoch_start = self.leader_state().and_then(|leader_state| leader_state.epoch_start);
        epoch_start.is_some_and(|start| start > high_watermark)
    }

    pub(super) fn is_under_replicated(&self, broker_id: NodeId) -> bool {
        self.is_leader(broker_id) && self.assignment.isr.len() < self.assignment.replicas.len()
    }

    /// Compares a request's leader epoch with the partition's.
    pub(super) fn check_epoch(&self, current: Option<LeaderEpoch>) -> Result<(), ErrorCode> {
        match current {
            Some(epoch) if epoch < self.leader_epoch() => Err(ErrorCode::FencedLeaderEpoch),
            Some(epoch) if epoch > self.leader_epoch() => Err(ErrorCode::UnknownLeaderEpoch),
            _ => Ok(()),
        }
    }

    /// Returns the smallest log end offset of the replicas outside the ISR, provided that all of
    /// them are full and have fetched in this leader epoch.
    fn end_of_full_replicas(&self) -> Option<i64> {
        let leader_state = self.leader_state()?;
        let Assignment { replicas, isr, .. } = &self.assignment;
        replicas.iter().filter(|id| !isr.contains(id)).try_fold(i64::MAX, |end, id| {
            let follower = leader_state.follower(*id)?;
            self.full_replicas.contains(id).then_some(end.min(follower.log_end))
        })
    }

    /// Returns true if a follower is caught up and allowed to join the ISR.
    fn is_about_to_join(
        &self,
        replica: NodeId,
        follower: &Follower,
        leader_end: i64,
        cluster: &Cluster,
    ) -> bool {
        follower.is_caught_up(leader_end, cluster.now(), cluster.lag_max)
            && cluster.is_isr_eligible(replica, follower.broker_epoch)
            && !self.full_replicas.contains(&replica)
    }

    pub(super) fn leader_state(&self) -> Option<&LeaderState> {
        match &self.role {
            Role::Leader(leader_state) => Some(leader_state),
            Role::Recovering(_) | Role::Fenced | Role::Truncating(_) | Role::Follower => None,
        }
    }

    /// Returns the leader state and the current assignment.
    pub(super) fn leader_state_mut(&mut self) -> Option<(&mut LeaderState, &Assignment)> {
        match &mut self.role {
            Role::Leader(leader_state) => Some((leader_state, &self.assignment)),
            Role::Recovering(_) | Role::Fenced | Role::Truncating(_) | Role::Follower => None,
        }
    }
}

impl PartitionState {
    /// Returns `min.insync.replicas`, capped at the number of replicas. Replicas that a
    /// reassignment is still adding are excluded, because a single-replica partition would
    /// otherwise reject producers until its whole log had been copied.
    pub(super) fn min_isr(&self) -> usize {
        let Leadership { assignment, adding_count, .. } = &self.leadership;
        let replicas = assignment.replicas.len().saturating_sub(*adding_count).max(1);
        usize::try_from(self.settings.min_insync_replicas).unwrap_or(1).min(replicas)
    }

    pub(super) fn isr_len(&self) -> usize {
        self.leadership.assignment.isr.len()
    }

    /// Returns the size of the maximal ISR, which includes a replica that is about to join.
    pub(super) fn maximal_isr_len(&self) -> usize {
        let joining = self.leadership.leader_state().and_then(LeaderState::joining);
        self.isr_len() + usize::from(joining.is_some())
    }

    pub(super) fn is_under_min_isr(&self, broker_id: NodeId) -> bool {
        self.leadership.is_leader(broker_id) && self.isr_len() < self.min_isr()
    }

    /// Returns true if losing one more in-sync replica would make the partition reject producers.
    pub(super) fn is_at_min_isr(&self, broker_id: NodeId) -> bool {
        self.leadership.is_leader(broker_id)
            && self.leadership.is_replicated()
            && self.isr_len() == self.min_isr()
    }

    pub(super) fn leader_log(&mut self, broker_id: NodeId) -> Result<&mut Log, ErrorCode> {
        let is_leader =
            self.leadership.is_leader(broker_id) && !self.leadership.is_serving_blocked();
        let log = self.log_mut()?;
        if is_leader { Ok(log) } else { Err(ErrorCode::NotLeaderOrFollower) }
    }

    /// Returns the leader's log even if its disk is full, because deleting records frees space.
    pub(super) fn leader_log_to_delete(
        &mut self,
        broker_id: NodeId,
    ) -> Result<&mut Log, ErrorCode> {
        if self.log.as_ref().is_none_or(|log| !log.is_disk_full()) {
            return self.leader_log(broker_id);
        }
        let is_leader =
            self.leadership.is_leader(broker_id) && !self.leadership.is_serving_blocked();
        self.log.as_mut().filter(|_| is_leader).ok_or(ErrorCode::NotLeaderOrFollower)
    }

    /// Returns true if the high watermark waits for a follower, so that throttling the follower
    /// would delay producers.
    pub(super) fn waits_for(&self, replica: NodeId, cluster: &Cluster) -> bool {
        let Some(log) = &self.log else { return false };
        let Some(leader_state) = self.leadership.leader_state() else { return false };
        self.leadership.is_in_sync(replica)
            || leader_state.joining() == Some(replica)
            || leader_state.follower(replica).is_some_and(|follower| {
                self.leadership.is_about_to_join(replica, follower, log.log_end_offset(), cluster)
            })
    }

    /// Advances the high watermark to the offset that all in-sync replicas have reached. Returns
    /// the new value if it changed.
    pub(super) fn advance_high_watermark(
        &mut self,
        cluster: &Cluster,
    ) -> Result<Option<i64>, ottla_log::Error> {
        let has_enough =
            self.isr_len() >= self.min_isr() && !self.leadership.assignment.has_eligible_replicas;
        let mut limit = self.stored.acknowledged_end();
        if !has_enough {
            let everywhere = self.leadership.end_of_full_replicas().unwrap_or(0);
            limit = limit.min(everywhere).max(self.stored.recovered_end());
        }
        let Some(log) = self.log.as_mut() else { return Ok(None) };
        let Some(leader_state) = self.leadership.leader_state() else { return Ok(None) };
        let leader_end = log.log_end_offset();
        // Also wait for caught-up followers outside the ISR, or they would never reach the high
        // watermark under load.
        let reached = leader_state.replicated_end(
            &self.leadership.assignment,
            log.durable_end().min(limit),
            |id, follower| self.leadership.is_about_to_join(id, follower, leader_end, cluster),
        );
        match reached.filter(|reached| *reached > log.high_watermark()) {
            Some(reached) => {
                leader_state.assert_replicated(&self.leadership.assignment, reached);
                log.update_high_watermark(reached).map(Some)
            }
            None => Ok(None),
        }
    }
}

impl Partition {
    /// Applies an assignment from the metadata. A stale assignment is ignored.
    ///
    /// # Errors
    /// Fails if the log cannot be written, which takes the partition offline.
    pub(super) fn assign(
        self: &Arc<Self>,
        mut state: PartitionGuard<'_>,
        assignment: Assignment,
    ) -> Result<(), ottla_log::Error> {
        if self.cluster.has_store() {
            state.load_restore_marker()?;
            self.mark_if_emptied_as_leader(&mut state);
        }
        let known = &state.leadership.assignment;
        if known.leader_epoch.is_valid() && assignment.partition_epoch < known.partition_epoch {
            return Ok(());
        }
        let is_new_epoch = assignment.leader_epoch > known.leader_epoch;
        // Metadata changes arrive in batches, so another broker may have been the leader in a
        // skipped epoch.
        let is_unbroken = assignment.leader_epoch.0 <= known.leader_epoch.0.saturating_add(1);
        state.leadership.full_replicas = self.full_replicas();
        state.leadership.adding_count = self.count_adding(&assignment);
        state.leadership.assignment = assignment;
        self.update_remote_copy(&mut state);
        state.update_producer_reset();
        if is_new_epoch {
            state.begin_mirror_truncation();
        }
        self.start_role(state, is_new_epoch, is_unbroken)
    }

    /// Gives the replica the role in its assignment, and releases the lock. `is_unbroken` is true
    /// if the replica has had a role in every leader epoch since its previous one.
    pub(super) fn start_role(
        self: &Arc<Self>,
        mut state: PartitionGuard<'_>,
        is_new_epoch: bool,
        is_unbroken: bool,
    ) -> Result<(), ottla_log::Error> {
        let Assignment { leader, is_recovering, .. } = state.leadership.assignment;
        let leads = leader == self.identity.broker_id;
        let PartitionState { leadership, stored, .. } = &mut *state;
        match leadership {
            Leadership { role: Role::Truncating(_), .. } => self.request_mirror_truncation(),
            leadership if !leads => {
                let has_served = is_unbroken && !leadership.is_serving_blocked();
                let is_in_sync = leadership.assignment.isr.contains(&self.identity.broker_id);
                stored.leadership_ended(leader, has_served, is_in_sync);
                leadership.role = Role::Follower;
            }
            Leadership { role: Role::Leader(leader_state), assignment, .. } if !is_new_epoch => {
                leader_state.on_reassigned(assignment);
            }
            leadership if leadership.is_serving_blocked() && !is_new_epoch => {}
            leadership => {
                let election = Election {
                    leader_epoch: leadership.leader_epoch(),
                    is_reelection: is_unbroken && leadership.leader_state().is_some(),
                    is_unclean: is_recovering && self.cluster.has_store(),
                };
                if stored.on_elected(election) {
                    leadership.role = Role::Recovering(self.cluster.now());
                } else {
                    self.make_leader(&mut state)?;
                }
            }
        }
        state.enable_prefix_guarantee_if_needed();
        self.publish_role(&state);
        state.update_restore_marker()?;
        self.confirm_isr(&mut state);
        let waits_for_flush = leads && state.log.as_ref().is_some_and(Log::waits_for_flush);
        let advanced = state.advance_high_watermark(&self.cluster)?;
        drop(state);
        // Recovered records may be only in the page cache, and are not readable until they are on
        // disk.
        if waits_for_flush {
            self.request_flush();
        }
        if let Some(high_watermark) = advanced {
            self.waiters.committed(high_watermark);
        }
        self.waiters.changed();
        Ok(())
    }

    /// Counts the assigned replicas that a reassignment is still adding.
    fn count_adding(&self, assignment: &Assignment) -> usize {
        let image = self.cluster.image();
        let partition = image.partition(self.identity.topic_id, self.identity.index);
        let adding = partition.map(|partition| partition.adding.as_slice()).unwrap_or_default();
        adding.iter().filter(|replica| assignment.replicas.contains(replica)).count()
    }

    /// Returns the replicas whose brokers have reported that their volume is full.
    fn full_replicas(&self) -> Vec<NodeId> {
        let image = self.cluster.image();
        let partition = image.partition(self.identity.topic_id, self.identity.index);
        let replicas =
            partition.into_iter().flat_map(|known| known.replicas.iter().zip(&known.directories));
        replicas.filter(|(_, id)| directory::is_full(**id)).map(|(replica, _)| *replica).collect()
    }

    /// Starts a leader epoch. The log is not truncated, because records above the high watermark
    /// may be committed in this epoch.
    pub(super) fn make_leader(&self, state: &mut PartitionState) -> Result<(), ottla_log::Error> {
        let epoch = state.leadership.leader_epoch();
        let epoch_start = state.log.as_ref().map(Log::log_end_offset);
        if !state.follows_source()
            && let Some(log) = &mut state.log
        {
            log.assign_epoch_start(epoch)?;
            state.repair_mirror_end(self.cluster.now_ms())?;
        }
        if state.leadership.leader_state().is_none() {
            state.leadership.led_since = epoch;
        }
        if state.leadership.is_replicated() {
            self.cluster.handovers.begin_settling(self.cluster.now());
        }
        state.leadership.role = Role::Leader(LeaderState::new(epoch_start, self.cluster.now()));
        Ok(())
    }

    /// Proposes the current ISR if the controller waits to hear from the leader.
    ///
    /// This ends the eligibility of the replicas outside a sufficient ISR. It also reports that the
    /// leader has recovered after an unclean election (KIP-704). Without object storage there is
    /// nothing to recover, and the next ISR change reports it.
    pub(super) fn confirm_isr(&self, state: &mut PartitionState) {
        let has_enough = state.isr_len() >= state.min_isr();
        if let Some((leader_state, assignment)) = state.leadership.leader_state_mut()
            && ((assignment.is_recovering && self.cluster.has_store())
                || (assignment.has_eligible_replicas && has_enough))
            && leader_state.propose_unchanged(assignment, self.cluster.own_broker_epoch())
        {
            self.cluster.propose(self.key());
        }
    }

    /// Returns the leader's ID and the leader epoch. There is no leader while this broker's election
    /// is deferred.
    #[must_use]
    pub fn leader(&self) -> (NodeId, LeaderEpoch) {
        match self.unapplied_leader() {
            Some((leader, epoch)) if leader == self.identity.broker_id => (NodeId::NONE, epoch),
            Some(other) => other,
            None => {
                let summary = self.current_summary();
                (summary.leader, summary.leader_epoch)
            }
        }
    }

    /// Returns true if this broker is the leader.
    #[must_use]
    pub fn is_leader(&self) -> bool {
        self.leader().0 == self.identity.broker_id
    }

    /// Updates a follower's progress from its fetch, and proposes adding it to the ISR if it has
    /// caught up.
    pub(super) fn on_follower_fetch(
        &self,
        state: &mut PartitionState,
        fetch: FollowerFetch,
    ) -> Result<(), ErrorCode> {
        let FollowerFetch { replica, broker_epoch, log_start, .. } = fetch;
        if self.cluster.is_stale_epoch(replica, broker_epoch) {
            return Err(ErrorCode::NotLeaderOrFollower);
        }
        let offsets = state.log()?.offsets();
        let has_space = !state.leadership.full_replicas.contains(&replica);
        if let Some((leader_state, assignment)) = state.leadership.leader_state_mut() {
            if !assignment.isr.contains(&replica) {
                leader_state.forget_if_restarted(replica, broker_epoch);
            }
            leader_state.record_fetch(fetch, offsets.log_end, self.cluster.now());
            // Otherwise, if it became the leader, the follower would bring back records that were
            // deleted while it was offline.
            let has_deleted = log_start >= offsets.log_start;
            if !assignment.isr.contains(&replica)
                && has_deleted
                && has_space
                && self.cluster.is_isr_eligible(replica, broker_epoch)
            {
                let own_broker_epoch = self.cluster.own_broker_epoch();
                if leader_state.propose_expand(
                    assignment,
                    replica,
                    offsets.high_watermark,
                    own_broker_epoch,
                ) {
                    self.cluster.propose(self.key());
                }
            }
        }
        let advanced = state.advance_high_watermark(&self.cluster);
        match advanced {
            Ok(advanced) => self.on_high_watermark_moved(advanced),
            Err(error) => {
                self.on_failure(&error);
                return Err(ErrorCode::KafkaStorageError);
            }
        }
        self.wake_deletions(state);
        Ok(())
    }

    /// Returns the smallest log start offset among the replicas that are alive (KIP-107) or
    /// eligible to lead, or -1 if any of them has not fetched from this leader. Records below it
    /// cannot reappear after a leader change.
    pub(super) fn smallest_log_start(&self, state: &PartitionState) -> i64 {
        let own = state.log.as_ref().map_or(-1, Log::log_start_offset);
        let Some(leader_state) = state.leadership.leader_state() else { return own };
        let own = own.min(state.stored.log_start());
        let image = self.cluster.image();
        let known = image.partition(self.identity.topic_id, self.identity.index);
        let Assignment { leader, replicas, .. } = &state.leadership.assignment;
        let counts = |replica: &&NodeId| {
            let is_alive = || image.broker(**replica).is_some_and(|broker| !broker.fenced);
            let may_lead = known
                .is_some_and(|known| known.isr.contains(*replica) || known.elr.contains(*replica));
            // A stalled replica does not fetch. It applies the deletion before it rejoins the ISR.
            let is_in_service = !state.leadership.full_replicas.contains(*replica);
            **replica != *leader && (may_lead || (is_in_service && is_alive()))
        };
        let log_start = |replica: &NodeId| match leader_state.follower(*replica) {
            Some(known) if !self.cluster.is_stale_epoch(*replica, known.broker_epoch) => {
                known.log_start
            }
            _ => -1,
        };
        replicas.iter().filter(counts).map(log_start).fold(own, i64::min)
    }

    /// Wakes the DeleteRecords requests that all replicas have applied.
    pub(super) fn wake_deletions(&self, state: &PartitionState) {
        if !self.waiters.is_empty() {
            self.waiters.deleted(self.smallest_log_start(state));
        }
    }

    /// Prompts the followers to fetch immediately.
    pub(super) fn wake_follower_fetches(&self, state: &PartitionState) {
        if state.leadership.is_replicated() {
            let now = self.cluster.now();
            self.cluster.handovers.begin_settling(now);
            self.cluster.handovers.announce(now);
        }
    }

    /// Makes pending DeleteRecords requests recheck the replicas after brokers have joined or left.
    /// This does not lock the partition, because a hung disk would then block all metadata updates.
    pub(crate) fn on_brokers_changed(&self) {
        self.waiters.deleted(i64::MAX);
    }

    pub(super) fn on_high_watermark_moved(&self, advanced: Option<i64>) {
        if let Some(high_watermark) = advanced {
            self.waiters.committed(high_watermark);
            self.waiters.readable(crate::waiters::ENOUGH);
        }
    }

    /// Proposes removing lagging followers from the ISR. Returns false if the partition could not
    /// be locked by `deadline`.
    pub(crate) fn maybe_shrink_isr(&self, deadline: Instant) -> bool {
        if self.summary().leader != self.identity.broker_id || self.is_stalled() {
            return true;
        }
        let Some(mut state) = self.state.try_lock_until(deadline.into_std()) else { return false };
        self.propose_isr_shrink(&mut state);
        // Retry the report, which the controller rejects while the broker is fenced.
        self.confirm_isr(&mut state);
        true
    }

    fn propose_isr_shrink(&self, state: &mut PartitionState) {
        let Ok(leader_end) = state.log().map(Log::log_end_offset) else { return };
        let Some((leader_state, assignment)) = state.leadership.leader_state_mut() else { return };
        let now = self.cluster.now();
        let lag_max = self.cluster.lag_max;
        let own_broker_epoch = self.cluster.own_broker_epoch();
        let lagging =
            leader_state.propose_shrink(assignment, leader_end, now, lag_max, own_broker_epoch);
        if !lagging.is_empty() {
            let topic = &self.identity.topic;
            let index = self.identity.index;
            tracing::info!(%topic, partition = index, brokers = ?lagging, "removing lagging followers from the ISR");
            self.cluster.propose(self.key());
        }
    }

    /// Returns the pending ISR change, if any.
    #[must_use]
    pub fn isr_proposal(&self) -> Option<IsrProposal> {
        self.state.lock().leadership.leader_state()?.proposal().cloned()
    }

    /// Applies the controller's decision on a proposal, unless a metadata update has already
    /// resolved it. Returns true if the proposal must be resent.
    pub fn on_isr_decision(
        self: &Arc<Self>,
        proposal: &IsrProposal,
        decision: IsrDecision,
    ) -> bool {
        // Skipping the decision is equivalent to losing the response.
        let Some(mut state) = self.lock_for_update() else { return true };
        let Some((leader_state, _)) = state.leadership.leader_state_mut() else { return false };
        if leader_state.proposal() != Some(proposal) {
            return false;
        }
        match decision {
            IsrDecision::Current { isr, leader_epoch, partition_epoch } => {
                let known = &state.leadership.assignment;
                if leader_epoch != known.leader_epoch || partition_epoch < known.partition_epoch {
                    return false;
                }
                self.cluster.record_isr_change(known.isr.len(), isr.len());
                if let Some((leader_state, _)) = state.leadership.leader_state_mut() {
                    leader_state.withdraw(proposal);
                }
                state.leadership.assignment.isr = isr;
                state.leadership.assignment.is_recovering = false;
                let is_too_small = state.isr_len() < state.min_isr();
                state.leadership.assignment.has_eligible_replicas &= is_too_small;
                state.leadership.assignment.partition_epoch = partition_epoch;
                self.update_remote_copy(&mut state);
            }
            // The controller has not applied it and never will.
            IsrDecision::Rejected(
                ErrorCode::IneligibleReplica | ErrorCode::OperationNotAttempted,
            ) => {
                leader_state.withdraw(proposal);
            }
            // The local metadata is stale. Keep using the maximal ISR until the update arrives.
            IsrDecision::Rejected(
                ErrorCode::FencedLeaderEpoch
                | ErrorCode::InvalidUpdateVersion
                | ErrorCode::InvalidRequest
                | ErrorCode::UnknownTopicId
                | ErrorCode::UnknownTopicOrPartition
                | ErrorCode::NewLeaderElected,
            ) => return false,
            IsrDecision::Rejected(_) => return true,
        }
        let advanced = state.advance_high_watermark(&self.cluster);
        drop(state);
        match advanced {
            Ok(advanced) => self.on_high_watermark_moved(advanced),
            Err(error) => self.on_failure(&error),
        }
        self.waiters.changed();
        false
    }

    /// Returns true if `replica` is a follower of the partition.
    pub(super) fn is_replica(state: &PartitionState, replica: NodeId) -> bool {
        let assignment = &state.leadership.assignment;
        replica != assignment.leader && assignment.replicas.contains(&replica)
    }

    /// Returns the log if this replica is a follower in `leader_epoch`.
    pub(super) fn follower_log(
        state: &mut PartitionState,
        leader_epoch: LeaderEpoch,
    ) -> Option<&mut Log> {
        let follows = matches!(state.leadership.role, Role::Follower)
            && state.leadership.leader_epoch() == leader_epoch;
        state.log.as_mut().filter(|log| follows && !log.is_offline())
    }
}
