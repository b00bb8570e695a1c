//! The directories that a restore fills.
//!
//! A file in the metadata directory is written before anything else and removed last. No node starts while it is there,
//! and the next restore empties the directories that it names.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use ottla_log::{Descriptors, Log, LogDirectory, OffsetsByPartition};
use ottla_metadata::config::ServerConfig;
use ottla_wire::Uuid;
use ottla_world::disk::{Entry, read_file, replace_file};
use ottla_world::{Disk, Random};
use parking_lot::Mutex;

use super::records::Failure;
use crate::error::StartError;
use crate::network::descriptors_for_logs;
use crate::properties::MetaProperties;
use crate::storage::{configured_paths, explained, random_id};

const UNFINISHED: &str = "ottla-restore-unfinished";
const UNFINISHED_BYTES_MAX: u64 = 1 << 20;

/// Names that an empty directory may have: the file system's, and those of a restore that has just begun.
const HARMLESS: [&str; 2] = ["lost+found", ".lock"];

/// The directories of the node, locked.
pub(super) struct Directories {
    /// The directories of `log.dirs`, then the metadata directory if it is another.
    all: Vec<Directory>,
    for_logs: usize,
    metadata: usize,
}

/// One directory, with the checkpoints of its logs.
pub(super) struct Directory {
    pub open: LogDirectory,
    pub id: Uuid,
    ends: Mutex<OffsetsByPartition>,
    starts: Mutex<OffsetsByPartition>,
}

impl Directory {
    /// Syncs and closes a log, all of whose records are committed.
    pub(super) fn close(&self, mut log: Log, now_ms: i64) -> Result<(), Failure> {
        let end = log.log_end_offset();
        log.update_high_watermark(end)?;
        if log.log_start_needs_checkpoint() {
            self.starts.lock().insert(log.partition().clone(), log.log_start_offset());
        }
        self.ends.lock().insert(log.partition().clone(), end);
        log.close(now_ms)?;
        Ok(())
    }
}

impl Directories {
    /// Locks the directories, removes what an earlier restore has left unfinished, and marks them.
    ///
    /// # Errors
    /// One is not empty, in use, or cannot be written.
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
        // Opening a directory changes it, so all are looked at first.
        for path in
            paths.iter().filter(|path| !unfinished.lines().any(|line| *path == Path::new(line)))
        {
            require_empty(disk.as_ref(), path, &paths)?;
        }
        let open_files_max = descriptors_for_logs(config.whole("ottla.log.open.files.max"));
        let descriptors = Arc::new(Descriptors::new(open_files_max));
        let mut all = Vec::new();
        for path in &paths {
            let opened = LogDirectory::open(Arc::clone(disk), path);
            let mut open = opened.map_err(|error| explained(path, &error))?;
            open.share_descriptors(&descriptors);
            let id = Uuid::from_bytes(random_id(random));
            all.push(Directory { open, id, ends: Mutex::default(), starts: Mutex::default() });
        }
        let named: String = paths.iter().map(|path| format!("{}\n", path.display())).collect();
        replace_file(disk.as_ref(), &marker, named.as_bytes()).map_err(failed(&marker))?;
        for path in &paths {
            empty(disk.as_ref(), path, &paths).map_err(failed(path))?;
        }
        Ok(Self { all, for_logs, metadata })
    }

    /// Takes the directories of `log.dirs` in turn.
    pub(super) fn for_log(&self, number: usize) -> &Directory {
        &self.all[number % self.for_logs]
    }

    pub(super) fn ids_for_logs(&self) -> Vec<Uuid> {
        self.all[..self.for_logs].iter().map(|directory| directory.id).collect()
    }

    /// That of the metadata log.
    pub(super) fn metadata(&self) -> &Directory {
        &self.all[self.metadata]
    }

    /// Leaves the directories as a node does that stops in order, and lets one start on them.
    ///
    /// # Errors
    /// The disk fails.
    pub(super) fn finish(
        self,
        cluster_id: &str,
        node_id: i32,
        broker_epoch: i64,
    ) -> Result<(), StartError> {
        for (index, Directory { open, id, ends, starts }) in self.all.iter().enumerate() {
            let properties = MetaProperties {
                cluster_id: Some(cluster_id.to_owned()),
                node_id: Some(node_id),
                directory_id: Some(id.to_string()),
            };
            let write = || {
                if index < self.for_logs {
                    open.checkpoint_high_watermarks(&ends.lock())?;
                    open.checkpoint_recovery_points(&ends.lock())?;
                    open.checkpoint_log_start_offsets(&starts.lock())?;
                    open.mark_clean_shutdown(broker_epoch)?;
                }
                properties.write(open.disk().as_ref(), open.path())
            };
            write().map_err(|error| explained(open.path(), &error))?;
        }
        let (disk, path) = (self.metadata().open.disk(), self.metadata().open.path());
        let removed = disk.remove_file(&path.join(UNFINISHED));
        removed.and_then(|()| disk.sync_dir(path)).map_err(failed(path))
    }
}

/// Keeps a node from starting on half of a cluster.
///
/// # Errors
/// A restore into this metadata directory has not ended, or the disk cannot tell.
pub(crate) fn refuse_unfinished(disk: &dyn Disk, directory: &Path) -> Result<(), StartError> {
    match disk.exists(&directory.join(UNFINISHED)) {
        Ok(false) => Ok(()),
        Ok(true) => Err(StartError::directory(directory, "a restore into it has not ended")
            .hint("wait for `ottla storage restore`, or run it again")),
        // A file cannot hold a restore. Opening the directory reports that mistake.
        Err(error) if error.kind() == ErrorKind::NotADirectory => Ok(()),
        Err(error) => Err(StartError::directory_failed(directory, &error)
            .hint("check the disk, and that the node's user may read and write the directory")),
    }
}

fn require_empty(disk: &dyn Disk, path: &Path, own: &[PathBuf]) -> Result<(), StartError> {
    let Some(Entry { name, .. }) = contents(disk, path, own).map_err(failed(path))?.pop() else {
        return Ok(());
    };
    let primary = format!("cannot restore into {}", path.display());
    Err(StartError::new(primary, format!("it is not empty: it has {name}"))
        .hint("stop its node and move its contents away, or set log.dirs to an empty directory"))
}

fn empty(disk: &dyn Disk, path: &Path, own: &[PathBuf]) -> io::Result<()> {
    for Entry { name, is_dir, .. } in contents(disk, path, own)? {
        match is_dir {
            true => disk.remove_dir_all(&path.join(name))?,
            false => disk.remove_file(&path.join(name))?,
        }
    }
    disk.sync_dir(path)
}

/// The entries of a directory that count. One of the node's `own` directories may lie within another.
fn contents(disk: &dyn Disk, path: &Path, own: &[PathBuf]) -> io::Result<Vec<Entry>> {
    let mut entries = match disk.read_dir(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Vec::new(),
        read => read?,
    };
    entries.retain(|Entry { name, .. }| {
        let is_own = own.iter().any(|own| own.starts_with(path.join(name)));
        !is_own && !HARMLESS.contains(&name.as_str()) && !name.starts_with(UNFINISHED)
    });
    Ok(entries)
}

fn failed(path: &Path) -> impl Fn(io::Error) -> StartError {
    move |error| {
        StartError::directory_failed(path, &error)
            .hint("check that the directory can be written to and has room, then restore again")
    }
}
