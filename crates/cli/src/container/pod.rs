//! Lets a pod of the Helm chart reuse the volume of a decommissioned node.
//!
//! A decommissioned node exits, and does not start again from the same directories. Kubernetes
//! restarts it regardless, and keeps its volume when the pod is removed. The chart therefore
//! publishes the requested number of nodes before it decommissions any. A node whose ID is below
//! that number is wanted again, so its directories are emptied and it joins as a new node. No data
//! is lost, because a node marks its directories only after all its replicas have moved.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};
use ottla_metadata::config::ServerConfig;

use super::warn;
use crate::start;
use crate::storage::{directories, metadata_directory};

/// The environment variable with the requested number of nodes.
const REPLICAS: &str = "OTTLA_POD_REPLICAS";

/// The file that a decommissioned node leaves in its metadata directory.
const MARKER: &str = "ottla-decommissioned";

/// Empties the directories if their node was decommissioned and is wanted again. `arguments` are
/// those of `ottla start`.
pub(super) fn reuse_volume(arguments: &[String]) -> Result<()> {
    let (config, _) = start::configuration(&start::options(arguments)?)?;
    let replicas = std::env::var(REPLICAS).ok().map(|text| text.parse()).transpose();
    empty_if_wanted(&config, replicas.with_context(|| format!("{REPLICAS} is not a number"))?)
}

fn empty_if_wanted(config: &ServerConfig, replicas: Option<i64>) -> Result<()> {
    let marker = metadata_directory(config).map(|directory| directory.join(MARKER));
    let Some(marker) = marker.filter(|marker| marker.exists()) else { return Ok(()) };
    let id = config.long("node.id");
    if replicas.is_none_or(|replicas| id >= replicas) {
        warn(format_args!(
            "node {id} is decommissioned; hint: to add it again, raise the chart's replicas"
        ));
        return Ok(());
    }
    if id == 0 && config.list("controller.quorum.bootstrap.servers").len() == 1 {
        warn("node 0 is the only seed, so it would form a second cluster; hint: add more seeds");
        return Ok(());
    }
    warn(format_args!("node {id} was decommissioned, and now joins again with empty directories"));
    empty(&directories(config), &marker).context("cannot empty the node's directories")
}

/// Removes the marker last, so that an interrupted attempt is repeated.
fn empty(directories: &[PathBuf], marker: &Path) -> io::Result<()> {
    for directory in directories.iter().filter(|directory| directory.exists()) {
        for entry in fs::read_dir(directory)? {
            let entry = entry?;
            if marker.starts_with(entry.path()) || entry.file_name() == "lost+found" {
                continue;
            }
            if entry.file_type()?.is_dir() {
                fs::remove_dir_all(entry.path())?;
            } else {
                fs::remove_file(entry.path())?;
            }
        }
        fs::File::open(directory)?.sync_all()?;
    }
    fs::remove_file(marker)
}

#[cfg(test)]
mod tests {
    use ottla_metadata::config::properties::parse;

    use super::*;

    #[test]
    fn only_a_decommissioned_node_that_is_wanted_again_loses_its_files() {
        for (id, seeds, is_marked, replicas, is_emptied) in [
            (3, "a:1,b:1", true, Some(4), true),
            (3, "a:1,b:1", false, Some(4), false),
            (3, "a:1,b:1", true, Some(3), false),
            (3, "a:1,b:1", true, None, false),
            (1, "a:1", true, Some(2), true),
            (0, "a:1", true, Some(2), false),
        ] {
            let directory = tempfile::tempdir().expect("a directory");
            let path = directory.path();
            fs::create_dir_all(path.join("orders-0/nested")).expect("a writable directory");
            fs::write(path.join(if is_marked { MARKER } else { "other" }), "").expect("written");
            let text = format!(
                "node.id={id}\nlog.dirs={}\ncontroller.quorum.bootstrap.servers={seeds}",
                path.display()
            );
            let (config, _) = ServerConfig::new(parse(&text)).expect("valid values");
            empty_if_wanted(&config, replicas).expect("a writable directory");
            let left = fs::read_dir(path).expect("a directory").count();
            assert_eq!(left, if is_emptied { 0 } else { 2 }, "{text} {replicas:?}");
        }
    }
}
