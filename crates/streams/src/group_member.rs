//! Builds the topology and identity that a thread sends when it joins a streams group.
//!
//! The group coordinator only admits a member whose topology equals the group's, including the
//! order of every list. All values and orderings here therefore match Kafka Streams for the JVM.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_client::consumer::group::StreamsMemberConfig;
use ottla_client::wire::messages::streams_group_heartbeat_request::{
    CopartitionGroup, KeyValue, Subtopology, TopicInfo, Topology as GroupTopology,
};
use ottla_streams_core::assignor::HostInfo;
use ottla_streams_core::topology::SubtopologyTopics;
use ottla_streams_core::{Error, ErrorKind, Result, StreamsConfig, Topology};

use crate::application::Application;
use crate::settings::Settings;

/// Rejects an application that cannot use the streams group protocol.
pub(crate) fn check(topology: &Topology, settings: &Settings) -> Result<()> {
    if !topology.source_patterns()?.is_empty() {
        let message = "Pattern subscriptions are not supported with the STREAMS protocol.";
        return Err(Error::new(ErrorKind::UnsupportedOperation, message));
    }
    endpoint(settings).map(drop)
}

/// Returns the member configuration that a thread joins with.
pub(crate) fn config(application: &Application) -> Result<StreamsMemberConfig> {
    let topology = group_topology(&application.topology, &application.config)?;
    let mut member = StreamsMemberConfig::new(topology, application.process_id.to_string());
    member.endpoint = endpoint(&application.settings)?;
    member.client_tags.clone_from(&application.settings.client_tags);
    member.shutdown_application = application.shuts_down_all();
    Ok(member)
}

fn endpoint(settings: &Settings) -> Result<Option<(String, u16)>> {
    let Some(address) = &settings.endpoint else { return Ok(None) };
    let parsed = HostInfo::parse(address);
    match parsed.and_then(|HostInfo { host, port }| Some((host, u16::try_from(port).ok()?))) {
        Some(endpoint) => Ok(Some(endpoint)),
        None => Err(Error::new(
            ErrorKind::Config,
            format!(
                "Invalid value {address} for configuration application.server: the port must be between 0 and 65535"
            ),
        )),
    }
}

fn group_topology(topology: &Topology, config: &StreamsConfig) -> Result<GroupTopology> {
    let subtopology_topics = topology.topics(config)?;
    let replication_factor = config.number_or_default("replication.factor")?;
    let context = TopologyContext {
        repartitions: subtopology_topics
            .iter()
            .flat_map(|subtopology| subtopology.repartitions.keys())
            .collect(),
        configs: topology.internal_topic_configs(config)?,
        copartitioned: topology.copartition_groups(config),
        replication_factor: i16::try_from(replication_factor).unwrap_or(-1),
    };
    let mut subtopologies: Vec<_> =
        subtopology_topics.iter().map(|subtopology| context.subtopology(subtopology)).collect();
    // Sorted as strings, so 10 comes before 2.
    subtopologies.sort_by(|one, other| one.subtopology_id.cmp(&other.subtopology_id));
    Ok(GroupTopology { subtopologies, ..GroupTopology::default() })
}

/// Topology-wide information needed to describe each subtopology.
struct TopologyContext<'a> {
    repartitions: BTreeSet<&'a Arc<str>>,
    configs: BTreeMap<Arc<str>, BTreeMap<String, String>>,
    copartitioned: Vec<Vec<Arc<str>>>,
    replication_factor: i16,
}

impl TopologyContext<'_> {
    fn subtopology(&self, subtopology: &SubtopologyTopics) -> Subtopology {
        let sources: Vec<&Arc<str>> = subtopology
            .sources
            .iter()
            .filter(|topic| !subtopology.repartitions.contains_key(*topic))
            .collect();
        let repartitions: Vec<&Arc<str>> = subtopology.repartitions.keys().collect();
        let sinks = subtopology.sinks.iter().filter(|topic| self.repartitions.contains(topic));
        let changelogs: BTreeSet<_> = subtopology.changelogs.iter().map(|one| &one.topic).collect();
        let groups = self.copartitioned.iter().map(|group| CopartitionGroup {
            source_topics: topic_indexes(group, &sources),
            repartition_source_topics: topic_indexes(group, &repartitions),
            ..CopartitionGroup::default()
        });
        let repartitioned = subtopology.repartitions.iter();
        Subtopology {
            subtopology_id: subtopology.id.to_string(),
            source_topics: sources.iter().map(ToString::to_string).collect(),
            state_changelog_topics: changelogs.iter().map(|name| self.topic(name, None)).collect(),
            repartition_sink_topics: sinks.map(ToString::to_string).collect(),
            repartition_source_topics: repartitioned
                .map(|(name, partitions)| self.topic(name, *partitions))
                .collect(),
            copartition_groups: groups
                .filter(|group| *group != CopartitionGroup::default())
                .collect(),
            ..Subtopology::default()
        }
    }

    /// Describes an internal topic. If `partitions` is `None`, the coordinator derives the count.
    fn topic(&self, name: &str, partitions: Option<i32>) -> TopicInfo {
        let configs = self.configs.get(name).into_iter().flatten().map(|(key, value)| KeyValue {
            key: key.clone(),
            value: value.clone(),
            ..KeyValue::default()
        });
        TopicInfo {
            name: name.to_owned(),
            partitions: partitions.unwrap_or(0),
            replication_factor: self.replication_factor,
            topic_configs: configs.collect(),
            ..TopicInfo::default()
        }
    }
}

/// Returns the indexes in `list` of the topics in `group`, skipping topics that are not listed.
fn topic_indexes(group: &[Arc<str>], list: &[&Arc<str>]) -> Vec<i16> {
    let indexes = group.iter().filter_map(|topic| list.iter().position(|listed| *listed == topic));
    indexes.filter_map(|index| i16::try_from(index).ok()).collect()
}

#[cfg(test)]
mod tests;
