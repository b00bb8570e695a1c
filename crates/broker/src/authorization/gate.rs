//! Authorizes requests before they reach the controller in this process, and removes any
//! unauthorized parts.
//!
//! Requests come from this node's broker, from other brokers in envelopes, or directly through a
//! controller listener. In every case, the original client is the principal being authorized.

use std::future::ready;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

use ottla_metadata::MetadataImage;
use ottla_metadata::config::Values;
use ottla_metadata::config::broker::DELETE_TOPIC_ENABLE;
use ottla_security::acl::{CLUSTER_NAME, Operation, ResourceType};
use ottla_security::{Groups, Principal};
use ottla_wire::messages::{RequestBody, ResponseBody};
use ottla_wire::{ApiKey, ErrorCode};
use parking_lot::Mutex;

use super::gate_operations::required_cluster_operation;
use super::gate_parts::take_denied;
use super::permissions::{Action, Client, Permissions};
use crate::accounts::TokenFinder;
use crate::api::cluster::matching_acls_response;
use crate::api::{error_response, is_expired_on_arrival};
use crate::forward::{ControllerChannel, ControllerFuture, Requester};

/// Returns the committed metadata, or `None` until this node has caught up.
pub type CommittedMetadata = Box<dyn Fn() -> Option<Arc<MetadataImage>> + Send + Sync>;

/// Wraps the controller in this process with authorization checks.
pub struct AuthorizingController {
    controller: Arc<dyn ControllerChannel>,
    metadata: CommittedMetadata,
    permissions: Permissions,
    tokens: TokenFinder,
    /// `delete.topic.enable`
    deletes_topics: bool,
    /// Held while new metadata is published to `permissions`.
    publish_lock: Mutex<()>,
}

/// Runs authorization checks for a request's sender.
pub(crate) struct Sender<'a> {
    permissions: &'a Permissions,
    client: Client<'a>,
    groups: &'a Groups,
}

impl AuthorizingController {
    /// Wraps `controller`, using the authorizer configured in the node's properties.
    #[must_use]
    pub fn new(
        controller: Arc<dyn ControllerChannel>,
        metadata: CommittedMetadata,
        properties: &Values,
    ) -> Self {
        let permissions = Permissions::new(properties);
        let deletes_topics = properties
            .get(DELETE_TOPIC_ENABLE.name())
            .is_none_or(|value| !value.trim().eq_ignore_ascii_case("false"));
        let publish_lock = Mutex::default();
        let tokens = TokenFinder::new(properties);
        Self { controller, metadata, permissions, tokens, deletes_topics, publish_lock }
    }

    /// Returns an error response if the sender may not use this API at all.
    #[must_use]
    pub fn denial_response(
        &self,
        request: &RequestBody,
        version: i16,
        requester: Requester<'_>,
    ) -> Option<ResponseBody> {
        if requester.is_node || !self.permissions.has_authorizer() {
            return None;
        }
        self.refresh_acls();
        let operation = required_cluster_operation(request.api_key())?;
        let sender = self.sender(request.api_key(), requester);
        if sender.is_allowed(operation, ResourceType::Cluster, CLUSTER_NAME) {
            return None;
        }
        let denial = error_response(request, version, ErrorCode::ClusterAuthorizationFailed);
        Some(denial.expect("every API that requires a cluster operation has an error response"))
    }

    /// Returns a client's authorized operations on the cluster, for DescribeCluster. The set is
    /// empty if the client may not describe the cluster.
    #[must_use]
    pub fn authorized_operations(&self, requester: Requester<'_>) -> i32 {
        let sender = self.sender(ApiKey::DescribeCluster, requester);
        if sender.is_allowed(Operation::Describe, ResourceType::Cluster, CLUSTER_NAME) {
            self.permissions.operations(
                sender.client,
                sender.groups,
                ResourceType::Cluster,
                CLUSTER_NAME,
            )
        } else {
            0
        }
    }

    /// Returns the number of denied client actions, or `None` if there is no authorizer.
    #[must_use]
    pub fn denial_count(&self) -> Option<u64> {
        self.permissions.denial_count()
    }

