//! ElectLeaders: preferred replicas, or unclean elections for partitions without a leader.

use ottla_wire::messages::elect_leaders_response::{PartitionResult, ReplicaElectionResult};
use ottla_wire::messages::{ElectLeadersRequest, ElectLeadersResponse, PartitionChangeRecord};
use ottla_wire::{ErrorCode, TopicIdPartition};

use super::batch::ChangeBatch;
use super::change::Election;
use crate::api_error::{ApiError, code_and_message};
use crate::controller::{Controller, ControllerResult};

impl Controller {
    pub(crate) fn elect_leaders(&self, request: ElectLeadersRequest) -> ControllerResult {
        let election = match request.election_type {
            0 => Election::Preferred,
            1 => Election::Unclean,
            unknown => return ControllerResult::build_result(unknown_type(&request, unknown)),
        };
        let mut changes = ChangeBatch::default();
        let mut results = Vec::new();
        let mut elect = |topic: &str, partition: i32| {
            let result = self.elect_leader(topic, partition, election);
            result.map(|record| {
                // A duplicate entry has the same result as the first, so it succeeds, as in Kafka.
                let _ = changes.push(record);
            })
        };
        match &request.topic_partitions {
            // When electing for all partitions, omit those that need no election.
            None => {
                for topic in self.image.topics.iter() {
                    let outcomes = topic.partitions.keys().map(|at| (*at, elect(&topic.name, *at)));
                    let needed = outcomes.filter(|(_, outcome)| {
                        !matches!(outcome, Err(refusal) if refusal.code == ErrorCode::ElectionNotNeeded)
                    });
                    results.push(result(&topic.name, needed.collect()));
                }
            }
            Some(topics) => {
                for topic in topics {
                    let outcomes =
                        topic.partitions.iter().map(|at| (*at, elect(&topic.topic, *at)));
                    results.push(result(&topic.topic, outcomes.collect()));
                }
            }
        }
        let response =
            ElectLeadersResponse { replica_election_results: results, ..Default::default() };
        ControllerResult::new(changes.into_records(), response)
    }

    fn elect_leader(
        &self,
        name: &str,
        index: i32,
        election: Election,
    ) -> Result<PartitionChangeRecord, ApiError> {
        let unknown = |message: String| ApiError::new(ErrorCode::UnknownTopicOrPartition, message);
        let topic = self
            .image
            .topics
            .by_name(name)
            .ok_or_else(|| unknown(format!("No such topic as {name}")))?;
        let partition = topic
            .partition(index)
            .ok_or_else(|| unknown(format!("No such partition as {name}-{index}")))?;
        let (is_settled, otherwise) = match election {
            Election::Preferred => (
                partition.leader == partition.preferred_leader(),
                ErrorCode::PreferredLeaderNotAvailable,
            ),
            Election::Online | Election::Unclean | Election::Failover(_) => {
                (partition.has_leader(), ErrorCode::EligibleLeadersNotAvailable)
            }
        };
        if is_settled {
            return Err(ApiError::from_code(ErrorCode::ElectionNotNeeded));
        }
        let key = TopicIdPartition::new(topic.id, index);
        let mut change = self.change(key, partition, |id| self.is_active(id));
        change.election = election;
        change.build().ok_or_else(|| ApiError::from_code(otherwise))
    }
}

fn result(topic: &str, outcomes: Vec<(i32, Result<(), ApiError>)>) -> ReplicaElectionResult {
    let partitions = outcomes.into_iter().map(|(partition_id, outcome)| {
        let (error_code, error_message) = code_and_message(outcome);
        PartitionResult { partition_id, error_code, error_message, ..Default::default() }
    });
    ReplicaElectionResult {
        topic: topic.to_owned(),
        partition_result: partitions.collect(),
        ..Default::default()
    }
}

fn unknown_type(request: &ElectLeadersRequest, election_type: i8) -> ElectLeadersResponse {
    let message = format!("Unknown election type {election_type}");
    let error = ApiError::invalid_request(message);
    // Kafka does not reject an unknown type if the partition list is empty.
    let is_empty = request.topic_partitions.as_ref().is_some_and(Vec::is_empty);
    let code = if is_empty { ErrorCode::None } else { error.code };
    let topics = request.topic_partitions.iter().flatten().map(|topic| {
        let outcomes = topic.partitions.iter().map(|at| (*at, Err(error.clone())));
        result(&topic.topic, outcomes.collect())
    });
    ElectLeadersResponse {
        error_code: code.code(),
        replica_election_results: topics.collect(),
        ..Default::default()
    }
}
