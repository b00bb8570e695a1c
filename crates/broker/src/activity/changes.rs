//! Extracts a request's changes and their outcomes from the response. Performs no I/O.

use ottla_metadata::ResourceType as ConfigType;
use ottla_security::acl::{CLUSTER_NAME, Operation, ResourceType};
use ottla_wire::additions::{Event, EventKind};
use ottla_wire::messages::{
    AlterPartitionReassignmentsResponse, AlterShareGroupOffsetsResponse, DeleteGroupsResponse,
    DeleteRecordsResponse, DeleteShareGroupOffsetsResponse, ElectLeadersResponse,
    OffsetDeleteResponse, ResponseBody,
};
use ottla_wire::{ApiKey, ErrorCode};

use super::asked::{Asked, CHANGES_MAX, acl, configuration, listed, quota_entity};
use super::events::cut;
use crate::authorization::{configured_resource, needed_on_cluster};

/// The changes in one request, not yet attributed to a client.
#[derive(Debug)]
pub(crate) struct Changes {
    api: ApiKey,
    events: Vec<Event>,
    /// Number of successful changes that did not fit in `events`.
    omitted_changes: usize,
}

impl Changes {
    /// Extracts the changes from a controller response. Read-only APIs yield no changes.
    pub(crate) fn of(api: ApiKey, asked: &Asked, response: &ResponseBody) -> Self {
        let mut changes = Self::new(api);
        changes.add_topics(asked, response);
        changes.add_configurations(asked, response);
        changes.add_security(asked, response);
        changes.add_cluster(asked, response);
        changes
    }

    /// Omits the offsets, so that an application's recurring deletions collapse into one repeated
    /// event.
    pub(crate) fn of_deleted_records(response: &DeleteRecordsResponse) -> Self {
        let mut changes = Self::new(ApiKey::DeleteRecords);
        for topic in &response.topics {
            let codes = topic.partitions.iter().map(|one| (one.partition_index, one.error_code));
            changes.add_partitions(
                ResourceType::Topic,
                &topic.name,
                "delete records",
                codes.collect(),
            );
        }
        changes
    }

    pub(crate) fn of_deleted_groups(response: &DeleteGroupsResponse) -> Self {
        let mut changes = Self::new(ApiKey::DeleteGroups);
        for group in &response.results {
            changes.add(ResourceType::Group, &group.group_id, "delete", group.error_code);
        }
        changes
    }

    /// Reports offset deletions only. On the wire, a consumer group's offset reset looks the same
    /// as a commit from a consumer with manual assignment.
    pub(crate) fn of_deleted_offsets(group: &str, response: &OffsetDeleteResponse) -> Self {
        let mut changes = Self::new(ApiKey::OffsetDelete);
        for topic in &response.topics {
            let codes = topic.partitions.iter().map(|one| (one.partition_index, one.error_code));
            let verb = format!("delete offsets in {}", topic.name);
            changes.add_partitions(ResourceType::Group, group, &verb, codes.collect());
        }
        changes
    }

    pub(crate) fn of_reset_shares(group: &str, response: &AlterShareGroupOffsetsResponse) -> Self {
        let mut changes = Self::new(ApiKey::AlterShareGroupOffsets);
        for topic in &response.responses {
            let codes = topic.partitions.iter().map(|one| (one.partition_index, one.error_code));
            let verb = format!("reset offsets in {}", topic.topic_name);
            changes.add_partitions(ResourceType::Group, group, &verb, codes.collect());
        }
        changes
    }

    pub(crate) fn of_deleted_shares(
        group: &str,
        response: &DeleteShareGroupOffsetsResponse,
    ) -> Self {
        let mut changes = Self::new(ApiKey::DeleteShareGroupOffsets);
        for topic in &response.responses {
            let words = format!("delete offsets in {}", topic.topic_name);
            changes.add(ResourceType::Group, group, &words, topic.error_code);
        }
        changes
    }

    /// Returns true for changes that applications make constantly. For example, Kafka Streams
    /// purges its repartition topics.
    pub(super) fn are_routine(&self) -> bool {
        self.api == ApiKey::DeleteRecords
    }

    pub(super) fn into_events(mut self) -> Vec<Event> {
        if self.omitted_changes > 0 {
            let words = format!("{} more changes in the same request", self.omitted_changes);
            let event = self.event(ResourceType::Cluster, CLUSTER_NAME, &words);
            self.events.push(event);
        }
        self.events
    }

    fn new(api: ApiKey) -> Self {
        Self { api, events: Vec::new(), omitted_changes: 0 }
    }

