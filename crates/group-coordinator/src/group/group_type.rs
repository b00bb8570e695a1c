//! The group types and the operations they have in common.

use std::collections::BTreeSet;

use ottla_state_machine::{Answer, Millis};
use ottla_time::MonotonicMillis;
use ottla_wire::messages::{OffsetCommitRequest, TxnOffsetCommitRequest};
use ottla_wire::{ErrorCode, Uuid};

use crate::classic::{self, ClassicGroup};
use crate::consumer::{self, ConsumerGroup};
use crate::modern::{self, Committer, GroupEpoch};
use crate::record::Record;
use crate::request::Response;
use crate::share::{self, ShareGroup};
use crate::streams::{self, StreamsGroup};

/// Group state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum GroupState {
    Classic(classic::ClassicGroupState),
    Consumer(consumer::ConsumerGroupState),
    Share(share::ShareGroupState),
    Streams(streams::StreamsGroupState),
}

impl GroupState {
    /// Returns the group type name that tools filter by.
    #[must_use]
    pub fn group_type(self) -> &'static str {
        match self {
            Self::Classic(_) => "classic",
            Self::Consumer(_) => "consumer",
            Self::Share(_) => "share",
            Self::Streams(_) => "streams",
        }
    }

    /// Returns the state name used in responses.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Classic(state) => state.name(),
            Self::Consumer(state) => state.name(),
            Self::Share(state) => state.name(),
            Self::Streams(state) => state.name(),
        }
    }
}

/// When an offset's retention period starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RetentionStart {
    /// When the group became empty, or at the commit if that is later.
    SinceEmpty(Millis),
    SinceCommit,
}

/// Permission to commit offsets.
#[derive(Debug, Default)]
pub(crate) struct CommitPermit<'a> {
    /// Classic member whose session the commit renews.
    pub(crate) session: Option<&'a classic::Member>,
    /// An additional check to run on each partition.
    pub(crate) older_epoch: Option<OlderEpoch<'a>>,
}

/// A commit with an older member epoch.
#[derive(Debug)]
pub(crate) enum OlderEpoch<'a> {
    Consumer(modern::OlderEpoch<consumer::ConsumerDetails>),
    Streams(&'a StreamsGroup, modern::OlderEpoch<streams::StreamsDetails>),
}

impl CommitPermit<'_> {
    /// # Errors
    /// The error applies to the whole commit.
    pub(crate) fn check(
        &self,
        topic: &str,
        topic_id: Option<Uuid>,
        partition: i32,
    ) -> Result<(), ErrorCode> {
        match &self.older_epoch {
            None => Ok(()),
            Some(OlderEpoch::Consumer(older)) => {
                older.check(|member| member.assignment_epoch(topic_id?, partition))
            }
            Some(OlderEpoch::Streams(group, older)) => {
                older.check(|member| member.assignment_epoch(&group.task_of(topic, partition)?))
            }
        }
    }
}

/// A group with its hard and soft state.
#[derive(Clone, Debug)]
pub(crate) enum Group {
    Classic(ClassicGroup),
    Consumer(ConsumerGroup),
    Share(ShareGroup),
    Streams(StreamsGroup),
}

impl Group {
    /// Creates a group that only holds offsets.
    pub(crate) fn simple(id: String, state_since: Option<Millis>) -> Self {
        Self::Classic(ClassicGroup::empty(id, state_since))
    }

    pub(crate) fn id(&self) -> &str {
        match self {
            Self::Classic(group) => &group.id,
            Self::Consumer(group) => &group.id,
            Self::Share(group) => &group.id,
            Self::Streams(group) => &group.id,
        }
    }

    pub(crate) fn state(&self) -> GroupState {
        match self {
            Self::Classic(group) => GroupState::Classic(group.state()),
            Self::Consumer(group) => GroupState::Consumer(group.state()),
            Self::Share(group) => GroupState::Share(group.state()),
            Self::Streams(group) => GroupState::Streams(group.state()),
        }
    }

    /// Returns true for classic and consumer groups.
    pub(crate) fn is_for_consumers(&self) -> bool {
        matches!(self, Self::Classic(_) | Self::Consumer(_))
    }

    /// Returns true if the group has no members.
    pub(crate) fn is_empty(&self) -> bool {
        match self {
            Self::Classic(group) => group.is_empty(),
            Self::Consumer(group) => group.is_empty(),
            Self::Share(group) => group.is_empty(),
            Self::Streams(group) => group.is_empty(),
        }
    }

    pub(crate) fn wake_at(&self) -> Option<MonotonicMillis> {
        match self {
            Self::Classic(group) => group.wake_at(),
            Self::Consumer(group) => group.soft.wake_at(),
            Self::Share(group) => group.soft.wake_at(),
            Self::Streams(group) => group.soft.wake_at(),
        }
    }

    pub(crate) fn check_consistency(&self) -> Result<(), String> {
        match self {
            Self::Classic(group) => group.check_consistency(),
            Self::Consumer(group) => group.check_membership().and_then(|()| group.check_owners()),
            Self::Share(group) => group.check_membership(),
            Self::Streams(group) => group.check_membership().and_then(|()| group.check_owners()),
        }
    }

    /// Returns the topics whose offsets members are known to use.
    pub(crate) fn subscribed_topics(&self) -> BTreeSet<&str> {
        match self {
            Self::Classic(group) => group.subscribed_topics(),
            Self::Consumer(group) => group.subscribed_topics(),
            Self::Share(_) => BTreeSet::new(),
            Self::Streams(group) => group.subscribed_topics(),
        }
    }

