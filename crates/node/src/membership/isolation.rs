//! Reports the leaders that have stood down because this broker is cut off, and finds the brokers to
//! send their clients to.
//!
//! A broker that refuses connections is down, and so cannot have taken over. If that is true of all
//! other in-sync replicas, clients are not sent anywhere, and consumers keep reading here.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use ottla_broker::Broker;
use ottla_connection::Network;
use ottla_ids::NodeId;
use ottla_metadata::config::broker::membership::STAND_DOWN;
use ottla_supervision::{Job, JobKind};
use tokio::task::JoinSet;

use super::liveness::may_be_running;
use crate::node::{NodeContext, millis};

const CHECK_INTERVAL: Duration = Duration::from_millis(500);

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
    if membership.may_have_peers && config.flag(STAND_DOWN) {
        broker.replicas.enforce_lease(millis(config.long("broker.session.timeout.ms")));
        let network = Arc::clone(&environment.network) as _;
        task.spawn(watch(Arc::clone(broker), network, environment.jobs.job(&JOB)));
    }
    task
}

async fn watch(broker: Arc<Broker>, network: Arc<dyn Network>, job: Job) {
    let mut was_cut_off = false;
    loop {
        tokio::time::sleep(CHECK_INTERVAL).await;
        let partitions = broker.replicas.stood_down();
        let is_cut_off = !partitions.is_empty();
        if is_cut_off {
            if !was_cut_off {
                let partitions = partitions.len();
                tracing::warn!(partitions, "leaders stand down and reject writes: {CUT_OFF}");
            }
            job.failed("", format_args!("{CUT_OFF} of {}", partitions[0]));
            broker.replicas.set_successors(running_brokers(&broker, &*network).await);
        } else if was_cut_off {
            tracing::info!("this broker is no longer cut off from the cluster");
            job.succeeded("");
            broker.replicas.set_successors(BTreeSet::new());
        }
        was_cut_off = is_cut_off;
    }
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
