use ottla_wire::messages::offset_delete_request::{
    OffsetDeleteRequestPartition, OffsetDeleteRequestTopic,
};
use ottla_wire::messages::offset_fetch_request::{
    OffsetFetchRequestGroup, OffsetFetchRequestTopics,
};
use ottla_wire::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use ottla_wire::messages::{
    ConsumerGroupHeartbeatRequest, DeleteGroupsRequest, OffsetDeleteRequest, OffsetFetchRequest,
    TxnOffsetCommitRequest,
};
use ottla_wire::records::{EndedTransaction, ProducerIdAndEpoch};
use ottla_wire::{ErrorCode, Uuid};

use crate::harness::{Harness, code, commit_request, hard_state};
use crate::request::DeletedTopic;
use crate::{Body, Config, Response};

const GROUP: &str = "simple";

fn request(producer_id: i64, offset: i64) -> TxnOffsetCommitRequest {
    TxnOffsetCommitRequest {
        transactional_id: "id".to_owned(),
        group_id: GROUP.to_owned(),
        producer_id,
        generation_id_or_member_epoch: -1,
        topics: vec![TxnOffsetCommitRequestTopic {
            name: "topic".to_owned(),
            partitions: vec![TxnOffsetCommitRequestPartition {
                committed_offset: offset,
                ..TxnOffsetCommitRequestPartition::default()
            }],
            ..TxnOffsetCommitRequestTopic::default()
        }],
        ..TxnOffsetCommitRequest::default()
    }
}

fn commit(harness: &mut Harness, request: TxnOffsetCommitRequest) -> ErrorCode {
    error_of(&harness.call(5, Body::TxnOffsetCommit(request)))
}

fn error_of(response: &Response) -> ErrorCode {
    match response {
        Response::TxnOffsetCommit(response) => code(response.topics[0].partitions[0].error_code),
        other => panic!("expected a commit response, got {other:?}"),
    }
}

fn end(harness: &mut Harness, producer_id: i64, is_commit: bool) {
    let producer = ProducerIdAndEpoch { producer_id, producer_epoch: 0 };
    let ended =
        EndedTransaction { producer, is_commit, coordinator_epoch: 0, transaction_version: 0 };
    assert_eq!(harness.call(1, Body::EndTransaction(ended)), Response::TransactionEnded);
    let (running, loaded) = harness.running_and_replayed();
    assert_eq!(hard_state(loaded), hard_state(running), "a reload changes nothing");
}

fn fetch(harness: &mut Harness, require_stable: bool) -> Result<i64, ErrorCode> {
    let topic = OffsetFetchRequestTopics {
        name: "topic".to_owned(),
        partition_indexes: vec![0],
        ..OffsetFetchRequestTopics::default()
    };
    let group = OffsetFetchRequestGroup {
        group_id: GROUP.to_owned(),
        topics: Some(vec![topic]),
        ..OffsetFetchRequestGroup::default()
    };
    let request =
        OffsetFetchRequest { groups: vec![group], require_stable, ..OffsetFetchRequest::default() };
    let Response::OffsetFetch(response) = harness.call(8, Body::OffsetFetch(request)) else {
        panic!("expected a fetch response")
    };
    let partition = &response.groups[0].topics[0].partitions[0];
    match code(partition.error_code) {
        ErrorCode::None => Ok(partition.committed_offset),
        error => Err(error),
    }
}

#[test]
fn offsets_take_effect_with_the_marker() {
    let unstable = Err(ErrorCode::UnstableOffsetCommit);
    for (is_commit, expected) in [(true, 5), (false, -1)] {
        let mut harness = Harness::new(Config::default());
        assert_eq!(commit(&mut harness, request(1, 5)), ErrorCode::None);
        assert_eq!((fetch(&mut harness, false), fetch(&mut harness, true)), (Ok(-1), unstable));
        harness.reload();
        assert_eq!((fetch(&mut harness, false), fetch(&mut harness, true)), (Ok(-1), unstable));
        end(&mut harness, 2, !is_commit);
        assert_eq!(
            fetch(&mut harness, true),
            unstable,
            "another producer's marker should have no effect"
        );
        end(&mut harness, 1, is_commit);
        assert_eq!(
            (fetch(&mut harness, false), fetch(&mut harness, true)),
            (Ok(expected), Ok(expected))
        );
        end(&mut harness, 1, !is_commit);
        assert_eq!(
            fetch(&mut harness, true),
            Ok(expected),
            "a marker with no pending offsets should have no effect"
        );
    }
}

