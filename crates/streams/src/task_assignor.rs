//! The partition assignor for the classic group protocol. The group leader creates the internal
//! topics and distributes tasks among the members.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Instant;

use bytes::Bytes;
use ottla_client::admin::{IsolationLevel, OffsetSpec};
use ottla_client::cluster::MetadataImage;
use ottla_client::consumer::group::{
    AssignedPartitions, AssignorMember, BoxFuture, PartitionAssignor,
};
use ottla_client::{
    ApiError, Cluster, Error as ClientError, ErrorCode, GroupMetadata, TopicPartition,
};
use ottla_streams_core::assignor::{
    self, Assignment, AssignmentConfig, AssignmentInfo, ClientState, GroupedTasks, Member,
    Partition, ProcessId, RackAwareStrategy, SubscriptionInfo, error_code,
};
use ottla_streams_core::topology::PartitionCounts;
use ottla_streams_core::{Error, ErrorKind, Result};

use crate::application::Application;
use crate::errors::client_error;
use crate::thread::ThreadHandle;
use crate::topics::{self, TOPIC_PROPAGATION_TIMEOUT};

/// The assignor used by a thread's consumer.
pub(crate) struct TaskAssignor {
    pub application: Arc<Application>,
    pub thread: Arc<ThreadHandle>,
}

/// A thread's assignment, as received from the group leader.
#[derive(Clone, Debug, Default)]
pub(crate) struct ReceivedAssignment {
    pub partitions: Vec<Partition>,
    pub info: AssignmentInfo,
}

impl PartitionAssignor for TaskAssignor {
    fn name(&self) -> &str {
        assignor::PROTOCOL
    }

    fn is_cooperative(&self) -> bool {
        true
    }

    fn subscription_user_data(&self, _topics: &BTreeSet<String>) -> Option<Bytes> {
        let settings = &self.application.settings;
        let mut info = SubscriptionInfo::new(self.application.process_id);
        info.user_endpoint = settings.endpoint.clone();
        info.client_tags = settings.client_tags.clone();
        info.task_offset_sums = self.application.offset_sums(&self.thread);
        info.unique_field = self.thread.next_join();
        if self.application.shuts_down_all() {
            info.error_code = error_code::SHUTDOWN_REQUESTED;
        }
        Some(info.encode())
    }

    fn assign<'a>(
        &'a self,
        cluster: &'a Cluster,
        members: Vec<AssignorMember>,
    ) -> BoxFuture<'a, std::result::Result<BTreeMap<String, AssignedPartitions>, ClientError>> {
        // The consumer rebalances when its own metadata changes, so the tasks must follow that
        // metadata. The admin client may ask a broker that does not know a new partition yet.
        let topics: BTreeSet<&str> =
            members.iter().flat_map(|member| &member.topics).map(String::as_str).collect();
        let mut subscribed = topics::partition_counts(&cluster.metadata());
        subscribed.retain(|topic, count| *count > 0 && topics.contains(&**topic));
        Box::pin(async move { self.assign_tasks(members, subscribed).await.map(encode_assignment) })
    }

    fn on_assignment(&self, assignment: &AssignedPartitions, group: &GroupMetadata) {
        let info = assignment.user_data.as_ref().map(AssignmentInfo::decode);
        let info = info.and_then(|info| {
            info.inspect_err(|error| tracing::error!(%error, "cannot decode the assignment")).ok()
        });
        let partitions = assignment
            .partitions
            .iter()
            .map(|key| (Arc::clone(&key.topic), key.partition))
            .collect();
        let unreadable = || AssignmentInfo {
            error_code: error_code::ASSIGNMENT_ERROR,
            ..AssignmentInfo::default()
        };
        let info = info.unwrap_or_else(unreadable);
        self.thread.set_assignment(ReceivedAssignment { partitions, info }, group);
    }
}

impl TaskAssignor {
    /// Assigns all tasks to the members. A fatal failure is sent to them as an error code in the
    /// assignment. If the cluster is unavailable, returns a retriable error so that the members
    /// rejoin.
    async fn assign_tasks(
        &self,
        members: Vec<AssignorMember>,
        subscribed: PartitionCounts,
    ) -> std::result::Result<Assignment, ClientError> {
        let mut racks: BTreeMap<ProcessId, BTreeSet<Option<String>>> = BTreeMap::new();
        let members: Vec<Member> = members
            .into_iter()
            .filter_map(|member| {
                let subscription = SubscriptionInfo::decode(&member.user_data?).ok()?;
                racks.entry(subscription.process_id).or_default().insert(member.rack);
                let owned =
                    member.owned.into_iter().map(|key| (key.topic, key.partition)).collect();
                Some(Member { id: member.member_id, owned, subscription })
            })
            .collect();
        let error_codes = members.iter().map(|member| member.subscription.error_code);
        let shuts_down_all =
            error_codes.into_iter().any(|code| code == error_code::SHUTDOWN_REQUESTED);
        let clients = ClientState::of_members(members);
        if shuts_down_all {
            return Ok(assignor::refuse(&clients, error_code::SHUTDOWN_REQUESTED));
        }
        let outcome = async {
            let tasks = self.group_tasks(subscribed).await?;
            let config = self.config(racks).await?;
            let custom = self.application.config.task_assignor()?;
            assignor::assign_with(&tasks, &clients, &config, custom.as_deref())
        };
        match outcome.await {
            Ok(assignment) => {
                *self.application.assignment_error.lock() = None;
                *self.application.source_missing_since.lock() = None;
                Ok(assignment)
            }
            Err(error) if error.kind() == ErrorKind::Timeout || self.may_be_transient(&error) => {
                tracing::warn!(%error, "cannot assign tasks yet, will retry");
                let message = Some(error.message().to_owned());
                Err(ApiError { code: ErrorCode::LeaderNotAvailable, message }.into())
            }
            Err(error) => {
                tracing::error!(?error, "cannot assign tasks");
                *self.application.assignment_error.lock() = Some(error.clone());
                let code = match error.kind() {
                    ErrorKind::MissingSourceTopic => error_code::INCOMPLETE_SOURCE_TOPIC_METADATA,
                    _ => error_code::ASSIGNMENT_ERROR,
                };
                Ok(assignor::refuse(&clients, code))
            }
        }
    }

