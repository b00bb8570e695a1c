//! Sets and clears reassignment throttles, with the same output as the Apache tool.

use std::collections::BTreeSet;

use ottla_client::Error;
use ottla_client::admin::{Admin, AlterConfigOp, ConfigResourceKind, DescribeClusterOptions};
use ottla_cluster_view::moves::throttle::{RATES, REPLICAS, Transfers, alter, alteration};
use ottla_java::order::sort_as_hash_map;
use ottla_tool_options::output;

use super::error::ReassignCommandError;
use super::plan::{Assignments, join};

const LOG_DIRS_RATE: &str = "replica.alter.log.dirs.io.max.bytes.per.second";

/// Throttles inter-broker replication for these reassignments.
pub(super) async fn throttle_brokers(
    admin: &Admin,
    transfers: &Transfers,
    rate: i64,
) -> Result<(), ReassignCommandError> {
    alter(admin, &transfers.topic_alterations()).await?;
    alter_brokers(admin, transfers.brokers(), &RATES, AlterConfigOp::Set(rate.to_string())).await?;
    output::line(format_args!("The inter-broker throttle limit was set to {rate} B/s"))?;
    Ok(())
}

/// Throttles moves between log directories on these brokers.
pub(super) async fn throttle_log_dirs(
    admin: &Admin,
    brokers: BTreeSet<i32>,
    rate: i64,
) -> Result<(), ReassignCommandError> {
    alter_brokers(admin, brokers, &[LOG_DIRS_RATE], AlterConfigOp::Set(rate.to_string())).await?;
    output::line(format_args!("The replica-alter-dir throttle limit was set to {rate} B/s"))?;
    Ok(())
}

/// Clears the throttles on every broker, because the source brokers of the reassignment are no
/// longer known.
pub(super) async fn clear(
    admin: &Admin,
    targets: &Assignments,
) -> Result<(), ReassignCommandError> {
    let cluster = admin.describe_cluster(DescribeClusterOptions::default()).await?;
    let mut brokers: BTreeSet<i32> = cluster.nodes.iter().map(|node| node.node.id).collect();
    brokers.extend(targets.iter().flat_map(|(_, replicas)| replicas));
    let broker_ids: Vec<i32> = brokers.iter().copied().collect();
    let plural = if broker_ids.len() == 1 { "" } else { "s" };
    let broker_ids = join(&broker_ids, ",");
    output::line(format_args!("Clearing broker-level throttles on broker{plural} {broker_ids}"))?;
    let keys = [RATES[0], RATES[1], LOG_DIRS_RATE];
    alter_brokers(admin, brokers, &keys, AlterConfigOp::Delete).await?;

    let mut topics: Vec<String> = targets.iter().map(|(key, _)| key.topic.to_string()).collect();
    topics.sort();
    topics.dedup();
    sort_as_hash_map(&mut topics, |topic| topic);
    let plural = if topics.len() == 1 { "" } else { "s" };
    let broker_ids = topics.join(",");
    output::line(format_args!("Clearing topic-level throttles on topic{plural} {broker_ids}"))?;
    let removal =
        |topic| alteration(ConfigResourceKind::Topic, topic, &REPLICAS, &AlterConfigOp::Delete);
    Ok(alter(admin, &topics.into_iter().map(removal).collect::<Vec<_>>()).await?)
}

/// Changes settings on the running brokers. A broker must receive such a request itself.
async fn alter_brokers(
    admin: &Admin,
    mut brokers: BTreeSet<i32>,
    keys: &[&str],
    change: AlterConfigOp,
) -> Result<(), Error> {
    let running = admin.describe_cluster(DescribeClusterOptions::default()).await?.nodes;
    let is_stopped = |id: &i32| running.iter().all(|node| node.node.id != *id);
    for id in brokers.extract_if(.., is_stopped) {
        output::plain_error(format_args!(
            "Warning: Broker {id} is not running, so its throttle is unchanged."
        ));
    }
    let broker_alteration = |id| alteration(ConfigResourceKind::Broker, id, keys, &change);
    alter(admin, &brokers.into_iter().map(broker_alteration).collect::<Vec<_>>()).await
}
