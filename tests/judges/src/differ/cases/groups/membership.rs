//! Classic group membership: join, sync, heartbeat, leave, and their errors.

use crate::differ::case::{Case, Step};
use crate::differ::cases::terms::{some, text};
use crate::differ::variables::Variables;
use bytes::Bytes;
use ottla_wire::ApiKey;
use ottla_wire::messages::join_group_request::JoinGroupRequestProtocol;
use ottla_wire::messages::leave_group_request::MemberIdentity;
use ottla_wire::messages::sync_group_request::SyncGroupRequestAssignment;
use ottla_wire::messages::{
    DeleteGroupsRequest, DescribeGroupsRequest, FindCoordinatorRequest, HeartbeatRequest,
    JoinGroupRequest, LeaveGroupRequest, ListGroupsRequest, SyncGroupRequest,
};

const JOIN: i16 = 9;
const SYNC: i16 = 5;

pub fn cases() -> Vec<Case> {
    vec![
        coordinators(),
        every_version(),
        wrong_joins(),
        lifecycle(),
        two_members(),
        static_members(),
        unknown_groups(),
        lists(),
    ]
}

/// An empty subscription in the consumer protocol encoding.
const SUBSCRIPTION: &[u8] = &[0, 0, 0, 0, 0, 0, 0xff, 0xff, 0xff, 0xff];

pub fn join(group: &str, member: String) -> JoinGroupRequest {
    JoinGroupRequest {
        group_id: text(group),
        session_timeout_ms: 30_000,
        rebalance_timeout_ms: 30_000,
        member_id: member,
        protocol_type: text("consumer"),
        protocols: vec![JoinGroupRequestProtocol {
            name: text("range"),
            metadata: Bytes::from_static(SUBSCRIPTION),
            ..Default::default()
        }],
        ..Default::default()
    }
}

pub fn sync(group: &str, member: String, generation_id: i32) -> SyncGroupRequest {
    SyncGroupRequest {
        group_id: text(group),
        generation_id,
        assignments: vec![SyncGroupRequestAssignment {
            member_id: member.clone(),
            assignment: Bytes::from_static(b"assigned"),
            ..Default::default()
        }],
        member_id: member,
        protocol_type: some("consumer"),
        protocol_name: some("range"),
        ..Default::default()
    }
}

fn heartbeat(group: &str, member: String, generation_id: i32) -> HeartbeatRequest {
    HeartbeatRequest {
        group_id: text(group),
        generation_id,
        member_id: member,
        ..Default::default()
    }
}

/// Joins a group as its only member and receives the assignment.
pub fn alone(case: &mut Case, group: &'static str, member: &'static str) {
    send_join(case, group, "asks for a member id", "").retry_while_busy().learn(member, "memberId");
    send_join(case, group, "joins", member);
    case.request(SYNC, "gets its assignment", move |variables| {
        sync(group, variables.text(member), 1)
    });
}

/// Like `alone`, but joins in one step, for groups that end up empty.
pub fn alone_at_once(case: &mut Case, group: &'static str, member: &'static str) {
    let name = "joins without having asked for a member id";
    case.request(3, name, move |_| join(group, String::new()))
        .retry_while_busy()
        .learn(member, "memberId");
    case.request(SYNC, "gets its assignment", move |variables| {
        sync(group, variables.text(member), 1)
    });
}

/// Joins with the member ID remembered under `member`. An empty name joins as a new member.
fn send_join<'a>(
    case: &'a mut Case,
    group: &'static str,
    name: &str,
    member: &'static str,
) -> &'a mut Step {
    case.request(JOIN, name, move |variables| join(group, known_member(variables, member)))
}

fn known_member(variables: &Variables, member: &str) -> String {
    if member.is_empty() { String::new() } else { variables.text(member) }
}

