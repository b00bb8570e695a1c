//! CreateTopics.
//!
//! Checks existence and name first, then configuration, then the topic rules and placement. A
//! topic's first error becomes its result and does not prevent other topics from being created. The
//! response includes the topic's configuration since version 5 and its ID since version 7.

use ottla_ids::NodeId;
use ottla_metadata::config::broker::{DEFAULT_REPLICATION_FACTOR, NUM_PARTITIONS};
use ottla_metadata::config::topic;
use ottla_metadata::config::{Values, resolve, tiering};
use ottla_metadata::{ConfigResource, PartitionImage, ResourceType};
use ottla_wire::messages::create_topics_request::CreatableTopic;
use ottla_wire::messages::create_topics_response::{CreatableTopicConfigs, CreatableTopicResult};
use ottla_wire::messages::{
    ConfigRecord, CreateTopicsRequest, CreateTopicsResponse, MetadataRecord, TopicRecord,
};
use ottla_wire::{ErrorCode, Uuid};

use super::placement::{Placement, validate_manual};
use crate::api_error::ApiError;
use crate::configs::rules;
use crate::controller::{Controller, ControllerResult, RECORDS_PER_REQUEST_MAX};
use crate::duplicates::find_duplicates;
use crate::mutation_quota::Mutations;
use crate::rng::SeededRng;

/// The name of the metadata log, which is reserved.
const CLUSTER_METADATA: &str = "__cluster_metadata";

impl Controller {
    pub(crate) fn create_topics(
        &self,
        request: CreateTopicsRequest,
        rng: &mut SeededRng,
        mut mutations: Mutations,
    ) -> ControllerResult {
        if let Err(error) = self.check_size(&request) {
            return reject_all(&request, &error);
        }
        let duplicates = find_duplicates(request.topics.iter().map(|topic| topic.name.as_str()));
        let is_forbidden = |topic: &CreatableTopic| topic.name == CLUSTER_METADATA;
        let mut records = Vec::new();
        // As in Kafka, the limit counts the requested records, and not those of automatic replication.
        let mut requested = 0;
        let mut topics = Vec::new();
        for topic in &request.topics {
            if duplicates.set.contains(topic.name.as_str()) || is_forbidden(topic) {
                continue;
            }
            let created = self.validated_configs(topic).and_then(|configs| {
                self.create_validated(topic, &configs, rng, &mut mutations, &mut records)
            });
            if created.is_ok() {
                requested += 1 + topic.configs.len() + self.requested_partitions(topic);
            }
            topics.push(created.unwrap_or_else(|error| error_result(&topic.name, error)));
            if requested > RECORDS_PER_REQUEST_MAX {
                return reject_all(&request, &ApiError::too_many_records());
            }
        }
        for name in duplicates.order {
            topics.push(error_result(name, ApiError::invalid_request("Duplicate topic name.")));
        }
        if request.topics.iter().any(is_forbidden) {
            let message = format!("Creation of internal topic {CLUSTER_METADATA} is prohibited.");
            topics.push(error_result(CLUSTER_METADATA, ApiError::invalid_request(message)));
        }
        if request.validate_only {
            records.clear();
        }
        let throttle_time_ms = mutations.throttle_time_ms();
        let response = CreateTopicsResponse { topics, throttle_time_ms, ..Default::default() };
        ControllerResult::new(records, response)
    }

    /// Rejects a request for more partitions than fit in one batch of records. Topics above the
    /// configured maximum do not count, because they get a more specific error.
    fn check_size(&self, request: &CreateTopicsRequest) -> Result<(), ApiError> {
        let partitions = request.topics.iter().filter_map(|topic| {
            let count = self.requested_partitions(topic);
            self.topic_rules.check_partitions(&topic.name, count).is_ok().then_some(count)
        });
        if partitions.fold(0, usize::saturating_add) > RECORDS_PER_REQUEST_MAX {
            let message = "Excessively large number of partitions per request.";
            return Err(ApiError::new(ErrorCode::PolicyViolation, message));
        }
        Ok(())
    }

    /// Returns a new topic's number of partitions, or zero if the requested number is invalid.
    fn requested_partitions(&self, topic: &CreatableTopic) -> usize {
        match topic.num_partitions {
            _ if !topic.assignments.is_empty() => topic.assignments.len(),
            -1 => self.settings.server.long(NUM_PARTITIONS) as usize,
            count => count.max(0) as usize,
        }
    }

