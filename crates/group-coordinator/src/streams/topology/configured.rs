//! Derives a topology's tasks and internal topics from the topics in the cluster.

use std::collections::{BTreeMap, BTreeSet};

use ottla_java::order::{TABLE_MIN, sort_as_hash_map, sort_as_sized_hash_map, table_len};
use ottla_wire::ErrorCode;
use ottla_wire::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use ottla_wire::messages::streams_group_describe_response::{
    KeyValue, Subtopology as Described, TopicInfo as DescribedTopic,
};
use ottla_wire::messages::streams_group_heartbeat_response::Status;
use ottla_wire::messages::streams_group_topology_value::{Subtopology, TopicInfo};

use super::partition_counts::{ExistingCount, PartitionCounts};
use super::stored::Topology;
use crate::group::Metadata;
use crate::modern::GroupError;
use crate::streams::status::{
    MISSING_INTERNAL_TOPICS, MISSING_SOURCE_TOPICS, TopologyError, status,
};

/// Maximum number of topics listed in a status.
const LISTED_MAX: usize = 3;
/// The replication factor that selects the broker's default.
const DEFAULT_REPLICAS: i16 = -1;

/// A topology resolved against the topics in the cluster.
#[derive(Clone, Debug, PartialEq)]
pub(in crate::streams) struct ConfiguredTopology {
    /// Keyed by ID. Empty while source topics are missing or incorrectly partitioned.
    pub(in crate::streams) subtopologies: BTreeMap<String, ConfiguredSubtopology>,
    /// Internal topics that must be created.
    pub(in crate::streams) missing: Vec<CreatableTopic>,
    /// The problem that prevents tasks from running, if any.
    pub(in crate::streams) problem: Option<Status>,
}

#[derive(Clone, Debug, PartialEq)]
pub(in crate::streams) struct ConfiguredSubtopology {
    /// Number of tasks.
    pub(in crate::streams) tasks: i32,
    /// The subtopology's topics and their partition counts.
    pub(in crate::streams) described: Described,
}

impl ConfiguredSubtopology {
    pub(in crate::streams) fn is_stateful(&self) -> bool {
        !self.described.state_changelog_topics.is_empty()
    }

    /// Returns the topics that the subtopology reads.
    pub(in crate::streams) fn sources(&self) -> BTreeSet<&str> {
        let repartitioned =
            self.described.repartition_source_topics.iter().map(|topic| &topic.name);
        self.described.source_topics.iter().chain(repartitioned).map(String::as_str).collect()
    }
}

impl ConfiguredTopology {
    /// Returns true if tasks can run.
    pub(in crate::streams) fn is_ready(&self) -> bool {
        self.problem.is_none()
    }
}

/// Resolves a topology against the topics in the cluster.
///
/// # Errors
/// Fails if the topology is invalid regardless of which topics exist.
pub(in crate::streams) fn configure(
    topology: &Topology,
    metadata: &Metadata,
) -> Result<ConfiguredTopology, GroupError> {
    let unready = |status| ConfiguredTopology {
        subtopologies: BTreeMap::new(),
        missing: Vec::new(),
        problem: Some(status),
    };
    // Unlike in Kafka, an application that regroups its records continues when a source topic gains
    // partitions.
    let configured =
        try_configure(topology, metadata, ExistingCount::Derived).or_else(|error| match error {
            TopologyError::Topics(_) => {
                try_configure(topology, metadata, ExistingCount::Kept).or(Err(error))
            }
            TopologyError::Invalid(_) => Err(error),
        });
    match configured {
        Ok(configured) => Ok(configured),
        Err(TopologyError::Topics(status)) => Ok(unready(status)),
        Err(TopologyError::Invalid(error)) => Err(error),
    }
}

fn try_configure(
    topology: &Topology,
    metadata: &Metadata,
    existing: ExistingCount,
) -> Result<ConfiguredTopology, TopologyError> {
    require_sources(topology, metadata)?;
    let counts = PartitionCounts::decide(topology, metadata, existing)?;
    let mut subtopologies = BTreeMap::new();
    for subtopology in &topology.subtopologies {
        let configured = ConfiguredSubtopology {
            tasks: counts.tasks_of(subtopology)?,
            described: describe(subtopology, &counts)?,
        };
        subtopologies.insert(subtopology.subtopology_id.clone(), configured);
    }
    let missing = missing_topics(&subtopologies, metadata)?;
    let problem = (!missing.is_empty()).then(|| {
        let names: Vec<&str> = missing.iter().map(|topic| topic.name.as_str()).collect();
        status(MISSING_INTERNAL_TOPICS, format!("Internal topics are missing: {}", summary(&names)))
    });
    Ok(ConfiguredTopology { subtopologies, missing, problem })
}

