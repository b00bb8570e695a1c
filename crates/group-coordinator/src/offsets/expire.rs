//! Expires offsets after `offsets.retention.minutes`, and deletes groups that have no members or
//! offsets left (KIP-211).
//!
//! The retention period starts when the group becomes empty, or at a later commit. For topics that
//! the members do not subscribe to, it starts at the last commit.
//!
//! Apache Kafka does not record when a consumer or streams group became empty. For such a group, the
//! period starts at the first check that finds it empty.

use ottla_state_machine::{Decision, Millis, Token};
use ottla_time::MonotonicMillis;

use super::OffsetAndMetadata;
use crate::coordinator::{GroupCoordinator, SoftStateUpdate};
use crate::group::{Group, GroupCounters, RetentionStart};
use crate::record::Record;
use crate::request::Response;

/// Maximum number of records per decision, because they are appended as one batch. Any remaining
/// work is rescheduled immediately.
const TOMBSTONES_MAX: usize = 1_000;

impl GroupCoordinator {
    /// Runs the periodic check ahead of schedule.
    pub(crate) fn expire_offsets_now(&self, token: Token, now: MonotonicMillis) -> Decision<Self> {
        // The first check also starts the timers of a loaded coordinator, so it cannot be skipped.
        if self.started_at().is_none() {
            return Decision::answer(token, Response::OffsetsExpired { has_more: true });
        }
        let decision = self.expire_offsets(now);
        let has_more = decision.records.len() >= TOMBSTONES_MAX;
        decision.and_answer(token, Response::OffsetsExpired { has_more })
    }

    pub(crate) fn expire_offsets(&self, now: MonotonicMillis) -> Decision<Self> {
        let mut decision = Decision::nothing();
        let wall_time = self.wall_time(now);
        let mut counters = GroupCounters::default();
        let may_expire = |group: &&Group| match group {
            Group::Classic(_) | Group::Consumer(_) | Group::Streams(_) => true,
            // A share group also has state in the share coordinators, so it must be deleted
            // explicitly.
            Group::Share(_) => false,
        };
        for group in self.groups().filter(may_expire) {
            let before = decision.records.len();
            let has_finished = self.expire_offsets_of(group, wall_time, &mut decision.records);
            counters.offset_expirations += (decision.records.len() - before) as u64;
            if decision.records.len() >= TOMBSTONES_MAX {
                decision.touches.extend(SoftStateUpdate::add_counters(counters));
                decision.touches.push(SoftStateUpdate::check_offsets_at(now));
                return decision;
            }
            if has_finished && group.is_empty() {
                decision.records.extend(self.group_tombstones(group));
                decision.touches.push(SoftStateUpdate::forget_history(group.id()));
            } else {
                decision.records.extend(group.start_retention(wall_time));
            }
        }
        decision.touches.extend(SoftStateUpdate::add_counters(counters));
        decision.touches.push(SoftStateUpdate::check_offsets_at(self.next_check_after(now)));
        decision
    }

    /// Adds tombstones for expired offsets. Returns true if that leaves the group with no offsets.
    fn expire_offsets_of(
        &self,
        group: &Group,
        wall_time: Millis,
        records: &mut Vec<Record>,
    ) -> bool {
        let pending = self.offsets().pending();
        let mut has_finished = pending.for_group(group.id()).next().is_none();
        let Some(topics) = self.offsets().for_group(group.id()) else { return has_finished };
        let Some(expiry) = group.offset_expiry() else { return false };
        for (topic, partitions) in topics {
            if group.is_subscribed_to(topic) {
                has_finished = false;
                continue;
            }
            for (partition, committed) in partitions {
                if records.len() >= TOMBSTONES_MAX {
                    return false;
                }
                let is_pending = pending.has(group.id(), topic, *partition);
                if !is_pending && wall_time >= self.expires_at(committed, expiry) {
                    records.push(Record::offset_tombstone(group.id(), topic, *partition));
                } else {
                    has_finished = false;
                }
            }
        }
        has_finished
    }

    /// Returns the wall-clock time at which an unused offset expires.
    pub(crate) fn expires_at(
        &self,
        committed: &OffsetAndMetadata,
        expiry: RetentionStart,
    ) -> Millis {
        let unused_since = match expiry {
            RetentionStart::SinceEmpty(at) => at.max(committed.committed_at),
            RetentionStart::SinceCommit => committed.committed_at,
        };
        let usual = unused_since.saturating_add(self.config().offsets_retention_ms());
        committed.expires_at().unwrap_or(usual)
    }
}
