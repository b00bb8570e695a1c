//! The state of topics that only the active controller knows: protection and moving replicas.

use std::collections::{HashMap, HashSet};

use ottla_client::cluster::{PartitionMetadata, TopicMetadata};
use ottla_client::wire::additions::Addition as _;
use ottla_client::wire::messages::ListPartitionReassignmentsRequest;
use ottla_client::wire::messages::list_partition_reassignments_request::ListPartitionReassignmentsTopics;
use ottla_client::{Admin, ApiError, Error, Target};
use ottla_metadata::topic_report::ProtectedTopics;

/// The active controller's view of some topics. The default has no protected or moving topic.
#[derive(Debug, Default)]
pub struct ControllerView {
    protected: HashSet<String>,
    /// The replicas that reassignments are adding, by topic and partition.
    adding: HashMap<String, HashMap<i32, Vec<i32>>>,
}

/// The state of a partition's replicas, from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Replication {
    InSync,
    /// Only replicas that a reassignment is adding are outside the ISR.
    Moving,
    UnderReplicated,
    Leaderless,
}

impl ControllerView {
    /// Requires Describe on the cluster. Apache Kafka reports the moves, and protects no topic.
    /// `admin` should be a [`crate::timeouts::controller_client`].
    ///
    /// # Errors
    /// Fails if no controller responds, or if the user is not authorized.
    pub async fn fetch(admin: &Admin, topics: &[&TopicMetadata]) -> Result<Self, Error> {
        let response = admin.cluster().send(&Target::Any, &request(topics)).await?;
        ApiError::check(response.error_code, response.error_message)?;
        let protected = ProtectedTopics::find(&response.unknown_tagged_fields).ok().flatten();
        let adding = response.topics.into_iter().map(|topic| {
            let partitions = topic.partitions.into_iter();
            (
                topic.name,
                partitions.map(|item| (item.partition_index, item.adding_replicas)).collect(),
            )
        });
        Ok(Self {
            protected: protected.unwrap_or_default().0.into_iter().collect(),
            adding: adding.collect(),
        })
    }

    /// Returns whether `ottla.topic.protected` prevents the topic's deletion.
    #[must_use]
    pub fn is_protected(&self, topic: &str) -> bool {
        self.protected.contains(topic)
    }

    /// Returns the replicas that a reassignment is adding to a partition.
    #[must_use]
    pub fn adding(&self, topic: &str, partition: i32) -> &[i32] {
        let adding = self.adding.get(topic).and_then(|partitions| partitions.get(&partition));
        adding.map(Vec::as_slice).unwrap_or_default()
    }

    #[must_use]
    pub fn replication(&self, topic: &str, partition: &PartitionMetadata) -> Replication {
        if partition.leader.is_none() {
            return Replication::Leaderless;
        }
        let adding = self.adding(topic, partition.partition);
        let outside = partition.replicas.iter().filter(|id| !partition.in_sync.contains(id));
        let states = outside.map(|id| {
            if adding.contains(id) { Replication::Moving } else { Replication::UnderReplicated }
        });
        states.max().unwrap_or(Replication::InSync)
    }
}

fn request(topics: &[&TopicMetadata]) -> ListPartitionReassignmentsRequest {
    let topics = topics.iter().map(|topic| {
        let incomplete =
            topic.partitions.iter().filter(|item| item.in_sync.len() < item.replicas.len());
        ListPartitionReassignmentsTopics {
            name: topic.name.to_string(),
            partition_indexes: incomplete.map(|item| item.partition).collect(),
            ..ListPartitionReassignmentsTopics::default()
        }
    });
    ListPartitionReassignmentsRequest {
        topics: Some(topics.collect()),
        unknown_tagged_fields: vec![ProtectedTopics::question()],
        ..ListPartitionReassignmentsRequest::default()
    }
}
