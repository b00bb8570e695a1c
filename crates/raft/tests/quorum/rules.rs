//! Isolated tests for Raft rules that are easy to get wrong.

use ottla_ids::{LeaderEpoch, NodeId};
use ottla_raft::{
    Effect, ElectionState, Event, LogPosition, Payload, QuorumError, Role, SendError,
};
use ottla_wire::messages::fetch_response::{EpochEndOffset, PartitionData};
use ottla_wire::messages::{DescribeQuorumRequest, EndQuorumEpochRequest, describe_quorum_request};
use ottla_wire::messages::{RequestBody, ResponseBody, end_quorum_epoch_request as end};
use ottla_wire::{ApiKey, ErrorCode, Uuid};

use crate::node::config;
use crate::replica::*;

fn at(epoch: i32, offset: i64) -> LogPosition {
    LogPosition { epoch: LeaderEpoch(epoch), offset }
}

fn state_files(effects: &[Effect]) -> Vec<&String> {
    effects
        .iter()
        .filter_map(
            |effect| if let Effect::WriteQuorumState(text) = effect { Some(text) } else { None },
        )
        .collect()
}

#[test]
fn vote_is_on_disk_before_its_response() {
    let (mut replica, _) = Replica::start(dynamic_log(&[1, 2, 3]), None);
    let effects = replica.send_request(vote_request(1, key(2), at(0, 0), false));
    let [Effect::WriteQuorumState(text), Effect::Respond { .. }, ..] = effects.as_slice() else {
        panic!("{effects:?}")
    };
    let election = ElectionState::read(text).unwrap();
    assert_eq!(
        election,
        ElectionState { epoch: LeaderEpoch(1), leader: None, voted: Some(key(2)) }
    );
    assert_eq!(vote(&effects), (0, true));

    // The vote survives a restart and applies only to that exact replica.
    let (mut replica, _) = Replica::start(dynamic_log(&[1, 2, 3]), Some(election));
    let replaced = ottla_raft::ReplicaKey { directory_id: Uuid::ONE, ..key(2) };
    for (candidate, is_granted) in [(key(2), true), (key(3), false), (replaced, false)] {
        let effects = replica.send_request(vote_request(1, candidate, at(0, 0), false));
        assert_eq!(vote(&effects), (0, is_granted), "{candidate}");
    }
}

#[test]
fn vote_holds_through_transitions_of_its_epoch() {
    let (mut replica, _) = Replica::start(dynamic_log(&[1, 2, 3]), None);
    replica.send_request(vote_request(7, key(2), at(0, 0), false));
    let effects = replica.send_request(begin_epoch(3, 7));
    let follower = ElectionState::read(state_files(&effects)[0]).unwrap();
    assert_eq!(
        follower,
        ElectionState { epoch: LeaderEpoch(7), leader: Some(NodeId(3)), voted: Some(key(2)) }
    );
    let effects = replica.advance(2100);
    assert!(state_files(&effects).is_empty(), "a prospective voter is persisted as a follower");
    assert_eq!(
        (replica.quorum.role(), replica.quorum.epoch()),
        (Role::Prospective, LeaderEpoch(7))
    );
    let effects = replica.send_request(vote_request(7, key(3), at(0, 0), false));
    assert_eq!(vote(&effects), (0, false));
}

#[test]
fn former_leader_restarts_resigned() {
    let election = ElectionState { epoch: LeaderEpoch(5), leader: Some(NodeId(1)), voted: None };
    let (mut replica, effects) = Replica::start(dynamic_log(&[1, 2, 3]), Some(election));
    assert_eq!((replica.quorum.role(), replica.quorum.append_position()), (Role::Resigned, None));
    let ended = effects.iter().find_map(|effect| match effect {
        Effect::Send { request: RequestBody::EndQuorumEpoch(request), .. } => Some(request),
        _ => None,
    });
    let ended = &ended.expect("the voters are notified").topics[0].partitions[0];
    assert_eq!((ended.leader_epoch, ended.preferred_candidates.len()), (5, 0));
    let effects = replica.send_request(vote_request(5, key(2), at(0, 0), false));
    assert_eq!(vote(&effects), (0, false));
    replica.advance(2000);
    assert!(replica.quorum.epoch() == LeaderEpoch(6) && replica.quorum.role() != Role::Leader);
}

