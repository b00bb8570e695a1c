//! ApiVersions.
//!
//! A request with an unsupported version gets a version 0 response with the supported range
//! (KIP-511).
//!
//! - v3: client software name and version; features
//! - v5: cluster ID and node ID checks (KIP-1242)

use std::ops::RangeInclusive;

use ottla_ids::NodeId;
use ottla_metadata::MetadataImage;
use ottla_metadata::version::{KRAFT_VERSION, SUPPORTED_FEATURES};
use ottla_wire::messages::api_versions_response::{
    ApiVersion, FinalizedFeatureKey, SupportedFeatureKey,
};
use ottla_wire::messages::{ApiVersionsRequest, ApiVersionsResponse};
use ottla_wire::{ApiKey, ErrorCode};

use crate::api::{BROKER_APIS, CONTROLLER_APIS, FORWARDED_APIS, is_api_enabled};
use crate::broker::Broker;
use crate::request::{ClientSoftware, RequestContext};

/// The node ID sent by a client that does not specify a node.
const NO_NODE: i32 = -1;

pub(crate) fn api_versions(
    broker: &Broker,
    context: &RequestContext,
    request: &ApiVersionsRequest,
) -> ApiVersionsResponse {
    if context.version >= 3 && !is_valid_software(request) || !has_both_ids_or_neither(request) {
        return error_response(ErrorCode::InvalidRequest);
    }
    if is_misrouted(broker, request) {
        return error_response(ErrorCode::RebootstrapRequired);
    }
    if context.version >= 3 && broker.client_metrics.has_exporter() {
        let name = &request.client_software_name;
        let version = &request.client_software_version;
        context.connection.software.get_or_init(|| ClientSoftware::new(name, version));
    }
    let apis: Vec<ApiKey> =
        BROKER_APIS.iter().copied().filter(|api| is_api_enabled(broker, *api)).collect();
    let mut ranges = api_ranges(&apis, |api| versions(broker, api));
    if let Some(controller) = broker.controller.remote_versions() {
        ranges.retain_mut(|api| intersect_versions(api, &controller.api_keys));
    }
    build_response(&broker.image(), context.version, ranges)
}

/// Intersects the version range of a forwarded API with the controller's range. Returns false if
/// the ranges do not overlap.
fn intersect_versions(api: &mut ApiVersion, controller_versions: &[ApiVersion]) -> bool {
    if !FORWARDED_APIS.iter().any(|forwarded| forwarded.number() == api.api_key) {
        return true;
    }
    let Some(known) = controller_versions.iter().find(|known| known.api_key == api.api_key) else {
        return false;
    };
    api.min_version = api.min_version.max(known.min_version);
    api.max_version = api.max_version.min(known.max_version);
    api.min_version <= api.max_version
}

/// Builds the response for a controller listener. `has_unstable` is the value of
/// `unstable.api.versions.enable`.
#[must_use]
pub fn controller_api_versions(
    image: &MetadataImage,
    version: i16,
    has_unstable: bool,
) -> ApiVersionsResponse {
    let versions = |api: ApiKey| if has_unstable { api.versions() } else { api.stable_versions() };
    build_response(image, version, api_ranges(CONTROLLER_APIS, versions))
}

fn build_response(
    image: &MetadataImage,
    version: i16,
    api_keys: Vec<ApiVersion>,
) -> ApiVersionsResponse {
    let finalized = |(name, level): (&str, i16)| FinalizedFeatureKey {
        name: name.to_owned(),
        max_version_level: level,
        min_version_level: level,
        ..FinalizedFeatureKey::default()
    };
    let levels = image
        .features
        .iter()
        .map(|(name, level)| (name.as_str(), *level))
        .chain([(KRAFT_VERSION, image.kraft_version)]);
    ApiVersionsResponse {
        api_keys,
        supported_features: supported_features(version),
        finalized_features_epoch: image.provenance.offset,
        finalized_features: levels.filter(|(_, level)| *level > 0).map(finalized).collect(),
        ..ApiVersionsResponse::default()
    }
}

/// Builds the version 0 response sent for an unsupported version. It lists only the ApiVersions
/// range.
pub(crate) fn unsupported() -> ApiVersionsResponse {
    ApiVersionsResponse {
        error_code: ErrorCode::UnsupportedVersion.code(),
        api_keys: api_ranges(&[ApiKey::ApiVersions], ApiKey::stable_versions),
        ..ApiVersionsResponse::default()
    }
}

fn error_response(code: ErrorCode) -> ApiVersionsResponse {
    ApiVersionsResponse { error_code: code.code(), ..ApiVersionsResponse::default() }
}

