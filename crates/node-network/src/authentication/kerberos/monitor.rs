//! Background tasks that report unusable keytabs and KDC outages.
//!
//! The ticket monitor also obtains a ticket for every registered node in advance. Without those
//! tickets, a node could not connect to a new controller or partition leader during a KDC outage.

use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use ottla_connection::security::kerberos::KerberosClient;
use ottla_metadata::MetadataImage;
use ottla_supervision::{JobKind, JobMonitor};
use ottla_world::worker::spawn_blocking;

use super::listener::KerberosListener;
use crate::authentication::node::ImageSource;

const KEYTAB_CHECK_INTERVAL: Duration = Duration::from_secs(5);
const TICKET_CHECK_INTERVAL: Duration = Duration::from_secs(2);

const KEYTAB: JobKind = JobKind {
    name: "kerberos-keytab",
    summary: "A listener's Kerberos keytab is unusable",
    hint: "Restore the keytab. While the file is unreadable, the previous keys stay in use, but the node cannot restart.",
    grace: JobKind::GRACE,
};

const TICKETS: JobKind = JobKind {
    name: "kerberos-tickets",
    summary: "Kerberos tickets cannot be obtained from the KDC",
    hint: "Check the KDC and this node's keytab. Open connections continue, but this node cannot connect to other nodes once its tickets have expired.",
    // Long enough for a KDC to restart.
    grace: Duration::from_secs(5),
};

/// The role of the nodes that a [`Peer`] describes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PeerRole {
    Broker,
    Controller,
}

/// A listener on other nodes that this node authenticates to with Kerberos.
pub(crate) struct Peer {
    /// Listener name, in uppercase.
    pub listener: String,
    pub role: PeerRole,
    pub client: Arc<KerberosClient>,
}

impl Peer {
    fn hosts<'a>(&self, image: &'a MetadataImage) -> Vec<&'a String> {
        match self.role {
            PeerRole::Broker => {
                let endpoints =
                    image.brokers.values().filter_map(|one| one.endpoint(&self.listener));
                endpoints.map(|endpoint| &endpoint.host).collect()
            }
            PeerRole::Controller => {
                let endpoints = image.controllers.values().flat_map(|record| &record.end_points);
                endpoints.filter(|one| one.name == self.listener).map(|one| &one.host).collect()
            }
        }
    }
}

/// Starts checking the listeners' keytabs, unless no listener uses Kerberos.
pub(crate) fn spawn_keytab_monitor(listeners: Vec<Arc<KerberosListener>>, jobs: &JobMonitor) {
    if listeners.is_empty() {
        return;
    }
    let job = jobs.job(&KEYTAB);
    tokio::spawn(async move {
        loop {
            tokio::time::sleep(KEYTAB_CHECK_INTERVAL).await;
            for listener in &listeners {
                let checked = Arc::clone(listener);
                // Joining fails only while the runtime shuts down.
                let Ok(outcome) = spawn_blocking(move || checked.check_keytab()).await else {
                    return;
                };
                let name = &listener.name;
                if let Some(error) = outcome.as_ref().err().filter(|_| !job.has_failed(name)) {
                    tracing::warn!(
                        listener = name,
                        error = error.to_string(),
                        "the Kerberos keytab is unusable"
                    );
                }
                job.report(name, &outcome);
            }
        }
    });
}

/// Starts maintaining this node's tickets, unless it does not use Kerberos to connect to other nodes.
pub(crate) fn spawn_ticket_monitor(
    peers: Vec<Peer>,
    image: Arc<OnceLock<ImageSource>>,
    is_standalone: bool,
    jobs: &JobMonitor,
) {
    if peers.is_empty() {
        return;
    }
    let job = jobs.job(&TICKETS);
    tokio::spawn(async move {
        loop {
            let image = image.get().map(|current| current());
            // A standalone node needs the KDC only after other nodes have joined it.
            let has_company =
                |image: &MetadataImage| image.brokers.len() > 1 || image.controllers.len() > 1;
            let is_needed = !is_standalone || image.as_deref().is_some_and(has_company);
            let hosts: Vec<_> =
                peers.iter().map(|peer| hosts(&peers, peer, image.as_deref())).collect();
            drop(image);
            for (peer, hosts) in peers.iter().zip(hosts) {
                let outcome = if is_needed { peer.client.check(&hosts).await } else { Ok(()) };
                let listener = &peer.listener;
                match (&outcome, job.has_failed(listener)) {
                    (Err(error), false) => {
                        tracing::warn!(listener, %error, "cannot obtain Kerberos tickets; retrying");
                    }
                    (Ok(()), true) => {
                        tracing::info!(listener, "Kerberos tickets are available again")
                    }
                    _ => {}
                }
                job.report(listener, &outcome);
            }
            tokio::time::sleep(TICKET_CHECK_INTERVAL).await;
        }
    });
}

/// Returns the sorted hosts of all peers that share the tickets of `peer`.
fn hosts(peers: &[Peer], peer: &Peer, image: Option<&MetadataImage>) -> Vec<String> {
    let Some(image) = image else { return Vec::new() };
    let sharing = peers.iter().filter(|other| Arc::ptr_eq(&other.client, &peer.client));
    let hosts: BTreeSet<&String> = sharing.flat_map(|peer| peer.hosts(image)).collect();
    hosts.into_iter().filter(|host| !host.is_empty()).cloned().collect()
}
