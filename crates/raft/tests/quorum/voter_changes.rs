//! Tests that voter changes follow Kafka's preconditions and error codes.

use ottla_ids::{LeaderEpoch, NodeId};
use ottla_raft::{Effect, Event, LogPosition, Role, SendError};
use ottla_wire::messages::add_raft_voter_request::Listener;
use ottla_wire::messages::api_versions_response::SupportedFeatureKey;
use ottla_wire::messages::update_raft_voter_request::{self, KRaftVersionFeature};
use ottla_wire::messages::{
    AddRaftVoterRequest, ApiVersionsResponse, RemoveRaftVoterRequest, ResponseBody,
    UpdateRaftVoterRequest,
};
use ottla_wire::{ApiKey, ErrorCode, Uuid};

use crate::node::{LISTENER, address_of, config};
use crate::replica::*;

fn at(epoch: i32, offset: i64) -> LogPosition {
    LogPosition { epoch: LeaderEpoch(epoch), offset }
}

fn add(id: i32) -> AddRaftVoterRequest {
    let address = address_of(NodeId(id));
    let listener = Listener {
        name: LISTENER.to_owned(),
        host: address.host,
        port: address.port,
        ..Listener::default()
    };
    AddRaftVoterRequest {
        cluster_id: None,
        voter_id: id,
        voter_directory_id: key(id).directory_id,
        listeners: vec![listener],
        ..AddRaftVoterRequest::default()
    }
}

fn remove(id: i32) -> RemoveRaftVoterRequest {
    RemoveRaftVoterRequest {
        cluster_id: None,
        voter_id: id,
        voter_directory_id: key(id).directory_id,
        ..RemoveRaftVoterRequest::default()
    }
}

fn update(id: i32, epoch: i32, port: u16) -> UpdateRaftVoterRequest {
    let listener = update_raft_voter_request::Listener {
        name: LISTENER.to_owned(),
        host: "moved".to_owned(),
        port,
        ..update_raft_voter_request::Listener::default()
    };
    UpdateRaftVoterRequest {
        cluster_id: None,
        current_leader_epoch: epoch,
        voter_id: id,
        voter_directory_id: key(id).directory_id,
        listeners: vec![listener],
        k_raft_version_feature: KRaftVersionFeature {
            max_supported_version: 1,
            ..KRaftVersionFeature::default()
        },
        ..UpdateRaftVoterRequest::default()
    }
}

fn versions(max_version: i16) -> ApiVersionsResponse {
    let feature = SupportedFeatureKey {
        name: "kraft.version".to_owned(),
        max_version,
        ..SupportedFeatureKey::default()
    };
    ApiVersionsResponse { supported_features: vec![feature], ..ApiVersionsResponse::default() }
}

fn code(effects: &[Effect]) -> ErrorCode {
    let code = match response(effects) {
        ResponseBody::AddRaftVoter(response) => response.error_code,
        ResponseBody::RemoveRaftVoter(response) => response.error_code,
        ResponseBody::UpdateRaftVoter(response) => response.error_code,
        other => panic!("{other:?}"),
    };
    ErrorCode::try_from_code(code).expect("a known code")
}

/// Returns a leader of epoch 1 that has committed its first records, up to offset 3.
fn active(ids: &[i32]) -> Replica {
    let (mut replica, _) = Replica::leader(dynamic_log(ids));
    for id in ids.iter().filter(|id| **id != 1) {
        replica.send_request(fetch(key(*id), 1, at(1, 3)));
    }
    assert_eq!(replica.quorum.leadership().leader, Some(NodeId(1)));
    replica
}

