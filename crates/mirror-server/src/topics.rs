//! Reads the source's topics, partitions and settings, for the controller to copy or for `--verify`.

mod differences;
mod listeners;
mod omissions;
mod strictness;

use std::collections::{BTreeMap, BTreeSet};

use ottla_client_core::admin::{
    ConfigEntry, ConfigResource, ConfigResourceKind, ConfigSource, DescribeConfigsOptions,
};
use ottla_metadata::MetadataImage;
use ottla_metadata::config::{Values, resolve, topic};
use ottla_mirror::command::{Change, Lineage, SourceTopic};
use ottla_mirror::config::{Properties, SCHEMAS_TOPIC};
use ottla_mirror::protocol::{Finding, Request, Response};
use ottla_mirror::state::{Mirror, MirrorTopic, Rejection, Status, Stored, scoped};
use ottla_wire::Uuid;
use ottla_wire::messages::metadata_response::MetadataResponseTopic;

use crate::link::Link;
use crate::schemas;
use crate::source::{MirrorError, Source, SourceMetadata};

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

/// The number of topics in one request to the source or to the controller.
const TOPICS_PER_REQUEST: usize = 200;

/// A source topic that the mirror copies or should copy.
struct Selected {
    source: SourceTopic,
    /// `None` unless the mirror already copies the topic.
    entry: Option<MirrorTopic>,
    /// The values of all settings, if the source describes them.
    described: Values,
    replication_factor: usize,
}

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

    // A source that is itself a mirror can fail over at any time, and its lineage then changes.
    let names = selected.iter().map(|selected| selected.source.name.clone());
    let mut lineage = BTreeMap::new();
    for chunk in Vec::from_iter(names).chunks(TOPICS_PER_REQUEST) {
        lineage.extend(read_lineage(&link.source, chunk.to_vec()).await?);
    }
    let outdated: Vec<_> = selected
        .iter()
        .filter_map(|Selected { source, entry, .. }| {
            let source = SourceTopic { lineage: lineage.remove(&source.name), ..source.clone() };
            let entry = entry.as_ref();
            entry.is_none_or(|entry| is_outdated(link, &image, &source, entry)).then_some(source)
        })
        .collect();
    let mut findings = Vec::new();
    for chunk in outdated.chunks(TOPICS_PER_REQUEST) {
        let outcome = link.change(command(chunk.to_vec(), Vec::new())).await?;
        for error in outcome.errors {
            let topic =
                chunk.iter().find(|topic| error.starts_with(&format!("Topic '{}'", topic.name)));
            let topic = topic.map(|topic| topic.name.clone());
            findings.push(Finding { topic, ..Finding::difference(error) });
        }
    }
    let image = link.host.image();
    for selected in &selected {
        findings.extend(differences::layout(link, &image, selected));
        // A setting that still differs was left out, or was changed here on purpose.
        let mut settings = differences::settings(link, &image, selected);
        settings.extend(differences::uncopied(link, &image, selected));
        let settings = settings.into_iter();
        findings.extend(settings.map(|finding| Finding { is_unsafe: false, ..finding }));
    }
    Ok(findings)
}

/// Compares the topics without changing them.
pub(crate) async fn verify(link: &Link) -> Result<Vec<Finding>, MirrorError> {
    let metadata = link.source.metadata(None).await?;
    let image = link.host.image();
    let all = read_selected(link, &image, &metadata).await?;
    let mut findings = omissions::topics(link, &image, &metadata, &all);
    findings.extend(omissions::coordinators(link, &image, &metadata));
    findings.extend(omissions::broker_settings(link, &metadata).await?);
    for selected in &all {
        findings.extend(differences::layout(link, &image, selected));
        findings.extend(differences::settings(link, &image, selected));
        findings.extend(differences::uncopied(link, &image, selected));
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
            .map(|Selected { source, .. }| ConfigResource {
                kind: ConfigResourceKind::Topic,
                name: source.name.clone(),
            })
            .collect();
        let results =
            admin.describe_configs(&resources, &DescribeConfigsOptions::default()).await?;
        for (resource, result) in results {
            let Ok(index) = chunk.binary_search_by(|each| each.source.name.cmp(&resource.name))
            else {
                continue;
            };
            match result {
                Ok(entries) => chunk[index].add_settings(link, entries),
                Err(_) if link.config.excludes_all_properties() => {
                    chunk[index].add_settings(link, Vec::new());
                }
                Err(error) => {
                    chunk[index].source.configs = Err(format!(
                        "The topic's settings cannot be read. Grant DescribeConfigs on the source, or \
                         set topic.properties.exclude=.* to do without them: {error}"
                    ));
                }
            }
        }
    }
    Ok(selected)
}

