//! Reads the source's topics, partitions and settings, for the controller to copy or for `--verify`.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_client_core::admin::{
    ConfigEntry, ConfigResource, ConfigResourceKind, ConfigSource, DescribeConfigsOptions,
};
use ottla_metadata::MetadataImage;
use ottla_metadata::config::{Values, resolve, topic};
use ottla_mirror::command::{Change, Lineage, SourceTopic};
use ottla_mirror::config::SCHEMAS_URL;
use ottla_mirror::protocol::{Finding, Request, Response};
use ottla_mirror::state::{Mirror, MirrorTopic, Rejection, Status, Stored, scoped};
use ottla_wire::Uuid;

use crate::link::Link;
use crate::source::{MirrorError, SourceMetadata};

/// The settings that decide which records a topic keeps and accepts. They are copied even if the topic
/// only inherits them, unless this cluster has the same default.
const INHERITED: [&str; 9] = [
    "cleanup.policy",
    "compression.type",
    "delete.retention.ms",
    "max.compaction.lag.ms",
    "max.message.bytes",
    TIMESTAMP_TYPE,
    "min.compaction.lag.ms",
    "retention.bytes",
    "retention.ms",
];

/// The only excluded setting that is reported, because it changes the meaning of new records.
const TIMESTAMP_TYPE: &str = "message.timestamp.type";

const SCHEMAS_TOPIC: &str = "_schemas";

/// The number of topics in one request to the source or to the controller.
const TOPICS_PER_REQUEST: usize = 200;

/// A selected source topic, and its entry if the mirror already copies it.
type Selected = (SourceTopic, Option<MirrorTopic>);

/// Has the controller create and update the topics. Returns what still differs.
pub(crate) async fn sync(link: &Link) -> Result<Vec<Finding>, MirrorError> {
    let metadata = link.source.metadata(None).await?;
    let image = link.host.image();
    let selected = read_selected(link, &image, &metadata).await?;
    let command = |topics, vanished| Change::SyncTopics {
        source_cluster_id: metadata.cluster_id.clone(),
        topics,
        vanished,
    };

    let mut rejections = Rejection::owned_by(&image, &link.name);
    rejections.retain(|(name, rejection)| {
        !link.config.selects_topic(name)
            || (rejection.status == Status::Active && !metadata.topics.contains_key(*name))
    });
    let vanished: Vec<_> = rejections.into_iter().map(|(name, _)| name.to_owned()).collect();
    let mirror = Mirror::get(&image, &link.name);
    if !vanished.is_empty() || mirror.is_some_and(|mirror| mirror.source_cluster_id.is_none()) {
        link.change(command(Vec::new(), vanished)).await?;
    }

    let outdated: Vec<_> = selected
        .iter()
        .filter(|(source, entry)| {
            entry.as_ref().is_none_or(|entry| is_outdated(link, &image, source, entry))
        })
        .map(|(source, _)| source.clone())
        .collect();
    let mut findings = Vec::new();
    for chunk in outdated.chunks(TOPICS_PER_REQUEST) {
        let mut topics = chunk.to_vec();
        let mut lineage = read_lineage(link, &topics).await?;
        for topic in &mut topics {
            topic.lineage = lineage.remove(&topic.name);
        }
        let outcome = link.change(command(topics, Vec::new())).await?;
        for error in outcome.errors {
            let topic =
                chunk.iter().find(|topic| error.starts_with(&format!("Topic '{}'", topic.name)));
            let topic = topic.map(|topic| topic.name.clone());
            findings.push(Finding { topic, ..Finding::difference(error) });
        }
    }
    let image = link.host.image();
    for (source, _) in &selected {
        findings.extend(compare_layout(link, &image, source));
        // A setting that still differs was left out, or was changed here on purpose.
        let settings = compare_settings(link, &image, source).into_iter();
        findings.extend(settings.map(|finding| Finding { is_unsafe: false, ..finding }));
    }
    Ok(findings)
}

/// Compares the topics without changing them.
pub(crate) async fn verify(link: &Link) -> Result<Vec<Finding>, MirrorError> {
    let metadata = link.source.metadata(None).await?;
    let image = link.host.image();
    let mut findings = Vec::new();
    for (source, _) in read_selected(link, &image, &metadata).await? {
        findings.extend(compare_layout(link, &image, &source));
        findings.extend(compare_settings(link, &image, &source));
    }
    Ok(findings)
}

/// Describes the topics that the mirror copies or should copy, in the order of their names.
async fn read_selected(
    link: &Link,
    image: &MetadataImage,
    metadata: &SourceMetadata,
) -> Result<Vec<Selected>, MirrorError> {
    let mut selected = select(link, image, metadata);
    let admin = link.source.admin()?;
    for chunk in selected.chunks_mut(TOPICS_PER_REQUEST) {
        let resources: Vec<_> = chunk
            .iter()
            .map(|(source, _)| ConfigResource {
                kind: ConfigResourceKind::Topic,
                name: source.name.clone(),
            })
            .collect();
        let results =
            admin.describe_configs(&resources, &DescribeConfigsOptions::default()).await?;
        for (resource, result) in results {
            let Ok(index) = chunk.binary_search_by(|(source, _)| source.name.cmp(&resource.name))
            else {
                continue;
            };
            chunk[index].0.configs = result.map(|entries| settings_to_copy(link, entries)).map_err(|error| {
                format!("The topic's settings cannot be read, which needs DescribeConfigs on the source: {error}")
            });
        }
    }
    Ok(selected)
}

