//! Validates offset commits and fetches for a streams group.

use std::sync::Arc;

use ottla_wire::ErrorCode;

use super::state::{Member, StreamsGroup};
use super::tasks::TaskId;
use super::topology::Topology;
use crate::consumer::Committer;

/// First version of OffsetCommit for members of a streams group.
const FIRST_VERSION_WITH_MEMBER_EPOCH: i16 = 9;

/// A commit with an older member epoch. It is valid for tasks that the member has owned since that
/// epoch.
#[derive(Clone, Debug)]
pub(crate) struct OlderEpoch {
    member: Arc<Member>,
    topology: Option<Arc<Topology>>,
    epoch: i32,
}

impl OlderEpoch {
    /// # Errors
    /// Fails if none of the member's tasks reads the partition, or if the member received the task
    /// after the commit's epoch.
    pub(crate) fn check(&self, topic: &str, partition: i32) -> Result<(), ErrorCode> {
        let reader = self.topology.as_ref().and_then(|topology| topology.reader_of(topic));
        let since = reader.and_then(|subtopology| {
            self.member.assignment_epoch(&TaskId { subtopology: Arc::from(subtopology), partition })
        });
        match since {
            Some(since) if self.epoch >= since => Ok(()),
            _ => Err(ErrorCode::StaleMemberEpoch),
        }
    }
}

impl StreamsGroup {
    /// Validates the committing member. For an older epoch, returns the check to run on each
    /// partition.
    ///
    /// `api_version` is the OffsetCommit version, or `None` for TxnOffsetCommit.
    ///
    /// # Errors
    /// Returns `UNKNOWN_MEMBER_ID`, `STALE_MEMBER_EPOCH` or `UNSUPPORTED_VERSION`.
    pub(crate) fn validate_commit(
        &self,
        committer: Committer<'_>,
        api_version: Option<i16>,
    ) -> Result<Option<OlderEpoch>, ErrorCode> {
        let Committer { member_id, instance_id, epoch } = committer;
        let names_no_member = epoch == -1 && member_id.is_empty() && instance_id.is_none();
        if epoch < 0 && self.is_empty() || api_version.is_none() && names_no_member {
            return Ok(None);
        }
        let member = self.member(member_id).ok_or(ErrorCode::UnknownMemberId)?;
        if api_version.is_some_and(|version| version < FIRST_VERSION_WITH_MEMBER_EPOCH) {
            return Err(ErrorCode::UnsupportedVersion);
        }
        match epoch.cmp(&member.epoch) {
            std::cmp::Ordering::Equal => Ok(None),
            std::cmp::Ordering::Greater => Err(ErrorCode::StaleMemberEpoch),
            std::cmp::Ordering::Less => {
                let member = Arc::clone(member);
                let topology = self.topology.clone();
                Ok(Some(OlderEpoch { member, topology, epoch }))
            }
        }
    }

    /// Checks the sender of an OffsetFetch.
    ///
    /// # Errors
    /// `UNKNOWN_MEMBER_ID`, `STALE_MEMBER_EPOCH`.
    pub(crate) fn validate_fetch(
        &self,
        member_id: Option<&str>,
        epoch: i32,
    ) -> Result<(), ErrorCode> {
        if member_id.is_none() && epoch < 0 {
            return Ok(());
        }
        let member = member_id.and_then(|id| self.member(id));
        if member.ok_or(ErrorCode::UnknownMemberId)?.epoch == epoch {
            Ok(())
        } else {
            Err(ErrorCode::StaleMemberEpoch)
        }
    }
}
