//! Tests for Metadata, DescribeTopicPartitions, FindCoordinator and OffsetDelete with missing and
//! duplicate names. The expected responses come from Apache Kafka 4.3.1.

use ottla_wire::messages::describe_topic_partitions_request::{Cursor, TopicRequest};
use ottla_wire::messages::metadata_request::MetadataRequestTopic;
use ottla_wire::messages::offset_delete_request::{
    OffsetDeleteRequestPartition, OffsetDeleteRequestTopic,
};
use ottla_wire::messages::{
    DescribeTopicPartitionsRequest, FindCoordinatorRequest, MetadataRequest, OffsetDeleteRequest,
};
use ottla_wire::{ErrorCode, Uuid};

use super::describe_topic_partitions::describe_topic_partitions;
use super::find_coordinator::find_coordinator;
use super::metadata::metadata;
use crate::api::groups::offset_delete::take_unknown;
use crate::fixture::{Fixture, context};

fn named(names: &[&str]) -> MetadataRequest {
    let topic = |name: &&str| MetadataRequestTopic {
        name: Some((*name).to_owned()),
        ..MetadataRequestTopic::default()
    };
    MetadataRequest {
        topics: Some(names.iter().map(topic).collect()),
        allow_auto_topic_creation: false,
        ..MetadataRequest::default()
    }
}

#[tokio::test]
async fn repeated_topics_are_described_once() {
    let mut fixture = Fixture::new();
    fixture.create("a", 1, &[]);
    let response = metadata(&fixture.broker, &context(9), named(&["a", "b", "a", "b"])).await;
    let topics: Vec<_> = response.topics.iter().map(|topic| topic.name.as_deref()).collect();
    assert_eq!(topics, [Some("a"), Some("b")]);
}

#[tokio::test]
async fn unknown_topics_have_authorized_operations() {
    let fixture = Fixture::new();
    let request =
        MetadataRequest { include_topic_authorized_operations: true, ..named(&["no-such-topic"]) };
    let response = metadata(&fixture.broker, &context(9), request).await;
    assert_eq!(response.topics[0].topic_authorized_operations, 0b1101_1111_1000);
}

#[tokio::test]
async fn topic_ids_are_rejected_before_version_12() {
    let mut fixture = Fixture::new();
    let topic_id = fixture.create("a", 1, &[]);
    let mut request = named(&["a"]);
    request.topics.get_or_insert_default()[0].topic_id = topic_id;
    let response = metadata(&fixture.broker, &context(11), request).await;
    assert_eq!(response.topics[0].error_code, ErrorCode::InvalidRequest.code());
    assert!(response.brokers.is_empty());
    assert_eq!((response.cluster_id, response.controller_id), (None, -1));
}

#[tokio::test]
async fn invalid_cursors_reject_every_topic() {
    let mut fixture = Fixture::new();
    fixture.create("a", 2, &[]);
    let describe = |topic_name: &str, partition_index| {
        let topics = ["a", "b"]
            .map(|name| TopicRequest { name: name.to_owned(), ..TopicRequest::default() });
        let request = DescribeTopicPartitionsRequest {
            topics: topics.to_vec(),
            cursor: Some(Cursor {
                topic_name: topic_name.to_owned(),
                partition_index,
                ..Cursor::default()
            }),
            ..DescribeTopicPartitionsRequest::default()
        };
        let response = describe_topic_partitions(&fixture.broker, &context(0), &request);
        response.topics.iter().map(|topic| topic.error_code).collect::<Vec<_>>()
    };
    let invalid = ErrorCode::InvalidRequest.code();
    assert_eq!(describe("a", -1), [invalid, invalid]);
    assert_eq!(describe("aa", 0), [invalid, invalid]);
    assert_eq!(describe("b", 0), [ErrorCode::UnknownTopicOrPartition.code()]);
}

#[tokio::test]
async fn keys_of_share_coordinators_are_checked() {
    let fixture = Fixture::new();
    let cases = [
        ("g:AAAAAAAAAAAAAAAAAAAAAQ:0", 6, ErrorCode::CoordinatorNotAvailable),
        ("g:AAAAAAAAAAAAAAAAAAAAAQ:0", 5, ErrorCode::InvalidRequest),
        ("g:AAAAAAAAAAAAAAAAAAAAAQ", 6, ErrorCode::InvalidRequest),
        ("g:x:0", 6, ErrorCode::InvalidRequest),
        ("t", 6, ErrorCode::InvalidRequest),
        ("", 6, ErrorCode::InvalidRequest),
    ];
    for (key, version, expected) in cases {
        let request = FindCoordinatorRequest {
            key_type: 2,
            coordinator_keys: vec![key.to_owned()],
            ..FindCoordinatorRequest::default()
        };
        let response = find_coordinator(&fixture.broker, &context(version), request).await;
        let found = &response.coordinators[0];
        assert_eq!(found.error_code, expected.code(), "{key}, version {version}");
        assert_eq!(found.error_message.as_deref(), Some(""), "{key}, version {version}");
    }
}

#[tokio::test]
async fn offsets_of_unknown_partitions_are_not_deleted() {
    let mut fixture = Fixture::new();
    assert_ne!(fixture.create("a", 1, &[]), Uuid::ZERO);
    let topic = |name: &str, partitions: &[i32]| OffsetDeleteRequestTopic {
        name: name.to_owned(),
        partitions: partitions
            .iter()
            .map(|index| OffsetDeleteRequestPartition { partition_index: *index })
            .collect(),
    };
    let mut request = OffsetDeleteRequest {
        group_id: "g".to_owned(),
        topics: vec![topic("a", &[0, 7]), topic("b", &[0])],
    };
    let unknown = take_unknown(&fixture.broker.image(), &mut request, |_| true);
    assert_eq!(request.topics, [topic("a", &[0])]);
    let results: Vec<_> = unknown
        .iter()
        .flat_map(|topic| {
            topic.partitions.iter().map(|entry| (topic.name.as_str(), entry.error_code))
        })
        .collect();
    let code = ErrorCode::UnknownTopicOrPartition.code();
    assert_eq!(results, [("a", code), ("b", code)]);
}
