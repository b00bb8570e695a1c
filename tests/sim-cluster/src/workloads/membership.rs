//! Decommissions nodes with the requests of `ottla cluster decommission`, and inspects the quorum.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use ottla_client::{ApiError, ErrorCode, Target};
use ottla_metadata::decommission::{DecommissionReport, Stage, report_request};
use ottla_wire::additions::Addition as _;
use ottla_wire::messages::describe_quorum_response::PartitionData as QuorumDescription;

use super::actor::Actor;
use super::retry::until_ok;
use crate::{coverage, trace};

/// A running voter fetches more often than this.
const FETCH_INTERVAL_MAX_MS: i64 = 1000;

/// Repeats the request until the cluster accepts it. From then on, the cluster needs no help.
pub(super) async fn decommission(actor: &Actor, node: i32, cancel_after: Option<Duration>) {
    until_ok(&format!("decommission node {node}"), || async {
        if stage(actor, node).await?.is_none() {
            set_requested(actor, node, true).await??;
        }
        Ok(())
    })
    .await;
    let Some(delay) = cancel_after else { return };
    tokio::time::sleep(delay).await;
    until_ok(&format!("cancel the decommission of node {node}"), || cancel(actor, node)).await;
}

/// Waits until the voters are `count` of the `controllers`, each with its current disk.
pub(super) async fn await_voters(actor: &Actor, controllers: &[i32], count: usize) {
    until_ok("see a complete quorum", || async {
        let (quorum, _) = describe_quorum(actor).await?;
        let voters = &quorum.current_voters;
        let leader = voters.iter().find(|voter| voter.replica_id == quorum.leader_id);
        let now_ms = leader.context("the leader is not a voter")?.last_fetch_timestamp;
        let ids: Vec<_> = voters.iter().map(|voter| voter.replica_id).collect();
        ensure!(
            ids.len() == count && ids.iter().all(|id| controllers.contains(id)),
            "the voters are {ids:?} instead of {count} of {controllers:?}"
        );
        for voter in voters {
            // A former disk stays in the description with its last fetch.
            let has_other_disk = quorum.observers.iter().any(|observer| {
                observer.replica_id == voter.replica_id
                    && observer.last_fetch_timestamp > voter.last_fetch_timestamp
            });
            let is_fetching = now_ms - voter.last_fetch_timestamp <= FETCH_INTERVAL_MAX_MS;
            ensure!(is_fetching && !has_other_disk, "voter {} is silent", voter.replica_id);
        }
        Ok(())
    })
    .await;
}

async fn cancel(actor: &Actor, node: i32) -> Result<()> {
    if matches!(stage(actor, node).await?, None | Some(Stage::Done)) {
        return Ok(());
    }
    match set_requested(actor, node, false).await? {
        Ok(()) => {
            trace::event(format_args!("the decommission of node{node} is canceled"));
            coverage::hit("decommission canceled");
        }
        Err(error) if error.code == ErrorCode::InvalidConfig => {
            coverage::hit("decommission canceled too late");
        }
        Err(error) => return Err(error.into()),
    }
    Ok(())
}

async fn stage(actor: &Actor, node: i32) -> Result<Option<Stage>> {
    let (_, report) = describe_quorum(actor).await?;
    Ok(report.nodes.iter().find(|progress| progress.node_id == node).map(|progress| progress.stage))
}

/// Sends the change to any broker, because the node itself may be dead or have no broker. The inner
/// result is the controller's decision.
async fn set_requested(
    actor: &Actor,
    node: i32,
    is_requested: bool,
) -> Result<Result<(), ApiError>> {
    let request = ottla_metadata::decommission::request(node, is_requested);
    let mut response = actor.admin().cluster().send(&Target::Any, &request).await?;
    let result = response.responses.pop().context("the response is empty")?;
    Ok(ApiError::check(result.error_code, result.error_message))
}

async fn describe_quorum(actor: &Actor) -> Result<(QuorumDescription, DecommissionReport)> {
    let response = actor.admin().cluster().send(&Target::Any, &report_request()).await?;
    ApiError::check(response.error_code, response.error_message)?;
    let mut partitions = response.topics.into_iter().flat_map(|topic| topic.partitions);
    let quorum = partitions.next().context("the response is empty")?;
    ApiError::check(quorum.error_code, quorum.error_message.clone())?;
    ensure!(quorum.high_watermark >= 0, "the leader has not committed a record yet");
    let report = DecommissionReport::find(&response.unknown_tagged_fields)?;
    Ok((quorum, report.context("the controller does not report decommissions")?))
}