/// Returns the supported versions of an API. Unstable versions require
/// `unstable.api.versions.enable`.
pub(crate) fn versions(broker: &Broker, api: ApiKey) -> RangeInclusive<i16> {
    if broker.settings().unstable_versions { api.versions() } else { api.stable_versions() }
}

fn api_ranges(
    apis: &[ApiKey],
    versions: impl Fn(ApiKey) -> RangeInclusive<i16>,
) -> Vec<ApiVersion> {
    apis.iter()
        .map(|api| {
            let versions = advertised(*api, versions(*api));
            ApiVersion {
                api_key: api.number(),
                min_version: *versions.start(),
                max_version: *versions.end(),
                ..ApiVersion::default()
            }
        })
        .collect()
}

/// Advertises Produce from version 0 even though the oldest supported version is 3. Older
/// librdkafka releases otherwise refuse to produce (KAFKA-18659).
fn advertised(api: ApiKey, versions: RangeInclusive<i16>) -> RangeInclusive<i16> {
    if api == ApiKey::Produce { 0..=*versions.end() } else { versions }
}

/// Returns the supported features. Before version 4, clients cannot parse a range that starts at 0
/// (KAFKA-17011).
fn supported_features(version: i16) -> Vec<SupportedFeatureKey> {
    SUPPORTED_FEATURES
        .iter()
        .filter(|(_, range)| version >= 4 || range.min > 0)
        .map(|(name, range)| SupportedFeatureKey {
            name: (*name).to_owned(),
            min_version: range.min,
            max_version: range.max,
            ..SupportedFeatureKey::default()
        })
        .collect()
}

/// Checks that the software name and version contain only letters, digits, `-` and `.`, and start
/// and end with a letter or digit.
fn is_valid_software(request: &ApiVersionsRequest) -> bool {
    [&request.client_software_name, &request.client_software_version].into_iter().all(|text| {
        let inner = text.chars().all(|c| c.is_ascii_alphanumeric() || c == '-' || c == '.');
        let ends = text.starts_with(|c: char| c.is_ascii_alphanumeric())
            && text.ends_with(|c: char| c.is_ascii_alphanumeric());
        inner && ends
    })
}

/// Checks that the client specified both a cluster ID and a node ID, or neither (KIP-1242).
fn has_both_ids_or_neither(request: &ApiVersionsRequest) -> bool {
    request.cluster_id.is_some() == (request.node_id != NO_NODE)
}

/// Returns true if the client intended to reach a different cluster or node.
fn is_misrouted(broker: &Broker, request: &ApiVersionsRequest) -> bool {
    request.cluster_id.as_ref().is_some_and(|cluster_id| {
        *cluster_id != broker.cluster_id || NodeId(request.node_id) != broker.node_id
    })
}

#[cfg(test)]
mod tests {
    use crate::fixture::{BROKER, Fixture, context};

    use super::*;

    #[test]
    fn forwarded_apis_advertise_the_common_versions() {
        let range = |api: ApiKey, min_version, max_version| ApiVersion {
            api_key: api.number(),
            min_version,
            max_version,
            ..ApiVersion::default()
        };
        let controller = [range(ApiKey::CreateTopics, 2, 5), range(ApiKey::DeleteTopics, 7, 8)];
        let mut own = vec![
            range(ApiKey::Fetch, 4, 18),
            range(ApiKey::CreateTopics, 2, 7),
            range(ApiKey::DeleteTopics, 1, 6),
            range(ApiKey::UnregisterController, 0, 0),
        ];
        own.retain_mut(|api| intersect_versions(api, &controller));
        assert_eq!(own, [range(ApiKey::Fetch, 4, 18), range(ApiKey::CreateTopics, 2, 5)]);
    }

    #[tokio::test]
    async fn cluster_and_node_are_checked_together() {
        let fixture = Fixture::new();
        for (cluster_id, node_id, expected) in [
            (None, NO_NODE, ErrorCode::None),
            (Some("cluster"), BROKER, ErrorCode::None),
            (Some("cluster"), BROKER + 1, ErrorCode::RebootstrapRequired),
            (Some("other"), BROKER, ErrorCode::RebootstrapRequired),
            (Some("cluster"), NO_NODE, ErrorCode::InvalidRequest),
            (Some("other"), NO_NODE, ErrorCode::InvalidRequest),
            (None, BROKER, ErrorCode::InvalidRequest),
            (None, BROKER + 1, ErrorCode::InvalidRequest),
        ] {
            let request = ApiVersionsRequest {
                client_software_name: "test".to_owned(),
                client_software_version: "1".to_owned(),
                cluster_id: cluster_id.map(str::to_owned),
                node_id,
                ..ApiVersionsRequest::default()
            };
            let response = api_versions(&fixture.broker, &context(5), &request);
            assert_eq!(response.error_code, expected.code(), "{cluster_id:?} {node_id}");
        }
    }
}
