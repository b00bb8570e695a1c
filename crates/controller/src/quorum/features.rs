//! UpdateFeatures, which applies all of its updates or none.
//!
//! Version 1 adds upgrade types (1 for upgrade, 2 for safe downgrade, 3 for unsafe downgrade) and
//! validate-only mode. Version 2 drops the per-feature results.

use std::cmp::Ordering;

use ottla_metadata::config::Values;
use ottla_metadata::config::broker::MIN_INSYNC_REPLICAS;
use ottla_metadata::version::{ELR_VERSION, KRAFT_VERSION, METADATA_VERSION, SUPPORTED_FEATURES};
use ottla_metadata::{ConfigResource, MetadataVersion, ResourceType};
use ottla_wire::ErrorCode;
use ottla_wire::messages::update_features_request::FeatureUpdateKey;
use ottla_wire::messages::update_features_response::UpdatableFeatureResult;
use ottla_wire::messages::{
    ConfigRecord, FeatureLevelRecord, MetadataRecord, UpdateFeaturesRequest, UpdateFeaturesResponse,
};

use crate::api_error::ApiError;
use crate::controller::{Controller, ControllerResult};

/// A request's upgrade type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum UpgradeType {
    Unknown,
    Upgrade,
    SafeDowngrade,
    UnsafeDowngrade,
}

impl Controller {
    pub(crate) fn update_features(
        &self,
        request: UpdateFeaturesRequest,
        version: i16,
    ) -> ControllerResult {
        let mut records = Vec::new();
        for update in &request.feature_updates {
            if let Err(error) = self.update_feature(update, version, &mut records) {
                let reason = error.message.unwrap_or_default();
                return ControllerResult::build_result(UpdateFeaturesResponse {
                    error_code: error.code.code(),
                    error_message: Some(format!(
                        "The update failed for all features since the following feature had an error: {reason}"
                    )),
                    ..Default::default()
                });
            }
        }
        let results = request.feature_updates.iter().filter(|_| version < 2).map(|update| {
            UpdatableFeatureResult {
                feature: update.feature.clone(),
                error_message: Some(ErrorCode::None.name().to_owned()),
                ..Default::default()
            }
        });
        let response = UpdateFeaturesResponse {
            error_message: None,
            results: results.collect(),
            ..Default::default()
        };
        if request.validate_only {
            records.clear();
        }
        ControllerResult::new(records, response)
    }

    fn update_feature(
        &self,
        update: &FeatureUpdateKey,
        version: i16,
        records: &mut Vec<MetadataRecord>,
    ) -> Result<(), ApiError> {
        let name = update.feature.as_str();
        let level = update.max_version_level;
        let invalid = |reason: &str| {
            let message = format!("Invalid update version {level} for feature {name}. {reason}");
            ApiError::new(ErrorCode::InvalidUpdateVersion, message)
        };
        let upgrade = upgrade_type(update, version);
        if upgrade == UpgradeType::Unknown {
            return Err(invalid("The controller does not support the given upgrade type."));
        }
        if level < 0 {
            return Err(invalid("A feature version cannot be less than 0."));
        }
        self.check_supported(name, level).map_err(|reason| invalid(&reason))?;
        if !SUPPORTED_FEATURES.iter().any(|(known, _)| *known == name) {
            return Err(invalid(&format!("Feature {name} not found.")));
        }
        let current = self.image.feature_level(name);
        if level < current && upgrade == UpgradeType::Upgrade {
            return Err(invalid(
                "Can't downgrade the version of this feature without setting the upgrade type to \
                 either safe or unsafe downgrade.",
            ));
        }
        if level > current && upgrade != UpgradeType::Upgrade {
            return Err(invalid("Can't downgrade to a newer version."));
        }
        if name == METADATA_VERSION {
            self.check_metadata_version(MetadataVersion(level), upgrade)?;
        }
        if name == KRAFT_VERSION {
            // Raft stores this feature in its own control records.
            return match level.cmp(&current) {
                Ordering::Equal => Ok(()),
                Ordering::Less => Err(invalid("Can't downgrade the version of this feature.")),
                Ordering::Greater => Err(invalid("The quorum raises this feature itself.")),
            };
        }
        records.push(MetadataRecord::FeatureLevel(FeatureLevelRecord {
            name: name.to_owned(),
            feature_level: level,
            ..Default::default()
        }));
        if name == ELR_VERSION && level > 0 && current == 0 {
            records.extend(self.min_isr_records());
        }
        Ok(())
    }

