//! Starts and stops a node's audit log.

mod collection;

use std::sync::Arc;
use std::time::Duration;

pub(crate) use collection::CollectionLease;
use collection::Collector;
use ottla_audit::ocsf::Origin;
use ottla_audit::{Category, Lifecycle};
use ottla_audit_recorder::{
    FailurePolicy, Policy, Recorder, RecorderParts, SPOOL_FILE, abandoned_events,
};
use ottla_broker::Broker;
use ottla_broker::audit::{Audit, TopicSettings, TopicWriter, is_valid_credential};
use ottla_connection::Security;
use ottla_metadata::config::{BrokerSetting, ServerConfig, broker};
use tokio::task::JoinSet;

use crate::error::StartError;
use crate::node::NodeContext;
use crate::quorum::QuorumHandle;
use crate::storage::Storage;

/// How long shutdown waits for events to reach the topic, before and after the node stops serving.
/// The remaining events are delivered after the next start.
const FIRST_DRAIN_TIMEOUT: Duration = Duration::from_secs(2);
const LAST_DRAIN_TIMEOUT: Duration = Duration::from_millis(300);

/// How long a decommissioned node waits for its events to be delivered before it says so.
const HANDOVER_INTERVAL: Duration = Duration::from_secs(10);

/// A node's audit log with its background tasks, which end when it is dropped.
pub(crate) struct RunningAudit {
    pub audit: Arc<Audit>,
    _recording: JoinSet<()>,
    delivery: JoinSet<()>,
    /// The number of events that an earlier run left in the spool.
    recovered_events: usize,
}

impl RunningAudit {
    /// Opens the spool and starts recording, if auditing is enabled.
    ///
    /// # Errors
    /// The spool cannot be read.
    pub(crate) fn open(
        node: NodeContext<'_>,
        storage: &Storage,
    ) -> Result<Option<Self>, StartError> {
        let NodeContext { config, environment, node_id, .. } = node;
        let path = storage.metadata_directory.join(SPOOL_FILE);
        if !config.flag(broker::OTTLA_AUDIT_ENABLE) {
            let events = abandoned_events(environment.disk.as_ref(), &path);
            if events > 0 {
                tracing::warn!(
                    events,
                    path = %path.display(),
                    "the audit spool has events that never reached the topic; hint: enable \
                     auditing again to deliver them, or archive and delete the file"
                );
            }
            return Ok(None);
        }
        let parts = RecorderParts {
            policy: policy(config),
            origin: Origin { cluster_id: storage.cluster_id.clone(), node_id: node_id.0 },
            directory: storage.metadata_directory.clone(),
            capacity_bytes: size(config, broker::OTTLA_AUDIT_SPOOL_BYTES),
            disk: Arc::clone(&environment.disk),
            clock: Arc::clone(&environment.clock),
            random: Arc::clone(&environment.random),
        };
        let recorder = Arc::new(Recorder::open(parts).map_err(|error| {
            StartError::new(format!("cannot read the audit spool {}", path.display()), error)
                .hint("make the file readable, or move it away to start without its events")
        })?);
        let recovered_events = recorder.undelivered_events();
        recorder.record_lifecycle(Lifecycle::AuditingStarted);
        let audit = Arc::new(Audit::new(
            Arc::clone(&recorder),
            config.list(broker::OTTLA_AUDIT_REPORTERS),
            config.values(),
        ));
        let jobs = environment.jobs.clone();
        let mut recording = JoinSet::new();
        recording.spawn(async move { recorder.run(&jobs).await });
        Ok(Some(Self { audit, _recording: recording, delivery: JoinSet::new(), recovered_events }))
    }

