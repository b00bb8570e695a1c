//! The source task's periodic work: finds the partitions to replicate, checks that they can be read,
//! and syncs topic configurations and ACLs.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use ottla_client::cluster::Topics;
use ottla_client::{Admin, Error, ErrorCode, TopicPartition};
use ottla_connect_api::ConnectError;
use ottla_connect_warnings::inherit;
use ottla_time::ExponentialBackoff;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::problems::Problems;
use super::settings::{MirrorConfig, TaskShare};
use super::topics::TopicReplicator;

/// The initial backoff while topics are missing on the target. It doubles after each attempt.
const RETRY_BACKOFF_MIN: Duration = Duration::from_secs(1);
const RETRY_BACKOFF_MAX: Duration = Duration::from_secs(60);

/// The interval between checks that the source partitions are available.
const CHECK_INTERVAL: Duration = Duration::from_secs(15);

/// Starts the periodic work. Returns the task's source partitions that also exist on the target.
pub fn start(
    config: &MirrorConfig,
    share: TaskShare,
    background: &mut JoinSet<()>,
) -> Result<watch::Receiver<BTreeSet<TopicPartition>>, ConnectError> {
    let topics = Arc::new(TopicReplicator::new(config)?);
    let (found, partitions) = watch::channel(BTreeSet::new());
    let refresh = config.interval("refresh.topics");
    background.spawn(inherit(find_partitions(Arc::clone(&topics), share, refresh, found)));
    background.spawn(inherit(check_periodically(topics.source.clone(), partitions.clone())));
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
    found: watch::Sender<BTreeSet<TopicPartition>>,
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
                comparison.partitions.retain(|key| share.owns(&key.topic, key.partition));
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
        if is_complete {
            backoff.reset();
            match refresh {
                Some(refresh) => sleep(refresh.max(RETRY_BACKOFF_MIN)).await,
                None => std::future::pending().await,
            }
        } else {
            // New topics take a moment to appear in the metadata, and some can never be created.
            sleep(backoff.next_delay()).await;
        }
    }
}

/// Reports unavailable partitions, which look like idle partitions to a consumer.
async fn check_periodically(source: Admin, partitions: watch::Receiver<BTreeSet<TopicPartition>>) {
    let mut failures = Problems::retrying();
    loop {
        sleep(CHECK_INTERVAL).await;
        let partitions = partitions.borrow().clone();
        let found = unavailable(&source, &partitions).await;
        failures.set(
            found.unwrap_or_else(|error| vec![format!("cannot reach the source cluster: {error}")]),
        );
    }
}

/// Returns a message for each partition that cannot be read.
async fn unavailable(
    source: &Admin,
    partitions: &BTreeSet<TopicPartition>,
) -> Result<Vec<String>, Error> {
    let mut names: Vec<&str> = partitions.iter().map(|key| &*key.topic).collect();
    names.dedup();
    let image = source.cluster().refresh(Topics::Named { names: &names, create: false }).await?;
    let problem = |key: &TopicPartition| {
        if image.refused.get(&key.topic) == Some(&ErrorCode::TopicAuthorizationFailed) {
            return Some(format!("the source cluster denies access to topic {}", key.topic));
        }
        let leader = image.partition(&key.topic, key.partition)?.leader;
        leader.is_none().then(|| format!("partition {key} has no leader on the source cluster"))
    };
    Ok(partitions.iter().filter_map(problem).collect())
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