#[test]
fn stopping_leader_waits_for_a_successor_only_if_there_can_be_one() {
    let (mut replica, _) = Replica::leader(dynamic_log(&[1, 2, 3]));
    let effects = replica.step(Event::Shutdown);
    let correlation_id = sent(&effects, ApiKey::EndQuorumEpoch).expect("the voters are notified");
    assert!(!effects.contains(&Effect::Stopped));
    assert!(!replica.clone().send_request(begin_epoch(1, 1)).contains(&Effect::Stopped));
    assert!(replica.clone().send_request(begin_epoch(2, 2)).contains(&Effect::Stopped));
    // Without this node and the one that is down, there is no majority.
    let outcome = Err(SendError::ConnectionRefused);
    let effects = replica.step(Event::Response { correlation_id, outcome });
    assert!(effects.contains(&Effect::Stopped));
}

#[test]
fn follower_grants_pre_votes_until_its_first_fetch() {
    let (mut replica, _) = Replica::start(dynamic_log(&[1, 2, 3]), None);
    let following = replica.send_request(begin_epoch(2, 1));
    let pre_vote = || vote_request(1, key(3), at(0, 0), true);
    assert_eq!(vote(&replica.send_request(pre_vote())), (0, true));
    replica.reply(&following, build_fetch_response(2, 1, records(&[batch(1, 0)], -1)));
    let up_to_date = vote_request(1, key(3), at(1, 1), true);
    assert_eq!(vote(&replica.send_request(up_to_date)), (0, false), "its leader is alive");
    let same_epoch = vote_request(1, key(3), at(0, 9), false);
    assert_eq!(
        vote(&replica.send_request(same_epoch)),
        (0, false),
        "an epoch with a leader has no election"
    );
    assert_eq!(replica.quorum.leadership().leader, Some(NodeId(2)));
}

/// A new Apache Kafka node has no voters in its log, and exits if it learns of a leader without an
/// address.
#[test]
fn standby_names_no_leader_without_its_address() {
    for (leader, expected) in [(2, (2, 1)), (9, (-1, 0))] {
        let (mut replica, _) = Replica::start(dynamic_log(&[2, 3, 4]), None);
        replica.send_request(begin_epoch(leader, 5));
        let named = |replica: &mut Replica| {
            let effects = replica.send_request(fetch(key(8), 0, at(0, 0)));
            let ResponseBody::Fetch(response) = response(&effects) else { panic!("{effects:?}") };
            (fetched(&effects).current_leader.leader_id, response.node_endpoints.len())
        };
        assert_eq!(named(&mut replica), (leader, 1));
        replica.advance(10_000);
        assert_eq!(replica.quorum.role(), Role::Unattached);
        assert_eq!(named(&mut replica), expected);
    }
}

#[test]
fn older_log_gets_no_vote() {
    let (mut replica, _) = Replica::start(dynamic_log(&[1, 2, 3]), None);
    let following = replica.send_request(begin_epoch(2, 2));
    replica.reply(&following, build_fetch_response(2, 2, records(&[batch(1, 0), batch(2, 1)], -1)));
    for (last, is_granted) in
        [(at(1, 9), false), (at(2, 1), false), (at(2, 2), true), (at(3, 0), true)]
    {
        let mut voter = replica.clone();
        assert_eq!(
            vote(&voter.send_request(vote_request(4, key(3), last, false))),
            (0, is_granted),
            "{last:?}"
        );
    }
}

