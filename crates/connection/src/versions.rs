//! Version negotiation: ApiVersions, and the newest version that both sides support.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use ottla_wire::api::Request;
use ottla_wire::codec::Reader;
use ottla_wire::messages::{ApiVersionsRequest, ApiVersionsResponse};
use ottla_wire::{ApiKey, ErrorCode, Message};

use crate::error::Error;
use crate::options::ExpectedPeer;

/// The lowest and highest version that a peer supports, by raw API key.
pub type VersionRanges = BTreeMap<i16, (i16, i16)>;

pub(crate) fn ranges(response: &ApiVersionsResponse) -> VersionRanges {
    let range = |api: &ottla_wire::messages::api_versions_response::ApiVersion| {
        (api.api_key, (api.min_version, api.max_version))
    };
    response.api_keys.iter().map(range).collect()
}

/// Returns the highest version of `R` in `requested` that both this crate and the peer at `address`
/// support. Fails with `Error::UnsupportedVersion` if there is none.
pub fn newest_version<R: Request>(
    ranges: &VersionRanges,
    address: &str,
    requested: &RangeInclusive<i16>,
) -> Result<i16, Error> {
    newest_common(ranges, R::API_KEY, &<R as Message>::VERSIONS, address, requested)
}

fn newest_common(
    ranges: &VersionRanges,
    api: ApiKey,
    ours: &RangeInclusive<i16>,
    address: &str,
    requested: &RangeInclusive<i16>,
) -> Result<i16, Error> {
    let unsupported = |detail: String| Error::UnsupportedVersion {
        api: api.name(),
        address: address.to_owned(),
        detail,
    };
    let Some((min, max)) = ranges.get(&api.number()) else {
        return Err(unsupported(String::new()));
    };
    let newest = (*max).min(*ours.end()).min(*requested.end());
    let oldest = (*min).max(*ours.start()).max(*requested.start());
    if newest < oldest {
        let first = requested.start().max(ours.start());
        let last = requested.end().min(ours.end());
        return Err(unsupported(format!(" in versions {first} to {last}, only {min} to {max}")));
    }
    Ok(newest)
}

/// Builds the first request sent on every connection. Since version 5, the peer verifies that it is
/// the expected node.
pub(crate) fn request(expected: Option<&ExpectedPeer>) -> ApiVersionsRequest {
    ApiVersionsRequest {
        client_software_name: "ottla".to_owned(),
        client_software_version: env!("CARGO_PKG_VERSION").to_owned(),
        cluster_id: expected.map(|peer| peer.cluster_id.clone()),
        node_id: expected.map_or(-1, |peer| peer.node_id),
        ..ApiVersionsRequest::default()
    }
}

/// Returns the ApiVersions version to try after the peer rejected version `rejected`.
pub(crate) fn fallback(response: &ApiVersionsResponse, rejected: i16) -> i16 {
    let key = ApiKey::ApiVersions.number();
    let offered = response.api_keys.iter().find(|api| api.api_key == key);
    // Brokers older than 2.4 send an empty list. Always choose a lower version, so that negotiation
    // terminates.
    offered.map_or(0, |api| api.max_version.clamp(0, rejected - 1))
}

/// Returns the version that an ApiVersions response is encoded in. A peer that does not support the
/// requested version responds with version 0, which starts with the error code.
pub(crate) fn response_version(reader: &Reader<'_>, requested: i16) -> i16 {
    match reader.clone().i16() {
        Ok(code) if code == ErrorCode::UnsupportedVersion.code() => 0,
        _ => requested,
    }
}

#[cfg(test)]
mod tests {
    use ottla_wire::messages::MetadataRequest;

    use super::*;

    #[test]
    fn newest_common_version_is_chosen() {
        let ours = <MetadataRequest as Message>::VERSIONS;
        let end = *ours.end();
        // the peer's range, wanted range, chosen
        let cases = [
            (Some((0, 99)), 0..=i16::MAX, Some(end)),
            (Some((0, 9)), 0..=i16::MAX, Some(9)),
            (Some((0, 9)), 0..=4, Some(4)),
            (Some((0, 9)), 10..=i16::MAX, None),
            (Some((90, 99)), 0..=i16::MAX, None),
            (None, 0..=i16::MAX, None),
        ];
        for (peer, requested, chosen) in cases {
            let ranges = peer.map(|range| (ApiKey::Metadata.number(), range)).into_iter().collect();
            let found = newest_version::<MetadataRequest>(&ranges, "b:1", &requested).ok();
            assert_eq!(found, chosen, "{peer:?} {requested:?}");
        }
    }
}
