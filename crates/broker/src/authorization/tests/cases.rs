//! A table with a request for every API, the permissions that it needs, and the error when each is
//! missing.

use Operation::{
    Alter, AlterConfigs, ClusterAction, Create, CreateTokens, Delete, Describe, DescribeConfigs,
    IdempotentWrite, Read, Write,
};
use ottla_security::acl::{CLUSTER_NAME, Operation, ResourceType};
use ottla_wire::messages::*;
use ottla_wire::records::BatchOptions;
use ottla_wire::{ApiKey, ErrorCode, Records, Uuid};

use crate::fixture::{batch, batch_with};

/// A required permission, and the error returned when it is missing.
#[derive(Clone, Copy, Debug)]
pub(super) struct Requirement {
    pub operation: Operation,
    pub resource: ResourceType,
    pub name: &'static str,
    pub error: ErrorCode,
}

/// A request and all the permissions that it needs.
pub(super) struct Case {
    pub version: i16,
    pub request: RequestBody,
    pub requirements: Vec<Requirement>,
}

/// APIs that need no permission, or that filter their response instead of failing.
pub(super) const UNRESTRICTED_APIS: &[ApiKey] = &[
    ApiKey::ApiVersions,
    ApiKey::DescribeCluster,
    ApiKey::DescribeDelegationToken,
    ApiKey::ExpireDelegationToken,
    ApiKey::GetTelemetrySubscriptions,
    ApiKey::ListGroups,
    ApiKey::ListTransactions,
    ApiKey::PushTelemetry,
    ApiKey::RenewDelegationToken,
    ApiKey::SaslAuthenticate,
    ApiKey::SaslHandshake,
];

/// Builds a struct from the given fields, with defaults for the rest.
macro_rules! with {
    ($($structure:ident)::+ { $($field:ident $(: $value:expr)?),* $(,)? }) => {
        $($structure)::+ { $($field $(: $value)?,)* ..Default::default() }
    };
}

fn case(version: i16, request: impl Into<RequestBody>, requirements: &[Requirement]) -> Case {
    Case { version, request: request.into(), requirements: requirements.to_vec() }
}

const fn named(
    operation: Operation,
    resource: ResourceType,
    name: &'static str,
    error: ErrorCode,
) -> Requirement {
    Requirement { operation, resource, name, error }
}

const fn topic(operation: Operation) -> Requirement {
    named(operation, ResourceType::Topic, "t", ErrorCode::TopicAuthorizationFailed)
}

const fn group(operation: Operation) -> Requirement {
    named(operation, ResourceType::Group, "g", ErrorCode::GroupAuthorizationFailed)
}

/// A permission on a share group that is empty once the earlier cases have run.
const fn share_group(operation: Operation) -> Requirement {
    named(operation, ResourceType::Group, "s", ErrorCode::GroupAuthorizationFailed)
}

const fn transaction(operation: Operation) -> Requirement {
    let code = ErrorCode::TransactionalIdAuthorizationFailed;
    named(operation, ResourceType::TransactionalId, "x", code)
}

const fn cluster(operation: Operation) -> Requirement {
    let code = ErrorCode::ClusterAuthorizationFailed;
    named(operation, ResourceType::Cluster, CLUSTER_NAME, code)
}

fn text(text: &str) -> String {
    text.to_owned()
}

/// Returns every case. `id` is the ID of topic `t`.
pub(super) fn cases(id: Uuid) -> Vec<Case> {
    let groups = [records(id), groups(id), share_groups(), shares(id)];
    let others = [transactions(), topics(id), configs(), administration(), access()];
    groups.into_iter().chain(others).flatten().collect()
}

