use bytes::Bytes;
use ottla_wire::ErrorCode;
use ottla_wire::messages::JoinGroupRequest;

use crate::harness::{Harness, SESSION_MS, code, join_request, protocol, sync_request};
use crate::{Body, Config};

fn join_error(
    harness: &mut Harness,
    version: i16,
    request: JoinGroupRequest,
) -> (ErrorCode, String) {
    let token = harness.send_request(version, Body::JoinGroup(request));
    let response = harness.joined(token);
    (code(response.error_code), response.member_id)
}

#[test]
fn invalid_joins_are_rejected() {
    let base = join_request("");
    let cases: [(&str, JoinGroupRequest, ErrorCode); 8] = [
        (
            "empty group id",
            JoinGroupRequest { group_id: String::new(), ..base.clone() },
            ErrorCode::InvalidGroupId,
        ),
        (
            "session too short",
            JoinGroupRequest { session_timeout_ms: 5_999, ..base.clone() },
            ErrorCode::InvalidSessionTimeout,
        ),
        (
            "session too long",
            JoinGroupRequest { session_timeout_ms: 1_800_001, ..base.clone() },
            ErrorCode::InvalidSessionTimeout,
        ),
        ("unknown member", join_request("absent"), ErrorCode::UnknownMemberId),
        (
            "no protocol type",
            JoinGroupRequest { protocol_type: String::new(), ..base.clone() },
            ErrorCode::InconsistentGroupProtocol,
        ),
        (
            "no protocols",
            JoinGroupRequest { protocols: Vec::new(), ..base.clone() },
            ErrorCode::InconsistentGroupProtocol,
        ),
        (
            "unknown member of a static instance",
            JoinGroupRequest {
                group_instance_id: Some("instance".into()),
                ..join_request("absent")
            },
            ErrorCode::UnknownMemberId,
        ),
        ("member id required", base, ErrorCode::MemberIdRequired),
    ];
    for (name, request, expected) in cases {
        let member_id = request.member_id.clone();
        let mut harness = Harness::new(Config::default());
        let (error, returned_id) = join_error(&mut harness, 9, request);
        assert_eq!(error, expected, "{name}");
        if expected != ErrorCode::MemberIdRequired {
            assert_eq!(returned_id, member_id, "{name}");
        }
    }
}

#[test]
fn member_with_other_protocols_is_rejected() {
    let (mut harness, _) = Harness::stable(1);
    let base = join_request("");
    for (name, request) in [
        ("another type", JoinGroupRequest { protocol_type: "connect".into(), ..base.clone() }),
        (
            "no common protocol",
            JoinGroupRequest { protocols: vec![protocol("sticky", Bytes::new())], ..base },
        ),
    ] {
        let (error, _) = join_error(&mut harness, 9, request);
        assert_eq!(error, ErrorCode::InconsistentGroupProtocol, "{name}");
    }
    assert_eq!(harness.state(), "Stable");
}

#[test]
fn member_id_is_the_client_id_and_a_random_uuid() {
    let mut harness = Harness::new(Config::default());
    let (error, member_id) = join_error(&mut harness, 4, join_request(""));
    assert_eq!(error, ErrorCode::MemberIdRequired);
    let uuid =
        member_id.strip_prefix("client-").expect("the member ID should start with the client ID");
    let lengths: Vec<usize> = uuid.split('-').map(str::len).collect();
    assert_eq!(lengths, [8, 4, 4, 4, 12]);
    assert_eq!(&uuid[14..15], "4", "version");
    assert!("89ab".contains(&uuid[19..20]), "variant");
}

#[test]
fn new_group_waits_for_more_members() {
    let mut harness = Harness::new(Config::default());
    let (first, first_join) = harness.join_new();
    harness.advance(2_999);
    let (_, second_join) = harness.join_new();
    assert_eq!(harness.state(), "PreparingRebalance");
    // The second member joined during the delay, so another delay follows.
    harness.advance(1);
    assert!(harness.take_response(first_join).is_none());
    harness.advance(3_000);
    let response = harness.joined(first_join);
    assert_eq!(response.generation_id, 1);
    assert_eq!(response.protocol_name.as_deref(), Some("range"));
    assert_eq!(response.protocol_type.as_deref(), Some("consumer"));
    assert_eq!(response.leader, first);
    assert_eq!(response.members.len(), 2);
    assert_eq!(harness.joined(second_join).members.len(), 0);
    assert_eq!(harness.state(), "CompletingRebalance");
}

