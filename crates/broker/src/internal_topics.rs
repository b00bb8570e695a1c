//! Creates internal topics and auto-created topics.

mod failures;

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use arc_swap::ArcSwap;
use ottla_audit::Caller;
pub(crate) use ottla_coordinator_runtime::{OFFSETS_TOPIC, SHARE_STATE_TOPIC, TRANSACTIONS_TOPIC};
use ottla_metadata::MetadataImage;
use ottla_metadata::config::broker::topic_rules::names_topic_rule;
use ottla_metadata::config::broker::{DEFAULT_REPLICATION_FACTOR, NUM_PARTITIONS};
use ottla_tiered::METADATA_TOPIC;
use ottla_wire::additions::{Addition as _, DefaultReplication};
use ottla_wire::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use ottla_wire::messages::{CreateTopicsRequest, RequestBody, ResponseBody};
use ottla_wire::{ApiKey, ErrorCode};

pub(crate) use self::failures::CreationFailures;
use crate::activity::{Activity, Changes, RequestedChanges};
use crate::audit::Trigger;
use crate::forward::{ControllerChannel, ControllerFuture, Requester};
use crate::remote_metadata::MetadataTopicConfig;
use crate::settings::Settings;

/// The topics whose partition leaders act as coordinators.
pub(crate) const COORDINATOR_TOPICS: [&str; 3] =
    [OFFSETS_TOPIC, TRANSACTIONS_TOPIC, SHARE_STATE_TOPIC];

/// The newest version of CreateTopics.
pub(crate) const CREATE_TOPICS_VERSION: i16 = 7;

/// Timeout for CreateTopics requests to the controller.
pub(crate) const CREATE_TIMEOUT_MS: i32 = 30_000;

/// Kafka's default replication factor for internal topics. A standalone node caps it at the number
/// of brokers. In a cluster without automatic replication, creation waits for the third broker, as in
/// Kafka.
const INTERNAL_REPLICAS: i16 = 3;

/// Returns true for topics that are reported to clients as internal.
#[must_use]
pub(crate) fn is_internal(topic: &str) -> bool {
    COORDINATOR_TOPICS.contains(&topic)
}

/// The controller's messages for the topics that break a topic rule, by topic name.
pub(crate) type RuleViolations = BTreeMap<String, String>;

/// The outcome of a request to create topics.
pub(crate) struct Creation {
    /// The topics that the controller has now, whichever request created them.
    pub existing: Vec<String>,
    pub violations: RuleViolations,
}

/// Asks the controller to create topics with the broker's defaults.
#[derive(Clone)]
pub(crate) struct TopicCreator {
    pub controller: Arc<dyn ControllerChannel>,
    pub activity: Arc<Activity>,
    /// Whether the node is part of a multi-node cluster. If so, the default replication factor of
    /// internal topics is not capped here.
    pub in_cluster: bool,
    pub settings: Arc<ArcSwap<Settings>>,
    pub image: Arc<ArcSwap<MetadataImage>>,
    /// Set if tiered storage is enabled.
    pub remote_metadata: Arc<OnceLock<MetadataTopicConfig>>,
    pub failures: Arc<CreationFailures>,
}

impl TopicCreator {
    /// Creates topics. After an error, the topic remains absent from the image.
    pub(crate) async fn create(&self, names: &[String], requester: Requester<'_>) -> Creation {
        let topics = {
            let settings = self.settings.load();
            let image = self.image.load();
            let replica_limit = default_replicas_max(&image, self.in_cluster);
            let topic_config = self.remote_metadata.get();
            names
                .iter()
                .map(|name| topic_definition(name, &settings, topic_config, replica_limit))
                .collect()
        };
        self.create_as(topics, requester).await
    }

    /// Creates a topic with these settings, and the broker's defaults for the rest.
    pub(crate) async fn create_with(&self, name: &str, configs: &[(&str, &str)]) -> RuleViolations {
        self.create_as(vec![topic(name, -1, -1, configs)], Requester::BROKER).await.violations
    }

