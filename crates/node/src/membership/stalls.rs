//! Watches for log directories that stall, and repeats the metadata updates that skipped a partition.
//!
//! A stalled directory normally gives up only its own replicas. The whole broker asks to be fenced if
//! the metadata version has no directories, or if its metadata has stopped too, as when the metadata
//! log is on the same disk. While it leads a partition that no other broker can take over, it only
//! reports the stall, because Apache Kafka's controller would fence it regardless. Ottla's controller
//! then takes its other partitions away.
//!
//! A disk can also block only the metadata. That is a stall once the broker misses a change to a
//! partition that it leads, which the controller reports in its heartbeat responses.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use ottla_broker::Broker;
use ottla_metadata::config::broker::BROKER_SESSION_TIMEOUT_MS;
use ottla_replicas::StallDetector;
use ottla_supervision::{Job, JobKind};
use ottla_world::calls::{CallSampler, SlowCall};
use ottla_world::{Worker, worker};
use tokio::sync::oneshot;

use super::BrokerRegistration;
use crate::error::StartError;
use crate::metadata_log::DIRECTORY as METADATA_LOG;
use crate::node::{NodeContext, millis};
use crate::quorum::QuorumHandle;

const CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// How long a write may wait for one call, unless `broker.session.timeout.ms` is set.
const STALL_TIMEOUT: Duration = Duration::from_secs(5);

/// The pause between attempts to apply deferred updates.
const RETRY_INTERVAL: Duration = Duration::from_millis(20);

pub(super) const STALL_JOB: JobKind = JobKind {
    name: "log-stall",
    summary: "A log directory does not respond",
    hint: "Check its disk. Until it responds, other brokers lead the partitions that they can take \
           over, and writes to the remaining partitions wait.",
    // The timeout has already passed.
    grace: Duration::ZERO,
};

/// A handle to the threads, which exit when the handle is dropped.
#[derive(Default)]
pub(crate) struct StallWatch {
    stop: Vec<oneshot::Sender<()>>,
}

impl StallWatch {
    /// Starts the threads.
    ///
    /// # Errors
    /// A thread cannot be spawned.
    pub(crate) fn start(
        node: NodeContext<'_>,
        broker: &Arc<Broker>,
        registration: &Arc<BrokerRegistration>,
        quorum: &Arc<QuorumHandle>,
    ) -> Result<Self, StartError> {
        let NodeContext { config, environment, membership, .. } = node;
        let key = BROKER_SESSION_TIMEOUT_MS;
        let timeout =
            if config.is_configured(key) { millis(config.long(key)) } else { STALL_TIMEOUT };
        let monitor = StallMonitor {
            broker: Arc::clone(broker),
            registration: Arc::clone(registration),
            quorum: Arc::clone(quorum),
            detector: StallDetector::new(Arc::clone(&broker.replicas), timeout),
            job: environment.jobs.job(&STALL_JOB),
            timeout,
            may_have_peers: membership.may_have_peers,
            publication: None,
            outdated_for: Duration::ZERO,
            wants_fencing: false,
        };
        let mut watch = Self::default();
        watch.spawn("stalls", monitor.run())?;
        watch.spawn("deferred", apply_deferred(Arc::clone(broker)))?;
        broker.replicas.start_deferring();
        Ok(watch)
    }

    fn spawn(
        &mut self,
        name: &str,
        work: impl Future<Output = ()> + Send + 'static,
    ) -> Result<(), StartError> {
        let (stop, stopped) = oneshot::channel();
        let body = async move {
            tokio::select! {
                biased;
                _ = stopped => {}
                () = work => {}
            }
        };
        Worker::spawn(name, body)
            .map_err(|error| StartError::new("cannot start a thread that watches logs", error))?;
        self.stop.push(stop);
        Ok(())
    }
}

async fn apply_deferred(broker: Arc<Broker>) {
    loop {
        broker.replicas.wait_for_deferred().await;
        broker.apply_deferred();
        worker::sleep(RETRY_INTERVAL).await;
    }
}

/// The state of a metadata update at the last check.
#[derive(Clone, Copy)]
struct Publication {
    /// The offset of the image that the update replaces.
    offset: i64,
    progress: u64,
    /// How long neither of these has changed.
    delay: Duration,
}

