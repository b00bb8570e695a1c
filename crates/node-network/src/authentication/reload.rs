//! Applies changes to TLS settings, key stores and trust stores, for listeners and for connections
//! to other nodes.

use std::sync::Arc;
use std::time::Duration;

use ottla_metadata::config::BrokerValues;
use ottla_supervision::{JobKind, JobMonitor};
use ottla_world::worker::spawn_blocking;
use tokio::sync::Notify;

use super::credentials::PeerStores;
use super::listener::ListenerAuthentication;

/// How often key store and trust store files are checked for changes.
const FILE_CHECK_INTERVAL: Duration = Duration::from_secs(5);

const RELOAD: JobKind = JobKind {
    name: "certificate-reload",
    summary: "Changed certificates cannot be loaded",
    hint: "Correct the key store or the trust store. The previous certificates stay in use, but the node cannot restart with these files.",
    grace: JobKind::GRACE,
};

/// Everything that uses a key store or trust store.
pub(crate) struct StoreUsers {
    pub listeners: Vec<Arc<ListenerAuthentication>>,
    pub peers: Vec<PeerStores>,
}

impl StoreUsers {
    /// Reloads the stores that have changed. Returns the listeners whose stores cannot be loaded, with the errors.
    fn reload_if_changed(&self, values: &BrokerValues) -> Vec<(String, String)> {
        let listeners = self.listeners.iter().filter_map(|listener| {
            let error = listener.reload_if_changed(&values.listener(&listener.name))?;
            Some((listener.name.clone(), error))
        });
        let peers = self.peers.iter().filter_map(|peer| {
            let error = peer.reload_if_changed(&values.listener(&peer.listener))?;
            Some((peer.listener.clone(), error))
        });
        listeners.chain(peers).collect()
    }
}

/// Starts the reload task, unless nothing uses TLS. `values` returns this node's current
/// configuration, and `changed` is notified when it changes.
pub(crate) fn spawn_reload_task(
    mut users: StoreUsers,
    values: impl Fn() -> BrokerValues + Send + Sync + 'static,
    changed: Arc<Notify>,
    jobs: &JobMonitor,
) {
    users.listeners.retain(|listener| listener.tls.is_some());
    if users.listeners.is_empty() && users.peers.is_empty() {
        return;
    }
    let users = Arc::new(users);
    let values = Arc::new(values);
    let job = jobs.job(&RELOAD);
    tokio::spawn(async move {
        loop {
            // Run the check on either a notification or a timeout.
            let _ = tokio::time::timeout(FILE_CHECK_INTERVAL, changed.notified()).await;
            let users = Arc::clone(&users);
            let values = Arc::clone(&values);
            // Loading a store reads from disk, and deriving a key from its password is
            // CPU-intensive.
            let reloading = spawn_blocking(move || users.reload_if_changed(&values()));
            // Joining fails only while the runtime shuts down.
            let Ok(errors) = reloading.await else { return };
            job.finish_round(errors);
        }
    });
}