fn coordinators() -> Case {
    let mut case = Case::new("coordinators");
    case.versions("of a group", |_, version| match version {
        0..=3 => FindCoordinatorRequest { key: text("a-group"), ..Default::default() },
        _ => FindCoordinatorRequest {
            coordinator_keys: vec![text("a-group"), text("another")],
            ..Default::default()
        },
    });
    for key_type in [2_i8, 3, -1] {
        case.versions(&format!("keys of type {key_type}"), move |_, version| match version {
            0..=3 => FindCoordinatorRequest { key: text("k"), key_type, ..Default::default() },
            _ => FindCoordinatorRequest {
                coordinator_keys: vec![text("k")],
                key_type,
                ..Default::default()
            },
        });
    }
    for key_type in [1_i8, 2] {
        for key in ["", "t", "g:AAAAAAAAAAAAAAAAAAAAAQ:0", "g:x:0", "g:AAAAAAAAAAAAAAAAAAAAAQ"] {
            case.request(6, &format!("key {key:?} of type {key_type}"), move |_| {
                FindCoordinatorRequest {
                    coordinator_keys: vec![text(key)],
                    key_type,
                    ..Default::default()
                }
            });
        }
    }
    case.request(6, "an empty key", |_| FindCoordinatorRequest {
        coordinator_keys: vec![String::new()],
        ..Default::default()
    });
    case.request(6, "a key twice", |_| FindCoordinatorRequest {
        coordinator_keys: vec![text("a"), text("a")],
        ..Default::default()
    });
    case
}

fn every_version() -> Case {
    let mut case = Case::new("groups in every version");
    for version in 0..=9 {
        let group = format!("g-v{version}");
        let requested = group.clone();
        case.request(version, "joins", move |_| JoinGroupRequest {
            rebalance_timeout_ms: if version == 0 { -1 } else { 30_000 },
            ..join(&requested, String::new())
        })
        .learn(&format!("member-v{version}"), "memberId");
        if version >= 4 {
            let requested = group.clone();
            case.request(version, "joins again", move |variables| {
                join(&requested, variables.text(&format!("member-v{version}")))
            });
        }
        for sync_version in if version == 9 { 5..=5 } else { version.min(5)..=version.min(5) } {
            let requested = group.clone();
            case.request(sync_version, "gets its assignment", move |variables| {
                let member = variables.text(&format!("member-v{version}"));
                let mut request = sync(&requested, member, 1);
                if sync_version < 5 {
                    request.protocol_type = None;
                    request.protocol_name = None;
                }
                request
            });
        }
        let requested = group.clone();
        case.request(version.min(4), "beats", move |variables| {
            heartbeat(&requested, variables.text(&format!("member-v{version}")), 1)
        });
        let requested = group.clone();
        case.request(version.min(6), "is described", move |_| DescribeGroupsRequest {
            groups: vec![requested.clone()],
            include_authorized_operations: version >= 3,
            ..Default::default()
        });
        case.request(version.min(5), "leaves", move |variables| {
            let member = variables.text(&format!("member-v{version}"));
            let mut request = LeaveGroupRequest { group_id: group.clone(), ..Default::default() };
            if version < 3 {
                request.member_id = member;
            } else {
                request.members.push(MemberIdentity { member_id: member, ..Default::default() });
            }
            request
        });
    }
    case
}

fn wrong_joins() -> Case {
    let mut case = Case::new("joins that are refused");
    let good = || join("refused", String::new());
    let requests = [
        ("no group id", JoinGroupRequest { group_id: String::new(), ..good() }),
        ("a session too short", JoinGroupRequest { session_timeout_ms: 5_999, ..good() }),
        ("a session too long", JoinGroupRequest { session_timeout_ms: 1_800_001, ..good() }),
        ("a negative session", JoinGroupRequest { session_timeout_ms: -1, ..good() }),
        ("an unknown member", JoinGroupRequest { member_id: text("nobody"), ..good() }),
        ("no protocol", JoinGroupRequest { protocols: Vec::new(), ..good() }),
        ("no protocol type", JoinGroupRequest { protocol_type: String::new(), ..good() }),
        (
            "neither protocol nor type",
            JoinGroupRequest { protocols: Vec::new(), protocol_type: String::new(), ..good() },
        ),
        (
            "an unknown static member",
            JoinGroupRequest {
                member_id: text("nobody"),
                group_instance_id: some("instance"),
                ..good()
            },
        ),
        ("an empty instance id", JoinGroupRequest { group_instance_id: some(""), ..good() }),
        (
            "an instance id with a space",
            JoinGroupRequest { group_instance_id: some("a b"), ..good() },
        ),
        ("an instance id of a dot", JoinGroupRequest { group_instance_id: some("."), ..good() }),
    ];
    for (name, request) in requests {
        for version in [5, JOIN] {
            let mut request = request.clone();
            if request.group_instance_id.is_some() {
                request.group_id = format!("{name} v{version}");
            }
            case.request(version, name, move |_| request.clone());
        }
    }
    case
}

