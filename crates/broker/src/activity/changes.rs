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

use super::events::truncate;
use super::requested::{
    CHANGES_MAX, RequestedChanges, config_subject, format_acl, join_partitions, quota_entity,
};
use crate::authorization::{configured_resource, required_cluster_operation};

/// The changes in a request, not yet attributed to a client.
#[derive(Debug)]
pub(crate) struct Changes {
    api: ApiKey,
    items: Vec<Change>,
}

/// One change and its outcome.
#[derive(Debug)]
pub(crate) struct Change {
    /// The ACL resource that governs the change.
    pub resource: ResourceType,
    pub name: String,
    /// The type and name of what is changed, if that is not the ACL resource.
    pub subject: Option<(&'static str, String)>,
    /// The topic and the partitions that the change applies to, if it lists partitions.
    pub partitions: Option<(String, Vec<i32>)>,
    pub description: String,
    pub error_code: i16,
}

impl Changes {
    /// Extracts the changes from a controller response. Read-only APIs yield no changes.
    pub(crate) fn from_response(
        api: ApiKey,
        requested: &RequestedChanges,
        response: &ResponseBody,
    ) -> Self {
        let mut changes = Self::new(api);
        changes.add_topics(requested, response);
        changes.add_configurations(requested, response);
        changes.add_security(requested, response);
        changes.add_cluster(requested, response);
        changes
    }

    /// Omits the offsets, so that an application's recurring deletions collapse into one repeated
    /// event.
    pub(crate) fn for_deleted_records(response: &DeleteRecordsResponse) -> Self {
        let mut changes = Self::new(ApiKey::DeleteRecords);
        for topic in &response.topics {
            let codes =
                topic.partitions.iter().map(|entry| (entry.partition_index, entry.error_code));
            changes.add_partitions(None, &topic.name, "delete records", codes.collect());
        }
        changes
    }

    pub(crate) fn for_deleted_groups(response: &DeleteGroupsResponse) -> Self {
        let mut changes = Self::new(ApiKey::DeleteGroups);
        for group in &response.results {
            changes.add(ResourceType::Group, &group.group_id, "delete", group.error_code);
        }
        changes
    }

    /// Reports offset deletions only. On the wire, a consumer group's offset reset looks the same
    /// as a commit from a consumer with manual assignment.
    pub(crate) fn for_deleted_offsets(group: &str, response: &OffsetDeleteResponse) -> Self {
        let mut changes = Self::new(ApiKey::OffsetDelete);
        for topic in &response.topics {
            let codes =
                topic.partitions.iter().map(|entry| (entry.partition_index, entry.error_code));
            let action = format!("delete offsets in {}", topic.name);
            changes.add_partitions(Some(group), &topic.name, &action, codes.collect());
        }
        changes
    }

    pub(crate) fn for_reset_share_offsets(
        group: &str,
        response: &AlterShareGroupOffsetsResponse,
    ) -> Self {
        let mut changes = Self::new(ApiKey::AlterShareGroupOffsets);
        for topic in &response.responses {
            let codes =
                topic.partitions.iter().map(|entry| (entry.partition_index, entry.error_code));
            let action = format!("reset offsets in {}", topic.topic_name);
            changes.add_partitions(Some(group), &topic.topic_name, &action, codes.collect());
        }
        changes
    }

    pub(crate) fn for_deleted_share_offsets(
        group: &str,
        response: &DeleteShareGroupOffsetsResponse,
    ) -> Self {
        let mut changes = Self::new(ApiKey::DeleteShareGroupOffsets);
        for topic in &response.responses {
            let description = format!("delete offsets in {}", topic.topic_name);
            changes.add(ResourceType::Group, group, &description, topic.error_code);
        }
        changes
    }

    /// Returns true for changes that applications make constantly. For example, Kafka Streams
    /// purges its repartition topics.
    pub(super) fn are_routine(&self) -> bool {
        self.api == ApiKey::DeleteRecords
    }

    /// Returns every change, for the audit log.
    pub(crate) fn into_items(self) -> Vec<Change> {
        self.items
    }

