//! Streams group members: their epochs, tasks, commits and endpoints.

use super::streams_requests::{
    Heartbeat, described, epoch_of, internal, join, joins, later, next_heartbeat, owning, reading,
    send_heartbeat, tasks,
};
use crate::differ::case::Case;
use crate::differ::cases::terms::{assignable_topic, some, text};
use ottla_wire::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use ottla_wire::messages::streams_group_heartbeat_request::{
    Endpoint, KeyValue, Subtopology, TaskOffset,
};
use ottla_wire::messages::{OffsetCommitRequest, StreamsGroupTopologyDescriptionUpdateRequest};

const TOPIC: &str = "streamed-tasks";

pub fn cases() -> Vec<Case> {
    vec![lifecycle(), standby(), static_member(), details(), descriptions()]
}

fn first(group: &str, member: &str) -> Heartbeat {
    join(group, member, vec![reading("0", &[TOPIC])])
}

/// Commits with the member's epoch minus `behind`.
fn commits(case: &mut Case, member: Heartbeat, behind: i32) {
    let name = format!("{} commits {behind} epochs behind", member.member_id);
    case.request(9, &name, move |variables| OffsetCommitRequest {
        group_id: member.group_id.clone(),
        member_id: member.member_id.clone(),
        generation_id_or_member_epoch: variables.number::<i32>(&epoch_of(&member)) - behind,
        topics: vec![OffsetCommitRequestTopic {
            name: text(TOPIC),
            partitions: vec![OffsetCommitRequestPartition::default()],
            ..Default::default()
        }],
        ..Default::default()
    });
}

fn lifecycle() -> Case {
    const GROUP: &str = "streaming";
    let mut case = Case::new("members of streams groups");
    assignable_topic(&mut case, TOPIC, 2);
    let a = || later(GROUP, "a", 0);
    let b = || later(GROUP, "b", 0);
    joins(&mut case, "a joins", first(GROUP, "a"));
    next_heartbeat(&mut case, "a runs both tasks", owning(a(), &[0, 1]));
    described(&mut case, "with one member", GROUP);
    for epoch in [1, 3, i32::MAX] {
        send_heartbeat(&mut case, &format!("a has epoch {epoch}"), later(GROUP, "a", epoch));
    }
    send_heartbeat(&mut case, "a stranger", later(GROUP, "z", 2));
    send_heartbeat(&mut case, "a stranger leaves", later(GROUP, "z", -1));
    send_heartbeat(&mut case, "a task that is not there", owning(later(GROUP, "a", 2), &[0, 1, 2]));
    joins(&mut case, "b joins", first(GROUP, "b"));
    next_heartbeat(&mut case, "a is to give a task up", a());
    next_heartbeat(&mut case, "b waits", b());
    described(&mut case, "while a task moves", GROUP);
    next_heartbeat(&mut case, "a has given it up", owning(a(), &[0]));
    next_heartbeat(&mut case, "b gets it", b());
    described(&mut case, "with two members", GROUP);
    send_heartbeat(&mut case, "a has its previous epoch", owning(later(GROUP, "a", 2), &[0]));
    send_heartbeat(
        &mut case,
        "a has its previous epoch and tasks",
        owning(later(GROUP, "a", 2), &[0, 1]),
    );
    for behind in [0, 1, 2, -1] {
        commits(&mut case, a(), behind);
        commits(&mut case, b(), behind);
    }
    joins(&mut case, "c joins", first(GROUP, "c"));
    send_heartbeat(&mut case, "one too many", first(GROUP, "d"));
    send_heartbeat(&mut case, "c leaves", later(GROUP, "c", -1));
    described(&mut case, "before the next assignment", GROUP);
    joins(&mut case, "a joins again", first(GROUP, "a"));
    send_heartbeat(
        &mut case,
        "b leaves",
        Heartbeat { shutdown_application: true, ..later(GROUP, "b", -1) },
    );
    next_heartbeat(&mut case, "a is to shut down", a());
    send_heartbeat(&mut case, "a leaves", later(GROUP, "a", -1));
    described(&mut case, "without members", GROUP);
    joins(&mut case, "a begins anew", first(GROUP, "a"));
    case
}

