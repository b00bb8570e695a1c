//! The leader's state for a partition: follower progress and changes to the in-sync replica set
//! (ISR). This module performs no I/O.
//!
//! The leader proposes an ISR change, and the controller decides (KIP-497). Only one proposal is
//! pending at a time. Until the outcome is known, the high watermark is computed over the union of
//! the old and new sets: a joining replica is included immediately, and a leaving replica is still
//! included. Whichever set the controller ends up with, every member therefore has all committed
//! records.
//!
//! A proposal carries the leader epoch, the partition epoch and each member's broker epoch. The
//! controller can thus reject a proposal that is stale or that adds a replica which has since
//! restarted.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_ids::{BrokerEpoch, LeaderEpoch, NodeId, PartitionEpoch};
use ottla_time::MonotonicTime;

use super::PartitionRequest;
use super::leadership::Assignment;
use crate::watches::Watch;

/// A follower's progress, as reported by its fetches.
#[derive(Debug)]
pub(super) struct Follower {
    pub log_end: i64,
    pub log_start: i64,
    /// The broker epoch in the follower's fetch, or -1 if it sent none.
    pub broker_epoch: BrokerEpoch,
    fetched_at: MonotonicTime,
    caught_up_at: Option<MonotonicTime>,
    /// End of the leader's log at the last fetch.
    leader_end: i64,
    /// Set if the last fetch was at the end of the log, and its session has parked the partition.
    parked: Option<Arc<Watch>>,
}

impl Follower {
    /// Returns true if the follower was fully caught up within the last `lag_max`.
    pub(super) fn is_caught_up(
        &self,
        leader_end: i64,
        now: MonotonicTime,
        lag_max: Duration,
    ) -> bool {
        self.log_end >= leader_end
            || self.caught_up_at().is_some_and(|at| now.duration_since(at) <= lag_max)
    }

    fn fetched_at(&self) -> MonotonicTime {
        self.repeated_at().map_or(self.fetched_at, |at| at.max(self.fetched_at))
    }

    fn caught_up_at(&self) -> Option<MonotonicTime> {
        self.caught_up_at.max(self.repeated_at())
    }

    /// Returns the time of the session's last request while the partition was parked.
    fn repeated_at(&self) -> Option<MonotonicTime> {
        self.parked.as_deref().map(Watch::renewed_at)
    }
}

/// A follower's fetch. The fetch offset is the follower's log end offset.
#[derive(Clone, Copy, Debug)]
pub(super) struct FollowerFetch {
    pub replica: NodeId,
    pub broker_epoch: BrokerEpoch,
    pub log_end: i64,
    pub log_start: i64,
}

/// An ISR change proposed to the controller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IsrProposal {
    pub leader_epoch: LeaderEpoch,
    pub partition_epoch: PartitionEpoch,
    /// The members of the new ISR and the broker epochs from their fetches (-1 if unknown).
    pub brokers: Vec<(NodeId, BrokerEpoch)>,
    joining: Option<NodeId>,
}

/// The leader's state for one leader epoch.
#[derive(Debug)]
pub(super) struct LeaderState {
    /// Log end offset at the start of the epoch, or `None` if there is no log.
    pub epoch_start: Option<i64>,
    /// Start time of the epoch, at which in-sync followers are assumed to be caught up.
    pub started_at: MonotonicTime,
    followers: BTreeMap<NodeId, Follower>,
    proposal: Option<IsrProposal>,
}

impl LeaderState {
    pub(super) fn new(epoch_start: Option<i64>, started_at: MonotonicTime) -> Self {
        Self { epoch_start, started_at, followers: BTreeMap::new(), proposal: None }
    }

    /// Applies a metadata change within the leader epoch. A newer partition epoch resolves the
    /// pending proposal.
    pub(super) fn on_reassigned(&mut self, assignment: &Assignment) {
        self.followers.retain(|replica, _| assignment.replicas.contains(replica));
        self.proposal.take_if(|open| open.partition_epoch < assignment.partition_epoch);
    }

    /// Returns a follower's state, or `None` if it has not fetched yet.
    pub(super) fn follower(&self, replica: NodeId) -> Option<&Follower> {
        self.followers.get(&replica)
    }

    /// Returns the number of followers that have fetched.
    pub(super) fn follower_count(&self) -> usize {
        self.followers.len()
    }

    /// Returns the time of a follower's last fetch, or the start of the epoch if there was none.
    pub(super) fn last_heard_from(&self, replica: NodeId) -> MonotonicTime {
        self.followers.get(&replica).map_or(self.started_at, Follower::fetched_at)
    }

