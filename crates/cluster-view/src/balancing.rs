//! The active controller's view of balancing: the balancer's status and all decommissions.

use ottla_client::wire::additions::Addition as _;
use ottla_client::wire::messages::describe_quorum_response::PartitionData as QuorumDescription;
use ottla_client::{Admin, ApiError, Error, ErrorCode, Target};
use ottla_metadata::decommission::{DecommissionReport, report_request};
pub use ottla_metadata::decommission::{Progress as Decommission, Stage};

use crate::moves::status::{self, BalancerStatus, Obstacle};
use crate::timeouts::with_timeout;

/// The state of the balancer and of the nodes that are leaving the cluster.
#[derive(Clone, Debug)]
pub struct Balancing {
    pub status: BalancerStatus,
    /// Includes finished decommissions, until another node takes the ID.
    pub decommissions: Vec<Decommission>,
    /// Brokers that have been down for so long that the balancer replaces their replicas.
    pub dead_brokers: Vec<i32>,
}

impl Balancing {
    /// Returns `None` if the active controller has no balancer, as with Apache Kafka. Requires
    /// Describe on the cluster. `admin` should be a [`crate::timeouts::controller_client`].
    ///
    /// # Errors
    /// Fails if no controller responds in time, or if the user is not authorized.
    pub async fn fetch(admin: &Admin) -> Result<Option<Self>, Error> {
        let status = with_timeout("ListPartitionReassignments", status::fetch_if_supported(admin));
        let Some(status) = status.await? else { return Ok(None) };
        let described = with_timeout("DescribeQuorum", describe_decommissions(admin)).await?;
        let decommissions = described.map(|(_, nodes)| nodes).unwrap_or_default();
        // The status can be one round older than a decommission that has just been canceled.
        let metadata = admin.cluster().metadata();
        let is_dead = |id: &i32| {
            !metadata.nodes.contains_key(id) && decommissions.iter().all(|node| node.node_id != *id)
        };
        let dead_brokers = status.leaving_brokers.iter().copied().filter(is_dead).collect();
        Ok(Some(Self { status, decommissions, dead_brokers }))
    }

    /// Returns the decommissions that have not finished.
    pub fn running_decommissions(&self) -> impl Iterator<Item = &Decommission> {
        self.decommissions.iter().filter(|node| node.stage != Stage::Done)
    }

    /// Groups the obstacles that differ only in their partition, in order of first appearance.
    #[must_use]
    pub fn obstacles_by_cause(&self) -> Vec<Vec<&Obstacle>> {
        let mut groups: Vec<Vec<&Obstacle>> = Vec::new();
        for obstacle in &self.status.obstacles {
            let has_same_cause = |other: &Obstacle| {
                other.broker == obstacle.broker
                    && other.cause == obstacle.cause
                    && other.hint == obstacle.hint
            };
            match groups.iter_mut().find(|group| has_same_cause(group[0])) {
                Some(group) => group.push(obstacle),
                None => groups.push(vec![obstacle]),
            }
        }
        groups
    }
}

/// Returns the active controller's description of the quorum and its decommissions, or `None` if it
/// does not support decommissioning.
///
/// # Errors
/// Fails if no controller responds, or if the user is not authorized.
pub async fn describe_decommissions(
    admin: &Admin,
) -> Result<Option<(QuorumDescription, Vec<Decommission>)>, Error> {
    let response = admin.cluster().send(&Target::Any, &report_request()).await?;
    ApiError::check(response.error_code, response.error_message)?;
    let quorum = response.topics.into_iter().flat_map(|topic| topic.partitions).next();
    let Some(mut quorum) = quorum else { return Ok(None) };
    ApiError::check(quorum.error_code, quorum.error_message.take())?;
    let report = DecommissionReport::find(&response.unknown_tagged_fields).map_err(|error| {
        let message = Some(format!("the controller's report is malformed: {error}"));
        ApiError { code: ErrorCode::UnknownServerError, message }
    })?;
    Ok(report.map(|report| (quorum, report.nodes)))
}
