//! Groups of all types together: requests for the wrong type, listing, deletion, and state after a
//! restart.

use super::streams_requests::{self as streams, reading};
use super::{share_members as share, share_offsets};
use crate::differ::case::Case;
use crate::differ::cases::terms::{assignable_topic, text};
use ottla_wire::messages::join_group_request::JoinGroupRequestProtocol;
use ottla_wire::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use ottla_wire::messages::offset_delete_request::{
    OffsetDeleteRequestPartition, OffsetDeleteRequestTopic,
};
use ottla_wire::messages::offset_fetch_request::OffsetFetchRequestGroup;
use ottla_wire::messages::{
    ConsumerGroupDescribeRequest, ConsumerGroupHeartbeatRequest, DeleteGroupsRequest,
    DescribeGroupsRequest, HeartbeatRequest, JoinGroupRequest, ListGroupsRequest,
    OffsetCommitRequest, OffsetDeleteRequest, OffsetFetchRequest, ShareGroupDescribeRequest,
};

const TOPIC: &str = "typed";
const SHARE: &str = "of-shares";
const STREAMS: &str = "of-streams";
const CONSUMER: &str = "of-consumers";
const SIMPLE: &str = "of-offsets";
const GROUPS: [&str; 4] = [SHARE, STREAMS, CONSUMER, SIMPLE];

pub fn cases() -> Vec<Case> {
    let mut case = Case::new("share groups and streams groups beside others");
    assignable_topic(&mut case, TOPIC, 1);
    share::heartbeat(&mut case, "a share group", share::join(SHARE, "a", &[TOPIC]));
    share::initialized(&mut case, SHARE, 0, 0);
    streams::send_heartbeat(&mut case, "a streams group", streams_join(STREAMS));
    case.request(1, "a consumer group", |_| consumer_join(CONSUMER));
    case.request(9, "a group of offsets alone", |_| commit(SIMPLE));
    for group in [STREAMS, CONSUMER, SIMPLE] {
        as_share_group(&mut case, group);
    }
    for group in [SHARE, CONSUMER] {
        streams::send_heartbeat(&mut case, &format!("streams join {group}"), streams_join(group));
        streams::described(&mut case, &format!("{group} as streams"), group);
    }
    for group in [SHARE, STREAMS] {
        as_consumers(&mut case, group);
    }
    listed(&mut case);
    deleted(&mut case, "with members");

    case.restart();
    case.request(9, "the groups are loaded", |_| fetch(SIMPLE)).retry_while_busy().is_setup = true;
    share::heartbeat(&mut case, "the share group goes on", share::later(SHARE, "a", 2));
    streams::send_heartbeat(
        &mut case,
        "the streams group goes on",
        streams::later(STREAMS, "a", 2),
    );
    streams::described(&mut case, "after a start", STREAMS);
    listed(&mut case);

    share::heartbeat(&mut case, "the share group is left", share::later(SHARE, "a", -1));
    streams::send_heartbeat(
        &mut case,
        "the streams group is left",
        streams::later(STREAMS, "a", -1),
    );
    case.request(1, "consumers join the empty share group", |_| consumer_join(SHARE));
    case.request(9, "commits to the empty share group", |_| commit(SHARE));
    case.request(9, "commits to the empty streams group", |_| commit(STREAMS));
    deleted(&mut case, "without members");
    deleted(&mut case, "again");
    share_offsets::describe(&mut case, "a deleted group", SHARE);
    case.request(9, "offsets of the deleted streams group", |_| fetch(STREAMS));
    case.request(9, "a group of offsets alone once more", |_| commit(SIMPLE));
    streams::send_heartbeat(&mut case, "streams take it over", streams_join(SIMPLE));
    case.request(9, "its offsets", |_| fetch(SIMPLE));
    listed(&mut case);
    vec![case]
}

fn streams_join(group: &str) -> streams::Heartbeat {
    streams::join(group, "a", vec![reading("0", &[TOPIC])])
}