fn lifecycle() -> Case {
    let mut case = Case::new("the life of a member");
    alone(&mut case, GROUP, "m");
    case.request(4, "beats", |variables| heartbeat(GROUP, variables.text("m"), 1));
    case.request(4, "beats with an old generation", |variables| {
        heartbeat(GROUP, variables.text("m"), 0)
    });
    case.request(4, "beats with a new generation", |variables| {
        heartbeat(GROUP, variables.text("m"), 2)
    });
    case.request(4, "beats with generation -1", |variables| {
        heartbeat(GROUP, variables.text("m"), -1)
    });
    case.request(4, "a stranger beats", |_| heartbeat(GROUP, text("nobody"), 1));
    case.request(4, "nobody beats", |_| heartbeat(GROUP, String::new(), 1));
    case.request(4, "beats as a static member", |variables| HeartbeatRequest {
        group_instance_id: some("i"),
        ..heartbeat(GROUP, variables.text("m"), 1)
    });
    case.request(SYNC, "syncs again", |variables| sync(GROUP, variables.text("m"), 1));
    case.request(SYNC, "syncs an old generation", |variables| sync(GROUP, variables.text("m"), 0));
    case.request(SYNC, "syncs a new generation", |variables| sync(GROUP, variables.text("m"), 2));
    case.request(SYNC, "a stranger syncs", |_| sync(GROUP, text("nobody"), 1));
    case.request(SYNC, "syncs another protocol", |variables| SyncGroupRequest {
        protocol_name: some("roundrobin"),
        ..sync(GROUP, variables.text("m"), 1)
    });
    case.request(SYNC, "syncs another type", |variables| SyncGroupRequest {
        protocol_type: some("connect"),
        ..sync(GROUP, variables.text("m"), 1)
    });
    case.request(SYNC, "syncs without a protocol", |variables| SyncGroupRequest {
        protocol_type: None,
        protocol_name: None,
        ..sync(GROUP, variables.text("m"), 1)
    });
    case.request(JOIN, "another type joins", |_| JoinGroupRequest {
        protocol_type: text("connect"),
        ..join(GROUP, String::new())
    });
    case.request(JOIN, "another protocol joins", |_| JoinGroupRequest {
        protocols: vec![JoinGroupRequestProtocol { name: text("sticky"), ..Default::default() }],
        ..join(GROUP, String::new())
    });
    end_of_life(&mut case);
    case
}

const GROUP: &str = "life";

fn end_of_life(case: &mut Case) {
    case.request(6, "is described", |_| DescribeGroupsRequest {
        groups: vec![text(GROUP)],
        include_authorized_operations: true,
        ..Default::default()
    });
    case.request(2, "can't be deleted", |_| DeleteGroupsRequest {
        groups_names: vec![text(GROUP)],
        ..Default::default()
    });
    send_join(case, GROUP, "joins unchanged", "m");
    case.request(4, "beats while it has to sync", |variables| {
        heartbeat(GROUP, variables.text("m"), 2)
    });
    case.request(SYNC, "gets nothing", |variables| SyncGroupRequest {
        assignments: Vec::new(),
        ..sync(GROUP, variables.text("m"), 2)
    });
    let leave = |members: Vec<MemberIdentity>| LeaveGroupRequest {
        group_id: text(GROUP),
        members,
        ..Default::default()
    };
    case.request(5, "strangers leave", move |_| {
        leave(vec![
            MemberIdentity { member_id: text("nobody"), ..Default::default() },
            MemberIdentity { group_instance_id: some("i"), ..Default::default() },
            MemberIdentity::default(),
        ])
    });
    case.request(5, "leaves as a static member", move |variables| {
        leave(vec![MemberIdentity {
            member_id: variables.text("m"),
            group_instance_id: some("i"),
            ..Default::default()
        }])
    });
    case.request(5, "leaves twice", move |variables| {
        let member = MemberIdentity { member_id: variables.text("m"), ..Default::default() };
        leave(vec![member.clone(), member])
    });
    case.request(5, "nobody leaves", move |_| leave(Vec::new()));
    case.request(4, "beats after it left", |variables| heartbeat(GROUP, variables.text("m"), 2));
    send_join(case, GROUP, "joins after it left", "m");
    case.request(SYNC, "syncs after it left", |variables| sync(GROUP, variables.text("m"), 2));
    case.request(6, "an empty group is described", |_| DescribeGroupsRequest {
        groups: vec![text(GROUP)],
        ..Default::default()
    });
    case.request(2, "an empty group is deleted", |_| DeleteGroupsRequest {
        groups_names: vec![text(GROUP)],
        ..Default::default()
    });
    case.request(6, "a deleted group is described", |_| DescribeGroupsRequest {
        groups: vec![text(GROUP)],
        ..Default::default()
    });
}

