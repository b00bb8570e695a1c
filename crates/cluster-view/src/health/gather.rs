//! Gathers facts from all sources concurrently, each with a timeout.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{join, join_all, join3, join4, join5, try_join};
use ottla_client::admin::{
    ConfigResource, ConfigResourceKind, DescribeClusterOptions, DescribeConfigsOptions, QuorumInfo,
};
use ottla_client::cluster::{MetadataImage, Node, Topics};
use ottla_client::wire::additions::JobFailures;
use ottla_client::{Admin, Cluster, Error, TopicPartition};
use ottla_metadata::config::preconditions::IneffectiveSettings;
use ottla_mirror_client::MirrorClient;
use tokio::time::{Instant, sleep, timeout_at};

use super::facts::{Deletion, Facts, Gap, NodeFacts};
use super::{Sources, reachability, servers, stored_work, views};
use crate::format::pluralize;
use crate::groups::{self, Group};
use crate::moves::status;
use crate::timeouts::{controller_client, with_timeout};
use crate::topics::online_partitions;
use crate::traffic::{self, DAY_MS, ReportError};
use crate::{activity, transactions};

/// Timeout for the first request, which lists all topics and may have to connect and authenticate.
const METADATA_TIMEOUT: Duration = Duration::from_secs(4);
const METADATA_BACKOFF: Duration = Duration::from_millis(250);
/// A deletion is imminent during the last quarter of the retention time, capped at one day.
const RETENTION_DIVISOR: i64 = 4;
const DISKLESS_ENABLE: &str = "ottla.diskless.enable";

/// Gathers facts about a cluster and its services.
pub(super) async fn facts(admin: &Admin, sources: &Sources<'_>) -> Result<Facts, Error> {
    let image = metadata(admin.cluster()).await?;
    let gathering = Box::pin(newest_facts(admin, Arc::clone(&image), sources));
    let (facts, other_clusters) = join(gathering, views::other_clusters(admin, &image)).await;
    Ok(Facts { other_clusters, ..facts? })
}

/// If the brokers disagree, starts over with those that have the newest metadata.
async fn newest_facts(
    admin: &Admin,
    image: Arc<MetadataImage>,
    sources: &Sources<'_>,
) -> Result<Facts, Error> {
    let gathering = async { Ok(Box::pin(facts_from(admin, Arc::clone(&image), sources)).await) };
    let agreeing = async { views::compare(admin, &image).await.map_or(Ok(()), Err) };
    let views::Disagreement { stale, current } = match try_join(gathering, agreeing).await {
        Ok((facts, ())) => return Ok(facts),
        Err(disagreement) => disagreement,
    };
    let admin = views::client_for(admin, current).map_or_else(|| admin.clone(), Admin::new);
    let image = metadata(admin.cluster()).await?;
    Ok(Facts { stale_views: stale, ..Box::pin(facts_from(&admin, image, sources)).await })
}

async fn facts_from(admin: &Admin, image: Arc<MetadataImage>, sources: &Sources<'_>) -> Facts {
    let blank = || Facts {
        now_ms: admin.cluster().now_ms(),
        image: Arc::clone(&image),
        ..Facts::default()
    };
    let [mut facts, mut replication_facts, mut group_facts, mut service_facts] =
        [(); 4].map(|()| blank());
    let led = image.topics.values().flat_map(online_partitions).collect();
    let (((), (), (), has_workers), open, activity) = join3(
        join4(
            add_nodes(admin, &mut facts),
            add_replication(admin, &mut replication_facts),
            add_groups(admin, &mut group_facts),
            servers::add(admin, sources, &mut service_facts),
        ),
        transactions::find_idle(admin, led),
        activity::activity(admin, &image),
    )
    .await;
    facts.quorum = replication_facts.quorum;
    facts.moving = replication_facts.moving;
    facts.balancer = replication_facts.balancer;
    facts.min_in_sync = replication_facts.min_in_sync;
    facts.diskless = replication_facts.diskless;
    facts.groups = group_facts.groups;
    facts.has_all_coordinators_answered = group_facts.has_all_coordinators_answered;
    facts.deletions = group_facts.deletions;
    facts.connectors = service_facts.connectors;
    facts.queries = service_facts.queries;
    facts.push_queries = service_facts.push_queries;
    facts.skipped_records = service_facts.skipped_records;
    facts.gaps.extend(
        [replication_facts.gaps, group_facts.gaps, service_facts.gaps].into_iter().flatten(),
    );
    facts.events = activity.events.into_iter().map(|(_, event)| event).collect();
    let (quiet, gap) =
        open.map_or_else(|error| (Vec::new(), Some(error)), |open| (open.transactions, open.gap));
    facts.transactions = quiet;
    facts.gaps.extend(gap.map(|error| Gap::from_error("open transactions", &error)));
    reachability::add(admin, &mut facts).await;
    if let Some(Ok(quorum)) = &facts.quorum {
        for voter in &quorum.voters {
            facts.nodes.entry(voter.id).or_default();
        }
    }
    servers::add_worker_groups(admin, sources, &mut facts, has_workers).await;
    stored_work::add(admin, sources.client, &mut facts).await;
    facts.gaps.dedup();
    facts
}

