//! Online migration of groups between the two protocols, under each
//! `group.consumer.migration.policy`.
//!
//! The coordinators' records are compared too, because the group is rebuilt from them after a
//! restart.

use crate::differ::case::{Case, Step};
use crate::differ::cases::terms::{
    CoordinatorType, assignable_topic, some, text, wait_for_coordinator,
};
use crate::differ::cases::transactions::terms::fetch_request;
use crate::differ::variables::Variables;
use bytes::Bytes;
use ottla_wire::codec::encode_numbered;
use ottla_wire::messages::consumer_group_heartbeat_request::TopicPartitions;
use ottla_wire::messages::join_group_request::JoinGroupRequestProtocol;
use ottla_wire::messages::leave_group_request::MemberIdentity;
use ottla_wire::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use ottla_wire::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use ottla_wire::messages::sync_group_request::SyncGroupRequestAssignment;
use ottla_wire::messages::{
    ConsumerGroupDescribeRequest, ConsumerGroupHeartbeatRequest, ConsumerProtocolAssignment,
    ConsumerProtocolSubscription, DescribeGroupsRequest, HeartbeatRequest, JoinGroupRequest,
    LeaveGroupRequest, ListGroupsRequest, ListOffsetsRequest, OffsetCommitRequest,
    SyncGroupRequest, consumer_protocol_assignment, consumer_protocol_subscription,
};

const JOIN: i16 = 9;
const SYNC: i16 = 5;
const TOPIC: &str = "moving";
const OTHER_TOPIC: &str = "moving-too";
const LOG: &str = "__consumer_offsets";
/// Long enough that no session expires while other cases run.
const LONG_MS: i32 = 600_000;

/// Each policy with its size limits, which can differ between the two protocols.
const POLICIES: [(&str, &str); 4] = [
    ("bidirectional", ""),
    ("upgrade", "group.max.size=3\ngroup.consumer.max.size=2\n"),
    ("downgrade", "group.max.size=1\ngroup.consumer.max.size=3\n"),
    ("disabled", ""),
];

/// Settings for all policies: one offsets partition for all groups, and no timeouts while other
/// cases run.
const COMMON: &str = "offsets.topic.num.partitions=1\ngroup.consumer.assignment.interval.ms=0\n\
    group.consumer.max.session.timeout.ms=600000\ngroup.consumer.session.timeout.ms=600000\n";

/// Returns the cases for each policy.
pub fn cases() -> Vec<Case> {
    let policy_cases = |(policy, limits)| {
        // Leaking is fine, because cases live for the whole run.
        let settings: &'static str =
            format!("group.consumer.migration.policy={policy}\n{COMMON}{limits}").leak();
        [
            upgrade(settings),
            downgrade(settings),
            sizes(settings),
            replaced(settings, "the same", TOPIC),
            replaced(settings, "another", OTHER_TOPIC),
            waiting(settings),
            foreign(settings),
            late(settings),
        ]
    };
    POLICIES.into_iter().flat_map(policy_cases).collect()
}

/// Builds the steps for a group's members, whose IDs and epochs are remembered by name.
///
/// Kafka picks the first member in hash table order as the leader. For `b`, `d`, `i` and `n`, that
/// is also the first in alphabetical order.
struct Group<'a> {
    case: &'a mut Case,
    id: &'static str,
}

fn subscription(topic: &str, owned: &[i32]) -> Bytes {
    let owned = consumer_protocol_subscription::TopicPartition {
        topic: text(topic),
        partitions: owned.to_vec(),
    };
    let subscription = ConsumerProtocolSubscription {
        topics: vec![text(topic)],
        owned_partitions: vec![owned],
        ..Default::default()
    };
    encode_numbered(3, 3, &subscription)
        .expect("a subscription should encode in its latest version")
}

fn assignment(partitions: &[i32], user_data: Option<&'static [u8]>) -> Bytes {
    let topic = consumer_protocol_assignment::TopicPartition {
        topic: text(TOPIC),
        partitions: partitions.to_vec(),
    };
    let assignment = ConsumerProtocolAssignment {
        assigned_partitions: vec![topic],
        user_data: user_data.map(Bytes::from_static),
    };
    encode_numbered(3, 3, &assignment).expect("an assignment should encode in its latest version")
}

