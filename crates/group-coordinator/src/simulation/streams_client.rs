//! A simulated stream thread that tracks the tasks it believes it owns.

use std::collections::BTreeSet;

use ottla_time::MonotonicMillis;
use ottla_wire::messages::StreamsGroupHeartbeatRequest;
use ottla_wire::messages::streams_group_heartbeat_request::{
    Subtopology, TaskIds, TopicInfo, Topology,
};
use ottla_wire::messages::streams_group_heartbeat_response::TaskIds as Assigned;

use crate::harness::GROUP;

/// Source topic, then the internal topics of [`topology`].
pub(super) const TOPICS: [(&str, i32); 3] =
    [("in", PARTITIONS), ("app-repartition", PARTITIONS), ("app-changelog", PARTITIONS)];
pub(super) const PARTITIONS: i32 = 5;
/// Both subtopologies have a task for each partition.
pub(super) const TASKS: usize = 2 * PARTITIONS as usize;

/// A task: subtopology and partition.
pub(super) type Task = (String, i32);

/// Tasks by role.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct ThreadTasks {
    pub(super) active: BTreeSet<Task>,
    pub(super) standby: BTreeSet<Task>,
}

#[derive(Clone, Debug)]
pub(super) struct StreamsClient {
    pub(super) id: String,
    pub(super) instance: Option<String>,
    pub(super) process: String,
    pub(super) epoch: i32,
    pub(super) owned: ThreadTasks,
    /// The tasks from the last response, until the thread applies them.
    pub(super) target: Option<ThreadTasks>,
    /// Set if the next heartbeat has to list the tasks.
    pub(super) must_report: bool,
    pub(super) asleep_until: MonotonicMillis,
    incarnations: usize,
}

impl StreamsClient {
    pub(super) fn new(process: usize, instance: Option<String>) -> Self {
        Self {
            id: String::new(),
            instance,
            process: format!("process-{process}"),
            epoch: 0,
            owned: ThreadTasks::default(),
            target: None,
            must_report: false,
            asleep_until: MonotonicMillis::ZERO,
            incarnations: 0,
        }
    }

    /// Restarts the thread with a new member ID.
    pub(super) fn restart(&mut self, name: usize) {
        self.incarnations += 1;
        self.id = format!("thread-{name}-{}", self.incarnations);
        self.abandon();
    }

    /// Gives up the membership and all tasks.
    pub(super) fn abandon(&mut self) {
        self.epoch = 0;
        self.owned = ThreadTasks::default();
        self.target = None;
    }

    pub(super) fn heartbeat(&self) -> StreamsGroupHeartbeatRequest {
        let joins = self.epoch == 0;
        let listed = |tasks: &BTreeSet<Task>| {
            let listed = tasks.iter().map(|(subtopology, partition)| TaskIds {
                subtopology_id: subtopology.clone(),
                partitions: vec![*partition],
                ..TaskIds::default()
            });
            (joins || self.must_report).then(|| listed.collect())
        };
        StreamsGroupHeartbeatRequest {
            group_id: GROUP.to_owned(),
            member_id: self.id.clone(),
            member_epoch: self.epoch,
            instance_id: self.instance.clone(),
            rebalance_timeout_ms: if joins { 20_000 } else { -1 },
            topology: joins.then(topology),
            process_id: joins.then(|| self.process.clone()),
            active_tasks: listed(&self.owned.active),
            standby_tasks: listed(&self.owned.standby),
            warmup_tasks: listed(&BTreeSet::new()),
            ..StreamsGroupHeartbeatRequest::default()
        }
    }
}

pub(super) fn tasks_of(assigned: Option<&Vec<Assigned>>) -> BTreeSet<Task> {
    let subtopologies = assigned.into_iter().flatten();
    let tasks = subtopologies.flat_map(|ids| {
        ids.partitions.iter().map(|partition| (ids.subtopology_id.clone(), *partition))
    });
    tasks.collect()
}

fn topology() -> Topology {
    let topic = |name: &str| TopicInfo { name: name.to_owned(), ..TopicInfo::default() };
    let reader = Subtopology {
        subtopology_id: "0".to_owned(),
        source_topics: vec!["in".to_owned()],
        repartition_sink_topics: vec!["app-repartition".to_owned()],
        ..Subtopology::default()
    };
    let stateful = Subtopology {
        subtopology_id: "1".to_owned(),
        repartition_source_topics: vec![topic("app-repartition")],
        state_changelog_topics: vec![topic("app-changelog")],
        ..Subtopology::default()
    };
    Topology { subtopologies: vec![reader, stateful], ..Topology::default() }
}
