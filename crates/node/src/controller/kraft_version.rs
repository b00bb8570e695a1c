//! Extracts a `kraft.version` upgrade from an UpdateFeatures request. Raft stores this feature in
//! its control records, while the controller state machine manages all other features. Performs no
//! I/O.

use ottla_controller::{Request, RequestBody, Response};
use ottla_metadata::version::KRAFT_VERSION;
use ottla_wire::ErrorCode;
use ottla_wire::messages::update_features_request::FeatureUpdateKey;
use ottla_wire::messages::{RequestBody as WireRequest, UpdateFeaturesResponse};

/// The level required for a dynamic quorum (KIP-853), which is also the highest level.
const DYNAMIC_QUORUM_LEVEL: i16 = 1;

/// `FeatureUpdate.UpgradeType` code.
const UPGRADE: i8 = 1;

/// A requested `kraft.version` upgrade.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Upgrade {
    pub level: i16,
    pub is_validate_only: bool,
}

/// Removes the upgrade from the request and returns it. Any other change to `kraft.version` is left
/// for the state machine to reject.
pub(crate) fn take_upgrade(request: &mut Request, current: i16) -> Option<Upgrade> {
    let RequestBody::Call { body: WireRequest::UpdateFeatures(requested), .. } = &mut request.body
    else {
        return None;
    };
    let is_upgrade = |update: &FeatureUpdateKey| {
        update.feature == KRAFT_VERSION
            && current < DYNAMIC_QUORUM_LEVEL
            && update.max_version_level == DYNAMIC_QUORUM_LEVEL
            && update.upgrade_type == UPGRADE
            && !update.allow_downgrade
    };
    let at = requested.feature_updates.iter().position(is_upgrade)?;
    let level = requested.feature_updates.remove(at).max_version_level;
    Some(Upgrade { level, is_validate_only: requested.validate_only })
}

/// Builds the response for an upgrade that the quorum cannot perform.
pub(crate) fn error_response(reason: &str) -> Response {
    let response = UpdateFeaturesResponse {
        error_code: ErrorCode::InvalidUpdateVersion.code(),
        error_message: Some(format!(
            "The update failed for all features since the following feature had an error: {reason}"
        )),
        ..UpdateFeaturesResponse::default()
    };
    Response::Body(response.into())
}

#[cfg(test)]
mod tests {
    use ottla_wire::messages::UpdateFeaturesRequest;

    use super::*;

    #[test]
    fn upgrade_is_taken_and_other_features_stay() {
        let update = |feature: &str, level| FeatureUpdateKey {
            feature: feature.to_owned(),
            max_version_level: level,
            ..FeatureUpdateKey::default()
        };
        let request = |level| {
            let updates = vec![update("group.version", 1), update(KRAFT_VERSION, level)];
            let request = UpdateFeaturesRequest { feature_updates: updates, ..Default::default() };
            Request::call(request, 2, [0, 0])
        };
        let names = |request: Request| match request.body {
            RequestBody::Call { body: WireRequest::UpdateFeatures(left), .. } => {
                left.feature_updates.into_iter().map(|update| update.feature).collect::<Vec<_>>()
            }
            other => panic!("{other:?}"),
        };
        let mut requested = request(1);
        let upgrade = Upgrade { level: 1, is_validate_only: false };
        assert_eq!(take_upgrade(&mut requested, 0), Some(upgrade));
        assert_eq!(names(requested), ["group.version"]);
        for (level, current) in [(1, 1), (0, 1), (9, 0)] {
            let mut requested = request(level);
            assert_eq!(take_upgrade(&mut requested, current), None);
            assert_eq!(names(requested).len(), 2);
        }
    }
}