fn join(group: &str, member_id: String, metadata: Bytes) -> JoinGroupRequest {
    JoinGroupRequest {
        group_id: text(group),
        session_timeout_ms: LONG_MS,
        rebalance_timeout_ms: LONG_MS,
        member_id,
        protocol_type: text("consumer"),
        protocols: vec![JoinGroupRequestProtocol {
            name: text("range"),
            metadata,
            ..Default::default()
        }],
        ..Default::default()
    }
}

fn heartbeat(group: &str, member: &str, member_epoch: i32) -> ConsumerGroupHeartbeatRequest {
    ConsumerGroupHeartbeatRequest {
        group_id: text(group),
        member_id: text(member),
        member_epoch,
        ..Default::default()
    }
}

fn epoch(variables: &Variables, member: &str) -> i32 {
    variables.number(&format!("{member}.epoch"))
}

impl Group<'_> {
    /// Joins as a consumer protocol member whose ID is its name.
    fn consumer(&mut self, member: &'static str, topic: &'static str) -> &mut Step {
        let group = self.id;
        self.case
            .request(1, &format!("{member} joins as a consumer"), move |_| {
                ConsumerGroupHeartbeatRequest {
                    rebalance_timeout_ms: LONG_MS,
                    subscribed_topic_names: Some(vec![text(topic)]),
                    topic_partitions: Some(Vec::new()),
                    ..heartbeat(group, member, 0)
                }
            })
            .retry_while_busy()
            .learn(&format!("{member}.epoch"), "memberEpoch")
    }

    fn consumer_heartbeat(&mut self, member: &'static str, owned: &'static [i32]) -> &mut Step {
        let group = self.id;
        self.case
            .request(1, &format!("{member} beats with {owned:?}"), move |variables| {
                ConsumerGroupHeartbeatRequest {
                    topic_partitions: Some(vec![TopicPartitions {
                        topic_id: variables.id(TOPIC),
                        partitions: owned.to_vec(),
                        ..Default::default()
                    }]),
                    ..heartbeat(group, member, epoch(variables, member))
                }
            })
            .learn(&format!("{member}.epoch"), "memberEpoch")
    }

    fn consumer_leaves(&mut self, member: &'static str) {
        let group = self.id;
        self.case.request(1, &format!("{member} leaves"), move |_| heartbeat(group, member, -1));
    }

    /// Joins as a new classic member, with or without a self-chosen ID.
    fn classic(&mut self, member: &'static str, id: &'static str) -> &mut Step {
        let group = self.id;
        self.case
            .request(JOIN, &format!("{member} joins as {id:?}"), move |_| {
                join(group, text(id), subscription(TOPIC, &[]))
            })
            .learn(member, "memberId")
            .learn(&format!("{member}.epoch"), "generationId")
    }

    fn classic_joins(&mut self, member: &'static str, owned: &'static [i32]) -> &mut Step {
        let group = self.id;
        self.case
            .request(JOIN, &format!("{member} joins with {owned:?}"), move |variables| {
                join(group, variables.text(member), subscription(TOPIC, owned))
            })
            .learn(&format!("{member}.epoch"), "generationId")
    }

    /// Sends SyncGroup to get the member's assignment. The leader of a classic group also provides
    /// everyone's assignments.
    fn classic_syncs(
        &mut self,
        member: &'static str,
        shares: &'static [(&'static str, &'static [i32])],
    ) -> &mut Step {
        let group = self.id;
        self.case.request(SYNC, &format!("{member} syncs {shares:?}"), move |variables| {
            SyncGroupRequest {
                group_id: text(group),
                generation_id: epoch(variables, member),
                member_id: variables.text(member),
                protocol_type: some("consumer"),
                protocol_name: some("range"),
                assignments: shares
                    .iter()
                    .map(|(member, partitions)| SyncGroupRequestAssignment {
                        member_id: variables.text(member),
                        assignment: assignment(partitions, None),
                        ..Default::default()
                    })
                    .collect(),
                ..Default::default()
            }
        })
    }

    fn classic_heartbeat(&mut self, member: &'static str) -> &mut Step {
        let group = self.id;
        self.case.request(4, &format!("{member} beats"), move |variables| HeartbeatRequest {
            group_id: text(group),
            generation_id: epoch(variables, member),
            member_id: variables.text(member),
            ..Default::default()
        })
    }

    fn classic_leaves(&mut self, members: &'static [&'static str]) {
        let group = self.id;
        let identity = |variables: &Variables, member: &str| MemberIdentity {
            member_id: variables.text(member),
            reason: some("enough"),
            ..Default::default()
        };
        self.case.request(5, &format!("{members:?} leave"), move |variables| LeaveGroupRequest {
            group_id: text(group),
            members: members.iter().map(|member| identity(variables, member)).collect(),
            ..Default::default()
        });
    }

    fn commits(&mut self, member: &'static str, id: impl Fn(&Variables) -> String + 'static) {
        let group = self.id;
        self.case.request(9, &format!("{member} commits"), move |variables| OffsetCommitRequest {
            group_id: text(group),
            generation_id_or_member_epoch: epoch(variables, member),
            member_id: id(variables),
            topics: vec![OffsetCommitRequestTopic {
                name: text(TOPIC),
                partitions: vec![OffsetCommitRequestPartition::default()],
                ..Default::default()
            }],
            ..Default::default()
        });
    }

    /// Describes the group as every client sees it.
    fn described(&mut self) {
        let group = self.id;
        self.case.request(6, "is described as a classic group", move |_| DescribeGroupsRequest {
            groups: vec![text(group)],
            ..Default::default()
        });
        self.case.request(1, "is described as a consumer group", move |_| {
            ConsumerGroupDescribeRequest { group_ids: vec![text(group)], ..Default::default() }
        });
        self.case.request(5, "is listed", |_| ListGroupsRequest::default());
    }

    /// From here on the coordinators' records are compared by [`Group::written`].
    fn begin(&mut self) {
        wait_for_coordinator(self.case, CoordinatorType::Group, self.id);
        assignable_topic(self.case, TOPIC, 4);
        assignable_topic(self.case, OTHER_TOPIC, 2);
        self.case
            .request(7, "what was written before", |_| ListOffsetsRequest {
                replica_id: -1,
                topics: vec![ListOffsetsTopic {
                    name: text(LOG),
                    partitions: vec![ListOffsetsPartition { timestamp: -1, ..Default::default() }],
                    ..Default::default()
                }],
                ..Default::default()
            })
            .learn("written", "topics[0].partitions[0].offset");
    }

    fn written(&mut self) {
        self.case.request(12, "what was written", |variables| {
            fetch_request(LOG, 0, variables.number("written"), 0)
        });
    }
}