    async fn create_as(&self, topics: Vec<CreatableTopic>, requester: Requester<'_>) -> Creation {
        let names: Vec<String> = topics.iter().map(|topic| topic.name.clone()).collect();
        let request =
            CreateTopicsRequest { topics, timeout_ms: CREATE_TIMEOUT_MS, ..Default::default() };
        let body = RequestBody::CreateTopics(Box::new(request));
        let is_for_internal_topics = names.iter().all(|name| is_internal(name));
        let result = if is_for_internal_topics {
            let broker_changes = self.failures.broker_changes();
            let result = self.send(body, requester).await;
            // A client's own request can also fail because the client lacks a permission.
            if let (Ok(response), true) = (&result, requester.is_node) {
                self.failures.record(response, broker_changes);
            }
            result
        } else {
            self.send_audited(body, requester).await
        };
        let violations = result.as_ref().map(rule_violations).unwrap_or_default();
        let existing = result.as_ref().map(existing_topics).unwrap_or_default();
        match result {
            Err(code) => tracing::warn!(?names, ?code, "cannot create topics"),
            Ok(_) if requester.is_node || is_for_internal_topics => {}
            Ok(response) => {
                let changes = Changes::from_response(
                    ApiKey::Metadata,
                    &RequestedChanges::default(),
                    &response,
                );
                self.activity.record_changes(requester, changes);
            }
        }
        Creation { existing, violations }
    }

    /// Sends a CreateTopics request, and records it in the audit log.
    pub(crate) async fn send_audited(
        &self,
        request: RequestBody,
        requester: Requester<'_>,
    ) -> Result<ResponseBody, ErrorCode> {
        let send = |request| self.send(request, requester);
        let Some(audit) = self.activity.audit.get() else { return send(request).await };
        let image = self.image.load_full();
        let caller = if requester.is_node { Caller::default() } else { requester.caller() };
        let version = CREATE_TOPICS_VERSION;
        Box::pin(audit.forward(caller, Trigger::Automatic, request, version, &image, send)).await
    }

