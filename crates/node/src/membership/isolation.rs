//! Reports the leaders that have stood down because this broker is cut off, and finds the brokers to
//! send their clients to.
//!
//! A broker that refuses connections is down, and so cannot have taken over. If that is true of all
//! other in-sync replicas, clients are not sent anywhere, and consumers keep reading here.
//!
//! A broker that is silent may have taken over, or its machine may be switched off, in which case
//! this broker has the only readable replica. Only the clients can find out. This broker therefore
//! alternates between sending them away and serving reads. A client that has found a new leader
//! knows a higher leader epoch, and does not return.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use ottla_broker::Broker;
use ottla_connection::Network;
use ottla_ids::NodeId;
use ottla_metadata::config::broker::{BROKER_SESSION_TIMEOUT_MS, OTTLA_LEADER_STAND_DOWN_ENABLE};
use ottla_supervision::{Job, JobKind};
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::liveness::may_be_running;
use crate::node::{NodeContext, millis};

const CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// How long clients are sent away, and then how long reads are served. A client needs about this
/// long to give up on an unreachable broker.
const TURN: Duration = Duration::from_secs(30);

/// Why leaders stand down.
pub(crate) const CUT_OFF: &str =
    "this broker has heard neither from a controller nor from the in-sync followers";

const JOB: JobKind = JobKind {
    name: "leader-lease",
    summary: "Leaders have stood down, because the broker is cut off from the cluster",
    hint: "These partitions reject writes on this broker. Check the network between the nodes, and \
           start the nodes that are down.",
    // The session timeout has already passed.
    grace: Duration::ZERO,
};

/// Lets this broker's leaders stand down, if that is enabled and possible. The task is aborted when
/// the result is dropped.
pub(crate) fn watch_isolation(node: NodeContext<'_>, broker: &Arc<Broker>) -> JoinSet<()> {
    let NodeContext { config, environment, membership, .. } = node;
    let mut task = JoinSet::new();
    if membership.may_have_peers && config.flag(OTTLA_LEADER_STAND_DOWN_ENABLE) {
        broker.replicas.enforce_lease(millis(config.long(BROKER_SESSION_TIMEOUT_MS)));
        let network = Arc::clone(&environment.network) as _;
        task.spawn(watch(Arc::clone(broker), network, environment.jobs.job(&JOB)));
    }
    task
}

async fn watch(broker: Arc<Broker>, network: Arc<dyn Network>, job: Job) {
    let mut cut_off_at = None;
    loop {
        tokio::time::sleep(CHECK_INTERVAL).await;
        let partitions = broker.replicas.stood_down();
        if !partitions.is_empty() {
            if cut_off_at.is_none() {
                let partitions = partitions.len();
                tracing::warn!(partitions, "leaders stand down and reject writes: {CUT_OFF}");
            }
            job.failed("", format_args!("{CUT_OFF} of {}", partitions[0]));
            let cut_off_for = cut_off_at.get_or_insert_with(Instant::now).elapsed();
            let successors = if sends_clients_away(cut_off_for) {
                running_brokers(&broker, &*network).await
            } else {
                BTreeSet::new()
            };
            broker.replicas.set_successors(successors);
        } else if cut_off_at.take().is_some() {
            tracing::info!("this broker is no longer cut off from the cluster");
            job.succeeded("");
            broker.replicas.set_successors(BTreeSet::new());
        }
    }
}

fn sends_clients_away(cut_off_for: Duration) -> bool {
    (cut_off_for.as_secs() / TURN.as_secs()).is_multiple_of(2)
}

/// Returns the other active brokers, without those that refuse connections.
async fn running_brokers(broker: &Broker, network: &dyn Network) -> BTreeSet<NodeId> {
    let image = Arc::clone(&broker.image());
    let own_id = broker.replicas.broker_id();
    let mut probes = Vec::new();
    for other in image.brokers.values().filter(|other| other.id != own_id && other.is_active()) {
        probes.push(async move { may_be_running(network, other).await.then_some(other.id) });
    }
    join_all(probes).await.into_iter().flatten().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn broker_alternates_between_sending_clients_away_and_serving_reads() {
        let turns = [0, 1, 2, 3].map(|turn| sends_clients_away(TURN * turn));
        assert_eq!(turns, [true, false, true, false]);
    }
}
