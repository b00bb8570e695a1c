//! Leaders that lose contact with the controllers, with or without their followers.

use std::net::SocketAddrV4;
use std::process::Command;

use ottla_wire::ErrorCode;
use ottla_wire::messages::share_fetch_request::{FetchPartition, FetchTopic};
use ottla_wire::messages::{MetadataRequest, ProduceRequest, ShareFetchRequest};
use rustix::process::Signal;

use crate::harness::client::{Client, batch, produce_request};
use crate::harness::cluster::{Cluster, Voters};
use crate::harness::node::{Setup, program};
use crate::harness::private_network::{NetworkMode, PrivateNetwork};
use crate::harness::separate_roles::SeparateRoles;
use crate::harness::service::request;
use crate::harness::wait::{until, until_true};

const SESSIONS: &str = "broker.session.timeout.ms=3000\nbroker.heartbeat.interval.ms=300\n";
const NOT_LEADER: i16 = ErrorCode::NotLeaderOrFollower.code();
const HEARTBEAT_FAILED: &str = "heartbeat of this broker failed";

fn http_address(setup: &Setup) -> SocketAddrV4 {
    SocketAddrV4::new(*setup.address().ip(), 9464)
}

fn readiness(setup: &Setup) -> u16 {
    request(http_address(setup), "GET", "/readyz", "").expect("a response").0
}

/// Writes a record with `acks=1`, and returns the error code.
fn produce(client: &mut Client, topic: &str) -> i16 {
    let request = ProduceRequest { acks: 1, ..produce_request(topic, batch(&[b"x"])) };
    client.call(&request, 9).expect("a response").responses[0].partition_responses[0].error_code
}

/// Opens a share session for partition 0, and returns the partition's error code.
fn share_fetch(client: &mut Client, topic: &str) -> Option<i16> {
    let all = MetadataRequest { topics: None, ..MetadataRequest::default() };
    let topics = client.call(&all, 12).expect("a response").topics;
    let topic_id = topics.iter().find(|known| known.name.as_deref() == Some(topic))?.topic_id;
    let partitions = vec![FetchPartition::default()];
    let request = ShareFetchRequest {
        group_id: Some("workers".to_owned()),
        member_id: Some("worker".to_owned()),
        max_records: 1,
        batch_size: 1,
        topics: vec![FetchTopic { topic_id, partitions, ..FetchTopic::default() }],
        ..ShareFetchRequest::default()
    };
    let response = client.call(&request, 1).expect("a response");
    Some(response.responses.first()?.partitions.first()?.error_code)
}

fn create(cluster: &Cluster, topic: &str, replicas: &str) {
    cluster.retry_tool(
        1,
        "topics",
        &["--create", "--topic", topic, "--replica-assignment", replicas],
    );
}

#[test]
fn leader_that_is_cut_off_stands_down_and_sends_its_clients_away() {
    let test = "cut_off::leader_that_is_cut_off_stands_down_and_sends_its_clients_away";
    let NetworkMode::Own(network) = PrivateNetwork::enter(test) else { return };
    let setups = (1..=3).map(|id| {
        let setup = Setup::new().within(&PrivateNetwork::prefix(id));
        let address = http_address(&setup);
        setup.set("ottla.http.listener", address)
    });
    let cluster = Cluster::start_on(setups.collect(), Voters::Configured, SESSIONS);
    create(&cluster, "replicated", "3:2:1");
    create(&cluster, "single", "3");
    let mut client = cluster.client(3);
    for topic in ["replicated", "single"] {
        until_true("the leader accepts records", || produce(&mut client, topic) == 0);
    }

    network.cut_off(3, &cluster.addresses());
    until_true("the leader stands down", || produce(&mut client, "replicated") == NOT_LEADER);
    // The firewall lets the last request on a closed connection through, which looks like a fetch.
    until_true("the broker is not ready", || readiness(cluster.setup(3)) == 503);
    assert_eq!(produce(&mut client, "single"), 0);
    until_true("clients are sent to the next replica", || {
        cluster.partition_known_to(3, "replicated", 0).is_some_and(|known| known.leader_id == 2)
    });
    until_true("consumers are sent away", || {
        client.fetch("replicated", 0).expect("a response") == Err(NOT_LEADER)
    });
    until_true("share consumers are sent away", || {
        share_fetch(&mut client, "replicated") == Some(NOT_LEADER)
    });

    for id in [3, 1] {
        let mut status = Command::new(program());
        status.args(["status", "--bootstrap-server", &cluster.setup(id).address().to_string()]);
        let output = until("status names the stale broker", || {
            let output = status.output().expect("the tool starts").stdout;
            String::from_utf8(output).ok().filter(|text| text.contains("3 disagrees"))
        });
        assert!(output.contains("not in sync") && !output.contains("no majority"), "{output}");
    }

    network.heal();
    until_true("the broker is ready again", || readiness(cluster.setup(3)) == 200);
}

#[test]
fn leader_stands_down_only_after_its_followers_are_silent_too() {
    // Broker 3 keeps Apache Kafka's behavior. Followers ask to wait far longer than a session.
    let mut cluster = SeparateRoles::start(&[9], &[1, 2, 3], |id, setup| {
        format!(
            "{SESSIONS}ottla.http.listener={}\nottla.leader.stand.down.enable={}\n\
             replica.fetch.wait.max.ms=25000\n",
            http_address(setup),
            id != 3
        )
    });
    for (topic, replicas) in [("idle", "1:2"), ("orphan", "2:3"), ("kept", "3:2")] {
        let mut create = cluster.setups[&1].command();
        create.args(["topics", "--bootstrap-server", &cluster.setups[&1].address().to_string()]);
        create.args(["--create", "--topic", topic, "--replica-assignment", replicas]);
        assert!(create.output().expect("the tool starts").status.success());
    }
    for (id, topic) in [(1, "idle"), (2, "orphan"), (3, "kept")] {
        let mut client = cluster.client(id);
        until("a record is replicated", || client.produce(topic, &[b"x"]).ok()?.ok());
    }

    // Broker 2 stands down for one partition, which shows that a session has passed.
    cluster.take(9).kill();
    cluster.nodes[&1].wait_for_output(HEARTBEAT_FAILED);
    cluster.nodes[&3].signal(Signal::STOP);
    until_true("broker 2 stands down", || readiness(&cluster.setups[&2]) == 503);
    assert_eq!(readiness(&cluster.setups[&1]), 200);
    assert_eq!(produce(&mut cluster.client(1), "idle"), 0);
    cluster.nodes[&3].signal(Signal::CONT);
    until_true("broker 2 resumes", || produce(&mut cluster.client(2), "orphan") == 0);

    // A follower that refuses connections cannot have taken over, so consumers stay.
    cluster.take(2).kill();
    cluster.nodes[&1].wait_for_output("leaders stand down");
    assert_eq!(produce(&mut cluster.client(1), "idle"), NOT_LEADER);
    assert!(!cluster.client(1).read_all("idle").is_empty());
    assert_eq!(produce(&mut cluster.client(3), "kept"), 0);
}
