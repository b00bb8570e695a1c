//! Tests for response filtering and the authorized operations fields.

use ottla_wire::messages::*;

use super::*;

const EVERYTHING: [(ResourceType, &str); 4] = [
    (ResourceType::Topic, "*"),
    (ResourceType::Group, "*"),
    (ResourceType::TransactionalId, "*"),
    (ResourceType::Cluster, "kafka-cluster"),
];

/// Creates two topics, two groups and two transactions. `User:admin` may do everything, and
/// `User:guest` can see the first of each.
async fn populated_fixture() -> Fixture {
    let all = EVERYTHING.map(|(resource, name)| allow("admin", Operation::All, resource, name));
    let some = [
        (ResourceType::Topic, "t"),
        (ResourceType::Group, "g"),
        (ResourceType::TransactionalId, "x"),
    ];
    let some = some.map(|(resource, name)| allow("guest", Operation::Describe, resource, name));
    let mut fixture = fixture(all.into_iter().chain(some).collect());
    fixture.create("u", 1, &[]);
    for group in ["g", "h"] {
        let topic = |name: &str| offset_commit_request::OffsetCommitRequestTopic {
            name: name.to_owned(),
            partitions: vec![Default::default()],
            ..Default::default()
        };
        let request = OffsetCommitRequest {
            group_id: group.to_owned(),
            generation_id_or_member_epoch: -1,
            topics: vec![topic("t"), topic("u")],
            ..OffsetCommitRequest::default()
        };
        let response = send(&fixture, "admin", &request.into(), 8).await;
        assert_eq!(codes(&response, 8), BTreeSet::from([0]));
    }
    for id in ["x", "y"] {
        let request = InitProducerIdRequest {
            transactional_id: Some(id.to_owned()),
            transaction_timeout_ms: 1000,
            ..InitProducerIdRequest::default()
        };
        let response = send(&fixture, "admin", &request.into(), 4).await;
        assert_eq!(codes(&response, 4), BTreeSet::from([0]));
    }
    fixture
}

/// Returns the values of all fields whose name is in `fields`.
fn names(response: &ResponseBody, version: i16, fields: &[&str]) -> Vec<String> {
    let tree = response.tree(version);
    let leaves = tree.leaves().into_iter();
    let names = leaves.filter_map(|(path, value)| match value {
        Tree::Text(name) if fields.iter().any(|field| path.ends_with(field)) => Some(name.clone()),
        _ => None,
    });
    names.collect()
}

#[tokio::test]
async fn lists_leave_out_what_a_client_may_not_describe() {
    let fixture = populated_fixture().await;
    let offsets =
        OffsetFetchRequest { group_id: "g".to_owned(), topics: None, ..Default::default() };
    let page = DescribeTopicPartitionsRequest { response_partition_limit: 1, ..Default::default() };
    let internal = [OFFSETS_TOPIC, TRANSACTIONS_TOPIC];
    let requests: [(RequestBody, i16, &str, &[&str], &[&str]); 5] = [
        (
            MetadataRequest { topics: None, ..Default::default() }.into(),
            9,
            "name",
            &["t"],
            &[internal[0], internal[1], "t", "u"],
        ),
        (offsets.into(), 7, "name", &["t"], &["t", "u"]),
        (ListGroupsRequest::default().into(), 4, "groupId", &["g"], &["g", "h"]),
        (ListTransactionsRequest::default().into(), 0, "transactionalId", &["x"], &["x", "y"]),
        // The cursor must not reveal a topic that the client may not see.
        (page.into(), 0, "topicName", &[], &[internal[1]]),
    ];
    for (request, version, field, some, all) in requests {
        for (user, expected) in [("guest", some), ("admin", all)] {
            let response = send(&fixture, user, &request, version).await;
            let mut found = names(&response, version, &[field]);
            found.sort_unstable();
            assert_eq!(found, expected, "{user}: {response:?}");
        }
    }
}

#[tokio::test]
async fn authorized_operations_depend_on_the_client() {
    let fixture = populated_fixture().await;
    let bits = |operations: &[u8]| operations.iter().fold(0, |bits, code| bits | 1 << code);
    let topic =
        metadata_request::MetadataRequestTopic { name: Some("t".to_owned()), ..Default::default() };
    let topic_request = MetadataRequest {
        topics: Some(vec![topic]),
        include_topic_authorized_operations: true,
        ..MetadataRequest::default()
    };
    let group_request = DescribeGroupsRequest {
        groups: vec!["g".to_owned()],
        include_authorized_operations: true,
        ..DescribeGroupsRequest::default()
    };
    let cluster_request = DescribeClusterRequest {
        include_cluster_authorized_operations: true,
        ..DescribeClusterRequest::default()
    };
    let requests: [(RequestBody, i16, &str, &[u8], &[u8]); 3] = [
        (topic_request.into(), 9, "topicAuthorizedOperations", &[8], &[3, 4, 5, 6, 7, 8, 10, 11]),
        (group_request.into(), 5, "authorizedOperations", &[8], &[3, 6, 8, 10, 11]),
        (cluster_request.into(), 1, "clusterAuthorizedOperations", &[], &[5, 7, 8, 9, 10, 11, 12]),
    ];
    for (request, version, field, guest, admin) in requests {
        for (user, operations) in [("guest", guest), ("admin", admin)] {
            let response = send(&fixture, user, &request, version).await.tree(version);
            let leaves = response.leaves().into_iter();
            let found = leaves.filter(|(path, _)| path.ends_with(field)).map(|(_, value)| value);
            let expected = Tree::Integer(bits(operations));
            assert_eq!(found.collect::<Vec<_>>(), [&expected], "{user}: {response:?}");
        }
    }
}

#[tokio::test]
async fn acl_apis_need_an_authorizer() {
    let fixture = Fixture::new();
    let filter = DescribeAclsRequest {
        resource_type_filter: 1,
        pattern_type_filter: 1,
        operation: 1,
        permission_type: 1,
        ..DescribeAclsRequest::default()
    };
    let creation = create_acls_request::AclCreation {
        resource_type: 2,
        resource_pattern_type: 3,
        operation: 3,
        permission_type: 3,
        ..Default::default()
    };
    let created = CreateAclsRequest { creations: vec![creation], ..Default::default() };
    for request in [RequestBody::from(filter), created.into()] {
        let response = send(&fixture, "guest", &request, 3).await;
        let expected = BTreeSet::from([ErrorCode::SecurityDisabled.code()]);
        assert_eq!(codes(&response, 3), expected, "{response:?}");
    }
}
