//! Brokers whose log directories can be lost or backed up, with one controller and a directory as their bucket.

use std::fs;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::process::Command;

use ottla_wire::messages::alter_partition_reassignments_request::{
    ReassignablePartition, ReassignableTopic,
};
use ottla_wire::messages::metadata_response::MetadataResponsePartition;
use ottla_wire::messages::{AlterPartitionReassignmentsRequest, MetadataRequest};

use crate::harness::client::Client;
use crate::harness::cluster::format;
use crate::harness::node::{Node, Setup};
use crate::harness::tools::Tools;
use crate::harness::wait::{until, until_true};
use crate::tiered::fixture::QUICK;

/// A cluster's nodes. Broker IDs start at 1. A single broker is its own controller; multiple
/// brokers share a separate one.
pub struct Deployment {
    // Dropped before their directories, so that a failed test can print their output.
    nodes: Vec<Option<Node>>,
    setups: Vec<Setup>,
    broker_count: i32,
}

impl Deployment {
    /// Formats and starts a cluster.
    pub fn start(broker_count: i32, bucket: &Path, settings: &str) -> Self {
        let mut deployment = Self::configure(broker_count, bucket, settings);
        for setup in &deployment.setups {
            format(setup, &[]);
        }
        deployment.start_all();
        deployment
    }

    /// Restores a single node from the bucket, and starts it.
    pub fn restore(bucket: &Path, settings: &str) -> Self {
        let mut deployment = Self::configure(1, bucket, settings);
        let setup = deployment.setup(1);
        let mut command = setup.command();
        command.args(["storage", "restore", "--from", &format!("file://{}", bucket.display())]);
        command.arg("--config").arg(setup.directory().join("server.properties"));
        let output = command.output().expect("the tool starts");
        assert!(output.status.success(), "{output:?}");
        deployment.start_all();
        deployment
    }

    fn configure(broker_count: i32, bucket: &Path, settings: &str) -> Self {
        let controller_id = if broker_count == 1 { 1 } else { broker_count + 1 };
        let setups: Vec<Setup> = (0..controller_id).map(|_| Setup::new()).collect();
        let controller = format!("{}:9093", setups[index(controller_id)].address().ip());
        let configured = (1..).zip(setups).map(|(id, setup)| {
            let mut roles = Vec::new();
            let mut listeners = Vec::new();
            if id <= broker_count {
                roles.push("broker");
                listeners.push(format!("PLAINTEXT://{}", setup.address()));
            }
            if id == controller_id {
                roles.push("controller");
                listeners.push(format!("CONTROLLER://{controller}"));
            }
            let file = format!(
                "node.id={id}\nprocess.roles={}\nlisteners={}\ncontroller.listener.names=CONTROLLER\n\
                 controller.quorum.voters={controller_id}@{controller}\nlog.dirs={}\nmetadata.log.dir={}\n\
                 ottla.remote.storage.url=file://{}\nbroker.session.timeout.ms=6000\n\
                 rlmm.config.remote.log.metadata.topic.replication.factor={broker_count}\n\
                 rlmm.config.remote.log.metadata.topic.min.isr=1\n{QUICK}{settings}",
                roles.join(","),
                listeners.join(","),
                setup.data.display(),
                metadata_directory(&setup).display(),
                bucket.display(),
            );
            setup.file(&file)
        });
        let setups: Vec<Setup> = configured.collect();
        Self { nodes: setups.iter().map(|_| None).collect(), setups, broker_count }
    }

    pub fn brokers(&self) -> RangeInclusive<i32> {
        1..=self.broker_count
    }

    pub fn bootstrap_servers(&self) -> String {
        let addresses: Vec<String> =
            self.brokers().map(|id| self.setup(id).address().to_string()).collect();
        addresses.join(",")
    }

    /// Starts any stopped nodes, and waits until they are ready.
    pub fn start_all(&mut self) {
        for (node, setup) in self.nodes.iter_mut().zip(&self.setups) {
            node.get_or_insert_with(|| setup.spawn());
        }
        for node in self.nodes.iter().flatten() {
            node.wait_for_output("  stop with ");
        }
    }