fn records(id: Uuid) -> Vec<Case> {
    let produce = |records, transactional_id: Option<&str>| {
        let partition_data = vec![with!(produce_request::PartitionProduceData {
            records: Some(Records::Bytes(records))
        })];
        let topic = with!(produce_request::TopicProduceData { name: text("t"), partition_data });
        with!(ProduceRequest {
            transactional_id: transactional_id.map(text),
            acks: 1,
            timeout_ms: 1000,
            topic_data: vec![topic],
        })
    };
    let in_transaction = BatchOptions {
        is_transactional: true,
        producer_id: 1,
        producer_epoch: 0,
        base_sequence: 0,
        ..BatchOptions::default()
    };
    let fetch = |by_id, replica_id| {
        let partitions = vec![with!(fetch_request::FetchPartition { partition_max_bytes: 1000 })];
        let mut topic = with!(fetch_request::FetchTopic { partitions });
        if by_id {
            topic.topic_id = id;
        } else {
            topic.topic = text("t");
        }
        with!(FetchRequest { replica_id, max_bytes: 1000, session_epoch: -1, topics: vec![topic] })
    };
    let listed = with!(list_offsets_request::ListOffsetsTopic {
        name: text("t"),
        partitions: vec![with!(list_offsets_request::ListOffsetsPartition { timestamp: -1 })],
    });
    let epoch_topic = with!(offset_for_leader_epoch_request::OffsetForLeaderTopic {
        topic: text("t"),
        partitions: vec![Default::default()],
    });
    let deleted = with!(delete_records_request::DeleteRecordsTopic {
        name: text("t"),
        partitions: vec![Default::default()],
    });
    let written = with!(describe_producers_request::TopicRequest {
        name: text("t"),
        partition_indexes: vec![0],
    });
    let shared = with!(share_fetch_request::FetchTopic {
        topic_id: id,
        partitions: vec![Default::default()],
    });
    let share_fetch = with!(ShareFetchRequest {
        group_id: Some(text("g")),
        member_id: Some(text("m")),
        max_bytes: 1000,
        max_records: 1,
        topics: vec![shared],
    });
    let share_acknowledge =
        with!(ShareAcknowledgeRequest { group_id: Some(text("g")), member_id: Some(text("m")) });
    vec![
        case(1, share_fetch, &[group(Read), topic(Read)]),
        case(1, share_acknowledge, &[group(Read)]),
        case(9, produce(batch(&["v"]), None), &[topic(Write)]),
        case(
            9,
            produce(batch_with(in_transaction, &["v"]), Some("x")),
            &[transaction(Write), topic(Write)],
        ),
        case(12, fetch(false, -1), &[topic(Read)]),
        case(14, fetch(true, -1), &[topic(Read)]),
        case(
            12,
            fetch(false, 2),
            &[Requirement { error: ErrorCode::TopicAuthorizationFailed, ..cluster(ClusterAction) }],
        ),
        case(
            7,
            with!(ListOffsetsRequest { replica_id: -1, topics: vec![listed] }),
            &[topic(Describe)],
        ),
        case(
            4,
            with!(OffsetForLeaderEpochRequest { topics: vec![epoch_topic] }),
            &[topic(Describe)],
        ),
        case(
            2,
            with!(DeleteRecordsRequest { topics: vec![deleted], timeout_ms: 1000 }),
            &[topic(Delete)],
        ),
        case(0, with!(DescribeProducersRequest { topics: vec![written] }), &[topic(Read)]),
    ]
}