    fn add_topics(&mut self, asked: &Asked, response: &ResponseBody) {
        match response {
            ResponseBody::CreateTopics(response) => {
                for topic in &response.topics {
                    let words = match (topic.num_partitions, topic.replication_factor) {
                        (count @ 1.., factor) => {
                            format!("create, partitions: {count}, replicas: {factor}")
                        }
                        _ => "create".to_owned(),
                    };
                    self.add(ResourceType::Topic, &topic.name, &words, topic.error_code);
                }
            }
            ResponseBody::DeleteTopics(response) => {
                for topic in &response.responses {
                    // The name may be missing if the request identified the topic only by ID.
                    let name = topic.name.as_deref().unwrap_or_default();
                    self.add(ResourceType::Topic, name, "delete", topic.error_code);
                }
            }
            ResponseBody::CreatePartitions(response) => {
                for topic in &response.results {
                    let words = format!("add partitions {}", asked.words(&topic.name));
                    self.add(ResourceType::Topic, &topic.name, &words, topic.error_code);
                }
            }
            _ => {}
        }
    }

    fn add_configurations(&mut self, asked: &Asked, response: &ResponseBody) {
        let mut configured =
            |kind, name: &str, code| self.add_configuration(asked, kind, name, code);
        match response {
            ResponseBody::AlterConfigs(response) => {
                for one in &response.responses {
                    configured(one.resource_type, &one.resource_name, one.error_code);
                }
            }
            ResponseBody::IncrementalAlterConfigs(response) => {
                for one in &response.responses {
                    configured(one.resource_type, &one.resource_name, one.error_code);
                }
            }
            _ => {}
        }
    }

    fn add_configuration(&mut self, asked: &Asked, resource_type: i8, name: &str, code: i16) {
        let Some(kind) = ConfigType::from_code(resource_type) else { return };
        let owner = match kind {
            ConfigType::Topic | ConfigType::Group => String::new(),
            ConfigType::Broker if name.is_empty() => "all brokers: ".to_owned(),
            ConfigType::Broker => format!("broker {name}: "),
            ConfigType::BrokerLogger => format!("log levels of broker {name}: "),
            ConfigType::ClientMetrics => format!("client metrics {name}: "),
        };
        let words = owner + asked.words(&configuration(resource_type, name));
        let (resource, name, _) = configured_resource(kind, name);
        self.add(resource, name, &words, code);
    }

    fn add_security(&mut self, asked: &Asked, response: &ResponseBody) {
        match response {
            ResponseBody::CreateAcls(response) => {
                for (index, result) in response.results.iter().enumerate() {
                    let words = format!("add the ACL {}", asked.words(&index.to_string()));
                    self.add_to_cluster(&words, result.error_code);
                }
            }
            ResponseBody::DeleteAcls(response) => {
                for filter in &response.filter_results {
                    self.add_failure("remove ACLs", filter.error_code);
                    for one in &filter.matching_acls {
                        let codes = [
                            one.permission_type,
                            one.operation,
                            one.resource_type,
                            one.pattern_type,
                        ];
                        let removed = acl(codes, &one.principal, &one.resource_name, &one.host);
                        self.add_to_cluster(&format!("remove the ACL {removed}"), one.error_code);
                    }
                }
            }
            ResponseBody::AlterUserScramCredentials(response) => {
                for one in &response.results {
                    let words = format!("user {}: {}", one.user, asked.words(&one.user));
                    self.add_to_cluster(&words, one.error_code);
                }
            }
            ResponseBody::AlterClientQuotas(response) => {
                for entry in &response.entries {
                    let parts =
                        entry.entity.iter().map(|part| (&part.entity_type, &part.entity_name));
                    let entity = quota_entity(parts);
                    let words = format!("quotas of {entity}: {}", asked.words(&entity));
                    self.add_to_cluster(&words, entry.error_code);
                }
            }
            _ => {}
        }
    }

    fn add_cluster(&mut self, asked: &Asked, response: &ResponseBody) {
        let code = match response {
            ResponseBody::AlterPartitionReassignments(moves) => {
                return self.add_moves(asked, moves);
            }
            ResponseBody::ElectLeaders(elections) => return self.add_elections(elections),
            ResponseBody::UpdateFeatures(response) => {
                let mut codes = response.results.iter().map(|result| result.error_code);
                codes.find(|code| *code != 0).unwrap_or(response.error_code)
            }
            ResponseBody::UnregisterBroker(response) => response.error_code,
            ResponseBody::AddRaftVoter(response) => response.error_code,
            ResponseBody::RemoveRaftVoter(response) => response.error_code,
            _ => return,
        };
        self.add_to_cluster(asked.words(""), code);
    }

    fn add_moves(&mut self, asked: &Asked, response: &AlterPartitionReassignmentsResponse) {
        self.add_failure("move partitions", response.error_code);
        for topic in response.responses.iter().filter(|_| response.error_code == 0) {
            for partition in &topic.partitions {
                let index = partition.partition_index;
                let words = format!(
                    "partition {index}: {}",
                    asked.words(&format!("{index}:{}", topic.name))
                );
                self.add(ResourceType::Topic, &topic.name, &words, partition.error_code);
            }
        }
    }

    fn add_elections(&mut self, response: &ElectLeadersResponse) {
        self.add_failure("elect leaders", response.error_code);
        for topic in response.replica_election_results.iter().filter(|_| response.error_code == 0) {
            let codes = topic.partition_result.iter().map(|one| (one.partition_id, one.error_code));
            self.add_partitions(
                ResourceType::Topic,
                &topic.topic,
                "elect leaders",
                codes.collect(),
            );
        }
    }

