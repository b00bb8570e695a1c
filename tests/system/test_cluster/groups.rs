//! Forced rebalances and session timeouts, for each type of group.

use ottla_wire::ErrorCode;
use ottla_wire::messages::join_group_request::JoinGroupRequestProtocol;
use ottla_wire::messages::streams_group_heartbeat_request::{Subtopology, Topology};
use ottla_wire::messages::{
    ConsumerGroupHeartbeatRequest, HeartbeatRequest, JoinGroupRequest, ShareGroupHeartbeatRequest,
    StreamsGroupHeartbeatRequest, SyncGroupRequest,
};

use super::TestCluster;
use crate::harness::client::Client;
use crate::harness::wait::until;

const UNKNOWN_MEMBER_ID: i16 = ErrorCode::UnknownMemberId.code();

/// Joins the classic group `a/b` as its only member, and returns the member's heartbeat.
pub(super) fn join_classic(client: &mut Client, member_id: &str) -> HeartbeatRequest {
    let group_id = "a/b".to_owned();
    let join = JoinGroupRequest {
        group_id: group_id.clone(),
        member_id: member_id.to_owned(),
        session_timeout_ms: 300_000,
        rebalance_timeout_ms: 300_000,
        protocol_type: "test".to_owned(),
        protocols: vec![JoinGroupRequestProtocol { name: "p".to_owned(), ..Default::default() }],
        ..JoinGroupRequest::default()
    };
    let joined = client.call(&join, 3).expect("a response");
    assert_eq!(joined.error_code, 0);
    let sync = SyncGroupRequest {
        group_id: group_id.clone(),
        generation_id: joined.generation_id,
        member_id: joined.member_id.clone(),
        ..SyncGroupRequest::default()
    };
    assert_eq!(client.call(&sync, 2).expect("a response").error_code, 0);
    let (generation_id, member_id) = (joined.generation_id, joined.member_id);
    HeartbeatRequest { group_id, generation_id, member_id, ..HeartbeatRequest::default() }
}

#[test]
fn classic_group_rebalances_and_expires_on_its_coordinator() {
    let cluster = TestCluster::start("--nodes 3");
    let mut client = cluster.client(cluster.partition(1, "__consumer_offsets").leader_id);
    let first = join_classic(&mut client, "");

    cluster.post("/groups/a%2Fb/rebalance");
    let code = client.call(&first, 2).expect("a response").error_code;
    assert_eq!(code, ErrorCode::RebalanceInProgress.code());
    let second = join_classic(&mut client, &first.member_id);
    assert_eq!(second.generation_id, first.generation_id + 1);

    cluster.post("/groups/a%2Fb/expire");
    assert_eq!(client.call(&second, 2).expect("a response").error_code, UNKNOWN_MEMBER_ID);
    assert_eq!(cluster.request("control", "POST", "/groups/a%2Fb/rebalance", "").0, 409);
    join_classic(&mut client, "");
}

/// `heartbeat` sends the member's epoch, and returns the error code and the new epoch.
fn check_modern_group(cluster: &TestCluster, mut heartbeat: impl FnMut(i32) -> (i16, i32)) {
    let loading = [ErrorCode::NotCoordinator.code(), ErrorCode::CoordinatorLoadInProgress.code()];
    let (code, epoch) = until("the coordinator has loaded", || {
        Some(heartbeat(0)).filter(|(code, _)| !loading.contains(code))
    });
    assert_eq!(code, 0);
    cluster.post("/groups/g/rebalance");
    let epoch = until("the member reaches a later epoch", || {
        let (code, next) = heartbeat(epoch);
        assert_eq!(code, 0);
        (next > epoch).then_some(next)
    });
    cluster.post("/groups/g/expire");
    assert_eq!(heartbeat(epoch).0, UNKNOWN_MEMBER_ID);
}

#[test]
fn consumer_group_rebalances_and_expires() {
    let cluster = TestCluster::start("--topic a");
    let mut client = cluster.client(1);
    check_modern_group(&cluster, |member_epoch| {
        let is_joining = member_epoch == 0;
        let request = ConsumerGroupHeartbeatRequest {
            group_id: "g".to_owned(),
            member_id: "member".to_owned(),
            member_epoch,
            rebalance_timeout_ms: 300_000,
            subscribed_topic_names: is_joining.then(|| vec!["a".to_owned()]),
            topic_partitions: is_joining.then(Vec::new),
            ..Default::default()
        };
        let response = client.call(&request, 1).expect("a response");
        (response.error_code, response.member_epoch)
    });
}

/// The topic does not exist, so that the initialization of its partitions cannot bump the epoch.
#[test]
fn share_group_rebalances_and_expires() {
    let cluster = TestCluster::start("");
    let mut client = cluster.client(1);
    check_modern_group(&cluster, |member_epoch| {
        let request = ShareGroupHeartbeatRequest {
            group_id: "g".to_owned(),
            member_id: "member".to_owned(),
            member_epoch,
            subscribed_topic_names: (member_epoch == 0).then(|| vec!["a".to_owned()]),
            ..Default::default()
        };
        let response = client.call(&request, 1).expect("a response");
        (response.error_code, response.member_epoch)
    });
}

#[test]
fn streams_group_rebalances_and_expires() {
    let cluster = TestCluster::start("--topic a");
    let mut client = cluster.client(1);
    check_modern_group(&cluster, |member_epoch| {
        let is_joining = member_epoch == 0;
        let subtopology = Subtopology {
            subtopology_id: "0".to_owned(),
            source_topics: vec!["a".to_owned()],
            ..Subtopology::default()
        };
        let topology = Topology { subtopologies: vec![subtopology], ..Topology::default() };
        let request = StreamsGroupHeartbeatRequest {
            group_id: "g".to_owned(),
            member_id: "member".to_owned(),
            member_epoch,
            rebalance_timeout_ms: 300_000,
            process_id: is_joining.then(|| "process".to_owned()),
            topology: is_joining.then_some(topology),
            active_tasks: is_joining.then(Vec::new),
            standby_tasks: is_joining.then(Vec::new),
            warmup_tasks: is_joining.then(Vec::new),
            ..Default::default()
        };
        let response = client.call(&request, 0).expect("a response");
        (response.error_code, response.member_epoch)
    });
}
