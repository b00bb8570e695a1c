//! A listener's keytab. The file is read for each authentication, so a new key works as soon as it
//! is written, and a removed key stops working.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use ottla_kerberos::{FormatError, Keytab};
use ottla_world::Disk;
use ottla_world::disk::read_file;
use parking_lot::Mutex;

/// Why a keytab is unusable.
#[derive(Debug, thiserror::Error)]
pub(super) enum KeytabError {
    #[error("cannot read the keytab {}: {source}", .path.display())]
    Unreadable { path: PathBuf, source: io::Error },
    #[error("cannot read the keytab {}: {source}", .path.display())]
    Malformed { path: PathBuf, source: FormatError },
    #[error("the keytab {} has no key for {name}; it has {keys}", .path.display())]
    NoKey { path: PathBuf, name: String, keys: String },
}

/// A keytab file and its last readable contents.
pub(super) struct KeytabFile {
    path: PathBuf,
    disk: Arc<dyn Disk>,
    latest: Mutex<Arc<Keytab>>,
}

impl KeytabFile {
    /// Reads the file for the first time.
    pub(super) fn open(path: PathBuf, disk: Arc<dyn Disk>) -> Result<Self, KeytabError> {
        let latest = Mutex::new(Arc::new(read(disk.as_ref(), &path)?));
        Ok(Self { path, disk, latest })
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Reads the file again.
    pub(super) fn reload(&self) -> Result<Arc<Keytab>, KeytabError> {
        let keytab = Arc::new(read(self.disk.as_ref(), &self.path)?);
        let previous = std::mem::replace(&mut *self.latest.lock(), Arc::clone(&keytab));
        if previous != keytab {
            tracing::info!(path = %self.path.display(), keys = %keytab, "the keytab has changed");
        }
        Ok(keytab)
    }

    /// Returns the file's contents, or its previous contents while it is missing or partly written.
    /// The keytab monitor reports a failure that lasts.
    pub(super) fn current(&self) -> Arc<Keytab> {
        self.reload().unwrap_or_else(|_| Arc::clone(&self.latest.lock()))
    }
}

fn read(disk: &dyn Disk, path: &Path) -> Result<Keytab, KeytabError> {
    let bytes = read_file(disk, path, Keytab::BYTES_MAX)
        .map_err(|source| KeytabError::Unreadable { path: path.to_owned(), source })?;
    Keytab::parse(&bytes).map_err(|source| KeytabError::Malformed { path: path.to_owned(), source })
}