fn groups(id: Uuid) -> Vec<Case> {
    let committed = |by_id| {
        let partitions = vec![Default::default()];
        let mut topic = with!(offset_commit_request::OffsetCommitRequestTopic { partitions });
        if by_id {
            topic.topic_id = id;
        } else {
            topic.name = text("t");
        }
        with!(OffsetCommitRequest {
            group_id: text("g"),
            generation_id_or_member_epoch: -1,
            topics: vec![topic],
        })
    };
    let fetched = with!(offset_fetch_request::OffsetFetchRequestTopic {
        name: text("t"),
        partition_indexes: vec![0],
    });
    let group_fetch = |by_id| {
        let partition_indexes = vec![0];
        let mut topic = with!(offset_fetch_request::OffsetFetchRequestTopics { partition_indexes });
        if by_id {
            topic.topic_id = id;
        } else {
            topic.name = text("t");
        }
        let group = with!(offset_fetch_request::OffsetFetchRequestGroup {
            group_id: text("g"),
            topics: Some(vec![topic]),
        });
        with!(OffsetFetchRequest { groups: vec![group] })
    };
    let forgotten = offset_delete_request::OffsetDeleteRequestTopic {
        name: text("t"),
        partitions: vec![Default::default()],
    };
    let find = |key_type, key: &str| {
        with!(FindCoordinatorRequest { key_type, coordinator_keys: vec![text(key)] })
    };
    let heartbeat = with!(ConsumerGroupHeartbeatRequest {
        group_id: text("g"),
        member_id: text("m"),
        rebalance_timeout_ms: 1000,
        subscribed_topic_names: Some(vec![text("t")]),
        topic_partitions: Some(Vec::new()),
    });
    let subtopology = with!(streams_group_heartbeat_request::Subtopology {
        subtopology_id: text("0"),
        source_topics: vec![text("t")],
    });
    let streams_heartbeat = with!(StreamsGroupHeartbeatRequest {
        group_id: text("g"),
        member_id: text("m"),
        rebalance_timeout_ms: 1000,
        topology: Some(with!(streams_group_heartbeat_request::Topology {
            subtopologies: vec![subtopology],
        })),
        active_tasks: Some(Vec::new()),
        standby_tasks: Some(Vec::new()),
        warmup_tasks: Some(Vec::new()),
    });
    let members = vec![with!(leave_group_request::MemberIdentity { member_id: text("m") })];
    let synced = with!(SyncGroupRequest {
        group_id: text("g"),
        protocol_type: Some(text("consumer")),
        protocol_name: Some(text("range")),
    });
    vec![
        case(4, find(0, "g"), &[group(Describe)]),
        case(4, find(1, "x"), &[transaction(Describe)]),
        case(6, find(2, "g:AAAAAAAAAAAAAAAAAAAAAQ:0"), &[cluster(ClusterAction)]),
        case(
            5,
            with!(JoinGroupRequest { group_id: text("g"), session_timeout_ms: 6000 }),
            &[group(Read)],
        ),
        case(5, synced, &[group(Read)]),
        case(4, with!(HeartbeatRequest { group_id: text("g") }), &[group(Read)]),
        case(4, with!(LeaveGroupRequest { group_id: text("g"), members }), &[group(Read)]),
        case(8, committed(false), &[group(Read), topic(Read)]),
        case(10, committed(true), &[group(Read), topic(Read)]),
        case(
            7,
            with!(OffsetFetchRequest { group_id: text("g"), topics: Some(vec![fetched]) }),
            &[group(Describe), topic(Describe)],
        ),
        case(8, group_fetch(false), &[group(Describe), topic(Describe)]),
        case(10, group_fetch(true), &[group(Describe), topic(Describe)]),
        case(
            0,
            OffsetDeleteRequest { group_id: text("g"), topics: vec![forgotten] },
            &[group(Delete), topic(Read)],
        ),
        case(5, with!(DescribeGroupsRequest { groups: vec![text("g")] }), &[group(Describe)]),
        case(
            0,
            with!(ConsumerGroupDescribeRequest { group_ids: vec![text("g")] }),
            &[group(Describe)],
        ),
        case(2, with!(DeleteGroupsRequest { groups_names: vec![text("g")] }), &[group(Delete)]),
        case(1, heartbeat, &[group(Read), topic(Describe)]),
        case(1, streams_heartbeat, &[group(Read), topic(Describe)]),
        case(
            1,
            with!(StreamsGroupDescribeRequest { group_ids: vec![text("g")] }),
            &[group(Describe)],
        ),
        case(
            0,
            with!(StreamsGroupTopologyDescriptionUpdateRequest { group_id: text("g") }),
            &[group(Read)],
        ),
    ]
}