/// A consumer joins a live classic group and then leaves.
fn upgrade(settings: &'static str) -> Case {
    let mut case = Case::with_settings(settings, "a consumer in a classic group");
    let mut group = Group { case: &mut case, id: "up" };
    group.begin();
    group.classic("c", "").retry_while_busy();
    group.classic_joins("c", &[]);
    group.classic_syncs("c", &[("c", &[0, 1, 2, 3])]);
    group.consumer("n", TOPIC);
    group.described();
    group.classic_heartbeat("c");
    group.classic_syncs("c", &[]);
    group.classic_joins("c", &[0, 1, 2, 3]);
    group.classic_syncs("c", &[]);
    group.described();
    group.classic_joins("c", &[0, 1]);
    group.classic_syncs("c", &[]);
    group.classic_heartbeat("c");
    group.consumer_heartbeat("n", &[]);
    group.described();
    group.commits("c", |variables| variables.text("c"));
    group.commits("n", |_| text("n"));
    group.consumer_leaves("n");
    group.described();
    group.classic_heartbeat("c");
    group.classic_syncs("c", &[]);
    group.classic_joins("c", &[0, 1]);
    group.classic_syncs("c", &[("c", &[0, 1, 2, 3])]);
    group.classic_heartbeat("c");
    group.described();
    group.written();
    case
}

