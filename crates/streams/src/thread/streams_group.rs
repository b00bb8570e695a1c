//! Membership in a streams group (`group.protocol=streams`). The thread reconciles its tasks with
//! each heartbeat response from the coordinator.
//!
//! To give up a task, the thread commits it, closes it, and only then reports that it no longer
//! holds the task. The coordinator waits for that report before it assigns the task to another
//! member.
//!
//! The group assigns only tasks, so each thread assigns their partitions to its own consumer.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_client::cluster::{MetadataImage, Topics};
use ottla_client::consumer::group::{
    StreamsEvent, StreamsGroupView, StreamsMember, StreamsStatus, StreamsTask, TaskOffsets,
};
use ottla_client::wire::messages::streams_group_heartbeat_response::TopicPartition as Partitions;
use ottla_client::{Consumer, ErrorCode, TopicPartition};
use ottla_streams_core::assignor::{AssignmentInfo, HostInfo, Partition};
use ottla_streams_core::task::TaskId;
use ottla_streams_core::topology::SubtopologyTopics;
use ottla_streams_core::{Error, ErrorKind, Result};
use tokio::time::Instant;

use super::worker::Worker;
use crate::application::Application;
use crate::errors::{client_error, streams_error};
use crate::group_member;
use crate::task_assignor::ReceivedAssignment;
use crate::topics::{self, TOPIC_PROPAGATION_TIMEOUT};

/// Error message for a group that uses a different protocol.
pub(super) const OTHER_PROTOCOL: &str = "The application's group is not a streams group. Stop all instances that use a different \
     group.protocol, then start this instance. It will resume from their offsets and changelogs.";
/// Error message for a static member whose instance ID is already in use.
pub(super) const SAME_INSTANCE_ID: &str =
    "Another member of the application's group has this instance's group.instance.id.";

/// A thread's membership in a streams group.
pub(super) struct StreamsGroup {
    pub member: StreamsMember,
    progress: MembershipState,
}

/// State that is reset each time the thread joins the group.
#[derive(Default)]
struct MembershipState {
    /// The last assignment applied. `None` before the first assignment.
    tasks: Option<AssignedTasks>,
    statuses: Vec<(StreamsStatus, String)>,
    /// Start of the current run of heartbeat responses that report missing source topics.
    sources_missing_since: Option<Instant>,
    offsets_reported_at: Option<Instant>,
}

/// The assigned tasks, with the active tasks' input partitions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct AssignedTasks {
    active: BTreeMap<TaskId, Vec<Partition>>,
    /// Standby and warm-up tasks: a thread treats them alike.
    standby: BTreeSet<TaskId>,
}

impl StreamsGroup {
    pub fn new(consumer: &Consumer) -> Result<Self> {
        let member = StreamsMember::new(consumer).map_err(|error| client_error(&error))?;
        Ok(Self { member, progress: MembershipState::default() })
    }

    /// True if the thread's consumer has partitions to read.
    pub fn has_partitions(&self) -> bool {
        self.progress.tasks.as_ref().is_some_and(|tasks| !tasks.active.is_empty())
    }

    /// Stops heartbeating. If `remains` is true, the member keeps its tasks until its session times
    /// out. Otherwise it leaves the group.
    pub async fn close(&mut self, remains: bool) {
        if remains { self.member.suspend().await } else { self.member.leave().await }
    }
}

/// Waits for the next heartbeat response. Never completes if `group` is `None`.
pub(super) async fn heartbeat(
    group: &mut Option<StreamsGroup>,
    application: &Arc<Application>,
) -> Result<Box<StreamsGroupView>> {
    let Some(group) = group else { return std::future::pending().await };
    let error = match group.member.poll().await {
        Ok(StreamsEvent::Heartbeat(view)) => return Ok(view),
        Ok(_) => {
            return Err(Error::new(
                ErrorKind::TaskMigrated,
                "the thread was removed from the group",
            ));
        }
        Err(error) => error,
    };
    if application.shuts_down_all() {
        // Any new thread started to request the shutdown would be rejected by the group too.
        Application::on_shutdown_requested(application);
    }
    Err(match error.code() {
        Some(ErrorCode::GroupIdNotFound) => {
            streams_error(OTHER_PROTOCOL).caused_by(client_error(&error))
        }
        Some(ErrorCode::UnreleasedInstanceId) => {
            streams_error(SAME_INSTANCE_ID).caused_by(client_error(&error))
        }
        Some(ErrorCode::InvalidRequest) if error.to_string().contains("Topology updates") => {
            streams_error(format!(
                "The group rejected this instance: {error} A streams group keeps its first \
                 topology, including the settings of its internal topics, until the group is \
                 deleted."
            ))
        }
        _ => client_error(&error),
    })
}