fn select(link: &Link, image: &MetadataImage, metadata: &SourceMetadata) -> Vec<Selected> {
    let mirror = Mirror::get(image, &link.name);
    let imports_schemas =
        mirror.is_some_and(|mirror| !mirror.properties.text(&SCHEMAS_URL).is_empty());
    let selected = metadata.topics.iter().filter_map(|(name, found)| {
        let entry = MirrorTopic::get(image, name).filter(|entry| entry.belongs_to(&link.name));
        let is_selected = match &entry {
            Some(entry) => entry.status != Status::Stopped,
            None if found.is_internal || (imports_schemas && name == SCHEMAS_TOPIC) => false,
            None => {
                let rejection = Rejection::get(image, &scoped(&link.name, name));
                link.config.selects_topic(name)
                    && rejection.is_none_or(|rejection| rejection.status != Status::Stopped)
            }
        };
        // The leaders report a topic that was recreated.
        metadata
            .topic(name, entry.as_ref().map_or(Uuid::ZERO, |entry| entry.source.topic_id))
            .ok()?;
        let source = SourceTopic {
            name: name.clone(),
            topic_id: found.topic_id,
            leader_epochs: found
                .partitions
                .iter()
                .map(|partition| partition.leader_epoch)
                .collect(),
            configs: Err("The source did not describe the topic's settings.".to_owned()),
            lineage: None,
        };
        is_selected.then_some((source, entry))
    });
    selected.collect()
}

fn settings_to_copy(link: &Link, entries: Vec<ConfigEntry>) -> Values {
    let copied = entries.into_iter().filter_map(|ConfigEntry { name, value, source, .. }| {
        let value = value?;
        let differs = || effective(link, &name, None).is_some_and(|default| default != value);
        let is_copied = if link.config.properties_exclude.matches(&name) {
            name == TIMESTAMP_TYPE && differs()
        } else {
            source == ConfigSource::DynamicTopic
                || (INHERITED.contains(&name.as_str()) && differs())
        };
        is_copied.then_some((name, value))
    });
    copied.collect()
}

fn is_outdated(
    link: &Link,
    image: &MetadataImage,
    source: &SourceTopic,
    entry: &MirrorTopic,
) -> bool {
    let is_no_longer_excluded = entry.skipped.contains_key(TIMESTAMP_TYPE)
        && !link.config.properties_exclude.matches(TIMESTAMP_TYPE);
    source.configs.as_ref() != Ok(&entry.copied)
        || partition_count(image, source) < source.leader_epochs.len()
        || is_no_longer_excluded
}

/// Asks an Ottla source where it has mirrored these topics from. Other sources ignore the question.
async fn read_lineage(
    link: &Link,
    topics: &[SourceTopic],
) -> Result<BTreeMap<String, Lineage>, MirrorError> {
    let topics = topics.iter().map(|topic| topic.name.clone()).collect();
    match link.source.ask_about_mirrors(Request::Lineage { topics }).await? {
        Some(Response::Lineage(lineage)) => Ok(lineage),
        _ => Ok(BTreeMap::new()),
    }
}

fn compare_layout(link: &Link, image: &MetadataImage, source: &SourceTopic) -> Option<Finding> {
    let name = &source.name;
    let here = partition_count(image, source);
    let there = source.leader_epochs.len();
    let text = if let Some(rejection) = Rejection::get(image, &scoped(&link.name, name)) {
        format!("Topic '{name}' is not mirrored. {}", rejection.reason)
    } else if !MirrorTopic::current(image, name).is_some_and(|entry| entry.belongs_to(&link.name)) {
        format!("Topic '{name}' is not mirrored yet.")
    } else if here != there {
        format!(
            "Topic '{name}' has {there} partitions on the source and {here} on the destination."
        )
    } else {
        format!("Topic '{name}' cannot be compared. {}", source.configs.as_ref().err()?)
    };
    // The records of every other topic can refer to schemas.
    let finding = Finding::difference(text);
    Some(if name == SCHEMAS_TOPIC { finding } else { finding.about(name) })
}

fn compare_settings(link: &Link, image: &MetadataImage, source: &SourceTopic) -> Vec<Finding> {
    let topic = &source.name;
    let entry = MirrorTopic::current(image, topic).filter(|entry| entry.belongs_to(&link.name));
    let (Some(entry), Ok(theirs)) = (entry, &source.configs) else { return Vec::new() };
    let own = image.configs.topic(topic).map(Arc::as_ref);
    let only_here = own.into_iter().flat_map(Values::keys).filter(|name| {
        !theirs.contains_key(*name)
            && !link.config.properties_exclude.matches(name)
            && topic::kafka_names().any(|known| known == *name)
    });
    let differences = theirs.keys().chain(only_here).filter_map(|name| {
        let here = effective(link, name, own);
        let there = effective(link, name, Some(theirs));
        match entry.skipped.get(name) {
            _ if here.is_some() && here == there => None,
            Some(reason) if entry.copied.get(name) == theirs.get(name) => {
                Some(Finding::note(format!("Topic '{topic}' was copied without {name}. {reason}")))
            }
            _ => Some(Finding::difference(format!(
                "Topic '{topic}' has {name}={} on the source and {} on the destination.",
                there?, here?
            ))),
        }
    });
    differences.map(|finding| finding.about(topic)).collect()
}

/// Returns the value that a topic with these overrides has on this broker, if the setting exists.
fn effective(link: &Link, name: &str, overrides: Option<&Values>) -> Option<String> {
    Some(resolve::topic_value(topic::find(name)?, overrides, link.host.broker.values().layers()))
}

fn partition_count(image: &MetadataImage, source: &SourceTopic) -> usize {
    image.topics.by_name(&source.name).map_or(0, |topic| topic.partitions.len())
}
