//! A lazily opened file that is reopened if its descriptor has been evicted, so that a log with
//! many segments needs few file descriptors.
use std::io::{ErrorKind, IoSlice};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use ottla_world::descriptors::{DescriptorCache, OpenFile};
use ottla_world::disk::{Metadata, rewrite, write_all_at, write_at_least};
use ottla_world::{Disk, File, OpenMode};
use parking_lot::Mutex;

use crate::error::{Error, Result};
use crate::names::{DELETED_SUFFIX, FileKind, with_suffix};
use crate::page_cache;

/// Location of a log's files.
#[derive(Debug)]
pub(crate) struct SegmentLocation {
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) descriptors: Arc<DescriptorCache>,
    pub(crate) directory: PathBuf,
    /// File name suffix, which is empty except for files that compaction is writing.
    pub(crate) suffix: &'static str,
    /// Number of truncations that the log has begun. Positions are reused after a truncation.
    pub(crate) truncations: AtomicU64,
}

/// Identifies one of a segment's files. Kept small because there is one per file.
#[derive(Clone, Debug)]
pub(crate) struct FileName {
    location: Arc<SegmentLocation>,
    base_offset: i64,
    kind: FileKind,
}

impl FileName {
    pub(crate) fn path(&self) -> PathBuf {
        let path = self.kind.path(&self.location.directory, self.base_offset);
        if self.location.suffix.is_empty() {
            path
        } else {
            with_suffix(&path, self.location.suffix)
        }
    }

    /// Returns the number of truncations that the file's log has begun.
    pub(crate) fn truncations(&self) -> u64 {
        self.location.truncations.load(Ordering::SeqCst)
    }

    /// Builds the error with this file's path, for `map_err`.
    pub(crate) fn io_error(&self, operation: &'static str) -> impl FnOnce(std::io::Error) -> Error {
        move |source| Error::io(operation, &self.path())(source)
    }
}

/// A named file that may or may not be open.
#[derive(Debug)]
pub(crate) struct LazyFile {
    name: FileName,
    open: Mutex<Weak<OpenFile>>,
    /// True if the file was modified through this handle.
    is_written: AtomicBool,
}

impl From<FileName> for LazyFile {
    fn from(name: FileName) -> LazyFile {
        LazyFile { name, open: Mutex::default(), is_written: AtomicBool::new(false) }
    }
}

impl LazyFile {
    pub(crate) fn new(
        location: &Arc<SegmentLocation>,
        base_offset: i64,
        kind: FileKind,
    ) -> LazyFile {
        LazyFile::from(FileName { location: Arc::clone(location), base_offset, kind })
    }

    /// Returns an independent handle for a reader that runs concurrently with the writer.
    pub(crate) fn duplicate(&self) -> LazyFile {
        LazyFile::from(self.name.clone())
    }

    /// Returns the base offset of the file's segment.
    pub(crate) fn base_offset(&self) -> i64 {
        self.name.base_offset
    }

    pub(crate) fn name(&self) -> &FileName {
        &self.name
    }

    pub(crate) fn path(&self) -> PathBuf {
        self.name.path()
    }

    /// Returns the open file, which stays open for as long as it is held.
    pub(crate) fn handle(&self) -> Result<Arc<dyn File>> {
        self.open_as(OpenMode::Write)
    }

    /// Returns true if [`LazyFile::handle`] needs no disk access.
    pub(crate) fn is_open(&self) -> bool {
        self.open.lock().strong_count() > 0
    }

    /// Returns true if the contents or size were changed through this handle. A new, empty file
    /// needs only a directory sync.
    pub(crate) fn is_written(&self) -> bool {
        self.is_written.load(Ordering::Relaxed)
    }

    fn open_to_write(&self) -> Result<Arc<dyn File>> {
        self.is_written.store(true, Ordering::Relaxed);
        self.open_as(OpenMode::Create)
    }

    /// Empties the file, creating it if necessary.
    pub(crate) fn create(&self) -> Result<()> {
        let open = self.open.lock().upgrade();
        if let Some(open) = open {
            self.is_written.store(true, Ordering::Relaxed);
            return open.file().set_len(0).map_err(self.name.io_error("empty"));
        }
        match self.open_as(OpenMode::CreateNew) {
            Err(Error::Io { cause, .. }) if cause.kind() == ErrorKind::AlreadyExists => {
                self.is_written.store(true, Ordering::Relaxed);
                self.open_as(OpenMode::Truncate).map(drop)
            }
            created => created.map(drop),
        }
    }

