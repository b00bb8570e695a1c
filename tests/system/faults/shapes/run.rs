//! Executes operations against a cluster and its model.

use std::thread;
use std::time::Duration;

use rustix::process::Signal;

use super::checks::{self, Layout};
use super::client::ClusterClient;
use super::model::Model;
use super::nodes::Nodes;
use super::operation::{ClientOperation, Operation};
use super::problem::{Attempt, always};
use super::producers::{self, IdempotentProducer, TransactionalProducer};
use super::{admin, disks, offsets};

pub struct Run<'a> {
    nodes: &'a Nodes,
    model: Model,
    idempotent: IdempotentProducer,
    transactional: TransactionalProducer,
    listener_renames: usize,
    has_detached_disk: bool,
    /// The layout at the last verification.
    layout: Layout,
}

impl<'a> Run<'a> {
    pub fn new(nodes: &'a Nodes) -> Self {
        Run {
            nodes,
            model: Model::default(),
            idempotent: IdempotentProducer::default(),
            transactional: TransactionalProducer::default(),
            listener_renames: 0,
            has_detached_disk: false,
            layout: Layout::new(),
        }
    }

    pub fn model(&self) -> &Model {
        &self.model
    }

    pub fn execute(&mut self, operation: &Operation) -> Attempt<()> {
        let cluster = self.nodes;
        match operation {
            Operation::Client(operation) => {
                if cluster.are_all_running() && !self.has_detached_disk {
                    self.send(operation, &ClusterClient::new(cluster))
                } else {
                    self.send(operation, &ClusterClient::best_effort(cluster))
                }
            }
            Operation::CrashDuring { operation, nodes, after_ms } => thread::scope(|scope| {
                let crash = scope.spawn(|| -> Attempt<()> {
                    thread::sleep(Duration::from_millis(*after_ms));
                    cluster.end(nodes, Signal::KILL)?;
                    cluster.start(nodes, Duration::ZERO);
                    Ok(())
                });
                let result = self.send(operation, &ClusterClient::new(cluster));
                crash.join().expect("the nodes are restarted").and(result)
            }),
            Operation::Start { nodes, gap_ms } => {
                cluster.start(nodes, Duration::from_millis(*gap_ms));
                Ok(())
            }
            Operation::Stop { nodes } => cluster.end(nodes, Signal::TERM),
            Operation::Kill { nodes } => cluster.end(nodes, Signal::KILL),
            Operation::Pause { node } => cluster.set_paused(*node, true),
            Operation::Resume { node } => cluster.set_paused(*node, false),
            Operation::RenameListener => {
                self.listener_renames += 1;
                cluster.configure(&format!("RENAMED{}", self.listener_renames));
                Ok(())
            }
            Operation::ReplaceDisk { broker, directory } => self.replace_disk(*broker, *directory),
            Operation::DetachDisk { broker, directory } => {
                self.has_detached_disk = true;
                disks::detach(&cluster.log_directory(*broker, *directory));
                Ok(())
            }
            Operation::ReattachDisk { broker, directory } => {
                self.has_detached_disk = false;
                disks::reattach(&cluster.log_directory(*broker, *directory));
                Ok(())
            }
            Operation::AwaitStartup => cluster.await_startup(),
            Operation::Verify => self.verify(),
        }
    }

    /// Executes a client operation. `client` sends the requests that need a partition's leader or a coordinator.
    fn send(&mut self, operation: &ClientOperation, client: &ClusterClient<'_>) -> Attempt<()> {
        let admin_client = &ClusterClient::new(self.nodes);
        let model = &mut self.model;
        match *operation {
            ClientOperation::CreateTopic { topic, partitions, is_compacted } => {
                admin::create_topic(admin_client, model, topic, partitions, is_compacted)
            }
            ClientOperation::DeleteTopic { topic } => {
                admin::delete_topic(admin_client, model, topic)
            }
            ClientOperation::AddPartitions { topic, total } => {
                admin::add_partitions(admin_client, model, topic, total)
            }
            ClientOperation::Reassign { topic, ref replicas } => {
                admin::reassign(admin_client, model, topic, replicas)
            }
            ClientOperation::MoveToDirectory { topic, broker, directory } => {
                admin::move_to_directory(admin_client, model, topic, broker, directory)
            }
            ClientOperation::ElectPreferredLeaders => admin::elect_preferred_leaders(admin_client),
            ClientOperation::Produce { topic, batches, records, is_idempotent } => {
                for partition in model.active_partitions_of(topic).repeat(batches) {
                    if is_idempotent {
                        self.idempotent.produce(client, model, partition, records)?;
                    } else {
                        producers::produce(client, model, partition, records)?;
                    }
                }
                Ok(())
            }
            ClientOperation::BeginTransaction { topic, records } => {
                let partitions = model.active_partitions_of(topic);
                self.transactional.begin(client, model, &partitions, records)
            }
            ClientOperation::EndTransaction(ending) => {
                self.transactional.end(client, model, ending)
            }
            ClientOperation::CommitOffsets { topic } => {
                let mut partitions = model.active_partitions_of(topic).into_iter();
                partitions.try_for_each(|partition| offsets::commit(client, model, partition))
            }
            ClientOperation::DeleteRecords { topic, percent } => {
                let mut partitions = model.active_partitions_of(topic).into_iter();
                partitions.try_for_each(|partition| {
                    admin::delete_records(client, model, partition, percent)
                })
            }
        }
    }

    fn replace_disk(&self, broker: i32, directory: usize) -> Attempt<()> {
        if self.layout.values().any(|partition| partition.replica_nodes == [broker]) {
            return Ok(());
        }
        self.nodes.end(&[broker], Signal::KILL)?;
        disks::replace(&self.nodes.log_directory(broker, directory));
        self.nodes.format_replaced(broker);
        self.nodes.start(&[broker], Duration::ZERO);
        Ok(())
    }

    fn verify(&mut self) -> Attempt<()> {
        let client = &ClusterClient::new(self.nodes);
        self.nodes.await_startup()?;
        self.transactional.complete_ending(client, &mut self.model)?;
        let model = &self.model;
        self.idempotent.check_deduplication(client, model)?;
        client.retry(|| offsets::check(client, model))?;
        client.retry(|| {
            self.layout = checks::check_metadata(client, model)?;
            for broker in self.nodes.shape.broker_ids() {
                checks::check_replicas(client, model, &self.layout, broker)?;
                checks::check_log_directories(client, &self.layout, broker)?;
            }
            Ok(())
        })?;
        for id in self.nodes.shape.node_ids() {
            always!(!self.nodes.output(id).contains("panicked"), "node {id} panicked");
        }
        Ok(())
    }
}