#[test]
fn initial_delay_ends_at_the_rebalance_timeout() {
    let config = Config { group_initial_rebalance_delay_ms: 50_000, ..Config::default() };
    let mut harness = Harness::new(config);
    let (_, first) = harness.join_new();
    harness.advance(49_999);
    harness.join_new();
    harness.advance(10_000);
    assert!(harness.take_response(first).is_none());
    harness.advance(1);
    assert_eq!(harness.joined(first).generation_id, 1);
}

#[test]
fn group_without_initial_delay_starts_at_once() {
    let config = Config { group_initial_rebalance_delay_ms: 0, ..Config::default() };
    let mut harness = Harness::new(config);
    let (_, join) = harness.join_new();
    assert_eq!(harness.joined(join).generation_id, 1);
}

#[test]
fn old_versions_join_without_a_member_id() {
    for (version, no_protocol) in [(0, Some("")), (3, Some("")), (7, None)] {
        let mut harness = Harness::new(Config::default());
        if version < 4 {
            let token = harness.send_request(version, Body::JoinGroup(join_request("")));
            harness.advance(3_000);
            let response = harness.joined(token);
            assert_eq!(code(response.error_code), ErrorCode::None);
            assert_eq!(response.members.len(), 1);
        }
        let token = harness.send_request(version, Body::JoinGroup(join_request("absent")));
        let error = harness.joined(token);
        assert_eq!(error.protocol_name.as_deref(), no_protocol, "version {version}");
    }
}

#[test]
fn version_0_uses_the_session_timeout_for_rebalances() {
    let mut harness = Harness::new(Config::default());
    let token = harness.send_request(0, Body::JoinGroup(join_request("")));
    harness.advance(3_000);
    let old = harness.joined(token);
    harness.sync(&old.member_id, 1, &[]);
    let (_, joining) = harness.join_new();
    // The old member is removed no later than its session timeout.
    harness.advance(SESSION_MS);
    assert_eq!(harness.joined(joining).members.len(), 1);
}

#[test]
fn common_protocol_with_most_votes_is_chosen() {
    for (preferences, expected) in [
        (vec![vec!["a", "b"], vec!["b", "a"], vec!["b", "a"]], "b"),
        (vec![vec!["a", "b"], vec!["a", "b"], vec!["b", "a"]], "a"),
        (vec![vec!["c", "b", "a"], vec!["a", "b"], vec!["b", "a"]], "b"),
        (vec![vec!["a"], vec!["b", "a"], vec!["b", "a"]], "a"),
    ] {
        let mut harness = Harness::new(Config::default());
        let joins: Vec<_> = preferences
            .iter()
            .map(|names| {
                let protocols = names.iter().map(|name| protocol(name, Bytes::new())).collect();
                let request = JoinGroupRequest { protocols, ..join_request("") };
                harness.send_request(3, Body::JoinGroup(request))
            })
            .collect();
        harness.await_response(joins[0]);
        for join in joins {
            assert_eq!(harness.joined(join).protocol_name.as_deref(), Some(expected));
        }
    }
}

#[test]
fn full_group_rejects_new_members() {
    let config = Config { group_max_size: 2, ..Config::default() };
    let mut harness = Harness::new(config);
    let (first, first_join) = harness.join_new();
    let (second, second_join) = harness.join_new();
    let rejected = |harness: &mut Harness| {
        assert_eq!(
            join_error(harness, 3, join_request("")),
            (ErrorCode::GroupMaxSizeReached, String::new())
        );
    };
    rejected(&mut harness);
    harness.await_response(first_join);
    assert_eq!(harness.joined(first_join).generation_id, 1);
    assert_eq!(harness.joined(second_join).generation_id, 1);
    rejected(&mut harness);
    harness.sync_all(&[first, second], 1);
    rejected(&mut harness);
}

#[test]
fn loaded_group_above_its_size_limit_rejects_the_last_members() {
    let (big, members) = Harness::stable(3);
    let mut harness = Harness::new(Config { group_max_size: 2, ..Config::default() });
    harness.rewrite(|log| log.clone_from(&big.log));
    assert_eq!(harness.state(), "PreparingRebalance");
    let joins: Vec<_> = members.iter().map(|member_id| harness.rejoin(member_id)).collect();
    let errors: Vec<ErrorCode> =
        joins.into_iter().map(|join| code(harness.joined(join).error_code)).collect();
    assert_eq!(errors, [ErrorCode::None, ErrorCode::None, ErrorCode::GroupMaxSizeReached]);
}

