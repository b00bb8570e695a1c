//! The target directories of a restore.
//!
//! A marker file in the metadata directory is written first and removed last. A node will not start
//! while the marker exists, and the next restore empties the directories listed in it.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use ottla_ids::{BrokerEpoch, NodeId};
use ottla_log::{DescriptorCache, Log, LogDirectory};
use ottla_metadata::config::ServerConfig;
use ottla_metadata::config::broker::OTTLA_LOG_OPEN_FILES_MAX;
use ottla_node_network::connections::descriptors_for_logs;
use ottla_wire::Uuid;
use ottla_world::disk::{DirEntry, read_file, replace_file};
use ottla_world::{Disk, Random};

use super::records::BoxError;
use crate::error::StartError;
use crate::properties::MetaProperties;
use crate::storage::{configured_paths, directory_error, random_id};

const UNFINISHED: &str = "ottla-restore-unfinished";
const UNFINISHED_BYTES_MAX: u64 = 1 << 20;

/// Entries allowed in an empty directory, created by the file system or by a restore that has just
/// started.
const IGNORED_ENTRIES: [&str; 2] = ["lost+found", ".lock"];

/// The node's locked directories.
pub(super) struct Directories {
    /// The directories in `log.dirs`, followed by the metadata directory if it is separate.
    all: Vec<Directory>,
    for_logs: usize,
    metadata: usize,
}

/// An open directory and its ID.
pub(super) struct Directory {
    pub open: LogDirectory,
    pub id: Uuid,
}

impl Directory {
    /// Syncs and closes a log, all of whose records are committed.
    pub(super) fn close(&self, mut log: Log, now_ms: i64) -> Result<(), BoxError> {
        assert_eq!(
            log.directory().parent(),
            Some(self.open.path()),
            "this directory checkpoints the log"
        );
        log.update_high_watermark(log.log_end_offset())?;
        log.close(now_ms)?;
        Ok(())
    }
}

impl Directories {
    /// Locks the directories, writes the marker file, and removes the remains of an unfinished
    /// restore.
    ///
    /// # Errors
    /// A directory is not empty, is in use, or is not writable.
    pub(super) fn claim(
        config: &ServerConfig,
        disk: &Arc<dyn Disk>,
        random: &dyn Random,
    ) -> Result<Self, StartError> {
        let (mut paths, metadata_path) = configured_paths(config)?;
        let for_logs = paths.len();
        let metadata = paths.iter().position(|path| *path == metadata_path).unwrap_or(for_logs);
        paths.extend((metadata == for_logs).then(|| metadata_path.clone()));
        let marker = metadata_path.join(UNFINISHED);
        let unfinished = match read_file(disk.as_ref(), &marker, UNFINISHED_BYTES_MAX) {
            Err(error) if error.kind() == ErrorKind::NotFound => Vec::new(),
            read => read.map_err(failed(&marker))?,
        };
        let unfinished = String::from_utf8_lossy(&unfinished);
        // Opening a directory modifies it, so check all directories first.
        for path in
            paths.iter().filter(|path| !unfinished.lines().any(|line| *path == Path::new(line)))
        {
            require_empty(disk.as_ref(), path, &paths)?;
        }
        let open_files_max = descriptors_for_logs(config.long(OTTLA_LOG_OPEN_FILES_MAX));
        let descriptors = Arc::new(DescriptorCache::new(open_files_max));
        let mut all = Vec::new();
        for path in &paths {
            let opened = LogDirectory::open(Arc::clone(disk), path);
            let mut open = opened.map_err(|error| directory_error(path, &error))?;
            open.share_descriptors(&descriptors);
            let id = Uuid::from_bytes(random_id(random));
            all.push(Directory { open, id });
        }
        let named: String = paths.iter().map(|path| format!("{}\n", path.display())).collect();
        replace_file(disk.as_ref(), &marker, named.as_bytes()).map_err(failed(&marker))?;
        for path in &paths {
            clear(disk.as_ref(), path, &paths).map_err(failed(path))?;
        }
        Ok(Self { all, for_logs, metadata })
    }

