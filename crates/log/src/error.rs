//! Error types. A storage failure is an [`Error`], and a request that violates Kafka's rules is a
//! [`AppendRejection`].
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use ottla_wire::records::{BatchError, RecordError};
use ottla_world::disk::{describe_error, is_disk_full, is_out_of_descriptors};

use crate::append::AppendRejection;
use crate::names::FileKind;

/// The result of an operation that can fail only with a storage error.
pub type Result<T> = std::result::Result<T, Error>;

/// A storage error.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// A file operation failed. The message includes the cause, so that no log line omits it.
    #[error("cannot {operation} {}: {}", path.display(), describe_error(cause))]
    Io {
        /// Operation that failed, as a verb.
        operation: &'static str,
        /// File or directory.
        path: PathBuf,
        /// The operating system error.
        cause: io::Error,
    },
    /// A read would have waited for the disk. This is not a failure: it occurs only within the
    /// functions of [`crate::page_cache`], which discard the result and try again.
    #[error("the data is not in the page cache")]
    CacheMiss,
    /// A file's contents are invalid.
    #[error("{} is corrupt: {detail}", path.display())]
    Corrupt {
        /// Damaged file.
        path: PathBuf,
        /// Description of the corruption.
        detail: String,
    },
    /// A compressed batch contains a record larger than `max.decompressed.message.bytes`, which was
    /// lowered after the batch was written.
    #[error(
        "{} has a record of {bytes} bytes, more than max.decompressed.message.bytes={maximum}",
        path.display()
    )]
    RecordTooLarge {
        /// The segment file.
        path: PathBuf,
        /// Size of the record.
        bytes: usize,
        /// The limit.
        maximum: usize,
    },
    /// An earlier write or flush failed. The log rejects writes until it is reopened.
    #[error("{} is offline because a write or flush failed", path.display())]
    Offline {
        /// The log's directory.
        path: PathBuf,
    },
    /// The disk is full. The log rejects writes until space is available (see
    /// [`crate::Log::try_resume`]).
    #[error("{} is not accepting writes: its disk is full", path.display())]
    DiskFull {
        /// The log's directory.
        path: PathBuf,
    },
    /// The operation was canceled without changing anything.
    #[error("the operation on {} was stopped", path.display())]
    Stopped {
        /// The log's directory.
        path: PathBuf,
    },
    /// The directory that a new log needs belongs to another log.
    #[error(
        "{} already holds another log; on a file system that ignores case, topic names must differ in more than case",
        path.display()
    )]
    Occupied {
        /// The log's directory.
        path: PathBuf,
    },
    /// The current log may be in an offline directory.
    #[error(
        "{} may be outdated, because the current log may be in an offline log directory; restore or replace that directory, or remove it from log.dirs",
        path.display()
    )]
    MovedAway {
        /// The log's former directory.
        path: PathBuf,
    },
    /// Another log directory has or had a log of the same partition, which may be more recent.
    #[error(
        "{} may be outdated, because the partition has or had a log in another log directory; stop the node, and move the older log away",
        path.display()
    )]
    Duplicate {
        /// The log's directory.
        path: PathBuf,
    },
    /// Another process uses the log directory.
    #[error("{} is locked by another process", path.display())]
    Locked {
        /// The lock file.
        path: PathBuf,
    },
}

impl Error {
    /// Returns true if the error indicates a failed disk, which makes the whole log directory
    /// unreliable. A full disk and file descriptor exhaustion are transient, and a corrupt file
    /// affects only one log.
    pub fn is_disk_failure(&self) -> bool {
        let Error::Io { cause, .. } = self else { return false };
        !is_out_of_descriptors(cause)
            && !is_disk_full(cause)
            && !matches!(
                cause.kind(),
                ErrorKind::OutOfMemory
                    | ErrorKind::Interrupted
                    | ErrorKind::InvalidInput
                    | ErrorKind::InvalidFilename
                    | ErrorKind::UnexpectedEof
                    | ErrorKind::WriteZero
                    | ErrorKind::AlreadyExists
            )
            && !self.is_path_error()
    }

    /// Returns true if the disk is full (`ENOSPC`) or a quota is exceeded (`EDQUOT`).
    pub fn is_disk_full(&self) -> bool {
        match self {
            Error::Io { cause, .. } => {
                matches!(cause.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded)
            }
            Error::DiskFull { .. } => true,
            _ => false,
        }
    }

    /// Returns true for a failed sync. The kernel may have discarded the dirty pages, and the next
    /// sync will still succeed.
    pub(crate) fn is_failed_sync(&self) -> bool {
        matches!(self, Error::Io { operation: "sync", .. })
    }

