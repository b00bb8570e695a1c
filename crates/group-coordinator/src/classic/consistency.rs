//! The invariants of a classic group.

use super::protocols::SupportedProtocols;
use super::{ClassicGroup, ClassicGroupState};

impl ClassicGroup {
    /// Checks that the state, the indexes and the counters match the members.
    pub(crate) fn check_consistency(&self) -> Result<(), String> {
        let has_leader = self.leader.as_ref().is_some_and(|id| self.members.contains_key(id));
        let is_valid_state = match self.state {
            ClassicGroupState::Empty => self.members.is_empty(),
            ClassicGroupState::PreparingRebalance => true,
            ClassicGroupState::CompletingRebalance | ClassicGroupState::Stable => has_leader,
        };
        if !is_valid_state {
            return Err(format!("the state does not match the members: {self:?}"));
        }
        let mut supported = SupportedProtocols::default();
        let mut awaiting_joins = 0;
        for member in self.members() {
            supported.add(member);
            awaiting_joins += usize::from(member.awaiting_join.is_some());
            if let Some(instance_id) = &member.instance_id
                && self.static_members.get(instance_id) != Some(&member.id)
            {
                return Err(format!("{} does not own its instance ID {instance_id}", member.id));
            }
        }
        if self.supported != supported || self.awaiting_joins != awaiting_joins {
            return Err(format!("the counters do not match the members: {self:?}"));
        }
        Ok(())
    }
}
