//! Loads key store and trust store files, and detects when they change.

use std::path::{Path, PathBuf};
use std::time::SystemTime;
use std::{fs, io};

use ottla_security::stores::{Keystore, KeystoreConfig, StoreError, Truststore, TruststoreConfig};

use crate::Settings;
use crate::error::TlsError;

/// A client's or server's stores, and the state of their files at load time.
#[derive(Debug)]
pub(crate) struct Stores {
    pub(crate) keystore: Option<Keystore>,
    pub(crate) truststore: Option<Truststore>,
    files: Vec<File>,
}

#[derive(Debug)]
struct File {
    path: PathBuf,
    state: Option<State>,
}

#[derive(Debug, PartialEq, Eq)]
struct State {
    len: u64,
    modified: Option<SystemTime>,
    /// Detects a replacement file that has the same modification time and size.
    inode: u64,
}

impl Stores {
    pub(crate) fn load(settings: Settings<'_>) -> Result<Self, TlsError> {
        let keys = KeystoreConfig::new(settings);
        let trusted = TruststoreConfig::new(settings);
        let mut files = Vec::new();
        let mut read = |what, location: &Option<String>, kind: &Option<String>| {
            let Some(location) = location else { return Ok(None) };
            let path = PathBuf::from(location);
            // Capture the state before reading, so that a concurrent change triggers another
            // reload.
            files.push(File { state: state(&path), path: path.clone() });
            fs::read(&path).map(Some).map_err(|error| StoreError::Load {
                what,
                location: location.clone(),
                kind: kind.clone().unwrap_or_else(|| "JKS".to_owned()),
                source: Box::new(StoreError::Format(reason(&error))),
            })
        };
        let key_file = read("keystore", &keys.location, &keys.kind)?;
        let trust_file = read("truststore", &trusted.location, &trusted.kind)?;
        if let Some(location) = &keys.location {
            warn_if_world_readable(Path::new(location));
        }
        Ok(Self {
            keystore: keys.load(key_file.as_deref())?,
            truststore: trusted.load(trust_file.as_deref())?,
            files,
        })
    }

    /// Returns whether a file has changed since it was loaded. A missing file is ignored, because
    /// it may be in the middle of being replaced.
    pub(crate) fn have_changed(&self) -> bool {
        self.files.iter().any(|file| {
            let state = state(&file.path);
            state.is_some() && state != file.state
        })
    }
}

fn reason(error: &io::Error) -> String {
    match error.kind() {
        io::ErrorKind::NotFound => "the file does not exist".to_owned(),
        io::ErrorKind::PermissionDenied => {
            "the file is not readable by the user that runs this process".to_owned()
        }
        _ => error.to_string(),
    }
}

fn state(path: &Path) -> Option<State> {
    let metadata = fs::metadata(path).ok()?;
    #[cfg(unix)]
    let inode = std::os::unix::fs::MetadataExt::ino(&metadata);
    #[cfg(not(unix))]
    let inode = 0;
    Some(State { len: metadata.len(), modified: metadata.modified().ok(), inode })
}

#[cfg(unix)]
fn warn_if_world_readable(path: &Path) {
    use std::collections::BTreeSet;
    use std::os::unix::fs::PermissionsExt;
    use std::sync::Mutex;
    const READABLE_BY_ALL: u32 = 0o004;
    /// Paths for which a warning has been logged. Listeners may share a store, and stores are
    /// reloaded repeatedly.
    static WARNED_PATHS: Mutex<BTreeSet<PathBuf>> = Mutex::new(BTreeSet::new());
    let mode = fs::metadata(path).map_or(0, |metadata| metadata.permissions().mode());
    if mode & READABLE_BY_ALL != 0
        && WARNED_PATHS.lock().is_ok_and(|mut warned_paths| warned_paths.insert(path.to_owned()))
    {
        let path = path.display();
        tracing::warn!(
            "every user of this machine can read {path}, which holds a private key; hint: chmod o-r {path}"
        );
    }
}

#[cfg(not(unix))]
fn warn_if_world_readable(_: &Path) {}
