//! A test cluster of combined broker and controller nodes.

mod seeds;

use std::fs;
use std::net::SocketAddr;
use std::path::Path;

use ottla_wire::messages::describe_quorum_request::{PartitionData, TopicData};
use ottla_wire::messages::describe_quorum_response::PartitionData as QuorumDescription;
use ottla_wire::messages::metadata_request::MetadataRequestTopic;
use ottla_wire::messages::metadata_response::MetadataResponsePartition;
use ottla_wire::messages::{DescribeQuorumRequest, MetadataRequest};
use rustix::process::Signal;

use crate::harness::client::Client;
use crate::harness::node::{Node, Setup};
use crate::harness::wait::{WAIT_TIMEOUT, retry, until};

/// A running cluster. Node IDs start at 1.
pub struct Cluster {
    // Dropped before their directories, so that a failed test can print their output.
    nodes: Vec<Option<Node>>,
    setups: Vec<Setup>,
    /// Configuration lines shared by all nodes.
    shared: String,
}

/// How the controller quorum's voters are configured.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Voters {
    /// `controller.quorum.voters`
    Configured,
    /// In the metadata log, initialized by `storage format --initial-controllers`.
    InLog,
}

const CLUSTER_ID: &str = "MkU3OEVBNTcwNTJENDM2Qg";

impl Cluster {
    /// Formats nodes and starts them.
    #[track_caller]
    pub fn start(count: usize, voters: Voters, settings: &str) -> Cluster {
        Cluster::start_on((0..count).map(|_| Setup::new()).collect(), voters, settings)
    }

    /// Like [`Cluster::start`], with prepared setups.
    #[track_caller]
    pub fn start_on(setups: Vec<Setup>, voters: Voters, settings: &str) -> Cluster {
        let numbered = || (1..).zip(&setups);
        let named: Vec<String> = match voters {
            Voters::Configured => {
                numbered().map(|(id, setup)| format!("{id}@{}", controller(setup))).collect()
            }
            Voters::InLog => setups.iter().map(controller).collect(),
        };
        let key = match voters {
            Voters::Configured => "controller.quorum.voters",
            Voters::InLog => "controller.quorum.bootstrap.servers",
        };
        let first: Vec<String> = numbered()
            .map(|(id, setup)| {
                format!("{id}@{}:AAAAAAAAQACAAAAAAAAAA{}", controller(setup), directory(id))
            })
            .collect();
        let shared = format!("{key}={}\n{settings}", named.join(","));
        let files: Vec<String> =
            numbered().map(|(id, setup)| configuration(id, setup, &shared)).collect();
        let setups: Vec<Setup> =
            setups.into_iter().zip(&files).map(|(setup, file)| setup.file(file)).collect();
        let first = first.join(",");
        for setup in &setups {
            match voters {
                Voters::Configured => format(setup, &[]),
                Voters::InLog => format(setup, &["--initial-controllers", &first]),
            }
        }
        let mut cluster = Cluster { nodes: setups.iter().map(|_| None).collect(), setups, shared };
        let ids: Vec<i32> = (1..).take(cluster.setups.len()).collect();
        cluster.start_together(&ids);
        cluster
    }

    /// Starts nodes that depend on each other, and waits until they are ready.
    #[track_caller]
    pub fn start_together(&mut self, ids: &[i32]) {
        for id in ids {
            self.nodes[index(*id)] = Some(self.setups[index(*id)].spawn());
        }
        for id in ids {
            self.nodes[index(*id)].as_ref().expect("spawned").wait_for_output("  stop with ");
        }
    }

    /// Starts an additional node that is not a voter, and returns its ID.
    #[track_caller]
    pub fn join(&mut self) -> i32 {
        let id = self.setups.len() + 1;
        let setup = Setup::new();
        let file = configuration(id, &setup, &self.shared);
        let setup = setup.file(&file);
        format(&setup, &["--no-initial-controllers"]);
        self.nodes.push(Some(setup.start()));
        self.setups.push(setup);
        i32::try_from(id).expect("the number is in range")
    }

    /// Replaces a stopped node's disk with an empty disk.
    #[track_caller]
    pub fn wipe(&self, id: i32) {
        let setup = &self.setups[index(id)];
        assert!(self.nodes[index(id)].is_none(), "node {id} is still running");
        fs::remove_dir_all(&setup.data).expect("the removal succeeds");
        format(setup, &["--no-initial-controllers"]);
    }

    /// Returns a node's data directory.
    pub fn data(&self, id: i32) -> &Path {
        &self.setups[index(id)].data
    }

    /// Returns the path of a node's configuration file.
    pub fn file(&self, id: i32) -> String {
        self.setups[index(id)].directory().join("server.properties").display().to_string()
    }

