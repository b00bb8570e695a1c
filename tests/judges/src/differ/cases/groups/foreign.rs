//! Unknown members and stale member epochs in a consumer protocol group.

use super::membership::sync;
use crate::differ::case::{Case, unknown_id};
use crate::differ::cases::terms::{
    CoordinatorType, assignable_topic, some, text, wait_for_coordinator,
};
use crate::differ::cases::transactions::terms::{add_offsets_request, end, init, own};
use crate::differ::variables::Variables;
use ottla_wire::Uuid;
use ottla_wire::messages::consumer_group_heartbeat_request::TopicPartitions;
use ottla_wire::messages::leave_group_request::MemberIdentity;
use ottla_wire::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use ottla_wire::messages::offset_fetch_request::{
    OffsetFetchRequestGroup, OffsetFetchRequestTopics,
};
use ottla_wire::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use ottla_wire::messages::{
    ConsumerGroupDescribeRequest, ConsumerGroupHeartbeatRequest, HeartbeatRequest,
    LeaveGroupRequest, OffsetCommitRequest, OffsetFetchRequest, SyncGroupRequest,
    TxnOffsetCommitRequest,
};

const GROUP: &str = "foreigners";
const TOPIC: &str = "foreign";

pub fn cases() -> Vec<Case> {
    vec![heartbeats(), classic_requests(), commits(), fetches(), transactional_commits()]
}

/// The member ID to send, and how far off its epoch is.
const STRANGERS: [(&str, i32); 12] = [
    ("f", 0),
    ("f", -1),
    ("f", 1),
    ("f", -50),
    ("f", i32::MAX - 10),
    ("g", 0),
    ("nobody", 0),
    ("nobody", -1),
    ("", 0),
    ("", -50),
    ("F", 0),
    ("f ", 0),
];

fn epoch(variables: &Variables, delta: i32) -> i32 {
    variables.number::<i32>("foreign.epoch").saturating_add(delta)
}

fn member(member: &str, member_epoch: i32) -> ConsumerGroupHeartbeatRequest {
    ConsumerGroupHeartbeatRequest {
        group_id: text(GROUP),
        member_id: text(member),
        member_epoch,
        rebalance_timeout_ms: 60_000,
        ..Default::default()
    }
}

/// Joins two members, one of them static, and remembers the first member's epoch.
fn heartbeats() -> Case {
    let mut case = Case::new("foreign beats");
    wait_for_coordinator(&mut case, CoordinatorType::Group, GROUP);
    assignable_topic(&mut case, TOPIC, 2);
    let joins = |name: &'static str, instance: Option<&str>| ConsumerGroupHeartbeatRequest {
        instance_id: instance.map(text),
        subscribed_topic_names: Some(vec![text(TOPIC)]),
        topic_partitions: Some(Vec::new()),
        ..member(name, 0)
    };
    case.request(1, "f joins", move |_| joins("f", None))
        .retry_while_busy()
        .learn("foreign.epoch", "memberEpoch");
    case.request(1, "g joins", move |_| joins("g", some("instance").as_deref()));
    for (name, delta) in STRANGERS {
        case.request(1, &format!("{name:?} beats, {delta} off"), move |variables| {
            member(name, epoch(variables, delta))
        });
    }
    for instance in ["instance", "no-instance", "Instance"] {
        for name in ["f", "g", "nobody", ""] {
            case.request(1, &format!("{name:?} beats as {instance}"), move |variables| {
                ConsumerGroupHeartbeatRequest {
                    instance_id: some(instance),
                    ..member(name, epoch(variables, 0))
                }
            });
        }
    }
    let owned: [(&str, &'static [i32], bool); 5] = [
        ("nothing", &[], true),
        ("what it has not", &[0, 1], true),
        ("what there is not", &[0, 9, -1], true),
        ("a topic that is not there", &[0], false),
        ("the same twice", &[0, 0], true),
    ];
    for (name, partitions, is_there) in owned {
        case.request(1, &format!("f owns {name}"), move |variables| {
            ConsumerGroupHeartbeatRequest {
                topic_partitions: Some(vec![TopicPartitions {
                    topic_id: if is_there { variables.id(TOPIC) } else { unknown_id() },
                    partitions: partitions.to_vec(),
                    ..Default::default()
                }]),
                ..member("f", epoch(variables, 0))
            }
        });
    }
    case.request(1, "the group is described", |_| ConsumerGroupDescribeRequest {
        group_ids: vec![text(GROUP)],
        ..Default::default()
    });
    case
}

