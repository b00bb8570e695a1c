//! The state that the balancer's task shares with the rest of the node: metadata changes and
//! requests flow in, and the status flows out.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use ottla_balancer::status::{BalanceProgress, BalanceRequest, BalancerStatus, State};
use ottla_coordinator_runtime::metrics::MetricsWriter;
use ottla_metadata::{ConfigResource, MetadataDelta, MetadataImage, ResourceType};
use ottla_time::MonotonicTime;
use ottla_wire::Uuid;
use ottla_world::Clock;
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};
use tokio::time::timeout;

use crate::metadata_log::Publish;

/// How long a client waits for a round before it gets the previous status.
const STATUS_WAIT_MAX: Duration = Duration::from_millis(1500);

/// The age at which the progress of running moves is measured again for a client.
const PROGRESS_AGE_MAX: Duration = Duration::from_secs(1);

/// How long a request to balance stays in effect unless the client repeats it.
const REQUEST_LEASE: Duration = Duration::from_secs(10);

/// Maximum number of requests to balance that are remembered.
const REQUESTS_MAX: usize = 64;

/// The balancer's inputs and outputs.
pub(crate) struct BalancerLink {
    clock: Arc<dyn Clock>,
    /// The metadata as of the last change to a broker, a topic or a setting.
    image: ArcSwap<MetadataImage>,
    urgent_change: Notify,
    partition_change: Notify,
    /// `None` unless this node is the active controller and has finished a round.
    report: watch::Sender<Option<Report>>,
    requests: Mutex<BTreeMap<Uuid, Lease>>,
}

/// The result of the last round.
pub(super) struct Report {
    pub status: BalancerStatus,
    /// The offset of the metadata that the status describes.
    pub offset: i64,
    pub at: MonotonicTime,
}

/// The unfinished requests to balance.
pub(super) struct PendingRequests {
    pub ids: Vec<Uuid>,
    /// The lowest throttle that one of them asks for.
    pub throttle: Option<i64>,
}

/// A request to balance.
struct Lease {
    throttle: Option<i64>,
    expires_at: MonotonicTime,
    /// The status with which the request finished.
    outcome: Option<BalancerStatus>,
}

impl BalancerLink {
    pub(crate) fn new(clock: Arc<dyn Clock>) -> Self {
        Self {
            clock,
            image: ArcSwap::default(),
            urgent_change: Notify::new(),
            partition_change: Notify::new(),
            report: watch::Sender::new(None),
            requests: Mutex::default(),
        }
    }

    /// Wraps `publish` to notify the task of changes.
    pub(crate) fn wrap_publish(self: &Arc<Self>, mut publish: Publish) -> Publish {
        let link = Arc::clone(self);
        Box::new(move |image: &Arc<MetadataImage>, delta: &MetadataDelta| {
            let changes = delta.changes();
            let is_urgent = !changes.brokers.is_empty()
                || changes.configs.iter().any(|resource| {
                    resource.kind == ResourceType::Broker
                        && *resource != ConfigResource::replication()
                });
            if is_urgent || !changes.topics.is_empty() || !changes.configs.is_empty() {
                link.image.store(Arc::clone(image));
                let change = if is_urgent { &link.urgent_change } else { &link.partition_change };
                change.notify_one();
            }
            publish(image, delta);
        })
    }

    /// Writes the balancer's metrics if this node is the active controller.
    pub(crate) fn write_metrics(&self, metrics: &mut MetricsWriter<'_>) -> fmt::Result {
        let report = self.report.borrow();
        let Some(Report { status, .. }) = report.as_ref() else { return Ok(()) };
        let states =
            State::ALL.map(|state| ([("state", state.name())], u64::from(state == status.state)));
        metrics.gauges("ottla_balancer_state", "1 for the balancer's current state", states)?;
        let help = "The balancer's moves in progress";
        metrics.gauge("ottla_balancer_running_moves", help, status.running_moves)?;
        let help = "The balancer's planned moves that have not started";
        metrics.gauge("ottla_balancer_remaining_moves", help, status.remaining_moves)?;
        let help = "Bytes that the balancer's moves still have to copy";
        metrics.gauge("ottla_balancer_remaining_bytes", help, status.bytes_left)?;
        let help = "Necessary moves that the balancer cannot make";
        metrics.gauge("ottla_balancer_obstacles", help, status.obstacle_count)
    }

