//! A time limit for each source of facts, so that one which is silent does not hold up the others.

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use futures_util::future::join_all;
use ottla_client::admin::{IsolationLevel, OffsetSpec, ResolvedOffset};
use ottla_client::cluster::Topics;
use ottla_client::{Admin, Cluster, Error, TopicPartition};

/// Longest wait for one source.
pub const PATIENCE: Duration = Duration::from_secs(3);

/// Waits for an answer for as long as [`PATIENCE`].
///
/// # Errors
/// That of the answer, or a timeout that names `operation`.
pub async fn within<T>(
    operation: &str,
    answer: impl Future<Output = Result<T, Error>>,
) -> Result<T, Error> {
    tokio::time::timeout(PATIENCE, answer).await.unwrap_or_else(|_| {
        let timeout_ms = PATIENCE.as_secs() * 1000;
        Err(Error::Timeout { operation: operation.to_owned(), timeout_ms, last: None })
    })
}

/// A client with the same login and connections of its own, for requests that brokers pass on to the controllers.
///
/// A broker holds those while there is no active controller, and with them all later ones of the connection.
pub async fn for_controllers(shared: &Admin) -> Admin {
    let Ok(own) = Cluster::new(shared.cluster().config().clone()) else { return shared.clone() };
    // The bootstrap servers may be gone since the shared client began.
    let is_connected = within("Metadata", own.refresh_once(Topics::None)).await.is_ok();
    if is_connected { Admin::new(own) } else { shared.clone() }
}

/// Shares items out among the leaders of their partitions, by the client's metadata. Those without a leader are left out.
pub(crate) fn by_leader<T>(
    admin: &Admin,
    items: Vec<T>,
    partition_of: fn(&T) -> &TopicPartition,
) -> BTreeMap<i32, Vec<T>> {
    let image = admin.cluster().metadata();
    let mut shares: BTreeMap<i32, Vec<T>> = BTreeMap::new();
    for item in items {
        let key = partition_of(&item);
        if let Some(leader) =
            image.partition(&key.topic, key.partition).and_then(|known| known.leader)
        {
            shares.entry(leader).or_default().push(item);
        }
    }
    shares
}

/// Offsets of the partitions whose leaders answer in time.
pub(crate) async fn list_offsets(
    admin: &Admin,
    queries: Vec<(TopicPartition, OffsetSpec)>,
    isolation: IsolationLevel,
) -> HashMap<TopicPartition, ResolvedOffset> {
    let shares = by_leader(admin, queries, |(partition, _)| partition);
    let answers = join_all(
        shares.values().map(|share| within("ListOffsets", admin.list_offsets(share, isolation))),
    )
    .await;
    answers
        .into_iter()
        .flatten()
        .flatten()
        .filter_map(|(key, answer)| Some((key, answer.ok()?)))
        .collect()
}