/// Classic requests to a group whose members all use the consumer protocol.
fn classic_requests() -> Case {
    let mut case = Case::new("foreign classic requests");
    for (name, delta) in STRANGERS {
        case.versions(&format!("{name:?} beats, {delta} off"), move |variables, _| {
            HeartbeatRequest {
                group_id: text(GROUP),
                member_id: text(name),
                generation_id: epoch(variables, delta),
                ..Default::default()
            }
        });
        case.versions(&format!("{name:?} syncs, {delta} off"), move |variables, version| {
            let mut request = sync(GROUP, text(name), epoch(variables, delta));
            if version < 5 {
                request.protocol_type = None;
                request.protocol_name = None;
            }
            request
        });
    }
    case.request(5, "f syncs another type", |variables| SyncGroupRequest {
        protocol_type: some("connect"),
        ..sync(GROUP, text("f"), epoch(variables, 0))
    });
    let named = |member: &str, instance: Option<&str>| MemberIdentity {
        member_id: text(member),
        group_instance_id: instance.map(text),
        ..Default::default()
    };
    for version in [3, 4, 5] {
        case.request(version, "strangers leave", move |_| LeaveGroupRequest {
            group_id: text(GROUP),
            members: vec![
                named("nobody", None),
                named("", None),
                named("", Some("no-instance")),
                named("f", Some("instance")),
                named("nobody", Some("instance")),
                named("g", Some("no-instance")),
                named("f", Some("no-instance")),
            ],
            ..Default::default()
        });
    }
    for version in 0..=2 {
        case.request(version, "a stranger leaves", |_| LeaveGroupRequest {
            group_id: text(GROUP),
            member_id: text("nobody"),
            ..Default::default()
        });
    }
    case
}

fn commit(variables: &Variables, version: i16, name: &str, delta: i32) -> OffsetCommitRequest {
    OffsetCommitRequest {
        group_id: text(GROUP),
        member_id: text(name),
        generation_id_or_member_epoch: epoch(variables, delta),
        topics: vec![OffsetCommitRequestTopic {
            name: if version < 10 { text(TOPIC) } else { String::new() },
            topic_id: if version < 10 { Uuid::ZERO } else { variables.id(TOPIC) },
            partitions: vec![OffsetCommitRequestPartition {
                committed_offset: 5,
                ..Default::default()
            }],
            ..Default::default()
        }],
        ..Default::default()
    }
}

fn commits() -> Case {
    let mut case = Case::new("foreign commits");
    for (name, delta) in STRANGERS {
        case.versions(&format!("{name:?} commits, {delta} off"), move |variables, version| {
            commit(variables, version, name, delta)
        });
    }
    for delta in [0, -1, 1] {
        case.request(9, &format!("f commits a long note, {delta} off"), move |variables| {
            let mut request = commit(variables, 9, "f", delta);
            request.topics[0].partitions[0].committed_metadata = Some("n".repeat(5_000));
            request
        });
    }
    for instance in ["instance", "no-instance"] {
        for name in ["f", "g", ""] {
            case.request(9, &format!("{name:?} commits as {instance}"), move |variables| {
                OffsetCommitRequest {
                    group_instance_id: some(instance),
                    ..commit(variables, 9, name, 0)
                }
            });
        }
    }
    case
}

fn fetches() -> Case {
    let mut case = Case::new("foreign fetches of offsets");
    for (name, delta) in STRANGERS {
        for version in [9, 10] {
            case.request(version, &format!("{name:?} fetches, {delta} off"), move |variables| {
                OffsetFetchRequest {
                    groups: vec![OffsetFetchRequestGroup {
                        group_id: text(GROUP),
                        member_id: some(name),
                        member_epoch: epoch(variables, delta),
                        topics: Some(vec![OffsetFetchRequestTopics {
                            name: if version < 10 { text(TOPIC) } else { String::new() },
                            topic_id: if version < 10 { Uuid::ZERO } else { variables.id(TOPIC) },
                            partition_indexes: vec![0, 1],
                            ..Default::default()
                        }]),
                        ..Default::default()
                    }],
                    require_stable: true,
                    ..Default::default()
                }
            });
        }
    }
    case
}

fn transactional_commits() -> Case {
    let mut case = Case::new("foreign commits in a transaction");
    wait_for_coordinator(&mut case, CoordinatorType::Transaction, GROUP);
    init(&mut case, GROUP);
    case.request(4, "the group is added", |variables| {
        add_offsets_request(GROUP, own(variables, GROUP), GROUP)
    })
    .retry_while_busy();
    for instance in [None, Some("instance"), Some("no-instance")] {
        for (name, delta) in STRANGERS {
            let what = format!("{name:?} commits as {instance:?}, {delta} off");
            for version in [3, 4, 5] {
                case.request(version, &what, move |variables| {
                    let (producer_id, producer_epoch) = own(variables, GROUP);
                    TxnOffsetCommitRequest {
                        transactional_id: text(GROUP),
                        group_id: text(GROUP),
                        producer_id,
                        producer_epoch,
                        generation_id_or_member_epoch: epoch(variables, delta),
                        member_id: text(name),
                        group_instance_id: instance.map(text),
                        topics: vec![TxnOffsetCommitRequestTopic {
                            name: text(TOPIC),
                            partitions: vec![TxnOffsetCommitRequestPartition {
                                committed_offset: 9,
                                ..Default::default()
                            }],
                            ..Default::default()
                        }],
                        ..Default::default()
                    }
                });
            }
        }
    }
    end(&mut case, GROUP, true);
    case
}