    /// Returns the status. If the last round is out of date, waits briefly for another.
    pub(super) async fn status(&self) -> BalancerStatus {
        let offset = self.image.load().provenance.offset;
        let now = self.clock.monotonic_time();
        let is_current = |report: &Option<Report>| {
            report.as_ref().is_some_and(|report| {
                let is_recent = now.duration_since(report.at) < PROGRESS_AGE_MAX;
                // In the state `off`, no timer notices that a fenced broker has become dead.
                let can_age = matches!(report.status.state, State::Moving | State::Off);
                report.offset >= offset && (is_recent || !can_age)
            })
        };
        let mut reports = self.report.subscribe();
        if !is_current(&reports.borrow()) {
            self.urgent_change.notify_one();
            let _ = timeout(STATUS_WAIT_MAX, reports.wait_for(is_current)).await;
        }
        let status = reports.borrow().as_ref().map(|report| report.status.clone());
        status.unwrap_or_else(|| BalancerStatus {
            state: State::Moving,
            notices: vec!["a new controller is still examining the cluster".to_owned()],
            ..BalancerStatus::default()
        })
    }

    /// Registers or renews a request to balance, and returns its progress.
    pub(super) async fn balance(&self, request: BalanceRequest) -> BalanceProgress {
        self.renew(request);
        let status = self.status().await;
        let outcome = self.requests.lock().get(&request.id).and_then(|lease| lease.outcome.clone());
        BalanceProgress { is_finished: outcome.is_some(), status: outcome.unwrap_or(status) }
    }

    fn renew(&self, BalanceRequest { id, throttle }: BalanceRequest) {
        let expires_at = self.clock.monotonic_time().saturating_add(REQUEST_LEASE);
        let mut requests = self.requests.lock();
        if let Some(lease) = requests.get_mut(&id) {
            lease.expires_at = expires_at;
            return;
        }
        if requests.len() >= REQUESTS_MAX {
            requests.pop_first();
        }
        requests.insert(id, Lease { throttle, expires_at, outcome: None });
        self.urgent_change.notify_one();
    }

    pub(super) fn image(&self) -> Arc<MetadataImage> {
        self.image.load_full()
    }

    /// Waits for a change to a broker or a broker setting, or for a client that needs a round.
    pub(super) async fn urgent_change(&self) {
        self.urgent_change.notified().await;
    }

    /// Waits for any other change that may affect a plan.
    pub(super) async fn partition_change(&self) {
        self.partition_change.notified().await;
    }

    pub(super) fn pending_requests(&self, now: MonotonicTime) -> PendingRequests {
        let mut requests = self.requests.lock();
        requests.retain(|_, lease| now < lease.expires_at);
        let pending = || requests.iter().filter(|(_, lease)| lease.outcome.is_none());
        PendingRequests {
            ids: pending().map(|(id, _)| *id).collect(),
            throttle: pending().filter_map(|(_, lease)| lease.throttle).min(),
        }
    }

    /// Publishes the result of a round that served `requests`.
    pub(super) fn report(&self, mut report: Report, requests: &PendingRequests) {
        let status = &report.status;
        if status.state != State::Moving && !requests.ids.is_empty() {
            for (_, lease) in
                self.requests.lock().iter_mut().filter(|(id, _)| requests.ids.contains(id))
            {
                lease.outcome = Some(status.clone());
            }
            // Without the requests, the status may be different.
            report.offset = i64::MIN;
            self.urgent_change.notify_one();
        }
        let previous = self.report.borrow().as_ref().map(|report| report.status.state);
        if previous.unwrap_or_default() != status.state {
            log_state(status);
        }
        self.report.send_replace(Some(report));
    }

    /// Forgets the term that has ended.
    pub(super) fn resign(&self) {
        self.report.send_replace(None);
        self.requests.lock().clear();
    }
}

fn log_state(status: &BalancerStatus) {
    match status.obstacles.first().filter(|_| status.state == State::Stalled) {
        Some(first) => tracing::warn!(
            obstacles = status.obstacle_count,
            "the balancer is stalled: {first}; hint: {}",
            first.hint
        ),
        None => tracing::info!(state = status.state.name(), "the balancer's state has changed"),
    }
}
