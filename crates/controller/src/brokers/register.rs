//! BrokerRegistration and UnregisterBroker.
//!
//! The registration response carries the broker epoch. Later requests with a stale epoch are
//! rejected.

use std::collections::BTreeSet;

use ottla_ids::{BrokerEpoch, NodeId};
use ottla_metadata::config::broker::CORDONED_LOG_DIRS;
use ottla_metadata::version::{METADATA_VERSION, MIRRORS_FEATURE};
use ottla_metadata::{BrokerImage, ConfigResource, directory};
use ottla_time::MonotonicMillis;
use ottla_wire::ErrorCode;
use ottla_wire::messages::broker_registration_request::Feature;
use ottla_wire::messages::register_broker_record::{BrokerEndpoint, BrokerFeature};
use ottla_wire::messages::{
    BrokerRegistrationRequest, BrokerRegistrationResponse, ConfigRecord, MetadataRecord,
    RegisterBrokerRecord, UnregisterBrokerRecord, UnregisterBrokerRequest,
    UnregisterBrokerResponse,
};

use super::fence::PARTITIONS_PER_STEP_MAX;
use super::sessions::SessionUpdate;
use crate::api_error::ApiError;
use crate::controller::{Controller, ControllerResult};
use crate::partitions::leaders::BrokerChange;

impl Controller {
    pub(crate) fn register_broker(
        &self,
        request: BrokerRegistrationRequest,
        now: MonotonicMillis,
    ) -> ControllerResult {
        let existing = self.image.broker(NodeId(request.broker_id));
        if let Err(error) = self.check_registration(&request, existing, now) {
            return error_result(error.code);
        }
        let broker = NodeId(request.broker_id);
        let amended = existing.filter(|known| known.incarnation_id == request.incarnation_id);
        let mut records = Vec::new();
        if amended.is_none() {
            // Only the epoch of the current registration proves a clean shutdown. An unregistered
            // broker has no such proof, since its disks may have been replaced.
            let was_clean = existing
                .is_some_and(|known| known.epoch == BrokerEpoch(request.previous_broker_epoch));
            records =
                self.changes_on_restart(broker, was_clean).take(PARTITIONS_PER_STEP_MAX).collect();
            if records.len() == PARTITIONS_PER_STEP_MAX {
                // The changes are made in steps while the broker retries.
                let update = SessionUpdate::Reregistering { broker, was_clean };
                return error_result(ErrorCode::DuplicateBrokerRegistration)
                    .with_session_updates([update]);
            }
        }
        let mut record = self.registration_record(request);
        if let Some(known) = amended {
            record.fenced = known.fenced;
            record.in_controlled_shutdown = known.in_controlled_shutdown;
        }
        record.broker_epoch = amended.map_or(self.next_offset, |known| known.epoch.0);
        let response =
            BrokerRegistrationResponse { broker_epoch: record.broker_epoch, ..Default::default() };
        records.push(MetadataRecord::RegisterBroker(record));
        let fresh = amended.is_none().then_some(SessionUpdate::Registered { broker });
        ControllerResult::new(records, response).with_session_updates(fresh)
    }

    fn check_registration(
        &self,
        request: &BrokerRegistrationRequest,
        existing: Option<&BrokerImage>,
        now: MonotonicMillis,
    ) -> Result<(), ApiError> {
        if request.cluster_id != self.settings.cluster_id {
            return Err(ApiError::without_message(ErrorCode::InconsistentClusterId));
        }
        if let Some(known) = existing
            && known.incarnation_id != request.incarnation_id
            && self.has_valid_session(known, now)
        {
            return Err(ApiError::without_message(ErrorCode::DuplicateBrokerRegistration));
        }
        if request.is_migrating_zk_broker {
            return Err(ApiError::without_message(ErrorCode::BrokerIdNotRegistered));
        }
        if self.metadata_version().supports_directories() {
            self.check_directories(request)?;
        }
        self.check_features(&request.features)
    }

    fn check_directories(&self, request: &BrokerRegistrationRequest) -> Result<(), ApiError> {
        let distinct: BTreeSet<_> = request.log_dirs.iter().collect();
        let taken = || {
            let others =
                self.image.brokers.values().filter(|other| other.id != NodeId(request.broker_id));
            others.into_iter().any(|other| other.directories.iter().any(|id| distinct.contains(id)))
        };
        if request.log_dirs.is_empty()
            || request.log_dirs.iter().any(|id| directory::is_reserved(*id))
            || distinct.len() != request.log_dirs.len()
            || taken()
        {
            return Err(ApiError::without_message(ErrorCode::InvalidRegistration));
        }
        Ok(())
    }