    /// Returns true if members use the offsets for `topic`.
    pub(crate) fn is_subscribed_to(&self, topic: &str) -> bool {
        match self {
            Self::Classic(group) => group.is_subscribed_to(topic),
            Self::Consumer(group) => group.is_subscribed_to(topic),
            // Share groups have no committed offsets.
            Self::Share(_) => false,
            Self::Streams(group) => group.is_subscribed_to(topic),
        }
    }

    /// Validates the member in an OffsetCommit request.
    ///
    /// # Errors
    /// The error applies to every partition in the commit.
    pub(crate) fn validate_commit(
        &self,
        request: &OffsetCommitRequest,
        api_version: i16,
    ) -> Result<CommitPermit<'_>, ErrorCode> {
        let committer = Committer {
            member_id: &request.member_id,
            instance_id: request.group_instance_id.as_deref(),
            epoch: GroupEpoch(request.generation_id_or_member_epoch),
        };
        match self {
            Self::Classic(group) => {
                let session = group.validate_commit(request)?;
                Ok(CommitPermit { session, older_epoch: None })
            }
            Self::Consumer(group) => {
                let older_epoch = group.validate_commit(committer, Some(api_version))?;
                Ok(CommitPermit {
                    session: None,
                    older_epoch: older_epoch.map(OlderEpoch::Consumer),
                })
            }
            Self::Share(_) => Err(ErrorCode::GroupIdNotFound),
            Self::Streams(group) => {
                let older_epoch = group.validate_commit(committer, Some(api_version))?;
                let older_epoch = older_epoch.map(|older| OlderEpoch::Streams(group, older));
                Ok(CommitPermit { session: None, older_epoch })
            }
        }
    }

    /// Validates the member in a TxnOffsetCommit request. Older producers do not specify a member.
    ///
    /// # Errors
    /// The error applies to every partition in the commit.
    pub(crate) fn validate_transactional_commit(
        &self,
        request: &TxnOffsetCommitRequest,
    ) -> Result<CommitPermit<'_>, ErrorCode> {
        let committer = Committer {
            member_id: &request.member_id,
            instance_id: request.group_instance_id.as_deref(),
            epoch: GroupEpoch(request.generation_id_or_member_epoch),
        };
        match self {
            Self::Classic(group) => {
                group.validate_transactional_commit(request)?;
                Ok(CommitPermit::default())
            }
            Self::Consumer(group) => {
                let older_epoch = group.validate_commit(committer, None)?;
                Ok(CommitPermit {
                    session: None,
                    older_epoch: older_epoch.map(OlderEpoch::Consumer),
                })
            }
            Self::Share(_) => Err(ErrorCode::GroupIdNotFound),
            Self::Streams(group) => {
                let older_epoch = group.validate_commit(committer, None)?;
                let older_epoch = older_epoch.map(|older| OlderEpoch::Streams(group, older));
                Ok(CommitPermit { session: None, older_epoch })
            }
        }
    }

    /// Validates the member in an OffsetFetch request.
    ///
    /// # Errors
    /// The error applies to the whole group.
    pub(crate) fn validate_fetch(
        &self,
        member_id: Option<&str>,
        epoch: GroupEpoch,
    ) -> Result<(), ErrorCode> {
        match self {
            // A share group has no committed offsets, so any client gets an empty result.
            Self::Classic(_) | Self::Share(_) => Ok(()),
            // Kafka fails on an epoch without a member ID.
            Self::Consumer(_) if member_id.is_none() && epoch.is_valid() => {
                Err(ErrorCode::UnknownServerError)
            }
            Self::Consumer(group) => group.validate_fetch(member_id, epoch),
            Self::Streams(group) => group.validate_fetch(member_id, epoch),
        }
    }

    /// Checks that OffsetDelete is allowed.
    ///
    /// # Errors
    /// Returns `NON_EMPTY_GROUP` if the group has members whose subscriptions the coordinator
    /// cannot parse, or `GROUP_ID_NOT_FOUND` if its type does not support committed offsets.
    pub(crate) fn validate_offset_delete(&self) -> Result<(), ErrorCode> {
        match self {
            Self::Classic(group) => group.validate_offset_delete(),
            Self::Consumer(_) | Self::Streams(_) => Ok(()),
            Self::Share(_) => Err(ErrorCode::GroupIdNotFound),
        }
    }

    /// Returns when the retention period starts for offsets of unsubscribed topics. Returns `None`
    /// while that time or the subscriptions are unknown, and for share groups, which have no
    /// committed offsets.
    pub(crate) fn offset_expiry(&self) -> Option<RetentionStart> {
        match self {
            Self::Classic(group) => group.offset_expiry(),
            Self::Consumer(group) if group.has_unresolved_regex() => None,
            Self::Consumer(group) => group.offset_expiry(),
            Self::Streams(group) => group.offset_expiry(),
            Self::Share(_) => None,
        }
    }

    /// Returns the record that starts the retention period now, if the group became empty under a
    /// coordinator that did not record the time.
    pub(crate) fn start_retention(&self, wall_time: Millis) -> Option<Record> {
        match self {
            Self::Consumer(group) => group.start_retention(wall_time),
            Self::Streams(group) => group.start_retention(wall_time),
            Self::Classic(_) | Self::Share(_) => None,
        }
    }

    /// Fails all pending JoinGroup and SyncGroup requests.
    pub(crate) fn fail_pending(&self, error: ErrorCode) -> Vec<Answer<Response>> {
        match self {
            Self::Classic(group) => group.fail_pending(error).collect(),
            Self::Consumer(_) | Self::Share(_) | Self::Streams(_) => Vec::new(),
        }
    }
}