struct StallMonitor {
    broker: Arc<Broker>,
    registration: Arc<BrokerRegistration>,
    quorum: Arc<QuorumHandle>,
    detector: StallDetector,
    job: Job,
    timeout: Duration,
    may_have_peers: bool,
    /// Present while a newer image waits to replace the broker's image.
    publication: Option<Publication>,
    /// How long the broker has been missing a change to its leaderships.
    outdated_for: Duration,
    wants_fencing: bool,
}

impl StallMonitor {
    async fn run(mut self) {
        let mut sampler = CallSampler::default();
        loop {
            worker::sleep(CHECK_INTERVAL).await;
            let has_contact = self.detector.has_controller_contact();
            self.check(&sampler.sample(CHECK_INTERVAL), has_contact);
        }
    }

    fn check(&mut self, calls: &[SlowCall], has_contact: bool) {
        self.detector.check(calls, CHECK_INTERVAL, has_contact);
        let publication_delay = self.check_publication();
        let metadata_stall = self.check_metadata(calls, publication_delay);
        let is_reported = self.detector.update_report(metadata_stall.is_some(), has_contact);
        let replicas = &self.broker.replicas;
        let mut stalls: Vec<(String, String)> = self
            .detector
            .stalls()
            .map(|(index, call)| (replicas.path(index).display().to_string(), self.describe(call)))
            .collect();
        stalls.extend(metadata_stall.map(|call| (METADATA_LOG.to_owned(), self.describe(call))));
        let stall = stalls.first().map(|(_, description)| description.clone());
        if stall.is_none() {
            self.wants_fencing = false;
        } else if !self.wants_fencing && self.needs_fencing(calls, publication_delay) {
            tracing::error!("this broker gives up its partitions until its log directory responds");
            self.wants_fencing = true;
        }
        self.registration.report_stall(stall.filter(|_| self.wants_fencing && is_reported));
        self.detector.update_replicas(self.wants_fencing && self.registration.is_fenced());
        self.broker.is_metadata_stalled.store(self.wants_fencing, Ordering::Relaxed);
        self.job.finish_round(stalls);
    }

    /// Returns the call that has blocked the metadata for the timeout, if a change to the broker's
    /// leaderships has waited as long. A slow sync that delays no such change is not a stall.
    fn check_metadata<'a>(
        &mut self,
        calls: &'a [SlowCall],
        publication_delay: Duration,
    ) -> Option<&'a SlowCall> {
        if !self.registration.has_outdated_leadership() {
            self.outdated_for = Duration::ZERO;
            return None;
        }
        self.outdated_for += CHECK_INTERVAL;
        let blocking =
            calls.iter().filter(|call| publication_delay >= self.timeout || is_metadata(call));
        let oldest = blocking.max_by_key(|call| call.age)?;
        (oldest.age.min(self.outdated_for) >= self.timeout).then_some(oldest)
    }

    /// Returns how long a metadata update has made no progress. An update of thousands of partitions
    /// is slow, but not blocked. Creating or deleting a log can hang before a stall is detected, so
    /// clients get their leaders from a newer image meanwhile.
    fn check_publication(&mut self) -> Duration {
        let committed = self.quorum.image();
        let offset = self.broker.image().provenance.offset;
        let progress = self.broker.replicas.reconcile_progress();
        let unfinished = self.publication.filter(|last| last.offset == offset);
        let blocked = unfinished.filter(|last| last.progress == progress);
        let delay = blocked.map_or(Duration::ZERO, |last| last.delay + CHECK_INTERVAL);
        self.publication = (offset < committed.provenance.offset).then_some(Publication {
            offset,
            progress,
            delay,
        });
        if unfinished.is_some() && self.may_have_peers {
            self.broker.preview_image(Some(Arc::clone(&committed)));
        } else if self.publication.is_none() {
            self.broker.preview_image(None);
        }
        delay
    }

    fn needs_fencing(&self, calls: &[SlowCall], publication_delay: Duration) -> bool {
        let metadata_delay = calls
            .iter()
            .filter(|call| is_metadata(call))
            .fold(publication_delay, |delay, call| delay.max(call.age));
        let version = self.broker.image().metadata_version().unwrap_or_default();
        self.may_have_peers
            && (!version.supports_directories() || metadata_delay >= self.timeout / 2)
    }

    fn describe(&self, call: &SlowCall) -> String {
        format!(
            "writes on broker {} have waited more than {:?} for a call to {} {}",
            self.broker.replicas.broker_id(),
            self.timeout,
            call.operation,
            call.path.display()
        )
    }
}

fn is_metadata(call: &SlowCall) -> bool {
    call.path.iter().any(|name| name == METADATA_LOG)
}