    /// Records that the node has started. A broker also starts to write the topic.
    pub(crate) fn node_started(
        &mut self,
        node: NodeContext<'_>,
        broker: Option<&Arc<Broker>>,
        quorum: &Arc<QuorumHandle>,
        controller_security: Security,
    ) {
        self.audit.recorder.record_lifecycle(Lifecycle::NodeStarted);
        let settings = TopicSettings {
            replication_factor: size(node.config, broker::OTTLA_AUDIT_REPLICATION_FACTOR),
            retention_ms: node.config.long(broker::OTTLA_AUDIT_RETENTION_MS),
            retention_bytes: node.config.long(broker::OTTLA_AUDIT_RETENTION_BYTES),
        };
        let Some(writer) = broker.and_then(|broker| TopicWriter::new(broker, settings)) else {
            return;
        };
        let writer = Arc::new(writer);
        if let Some(broker) = broker.filter(|_| node.membership.may_have_peers) {
            let cluster_id = broker.cluster_id().to_owned();
            let collector =
                Collector::new(node, &self.audit, &writer, quorum, controller_security, cluster_id);
            self.delivery.spawn(collector.run());
        }
        self.delivery.spawn(async move { writer.run().await });
    }

    /// Returns a future that resolves when a decommissioned node may exit permanently.
    /// A broker waits until it has delivered its events, which it can do only while it is registered.
    /// Brokers may no longer collect the events of a controller-only node, so its wait is limited.
    pub(crate) fn handed_over(
        &self,
        quorum: &Arc<QuorumHandle>,
    ) -> impl Future<Output = ()> + use<> {
        let audit = Arc::clone(&self.audit);
        let quorum = Arc::clone(quorum);
        async move {
            loop {
                audit.recorder.drain(HANDOVER_INTERVAL).await;
                let events = audit.recorder.undelivered_events();
                if events == 0 {
                    return;
                }
                let credential = audit.credential();
                if !credential.is_some_and(|known| is_valid_credential(known, &quorum.image())) {
                    return report_abandoned(events);
                }
                tracing::warn!(
                    events,
                    "this node has been decommissioned, but stays until its audit events have \
                     reached the topic"
                );
            }
        }
    }

    /// Reports the events of a decommissioned node that cannot start again to deliver them.
    pub(crate) fn report_abandoned_events(&self) {
        if self.recovered_events > 0 {
            report_abandoned(self.recovered_events);
        }
    }

    /// Records the shutdown while the topic can still be written.
    pub(crate) async fn node_stopping(&self) {
        let recorder = &self.audit.recorder;
        recorder.record_lifecycle(Lifecycle::NodeStopped);
        recorder.record_lifecycle(Lifecycle::AuditingStopped);
        recorder.drain(FIRST_DRAIN_TIMEOUT).await;
    }

    /// Stops writing the topic, which must happen before the logs are closed.
    pub(crate) async fn stop_delivering(&mut self) {
        self.audit.recorder.drain(LAST_DRAIN_TIMEOUT).await;
        self.delivery.shutdown().await;
    }

    /// Writes the last events to the spool.
    pub(crate) async fn close(self) {
        self.audit.recorder.drain(Duration::ZERO).await;
        if let Err(error) = self.audit.recorder.sync().await {
            tracing::error!(error, "the last audit events may be lost");
        }
        let events = self.audit.recorder.undelivered_events();
        if events > 0 {
            tracing::warn!(events, "audit events remain in {SPOOL_FILE} until the next start");
        }
    }
}

fn report_abandoned(events: usize) {
    tracing::error!(
        events,
        "audit events never reached the topic; hint: archive {SPOOL_FILE} before you empty this \
         node's directories"
    );
}

fn policy(config: &ServerConfig) -> Policy {
    let permits = config.text(broker::OTTLA_AUDIT_FAILURE_POLICY) == Some("permit");
    let events = config.list(broker::OTTLA_AUDIT_EVENTS);
    Policy {
        categories: events.iter().filter_map(|name| Category::from_name(name)).collect(),
        excluded_principals: config
            .list(broker::OTTLA_AUDIT_EXCLUDE_PRINCIPALS)
            .into_iter()
            .collect(),
        excluded_topics: config.list(broker::OTTLA_AUDIT_EXCLUDE_TOPICS).into_iter().collect(),
        on_failure: if permits { FailurePolicy::Permit } else { FailurePolicy::Reject },
    }
}

fn size(config: &ServerConfig, setting: BrokerSetting<i64>) -> usize {
    usize::try_from(config.long(setting)).expect("the setting is validated as a positive integer")
}
