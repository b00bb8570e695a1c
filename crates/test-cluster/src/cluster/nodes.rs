//! Stops, kills and starts single brokers.

use std::net::SocketAddr;
use std::sync::Arc;

use ottla_ids::NodeId;
use ottla_metadata::MetadataImage;
use ottla_metadata::config::ServerConfig;
use ottla_node::Environment;
use serde::Serialize;

use super::Cluster;
use super::wait::{running_controller, supervise};
use crate::error::{Error, unknown_node};
use crate::port::ReservedPort;
use crate::process::Process;
use crate::propagation::Propagation;

/// A broker, which keeps its ports and its directory while it is stopped.
pub(super) struct BrokerNode {
    pub id: NodeId,
    pub config: ServerConfig,
    pub environment: Environment,
    pub client: ReservedPort,
    pub internal: ReservedPort,
    pub process: Option<Process>,
}

impl BrokerNode {
    pub(super) fn running(&self) -> Option<&Process> {
        self.process.as_ref().filter(|process| process.is_running())
    }

    pub(super) async fn start(&mut self, propagation: &Arc<Propagation>) -> Result<(), Error> {
        // The previous run may have ended because of a failure.
        self.kill();
        self.client.before_start();
        self.internal.before_start();
        let environment = self.environment.clone();
        let process =
            Process::start(self.id, self.config.clone(), environment, Arc::clone(propagation));
        self.process = Some(process.await?);
        Ok(())
    }

    async fn stop(&mut self) {
        if let Some(process) = self.process.take() {
            process.stop().await;
        }
        self.kill();
    }

    pub(super) fn kill(&mut self) {
        self.process = None;
        self.client.after_stop();
        self.internal.after_stop();
    }
}

/// A broker's entry in `GET /nodes`.
#[derive(Debug, Serialize)]
pub(crate) struct NodeStatus {
    id: i32,
    address: SocketAddr,
    running: bool,
}

impl Cluster {
    pub(crate) fn nodes(&self) -> Vec<NodeStatus> {
        let status = |broker: &BrokerNode| NodeStatus {
            id: broker.id.0,
            address: broker.client.address(),
            running: broker.running().is_some(),
        };
        self.brokers.iter().map(status).collect()
    }

    /// Shuts a broker down cleanly.
    pub(crate) async fn stop_node(&mut self, id: NodeId) -> Result<(), Error> {
        let index = self.index_of(id)?;
        // A clean shutdown would wait for the controller.
        running_controller(self.controller.as_ref())?;
        self.brokers[index].stop().await;
        self.wait_for_failover(id).await
    }

    /// Ends a broker as `kill -9` would.
    pub(crate) async fn kill_node(&mut self, id: NodeId) -> Result<(), Error> {
        let index = self.index_of(id)?;
        self.brokers[index].kill();
        self.wait_for_failover(id).await
    }

    /// Starts a stopped broker, and waits until it has caught up with the leaders.
    pub(crate) async fn start_node(&mut self, id: NodeId) -> Result<(), Error> {
        let index = self.index_of(id)?;
        if self.brokers[index].running().is_none() {
            let starting = self.brokers[index].start(&self.propagation);
            supervise(self.controller.as_ref(), &format!("node {id} to start"), starting).await?;
        }
        self.wait_for_recovery().await?;
        let running: Vec<NodeId> = self
            .brokers
            .iter()
            .filter(|broker| broker.running().is_some())
            .map(|broker| broker.id)
            .collect();
        let subject = format!("the replicas to catch up after the start of node {id}");
        self.wait_for_metadata(&subject, |image| are_in_sync(image, &running)).await
    }

    pub(super) fn index_of(&self, id: NodeId) -> Result<usize, Error> {
        let index = self.brokers.iter().position(|broker| broker.id == id);
        index.ok_or_else(|| Error::NotFound(unknown_node(id.0, self.brokers.len())))
    }

    async fn wait_for_failover(&self, id: NodeId) -> Result<(), Error> {
        let is_fenced =
            |image: &MetadataImage| image.brokers.get(&id).is_none_or(|broker| broker.fenced);
        self.wait_for_metadata(&format!("node {id} to be fenced"), is_fenced).await?;
        self.wait_for_recovery().await
    }
}

/// Returns true if `nodes` are in the ISR of each of their partitions that has a leader.
fn are_in_sync(image: &MetadataImage, nodes: &[NodeId]) -> bool {
    let partitions = image.topics.iter().flat_map(|topic| topic.partitions.values());
    partitions.filter(|partition| nodes.contains(&partition.leader)).all(|partition| {
        let mut running = partition.replicas.iter().filter(|replica| nodes.contains(replica));
        running.all(|replica| partition.isr.contains(replica))
    })
}