#[test]
fn unchanged_rejoin_of_a_follower_causes_no_rebalance() {
    let (mut harness, members) = Harness::stable(2);
    let join = harness.rejoin(&members[1]);
    let response = harness.joined(join);
    assert_eq!((response.generation_id, response.members.len()), (1, 0));
    assert_eq!(harness.state(), "Stable");
}

#[test]
fn rejoin_of_the_leader_or_with_changes_causes_a_rebalance() {
    let (mut harness, members) = Harness::stable(2);
    let leader = harness.rejoin(&members[0]);
    assert_eq!(harness.state(), "PreparingRebalance");
    assert_eq!(harness.heartbeat(&members[1], 1), ErrorCode::RebalanceInProgress);
    let follower = harness.rejoin(&members[1]);
    assert_eq!(harness.joined(leader).generation_id, 2);
    assert_eq!(harness.joined(follower).generation_id, 2);
    harness.sync_all(&members, 2);

    let mut request = join_request(&members[1]);
    request.protocols.push(protocol("sticky", Bytes::new()));
    harness.send_request(9, Body::JoinGroup(request));
    assert_eq!(harness.state(), "PreparingRebalance");
}

#[test]
fn repeated_join_gets_the_same_generation() {
    let (mut harness, members) = Harness::stable(2);
    let joins: Vec<_> = members.iter().map(|member_id| harness.rejoin(member_id)).collect();
    for join in joins {
        assert_eq!(harness.joined(join).generation_id, 2);
    }
    for (member_id, size) in members.iter().zip([2, 0]) {
        let again = harness.rejoin(member_id);
        let response = harness.joined(again);
        assert_eq!((response.generation_id, response.members.len()), (2, size));
    }
    assert_eq!(harness.state(), "CompletingRebalance");
}

#[test]
fn repeated_join_replaces_the_waiting_one() {
    let (mut harness, members) = Harness::stable(2);
    let lost = harness.rejoin(&members[0]);
    let again = harness.rejoin(&members[0]);
    assert_eq!(code(harness.joined(lost).error_code), ErrorCode::RebalanceInProgress);
    harness.rejoin(&members[1]);
    assert_eq!(harness.joined(again).generation_id, 2);
}

#[test]
fn new_member_causes_a_rebalance() {
    let (mut harness, members) = Harness::stable(2);
    let (_, new_member) = harness.join_new();
    assert!(harness.take_response(new_member).is_none());
    let joins: Vec<_> = members.iter().map(|member_id| harness.rejoin(member_id)).collect();
    let sizes: Vec<usize> =
        joins.into_iter().map(|join| harness.joined(join).members.len()).collect();
    assert_eq!(sizes, [3, 0], "the leader should not change");
    assert_eq!(harness.joined(new_member).generation_id, 2);
}

#[test]
fn rebalance_waits_for_pending_members() {
    let (mut harness, members) = Harness::stable(1);
    let (error, pending) = join_error(&mut harness, 9, join_request(""));
    assert_eq!(error, ErrorCode::MemberIdRequired);
    assert_eq!(harness.state(), "Stable", "issuing a member ID should not change the state");
    let rejoin = harness.rejoin(&members[0]);
    assert!(harness.take_response(rejoin).is_none());
    let join = harness.rejoin(&pending);
    assert_eq!(harness.joined(rejoin).members.len(), 2);
    assert_eq!(harness.joined(join).generation_id, 2);
}

#[test]
fn pending_member_id_is_rejected_for_static_members() {
    let mut harness = Harness::new(Config::default());
    let (_, pending) = join_error(&mut harness, 9, join_request(""));
    let request =
        JoinGroupRequest { group_instance_id: Some("instance".into()), ..join_request(&pending) };
    assert_eq!(
        join_error(&mut harness, 9, request),
        (ErrorCode::UnknownServerError, String::new())
    );
}

#[test]
fn join_during_the_sync_phase_ends_waiting_syncs() {
    let (mut harness, members) = Harness::stable(2);
    for member_id in &members {
        harness.rejoin(member_id);
    }
    let waiting = harness.send_request(5, Body::SyncGroup(sync_request(&members[1], 2, &[])));
    assert!(harness.take_response(waiting).is_none());
    harness.join_new();
    assert_eq!(code(harness.synced(waiting).error_code), ErrorCode::RebalanceInProgress);
    assert_eq!(harness.state(), "PreparingRebalance");
}