fn two_members() -> Case {
    let mut case = Case::new("two members");
    const GROUP: &str = "pair";
    alone(&mut case, GROUP, "first");
    send_join(&mut case, GROUP, "the second asks for an id", "")
        .on("b")
        .learn("second", "memberId");
    send_join(&mut case, GROUP, "the second joins", "second").on("b").begin();
    case.request(4, "the first beats and hears of it", |variables| {
        heartbeat(GROUP, variables.text("first"), 1)
    });
    send_join(&mut case, GROUP, "the first joins again", "first").begin();
    case.finish(ApiKey::JoinGroup, JOIN, "main");
    case.finish(ApiKey::JoinGroup, JOIN, "b");
    case.request(SYNC, "the second waits", |variables| SyncGroupRequest {
        assignments: Vec::new(),
        ..sync(GROUP, variables.text("second"), 2)
    })
    .on("b")
    .begin();
    case.request(SYNC, "the leader assigns", |variables| {
        let mut request = sync(GROUP, variables.text("first"), 2);
        request.assignments.push(SyncGroupRequestAssignment {
            member_id: variables.text("second"),
            assignment: Bytes::from_static(b"the rest"),
            ..Default::default()
        });
        request.assignments.push(SyncGroupRequestAssignment {
            member_id: text("nobody"),
            assignment: Bytes::from_static(b"nothing"),
            ..Default::default()
        });
        request
    });
    case.finish(ApiKey::SyncGroup, SYNC, "b");
    send_join(&mut case, GROUP, "a follower joins unchanged", "second").on("b");
    case.request(4, "the second beats", |variables| heartbeat(GROUP, variables.text("second"), 2))
        .on("b");
    case.request(5, "the leader leaves", |variables| LeaveGroupRequest {
        group_id: text(GROUP),
        members: vec![MemberIdentity {
            member_id: variables.text("first"),
            reason: some("enough"),
            ..Default::default()
        }],
        ..Default::default()
    });
    case.request(4, "the second hears of it", |variables| {
        heartbeat(GROUP, variables.text("second"), 2)
    })
    .on("b");
    case.request(SYNC, "the second is too early", |variables| {
        sync(GROUP, variables.text("second"), 2)
    })
    .on("b");
    send_join(&mut case, GROUP, "the second leads", "second").on("b");
    case.request(SYNC, "the second assigns", |variables| sync(GROUP, variables.text("second"), 3))
        .on("b");
    case.request(6, "is described", |_| DescribeGroupsRequest {
        groups: vec![text(GROUP)],
        ..Default::default()
    });
    case
}

fn static_join(group: &str, instance: &str, member: String) -> JoinGroupRequest {
    JoinGroupRequest { group_instance_id: some(instance), ..join(group, member) }
}