    /// Returns a follower's log start and end offsets and the time since it was last caught up.
    pub(super) fn progress(
        &self,
        replica: NodeId,
        now: MonotonicTime,
    ) -> Option<(i64, i64, Duration)> {
        let follower = self.followers.get(&replica)?;
        let caught_up_at = follower.caught_up_at().unwrap_or(self.started_at);
        Some((follower.log_start, follower.log_end, now.duration_since(caught_up_at)))
    }

    /// Forgets the progress of a follower's previous process. After a quick restart, the follower
    /// would otherwise count as caught up, and producers would wait until it had copied its backlog.
    pub(super) fn forget_if_restarted(&mut self, replica: NodeId, broker_epoch: BrokerEpoch) {
        if self.follower(replica).is_some_and(|known| known.broker_epoch < broker_epoch) {
            self.followers.remove(&replica);
        }
    }

    /// Records a fetch. A follower is caught up if it has reached the leader's log end offset,
    /// either now or as of its previous fetch. The second rule is needed because a follower never
    /// has the newest record under load.
    pub(super) fn record_fetch(
        &mut self,
        fetch: FollowerFetch,
        leader_end: i64,
        now: MonotonicTime,
    ) {
        let known = self.followers.get(&fetch.replica);
        let caught_up_at = match known {
            _ if fetch.log_end >= leader_end => Some(now),
            Some(known) if fetch.log_end >= known.leader_end => {
                known.caught_up_at().max(Some(known.fetched_at()))
            }
            known => known.and_then(Follower::caught_up_at),
        };
        let follower = Follower {
            log_end: fetch.log_end,
            log_start: fetch.log_start,
            broker_epoch: fetch.broker_epoch,
            fetched_at: now,
            caught_up_at,
            leader_end: known.map_or(leader_end, |known| known.leader_end.max(leader_end)),
            parked: None,
        };
        // This may be a late request from an abandoned session, which the current one must correct.
        let previous = self.followers.insert(fetch.replica, follower);
        if let Some(watch) = previous.and_then(|previous| previous.parked) {
            watch.trigger();
        }
    }

    /// Counts each renewal of `watch` as a fetch at the end of the log. Returns false if the
    /// follower's recorded progress does not come from `request`.
    pub(super) fn park(
        &mut self,
        replica: NodeId,
        request: &PartitionRequest,
        watch: &Arc<Watch>,
    ) -> bool {
        let Some(follower) = self.followers.get_mut(&replica) else { return false };
        let is_current = follower.parked.is_none()
            && follower.log_end == request.fetch_offset
            && follower.log_start == request.log_start_offset;
        if is_current {
            follower.parked = Some(Arc::clone(watch));
        }
        is_current
    }

    /// Returns the smallest log end offset among the in-sync replicas and the replicas accepted by
    /// `is_joining`. Returns `None` if an in-sync follower has not fetched yet.
    pub(super) fn replicated_end(
        &self,
        assignment: &Assignment,
        own_end: i64,
        is_joining: impl Fn(NodeId, &Follower) -> bool,
    ) -> Option<i64> {
        let mut reached = own_end;
        let others = assignment.replicas.iter().filter(|replica| **replica != assignment.leader);
        for replica in others {
            let counts = assignment.isr.contains(replica) || self.joining() == Some(*replica);
            match self.followers.get(replica) {
                None if counts => return None,
                Some(follower)
                    if follower.log_end < reached && (counts || is_joining(*replica, follower)) =>
                {
                    reached = follower.log_end;
                }
                _ => {}
            }
        }
        Some(reached)
    }

    /// Asserts that every follower in the maximal ISR has the records below `high_watermark`.
    pub(super) fn assert_replicated(&self, assignment: &Assignment, high_watermark: i64) {
        for replica in assignment.isr.iter().copied().chain(self.joining()) {
            if replica == assignment.leader || !assignment.replicas.contains(&replica) {
                continue;
            }
            let log_end = self.follower(replica).map(|follower| follower.log_end);
            assert!(
                log_end >= Some(high_watermark),
                "high watermark {high_watermark} is past in-sync replica {replica} at {log_end:?}"
            );
        }
    }

    /// Returns the replica that the pending proposal adds.
    pub(super) fn joining(&self) -> Option<NodeId> {
        self.proposal.as_ref().and_then(|proposal| proposal.joining)
    }

    pub(super) fn proposal(&self) -> Option<&IsrProposal> {
        self.proposal.as_ref()
    }

    /// Withdraws a proposal. Returns false if it is not the pending proposal.
    pub(super) fn withdraw(&mut self, proposal: &IsrProposal) -> bool {
        self.proposal.take_if(|open| open == proposal).is_some()
    }