impl Worker<'_> {
    /// Starts joining the group, reporting the offsets of the instance's local state.
    pub fn join_streams_group(&mut self) -> Result<()> {
        let config = group_member::config(self.application)?;
        let offsets = self.task_offsets();
        let group = self.group();
        group.progress = MembershipState::default();
        group.member.join(config, offsets);
        Ok(())
    }

    /// Applies the statuses and task assignment in a heartbeat response.
    pub async fn apply_heartbeat(&mut self, view: &StreamsGroupView) -> Result<()> {
        self.rejected_since = None;
        if let Some(detail) = view.status(StreamsStatus::ShutdownApplication) {
            tracing::error!(
                thread = self.handle.name(),
                detail,
                "shutdown of the application requested"
            );
            Application::on_shutdown_requested(self.application);
            return Ok(());
        }
        let (tasks, is_complete) = self.assigned_tasks(view).await?;
        self.handle.set_assignment(to_classic_assignment(&tasks, view), &view.metadata);
        // A running instance keeps processing while the next assignment is delayed.
        let is_delayed =
            !self.is_assigned && view.status(StreamsStatus::AssignmentDelayed).is_some();
        let is_new = self.group().progress.tasks.as_ref() != Some(&tasks);
        if is_new {
            self.reconcile(tasks).await?;
        }
        // Checked after applying the tasks, so that tasks revoked because of a topic problem are
        // committed first.
        let has_topics = self.check_statuses(view)?;
        self.is_assigned = has_topics && is_complete && !is_delayed;
        let reported_at = self.group().progress.offsets_reported_at;
        if is_new || reported_at.is_none_or(|at| at.elapsed() >= view.task_offset_interval) {
            let offsets = self.task_offsets();
            let group = self.group();
            group.member.set_task_offsets(offsets);
            group.progress.offsets_reported_at = Some(Instant::now());
        }
        self.group().member.set_held(&view.tasks);
        Ok(())
    }

    fn group(&mut self) -> &mut StreamsGroup {
        self.streams_group.as_mut().expect("the thread uses the streams group protocol")
    }

    /// Returns the tasks in a heartbeat response, and whether all of them were resolved. Topic
    /// metadata takes time to reach all brokers, so a task with unknown partitions is deferred to
    /// the next heartbeat.
    async fn assigned_tasks(&self, view: &StreamsGroupView) -> Result<(AssignedTasks, bool)> {
        let find = |task| find_task(&self.subtopologies, task);
        let active: Vec<_> = view.tasks.active.iter().map(find).collect::<Result<_>>()?;
        let replicas = view.tasks.standby.iter().chain(&view.tasks.warmup);
        let standby = replicas.map(|task| Ok(find(task)?.0)).collect::<Result<_>>()?;
        let cluster = self.consumer.cluster();
        let image = cluster.metadata();
        let has_all = |(id, subtopology): &(TaskId, &SubtopologyTopics)| {
            partitions_of(*id, subtopology, &image).len() == subtopology.sources.len()
        };
        if !active.iter().all(has_all) {
            let sources = self.subtopologies.iter().flat_map(|subtopology| &subtopology.sources);
            let names: Vec<&str> = sources.map(|topic| &**topic).collect();
            let topics = Topics::Named { names: &names, create: false };
            if let Err(error) = cluster.refresh_once(topics).await {
                tracing::warn!(thread = self.handle.name(), %error, "cannot look up the partitions of tasks, will retry");
            }
        }
        let image = cluster.metadata();
        let known: BTreeMap<_, _> = active
            .iter()
            .map(|(id, subtopology)| (*id, partitions_of(*id, subtopology, &image)))
            .filter(|(_, read)| !read.is_empty())
            .collect();
        let is_complete = known.len() == active.len();
        Ok((AssignedTasks { active: known, standby }, is_complete))
    }

    /// Commits and closes the revoked active tasks, then creates the new tasks.
    async fn reconcile(&mut self, tasks: AssignedTasks) -> Result<()> {
        tracing::info!(
            thread = self.handle.name(),
            active = %names(tasks.active.keys()),
            standby = %names(tasks.standby.iter()),
            "the group has assigned tasks"
        );
        let partitions: BTreeSet<_> = tasks
            .active
            .values()
            .flatten()
            .cloned()
            .map(|(topic, partition)| TopicPartition { topic, partition })
            .collect();
        let mut revoked = self.consumer.assignment();
        revoked.retain(|partition| !partitions.contains(partition));
        if !revoked.is_empty() {
            // Under at-least-once, the offset commit may time out. The next owner then reprocesses
            // those records.
            self.commit().await?;
            self.shared.tasks.lock().revoke(&revoked);
        }
        let partitions: Vec<_> = partitions.into_iter().collect();
        self.consumer.assign(&partitions).await.map_err(|error| client_error(&error))?;
        self.group().progress.tasks = Some(tasks);
        self.apply_assignment().await
    }

    /// Logs new statuses and fails on unrecoverable ones. Returns true if all topics exist.
    fn check_statuses(&mut self, view: &StreamsGroupView) -> Result<bool> {
        let application = self.application;
        let handle = self.handle;
        let progress = &mut self.group().progress;
        let thread = handle.name();
        for (status, detail) in view.statuses.iter().filter(|one| !progress.statuses.contains(one))
        {
            match status {
                StreamsStatus::AssignmentDelayed | StreamsStatus::MissingInternalTopics => {
                    tracing::info!(thread, ?status, detail, "the thread is waiting for its group");
                }
                _ => tracing::warn!(thread, ?status, detail, "the group reports a problem"),
            }
        }
        progress.statuses.clone_from(&view.statuses);
        if let Some(detail) = view.status(StreamsStatus::IncorrectlyPartitionedTopics) {
            return Err(topics::with_repair(&Error::new(ErrorKind::Topology, detail), application));
        }
        if let Some(detail) = view.status(StreamsStatus::MissingSourceTopics) {
            let missing = progress.sources_missing_since.get_or_insert_with(Instant::now).elapsed();
            if missing >= TOPIC_PROPAGATION_TIMEOUT.max(2 * view.heartbeat_interval) {
                let message = format!(
                    "Missing source topics: {detail}. Timeout exceeded after {}ms.",
                    missing.as_millis()
                );
                return Err(Error::new(ErrorKind::MissingSourceTopic, message));
            }
            application
                .set_retriable_error(Some(&Error::new(ErrorKind::MissingSourceTopic, detail)));
            return Ok(false);
        }
        progress.sources_missing_since = None;
        let Some(detail) = view.status(StreamsStatus::MissingInternalTopics) else {
            return Ok(true);
        };
        application.set_retriable_error(Some(&streams_error(detail)));
        Ok(false)
    }

    /// Returns the offsets of tasks that are not running: this thread's standby and restoring
    /// tasks, and on-disk tasks that no thread owns.
    fn task_offsets(&self) -> TaskOffsets {
        let mut offsets = TaskOffsets::default();
        for (id, sum) in self.application.offset_sums(self.handle) {
            let mut subtopologies = self.subtopologies.iter();
            let has_state = subtopologies.any(|subtopology| {
                subtopology.id == id.subtopology && !subtopology.changelogs.is_empty()
            });
            // A negative sum marks a running task or unknown positions.
            if has_state && sum >= 0 {
                let task = (id.subtopology.to_string(), id.partition);
                offsets.ends.extend(self.restorer.lag(id).map(|lag| (task.clone(), sum + lag)));
                offsets.positions.insert(task, sum);
            }
        }
        offsets
    }
}