fn static_members() -> Case {
    let mut case = Case::new("static members");
    const GROUP: &str = "static";
    case.request(JOIN, "joins", |_| static_join(GROUP, "one", String::new()))
        .learn("s1", "memberId");
    case.request(SYNC, "gets its assignment", |variables| SyncGroupRequest {
        group_instance_id: some("one"),
        ..sync(GROUP, variables.text("s1"), 1)
    });
    case.request(4, "beats", |variables| HeartbeatRequest {
        group_instance_id: some("one"),
        ..heartbeat(GROUP, variables.text("s1"), 1)
    });
    case.request(4, "another instance beats", |variables| HeartbeatRequest {
        group_instance_id: some("two"),
        ..heartbeat(GROUP, variables.text("s1"), 1)
    });
    case.request(4, "an impostor beats", |_| HeartbeatRequest {
        group_instance_id: some("one"),
        ..heartbeat(GROUP, text("nobody"), 1)
    });
    case.request(JOIN, "comes back", |_| static_join(GROUP, "one", String::new()))
        .learn("s2", "memberId");
    case.request(4, "the displaced one beats", |variables| HeartbeatRequest {
        group_instance_id: some("one"),
        ..heartbeat(GROUP, variables.text("s1"), 1)
    });
    case.request(SYNC, "the displaced one syncs", |variables| SyncGroupRequest {
        group_instance_id: some("one"),
        ..sync(GROUP, variables.text("s1"), 1)
    });
    case.request(JOIN, "the displaced one joins", |variables| {
        static_join(GROUP, "one", variables.text("s1"))
    });
    case.request(SYNC, "gets its assignment again", |variables| SyncGroupRequest {
        group_instance_id: some("one"),
        ..sync(GROUP, variables.text("s2"), 1)
    });
    case.request(6, "is described", |_| DescribeGroupsRequest {
        groups: vec![text(GROUP)],
        ..Default::default()
    });
    case.request(5, "an impostor leaves", |_| LeaveGroupRequest {
        group_id: text(GROUP),
        members: vec![MemberIdentity {
            member_id: text("nobody"),
            group_instance_id: some("one"),
            ..Default::default()
        }],
        ..Default::default()
    });
    case.request(5, "is removed by its instance", |_| LeaveGroupRequest {
        group_id: text(GROUP),
        members: vec![MemberIdentity { group_instance_id: some("one"), ..Default::default() }],
        ..Default::default()
    });
    for version in 5..=9 {
        case.request(version, "joins in an old version", move |_| {
            static_join(&format!("static-v{version}"), "one", String::new())
        })
        .learn("again", "memberId");
        case.request(version.min(5), "syncs in an old version", move |variables| {
            let mut request = sync(&format!("static-v{version}"), variables.text("again"), 1);
            request.group_instance_id = some("one");
            request
        });
        case.request(version, "comes back in an old version", move |_| {
            static_join(&format!("static-v{version}"), "one", String::new())
        });
    }
    case
}

fn unknown_groups() -> Case {
    let mut case = Case::new("groups that are not there");
    for group in ["no-such-group", ""] {
        case.versions(&format!("heartbeat of {group:?}"), move |_, _| {
            heartbeat(group, text("nobody"), 1)
        });
        case.versions(&format!("sync of {group:?}"), move |_, version| {
            let mut request = sync(group, text("nobody"), 1);
            if version < 5 {
                request.protocol_type = None;
                request.protocol_name = None;
            }
            request
        });
        case.versions(&format!("leave of {group:?}"), move |_, version| {
            let mut request = LeaveGroupRequest { group_id: text(group), ..Default::default() };
            if version < 3 {
                request.member_id = text("nobody");
            } else {
                request
                    .members
                    .push(MemberIdentity { member_id: text("nobody"), ..Default::default() });
            }
            request
        });
        case.versions(&format!("description of {group:?}"), move |_, _| DescribeGroupsRequest {
            groups: vec![text(group)],
            ..Default::default()
        });
        case.versions(&format!("deletion of {group:?}"), move |_, _| DeleteGroupsRequest {
            groups_names: vec![text(group)],
            ..Default::default()
        });
    }
    case.request(6, "a group described twice", |_| DescribeGroupsRequest {
        groups: vec![text("pair"), text("pair"), text("no-such-group")],
        ..Default::default()
    });
    case.request(2, "a group deleted twice", |_| DeleteGroupsRequest {
        groups_names: vec![text("no-such-group"), text("no-such-group"), String::new()],
        ..Default::default()
    });
    case.request(SYNC, "sync without a protocol", |_| SyncGroupRequest {
        protocol_type: None,
        protocol_name: None,
        ..sync("no-such-group", text("nobody"), 1)
    });
    case
}

fn lists() -> Case {
    let mut case = Case::new("lists of groups");
    case.versions("all", |_, _| ListGroupsRequest::default());
    let filters: &[(&[&str], &[&str])] = &[
        (&["Stable"], &[]),
        (&["stable"], &[]),
        (&["Empty", "Stable"], &[]),
        (&["Dead"], &[]),
        (&["nonsense"], &[]),
        (&[""], &[]),
        (&[], &["classic"]),
        (&[], &["Classic", "consumer"]),
        (&[], &["share"]),
        (&[], &["streams"]),
        (&[], &["nonsense"]),
        (&[], &["unknown"]),
        (&["Stable"], &["classic"]),
    ];
    for (states, types) in filters {
        let owned = |texts: &[&str]| texts.iter().map(|text| (*text).to_owned()).collect();
        case.request(5, &format!("states {states:?}, types {types:?}"), move |_| {
            ListGroupsRequest {
                states_filter: owned(states),
                types_filter: owned(types),
                ..Default::default()
            }
        });
    }
    case
}
