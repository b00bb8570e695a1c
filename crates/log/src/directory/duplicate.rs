//! Inspects and skips logs that also exist in another log directory, before either copy is
//! opened.
use std::path::Path;

use ottla_wire::records::HEADER_BYTES;
use ottla_wire::{TopicIdPartition, TopicPartition, Uuid};
use ottla_world::OpenMode;
use ottla_world::disk::read_up_to;

use super::log_directory::LogDirectory;
use crate::error::{Error, Result};
use crate::log::topic_id_in;
use crate::names::FileKind;

/// A summary of an unopened log, read from its files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogContents {
    /// The topic ID, if it is stored on disk.
    pub topic_id: Option<Uuid>,
    /// True if the log has ever contained records.
    pub has_records: bool,
}

impl LogDirectory {
    /// Reads the state of a listed log from its files.
    pub fn read_contents(&self, partition: &TopicPartition) -> Result<LogContents> {
        let path = self.path.join(partition.to_string());
        let topic_id = topic_id_in(self.disk.as_ref(), &path)?;
        let key =
            topic_id.map(|topic_id| TopicIdPartition { topic_id, partition: partition.partition });
        let has_records =
            key.is_some_and(|key| self.has_wal_records(key)) || self.has_segment_records(&path)?;
        Ok(LogContents { topic_id, has_records })
    }

    /// Returns true if the segments in a log's directory show that it has ever contained records.
    pub(super) fn has_segment_records(&self, path: &Path) -> Result<bool> {
        for entry in self.disk.read_dir(path).map_err(Error::io("list", path))? {
            if let Some((base_offset, FileKind::Records)) = FileKind::parse(&entry.name)
                && (base_offset > 0 || self.begins_with_a_batch(&path.join(&entry.name))?)
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns false if the file is empty or contains only preallocated space.
    fn begins_with_a_batch(&self, path: &Path) -> Result<bool> {
        let mut header = [0; HEADER_BYTES];
        let file = self.disk.open(path, OpenMode::Read).map_err(Error::io("open", path))?;
        read_up_to(file.as_ref(), &mut header, 0).map_err(Error::io("read", path))?;
        Ok(header.iter().any(|byte| *byte != 0))
    }
}