    /// Picks a directory from `log.dirs`, round-robin.
    pub(super) fn for_log(&self, number: usize) -> &Directory {
        &self.all[number % self.for_logs]
    }

    pub(super) fn ids_for_logs(&self) -> Vec<Uuid> {
        self.all[..self.for_logs].iter().map(|directory| directory.id).collect()
    }

    /// Returns the metadata log directory.
    pub(super) fn metadata(&self) -> &Directory {
        &self.all[self.metadata]
    }

    /// Leaves the directories as a clean shutdown would, and removes the marker so that a node can
    /// start.
    ///
    /// # Errors
    /// An I/O error occurs.
    pub(super) fn finish(
        self,
        cluster_id: &str,
        node_id: NodeId,
        broker_epoch: BrokerEpoch,
    ) -> Result<(), StartError> {
        for (index, Directory { open, id }) in self.all.iter().enumerate() {
            let properties = MetaProperties {
                cluster_id: Some(cluster_id.to_owned()),
                node_id: Some(node_id),
                directory_id: Some(id.to_string()),
            };
            let write = || {
                if index < self.for_logs {
                    open.write_checkpoints()?;
                    open.mark_clean_shutdown(broker_epoch)?;
                }
                properties.write(open.disk().as_ref(), open.path())
            };
            write().map_err(|error| directory_error(open.path(), &error))?;
        }
        let disk = self.metadata().open.disk();
        let path = self.metadata().open.path();
        let removed = disk.remove_file(&path.join(UNFINISHED));
        removed.and_then(|()| disk.sync_dir(path)).map_err(failed(path))
    }
}

/// Prevents a node from starting on a partially restored cluster.
///
/// # Errors
/// A restore into this metadata directory has not finished, or the marker file cannot be checked.
pub(crate) fn reject_unfinished(disk: &dyn Disk, directory: &Path) -> Result<(), StartError> {
    match disk.exists(&directory.join(UNFINISHED)) {
        Ok(false) => Ok(()),
        Ok(true) => Err(StartError::directory(directory, "a restore into it has not finished")
            .hint("wait for `ottla storage restore`, or run it again")),
        // The path is a file, so it cannot hold a restore. Opening the directory reports this
        // error.
        Err(error) if error.kind() == ErrorKind::NotADirectory => Ok(()),
        Err(error) => Err(StartError::directory_failed(directory, &error)
            .hint("check the disk, and that the node's user may read and write the directory")),
    }
}

fn require_empty(disk: &dyn Disk, path: &Path, own: &[PathBuf]) -> Result<(), StartError> {
    let Some(DirEntry { name, .. }) = contents(disk, path, own).map_err(failed(path))?.pop() else {
        return Ok(());
    };
    let primary = format!("cannot restore into {}", path.display());
    Err(StartError::new(primary, format!("it is not empty: it has {name}"))
        .hint("stop its node and move its contents away, or set log.dirs to an empty directory"))
}

fn clear(disk: &dyn Disk, path: &Path, own: &[PathBuf]) -> io::Result<()> {
    for DirEntry { name, is_dir, .. } in contents(disk, path, own)? {
        if is_dir {
            disk.remove_dir_all(&path.join(name))?
        } else {
            disk.remove_file(&path.join(name))?
        }
    }
    disk.sync_dir(path)
}

/// Lists the entries that make a directory non-empty. The node's `own` directories are skipped,
/// because they may be nested.
fn contents(disk: &dyn Disk, path: &Path, own: &[PathBuf]) -> io::Result<Vec<DirEntry>> {
    let mut entries = match disk.read_dir(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Vec::new(),
        read => read?,
    };
    entries.retain(|DirEntry { name, .. }| {
        let is_own = own.iter().any(|own| own.starts_with(path.join(name)));
        !is_own && !IGNORED_ENTRIES.contains(&name.as_str()) && !name.starts_with(UNFINISHED)
    });
    Ok(entries)
}

fn failed(path: &Path) -> impl Fn(io::Error) -> StartError {
    move |error| {
        StartError::directory_failed(path, &error)
            .hint("check that the directory is writable and has free space, then restore again")
    }
}
