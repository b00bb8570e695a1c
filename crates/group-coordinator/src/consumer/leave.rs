//! Handles members that leave permanently, leave temporarily or time out.

use std::collections::BTreeSet;

use ottla_state_machine::{Decision, Token};
use ottla_time::MonotonicMillis;
use ottla_wire::messages::{ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse};

use super::state::{Consumer, ConsumerGroup, Draft};
use crate::coordinator::GroupCoordinator;
use crate::group::CauseKind;
use crate::modern::{GroupEpoch, GroupError};
use crate::request::Response;

impl GroupCoordinator {
    pub(super) fn leave_consumer_group(
        &self,
        token: Token,
        request: &ConsumerGroupHeartbeatRequest,
        now: MonotonicMillis,
    ) -> Result<Decision<Self>, GroupError> {
        let group = self.modern_group::<Consumer>(&request.group_id)?;
        let member = group.known_member(&request.member_id, request.instance_id.as_deref())?;
        let mut draft = Draft::new(self, now, group.clone());
        let response = ConsumerGroupHeartbeatResponse {
            member_id: Some(request.member_id.clone()),
            member_epoch: request.member_epoch,
            ..ConsumerGroupHeartbeatResponse::default()
        };
        let response = Response::ConsumerGroupHeartbeat(response);
        if request.instance_id.is_some()
            && GroupEpoch(request.member_epoch) == GroupEpoch::LEAVE_STATIC
        {
            draft.leave_temporarily(member, member.reserved());
            return Ok(draft.into_decision().and_answer(token, response));
        }
        draft.add_member_cause(CauseKind::MemberLeft, member, "");
        Ok(draft.decide_removal([member.id.clone()].into()).and_answer(token, response))
    }

    /// Handles a group's expired deadlines.
    pub(crate) fn expire_consumer_group(
        &self,
        group: &ConsumerGroup,
        now: MonotonicMillis,
    ) -> Decision<Self> {
        let mut draft = Draft::new(self, now, group.clone());
        let overdue = draft.expire_timers();
        if draft.group.soft.take_scheduled(now) {
            draft.resolve();
        }
        draft.group.soft.recompute_deadline();
        draft.decide_removal(overdue)
    }
}

impl Draft<'_> {
    /// Returns the decision that removes the given members. The group is downgraded if only classic
    /// members remain.
    pub(super) fn decide_removal(
        mut self,
        leaving: BTreeSet<String>,
    ) -> Decision<GroupCoordinator> {
        if leaving.is_empty() {
            return self.into_decision();
        }
        if self.may_downgrade(&leaving) {
            return self.downgrade_without(&leaving);
        }
        self.fence(&leaving);
        self.into_decision()
    }

    fn fence(&mut self, leaving: &BTreeSet<String>) {
        let regexes = self.group.details.regexes.clone();
        self.remove_members(leaving, |draft| {
            for regex in regexes.keys() {
                draft.forget_regex_if_unused(regex);
            }
            draft.bump_epoch();
        });
    }
}
