//! Errors. After all but the first two the same call may succeed later.
use ottla_log::AppendError;
use ottla_object_store::StoreError;

/// Result of a call.
pub type Result<T> = std::result::Result<T, Error>;

/// Failure of a snapshot, an upload, a take-over or a sweep.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The log is gone, or the leadership has ended. Nothing to report.
    #[error("the replica has another role, or is not here any more")]
    Over,
    /// A later leader has written to the store. This one has to stop.
    #[error("the store belongs to the leader of epoch {leader_epoch}")]
    Superseded { leader_epoch: i32 },
    /// The store failed, or did not answer in time.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The local log failed.
    #[error(transparent)]
    Log(#[from] ottla_log::Error),
    /// The local log has a damaged batch, or refuses one from the store.
    #[error("cannot use a batch: {detail}")]
    Batch { detail: String },
    /// An object is damaged or lost.
    #[error("cannot read {url}: {detail}")]
    Unreadable { url: String, detail: String },
    /// An object has the format of a later release.
    #[error("cannot read {url}: it has version {version}, which needs a later release of Ottla")]
    Version { url: String, version: i16 },
    /// The store ignores the condition of a write, so it cannot stop a former leader.
    #[error(
        "the store has replaced {url} in spite of If-None-Match: diskless topics need a server with conditional writes"
    )]
    Unconditional { url: String },
    /// The controller has read a claim of the partition, and this broker finds none.
    #[error(
        "this broker finds no snapshot that claims the partition in {url}*, although the controller has read one: both must use the same bucket and prefix"
    )]
    ClaimMissing { url: String },
    /// Another broker wrote at the same time, again and again.
    #[error("another broker has changed the partition's objects meanwhile")]
    Contended,
    /// The snapshot of a tiered log has to list remote segments that the node does not know yet.
    #[error("__remote_log_metadata is not loaded yet")]
    NotLoaded,
}

impl From<AppendError> for Error {
    fn from(error: AppendError) -> Self {
        match error {
            AppendError::Refused(refusal) => Self::Batch { detail: refusal.message },
            AppendError::Fault(error) => Self::Log(error),
        }
    }
}
