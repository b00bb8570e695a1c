//! Errors returned for requests to consumer, share and streams groups.

use ottla_wire::ErrorCode;

use super::{GroupEpoch, Member, Protocol};

/// An error code with a message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct GroupError {
    pub code: ErrorCode,
    pub message: String,
}

impl GroupError {
    pub(crate) fn new(code: ErrorCode, message: impl Into<String>) -> Self {
        Self { code, message: message.into() }
    }

    /// `subject` is the start of the message, which Kafka words differently for each request.
    pub(crate) fn not_found(subject: &str, group_id: &str) -> Self {
        Self::new(ErrorCode::GroupIdNotFound, format!("{subject} {group_id} not found."))
    }

    pub(crate) fn wrong_type<P: Protocol>(group_id: &str) -> Self {
        let message = format!("Group {group_id} is not a {} group.", P::NAME);
        Self::new(ErrorCode::GroupIdNotFound, message)
    }

    pub(crate) fn unknown_member(group_id: &str, member_id: &str) -> Self {
        let message = format!("Member {member_id} is not a member of group {group_id}.");
        Self::new(ErrorCode::UnknownMemberId, message)
    }

    pub(super) fn fenced_epoch<P: Protocol>(
        member: &Member<P::Details>,
        received: GroupEpoch,
    ) -> Self {
        let known = member.epoch;
        let order = if received > known { "greater" } else { "smaller" };
        let previous = if P::REPORTS_PREVIOUS_EPOCH && received < known {
            format!(", and it does not match the previous member epoch ({})", member.previous_epoch)
        } else {
            String::new()
        };
        let message = format!(
            "The {} group member has a {order} member epoch ({received}) than the one known by the \
             group coordinator ({known}){previous}. The member must abandon all its partitions and \
             rejoin.",
            P::NAME
        );
        Self::new(ErrorCode::FencedMemberEpoch, message)
    }
}
