//! Share coordinator requests and responses. The broker splits Kafka's requests so that each
//! request here covers one share partition.

use std::fmt;
use std::sync::Arc;

use ottla_metadata::MetadataImage;
use ottla_state_machine::Offset;
use ottla_wire::messages::{
    delete_share_group_state_response, initialize_share_group_state_request,
    initialize_share_group_state_response, read_share_group_state_request,
    read_share_group_state_response, read_share_group_state_summary_response,
    write_share_group_state_request, write_share_group_state_response,
};
use ottla_wire::{ErrorCode, Uuid};

/// Identifies a share partition, which is a topic partition as consumed by one group.
///
/// Its string form, `group:topic_id:partition`, is the key used to find its coordinator.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PartitionKey {
    pub topic_id: Uuid,
    pub group_id: String,
    pub partition: i32,
}

impl fmt::Display for PartitionKey {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}:{}:{}", self.group_id, self.topic_id, self.partition)
    }
}

/// A request to a share coordinator.
#[derive(Clone, Debug, PartialEq)]
pub enum Request {
    /// Creates or resets the state.
    Initialize(PartitionKey, initialize_share_group_state_request::PartitionData),
    /// Reads the state for a leader and fences earlier leaders.
    Read(PartitionKey, read_share_group_state_request::PartitionData),
    Write(PartitionKey, write_share_group_state_request::PartitionData),
    Delete(PartitionKey),
    ReadSummary {
        key: PartitionKey,
        includes_first_unfinished: bool,
    },
    /// New metadata after topics have changed.
    Metadata(Arc<MetadataImage>),
    /// Like [`Request::Metadata`], but also removes the state of deleted topics.
    TopicsDeleted(Arc<MetadataImage>),
    /// Removes the state of partitions whose topics were deleted before the coordinator was loaded.
    ForgetMissingTopics,
    /// Requests the offset up to which the log can be pruned.
    RedundantOffset,
}

/// The response to a request.
#[derive(Clone, Debug, PartialEq)]
pub enum Response {
    Initialized(initialize_share_group_state_response::PartitionResult),
    Read(read_share_group_state_response::PartitionResult),
    Written(write_share_group_state_response::PartitionResult),
    Deleted(delete_share_group_state_response::PartitionResult),
    Summary(read_share_group_state_summary_response::PartitionResult),
    Done,
    /// Records before this offset may be deleted.
    RedundantOffset(Offset),
}

/// An error code with Kafka's message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ShareStateError {
    pub code: ErrorCode,
    pub message: &'static str,
}

impl ShareStateError {
    pub(crate) fn invalid(message: &'static str) -> Self {
        Self { code: ErrorCode::InvalidRequest, message }
    }
}

impl From<ErrorCode> for ShareStateError {
    fn from(code: ErrorCode) -> Self {
        Self { code, message: code.message() }
    }
}
