//! Offset expiration, and coordinator writes with a linger time.

use super::membership::alone_at_once;
use crate::differ::case::Case;
use crate::differ::cases::terms::{CoordinatorType, some, text, wait_for_coordinator};
use crate::differ::cases::transactions::terms::{add_offsets_request, end, init, own};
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
    DescribeGroupsRequest, OffsetCommitRequest, OffsetFetchRequest, TxnOffsetCommitRequest,
};

const TOPIC: &str = "fading";
/// The latest OffsetCommit version that includes a retention time.
const COMMIT: i16 = 4;

/// Returns the cases for servers that check for expired offsets frequently, and whose coordinators
/// may batch their writes.
pub fn cases(settings: &'static str) -> Vec<Case> {
    vec![group_expiry(settings), member_offsets(settings), transactional_expiry(settings)]
}

fn commit(group: &str, index: i32, retention_time_ms: i64) -> OffsetCommitRequest {
    OffsetCommitRequest {
        group_id: text(group),
        generation_id_or_member_epoch: -1,
        retention_time_ms,
        topics: vec![OffsetCommitRequestTopic {
            name: text(TOPIC),
            partitions: vec![OffsetCommitRequestPartition {
                partition_index: index,
                committed_offset: 7,
                committed_metadata: some("note"),
                ..Default::default()
            }],
            ..Default::default()
        }],
        ..Default::default()
    }
}

fn fetch(group: &str) -> OffsetFetchRequest {
    OffsetFetchRequest {
        groups: vec![OffsetFetchRequestGroup {
            group_id: text(group),
            topics: Some(vec![OffsetFetchRequestTopics {
                name: text(TOPIC),
                partition_indexes: vec![0, 1],
                ..Default::default()
            }]),
            ..Default::default()
        }],
        ..Default::default()
    }
}

/// Path to partition 0's committed offset. Partition 1 has no expiring offset.
const EXPIRING_OFFSET: &str = "groups[0].topics[0].partitions[0].committedOffset";

fn group_expiry(settings: &'static str) -> Case {
    const GROUP: &str = "fading";
    let mut case = Case::with_settings(settings, "offsets that expire");
    wait_for_coordinator(&mut case, CoordinatorType::Group, GROUP);
    case.topic(TOPIC, 2, &[]);
    case.request(COMMIT, "one that is kept", |_| commit(GROUP, 1, -1)).retry_while_busy();
    case.request(COMMIT, "one that is kept for long", |_| commit(GROUP, 0, 3_600_000));
    case.request(8, "both are there", |_| fetch(GROUP));
    case.request(COMMIT, "one that goes", |_| commit(GROUP, 0, 1));
    case.request(8, "it is gone", |_| fetch(GROUP)).until(EXPIRING_OFFSET, "-1");
    case.request(COMMIT, "one that was never there", |_| commit("faded", 0, 0));
    case.request(8, "it is gone at once", |_| fetch("faded")).until(EXPIRING_OFFSET, "-1");
    case.request(6, "the group goes with its last offset", |_| DescribeGroupsRequest {
        groups: vec![text("faded"), text(GROUP)],
        ..Default::default()
    })
    .until("groups[0].errorCode", "69");
    case
}

/// Expiration in a group with members, with and without a subscription to the topic.
fn member_offsets(settings: &'static str) -> Case {
    const GROUP: &str = "fading-live";
    let mut case = Case::with_settings(settings, "offsets that expire under a living group");
    wait_for_coordinator(&mut case, CoordinatorType::Group, GROUP);
    alone_at_once(&mut case, GROUP, "f");
    let mine = |index, retention_time_ms| {
        move |variables: &crate::differ::variables::Variables| OffsetCommitRequest {
            generation_id_or_member_epoch: 1,
            member_id: variables.text("f"),
            ..commit(GROUP, index, retention_time_ms)
        }
    };
    case.request(COMMIT, "one that goes", mine(0, 1));
    case.request(COMMIT, "one that stays", mine(1, -1));
    case.request(8, "it is gone", |_| fetch(GROUP)).until(EXPIRING_OFFSET, "-1");
    case
}

fn transactional_expiry(settings: &'static str) -> Case {
    const GROUP: &str = "lingering";
    let mut case = Case::with_settings(settings, "offsets of a transaction that linger");
    wait_for_coordinator(&mut case, CoordinatorType::Group, GROUP);
    wait_for_coordinator(&mut case, CoordinatorType::Transaction, GROUP);
    init(&mut case, GROUP);
    case.request(4, "the group is added", |variables| {
        add_offsets_request(GROUP, own(variables, GROUP), GROUP)
    })
    .retry_while_busy();
    case.request(3, "commits", |variables| {
        let (producer_id, producer_epoch) = own(variables, GROUP);
        TxnOffsetCommitRequest {
            transactional_id: text(GROUP),
            group_id: text(GROUP),
            producer_id,
            producer_epoch,
            generation_id_or_member_epoch: -1,
            topics: vec![TxnOffsetCommitRequestTopic {
                name: text(TOPIC),
                partitions: vec![TxnOffsetCommitRequestPartition {
                    partition_index: 0,
                    committed_offset: 9,
                    ..Default::default()
                }],
                ..Default::default()
            }],
            ..Default::default()
        }
    });
    case.request(8, "nothing is there yet", |_| fetch(GROUP));
    end(&mut case, GROUP, true);
    case.request(8, "the offset is there", |_| fetch(GROUP)).until(EXPIRING_OFFSET, "9");
    case
}
