//! Fences a broker whose disk has stopped responding.
//!
//! A write that never returns keeps its partition locked, but heartbeats continue. As a follower,
//! such a broker would block its leaders for `replica.lag.time.max.ms`, and as a leader it would
//! never be replaced. The whole broker is fenced, because its fetchers and its metadata updates
//! soon wait for the same lock.
//!
//! A broker that is the only in-sync replica of any partition just reports the stall. Fencing it
//! would take that partition offline, or cause an unclean election.

use std::sync::Arc;
use std::time::Duration;

use ottla_metadata::config::broker::BROKER_SESSION_TIMEOUT_MS;
use ottla_replicas::ReplicaManager;
use ottla_supervision::JobKind;
use ottla_world::{Worker, worker};
use tokio::sync::oneshot;

use super::BrokerRegistration;
use crate::error::StartError;
use crate::node::{NodeContext, millis};

const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// How long a partition may stay locked, unless `broker.session.timeout.ms` is set.
const STALL_TIMEOUT: Duration = Duration::from_secs(5);

/// The number of consecutive checks after which a fenced broker rejoins.
const RECOVERY_CHECKS: u8 = 5;

const JOB: JobKind = JobKind {
    name: "log-stall",
    summary: "A log does not respond",
    hint: "Check the disk of this partition. If other brokers can lead all of this broker's \
           partitions, they take over until the disk responds.",
    // The timeout has already passed.
    grace: Duration::ZERO,
};

/// A handle to the watching thread, which exits when the handle is dropped.
pub(crate) struct StallWatch {
    _stop: oneshot::Sender<()>,
}

impl StallWatch {
    /// Starts the thread, unless no other broker could ever take over.
    ///
    /// # Errors
    /// The thread cannot be spawned.
    pub(crate) fn start(
        node: NodeContext<'_>,
        partitions: Arc<ReplicaManager>,
        registration: Arc<BrokerRegistration>,
    ) -> Result<Option<Self>, StartError> {
        let NodeContext { config, environment, membership, .. } = node;
        if !membership.may_have_peers {
            return Ok(None);
        }
        let key = BROKER_SESSION_TIMEOUT_MS;
        let timeout =
            if config.is_configured(key) { millis(config.long(key)) } else { STALL_TIMEOUT };
        let job = environment.jobs.job(&JOB);
        let (stop, mut stopped) = oneshot::channel();
        let body = async move {
            // The checks that must still pass before the broker rejoins.
            let mut checks_left = 0;
            while worker::timeout(CHECK_INTERVAL, &mut stopped).await.is_none() {
                let stalled = partitions.find_stalled(timeout);
                match &stalled {
                    Some(_) if checks_left > 0 => checks_left = RECOVERY_CHECKS,
                    Some(partition) if partitions.is_replaceable() => {
                        tracing::error!(
                            %partition,
                            "a log does not respond, so this broker asks to be fenced; hint: check its disk"
                        );
                        checks_left = RECOVERY_CHECKS;
                    }
                    Some(_) => {}
                    None => checks_left = u8::saturating_sub(checks_left, 1),
                }
                registration.set_stalled(checks_left > 0);
                let error = |partition| (partition, format!("blocked for more than {timeout:?}"));
                job.finish_round(stalled.map(error));
            }
        };
        Worker::spawn("stalls", body)
            .map_err(|error| StartError::new("cannot start the thread that watches logs", error))?;
        Ok(Some(Self { _stop: stop }))
    }
}