    /// Shuts all nodes down cleanly, the controller last.
    pub fn stop_all(&mut self) {
        for node in self.nodes.iter_mut().filter_map(Option::take) {
            node.stop();
        }
    }

    pub fn kill_all(&mut self) {
        self.nodes.iter_mut().filter_map(Option::take).for_each(Node::kill);
    }

    pub fn stop(&mut self, id: i32) {
        self.nodes[index(id)].take().expect("the node should be running").stop();
    }

    pub fn kill(&mut self, id: i32) {
        self.nodes[index(id)].take().expect("the node should be running").kill();
    }

    /// Kills a broker and replaces its log directory, leaving its metadata directory intact.
    pub fn lose_disk(&mut self, id: i32) {
        self.kill(id);
        let setup = self.setup(id);
        fs::remove_dir_all(&setup.data).expect("the removal succeeds");
        setup.format_replaced(&metadata_directory(setup), &setup.data);
    }

    /// Copies every node's directories. The nodes must be stopped.
    pub fn back_up(&self) {
        for directory in self.directories() {
            let mut copy = Command::new("cp");
            copy.arg("-a").arg(&directory).arg(directory.with_extension("backup"));
            assert!(copy.status().expect("cp starts").success());
        }
    }

    /// Replaces every node's directories with their backups. The nodes must be stopped.
    pub fn restore_backup(&self) {
        for directory in self.directories() {
            fs::remove_dir_all(&directory).expect("the removal succeeds");
            fs::rename(directory.with_extension("backup"), directory).expect("renamed");
        }
    }

    fn directories(&self) -> impl Iterator<Item = PathBuf> {
        let all =
            self.setups.iter().flat_map(|setup| [setup.data.clone(), metadata_directory(setup)]);
        all.filter(|directory| directory.exists())
    }

    pub fn client(&self, id: i32) -> Client {
        Client::connect(self.setup(id).address().into())
    }

    /// Runs a tool until it succeeds.
    #[track_caller]
    pub fn tool(&self, command: &str, arguments: &[&str]) {
        let setup = self.setup(self.running_broker());
        let tools = Tools::at(setup, setup.address().port(), "");
        until(&format!("{command} {arguments:?} succeeds"), || {
            tools.run(command, arguments).inspect_err(|output| println!("{output}")).ok()
        });
    }

    /// Starts a reassignment of partition 0. Unlike the tool, the request also accepts brokers that are down.
    pub fn reassign(&self, topic: &str, replicas: &[i32]) {
        let partition =
            ReassignablePartition { replicas: Some(replicas.to_vec()), ..Default::default() };
        let topic = ReassignableTopic {
            name: topic.to_owned(),
            partitions: vec![partition],
            ..Default::default()
        };
        let request =
            AlterPartitionReassignmentsRequest { topics: vec![topic], ..Default::default() };
        until_true("the reassignment is accepted", || {
            let response =
                self.client(self.running_broker()).call(&request, 0).expect("the server responds");
            response.error_code == 0 && response.responses[0].partitions[0].error_code == 0
        });
    }

    /// A topic's partitions, as reported by a running broker. The list is empty for an unknown
    /// topic.
    pub fn partitions(&self, topic: &str) -> Vec<MetadataResponsePartition> {
        let request = MetadataRequest { topics: None, ..MetadataRequest::default() };
        let response =
            self.client(self.running_broker()).call(&request, 7).expect("the server responds");
        let found = response.topics.into_iter().find(|found| found.name.as_deref() == Some(topic));
        found.map(|found| found.partitions).unwrap_or_default()
    }

    fn running_broker(&self) -> i32 {
        self.brokers()
            .find(|id| self.nodes[index(*id)].is_some())
            .expect("at least one broker should be running")
    }

    fn setup(&self, id: i32) -> &Setup {
        &self.setups[index(id)]
    }
}

fn metadata_directory(setup: &Setup) -> PathBuf {
    setup.directory().join("metadata")
}

fn index(id: i32) -> usize {
    usize::try_from(id - 1).expect("node IDs start at 1")
}