    /// Returns the authorization checks for a request that does not pass through the controller.
    pub(crate) fn current_sender<'a>(
        &'a self,
        api: ApiKey,
        requester: Requester<'a>,
    ) -> Sender<'a> {
        if self.permissions.has_authorizer() {
            self.refresh_acls();
        }
        self.sender(api, requester)
    }

    fn refresh_acls(&self) {
        let _guard = self.publish_lock.lock();
        if let Some(image) = (self.metadata)() {
            self.permissions.publish(&image.security);
        }
    }

    /// Returns an error if the client may not create, renew or expire a delegation token. Brokers
    /// check this before forwarding, but a client can also contact a controller directly.
    fn token_error(&self, request: &RequestBody, requester: Requester<'_>) -> Option<ErrorCode> {
        let created = match request {
            RequestBody::CreateDelegationToken(created) => Some(created),
            RequestBody::RenewDelegationToken(_) | RequestBody::ExpireDelegationToken(_) => None,
            _ => return None,
        };
        if requester.is_delegated || requester.principal == Principal::anonymous().as_str() {
            return Some(ErrorCode::DelegationTokenRequestNotAllowed);
        }
        let created = created?;
        let name = created.owner_principal_name.as_deref().filter(|name| !name.is_empty());
        let kind = created.owner_principal_type.as_deref().unwrap_or_default();
        let owner = name.map(|name| Principal::new(kind, name));
        let sender = self.sender(request.api_key(), requester);
        let is_allowed = match owner.filter(|owner| owner.as_str() != requester.principal) {
            Some(other) => {
                sender.is_allowed(Operation::CreateTokens, ResourceType::User, other.as_str())
            }
            None => sender.may_create_own_token(),
        };
        (!is_allowed).then_some(ErrorCode::DelegationTokenAuthorizationFailed)
    }

    /// Returns the owner of the token that a super user wants to expire. The controller accepts that
    /// request only from the owner or a renewer, so the super user acts as the owner.
    fn token_owner_to_act_as(
        &self,
        request: &RequestBody,
        requester: Requester<'_>,
    ) -> Option<String> {
        let RequestBody::ExpireDelegationToken(expired) = request else { return None };
        let Sender { client, groups, .. } = self.sender(request.api_key(), requester);
        if !self.permissions.is_super_user(client, groups) {
            return None;
        }
        let image = (self.metadata)()?;
        self.tokens.find(&image, &expired.hmac).map(|token| token.owner.clone())
    }

    /// Passes the request to the controller, unless its timeout has already expired.
    fn submit(
        &self,
        request: RequestBody,
        version: i16,
        requester: Requester<'_>,
    ) -> ControllerFuture<'_> {
        if is_expired_on_arrival(&request) {
            let code = ErrorCode::RequestTimedOut;
            return Box::pin(ready(error_response(&request, version, code).ok_or(code)));
        }
        self.controller.send(request, version, requester)
    }

    fn sender<'a>(&'a self, api: ApiKey, requester: Requester<'a>) -> Sender<'a> {
        let address = parse_address(requester.host);
        let client = Client { principal: requester.principal, address, api };
        Sender { permissions: &self.permissions, client, groups: requester.groups }
    }
}

impl ControllerChannel for AuthorizingController {
    fn send(
        &self,
        mut request: RequestBody,
        version: i16,
        requester: Requester<'_>,
    ) -> ControllerFuture<'_> {
        if requester.is_node {
            return self.controller.send(request, version, requester);
        }
        let respond = |response| -> ControllerFuture<'_> { Box::pin(ready(response)) };
        if let Some(denial) = self.denial_response(&request, version, requester) {
            return respond(Ok(denial));
        }
        if let Some(code) = self.token_error(&request, requester) {
            return respond(error_response(&request, version, code).ok_or(code));
        }
        if let Some(owner) = self.token_owner_to_act_as(&request, requester) {
            return self.submit(request, version, Requester { principal: &owner, ..requester });
        }
        match &request {
            RequestBody::DescribeAcls(requested) => {
                let authorizer = self.permissions.authorizer();
                return respond(Ok(matching_acls_response(authorizer.as_ref(), requested).into()));
            }
            // The controller rejects this regardless of the client's permissions.
            RequestBody::DeleteTopics(_) if !self.deletes_topics => {
                return self.controller.send(request, version, requester);
            }
            _ if self.permissions.has_authorizer() => {}
            RequestBody::CreateAcls(_) | RequestBody::DeleteAcls(_) => {
                let code = ErrorCode::SecurityDisabled;
                return respond(error_response(&request, version, code).ok_or(code));
            }
            _ => return self.submit(request, version, requester),
        }
        let sender = self.sender(request.api_key(), requester);
        let denials = take_denied(&sender, (self.metadata)().as_deref(), &mut request);
        let rest = self.submit(request, version, requester);
        match denials {
            None => rest,
            Some(denials) => {
                Box::pin(async move { rest.await.map(|response| denials.add_to(response)) })
            }
        }
    }
}

impl Sender<'_> {
    /// Returns true if the sender may perform `operation` on a resource that it requested.
    pub(crate) fn is_allowed(
        &self,
        operation: Operation,
        resource: ResourceType,
        name: &str,
    ) -> bool {
        self.allows(Action { operation, resource, name, count: 1, is_requested: true })
    }

    /// Like `is_allowed`, but a denial is not audited.
    pub(super) fn is_allowed_quietly(
        &self,
        operation: Operation,
        resource: ResourceType,
        name: &str,
    ) -> bool {
        self.allows(Action { operation, resource, name, count: 1, is_requested: false })
    }

    /// Returns false if an ACL denies one of the sender's groups an operation. A delegation token
    /// has no groups, so it would let the sender bypass that ACL.
    fn may_create_own_token(&self) -> bool {
        let Some(acl) = self.permissions.group_denial(self.client, self.groups) else {
            return true;
        };
        tracing::warn!(
            principal = self.client.principal,
            %acl,
            "a delegation token is not created, because it would bypass a denial for its owner's group"
        );
        false
    }

    fn allows(&self, action: Action<'_>) -> bool {
        self.permissions.allows(self.client, self.groups, action)
    }
}

/// Parses an address in Kafka's format, such as `/127.0.0.1`.
fn parse_address(host: &str) -> IpAddr {
    let text = host.rsplit('/').next().unwrap_or_default();
    text.parse().unwrap_or(Ipv4Addr::UNSPECIFIED.into())
}