fn share_groups() -> Vec<Case> {
    let heartbeat = |member_epoch, topics: Option<Vec<String>>| {
        with!(ShareGroupHeartbeatRequest {
            group_id: text("s"),
            member_id: text("m"),
            member_epoch,
            subscribed_topic_names: topics,
        })
    };
    let all = with!(describe_share_group_offsets_request::DescribeShareGroupOffsetsRequestGroup {
        group_id: text("s"),
        topics: None,
    });
    // Use a nonexistent partition, so that no share coordinator is called.
    let partitions =
        vec![with!(alter_share_group_offsets_request::AlterShareGroupOffsetsRequestPartition {
            partition_index: 9,
        })];
    let altered = with!(alter_share_group_offsets_request::AlterShareGroupOffsetsRequestTopic {
        topic_name: text("t"),
        partitions,
    });
    let deleted = with!(delete_share_group_offsets_request::DeleteShareGroupOffsetsRequestTopic {
        topic_name: text("t"),
    });
    vec![
        case(1, heartbeat(0, Some(vec![text("t")])), &[share_group(Read), topic(Describe)]),
        case(1, heartbeat(-1, None), &[share_group(Read)]),
        case(
            1,
            with!(ShareGroupDescribeRequest { group_ids: vec![text("s")] }),
            &[share_group(Describe)],
        ),
        case(
            1,
            with!(DescribeShareGroupOffsetsRequest { groups: vec![all] }),
            &[share_group(Describe)],
        ),
        case(
            0,
            with!(AlterShareGroupOffsetsRequest { group_id: text("s"), topics: vec![altered] }),
            &[share_group(Read), topic(Read)],
        ),
        case(
            0,
            with!(DeleteShareGroupOffsetsRequest { group_id: text("s"), topics: vec![deleted] }),
            &[share_group(Delete), topic(Read)],
        ),
    ]
}

fn transactions() -> Vec<Case> {
    let added = || {
        vec![with!(add_partitions_to_txn_request::AddPartitionsToTxnTopic {
            name: text("t"),
            partitions: vec![0],
        })]
    };
    let broker_transaction = with!(add_partitions_to_txn_request::AddPartitionsToTxnTransaction {
        transactional_id: text("x"),
        topics: added(),
    });
    let committed = with!(txn_offset_commit_request::TxnOffsetCommitRequestTopic {
        name: text("t"),
        partitions: vec![Default::default()],
    });
    let marked = with!(write_txn_markers_request::WritableTxnMarkerTopic {
        name: text("t"),
        partition_indexes: vec![0],
    });
    let marker = with!(write_txn_markers_request::WritableTxnMarker { topics: vec![marked] });
    let begin = |id: Option<&str>| {
        with!(InitProducerIdRequest {
            transactional_id: id.map(text),
            transaction_timeout_ms: 1000,
        })
    };
    vec![
        case(4, begin(None), &[cluster(IdempotentWrite)]),
        case(4, begin(Some("x")), &[transaction(Write)]),
        case(
            3,
            with!(AddPartitionsToTxnRequest {
                v3_and_below_transactional_id: text("x"),
                v3_and_below_topics: added(),
            }),
            &[transaction(Write), topic(Write)],
        ),
        case(
            4,
            with!(AddPartitionsToTxnRequest { transactions: vec![broker_transaction] }),
            &[cluster(ClusterAction)],
        ),
        case(
            3,
            with!(AddOffsetsToTxnRequest { transactional_id: text("x"), group_id: text("g") }),
            &[transaction(Write), group(Read)],
        ),
        case(
            3,
            with!(TxnOffsetCommitRequest {
                transactional_id: text("x"),
                group_id: text("g"),
                topics: vec![committed],
            }),
            &[transaction(Write), group(Read), topic(Read)],
        ),
        case(3, with!(EndTxnRequest { transactional_id: text("x") }), &[transaction(Write)]),
        case(1, with!(WriteTxnMarkersRequest { markers: vec![marker] }), &[cluster(ClusterAction)]),
        case(
            0,
            with!(DescribeTransactionsRequest { transactional_ids: vec![text("x")] }),
            &[transaction(Describe)],
        ),
    ]
}

