//! Access to the `ThrottleTimeMs` field of any broker response.

use ottla_wire::messages::ResponseBody;

/// Returns a response's throttle time field, or `None` if it has none.
pub(crate) fn throttle_time_mut(response: &mut ResponseBody) -> Option<&mut i32> {
    use ResponseBody as R;
    Some(match response {
        R::AddOffsetsToTxn(response) => &mut response.throttle_time_ms,
        R::AddPartitionsToTxn(response) => &mut response.throttle_time_ms,
        R::AddRaftVoter(response) => &mut response.throttle_time_ms,
        R::AllocateProducerIds(response) => &mut response.throttle_time_ms,
        R::AlterClientQuotas(response) => &mut response.throttle_time_ms,
        R::AlterConfigs(response) => &mut response.throttle_time_ms,
        R::AlterPartition(response) => &mut response.throttle_time_ms,
        R::AlterPartitionReassignments(response) => &mut response.throttle_time_ms,
        R::AlterReplicaLogDirs(response) => &mut response.throttle_time_ms,
        R::AlterUserScramCredentials(response) => &mut response.throttle_time_ms,
        R::ApiVersions(response) => &mut response.throttle_time_ms,
        R::AlterShareGroupOffsets(response) => &mut response.throttle_time_ms,
        R::AssignReplicasToDirs(response) => &mut response.throttle_time_ms,
        R::BrokerHeartbeat(response) => &mut response.throttle_time_ms,
        R::BrokerRegistration(response) => &mut response.throttle_time_ms,
        R::ConsumerGroupDescribe(response) => &mut response.throttle_time_ms,
        R::ConsumerGroupHeartbeat(response) => &mut response.throttle_time_ms,
        R::ControllerRegistration(response) => &mut response.throttle_time_ms,
        R::CreateAcls(response) => &mut response.throttle_time_ms,
        R::CreateDelegationToken(response) => &mut response.throttle_time_ms,
        R::CreatePartitions(response) => &mut response.throttle_time_ms,
        R::CreateTopics(response) => &mut response.throttle_time_ms,
        R::DeleteAcls(response) => &mut response.throttle_time_ms,
        R::DeleteGroups(response) => &mut response.throttle_time_ms,
        R::DeleteRecords(response) => &mut response.throttle_time_ms,
        R::DeleteShareGroupOffsets(response) => &mut response.throttle_time_ms,
        R::DeleteTopics(response) => &mut response.throttle_time_ms,
        R::DescribeAcls(response) => &mut response.throttle_time_ms,
        R::DescribeClientQuotas(response) => &mut response.throttle_time_ms,
        R::DescribeCluster(response) => &mut response.throttle_time_ms,
        R::DescribeConfigs(response) => &mut response.throttle_time_ms,
        R::DescribeDelegationToken(response) => &mut response.throttle_time_ms,
        R::DescribeGroups(response) => &mut response.throttle_time_ms,
        R::DescribeLogDirs(response) => &mut response.throttle_time_ms,
        R::DescribeProducers(response) => &mut response.throttle_time_ms,
        R::DescribeShareGroupOffsets(response) => &mut response.throttle_time_ms,
        R::DescribeTopicPartitions(response) => &mut response.throttle_time_ms,
        R::DescribeTransactions(response) => &mut response.throttle_time_ms,
        R::DescribeUserScramCredentials(response) => &mut response.throttle_time_ms,
        R::ElectLeaders(response) => &mut response.throttle_time_ms,
        R::EndTxn(response) => &mut response.throttle_time_ms,
        R::ExpireDelegationToken(response) => &mut response.throttle_time_ms,
        R::Fetch(response) => &mut response.throttle_time_ms,
        R::FetchSnapshot(response) => &mut response.throttle_time_ms,
        R::FindCoordinator(response) => &mut response.throttle_time_ms,
        R::GetTelemetrySubscriptions(response) => &mut response.throttle_time_ms,
        R::Heartbeat(response) => &mut response.throttle_time_ms,
        R::IncrementalAlterConfigs(response) => &mut response.throttle_time_ms,
        R::InitProducerId(response) => &mut response.throttle_time_ms,
        R::JoinGroup(response) => &mut response.throttle_time_ms,
        R::LeaveGroup(response) => &mut response.throttle_time_ms,
        R::ListConfigResources(response) => &mut response.throttle_time_ms,
        R::ListGroups(response) => &mut response.throttle_time_ms,
        R::ListOffsets(response) => &mut response.throttle_time_ms,
        R::ListPartitionReassignments(response) => &mut response.throttle_time_ms,
        R::ListTransactions(response) => &mut response.throttle_time_ms,
        R::Metadata(response) => &mut response.throttle_time_ms,
        R::OffsetCommit(response) => &mut response.throttle_time_ms,
        R::OffsetDelete(response) => &mut response.throttle_time_ms,
        R::OffsetFetch(response) => &mut response.throttle_time_ms,
        R::OffsetForLeaderEpoch(response) => &mut response.throttle_time_ms,
        R::Produce(response) => &mut response.throttle_time_ms,
        R::PushTelemetry(response) => &mut response.throttle_time_ms,
        R::RemoveRaftVoter(response) => &mut response.throttle_time_ms,
        R::RenewDelegationToken(response) => &mut response.throttle_time_ms,
        R::ShareAcknowledge(response) => &mut response.throttle_time_ms,
        R::ShareFetch(response) => &mut response.throttle_time_ms,
        R::ShareGroupDescribe(response) => &mut response.throttle_time_ms,
        R::ShareGroupHeartbeat(response) => &mut response.throttle_time_ms,
        R::StreamsGroupDescribe(response) => &mut response.throttle_time_ms,
        R::StreamsGroupHeartbeat(response) => &mut response.throttle_time_ms,
        R::StreamsGroupTopologyDescriptionUpdate(response) => &mut response.throttle_time_ms,
        R::SyncGroup(response) => &mut response.throttle_time_ms,
        R::TxnOffsetCommit(response) => &mut response.throttle_time_ms,
        R::UnregisterBroker(response) => &mut response.throttle_time_ms,
        R::UnregisterController(response) => &mut response.throttle_time_ms,
        R::UpdateFeatures(response) => &mut response.throttle_time_ms,
        R::UpdateRaftVoter(response) => &mut response.throttle_time_ms,
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use ottla_wire::ApiKey;
    use ottla_wire::codec::Reader;

    use super::*;
    use crate::api::BROKER_APIS;

    #[test]
    fn throttle_time_is_found_in_every_response_that_has_it() {
        // These responses have no throttle time field.
        let without = [
            ApiKey::WriteTxnMarkers,
            ApiKey::DescribeQuorum,
            ApiKey::SaslHandshake,
            ApiKey::SaslAuthenticate,
            ApiKey::InitializeShareGroupState,
            ApiKey::ReadShareGroupState,
            ApiKey::WriteShareGroupState,
            ApiKey::DeleteShareGroupState,
            ApiKey::ReadShareGroupStateSummary,
        ];
        for api in BROKER_APIS {
            // An empty list is encoded as 0 in old versions and as 1 in flexible versions.
            let decode = |byte, version| {
                let bytes = bytes::Bytes::from(vec![byte; 256]);
                ResponseBody::decode(*api, &mut Reader::new(&bytes), version).ok()
            };
            let (first, last) = api.versions().into_inner();
            let mut response = decode(0, first)
                .or_else(|| decode(1, first))
                .or_else(|| decode(1, last))
                .unwrap_or_else(|| panic!("cannot decode an empty response for {api}"));
            assert_eq!(throttle_time_mut(&mut response).is_none(), without.contains(api), "{api}");
        }
    }
}