#[test]
fn new_voter_joins_once_caught_up() {
    let mut replica = active(&[1]);
    let effects = replica.send_request(add(2));
    let effects = replica.reply(&effects, versions(1));
    assert_eq!(code(&effects), ErrorCode::RequestTimedOut, "the new voter has never fetched");
    replica.send_request(fetch(key(2), 1, at(1, 3)));
    let effects = replica.send_request(add(2));
    let effects = replica.reply(&effects, versions(0));
    assert_eq!(
        code(&effects),
        ErrorCode::InvalidRequest,
        "the new voter does not support voter changes"
    );
    let effects = replica.send_request(add(2));
    let correlation_id = sent(&effects, ApiKey::ApiVersions).expect("a request was sent");
    let effects = replica
        .step(Event::Response { correlation_id, outcome: Err(SendError::ConnectionRefused) });
    assert_eq!(code(&effects), ErrorCode::RequestTimedOut);
    replica.advance(20);
    let effects = replica.send_request(add(2));
    let effects = replica.reply(&effects, versions(1));
    assert!(matches!(effects.as_slice(), [Effect::Append(_), Effect::Flush, ..]), "{effects:?}");
    assert_eq!(replica.quorum.log().voters().len(), 2);
    assert_eq!(
        code(&replica.send_request(remove(1))),
        ErrorCode::RequestTimedOut,
        "one change at a time"
    );
    // The change is committed by a majority of the new voter set.
    let effects = replica.send_request(fetch(key(2), 1, at(1, 4)));
    assert_eq!(effects[0], Effect::Commit(4));
    let codes = effects.iter().filter_map(|effect| match effect {
        Effect::Respond { response: ResponseBody::AddRaftVoter(response), .. } => {
            Some(response.error_code)
        }
        _ => None,
    });
    assert_eq!(codes.collect::<Vec<_>>(), [0]);
    assert_eq!(code(&replica.send_request(add(2))), ErrorCode::DuplicateVoter);
}

#[test]
fn add_voter_without_commit_ack_responds_immediately() {
    let mut replica = active(&[1]);
    replica.send_request(fetch(key(2), 1, at(1, 3)));
    let effects = replica.send_request(AddRaftVoterRequest { ack_when_committed: false, ..add(2) });
    assert_eq!(code(&replica.reply(&effects, versions(1))), ErrorCode::None);
    assert_eq!(replica.quorum.high_watermark(), Some(3));
    assert_eq!(
        code(&replica.send_request(remove(2))),
        ErrorCode::RequestTimedOut,
        "the previous change is not committed yet"
    );
}

#[test]
fn removed_leader_leads_until_the_change_is_committed() {
    let mut replica = active(&[1, 2, 3]);
    assert_eq!(code(&replica.send_request(remove(4))), ErrorCode::VoterNotFound);
    replica.send_request(remove(1));
    assert!(!replica.quorum.is_voter());
    replica.send_request(fetch(key(2), 1, at(1, 4)));
    assert_eq!((replica.quorum.role(), replica.quorum.high_watermark()), (Role::Leader, Some(3)));
    let effects = replica.send_request(fetch(key(3), 1, at(1, 4)));
    assert_eq!((&effects[0], replica.quorum.role()), (&Effect::Commit(4), Role::Resigned));
    replica.advance(60_000);
    assert_eq!(replica.quorum.role(), Role::Unattached, "an observer does not stand for election");
}

#[test]
fn changes_need_a_committed_epoch_and_the_version() {
    let (mut replica, _) = Replica::leader(dynamic_log(&[1, 2, 3]));
    assert_eq!(code(&replica.send_request(add(4))), ErrorCode::RequestTimedOut);
    assert_eq!(code(&replica.send_request(remove(2))), ErrorCode::RequestTimedOut);
    let (mut replica, _) = Replica::leader(static_log(&[1]));
    assert_eq!(code(&replica.send_request(add(4))), ErrorCode::UnsupportedVersion);
    assert_eq!(code(&replica.send_request(remove(1))), ErrorCode::UnsupportedVersion);
    let (mut replica, _) = Replica::start(dynamic_log(&[1, 2, 3]), None);
    assert_eq!(code(&replica.send_request(add(4))), ErrorCode::NotLeaderOrFollower);
    let mut replica = active(&[1]);
    let other = AddRaftVoterRequest { cluster_id: Some("other".to_owned()), ..add(4) };
    assert_eq!(code(&replica.send_request(other)), ErrorCode::InconsistentClusterId);
    let nameless = AddRaftVoterRequest { voter_directory_id: Uuid::ZERO, ..add(4) };
    assert_eq!(code(&replica.send_request(nameless)), ErrorCode::InvalidRequest);
    let unreachable = AddRaftVoterRequest { listeners: Vec::new(), ..add(4) };
    assert_eq!(code(&replica.send_request(unreachable)), ErrorCode::InvalidRequest);
}

