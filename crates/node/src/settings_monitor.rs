//! Logs the settings that cannot have any effect, and keeps the list for `ottla status`.

use std::sync::Arc;

use ottla_metadata::config::preconditions::{IneffectiveSettings, Tracker};
use ottla_node_network::Publish;
use parking_lot::Mutex;

use crate::node::NodeContext;

/// The ineffective settings that a node knows of. Clones share their state.
#[derive(Clone)]
pub(crate) struct SettingsMonitor(Arc<Mutex<Tracker>>);

impl SettingsMonitor {
    /// Checks the node's static configuration.
    pub(crate) fn new(node: NodeContext<'_>) -> Self {
        let file = node.config.values().clone();
        let (tracker, warnings) = Tracker::new(node.node_id, file, node.membership.is_broker);
        log(&warnings);
        Self(Arc::new(Mutex::new(tracker)))
    }

    /// Checks each metadata change before it is passed to `publish`.
    pub(crate) fn wrap_publish(&self, mut publish: Publish) -> Publish {
        let tracker = Arc::clone(&self.0);
        Box::new(move |image, delta| {
            let warnings = tracker.lock().apply(delta);
            log(&warnings);
            publish(image, delta);
        })
    }

    pub(crate) fn report(&self) -> IneffectiveSettings {
        self.0.lock().report()
    }
}

fn log(warnings: &[String]) {
    for warning in warnings {
        tracing::warn!("{warning}");
    }
}
