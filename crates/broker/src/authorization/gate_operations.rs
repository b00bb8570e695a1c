//! The controller APIs that are authorized as a whole by one cluster operation. Performs no I/O.

use ottla_security::acl::Operation;
use ottla_wire::ApiKey;

/// Returns the cluster operation that a controller API requires, or `None` if the API needs no
/// authorization or is authorized per resource.
pub(crate) const fn required_cluster_operation(api: ApiKey) -> Option<Operation> {
    Some(match api {
        // Requests between nodes.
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
        // Any client may send this to a broker, but only administrators may send it to a
        // controller.
        | ApiKey::DescribeCluster => Operation::Alter,
        ApiKey::AlterClientQuotas => Operation::AlterConfigs,
        _ => return None,
    })
}
