//! Request builders for streams groups.

use crate::differ::case::{Case, Step};
use crate::differ::cases::terms::{some, text};
use ottla_wire::messages::streams_group_heartbeat_request::{
    Subtopology, TaskIds, TopicInfo, Topology,
};
use ottla_wire::messages::{StreamsGroupDescribeRequest, StreamsGroupHeartbeatRequest};

pub type Heartbeat = StreamsGroupHeartbeatRequest;

/// Returns a subtopology that reads these topics.
pub fn reading(id: &str, topics: &[&str]) -> Subtopology {
    Subtopology {
        subtopology_id: text(id),
        source_topics: topics.iter().map(|topic| text(topic)).collect(),
        ..Default::default()
    }
}

/// Returns an internal topic. With 0 partitions, the coordinator derives the partition count.
pub fn internal(name: &str, partitions: i32) -> TopicInfo {
    TopicInfo { name: text(name), partitions, ..Default::default() }
}

/// Returns the first heartbeat for a member that runs in its own process.
pub fn join(group: &str, member: &str, subtopologies: Vec<Subtopology>) -> Heartbeat {
    Heartbeat {
        rebalance_timeout_ms: 600_000,
        topology: Some(Topology { subtopologies, ..Default::default() }),
        process_id: some(&format!("process of {member}")),
        client_tags: Some(Vec::new()),
        ..owning(later(group, member, 0), &[])
    }
}

pub fn later(group: &str, member: &str, member_epoch: i32) -> Heartbeat {
    Heartbeat { group_id: text(group), member_id: text(member), member_epoch, ..Default::default() }
}

/// Returns tasks for subtopology `0`.
pub fn tasks(partitions: &[i32]) -> Vec<TaskIds> {
    let tasks = TaskIds {
        subtopology_id: text("0"),
        partitions: partitions.to_vec(),
        ..Default::default()
    };
    if partitions.is_empty() { Vec::new() } else { vec![tasks] }
}

/// Returns a heartbeat for a member that owns exactly these tasks.
pub fn owning(heartbeat: Heartbeat, active: &[i32]) -> Heartbeat {
    Heartbeat {
        active_tasks: Some(tasks(active)),
        standby_tasks: Some(Vec::new()),
        warmup_tasks: Some(Vec::new()),
        ..heartbeat
    }
}

pub fn send_heartbeat<'a>(case: &'a mut Case, name: &str, heartbeat: Heartbeat) -> &'a mut Step {
    case.request(1, name, move |_| heartbeat.clone())
}

/// Sends a first heartbeat, and remembers the epoch for [`next_heartbeat`].
pub fn joins(case: &mut Case, name: &str, heartbeat: Heartbeat) {
    let epoch = epoch_of(&heartbeat);
    send_heartbeat(case, name, heartbeat).learn(&epoch, "memberEpoch");
}

/// Sends a heartbeat with the member's latest epoch.
pub fn next_heartbeat(case: &mut Case, name: &str, heartbeat: Heartbeat) {
    let epoch = epoch_of(&heartbeat);
    case.request(1, name, move |variables| Heartbeat {
        member_epoch: variables.number(&epoch_of(&heartbeat)),
        ..heartbeat.clone()
    })
    .learn(&epoch, "memberEpoch");
}

/// Returns the name under which a member's epoch is remembered.
pub fn epoch_of(heartbeat: &Heartbeat) -> String {
    format!("{}.{}", heartbeat.group_id, heartbeat.member_id)
}

pub fn described(case: &mut Case, name: &str, group: &str) {
    let group = text(group);
    case.versions(&format!("is described {name}"), move |_, version| StreamsGroupDescribeRequest {
        group_ids: vec![group.clone()],
        include_authorized_operations: true,
        include_topology_description: version > 0,
        ..Default::default()
    });
}
