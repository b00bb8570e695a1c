//! Error types. Every error except `Over` and `Superseded` can be retried.
use ottla_ids::LeaderEpoch;
use ottla_log::AppendError;
use ottla_object_store::StoreError;

/// This crate's result type.
pub type Result<T> = std::result::Result<T, Error>;

/// An error from a snapshot, upload, failover or sweep.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The log is gone or leadership has ended. This does not need to be reported.
    #[error("the replica's role has changed, or it is no longer hosted on this broker")]
    Cancelled,
    /// A newer leader has written to object storage, so this leader must stop.
    #[error("superseded in object storage by the leader of epoch {leader_epoch}")]
    Superseded { leader_epoch: LeaderEpoch },
    /// An object storage request failed or timed out.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The local log failed.
    #[error(transparent)]
    Log(#[from] ottla_log::Error),
    /// The local log contains a corrupt batch or rejected a downloaded batch.
    #[error("cannot use a batch: {detail}")]
    Batch { detail: String },
    /// An object is damaged or lost.
    #[error("cannot read {url}: {detail}")]
    Unreadable { url: String, detail: String },
    /// An object uses a format from a later release.
    #[error("cannot read {url}: it has version {version}, which needs a later release of Ottla")]
    UnsupportedVersion { url: String, version: i16 },
    /// The object store ignores conditional writes, so a previous leader cannot be fenced.
    #[error(
        "the object store overwrote {url} despite If-None-Match: diskless topics need a server \
         with conditional writes"
    )]
    ConditionalWritesUnsupported { url: String },
    /// The controller has read a claim for the partition, but this broker cannot find it.
    #[error(
        "this broker finds no snapshot that claims the partition in {url}*, although the controller has read one: both must use the same bucket and prefix"
    )]
    ClaimMissing { url: String },
    /// Repeated attempts conflicted with another broker's writes.
    #[error("another broker modified the partition's objects concurrently")]
    Conflict,
    /// A tiered log's snapshot must list remote segments that the node does not know about yet.
    #[error("__remote_log_metadata is not loaded yet")]
    NotLoaded,
}

impl From<AppendError> for Error {
    fn from(error: AppendError) -> Self {
        match error {
            AppendError::Rejected(rejection) => Self::Batch { detail: rejection.message },
            AppendError::Storage(error) => Self::Log(error),
        }
    }
}

impl From<ottla_tiered::Error> for Error {
    fn from(error: ottla_tiered::Error) -> Self {
        match error {
            ottla_tiered::Error::Cancelled => Self::Cancelled,
            ottla_tiered::Error::Store(error) => Self::Store(error),
            ottla_tiered::Error::Log(error) => Self::Log(error),
            ottla_tiered::Error::Unreadable { url, detail } => Self::Unreadable { url, detail },
            error => Self::Batch { detail: error.to_string() },
        }
    }
}
