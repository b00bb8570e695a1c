//! The contents of `/metrics` and `/readyz`.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use ottla_broker::{AuthorizingController, Broker, CoordinatorSnapshots};
use ottla_coordinator_runtime::metrics::{MetricsWriter, render_page};
use ottla_ids::NodeId;
use ottla_node_network::authentication::{AuthCounters, ListenerAuthentication};
use ottla_node_network::connections::NodeLimits;
use ottla_supervision::JobMonitor;
use ottla_supervision::panics::Scope;
use ottla_world::worker;

use crate::catch_up;
use crate::controller::balancer::BalancerLink;
use crate::http::{HealthSource, MetricsFuture, NotReady};
use crate::process_metrics::ProcessMetrics;
use crate::quorum::{QuorumHandle, metrics};
use crate::table_progress::TableReports;

/// How often a node checks whether it has caught up, until it has.
const CATCH_UP_INTERVAL: Duration = Duration::from_millis(250);

/// The components that supply metrics and health status.
#[derive(Clone)]
pub(crate) struct NodeHealth {
    pub node_id: NodeId,
    pub is_controller: bool,
    pub quorum: Arc<QuorumHandle>,
    /// `None` on a controller-only node.
    pub broker: Option<Arc<Broker>>,
    /// Authorizes requests to the controller.
    pub gate: Arc<AuthorizingController>,
    pub balancer: Arc<BalancerLink>,
    pub limits: NodeLimits,
    pub listeners: Vec<Arc<ListenerAuthentication>>,
    pub ready: Arc<AtomicBool>,
    /// Never reset, so that a failure elsewhere in the cluster cannot make every node unready.
    pub has_caught_up: Arc<AtomicBool>,
    pub jobs: JobMonitor,
    pub tables: TableReports,
}

impl HealthSource for NodeHealth {
    fn metrics(&self) -> MetricsFuture<'_> {
        Box::pin(self.page())
    }

    fn ready(&self) -> Result<(), NotReady> {
        if !self.ready.load(Ordering::Acquire) {
            return Err(NotReady::NotRunning);
        }
        let Some(broker) = &self.broker else { return Ok(()) };
        match broker.replicas.stood_down().first() {
            Some(partition) => Err(NotReady::CutOff { partition: partition.to_string() }),
            None => Ok(()),
        }
    }

    fn caught_up(&self) -> Result<(), NotReady> {
        if !self.has_caught_up.load(Ordering::Acquire) {
            self.check_catch_up()?;
            self.has_caught_up.store(true, Ordering::Release);
        }
        Ok(())
    }
}

impl NodeHealth {
    /// Starts a task that notices when the node catches up, so that the result does not depend on
    /// when it is probed. The task ends then, or when the returned source is dropped.
    pub(crate) fn watch_catch_up(self) -> Arc<dyn HealthSource> {
        let health = Arc::new(self);
        let watched = Arc::downgrade(&health);
        tokio::spawn(async move {
            while watched.upgrade().is_some_and(|health| health.caught_up().is_err()) {
                tokio::time::sleep(CATCH_UP_INTERVAL).await;
            }
        });
        health
    }

    fn check_catch_up(&self) -> Result<(), NotReady> {
        if self.quorum.state().borrow().first_image.is_none() {
            return Err(NotReady::MetadataLagging);
        }
        let Some(broker) = &self.broker else { return Ok(()) };
        if broker.replicas.loading_progress().any(|progress| progress.remaining_logs > 0) {
            return Err(NotReady::Recovering);
        }
        catch_up::check_replicas(&broker.image(), self.node_id)
    }

    async fn page(&self) -> String {
        let snapshots = match &self.broker {
            Some(broker) => Some(broker.snapshots().await),
            None => None,
        };
        let process = worker::spawn_blocking(ProcessMetrics::read).await.unwrap_or_default();
        let health = self.clone();
        render_page(move |metrics| {
            health.write(metrics, snapshots.as_ref())?;
            process.write(metrics)
        })
    }

    fn write(
        &self,
        metrics: &mut MetricsWriter<'_>,
        snapshots: Option<&CoordinatorSnapshots>,
    ) -> fmt::Result {
        if let (Some(broker), Some(snapshots)) = (&self.broker, snapshots) {
            broker.write_metrics(metrics, snapshots)?;
        }
        let state = self.quorum.state().borrow().clone();
        let node_id = self.node_id;
        let is_controller = self.is_controller;
        metrics::write(metrics, node_id, is_controller, &state, &self.quorum.image())?;
        self.quorum.write_metrics(metrics)?;
        self.balancer.write_metrics(metrics)?;
        self.limits.write_metrics(metrics)?;
        AuthCounters::write(metrics, &self.listeners)?;
        self.tables.write_metrics(metrics)?;
        self.write_failures(metrics)?;
        self.write_denials(metrics)
    }

    /// Writes metrics for background jobs that keep failing, and for panics that did not end the
    /// process.
    fn write_failures(&self, metrics: &mut MetricsWriter<'_>) -> fmt::Result {
        let failing = self.jobs.failing();
        let help = "Kinds of background jobs that keep failing";
        metrics.gauge("ottla_background_jobs_failing", help, failing.len())?;

        let series = failing.iter().map(|job| {
            let labels = [("job_name", job.kind.name), ("error", job.last_error.as_str())];
            (labels, job.failing_for.as_secs())
        });
        let help = "How long a background job has been failing, with its last error";
        metrics.gauges("ottla_background_job_failing_seconds", help, series)?;

        let series = Scope::ALL.map(|scope| ([("scope", scope.name())], scope.panics()));
        metrics.counters("ottla_panics", "Panics that terminated a task but not the node", series)
    }

    /// Writes the number of denied requests, if an authorizer is configured.
    fn write_denials(&self, metrics: &mut MetricsWriter<'_>) -> fmt::Result {
        let Some(by_controller) = self.gate.denial_count() else { return Ok(()) };
        let help = "Requests that the authorizer denied in whole or in part.";
        let by_broker = self.broker.as_ref().and_then(|broker| broker.denial_count());
        let denials = [("broker", by_broker), ("controller", Some(by_controller))];
        let denials =
            denials.into_iter().filter_map(|(role, count)| Some(([("role", role)], count?)));
        metrics.counters("kafka_server_plugins_authorization_denied", help, denials)
    }
}
