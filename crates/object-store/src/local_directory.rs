//! Object storage backed by a local directory. Each object is written to a temporary file, synced,
//! and then moved into place.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Write as _};
use std::ops::Range;
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};

use async_trait::async_trait;
use bytes::Bytes;
use ottla_world::real::{sync_directory, sync_file};
use ottla_world::{OsRandom, Random as _};

use crate::store::{PAGE_OBJECTS, check_key, clamp_range};
use crate::{Object, ObjectStore, StoreError};

/// The directory for incomplete writes, with a subdirectory for each key.
const UPLOADS: &str = ".uploads";

#[derive(Debug)]
pub(crate) struct LocalDirectory {
    root: PathBuf,
}

/// The file system paths for one key.
struct Paths {
    object: PathBuf,
    uploads: PathBuf,
}

impl LocalDirectory {
    pub(crate) fn new(root: PathBuf) -> Self {
        Self { root }
    }

    async fn with<T: Send + 'static>(
        &self,
        key: &str,
        work: impl FnOnce(&Paths) -> io::Result<T> + Send + 'static,
    ) -> Result<T, StoreError> {
        check_key(self, key)?;
        let paths =
            Paths { object: self.root.join(key), uploads: self.root.join(UPLOADS).join(key) };
        run_blocking(self.url(key), move || work(&paths)).await
    }
}

/// Runs disk I/O on the blocking thread pool.
async fn run_blocking<T: Send + 'static>(
    url: String,
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> Result<T, StoreError> {
    let done = ottla_world::worker::spawn_blocking(work).await;
    done.unwrap_or_else(|error| Err(io::Error::other(error))).map_err(|error| match error.kind() {
        ErrorKind::NotFound => StoreError::NotFound { url },
        ErrorKind::AlreadyExists => StoreError::AlreadyExists { url },
        ErrorKind::PermissionDenied | ErrorKind::InvalidFilename | ErrorKind::NotADirectory => {
            StoreError::Rejected { url, detail: error.to_string() }
        }
        _ => StoreError::Failed { url, detail: error.to_string() },
    })
}

impl Paths {
    /// Creates the directory for a new upload, and returns the upload ID.
    fn begin(&self) -> io::Result<String> {
        let id = format!("{:016x}", OsRandom.next_u64());
        let create = || fs::create_dir_all(self.uploads.join(&id));
        // Retry once, because another writer of the key may have just finished and removed the
        // parent directory.
        create().or_else(|_| create()).map_err(|error| match error.kind() {
            // These errors concern a directory, such as a link whose target is not mounted, rather
            // than the object.
            ErrorKind::AlreadyExists | ErrorKind::NotFound => io::Error::other(error),
            _ => error,
        })?;
        Ok(id)
    }

    /// Completes an upload by writing its contents to a file, which `name` then renames or links
    /// into place.
    fn finish(
        &self,
        id: &str,
        write: impl FnOnce(&mut File) -> io::Result<()>,
        name: fn(PathBuf, PathBuf) -> io::Result<()>,
    ) -> io::Result<()> {
        let upload = self.uploads.join(id);
        let mut file = File::create(upload.join("whole"))?;
        write(&mut file)?;
        sync_file(&file)?;
        let parent = self.object.parent().unwrap_or(&self.object);
        create_durably(parent)?;
        let named = name(upload.join("whole"), self.object.clone());
        sync_directory(parent)?;
        ignore_not_found(fs::remove_dir_all(upload))?;
        // This fails harmlessly if the key has other uploads.
        let _ = fs::remove_dir(&self.uploads);
        named
    }
}

fn create_durably(directory: &Path) -> io::Result<()> {
    let Some(parent) = directory.parent().filter(|_| !directory.is_dir()) else { return Ok(()) };
    create_durably(parent)?;
    match fs::create_dir(directory) {
        Err(error) if error.kind() != ErrorKind::AlreadyExists => Err(error),
        _ => sync_directory(parent),
    }
}

fn ignore_not_found<T>(outcome: io::Result<T>) -> io::Result<Option<T>> {
    match outcome {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        outcome => outcome.map(Some),
    }
}

/// One page of a listing.
struct Page {
    root: PathBuf,
    prefix: String,
    after: String,
    objects: Vec<Object>,
}