#[test]
fn replica_with_another_directory_has_no_vote() {
    let (mut replica, _) = Replica::start(dynamic_log(&[1, 2, 3]), None);
    let mut request = vote_request(1, key(2), at(0, 0), false);
    request.topics[0].partitions[0].voter_directory_id = Uuid::ONE;
    assert_eq!(vote(&replica.send_request(request)), (ErrorCode::InvalidVoterKey.code(), false));
    let mut replaced = config(key(1), true);
    replaced.replica.directory_id = Uuid::ONE;
    let (mut replica, _) = Replica::start_with(replaced, dynamic_log(&[1, 2, 3]), None);
    replica.advance(60_000);
    assert_eq!((replica.quorum.role(), replica.quorum.epoch()), (Role::Unattached, LeaderEpoch(0)));
}

#[test]
fn voters_count_from_their_append_until_a_truncation() {
    let (mut replica, _) = Replica::start(dynamic_log(&[1, 2, 3]), None);
    let following = replica.send_request(begin_epoch(2, 1));
    let changed = voters_batch(1, 1, &voters(&[2, 3]));
    let effects =
        replica.reply(&following, build_fetch_response(2, 1, records(&[batch(1, 0), changed], 1)));
    assert!(!replica.quorum.is_voter(), "the voter set takes effect before it is committed");
    assert!(effects.contains(&Effect::Commit(1)));
    let diverging = EpochEndOffset { epoch: 1, end_offset: 1, ..EpochEndOffset::default() };
    let partition = PartitionData { diverging_epoch: diverging, ..PartitionData::default() };
    let effects = replica.reply(&effects, build_fetch_response(2, 1, partition));
    assert!(effects.contains(&Effect::Truncate(1)) && replica.quorum.is_voter());
}

#[test]
fn follower_syncs_before_its_next_fetch() {
    let (mut replica, _) = Replica::start(dynamic_log(&[1, 2, 3]), None);
    let following = replica.send_request(begin_epoch(2, 1));
    let effects =
        replica.reply(&following, build_fetch_response(2, 1, records(&[batch(1, 0)], -1)));
    let is_in_order = matches!(
        effects.as_slice(),
        [Effect::Append(_), Effect::Flush, Effect::Send { request: RequestBody::Fetch(_), .. }]
    );
    assert!(is_in_order, "{effects:?}");
}

#[test]
fn damaged_batches_are_fetched_again() {
    let (mut replica, _) = Replica::start(dynamic_log(&[1, 2, 3]), None);
    let following = replica.send_request(begin_epoch(2, 1));
    let mut damaged = batch(1, 1).to_vec();
    *damaged.last_mut().unwrap() ^= 1;
    let response = build_fetch_response(2, 1, records(&[batch(1, 0), damaged.clone().into()], -1));
    let effects = replica.reply(&following, response);
    assert_eq!(
        (effects.first(), replica.quorum.log().end()),
        (Some(&Effect::Append(batch(1, 0))), 1)
    );
    let effects =
        replica.reply(&effects, build_fetch_response(2, 1, records(&[damaged.into()], -1)));
    assert!(effects.iter().all(|effect| !matches!(effect, Effect::Append(_))), "{effects:?}");
}

#[test]
fn truncation_of_committed_records_stops_the_replica() {
    let (mut replica, _) = Replica::start(dynamic_log(&[1, 2, 3]), None);
    let following = replica.send_request(begin_epoch(2, 1));
    let response = build_fetch_response(2, 1, records(&[batch(1, 0), batch(1, 1)], 2));
    let effects = replica.reply(&following, response);
    let diverging = EpochEndOffset { epoch: 1, end_offset: 1, ..EpochEndOffset::default() };
    let partition = PartitionData { diverging_epoch: diverging, ..PartitionData::default() };
    let effects = replica.reply(&effects, build_fetch_response(2, 1, partition));
    let error = QuorumError::CommittedRecordsLost {
        leader: NodeId(2),
        epoch: LeaderEpoch(1),
        offset: 1,
        high_watermark: 2,
    };
    assert_eq!(effects, [Effect::Fail(error)]);
    assert_eq!(replica.advance(10_000), []);
}

