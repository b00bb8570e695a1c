//! Describing the cluster, unregistering brokers and controllers, and listing each broker's API
//! versions.

use ottla_wire::messages::{
    DescribeClusterRequest, DescribeClusterResponse, UnregisterBrokerRequest,
    UnregisterBrokerResponse, UnregisterControllerRequest, UnregisterControllerResponse,
};
use ottla_wire::{ApiKey, Message};

use super::Admin;
use crate::cluster::{CONTROLLERS, Node, Target, Topics};
use crate::error::{ApiError, Error};

/// Options for describing the cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DescribeClusterOptions {
    /// Include fenced brokers (KIP-1073).
    pub include_fenced_brokers: bool,
}

/// The cluster and its nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterDescription {
    /// The cluster ID.
    pub cluster_id: String,
    /// The broker that accepts requests for the controller, if any.
    pub controller: Option<Node>,
    /// The brokers, sorted by ID.
    pub nodes: Vec<ClusterNode>,
}

/// A broker and its fencing state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterNode {
    /// The broker.
    pub node: Node,
    /// Whether the controller has fenced the broker.
    pub is_fenced: bool,
}

/// A broker's API versions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BrokerApiVersions {
    /// The broker.
    pub node: Node,
    /// The version ranges that the broker reported, sorted by API key.
    pub versions: Vec<ApiVersionRange>,
}

/// The supported versions of an API.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ApiVersionRange {
    /// The raw API key. [`ApiKey::try_from`] converts it if this client recognizes it.
    pub key: i16,
    /// The lowest version that the broker supports.
    pub min: i16,
    /// The highest version that the broker supports.
    pub max: i16,
    /// The version this client would use, if there is one.
    pub usable: Option<i16>,
}

impl ApiVersionRange {
    /// Returns the API, or `None` if this client does not recognize the key.
    pub fn api(&self) -> Option<ApiKey> {
        ApiKey::try_from(self.key).ok()
    }
}

impl Admin {
    /// Returns the cluster ID, the controller and the brokers. With `bootstrap.controllers`, lists
    /// the controllers instead of the brokers.
    pub async fn describe_cluster(
        &self,
        options: DescribeClusterOptions,
    ) -> Result<ClusterDescription, Error> {
        let targets_controllers = self.cluster().config().asks_controllers();
        let mut request = DescribeClusterRequest {
            include_fenced_brokers: options.include_fenced_brokers,
            ..DescribeClusterRequest::default()
        };
        if targets_controllers {
            request.endpoint_type = CONTROLLERS;
        }
        // Listing controllers requires version 1, and listing fenced brokers requires version 2.
        let min_version = match (options.include_fenced_brokers, targets_controllers) {
            (true, _) => 2,
            (false, is_later) => i16::from(is_later),
        };
        let versions = min_version..=*<DescribeClusterRequest as Message>::VERSIONS.end();
        let build = |_| request.clone();
        match self.cluster().send_versioned(&Target::Any, versions, build).await {
            Ok((response, _)) => {
                ApiError::check(response.error_code, response.error_message.clone())?;
                Ok(to_description(response))
            }
            Err(Error::UnsupportedVersion { .. }) if min_version == 0 => {
                let image = self.cluster().refresh(Topics::None).await?;
                let nodes = image.nodes.values();
                Ok(ClusterDescription {
                    cluster_id: image.cluster_id.clone().unwrap_or_default(),
                    controller: image.controller_id.map(|id| image.node(id)),
                    nodes: nodes
                        .map(|node| ClusterNode { node: node.clone(), is_fenced: false })
                        .collect(),
                })
            }
            Err(error) => Err(error),
        }
    }

    /// Removes a broker's registration.
    pub async fn unregister_broker(&self, broker_id: i32) -> Result<(), Error> {
        let request = UnregisterBrokerRequest { broker_id, ..UnregisterBrokerRequest::default() };
        let codes = |response: &UnregisterBrokerResponse| vec![response.error_code];
        let response = self.send_to_controller(0, &request, codes).await?;
        Ok(ApiError::check(response.error_code, response.error_message)?)
    }

    /// Unregisters a controller that is no longer a quorum voter.
    pub async fn unregister_controller(&self, controller_id: i32) -> Result<(), Error> {
        let request =
            UnregisterControllerRequest { controller_id, ..UnregisterControllerRequest::default() };
        let codes = |response: &UnregisterControllerResponse| vec![response.error_code];
        let response = self.send_to_controller(0, &request, codes).await?;
        Ok(ApiError::check(response.error_code, response.error_message)?)
    }

    /// Returns each broker's API versions, or an error for each broker that is unreachable.
    pub async fn api_versions(
        &self,
    ) -> Result<Vec<(Node, Result<BrokerApiVersions, Error>)>, Error> {
        let image = self.cluster().refresh(Topics::None).await?;
        let mut results = Vec::new();
        for node in image.nodes.values() {
            let connection = self.cluster().connection(&Target::Node(node.id)).await;
            let versions = connection.map(|connection| BrokerApiVersions {
                node: node.clone(),
                versions: connection.versions().ranges.iter().map(range).collect(),
            });
            results.push((node.clone(), versions));
        }
        Ok(results)
    }
}

fn range((key, (min, max)): (&i16, &(i16, i16))) -> ApiVersionRange {
    let usable = ApiKey::try_from(*key).ok().and_then(|api| {
        let ours = api.stable_versions();
        let newest = (*max).min(*ours.end());
        (newest >= (*min).max(*ours.start())).then_some(newest)
    });
    ApiVersionRange { key: *key, min: *min, max: *max, usable }
}

fn to_description(response: DescribeClusterResponse) -> ClusterDescription {
    let mut nodes: Vec<ClusterNode> = response
        .brokers
        .into_iter()
        .map(|broker| ClusterNode {
            is_fenced: broker.is_fenced,
            node: Node {
                id: broker.broker_id,
                host: broker.host,
                port: broker.port,
                rack: broker.rack,
            },
        })
        .collect();
    nodes.sort_by_key(|known| known.node.id);
    let controller = nodes.iter().find(|known| known.node.id == response.controller_id);
    ClusterDescription {
        cluster_id: response.cluster_id,
        controller: controller.map(|known| known.node.clone()),
        nodes,
    }
}