    /// Returns true if a missing source topic may have just been created and its metadata is still
    /// propagating.
    fn may_be_transient(&self, error: &Error) -> bool {
        let mut since = self.application.source_missing_since.lock();
        error.kind() == ErrorKind::MissingSourceTopic
            && since.get_or_insert_with(Instant::now).elapsed() < TOPIC_PROPAGATION_TIMEOUT
    }

    async fn config(
        &self,
        racks: BTreeMap<ProcessId, BTreeSet<Option<String>>>,
    ) -> Result<AssignmentConfig> {
        let cluster = self.application.admin.cluster();
        let mut config = AssignmentConfig {
            leader: self.application.process_id,
            now_ms: cluster.now_ms(),
            ..self.application.settings.assignment.clone()
        };
        if config.racks.strategy != RackAwareStrategy::None {
            // A process whose threads report different racks is treated as having no rack.
            let racks = racks.into_iter().filter(|(_, racks)| racks.len() == 1);
            let racks =
                racks.filter_map(|(process, racks)| Some((process, racks.into_iter().next()??)));
            config.racks.of_processes = racks.collect();
            let image = cluster.metadata_of_all().await.map_err(|error| client_error(&error))?;
            config.racks.of_partitions = partition_racks(&image);
            if config.racks.of_processes.is_empty() || config.racks.of_partitions.is_empty() {
                tracing::warn!("rack-aware assignment disabled: set client.rack and broker.rack");
            }
        }
        Ok(config)
    }

    /// Creates any missing internal topics and returns the tasks with their changelog end offsets.
    async fn group_tasks(&self, subscribed: PartitionCounts) -> Result<GroupedTasks> {
        let mut tasks = topics::prepare(&self.application, subscribed).await?;
        if let Some(end_offsets) = self.changelog_end_offsets(&tasks).await {
            for task in tasks.tasks.values_mut() {
                let end_offsets =
                    task.changelogs.iter().map(|changelog| end_offsets.get(changelog).copied());
                task.end_offset_sum = end_offsets.sum();
            }
        }
        Ok(tasks)
    }

    /// Returns the end offsets of all changelogs, or `None` if they cannot be fetched.
    async fn changelog_end_offsets(
        &self,
        tasks: &GroupedTasks,
    ) -> Option<BTreeMap<Partition, i64>> {
        let changelogs = tasks.tasks.values().flat_map(|task| &task.changelogs);
        let queries: Vec<_> = changelogs
            .map(|(topic, partition)| {
                (TopicPartition::new(Arc::clone(topic), *partition), OffsetSpec::Latest)
            })
            .collect();
        let admin = &self.application.admin;
        let found = admin.list_offsets(&queries, IsolationLevel::ReadUncommitted).await;
        let found = found
            .inspect_err(
                |error| tracing::warn!(%error, "cannot list the end offsets of changelog topics"),
            )
            .ok()?;
        found
            .into_iter()
            .map(|(key, end)| Some(((key.topic, key.partition), end.ok()?.offset)))
            .collect()
    }
}

/// Returns the replica racks for each partition. Omits a partition if any of its replicas has no
/// rack.
fn partition_racks(image: &MetadataImage) -> BTreeMap<Partition, BTreeSet<String>> {
    let mut found = BTreeMap::new();
    for (topic, metadata) in &image.topics {
        for partition in &metadata.partitions {
            let rack = |replica: &i32| image.nodes.get(replica)?.rack.clone();
            let racks: Option<BTreeSet<String>> = partition.replicas.iter().map(rack).collect();
            if let Some(racks) = racks.filter(|racks| !racks.is_empty()) {
                found.insert((Arc::clone(topic), partition.partition), racks);
            }
        }
    }
    found
}

fn encode_assignment(assignment: Assignment) -> BTreeMap<String, AssignedPartitions> {
    let members = assignment.members.into_iter().map(|(id, member)| {
        let partitions = member
            .partitions
            .into_iter()
            .map(|(topic, partition)| TopicPartition { topic, partition });
        let user_data = Some(member.info.encode());
        (id, AssignedPartitions { partitions: partitions.collect(), user_data })
    });
    members.collect()
}
