//! Formats the metadata directory of a new node in a way that Apache Kafka can also start from. The
//! initial snapshot of the metadata log makes this node the only voter.

use std::path::Path;

use ottla_ids::NodeId;
use ottla_metadata::config::{ServerConfig, broker};
use ottla_node_network::config::listener_name;
use ottla_wire::Uuid;
use ottla_world::disk::replace_file;
use ottla_world::{Disk, Random};

use super::encode::{self, Voter};
use crate::error::StartError;
use crate::metadata_log::DIRECTORY;
use crate::properties::MetaProperties;
use crate::storage::random_id;

/// File name of the initial snapshot, which covers no log records.
pub const FIRST_SNAPSHOT: &str = "00000000000000000000-0000000000.checkpoint";

/// The `kraft.version` of a dynamic quorum, which stores its voter set in the log (KIP-853).
pub(crate) const KRAFT_VERSION: i16 = 1;

/// Describes this node as a voter, with the address of its controller listener.
#[must_use]
pub fn own_voter(config: &ServerConfig, id: NodeId, directory: Uuid) -> Voter {
    let name = listener_name(config);
    let listed =
        [config.list(broker::ADVERTISED_LISTENERS), config.list(broker::LISTENERS)].concat();
    let address = listed.iter().find_map(|listener| {
        let (listed, address) = listener.split_once("://")?;
        let (host, port) = address.rsplit_once(':')?;
        (listed.eq_ignore_ascii_case(&name)).then(|| Some((host.to_owned(), port.parse().ok()?)))?
    });
    // Only other voters need the address, and a single-node quorum has no other voters.
    let (host, port) = address.unwrap_or_default();
    let host = if host.is_empty() { "localhost".to_owned() } else { host };
    Voter { id, directory, host, port }
}

/// The metadata directory of a new cluster, to be formatted.
pub struct MetadataFormat<'a> {
    pub config: &'a ServerConfig,
    pub node_id: NodeId,
    pub cluster_id: &'a str,
    /// `metadata.log.dir`.
    pub directory: &'a Path,
    pub now_ms: i64,
}

impl MetadataFormat<'_> {
    /// Writes the initial snapshot, unless a metadata log exists or the voters are configured
    /// statically.
    ///
    /// # Errors
    /// An I/O error occurs, or the directory's `meta.properties` is corrupt.
    pub fn write(&self, disk: &dyn Disk, random: &dyn Random) -> Result<(), StartError> {
        let log = self.directory.join(DIRECTORY);
        let failed =
            |error: &dyn std::error::Error| StartError::directory_failed(self.directory, error);
        let directory_id = self.directory_id(disk, random)?;
        let is_static = !self.config.list(broker::CONTROLLER_QUORUM_VOTERS).is_empty();
        if is_static || disk.exists(&log).map_err(|error| failed(&error))? {
            return Ok(());
        }
        let voter = own_voter(self.config, self.node_id, directory_id);
        let listener = listener_name(self.config);
        let snapshot = encode::voters(KRAFT_VERSION, &[voter], &listener, self.now_ms)
            .map_err(|error| failed(error.as_ref()))?;
        disk.create_dir_all(&log).map_err(|error| failed(&error))?;
        replace_file(disk, &log.join(FIRST_SNAPSHOT), &snapshot).map_err(|error| failed(&error))?;
        disk.sync_dir(self.directory).map_err(|error| failed(&error))
    }

    /// Returns the metadata directory's `directory.id`, generating and storing an ID if there is
    /// none.
    fn directory_id(&self, disk: &dyn Disk, random: &dyn Random) -> Result<Uuid, StartError> {
        let failed =
            |error: &dyn std::error::Error| StartError::directory_failed(self.directory, error);
        let known = MetaProperties::read(disk, self.directory).map_err(|error| failed(&error))?;
        let known = known.and_then(|known| known.directory_id?.parse().ok());
        if let Some(id) = known {
            return Ok(id);
        }
        let id = Uuid::from_bytes(random_id(random));
        let properties = MetaProperties {
            cluster_id: Some(self.cluster_id.to_owned()),
            node_id: Some(self.node_id),
            directory_id: Some(id.to_string()),
        };
        properties.write(disk, self.directory).map_err(|error| failed(&error))?;
        Ok(id)
    }
}

#[cfg(test)]
mod tests {
    use ottla_ids::LeaderEpoch;
    use ottla_metadata::config::properties::parse;
    use ottla_world::memory::{MemoryDisk, SeededRandom};

    use super::*;
    use crate::metadata_log::snapshot_file::{self, SnapshotId};

    #[test]
    fn first_snapshot_names_the_voter_unless_the_configuration_does() {
        let parsed = |text: &str| ServerConfig::new(parse(text)).expect("a configuration").0;
        let listeners = "listeners=PLAINTEXT://:9092,CONTROLLER://:9093\n\
                         controller.listener.names=CONTROLLER\n";
        let named = format!("{listeners}controller.quorum.voters=4@localhost:9093\n");
        for (config, kraft_version) in [(parsed(listeners), Some(1)), (parsed(&named), None)] {
            let disk: std::sync::Arc<dyn Disk> = std::sync::Arc::new(MemoryDisk::new(1));
            let directory = Path::new("/data");
            disk.create_dir_all(directory).expect("a directory");
            let format = MetadataFormat {
                config: &config,
                node_id: NodeId(4),
                cluster_id: "some-cluster",
                directory,
                now_ms: 1_700_000_000_000,
            };
            format.write(disk.as_ref(), &SeededRandom::new(1)).expect("written");
            let properties = MetaProperties::read(disk.as_ref(), directory).expect("readable");
            assert_eq!(properties.expect("written").node_id, Some(NodeId(4)));
            let log = directory.join(DIRECTORY);
            let first = SnapshotId { offset: 0, epoch: LeaderEpoch(0) };
            let found = snapshot_file::read(disk.as_ref(), &log, first).ok();
            assert_eq!(found.map(|found| found.quorum.kraft_version()), kraft_version);
        }
    }
}
