//! Copies and compares the offsets of the groups that this broker coordinates.
//!
//! A round reads the source's offsets, checks that they belong to the mirrored topics, clamps them to
//! the destination's logs, and passes them to the coordinators. Only a coordinator decides whether an
//! offset may be replaced. A round copies as much as it can, but a promotion relies on its result, so
//! whatever it leaves out is an error or an unsafe finding.
//!
//! # Layout
//! - `listing`: lists the source's groups, and checks that the list is complete
//! - `fetching`: reads their offsets
//! - `destination`: this cluster's coordinators and logs
//! - `report`: turns outcomes into findings

mod destination;
mod fetching;
mod listing;
mod report;

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::join_all;
use ottla_client_core::admin::CommittedOffset;
use ottla_mirror::protocol::Finding;
use ottla_mirror::state::{MirrorPartition, MirrorTopic, Status};
use ottla_replicas::timestamp;
use ottla_wire::{TopicIdPartition, TopicPartition, Uuid};

use self::destination::{Coordinators, Destination};
use self::report::Report;
use crate::acls;
use crate::link::Link;
use crate::source::MirrorError;

/// The number of groups that are written concurrently, and can share the coordinators' batches.
const CONCURRENT_GROUPS: usize = 512;

/// The mirror's topics that are not stopped.
type Topics = BTreeMap<String, Topic>;

struct Topic {
    id: Uuid,
    source_id: Uuid,
    partition_count: i32,
}

/// A group on the source.
#[derive(Default)]
struct SourceGroup {
    id: String,
    /// The source broker that coordinates the group.
    coordinator: i32,
    is_share_group: bool,
    /// Empty if it is not known.
    state: String,
    /// True if the mirror may not describe the group.
    is_denied: bool,
    offsets: BTreeMap<TopicPartition, CommittedOffset>,
    /// The partitions for which an open transaction has an offset.
    pending: Vec<TopicPartition>,
    /// The partitions in which a share group has finished records beyond its start offset.
    repeated: Vec<TopicPartition>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Mode {
    Copy,
    Compare,
}

/// Copies the offsets, and returns what could not be copied.
pub(crate) async fn sync(link: &Link) -> Result<Vec<Finding>, MirrorError> {
    run(link, Mode::Copy).await
}

/// Compares the offsets.
pub(crate) async fn verify(link: &Link) -> Result<Vec<Finding>, MirrorError> {
    run(link, Mode::Compare).await
}

async fn run(link: &Link, mode: Mode) -> Result<Vec<Finding>, MirrorError> {
    let mut topics = mirrored_topics(link);
    let mut report = Report::new(mode);
    if topics.is_empty() || !link.config.copies_groups() {
        if !topics.is_empty() {
            report.add_omission(Finding::excluded("The mirror does not select any groups."));
        }
        return report.finish(link);
    }
    let mut groups = listing::list(link, &mut report).await?;
    if groups.is_empty() {
        find_leftovers(link, &topics, &groups, &mut report).await?;
        return report.finish(link);
    }
    let coordinators = Coordinators::find_or_create(&link.host).await?;
    groups.retain(|group| coordinators.is_local(&group.id));
    fetching::fetch(&link.source, &topics, &mut groups, &mut report).await;

    // Offsets are fetched by topic name, so the topic IDs are checked afterward.
    let names: Vec<&str> = topics.keys().map(String::as_str).collect();
    let metadata = link.source.metadata(Some(&names)).await?;
    topics.retain(|name, topic| {
        let found = metadata.topic(name, topic.source_id);
        found.inspect_err(|error| report.skip_topic(name, &error.to_string())).is_ok()
    });
    let mut partitions = BTreeSet::new();
    for group in &mut groups {
        group.offsets.retain(|partition, _| is_mirrored(&topics, partition));
        partitions.extend(group.offsets.keys().cloned());
        report.add_group(group);
    }

    if mode == Mode::Compare {
        let access = acls::destination(link);
        for group in &groups {
            let names: BTreeSet<_> =
                group.offsets.keys().map(|partition| &partition.topic).collect();
            let closed =
                names.into_iter().filter_map(|topic| access.closed_group(&group.id, topic));
            closed.for_each(|finding| report.add_omission(finding));
        }
    }

    let destination = Destination::new(&link.host, &topics, partitions, &mut report).await;
    for groups in groups.chunks(CONCURRENT_GROUPS) {
        let copies: Vec<_> = groups.iter().map(|group| destination.copy(group, mode)).collect();
        for (group, result) in groups.iter().zip(join_all(copies).await) {
            for (partition, bounds, outcome) in report.check(result).unwrap_or_default() {
                report.add_outcome(group, &partition, bounds, outcome);
            }
        }
    }
    let truncated = report.truncated_partitions();
    let starts =
        fetching::list_offsets(&link.source, &metadata, truncated, timestamp::EARLIEST).await;
    report.add_source_starts(&starts);
    find_leftovers(link, &topics, &groups, &mut report).await?;
    coordinators.check(&link.host)?;
    report.finish(link)
}

/// Reports copies of offsets that the source no longer has. They are kept, because the source also
/// drops the offsets of a group that is about to continue here.
async fn find_leftovers(
    link: &Link,
    topics: &Topics,
    groups: &[SourceGroup],
    report: &mut Report,
) -> Result<(), MirrorError> {
    let mut copies = destination::copied_partitions(&link.host).await?;
    for group in groups {
        if let Some(partitions) = copies.get_mut(&group.id) {
            partitions
                .retain(|partition| !group.is_denied && !group.offsets.contains_key(partition));
        }
    }
    for (group_id, partitions) in copies.iter().filter(|(id, _)| link.config.selects_group(id)) {
        for partition in partitions.iter().filter(|partition| is_mirrored(topics, partition)) {
            let id = TopicIdPartition::new(topics[&*partition.topic].id, partition.partition);
            let state = MirrorPartition::find(&link.host.image(), id).unwrap_or_default();
            match state.truncations.last() {
                Some(last) => report.add_stale(group_id, partition, last.offset),
                None => report.add_leftover(group_id, partition),
            }
        }
    }
    Ok(())
}

fn mirrored_topics(link: &Link) -> Topics {
    let image = link.host.image();
    let topics = MirrorTopic::of_mirror(&image, &link.name).into_iter();
    topics
        .filter(|(_, entry)| entry.status != Status::Stopped)
        .map(|(topic, entry)| {
            let partition_count = i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX);
            let source_id = entry.source.topic_id;
            (topic.name.to_string(), Topic { id: entry.topic_id, source_id, partition_count })
        })
        .collect()
}

fn is_mirrored(topics: &Topics, partition: &TopicPartition) -> bool {
    let topic = topics.get(&*partition.topic);
    topic.is_some_and(|topic| (0..topic.partition_count).contains(&partition.partition))
}
