//! The state of a member. All of it is hard state, stored in a member metadata record and a current
//! assignment record.

use super::{GroupEpoch, MemberDetails};
use crate::request::Caller;

/// A member's reconciliation state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MemberState {
    /// The member has its target assignment.
    Stable,
    /// The member must revoke partitions or tasks first.
    Unrevoked,
    /// The member is waiting for partitions or tasks that other members have not yet revoked.
    Unreleased,
    /// Written by a newer version.
    Unknown(i8),
}

impl MemberState {
    /// Decodes a state. The codes are consecutive and start at `stable`, which depends on the group
    /// type.
    pub(crate) fn from_code(code: i8, stable: i8) -> Self {
        match code.checked_sub(stable) {
            Some(0) => Self::Stable,
            Some(1) => Self::Unrevoked,
            Some(2) => Self::Unreleased,
            _ => Self::Unknown(code),
        }
    }

    /// The inverse of [`MemberState::from_code`].
    pub(crate) fn code(self, stable: i8) -> i8 {
        match self {
            Self::Stable => stable,
            Self::Unrevoked => stable + 1,
            Self::Unreleased => stable + 2,
            Self::Unknown(code) => code,
        }
    }
}

/// A group member. Members of share groups are never static and never revoke partitions.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Member<D: MemberDetails> {
    pub(crate) id: String,
    pub(crate) instance_id: Option<String>,
    pub(crate) rack_id: Option<String>,
    pub(crate) client_id: String,
    pub(crate) client_host: String,
    pub(crate) rebalance_timeout_ms: i32,
    pub(crate) details: D,
    pub(crate) epoch: GroupEpoch,
    pub(crate) previous_epoch: GroupEpoch,
    pub(crate) state: MemberState,
    pub(crate) assigned: D::Owned,
    /// Partitions or tasks pending revocation, which the member still owns.
    pub(crate) revoking: D::Owned,
}

impl<D: MemberDetails> Member<D> {
    /// Creates a member with only an ID.
    pub(crate) fn new(id: String) -> Self {
        Self {
            id,
            instance_id: None,
            rack_id: None,
            client_id: String::new(),
            client_host: String::new(),
            rebalance_timeout_ms: -1,
            details: D::default(),
            epoch: GroupEpoch::JOIN,
            previous_epoch: D::INITIAL_PREVIOUS_EPOCH,
            state: MemberState::Stable,
            assigned: D::Owned::default(),
            revoking: D::Owned::default(),
        }
    }

    pub(crate) fn uses_classic_protocol(&self) -> bool {
        self.details.uses_classic_protocol()
    }

    pub(crate) fn is_reconciled_to(&self, target_epoch: GroupEpoch) -> bool {
        self.state == MemberState::Stable && self.epoch == target_epoch
    }

    /// Copies the client's identity from a request. IDs that the request omits are unchanged.
    pub(crate) fn update_client(
        &mut self,
        caller: &Caller,
        instance_id: Option<&str>,
        rack_id: Option<&str>,
    ) {
        if let Some(instance_id) = instance_id {
            self.instance_id = Some(instance_id.to_owned());
        }
        if let Some(rack_id) = rack_id {
            self.rack_id = Some(rack_id.to_owned());
        }
        self.client_id.clone_from(&caller.client_id);
        self.client_host.clone_from(&caller.client_host);
    }

    /// Copies the rebalance timeout from a request. A value of -1 leaves it unchanged.
    pub(crate) fn update_rebalance_timeout(&mut self, timeout_ms: i32) {
        if timeout_ms != -1 {
            self.rebalance_timeout_ms = timeout_ms;
        }
    }
}
