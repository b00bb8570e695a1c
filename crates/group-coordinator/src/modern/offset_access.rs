//! Validates offset commits and fetches for consumer and streams groups.

use std::sync::Arc;

use ottla_wire::ErrorCode;

use super::{GroupEpoch, Member, MemberDetails, ModernGroup, Protocol};

/// First OffsetCommit version that supports member epochs.
const FIRST_COMMIT_VERSION: i16 = 9;

/// The member that commits offsets, as identified in the request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Committer<'a> {
    pub(crate) member_id: &'a str,
    pub(crate) instance_id: Option<&'a str>,
    pub(crate) epoch: GroupEpoch,
}

/// A commit with an older member epoch (KIP-1251). It is valid for partitions that the member has
/// owned since that epoch.
#[derive(Clone, Debug)]
pub(crate) struct OlderEpoch<D: MemberDetails> {
    member: Arc<Member<D>>,
    epoch: GroupEpoch,
}

impl<D: MemberDetails> OlderEpoch<D> {
    /// Checks one partition. `assignment_epoch` returns the epoch in which the member received it.
    ///
    /// # Errors
    /// Fails if the member does not own the partition or received it after the commit's epoch.
    pub(crate) fn check(
        &self,
        assignment_epoch: impl FnOnce(&Member<D>) -> Option<GroupEpoch>,
    ) -> Result<(), ErrorCode> {
        match assignment_epoch(&self.member) {
            Some(since) if self.epoch >= since => Ok(()),
            _ => Err(stale(&self.member)),
        }
    }
}

fn stale(member: &Member<impl MemberDetails>) -> ErrorCode {
    if member.uses_classic_protocol() {
        ErrorCode::IllegalGeneration
    } else {
        ErrorCode::StaleMemberEpoch
    }
}

impl<P: Protocol> ModernGroup<P> {
    /// Validates the committing member. For an older epoch, returns the check to run on each
    /// partition.
    ///
    /// `api_version` is the OffsetCommit version, or `None` for a transactional commit.
    pub(crate) fn validate_commit(
        &self,
        committer: Committer<'_>,
        api_version: Option<i16>,
    ) -> Result<Option<OlderEpoch<P::Details>>, ErrorCode> {
        let Committer { member_id, instance_id, epoch } = committer;
        if !epoch.is_valid() && self.is_empty() {
            return Ok(None);
        }
        let is_anonymous =
            epoch == GroupEpoch::NONE && member_id.is_empty() && instance_id.is_none();
        if api_version.is_none() && is_anonymous {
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
        epoch: GroupEpoch,
    ) -> Result<(), ErrorCode> {
        let Some(member_id) = member_id else {
            return if epoch.is_valid() { Err(ErrorCode::UnknownMemberId) } else { Ok(()) };
        };
        let member = self.member(member_id).ok_or(ErrorCode::UnknownMemberId)?;
        if member.epoch == epoch { Ok(()) } else { Err(stale(member)) }
    }
}