    /// Runs a tool that must succeed, and returns its output.
    #[track_caller]
    pub fn tool(&self, subcommand: &str, arguments: &[&str]) -> String {
        self.try_tool(subcommand, arguments)
            .unwrap_or_else(|output| panic!("{subcommand} {arguments:?}: {output}"))
    }

    /// Retries a tool in a node's environment until it succeeds. Panics with the last output on
    /// timeout.
    #[track_caller]
    pub fn retry_tool(&self, id: i32, subcommand: &str, arguments: &[&str]) {
        retry(WAIT_TIMEOUT, || {
            self.try_tool_at(id, subcommand, arguments)
                .map_err(|output| format!("{subcommand} {arguments:?}: {output}"))
        });
    }

    /// Runs a tool and returns its output.
    ///
    /// # Errors
    /// Returns the tool's output if it fails.
    pub fn try_tool(&self, subcommand: &str, arguments: &[&str]) -> Result<String, String> {
        self.try_tool_at(1, subcommand, arguments)
    }

    fn try_tool_at(&self, id: i32, subcommand: &str, arguments: &[&str]) -> Result<String, String> {
        let mut command = self.setups[index(id)].command();
        let own = &[subcommand][..];
        let servers = ["--bootstrap-server", &self.bootstrap()];
        // Kafka's cluster tool expects the servers after its subcommand, and the features tool
        // before it.
        let parts = match subcommand {
            "cluster" => [own, arguments, &servers],
            _ => [own, &servers, arguments],
        };
        command.args(parts.concat());
        let output = command.output().expect("the tool starts");
        let text = String::from_utf8_lossy(&output.stdout).into_owned();
        if output.status.success() {
            Ok(text)
        } else {
            Err(text + &String::from_utf8_lossy(&output.stderr))
        }
    }

    /// Returns the bootstrap servers.
    pub fn bootstrap(&self) -> String {
        let addresses: Vec<String> =
            self.setups.iter().map(|setup| setup.address().to_string()).collect();
        addresses.join(",")
    }

    /// Returns a node's setup.
    pub fn setup(&self, id: i32) -> &Setup {
        &self.setups[index(id)]
    }

    /// Returns the brokers' addresses, ordered by ID.
    pub fn addresses(&self) -> Vec<SocketAddr> {
        self.setups.iter().map(|setup| setup.address().into()).collect()
    }

    /// Sends a signal to a node's process.
    #[track_caller]
    pub fn signal(&self, id: i32, signal: Signal) {
        self.nodes[index(id)].as_ref().expect("the process is running").signal(signal);
    }

    /// Returns what a running node has logged.
    #[track_caller]
    pub fn log(&self, id: i32) -> String {
        self.nodes[index(id)].as_ref().expect("the process is running").output()
    }

    /// Connects to a node.
    #[track_caller]
    pub fn client(&self, id: i32) -> Client {
        Client::connect(self.setups[index(id)].address().into())
    }

    /// Kills a node with SIGKILL.
    #[track_caller]
    pub fn kill(&mut self, id: i32) {
        self.nodes[index(id)].take().expect("the process is running").kill();
    }

    /// Starts a node that was killed or stopped, and waits until it is ready.
    #[track_caller]
    pub fn restart(&mut self, id: i32) {
        self.nodes[index(id)] = Some(self.setups[index(id)].start());
    }

    /// Shuts a node down cleanly, changes a setting, and restarts the node.
    #[track_caller]
    pub fn restart_with(&mut self, id: i32, key: &str, value: impl ToString) {
        self.stop(id);
        self.setups[index(id)].change(key, value);
        self.restart(id);
    }

    /// Shuts a node down cleanly, and restarts it with another binary.
    #[track_caller]
    pub fn restart_as(&mut self, id: i32, program: &Path) {
        self.stop(id);
        program.clone_into(&mut self.setups[index(id)].program);
        self.restart(id);
    }

    /// Shuts a node down cleanly.
    #[track_caller]
    pub fn stop(&mut self, id: i32) {
        self.nodes[index(id)].take().expect("the process is running").stop();
    }

    /// Returns the ID of a running node.
    fn any_running_node(&self) -> i32 {
        let running = self.nodes.iter().position(Option::is_some).expect("a node is running");
        i32::try_from(running + 1).expect("the number is in range")
    }

    /// Returns the ID of the active controller.
    #[track_caller]
    pub fn active_controller(&self) -> i32 {
        self.quorum().leader_id
    }

    /// Waits until the controller quorum has a leader, and returns its description.
    #[track_caller]
    pub fn quorum(&self) -> QuorumDescription {
        quorum(|| self.client(self.any_running_node()))
    }

    /// Returns a partition's metadata from any running node.
    pub fn partition(&self, topic: &str, partition: i32) -> Option<MetadataResponsePartition> {
        self.partition_known_to(self.any_running_node(), topic, partition)
    }

