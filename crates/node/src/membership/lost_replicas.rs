//! Reports replicas whose logs are missing, before this broker becomes eligible for leadership.

use std::time::Duration;

use ottla_metadata::MetadataImage;
use ottla_replicas::ReplicaManager;
use ottla_wire::ErrorCode;
use ottla_wire::messages::assign_replicas_to_dirs_request::DirectoryData;
use tokio::time::Instant;

use super::broker_registration::{BrokerRegistration, is_transient};
use crate::error::StartError;
use crate::quorum::QuorumHandle;
use crate::waits::log_while_waiting;

const FAILED: &str = "cannot report lost replicas to the controller";

/// How often to check the metadata for the controller's decision.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Maximum number of partitions listed in a message.
const LISTED_MAX: usize = 5;

/// Returns once every lost replica is marked in the metadata. This requires the active controller,
/// but no other broker.
///
/// # Errors
/// The controller rejects the report, or the metadata does not change for `timeout`.
pub(crate) async fn report_lost_replicas(
    quorum: &QuorumHandle,
    registration: &BrokerRegistration,
    partitions: &ReplicaManager,
    timeout: Duration,
) -> Result<(), StartError> {
    let mut reported = Vec::new();
    let mut changed_at = Instant::now();
    // The response may arrive before the metadata reflects the change.
    loop {
        let image = quorum.image();
        let lost = partitions.lost_replicas(&image);
        if lost.is_empty() {
            return Ok(());
        }
        let names = names(&image, &lost);
        if reported.is_empty() {
            tracing::warn!(
                partitions = names,
                "replicas have no log on this broker, because a disk was replaced or they were assigned while it was down: \
                 they cannot lead until they have caught up; hint: `ottla topics --describe --unavailable-partitions` shows \
                 partitions without a leader"
            );
        }
        if lost != reported {
            reported.clone_from(&lost);
            changed_at = Instant::now();
        } else if changed_at.elapsed() > timeout {
            return Err(StartError::new(FAILED, format!("timed out for {names}"))
                .hint("check that a majority of the controllers is running"));
        }
        let waiting = || format!("the controller to mark replicas as lost: {names}");
        match log_while_waiting(waiting, registration.assign_replicas(lost)).await {
            // This metadata version does not track directories.
            Err(ErrorCode::UnsupportedVersion) => return Ok(()),
            Err(code) if !is_transient(code) => {
                return Err(StartError::new(
                    FAILED,
                    format!("{}: {}", code.name(), code.message()),
                ));
            }
            Ok(()) | Err(_) => tokio::time::sleep(POLL_INTERVAL).await,
        }
    }
}

/// Lists the first few partitions and counts the rest.
fn names(image: &MetadataImage, replicas: &[DirectoryData]) -> String {
    let mut names = Vec::new();
    for topic in replicas.iter().flat_map(|directory| &directory.topics) {
        let Some(known) = image.topics.by_id(topic.topic_id) else { continue };
        let partitions = topic.partitions.iter();
        names.extend(
            partitions.map(|partition| format!("{}-{}", known.name, partition.partition_index)),
        );
    }
    let others = names.len().saturating_sub(LISTED_MAX);
    names.truncate(LISTED_MAX);
    let names = names.join(", ");
    if others == 0 { names } else { format!("{names} and {others} more") }
}