#[test]
fn leader_counts_itself_after_its_sync() {
    let (mut replica, effects) = Replica::start(dynamic_log(&[1]), None);
    let position =
        |predicate: fn(&Effect) -> bool| effects.iter().position(predicate).expect("an effect");
    let appended = position(|effect| matches!(effect, Effect::Append(_)));
    let synced = position(|effect| matches!(effect, Effect::Flush));
    let committed = position(|effect| matches!(effect, Effect::Commit(3)));
    let led = position(|effect| matches!(effect, Effect::LeaderChange(_)));
    assert!(appended < synced && synced < committed && committed < led, "{effects:?}");
    // Batches are buffered and share a sync.
    let next = replica.quorum.append_position().expect("an active controller");
    assert_eq!((next.epoch, next.offset), (LeaderEpoch(1), 3));
    assert_eq!(replica.step(Event::Append(batch(1, 3))), []);
    assert_eq!(replica.step(Event::Append(batch(1, 4))), []);
    let effects = replica.advance(25);
    let expected = [
        Effect::Append(batch(1, 3)),
        Effect::Append(batch(1, 4)),
        Effect::Flush,
        Effect::Commit(5),
    ];
    assert_eq!(effects, expected);
}

#[test]
fn leader_commits_with_a_record_of_its_epoch() {
    let (mut replica, _) = Replica::leader(dynamic_log(&[1, 2, 3]));
    assert_eq!((replica.quorum.high_watermark(), replica.quorum.leadership().leader), (None, None));
    assert_eq!(replica.quorum.append_position(), None);
    let effects = replica.send_request(fetch(key(2), 1, at(0, 0)));
    assert_eq!(fetched(&effects).high_watermark, -1);
    assert!(matches!(
        effects[0],
        Effect::Respond { payload: Some(Payload::Log { offset: 0, .. }), .. }
    ));
    let effects = replica.send_request(fetch(key(2), 1, at(1, 3)));
    assert_eq!((&effects[0], fetched(&effects).high_watermark), (&Effect::Commit(3), 3));
    assert_eq!(replica.quorum.leadership().leader, Some(NodeId(1)));
}

#[test]
fn fetch_waits_for_records() {
    let (mut replica, _) = Replica::leader(dynamic_log(&[1, 2, 3]));
    replica.send_request(fetch(key(2), 1, at(1, 3)));
    let mut up_to_date = fetch(key(2), 1, at(1, 3));
    up_to_date.topics[0].partitions[0].high_watermark = 3;
    assert_eq!(replica.send_request(up_to_date.clone()), []);
    replica.step(Event::Append(batch(1, 3)));
    let effects = replica.advance(25);
    let is_in_order = matches!(
        effects.as_slice(),
        [Effect::Append(_), Effect::Respond { payload: Some(_), .. }, Effect::Flush]
    );
    assert!(is_in_order, "records are sent while the leader syncs: {effects:?}");
    let mut later = up_to_date;
    later.topics[0].partitions[0].fetch_offset = 4;
    later.max_wait_ms = 100;
    replica.send_request(later.clone());
    later.topics[0].partitions[0].high_watermark = 4;
    assert_eq!(replica.send_request(later), []);
    let effects = replica.advance(100);
    assert_eq!((fetched(&effects).high_watermark, fetched(&effects).error_code), (4, 0));
}

#[test]
fn leader_without_a_majority_resigns() {
    let (mut replica, _) = Replica::leader(dynamic_log(&[1, 2, 3]));
    replica.advance(1000);
    replica.send_request(fetch(key(3), 1, at(0, 0)));
    replica.advance(2900);
    assert_eq!(replica.quorum.role(), Role::Leader);
    replica.advance(200);
    assert_eq!(replica.quorum.role(), Role::Resigned);
}

