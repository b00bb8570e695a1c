//! DescribeShareGroupOffsets, AlterShareGroupOffsets and DeleteShareGroupOffsets.

use super::share_members::{heartbeat, join, later};
use crate::differ::case::Case;
use crate::differ::cases::terms::text;
use ottla_wire::messages::alter_share_group_offsets_request::{
    AlterShareGroupOffsetsRequestPartition, AlterShareGroupOffsetsRequestTopic,
};
use ottla_wire::messages::delete_share_group_offsets_request::DeleteShareGroupOffsetsRequestTopic;
use ottla_wire::messages::describe_share_group_offsets_request::{
    DescribeShareGroupOffsetsRequestGroup, DescribeShareGroupOffsetsRequestTopic,
};
use ottla_wire::messages::{
    AlterShareGroupOffsetsRequest, DeleteShareGroupOffsetsRequest, DescribeShareGroupOffsetsRequest,
};

const GROUP: &str = "placed";
const TOPIC: &str = "shared-placed";
const OTHER: &str = "shared-other";

/// Topics, each with partitions and their start offsets.
type Offsets<'a> = &'a [(&'a str, &'a [(i32, i64)])];

pub fn cases() -> Vec<Case> {
    let mut case = Case::new("offsets of share groups");
    case.topic(TOPIC, 2, &[]);
    case.topic(OTHER, 1, &[]);
    for group in ["", GROUP] {
        describe(&mut case, &format!("{group:?} before it exists"), group);
        delete(&mut case, &format!("of {group:?} before it exists"), group, &[TOPIC]);
    }
    case.versions("describes no group", |_, _| DescribeShareGroupOffsetsRequest::default());
    alter(&mut case, "without a group id", "", &[(TOPIC, &[(0, 0)])]);
    alter(&mut case, "nothing", "placed-nowhere", &[]);
    describe(&mut case, "a group that nothing was altered of", "placed-nowhere");
    delete(&mut case, "of a group that nothing was altered of", "placed-nowhere", &[TOPIC]);
    let changes: [(&str, Offsets<'_>); 7] = [
        ("a topic that is not there", &[("nowhere", &[(0, 0)])]),
        ("one partition", &[(TOPIC, &[(0, 0)])]),
        ("beyond the end", &[(TOPIC, &[(0, 7), (1, 0)])]),
        ("to no offset", &[(TOPIC, &[(0, -1)])]),
        ("a partition that is not there", &[(TOPIC, &[(0, 0), (2, 0)])]),
        ("a topic without partitions", &[(OTHER, &[])]),
        ("two topics", &[(OTHER, &[(0, 0)]), ("nowhere", &[(0, 0)])]),
    ];
    for (name, offsets) in changes {
        alter(&mut case, name, GROUP, offsets);
        describe(&mut case, &format!("after {name}"), GROUP);
    }
    heartbeat(&mut case, "a member joins", join(GROUP, "a", &[TOPIC]));
    alter(&mut case, "beside a member", GROUP, &[(TOPIC, &[(0, 0)])]);
    delete(&mut case, "beside a member", GROUP, &[TOPIC]);
    heartbeat(&mut case, "the member leaves", later(GROUP, "a", -1));
    delete(&mut case, "nothing", GROUP, &[]);
    delete(&mut case, "a topic and one that is not there", GROUP, &["nowhere", TOPIC]);
    delete(&mut case, "the topic again", GROUP, &[TOPIC]);
    describe(&mut case, "what is left", GROUP);
    vec![case]
}

/// Requests all of a group's partitions.
pub fn all_offsets(group: &str) -> DescribeShareGroupOffsetsRequest {
    offsets_of(group, None)
}

fn offsets_of(
    group: &str,
    topics: Option<Vec<DescribeShareGroupOffsetsRequestTopic>>,
) -> DescribeShareGroupOffsetsRequest {
    let group_id = text(group);
    let group = DescribeShareGroupOffsetsRequestGroup { group_id, topics, ..Default::default() };
    DescribeShareGroupOffsetsRequest { groups: vec![group], ..Default::default() }
}

/// Requests all partitions, no partitions, and specific partitions by name.
pub fn describe(case: &mut Case, name: &str, group: &'static str) {
    let topic = |name: &str, partitions: &[i32]| DescribeShareGroupOffsetsRequestTopic {
        topic_name: text(name),
        partitions: partitions.to_vec(),
        ..Default::default()
    };
    // Kafka fails on an empty group ID, and retries for 30 seconds on a partition that does not
    // exist.
    let named = vec![topic("nowhere", &[0]), topic(TOPIC, &[0, 1])];
    let some = (!group.is_empty()).then_some(("some", Some(named)));
    for (which, topics) in [("all", None), ("none", Some(Vec::new()))].into_iter().chain(some) {
        let request = offsets_of(group, topics);
        case.versions(&format!("describes {which}: {name}"), move |_, _| request.clone());
    }
}

pub fn alter(case: &mut Case, name: &str, group: &str, offsets: Offsets<'_>) {
    let topics = offsets.iter().map(|(topic, offsets)| AlterShareGroupOffsetsRequestTopic {
        topic_name: text(topic),
        partitions: offsets
            .iter()
            .map(|&(partition_index, start_offset)| AlterShareGroupOffsetsRequestPartition {
                partition_index,
                start_offset,
                ..Default::default()
            })
            .collect(),
        ..Default::default()
    });
    let request = AlterShareGroupOffsetsRequest {
        group_id: text(group),
        topics: topics.collect(),
        ..Default::default()
    };
    case.request(0, &format!("alters {name}"), move |_| request.clone());
}

pub fn delete(case: &mut Case, name: &str, group: &str, topics: &[&str]) {
    let topics = topics.iter().map(|topic| DeleteShareGroupOffsetsRequestTopic {
        topic_name: text(topic),
        ..Default::default()
    });
    let request = DeleteShareGroupOffsetsRequest {
        group_id: text(group),
        topics: topics.collect(),
        ..Default::default()
    };
    case.request(0, &format!("deletes {name}"), move |_| request.clone());
}
