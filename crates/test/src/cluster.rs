//! A running cluster: its addresses and its control operations.

use std::time::Duration;

use hyper::Method;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Deserialize;
use serde_json::json;

use crate::control::Control;
use crate::fault::milliseconds;
use crate::process::Process;
use crate::{ClusterBuilder, Error, Fault, FaultHandle};

/// A cluster in a child process. Dropping it stops the process and removes the cluster's data.
///
/// Each control method returns after its effect is visible to clients. It fails with
/// [`Error::Rejected`] if an argument is invalid, for example an unknown node or topic.
#[derive(Debug)]
pub struct Cluster {
    process: Process,
    addresses: Addresses,
    control: Control,
}

/// The state of one node.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[non_exhaustive]
pub struct Node {
    /// The node ID.
    pub id: i32,
    /// The host and port for Kafka clients.
    pub address: String,
    /// Whether the node is running.
    pub running: bool,
}

/// The line that the process prints when the cluster is ready.
#[derive(Debug, Deserialize)]
struct Addresses {
    bootstrap_servers: String,
    control: String,
    cluster_id: String,
    schema_registry: Option<String>,
    sql: Option<String>,
    postgres: Option<String>,
    console: Option<String>,
}

impl Cluster {
    /// Starts one node with the default options, and waits until clients can use it.
    ///
    /// # Errors
    /// Fails if the binary is missing, or if the cluster is not ready within 60 seconds.
    pub async fn start() -> Result<Cluster, Error> {
        Cluster::builder().start().await
    }

    /// Returns a builder for a cluster with other options.
    pub fn builder() -> ClusterBuilder {
        ClusterBuilder::default()
    }

    pub(crate) async fn launch(arguments: &[String], timeout: Duration) -> Result<Cluster, Error> {
        let (process, line) = Process::start(arguments, timeout).await?;
        let addresses: Addresses =
            serde_json::from_str(&line).map_err(|_| Error::UnexpectedOutput { line })?;
        let control = Control::new(&addresses.control, timeout);
        Ok(Cluster { process, addresses, control })
    }

    /// Returns the value for a client's `bootstrap.servers` setting.
    pub fn bootstrap_servers(&self) -> &str {
        &self.addresses.bootstrap_servers
    }

    /// Returns the Kafka cluster ID.
    pub fn cluster_id(&self) -> &str {
        &self.addresses.cluster_id
    }

    /// Returns the URL of the control interface.
    pub fn control_url(&self) -> &str {
        &self.addresses.control
    }

    /// Returns the URL of the schema registry, if that service was started.
    pub fn schema_registry_url(&self) -> Option<&str> {
        self.addresses.schema_registry.as_deref()
    }

    /// Returns the URL of the SQL server, if that service was started.
    pub fn sql_url(&self) -> Option<&str> {
        self.addresses.sql.as_deref()
    }

    /// Returns the URL for PostgreSQL drivers, if the SQL server was started.
    pub fn postgres_url(&self) -> Option<&str> {
        self.addresses.postgres.as_deref()
    }

    /// Returns the URL of the web console, if that service was started.
    pub fn console_url(&self) -> Option<&str> {
        self.addresses.console.as_deref()
    }

    /// Makes matching requests fail.
    pub async fn add_fault(&self, fault: Fault) -> Result<FaultHandle, Error> {
        #[derive(Deserialize)]
        struct Response {
            id: u64,
        }
        let body = Some(fault.into_json());
        let response: Response = self.control.request(Method::POST, "/faults", body).await?;
        Ok(FaultHandle { control: self.control.clone(), id: response.id })
    }

    /// Removes all faults.
    pub async fn clear_faults(&self) -> Result<(), Error> {
        self.control.delete("/faults").await
    }

    /// Returns the state of every node.
    pub async fn nodes(&self) -> Result<Vec<Node>, Error> {
        #[derive(Deserialize)]
        struct Response {
            nodes: Vec<Node>,
        }
        let response: Response = self.control.request(Method::GET, "/nodes", None).await?;
        Ok(response.nodes)
    }

    /// Shuts a node down gracefully.
    pub async fn stop_node(&self, node_id: i32) -> Result<(), Error> {
        self.control.post(&format!("/nodes/{node_id}/stop"), None).await
    }

    /// Stops a node abruptly, as a crash would.
    pub async fn kill_node(&self, node_id: i32) -> Result<(), Error> {
        self.control.post(&format!("/nodes/{node_id}/kill"), None).await
    }

    /// Restarts a stopped or killed node with its previous port and records.
    pub async fn start_node(&self, node_id: i32) -> Result<(), Error> {
        self.control.post(&format!("/nodes/{node_id}/start"), None).await
    }

    /// Makes a node the leader of a partition.
    pub async fn move_leader(
        &self,
        topic: &str,
        partition: i32,
        node_id: i32,
    ) -> Result<(), Error> {
        let path = format!("/topics/{}/partitions/{partition}/leader", encode(topic));
        self.control.post(&path, Some(json!({ "node": node_id }))).await
    }

    /// Rebalances a group, as if a member had joined.
    pub async fn rebalance_group(&self, group_id: &str) -> Result<(), Error> {
        self.control.post(&format!("/groups/{}/rebalance", encode(group_id)), None).await
    }

    /// Removes all members of a group, as if their sessions had timed out.
    pub async fn expire_group(&self, group_id: &str) -> Result<(), Error> {
        self.control.post(&format!("/groups/{}/expire", encode(group_id)), None).await
    }

    /// Advances the cluster's wall clock, and applies retention, compaction and expiration.
    pub async fn advance_clock(&self, duration: Duration) -> Result<(), Error> {
        self.control.post("/clock/advance", Some(json!({ "ms": milliseconds(duration) }))).await
    }

    /// Deletes all topics, groups, schemas and faults. Create new clients afterward.
    pub async fn reset(&self) -> Result<(), Error> {
        self.control.post("/reset", None).await
    }

    /// Stops the cluster and removes its data. Unlike dropping, this returns any failure.
    ///
    /// # Errors
    /// Fails if the process crashed, or if it had to be killed after the timeout.
    pub async fn stop(self) -> Result<(), Error> {
        self.process.stop().await
    }
}

/// Encodes a name as one path segment.
fn encode(name: &str) -> String {
    utf8_percent_encode(name, NON_ALPHANUMERIC).to_string()
}
