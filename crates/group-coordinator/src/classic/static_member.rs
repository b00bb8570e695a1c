//! Static member restarts (KIP-345). A member that joins with a known instance ID replaces the
//! previous owner of that ID.

use ottla_wire::ErrorCode;
use ottla_wire::messages::{JoinGroupResponse, SyncGroupResponse};

use super::join::Join;
use super::rebalance::{failed_join, failed_sync};
use super::{ClassicGroupState, Draft, Member};
use crate::group::CauseKind;

/// First version in which the response can tell the leader to keep the assignment (KIP-814).
const FIRST_VERSION_WITH_SKIPPED_ASSIGNMENT: i16 = 9;

impl Draft<'_> {
    /// Replaces member `old_id` with the joining member. A stable group does not rebalance unless
    /// the members would now select a different protocol.
    pub(super) fn replace_static_member(&mut self, join: &Join, old_id: &str, new_id: String) {
        let former_leader = self.group.leader.clone();
        self.swap_static_member(join, old_id, new_id.clone());
        let skips_rebalance = self.group.state == ClassicGroupState::Stable
            && self.group.choose_protocol() == self.group.protocol;
        if !skips_rebalance {
            self.add_member_cause(CauseKind::MemberReplaced, &new_id, join.reason());
        }
        match self.group.state {
            ClassicGroupState::Stable if skips_rebalance => {
                self.return_to_generation(join, &new_id, former_leader);
            }
            ClassicGroupState::Stable => self.rebalance(),
            // The leader's join response may have listed the old member ID, in which case the new
            // member would be assigned nothing.
            ClassicGroupState::CompletingRebalance => self.prepare_rebalance(),
            ClassicGroupState::PreparingRebalance | ClassicGroupState::Empty => {
                self.try_complete_join()
            }
        }
    }

    fn swap_static_member(&mut self, join: &Join, old_id: &str, new_id: String) {
        let Some(old) = self.group.take(old_id) else { return };
        self.fence(&old);
        let session_deadline = Some(self.deadline_after(old.session_timeout_ms));
        let mut member = Member {
            id: new_id.clone(),
            is_new: false,
            session_deadline,
            awaiting_join: Some(join.waiting),
            awaiting_sync: None,
            ..old
        };
        member.rejoin(join.caller, join.request);
        if self.group.is_leader(old_id) {
            self.group.leader = Some(new_id.clone());
        }
        if self.group.pending_syncs.remove(old_id).is_some() {
            self.group.pending_syncs.insert(new_id);
        }
        self.group.insert(member);
    }

    /// Fails any requests that are still pending under the old member ID.
    fn fence(&mut self, old: &Member) {
        if let Some(waiting) = old.awaiting_join {
            let response = JoinGroupResponse {
                protocol_name: None,
                ..failed_join(&old.id, ErrorCode::FencedInstanceId)
            };
            self.respond_to_join(waiting, response);
        }
        if let Some(waiting) = old.awaiting_sync {
            let response = SyncGroupResponse { ..failed_sync(ErrorCode::FencedInstanceId) };
            self.respond_to_sync(waiting, response);
        }
    }

    fn return_to_generation(&mut self, join: &Join, new_id: &str, former_leader: Option<String>) {
        self.group.update(new_id, |member| member.awaiting_join = None);
        self.write_group();
        let mut response = self.group.join_success(new_id);
        if join.caller.api_version >= FIRST_VERSION_WITH_SKIPPED_ASSIGNMENT {
            response.skip_assignment = self.group.is_leader(new_id);
        } else {
            // An older client would compute an assignment if it were named as the leader, so return
            // the previous leader's ID.
            response.leader = former_leader.unwrap_or_default();
            response.members = Vec::new();
        }
        self.respond_to_join(join.waiting, response);
    }
}
