//! ControllerRegistration records a controller's listeners and supported feature levels.
//! UnregisterController removes a controller that has left the cluster.

use ottla_ids::NodeId;
use ottla_wire::ErrorCode;
use ottla_wire::messages::register_controller_record::{ControllerEndpoint, ControllerFeature};
use ottla_wire::messages::{
    ControllerRegistrationRequest, ControllerRegistrationResponse, MetadataRecord,
    RegisterControllerRecord, UnregisterControllerRecord, UnregisterControllerRequest,
    UnregisterControllerResponse,
};

use crate::controller::{Controller, ControllerResult};

impl Controller {
    pub(crate) fn register_controller(
        &self,
        request: ControllerRegistrationRequest,
    ) -> ControllerResult {
        if !self.metadata_version().registers_controllers() {
            return ControllerResult::build_result(ControllerRegistrationResponse {
                error_code: ErrorCode::UnsupportedVersion.code(),
                error_message: Some(
                    "The current MetadataVersion is too old to support controller registrations."
                        .to_owned(),
                ),
                ..Default::default()
            });
        }
        let endpoints = request.listeners.into_iter().map(|listener| ControllerEndpoint {
            name: listener.name,
            host: listener.host,
            port: listener.port,
            security_protocol: listener.security_protocol,
            ..Default::default()
        });
        let features = request.features.into_iter().map(|feature| ControllerFeature {
            name: feature.name,
            min_supported_version: feature.min_supported_version,
            max_supported_version: feature.max_supported_version,
            ..Default::default()
        });
        let record = MetadataRecord::RegisterController(RegisterControllerRecord {
            controller_id: request.controller_id,
            incarnation_id: request.incarnation_id,
            zk_migration_ready: request.zk_migration_ready,
            end_points: endpoints.collect(),
            features: features.collect(),
            ..Default::default()
        });
        ControllerResult::new(vec![record], ControllerRegistrationResponse::default())
    }
    pub(crate) fn unregister_controller(
        &self,
        request: UnregisterControllerRequest,
    ) -> ControllerResult {
        let reject = |code: ErrorCode, message: String| {
            ControllerResult::build_result(UnregisterControllerResponse {
                error_code: code.code(),
                error_message: Some(message),
                ..Default::default()
            })
        };
        if !self.metadata_version().unregisters_controllers() {
            return reject(
                ErrorCode::UnsupportedVersion,
                "The current MetadataVersion is too old to support controller unregistration."
                    .to_owned(),
            );
        }
        let controller_id = request.controller_id;
        if !self.image.controllers.contains_key(&NodeId(controller_id)) {
            let message = format!("Controller ID {controller_id} is not currently registered.");
            return reject(ErrorCode::ControllerIdNotRegistered, message);
        }
        let record = UnregisterControllerRecord { controller_id, ..Default::default() };
        ControllerResult::new(
            vec![MetadataRecord::UnregisterController(record)],
            UnregisterControllerResponse::default(),
        )
    }
}
