//! Creates topics and moves leaders, with the requests that an administrator would send.

use ottla_ids::NodeId;
use ottla_metadata::{MetadataImage, PartitionImage};
use ottla_wire::ErrorCode;
use ottla_wire::api::{RequestBody, ResponseBody};
use ottla_wire::messages::alter_partition_reassignments_request::{
    ReassignablePartition, ReassignableTopic,
};
use ottla_wire::messages::create_topics_request::CreatableTopic;
use ottla_wire::messages::elect_leaders_request::TopicPartitions;
use ottla_wire::messages::{
    AlterPartitionReassignmentsRequest, CreateTopicsRequest, ElectLeadersRequest,
};

use super::Cluster;
use crate::error::Error;
use crate::frames;
use crate::options::Topic;
use crate::process::Process;

const REQUEST_TIMEOUT_MS: i32 = 30_000;

impl Cluster {
    /// Creates the internal topics and `topics`. The internal topics are not left to their first
    /// use, when a test may already have stopped a broker.
    pub(super) async fn create_topics(&self, topics: &[Topic]) -> Result<(), Error> {
        let broker = self.any_running()?;
        let internal = broker.run(|broker| async move { broker.create_coordinator_topics().await });
        let internal = internal.await;
        let image = self.image()?;
        if let Some(name) = internal.iter().find(|name| image.topics.by_name(name).is_none()) {
            let cause = "the controller rejected its settings\n  hint: a replication factor \
                         after --override must not exceed --nodes";
            return Err(Error::cannot(format!("create {name}"), cause));
        }
        if !topics.is_empty() {
            let creatable = |topic: &Topic| CreatableTopic {
                name: topic.name.clone(),
                num_partitions: topic.partitions,
                replication_factor: -1,
                ..CreatableTopic::default()
            };
            let request = CreateTopicsRequest {
                topics: topics.iter().map(creatable).collect(),
                timeout_ms: REQUEST_TIMEOUT_MS,
                ..CreateTopicsRequest::default()
            };
            send(broker, request.into(), "create the topics").await?;
        }
        self.wait_for_metadata("the topics", |_| true).await
    }

    /// Makes `node` the preferred and the current leader of a partition. If the node has no replica,
    /// it takes over the leader's replica.
    pub(crate) async fn move_leader(
        &self,
        topic: &str,
        index: i32,
        node: NodeId,
    ) -> Result<(), Error> {
        let image = self.image()?;
        if image.topics.by_name(topic).is_none() {
            return Err(Error::NotFound(format!("unknown topic {topic}")));
        }
        let current = partition(&image, topic, index)
            .ok_or_else(|| Error::NotFound(format!("topic {topic} has no partition {index}")))?;
        let Some(broker) = self.brokers[self.index_of(node)?].running() else {
            return Err(Error::Conflict(format!("node {node} is not running")));
        };
        if current.leader.0 < 0 {
            return Err(Error::Conflict(format!(
                "{topic}-{index} has no leader, because the nodes with its records are not running"
            )));
        }
        let action = format!("move the leader of {topic}-{index} to node {node}");
        let replicas = replicas_led_by(current, node);
        send(broker, reassignment(topic, index, &replicas), &action).await?;
        let is_caught_up = |partition: &PartitionImage| {
            partition.replicas == replicas && partition.isr.contains(&node)
        };
        let subject = format!("node {node} to catch up with {topic}-{index}");
        self.wait_for_metadata(&subject, |image| {
            partition(image, topic, index).is_some_and(is_caught_up)
        })
        .await?;
        send(broker, preferred_election(topic, index), &action).await?;
        let subject = format!("node {node} to lead {topic}-{index}");
        self.wait_for_metadata(&subject, |image| {
            partition(image, topic, index).is_some_and(|partition| partition.leader == node)
        })
        .await?;
        self.wait_for_recovery().await
    }

    fn any_running(&self) -> Result<&Process, Error> {
        self.running().next().ok_or_else(|| Error::Conflict("no node is running".to_owned()))
    }
}

fn partition<'a>(image: &'a MetadataImage, topic: &str, index: i32) -> Option<&'a PartitionImage> {
    image.topics.by_name(topic)?.partition(index)
}

/// Returns an assignment of the same size that begins with `node`.
fn replicas_led_by(partition: &PartitionImage, node: NodeId) -> Vec<NodeId> {
    let replaced = if partition.replicas.contains(&node) { node } else { partition.leader };
    let others = partition.replicas.iter().copied().filter(|replica| *replica != replaced);
    std::iter::once(node).chain(others).collect()
}

fn reassignment(topic: &str, index: i32, replicas: &[NodeId]) -> RequestBody {
    let partition = ReassignablePartition {
        partition_index: index,
        replicas: Some(NodeId::to_wire(replicas)),
        ..ReassignablePartition::default()
    };
    let topic = ReassignableTopic {
        name: topic.to_owned(),
        partitions: vec![partition],
        ..ReassignableTopic::default()
    };
    let request = AlterPartitionReassignmentsRequest {
        timeout_ms: REQUEST_TIMEOUT_MS,
        topics: vec![topic],
        ..AlterPartitionReassignmentsRequest::default()
    };
    request.into()
}

fn preferred_election(topic: &str, index: i32) -> RequestBody {
    let topic = TopicPartitions {
        topic: topic.to_owned(),
        partitions: vec![index],
        ..TopicPartitions::default()
    };
    let request = ElectLeadersRequest {
        topic_partitions: Some(vec![topic]),
        timeout_ms: REQUEST_TIMEOUT_MS,
        ..ElectLeadersRequest::default()
    };
    request.into()
}

/// Sends a request, and fails if the response contains an error.
async fn send(broker: &Process, request: RequestBody, action: &str) -> Result<(), Error> {
    let response = broker.run(|broker| async move { frames::call(&broker, request).await }).await;
    let response = response.map_err(|error| Error::cannot(action, error))?;
    for (code, message) in results(&response) {
        let code = ErrorCode::from_code(code);
        if !matches!(code, ErrorCode::None | ErrorCode::ElectionNotNeeded) {
            let message = message.as_deref().unwrap_or(code.message());
            return Err(Error::cannot(action, format!("{}: {message}", code.name())));
        }
    }
    Ok(())
}

/// Returns the error codes and messages in a response to one of this module's requests.
fn results(response: &ResponseBody) -> Vec<(i16, &Option<String>)> {
    match response {
        ResponseBody::CreateTopics(response) => {
            response.topics.iter().map(|topic| (topic.error_code, &topic.error_message)).collect()
        }
        ResponseBody::AlterPartitionReassignments(response) => {
            let partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
            let results = partitions.map(|result| (result.error_code, &result.error_message));
            results.chain([(response.error_code, &response.error_message)]).collect()
        }
        ResponseBody::ElectLeaders(response) => {
            let topics = response.replica_election_results.iter();
            let partitions = topics.flat_map(|topic| &topic.partition_result);
            let results = partitions.map(|result| (result.error_code, &result.error_message));
            results.chain([(response.error_code, &None)]).collect()
        }
        other => unreachable!("this module sends no {} request", other.api_key()),
    }
}