/// Fetches metadata for all topics. On failure, returns the error from the last attempt, which is
/// more informative than a timeout.
async fn metadata(cluster: &Cluster) -> Result<Arc<MetadataImage>, Error> {
    let deadline = Instant::now() + METADATA_TIMEOUT;
    let timeout_ms = METADATA_TIMEOUT.as_secs() * 1000;
    let mut last = Error::Timeout { operation: "Metadata".to_owned(), timeout_ms, last: None };
    while let Ok(response) = timeout_at(deadline, cluster.refresh_once(Topics::All)).await {
        match response {
            Err(error) if error.is_retriable() && Instant::now() + METADATA_BACKOFF < deadline => {
                last = error
            }
            response => return response,
        }
        sleep(METADATA_BACKOFF).await;
    }
    Err(last)
}

async fn add_nodes(admin: &Admin, facts: &mut Facts) {
    let image = Arc::clone(&facts.image);
    let brokers: Vec<i32> = image.nodes.keys().copied().collect();
    let options = DescribeClusterOptions { include_fenced_brokers: true };
    let (registered, reports, failures, ineffective, directories) =
        join5(
            with_timeout("DescribeCluster", admin.describe_cluster(options)),
            traffic::reports(admin, &image),
            traffic::query_brokers::<JobFailures>(admin, &image),
            traffic::query_brokers::<IneffectiveSettings>(admin, &image),
            // Request no partitions, because their sizes are not needed.
            join_all(brokers.chunks(1).map(|item| {
                with_timeout("DescribeLogDirs", admin.describe_log_dirs(item, Some(&[])))
            })),
        )
        .await;
    let new = |node: &Node| NodeFacts {
        address: Some(node.address()),
        rack: node.rack.clone(),
        ..NodeFacts::default()
    };
    for ((id, report), directories) in reports.into_iter().zip(directories) {
        let mut node = new(&image.node(id));
        let part = "rates, trends and certificates";
        match report {
            Ok(report) => node.report = Some(report),
            Err(ReportError::Unavailable(reason)) => node.request_error = Some(reason),
            Err(error) => facts.gaps.push(Gap::limit(part, error)),
        }
        match directories
            .and_then(|mut results| results.pop().map_or(Ok(Vec::new()), |(_, response)| response))
        {
            Ok(directories) => node.directories = directories,
            Err(_) if node.request_error.is_some() => {}
            Err(error) => facts.gaps.push(Gap::from_error("disks", &error)),
        }
        facts.nodes.insert(id, node);
    }
    for (id, failures) in failures {
        // A broker that sent no report is already covered by a gap or a finding.
        let has_report = facts.nodes.get(&id).is_some_and(|node| node.report.is_some());
        match failures {
            Ok(failures) => {
                let jobs = failures.jobs.into_iter();
                facts.failing_jobs.extend(jobs.map(|job| ((job.name.clone(), job.node_id), job)));
            }
            Err(error) if has_report => facts.gaps.push(Gap::limit("background jobs", error)),
            Err(_) => {}
        }
    }
    // Apache Kafka lacks this report, and other errors are already covered above.
    facts.ineffective_settings.0 =
        ineffective.into_values().flatten().flat_map(|report| report.0).collect();
    facts.gaps.sort_by(|left, right| left.part.cmp(&right.part));
    match registered {
        Ok(cluster) => {
            for fenced in cluster.nodes.iter().filter(|node| node.is_fenced) {
                facts
                    .nodes
                    .insert(fenced.node.id, NodeFacts { is_fenced: true, ..new(&fenced.node) });
            }
        }
        Err(error) => facts.gaps.push(Gap::from_error("fenced brokers", &error)),
    }
    // Before Kafka 4.0, a fenced broker appears only in replica lists.
    for id in image
        .topics
        .values()
        .flat_map(|topic| &topic.partitions)
        .flat_map(|partition| &partition.replicas)
    {
        let fenced =
            || NodeFacts { address: Some(String::new()), is_fenced: true, ..NodeFacts::default() };
        facts.nodes.entry(*id).or_insert_with(fenced);
    }
    add_mirrors(admin, facts).await;
}