    /// Proposes adding a follower that has reached both the high watermark and the start of this
    /// leader epoch. Until then, it might still have to truncate.
    pub(super) fn propose_expand(
        &mut self,
        assignment: &Assignment,
        replica: NodeId,
        high_watermark: i64,
        own_broker_epoch: BrokerEpoch,
    ) -> bool {
        let Some(follower) = self.followers.get(&replica) else { return false };
        let is_in_sync = follower.log_end >= high_watermark
            && self.epoch_start.is_some_and(|start| follower.log_end >= start);
        if self.proposal.is_some() || assignment.isr.contains(&replica) || !is_in_sync {
            return false;
        }
        let brokers = assignment.isr.iter().copied().chain([replica]);
        self.propose(assignment, brokers.collect(), Some(replica), own_broker_epoch);
        true
    }

    /// Proposes removing the followers that have not been caught up within the last `lag_max`, and
    /// returns them.
    pub(super) fn propose_shrink(
        &mut self,
        assignment: &Assignment,
        leader_end: i64,
        now: MonotonicTime,
        lag_max: Duration,
        own_broker_epoch: BrokerEpoch,
    ) -> Vec<NodeId> {
        if self.proposal.is_some() {
            return Vec::new();
        }
        let lags = |replica: &NodeId| {
            let follower = self.followers.get(replica);
            let has_all = follower.is_some_and(|follower| follower.log_end >= leader_end);
            let caught_up_at = follower.and_then(Follower::caught_up_at);
            !has_all && now.duration_since(caught_up_at.unwrap_or(self.started_at)) > lag_max
        };
        let others = assignment.isr.iter().filter(|replica| **replica != assignment.leader);
        let lagging: Vec<NodeId> = others.filter(|replica| lags(replica)).copied().collect();
        if !lagging.is_empty() {
            let brokers = assignment.isr.iter().filter(|replica| !lagging.contains(replica));
            self.propose(assignment, brokers.copied().collect(), None, own_broker_epoch);
        }
        lagging
    }

    /// Proposes an unchanged ISR, which like every proposal reports that the leader has recovered.
    /// Returns false if another proposal is pending.
    pub(super) fn propose_unchanged(
        &mut self,
        assignment: &Assignment,
        own_broker_epoch: BrokerEpoch,
    ) -> bool {
        let is_free = self.proposal.is_none();
        if is_free {
            self.propose(assignment, assignment.isr.clone(), None, own_broker_epoch);
        }
        is_free
    }

