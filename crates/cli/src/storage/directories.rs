//! A node's log directories, and random IDs for them.

use std::path::PathBuf;

use ottla_metadata::config::ServerConfig;
use ottla_metadata::config::broker::{LOG_DIRS, METADATA_LOG_DIR};
use ottla_wire::Uuid;
use ottla_world::{OsRandom, Random as _};

/// Returns a random ID without dashes, as in Kafka 4.4. A leading dash would look like an option.
pub(crate) fn random_id() -> Uuid {
    loop {
        let mut bytes = [0; 16];
        OsRandom.fill(&mut bytes);
        let id = Uuid::from_random(bytes);
        if !id.to_string().contains('-') {
            return id;
        }
    }
}

/// Returns the metadata log directory: `metadata.log.dir`, or the first log directory.
pub(crate) fn metadata_directory(config: &ServerConfig) -> Option<PathBuf> {
    let own = config.text(METADATA_LOG_DIR).map(PathBuf::from);
    own.or_else(|| config.list(LOG_DIRS).first().map(PathBuf::from))
}

/// Returns all of a node's directories, sorted by name.
pub(crate) fn directories(config: &ServerConfig) -> Vec<PathBuf> {
    let mut paths: Vec<PathBuf> = config.list(LOG_DIRS).into_iter().map(PathBuf::from).collect();
    paths.extend(metadata_directory(config));
    paths.sort();
    paths.dedup();
    paths
}