/// Asks the brokers that have sent a report. The others are down, would deny the request, or are
/// Apache Kafka's.
async fn add_mirrors(admin: &Admin, facts: &mut Facts) {
    let reporting = facts.nodes.iter().filter(|(_, node)| node.report.is_some());
    let brokers: Vec<i32> = reporting.map(|(id, _)| *id).collect();
    match MirrorClient::new(admin.cluster().clone()).describe_on(&brokers).await {
        Ok(partitions) => facts.mirrors = partitions,
        Err(ottla_mirror_client::Error::Unsupported) => {}
        Err(error) => facts.gaps.push(Gap::fault("mirrors", error)),
    }
}

async fn add_replication(admin: &Admin, facts: &mut Facts) {
    let under_replicated: BTreeSet<String> = facts
        .partitions()
        .filter(|(_, partition)| partition.in_sync.len() < partition.replicas.len())
        .map(|(topic, _)| topic.name.to_string())
        .collect();
    let include_reassignments = !under_replicated.is_empty();
    let settings =
        settings(admin, under_replicated, &["min.insync.replicas"], &mut facts.gaps).await;
    let min = |(topic, values): (String, BTreeMap<String, String>)| {
        Some((topic, values.into_values().next()?.parse().ok()?))
    };
    facts.min_in_sync = settings.into_iter().filter_map(min).collect();
    facts.diskless = diskless_topics(admin, facts).await;
    let controller = controller_client(admin).await;
    facts.quorum = match query_controllers(&controller, include_reassignments).await {
        Ok((quorum, moving)) => {
            facts.moving = moving.into_iter().collect();
            match with_timeout("ListPartitionReassignments", status::fetch(&controller)).await {
                Ok(status) => facts.balancer = status,
                Err(error) => facts.gaps.push(Gap::from_error("the balancer", &error)),
            }
            Some(Ok(quorum))
        }
        Err(error) => match Gap::from_error("controllers", &error) {
            Gap { is_fault: true, reason, .. } => Some(Err(reason)),
            gap => {
                facts.gaps.push(gap);
                None
            }
        },
    };
}

/// Returns the single-replica diskless topics, if the cluster has multiple brokers.
async fn diskless_topics(admin: &Admin, facts: &Facts) -> HashSet<String> {
    let single: BTreeSet<String> = facts
        .partitions()
        .filter(|(_, partition)| partition.replicas.len() == 1)
        .map(|(topic, _)| topic.name.to_string())
        .collect();
    if single.is_empty() || facts.image.nodes.len() < 2 {
        return HashSet::new();
    }
    // If this request fails, the topics are reported as having a single replica, so no gap is
    // recorded.
    let settings = settings(admin, single, &[DISKLESS_ENABLE], &mut Vec::new()).await;
    let is_diskless = |values: &BTreeMap<String, String>| {
        values.get(DISKLESS_ENABLE).is_some_and(|value| value.eq_ignore_ascii_case("true"))
    };
    settings.into_iter().filter(|(_, values)| is_diskless(values)).map(|(topic, _)| topic).collect()
}

/// Fetches the quorum state and the partitions being reassigned.
async fn query_controllers(
    admin: &Admin,
    include_reassignments: bool,
) -> Result<(QuorumInfo, Vec<(TopicPartition, usize)>), Error> {
    let quorum = with_timeout("DescribeQuorum", admin.describe_metadata_quorum()).await?;
    if !include_reassignments {
        return Ok((quorum, Vec::new()));
    }
    // If this request fails, replicas being added are treated as out of sync.
    let moves =
        with_timeout("ListPartitionReassignments", admin.list_partition_reassignments(None))
            .await
            .unwrap_or_default()
            .into_iter();
    Ok((quorum, moves.map(|(partition, moving)| (partition, moving.adding.len())).collect()))
}

