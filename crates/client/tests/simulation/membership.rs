//! Tests for group members that use a custom protocol.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_client::consumer::group::{
    BoxFuture, GroupEvent, GroupMember, GroupMemberConfig, GroupPeer, GroupProtocolHandler,
};
use ottla_client::{Bytes, ClientConfig, Error, ErrorCode};
use tokio::time::timeout;

use crate::cluster::{FaultRates, SimRng, SimulatedCluster, in_virtual_time};
use crate::network::connect;

/// Virtual time allowed for a change to reach every member.
const CONVERGENCE_TIMEOUT: Duration = Duration::from_secs(20);

/// Joins with a name; the leader sends all names to each member.
struct NameListProtocol(&'static str);

impl GroupProtocolHandler for NameListProtocol {
    fn protocols(&mut self) -> Vec<(String, Bytes)> {
        vec![("names".to_owned(), Bytes::from_static(self.0.as_bytes()))]
    }

    fn assign(
        &mut self,
        protocol: &str,
        leader_id: &str,
        members: Vec<GroupPeer>,
    ) -> BoxFuture<'_, Result<BTreeMap<String, Bytes>, Error>> {
        assert_eq!(protocol, "names");
        assert!(members.iter().any(|peer| peer.member_id == leader_id && peer.metadata == self.0));
        let mut names: Vec<&str> = members
            .iter()
            .map(|peer| std::str::from_utf8(&peer.metadata).expect("a name"))
            .collect();
        names.sort_unstable();
        let all = Bytes::from(names.join(" "));
        let assignments =
            members.iter().map(|peer| (peer.member_id.clone(), all.clone())).collect();
        Box::pin(async move { Ok(assignments) })
    }
}

fn simulated() -> Arc<SimulatedCluster> {
    Arc::new(SimulatedCluster::new(SimRng::new(3), 2, 1, FaultRates::default()))
}

fn member(
    simulated: &Arc<SimulatedCluster>,
    name: &'static str,
    instance_id: Option<&str>,
) -> GroupMember {
    let client = ClientConfig::new("n1:9092");
    let cluster = connect(simulated, &client);
    let config = GroupMemberConfig {
        instance_id: instance_id.map(str::to_owned),
        heartbeat_interval: Duration::from_millis(200),
        ..GroupMemberConfig::new(client, "g", "names")
    };
    GroupMember::new(cluster, config, Box::new(NameListProtocol(name)))
}

async fn next(member: &mut GroupMember) -> Result<GroupEvent, Error> {
    timeout(CONVERGENCE_TIMEOUT, member.poll()).await.expect("a membership change")
}

/// Polls until the member has this assignment.
async fn assigned(member: &mut GroupMember, names: &str) -> Vec<GroupEvent> {
    let mut events = Vec::new();
    loop {
        let event = next(member).await.expect("a member");
        let is_last =
            matches!(&event, GroupEvent::Assigned { assignment, .. } if assignment == names);
        events.push(event);
        if is_last {
            return events;
        }
    }
}

#[test]
fn second_member_makes_the_first_rebalance() {
    in_virtual_time(async {
        let simulated = simulated();
        let mut one = member(&simulated, "one", None);
        let mut other = member(&simulated, "other", None);
        let first = next(&mut one).await.expect("joined");
        let GroupEvent::Assigned { protocol, leader_id, metadata, assignment } = first else {
            panic!("{first:?}");
        };
        assert_eq!((protocol.as_str(), &assignment[..]), ("names", &b"one"[..]));
        assert_eq!((leader_id, &metadata), (metadata.member_id.clone(), &one.metadata()));
        let (seen, joined) =
            tokio::join!(assigned(&mut one, "one other"), assigned(&mut other, "one other"));
        assert_eq!(seen[0], GroupEvent::Rebalancing);
        assert!(matches!(&joined[..], [GroupEvent::Assigned { .. }]), "{joined:?}");
        other.leave("done").await;
        assigned(&mut one, "one").await;
    });
}

#[test]
fn interrupted_polls_lose_no_join() {
    in_virtual_time(async {
        let mut one = member(&simulated(), "one", None);
        let mut interrupted = 0;
        let event = loop {
            match timeout(Duration::from_millis(1), one.poll()).await {
                Ok(event) => break event.expect("joined"),
                Err(_) => interrupted += 1,
            }
        };
        assert!(matches!(event, GroupEvent::Assigned { .. }), "{event:?}");
        assert!(interrupted > 1);
        assert_eq!(one.metadata().generation, 1, "joined once");
    });
}

