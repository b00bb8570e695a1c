//! Authorization checks for request handlers.

use ottla_group_coordinator::VisibleTopics;
use ottla_ids::NodeId;
use ottla_security::acl::{CLUSTER_NAME, Identity, Operation, ResourceType};

use super::permissions::{Action, Client};
use crate::broker::Broker;
use crate::request::RequestContext;

impl RequestContext {
    /// Returns true if the client may perform `operation` on a resource.
    #[must_use]
    pub fn is_allowed(
        &self,
        broker: &Broker,
        operation: Operation,
        resource: ResourceType,
        name: &str,
    ) -> bool {
        let action = Action { operation, resource, name, count: 1, is_requested: true };
        let is_allowed = broker.permissions.allows(self.client(), &self.connection.groups, action);
        self.audited(broker, action, is_allowed)
    }

    /// Returns true if the client may perform `operation` on a topic that the request references
    /// `count` times.
    #[must_use]
    pub fn is_allowed_on_topic(
        &self,
        broker: &Broker,
        operation: Operation,
        topic: &str,
        count: usize,
    ) -> bool {
        let resource = ResourceType::Topic;
        let name = topic;
        let action = Action { operation, resource, name, count, is_requested: true };
        let is_allowed = broker.permissions.allows(self.client(), &self.connection.groups, action);
        self.audited(broker, action, is_allowed)
    }

    /// Returns true if the client may perform `operation` on a group.
    #[must_use]
    pub fn is_allowed_on_group(
        &self,
        broker: &Broker,
        operation: Operation,
        group_id: &str,
    ) -> bool {
        self.is_allowed(broker, operation, ResourceType::Group, group_id)
    }

    /// Returns true if the client may perform `operation` on the cluster.
    #[must_use]
    pub fn is_allowed_on_cluster(&self, broker: &Broker, operation: Operation) -> bool {
        self.is_allowed(broker, operation, ResourceType::Cluster, CLUSTER_NAME)
    }

    /// Like [`RequestContext::is_allowed_on_cluster`], but adds nothing to the audit topic.
    pub(crate) fn is_allowed_on_cluster_unaudited(
        &self,
        broker: &Broker,
        operation: Operation,
    ) -> bool {
        broker.permissions.allows(self.client(), &self.connection.groups, cluster_action(operation))
    }

    /// Like `is_allowed`, but for a resource that the client did not request explicitly. A denial
    /// is not audited.
    #[must_use]
    pub fn is_allowed_quietly(
        &self,
        broker: &Broker,
        operation: Operation,
        resource: ResourceType,
        name: &str,
    ) -> bool {
        let action = Action { operation, resource, name, count: 1, is_requested: false };
        broker.permissions.allows(self.client(), &self.connection.groups, action)
    }

    /// Like [`RequestContext::is_allowed_quietly`], but for the cluster.
    #[must_use]
    pub fn is_allowed_on_cluster_quietly(&self, broker: &Broker, operation: Operation) -> bool {
        self.is_allowed_quietly(broker, operation, ResourceType::Cluster, CLUSTER_NAME)
    }

    /// Returns true if the client has a broker's permission and a broker's client ID. That is the
    /// node ID in Ottla, and `broker-ID-txn-marker-sender` for Apache Kafka's transaction markers.
    pub(crate) fn is_from_broker(&self, broker: &Broker) -> bool {
        let client_id = self.client_id();
        let marker_sender = client_id.strip_prefix("broker-");
        let marker_sender = marker_sender.and_then(|id| id.strip_suffix("-txn-marker-sender"));
        let id = marker_sender.unwrap_or(client_id).parse::<NodeId>();
        id.is_ok_and(|id| broker.image().brokers.contains_key(&id))
            && self.is_allowed_on_cluster_quietly(broker, Operation::ClusterAction)
    }

    /// Returns true if the client may use an idempotent producer. Write permission on at least one
    /// topic is enough (KIP-679).
    pub(crate) fn may_write_idempotently(&self, broker: &Broker) -> bool {
        let action = cluster_action(Operation::IdempotentWrite);
        self.is_allowed_on_cluster_quietly(broker, action.operation)
            || self.may_write_any_topic(broker)
            || self.audited(broker, action, false)
    }

    /// Returns true if the client may write to at least one topic, whether or not that topic
    /// exists.
    pub(crate) fn may_write_any_topic(&self, broker: &Broker) -> bool {
        let operation = Operation::Write;
        let resource = ResourceType::Topic;
        broker.permissions.allows_any(self.client(), &self.connection.groups, operation, resource)
    }

    /// Returns the client's authorized operations on a resource, as a bit set indexed by operation
    /// code (KIP-430).
    #[must_use]
    pub fn authorized_operations(
        &self,
        broker: &Broker,
        resource: ResourceType,
        name: &str,
    ) -> i32 {
        broker.permissions.operations(self.client(), &self.connection.groups, resource, name)
    }

    /// Like [`RequestContext::authorized_operations`], but for the cluster. The set is empty if the
    /// client may not describe the cluster.
    pub(crate) fn operations_on_cluster(&self, broker: &Broker) -> i32 {
        // The request succeeds either way, so the audit log has no denial to record.
        if self.is_allowed_on_cluster_unaudited(broker, Operation::Describe) {
            self.authorized_operations(broker, ResourceType::Cluster, CLUSTER_NAME)
        } else {
            0
        }
    }

    /// Returns a filter for the topics that the client may describe under the current ACLs.
    pub(crate) fn visible_topics(&self, broker: &Broker) -> VisibleTopics {
        let Some(authorizer) = broker.permissions.authorizer() else {
            return VisibleTopics::default();
        };
        let principal = self.connection.principal.clone();
        let groups = self.connection.groups.clone();
        let address = self.connection.peer;
        VisibleTopics::new(move |topic| {
            let caller = Identity { principal: principal.as_str(), groups: &groups, address };
            authorizer.authorize(caller, Operation::Describe, ResourceType::Topic, topic).is_allowed
        })
    }

    fn client(&self) -> Client<'_> {
        let connection = &self.connection;
        Client { principal: connection.principal.as_str(), address: connection.peer, api: self.api }
    }
}

fn cluster_action(operation: Operation) -> Action<'static> {
    let resource = ResourceType::Cluster;
    Action { operation, resource, name: CLUSTER_NAME, count: 1, is_requested: true }
}
