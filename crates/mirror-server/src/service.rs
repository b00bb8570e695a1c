//! Runs a link for each mirror in the metadata. Without mirrors, there is one idle task.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use futures_util::future::BoxFuture;
use ottla_broker::mirrors::MirrorService;
use ottla_coordinator_runtime::metrics::MetricsWriter;
use ottla_metadata::config::broker::MIRROR_NUM_REPLICA_FETCHERS;
use ottla_mirror::protocol::{Call, RequestError, Response};
use ottla_mirror::state::{Mirror, Stored};
use ottla_supervision::jobs::Job;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::copying::{self, SourceEnds, Throttle};
use crate::host::HostParts;
use crate::link::Link;
use crate::{describe, health, metrics, requests, rounds};

/// A broker's mirrors, which stop when this is dropped.
pub struct RunningMirrors {
    service: Arc<Service>,
    _task: JoinSet<()>,
}

/// The links, which the broker's requests share.
pub(crate) struct Service {
    pub host: Arc<HostParts>,
    metadata: watch::Sender<()>,
    throttle: Arc<Throttle>,
    job: Job,
    /// `None` after the shutdown.
    links: Mutex<Option<BTreeMap<String, RunningLink>>>,
}

struct RunningLink {
    link: Arc<Link>,
    /// The mirror and `mirror.num.replica.fetchers` when the link started.
    basis: (Mirror, i64),
    _tasks: JoinSet<()>,
}

impl RunningMirrors {
    /// Attaches the mirrors to their broker, and runs them on the current runtime.
    #[must_use]
    pub fn start(host: HostParts) -> Self {
        let service = Arc::new(Service {
            job: host.broker.replicas.jobs().job(&health::FAILED),
            host: Arc::new(host),
            metadata: watch::Sender::default(),
            throttle: Arc::default(),
            links: Mutex::new(Some(BTreeMap::new())),
        });
        let handle = Arc::downgrade(&service);
        // A broker is started once.
        let _ = service.host.broker.mirrors.set(handle);
        let mut task = JoinSet::new();
        task.spawn(Arc::clone(&service).follow_metadata());
        Self { service, _task: task }
    }
}

impl Drop for RunningMirrors {
    fn drop(&mut self) {
        *self.service.links.lock() = None;
    }
}

impl Service {
    async fn follow_metadata(self: Arc<Self>) {
        let mut metadata = self.metadata.subscribe();
        loop {
            drop(self.links());
            let _ = metadata.changed().await;
        }
    }

    /// Brings the links up to date with the metadata, and returns them.
    pub fn links(&self) -> Result<Vec<Arc<Link>>, RequestError> {
        let mut links = self.links.lock();
        let Some(links) = links.as_mut() else {
            return Err(RequestError::Unavailable("The broker is shutting down.".to_owned()));
        };
        let image = self.host.image();
        let mut before = std::mem::take(links);
        let mut errors = Vec::new();
        for (name, mirror) in Mirror::all(&image) {
            let fetchers = self.host.broker.values().long(MIRROR_NUM_REPLICA_FETCHERS);
            let basis = (
                Mirror {
                    source_cluster_id: None,
                    is_stopped: false,
                    adopts_acls: false,
                    restarted: BTreeSet::new(),
                    ..mirror
                },
                fetchers,
            );
            let kept = before.remove(name).filter(|running| running.basis == basis);
            match kept.map_or_else(|| self.start_link(name, basis), Ok) {
                Ok(running) => {
                    links.insert(name.to_owned(), running);
                }
                Err(error) => errors.push((name, error)),
            }
        }
        self.job.finish_round(errors);
        Ok(links.values().map(|running| Arc::clone(&running.link)).collect())
    }

    /// Returns the link of a mirror.
    pub fn link(&self, name: &str) -> Result<Arc<Link>, RequestError> {
        let found = self.links()?.into_iter().find(|link| link.name == name);
        found.ok_or_else(|| RequestError::Rejected(format!("Mirror '{name}' does not exist.")))
    }

    fn start_link(&self, name: &str, basis: (Mirror, i64)) -> Result<RunningLink, String> {
        let link = Arc::new(Link::new(&self.host, name, &basis.0)?);
        let mut tasks = JoinSet::new();
        copying::spawn(&mut tasks, &link, &self.throttle, self.metadata.subscribe());
        rounds::spawn(&mut tasks, &link);
        tasks.spawn(health::run(Arc::clone(&link)));
        Ok(RunningLink { link, basis, _tasks: tasks })
    }
}

impl MirrorService for Service {
    fn metadata_changed(&self) {
        self.metadata.send_replace(());
    }

    fn handle(&self, call: Call) -> BoxFuture<'_, Result<Response, RequestError>> {
        Box::pin(requests::handle(self, call))
    }

    fn write_metrics(&self, writer: &mut MetricsWriter<'_>) -> fmt::Result {
        let links: Vec<_> = self
            .links
            .lock()
            .iter()
            .flatten()
            .map(|(_, running)| Arc::clone(&running.link))
            .collect();
        let mut partitions = Vec::new();
        let mut fetched_bytes = Vec::new();
        for link in links {
            partitions.extend(describe::partitions(&link, &SourceEnds::new()));
            fetched_bytes
                .push((link.name.clone(), link.copies.fetched_bytes.load(Ordering::Relaxed)));
        }
        // Exactly one broker reports each partition.
        let runs_rounds = rounds::is_responsible(&self.host);
        partitions
            .retain(|row| row.leader == self.host.node_id.0 || (row.leader < 0 && runs_rounds));
        metrics::write(writer, &partitions, &fetched_bytes)
    }
}