impl Page {
    /// Adds the objects under `directory` in key order. `directory` is either empty or ends in `/`.
    fn fill(&mut self, directory: &str) -> io::Result<()> {
        let mut keys = Vec::new();
        for entry in
            ignore_not_found(fs::read_dir(self.root.join(directory)))?.into_iter().flatten()
        {
            let entry = entry?;
            let end = if entry.file_type()?.is_dir() { "/" } else { "" };
            let name = entry.file_name();
            let name = name.to_str().filter(|name| !(directory.is_empty() && *name == UPLOADS));
            keys.extend(name.map(|name| format!("{directory}{name}{end}")));
        }
        keys.retain(|key| key.starts_with(&self.prefix) || self.prefix.starts_with(key.as_str()));
        keys.sort_unstable();
        for key in keys {
            if self.objects.len() == PAGE_OBJECTS {
                break;
            } else if key.ends_with('/') {
                if key > self.after || self.after.starts_with(&key) {
                    self.fill(&key)?;
                }
            } else if key > self.after
                && key.starts_with(&self.prefix)
                && let Some(file) = ignore_not_found(fs::metadata(self.root.join(&key)))?
            {
                let modified_ms = file.mtime() * 1000 + file.mtime_nsec() / 1_000_000;
                self.objects.push(Object { key, bytes: file.len(), modified_ms });
            }
        }
        Ok(())
    }
}

#[async_trait]
impl ObjectStore for LocalDirectory {
    fn url(&self, key: &str) -> String {
        format!("file://{}", self.root.join(key).display())
    }

    async fn put(&self, key: &str, bytes: Bytes) -> Result<(), StoreError> {
        let write = move |file: &mut File| file.write_all(&bytes);
        self.with(key, |paths| paths.finish(&paths.begin()?, write, fs::rename)).await
    }

    async fn put_if_absent(&self, key: &str, bytes: Bytes) -> Result<(), StoreError> {
        let write = move |file: &mut File| file.write_all(&bytes);
        self.with(key, |paths| paths.finish(&paths.begin()?, write, fs::hard_link)).await
    }

    async fn get(&self, key: &str) -> Result<Bytes, StoreError> {
        self.with(key, |paths| fs::read(&paths.object).map(Bytes::from)).await
    }

    async fn get_range(&self, key: &str, range: Range<u64>) -> Result<Bytes, StoreError> {
        let url = self.url(key);
        self.with(key, move |paths| {
            let file = File::open(&paths.object)?;
            let range = match clamp_range(&range, file.metadata()?.len(), url) {
                Ok(range) => range,
                Err(error) => return Ok(Err(error)),
            };
            let mut bytes = vec![0; (range.end - range.start) as usize];
            file.read_exact_at(&mut bytes, range.start)?;
            Ok(Ok(bytes.into()))
        })
        .await?
    }

    async fn size(&self, key: &str) -> Result<u64, StoreError> {
        self.with(key, |paths| Ok(fs::metadata(&paths.object)?.len())).await
    }

    async fn list(&self, prefix: &str, after: Option<&str>) -> Result<Vec<Object>, StoreError> {
        let root = self.root.clone();
        let after = after.unwrap_or_default().to_owned();
        let mut page = Page { root, prefix: prefix.to_owned(), after, objects: Vec::new() };
        run_blocking(self.url(prefix), move || page.fill("").map(|()| page.objects)).await
    }

    async fn delete(&self, key: &str) -> Result<(), StoreError> {
        self.with(key, |paths| {
            match (ignore_not_found(fs::remove_file(&paths.object))?, paths.object.parent()) {
                (Some(()), Some(parent)) => sync_directory(parent),
                _ => Ok(()),
            }
        })
        .await
    }

    async fn begin_upload(&self, key: &str) -> Result<String, StoreError> {
        self.with(key, Paths::begin).await
    }

    async fn put_part(
        &self,
        key: &str,
        upload: &str,
        index: usize,
        bytes: Bytes,
    ) -> Result<String, StoreError> {
        let part = format!("{upload}/{index}");
        self.with(key, move |paths| fs::write(paths.uploads.join(part), bytes)).await?;
        Ok(index.to_string())
    }

    async fn complete_upload(
        &self,
        key: &str,
        upload: &str,
        tags: &[String],
    ) -> Result<(), StoreError> {
        let upload = upload.to_owned();
        let tags = tags.to_vec();
        self.with(key, move |paths| {
            let join = |file: &mut File| {
                for tag in tags {
                    io::copy(&mut File::open(paths.uploads.join(&upload).join(tag))?, file)?;
                }
                Ok(())
            };
            paths.finish(&upload, join, fs::rename)
        })
        .await
    }

    async fn abort_uploads(&self, key: &str) -> Result<(), StoreError> {
        self.with(key, |paths| ignore_not_found(fs::remove_dir_all(&paths.uploads)).map(drop)).await
    }
}