#[test]
fn later_offset_in_the_log_wins() {
    let mut harness = Harness::new(Config::default());
    assert_eq!(commit(&mut harness, request(1, 5)), ErrorCode::None);
    assert_eq!(commit(&mut harness, request(2, 7)), ErrorCode::None);
    end(&mut harness, 2, true);
    assert_eq!(fetch(&mut harness, false), Ok(7));
    end(&mut harness, 1, true);
    assert_eq!(fetch(&mut harness, true), Ok(7), "a newer commit was written");
    let mut plain = commit_request("", -1, "topic", 9);
    plain.group_id = GROUP.to_owned();
    assert_eq!(commit(&mut harness, request(1, 8)), ErrorCode::None);
    harness.call(9, Body::OffsetCommit(plain));
    end(&mut harness, 1, true);
    assert_eq!(fetch(&mut harness, true), Ok(9), "a newer plain commit was written");
}

#[test]
fn deleted_offsets_are_not_restored_by_a_marker() {
    let delete_group = Body::DeleteGroups(DeleteGroupsRequest {
        groups_names: vec![GROUP.to_owned()],
        ..DeleteGroupsRequest::default()
    });
    let delete_offset = Body::OffsetDelete(OffsetDeleteRequest {
        group_id: GROUP.to_owned(),
        topics: vec![OffsetDeleteRequestTopic {
            name: "topic".to_owned(),
            partitions: vec![OffsetDeleteRequestPartition::default()],
        }],
    });
    for deletion in [delete_group, delete_offset] {
        let mut harness = Harness::new(Config::default());
        assert_eq!(commit(&mut harness, request(1, 5)), ErrorCode::None);
        harness.call(0, deletion.clone());
        end(&mut harness, 1, true);
        assert_eq!(fetch(&mut harness, true), Ok(-1), "{deletion:?}");
    }
}

#[test]
fn pending_offsets_do_not_expire() {
    let mut harness = Harness::new(Config { offsets_retention_minutes: 1, ..Config::default() });
    assert_eq!(commit(&mut harness, request(1, 5)), ErrorCode::None);
    harness.advance(3_600_000);
    assert_eq!(fetch(&mut harness, true), Err(ErrorCode::UnstableOffsetCommit));
    end(&mut harness, 1, true);
    assert_eq!(fetch(&mut harness, true), Ok(5));
    harness.advance(3_600_000);
    assert_eq!(fetch(&mut harness, true), Ok(-1));
}

#[test]
fn named_members_are_checked() {
    let (mut harness, members) = Harness::stable(1);
    let member_request = |member_id: &str, generation: i32| TxnOffsetCommitRequest {
        group_id: crate::harness::GROUP.to_owned(),
        member_id: member_id.to_owned(),
        generation_id_or_member_epoch: generation,
        ..request(1, 5)
    };
    for (request, expected) in [
        (member_request(&members[0], 1), ErrorCode::None),
        (member_request("", -1), ErrorCode::None),
        (member_request(&members[0], 0), ErrorCode::IllegalGeneration),
        (member_request("absent", 1), ErrorCode::UnknownMemberId),
        (
            TxnOffsetCommitRequest { group_id: "new".to_owned(), ..member_request("", 3) },
            ErrorCode::IllegalGeneration,
        ),
        (
            TxnOffsetCommitRequest {
                group_instance_id: Some("i".to_owned()),
                ..member_request(&members[0], 1)
            },
            ErrorCode::UnknownMemberId,
        ),
    ] {
        assert_eq!(commit(&mut harness, request.clone()), expected, "{request:?}");
    }
    let mut large = request(1, 5);
    large.topics[0].partitions[0].committed_metadata = Some("x".repeat(4_097));
    assert_eq!(commit(&mut harness, large), ErrorCode::OffsetMetadataTooLarge);
}