    /// Creates a topic for a mirror, whose settings need not have an effect.
    pub(crate) fn create_topic(
        &self,
        topic: &CreatableTopic,
        rng: &mut SeededRng,
        mutations: &mut Mutations,
        records: &mut Vec<MetadataRecord>,
    ) -> Result<CreatableTopicResult, ApiError> {
        self.create_validated(topic, &self.validated_configs(topic)?, rng, mutations, records)
    }

    /// Checks a new topic's name and settings, and returns the settings.
    fn validated_configs(&self, topic: &CreatableTopic) -> Result<Values, ApiError> {
        self.check_name(&topic.name)?;
        let configs = creation_configs(topic)?;
        let resource = ConfigResource::topic(&topic.name);
        rules::validate(&self.settings.server, self.layers(), &resource, &configs)?;
        self.check_object_storage(&Values::new(), &configs)?;
        self.check_diskless(&topic.name, &Values::new(), &configs)?;
        Ok(configs)
    }

    fn create_validated(
        &self,
        topic: &CreatableTopic,
        configs: &Values,
        rng: &mut SeededRng,
        mutations: &mut Mutations,
        records: &mut Vec<MetadataRecord>,
    ) -> Result<CreatableTopicResult, ApiError> {
        self.topic_rules.check_name(&topic.name)?;
        self.topic_rules.check_partitions(&topic.name, self.requested_partitions(topic))?;
        let defaults = self.topic_defaults(topic, configs);
        let partitions = if topic.assignments.is_empty() {
            self.placed_partitions(topic, configs, defaults.replicas, rng)?
        } else {
            self.assigned_partitions(topic)?
        };
        let factor = partitions.first().expect("a topic has a partition").replicas.len();
        self.topic_rules.check_replication_factor(&topic.name, factor)?;
        mutations.record(partitions.len())?;
        let configs = &defaults.overrides(configs, factor);
        let topic_id = self.unused_topic_id(rng);
        records.push(MetadataRecord::Topic(TopicRecord {
            name: topic.name.clone(),
            topic_id,
            ..Default::default()
        }));
        records.extend(configs.iter().map(|(name, value)| {
            MetadataRecord::Config(ConfigRecord {
                resource_type: ResourceType::Topic.code(),
                resource_name: topic.name.clone(),
                name: name.clone(),
                value: Some(value.clone()),
                ..Default::default()
            })
        }));
        records.extend(defaults.mark.change(&self.image, topic_id));
        records.extend(self.new_partition_records(topic_id, 0, &partitions, configs));
        Ok(CreatableTopicResult {
            name: topic.name.clone(),
            topic_id,
            error_code: ErrorCode::None.code(),
            error_message: None,
            topic_config_error_code: ErrorCode::None.code(),
            num_partitions: i32::try_from(partitions.len()).unwrap_or(i32::MAX),
            replication_factor: factor as i16,
            configs: Some(self.effective_configs(configs)),
            ..Default::default()
        })
    }

    fn check_name(&self, name: &str) -> Result<(), ApiError> {
        if self.image.topics.id_of(name).is_some() {
            let message = format!("Topic '{name}' already exists.");
            return Err(ApiError::new(ErrorCode::TopicAlreadyExists, message));
        }
        let collides = || {
            let other = self.index.collides_with(name)?;
            Some(format!("Topic '{name}' collides with existing topic: {other}"))
        };
        match collides().or_else(|| super::validate_name(name).err()) {
            Some(message) => Err(ApiError::new(ErrorCode::InvalidTopicException, message)),
            None => Ok(()),
        }
    }

    fn assigned_partitions(&self, topic: &CreatableTopic) -> Result<Vec<PartitionImage>, ApiError> {
        if topic.replication_factor != -1 {
            return Err(ApiError::invalid_request(
                "A manual partition assignment was specified, but replication factor was not set to -1.",
            ));
        }
        if topic.num_partitions != -1 {
            return Err(ApiError::invalid_request(
                "A manual partition assignment was specified, but numPartitions was not set to -1.",
            ));
        }
        let reject = |message: String| ApiError::new(ErrorCode::InvalidReplicaAssignment, message);
        let mut partitions = std::collections::BTreeMap::new();
        let mut replication_factor = None;
        for assignment in &topic.assignments {
            let index = assignment.partition_index;
            if partitions.contains_key(&index) {
                return Err(reject(format!(
                    "Found multiple manual partition assignments for partition {index}"
                )));
            }
            let replicas: Vec<_> = NodeId::from_wire(&assignment.broker_ids);
            validate_manual(&self.image, &replicas, replication_factor)?;
            replication_factor = Some(assignment.broker_ids.len());
            let partition = self.new_partition(&replicas).ok_or_else(|| {
                reject(format!(
                    "All brokers specified in the manual partition assignment for partition {index} \
                     are fenced or in controlled shutdown."
                ))
            })?;
            partitions.insert(index, partition);
        }
        if !partitions.keys().copied().eq((0..).take(partitions.len())) {
            return Err(reject(
                "partitions should be a consecutive 0-based integer sequence".to_owned(),
            ));
        }
        Ok(partitions.into_values().collect())
    }

