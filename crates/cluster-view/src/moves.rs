//! Replicas that move between brokers: plans, their start, their progress and their end.
//!
//! The controller carries a move out, so it goes on without the program that has started it. Everything here is found
//! again in the cluster, and nothing is stored beside it.
//!
//! # Layout
//! Here: starting and cancelling moves, and cordons.
//! - `placement`: brokers, their disks, and the replicas on them; `progress`: bytes that moves have copied
//! - `plan`: the moves that empty a broker or spread partitions; `obstacle`: reasons why there is no plan
//! - `drain`: the steps of a drain, from one look at the cluster to the next
//! - [`throttle`]: limits while replicas move

mod drain;
#[cfg(test)]
mod fixture;
mod obstacle;
mod placement;
mod plan;
mod progress;
pub mod throttle;

use ottla_client::admin::{AlterConfigOp, ConfigResourceKind};
use ottla_client::{Admin, Error, ErrorCode, TopicPartition};

pub use self::drain::{Drain, Step};
pub use self::obstacle::{Obstacle, some_of};
pub use self::placement::{Broker, BrokerState, Load, Partition, Placement};
pub use self::plan::{Move, Plan};
pub use self::progress::Progress;

/// Key of the log directories that take no new replicas (KIP-1066).
pub const CORDONED: &str = "cordoned.log.dirs";

/// Partitions of one request; controllers bound the records that a request may cause.
const PARTITIONS_A_REQUEST_MAX: usize = 1000;

/// Starts the moves of a plan. With a `rate` in bytes a second, they and the moves under way are throttled first.
///
/// # Errors
/// The cluster does not answer, or refuses. Moves that have begun by then go on.
pub async fn start(
    admin: &Admin,
    placement: &Placement,
    plan: &Plan,
    rate: Option<i64>,
) -> Result<(), Error> {
    let started = async {
        cancel(admin, &plan.cancelled).await?;
        if let Some(rate) = rate {
            throttle::set(admin, placement, plan, rate).await?;
        }
        let target = |one: &Move| (one.partition.clone(), Some(one.to.clone()));
        reassign(admin, &plan.moves.iter().map(target).collect::<Vec<_>>()).await
    };
    let outcome = started.await;
    if outcome.is_err() && rate.is_some() {
        // The first error is the one to tell.
        let _ = throttle::remove_if_idle(admin).await;
    }
    outcome
}

/// Takes moves back: their partitions keep the replicas that they had.
///
/// # Errors
/// The cluster does not answer, or refuses.
pub async fn cancel(admin: &Admin, partitions: &[TopicPartition]) -> Result<(), Error> {
    reassign(admin, &partitions.iter().map(|key| (key.clone(), None)).collect::<Vec<_>>()).await
}

/// Keeps new replicas off a broker that runs, or lets them come again.
///
/// # Errors
/// The broker does not answer, or refuses, as those before Kafka 4.3 do.
pub async fn cordon(admin: &Admin, broker: i32, is_cordoned: bool) -> Result<(), Error> {
    let change = match is_cordoned {
        true => AlterConfigOp::Set("*".to_owned()),
        false => AlterConfigOp::Delete,
    };
    let alteration = throttle::alteration(ConfigResourceKind::Broker, broker, &[CORDONED], &change);
    throttle::alter(admin, &[alteration]).await
}

async fn reassign(
    admin: &Admin,
    targets: &[(TopicPartition, Option<Vec<i32>>)],
) -> Result<(), Error> {
    // The topic was deleted, or the move has ended, since the last look.
    const OVERTAKEN: [ErrorCode; 2] =
        [ErrorCode::UnknownTopicOrPartition, ErrorCode::NoReassignmentInProgress];
    for targets in targets.chunks(PARTITIONS_A_REQUEST_MAX) {
        // KIP-860: the controller refuses a plan from stale metadata that would change a replication factor.
        let outcomes = match admin.alter_partition_reassignments(targets, false).await {
            Err(Error::UnsupportedVersion { .. }) => {
                admin.alter_partition_reassignments(targets, true).await
            }
            outcomes => outcomes,
        };
        let mut refusals = outcomes?.into_iter().filter_map(|(_, outcome)| outcome.err());
        if let Some(refusal) = refusals.find(|refusal| !OVERTAKEN.contains(&refusal.code)) {
            return Err(refusal.into());
        }
    }
    Ok(())
}