#[test]
fn voter_updates_its_addresses() {
    let mut replica = active(&[1, 2]);
    assert_eq!(code(&replica.send_request(update(2, 0, 1))), ErrorCode::FencedLeaderEpoch);
    assert_eq!(code(&replica.send_request(update(3, 1, 1))), ErrorCode::VoterNotFound);
    assert_eq!(code(&replica.send_request(update(2, 1, 1))), ErrorCode::None);
    let endpoints = replica.quorum.log().voters().endpoints(NodeId(2));
    assert_eq!(endpoints.get(LISTENER).map(|address| address.host.as_str()), Some("moved"));
    assert_eq!(code(&replica.send_request(update(2, 1, 2))), ErrorCode::RequestTimedOut);
}

#[test]
fn single_node_becomes_the_first_voter_of_a_cluster() {
    let (mut replica, effects) = Replica::start(static_log(&[1]), None);
    assert_eq!((replica.quorum.role(), replica.quorum.high_watermark()), (Role::Leader, Some(1)));
    assert!(effects.iter().any(|effect| matches!(effect, Effect::WriteQuorumState(text) if text.contains(r#""data_version":0"#))));
    assert_eq!(replica.quorum.check_kraft_version(1), Ok(()));
    replica.step(Event::UpgradeKRaftVersion(1));
    let log = replica.quorum.log();
    assert_eq!(
        (log.kraft_version(), log.voters().get(NodeId(1)).map(|voter| voter.key)),
        (1, Some(key(1)))
    );
    replica.send_request(fetch(key(2), 1, at(1, 3)));
    let effects = replica.send_request(add(2));
    replica.reply(&effects, versions(1));
    replica.send_request(fetch(key(2), 1, at(1, 4)));
    assert_eq!(
        (replica.quorum.high_watermark(), replica.quorum.log().voters().len()),
        (Some(4), 2)
    );
}

#[test]
fn upgrade_needs_the_directories_of_all_voters() {
    let (mut replica, _) = Replica::leader(static_log(&[1, 2]));
    replica.send_request(fetch(key(2), 1, at(1, 1)));
    assert!(replica.quorum.check_kraft_version(1).is_err());
    assert_eq!(replica.step(Event::UpgradeKRaftVersion(1)), []);
    assert_eq!(code(&replica.send_request(update(2, 1, 9093))), ErrorCode::None);
    assert_eq!(replica.quorum.check_kraft_version(1), Ok(()));
    replica.step(Event::UpgradeKRaftVersion(1));
    assert_eq!(replica.quorum.log().voters().get(NodeId(2)).map(|voter| voter.key), Some(key(2)));
    assert!(replica.quorum.check_kraft_version(0).is_err());
}

#[test]
fn replaced_replica_removes_its_old_self_and_joins() {
    let mut settings = config(key(1), true);
    settings.auto_join = true;
    settings.replica.directory_id = Uuid::ONE;
    let (mut replica, _) = Replica::start_with(settings, dynamic_log(&[1, 2, 3]), None);
    let mut leader = begin_epoch(2, 1);
    leader.voter_id = -1;
    let mut effects = replica.send_request(leader);
    for (api, voters) in
        [(ApiKey::RemoveRaftVoter, &[2, 3][..]), (ApiKey::AddRaftVoter, &[2, 3, 4])]
    {
        while sent(&effects, api).is_none() {
            replica.now += 500;
            effects = replica.reply(&effects, build_fetch_response(2, 1, records(&[], -1)));
        }
        let end = replica.quorum.log().end();
        let done = match api {
            ApiKey::RemoveRaftVoter => ResponseBody::RemoveRaftVoter(Box::default()),
            _ => ResponseBody::AddRaftVoter(Box::default()),
        };
        effects = replica.reply(&effects, done);
        let changed = voters_batch(1, end, &crate::replica::voters(voters));
        effects = replica.reply(&effects, build_fetch_response(2, 1, records(&[changed], -1)));
    }
}
