//! A timeout for each data source, so that an unresponsive source does not delay the others.

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use futures_util::future::join_all;
use ottla_client::admin::{IsolationLevel, OffsetSpec, ResolvedOffset};
use ottla_client::cluster::Topics;
use ottla_client::{Admin, Cluster, Error, TopicPartition};

/// Timeout for one source.
pub const WAIT_TIMEOUT: Duration = Duration::from_secs(3);

/// Awaits a response for up to [`WAIT_TIMEOUT`].
///
/// # Errors
/// Returns the request's error, or a timeout error that names `operation`.
pub async fn with_timeout<T>(
    operation: &str,
    future: impl Future<Output = Result<T, Error>>,
) -> Result<T, Error> {
    tokio::time::timeout(WAIT_TIMEOUT, future).await.unwrap_or_else(|_| {
        let timeout_ms = WAIT_TIMEOUT.as_secs() * 1000;
        Err(Error::Timeout { operation: operation.to_owned(), timeout_ms, last: None })
    })
}

/// Returns a client with the same credentials but separate connections, for requests that brokers
/// forward to the controllers.
///
/// While there is no active controller, a broker holds such a request, which blocks all later
/// requests on the same connection.
pub async fn controller_client(shared: &Admin) -> Admin {
    // The bootstrap servers may have gone away since the shared client was created.
    separate_client(shared).await.unwrap_or_else(|_| shared.clone())
}

/// Like [`controller_client`], but never falls back to the shared client.
///
/// # Errors
/// Fails if no bootstrap server responds.
pub async fn separate_client(shared: &Admin) -> Result<Admin, Error> {
    let own = Cluster::new(shared.cluster().config().clone())?;
    with_timeout("Metadata", own.refresh_once(Topics::None)).await?;
    Ok(Admin::new(own))
}

/// Groups items by partition leader, using the client's cached metadata. Items without a leader are
/// dropped.
pub(crate) fn by_leader<T>(
    admin: &Admin,
    items: Vec<T>,
    partition_of: fn(&T) -> &TopicPartition,
) -> BTreeMap<i32, Vec<T>> {
    let image = admin.cluster().metadata();
    let mut batches: BTreeMap<i32, Vec<T>> = BTreeMap::new();
    for item in items {
        let key = partition_of(&item);
        if let Some(leader) =
            image.partition(&key.topic, key.partition).and_then(|known| known.leader)
        {
            batches.entry(leader).or_default().push(item);
        }
    }
    batches
}

/// Lists offsets, omitting partitions whose leaders do not respond in time.
pub(crate) async fn list_offsets(
    admin: &Admin,
    queries: Vec<(TopicPartition, OffsetSpec)>,
    isolation: IsolationLevel,
) -> HashMap<TopicPartition, ResolvedOffset> {
    let batches = by_leader(admin, queries, |(partition, _)| partition);
    let results = join_all(
        batches
            .values()
            .map(|batch| with_timeout("ListOffsets", admin.list_offsets(batch, isolation))),
    )
    .await;
    results
        .into_iter()
        .flatten()
        .flatten()
        .filter_map(|(key, response)| Some((key, response.ok()?)))
        .collect()
}
