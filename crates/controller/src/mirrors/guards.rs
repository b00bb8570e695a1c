//! Rejects the changes that would break a mirror.

use ottla_metadata::config::{Values, tiering};
use ottla_metadata::{ConfigResource, ResourceType};
use ottla_mirror::state::{MirrorTopic, Status, Stored, node_without_mirrors, read_only_message};
use ottla_wire::ErrorCode;
use ottla_wire::messages::MetadataRecord;

use crate::api_error::ApiError;
use crate::controller::Controller;

impl Controller {
    /// Records which copied settings a user sets to the values that they already have. Nothing else
    /// would show that they should survive a changed default.
    pub(crate) fn pin_mirrored_settings(
        &self,
        resource: &ConfigResource,
        names: &[&str],
    ) -> Option<MetadataRecord> {
        let mut entry = MirrorTopic::current(&self.image, &resource.name).filter(|entry| {
            resource.kind == ResourceType::Topic && entry.status != Status::Stopped
        })?;
        let count = entry.pinned.len();
        let copied = names.iter().filter(|name| entry.copied.contains_key(**name));
        entry.pinned.extend(copied.map(ToString::to_string));
        (entry.pinned.len() > count).then(|| entry.record(&resource.name))
    }

    /// Fails if a mirror writes the topic.
    pub(crate) fn check_not_mirrored(&self, topic: &str) -> Result<(), ApiError> {
        match MirrorTopic::writer(&self.image, topic) {
            Some(mirror) => {
                Err(ApiError::new(ErrorCode::PolicyViolation, read_only_message(topic, &mirror)))
            }
            None => Ok(()),
        }
    }

    /// Fails if these settings would put a mirrored topic in object storage.
    pub(crate) fn check_mirror_storage(
        &self,
        topic: &str,
        values: &Values,
    ) -> Result<(), ApiError> {
        let entry = MirrorTopic::current(&self.image, topic);
        if entry.is_none_or(|entry| entry.handovers(&self.image).is_some()) {
            return Ok(());
        }
        check_storage(values).map_err(|message| ApiError::new(ErrorCode::InvalidConfig, message))
    }

    /// Returns true if a broker without support for mirrors would write to a read-only partition.
    pub(crate) fn needs_mirror_support(&self) -> bool {
        MirrorTopic::all(&self.image)
            .iter()
            .any(|(_, entry)| entry.handovers(&self.image).is_none())
    }

    pub(super) fn check_mirror_support(&self) -> Result<(), String> {
        match node_without_mirrors(&self.image) {
            Some(id) => Err(format!(
                "Node {id} does not support mirrors. Every registered node must run Ottla."
            )),
            None => Ok(()),
        }
    }
}

/// Rejects the features that identify objects by this cluster's leader epochs, which a mirrored log
/// does not have.
pub(super) fn check_storage(values: &Values) -> Result<(), String> {
    let feature = if tiering::is_diskless(values) {
        "be diskless (ottla.diskless.enable)"
    } else if tiering::is_enabled(values) {
        "use tiered storage (remote.storage.enable)"
    } else if tiering::snapshot_override(values) == Some(true) {
        "have snapshots (ottla.remote.snapshot.enable)"
    } else {
        return Ok(());
    };
    Err(format!("A mirrored topic cannot {feature} until it is promoted or stopped."))
}