    /// Returns the changes that are worth keeping in memory, up to a limit.
    pub(super) fn into_events(self) -> Vec<Event> {
        let mut all = self.items.iter().filter_map(|change| self.to_event(change));
        let mut events: Vec<Event> = all.by_ref().take(CHANGES_MAX).collect();
        let omitted = all.filter(|event| event.kind == EventKind::Change).count();
        if omitted > 0 {
            let description = format!("{omitted} more changes in the same request");
            events.push(self.event(ResourceType::Cluster, CLUSTER_NAME, &description));
        }
        events
    }

    pub(crate) fn new(api: ApiKey) -> Self {
        Self { api, items: Vec::new() }
    }

    fn add_topics(&mut self, requested: &RequestedChanges, response: &ResponseBody) {
        match response {
            ResponseBody::CreateTopics(response) => {
                for topic in &response.topics {
                    let description = match (topic.num_partitions, topic.replication_factor) {
                        (count @ 1.., factor) => {
                            format!("create, partitions: {count}, replicas: {factor}")
                        }
                        _ => "create".to_owned(),
                    };
                    let description = description + requested.description(&topic.name);
                    self.add(ResourceType::Topic, &topic.name, &description, topic.error_code);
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
                    let description =
                        format!("add partitions {}", requested.description(&topic.name));
                    self.add(ResourceType::Topic, &topic.name, &description, topic.error_code);
                }
            }
            _ => {}
        }
    }

    fn add_configurations(&mut self, requested: &RequestedChanges, response: &ResponseBody) {
        let mut configured =
            |kind, name: &str, code| self.add_configuration(requested, kind, name, code);
        match response {
            ResponseBody::AlterConfigs(response) => {
                for entry in &response.responses {
                    configured(entry.resource_type, &entry.resource_name, entry.error_code);
                }
            }
            ResponseBody::IncrementalAlterConfigs(response) => {
                for entry in &response.responses {
                    configured(entry.resource_type, &entry.resource_name, entry.error_code);
                }
            }
            _ => {}
        }
    }

    fn add_configuration(
        &mut self,
        requested: &RequestedChanges,
        resource_type: i8,
        name: &str,
        code: i16,
    ) {
        let Some(kind) = ConfigType::from_code(resource_type) else { return };
        let owner = match kind {
            ConfigType::Topic | ConfigType::Group => String::new(),
            ConfigType::Broker if name.is_empty() => "all brokers: ".to_owned(),
            ConfigType::Broker => format!("broker {name}: "),
            ConfigType::BrokerLogger => format!("log levels of broker {name}: "),
            ConfigType::ClientMetrics => format!("client metrics {name}: "),
        };
        let description = owner + requested.description(&config_subject(resource_type, name));
        let (resource, governing_name, _) = configured_resource(kind, name);
        self.add(resource, governing_name, &description, code);
        match kind {
            ConfigType::Topic | ConfigType::Group => {}
            ConfigType::Broker if name.is_empty() => self.set_subject("broker", "<default>"),
            ConfigType::Broker => self.set_subject("broker", name),
            ConfigType::BrokerLogger => self.set_subject("broker_logger", name),
            ConfigType::ClientMetrics => self.set_subject("client_metrics", name),
        }
    }