async fn add_groups(admin: &Admin, facts: &mut Facts) {
    let found = match groups::all(admin).await {
        Ok(found) => found,
        Err(error) => return facts.gaps.push(Gap::from_error("groups", &error)),
    };
    let broker_gap = |(broker, error): &(i32, Error)| {
        Gap::from_error(format_args!("groups of broker {broker}"), error)
    };
    facts.gaps.extend(found.failed_brokers.iter().map(broker_gap));
    facts.has_all_coordinators_answered = found.failed_brokers.is_empty();
    let mut errors = found.groups.iter().filter_map(|group| group.error.clone());
    if let Some(first) = errors.next() {
        facts.gaps.push(Gap::from_error(pluralize(errors.count() + 1, "group"), &first.into()));
    }
    let exists = |partition: &TopicPartition| {
        facts.image.partition(&partition.topic, partition.partition).is_some()
    };
    let positions = found.groups.iter().flat_map(|group| &group.positions);
    let unknown: BTreeSet<_> = positions
        .filter(|position| position.log.is_none() && exists(&position.partition))
        .map(|position| &position.partition)
        .collect();
    if !unknown.is_empty() {
        let part = format!("lag in {}", pluralize(unknown.len(), "partition"));
        facts.gaps.push(Gap::fault(part, "no leader returned the offsets"));
    }
    facts.deletions = deletions(admin, &found.groups, facts.now_ms, &mut facts.gaps).await;
    facts.groups = found.groups;
}

/// Finds the records that retention will delete soon in assigned partitions that have lag.
async fn deletions(
    admin: &Admin,
    groups: &[Group],
    now_ms: i64,
    gaps: &mut Vec<Gap>,
) -> HashMap<TopicPartition, Deletion> {
    let mut ends = HashMap::new();
    for position in groups.iter().flat_map(|group| &group.positions) {
        if let Some(log) =
            position.log.as_ref().filter(|_| position.member.is_some() && position.lag() > Some(0))
        {
            ends.insert(position.partition.clone(), log.end);
        }
    }
    let topics = ends.keys().map(|partition| partition.topic.to_string()).collect();
    let settings = settings(admin, topics, &["cleanup.policy", "retention.ms"], gaps).await;
    let near = |(partition, end): (TopicPartition, i64)| {
        let values = settings.get(&*partition.topic)?;
        let retention_ms: i64 = values.get("retention.ms")?.parse().ok()?;
        let within_ms = (retention_ms / RETENTION_DIVISOR).min(DAY_MS);
        let deletes = retention_ms > 0 && values.get("cleanup.policy")?.contains("delete");
        deletes.then_some((partition, Deletion { before_offset: end, within_ms, retention_ms }))
    };
    let mut deletions: HashMap<_, _> = ends.into_iter().filter_map(near).collect();
    let times = deletions
        .iter()
        .map(|(key, near)| (key.clone(), now_ms - near.retention_ms + near.within_ms))
        .collect();
    let kept = groups::offsets_at(admin, times).await;
    deletions.retain(|partition, deletion| {
        let Some(kept) = kept.get(partition) else { return false };
        if kept.offset >= 0 {
            deletion.before_offset = kept.offset;
        }
        true
    });
    deletions
}

/// Fetches the values of the settings `keys` for each topic.
async fn settings(
    admin: &Admin,
    topics: BTreeSet<String>,
    keys: &[&str],
    gaps: &mut Vec<Gap>,
) -> HashMap<String, BTreeMap<String, String>> {
    let resource = |name| ConfigResource { kind: ConfigResourceKind::Topic, name };
    let resources: Vec<_> = topics.into_iter().map(resource).collect();
    let options = DescribeConfigsOptions {
        keys: Some(keys.iter().map(ToString::to_string).collect()),
        ..Default::default()
    };
    let results =
        with_timeout("DescribeConfigs", admin.describe_configs(&resources, &options)).await;
    let mut values = HashMap::new();
    let mut failure = results.as_ref().err().cloned();
    for (resource, entries) in results.unwrap_or_default() {
        match entries {
            Ok(entries) => {
                let entries =
                    entries.into_iter().filter_map(|entry| Some((entry.name, entry.value?)));
                values.insert(resource.name, entries.collect());
            }
            Err(error) => failure = Some(error.into()),
        }
    }
    gaps.extend(
        failure
            .map(|error| Gap::from_error(format_args!("{} of topics", keys.join(" and ")), &error)),
    );
    values
}
