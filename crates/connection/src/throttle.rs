//! Extracts throttle times from responses (KIP-219).

use std::any::Any;
use std::time::Duration;

use ottla_wire::messages::*;

/// Returns the response's throttle time if the response is one of these types.
macro_rules! throttle_time_of {
    ($response:expr; $($kind:ident),* $(,)?) => {
        $(if let Some(response) = $response.downcast_ref::<$kind>() {
            return Duration::from_millis(response.throttle_time_ms.max(0).unsigned_abs().into());
        })*
    };
}

/// Returns how long to wait before sending another request. With the API versions of brokers from
/// 2.1 onward, the client does the waiting. With older versions, the broker delayed the response
/// instead.
pub(crate) fn throttle_time(response: &dyn Any) -> Duration {
    throttle_time_of!(response;
        AddOffsetsToTxnResponse,
        AddPartitionsToTxnResponse,
        AddRaftVoterResponse,
        AllocateProducerIdsResponse,
        AlterClientQuotasResponse,
        AlterConfigsResponse,
        AlterPartitionReassignmentsResponse,
        AlterPartitionResponse,
        AlterReplicaLogDirsResponse,
        AlterShareGroupOffsetsResponse,
        AlterUserScramCredentialsResponse,
        ApiVersionsResponse,
        AssignReplicasToDirsResponse,
        BrokerHeartbeatResponse,
        BrokerRegistrationResponse,
        ConsumerGroupDescribeResponse,
        ConsumerGroupHeartbeatResponse,
        ControllerRegistrationResponse,
        CreateAclsResponse,
        CreateDelegationTokenResponse,
        CreatePartitionsResponse,
        CreateTopicsResponse,
        DeleteAclsResponse,
        DeleteGroupsResponse,
        DeleteRecordsResponse,
        DeleteShareGroupOffsetsResponse,
        DeleteTopicsResponse,
        DescribeAclsResponse,
        DescribeClientQuotasResponse,
        DescribeClusterResponse,
        DescribeConfigsResponse,
        DescribeDelegationTokenResponse,
        DescribeGroupsResponse,
        DescribeLogDirsResponse,
        DescribeProducersResponse,
        DescribeShareGroupOffsetsResponse,
        DescribeTopicPartitionsResponse,
        DescribeTransactionsResponse,
        DescribeUserScramCredentialsResponse,
        ElectLeadersResponse,
        EndTxnResponse,
        ExpireDelegationTokenResponse,
        FetchResponse,
        FetchSnapshotResponse,
        FindCoordinatorResponse,
        GetTelemetrySubscriptionsResponse,
        HeartbeatResponse,
        IncrementalAlterConfigsResponse,
        InitProducerIdResponse,
        JoinGroupResponse,
        LeaveGroupResponse,
        ListConfigResourcesResponse,
        ListGroupsResponse,
        ListOffsetsResponse,
        ListPartitionReassignmentsResponse,
        ListTransactionsResponse,
        MetadataResponse,
        OffsetCommitResponse,
        OffsetDeleteResponse,
        OffsetFetchResponse,
        OffsetForLeaderEpochResponse,
        ProduceResponse,
        PushTelemetryResponse,
        RemoveRaftVoterResponse,
        RenewDelegationTokenResponse,
        ShareAcknowledgeResponse,
        ShareFetchResponse,
        ShareGroupDescribeResponse,
        ShareGroupHeartbeatResponse,
        StreamsGroupDescribeResponse,
        StreamsGroupHeartbeatResponse,
        StreamsGroupTopologyDescriptionUpdateResponse,
        SyncGroupResponse,
        TxnOffsetCommitResponse,
        UnregisterBrokerResponse,
        UnregisterControllerResponse,
        UpdateFeaturesResponse,
        UpdateRaftVoterResponse,
    );
    Duration::ZERO
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_response_with_a_throttle_time_is_listed() {
        let messages = concat!(env!("CARGO_MANIFEST_DIR"), "/../wire/src/messages");
        let listed = include_str!("throttle.rs");
        for entry in std::fs::read_dir(messages).expect("the messages") {
            let text =
                std::fs::read_to_string(entry.expect("a file").path()).expect("the file's text");
            let name =
                text.lines().find_map(|line| line.strip_prefix("pub struct ")?.strip_suffix(" {"));
            let name = name.filter(|name| name.ends_with("Response"));
            let Some(name) = name.filter(|_| text.contains("\n    pub throttle_time_ms: i32"))
            else {
                continue;
            };
            assert!(listed.contains(&format!(" {name},")), "{name}");
        }
    }

    #[test]
    fn throttle_time_is_read_and_negative_ones_are_none() {
        let response = |throttle_time_ms| HeartbeatResponse {
            throttle_time_ms,
            ..HeartbeatResponse::default()
        };
        assert_eq!(throttle_time(&response(7)), Duration::from_millis(7));
        assert_eq!(throttle_time(&response(-7)), Duration::ZERO);
        assert_eq!(throttle_time(&SaslHandshakeResponse::default()), Duration::ZERO);
    }
}
