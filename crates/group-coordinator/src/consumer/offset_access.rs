//! Validates offset commits and fetches for a consumer group, and builds the group's tombstones.

use std::sync::Arc;

use ottla_time::MonotonicMillis;
use ottla_wire::{ErrorCode, Uuid};

use super::draft::Draft;
use super::state::ConsumerGroup;
use super::state::Member;
use crate::coordinator::GroupCoordinator;
use crate::record::Record;

/// First OffsetCommit version that supports the consumer protocol.
const FIRST_COMMIT_VERSION: i16 = 9;

/// The member that commits offsets, as identified in the request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Committer<'a> {
    pub(crate) member_id: &'a str,
    pub(crate) instance_id: Option<&'a str>,
    pub(crate) epoch: i32,
}

/// A commit with an older member epoch (KIP-1251). It is valid for partitions that the member has
/// owned since that epoch.
#[derive(Clone, Debug)]
pub(crate) struct OlderEpoch {
    member: Arc<Member>,
    epoch: i32,
}

impl OlderEpoch {
    /// # Errors
    /// Fails if the member does not own the partition or received it after the commit's epoch.
    pub(crate) fn check(&self, topic: Option<Uuid>, partition: i32) -> Result<(), ErrorCode> {
        let since = topic.and_then(|topic| self.member.assignment_epoch(topic, partition));
        match since {
            Some(since) if self.epoch >= since => Ok(()),
            _ => Err(stale(&self.member)),
        }
    }
}

fn stale(member: &Member) -> ErrorCode {
    if member.uses_classic_protocol() {
        ErrorCode::IllegalGeneration
    } else {
        ErrorCode::StaleMemberEpoch
    }
}

impl ConsumerGroup {
    /// Validates the committing member. For an older epoch, returns the check to run on each
    /// partition.
    ///
    /// `api_version` is the OffsetCommit version, or `None` for a transactional commit.
    pub(crate) fn validate_commit(
        &self,
        committer: Committer<'_>,
        api_version: Option<i16>,
    ) -> Result<Option<OlderEpoch>, ErrorCode> {
        let Committer { member_id, instance_id, epoch } = committer;
        if epoch < 0 && self.is_empty() {
            return Ok(None);
        }
        let names_no_member = epoch == -1 && member_id.is_empty() && instance_id.is_none();
        if api_version.is_none() && names_no_member {
            return Ok(None);
        }
        let member = self.member(member_id).ok_or(ErrorCode::UnknownMemberId)?;
        let is_old = api_version.is_some_and(|version| version < FIRST_COMMIT_VERSION);
        if is_old && !member.uses_classic_protocol() {
            return Err(ErrorCode::UnsupportedVersion);
        }
        match epoch.cmp(&member.epoch) {
            std::cmp::Ordering::Equal => Ok(None),
            std::cmp::Ordering::Greater => Err(stale(member)),
            std::cmp::Ordering::Less => Ok(Some(OlderEpoch { member: Arc::clone(member), epoch })),
        }
    }

    /// Validates the member in an OffsetFetch request. A request without a member is accepted.
    pub(crate) fn validate_fetch(
        &self,
        member_id: Option<&str>,
        epoch: i32,
    ) -> Result<(), ErrorCode> {
        let Some(member_id) = member_id else {
            // Kafka fails on an epoch without a member id.
            return if epoch < 0 { Ok(()) } else { Err(ErrorCode::UnknownServerError) };
        };
        let member = self.member(member_id).ok_or(ErrorCode::UnknownMemberId)?;
        if member.epoch == epoch { Ok(()) } else { Err(stale(member)) }
    }

    /// Returns the tombstones that delete the group.
    pub(crate) fn tombstones(
        &self,
        coordinator: &GroupCoordinator,
        now: MonotonicMillis,
    ) -> Vec<Record> {
        let mut draft = Draft::new(coordinator, now, self.clone());
        draft.forget_group();
        draft.records
    }
}
