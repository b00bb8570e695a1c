//! The topology as sent by the group's first member.

use std::collections::BTreeSet;

use ottla_java::order::sort_as_hash_map;
use ottla_wire::messages::StreamsGroupTopologyValue;
use ottla_wire::messages::streams_group_heartbeat_request::{
    Subtopology as SentSubtopology, TopicInfo as SentTopic, Topology as Sent,
};
use ottla_wire::messages::streams_group_topology_value::{
    CopartitionGroup, Subtopology, TopicConfig, TopicInfo,
};

/// A group's topology. Joining members must send an identical topology.
#[derive(Clone, Debug, PartialEq)]
pub(in crate::streams) struct Topology {
    pub(in crate::streams) epoch: i32,
    /// In Java `HashMap` iteration order, which affects some partition counts.
    pub(in crate::streams) subtopologies: Vec<Subtopology>,
}

impl Topology {
    pub(in crate::streams) fn new(value: &StreamsGroupTopologyValue) -> Self {
        let mut subtopologies = value.subtopologies.clone();
        sort_as_hash_map(&mut subtopologies, |subtopology| &subtopology.subtopology_id);
        Self { epoch: value.epoch, subtopologies }
    }

    /// Returns all source, repartition and changelog topics.
    pub(in crate::streams) fn topics(&self) -> BTreeSet<&str> {
        let topics = self.subtopologies.iter().flat_map(|subtopology| {
            let changelogs = subtopology.state_changelog_topics.iter();
            sources(subtopology).chain(changelogs.map(|topic| topic.name.as_str()))
        });
        topics.collect()
    }

    /// Returns the subtopology that reads a topic. If several do, the last one wins.
    pub(in crate::streams) fn reader_of(&self, topic: &str) -> Option<&str> {
        let mut subtopologies = self.subtopologies.iter().rev();
        let reader =
            subtopologies.find(|subtopology| sources(subtopology).any(|name| name == topic))?;
        Some(&reader.subtopology_id)
    }

    /// Returns the repartition topics, with any partition counts that the topology specifies.
    pub(super) fn repartition_topics(&self) -> impl Iterator<Item = &TopicInfo> {
        self.subtopologies.iter().flat_map(|subtopology| &subtopology.repartition_source_topics)
    }
}

/// Returns a subtopology's source topics, followed by its repartition source topics.
pub(super) fn sources(subtopology: &Subtopology) -> impl Iterator<Item = &str> {
    let repartitioned = subtopology.repartition_source_topics.iter().map(|topic| &topic.name);
    subtopology.source_topics.iter().chain(repartitioned).map(String::as_str)
}

/// Converts a topology sent by a member into its record.
pub(in crate::streams) fn topology_record(sent: &Sent) -> StreamsGroupTopologyValue {
    StreamsGroupTopologyValue {
        epoch: sent.epoch,
        subtopologies: sent.subtopologies.iter().map(subtopology_record).collect(),
        ..StreamsGroupTopologyValue::default()
    }
}

fn subtopology_record(sent: &SentSubtopology) -> Subtopology {
    let groups = sent.copartition_groups.iter().map(|group| CopartitionGroup {
        source_topics: group.source_topics.clone(),
        source_topic_regex: group.source_topic_regex.clone(),
        repartition_source_topics: group.repartition_source_topics.clone(),
        ..CopartitionGroup::default()
    });
    Subtopology {
        subtopology_id: sent.subtopology_id.clone(),
        source_topics: sent.source_topics.clone(),
        source_topic_regex: sent.source_topic_regex.clone(),
        state_changelog_topics: sent.state_changelog_topics.iter().map(topic_record).collect(),
        repartition_sink_topics: sent.repartition_sink_topics.clone(),
        repartition_source_topics: sent
            .repartition_source_topics
            .iter()
            .map(topic_record)
            .collect(),
        copartition_groups: groups.collect(),
        ..Subtopology::default()
    }
}

fn topic_record(sent: &SentTopic) -> TopicInfo {
    let configs = sent.topic_configs.iter().map(|config| TopicConfig {
        key: config.key.clone(),
        value: config.value.clone(),
        ..TopicConfig::default()
    });
    TopicInfo {
        name: sent.name.clone(),
        partitions: sent.partitions,
        replication_factor: sent.replication_factor,
        topic_configs: configs.collect(),
        ..TopicInfo::default()
    }
}