#[test]
fn voters_stand_for_election_in_the_order_of_their_logs() {
    for (candidates, wait_ms) in
        [(vec![1, 3], 0), (vec![3, 1], 500), (vec![4, 3, 1], 500), (vec![3, 4], 1000), (vec![], 0)]
    {
        let (mut replica, _) = Replica::start(dynamic_log(&[1, 2, 3, 4]), None);
        replica.send_request(begin_epoch(2, 1));
        let candidates = candidates.into_iter().map(|id| end::ReplicaInfo {
            candidate_id: id,
            candidate_directory_id: key(id).directory_id,
            ..end::ReplicaInfo::default()
        });
        let partition = end::PartitionData {
            leader_id: 2,
            leader_epoch: 1,
            preferred_candidates: candidates.collect(),
            ..end::PartitionData::default()
        };
        let topic = end::TopicData {
            topic_name: "__cluster_metadata".to_owned(),
            partitions: vec![partition],
            ..end::TopicData::default()
        };
        replica.send_request(EndQuorumEpochRequest {
            topics: vec![topic],
            ..EndQuorumEpochRequest::default()
        });
        if wait_ms > 0 {
            replica.advance(wait_ms - 1);
            assert_eq!(replica.quorum.role(), Role::Follower);
            replica.advance(1);
        }
        assert_eq!(replica.quorum.role(), Role::Prospective, "after {wait_ms} ms");
    }
}

#[test]
fn voter_without_pre_votes_is_asked_for_its_vote() {
    let (mut replica, effects) = Replica::start(dynamic_log(&[1, 2]), None);
    let effects = replica.run(effects, |quorum| quorum.role() == Role::Prospective, |_| None);
    let correlation_id = sent(&effects, ApiKey::Vote).expect("a request was sent");
    let outcome = Err(SendError::UnsupportedVersion);
    replica.step(Event::Response { correlation_id, outcome });
    assert_eq!((replica.quorum.role(), replica.quorum.epoch()), (Role::Candidate, LeaderEpoch(1)));
}

#[test]
fn refused_connection_to_the_leader_hastens_an_election() {
    let mut config = config(key(1), true);
    config.timeouts.dead_leader_ms = Some(100);
    let (mut replica, _) = Replica::start_with(config, dynamic_log(&[1, 2, 3]), None);
    let following = replica.send_request(begin_epoch(2, 1));
    let effects = replica.reply(&following, build_fetch_response(2, 1, records(&[], -1)));
    let correlation_id = sent(&effects, ApiKey::Fetch).expect("the next fetch");
    replica.step(Event::Response { correlation_id, outcome: Err(SendError::ConnectionRefused) });
    replica.advance(100);
    assert_eq!(replica.quorum.role(), Role::Prospective);
}

#[test]
fn voters_that_still_had_a_leader_are_asked_again() {
    let (mut replica, _) = Replica::start(dynamic_log(&[1, 2, 3]), None);
    let following = replica.send_request(begin_epoch(2, 1));
    replica.reply(&following, build_fetch_response(2, 1, records(&[], -1)));
    let effects = replica.advance(2_000);
    assert_eq!(replica.quorum.role(), Role::Prospective);
    let find_request = |effects: &[Effect]| {
        effects.iter().find_map(|effect| match effect {
            Effect::Send { correlation_id, to, request: RequestBody::Vote(_) }
                if to.id == NodeId(3) =>
            {
                Some(*correlation_id)
            }
            _ => None,
        })
    };
    let response = |replica: &mut Replica, correlation_id: Option<u64>, is_granted| {
        let correlation_id = correlation_id.expect("a request was sent");
        replica.step(Event::Response {
            correlation_id,
            outcome: Ok(build_vote_response(1, is_granted).into()),
        })
    };
    response(&mut replica, find_request(&effects), false);
    assert_eq!(replica.quorum.role(), Role::Prospective, "the leader has not responded");
    let effects = replica.advance(200);
    response(&mut replica, find_request(&effects), true);
    assert_eq!(replica.quorum.role(), Role::Candidate);
}

