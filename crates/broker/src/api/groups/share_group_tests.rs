//! Tests for the broker's checks on share group requests: the feature level, member IDs and error
//! responses.

use ottla_metadata::version::SHARE_VERSION;
use ottla_wire::ErrorCode;
use ottla_wire::messages::{
    DeleteGroupsRequest, DescribeShareGroupOffsetsRequest, FeatureLevelRecord, MetadataRecord,
    ShareGroupDescribeRequest, ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse,
    describe_share_group_offsets_request::{
        DescribeShareGroupOffsetsRequestGroup, DescribeShareGroupOffsetsRequestTopic,
    },
};

use super::{
    delete_groups, describe_share_group_offsets, share_group_describe, share_group_heartbeat,
};
use crate::fixture::{Fixture, context};
use crate::internal_topics::OFFSETS_TOPIC;

async fn heartbeat(fixture: &Fixture, member_id: &str, epoch: i32) -> ShareGroupHeartbeatResponse {
    let request = ShareGroupHeartbeatRequest {
        group_id: "g".to_owned(),
        member_id: member_id.to_owned(),
        member_epoch: epoch,
        subscribed_topic_names: Some(vec!["t".to_owned()]),
        ..ShareGroupHeartbeatRequest::default()
    };
    loop {
        let response = share_group_heartbeat(&fixture.broker, &context(1), request.clone()).await;
        // The coordinator may still be loading.
        if response.error_code != ErrorCode::CoordinatorLoadInProgress.code() {
            return response;
        }
        tokio::task::yield_now().await;
    }
}

#[tokio::test]
async fn share_groups_require_their_feature() {
    let mut fixture = Fixture::new();
    fixture.create("t", 1, &[]);
    fixture.create(OFFSETS_TOPIC, 1, &[]);
    let rejected = heartbeat(&fixture, "m", 0).await;
    assert_eq!(rejected.error_code, ErrorCode::UnsupportedVersion.code());
    fixture.apply([MetadataRecord::FeatureLevel(FeatureLevelRecord {
        name: SHARE_VERSION.to_owned(),
        feature_level: 1,
        ..FeatureLevelRecord::default()
    })]);
    let too_long = heartbeat(&fixture, &"m".repeat(37), 0).await;
    assert_eq!(too_long.error_code, ErrorCode::InvalidRequest.code());
    assert_eq!(too_long.error_message, None);
    let joined = heartbeat(&fixture, "m", 0).await;
    assert_eq!((joined.error_code, joined.member_epoch), (0, 2), "{:?}", joined.error_message);
    let groups = vec!["g".to_owned()];
    let request = ShareGroupDescribeRequest { group_ids: groups.clone(), ..Default::default() };
    let described = share_group_describe(&fixture.broker, &context(1), request).await;
    assert_eq!(described.groups[0].members[0].member_id, "m");
    let group = DescribeShareGroupOffsetsRequestGroup {
        group_id: "g".to_owned(),
        topics: None,
        ..DescribeShareGroupOffsetsRequestGroup::default()
    };
    let request = DescribeShareGroupOffsetsRequest { groups: vec![group], ..Default::default() };
    let offsets = describe_share_group_offsets(&fixture.broker, &context(1), request).await;
    assert_eq!((offsets.groups[0].error_code, offsets.groups[0].topics.len()), (0, 0));
    let request = DeleteGroupsRequest { groups_names: groups, ..Default::default() };
    let deleted = delete_groups(&fixture.broker, &context(2), request).await;
    assert_eq!(deleted.results[0].error_code, ErrorCode::NonEmptyGroup.code());
}

/// The fixture's controller does not create the share state topic.
#[tokio::test(start_paused = true)]
async fn unavailable_share_coordinator_is_an_error_and_not_a_missing_offset() {
    let mut fixture = Fixture::new();
    fixture.create("t", 1, &[]);
    fixture.apply([MetadataRecord::FeatureLevel(FeatureLevelRecord {
        name: SHARE_VERSION.to_owned(),
        feature_level: 1,
        ..FeatureLevelRecord::default()
    })]);
    let topic = DescribeShareGroupOffsetsRequestTopic {
        topic_name: "t".to_owned(),
        partitions: vec![0],
        ..Default::default()
    };
    let group = DescribeShareGroupOffsetsRequestGroup {
        group_id: "g".to_owned(),
        topics: Some(vec![topic]),
        ..Default::default()
    };
    let request = DescribeShareGroupOffsetsRequest { groups: vec![group], ..Default::default() };
    let response = describe_share_group_offsets(&fixture.broker, &context(1), request).await;
    let partition = &response.groups[0].topics[0].partitions[0];
    assert_eq!(partition.error_code, ErrorCode::CoordinatorNotAvailable.code());
}