/// Returns false for a source topic that no pattern selects.
pub(crate) fn is_eligible(properties: &Properties, topic: &MetadataResponseTopic) -> bool {
    let is_imported = schemas::has_url(properties) && topic.name.as_deref() == Some(SCHEMAS_TOPIC);
    !topic.is_internal && !is_imported
}

fn select(link: &Link, image: &MetadataImage, metadata: &SourceMetadata) -> Vec<Selected> {
    let selected = metadata.topics.iter().filter_map(|(name, found)| {
        let entry = MirrorTopic::get(image, name).filter(|entry| {
            entry.belongs_to(&link.name) && !entry.is_superseded(image, found.topic_id)
        });
        let is_selected = match &entry {
            Some(entry) => entry.status != Status::Stopped,
            None if !is_eligible(&link.source.properties, found) => false,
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
            inherited: BTreeSet::new(),
            lineage: None,
        };
        // A partition has additional replicas while it is reassigned.
        let replica_counts = found.partitions.iter().map(|partition| partition.replica_nodes.len());
        let replication_factor = replica_counts.min().unwrap_or(0);
        is_selected.then(|| Selected {
            source,
            entry,
            described: Values::new(),
            replication_factor,
        })
    });
    selected.collect()
}

impl Selected {
    /// Stores the source's settings, and chooses those to copy.
    fn add_settings(&mut self, link: &Link, entries: Vec<ConfigEntry>) {
        let mut copied = Values::new();
        for ConfigEntry { name, value, source, .. } in entries {
            let Some(value) = value else { continue };
            let is_own = source == ConfigSource::DynamicTopic;
            let differs = || effective(link, &name, None).is_some_and(|default| default != value);
            let is_copied = if link.config.properties_exclude.matches(&name) {
                name == TIMESTAMP_TYPE && differs()
            } else {
                is_own || (INHERITED.contains(&name.as_str()) && differs())
            };
            if is_copied {
                copied.insert(name.clone(), value.clone());
                self.source.inherited.extend((!is_own).then(|| name.clone()));
            }
            self.described.insert(name, value);
        }
        strictness::split_timestamp_limit(&mut self.described, "");
        self.source.configs = Ok(copied);
    }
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
        || source.lineage.as_ref().and_then(Lineage::last_failover) > entry.earlier_failover
}

/// Asks an Ottla source where it has mirrored these topics from. Other sources ignore the question.
pub(crate) async fn read_lineage(
    source: &Source,
    topics: Vec<String>,
) -> Result<BTreeMap<String, Lineage>, MirrorError> {
    match source.ask_about_mirrors(Request::Lineage { topics }).await? {
        Some(Response::Lineage(lineage)) => Ok(lineage),
        _ => Ok(BTreeMap::new()),
    }
}

/// Returns the value that a topic with these overrides has on this broker, if the setting exists.
fn effective(link: &Link, name: &str, overrides: Option<&Values>) -> Option<String> {
    Some(resolve::topic_value(topic::find(name)?, overrides, link.host.broker.values().layers()))
}

fn partition_count(image: &MetadataImage, source: &SourceTopic) -> usize {
    image.topics.by_name(&source.name).map_or(0, |topic| topic.partitions.len())
}
