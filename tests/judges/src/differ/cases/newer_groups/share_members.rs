//! ShareGroupHeartbeat and ShareGroupDescribe: members, their epochs and their partitions.

use super::share_offsets::all_offsets;
use crate::differ::case::{Case, Step};
use crate::differ::cases::terms::{assignable_topic, some, text};
use ottla_wire::messages::create_partitions_request::CreatePartitionsTopic;
use ottla_wire::messages::{
    CreatePartitionsRequest, ShareGroupDescribeRequest, ShareGroupHeartbeatRequest,
};

pub fn cases() -> Vec<Case> {
    vec![rejections(), lifecycle(), growth()]
}

pub fn join(group: &str, member: &str, topics: &[&str]) -> ShareGroupHeartbeatRequest {
    ShareGroupHeartbeatRequest {
        subscribed_topic_names: Some(topics.iter().map(|topic| text(topic)).collect()),
        ..later(group, member, 0)
    }
}

pub fn later(group: &str, member: &str, member_epoch: i32) -> ShareGroupHeartbeatRequest {
    ShareGroupHeartbeatRequest {
        group_id: text(group),
        member_id: text(member),
        member_epoch,
        ..Default::default()
    }
}

pub fn heartbeat<'a>(
    case: &'a mut Case,
    name: &str,
    request: ShareGroupHeartbeatRequest,
) -> &'a mut Step {
    case.request(1, name, move |_| request.clone())
}

/// Sends a heartbeat with the member's latest epoch.
fn next_heartbeat(case: &mut Case, name: &str, request: ShareGroupHeartbeatRequest) {
    let epoch = format!("{}.{}", request.group_id, request.member_id);
    let known_as = epoch.clone();
    case.request(1, name, move |variables| ShareGroupHeartbeatRequest {
        member_epoch: variables.number(&known_as),
        ..request.clone()
    })
    .learn(&epoch, "memberEpoch");
}

/// Waits until the group has state for a partition, which a heartbeat initializes asynchronously.
pub fn initialized(case: &mut Case, group: &'static str, topic: usize, partition: usize) {
    case.request(1, "partitions are initialized", move |_| all_offsets(group)).until(
        &format!("groups[0].topics[{topic}].partitions[{partition}].partitionIndex"),
        &partition.to_string(),
    );
}

fn described(case: &mut Case, group: &'static str) {
    case.request(1, "is described", move |_| ShareGroupDescribeRequest {
        group_ids: vec![text(group)],
        include_authorized_operations: true,
        ..Default::default()
    });
}

fn rejections() -> Case {
    type Request = ShareGroupHeartbeatRequest;
    let mut case = Case::new("heartbeats of share groups that are refused");
    let good = || join("unshared", "m", &["nowhere"]);
    let requests = [
        ("nothing", Request::default()),
        ("no member id", Request { member_id: String::new(), ..good() }),
        ("a blank member id", Request { member_id: text(" "), ..good() }),
        ("a long member id", Request { member_id: "m".repeat(37), ..good() }),
        ("no group id", Request { group_id: String::new(), ..good() }),
        ("a blank group id", Request { group_id: text(" "), ..good() }),
        ("an empty rack", Request { rack_id: some(""), ..good() }),
        ("no subscription", later("unshared", "m", 0)),
        ("an empty subscription", join("unshared", "m", &[])),
        ("epoch -2", Request { member_epoch: -2, ..good() }),
        ("a group that is not there", Request { member_epoch: 1, ..good() }),
        ("leaves a group that is not there", Request { member_epoch: -1, ..good() }),
    ];
    for (name, request) in requests {
        heartbeat(&mut case, name, request).retry_while_busy();
    }
    for groups in [&[][..], &[""], &["unshared"], &["unshared", "", "unshared"]] {
        case.request(1, &format!("describes {groups:?}"), move |_| ShareGroupDescribeRequest {
            group_ids: groups.iter().map(|group| text(group)).collect(),
            ..Default::default()
        });
    }
    case
}

