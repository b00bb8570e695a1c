//! Builds the requests that brokers send to the controller.

use ottla_controller::Request;
use ottla_ids::{BrokerEpoch, NodeId};
use ottla_metadata::image::VersionRange;
use ottla_metadata::version::SUPPORTED_FEATURES;
use ottla_sim::SimRng;
use ottla_wire::Uuid;
use ottla_wire::messages::broker_registration_request::{Feature, Listener};
use ottla_wire::messages::{BrokerHeartbeatRequest, BrokerRegistrationRequest, RequestBody};

use super::hosts::CLUSTER_ID;

/// A request and its version.
pub type VersionedRequest = (RequestBody, i16);

/// The registering process.
#[derive(Clone, Copy, Debug)]
pub struct Registrant {
    pub broker_id: NodeId,
    pub incarnation_id: Uuid,
    pub directory_id: Uuid,
    /// The previous broker epoch after a clean shutdown, otherwise -1.
    pub previous_epoch: BrokerEpoch,
}

pub fn registration(registrant: Registrant) -> VersionedRequest {
    let feature = |(name, range): &(&str, VersionRange)| Feature {
        name: (*name).to_owned(),
        min_supported_version: range.min,
        max_supported_version: range.max,
        ..Feature::default()
    };
    let listener = Listener { name: "PLAINTEXT".to_owned(), port: 1, ..Listener::default() };
    let request = BrokerRegistrationRequest {
        broker_id: registrant.broker_id.0,
        cluster_id: CLUSTER_ID.to_owned(),
        incarnation_id: registrant.incarnation_id,
        listeners: vec![listener],
        features: SUPPORTED_FEATURES.iter().map(feature).collect(),
        log_dirs: vec![registrant.directory_id],
        previous_broker_epoch: registrant.previous_epoch.0,
        ..BrokerRegistrationRequest::default()
    };
    (request.into(), 4)
}

/// Builds a heartbeat for a broker that has read the metadata up to `metadata_offset`.
pub fn heartbeat(
    broker_id: NodeId,
    epoch: BrokerEpoch,
    metadata_offset: i64,
    want_shut_down: bool,
) -> VersionedRequest {
    let request = BrokerHeartbeatRequest {
        broker_id: broker_id.0,
        broker_epoch: epoch.0,
        current_metadata_offset: metadata_offset,
        want_shut_down,
        ..BrokerHeartbeatRequest::default()
    };
    (request.into(), 1)
}

/// Converts a wire request to a controller request.
pub fn request((body, version): VersionedRequest, rng: &SimRng) -> Request {
    Request::call(body, version, [rng.below(u64::MAX), rng.below(u64::MAX)])
}
