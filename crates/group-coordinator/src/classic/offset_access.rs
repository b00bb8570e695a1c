//! Rules for committing, deleting and expiring a classic group's offsets.

use ottla_state_machine::Answer;
use ottla_wire::ErrorCode;
use ottla_wire::messages::{OffsetCommitRequest, TxnOffsetCommitRequest};

use super::rebalance::{failed_join, failed_sync, join_reply};
use super::{ClassicGroup, ClassicGroupState, Member};
use crate::group::RetentionStart;
use crate::request::Response;

impl ClassicGroup {
    /// Validates and returns the member that sent an OffsetCommit request. Returns `None` for a
    /// client that commits without being a member.
    ///
    /// # Errors
    /// The error applies to every partition in the commit.
    pub(crate) fn validate_commit(
        &self,
        request: &OffsetCommitRequest,
    ) -> Result<Option<&Member>, ErrorCode> {
        let generation = request.generation_id_or_member_epoch;
        let instance_id = request.group_instance_id.as_deref();
        if generation < 0 && self.state == ClassicGroupState::Empty {
            return Ok(None);
        }
        if generation < 0 && request.member_id.is_empty() && instance_id.is_none() {
            return Err(ErrorCode::UnknownMemberId);
        }
        let member = self.validate_member(&request.member_id, instance_id)?;
        if generation != self.generation {
            return Err(ErrorCode::IllegalGeneration);
        }
        match self.state {
            // The member has joined but not yet synced. The error must imply neither that it has
            // lost its partitions nor that it can keep them.
            ClassicGroupState::CompletingRebalance => Err(ErrorCode::RebalanceInProgress),
            ClassicGroupState::Empty => Ok(None),
            ClassicGroupState::PreparingRebalance | ClassicGroupState::Stable => Ok(Some(member)),
        }
    }

    /// Validates the member in a TxnOffsetCommit request. Older producers do not specify a member.
    ///
    /// # Errors
    /// The error applies to every partition in the commit.
    pub(crate) fn validate_transactional_commit(
        &self,
        request: &TxnOffsetCommitRequest,
    ) -> Result<(), ErrorCode> {
        let generation = request.generation_id_or_member_epoch;
        let instance_id = request.group_instance_id.as_deref();
        let is_anonymous = generation < 0 && request.member_id.is_empty() && instance_id.is_none();
        if is_anonymous || generation < 0 && self.state == ClassicGroupState::Empty {
            return Ok(());
        }
        self.validate_member(&request.member_id, instance_id)?;
        if generation == self.generation { Ok(()) } else { Err(ErrorCode::IllegalGeneration) }
    }

    /// Checks that OffsetDelete is allowed. An active group of consumers allows it for topics that
    /// the group does not subscribe to.
    ///
    /// # Errors
    /// Returns `NON_EMPTY_GROUP` if the group has members whose subscriptions the coordinator
    /// cannot parse.
    pub(crate) fn validate_offset_delete(&self) -> Result<(), ErrorCode> {
        match self.state {
            ClassicGroupState::Empty => Ok(()),
            _ if self.uses_consumer_protocol() => Ok(()),
            _ => Err(ErrorCode::NonEmptyGroup),
        }
    }

    /// Returns when the retention period starts for offsets of unsubscribed topics, or `None` while
    /// the subscriptions are unknown.
    pub(crate) fn offset_expiry(&self) -> Option<RetentionStart> {
        match self.state {
            ClassicGroupState::Empty => Some(
                self.state_since.map_or(RetentionStart::SinceCommit, RetentionStart::SinceEmpty),
            ),
            _ if self.protocol_type.is_none() => Some(RetentionStart::SinceCommit),
            ClassicGroupState::Stable if self.subscribed.is_some() => {
                Some(RetentionStart::SinceCommit)
            }
            _ => None,
        }
    }

    /// Fails all pending JoinGroup and SyncGroup requests.
    pub(crate) fn fail_pending(&self, error: ErrorCode) -> impl Iterator<Item = Answer<Response>> {
        self.members().flat_map(move |member| {
            let join = member
                .awaiting_join
                .map(|waiting| join_reply(waiting, failed_join(&member.id, error)));
            let sync = member.awaiting_sync.map(|waiting| Answer {
                token: waiting.token,
                response: Response::SyncGroup(failed_sync(error)),
            });
            join.into_iter().chain(sync)
        })
    }
}
