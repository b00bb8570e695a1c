//! The `partition.metadata` file, which stores the log's topic ID.
use std::io::ErrorKind;
use std::path::Path;
use std::sync::Arc;

use ottla_wire::Uuid;
use ottla_world::Disk;
use ottla_world::disk::{read_file, replace_file, replace_file_unsynced};

use super::Log;
use super::status::Requirement;
use crate::directory::Inventory;
use crate::error::{Error, Result};

const FILE_NAME: &str = "partition.metadata";
const FILE_BYTES_MAX: u64 = 4096;

impl Log {
    /// Returns the topic ID from `partition.metadata`.
    pub fn topic_id(&self) -> Option<Uuid> {
        self.topic_id
    }

    /// Writes `partition.metadata`, or fails if the log has a different topic ID. The next flush
    /// makes the file durable. If the disk is full, the file is written before appends resume.
    pub fn assign_topic_id(&mut self, topic_id: Uuid) -> Result<()> {
        if let Some(known) = self.topic_id {
            if known == topic_id {
                return Ok(());
            }
            let detail = format!(
                "Tried to assign topic ID {topic_id} to log for topic partition {}, but log already contained \
                 topic ID {known}",
                self.name
            );
            return Err(Error::corrupt(&self.directory.join(FILE_NAME), detail));
        }
        let written = self.mutate(Requirement::FreeSpace, |log| {
            let path = log.directory.join(FILE_NAME);
            replace_file_unsynced(log.disk.as_ref(), &path, contents(topic_id).as_bytes())
                .map_err(Error::io("write", &path))?;
            log.unsynced.paths.push(path);
            Ok(())
        });
        if self.is_disk_full() {
            self.mark_metadata_for_rewrite();
        }
        self.topic_id = Some(topic_id);
        // WAL replay finds the log by its topic ID, so commits must wait for the next flush.
        self.is_directory_durable = false;
        self.update_inventory();
        written
    }

    /// Adds the log to its directory's inventory as soon as it has records and a topic ID.
    pub(crate) fn attach_inventory(&mut self, inventory: Arc<Inventory>) {
        self.inventory = Some(inventory);
        self.update_inventory();
    }

    pub(super) fn update_inventory(&mut self) {
        if self.log_end > 0
            && let Some(topic_id) = self.topic_id
            && let Some(inventory) = self.inventory.take()
        {
            inventory.add(&self.partition, topic_id);
        }
    }

    /// Rewrites the file if the log has a topic ID. The write must be atomic, because WAL entries
    /// are looked up by that ID.
    pub(super) fn rewrite_topic_id(&self) -> Result<()> {
        let Some(topic_id) = self.topic_id else { return Ok(()) };
        let path = self.directory.join(FILE_NAME);
        replace_file(self.disk.as_ref(), &path, contents(topic_id).as_bytes())
            .map_err(Error::io("write", &path))
    }

    /// Reads the file. A file torn by a crash is removed, since the ID is also in the cluster
    /// metadata.
    pub(super) fn read_topic_id(&mut self, clean: bool) -> Result<()> {
        let path = self.directory.join(FILE_NAME);
        let Some(bytes) = read(self.disk.as_ref(), &path)? else { return Ok(()) };
        match parse(&bytes) {
            Some(topic_id) => {
                self.topic_id = (topic_id != Uuid::ZERO).then_some(topic_id);
                if !clean {
                    // The previous process may have exited before syncing the file, and WAL replay
                    // depends on it.
                    self.unsynced.paths.push(path);
                }
            }
            None if clean => return Err(Error::corrupt(&path, "it does not contain a topic ID")),
            None => {
                tracing::warn!(partition = %self.name, "removing partition.metadata, which a crash left incomplete");
                self.disk.remove_file(&path).map_err(Error::io("remove", &path))?;
            }
        }
        Ok(())
    }
}

/// Reads the topic ID in a log's directory, if a valid one exists.
pub(crate) fn topic_id_in(disk: &dyn Disk, directory: &Path) -> Result<Option<Uuid>> {
    let bytes = read(disk, &directory.join(FILE_NAME))?;
    Ok(bytes.and_then(|bytes| parse(&bytes)).filter(|topic_id| *topic_id != Uuid::ZERO))
}

/// Returns the modification time of `partition.metadata`, if the file exists.
pub(crate) fn topic_id_written_ms(disk: &dyn Disk, directory: &Path) -> Option<i64> {
    disk.metadata(&directory.join(FILE_NAME)).ok().map(|metadata| metadata.modified_ms)
}

/// Reads the file, or returns `None` if it does not exist.
fn read(disk: &dyn Disk, path: &Path) -> Result<Option<Vec<u8>>> {
    match read_file(disk, path, FILE_BYTES_MAX) {
        Ok(bytes) => Ok(Some(bytes)),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(Error::io("read", path)(error)),
    }
}

fn contents(topic_id: Uuid) -> String {
    format!("version: 0\ntopic_id: {topic_id}")
}

fn parse(bytes: &[u8]) -> Option<Uuid> {
    let mut lines = std::str::from_utf8(bytes).ok()?.lines();
    if lines.next()?.strip_prefix("version:")?.trim() != "0" {
        return None;
    }
    lines.next()?.strip_prefix("topic_id:")?.trim().parse().ok()
}
