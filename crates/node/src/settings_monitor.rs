//! Logs the settings that cannot have any effect, and keeps the list for `ottla status`.

use std::sync::Arc;

use ottla_ids::NodeId;
use ottla_metadata::config::preconditions::{IneffectiveSettings, Owner, Problem, Tracker};
use ottla_node_network::Publish;
use parking_lot::Mutex;

use crate::node::NodeContext;

/// The ineffective settings that a node knows of. Clones share their state.
#[derive(Clone)]
pub(crate) struct SettingsMonitor {
    node_id: NodeId,
    tracker: Arc<Mutex<Tracker>>,
    /// Problems that depend on the node's environment, which the tracker does not know.
    added: Arc<Mutex<Vec<Problem>>>,
}

impl SettingsMonitor {
    /// Checks the node's static configuration.
    pub(crate) fn new(node: NodeContext<'_>) -> Self {
        let file = node.config.values().clone();
        let (tracker, warnings) = Tracker::new(node.node_id, file, node.membership.is_broker);
        log(&warnings);
        Self {
            node_id: node.node_id,
            tracker: Arc::new(Mutex::new(tracker)),
            added: Arc::default(),
        }
    }

    /// Adds a problem with the static configuration, which lasts until the node stops.
    pub(crate) fn add(&self, problem: Problem) {
        self.added.lock().push(problem);
    }

    /// Checks each metadata change before it is passed to `publish`.
    pub(crate) fn wrap_publish(&self, mut publish: Publish) -> Publish {
        let tracker = Arc::clone(&self.tracker);
        Box::new(move |image, delta| {
            let warnings = tracker.lock().apply(delta);
            log(&warnings);
            publish(image, delta);
        })
    }

    pub(crate) fn report(&self) -> IneffectiveSettings {
        let mut report = self.tracker.lock().report();
        let added = self.added.lock();
        report.0.extend(added.iter().map(|problem| (problem.clone(), Owner::File(self.node_id))));
        report
    }
}

fn log(warnings: &[String]) {
    for warning in warnings {
        tracing::warn!("{warning}");
    }
}