/// Classic members join an active consumer group, and its consumer protocol member leaves before
/// reconciliation is complete.
fn downgrade(settings: &'static str) -> Case {
    let mut case = Case::with_settings(settings, "classic members in a consumer group");
    let mut group = Group { case: &mut case, id: "down" };
    group.begin();
    group.consumer("n", TOPIC);
    group.classic("b", "b");
    group.classic_syncs("b", &[]);
    group.classic_heartbeat("b");
    group.consumer_heartbeat("n", &[0, 1, 2, 3]);
    group.consumer_heartbeat("n", &[0, 1]);
    group.classic_heartbeat("b");
    group.classic_joins("b", &[]);
    group.classic_syncs("b", &[]);
    group.described();
    group.classic("d", "d");
    group.classic_syncs("d", &[]);
    group.classic_heartbeat("b");
    group.described();
    group.consumer_leaves("n");
    group.described();
    group.commits("b", |_| text("b"));
    group.classic_heartbeat("b");
    group.classic_heartbeat("d");
    group.classic_joins("b", &[2, 3]).on("b").begin();
    group.classic_joins("d", &[]).on("d").begin();
    group.case.finish(ottla_wire::ApiKey::JoinGroup, JOIN, "b").learn("b.epoch", "generationId");
    group.case.finish(ottla_wire::ApiKey::JoinGroup, JOIN, "d").learn("d.epoch", "generationId");
    group.classic_syncs("b", &[("b", &[0, 1]), ("d", &[2, 3])]).on("b").begin();
    group.classic_syncs("d", &[("b", &[0, 1]), ("d", &[2, 3])]).on("d");
    group.case.finish(ottla_wire::ApiKey::SyncGroup, SYNC, "b");
    group.described();
    group.classic_leaves(&["b", "d"]);
    group.described();
    group.written();
    case
}

/// Groups that are too large to migrate.
fn sizes(settings: &'static str) -> Case {
    let mut case = Case::with_settings(settings, "groups too large for the other protocol");
    let mut group = Group { case: &mut case, id: "large" };
    group.begin();
    group.consumer("n", TOPIC);
    for member in ["b", "d", "i"] {
        group.classic(member, member);
    }
    group.consumer_leaves("n");
    group.described();
    if !settings.contains("bidirectional") {
        group.consumer("o", TOPIC);
        group.described();
    }
    group.written();
    case
}

/// The last consumer protocol member, which is static, rejoins as a classic member.
fn replaced(settings: &'static str, name: &str, topic: &'static str) -> Case {
    let mut case = Case::with_settings(
        settings,
        &format!("a static consumer goes classic with {name} subscription"),
    );
    let id = if topic == TOPIC { "replaced" } else { "replaced-too" };
    let mut group = Group { case: &mut case, id };
    group.begin();
    let consumer = |member_epoch| ConsumerGroupHeartbeatRequest {
        instance_id: some("i"),
        rebalance_timeout_ms: LONG_MS,
        subscribed_topic_names: Some(vec![text(TOPIC)]),
        topic_partitions: Some(Vec::new()),
        ..heartbeat(id, "s", member_epoch)
    };
    let classic = move |member: String| JoinGroupRequest {
        group_instance_id: some("i"),
        ..join(id, member, subscription(topic, &[]))
    };
    group.case.request(1, "it joins", move |_| consumer(0)).learn("s.epoch", "memberEpoch");
    group.case.request(JOIN, "an impostor joins", move |_| classic(text("t")));
    group
        .case
        .request(JOIN, "it comes back", move |_| classic(String::new()))
        .learn("t", "memberId")
        .learn("t.epoch", "generationId");
    group.described();
    group
        .case
        .request(1, "its former self beats", move |variables| consumer(epoch(variables, "s")));
    group.case.request(SYNC, "it syncs", move |variables| SyncGroupRequest {
        group_id: text(id),
        generation_id: epoch(variables, "t"),
        member_id: variables.text("t"),
        group_instance_id: some("i"),
        protocol_type: some("consumer"),
        protocol_name: some("range"),
        ..Default::default()
    });
    group.case.request(JOIN, "it joins again", move |variables| classic(variables.text("t")));
    group.described();
    group.written();
    case
}

