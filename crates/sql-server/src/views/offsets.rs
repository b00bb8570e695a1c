//! Compares the offsets that a query has committed with those of its input topics.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use ottla_client::admin::{IsolationLevel, OffsetSpec};
use ottla_client::cluster::Topics;
use ottla_client::{Admin, Error, TopicPartition};
use ottla_sql::cuts::{Frontier, Offsets as TopicOffsets};
use ottla_sql::engine::PersistentQuery;
use ottla_sql::json::Json;

use crate::json::number;

pub(crate) type Offsets = BTreeMap<TopicPartition, i64>;

/// How long to wait for a new topic to appear in the metadata.
const CREATION_TIMEOUT: Duration = Duration::from_secs(1);

/// Returns the current partitions of those topics that exist.
pub(crate) async fn partitions(
    admin: &Admin,
    topics: &[impl AsRef<str>],
) -> Result<Vec<TopicPartition>, Error> {
    let names: Vec<_> = topics.iter().map(AsRef::as_ref).collect();
    if names.is_empty() {
        return Ok(Vec::new());
    }
    // The cached metadata may lack a partition that has been added.
    admin.cluster().refresh(Topics::Named { names: &names, create: false }).await?;
    let image = admin.cluster().metadata_once_known(&names, CREATION_TIMEOUT).await?;
    Ok(names.iter().flat_map(|name| image.partitions_of(name)).collect())
}

pub(crate) async fn starts(admin: &Admin, partitions: &[TopicPartition]) -> Result<Offsets, Error> {
    list(admin, partitions, OffsetSpec::Earliest, IsolationLevel::ReadUncommitted).await
}

/// Returns the last stable offsets.
pub(crate) async fn stable_ends(
    admin: &Admin,
    partitions: &[TopicPartition],
) -> Result<Offsets, Error> {
    list(admin, partitions, OffsetSpec::Latest, IsolationLevel::ReadCommitted).await
}

pub(crate) async fn high_watermarks(
    admin: &Admin,
    partitions: &[TopicPartition],
) -> Result<Offsets, Error> {
    list(admin, partitions, OffsetSpec::Latest, IsolationLevel::ReadUncommitted).await
}

/// Lowers `ends` to the high watermarks, because a recreated topic may never reach its old end.
pub(crate) async fn reachable(admin: &Admin, ends: &Offsets) -> Result<Offsets, Error> {
    let topics = Vec::from_iter(BTreeSet::from_iter(ends.keys().map(|key| &*key.topic)));
    let mut existing = partitions(admin, &topics).await?;
    existing.retain(|partition| ends.contains_key(partition));
    let mut current = high_watermarks(admin, &existing).await?;
    for (partition, end) in &mut current {
        *end = ends[partition].min(*end);
    }
    Ok(current)
}

async fn list(
    admin: &Admin,
    partitions: &[TopicPartition],
    spec: OffsetSpec,
    isolation: IsolationLevel,
) -> Result<Offsets, Error> {
    let queries: Vec<_> = partitions.iter().map(|partition| (partition.clone(), spec)).collect();
    let listed = admin.list_offsets(&queries, isolation).await?;
    listed.into_iter().map(|(partition, found)| Ok((partition, found?.offset))).collect()
}

/// Returns the offset at which a query would continue in each partition.
pub(super) async fn positions(
    admin: &Admin,
    query: &PersistentQuery,
    partitions: &[TopicPartition],
) -> Result<Offsets, Error> {
    let committed = admin.list_group_offsets(query.config.application_id(), Some(partitions));
    let (committed, mut positions) = tokio::try_join!(committed, starts(admin, partitions))?;
    for (partition, committed) in committed {
        if let (Some(committed), Some(position)) = (committed?, positions.get_mut(&partition)) {
            *position = committed.offset.max(*position);
        }
    }
    Ok(positions)
}

/// Returns the number of offsets between the positions and the ends.
pub(super) fn distance(positions: &Offsets, ends: &Offsets) -> i64 {
    let remaining = |(partition, end): (&TopicPartition, &i64)| {
        positions.get(partition).map_or(0, |position| (end - position).max(0))
    };
    ends.iter().map(remaining).sum()
}

/// Lists the partitions of a frontier.
pub(crate) fn from_frontier(frontier: &Frontier) -> Offsets {
    let topics = frontier.iter().flat_map(|(topic, offsets)| {
        offsets
            .iter()
            .map(|(index, offset)| (TopicPartition::new(Arc::clone(topic), index), offset))
    });
    topics.collect()
}

pub(crate) fn frontier_to_json(frontier: &Frontier) -> Json {
    let array = |offsets: &TopicOffsets| offsets.iter().map(|(_, offset)| number(offset)).collect();
    Json::Object(
        frontier.iter().map(|(topic, own)| (topic.to_string(), Json::Array(array(own)))).collect(),
    )
}

pub(crate) fn frontier_from_json(json: &Json) -> Option<Frontier> {
    let topic = |(topic, offsets): &(String, Json)| {
        let Json::Array(offsets) = offsets else { return None };
        let offsets =
            (0..).zip(offsets).map(|(partition, offset)| Some((partition, offset.as_i64()?)));
        Some((topic[..].into(), offsets.collect::<Option<_>>()?))
    };
    json.members().iter().map(topic).collect()
}

/// Returns the number of offsets that a frontier lacks, in the topics that it has.
pub(super) fn shortfall(frontier: &Frontier, ends: &Offsets) -> i64 {
    let remaining = |(key, end): (&TopicPartition, &i64)| {
        frontier
            .get(&key.topic)
            .map_or(0, |offsets| end.saturating_sub(offsets.get(key.partition)).max(0))
    };
    ends.iter().map(remaining).fold(0, i64::saturating_add)
}

pub(super) fn repartition_topics(query: &PersistentQuery) -> Vec<String> {
    // A query whose topics cannot be listed does not start either.
    let subtopologies = query.topology.topics(&query.config).unwrap_or_default();
    let names = subtopologies.iter().flat_map(|topics| topics.repartitions.keys());
    names.map(ToString::to_string).collect()
}

/// Returns the number of offsets that a query has not processed, in its sources and in its
/// repartition topics. They include those that an open transaction holds back.
pub(crate) async fn lag(admin: &Admin, query: &PersistentQuery) -> Result<i64, Error> {
    let sources = partitions(admin, &query.source_topics).await?;
    let shuffles = partitions(admin, &repartition_topics(query)).await?;
    // In this order, a record that moves from one topic to the next is not missed.
    let inputs = [sources, shuffles].concat();
    let positions = positions(admin, query, &inputs).await?;
    Ok(distance(&positions, &high_watermarks(admin, &inputs).await?))
}
