//! The source task's periodic work: finds the partitions to replicate, checks that they can be read,
//! and syncs topic configurations and ACLs.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use ottla_client::cluster::{MetadataImage, Topics};
use ottla_client::{ErrorCode, TopicPartition};
use ottla_connect_api::ConnectError;
use ottla_connect_warnings::inherit;
use ottla_time::ExponentialBackoff;
use tokio::sync::{Notify, watch};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::problems::Problems;
use super::settings::{MirrorConfig, TaskShare};
use super::topics::{Partitions, TopicReplicator};

/// The initial backoff while topics are missing on the target. It doubles after each attempt.
const RETRY_BACKOFF_MIN: Duration = Duration::from_secs(1);
const RETRY_BACKOFF_MAX: Duration = Duration::from_secs(60);

/// The interval between checks that the replicated topics exist and are available.
const CHECK_INTERVAL: Duration = Duration::from_secs(15);

/// Starts the periodic work. Returns the task's source partitions that also exist on the target.
pub fn start(
    config: &MirrorConfig,
    share: TaskShare,
    background: &mut JoinSet<()>,
) -> Result<watch::Receiver<Partitions>, ConnectError> {
    let topics = Arc::new(TopicReplicator::new(config)?);
    let (found, partitions) = watch::channel(Partitions::new());
    let outdated = Arc::new(Notify::new());
    let refresh = config.interval("refresh.topics");
    background.spawn(inherit(find_partitions(
        Arc::clone(&topics),
        share,
        refresh,
        found,
        Arc::clone(&outdated),
    )));
    background.spawn(inherit(check_periodically(
        Arc::clone(&topics),
        partitions.clone(),
        outdated,
    )));
    // Only the first task syncs topic configurations and ACLs.
    if share.index == 0 {
        for (aspect, key) in
            [(Aspect::Configs, "sync.topic.configs"), (Aspect::Acls, "sync.topic.acls")]
        {
            if let Some(interval) = config.interval(key) {
                background.spawn(inherit(sync_periodically(Arc::clone(&topics), aspect, interval)));
            }
        }
    }
    Ok(partitions)
}

/// Continuously discovers partitions and creates any that the target lacks.
async fn find_partitions(
    topics: Arc<TopicReplicator>,
    share: TaskShare,
    refresh: Option<Duration>,
    found: watch::Sender<Partitions>,
    outdated: Arc<Notify>,
) {
    let mut backoff = ExponentialBackoff::new(RETRY_BACKOFF_MIN, RETRY_BACKOFF_MAX);
    let mut failures = Problems::retrying();
    let mut unknown = Problems::conditions();
    loop {
        let is_complete = match topics.replicate(false).await {
            Ok(mut comparison) => {
                failures.set(comparison.rejections);
                unknown.set(comparison.unknown_topics.iter().map(|topic| {
                    format!(
                        "topic {topic} is not replicated: it does not exist on the source cluster, \
                         or MirrorMaker may not describe it"
                    )
                }));
                if comparison.is_complete && refresh.is_none() {
                    topics.fix_topics(&comparison.partitions);
                }
                comparison.partitions.retain(|key, _| share.owns(&key.topic, key.partition));
                found.send_if_modified(|known| {
                    let is_new = *known != comparison.partitions;
                    *known = comparison.partitions;
                    is_new
                });
                comparison.is_complete
            }
            Err(error) => {
                failures.set([format!("cannot compare the topics of the clusters: {error}")]);
                false
            }
        };
        let delay = if is_complete {
            backoff.reset();
            refresh.map_or(Duration::MAX, |refresh| refresh.max(RETRY_BACKOFF_MIN))
        } else {
            // New topics take a moment to appear in the metadata, and some can never be created.
            backoff.next_delay()
        };
        // The topics are compared again in either case.
        let _ = timeout(delay, outdated.notified()).await;
    }
}

/// Reports unavailable partitions, which look like idle partitions to a consumer. Notifies `outdated`
/// when a topic is deleted on either cluster, or returns to the source cluster.
async fn check_periodically(
    topics: Arc<TopicReplicator>,
    partitions: watch::Receiver<Partitions>,
    outdated: Arc<Notify>,
) {
    let mut failures = Problems::retrying();
    let mut deleted = BTreeSet::<Arc<str>>::new();
    loop {
        sleep(CHECK_INTERVAL).await;
        let partitions = partitions.borrow().clone();
        let assigned: BTreeSet<_> = partitions.keys().map(|key| Arc::clone(&key.topic)).collect();
        let names: Vec<&str> = assigned.union(&deleted).map(|name| &**name).collect();
        let image = match topics
            .source
            .cluster()
            .refresh(Topics::Named { names: &names, create: false })
            .await
        {
            Ok(image) => image,
            Err(error) => {
                failures.set([format!("cannot reach the source cluster: {error}")]);
                continue;
            }
        };
        failures.set(unavailable(&image, &partitions));
        let missing = assigned
            .union(&deleted)
            .filter(|name| image.refused.get(*name) == Some(&ErrorCode::UnknownTopicOrPartition));
        let missing: BTreeSet<_> = missing.cloned().collect();
        let has_source_changed = missing != deleted || !missing.is_disjoint(&assigned);
        deleted = missing;
        // The worker reports an unreachable target cluster.
        if has_source_changed || topics.has_lost_target(&partitions).await.unwrap_or(false) {
            outdated.notify_one();
        }
    }
}

/// Returns a message for each partition that cannot be read.
fn unavailable(image: &MetadataImage, partitions: &Partitions) -> Vec<String> {
    let problem = |key: &TopicPartition| {
        if image.refused.get(&key.topic) == Some(&ErrorCode::TopicAuthorizationFailed) {
            return Some(format!("the source cluster denies access to topic {}", key.topic));
        }
        let leader = image.partition(&key.topic, key.partition)?.leader;
        leader.is_none().then(|| format!("partition {key} has no leader on the source cluster"))
    };
    partitions.keys().filter_map(problem).collect()
}

/// A kind of topic metadata that is synced periodically.
#[derive(Clone, Copy)]
enum Aspect {
    Configs,
    Acls,
}

/// Replicates an aspect of all topics immediately and then at every interval. A failed attempt is
/// retried sooner.
async fn sync_periodically(topics: Arc<TopicReplicator>, aspect: Aspect, interval: Duration) {
    let interval = interval.max(RETRY_BACKOFF_MIN);
    let mut backoff = ExponentialBackoff::new(RETRY_BACKOFF_MIN, RETRY_BACKOFF_MAX);
    let mut problems = Problems::conditions();
    loop {
        let (name, synced) = match aspect {
            Aspect::Configs => ("configurations", topics.sync_configs().await),
            Aspect::Acls => ("ACLs", topics.sync_acls().await),
        };
        match synced {
            Ok(left_out) => {
                problems.set(left_out);
                backoff.reset();
                sleep(interval).await;
            }
            Err(error) => {
                problems.set([format!("cannot replicate the {name} of topics: {error}")]);
                sleep(backoff.next_delay().min(interval)).await;
            }
        }
    }
}