/// A consumer protocol member joins while a classic group is rebalancing.
fn waiting(settings: &'static str) -> Case {
    let mut case = Case::with_settings(settings, "a consumer among members that wait");
    let mut group = Group { case: &mut case, id: "waiting" };
    group.begin();
    group.classic("c", "").retry_while_busy();
    group.classic_joins("c", &[]);
    group.classic("d", "");
    group.classic_joins("d", &[]).on("d").begin();
    group.consumer("n", TOPIC);
    group.described();
    group.classic_syncs("c", &[("c", &[0, 1, 2, 3])]);
    group.classic_joins("c", &[]).on("c").begin();
    group.case.finish(ottla_wire::ApiKey::JoinGroup, JOIN, "d").learn("d.epoch", "generationId");
    group.case.finish(ottla_wire::ApiKey::JoinGroup, JOIN, "c").learn("c.epoch", "generationId");
    group.described();
    group.classic_leaves(&["c", "d"]);
    group.consumer_leaves("n");
    group.described();
    case
}

/// Classic groups that a consumer protocol member cannot join.
fn foreign(settings: &'static str) -> Case {
    let mut case = Case::with_settings(settings, "classic groups that stay classic");
    let assignments: [(&str, &'static str, Bytes); 4] = [
        ("a custom assignor", "custom", assignment(&[0], Some(b"mine"))),
        ("no data of an assignor", "plain", assignment(&[0], Some(b""))),
        ("an assignment that can't be read", "broken", Bytes::from_static(&[0, 0, 0, 9])),
        ("partitions that are not there", "beyond", assignment(&[0, 7, 7], None)),
    ];
    for (name, id, assigned) in assignments {
        let mut group = Group { case: &mut case, id };
        group.begin();
        group.classic("c", "").retry_while_busy();
        group.classic_joins("c", &[]);
        group.case.request(SYNC, name, move |variables| SyncGroupRequest {
            group_id: text(id),
            generation_id: epoch(variables, "c"),
            member_id: variables.text("c"),
            protocol_type: some("consumer"),
            protocol_name: some("range"),
            assignments: vec![SyncGroupRequestAssignment {
                member_id: variables.text("c"),
                assignment: assigned.clone(),
                ..Default::default()
            }],
            ..Default::default()
        });
        group.consumer("n", TOPIC);
        group.described();
        group.written();
    }
    for (protocol_type, id) in [("connect", "workers"), ("consumer", "malformed")] {
        let joins = move |member: String| JoinGroupRequest {
            protocol_type: text(protocol_type),
            ..join(id, member, Bytes::from_static(&[1]))
        };
        let name = format!("a group of type {protocol_type}");
        case.request(JOIN, &name, move |_| joins(String::new())).learn("c", "memberId");
        case.request(JOIN, &name, move |variables| joins(variables.text("c")));
        let mut group = Group { case: &mut case, id };
        group.consumer("n", TOPIC);
        group.described();
    }
    case
}

/// Classic members that miss their deadlines in a consumer group.
fn late(settings: &'static str) -> Case {
    let mut case =
        Case::with_settings(settings, "classic members that are late in a consumer group");
    let mut group = Group { case: &mut case, id: "late" };
    group.begin();
    group.consumer("n", TOPIC);
    let joins = |member: &'static str| JoinGroupRequest {
        rebalance_timeout_ms: 300,
        ..join("late", text(member), subscription(TOPIC, &[]))
    };
    group.case.request(JOIN, "a joins, and never syncs", move |_| joins("a"));
    let alone = group.case.request(1, "n is alone", |_| ConsumerGroupDescribeRequest {
        group_ids: vec![text("late")],
        ..Default::default()
    });
    alone.until("groups[0].groupEpoch", "4");
    group.written();
    case
}
