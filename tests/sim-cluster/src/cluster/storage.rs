//! Formats, erases and hashes the directories of a simulated machine.

use std::io;
use std::path::Path;

use ottla_ids::NodeId;
use ottla_node::MetaProperties;
use ottla_node::controller::bootstrap::{DirectoryFormat, Voter};
use ottla_wire::Uuid;
use ottla_world::Disk as _;
use ottla_world::disk::read_file;
use ottla_world::memory::MemoryDisk;

use crate::scenario::{
    CONTROLLER_PORT, ClusterSpec, DiskEvent, NodeSpec, SECOND_CLUSTER_BASE, host_name,
};
use crate::trace;
use crate::world::START_MS;

const CLUSTER_ID: &str = "c2ltdWxhdGVkQ2x1c3Rlcg";
const SECOND_CLUSTER_ID: &str = "c2ltdWxhdGVkU3RhbmRieQ";
const NO_FAULTS: &str = "the disk of a stopped node has no faults";

/// Formats the directories of a node in a new cluster.
pub(super) fn format_new(disk: &MemoryDisk, cluster: &ClusterSpec, node: &NodeSpec) {
    let voter = |node: &NodeSpec| Voter {
        id: NodeId(node.id),
        directory: directory_id(node, 0),
        host: host_name(node.id),
        port: CONTROLLER_PORT,
    };
    let voters: Vec<_> = cluster.initial_voters().map(voter).collect();
    for (index, path) in node.all_directories().iter().enumerate() {
        let lists_voters = index == 0 && cluster.has_dynamic_quorum && node.is_initial_voter;
        let voters = if lists_voters { &voters[..] } else { &[] };
        format(disk, node, cluster_id(node), index, Path::new(path), voters);
    }
}

/// Replaces a directory with an empty disk.
pub(super) fn erase(disk: &MemoryDisk, directory: &str) {
    let path = Path::new(directory);
    // A node that has never been formatted may lack the directory.
    disk.create_dir_all(path)
        .and_then(|()| disk.remove_dir_all(path))
        .and_then(|()| disk.create_dir_all(path))
        .and_then(|()| disk.sync_dir(Path::new("/")))
        .expect(NO_FAULTS);
}

/// Formats an empty metadata directory.
pub(super) fn format_replacement(disk: &MemoryDisk, node: &NodeSpec) {
    format(disk, node, cluster_id(node), 0, Path::new(&node.metadata_directory()), &[]);
}

/// Formats the empty log directories of a node that belongs to a cluster, as an operator does with
/// `ottla storage format --ignore-formatted` after replacing a disk.
pub(super) fn format_empty_log_directories(disk: &MemoryDisk, node: &NodeSpec) {
    let read = |path: &str| MetaProperties::read(disk, Path::new(path)).expect(NO_FAULTS);
    let metadata = node.metadata_directory();
    let Some(cluster_id) = read(&metadata).and_then(|found| found.cluster_id) else { return };
    // The node may have been killed while it formatted this directory.
    disk.sync_dir(Path::new(&metadata)).expect(NO_FAULTS);
    for (index, path) in node.all_directories().iter().enumerate() {
        if read(path).is_none() {
            format(disk, node, &cluster_id, index, Path::new(path), &[]);
        }
    }
}

/// Returns a predicate for the paths whose change is the event.
pub(super) fn paths_of(event: DiskEvent) -> fn(&Path) -> bool {
    fn name(path: &Path) -> &str {
        path.file_name().and_then(|name| name.to_str()).unwrap_or_default()
    }
    fn is_replica(path: &Path) -> bool {
        name(path).starts_with("topic")
    }
    match event {
        DiskEvent::Replica => is_replica,
        DiskEvent::Segment => |path| {
            path.extension().is_some_and(|it| it == "log") && path.parent().is_some_and(is_replica)
        },
        DiskEvent::Compaction => |path| path.extension().is_some_and(|it| it == "swap"),
        DiskEvent::Checkpoint => |path| name(path).contains("-checkpoint"),
    }
}

/// Adds all names and contents below `path` to the hash of the run.
pub(super) fn hash_files(disk: &MemoryDisk, path: &Path) -> io::Result<()> {
    for entry in disk.read_dir(path)? {
        trace::hash(entry.name.as_bytes());
        let child = path.join(entry.name);
        if entry.is_dir {
            hash_files(disk, &child)?;
        } else {
            trace::hash(&read_file(disk, &child, u64::MAX)?);
        }
    }
    Ok(())
}

fn cluster_id(node: &NodeSpec) -> &'static str {
    if node.id > SECOND_CLUSTER_BASE { SECOND_CLUSTER_ID } else { CLUSTER_ID }
}

fn format(
    disk: &MemoryDisk,
    node: &NodeSpec,
    cluster_id: &str,
    index: usize,
    path: &Path,
    voters: &[Voter],
) {
    let format = DirectoryFormat {
        cluster_id,
        node_id: NodeId(node.id),
        directory_id: directory_id(node, index),
        levels: &[],
        records: &[],
        kraft_version: 1,
        voters,
        listener: "CONTROLLER",
        now_ms: START_MS,
    };
    format.write(disk, path).expect(NO_FAULTS);
}

/// Returns an ID that differs from the IDs of directories that were formatted earlier.
fn directory_id(node: &NodeSpec, index: usize) -> Uuid {
    Uuid::from_halves((node.id as u64) << 8 | index as u64, trace::now().as_millis() as u64)
}
