//! Partition reassignments ("moves"): planning, starting, tracking and cleaning up.
//!
//! The controller executes a reassignment, so it continues even if the program that started it
//! exits. All state is read back from the cluster, and nothing is stored elsewhere.
//!
//! This file starts and cancels reassignments and cordons brokers.
//! - `placement`: brokers, their disks and their replicas
//! - `progress`: bytes copied so far
//! - `plan`: reassignments that drain a broker or spread partitions
//! - `factor`: reassignments that change a replication factor
//! - `snapshot`: the input of the balancer's planner
//! - [`balance`]: balancing from a client
//! - `error`: planning errors
//! - `drain`: the drain state machine
//! - [`status`]: requests to the balancer on the active controller
//! - [`throttle`]: replication throttles

pub mod balance;
mod drain;
mod error;
mod factor;
#[cfg(test)]
mod fixture;
mod placement;
mod plan;
mod progress;
mod snapshot;
pub mod status;
pub mod throttle;

pub use ottla_balancer::BrokerState;
use ottla_client::admin::{AlterConfigOp, ConfigResourceKind};
use ottla_client::{Admin, Error, ErrorCode, TopicPartition};

pub use self::drain::{Drain, Step};
pub use self::error::{ReassignmentError, format_names};
pub use self::factor::FactorChange;
pub use self::placement::{Broker, Load, Partition, Placement};
pub use self::plan::{Move, Plan};
pub use self::progress::Progress;

/// The setting that lists the log directories that accept no new replicas (KIP-1066).
pub const CORDONED: &str = "cordoned.log.dirs";

/// Maximum partitions per request. Controllers limit the number of metadata records that one
/// request may generate.
const PARTITIONS_PER_REQUEST_MAX: usize = 1000;

/// Starts a plan's reassignments. If `rate` (bytes per second) is set, first throttles them and the
/// reassignments already in progress.
///
/// # Errors
/// Fails if the cluster does not respond or rejects a request. Reassignments that have already
/// started continue.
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
        let target =
            |planned_move: &Move| (planned_move.partition.clone(), Some(planned_move.to.clone()));
        reassign(admin, &plan.moves.iter().map(target).collect::<Vec<_>>(), false).await
    };
    let outcome = started.await;
    if outcome.is_err() && rate.is_some() {
        // Report the original error, even if the cleanup fails.
        let _ = throttle::remove_if_idle(admin).await;
    }
    outcome
}

/// Cancels reassignments. The partitions keep their original replicas.
///
/// # Errors
/// Fails if the cluster does not respond or rejects the request.
pub async fn cancel(admin: &Admin, partitions: &[TopicPartition]) -> Result<(), Error> {
    let targets: Vec<_> = partitions.iter().map(|key| (key.clone(), None)).collect();
    reassign(admin, &targets, false).await
}

/// Cordons a running broker so that it receives no new replicas, or uncordons it.
///
/// # Errors
/// Fails if the broker does not respond or rejects the change, as brokers before Kafka 4.3 do.
pub async fn cordon(admin: &Admin, broker: i32, is_cordoned: bool) -> Result<(), Error> {
    let change =
        if is_cordoned { AlterConfigOp::Set("*".to_owned()) } else { AlterConfigOp::Delete };
    let alteration = throttle::alteration(ConfigResourceKind::Broker, broker, &[CORDONED], &change);
    throttle::alter(admin, &[alteration]).await
}

async fn reassign(
    admin: &Admin,
    targets: &[(TopicPartition, Option<Vec<i32>>)],
    changes_factor: bool,
) -> Result<(), Error> {
    // The topic was deleted, or the reassignment finished, since the placement was read.
    const IGNORED_ERRORS: [ErrorCode; 2] =
        [ErrorCode::UnknownTopicOrPartition, ErrorCode::NoReassignmentInProgress];
    for targets in targets.chunks(PARTITIONS_PER_REQUEST_MAX) {
        // KIP-860: the controller rejects a plan based on stale metadata if it would change a
        // replication factor.
        let outcomes = match admin.alter_partition_reassignments(targets, changes_factor).await {
            Err(Error::UnsupportedVersion { .. }) => {
                admin.alter_partition_reassignments(targets, true).await
            }
            outcomes => outcomes,
        };
        let mut errors = outcomes?.into_iter().filter_map(|(_, outcome)| outcome.err());
        if let Some(error) = errors.find(|error| !IGNORED_ERRORS.contains(&error.code)) {
            return Err(error.into());
        }
    }
    Ok(())
}
