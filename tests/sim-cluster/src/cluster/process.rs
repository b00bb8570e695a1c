//! One run of a node, from startup until it exits or crashes.

use std::sync::Arc;

use futures_util::FutureExt as _;
use ottla_metadata::config::ServerConfig;
use ottla_node::inspect::Inspector;
use ottla_node::{Environment, Node, Restore};
use tokio::sync::{Notify, mpsc};
use tokio::task::JoinHandle;

use crate::world::Host;

pub(super) struct Process {
    host: Host,
    main: JoinHandle<Result<(), String>>,
    stop: Arc<Notify>,
    is_stop_requested: bool,
    started: Option<Started>,
    updates: mpsc::UnboundedReceiver<Option<Started>>,
}

/// A node that has completed its startup.
pub(super) struct Started {
    pub inspector: Inspector,
    pub cluster_id: String,
}

/// The equivalent of `ottla start`, optionally after `ottla storage restore`.
pub(super) struct Program {
    pub config: ServerConfig,
    pub environment: Environment,
    pub restores: bool,
}

impl Process {
    pub fn start(host: Host, program: Program) -> Self {
        let stop = Arc::new(Notify::new());
        let (sender, updates) = mpsc::unbounded_channel();
        let main = host.spawn_local(program.run(Arc::clone(&stop), sender));
        Self { host, main, stop, is_stop_requested: false, started: None, updates }
    }

    /// Returns `None` while the node is starting or stopping.
    pub fn started(&self) -> Option<&Started> {
        self.started.as_ref()
    }

    pub fn is_stop_requested(&self) -> bool {
        self.is_stop_requested
    }

    /// Requests a clean shutdown.
    pub fn stop(&mut self) {
        self.started = None;
        self.is_stop_requested = true;
        self.stop.notify_one();
    }

    /// Runs for one tick, and returns the result of the process if it has exited.
    pub fn tick(&mut self) -> Option<Result<(), String>> {
        self.host.tick();
        while let Ok(started) = self.updates.try_recv() {
            self.started = started;
        }
        if !self.main.is_finished() {
            return None;
        }
        (&mut self.main).now_or_never().map(|result| result.expect("a panic ends the run"))
    }

    /// Drops all tasks. The caller has stopped the disk, so that destructors have no effect.
    pub fn destroy(self) {
        let runtime = self.host.handle().clone();
        let _entered = runtime.enter();
        ottla_world::worker::simulation::crash(self);
    }
}

impl Program {
    async fn run(
        self,
        stop: Arc<Notify>,
        updates: mpsc::UnboundedSender<Option<Started>>,
    ) -> Result<(), String> {
        if self.restores {
            let restore = Restore::new(&self.config, &self.environment);
            restore.run().await.map_err(|error| format!("cannot restore: {error}"))?;
        }
        let started = Node::start_until(self.config, self.environment, stop.notified()).await;
        let Some(mut node) = started.map_err(|error| format!("cannot start: {error}"))? else {
            return Ok(());
        };
        let cluster_id = node.cluster_id.clone();
        let _ = updates.send(Some(Started { inspector: node.inspector(), cluster_id }));
        let result = tokio::select! {
            biased;
            () = stop.notified() => Ok(()),
            () = node.decommissioned() => Ok(()),
            error = node.failed() => Err(error.to_string()),
        };
        let _ = updates.send(None);
        node.stop().await;
        result
    }
}
