//! Finds out what a new mirror, or a change to a mirror, would do to this cluster's topics.

use ottla_metadata::{MetadataImage, TopicImage};
use ottla_mirror::config::MirrorConfig;
use ottla_mirror::protocol::{Preview, Tail};
use ottla_mirror::state::{Handover, MirrorTopic, Stored};

use crate::host::HostParts;
use crate::source::{MirrorError, Source};
use crate::topics;

/// `is_revisited` returns true for a topic of the mirror that the change starts again.
pub(crate) async fn run(
    host: &HostParts,
    mirror: &str,
    source: &Source,
    config: &MirrorConfig,
    is_revisited: impl Fn(&str) -> bool,
) -> Result<Preview, MirrorError> {
    let metadata = source.metadata(None).await?;
    let image = host.image();
    let mut preview = Preview::default();
    let mut existing = Vec::new();
    for (name, topic) in &metadata.topics {
        let is_known = MirrorTopic::get(&image, name).is_some_and(|entry| entry.belongs_to(mirror));
        if !topics::is_eligible(&source.properties, topic)
            || !config.selects_topic(name)
            || (is_known && !is_revisited(name))
        {
            continue;
        }
        match image.topics.by_name(name) {
            Some(_) => existing.push(name.clone()),
            None => preview.created.extend([name.clone()]),
        }
    }
    for (name, lineage) in topics::read_lineage(source, existing).await? {
        let handovers = lineage.takeover(&image, host.broker.cluster_id(), &name);
        if let Some((handovers, topic)) = handovers.zip(image.topics.by_name(&name)) {
            preview.tails.extend(tails(host, &image, topic, handovers));
            preview.reversed.insert(name);
        }
    }
    Ok(preview)
}

/// Returns the tails of the partitions that this broker leads, and of those without a leader.
fn tails(
    host: &HostParts,
    image: &MetadataImage,
    topic: &TopicImage,
    handovers: &[Handover],
) -> Vec<Tail> {
    let mut tails = Vec::new();
    for (index, assigned) in &topic.partitions {
        let leader = image.broker(assigned.leader).filter(|broker| !broker.fenced);
        if leader.is_some_and(|leader| leader.id != host.node_id) {
            continue;
        }
        let handover = handovers.get(*index as usize).map_or(0, |handover| handover.offset);
        let hosted = host.broker.replicas.get(&topic.name, *index).filter(|_| leader.is_some());
        let found = hosted.and_then(|partition| {
            partition.with_log(|log| {
                let count = log.log_end_offset() - handover.max(log.log_start_offset());
                (count, log.last_timestamp().ok().flatten())
            })
        });
        if found.is_none_or(|(count, _)| count > 0) {
            let last_ms = found.and_then(|(_, last_ms)| last_ms);
            tails.push(Tail {
                topic: topic.name.to_string(),
                partition: *index,
                offset_count: found.map(|(count, _)| count),
                age_ms: last_ms.map(|last_ms| host.clock.now_ms().saturating_sub(last_ms).max(0)),
            });
        }
    }
    tails
}
