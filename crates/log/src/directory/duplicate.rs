//! Logs that another folder has as well: looked at and set aside before any is opened.
use std::path::{Path, PathBuf};

use ottla_journal::LogKey;
use ottla_wire::Uuid;
use ottla_wire::records::HEADER_BYTES;
use ottla_world::OpenMode;
use ottla_world::disk::read_up_to;

use super::folder::LogDirectory;
use crate::error::{Error, Result};
use crate::log::topic_id_in;
use crate::names::{FileKind, TopicPartition};

/// Contents of a log, as its files show them before it is opened.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogContents {
    /// The topic that it belongs to, where a file says so.
    pub topic_id: Option<Uuid>,
    /// True if it has records, or had some.
    pub has_records: bool,
}

impl LogDirectory {
    /// Reads the state of a listed log from its files.
    pub fn contents_of(&self, partition: &TopicPartition) -> Result<LogContents> {
        let path = self.path.join(partition.to_string());
        let topic_id = topic_id_in(self.disk.as_ref(), &path)?;
        let key = topic_id.map(|topic_id| LogKey { topic_id, partition: partition.partition });
        let mut has_records = key.is_some_and(|key| self.is_journaled(key));
        for entry in self.disk.read_dir(&path).map_err(Error::io("list", &path))? {
            let Some((base_offset, FileKind::Records)) = FileKind::parse(&entry.name) else {
                continue;
            };
            has_records = has_records
                || base_offset > 0
                || self.begins_with_a_batch(&path.join(&entry.name))?;
        }
        Ok(LogContents { topic_id, has_records })
    }

    /// False for a file that is empty, or has nothing but room for records (`preallocate`).
    fn begins_with_a_batch(&self, path: &Path) -> Result<bool> {
        let mut header = [0; HEADER_BYTES];
        let file = self.disk.open(path, OpenMode::Read).map_err(Error::io("open", path))?;
        read_up_to(file.as_ref(), &mut header, 0).map_err(Error::io("read", path))?;
        Ok(header.iter().any(|byte| *byte != 0))
    }

    /// Sets a log aside that was not opened: another folder has the one that counts. It was listed.
    pub fn set_aside_unopened(&self, partition: &TopicPartition, unique: &str) -> Result<PathBuf> {
        let aside = self.set_aside_failed(partition, unique)?;
        self.one_less()?;
        Ok(aside)
    }
}
