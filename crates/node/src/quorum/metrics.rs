//! Quorum and controller metrics, under Kafka's metric names.

use std::fmt;

use ottla_coordinator_runtime::metrics::MetricsWriter;
use ottla_ids::NodeId;
use ottla_metadata::{MetadataImage, NO_LEADER, PartitionImage};

use super::QuorumState;

/// A gauge: name, help, value.
type Gauge = (&'static str, &'static str, i64);

/// Writes the metrics. Only controllers report cluster-wide metrics.
pub(crate) fn write(
    metrics: &mut MetricsWriter<'_>,
    node_id: NodeId,
    is_controller: bool,
    state: &QuorumState,
    image: &MetadataImage,
) -> fmt::Result {
    let controller = state.controller.as_ref();
    let provenance = image.provenance;
    let quorum = [
        (
            "server_raft_metrics_current_leader",
            "Id of the active controller; -1 while there is none",
            controller.map_or(-1, |controller| controller.id.0.into()),
        ),
        (
            "server_raft_metrics_current_epoch",
            "Epoch of the active controller",
            controller.map_or(provenance.epoch, |controller| controller.epoch).0.into(),
        ),
        (
            "server_broker_metadata_metrics_last_applied_record_offset",
            "Offset of the last metadata record that this node has applied",
            provenance.offset,
        ),
        (
            "server_broker_metadata_metrics_last_applied_record_timestamp",
            "Timestamp of the last applied metadata record, in milliseconds since the Unix epoch",
            provenance.timestamp_ms,
        ),
    ];
    let is_active = controller.is_some_and(|controller| controller.id == node_id);
    let cluster = is_controller.then(|| cluster_gauges(is_active, image));
    for (name, help, value) in quorum.into_iter().chain(cluster.into_iter().flatten()) {
        metrics.gauge(&format!("kafka_{name}"), &format!("{help}."), value)?;
    }
    Ok(())
}

fn cluster_gauges(is_active: bool, image: &MetadataImage) -> [Gauge; 7] {
    let count = |number: usize| i64::try_from(number).unwrap_or(i64::MAX);
    let partitions = || image.topics.iter().flat_map(|topic| topic.partitions.values());
    let count_partitions = |predicate: fn(&PartitionImage) -> bool| {
        count(partitions().filter(|partition| predicate(partition)).count())
    };
    let fenced = image.brokers.values().filter(|broker| broker.fenced).count();
    [
        (
            "controller_kafkacontroller_activecontrollercount",
            "1 on the active controller. The sum over all nodes should be 1",
            is_active.into(),
        ),
        (
            "controller_kafkacontroller_activebrokercount",
            "Registered brokers that are not fenced",
            count(image.brokers.len() - fenced),
        ),
        (
            "controller_kafkacontroller_fencedbrokercount",
            "Registered brokers that are fenced because they are starting or have missed \
             heartbeats",
            count(fenced),
        ),
        (
            "controller_kafkacontroller_globaltopiccount",
            "Topics",
            count(image.topics.iter().count()),
        ),
        (
            "controller_kafkacontroller_globalpartitioncount",
            "Partitions",
            count(partitions().count()),
        ),
        (
            "controller_kafkacontroller_offlinepartitionscount",
            "Partitions without a leader",
            count_partitions(|partition| partition.leader == NO_LEADER),
        ),
        (
            "controller_kafkacontroller_preferredreplicaimbalancecount",
            "Partitions whose leader is not the preferred replica",
            count_partitions(|partition| partition.leader != partition.preferred_leader()),
        ),
    ]
}

#[cfg(test)]
mod tests {
    use ottla_coordinator_runtime::metrics::render_page;
    use ottla_ids::LeaderEpoch;
    use ottla_wire::messages::{
        MetadataRecord, PartitionRecord, RegisterBrokerRecord, TopicRecord,
    };

    use super::*;
    use crate::quorum::ControllerAddress;

    #[test]
    fn controllers_report_cluster_health() {
        let mut image = MetadataImage::empty();
        let topic_id = ottla_wire::Uuid::from_halves(1, 1);
        let topic = TopicRecord { name: "t".to_owned(), topic_id, ..TopicRecord::default() };
        image.apply(&MetadataRecord::Topic(topic)).expect("a topic");
        for (partition_id, leader) in [(0, 1), (1, 1), (2, NO_LEADER.0)] {
            let record = PartitionRecord {
                partition_id,
                topic_id,
                replicas: vec![1 + partition_id, 2],
                leader,
                ..PartitionRecord::default()
            };
            image.apply(&MetadataRecord::Partition(record)).expect("a partition");
        }
        for (broker_id, fenced) in [(1, false), (2, true)] {
            let record = RegisterBrokerRecord { broker_id, fenced, ..Default::default() };
            image.apply(&MetadataRecord::RegisterBroker(record)).expect("a broker");
        }
        let controller =
            ControllerAddress { id: NodeId(1), epoch: LeaderEpoch(7), address: String::new() };
        let state = QuorumState { controller: Some(controller), ..QuorumState::default() };
        let page_of = |node_id, is_controller| {
            let state = state.clone();
            let image = image.clone();
            render_page(move |metrics| write(metrics, node_id, is_controller, &state, &image))
        };
        let text = page_of(NodeId(1), true);
        for line in [
            "kafka_server_raft_metrics_current_leader 1",
            "kafka_server_raft_metrics_current_epoch 7",
            "kafka_controller_kafkacontroller_activecontrollercount 1",
            "kafka_controller_kafkacontroller_activebrokercount 1",
            "kafka_controller_kafkacontroller_fencedbrokercount 1",
            "kafka_controller_kafkacontroller_globalpartitioncount 3",
            "kafka_controller_kafkacontroller_offlinepartitionscount 1",
            "kafka_controller_kafkacontroller_preferredreplicaimbalancecount 2",
        ] {
            assert!(text.lines().any(|found| found == line), "{line} is not in\n{text}");
        }
        let text = page_of(NodeId(2), false);
        assert!(text.contains("current_leader 1\n") && !text.contains("kafka_controller"));
    }
}
