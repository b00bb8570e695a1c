//! Group coordinator requests and responses.
//!
//! These are the protocol messages in their latest version, plus information about the client's
//! connection. The broker authorizes each request, resolves topic IDs to names, and splits requests
//! that span several `__consumer_offsets` partitions (`ListGroups`, `DescribeGroups`,
//! `DeleteGroups`, and `OffsetFetch` from version 8).

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use ottla_wire::messages::{
    AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsResponse, ConsumerGroupDescribeRequest,
    ConsumerGroupDescribeResponse, ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse,
    DeleteGroupsRequest, DeleteGroupsResponse, DeleteShareGroupOffsetsRequest,
    DeleteShareGroupOffsetsResponse, DeleteShareGroupStateRequest, DescribeGroupsRequest,
    DescribeGroupsResponse, HeartbeatRequest, HeartbeatResponse, InitializeShareGroupStateRequest,
    InitializeShareGroupStateResponse, JoinGroupRequest, JoinGroupResponse, LeaveGroupRequest,
    LeaveGroupResponse, ListGroupsResponse, OffsetCommitRequest, OffsetCommitResponse,
    OffsetDeleteRequest, OffsetDeleteResponse, OffsetFetchRequest, OffsetFetchResponse,
    ShareGroupDescribeRequest, ShareGroupDescribeResponse, ShareGroupHeartbeatRequest,
    ShareGroupHeartbeatResponse, StreamsGroupDescribeRequest, StreamsGroupDescribeResponse,
    StreamsGroupHeartbeatRequest, SyncGroupRequest, SyncGroupResponse, TxnOffsetCommitRequest,
    TxnOffsetCommitResponse,
};
use ottla_wire::records::EndedTransaction;
use ottla_wire::{ErrorCode, GroupExplanation, Uuid};

use crate::group::{Disruption, GroupFilter, Metadata};
use crate::mirrored::{CopiedPartitions, CopyOffsets, CopyOutcome};
use crate::streams::StreamsHeartbeat;

/// A request to a group coordinator.
#[derive(Clone, Debug, PartialEq)]
pub struct Request {
    pub caller: Caller,
    pub body: Body,
}

/// Information about the client that sent a request.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Caller {
    /// The request version, which affects a few responses.
    pub api_version: i16,
    /// The client ID from the request header, or empty if there is none.
    pub client_id: String,
    /// The client address in Kafka's format, such as `/127.0.0.1`.
    pub client_host: String,
    /// Random bits to use if the request needs a new member ID.
    pub random: u128,
    /// The topics that the client's regular expressions may match.
    pub visible_topics: VisibleTopics,
}

/// A snapshot of which topics a client is authorized to describe.
#[derive(Clone, Default)]
pub struct VisibleTopics(Option<Arc<TopicFilter>>);

type TopicFilter = dyn Fn(&str) -> bool + Send + Sync;

impl VisibleTopics {
    /// Restricts the visible topics to those that pass `filter`. By default, all topics are
    /// visible.
    pub fn new(filter: impl Fn(&str) -> bool + Send + Sync + 'static) -> Self {
        Self(Some(Arc::new(filter)))
    }

    /// Returns true if the client is authorized to describe the topic.
    #[must_use]
    pub fn has(&self, topic: &str) -> bool {
        self.0.as_ref().is_none_or(|filter| filter(topic))
    }
}

impl fmt::Debug for VisibleTopics {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(if self.0.is_some() { "Some" } else { "All" })
    }
}

/// Filters are compared by identity.
impl PartialEq for VisibleTopics {
    fn eq(&self, other: &Self) -> bool {
        match (&self.0, &other.0) {
            (None, None) => true,
            (Some(one), Some(other)) => Arc::ptr_eq(one, other),
            _ => false,
        }
    }
}

