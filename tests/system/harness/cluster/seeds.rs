//! Clusters whose nodes format themselves with `ottla.auto.format`, and nodes that exit by
//! themselves.

use std::fs;

use super::{Cluster, configuration, controller, index};
use crate::harness::node::{Node, ProcessExit, Setup};

impl Cluster {
    /// Prepares `count` nodes with empty directories, without starting them. The first `seeds` nodes
    /// are the seeds. `adjust` can change each node's setup.
    pub fn unformatted(
        count: usize,
        seeds: usize,
        settings: &str,
        adjust: impl Fn(usize, Setup) -> Setup,
    ) -> Cluster {
        let setups: Vec<Setup> = (0..count).map(|_| Setup::new()).collect();
        let seeds: Vec<String> = setups[..seeds].iter().map(controller).collect();
        let shared = format!(
            "ottla.auto.format=true\ncontroller.quorum.bootstrap.servers={}\n{settings}",
            seeds.join(",")
        );
        let setups = (1..).zip(setups).map(|(id, setup)| {
            let file = configuration(id, &setup, &shared);
            adjust(id, setup.file(&file))
        });
        Cluster { nodes: (0..count).map(|_| None).collect(), setups: setups.collect(), shared }
    }

    /// Starts a node without waiting until it is ready.
    #[track_caller]
    pub fn spawn(&mut self, id: i32) -> &Node {
        self.nodes[index(id)].insert(self.setups[index(id)].spawn())
    }

    /// Waits until a running node is ready.
    #[track_caller]
    pub fn wait_until_ready(&self, id: i32) {
        self.wait_for_output(id, "  stop with ");
    }

    /// Waits until a running node has printed `text`.
    #[track_caller]
    pub fn wait_for_output(&self, id: i32, text: &str) {
        let node = self.nodes[index(id)].as_ref().expect("the process is running");
        node.wait_for_output(text);
    }

    /// Waits until a node exits by itself.
    #[track_caller]
    pub fn wait_for_exit(&mut self, id: i32) -> ProcessExit {
        self.nodes[index(id)].take().expect("the process was started").wait()
    }

    /// Replaces a stopped node's disk with a new file system, which is not formatted for a cluster.
    #[track_caller]
    pub fn erase(&self, id: i32) {
        assert!(self.nodes[index(id)].is_none(), "node {id} is still running");
        fs::remove_dir_all(self.data(id)).expect("the removal succeeds");
        fs::create_dir_all(self.data(id).join("lost+found")).expect("a writable directory");
    }
}
