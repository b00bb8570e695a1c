//! Runs the initializations of share partitions that heartbeats trigger, and reports their failures.

use std::sync::{Arc, Weak};
use std::time::Duration;

use ottla_group_coordinator::INITIALIZATION_TIME_MIN;
use ottla_metadata::config::broker::GROUP_SHARE_INITIALIZE_RETRY_INTERVAL_MS;
use ottla_supervision::{Job, JobKind, JobMonitor};
use ottla_wire::ErrorCode;
use ottla_wire::messages::InitializeShareGroupStateRequest;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep, timeout_at};

use super::share_group_state::{first_error, initialize};
use crate::broker::Broker;

/// How long a failure is remembered without a retry. Only a member's heartbeat starts a retry, so
/// the failure of a group that has lost its members must expire.
const FAILURE_RETENTION: Duration = Duration::from_secs(20);

const INITIALIZATION: JobKind = JobKind {
    name: "share-initialization",
    summary: "The partitions of share groups cannot be initialized",
    hint: "The groups' members receive no records from these partitions. Check that \
           __share_group_state exists, which needs as many brokers as \
           share.coordinator.state.topic.replication.factor, and that its partitions have leaders \
           and enough in-sync replicas.",
    grace: JobKind::GRACE,
};

/// The initializations that run in the background.
#[derive(Default)]
pub(crate) struct ShareInitializations {
    /// Exists while an attempt is running or a failure is remembered.
    job: Mutex<Weak<Job>>,
}

impl ShareInitializations {
    /// Starts the attempt for a heartbeat that arrived at `received_at`.
    pub(super) fn start(
        &self,
        broker: &Broker,
        request: InitializeShareGroupStateRequest,
        received_at: Instant,
    ) {
        // This attempt must end before the coordinator can start the next. Otherwise, one of them
        // could reset partitions that the other has already made available to members.
        let interval = broker.settings().values.duration(GROUP_SHARE_INITIALIZE_RETRY_INTERVAL_MS);
        let deadline = received_at + interval.unwrap_or_default().max(INITIALIZATION_TIME_MIN);
        let persister = Arc::clone(&broker.persister);
        let groups = Arc::clone(&broker.groups);
        let job = self.job(broker.replicas.jobs());
        tokio::spawn(async move {
            let group = request.group_id.clone();
            let outcome = match timeout_at(deadline, initialize(&persister, &groups, request)).await
            {
                Ok(response) => first_error(&response),
                Err(_) => Err(ErrorCode::RequestTimedOut),
            };
            job.report(&group, &outcome);
            if let Err(code) = outcome {
                tracing::warn!(group, %code, "cannot initialize share partitions, will retry");
                sleep(FAILURE_RETENTION).await;
            }
        });
    }

    fn job(&self, monitor: &JobMonitor) -> Arc<Job> {
        let mut shared = self.job.lock();
        let job = shared.upgrade().unwrap_or_else(|| Arc::new(monitor.job(&INITIALIZATION)));
        *shared = Arc::downgrade(&job);
        job
    }
}
