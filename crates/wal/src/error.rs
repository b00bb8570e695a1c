//! Write-ahead log (WAL) errors.
use std::io;
use std::path::{Path, PathBuf};

use ottla_world::disk::{describe_error, is_disk_full};

/// The result of a WAL operation.
pub type Result<T> = std::result::Result<T, Error>;

/// A failure of the WAL. The enum is exhaustive because the log crate converts every
/// variant to its own error.
#[derive(Debug, thiserror::Error)]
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
    /// The WAL cannot be removed because a log was not opened or not closed cleanly.
    #[error("the write-ahead log in {} has records that a log has not flushed", path.display())]
    InUse {
        /// The log directory.
        path: PathBuf,
    },
}

impl Error {
    /// Builds an I/O error with its path, for `map_err`.
    pub(crate) fn io<'a>(
        operation: &'static str,
        path: &'a Path,
    ) -> impl FnOnce(io::Error) -> Error + 'a {
        move |cause| Error::Io { operation, path: path.to_owned(), cause }
    }

    /// Returns true if there was no space for a file to grow.
    pub(crate) fn is_disk_full(&self) -> bool {
        matches!(self, Error::Io { cause, .. } if is_disk_full(cause))
    }
}