    /// Rejects a broker that does not support a finalized feature level, or a running mirror.
    fn check_features(&self, features: &[Feature]) -> Result<(), ApiError> {
        for feature in features {
            let level = self.image.feature_level(&feature.name);
            let range = feature.min_supported_version..=feature.max_supported_version;
            if !range.contains(&level) {
                return Err(ApiError::without_message(ErrorCode::UnsupportedVersion));
            }
        }
        if !features.iter().any(|feature| feature.name == METADATA_VERSION) {
            return Err(ApiError::without_message(ErrorCode::InvalidRegistration));
        }
        let missing = |name: &str| !features.iter().any(|feature| feature.name == name);
        if self.image.features.keys().any(|name| missing(name))
            || (missing(MIRRORS_FEATURE.0) && self.needs_mirror_support())
        {
            return Err(ApiError::without_message(ErrorCode::UnsupportedVersion));
        }
        Ok(())
    }

    fn registration_record(&self, request: BrokerRegistrationRequest) -> RegisterBrokerRecord {
        let endpoints = request.listeners.into_iter().map(|listener| BrokerEndpoint {
            name: listener.name,
            host: listener.host,
            port: listener.port,
            security_protocol: listener.security_protocol,
            ..Default::default()
        });
        let features = request.features.into_iter().map(|feature| BrokerFeature {
            name: feature.name,
            min_supported_version: feature.min_supported_version,
            max_supported_version: feature.max_supported_version,
            ..Default::default()
        });
        let supports_directories = self.metadata_version().supports_directories();
        RegisterBrokerRecord {
            broker_id: request.broker_id,
            incarnation_id: request.incarnation_id,
            end_points: endpoints.collect(),
            features: features.collect(),
            rack: request.rack,
            fenced: true,
            log_dirs: if supports_directories { request.log_dirs } else { Vec::new() },
            ..Default::default()
        }
    }

    pub(crate) fn unregister_broker(&self, request: UnregisterBrokerRequest) -> ControllerResult {
        let id = NodeId(request.broker_id);
        let Some(broker) = self.image.broker(id) else {
            return ControllerResult::build_result(UnregisterBrokerResponse {
                error_code: ErrorCode::BrokerIdNotRegistered.code(),
                error_message: Some(format!("Broker ID {id} is not currently registered")),
                ..Default::default()
            });
        };
        let changed = BrokerChange::leaving(id);
        let mut records = self.partition_changes(changed, self.index.in_sync(id));
        records.extend(self.partition_changes(changed, self.index.eligible(id)));
        records.extend(self.uncordon(id));
        records.push(MetadataRecord::UnregisterBroker(UnregisterBrokerRecord {
            broker_id: id.0,
            broker_epoch: broker.epoch.0,
            ..Default::default()
        }));
        ControllerResult::new(records, UnregisterBrokerResponse::default())
    }

    /// Removes the cordon from a broker being unregistered. A future broker with the same ID has
    /// different directories and would otherwise get no replicas.
    fn uncordon(&self, broker: NodeId) -> Option<MetadataRecord> {
        let resource = ConfigResource::broker(broker);
        self.image.configs.get(&resource)?.get(CORDONED_LOG_DIRS.name())?;
        Some(MetadataRecord::Config(ConfigRecord {
            resource_type: resource.kind.code(),
            resource_name: resource.name,
            name: CORDONED_LOG_DIRS.name().to_owned(),
            value: None,
            ..Default::default()
        }))
    }

    /// Rejects a request whose broker epoch differs from the registered epoch.
    pub(crate) fn check_broker_epoch(
        &self,
        broker: NodeId,
        epoch: BrokerEpoch,
    ) -> Result<(), ApiError> {
        match self.image.broker(broker) {
            None => Err(ApiError::new(
                ErrorCode::StaleBrokerEpoch,
                format!("No broker registration found for broker id {broker}"),
            )),
            Some(known) if known.epoch != epoch => Err(ApiError::new(
                ErrorCode::StaleBrokerEpoch,
                format!("Expected broker epoch {}, but got broker epoch {epoch}", known.epoch),
            )),
            Some(_) => Ok(()),
        }
    }
}

/// Builds the response for a rejected registration, which has no error message field.
fn error_result(code: ErrorCode) -> ControllerResult {
    ControllerResult::build_result(BrokerRegistrationResponse {
        error_code: code.code(),
        broker_epoch: -1,
        ..Default::default()
    })
}
