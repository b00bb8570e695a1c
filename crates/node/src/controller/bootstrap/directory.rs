//! Formats one directory before a node's first startup.

use std::error::Error;
use std::path::Path;

use ottla_ids::NodeId;
use ottla_log::LogDirectory;
use ottla_wire::Uuid;
use ottla_wire::messages::MetadataRecord;
use ottla_world::Disk;
use ottla_world::disk::replace_file;

use super::encode::{Voter, bootstrap_checkpoint, voters};
use super::format::FIRST_SNAPSHOT;
use super::read::LEGACY_FILE_NAME;
use crate::metadata_log::DIRECTORY;
use crate::properties::MetaProperties;

/// The contents of a newly formatted directory.
pub struct DirectoryFormat<'a> {
    pub cluster_id: &'a str,
    pub node_id: NodeId,
    pub directory_id: Uuid,
    /// The initial feature levels, except for `kraft.version`.
    pub levels: &'a [(&'a str, i16)],
    /// The other first records of the metadata log, such as SCRAM credentials.
    pub records: &'a [MetadataRecord],
    pub kraft_version: i16,
    /// The initial voters of a dynamic quorum. Empty unless this is the metadata directory.
    pub voters: &'a [Voter],
    /// The listener name for the voters' addresses.
    pub listener: &'a str,
    pub now_ms: i64,
}

impl DirectoryFormat<'_> {
    /// Writes the files. `meta.properties` comes last, because it marks the directory as formatted.
    ///
    /// # Errors
    /// An I/O error occurs, or a name is too long for a record.
    pub fn write(&self, disk: &dyn Disk, path: &Path) -> Result<(), Box<dyn Error>> {
        LogDirectory::create_durably(disk, path)?;
        let records = bootstrap_checkpoint(self.levels.iter().copied(), self.records, self.now_ms)?;
        replace_file(disk, &path.join(LEGACY_FILE_NAME), &records)?;
        if !self.voters.is_empty() {
            let log = path.join(DIRECTORY);
            LogDirectory::create_durably(disk, &log)?;
            let snapshot = voters(self.kraft_version, self.voters, self.listener, self.now_ms)?;
            replace_file(disk, &log.join(FIRST_SNAPSHOT), &snapshot)?;
        }
        let properties = MetaProperties {
            cluster_id: Some(self.cluster_id.to_owned()),
            node_id: Some(self.node_id),
            directory_id: Some(self.directory_id.to_string()),
        };
        Ok(properties.write(disk, path)?)
    }
}

#[cfg(test)]
mod tests {
    use ottla_world::memory::MemoryDisk;

    use super::*;

    #[test]
    fn formatted_directory_survives_a_power_loss() {
        let format = DirectoryFormat {
            cluster_id: "some-cluster",
            node_id: NodeId(1),
            directory_id: Uuid::from_halves(1, 1),
            levels: &[],
            records: &[],
            kraft_version: 1,
            voters: &[],
            listener: "CONTROLLER",
            now_ms: 0,
        };
        let path = Path::new("/var/lib/ottla");
        for seed in 0..20 {
            let disk = MemoryDisk::new(seed);
            format.write(&disk, path).expect("formatted");
            disk.crash();
            assert!(MetaProperties::read(&disk, path).expect("readable").is_some(), "seed {seed}");
        }
    }
}
