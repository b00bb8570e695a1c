//! Describing and updating feature levels.

use ottla_wire::messages::update_features_request::FeatureUpdateKey;
use ottla_wire::messages::{ApiVersionsRequest, UpdateFeaturesRequest, UpdateFeaturesResponse};

use super::Admin;
use crate::cluster::Target;
use crate::error::{ApiError, Error, PerItem};

/// The cluster's features, sorted by name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FeatureMetadata {
    /// The finalized levels, which are in effect cluster-wide.
    pub finalized: Vec<(String, FeatureRange)>,
    /// The epoch of the finalized levels, if known.
    pub finalized_epoch: Option<i64>,
    /// The levels supported by the broker that responded.
    pub supported: Vec<(String, FeatureRange)>,
}

/// A range of levels.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FeatureRange {
    /// The lowest level, inclusive.
    pub min: i16,
    /// The highest level, inclusive.
    pub max: i16,
}

/// Permitted direction of a level change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FeatureUpgrade {
    /// Raise the level.
    Upgrade,
    /// Lower the level, unless metadata would be lost.
    SafeDowngrade,
    /// Lower the level, even if that loses metadata which the lower level cannot represent.
    UnsafeDowngrade,
}

/// A change to a feature's level.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FeatureUpdate {
    /// The feature name.
    pub feature: String,
    /// The new level; 0 removes the feature.
    pub level: i16,
    /// The permitted direction.
    pub upgrade: FeatureUpgrade,
}

impl Admin {
    /// Returns the cluster's features as reported by `broker`, or by any broker if it is `None`.
    pub async fn describe_features(&self, broker: Option<i32>) -> Result<FeatureMetadata, Error> {
        let request = ApiVersionsRequest {
            client_software_name: "ottla".to_owned(),
            client_software_version: env!("CARGO_PKG_VERSION").to_owned(),
            ..ApiVersionsRequest::default()
        };
        let target = broker.map_or(Target::Any, Target::Node);
        let response = self.cluster().send(&target, &request).await?;
        ApiError::check(response.error_code, None)?;
        let finalized = response.finalized_features.into_iter().map(|feature| {
            let range =
                FeatureRange { min: feature.min_version_level, max: feature.max_version_level };
            (feature.name, range)
        });
        let supported = response.supported_features.into_iter().map(|feature| {
            (feature.name, FeatureRange { min: feature.min_version, max: feature.max_version })
        });
        let mut features = FeatureMetadata {
            finalized: finalized.collect(),
            finalized_epoch: Some(response.finalized_features_epoch).filter(|epoch| *epoch >= 0),
            supported: supported.collect(),
        };
        features.finalized.sort_by(|left, right| left.0.cmp(&right.0));
        features.supported.sort_by(|left, right| left.0.cmp(&right.0));
        Ok(features)
    }

    /// Changes feature levels.
    pub async fn update_features(
        &self,
        updates: &[FeatureUpdate],
        validate_only: bool,
    ) -> Result<PerItem<String, ()>, Error> {
        let request = UpdateFeaturesRequest {
            timeout_ms: self.request_timeout_ms(),
            feature_updates: updates.iter().map(to_wire).collect(),
            validate_only,
            ..UpdateFeaturesRequest::default()
        };
        // Version 0 has one flag for both kinds of downgrade.
        let codes = |response: &UpdateFeaturesResponse| vec![response.error_code];
        let response = self.send_to_controller(1, &request, codes).await?;
        let whole = ApiError::check(response.error_code, response.error_message);
        // Since version 2, a single result covers all features.
        let mut results = response.results.into_iter().map(|result| {
            let outcome = ApiError::check(result.error_code, result.error_message);
            (result.feature, outcome)
        });
        let single: PerItem<String, ()> = results.by_ref().collect();
        Ok(updates
            .iter()
            .map(|update| {
                let own = single.iter().find(|(feature, _)| *feature == update.feature);
                let outcome = own.map_or_else(|| whole.clone(), |(_, outcome)| outcome.clone());
                (update.feature.clone(), whole.clone().and(outcome))
            })
            .collect())
    }
}

fn to_wire(update: &FeatureUpdate) -> FeatureUpdateKey {
    FeatureUpdateKey {
        feature: update.feature.clone(),
        max_version_level: update.level,
        upgrade_type: match update.upgrade {
            FeatureUpgrade::Upgrade => 1,
            FeatureUpgrade::SafeDowngrade => 2,
            FeatureUpgrade::UnsafeDowngrade => 3,
        },
        ..FeatureUpdateKey::default()
    }
}
