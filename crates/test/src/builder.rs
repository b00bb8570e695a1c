//! The options of a cluster, and their translation into command-line arguments.

use std::time::Duration;

use crate::{Cluster, Error};

const DEFAULT_TIMEOUT: Duration = Duration::from_secs(60);

/// An optional service that runs next to the brokers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Service {
    /// The schema registry, at [`Cluster::schema_registry_url`].
    Registry,
    /// The SQL server, at [`Cluster::sql_url`].
    Sql,
    /// The web console, at [`Cluster::console_url`].
    Console,
}

/// The options of a [`Cluster`]. The default is one node on a free port, without topics.
#[derive(Clone, Debug)]
#[must_use]
pub struct ClusterBuilder {
    nodes: u32,
    arguments: Vec<String>,
    timeout: Duration,
}

impl Default for ClusterBuilder {
    fn default() -> Self {
        ClusterBuilder { nodes: 1, arguments: Vec::new(), timeout: DEFAULT_TIMEOUT }
    }
}

impl ClusterBuilder {
    /// Sets the number of nodes. Node IDs start at 1.
    pub fn nodes(mut self, count: u32) -> Self {
        self.nodes = count;
        self
    }

    /// Sets the port of the next node: the first call applies to node 1, the second to node 2.
    pub fn port(mut self, port: u16) -> Self {
        self.arguments.push(format!("--port={port}"));
        self
    }

    /// Also starts a service.
    pub fn service(mut self, service: Service) -> Self {
        let name = match service {
            Service::Registry => "registry",
            Service::Sql => "sql",
            Service::Console => "console",
        };
        self.arguments.push(format!("--with={name}"));
        self
    }

    /// Creates a topic at startup.
    pub fn topic(mut self, name: &str, partitions: u32) -> Self {
        self.arguments.push(format!("--topic={name}:{partitions}"));
        self
    }

    /// Overrides a broker setting, such as `auto.create.topics.enable`, on every node.
    pub fn setting(mut self, name: &str, value: &str) -> Self {
        self.arguments.push(format!("--override={name}={value}"));
        self
    }

    /// Limits the wait for startup, for shutdown and for each control request. The default is
    /// 60 seconds. The limit is in real time, even if the test pauses tokio's clock.
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }

    /// Starts the cluster, and waits until clients can use it.
    ///
    /// # Errors
    /// Fails if the binary is missing, rejects an option, or is not ready within the timeout.
    pub async fn start(mut self) -> Result<Cluster, Error> {
        self.arguments.push(format!("--nodes={}", self.nodes));
        Cluster::launch(&self.arguments, self.timeout).await
    }
}