fn require_sources(topology: &Topology, metadata: &Metadata) -> Result<(), TopologyError> {
    let sources = topology.subtopologies.iter().flat_map(|subtopology| &subtopology.source_topics);
    let missing: BTreeSet<&str> = sources
        .filter(|topic| metadata.partition_count_of(topic).is_none())
        .map(String::as_str)
        .collect();
    if missing.is_empty() {
        return Ok(());
    }
    let names: Vec<&str> = missing.into_iter().collect();
    let detail = format!("Source topics {} are missing.", summary(&names));
    Err(TopologyError::Topics(status(MISSING_SOURCE_TOPICS, detail)))
}

fn summary(names: &[&str]) -> String {
    let named = names[..names.len().min(LISTED_MAX)].join(", ");
    match names.len().checked_sub(LISTED_MAX) {
        None | Some(0) => named,
        Some(more) => format!("{named} and {more} additional topics"),
    }
}

/// Describes the subtopology for members and tools, with lists sorted by name.
fn describe(
    subtopology: &Subtopology,
    counts: &PartitionCounts<'_>,
) -> Result<Described, TopologyError> {
    let topics = |topics: &[TopicInfo]| -> Result<Vec<DescribedTopic>, TopologyError> {
        let mut topics: Vec<DescribedTopic> =
            topics.iter().map(|topic| describe_topic(topic, counts)).collect::<Result<_, _>>()?;
        topics.sort_by(|one, other| one.name.cmp(&other.name));
        Ok(topics)
    };
    Ok(Described {
        subtopology_id: subtopology.subtopology_id.clone(),
        source_topics: sorted(&subtopology.source_topics),
        repartition_sink_topics: sorted(&subtopology.repartition_sink_topics),
        state_changelog_topics: topics(&subtopology.state_changelog_topics)?,
        repartition_source_topics: topics(&subtopology.repartition_source_topics)?,
        ..Described::default()
    })
}

fn sorted(names: &[String]) -> Vec<String> {
    let names: BTreeSet<&String> = names.iter().collect();
    names.into_iter().cloned().collect()
}

fn describe_topic(
    topic: &TopicInfo,
    counts: &PartitionCounts<'_>,
) -> Result<DescribedTopic, TopologyError> {
    let partitions = match topic.partitions {
        0 => counts.decided(&topic.name).unwrap_or(0),
        provided => provided,
    };
    if partitions < 1 {
        // Kafka also fails in this case.
        let message = "Number of partitions must be at least 1.";
        return Err(TopologyError::Invalid(GroupError::new(
            ErrorCode::UnknownServerError,
            message,
        )));
    }
    let mut configs: Vec<KeyValue> = topic
        .topic_configs
        .iter()
        .map(|config| KeyValue {
            key: config.key.clone(),
            value: config.value.clone(),
            ..KeyValue::default()
        })
        .collect();
    sort_as_hash_map(&mut configs, |config| &config.key);
    Ok(DescribedTopic {
        name: topic.name.clone(),
        partitions,
        replication_factor: topic.replication_factor,
        topic_configs: configs,
        ..DescribedTopic::default()
    })
}

/// Returns the missing internal topics, and checks the partition counts of those that exist.
fn missing_topics(
    subtopologies: &BTreeMap<String, ConfiguredSubtopology>,
    metadata: &Metadata,
) -> Result<Vec<CreatableTopic>, TopologyError> {
    let internal: BTreeMap<&str, &DescribedTopic> = subtopologies
        .values()
        .flat_map(|subtopology| {
            let described = &subtopology.described;
            described.repartition_source_topics.iter().chain(&described.state_changelog_topics)
        })
        .map(|topic| (topic.name.as_str(), topic))
        .collect();
    let mut missing = Vec::new();
    for (name, topic) in &internal {
        match metadata.partition_count_of(name) {
            None => missing.push(creatable(topic)),
            Some(found) if found == topic.partitions => {}
            Some(found) => {
                let expected = topic.partitions;
                return Err(TopologyError::incorrectly_partitioned(format!(
                    "Existing topic {name} has different number of partitions: expected {expected}, found {found}"
                )));
            }
        }
    }
    // Kafka's status lists the first entries of a hash map that was sized for all internal topics.
    let table = table_len(TABLE_MIN, internal.len());
    sort_as_sized_hash_map(&mut missing, table, |topic| &topic.name);
    Ok(missing)
}

fn creatable(topic: &DescribedTopic) -> CreatableTopic {
    let configs = topic.topic_configs.iter().map(|config| CreatableTopicConfig {
        name: config.key.clone(),
        value: Some(config.value.clone()),
        ..CreatableTopicConfig::default()
    });
    CreatableTopic {
        name: topic.name.clone(),
        num_partitions: topic.partitions,
        replication_factor: match topic.replication_factor {
            0 => DEFAULT_REPLICAS,
            provided => provided,
        },
        configs: configs.collect(),
        ..CreatableTopic::default()
    }
}
