//! Gathers the facts for a verdict.
//!
//! A node that has just crashed stays in the ISRs and looks like a current voter for several
//! seconds. Other nodes therefore count only if they show activity during the check: a broker must
//! respond to a request, and a voter must fetch from the active controller.

use std::collections::{BTreeSet, HashMap};
use std::time::Duration;

use ottla_client::admin::{ConfigResource, ConfigResourceKind, DescribeConfigsOptions, QuorumInfo};
use ottla_client::{Admin, Error, ErrorCode};
use tokio::time::{Instant, sleep, timeout};

use super::verdict::{BrokerFacts, Facts, TopicFacts, Voter};
use super::{CheckError, is_transient};
use crate::moves::{BrokerState, Placement};
use crate::timeouts::controller_client;

const MIN_IN_SYNC: &str = "min.insync.replicas";
const DISKLESS_ENABLE: &str = "ottla.diskless.enable";

/// Timeout for each step. The metadata of a large cluster can take several seconds.
const STEP_TIMEOUT: Duration = Duration::from_secs(10);

/// How long voters have to catch up. They fetch at least twice per second, and two fetches may be
/// needed while the log grows.
const VOTER_TIMEOUT: Duration = Duration::from_secs(3);
const VOTER_INTERVAL: Duration = Duration::from_millis(100);

/// Gathers the facts that concern the node `id`.
pub(super) async fn facts(admin: &Admin, id: i32) -> Result<Facts, CheckError> {
    let mut placement = step("Metadata", Placement::read_metadata(admin)).await?;
    let controller = controller_client(admin).await;
    let quorum = describe_quorum(&controller).await?;
    let replicas = quorum.voters.iter().chain(&quorum.observers).map(|replica| replica.id);
    let known: BTreeSet<i32> = replicas.chain(placement.brokers.keys().copied()).collect();
    if !known.contains(&id) {
        return Err(CheckError::UnknownNode { known });
    }
    placement.add_directories(admin).await;
    let voters = observe_voters(&controller, quorum, id).await?;

    // Read the partitions last, because a broker that responded may have restarted in the meantime.
    let moves = controller.list_partition_reassignments(None);
    let moves = step("ListPartitionReassignments", moves).await?;
    placement.partitions = step("Metadata", Placement::read_metadata(admin)).await?.partitions;
    placement.add_moves(moves);
    let hidden = step("Metadata", placement.hidden_topics(admin, id)).await?;
    if !hidden.is_empty() {
        return Err(CheckError::HiddenTopics(hidden));
    }
    let names = placement.on_broker(id).map(|(key, _)| &*key.topic).collect();
    let topics = step("DescribeConfigs", describe_topics(admin, names)).await?;
    let brokers = placement.brokers.iter().map(|(id, broker)| {
        let facts = BrokerFacts {
            is_fenced: broker.state != BrokerState::Live,
            is_responsive: broker.is_responsive(),
            is_cordoned: broker.is_cordoned(),
        };
        (*id, facts)
    });
    Ok(Facts { brokers: brokers.collect(), partitions: placement.partitions, topics, voters })
}

async fn describe_quorum(controller: &Admin) -> Result<QuorumInfo, CheckError> {
    match step("DescribeQuorum", controller.describe_metadata_quorum()).await {
        Err(error) if is_transient(&error) => Err(CheckError::NoController(error)),
        outcome => Ok(outcome?),
    }
}

/// Returns the voters, and whether each has caught up since `first` was described. Returns no
/// voters if the node `id` is not one of them.
async fn observe_voters(
    controller: &Admin,
    mut first: QuorumInfo,
    id: i32,
) -> Result<Vec<Voter>, CheckError> {
    if first.voters.iter().all(|voter| voter.id != id) {
        return Ok(Vec::new());
    }
    let deadline = Instant::now() + VOTER_TIMEOUT;
    loop {
        let latest = describe_quorum(controller).await?;
        // Timestamps are comparable only if they come from the same leader's clock.
        if latest.leader_epoch != first.leader_epoch {
            first = latest.clone();
        }
        let voters = Voter::compare(&first, &latest);
        let others_are_caught_up = voters.iter().all(|voter| voter.is_caught_up || voter.id == id);
        if others_are_caught_up || Instant::now() >= deadline {
            return Ok(voters);
        }
        sleep(VOTER_INTERVAL).await;
    }
}

/// Fetches the topics' settings. Topics that no longer exist are omitted.
async fn describe_topics(
    admin: &Admin,
    names: BTreeSet<&str>,
) -> Result<HashMap<String, TopicFacts>, Error> {
    let resources: Vec<ConfigResource> = names
        .into_iter()
        .map(|name| ConfigResource { kind: ConfigResourceKind::Topic, name: name.to_owned() })
        .collect();
    let keys = Some(vec![MIN_IN_SYNC.to_owned(), DISKLESS_ENABLE.to_owned()]);
    let options = DescribeConfigsOptions { keys, ..Default::default() };
    let mut topics = HashMap::new();
    for (resource, entries) in admin.describe_configs(&resources, &options).await? {
        let entries = match entries.map_err(Error::from) {
            Err(error) if error.code() == Some(ErrorCode::UnknownTopicOrPartition) => continue,
            entries => entries?,
        };
        let value = |name: &str| entries.iter().find(|entry| entry.name == name)?.value.as_deref();
        let topic = TopicFacts {
            min_in_sync: value(MIN_IN_SYNC).and_then(|text| text.trim().parse().ok()).unwrap_or(1),
            is_diskless: value(DISKLESS_ENABLE)
                .is_some_and(|text| text.trim().eq_ignore_ascii_case("true")),
        };
        topics.insert(resource.name, topic);
    }
    Ok(topics)
}

async fn step<T>(
    operation: &str,
    future: impl Future<Output = Result<T, Error>>,
) -> Result<T, Error> {
    timeout(STEP_TIMEOUT, future).await.unwrap_or_else(|_| {
        let timeout_ms = STEP_TIMEOUT.as_secs() * 1000;
        Err(Error::Timeout { operation: operation.to_owned(), timeout_ms, last: None })
    })
}
