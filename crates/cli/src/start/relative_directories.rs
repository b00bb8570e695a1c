//! Keeps a node that is started from the wrong working directory from formatting new directories.
//!
//! As in Kafka, a relative path is resolved against the working directory. A configuration file is
//! usually used from its own directory, or from the parent as in `config/server.properties`. If the
//! node's data is there, formatting the path elsewhere would start a second, empty cluster.

use std::path::Path;

use anyhow::{Result, bail};
use ottla_metadata::config::ServerConfig;
use ottla_node::{MetaProperties, node_id};
use ottla_world::RealDisk;

use crate::storage::directories;

/// Fails if a relative directory is not formatted, but the same path is formatted for this node
/// beside the configuration `file` or in its parent directory.
pub(super) fn check_working_directory(file: &Path, config: &ServerConfig) -> Result<()> {
    let file = std::path::absolute(file)?;
    // The node reports an invalid ID, and directories that it cannot read.
    let Ok(own_id) = node_id(config) else { return Ok(()) };
    let Some(Ok(beside)) = file.parent().map(Path::canonicalize) else { return Ok(()) };
    // The file may be a symbolic link.
    let target = file.canonicalize().unwrap_or_default();
    let bases = || beside.ancestors().take(2).chain(target.ancestors().skip(1).take(2));
    let is_new = |path: &Path| matches!(MetaProperties::read(&RealDisk, path), Ok(None));
    let is_own = |path: &Path| {
        let properties = MetaProperties::read(&RealDisk, path).ok().flatten();
        properties.is_some_and(|properties| properties.node_id.is_none_or(|id| id == own_id))
    };
    for path in directories(config).iter().filter(|path| path.is_relative() && is_new(path)) {
        if let Some(base) = bases().find(|base| is_own(&base.join(path))) {
            bail!(
                "cannot open log directory {}\n  it is not formatted, but {} has this node's data \
                 under the same relative path\n  hint: start the node in {}, or set log.dirs to an \
                 absolute path",
                std::path::absolute(path)?.display(),
                base.display(),
                base.display()
            );
        }
    }
    Ok(())
}
