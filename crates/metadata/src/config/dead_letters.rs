//! Checks that a topic may be used as a share group's dead-letter queue (KIP-1191).
//!
//! The broker writes dead-letter records with its own permissions, so the topic must opt in.

use super::Layers;
use super::broker::{
    ERRORS_DEADLETTERQUEUE_AUTO_CREATE_TOPICS_ENABLE, ERRORS_DEADLETTERQUEUE_TOPIC_NAME_PREFIX,
    OTTLA_AUDIT_ENABLE,
};
use super::topic::ERRORS_DEADLETTERQUEUE_GROUP_ENABLE;
use crate::topic_rules::AUDIT_TOPIC;
use crate::version::SHARE_VERSION;
use crate::{MetadataImage, TopicImage};

/// The `share.version` level that adds dead-letter queues.
const DEAD_LETTERS_LEVEL: i16 = 2;

/// The reason why a topic cannot be used as a dead-letter queue.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DestinationError {
    #[error("its name begins with __")]
    Internal,
    #[error("it is the audit log")]
    AuditLog,
    #[error("its name does not begin with \"{0}\" ({ERRORS_DEADLETTERQUEUE_TOPIC_NAME_PREFIX})")]
    MissingPrefix(String),
    #[error("it does not have {ERRORS_DEADLETTERQUEUE_GROUP_ENABLE}=true")]
    NotEnabled,
    #[error("it does not exist, and {ERRORS_DEADLETTERQUEUE_AUTO_CREATE_TOPICS_ENABLE} is false")]
    Missing,
}

pub(super) fn are_supported(image: &MetadataImage) -> bool {
    image.feature_level(SHARE_VERSION) >= DEAD_LETTERS_LEVEL
}

/// Returns a dead-letter topic, or `None` if the broker must create it first.
///
/// # Errors
/// The topic cannot be used.
pub fn find_topic<'a>(
    name: &str,
    image: &'a MetadataImage,
    broker: Layers<'_>,
) -> Result<Option<&'a TopicImage>, DestinationError> {
    if name.starts_with("__") {
        return Err(DestinationError::Internal);
    }
    if name == AUDIT_TOPIC && broker.flag(OTTLA_AUDIT_ENABLE) {
        return Err(DestinationError::AuditLog);
    }
    let prefix = broker.text(ERRORS_DEADLETTERQUEUE_TOPIC_NAME_PREFIX);
    if !name.starts_with(prefix) {
        return Err(DestinationError::MissingPrefix(prefix.to_owned()));
    }
    let Some(topic) = image.topics.by_name(name) else {
        let is_created = broker.flag(ERRORS_DEADLETTERQUEUE_AUTO_CREATE_TOPICS_ENABLE);
        return if is_created { Ok(None) } else { Err(DestinationError::Missing) };
    };
    let switch = ERRORS_DEADLETTERQUEUE_GROUP_ENABLE.name();
    match image.configs.topic(name).and_then(|values| values.get(switch)) {
        Some(value) if value.trim().eq_ignore_ascii_case("true") => Ok(Some(topic)),
        _ => Err(DestinationError::NotEnabled),
    }
}
