//! Creating, deleting and listing topics, and adding partitions.

use std::collections::BTreeMap;

use ottla_wire::additions::{Addition as _, DefaultReplication};
use ottla_wire::codec::RawTaggedField;
use ottla_wire::messages::create_partitions_request::{
    CreatePartitionsAssignment, CreatePartitionsTopic,
};
use ottla_wire::messages::create_topics_request::{
    CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig,
};
use ottla_wire::messages::create_topics_response::{CreatableTopicConfigs, CreatableTopicResult};
use ottla_wire::messages::delete_topics_request::DeleteTopicState;
use ottla_wire::messages::{
    CreatePartitionsRequest, CreatePartitionsResponse, CreateTopicsRequest, CreateTopicsResponse,
    DeleteTopicsRequest, DeleteTopicsResponse,
};
use ottla_wire::{Message, Uuid};

use super::Admin;
use super::configs::ConfigSource;
use super::routing::in_order_of;
use crate::error::{ApiError, Error, PerItem};

/// The first version that supports broker defaults for the partition count and replication factor
/// (KIP-464).
const BROKER_DEFAULTS_MIN_VERSION: i16 = 4;

/// The first version of CreateTopics that has tagged fields (KIP-482).
const TAGGED_FIELDS_MIN_VERSION: i16 = 5;

/// The first version that can delete topics by ID (KIP-516).
const TOPIC_IDS_MIN_VERSION: i16 = 6;

/// A topic to be created.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NewTopic {
    /// The topic name.
    pub name: String,
    /// The number of partitions, or `None` to use the broker's `num.partitions`.
    pub partitions: Option<i32>,
    /// The replication factor, or `None` to use the broker's `default.replication.factor`.
    pub replication_factor: Option<i16>,
    /// Replica assignments by partition index. If not empty, `partitions` and `replication_factor`
    /// must be `None`.
    pub assignments: BTreeMap<i32, Vec<i32>>,
    /// Topic settings that override the broker's defaults.
    pub configs: BTreeMap<String, String>,
}

/// Options for creating topics.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CreateTopicsOptions {
    /// Check the request without creating anything.
    pub validate_only: bool,
}

/// A newly created topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CreatedTopic {
    /// The topic ID.
    pub topic_id: Uuid,
    /// The number of partitions, or -1 if the client is not authorized to see it.
    pub partitions: i32,
    /// The replication factor, or -1 if the client is not authorized to see it.
    pub replication_factor: i16,
    /// The topic's settings, if the client is authorized to see them.
    pub configs: Vec<CreatedConfig>,
}

/// A setting on a newly created topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CreatedConfig {
    /// The name of the setting.
    pub name: String,
    /// Value, unless sensitive.
    pub value: Option<String>,
    /// Source of the value.
    pub source: ConfigSource,
    /// Whether the setting is read-only.
    pub is_read_only: bool,
    /// True for passwords and the like, whose value is hidden.
    pub is_sensitive: bool,
}

/// A topic, identified by name or ID.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum TopicRef {
    /// By name.
    Name(String),
    /// By id.
    Id(Uuid),
}

/// A request to add partitions to a topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewPartitions {
    /// The topic.
    pub topic: String,
    /// The new total number of partitions.
    pub total: i32,
    /// The replicas of each new partition, or `None` to let the controller choose.
    pub assignments: Option<Vec<Vec<i32>>>,
}

/// A topic in a list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicListing {
    /// The topic name.
    pub name: String,
    /// The topic ID.
    pub topic_id: Uuid,
    /// Whether this is an internal topic, such as `__consumer_offsets`.
    pub is_internal: bool,
}

impl Admin {
    /// Creates topics.
    pub async fn create_topics(
        &self,
        topics: &[NewTopic],
        options: CreateTopicsOptions,
    ) -> Result<PerItem<String, CreatedTopic>, Error> {
        self.send_create_topics(topics, options, None).await
    }

    /// Creates topics whose replication factors are the application's defaults, not a user's choice.
    /// An Ottla cluster with automatic replication chooses the factor itself, and adds replicas as
    /// it grows. For any other cluster, this is the same as [`create_topics`](Self::create_topics).
    pub async fn create_topics_with_default_replication(
        &self,
        topics: &[NewTopic],
    ) -> Result<PerItem<String, CreatedTopic>, Error> {
        let field = DefaultReplication::default().field().expect("the field has no strings");
        self.send_create_topics(topics, CreateTopicsOptions::default(), Some(field)).await
    }

    /// Sends CreateTopics, with `field` in each topic.
    async fn send_create_topics(
        &self,
        topics: &[NewTopic],
        options: CreateTopicsOptions,
        field: Option<RawTaggedField>,
    ) -> Result<PerItem<String, CreatedTopic>, Error> {
        let creatable = |topic, version| {
            let field = field.clone().filter(|_| version >= TAGGED_FIELDS_MIN_VERSION);
            CreatableTopic {
                unknown_tagged_fields: Vec::from_iter(field),
                ..creatable_topic(topic)
            }
        };
        let build = |version: i16| CreateTopicsRequest {
            topics: topics.iter().map(|topic| creatable(topic, version)).collect(),
            timeout_ms: self.request_timeout_ms(),
            validate_only: options.validate_only,
            ..CreateTopicsRequest::default()
        };
        let min_version = if topics.iter().any(NewTopic::uses_broker_defaults) {
            BROKER_DEFAULTS_MIN_VERSION
        } else {
            *<CreateTopicsRequest as Message>::VERSIONS.start()
        };
        let response = self
            .send_to_controller_versioned(min_version, &build, |response: &CreateTopicsResponse| {
                response.topics.iter().map(|topic| topic.error_code).collect()
            })
            .await?;
        let results = response.topics.into_iter().map(|topic| {
            let result = ApiError::check(topic.error_code, topic.error_message.clone());
            (topic.name.clone(), result.map(|()| created_topic(topic)))
        });
        let names = topics.iter().map(|topic| topic.name.clone());
        Ok(in_order_of(names, results.collect()))
    }