/// Resolves a task from the coordinator to its ID and subtopology.
fn find_task<'a>(
    subtopologies: &'a [SubtopologyTopics],
    (subtopology, partition): &StreamsTask,
) -> Result<(TaskId, &'a SubtopologyTopics)> {
    match subtopologies
        .iter()
        .find(|subtopology_topics| subtopology.parse() == Ok(subtopology_topics.id))
    {
        Some(subtopology_topics) => {
            Ok((TaskId::new(subtopology_topics.id, *partition), subtopology_topics))
        }
        None => Err(Error::new(
            ErrorKind::TaskAssignment,
            format!(
                "The group has assigned task {subtopology}_{partition}, which this topology does not have."
            ),
        )),
    }
}

/// Returns a task's input partitions, or an empty list while any source topic is unknown. Topics
/// with too few partitions to include this task are skipped.
fn partitions_of(
    id: TaskId,
    subtopology: &SubtopologyTopics,
    image: &MetadataImage,
) -> Vec<Partition> {
    if subtopology.sources.iter().any(|topic| image.partition(topic, 0).is_none()) {
        return Vec::new();
    }
    let topics =
        subtopology.sources.iter().filter(|topic| image.partition(topic, id.partition).is_some());
    topics.map(|topic| (Arc::clone(topic), id.partition)).collect()
}

/// Converts tasks and endpoints to the classic protocol's assignment format.
fn to_classic_assignment(tasks: &AssignedTasks, view: &StreamsGroupView) -> ReceivedAssignment {
    let mut partitions = Vec::new();
    let mut info = AssignmentInfo::default();
    for (id, read) in &tasks.active {
        partitions.extend_from_slice(read);
        info.active_tasks.extend(read.iter().map(|_| *id));
    }
    info.standby_tasks = tasks.standby.iter().map(|id| (*id, Vec::new())).collect();
    // There is one entry per thread, so entries with the same host are merged.
    for entry in &view.endpoints {
        let endpoint = &entry.user_endpoint;
        let host = HostInfo { host: endpoint.host.clone(), port: endpoint.port.into() };
        let active = info.partitions_by_host.entry(host.clone()).or_default();
        active.extend(each_partition(&entry.active_partitions));
        let standby = info.standby_partitions_by_host.entry(host).or_default();
        standby.extend(each_partition(&entry.standby_partitions));
    }
    ReceivedAssignment { partitions, info }
}

fn each_partition(topics: &[Partitions]) -> impl Iterator<Item = Partition> {
    topics.iter().flat_map(|topic| {
        let name: Arc<str> = topic.topic.as_str().into();
        topic.partitions.iter().map(move |partition| (Arc::clone(&name), *partition))
    })
}

fn names<'a>(tasks: impl Iterator<Item = &'a TaskId>) -> String {
    tasks.map(ToString::to_string).collect::<Vec<_>>().join(",")
}
