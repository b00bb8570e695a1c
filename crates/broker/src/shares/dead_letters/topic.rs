//! Checks that a topic may be used as a dead-letter queue. Performs no I/O.
//!
//! The broker writes dead-letter records with its own permissions, so the topic must opt in.

use std::fmt;

use ottla_ids::NodeId;
use ottla_metadata::MetadataImage;
use ottla_metadata::config::BrokerValues;
use ottla_metadata::config::broker::{
    ERRORS_DEADLETTERQUEUE_AUTO_CREATE_TOPICS_ENABLE, ERRORS_DEADLETTERQUEUE_TOPIC_NAME_PREFIX,
    MESSAGE_MAX_BYTES, OTTLA_AUDIT_ENABLE,
};
use ottla_metadata::config::topic::{ERRORS_DEADLETTERQUEUE_GROUP_ENABLE, MAX_MESSAGE_BYTES};

/// The topic setting that opts in to dead-letter records.
pub(super) const ENABLE: &str = ERRORS_DEADLETTERQUEUE_GROUP_ENABLE.name();

/// The partition that receives one share partition's dead-letter records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Destination {
    pub partition: i32,
    /// -1 if there is no leader.
    pub leader: NodeId,
    pub batch_bytes_max: usize,
}

/// The reason why a topic cannot be used as a dead-letter queue.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum DestinationError {
    Internal,
    AuditLog,
    MissingPrefix(String),
    NotEnabled,
    Missing,
}

impl fmt::Display for DestinationError {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Internal => write!(formatter, "its name begins with __"),
            Self::AuditLog => write!(formatter, "it is the audit log"),
            Self::MissingPrefix(prefix) => {
                write!(
                    formatter,
                    "its name does not begin with \"{prefix}\" ({ERRORS_DEADLETTERQUEUE_TOPIC_NAME_PREFIX})"
                )
            }
            Self::NotEnabled => write!(formatter, "it does not have {ENABLE}=true"),
            Self::Missing => write!(
                formatter,
                "it does not exist, and {ERRORS_DEADLETTERQUEUE_AUTO_CREATE_TOPICS_ENABLE} is false"
            ),
        }
    }
}

/// Returns the destination for a source partition's dead-letter records, or `None` if the topic
/// must be created first.
pub(super) fn destination(
    name: &str,
    source_partition: i32,
    image: &MetadataImage,
    broker: &BrokerValues,
) -> Result<Option<Destination>, DestinationError> {
    if name.starts_with("__") {
        return Err(DestinationError::Internal);
    }
    if name == ottla_audit::TOPIC && broker.flag(OTTLA_AUDIT_ENABLE) {
        return Err(DestinationError::AuditLog);
    }
    if let Some(prefix) = broker
        .text(ERRORS_DEADLETTERQUEUE_TOPIC_NAME_PREFIX)
        .filter(|prefix| !name.starts_with(prefix))
    {
        return Err(DestinationError::MissingPrefix(prefix));
    }
    let Some(topic) = image.topics.by_name(name) else {
        return if broker.flag(ERRORS_DEADLETTERQUEUE_AUTO_CREATE_TOPICS_ENABLE) {
            Ok(None)
        } else {
            Err(DestinationError::Missing)
        };
    };
    let own = |key: &str| Some(image.configs.topic(name)?.get(key)?.trim());
    if !own(ENABLE).is_some_and(|value| value.eq_ignore_ascii_case("true")) {
        return Err(DestinationError::NotEnabled);
    }
    let partition = source_partition % i32::try_from(topic.partitions.len().max(1)).unwrap_or(1);
    let leader = topic.partition(partition).map_or(NodeId::NONE, |partition| partition.leader);
    let batch_bytes_max = own(MAX_MESSAGE_BYTES.name())
        .and_then(|bytes| bytes.parse().ok())
        .unwrap_or_else(|| broker.size(MESSAGE_MAX_BYTES));
    Ok(Some(Destination { partition, leader, batch_bytes_max }))
}
