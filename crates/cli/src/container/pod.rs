//! Lets a pod of the Helm chart reuse the volume of a decommissioned node.
//!
//! A decommissioned node exits, and does not start again from the same directories. Kubernetes
//! restarts its container regardless, and keeps its volume when the pod is removed. If the node is
//! wanted again, its directories are emptied and it joins as a new node. No data is lost, because a
//! node marks its directories only after all its replicas have moved.
//!
//! A node must not return while its decommission is completing, or just before Helm removes its pod.
//! It is therefore wanted again only if both of these conditions hold:
//! - It runs in a new pod, and not in the pod in which it was a member of the cluster.
//! - Its ID is below the number of nodes, which the chart publishes before it decommissions any.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};
use ottla_metadata::config::ServerConfig;
use ottla_metadata::config::broker::{CONTROLLER_QUORUM_BOOTSTRAP_SERVERS, NODE_ID};
use ottla_world::real::sync_directory;

use super::warn;
use crate::start;
use crate::storage::{directories, metadata_directory};

/// The environment variable with the requested number of nodes.
const REPLICAS: &str = "OTTLA_POD_REPLICAS";

/// The environment variable with the path of a file that is deleted with the pod. The file exists
/// once the node has started in this pod.
const STARTED_FILE: &str = "OTTLA_POD_STARTED_FILE";

/// The file that a decommissioned node leaves in its metadata directory.
const MARKER: &str = "ottla-decommissioned";

/// The facts about a pod that decide whether its node is wanted again.
#[derive(Debug)]
struct Pod {
    /// `None` if the release was deployed without its hooks.
    replicas: Option<i64>,
    has_started: bool,
}

/// Empties the directories if their node was decommissioned and is wanted again. `arguments` are
/// those of `ottla start`.
pub(super) fn reuse_volume(arguments: &[String]) -> Result<()> {
    let (config, _) = start::configuration(&start::options(arguments)?)?;
    let replicas = std::env::var(REPLICAS).ok().filter(|text| !text.is_empty());
    let replicas = replicas.map(|text| text.parse()).transpose();
    let pod = Pod {
        replicas: replicas.with_context(|| format!("{REPLICAS} is not a number"))?,
        has_started: std::env::var_os(STARTED_FILE).is_some_and(|file| Path::new(&file).exists()),
    };
    empty_if_wanted(&config, &pod)
}

/// Records that the node is a member of the cluster in this pod. Does nothing outside the chart.
pub(crate) fn record_start() {
    let Some(file) = std::env::var_os(STARTED_FILE) else { return };
    if let Err(error) = fs::write(&file, "") {
        tracing::warn!(%error, path = %file.display(), "cannot write the file in {STARTED_FILE}");
    }
}

fn empty_if_wanted(config: &ServerConfig, pod: &Pod) -> Result<()> {
    let marker = metadata_directory(config).map(|directory| directory.join(MARKER));
    let Some(marker) = marker.filter(|marker| marker.exists()) else { return Ok(()) };
    let id = config.number(NODE_ID).expect("a pod has a node ID");
    if pod.has_started || pod.replicas.is_some_and(|replicas| id >= replicas) {
        warn(format_args!(
            "node {id} is decommissioned; hint: to add it again, upgrade the release with replicas \
             above {id}, and delete this pod"
        ));
        return Ok(());
    }
    if id == 0 && config.list(CONTROLLER_QUORUM_BOOTSTRAP_SERVERS).len() == 1 {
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
        sync_directory(directory)?;
    }
    fs::remove_file(marker)
}

#[cfg(test)]
mod tests {
    use ottla_metadata::config::properties::parse;

    use super::*;

    #[test]
    fn only_a_decommissioned_node_that_is_wanted_again_loses_its_files() {
        for (id, seeds, is_marked, replicas, has_started, is_emptied) in [
            (3, "a:1,b:1", true, Some(4), false, true),
            (3, "a:1,b:1", true, Some(4), true, false),
            (3, "a:1,b:1", false, Some(4), false, false),
            (3, "a:1,b:1", true, Some(3), false, false),
            (3, "a:1,b:1", true, None, false, true),
            (3, "a:1,b:1", true, None, true, false),
            (1, "a:1", true, Some(2), false, true),
            (0, "a:1", true, Some(2), false, false),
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
            let pod = Pod { replicas, has_started };
            empty_if_wanted(&config, &pod).expect("a writable directory");
            let left = fs::read_dir(path).expect("a directory").count();
            assert_eq!(left, if is_emptied { 0 } else { 2 }, "{text} {pod:?}");
        }
    }
}