    /// Places the partitions. An `automatic` replication factor replaces the requested factor.
    fn placed_partitions(
        &self,
        topic: &CreatableTopic,
        configs: &Values,
        automatic: Option<usize>,
        rng: &mut SeededRng,
    ) -> Result<Vec<PartitionImage>, ApiError> {
        if topic.replication_factor < -1 || topic.replication_factor == 0 {
            return Err(ApiError::new(
                ErrorCode::InvalidReplicationFactor,
                "Replication factor must be larger than 0, or -1 to use the default value.",
            ));
        }
        if topic.num_partitions < -1 || topic.num_partitions == 0 {
            return Err(ApiError::new(
                ErrorCode::InvalidPartitions,
                "Number of partitions was set to an invalid non-positive value.",
            ));
        }
        let server = &self.settings.server;
        let count = self.requested_partitions(topic);
        let mut placement = Placement::new(&self.image, |id| self.is_stalled(id), rng);
        let factor = match (automatic, topic.replication_factor) {
            // The topic gains the other replicas once the cordoned or stopping brokers accept them.
            (Some(wanted), _) => wanted.min(placement.broker_count()).max(1) as i16,
            // Object storage provides the redundancy.
            (None, -1) if tiering::is_diskless(configs) => 1,
            (None, -1) => {
                i16::try_from(server.long(DEFAULT_REPLICATION_FACTOR)).unwrap_or(i16::MAX)
            }
            (None, provided) => provided,
        };
        let reject = |reason: &str| {
            let message = format!("Unable to replicate the partition {factor} time(s): {reason}");
            ApiError::new(ErrorCode::InvalidReplicationFactor, message)
        };
        let requested = placement
            .check(factor)
            .map_err(|error| reject(error.message.as_deref().unwrap_or_default()))?;
        (0..count)
            .map(|_| {
                let replicas = placement.next(requested, rng);
                self.new_partition(&replicas).ok_or_else(|| {
                    reject("All brokers are currently fenced or in controlled shutdown.")
                })
            })
            .collect()
    }

    fn unused_topic_id(&self, rng: &mut SeededRng) -> Uuid {
        loop {
            let id = rng.uuid();
            if self.image.topics.by_id(id).is_none() {
                return id;
            }
        }
    }

    /// Returns the effective value of every topic setting, given these overrides.
    fn effective_configs(&self, configs: &Values) -> Vec<CreatableTopicConfigs> {
        let entries = topic::described_keys(Some(configs)).map(|entry| {
            let nearest = resolve::topic(entry, Some(configs), self.layers()).into_iter().next();
            let (value, source) = nearest.map_or((None, resolve::ConfigSource::Default), |layer| {
                (layer.value, layer.source)
            });
            CreatableTopicConfigs {
                name: entry.key.name.to_owned(),
                value: value.filter(|_| !entry.key.is_secret()),
                read_only: false,
                config_source: source.code(),
                is_sensitive: entry.key.is_secret(),
                ..Default::default()
            }
        });
        entries.collect()
    }
}

fn reject_all(request: &CreateTopicsRequest, error: &ApiError) -> ControllerResult {
    let topics = request.topics.iter().map(|topic| error_result(&topic.name, error.clone()));
    ControllerResult::build_result(CreateTopicsResponse {
        topics: topics.collect(),
        ..Default::default()
    })
}

fn error_result(name: &str, error: ApiError) -> CreatableTopicResult {
    CreatableTopicResult {
        name: name.to_owned(),
        error_code: error.code.code(),
        error_message: error.message,
        ..Default::default()
    }
}

fn creation_configs(topic: &CreatableTopic) -> Result<Values, ApiError> {
    let missing: Vec<&str> = topic
        .configs
        .iter()
        .filter(|config| config.value.is_none())
        .map(|config| config.name.as_str())
        .collect();
    if !missing.is_empty() {
        let message = format!("Null value not supported for topic configs: {}", missing.join(","));
        return Err(ApiError::new(ErrorCode::InvalidConfig, message));
    }
    let values = topic.configs.iter();
    Ok(values.filter_map(|config| Some((config.name.clone(), config.value.clone()?))).collect())
}
