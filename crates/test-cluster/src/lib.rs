//! A cluster in one process for the tests of applications, with a control interface that injects
//! faults. `docs/test-cluster.md` describes its behavior.
//!
//! The brokers are ordinary nodes that communicate over TCP. The controller is a separate node that
//! is never stopped, so a test can stop any number of brokers without losing the quorum, and
//! startup needs no election. Each broker has one listener for clients, and one for the other nodes
//! and the services. Faults apply only to the first.
//!
//! # Layout
//! - `options`, `settings`: the options of the command, and the resulting node configurations
//! - `cluster`: the operations of the control interface, each of which waits for its effect
//! - `control`, `millis`: the HTTP routes and their durations
//! - `faults`: fault definitions, and their application to requests
//! - `process`: one run of a node, which can be killed
//! - `propagation`: holds back the response to a change until the brokers have applied it
//! - `poller`: paces the checks of a condition
//! - `disk`, `clock`, `port`: the environment of the nodes
//! - `frames`: encodes and decodes the frames that a broker handles
//! - `error`: failed operations

mod clock;
mod cluster;
mod control;
mod disk;
mod error;
mod faults;
mod frames;
mod millis;
mod options;
mod poller;
mod port;
mod process;
mod propagation;
mod settings;

use std::path::Path;
use std::sync::Arc;

use futures_core::future::BoxFuture;
use ottla_node::LogLevels;

use self::cluster::Cluster;
use self::control::ControlServer;
pub use self::error::Error;
pub use self::options::{NODES_MAX, Options, Topic};
pub use self::port::ReservedPort;

/// Services that run beside the nodes as their clients, such as the schema registry. A reset stops
/// and restarts them.
pub trait Services: Send + Sync {
    /// Starts the services and waits until they are ready. They may keep files in `directory`.
    fn start<'a>(
        &'a mut self,
        bootstrap_servers: &'a str,
        directory: &'a Path,
    ) -> BoxFuture<'a, Result<(), String>>;

    /// Returns true if a running service would wait for unavailable brokers when it is stopped.
    fn needs_brokers_to_stop(&self) -> bool;

    /// Stops the services that are running.
    fn stop(&mut self) -> BoxFuture<'_, ()>;
}

/// A running cluster and its control interface.
pub struct TestCluster {
    /// The client addresses of all nodes, separated by commas.
    pub bootstrap_servers: String,
    /// The URL of the control interface.
    pub control_url: String,
    pub cluster_id: String,
    control: ControlServer,
}

impl TestCluster {
    /// Starts a cluster in a new temporary directory, and waits until topics, groups and
    /// transactions can be used. If startup fails or the future is dropped, nothing is left behind.
    /// `on_directory` receives the directory before the first node starts.
    ///
    /// # Errors
    /// The options are invalid, a port is in use, or a node or service cannot start.
    pub async fn start(
        options: &Options,
        services: Box<dyn Services>,
        log_levels: Arc<dyn LogLevels>,
        on_directory: impl FnOnce(&Path),
    ) -> Result<Self, Error> {
        let mut cluster = Cluster::new(options, services, log_levels)?;
        on_directory(cluster.directory());
        cluster.start(&options.topics).await?;
        let bootstrap_servers = cluster.bootstrap_servers();
        let cluster_id = cluster.id().to_owned();
        let control = ControlServer::start(cluster).await?;
        Ok(Self { bootstrap_servers, control_url: control.url(), cluster_id, control })
    }

    /// Kills the nodes and removes their data.
    ///
    /// # Errors
    /// The directory cannot be removed.
    pub async fn shut_down(self) -> Result<(), Error> {
        self.control.shut_down().await
    }
}