fn standby() -> Case {
    const GROUP: &str = "spared";
    let mut case = Case::new("standby tasks of streams groups");
    assignable_topic(&mut case, "spared-input", 1);
    assignable_topic(&mut case, "spared-changelog", 1);
    let stateful = || Subtopology {
        state_changelog_topics: vec![internal("spared-changelog", 0)],
        ..reading("0", &["spared-input"])
    };
    let b = || later(GROUP, "b", 0);
    joins(&mut case, "a joins", join(GROUP, "a", vec![stateful()]));
    joins(&mut case, "b joins", join(GROUP, "b", vec![stateful()]));
    next_heartbeat(&mut case, "a runs the task", owning(later(GROUP, "a", 0), &[0]));
    let standing_by = Heartbeat { standby_tasks: Some(tasks(&[0])), ..owning(b(), &[]) };
    next_heartbeat(&mut case, "b stands by", standing_by.clone());
    described(&mut case, "with a standby task", GROUP);
    send_heartbeat(&mut case, "a leaves", later(GROUP, "a", -1));
    next_heartbeat(&mut case, "b takes the task over without giving it up first", standing_by);
    next_heartbeat(&mut case, "b runs the task", owning(b(), &[0]));
    described(&mut case, "without a standby task", GROUP);
    case
}

fn static_member() -> Case {
    const GROUP: &str = "staying";
    let mut case = Case::new("static members of streams groups");
    assignable_topic(&mut case, TOPIC, 2);
    let named = |heartbeat| Heartbeat { instance_id: some("i"), ..heartbeat };
    send_heartbeat(&mut case, "a joins", named(first(GROUP, "a")));
    send_heartbeat(&mut case, "b wants its instance", named(first(GROUP, "b")));
    send_heartbeat(&mut case, "b goes on with its instance", named(later(GROUP, "b", 2)));
    let other = Heartbeat { instance_id: some("j"), ..later(GROUP, "a", 2) };
    send_heartbeat(&mut case, "a has another instance", other);
    send_heartbeat(&mut case, "a leaves for a while", named(later(GROUP, "a", -2)));
    described(&mut case, "while a is away", GROUP);
    send_heartbeat(&mut case, "b takes its place", named(first(GROUP, "b")));
    send_heartbeat(&mut case, "a comes back", named(later(GROUP, "a", 2)));
    described(&mut case, "with b", GROUP);
    send_heartbeat(&mut case, "b leaves for good", named(later(GROUP, "b", -1)));
    described(&mut case, "without members", GROUP);
    case
}

fn details() -> Case {
    const GROUP: &str = "telling";
    let mut case = Case::new("what members of streams groups tell of themselves");
    assignable_topic(&mut case, TOPIC, 2);
    let a = || later(GROUP, "a", 0);
    let endpoint = |port| Some(Endpoint { host: text("queried"), port, ..Default::default() });
    let tag = KeyValue { key: text("zone"), value: text("z"), ..Default::default() };
    let offsets =
        |offset| Some(vec![TaskOffset { subtopology_id: text("0"), offset, ..Default::default() }]);
    joins(&mut case, "joins", Heartbeat { user_endpoint: endpoint(1), ..first(GROUP, "a") });
    let changes = [
        ("nothing", a()),
        ("the epoch of its endpoints", Heartbeat { endpoint_information_epoch: 1, ..a() }),
        ("an endpoint", Heartbeat { user_endpoint: endpoint(2), ..a() }),
        ("a rack", Heartbeat { rack_id: some("r"), ..a() }),
        ("a tag", Heartbeat { client_tags: Some(vec![tag]), ..a() }),
        ("a process", Heartbeat { process_id: some("another"), ..a() }),
        ("a time-out", Heartbeat { rebalance_timeout_ms: 500_000, ..a() }),
        ("offsets", Heartbeat { task_offsets: offsets(3), task_end_offsets: offsets(9), ..a() }),
    ];
    for (name, heartbeat) in changes {
        next_heartbeat(&mut case, &format!("tells {name}"), heartbeat);
        described(&mut case, &format!("after {name}"), GROUP);
    }
    case.request(0, "an old version", |variables| later(GROUP, "a", variables.number("telling.a")));
    case
}

/// Neither server has a plugin that stores topology descriptions.
fn descriptions() -> Case {
    let mut case = Case::new("descriptions of the topologies of streams groups");
    assignable_topic(&mut case, TOPIC, 2);
    send_heartbeat(&mut case, "joins", first("depicted", "a"));
    for (group, member) in [("depicted", "a"), ("depicted", "z"), ("nowhere", "a"), ("", "")] {
        case.request(0, &format!("of {group:?} by {member:?}"), move |_| {
            StreamsGroupTopologyDescriptionUpdateRequest {
                group_id: text(group),
                member_id: text(member),
                ..Default::default()
            }
        });
    }
    case
}
