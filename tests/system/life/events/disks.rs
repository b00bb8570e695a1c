//! Disks that fill up or get replaced.

use std::fs;

use crate::harness::cluster;
use crate::harness::random::Random;
use crate::life::company::{Company, DISK_NODE};
use crate::life::events::nodes;
use crate::voters;

/// Fills a node's disk. The node leaves the ISRs until space is freed.
pub fn fill(company: &mut Company) {
    let disk = company.disk.as_ref().expect("the event is possible");
    disk.fill_until("the node is out of an in-sync set", || {
        let partitions =
            (0..3).filter_map(|partition| company.cluster.partition("orders", partition));
        partitions.into_iter().any(|known| !known.isr_nodes.contains(&DISK_NODE)).then_some(())
    });
    nodes::all_in_sync(company);
}

/// Replaces a node's disk, so that the node replicates everything from the others.
pub fn replace(company: &mut Company, random: &mut Random) {
    let id = nodes::any(random);
    company.cluster.kill(id);
    come_back_empty(company, id);
}

/// Unregisters a node, which then rejoins with an empty disk.
pub fn unregister(company: &mut Company, random: &mut Random) {
    let id = nodes::any(random);
    company.cluster.stop(id);
    // This is rejected until the controller has noticed that the node is down.
    company.cluster.retry_tool(id, "cluster", &["unregister", "--id", &id.to_string()]);
    come_back_empty(company, id);
}

fn come_back_empty(company: &mut Company, id: i32) {
    match &company.disk {
        Some(disk) if id == DISK_NODE => {
            for entry in fs::read_dir(disk.path("")).expect("mounted") {
                let path = entry.expect("an entry").path();
                let removed =
                    if path.is_dir() { fs::remove_dir_all(path) } else { fs::remove_file(path) };
                removed.expect("the removal succeeds");
            }
            cluster::format(company.cluster.setup(id), &["--no-initial-controllers"]);
        }
        _ => company.cluster.wipe(id),
    }
    company.cluster.restart(id);
    // The node's previous voter state was on the lost disk.
    voters::remove(&company.cluster, id);
    voters::add(&company.cluster, id);
    nodes::all_in_sync(company);
}