fn shares(topic_id: Uuid) -> Vec<Case> {
    let group_id = || text("g");
    /// Builds a request for partition 0.
    macro_rules! state {
        ($request:ident, $($topic:ident)::+) => {{
            let topic = with!($($topic)::+ { topic_id, partitions: vec![Default::default()] });
            let request = with!($request { group_id: group_id(), topics: vec![topic] });
            case(0, request, &[cluster(ClusterAction)])
        }};
    }
    vec![
        state!(
            InitializeShareGroupStateRequest,
            initialize_share_group_state_request::InitializeStateData
        ),
        state!(ReadShareGroupStateRequest, read_share_group_state_request::ReadStateData),
        state!(WriteShareGroupStateRequest, write_share_group_state_request::WriteStateData),
        state!(DeleteShareGroupStateRequest, delete_share_group_state_request::DeleteStateData),
        state!(
            ReadShareGroupStateSummaryRequest,
            read_share_group_state_summary_request::ReadStateSummaryData
        ),
    ]
}

fn topics(id: Uuid) -> Vec<Case> {
    let metadata = |name: Option<&str>, topic_id, allow_auto_topic_creation| {
        let topic =
            with!(metadata_request::MetadataRequestTopic { name: name.map(text), topic_id });
        with!(MetadataRequest { topics: Some(vec![topic]), allow_auto_topic_creation })
    };
    let new = |operation| Requirement { name: "new", ..topic(operation) };
    let described = with!(describe_topic_partitions_request::TopicRequest { name: text("t") });
    let created = with!(create_topics_request::CreatableTopic { name: text("new") });
    let more =
        with!(create_partitions_request::CreatePartitionsTopic { name: text("t"), count: 9 });
    let by_id = with!(delete_topics_request::DeleteTopicState { topic_id: id });
    vec![
        case(9, metadata(Some("t"), Uuid::ZERO, false), &[topic(Describe)]),
        case(12, metadata(None, id, false), &[topic(Describe)]),
        case(9, metadata(Some("new"), Uuid::ZERO, true), &[new(Describe), new(Create)]),
        case(
            0,
            with!(DescribeTopicPartitionsRequest { topics: vec![described] }),
            &[topic(Describe)],
        ),
        case(
            7,
            with!(CreateTopicsRequest { topics: vec![created], timeout_ms: 1000 }),
            &[new(Create)],
        ),
        case(
            3,
            with!(CreatePartitionsRequest { topics: vec![more], timeout_ms: 1000 }),
            &[topic(Alter)],
        ),
        case(
            4,
            with!(DeleteTopicsRequest { topic_names: vec![text("t")], timeout_ms: 1000 }),
            &[topic(Delete)],
        ),
        case(
            6,
            with!(DeleteTopicsRequest { topics: vec![by_id], timeout_ms: 1000 }),
            &[topic(Delete)],
        ),
    ]
}

fn configs() -> Vec<Case> {
    let describe = |resource_type, name: &str| {
        let resource_name = text(name);
        let resource = with!(describe_configs_request::DescribeConfigsResource {
            resource_type,
            resource_name
        });
        with!(DescribeConfigsRequest { resources: vec![resource] })
    };
    let alter = |resource_type, name: &str| {
        let resource_name = text(name);
        let resource =
            with!(alter_configs_request::AlterConfigsResource { resource_type, resource_name });
        with!(AlterConfigsRequest { resources: vec![resource] })
    };
    let change = |resource_type, name: &str| {
        let resource_name = text(name);
        let resource = with!(incremental_alter_configs_request::AlterConfigsResource {
            resource_type,
            resource_name,
        });
        with!(IncrementalAlterConfigsRequest { resources: vec![resource] })
    };
    vec![
        case(4, describe(2, "t"), &[topic(DescribeConfigs)]),
        case(4, describe(4, "1"), &[cluster(DescribeConfigs)]),
        case(4, describe(8, "1"), &[cluster(DescribeConfigs)]),
        case(4, describe(16, "s"), &[cluster(DescribeConfigs)]),
        case(4, describe(32, "g"), &[group(DescribeConfigs)]),
        case(2, alter(2, "t"), &[topic(AlterConfigs)]),
        case(2, alter(4, "1"), &[cluster(AlterConfigs)]),
        case(1, change(2, "t"), &[topic(AlterConfigs)]),
        case(1, change(8, "1"), &[cluster(AlterConfigs)]),
        case(1, change(32, "g"), &[group(AlterConfigs)]),
        case(1, ListConfigResourcesRequest::default(), &[cluster(DescribeConfigs)]),
    ]
}