    fn send(&self, mut body: RequestBody, requester: Requester<'_>) -> ControllerFuture<'_> {
        if requester.is_node
            && let RequestBody::CreateTopics(request) = &mut body
        {
            // A remote controller would otherwise record each attempt as a client's change.
            let credential = self.activity.audit.get().and_then(|audit| audit.credential_field());
            request.unknown_tagged_fields.extend(credential);
        }
        self.controller.send(body, CREATE_TOPICS_VERSION, requester)
    }

    /// Creates a topic if it does not exist.
    pub(crate) async fn create_missing(&self, name: &str, requester: Requester<'_>) {
        if self.image.load().topics.by_name(name).is_none() {
            self.create(&[name.to_owned()], requester).await;
        }
    }
}

fn existing_topics(response: &ResponseBody) -> Vec<String> {
    let ResponseBody::CreateTopics(response) = response else { return Vec::new() };
    let codes = [ErrorCode::None.code(), ErrorCode::TopicAlreadyExists.code()];
    let existing = response.topics.iter().filter(|topic| codes.contains(&topic.error_code));
    existing.map(|topic| topic.name.clone()).collect()
}

fn rule_violations(response: &ResponseBody) -> RuleViolations {
    let ResponseBody::CreateTopics(response) = response else { return RuleViolations::new() };
    let code = ErrorCode::PolicyViolation.code();
    let rejected = response.topics.iter().filter(|topic| topic.error_code == code);
    let violations = rejected.filter_map(|topic| {
        let message = topic.error_message.clone().filter(|message| names_topic_rule(message))?;
        Some((topic.name.clone(), message))
    });
    violations.collect()
}

/// Kafka's default `min.insync.replicas` for the transaction and share state topics. It is capped
/// at the replication factor.
const MIN_ISR: i32 = 2;

/// The source of an internal topic's `min.insync.replicas`.
#[derive(Clone, Copy, PartialEq, Eq)]
enum MinIsr {
    /// The brokers' value.
    Inherited,
    /// The topic's own setting, with its value if it is set.
    Own(Option<i32>),
}

/// Returns the limit on the default replication factor. Fenced brokers count, because a topic that
/// is created while they are down keeps its replication factor after they return.
fn default_replicas_max(image: &MetadataImage, in_cluster: bool) -> usize {
    if in_cluster { usize::MAX } else { image.brokers.len() }
}

fn topic_definition(
    name: &str,
    settings: &Settings,
    remote_metadata: Option<&MetadataTopicConfig>,
    most_replicas: usize,
) -> CreatableTopic {
    let replica_limit = i16::try_from(most_replicas).unwrap_or(i16::MAX).max(1);
    let internal = |partitions, configured: Option<i16>, min_isr, configs: &[(&str, &str)]| {
        let replicas = configured.unwrap_or(INTERNAL_REPLICAS.min(replica_limit));
        let mut topic = topic(name, partitions, replicas, configs);
        let value = match min_isr {
            MinIsr::Inherited => None,
            MinIsr::Own(own) => Some(own.unwrap_or(MIN_ISR.min(i32::from(replicas)))),
        };
        topic.configs.extend(value.map(|value| config("min.insync.replicas", &value.to_string())));
        if configured.is_none() {
            let field = DefaultReplication { includes_min_isr: min_isr == MinIsr::Own(None) };
            topic.unknown_tagged_fields.push(field.field().expect("the field has no strings"));
        }
        topic
    };
    if let (METADATA_TOPIC, Some(topic_config)) = (name, remote_metadata) {
        let configs = [
            ("cleanup.policy", "delete"),
            // Local segments are deleted based on these events, so the events must survive a power
            // failure.
            ("flush.messages", "1"),
            ("retention.bytes", "-1"),
            ("retention.ms", "-1"),
            ("unclean.leader.election.enable", "false"),
        ];
        let min_isr = MinIsr::Own(topic_config.min_isr);
        return internal(topic_config.partitions, topic_config.replication, min_isr, &configs);
    }
    match name {
        OFFSETS_TOPIC => internal(
            settings.offsets_partitions,
            settings.offsets_replication,
            MinIsr::Inherited,
            &[
                ("cleanup.policy", "compact"),
                ("compression.type", "producer"),
                ("segment.bytes", &settings.offsets_segment_bytes.to_string()),
            ],
        ),
        TRANSACTIONS_TOPIC => {
            let transactions = &settings.transactions;
            internal(
                transactions.partitions,
                transactions.replication,
                MinIsr::Own(transactions.min_isr),
                &[
                    ("unclean.leader.election.enable", "false"),
                    ("compression.type", "uncompressed"),
                    ("cleanup.policy", "compact"),
                    ("segment.bytes", &transactions.segment_bytes.to_string()),
                ],
            )
        }
        SHARE_STATE_TOPIC => {
            let shares = &settings.shares;
            internal(
                shares.partitions,
                shares.replication,
                MinIsr::Own(shares.min_isr),
                &[
                    ("cleanup.policy", "delete"),
                    ("compression.type", "producer"),
                    ("retention.ms", "-1"),
                    ("segment.bytes", &shares.segment_bytes.to_string()),
                ],
            )
        }
        _ => {
            // As in Kafka, the controller's defaults apply only if this broker has no value.
            let values = &settings.values;
            let configured =
                |setting| if values.is_set(setting) { values.int(setting) } else { -1 };
            let replicas = i16::try_from(configured(DEFAULT_REPLICATION_FACTOR));
            topic(name, configured(NUM_PARTITIONS), replicas.unwrap_or(i16::MAX), &[])
        }
    }
}

fn topic(name: &str, partitions: i32, replicas: i16, configs: &[(&str, &str)]) -> CreatableTopic {
    CreatableTopic {
        name: name.to_owned(),
        num_partitions: partitions,
        replication_factor: replicas,
        configs: configs.iter().map(|(name, value)| config(name, value)).collect(),
        ..CreatableTopic::default()
    }
}

fn config(name: &str, value: &str) -> CreatableTopicConfig {
    CreatableTopicConfig {
        name: name.to_owned(),
        value: Some(value.to_owned()),
        ..CreatableTopicConfig::default()
    }
}

#[cfg(test)]
mod tests {
    use ottla_metadata::MetadataImage;
    use ottla_wire::messages::{MetadataRecord, RegisterBrokerRecord};

    use super::default_replicas_max;

    #[test]
    fn fenced_brokers_count_toward_the_default_replication_factor() {
        let mut image = MetadataImage::empty();
        for (broker_id, fenced) in [(1, false), (2, true), (3, true)] {
            let record = RegisterBrokerRecord { broker_id, fenced, ..Default::default() };
            image.apply(&MetadataRecord::RegisterBroker(record)).expect("a valid record");
        }
        assert_eq!(default_replicas_max(&image, false), 3);
    }
}
