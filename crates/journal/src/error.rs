//! Errors of the journal.
use std::io;
use std::path::{Path, PathBuf};

use ottla_world::disk::{describe_error, is_without_room};

/// Result of an operation that fails only by a fault.
pub type Result<T> = std::result::Result<T, Error>;

/// A fault: of the disk, now or before. Exhaustive, since a log makes one of its own of each.
#[derive(Debug, thiserror::Error)]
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
    /// The journal takes nothing, or is still needed: an earlier write or flush failed, or a log did not
    /// close in order.
    #[error("{} is offline since a write or flush failed", path.display())]
    Offline {
        /// Its directory.
        path: PathBuf,
    },
}

impl Error {
    /// Builds an IO error with its path, for `map_err`.
    pub(crate) fn io<'a>(
        operation: &'static str,
        path: &'a Path,
    ) -> impl FnOnce(io::Error) -> Error + 'a {
        move |cause| Error::Io { operation, path: path.to_owned(), cause }
    }

    /// True when a file has no room to grow.
    pub(crate) fn is_without_room(&self) -> bool {
        matches!(self, Error::Io { cause, .. } if is_without_room(cause))
    }
}