fn administration() -> Vec<Case> {
    let moved = with!(alter_replica_log_dirs_request::AlterReplicaLogDirTopic {
        name: text("t"),
        partitions: vec![0],
    });
    let moved = with!(alter_replica_log_dirs_request::AlterReplicaLogDir {
        path: text("/x"),
        topics: vec![moved]
    });
    vec![
        case(2, with!(AlterReplicaLogDirsRequest { dirs: vec![moved] }), &[cluster(Alter)]),
        case(4, DescribeLogDirsRequest::default(), &[cluster(Describe)]),
        case(2, with!(ElectLeadersRequest { timeout_ms: 1000 }), &[cluster(Alter)]),
        case(0, with!(AlterPartitionReassignmentsRequest { timeout_ms: 1 }), &[cluster(Alter)]),
        case(0, ListPartitionReassignmentsRequest::default(), &[cluster(Describe)]),
        case(2, DescribeQuorumRequest::default(), &[cluster(Describe)]),
        case(1, UpdateFeaturesRequest::default(), &[cluster(Alter)]),
        case(0, UnregisterBrokerRequest::default(), &[cluster(Alter)]),
        case(0, UnregisterControllerRequest::default(), &[cluster(Alter)]),
        case(0, AddRaftVoterRequest::default(), &[cluster(Alter)]),
        case(0, RemoveRaftVoterRequest::default(), &[cluster(Alter)]),
    ]
}

fn access() -> Vec<Case> {
    let acl = with!(create_acls_request::AclCreation {
        resource_type: 2,
        resource_name: text("t"),
        resource_pattern_type: 3,
        operation: 3,
        permission_type: 3,
    });
    let filter = with!(delete_acls_request::DeleteAclsFilter {
        resource_type_filter: 1,
        pattern_type_filter: 1,
        operation: 1,
        permission_type: 1,
    });
    let described = with!(DescribeAclsRequest {
        resource_type_filter: 1,
        pattern_type_filter: 1,
        operation: 1,
        permission_type: 1,
    });
    let gone = with!(alter_user_scram_credentials_request::ScramCredentialDeletion {
        name: text("a"),
        mechanism: 1,
    });
    let limited = with!(alter_client_quotas_request::EntryData {});
    let token = with!(CreateDelegationTokenRequest {
        owner_principal_type: Some(text("User")),
        owner_principal_name: Some(text("bob")),
    });
    let code = ErrorCode::DelegationTokenAuthorizationFailed;
    let for_bob = named(CreateTokens, ResourceType::User, "User:bob", code);
    vec![
        case(3, described, &[cluster(Describe)]),
        case(3, with!(CreateAclsRequest { creations: vec![acl] }), &[cluster(Alter)]),
        case(3, with!(DeleteAclsRequest { filters: vec![filter] }), &[cluster(Alter)]),
        case(0, DescribeUserScramCredentialsRequest::default(), &[cluster(Describe)]),
        case(
            0,
            with!(AlterUserScramCredentialsRequest { deletions: vec![gone] }),
            &[cluster(Alter)],
        ),
        case(1, DescribeClientQuotasRequest::default(), &[cluster(DescribeConfigs)]),
        case(
            1,
            with!(AlterClientQuotasRequest { entries: vec![limited] }),
            &[cluster(AlterConfigs)],
        ),
        case(3, token, &[for_bob]),
    ]
}
