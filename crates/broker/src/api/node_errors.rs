//! Error responses to the requests that nodes send to controllers. All use a top-level error code.
//! Performs no I/O.

use ottla_wire::messages::{
    AllocateProducerIdsResponse, AlterPartitionResponse, AssignReplicasToDirsResponse,
    BeginQuorumEpochResponse, BrokerHeartbeatResponse, BrokerRegistrationResponse,
    ControllerRegistrationResponse, EndQuorumEpochResponse, EnvelopeResponse, FetchResponse,
    FetchSnapshotResponse, ResponseBody, UpdateRaftVoterResponse, VoteResponse,
};
use ottla_wire::{ApiKey, ErrorCode};

/// Builds an error response. Returns `None` if `api` is not used between nodes.
#[must_use]
pub fn node_error(api: ApiKey, code: ErrorCode) -> Option<ResponseBody> {
    let error_code = code.code();
    Some(match api {
        ApiKey::Fetch => FetchResponse { error_code, ..Default::default() }.into(),
        ApiKey::FetchSnapshot => FetchSnapshotResponse { error_code, ..Default::default() }.into(),
        ApiKey::Vote => VoteResponse { error_code, ..Default::default() }.into(),
        ApiKey::BeginQuorumEpoch => {
            BeginQuorumEpochResponse { error_code, ..Default::default() }.into()
        }
        ApiKey::EndQuorumEpoch => {
            EndQuorumEpochResponse { error_code, ..Default::default() }.into()
        }
        ApiKey::UpdateRaftVoter => {
            UpdateRaftVoterResponse { error_code, ..Default::default() }.into()
        }
        ApiKey::BrokerRegistration => {
            BrokerRegistrationResponse { error_code, ..Default::default() }.into()
        }
        ApiKey::BrokerHeartbeat => {
            BrokerHeartbeatResponse { error_code, ..Default::default() }.into()
        }
        ApiKey::AlterPartition => {
            AlterPartitionResponse { error_code, ..Default::default() }.into()
        }
        ApiKey::AssignReplicasToDirs => {
            AssignReplicasToDirsResponse { error_code, ..Default::default() }.into()
        }
        ApiKey::AllocateProducerIds => {
            AllocateProducerIdsResponse { error_code, ..Default::default() }.into()
        }
        ApiKey::ControllerRegistration => {
            ControllerRegistrationResponse { error_code, ..Default::default() }.into()
        }
        ApiKey::Envelope => EnvelopeResponse { error_code, ..Default::default() }.into(),
        _ => return None,
    })
}