    /// Returns a partition's metadata from node `id`.
    pub fn partition_known_to(
        &self,
        id: i32,
        topic: &str,
        partition: i32,
    ) -> Option<MetadataResponsePartition> {
        let named = MetadataRequestTopic {
            name: Some(topic.to_owned()),
            ..MetadataRequestTopic::default()
        };
        let request = MetadataRequest { topics: Some(vec![named]), ..MetadataRequest::default() };
        let response = self.client(id).call(&request, 7).ok()?;
        let partitions = response.topics.into_iter().next()?.partitions.into_iter();
        partitions.into_iter().find(|found| found.partition_index == partition)
    }

    /// Waits until a partition has a leader, and returns its ID.
    #[track_caller]
    pub fn leader(&self, topic: &str, partition: i32) -> i32 {
        until("the partition has a leader", || {
            let leader = self.partition(topic, partition)?.leader_id;
            (leader > 0 && self.nodes[index(leader)].is_some()).then_some(leader)
        })
    }

    /// Makes a replica of partition 0 the preferred leader, and elects it.
    #[track_caller]
    pub fn move_leadership(&self, topic: &str, id: i32) {
        let known = until("the topic is known", || self.partition(topic, 0)).replica_nodes;
        let others = known.into_iter().filter(|other| *other != id);
        let replicas: Vec<i32> = [id].into_iter().chain(others).collect();
        let text = format!(
            r#"{{"version":1,"partitions":[{{"topic":"{topic}","partition":0,"replicas":{replicas:?}}}]}}"#
        );
        let moves = self.setups[0].directory().join("moves.json");
        fs::write(&moves, text).expect("the write succeeds");
        let moves = moves.display().to_string();
        self.tool("reassign-partitions", &["--reassignment-json-file", &moves, "--execute"]);
        until("the partition has another leader", || {
            if self.partition(topic, 0)?.leader_id == id {
                return Some(());
            }
            let named = ["--topic", topic, "--partition", "0", "--election-type", "preferred"];
            let _ = self.try_tool("leader-election", &named);
            None
        });
    }

    /// Waits until every running node reports `count` in-sync replicas. A single node may still
    /// have the ISR from before a restart.
    #[track_caller]
    pub fn wait_for_isr_size(&self, topic: &str, partition: i32, count: usize) {
        for (id, _) in (1..).zip(&self.nodes).filter(|(_, node)| node.is_some()) {
            until("replicas are in sync", || {
                let known = self.partition_known_to(id, topic, partition)?;
                (known.isr_nodes.len() == count).then_some(())
            });
        }
    }
}

/// Waits until the controller quorum has a leader, and returns its description. `connect` opens a
/// connection to a broker.
#[track_caller]
pub fn quorum(connect: impl Fn() -> Client) -> QuorumDescription {
    let topic = TopicData {
        topic_name: "__cluster_metadata".to_owned(),
        partitions: vec![PartitionData::default()],
        ..TopicData::default()
    };
    let request = DescribeQuorumRequest { topics: vec![topic], ..Default::default() };
    until("there is an active controller", || {
        let response = connect().call(&request, 2).ok()?;
        let partition = response.topics.into_iter().next()?.partitions.into_iter().next()?;
        (partition.error_code == 0 && partition.leader_id > 0).then_some(partition)
    })
}

fn controller(setup: &Setup) -> String {
    format!("{}:9093", setup.address().ip())
}

/// Returns the configuration for a combined node.
fn configuration(id: usize, setup: &Setup, shared: &str) -> String {
    format!(
        "process.roles=broker,controller\nnode.id={id}\nbroker.rack=rack-{id}\n\
         listeners=PLAINTEXT://{},CONTROLLER://{}\ncontroller.listener.names=CONTROLLER\n\
         log.dirs={}\noffsets.topic.num.partitions=3\ntransaction.state.log.num.partitions=3\n{shared}",
        setup.address(),
        controller(setup),
        setup.data.display(),
    )
}

/// Formats a node's directories with the test cluster ID.
#[track_caller]
pub fn format(setup: &Setup, arguments: &[&str]) {
    let mut format = setup.command();
    format.args(["storage", "format", "--cluster-id", CLUSTER_ID, "--config"]);
    format.arg(setup.directory().join("server.properties")).args(arguments);
    let formatted = format.output().expect("the tool starts");
    assert!(formatted.status.success(), "{formatted:?}");
}

fn index(id: i32) -> usize {
    usize::try_from(id - 1).expect("node IDs start at 1")
}

/// Returns a final character that makes a valid directory ID for this node.
fn directory(id: usize) -> char {
    ['A', 'Q', 'g', 'w'][id % 4]
}
