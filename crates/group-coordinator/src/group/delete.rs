//! Handles DeleteGroups, which deletes empty groups and all their offsets.

use std::collections::BTreeSet;

use ottla_state_machine::{Decision, Token};
use ottla_time::MonotonicMillis;
use ottla_wire::ErrorCode;
use ottla_wire::messages::delete_groups_response::DeletableGroupResult;
use ottla_wire::messages::{DeleteGroupsRequest, DeleteGroupsResponse};

use super::Group;
use crate::coordinator::{GroupCoordinator, SoftStateUpdate};
use crate::record::Record;
use crate::request::Response;

impl GroupCoordinator {
    pub(crate) fn delete_groups(
        &self,
        token: Token,
        request: &DeleteGroupsRequest,
        now: MonotonicMillis,
    ) -> Decision<Self> {
        if let [group_id] = &request.groups_names[..]
            && let Some(Group::Share(group)) = self.group(group_id)
            && group.is_empty()
            && let Some(decision) = self.delete_share_state(token, group, now)
        {
            return decision;
        }
        let mut decision = Decision::nothing();
        let mut results: Vec<DeletableGroupResult> = Vec::new();
        let mut seen = BTreeSet::new();
        for group_id in &request.groups_names {
            if !seen.insert(group_id) {
                continue;
            }
            let error = match self.group(group_id) {
                None => ErrorCode::GroupIdNotFound,
                Some(group) if !group.is_empty() => ErrorCode::NonEmptyGroup,
                Some(group) => {
                    decision.records.extend(self.offsets().tombstones_of(group_id));
                    decision.records.extend(self.group_tombstones(group));
                    decision.touches.push(SoftStateUpdate::forget_history(group_id));
                    ErrorCode::None
                }
            };
            results.push(DeletableGroupResult {
                group_id: group_id.clone(),
                error_code: error.code(),
                ..DeletableGroupResult::default()
            });
        }
        let response = DeleteGroupsResponse { results, ..DeleteGroupsResponse::default() };
        decision.and_answer(token, Response::DeleteGroups(response))
    }

    /// Returns the tombstones for a group that has no members or offsets. They also delete any
    /// streams group that it shadows, which would otherwise reappear with stale members.
    pub(crate) fn group_tombstones(&self, group: &Group) -> Vec<Record> {
        let mut tombstones = match group {
            Group::Classic(group) => vec![Record::group_tombstone(&group.id)],
            Group::Consumer(group) => group.tombstones(),
            Group::Share(group) => group.tombstones(),
            Group::Streams(group) => group.tombstones(),
        };
        if let Some(Group::Streams(shadowed)) = self.shadowed(group.id()) {
            tombstones.extend(shadowed.tombstones());
        }
        tombstones
    }
}