    /// Returns true if a path is missing or has the wrong type. The cause may be a single file or
    /// the log directory itself.
    pub fn is_path_error(&self) -> bool {
        let Error::Io { cause, .. } = self else { return false };
        matches!(
            cause.kind(),
            ErrorKind::NotFound | ErrorKind::NotADirectory | ErrorKind::IsADirectory
        )
    }

    /// Returns true if a segment has invalid or missing records.
    pub fn is_damaged_segment(&self) -> bool {
        let Error::Corrupt { path, .. } = self else { return false };
        let name = path.file_name().and_then(|name| name.to_str());
        name.and_then(FileKind::parse).is_some_and(|(_, kind)| kind == FileKind::Records)
    }

    /// Returns the affected file or directory.
    pub fn path(&self) -> Option<&Path> {
        match self {
            Error::Io { path, .. }
            | Error::Corrupt { path, .. }
            | Error::RecordTooLarge { path, .. }
            | Error::Offline { path }
            | Error::DiskFull { path }
            | Error::Stopped { path }
            | Error::Occupied { path }
            | Error::MovedAway { path }
            | Error::Duplicate { path }
            | Error::Locked { path } => Some(path),
            Error::CacheMiss => None,
        }
    }

    /// Builds an I/O error with its path, for `map_err`.
    pub(crate) fn io<'a>(
        operation: &'static str,
        path: &'a Path,
    ) -> impl FnOnce(io::Error) -> Error + 'a {
        move |cause| Error::Io { operation, path: path.to_owned(), cause }
    }

    pub(crate) fn corrupt(path: &Path, detail: impl Into<String>) -> Error {
        Error::Corrupt { path: path.to_owned(), detail: detail.into() }
    }

    /// Builds an error for the batch at `position` in a file.
    pub(crate) fn batch(path: &Path, position: u64, error: BatchError) -> Error {
        match error {
            BatchError::Record(RecordError::TooLarge { size, maximum }) => {
                Error::RecordTooLarge { path: path.to_owned(), bytes: size, maximum }
            }
            error => Error::corrupt(path, format!("batch at {position}: {error}")),
        }
    }
}

impl From<ottla_wal::Error> for Error {
    fn from(error: ottla_wal::Error) -> Error {
        match error {
            ottla_wal::Error::Io { operation, path, cause } => Error::Io { operation, path, cause },
            ottla_wal::Error::InUse { path } => Error::Offline { path },
        }
    }
}

/// An error returned by an append.
#[derive(Debug, thiserror::Error)]
pub enum AppendError {
    /// The records were rejected, and the log is unchanged.
    #[error("{0}")]
    Rejected(#[from] AppendRejection),
    /// The log failed and is now offline.
    #[error(transparent)]
    Storage(#[from] Error),
}

/// An error returned by a read.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// The offset is not in the log (`OFFSET_OUT_OF_RANGE`).
    #[error(
        "offset {offset} is outside of the log, which holds [{log_start_offset}, {log_end_offset})"
    )]
    OutOfRange {
        /// The requested offset.
        offset: i64,
        /// The first offset in the log.
        log_start_offset: i64,
        /// The offset to be assigned to the next record.
        log_end_offset: i64,
    },
    /// The log failed.
    #[error(transparent)]
    Storage(#[from] Error),
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn broken_disk_errors_are_distinguished() {
        let error = |cause| Error::Io { operation: "write", path: PathBuf::from("/d"), cause };
        for (code, blames_disk) in [
            (5, true),    // EIO
            (30, true),   // EROFS
            (13, true),   // EACCES
            (6, true),    // ENXIO
            (19, true),   // ENODEV
            (116, true),  // ESTALE
            (117, true),  // EUCLEAN
            (28, false),  // ENOSPC
            (122, false), // EDQUOT
            (27, false),  // EFBIG
            (24, false),  // EMFILE
            (23, false),  // ENFILE
            (2, false),   // ENOENT
            (20, false),  // ENOTDIR
            (21, false),  // EISDIR
        ] {
            let error = error(io::Error::from_raw_os_error(code));
            assert_eq!(error.is_disk_failure(), blames_disk, "{code}");
            assert_eq!(error.is_path_error(), [2, 20, 21].contains(&code), "{code}");
        }
        assert!(!Error::corrupt(Path::new("/d"), "wrong").is_disk_failure());
    }

    #[test]
    fn message_includes_the_cause_once() {
        let error = |code| Error::io("open", Path::new("/d"))(io::Error::from_raw_os_error(code));
        assert_eq!(error(13).to_string(), "cannot open /d: Permission denied (os error 13)");
        assert!(error(24).to_string().ends_with("hint: raise the limit on open files (ulimit -n)"));
        assert!(std::error::Error::source(&error(13)).is_none());
    }
}
