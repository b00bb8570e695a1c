//! Reconciles a member with its target assignment.
//!
//! The member first revokes the partitions that are not in its target. It stays in its current
//! epoch, in state `Unrevoked`, until it no longer reports owning them. It then advances to the
//! assignment epoch and receives the target partitions that no other member owns. If some are still
//! owned, it waits in state `Unreleased` and receives them on later heartbeats.
//!
//! A partition pending revocation still belongs to its old owner, so two members never own it at
//! the same time.

use std::collections::BTreeSet;

use ottla_wire::messages::consumer_group_heartbeat_request::TopicPartitions;
use ottla_wire::{ErrorCode, Uuid};

use super::state::{Member, OwnedPartitions};
use crate::modern::{Assignment, GroupEpoch, GroupError, MemberState};

/// The input for reconciling a member.
pub(super) struct Reconciliation<'a, IsTaken> {
    pub(super) target_epoch: GroupEpoch,
    pub(super) target: &'a Assignment,
    pub(super) subscribed: &'a BTreeSet<Uuid>,
    pub(super) has_subscription_changed: bool,
    /// The partitions that the member reports owning, or `None` if the request omits them.
    pub(super) claimed: Option<&'a [TopicPartitions]>,
    /// Returns true if another member owns the partition.
    pub(super) is_owned_by_other: IsTaken,
}

impl<IsTaken: Fn(Uuid, i32) -> bool> Reconciliation<'_, IsTaken> {
    /// Returns the member's next state, which is unchanged if there is nothing to do.
    pub(super) fn reconcile(&self, member: &Member) -> Result<Member, GroupError> {
        match member.state {
            MemberState::Stable if member.epoch != self.target_epoch => {
                Ok(self.next_step(member, member.epoch))
            }
            MemberState::Stable => Ok(self.revoke_unsubscribed(member)),
            MemberState::Unrevoked if self.claims_any_of(&member.revoking) => {
                Ok(self.revoke_unsubscribed(member))
            }
            MemberState::Unrevoked | MemberState::Unreleased => {
                Ok(self.next_step(member, member.epoch))
            }
            MemberState::Unknown(_) if self.claimed.is_some_and(<[_]>::is_empty) => {
                Ok(self.next_step(member, self.target_epoch))
            }
            MemberState::Unknown(_) => Err(GroupError::new(
                ErrorCode::FencedMemberEpoch,
                "The consumer group member is in a unknown state. The member must abandon all its partitions \
                 and rejoin.",
            )),
        }
    }

    /// Returns true if the member reports owning any of these partitions, or did not report its
    /// partitions.
    fn claims_any_of(&self, owned: &OwnedPartitions) -> bool {
        let Some(claimed) = self.claimed else { return true };
        claimed.iter().any(|topic| {
            owned.get(&topic.topic_id).is_some_and(|partitions| {
                topic.partitions.iter().any(|partition| partitions.contains_key(partition))
            })
        })
    }

    /// Revokes the partitions of topics that the member has unsubscribed from, even without a new
    /// target assignment.
    fn revoke_unsubscribed(&self, member: &Member) -> Member {
        let mut next = member.clone();
        if !self.has_subscription_changed {
            return next;
        }
        let gone = |topic: &Uuid| !self.subscribed.contains(topic);
        for topic in member.assigned.keys().filter(|topic| gone(topic)) {
            if let Some(partitions) = next.assigned.remove(topic) {
                next.revoking.entry(*topic).or_default().extend(partitions);
            }
        }
        if next.assigned.len() == member.assigned.len() {
            return next;
        }
        next.previous_epoch = next.epoch;
        if self.claims_any_of(&next.revoking) {
            next.state = MemberState::Unrevoked;
        } else {
            // The member revoked the partitions before being asked to.
            next.revoking.clone_from(&member.revoking);
        }
        next
    }

    fn next_step(&self, member: &Member, epoch: GroupEpoch) -> Member {
        let mut kept = OwnedPartitions::new();
        let mut revoked = OwnedPartitions::new();
        for (topic, partitions) in &member.assigned {
            for (partition, since) in partitions {
                let side =
                    if self.is_in_target(*topic, *partition) { &mut kept } else { &mut revoked };
                side.entry(*topic).or_default().insert(*partition, *since);
            }
        }
        if !revoked.is_empty() && self.claims_any_of(&revoked) {
            return Member {
                state: MemberState::Unrevoked,
                previous_epoch: member.epoch,
                epoch,
                assigned: kept,
                revoking: revoked,
                ..member.clone()
            };
        }
        let mut waits = false;
        for (topic, partitions) in
            self.target.iter().filter(|(topic, _)| self.subscribed.contains(topic))
        {
            for partition in partitions {
                if kept.get(topic).is_some_and(|kept| kept.contains_key(partition)) {
                    continue;
                }
                if (self.is_owned_by_other)(*topic, *partition) {
                    waits = true;
                } else {
                    kept.entry(*topic).or_default().insert(*partition, self.target_epoch);
                }
            }
        }
        Member {
            state: if waits { MemberState::Unreleased } else { MemberState::Stable },
            previous_epoch: member.epoch,
            epoch: self.target_epoch,
            assigned: kept,
            revoking: OwnedPartitions::new(),
            ..member.clone()
        }
    }

    fn is_in_target(&self, topic: Uuid, partition: i32) -> bool {
        self.subscribed.contains(&topic)
            && self.target.get(&topic).is_some_and(|partitions| partitions.contains(&partition))
    }
}
