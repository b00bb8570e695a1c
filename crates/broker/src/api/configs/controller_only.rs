//! The configuration requests that a controller answers itself on a node without a broker
//! (KIP-919): descriptions of settings, and changes to the node's log levels.

use std::sync::Arc;

use ottla_ids::NodeId;
use ottla_metadata::MetadataImage;
use ottla_metadata::config::{BrokerValues, Values};
use ottla_security::acl::{CLUSTER_NAME, Operation, ResourceType};
use ottla_wire::messages::{
    DescribeConfigsRequest, IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse,
    RequestBody, ResponseBody,
};
use ottla_wire::{ApiKey, ErrorCode};

use super::describe_configs::{ConfigState, describe_resources};
use super::log_levels;
use crate::api::forwarded::merge_at_indexes;
use crate::authorization::AuthorizingController;
use crate::forward::{ControllerChannel as _, Requester};
use crate::log_levels::{LogLevels, Logging};

/// Answers configuration requests about a controller's own node, and passes all other requests to
/// the controller.
pub struct ControllerConfigs {
    node_id: NodeId,
    /// The node's static settings.
    file: Arc<Values>,
    log_levels: Logging,
    controller: Arc<AuthorizingController>,
}

impl ControllerConfigs {
    /// Creates the handler for a node with the static settings in `file`.
    #[must_use]
    pub fn new(
        node_id: NodeId,
        file: Values,
        levels: Arc<dyn LogLevels>,
        controller: Arc<AuthorizingController>,
    ) -> Self {
        let log_levels = Logging::default();
        log_levels.install(levels);
        Self { node_id, file: Arc::new(file), log_levels, controller }
    }

    /// Handles a request that a client has sent to a controller listener.
    ///
    /// # Errors
    /// The controller cannot process the request, or the response would be too large.
    pub async fn send(
        &self,
        request: RequestBody,
        version: i16,
        requester: Requester<'_>,
        image: &MetadataImage,
    ) -> Result<ResponseBody, ErrorCode> {
        match request {
            RequestBody::DescribeConfigs(request) => self.describe(&request, requester, image),
            RequestBody::IncrementalAlterConfigs(request) => {
                self.alter(request, version, requester).await
            }
            request => self.controller.send(request, version, requester).await,
        }
    }

    fn describe(
        &self,
        request: &DescribeConfigsRequest,
        requester: Requester<'_>,
        image: &MetadataImage,
    ) -> Result<ResponseBody, ErrorCode> {
        let values = BrokerValues::new(Arc::clone(&self.file), self.node_id, image);
        let node = ConfigState {
            node_id: self.node_id,
            image,
            values: &values,
            log_levels: &self.log_levels,
        };
        let sender = self.controller.current_sender(ApiKey::DescribeConfigs, requester);
        let described = describe_resources(&node, request, |resource, name| {
            sender.is_allowed(Operation::DescribeConfigs, resource, name)
        });
        described.map(ResponseBody::from).map_err(|reason| {
            tracing::warn!(reason, "cannot describe the requested settings");
            ErrorCode::InvalidRequest
        })
    }

    async fn alter(
        &self,
        mut request: Box<IncrementalAlterConfigsRequest>,
        version: i16,
        requester: Requester<'_>,
    ) -> Result<ResponseBody, ErrorCode> {
        let loggers = log_levels::alter(self.node_id, &self.log_levels, &mut request, || {
            let sender = self.controller.current_sender(ApiKey::IncrementalAlterConfigs, requester);
            // Kafka's controllers require this operation, whereas brokers require AlterConfigs.
            sender.is_allowed(Operation::ClusterAction, ResourceType::Cluster, CLUSTER_NAME)
        });
        let mut response = Box::<IncrementalAlterConfigsResponse>::default();
        // A standby controller can change its log levels, but would reject any other request.
        if loggers.is_empty() || !request.resources.is_empty() {
            let rest = RequestBody::IncrementalAlterConfigs(request);
            match self.controller.send(rest, version, requester).await? {
                ResponseBody::IncrementalAlterConfigs(rest) => response = rest,
                other => return Ok(other),
            }
        }
        response.responses = merge_at_indexes(response.responses, loggers);
        Ok(ResponseBody::IncrementalAlterConfigs(response))
    }
}
