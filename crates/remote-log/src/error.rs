//! Errors. None lasts: the next round or read tries again.
use ottla_object_store::StoreError;

/// Result of a round or a read.
pub type Result<T> = std::result::Result<T, Error>;

/// Failure of `__remote_log_metadata`, with its reason. An append may have happened all the same, or may happen yet.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("cannot use __remote_log_metadata: {0}")]
pub struct MetadataError(pub String);

/// Failure of a round or a read.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The replica is gone, has another role, or is not tiered; or a newer leader has written. Nothing to report.
    #[error("the replica has another role, or is not here any more")]
    Over,
    /// The offset is before the log start (`OFFSET_OUT_OF_RANGE`), or no remote segment holds it.
    #[error("no remote segment holds offset {offset}")]
    OutOfRange { offset: i64 },
    /// The store failed, or did not answer in time.
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error(transparent)]
    Metadata(#[from] MetadataError),
    /// The local log failed.
    #[error(transparent)]
    Log(#[from] ottla_log::Error),
    /// An object is damaged, or has a format that is not served.
    #[error("cannot read {url}: {detail}")]
    Unreadable { url: String, detail: String },
    /// A copy did not become a remote segment.
    #[error("the segment at offset {base_offset} was not copied: {reason}")]
    NotCopied { base_offset: i64, reason: &'static str },
    /// The leader did not say where one of its epochs ends.
    #[error("cannot ask the leader for the end of a leader epoch: {0}")]
    Leader(String),
}
