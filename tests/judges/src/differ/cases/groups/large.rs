//! The largest requests a client can send.

use super::membership::{join, sync};
use crate::differ::case::{Case, Step};
use crate::differ::cases::terms::{CoordinatorType, text, wait_for_coordinator};
use crate::differ::cases::transactions::terms::{add_offsets_request, end, init, own};
use bytes::Bytes;
use ottla_wire::ApiKey;
use ottla_wire::messages::join_group_request::JoinGroupRequestProtocol;
use ottla_wire::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use ottla_wire::messages::offset_fetch_request::{
    OffsetFetchRequestGroup, OffsetFetchRequestTopic, OffsetFetchRequestTopics,
};
use ottla_wire::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use ottla_wire::messages::{
    DescribeGroupsRequest, JoinGroupRequest, OffsetCommitRequest, OffsetFetchRequest,
    TxnOffsetCommitRequest,
};

const TOPIC: &str = "large";
/// More entries than fit in one batch, but few enough to compare them all.
const MANY: i32 = 20_000;

pub fn cases() -> Vec<Case> {
    vec![partitions(), offsets(), offset_metadata(), members()]
}

/// Returns a commit for partitions `0..count`, or for partition 0 repeated `count` times.
fn commit(count: i32, is_one: bool) -> OffsetCommitRequest {
    let partition = |index| OffsetCommitRequestPartition {
        partition_index: if is_one { 0 } else { index },
        committed_offset: i64::from(index),
        ..Default::default()
    };
    OffsetCommitRequest {
        group_id: text("large"),
        generation_id_or_member_epoch: -1,
        topics: vec![OffsetCommitRequestTopic {
            name: text(TOPIC),
            partitions: (0..count).map(partition).collect(),
            ..Default::default()
        }],
        ..Default::default()
    }
}

/// Most of the partitions do not exist.
fn partitions() -> Case {
    let mut case = Case::new("offsets of many partitions");
    wait_for_coordinator(&mut case, CoordinatorType::Group, "large");
    case.topic(TOPIC, 2, &[]);
    for version in [2, 7, 9] {
        case.request(version, "are committed", |_| commit(MANY, false)).retry_while_busy();
    }
    for version in [1, 7] {
        case.request(version, "are fetched", |_| OffsetFetchRequest {
            group_id: text("large"),
            topics: Some(vec![OffsetFetchRequestTopic {
                name: text(TOPIC),
                partition_indexes: (0..MANY).collect(),
                ..Default::default()
            }]),
            ..Default::default()
        });
    }
    case.request(9, "are fetched", |_| OffsetFetchRequest {
        groups: vec![OffsetFetchRequestGroup {
            group_id: text("large"),
            topics: Some(vec![OffsetFetchRequestTopics {
                name: text(TOPIC),
                partition_indexes: (0..MANY).collect(),
                ..Default::default()
            }]),
            ..Default::default()
        }],
        ..Default::default()
    });
    committed_in_transaction(&mut case, MANY, false);
    case
}

/// Records that do not fit into a batch.
fn offsets() -> Case {
    let mut case = Case::new("many offsets");
    for count in [5_000, MANY] {
        case.request(9, &format!("{count} are committed"), move |_| commit(count, true));
        fetched(&mut case);
        committed_in_transaction(&mut case, count, true);
        fetched(&mut case);
    }
    case
}

fn committed_in_transaction(case: &mut Case, count: i32, is_one: bool) {
    wait_for_coordinator(case, CoordinatorType::Transaction, "large");
    init(case, "large");
    case.request(4, "the group is added", |variables| {
        add_offsets_request("large", own(variables, "large"), "large")
    })
    .retry_while_busy();
    case.request(3, &format!("{count} are committed in a transaction"), move |variables| {
        let (producer_id, producer_epoch) = own(variables, "large");
        let partition = |index| TxnOffsetCommitRequestPartition {
            partition_index: if is_one { 0 } else { index },
            committed_offset: i64::from(index),
            ..Default::default()
        };
        TxnOffsetCommitRequest {
            transactional_id: text("large"),
            group_id: text("large"),
            producer_id,
            producer_epoch,
            generation_id_or_member_epoch: -1,
            topics: vec![TxnOffsetCommitRequestTopic {
                name: text(TOPIC),
                partitions: (0..count).map(partition).collect(),
                ..Default::default()
            }],
            ..Default::default()
        }
    });
    end(case, "large", true);
}

fn fetched(case: &mut Case) -> &mut Step {
    case.request(8, "what is there", |_| OffsetFetchRequest {
        groups: vec![OffsetFetchRequestGroup { group_id: text("large"), ..Default::default() }],
        ..Default::default()
    })
}

/// Encodes a compact string, including its length.
fn compact(text: &[u8]) -> Vec<u8> {
    let mut bytes = Vec::new();
    let mut length = text.len() + 1;
    while length > 0x7f {
        bytes.push((length & 0x7f) as u8 | 0x80);
        length >>= 7;
    }
    bytes.push(length as u8);
    bytes.extend_from_slice(text);
    bytes
}

/// Offset metadata: up to 4,096 characters can be stored, while a protocol string can have 32,767.
fn offset_metadata() -> Case {
    let mut case = Case::new("long notes of offsets");
    for length in [4_096, 4_097, 32_767] {
        for version in [2, 9] {
            let mut request = commit(1, true);
            request.topics[0].partitions[0].committed_metadata = Some("n".repeat(length));
            case.request(version, &format!("{length} letters"), move |_| request.clone());
        }
        fetched(&mut case);
    }
    for length in [32_768, 1_000_000] {
        let note = vec![b'n'; length];
        // Group, generation, member and instance; one topic with one partition.
        let start: [&[u8]; 6] =
            [&compact(b"large"), &[0xff; 4], &[1], &[0], &[2], &compact(TOPIC.as_bytes())];
        let partition: [&[u8]; 5] = [&[2], &[0; 4], &[0; 8], &[0xff; 4], &compact(&note)];
        let bytes = [start.concat(), partition.concat(), vec![0, 0, 0]].concat();
        case.raw(ApiKey::OffsetCommit, 9, &format!("{length} letters"), bytes);
    }
    fetched(&mut case);
    case
}

/// Large member metadata, which is persisted with the group.
fn members() -> Case {
    let mut case = Case::new("members with much to tell");
    for length in [500_000, 1_000_000] {
        let group = format!("large-{length}");
        let protocol = JoinGroupRequestProtocol {
            name: text("range"),
            metadata: Bytes::from(vec![0; length]),
            ..Default::default()
        };
        let request = JoinGroupRequest {
            protocol_type: text("much"),
            protocols: vec![protocol],
            ..join(&group, String::new())
        };
        case.request(3, &format!("{length} bytes of metadata"), move |_| request.clone())
            .learn("large", "memberId");
        for assigned in [0, length] {
            let requested = group.clone();
            case.request(3, &format!("{assigned} bytes are assigned"), move |variables| {
                let mut request = sync(&requested, variables.text("large"), 1);
                request.protocol_type = None;
                request.protocol_name = None;
                request.assignments[0].assignment = Bytes::from(vec![0; assigned]);
                request
            });
            let requested = group.clone();
            case.request(5, "the group is described", move |_| DescribeGroupsRequest {
                groups: vec![requested.clone()],
                ..Default::default()
            });
        }
    }
    case
}
