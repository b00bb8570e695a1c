//! A simulated client that uses the classic protocol.

use std::collections::BTreeMap;

use ottla_state_machine::Token;
use ottla_time::MonotonicMillis;
use ottla_wire::messages::JoinGroupRequest;
use ottla_wire::records::ProducerIdAndEpoch;

use super::commits::Transaction;
use crate::harness::join_request;

/// The client's membership state.
#[derive(Clone, Debug)]
pub(super) enum Phase {
    Out,
    Joining(Token),
    Joined { generation: i32, members: Vec<String> },
    Syncing { token: Token, generation: i32 },
    Working { generation: i32, positions: BTreeMap<i32, i64> },
}

#[derive(Debug)]
pub(super) struct ClassicClient {
    /// A static member's group instance ID. Two clients with the same ID fence each other.
    pub(super) instance: Option<String>,
    pub(super) member_id: String,
    pub(super) phase: Phase,
    pub(super) asleep_until: MonotonicMillis,
    /// Set once the client has been fenced and its application has stopped.
    pub(super) is_dead: bool,
    pub(super) join_version: i16,
    /// The producer for the next transaction.
    pub(super) producer: ProducerIdAndEpoch,
    pub(super) transaction: Option<Transaction>,
}

impl ClassicClient {
    pub(super) fn new(index: i64, instance: Option<String>, join_version: i16) -> Self {
        Self {
            instance,
            member_id: String::new(),
            phase: Phase::Out,
            asleep_until: MonotonicMillis::ZERO,
            is_dead: false,
            join_version,
            producer: ProducerIdAndEpoch { producer_id: 1_000 + index, producer_epoch: 0 },
            transaction: None,
        }
    }

    pub(super) fn join_request(&self) -> JoinGroupRequest {
        let mut request = join_request(&self.member_id);
        request.rebalance_timeout_ms = 20_000;
        request.group_instance_id.clone_from(&self.instance);
        request
    }

    /// Returns the identity that owns the assignment. A static member keeps it when its member ID
    /// changes.
    pub(super) fn owner(&self) -> String {
        self.instance.clone().unwrap_or_else(|| self.member_id.clone())
    }

    pub(super) fn forget_membership(&mut self) {
        self.member_id.clear();
        self.phase = Phase::Out;
    }
}
