//! CreatePartitions: adds partitions to topics. Partitions can't be removed.

use ottla_ids::NodeId;
use ottla_metadata::{ConfigResource, PartitionImage, TopicImage};
use ottla_wire::ErrorCode;
use ottla_wire::messages::create_partitions_request::CreatePartitionsTopic;
use ottla_wire::messages::create_partitions_response::CreatePartitionsTopicResult;
use ottla_wire::messages::{CreatePartitionsRequest, CreatePartitionsResponse, MetadataRecord};

use super::placement::{Placement, validate_manual};
use crate::api_error::{ApiError, code_and_message};
use crate::controller::{Controller, ControllerResult, RECORDS_PER_REQUEST_MAX};
use crate::duplicates::find_duplicates;
use crate::mutation_quota::Mutations;
use crate::rng::SeededRng;

impl Controller {
    pub(crate) fn create_partitions(
        &self,
        request: CreatePartitionsRequest,
        rng: &mut SeededRng,
        mut mutations: Mutations,
    ) -> ControllerResult {
        let mut records = Vec::new();
        let mut results = Vec::new();
        let duplicates = find_duplicates(request.topics.iter().map(|topic| topic.name.as_str()));
        for topic in &request.topics {
            let name = topic.name.as_str();
            if duplicates.set.contains(name) {
                continue;
            }
            let outcome = self
                .check_not_mirrored(name)
                .and_then(|()| self.added_partitions(topic, records.len(), rng, &mut mutations))
                .map(|added| records.extend(added));
            results.push(result(name, outcome));
        }
        for name in duplicates.order {
            results.push(result(name, Err(ApiError::invalid_request("Duplicate topic name."))));
        }
        if request.validate_only {
            records.clear();
        }
        let throttle_time_ms = mutations.throttle_time_ms();
        let response = CreatePartitionsResponse { results, throttle_time_ms, ..Default::default() };
        ControllerResult::new(records, response)
    }

    /// Builds the records for a topic's new partitions. `before` is the number of records that this
    /// request has already produced.
    pub(crate) fn added_partitions(
        &self,
        topic: &CreatePartitionsTopic,
        before: usize,
        rng: &mut SeededRng,
        mutations: &mut Mutations,
    ) -> Result<Vec<MetadataRecord>, ApiError> {
        let image = self
            .image
            .topics
            .by_name(&topic.name)
            .ok_or(ApiError::without_message(ErrorCode::UnknownTopicOrPartition))?;
        let additional = additional(topic, image)?;
        let first = image.partitions.values().next().ok_or_else(|| {
            let message =
                format!("Invalid state: topic {} appears to have no partitions.", topic.name);
            ApiError::new(ErrorCode::UnknownServerError, message)
        })?;
        // During a reassignment, the list includes both the old and the new replicas.
        let factor = first.replicas.len() - first.removing.len();
        self.topic_rules.check_partitions(&topic.name, image.partitions.len() + additional)?;
        self.topic_rules.check_replication_factor(&topic.name, factor)?;
        mutations.record(additional)?;
        if before.saturating_add(additional) > RECORDS_PER_REQUEST_MAX {
            let message = "Excessively large number of additional partitions per request.";
            return Err(ApiError::new(ErrorCode::PolicyViolation, message));
        }
        let begin = image.partitions.len() as i32;
        let partitions = match &topic.assignments {
            Some(assignments) => assignments
                .iter()
                .zip(begin..)
                .map(|(assignment, index)| {
                    let replicas: Vec<_> = NodeId::from_wire(&assignment.broker_ids);
                    self.assigned(&replicas, factor, index)
                })
                .collect::<Result<Vec<_>, _>>()?,
            None => self.placed(additional, factor, rng)?,
        };
        let overrides = self.current_overrides(&ConfigResource::topic(&topic.name));
        Ok(self.new_partition_records(image.id, begin, &partitions, &overrides))
    }

    fn assigned(
        &self,
        replicas: &[NodeId],
        factor: usize,
        index: i32,
    ) -> Result<PartitionImage, ApiError> {
        validate_manual(&self.image, replicas, Some(factor))?;
        self.new_partition(replicas).ok_or_else(|| {
            let message = format!(
                "All brokers specified in the manual partition assignment for partition {index} \
                 are fenced or in controlled shutdown."
            );
            ApiError::new(ErrorCode::InvalidReplicaAssignment, message)
        })
    }

    fn placed(
        &self,
        count: usize,
        factor: usize,
        rng: &mut SeededRng,
    ) -> Result<Vec<PartitionImage>, ApiError> {
        let mut placement = Placement::new(&self.image, |id| self.is_stalled(id), rng);
        let requested = placement.check(i16::try_from(factor).unwrap_or(i16::MAX))?;
        (0..count)
            .map(|_| {
                let replicas = placement.next(requested, rng);
                self.new_partition(&replicas).ok_or_else(|| {
                    let message = format!(
                        "Unable to replicate the partition {factor} time(s): All brokers are \
                         currently fenced or in controlled shutdown."
                    );
                    ApiError::new(ErrorCode::InvalidReplicationFactor, message)
                })
            })
            .collect()
    }
}

/// Returns the number of partitions to add.
fn additional(topic: &CreatePartitionsTopic, image: &TopicImage) -> Result<usize, ApiError> {
    let current = image.partitions.len();
    let count = i64::from(topic.count);
    let reject = |message: String| Err(ApiError::new(ErrorCode::InvalidPartitions, message));
    if count == current as i64 {
        return reject(format!("Topic already has {current} partition(s)."));
    }
    if count < current as i64 {
        return reject(format!(
            "The topic {} currently has {current} partition(s); {count} would not be an increase.",
            topic.name
        ));
    }
    let additional = topic.count as usize - current;
    match &topic.assignments {
        Some(assignments) if assignments.len() != additional => Err(ApiError::new(
            ErrorCode::InvalidReplicaAssignment,
            format!(
                "Attempted to add {additional} additional partition(s), but only {} assignment(s) were specified.",
                assignments.len()
            ),
        )),
        _ => Ok(additional),
    }
}

fn result(name: &str, outcome: Result<(), ApiError>) -> CreatePartitionsTopicResult {
    let (error_code, error_message) = code_and_message(outcome);
    CreatePartitionsTopicResult {
        name: name.to_owned(),
        error_code,
        error_message,
        ..Default::default()
    }
}