    fn propose(
        &mut self,
        assignment: &Assignment,
        brokers: Vec<NodeId>,
        joining: Option<NodeId>,
        own_broker_epoch: BrokerEpoch,
    ) {
        let Assignment { leader, isr, .. } = assignment;
        assert!(self.proposal.is_none(), "an ISR change is already pending: {:?}", self.proposal);
        assert!(
            brokers.contains(leader) || !isr.contains(leader),
            "the proposed ISR {brokers:?} removes leader {leader}"
        );
        assert!(
            brokers.iter().all(|broker| isr.contains(broker) != (joining == Some(*broker))),
            "the proposed ISR {brokers:?} must add exactly {joining:?} to {isr:?}"
        );
        let epoch = |broker: NodeId| match self.followers.get(&broker) {
            _ if broker == assignment.leader => own_broker_epoch,
            Some(follower) => follower.broker_epoch,
            None => BrokerEpoch::NONE,
        };
        self.proposal = Some(IsrProposal {
            leader_epoch: assignment.leader_epoch,
            partition_epoch: assignment.partition_epoch,
            brokers: brokers.into_iter().map(|broker| (broker, epoch(broker))).collect(),
            joining,
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LAG_MAX: Duration = Duration::from_secs(30);
    const OWN_EPOCH: BrokerEpoch = BrokerEpoch(5);

    fn assignment(isr: &[i32]) -> Assignment {
        Assignment {
            leader: NodeId(1),
            leader_epoch: LeaderEpoch(3),
            partition_epoch: PartitionEpoch(7),
            replicas: vec![NodeId(1), NodeId(2), NodeId(3)],
            isr: NodeId::from_wire(isr),
            has_eligible_replicas: false,
            is_recovering: false,
            mirror: None,
        }
    }

    fn at(seconds: u64) -> MonotonicTime {
        MonotonicTime(Duration::from_secs(seconds))
    }

    /// Simulates a fetch by `replica` at `log_end` while the leader's log ends at `leader_end`.
    fn fetch(
        leader_state: &mut LeaderState,
        replica: i32,
        log_end: i64,
        leader_end: i64,
        now: MonotonicTime,
    ) {
        let fetch = FollowerFetch {
            replica: NodeId(replica),
            broker_epoch: BrokerEpoch(9),
            log_end,
            log_start: 0,
        };
        leader_state.record_fetch(fetch, leader_end, now);
    }

    fn end(leader_state: &LeaderState, assignment: &Assignment) -> Option<i64> {
        leader_state.replicated_end(assignment, 100, |_, _| false)
    }

    #[test]
    fn newcomer_holds_the_high_watermark_back_before_it_is_in_sync() {
        let mut leader_state = LeaderState::new(Some(10), at(0));
        let alone = assignment(&[1]);
        fetch(&mut leader_state, 2, 50, 100, at(0));
        assert_eq!(end(&leader_state, &alone), Some(100));
        assert_eq!(
            leader_state.replicated_end(&alone, 100, |replica, _| replica == NodeId(2)),
            Some(50)
        );
        assert!(
            !leader_state.propose_expand(&alone, NodeId(2), 51, OWN_EPOCH),
            "behind the high watermark"
        );
        assert!(leader_state.propose_expand(&alone, NodeId(2), 50, OWN_EPOCH));
        assert_eq!(end(&leader_state, &alone), Some(50));
        let proposal = leader_state.proposal().expect("a proposal should be pending").clone();
        assert_eq!(proposal.brokers, [(NodeId(1), OWN_EPOCH), (NodeId(2), BrokerEpoch(9))]);
        fetch(&mut leader_state, 3, 100, 100, at(0));
        assert!(
            !leader_state.propose_expand(&alone, NodeId(3), 50, OWN_EPOCH),
            "one proposal at a time"
        );
        assert!(leader_state.withdraw(&proposal) && !leader_state.withdraw(&proposal));
        assert_eq!(end(&leader_state, &alone), Some(100));
    }

    #[test]
    fn replica_before_the_start_of_the_leader_epoch_is_not_in_sync() {
        let mut leader_state = LeaderState::new(Some(80), at(0));
        fetch(&mut leader_state, 2, 60, 100, at(0));
        assert!(!leader_state.propose_expand(&assignment(&[1]), NodeId(2), 50, OWN_EPOCH));
        fetch(&mut leader_state, 2, 80, 100, at(0));
        assert!(leader_state.propose_expand(&assignment(&[1]), NodeId(2), 50, OWN_EPOCH));
    }

    #[test]
    fn leaving_replica_counts_until_the_controller_agrees() {
        let mut leader_state = LeaderState::new(Some(0), at(0));
        let all = assignment(&[1, 2, 3]);
        assert_eq!(end(&leader_state, &all), None, "no follower has fetched");
        fetch(&mut leader_state, 2, 100, 100, at(10));
        fetch(&mut leader_state, 3, 20, 100, at(10));
        assert!(leader_state.propose_shrink(&all, 100, at(30), LAG_MAX, OWN_EPOCH).is_empty());
        assert_eq!(leader_state.propose_shrink(&all, 100, at(31), LAG_MAX, OWN_EPOCH), [NodeId(3)]);
        assert_eq!(end(&leader_state, &all), Some(20));
        let smaller = Assignment { partition_epoch: PartitionEpoch(8), ..assignment(&[1, 2]) };
        leader_state.on_reassigned(&smaller);
        assert_eq!((leader_state.proposal(), end(&leader_state, &smaller)), (None, Some(100)));
    }

    #[test]
    fn slow_replica_under_load_leaves_and_an_idle_one_stays() {
        let all = assignment(&[1, 2]);
        let mut leader_state = LeaderState::new(Some(0), at(0));
        fetch(&mut leader_state, 2, 100, 100, at(1));
        let idle = leader_state.propose_shrink(&all, 100, at(1000), LAG_MAX, OWN_EPOCH);
        assert!(idle.is_empty(), "the follower is fully caught up");
        // A follower stays in sync if each fetch reaches the leader's log end offset as of the
        // previous fetch.
        for second in 2..100 {
            let end = 100 * second;
            fetch(&mut leader_state, 2, end - 100, end, at(second as u64));
        }
        assert!(leader_state.propose_shrink(&all, 10_000, at(100), LAG_MAX, OWN_EPOCH).is_empty());
        // From now on it falls behind.
        for second in 100..140 {
            fetch(&mut leader_state, 2, 9_700, 100 * second, at(second as u64));
        }
        assert_eq!(
            leader_state.propose_shrink(&all, 14_000, at(140), LAG_MAX, OWN_EPOCH),
            [NodeId(2)]
        );
    }

    #[test]
    fn metadata_of_the_same_epoch_leaves_a_proposal_open() {
        let mut leader_state = LeaderState::new(Some(0), at(0));
        let alone = assignment(&[1]);
        fetch(&mut leader_state, 2, 100, 100, at(0));
        assert!(leader_state.propose_expand(&alone, NodeId(2), 100, OWN_EPOCH));
        leader_state.on_reassigned(&alone);
        assert_eq!(
            leader_state.joining(),
            Some(NodeId(2)),
            "the controller may have already accepted the proposal"
        );
    }
}