    fn open_as(&self, mode: OpenMode) -> Result<Arc<dyn File>> {
        let descriptors = &self.name.location.descriptors;
        let mut known = self.open.lock();
        if let Some(open) = known.upgrade() {
            descriptors.touch(&open);
            return Ok(Arc::clone(open.file()));
        }
        let path = self.path();
        let disk = &self.name.location.disk;
        let open = descriptors.open(|| match disk.open(&path, mode) {
            // Retention may have renamed a file that is still being read.
            Err(error) if error.kind() == ErrorKind::NotFound && mode == OpenMode::Write => {
                disk.open(&with_suffix(&path, DELETED_SUFFIX), mode).map_err(|_| error)
            }
            opened => opened,
        });
        let open = open.map_err(Error::io("open", &path))?;
        *known = Arc::downgrade(&open);
        Ok(Arc::clone(open.file()))
    }

    /// Releases the file descriptor. The next use reopens the file.
    pub(crate) fn release(&self) {
        let open = std::mem::take(&mut *self.open.lock());
        if let Some(open) = open.upgrade() {
            self.name.location.descriptors.close(&open);
        }
    }

    pub(crate) fn read_exact(&self, buffer: &mut [u8], position: u64) -> Result<()> {
        if self.read_up_to(buffer, position)? < buffer.len() {
            return Err(self.name.io_error("read")(ErrorKind::UnexpectedEof.into()));
        }
        Ok(())
    }

    /// Reads until the buffer is full or the file ends.
    pub(crate) fn read_up_to(&self, buffer: &mut [u8], position: u64) -> Result<usize> {
        let file = self.handle()?;
        page_cache::read_up_to(file.as_ref(), &self.name, buffer, position)
    }

    /// Writes at `position`, creating the file if necessary.
    pub(crate) fn write(&self, slices: &mut [IoSlice<'_>], position: u64) -> Result<()> {
        let file = self.open_to_write()?;
        write_all_at(file.as_ref(), slices, position).map_err(self.name.io_error("write"))
    }

    /// Writes at least the first `needed` bytes, creating the file if necessary. Returns the number
    /// of bytes written.
    pub(crate) fn write_at_least(
        &self,
        slices: &mut [IoSlice<'_>],
        needed: usize,
        position: u64,
    ) -> Result<usize> {
        let file = self.open_to_write()?;
        write_at_least(file.as_ref(), slices, needed, position).map_err(self.name.io_error("write"))
    }

    /// Rewrites the first `len` bytes so that the next sync writes them to disk.
    pub(crate) fn rewrite(&self, len: u64) -> Result<()> {
        rewrite(self.open_to_write()?.as_ref(), len).map_err(self.name.io_error("write"))
    }

    pub(crate) fn set_len(&self, len: u64) -> Result<()> {
        self.open_to_write()?.set_len(len).map_err(self.name.io_error("resize"))
    }

    pub(crate) fn allocate(&self, len: u64) -> Result<()> {
        self.open_to_write()?.allocate(len).map_err(self.name.io_error("preallocate"))
    }

    /// Returns the file size, or 0 if the file does not exist.
    pub(crate) fn len(&self) -> Result<u64> {
        Ok(self.metadata(&self.path())?.map_or(0, |metadata| metadata.len))
    }

    /// Returns true if the file exists.
    pub(crate) fn exists(&self) -> Result<bool> {
        Ok(self.metadata(&self.path())?.is_some())
    }

    /// Returns the file's modification time.
    pub(crate) fn modified_ms(&self) -> Result<i64> {
        let path = self.path();
        let found = match self.metadata(&path)? {
            None => self.metadata(&with_suffix(&path, DELETED_SUFFIX))?,
            found => found,
        };
        let modified_ms = found.map(|metadata| metadata.modified_ms);
        modified_ms.ok_or_else(|| self.name.io_error("stat")(ErrorKind::NotFound.into()))
    }

    pub(crate) fn set_modified_ms(&self, modified_ms: i64) -> Result<()> {
        let disk = &self.name.location.disk;
        disk.set_modified(&self.path(), modified_ms).map_err(self.name.io_error("date"))
    }

    fn metadata(&self, path: &Path) -> Result<Option<Metadata>> {
        match self.name.location.disk.metadata(path) {
            Ok(metadata) => Ok(Some(metadata)),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) => Err(Error::io("stat", path)(error)),
        }
    }
}

/// Closes the descriptor.
impl Drop for LazyFile {
    fn drop(&mut self) {
        self.release();
    }
}
