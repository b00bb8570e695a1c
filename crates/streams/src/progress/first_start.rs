//! Applies the reset policy to the source topics that an application has not seen before.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_client::TopicPartition;
use ottla_client::admin::{IsolationLevel, OffsetSpec};
use ottla_client::cluster::{MetadataImage, Topics};
use ottla_client::consumer::OffsetReset;
use ottla_streams_core::Result;

use super::entry::{Entry, FirstStart};
use super::{read, write};
use crate::application::Application;
use crate::errors::client_error;

/// Stores the start offsets of the source topics that have none.
pub(super) async fn register(application: &Application) -> Result<()> {
    let patterns = application.topology.source_patterns()?;
    let (image, topics) = source_topics(application).await?;
    let history = read(application, IsolationLevel::ReadUncommitted).await?;
    if topics.iter().all(|topic| history.has_source(topic))
        && patterns.iter().all(|pattern| history.has_pattern(pattern.as_str()))
    {
        return Ok(());
    }
    // Another instance stores a topic's entry before it commits an offset. Reading in this order
    // therefore shows which offsets are older than the progress topic.
    let committed = committed_offsets(application).await?;
    let history = read(application, IsolationLevel::ReadUncommitted).await?;
    let (known, new): (Vec<_>, Vec<_>) =
        patterns.iter().partition(|pattern| history.has_pattern(pattern.as_str()));
    let mut entries = Vec::new();
    for name in topics.into_iter().filter(|topic| !history.has_source(topic)) {
        let Some(topic) = image.topic(&name) else { continue };
        let partitions = image.partitions_of(&name);
        let has_started = partitions.iter().any(|partition| committed.contains_key(partition))
            || known.iter().any(|pattern| pattern.is_match(&name));
        let offsets = match application.reset_policy(&name) {
            OffsetReset::Latest if !has_started => {
                offsets(application, &partitions, OffsetSpec::Latest).await?
            }
            OffsetReset::Earliest if !has_started => {
                offsets(application, &partitions, OffsetSpec::Earliest).await?
            }
            OffsetReset::ByDuration(age) if !has_started => {
                let age_ms = i64::try_from(age.as_millis()).unwrap_or(i64::MAX);
                let time = application.admin.cluster().now_ms().saturating_sub(age_ms).max(0);
                let ends = offsets(application, &partitions, OffsetSpec::Latest).await?;
                let found = offsets(application, &partitions, OffsetSpec::Timestamp(time)).await?;
                let or_end = |(found, end)| if found < 0 { end } else { found };
                found.into_iter().zip(ends).map(or_end).collect()
            }
            _ => partitions.iter().map(|key| committed.get(key).copied().unwrap_or(0)).collect(),
        };
        entries.push(Entry::Source(name, FirstStart { topic_id: topic.topic_id, offsets }));
    }
    // The patterns come last, because they state that all matching topics have their entries.
    entries.extend(new.iter().map(|pattern| Entry::Pattern(pattern.as_str().to_owned())));
    write(application, &entries).await
}

/// Returns the current metadata and the source topics in it, without repartition topics. A topic
/// with a leaderless partition is left for a later call, so that it does not hold up the others.
pub(super) async fn source_topics(
    application: &Application,
) -> Result<(Arc<MetadataImage>, Vec<Arc<str>>)> {
    let named = application.input_topics()?;
    let names: Vec<&str> = named.iter().map(|topic| &**topic).collect();
    let patterns = application.topology.source_patterns()?;
    let requested = if patterns.is_empty() {
        Topics::Named { names: &names, create: false }
    } else {
        Topics::All
    };
    let image = application.admin.cluster().refresh(requested).await;
    let image = image.map_err(|error| client_error(&error))?;
    let is_source = |topic: &&Arc<str>| {
        named.contains(*topic)
            || **topic != application.progress.partition.topic
                && patterns.iter().any(|pattern| pattern.is_match(topic))
    };
    let has_leaders = |topic: &&Arc<str>| {
        image.partitions_of(topic).iter().all(|partition| image.leader(partition).is_ok())
    };
    let topics = image.topics.keys().filter(is_source).filter(has_leaders).cloned().collect();
    Ok((image, topics))
}

/// Returns the group's committed offsets.
async fn committed_offsets(application: &Application) -> Result<BTreeMap<TopicPartition, i64>> {
    let group = &application.settings.application_id;
    let offsets = application.admin.list_group_offsets(group, None).await;
    let offsets = offsets.map_err(|error| client_error(&error))?.into_iter();
    Ok(offsets.filter_map(|(key, offset)| Some((key, offset.ok()??.offset))).collect())
}

/// Lists the offsets of all partitions of a topic, as the main consumer sees them.
async fn offsets(
    application: &Application,
    partitions: &[TopicPartition],
    spec: OffsetSpec,
) -> Result<Vec<i64>> {
    let queries: Vec<_> = partitions.iter().map(|partition| (partition.clone(), spec)).collect();
    let isolation = application.settings.consumer.isolation;
    let found = application.admin.list_offsets(&queries, isolation).await;
    let mut found = found.map_err(|error| client_error(&error))?;
    found.sort_by_key(|(key, _)| key.partition);
    let offsets = found.into_iter().map(|(_, found)| found.map(|found| found.offset));
    offsets.collect::<std::result::Result<_, _>>().map_err(|error| client_error(&error.into()))
}
