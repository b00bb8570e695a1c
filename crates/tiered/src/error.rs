//! Tiered storage errors. No error is cached, so the next round or read tries again.
use ottla_object_store::StoreError;

/// Result of a round or a read.
pub type Result<T> = std::result::Result<T, Error>;

/// A failed operation on `__remote_log_metadata`. A failed append may still have taken effect, or
/// may take effect later.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("cannot use __remote_log_metadata: {0}")]
pub struct MetadataError(pub String);

/// An error from a round or a read.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The replica was removed, changed roles or is not tiered, or a newer leader has written an
    /// event. This does not need to be reported.
    #[error("the replica has changed roles or is no longer on this broker")]
    Cancelled,
    /// The offset is before the log start (`OFFSET_OUT_OF_RANGE`), or no remote segment holds it.
    #[error("no remote segment holds offset {offset}")]
    OutOfRange { offset: i64 },
    /// Object storage failed or timed out.
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error(transparent)]
    Metadata(#[from] MetadataError),
    /// The local log failed.
    #[error(transparent)]
    Log(#[from] ottla_log::Error),
    /// An object is corrupt or has an unsupported format.
    #[error("cannot read {url}: {detail}")]
    Unreadable { url: String, detail: String },
    /// A segment could not be copied.
    #[error("the segment at offset {base_offset} was not copied: {reason}")]
    NotCopied { base_offset: i64, reason: &'static str },
    /// The leader did not return the end offset for a leader epoch.
    #[error("cannot ask the leader for the end of a leader epoch: {0}")]
    Leader(String),
}