/// A request's type and content.
#[derive(Clone, Debug, PartialEq)]
pub enum Body {
    JoinGroup(JoinGroupRequest),
    SyncGroup(SyncGroupRequest),
    Heartbeat(HeartbeatRequest),
    LeaveGroup(LeaveGroupRequest),
    OffsetCommit(OffsetCommitRequest),
    OffsetFetch(OffsetFetchRequest),
    OffsetDelete(OffsetDeleteRequest),
    TxnOffsetCommit(TxnOffsetCommitRequest),
    /// Writes a transaction marker, which commits or aborts the transaction's offsets.
    EndTransaction(EndedTransaction),
    ListGroups(GroupFilter),
    DescribeGroups(DescribeGroupsRequest),
    /// Deletes groups. A share group must be the only group in its request, because its share state
    /// may have to be deleted first.
    DeleteGroups(DeleteGroupsRequest),
    ConsumerGroupHeartbeat(ConsumerGroupHeartbeatRequest),
    ConsumerGroupDescribe(ConsumerGroupDescribeRequest),
    ShareGroupHeartbeat(ShareGroupHeartbeatRequest),
    ShareGroupDescribe(ShareGroupDescribeRequest),
    AlterShareGroupOffsets(AlterShareGroupOffsetsRequest),
    DeleteShareGroupOffsets(DeleteShareGroupOffsetsRequest),
    /// Lists a share group's initialized partitions.
    SharePartitions(String),
    /// Reports the result of the InitializeShareGroupState request triggered by a heartbeat or by
    /// AlterShareGroupOffsets.
    ShareStateInitialized {
        request: InitializeShareGroupStateRequest,
        response: InitializeShareGroupStateResponse,
    },
    /// Reports the topics whose state the share coordinators have deleted.
    ShareStateDeleted {
        group_id: String,
        topics: Vec<Uuid>,
    },
    StreamsGroupHeartbeat(StreamsGroupHeartbeatRequest),
    StreamsGroupDescribe(StreamsGroupDescribeRequest),
    /// Requests details about a group that the Kafka protocol does not expose.
    ExplainGroup(String),
    /// Replaces the cluster metadata. Sent to every coordinator, which ignores metadata older than
    /// its own.
    MetadataChanged(Metadata),
    /// Deletes the offsets of deleted topics. Sent to every coordinator.
    TopicsDeleted(Vec<DeletedTopic>),
    /// Deletes the offsets of topics that are not in the metadata. Sent to a newly loaded
    /// coordinator, because a topic may have been deleted while the group had no coordinator.
    ForgetMissingTopics,
    /// Stores or compares offsets from the source of a cluster mirror.
    CopyOffsets(CopyOffsets),
    /// Lists the offsets that mirrors have copied. Sent to every coordinator.
    ListCopies,
    /// Forces an event on a group. Only a test cluster sends this.
    Disrupt {
        group_id: String,
        disruption: Disruption,
    },
    /// Checks for expired offsets ahead of schedule. Only a test cluster sends this.
    ExpireOffsets,
}

/// A share group's partitions by topic.
pub type SharePartitions = BTreeMap<Uuid, BTreeSet<i32>>;

/// A deleted topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeletedTopic {
    pub name: String,
    pub id: Uuid,
}

/// Response to the [`Body`] of the same name.
#[derive(Clone, Debug, PartialEq)]
pub enum Response {
    JoinGroup(JoinGroupResponse),
    SyncGroup(SyncGroupResponse),
    Heartbeat(HeartbeatResponse),
    LeaveGroup(LeaveGroupResponse),
    OffsetCommit(OffsetCommitResponse),
    OffsetFetch(OffsetFetchResponse),
    OffsetDelete(OffsetDeleteResponse),
    TxnOffsetCommit(TxnOffsetCommitResponse),
    TransactionEnded,
    ListGroups(ListGroupsResponse),
    DescribeGroups(DescribeGroupsResponse),
    DeleteGroups(DeleteGroupsResponse),
    ConsumerGroupHeartbeat(ConsumerGroupHeartbeatResponse),
    ConsumerGroupDescribe(ConsumerGroupDescribeResponse),
    /// Includes any follow-up request for the share coordinators.
    ShareGroupHeartbeat(ShareGroupHeartbeatResponse, Option<InitializeShareGroupStateRequest>),
    ShareGroupDescribe(ShareGroupDescribeResponse),
    /// Includes the share coordinator request that completes the operation.
    AlterShareGroupOffsets(
        AlterShareGroupOffsetsResponse,
        Option<InitializeShareGroupStateRequest>,
    ),
    /// Includes the share coordinator request that completes the operation. The response lists only
    /// the rejected topics.
    DeleteShareGroupOffsets(DeleteShareGroupOffsetsResponse, Option<DeleteShareGroupStateRequest>),
    /// Returned for DeleteGroups when the broker must first delete the share group's state and then
    /// retry.
    DeleteShareGroupState(DeleteShareGroupStateRequest),
    SharePartitions(SharePartitions),
    ShareStateReported,
    StreamsGroupHeartbeat(Box<StreamsHeartbeat>),
    StreamsGroupDescribe(StreamsGroupDescribeResponse),
    /// `None` if there is no such group.
    GroupExplained(Option<Box<GroupExplanation>>),
    MetadataApplied,
    TopicsDeleted,
    /// Includes the share coordinator request that completes the operation.
    CopyOffsets(Vec<CopyOutcome>, Option<InitializeShareGroupStateRequest>),
    ListCopies(CopiedPartitions),
    Disrupted(Result<(), ErrorCode>),
    OffsetsExpired {
        /// True if the check stopped at the size limit of a batch.
        has_more: bool,
    },
}