fn consumer_join(group: &str) -> ConsumerGroupHeartbeatRequest {
    ConsumerGroupHeartbeatRequest {
        group_id: text(group),
        member_id: text("c"),
        rebalance_timeout_ms: 60_000,
        subscribed_topic_names: Some(vec![text(TOPIC)]),
        topic_partitions: Some(Vec::new()),
        ..Default::default()
    }
}

/// Returns a commit from a non-member client.
fn commit(group: &str) -> OffsetCommitRequest {
    OffsetCommitRequest {
        group_id: text(group),
        topics: vec![OffsetCommitRequestTopic {
            name: text(TOPIC),
            partitions: vec![OffsetCommitRequestPartition::default()],
            ..Default::default()
        }],
        ..Default::default()
    }
}

fn fetch(group: &str) -> OffsetFetchRequest {
    let group =
        OffsetFetchRequestGroup { group_id: text(group), topics: None, ..Default::default() };
    OffsetFetchRequest { groups: vec![group], ..Default::default() }
}

fn as_share_group(case: &mut Case, group: &'static str) {
    share::heartbeat(case, &format!("shares join {group}"), share::join(group, "s", &[TOPIC]));
    share::heartbeat(case, &format!("shares leave {group}"), share::later(group, "s", -1));
    case.request(1, &format!("{group} as a share group"), move |_| ShareGroupDescribeRequest {
        group_ids: vec![text(group)],
        ..Default::default()
    });
    share_offsets::describe(case, group, group);
    share_offsets::alter(case, group, group, &[(TOPIC, &[(0, 0)])]);
    share_offsets::delete(case, group, group, &[TOPIC]);
}

fn as_consumers(case: &mut Case, group: &'static str) {
    case.request(1, &format!("consumers join {group}"), move |_| consumer_join(group));
    case.request(9, &format!("classic members join {group}"), move |_| JoinGroupRequest {
        group_id: text(group),
        session_timeout_ms: 30_000,
        rebalance_timeout_ms: 30_000,
        protocol_type: text("consumer"),
        protocols: vec![JoinGroupRequestProtocol { name: text("range"), ..Default::default() }],
        ..Default::default()
    });
    case.request(4, &format!("a classic heartbeat in {group}"), move |_| HeartbeatRequest {
        group_id: text(group),
        member_id: text("a"),
        ..Default::default()
    });
    case.request(1, &format!("{group} as consumers"), move |_| ConsumerGroupDescribeRequest {
        group_ids: vec![text(group)],
        ..Default::default()
    });
    for version in [5, 6] {
        case.request(version, &format!("{group} as a classic group"), move |_| {
            DescribeGroupsRequest { groups: vec![text(group)], ..Default::default() }
        });
    }
    case.request(9, &format!("commits to {group}"), move |_| commit(group));
    case.request(9, &format!("offsets of {group}"), move |_| fetch(group));
    case.request(0, &format!("deletes offsets of {group}"), move |_| OffsetDeleteRequest {
        group_id: text(group),
        topics: vec![OffsetDeleteRequestTopic {
            name: text(TOPIC),
            partitions: vec![OffsetDeleteRequestPartition::default()],
        }],
    });
}

fn listed(case: &mut Case) {
    case.versions("all are listed", |_, _| ListGroupsRequest::default());
    let filters: [(&[&str], &[&str]); 5] = [
        (&["share"], &[]),
        (&["STREAMS"], &[]),
        (&["Share", "Streams"], &["empty"]),
        (&[], &["Stable"]),
        (&[], &["NotReady", "not_ready"]),
    ];
    for (types, states) in filters {
        case.request(5, &format!("lists {types:?} {states:?}"), move |_| ListGroupsRequest {
            types_filter: types.iter().map(|name| text(name)).collect(),
            states_filter: states.iter().map(|name| text(name)).collect(),
            ..Default::default()
        });
    }
}

fn deleted(case: &mut Case, name: &str) {
    let version = *ottla_wire::ApiKey::DeleteGroups.stable_versions().end();
    case.request(version, &format!("deletes them {name}"), |_| DeleteGroupsRequest {
        groups_names: GROUPS.map(text).to_vec(),
        ..Default::default()
    });
}