/// With a single partition, every member is assigned it, regardless of the assignor's iteration
/// order.
fn lifecycle() -> Case {
    const GROUP: &str = "sharing";
    const TOPIC: &str = "shared-by-all";
    let mut case = Case::new("members of share groups");
    assignable_topic(&mut case, TOPIC, 1);
    let first = ShareGroupHeartbeatRequest { rack_id: some("r"), ..join(GROUP, "a", &[TOPIC]) };
    heartbeat(&mut case, "a joins", first).learn("sharing.a", "memberEpoch");
    described(&mut case, GROUP);
    initialized(&mut case, GROUP, 0, 0);
    next_heartbeat(&mut case, "a gets the partition", later(GROUP, "a", 0));
    next_heartbeat(&mut case, "nothing has changed", later(GROUP, "a", 0));
    next_heartbeat(&mut case, "a names its topics again", join(GROUP, "a", &[TOPIC]));
    for epoch in [1, 2, 4, i32::MAX] {
        heartbeat(&mut case, &format!("a has epoch {epoch}"), later(GROUP, "a", epoch));
    }
    heartbeat(&mut case, "a stranger", later(GROUP, "z", 3));
    heartbeat(&mut case, "a stranger leaves", later(GROUP, "z", -1));
    heartbeat(&mut case, "b joins", join(GROUP, "b", &[TOPIC])).learn("sharing.b", "memberEpoch");
    heartbeat(&mut case, "c joins for a topic that is not there", join(GROUP, "c", &["nowhere"]));
    heartbeat(&mut case, "one too many", join(GROUP, "d", &[TOPIC]));
    heartbeat(&mut case, "a stranger in a full group", later(GROUP, "z", 3));
    described(&mut case, GROUP);
    heartbeat(&mut case, "a joins again", join(GROUP, "a", &[TOPIC]))
        .learn("sharing.a", "memberEpoch");
    let moved = ShareGroupHeartbeatRequest { rack_id: some("s"), ..later(GROUP, "a", 0) };
    next_heartbeat(&mut case, "a has another rack", moved);
    next_heartbeat(&mut case, "b wants no topic", join(GROUP, "b", &[]));
    described(&mut case, GROUP);
    for member in ["c", "b"] {
        heartbeat(&mut case, &format!("{member} leaves"), later(GROUP, member, -1));
        described(&mut case, GROUP);
    }
    next_heartbeat(&mut case, "a is alone", later(GROUP, "a", 0));
    heartbeat(&mut case, "a leaves", later(GROUP, "a", -1));
    heartbeat(&mut case, "a leaves again", later(GROUP, "a", -1));
    described(&mut case, GROUP);
    case
}

fn growth() -> Case {
    const GROUP: &str = "growing";
    const TOPIC: &str = "shared-growing";
    let mut case = Case::new("topics of share groups that come and grow");
    heartbeat(&mut case, "joins", join(GROUP, "a", &[TOPIC])).learn("growing.a", "memberEpoch");
    assignable_topic(&mut case, TOPIC, 2);
    next_heartbeat(&mut case, "finds the topic", later(GROUP, "a", 0));
    initialized(&mut case, GROUP, 0, 1);
    next_heartbeat(&mut case, "gets its partitions", later(GROUP, "a", 0));
    case.request(3, "a third partition", |_| CreatePartitionsRequest {
        topics: vec![CreatePartitionsTopic {
            name: text(TOPIC),
            count: 3,
            assignments: None,
            ..Default::default()
        }],
        timeout_ms: 10_000,
        ..Default::default()
    });
    assignable_topic(&mut case, TOPIC, 3);
    next_heartbeat(&mut case, "finds the third partition", later(GROUP, "a", 0));
    initialized(&mut case, GROUP, 0, 2);
    next_heartbeat(&mut case, "gets the third partition", later(GROUP, "a", 0));
    described(&mut case, GROUP);
    case
}
