//! Asks the source for its end offsets and its leaders, independently of the fetchers. This keeps the
//! lag of paused partitions current, and takes partitions from a former leader that hangs or does not
//! know that it has been replaced.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use ottla_client_core::Error;
use ottla_mirror::protocol::Freshness;
use ottla_replicas::timestamp;
use ottla_wire::TopicIdPartition;
use tokio::time::{Instant, timeout_at};

use super::offsets::{LeaderClient, Routed, topic_names};
use super::partition::{PartitionCopy, Step};
use crate::link::Link;
use crate::source::{MirrorError, SourceLeader};

/// Time between probes in the background.
const INTERVAL: Duration = Duration::from_secs(5);

/// How long a tool waits for a probe.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);

/// How long a probe in the background may take. This outlasts the client's own timeouts, which close
/// dead connections.
const BACKGROUND_TIMEOUT: Duration = Duration::from_secs(120);

/// The source's high watermark for each led partition.
pub(crate) type SourceEnds = BTreeMap<TopicIdPartition, Result<i64, MirrorError>>;

pub(super) async fn run(link: Arc<Link>) {
    loop {
        tokio::time::sleep(INTERVAL).await;
        source_ends(&link, false, Instant::now() + BACKGROUND_TIMEOUT).await;
    }
}

/// Asks for the end offsets on behalf of a tool.
pub(crate) async fn probe(link: &Link, freshness: Freshness) -> SourceEnds {
    if freshness == Freshness::Cached {
        return SourceEnds::new();
    }
    source_ends(link, freshness == Freshness::Exact, Instant::now() + REQUEST_TIMEOUT).await
}

async fn source_ends(link: &Link, is_exact: bool, deadline: Instant) -> SourceEnds {
    let mut copies: Vec<_> = link.copies.all().values().cloned().collect();
    copies.retain(|copy| is_exact || copy.stored.phase.follows_source());
    let mut ends = SourceEnds::new();
    if copies.is_empty() {
        return ends;
    }
    let names = topic_names(&copies);
    let metadata = if is_exact {
        within(deadline, link.source.agreed_metadata(Some(&names))).await
    } else {
        within(deadline, link.source.metadata(Some(&names))).await
    };
    let mut by_leader: BTreeMap<i32, Vec<Routed>> = BTreeMap::new();
    for copy in copies {
        match metadata.as_ref().map_err(MirrorError::clone).and_then(|all| copy.source_leader(all))
        {
            Ok(leader) => {
                reroute_if_replaced(link, &copy, &leader);
                by_leader
                    .entry(leader.node_id)
                    .or_default()
                    .push(Routed { copy, leader: Arc::new(leader) });
            }
            Err(error) => {
                ends.insert(id_of(&copy), Err(error));
            }
        }
    }
    let requests: Vec<_> = by_leader
        .into_iter()
        .map(|(node_id, partitions)| ask_leader(link, node_id, partitions, is_exact, deadline))
        .collect();
    ends.extend(join_all(requests).await.into_iter().flatten());
    ends
}

async fn ask_leader(
    link: &Link,
    node_id: i32,
    partitions: Vec<Routed>,
    is_exact: bool,
    deadline: Instant,
) -> SourceEnds {
    let source = &link.source;
    let request = async {
        let connection = &source.shared_connection(node_id).await?;
        let client = LeaderClient { source, connection };
        let committed = client.offsets(&partitions, timestamp::LATEST).await?;
        let is_unavailable =
            |each: &Routed| matches!(committed.get(&each.copy), Err(MirrorError::Unavailable(_)));
        if partitions.iter().all(is_unavailable) {
            // After brokers have exchanged addresses, the connection may lead to the wrong broker.
            let detail = "the broker serves none of its partitions".to_owned();
            let address = connection.address().to_owned();
            connection.close(Error::Disconnected { address, detail });
            return Ok((committed, None));
        }
        if !is_exact {
            return Ok((committed, None));
        }
        let starts = client.offsets(&partitions, timestamp::EARLIEST).await?;
        // Not every implementation supports this request.
        Ok((committed, Some((starts, client.log_ends(&partitions).await.ok()))))
    };
    let results = within(deadline, request).await;
    let end_of = |copy: &PartitionCopy| {
        let (committed, exact) = results.as_ref().map_err(MirrorError::clone)?;
        let end = committed.get(copy)?;
        copy.progress.lock().source_end = Some(end);
        let Some((starts, log_ends)) = exact else { return Ok(end) };
        copy.progress.lock().source_start = Some(starts.get(copy)?);
        let log_end = log_ends.as_ref().and_then(|all| all.get(copy).ok());
        Ok(log_end.map_or(end, |log_end| log_end.max(end)))
    };
    partitions.iter().map(|Routed { copy, .. }| (id_of(copy), end_of(copy))).collect()
}

fn reroute_if_replaced(link: &Link, copy: &PartitionCopy, leader: &SourceLeader) {
    let mut progress = copy.progress.lock();
    if matches!(&progress.step, Step::Fetching(used) if used.epoch <= leader.epoch && **used != *leader)
    {
        progress.step = Step::Routing(Instant::now());
        link.copies.signal();
    }
}

async fn within<T>(
    deadline: Instant,
    request: impl Future<Output = Result<T, MirrorError>>,
) -> Result<T, MirrorError> {
    let late = |_| Err(MirrorError::Unavailable("The source did not respond in time.".to_owned()));
    timeout_at(deadline, request).await.unwrap_or_else(late)
}

fn id_of(copy: &PartitionCopy) -> TopicIdPartition {
    TopicIdPartition::new(copy.partition.topic_id(), copy.partition.index())
}
