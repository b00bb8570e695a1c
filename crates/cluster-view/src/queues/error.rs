//! The errors of a redrive.

use ottla_client::{ApiError, Error, TopicPartition};

/// The reason why a redrive stopped.
#[derive(Debug, thiserror::Error)]
pub enum RedriveError {
    #[error(transparent)]
    Client(#[from] Error),
    #[error(
        "cannot tell which dead-letter records of {partition} were sent before: share group \
         '{progress_group}' has no offset for it\nhint: its share coordinator may be unavailable; \
         try again"
    )]
    UnknownProgress { partition: TopicPartition, progress_group: String },
    #[error(
        "cannot store the progress in share group '{progress_group}': {cause}\nhint: a redrive \
         needs Read on that group, which must have no members"
    )]
    ProgressRejected { progress_group: String, cause: ApiError },
    #[error("offset {offset} of {partition} was not read within a minute")]
    ReadTimeout { partition: TopicPartition, offset: i64 },
    #[error(
        "not authorized to redrive the records of topic '{topic}'\nhint: a redrive needs Read and \
         Write on every topic that has dead-letter records"
    )]
    TopicDenied { topic: String },
    #[error(
        "topic '{topic}' was deleted and created again, and the group has not read the new topic \
         yet\nhint: start one of the group's workers, then try again"
    )]
    NewTopicUnread { topic: String },
    #[error(
        "offset {offset} of {partition} is not committed yet, because a transaction is open in the \
         partition\nhint: try again once the transaction has ended"
    )]
    OpenTransaction { partition: TopicPartition, offset: i64 },
    #[error(
        "another redrive of this group is running, so this one has stopped; both may have sent its \
         last batch\nhint: let the other redrive finish"
    )]
    Concurrent,
    #[error(
        "the redrive stopped at offset {offset} of {partition} after sending {sent} of the \
         dead-letter records: {cause}\nhint: remove the cause and try again, or skip the record by \
         resetting share group '{progress_group}' to offset {} of {partition}",
        .offset + 1
    )]
    NotWritten {
        /// The partition of the dead-letter topic.
        partition: TopicPartition,
        offset: i64,
        sent: u64,
        progress_group: String,
        cause: Box<Error>,
    },
}

impl From<ApiError> for RedriveError {
    fn from(error: ApiError) -> Self {
        Self::Client(error.into())
    }
}