    fn add_security(&mut self, requested: &RequestedChanges, response: &ResponseBody) {
        match response {
            ResponseBody::CreateAcls(response) => {
                for (index, result) in response.results.iter().enumerate() {
                    let added = requested.description(&index.to_string());
                    self.add_to_cluster(&format!("add the ACL {added}"), result.error_code);
                    self.set_subject("acl", added);
                }
            }
            ResponseBody::DeleteAcls(response) => {
                for (index, filter) in response.filter_results.iter().enumerate() {
                    let pattern = requested.description(&index.to_string());
                    if filter.matching_acls.is_empty() && !pattern.is_empty() {
                        self.add_to_cluster("remove the matching ACLs", filter.error_code);
                        self.set_subject("acl_filter", pattern);
                    } else {
                        self.add_failure("remove ACLs", filter.error_code);
                    }
                    for entry in &filter.matching_acls {
                        let codes = [
                            entry.permission_type,
                            entry.operation,
                            entry.resource_type,
                            entry.pattern_type,
                        ];
                        let removed =
                            format_acl(codes, &entry.principal, &entry.resource_name, &entry.host);
                        self.add_to_cluster(&format!("remove the ACL {removed}"), entry.error_code);
                        self.set_subject("acl", &removed);
                    }
                }
            }
            ResponseBody::AlterUserScramCredentials(response) => {
                for entry in &response.results {
                    let description =
                        format!("user {}: {}", entry.user, requested.description(&entry.user));
                    self.add_to_cluster(&description, entry.error_code);
                    self.set_subject("user", &entry.user);
                }
            }
            ResponseBody::AlterClientQuotas(response) => {
                for entry in &response.entries {
                    let parts =
                        entry.entity.iter().map(|part| (&part.entity_type, &part.entity_name));
                    let entity = quota_entity(parts);
                    let description =
                        format!("quotas of {entity}: {}", requested.description(&entity));
                    self.add_to_cluster(&description, entry.error_code);
                    self.set_subject("client_quota", &entity);
                }
            }
            _ => {}
        }
    }

    fn add_cluster(&mut self, requested: &RequestedChanges, response: &ResponseBody) {
        let code = match response {
            ResponseBody::AlterPartitionReassignments(moves) => {
                return self.add_reassignments(requested, moves);
            }
            ResponseBody::ElectLeaders(elections) => {
                return self.add_elections(requested.description(""), elections);
            }
            ResponseBody::UpdateFeatures(response) => {
                let mut codes = response.results.iter().map(|result| result.error_code);
                codes.find(|code| *code != 0).unwrap_or(response.error_code)
            }
            ResponseBody::UnregisterBroker(response) => response.error_code,
            ResponseBody::AddRaftVoter(response) => response.error_code,
            ResponseBody::RemoveRaftVoter(response) => response.error_code,
            _ => return,
        };
        self.add_to_cluster(requested.description(""), code);
    }

    fn add_reassignments(
        &mut self,
        requested: &RequestedChanges,
        response: &AlterPartitionReassignmentsResponse,
    ) {
        self.add_failure("move partitions", response.error_code);
        for topic in response.responses.iter().filter(|_| response.error_code == 0) {
            for partition in &topic.partitions {
                let index = partition.partition_index;
                let description = format!(
                    "partition {index}: {}",
                    requested.description(&format!("{index}:{}", topic.name))
                );
                self.add(ResourceType::Topic, &topic.name, &description, partition.error_code);
            }
        }
    }

    fn add_elections(&mut self, action: &str, response: &ElectLeadersResponse) {
        self.add_failure(action, response.error_code);
        for topic in response.replica_election_results.iter().filter(|_| response.error_code == 0) {
            let codes =
                topic.partition_result.iter().map(|entry| (entry.partition_id, entry.error_code));
            self.add_partitions(None, &topic.topic, action, codes.collect());
        }
    }

    /// Adds one change for each set of a topic's partitions that share an error code. The change
    /// belongs to `group` if there is one, and otherwise to the topic.
    pub(crate) fn add_partitions(
        &mut self,
        group: Option<&str>,
        topic: &str,
        action: &str,
        mut codes: Vec<(i32, i16)>,
    ) {
        let (resource, name) = match group {
            Some(group) => (ResourceType::Group, group),
            None => (ResourceType::Topic, topic),
        };
        codes.sort_unstable_by_key(|(index, code)| (*code, *index));
        for same_code in codes.chunk_by(|entry, other| entry.1 == other.1) {
            let partitions: Vec<i32> = same_code.iter().map(|(index, _)| *index).collect();
            let description = format!("{action}, partitions: {}", join_partitions(&partitions));
            self.add(resource, name, &description, same_code[0].1);
            if let Some(change) = self.items.last_mut() {
                change.partitions = Some((topic.to_owned(), partitions));
            }
        }
    }