    /// Deletes topics.
    pub async fn delete_topics(&self, topics: &[TopicRef]) -> Result<PerItem<TopicRef, ()>, Error> {
        let by_id = topics.iter().any(|topic| matches!(topic, TopicRef::Id(_)));
        let codes = |response: &DeleteTopicsResponse| {
            response.responses.iter().map(|topic| topic.error_code).collect()
        };
        let build = |version| delete_request(version, topics, self.request_timeout_ms());
        let min_version = if by_id { TOPIC_IDS_MIN_VERSION } else { 0 };
        let response = self.send_to_controller_versioned(min_version, &build, codes).await?;
        let results = response
            .responses
            .into_iter()
            .map(|entry| {
                let result = ApiError::check(entry.error_code, entry.error_message);
                let by_name = entry.name.map(TopicRef::Name);
                let requested_name = by_name.filter(|name| topics.contains(name));
                (requested_name.unwrap_or(TopicRef::Id(entry.topic_id)), result)
            })
            .collect();
        Ok(in_order_of(topics.iter().cloned(), results))
    }

    /// Adds partitions to topics.
    pub async fn create_partitions(
        &self,
        additions: &[NewPartitions],
        validate_only: bool,
    ) -> Result<PerItem<String, ()>, Error> {
        let request = CreatePartitionsRequest {
            topics: additions.iter().map(create_partitions_topic).collect(),
            timeout_ms: self.request_timeout_ms(),
            validate_only,
            ..CreatePartitionsRequest::default()
        };
        let response = self
            .send_to_controller(0, &request, |response: &CreatePartitionsResponse| {
                response.results.iter().map(|topic| topic.error_code).collect()
            })
            .await?;
        let results = response
            .results
            .into_iter()
            .map(|topic| (topic.name, ApiError::check(topic.error_code, topic.error_message)));
        let names = additions.iter().map(|addition| addition.topic.clone());
        Ok(in_order_of(names, results.collect()))
    }

    /// Lists the topics that the client is authorized to see, sorted by name. Internal topics are
    /// listed only if `include_internal` is set.
    pub async fn list_topics(&self, include_internal: bool) -> Result<Vec<TopicListing>, Error> {
        let image = self.cluster().metadata_of_all().await?;
        let mut listings: Vec<TopicListing> = image
            .topics
            .values()
            .filter(|topic| include_internal || !topic.is_internal)
            .map(|topic| TopicListing {
                name: topic.name.to_string(),
                topic_id: topic.topic_id,
                is_internal: topic.is_internal,
            })
            .collect();
        listings.sort_by(|left, right| left.name.cmp(&right.name));
        Ok(listings)
    }
}

impl NewTopic {
    fn uses_broker_defaults(&self) -> bool {
        self.assignments.is_empty()
            && (self.partitions.is_none() || self.replication_factor.is_none())
    }
}

fn creatable_topic(topic: &NewTopic) -> CreatableTopic {
    CreatableTopic {
        name: topic.name.clone(),
        num_partitions: topic.partitions.unwrap_or(-1),
        replication_factor: topic.replication_factor.unwrap_or(-1),
        assignments: topic
            .assignments
            .iter()
            .map(|(partition_index, broker_ids)| CreatableReplicaAssignment {
                partition_index: *partition_index,
                broker_ids: broker_ids.clone(),
                ..CreatableReplicaAssignment::default()
            })
            .collect(),
        configs: topic
            .configs
            .iter()
            .map(|(name, value)| CreatableTopicConfig {
                name: name.clone(),
                value: Some(value.clone()),
                ..CreatableTopicConfig::default()
            })
            .collect(),
        ..CreatableTopic::default()
    }
}

fn created_topic(topic: CreatableTopicResult) -> CreatedTopic {
    let config = |config: CreatableTopicConfigs| CreatedConfig {
        name: config.name,
        value: config.value,
        source: ConfigSource::from_id(config.config_source),
        is_read_only: config.read_only,
        is_sensitive: config.is_sensitive,
    };
    CreatedTopic {
        topic_id: topic.topic_id,
        partitions: topic.num_partitions,
        replication_factor: topic.replication_factor,
        configs: topic.configs.unwrap_or_default().into_iter().map(config).collect(),
    }
}

fn delete_request(version: i16, topics: &[TopicRef], timeout_ms: i32) -> DeleteTopicsRequest {
    let mut request = DeleteTopicsRequest { timeout_ms, ..DeleteTopicsRequest::default() };
    for topic in topics {
        match topic {
            TopicRef::Name(name) if version < TOPIC_IDS_MIN_VERSION => {
                request.topic_names.push(name.clone());
            }
            TopicRef::Name(name) => request
                .topics
                .push(DeleteTopicState { name: Some(name.clone()), ..DeleteTopicState::default() }),
            TopicRef::Id(topic_id) => request
                .topics
                .push(DeleteTopicState { topic_id: *topic_id, ..DeleteTopicState::default() }),
        }
    }
    request
}

fn create_partitions_topic(addition: &NewPartitions) -> CreatePartitionsTopic {
    let assignment = |broker_ids: &Vec<i32>| CreatePartitionsAssignment {
        broker_ids: broker_ids.clone(),
        ..CreatePartitionsAssignment::default()
    };
    CreatePartitionsTopic {
        name: addition.topic.clone(),
        count: addition.total,
        assignments: addition
            .assignments
            .as_ref()
            .map(|assignments| assignments.iter().map(assignment).collect()),
        ..CreatePartitionsTopic::default()
    }
}
