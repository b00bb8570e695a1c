//! Rebalances and session timeouts on request, for the control interface of a test cluster. No
//! Kafka API leads here.

use ottla_state_machine::{Decision, Token};
use ottla_time::MonotonicMillis;
use ottla_wire::ErrorCode;

use super::{CauseKind, Group};
use crate::coordinator::GroupCoordinator;
use crate::modern::{Draft, ModernGroup, Protocol, TopicProtocol};
use crate::request::Response;

/// The reason that the rebalance history shows.
pub(crate) const REQUESTED: &str = "requested through the test cluster's control interface";

/// An event that is forced on a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Disruption {
    /// Starts a rebalance, as a joining member would.
    Rebalance,
    /// Removes every member, as if its session had timed out.
    ExpireMembers,
}

impl GroupCoordinator {
    /// Responds with `GROUP_ID_NOT_FOUND` if the group does not exist, and with
    /// `UNKNOWN_MEMBER_ID` if it has no members.
    pub(crate) fn disrupt(
        &self,
        token: Token,
        group_id: &str,
        disruption: Disruption,
        now: MonotonicMillis,
    ) -> Decision<Self> {
        let reject = |code| Decision::answer(token, Response::Disrupted(Err(code)));
        let decision = match (self.group(group_id), disruption) {
            (None, _) => return reject(ErrorCode::GroupIdNotFound),
            (Some(group), _) if group.is_empty() => return reject(ErrorCode::UnknownMemberId),
            (Some(group), Disruption::Rebalance) => self.force_rebalance(group, now),
            (Some(group), Disruption::ExpireMembers) => self.expire_members(group, now),
        };
        decision.and_answer(token, Response::Disrupted(Ok(())))
    }

    fn force_rebalance(&self, group: &Group, now: MonotonicMillis) -> Decision<Self> {
        match group {
            Group::Classic(group) => self.rebalance_classic_group(group, now),
            Group::Consumer(group) => self.bump_epoch_of(group, now),
            Group::Share(group) => self.bump_epoch_of(group, now),
            Group::Streams(group) => self.rebalance_streams_group(group, now),
        }
    }

    fn bump_epoch_of<P: TopicProtocol>(
        &self,
        group: &ModernGroup<P>,
        now: MonotonicMillis,
    ) -> Decision<Self> {
        let mut draft = Draft::new(self, now, group.clone());
        draft.add_cause(CauseKind::MemberJoined, REQUESTED);
        draft.bump_epoch();
        draft.into_decision()
    }

    fn expire_members(&self, group: &Group, now: MonotonicMillis) -> Decision<Self> {
        match group {
            Group::Classic(group) => self.expire_classic_members(group, now),
            Group::Consumer(group) => self.expire_consumer_group(&timed_out(group, now), now),
            Group::Share(group) => self.expire_share_group(&timed_out(group, now), now),
            Group::Streams(group) => self.expire_streams_group(&timed_out(group, now), now),
        }
    }
}

/// Returns a copy of the group in which every session ends at `now`.
fn timed_out<P: Protocol>(group: &ModernGroup<P>, now: MonotonicMillis) -> ModernGroup<P> {
    let mut copy = group.clone();
    for member_id in group.members.keys() {
        copy.soft.set(member_id, |timers| timers.session = Some(now));
    }
    copy
}
