//! Each resource's explicitly set configuration values, excluding defaults.

use std::sync::Arc;

use imbl::OrdMap;
use ottla_ids::NodeId;
use ottla_wire::messages::ConfigRecord;

use crate::config::Values;

/// The type of a configurable resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ResourceType {
    Topic,
    Broker,
    BrokerLogger,
    ClientMetrics,
    Group,
}

impl ResourceType {
    /// Converts a protocol code to a resource type.
    #[must_use]
    pub const fn from_code(code: i8) -> Option<Self> {
        match code {
            2 => Some(Self::Topic),
            4 => Some(Self::Broker),
            8 => Some(Self::BrokerLogger),
            16 => Some(Self::ClientMetrics),
            32 => Some(Self::Group),
            _ => None,
        }
    }

    /// Returns the protocol code.
    #[must_use]
    pub const fn code(self) -> i8 {
        match self {
            Self::Topic => 2,
            Self::Broker => 4,
            Self::BrokerLogger => 8,
            Self::ClientMetrics => 16,
            Self::Group => 32,
        }
    }
}

/// A topic, broker, group or client metrics subscription. An empty broker name means all brokers.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ConfigResource {
    pub kind: ResourceType,
    pub name: String,
}

impl ConfigResource {
    /// Returns the resource for a topic.
    #[must_use]
    pub fn topic(name: &str) -> Self {
        Self { kind: ResourceType::Topic, name: name.to_owned() }
    }

    /// Returns the resource for a broker.
    #[must_use]
    pub fn broker(id: NodeId) -> Self {
        Self { kind: ResourceType::Broker, name: id.to_string() }
    }

    /// Returns the resource for cluster-wide broker defaults.
    #[must_use]
    pub fn all_brokers() -> Self {
        Self { kind: ResourceType::Broker, name: String::new() }
    }

    /// Returns the resource in which the controller stores the state of automatic replication, and
    /// whether Ottla formed the cluster. It holds no settings.
    #[must_use]
    pub fn replication() -> Self {
        Self::broker(NodeId(-3))
    }
}

/// Values by resource. A resource without values is absent.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Configs {
    by_resource: OrdMap<ConfigResource, Arc<Values>>,
}

impl Configs {
    /// Returns the values set for a resource, if any.
    #[must_use]
    pub fn get(&self, resource: &ConfigResource) -> Option<&Arc<Values>> {
        self.by_resource.get(resource)
    }

    /// Returns the values set for a topic, if any.
    #[must_use]
    pub fn topic(&self, name: &str) -> Option<&Arc<Values>> {
        self.get(&ConfigResource::topic(name))
    }

    /// Iterates over all resources and their values.
    pub fn iter(&self) -> impl Iterator<Item = (&ConfigResource, &Arc<Values>)> {
        self.by_resource.iter()
    }

    /// Iterates over the nodes that have their own values.
    pub fn nodes(&self) -> impl Iterator<Item = (NodeId, &Arc<Values>)> {
        let following = self.by_resource.range(ConfigResource::all_brokers()..);
        let brokers = following.take_while(|(resource, _)| resource.kind == ResourceType::Broker);
        brokers.filter_map(|(resource, values)| Some((resource.name.parse().ok()?, values)))
    }

    /// Iterates over the groups that have their own values.
    pub(crate) fn groups(&self) -> impl Iterator<Item = &ConfigResource> {
        let first = ConfigResource { kind: ResourceType::Group, name: String::new() };
        let following = self.by_resource.range(first..).map(|(resource, _)| resource);
        following.take_while(|resource| resource.kind == ResourceType::Group)
    }

    pub(crate) fn differing(&self, next: &Self) -> Vec<ConfigResource> {
        let items = self.by_resource.diff(&next.by_resource);
        items.map(|item| super::topic::diff_key(item).clone()).collect()
    }

    pub(super) fn set(&mut self, kind: ResourceType, record: &ConfigRecord) {
        let resource = ConfigResource { kind, name: record.resource_name.clone() };
        // Update in place. Copying the map for each record would take quadratic time for a resource
        // with many values.
        let values = self.by_resource.entry(resource.clone()).or_default();
        let own = Arc::make_mut(values);
        match &record.value {
            Some(value) => own.insert(record.name.clone(), value.clone()),
            None => own.remove(&record.name),
        };
        if own.is_empty() {
            self.by_resource.remove(&resource);
        }
    }

    pub(super) fn remove_topic(&mut self, name: &str) {
        self.by_resource.remove(&ConfigResource::topic(name));
    }
}
