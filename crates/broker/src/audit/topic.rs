//! The requests with which brokers create and maintain the audit topic. Performs no I/O.
//!
//! Events are written only to partition 0. The topic overrides every setting that could make it
//! drop or reject events, so that a client cannot do so through the brokers' defaults. The active
//! controller adds replicas as brokers join (`controller/replication`).

use ottla_audit::TOPIC;
use ottla_ids::NodeId;
use ottla_metadata::decommission::Decommission;
use ottla_metadata::{MetadataImage, ResourceType};
use ottla_wire::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use ottla_wire::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig,
};
use ottla_wire::messages::{CreateTopicsRequest, IncrementalAlterConfigsRequest};

use crate::internal_topics::CREATE_TIMEOUT_MS;

pub(super) const MIN_ISR: &str = "min.insync.replicas";

/// The number of replicas from which writes require two in-sync replicas.
const REPLICAS_FOR_MIN_ISR: usize = 3;

/// The operator's settings for the audit topic.
#[derive(Clone, Copy, Debug)]
pub struct TopicSettings {
    pub replication_factor: usize,
    pub retention_ms: i64,
    pub retention_bytes: i64,
}

impl TopicSettings {
    /// Returns the request that creates the topic on the available brokers.
    pub(super) fn creation(&self, image: &MetadataImage) -> CreateTopicsRequest {
        let replicas = available_brokers(image).count().clamp(1, self.replication_factor);
        let min_isr = (replicas >= REPLICAS_FOR_MIN_ISR).then(|| (MIN_ISR, "2".to_owned()));
        let configs = self.overrides().into_iter().chain(min_isr).map(|(name, value)| {
            CreatableTopicConfig { name: name.to_owned(), value: Some(value), ..Default::default() }
        });
        let topic = CreatableTopic {
            name: TOPIC.to_owned(),
            num_partitions: 1,
            replication_factor: i16::try_from(replicas).unwrap_or(i16::MAX),
            configs: configs.collect(),
            ..CreatableTopic::default()
        };
        CreateTopicsRequest {
            topics: vec![topic],
            timeout_ms: CREATE_TIMEOUT_MS,
            ..CreateTopicsRequest::default()
        }
    }

    /// Returns the request that corrects the topic's settings, if any differ. A client may have
    /// created or changed the topic while auditing was disabled.
    pub(super) fn correction(
        &self,
        image: &MetadataImage,
    ) -> Option<IncrementalAlterConfigsRequest> {
        let mut changes = self.overrides();
        changes.retain(|(name, value)| current_value(image, name) != Some(value.as_str()));
        if current_value(image, MIN_ISR).is_some_and(|value| !matches!(value, "1" | "2")) {
            changes.push((MIN_ISR, "2".to_owned()));
        }
        // The controller rejects a retention that is below the limits for local segments.
        for (name, total) in [
            ("local.retention.bytes", self.retention_bytes),
            ("local.retention.ms", self.retention_ms),
            ("remote.copy.lag.bytes", self.retention_bytes),
            ("remote.copy.lag.ms", self.retention_ms),
        ] {
            let limit = current_value(image, name).and_then(|value| value.parse::<i64>().ok());
            let is_unlimited = limit == Some(-1) && name.starts_with("local.");
            if total >= 0 && (is_unlimited || limit > Some(total)) {
                changes.push((name, total.to_string()));
            }
        }
        (!changes.is_empty()).then(|| set_configs(changes))
    }

    fn overrides(&self) -> Vec<(&'static str, String)> {
        let fixed = [
            ("cleanup.policy", "delete"),
            // The spool drops acknowledged events, so they must survive a power failure.
            ("flush.messages", "1"),
            ("max.message.bytes", "1048588"),
            ("message.timestamp.type", "LogAppendTime"),
            ("segment.bytes", "134217728"),
            ("segment.ms", "86400000"),
            ("unclean.leader.election.enable", "false"),
        ];
        let mut overrides = Vec::from(fixed.map(|(name, value)| (name, value.to_owned())));
        overrides.push(("retention.bytes", self.retention_bytes.to_string()));
        overrides.push(("retention.ms", self.retention_ms.to_string()));
        overrides
    }
}

fn current_value<'a>(image: &'a MetadataImage, name: &str) -> Option<&'a str> {
    image.configs.topic(TOPIC)?.get(name).map(|value| value.trim())
}

/// Returns the brokers that can take a new replica.
fn available_brokers(image: &MetadataImage) -> impl Iterator<Item = NodeId> {
    let usable =
        image.brokers.values().filter(|broker| broker.is_active() && !broker.is_cordoned());
    usable.map(|broker| broker.id).filter(|id| Decommission::find(image, *id).is_none())
}

fn set_configs(changes: Vec<(&str, String)>) -> IncrementalAlterConfigsRequest {
    let configs = changes.into_iter().map(|(name, value)| AlterableConfig {
        name: name.to_owned(),
        value: Some(value),
        ..AlterableConfig::default()
    });
    let resource = AlterConfigsResource {
        resource_type: ResourceType::Topic.code(),
        resource_name: TOPIC.to_owned(),
        configs: configs.collect(),
        ..AlterConfigsResource::default()
    };
    IncrementalAlterConfigsRequest { resources: vec![resource], ..Default::default() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::Fixture;

    #[tokio::test]
    async fn correction_keeps_the_local_retention_of_a_tiered_topic_within_the_total() {
        let mut fixture = Fixture::new();
        let configs = [
            ("local.retention.bytes", "-1"),
            ("local.retention.ms", "5000"),
            ("remote.copy.lag.ms", "500"),
        ];
        fixture.create(TOPIC, 1, &configs);
        let settings =
            TopicSettings { replication_factor: 3, retention_ms: 1000, retention_bytes: 2000 };
        let request = settings.correction(&fixture.broker.image()).expect("the settings differ");
        let value = |name: &str| {
            let change = request.resources[0].configs.iter().find(|change| change.name == name);
            change.and_then(|change| change.value.as_deref())
        };
        assert_eq!(configs.map(|(name, _)| value(name)), [Some("2000"), Some("1000"), None]);
    }
}
