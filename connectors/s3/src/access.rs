//! Checks that the bucket exists and accepts the credentials, without writing to it.

use ottla_connect_api::ConnectError;
use ottla_object_store::{ObjectStore, StoreError};

use crate::config::SinkConfig;
use crate::object::store_failure;

/// Lists the topics' directories or, if they are not known, checks the bucket.
///
/// # Errors
/// The error is retriable if object storage is unavailable.
pub async fn check(store: &dyn ObjectStore, config: &SinkConfig) -> Result<(), ConnectError> {
    for topic in &config.known_topics {
        store
            .list(&config.partitioner.topic_directory(topic), None)
            .await
            .map_err(store_failure)?;
    }
    if config.known_topics.is_empty() { check_bucket(store, config).await } else { Ok(()) }
}

/// Checks only what every permission policy allows, so that a task that can store its objects passes.
///
/// # Errors
/// The error is retriable if object storage is unavailable.
pub async fn check_bucket(
    store: &dyn ObjectStore,
    config: &SinkConfig,
) -> Result<(), ConnectError> {
    match store.list(config.partitioner.top(), None).await {
        // A policy may allow only the directories of the objects.
        Err(StoreError::Rejected { detail, .. }) if detail.contains("AccessDenied") => Ok(()),
        listed => listed.map(drop).map_err(store_failure),
    }
}