#[test]
fn pending_offsets_of_deleted_topics_are_deleted() {
    for (committed_before, id, expected) in
        [(None, Uuid::ONE, -1), (Some(3), Uuid::ONE, -1), (Some(3), Uuid::ZERO, 7)]
    {
        let mut harness = Harness::new(Config::default());
        let mut pending = request(1, 7);
        pending.topics[0].topic_id = Uuid::ONE;
        if let Some(offset) = committed_before {
            let mut plain = commit_request("", -1, "topic", offset);
            plain.group_id = GROUP.to_owned();
            plain.topics[0].topic_id = Uuid::ONE;
            harness.call(10, Body::OffsetCommit(plain));
        }
        assert_eq!(commit(&mut harness, pending), ErrorCode::None);
        // Pending offsets for a different topic with the same name are kept.
        let deleted = DeletedTopic { name: "topic".to_owned(), id };
        harness.call(0, Body::TopicsDeleted(vec![deleted]));
        let is_kept = id == Uuid::ZERO;
        assert_eq!(fetch(&mut harness, true).is_err(), is_kept, "{committed_before:?}");
        end(&mut harness, 1, true);
        assert_eq!(fetch(&mut harness, true), Ok(expected), "{committed_before:?} {id}");
    }
}

#[test]
fn pending_offsets_of_missing_topics_are_deleted_after_loading() {
    let mut harness = Harness::new(Config::default());
    assert_eq!(commit(&mut harness, request(1, 7)), ErrorCode::None);
    harness.set_topics(&[("__consumer_offsets", 1), ("topic", 1)]);
    harness.reload();
    harness.call(0, Body::ForgetMissingTopics);
    assert!(fetch(&mut harness, true).is_err(), "the topic still exists");
    harness.set_topics(&[("__consumer_offsets", 1)]);
    harness.reload();
    harness.call(0, Body::ForgetMissingTopics);
    end(&mut harness, 1, true);
    assert_eq!(fetch(&mut harness, true), Ok(-1));
}

/// KIP-1319
#[test]
fn group_errors_are_known_from_version_6_on() {
    let mut harness = Harness::new(Config::default());
    harness.set_topics(&[("topic", 1)]);
    let join = ConsumerGroupHeartbeatRequest {
        group_id: "consumers".to_owned(),
        member_id: "m".to_owned(),
        rebalance_timeout_ms: 60_000,
        subscribed_topic_names: Some(vec!["topic".to_owned()]),
        topic_partitions: Some(Vec::new()),
        ..ConsumerGroupHeartbeatRequest::default()
    };
    harness.call(1, Body::ConsumerGroupHeartbeat(join));
    let commit = |harness: &mut Harness, version: i16, group_id: &str, epoch: i32| {
        let request = TxnOffsetCommitRequest {
            group_id: group_id.to_owned(),
            member_id: "m".to_owned(),
            generation_id_or_member_epoch: epoch,
            ..request(1, 5)
        };
        error_of(&harness.call(version, Body::TxnOffsetCommit(request)))
    };
    for (version, missing, stale) in [
        (5, ErrorCode::IllegalGeneration, ErrorCode::IllegalGeneration),
        (6, ErrorCode::GroupIdNotFound, ErrorCode::StaleMemberEpoch),
    ] {
        assert_eq!(commit(&mut harness, version, "missing", 3), missing, "version {version}");
        assert_eq!(commit(&mut harness, version, "consumers", 9), stale, "version {version}");
        assert_eq!(commit(&mut harness, version, "consumers", 2), ErrorCode::None);
    }
}