    /// Adds the top-level error, if there is one.
    fn add_failure(&mut self, description: &str, code: i16) {
        if code != 0 {
            self.add_to_cluster(description, code);
        }
    }

    fn add_to_cluster(&mut self, description: &str, code: i16) {
        self.add(ResourceType::Cluster, CLUSTER_NAME, description, code);
    }

    fn add(&mut self, resource: ResourceType, name: &str, description: &str, error_code: i16) {
        self.items.push(Change {
            resource,
            name: name.to_owned(),
            subject: None,
            partitions: None,
            description: description.to_owned(),
            error_code,
        });
    }

    /// Names what the last change applies to.
    fn set_subject(&mut self, kind: &'static str, name: &str) {
        if let Some(change) = self.items.last_mut() {
            change.subject = Some((kind, name.to_owned()));
        }
    }

    fn to_event(&self, change: &Change) -> Option<Event> {
        let error_code = change.error_code;
        let missing = match ErrorCode::from_code(error_code) {
            // A no-op, which is normal for clients that issue the request just in case.
            ErrorCode::TopicAlreadyExists | ErrorCode::ElectionNotNeeded => return None,
            // The client automatically retries against the right broker.
            ErrorCode::NotController
            | ErrorCode::NotCoordinator
            | ErrorCode::CoordinatorLoadInProgress
            | ErrorCode::NotLeaderOrFollower => return None,
            ErrorCode::TopicAuthorizationFailed
            | ErrorCode::GroupAuthorizationFailed
            | ErrorCode::ClusterAuthorizationFailed => {
                Some(required_controller_operation(self.api)?.code())
            }
            _ => None,
        };
        let kind = if error_code == 0 { EventKind::Change } else { EventKind::Refusal };
        let event = self.event(change.resource, &change.name, &change.description);
        Some(Event { kind, error_code, missing_operation: missing, ..event })
    }

    fn event(&self, resource: ResourceType, name: &str, description: &str) -> Event {
        Event {
            resource_type: resource.code(),
            resource: truncate(name),
            request: self.api.name().to_owned(),
            detail: truncate(description),
            ..Event::default()
        }
    }
}

/// Returns the operation required by the controller's authorizer, which may run on another node.
/// Returns `None` if the broker's own authorizer checks the API and has therefore already recorded
/// the denial.
pub(crate) fn required_controller_operation(api: ApiKey) -> Option<Operation> {
    match api {
        ApiKey::CreateTopics => Some(Operation::Create),
        ApiKey::DeleteTopics => Some(Operation::Delete),
        ApiKey::CreatePartitions => Some(Operation::Alter),
        ApiKey::AlterConfigs | ApiKey::IncrementalAlterConfigs => Some(Operation::AlterConfigs),
        ApiKey::AlterClientQuotas => None,
        other => required_cluster_operation(other),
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
        Changes::from_response(ApiKey::CreateTopics, &RequestedChanges::default(), &response.into())
            .into_events()
    }

    #[test]
    fn error_codes_decide_the_kind_and_validate_only_is_ignored() {
        let events = created([
            ErrorCode::None,
            ErrorCode::TopicAlreadyExists,
            ErrorCode::NotController,
            ErrorCode::InvalidPartitions,
            ErrorCode::TopicAuthorizationFailed,
        ]);
        let found: Vec<_> =
            events.iter().map(|event| (event.kind, event.missing_operation)).collect();
        let denied = (EventKind::Refusal, Some(Operation::Create.code()));
        assert_eq!(found, [(EventKind::Change, None), (EventKind::Refusal, None), denied]);
        let validate_only = CreateTopicsRequest { validate_only: true, ..Default::default() };
        assert!(RequestedChanges::from_request(&validate_only.into()).is_none());
    }

    #[test]
    fn changes_over_the_per_request_limit_are_counted() {
        let events = created(vec![ErrorCode::None; CHANGES_MAX + 7]);
        assert_eq!(events.len(), CHANGES_MAX + 1);
        assert_eq!(events[CHANGES_MAX].detail, "7 more changes in the same request");
    }
}