    /// Adds one change for each set of a topic's partitions that share an error code.
    fn add_partitions(
        &mut self,
        resource: ResourceType,
        name: &str,
        verb: &str,
        mut codes: Vec<(i32, i16)>,
    ) {
        codes.sort_unstable_by_key(|(index, code)| (*code, *index));
        for alike in codes.chunk_by(|one, other| one.1 == other.1) {
            let words =
                format!("{verb}, partitions: {}", listed(alike.iter().map(|(index, _)| index)));
            self.add(resource, name, &words, alike[0].1);
        }
    }

    /// Adds the top-level error, if there is one.
    fn add_failure(&mut self, words: &str, code: i16) {
        if code != 0 {
            self.add_to_cluster(words, code);
        }
    }

    fn add_to_cluster(&mut self, words: &str, code: i16) {
        self.add(ResourceType::Cluster, CLUSTER_NAME, words, code);
    }

    fn add(&mut self, resource: ResourceType, name: &str, words: &str, error_code: i16) {
        let missing = match ErrorCode::from_code(error_code) {
            // A no-op, which is normal for clients that issue the request just in case.
            ErrorCode::TopicAlreadyExists | ErrorCode::ElectionNotNeeded => return,
            // The client automatically retries against the right broker.
            ErrorCode::NotController
            | ErrorCode::NotCoordinator
            | ErrorCode::CoordinatorLoadInProgress
            | ErrorCode::NotLeaderOrFollower => return,
            ErrorCode::TopicAuthorizationFailed
            | ErrorCode::GroupAuthorizationFailed
            | ErrorCode::ClusterAuthorizationFailed => {
                let Some(operation) = needed_at_controller(self.api) else { return };
                Some(operation.code())
            }
            _ => None,
        };
        if self.events.len() == CHANGES_MAX {
            self.omitted_changes += usize::from(error_code == 0);
            return;
        }
        let kind = if error_code == 0 { EventKind::Change } else { EventKind::Refusal };
        let event = self.event(resource, name, words);
        self.events.push(Event { kind, error_code, missing_operation: missing, ..event });
    }

    fn event(&self, resource: ResourceType, name: &str, words: &str) -> Event {
        Event {
            resource_type: resource.code(),
            resource: cut(name),
            request: self.api.name().to_owned(),
            detail: cut(words),
            ..Event::default()
        }
    }
}

/// Returns the operation required by the controller's authorizer, which may run on another node.
/// Returns `None` if the broker's own authorizer checks the API and has therefore already recorded
/// the denial.
fn needed_at_controller(api: ApiKey) -> Option<Operation> {
    match api {
        ApiKey::CreateTopics => Some(Operation::Create),
        ApiKey::DeleteTopics => Some(Operation::Delete),
        ApiKey::CreatePartitions => Some(Operation::Alter),
        ApiKey::AlterConfigs | ApiKey::IncrementalAlterConfigs => Some(Operation::AlterConfigs),
        ApiKey::AlterClientQuotas => None,
        other => needed_on_cluster(other),
    }
}

#[cfg(test)]
mod tests {
    use ottla_wire::messages::create_topics_response::CreatableTopicResult;
    use ottla_wire::messages::{CreateTopicsRequest, CreateTopicsResponse};

    use super::*;

    fn created(codes: impl IntoIterator<Item = ErrorCode>) -> Vec<Event> {
        let topic = |code: ErrorCode| CreatableTopicResult {
            error_code: code.code(),
            ..Default::default()
        };
        let topics = codes.into_iter().map(topic).collect();
        let response = CreateTopicsResponse { topics, ..Default::default() };
        Changes::of(ApiKey::CreateTopics, &Asked::default(), &response.into()).into_events()
    }

    #[test]
    fn outcomes_decide_the_kind_and_trials_are_no_changes() {
        let events = created([
            ErrorCode::None,
            ErrorCode::TopicAlreadyExists,
            ErrorCode::NotController,
            ErrorCode::InvalidPartitions,
            ErrorCode::TopicAuthorizationFailed,
        ]);
        let found: Vec<_> =
            events.iter().map(|event| (event.kind, event.missing_operation)).collect();
        let refused = (EventKind::Refusal, Some(Operation::Create.code()));
        assert_eq!(found, [(EventKind::Change, None), (EventKind::Refusal, None), refused]);
        let trial = CreateTopicsRequest { validate_only: true, ..Default::default() };
        assert!(Asked::of(&trial.into()).is_none());
    }

    #[test]
    fn changes_beyond_the_bound_of_a_request_are_counted() {
        let events = created(vec![ErrorCode::None; CHANGES_MAX + 7]);
        assert_eq!(events.len(), CHANGES_MAX + 1);
        assert_eq!(events[CHANGES_MAX].detail, "7 more changes in the same request");
    }
}
