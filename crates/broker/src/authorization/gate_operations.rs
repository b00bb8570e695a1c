//! Pure. The APIs of a controller that a client may use as a whole or not at all.

use ottla_security::acl::Operation;
use ottla_wire::ApiKey;

/// The operation on the cluster that a request to a controller needs. `None` for APIs that are open to all, and for
/// those whose resources are checked one by one.
pub(crate) const fn needed_on_cluster(api: ApiKey) -> Option<Operation> {
    Some(match api {
        // The requests of nodes.
        ApiKey::Fetch
        | ApiKey::FetchSnapshot
        | ApiKey::Vote
        | ApiKey::BeginQuorumEpoch
        | ApiKey::EndQuorumEpoch
        | ApiKey::UpdateRaftVoter
        | ApiKey::AlterPartition
        | ApiKey::BrokerRegistration
        | ApiKey::BrokerHeartbeat
        | ApiKey::AllocateProducerIds
        | ApiKey::ControllerRegistration
        | ApiKey::AssignReplicasToDirs
        | ApiKey::Envelope => Operation::ClusterAction,
        ApiKey::DescribeAcls | ApiKey::DescribeQuorum | ApiKey::ListPartitionReassignments => {
            Operation::Describe
        }
        ApiKey::CreateAcls
        | ApiKey::DeleteAcls
        | ApiKey::AlterUserScramCredentials
        | ApiKey::ElectLeaders
        | ApiKey::AlterPartitionReassignments
        | ApiKey::UpdateFeatures
        | ApiKey::UnregisterBroker
        | ApiKey::UnregisterController
        | ApiKey::AddRaftVoter
        | ApiKey::RemoveRaftVoter
        // A broker describes the cluster to every client, a controller only to administrators.
        | ApiKey::DescribeCluster => Operation::Alter,
        ApiKey::AlterClientQuotas => Operation::AlterConfigs,
        _ => return None,
    })
}
