//! Errors. A fault of the disk or its files is an [`Error`], a request that breaks Kafka's rules a [`Refusal`].
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use ottla_wire::records::{BatchError, RecordError};
use ottla_world::disk::{describe_error, is_out_of_descriptors, is_without_room};

use crate::append::Refusal;

/// Result of an operation that fails only by a fault.
pub type Result<T> = std::result::Result<T, Error>;

/// A fault of the disk or its files.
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
        /// Error of the operating system.
        cause: io::Error,
    },
    /// The content of a file is invalid.
    #[error("{} is corrupt: {detail}", path.display())]
    Corrupt {
        /// Damaged file.
        path: PathBuf,
        /// Damage.
        detail: String,
    },
    /// A compressed batch has a record above `max.decompressed.message.bytes`, which was lowered since.
    #[error(
        "{} has a record of {bytes} bytes, more than max.decompressed.message.bytes={maximum}",
        path.display()
    )]
    RecordTooLarge {
        /// File of the segment.
        path: PathBuf,
        /// Size of the record.
        bytes: usize,
        /// The limit.
        maximum: usize,
    },
    /// An earlier write or flush failed; the log takes no more until it is opened again.
    #[error("{} is offline since a write or flush failed", path.display())]
    Offline {
        /// Directory of the log.
        path: PathBuf,
    },
    /// The disk is full: the log takes no writes until there is room ([`crate::Log::try_resume`]).
    #[error("{} takes no writes: its disk is full", path.display())]
    OutOfRoom {
        /// Directory of the log.
        path: PathBuf,
    },
    /// The operation was stopped; nothing changed.
    #[error("the work on {} was stopped", path.display())]
    Stopped {
        /// Directory of the log.
        path: PathBuf,
    },
    /// The directory that a new log needs belongs to another log.
    #[error(
        "{} already holds another log; on a file system that ignores case, topic names must differ in more than case",
        path.display()
    )]
    Occupied {
        /// Directory of the log.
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
    /// True for errors of a broken disk, which make the whole log directory unreliable. A full disk and too few
    /// descriptors will pass, and a damaged file concerns one log alone.
    pub fn blames_disk(&self) -> bool {
        let Error::Io { cause, .. } = self else { return false };
        !is_out_of_descriptors(cause)
            && !is_without_room(cause)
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
            && !self.blames_name()
    }

    /// True when the disk, or a quota on it, is full: `ENOSPC`, `EDQUOT`.
    pub fn is_out_of_room(&self) -> bool {
        match self {
            Error::Io { cause, .. } => {
                matches!(cause.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded)
            }
            Error::OutOfRoom { .. } => true,
            _ => false,
        }
    }

    /// True for a failed sync: the page cache may have dropped what was not written, and the next sync succeeds
    /// all the same.
    pub(crate) fn is_failed_sync(&self) -> bool {
        matches!(self, Error::Io { operation: "sync", .. })
    }

    /// True when a file or directory is missing or of the wrong kind: one file of a log, or the log directory
    /// itself.
    pub fn blames_name(&self) -> bool {
        let Error::Io { cause, .. } = self else { return false };
        matches!(
            cause.kind(),
            ErrorKind::NotFound | ErrorKind::NotADirectory | ErrorKind::IsADirectory
        )
    }

    /// File or directory of the error.
    pub fn path(&self) -> Option<&Path> {
        match self {
            Error::Io { path, .. }
            | Error::Corrupt { path, .. }
            | Error::RecordTooLarge { path, .. }
            | Error::Offline { path }
            | Error::OutOfRoom { path }
            | Error::Stopped { path }
            | Error::Occupied { path }
            | Error::Locked { path } => Some(path),
        }
    }

    /// Builds an IO error with its path, for `map_err`.
    pub(crate) fn io<'a>(
        operation: &'static str,
        path: &'a Path,
    ) -> impl FnOnce(io::Error) -> Error + 'a {
        move |cause| Error::Io { operation, path: path.to_owned(), cause }
    }

    pub(crate) fn corrupt(path: &Path, detail: impl Into<String>) -> Error {
        Error::Corrupt { path: path.to_owned(), detail: detail.into() }
    }

    /// Error of the batch at this position of a file.
    pub(crate) fn batch(path: &Path, position: u64, error: BatchError) -> Error {
        match error {
            BatchError::Record(RecordError::TooLarge { size, maximum }) => {
                Error::RecordTooLarge { path: path.to_owned(), bytes: size, maximum }
            }
            error => Error::corrupt(path, format!("batch at {position}: {error}")),
        }
    }
}

/// A fault of the directory's journal is one of the log that relies on it.
impl From<ottla_journal::Error> for Error {
    fn from(error: ottla_journal::Error) -> Error {
        match error {
            ottla_journal::Error::Io { operation, path, cause } => {
                Error::Io { operation, path, cause }
            }
            ottla_journal::Error::Offline { path } => Error::Offline { path },
        }
    }
}

/// Error of an append.
#[derive(Debug, thiserror::Error)]
pub enum AppendError {
    /// The records were refused; nothing changed.
    #[error("{0}")]
    Refused(#[from] Refusal),
    /// The log failed; it is offline now.
    #[error(transparent)]
    Fault(#[from] Error),
}

/// Error of a read.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// The offset is not in the log (`OFFSET_OUT_OF_RANGE`).
    #[error(
        "offset {offset} is outside of the log, which holds [{log_start_offset}, {log_end_offset})"
    )]
    OutOfRange {
        /// Offset that was asked for.
        offset: i64,
        /// First offset there is.
        log_start_offset: i64,
        /// Offset that the next record will get.
        log_end_offset: i64,
    },
    /// The log failed.
    #[error(transparent)]
    Fault(#[from] Error),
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
            assert_eq!(error.blames_disk(), blames_disk, "{code}");
            assert_eq!(error.blames_name(), [2, 20, 21].contains(&code), "{code}");
        }
        assert!(!Error::corrupt(Path::new("/d"), "wrong").blames_disk());
    }

    #[test]
    fn message_includes_the_cause_once() {
        let error = |code| Error::io("open", Path::new("/d"))(io::Error::from_raw_os_error(code));
        assert_eq!(error(13).to_string(), "cannot open /d: Permission denied (os error 13)");
        assert!(error(24).to_string().ends_with("hint: raise the limit on open files (ulimit -n)"));
        assert!(std::error::Error::source(&error(13)).is_none());
    }
}