#[test]
fn requested_rejoin_keeps_the_member_id() {
    in_virtual_time(async {
        let mut one = member(&simulated(), "one", None);
        assigned(&mut one, "one").await;
        let before = one.metadata();
        one.request_rejoin("the name has changed");
        assert_eq!(next(&mut one).await.expect("a member"), GroupEvent::Rebalancing);
        assigned(&mut one, "one").await;
        let after = one.metadata();
        assert_eq!((after.member_id, after.generation), (before.member_id, before.generation + 1));
    });
}

#[test]
fn removed_member_loses_its_assignment_and_joins_as_a_new_one() {
    in_virtual_time(async {
        let simulated = simulated();
        let mut one = member(&simulated, "one", None);
        assigned(&mut one, "one").await;
        let before = one.metadata().member_id;
        simulated.state.lock().group.members.clear();
        assert_eq!(next(&mut one).await.expect("a member"), GroupEvent::Lost);
        assigned(&mut one, "one").await;
        assert_ne!(one.metadata().member_id, before);
    });
}

#[test]
fn member_removed_during_a_rebalance_loses_its_assignment() {
    in_virtual_time(async {
        let simulated = simulated();
        let mut one = member(&simulated, "one", None);
        assigned(&mut one, "one").await;
        one.request_rejoin("test");
        assert_eq!(next(&mut one).await.expect("a member"), GroupEvent::Rebalancing);
        simulated.state.lock().group.members.clear();
        assert_eq!(next(&mut one).await.expect("a member"), GroupEvent::Lost);
        assigned(&mut one, "one").await;
    });
}

#[test]
fn static_member_stays_when_it_leaves_and_is_fenced_when_replaced() {
    in_virtual_time(async {
        let simulated = simulated();
        let mut first = member(&simulated, "one", Some("i1"));
        assigned(&mut first, "one").await;
        let id = first.metadata().member_id;
        first.leave("restart").await;
        assert!(simulated.state.lock().group.members.contains_key(&id));

        let mut second = member(&simulated, "one", Some("i1"));
        assigned(&mut second, "one").await;
        let mut third = member(&simulated, "one", Some("i1"));
        assigned(&mut third, "one").await;
        for _ in 0..2 {
            let error = next(&mut second).await.expect_err("the member was replaced");
            assert_eq!(error.code(), Some(ErrorCode::FencedInstanceId));
        }
    });
}

#[test]
fn membership_moves_with_its_coordinator() {
    in_virtual_time(async {
        let simulated = simulated();
        let mut one = member(&simulated, "one", None);
        assigned(&mut one, "one").await;
        let before = one.metadata();
        let moved_to = {
            let mut state = simulated.state.lock();
            state.coordinator = 3 - state.coordinator;
            state.coordinator
        };
        assert!(
            timeout(CONVERGENCE_TIMEOUT, one.poll()).await.is_err(),
            "nothing changes for the member"
        );
        assert_eq!(one.metadata(), before);
        assert_eq!(simulated.state.lock().coordinator, moved_to);
        one.request_rejoin("test");
        assert_eq!(next(&mut one).await.expect("a member"), GroupEvent::Rebalancing);
        assigned(&mut one, "one").await;
        assert_eq!(one.metadata().member_id, before.member_id);
    });
}

#[test]
fn group_of_another_protocol_type_rejects_the_member() {
    in_virtual_time(async {
        let simulated = simulated();
        let mut one = member(&simulated, "one", None);
        assigned(&mut one, "one").await;
        let client = ClientConfig::new("n1:9092");
        let cluster = connect(&simulated, &client);
        let config = GroupMemberConfig::new(client, "g", "other");
        let mut other = GroupMember::new(cluster, config, Box::new(NameListProtocol("other")));
        let error = next(&mut other).await.expect_err("should be rejected");
        assert_eq!(error.code(), Some(ErrorCode::InconsistentGroupProtocol));
        assert!(timeout(CONVERGENCE_TIMEOUT, one.poll()).await.is_err(), "the group stays active");
    });
}