    /// Rejects a level that any controller or broker does not support.
    fn check_supported(&self, name: &str, level: i16) -> Result<(), String> {
        let own =
            SUPPORTED_FEATURES.iter().find(|(known, _)| *known == name).map(|(_, range)| *range);
        let local = format!("Local controller {}", self.settings.node_id);
        check_level_in_range(own.map(|range| (range.min, range.max)), level, &local)?;
        for broker in self.image.brokers.values() {
            let range = broker.features.get(name).map(|range| (range.min, range.max));
            check_level_in_range(range, level, &format!("Broker {}", broker.id))?;
        }
        for controller in self.image.controllers.values() {
            let feature = controller.features.iter().find(|feature| feature.name == name);
            let range = feature
                .map(|feature| (feature.min_supported_version, feature.max_supported_version));
            let node = format!("Controller {}", controller.controller_id);
            check_level_in_range(range, level, &node)?;
        }
        Ok(())
    }

    fn check_metadata_version(
        &self,
        next: MetadataVersion,
        upgrade: UpgradeType,
    ) -> Result<(), ApiError> {
        let reject = |message: String| Err(ApiError::new(ErrorCode::InvalidUpdateVersion, message));
        if next.name().is_none() {
            let min = MetadataVersion::MIN.0;
            let max = MetadataVersion::LATEST.0;
            return reject(format!(
                "Invalid metadata.version {}. Valid versions are from {min} to {max}.",
                next.0
            ));
        }
        let current = self.metadata_version();
        if next < current && current.loses_metadata_at(next) {
            let reason = match upgrade {
                UpgradeType::UnsafeDowngrade => {
                    "Unsafe metadata downgrade is not supported in this version."
                }
                _ => {
                    "Refusing to perform the requested downgrade because it might delete metadata information."
                }
            };
            return reject(format!(
                "Unsupported metadata.version downgrade from {} to {}. {reason}",
                current.0, next.0
            ));
        }
        Ok(())
    }

    /// Replaces per-broker `min.insync.replicas` with a cluster-wide value, as eligible leader
    /// replicas require.
    fn min_isr_records(&self) -> Vec<MetadataRecord> {
        let has = |values: &Values| values.contains_key(MIN_INSYNC_REPLICAS.name());
        let record = |resource_name: String, value: Option<String>| {
            MetadataRecord::Config(ConfigRecord {
                resource_type: ResourceType::Broker.code(),
                resource_name,
                name: MIN_INSYNC_REPLICAS.name().to_owned(),
                value,
                ..Default::default()
            })
        };
        let mut records = Vec::new();
        let cluster = self.image.configs.get(&ConfigResource::all_brokers());
        if !cluster.is_some_and(|values| has(values)) {
            records.push(record(
                String::new(),
                self.settings.server.text(MIN_INSYNC_REPLICAS).map(str::to_owned),
            ));
        }
        let brokers = self.image.configs.iter().filter(|(resource, values)| {
            resource.kind == ResourceType::Broker && !resource.name.is_empty() && has(values)
        });
        records.extend(brokers.map(|(resource, _)| record(resource.name.clone(), None)));
        records
    }
}

fn upgrade_type(update: &FeatureUpdateKey, version: i16) -> UpgradeType {
    match (version, update.upgrade_type) {
        (0, _) if update.allow_downgrade => UpgradeType::SafeDowngrade,
        (0, _) | (_, 1) => UpgradeType::Upgrade,
        (_, 2) => UpgradeType::SafeDowngrade,
        (_, 3) => UpgradeType::UnsafeDowngrade,
        _ => UpgradeType::Unknown,
    }
}

fn check_level_in_range(range: Option<(i16, i16)>, level: i16, node: &str) -> Result<(), String> {
    match range {
        // Level zero disables a feature, so even a node without the feature supports it.
        None if level == 0 => Ok(()),
        None => Err(format!("{node} does not support this feature.")),
        Some((min, max)) if !(min..=max).contains(&level) => {
            Err(format!("{node} only supports versions {min}-{max}"))
        }
        Some(_) => Ok(()),
    }
}