#[test]
fn refused_connections_to_the_other_voters_leave_no_majority() {
    let (mut replica, effects) = Replica::start(dynamic_log(&[1, 2, 3]), None);
    let mut effects = replica.run(effects, |quorum| quorum.role() == Role::Prospective, |_| None);
    assert!(!replica.quorum.has_lost_majority());
    // Every voter is contacted, but none is running.
    for left in [2, 1] {
        let correlation_id = sent(&effects, ApiKey::Vote).expect("a request was sent");
        effects.retain(|effect| match effect {
            Effect::Send { correlation_id: other, .. } => *other != correlation_id,
            _ => true,
        });
        replica
            .step(Event::Response { correlation_id, outcome: Err(SendError::ConnectionRefused) });
        assert_eq!(replica.quorum.has_lost_majority(), left == 1);
    }
    replica.send_request(begin_epoch(2, 1));
    replica.advance(3_000);
    replica.step(Event::Tick);
    assert!(!replica.quorum.has_lost_majority(), "old connection refusals no longer count");
}

#[test]
fn every_version_describes_the_quorum() {
    let (mut replica, _) = Replica::leader(dynamic_log(&[1, 2, 3]));
    replica.send_request(fetch(key(2), 1, at(1, 3)));
    replica.send_request(fetch(key(9), 1, at(1, 3)));
    let partition = describe_quorum_request::PartitionData::default();
    let topic = describe_quorum_request::TopicData {
        topic_name: "__cluster_metadata".to_owned(),
        partitions: vec![partition],
        ..describe_quorum_request::TopicData::default()
    };
    let request = DescribeQuorumRequest { topics: vec![topic], ..DescribeQuorumRequest::default() };
    for version in 0..=2 {
        let effects = replica.send_request_with_version(version, request.clone());
        let ResponseBody::DescribeQuorum(response) = response(&effects) else {
            panic!("{effects:?}")
        };
        ottla_wire::codec::Message::encode_to_bytes(response.as_ref(), version)
            .expect("the message can be encoded at this version");
        let partition = &response.topics[0].partitions[0];
        let ends: Vec<i64> =
            partition.current_voters.iter().map(|voter| voter.log_end_offset).collect();
        assert_eq!((partition.leader_id, partition.high_watermark, ends), (1, 3, vec![3, 3, -1]));
        assert_eq!(
            (partition.observers.len(), response.nodes.len()),
            (1, if version == 2 { 3 } else { 0 })
        );
    }
}

#[test]
fn highest_epoch_is_not_adopted_from_a_peer() {
    let (mut replica, _) = Replica::start(dynamic_log(&[1, 2, 3]), None);
    let following = replica.send_request(begin_epoch(2, 1));
    let effects = replica.send_request(vote_request(i32::MAX - 1, key(3), at(0, 0), false));
    assert_eq!(vote(&effects), (ErrorCode::InvalidRequest.code(), false));
    replica.send_request(begin_epoch(3, i32::MAX));
    replica.reply(&following, build_fetch_response(3, i32::MAX, PartitionData::default()));
    assert_eq!(replica.quorum.epoch(), LeaderEpoch(1));
}

#[test]
fn highest_epoch_does_not_overflow() {
    let epoch = LeaderEpoch(i32::MAX);
    for leader in [None, Some(NodeId(1))] {
        let election = ElectionState { epoch, leader, voted: None };
        let (mut replica, _) = Replica::start(dynamic_log(&[1]), Some(election));
        replica.advance(10_000);
        assert_eq!(replica.quorum.epoch(), epoch);
        assert_ne!(replica.quorum.role(), Role::Leader);
    }
}
