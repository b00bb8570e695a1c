//! Clusters of three combined nodes, and clusters with a separate controller and broker.

mod compaction;
mod restarts;

use std::time::{Duration, Instant};

use ottla_wire::ErrorCode;
use ottla_wire::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use ottla_wire::messages::{FindCoordinatorRequest, InitProducerIdRequest, TxnOffsetCommitRequest};

use crate::harness::client::Client;
use crate::harness::cluster::{Cluster, Voters, format};
use crate::harness::node::Setup;
use crate::harness::timing::assert_fastest_below;
use crate::harness::wait::until;

/// Settings that detect failed brokers quickly, to keep the tests short.
const QUICK: &str = "broker.session.timeout.ms=1500\nbroker.heartbeat.interval.ms=200\n";

const TOPIC: &str = "replicated";

#[test]
fn nodes_stop_in_turn_and_come_back() {
    let mut cluster = Cluster::start(3, Voters::Configured, QUICK);
    cluster.client(2).create_replicated(TOPIC, 3, 3, &[("min.insync.replicas", "2")]);
    for id in 1..=3 {
        cluster.stop(id);
        // The stopped node has handed over all leadership.
        for partition in 0..3 {
            assert_ne!(cluster.leader(TOPIC, partition), id);
        }
        assert_ne!(cluster.active_controller(), id);
        cluster.client(id % 3 + 1).create_replicated(&format!("after-{id}"), 1, 2, &[]);
        cluster.restart(id);
        cluster.wait_for_isr_size(TOPIC, 0, 3);
    }
}

#[test]
fn replicas_move_no_faster_than_their_throttle() {
    let cluster = Cluster::start(3, Voters::Configured, "");
    cluster.client(1).create_replicated("moved", 1, 2, &[]);
    let before = until("the topic is known", || cluster.partition("moved", 0)).replica_nodes;
    let new = (1..=3)
        .find(|id| !before.contains(id))
        .expect("only two of the three brokers have a replica");
    let mut client = cluster.client(cluster.leader("moved", 0));
    let value = vec![7; 100_000];
    for _ in 0..30 {
        until("a record is written", || {
            client.produce("moved", &[&value]).expect("the server responds").ok()
        });
    }
    let directory = Setup::new();
    let moves = directory.directory().join("moves.json");
    let replicas = [before[0], new];
    let text = format!(
        r#"{{"version":1,"partitions":[{{"topic":"moved","partition":0,"replicas":{replicas:?}}}]}}"#
    );
    std::fs::write(&moves, text).expect("the write succeeds");
    let moves = moves.display().to_string();
    let reassign = |arguments: &[&str]| {
        let named = ["--reassignment-json-file", &moves];
        cluster.tool("reassign-partitions", &[&named[..], arguments].concat())
    };
    let started_at = Instant::now();
    reassign(&["--execute", "--throttle", "500000"]);
    until("the replica has moved", || {
        let known = cluster.partition("moved", 0)?;
        (known.replica_nodes == replicas && known.isr_nodes.len() == 2).then_some(())
    });
    // 3 MB at 0.5 MB per second, minus the last response and the allowed burst.
    assert!(started_at.elapsed() > Duration::from_secs(2), "it took {:?}", started_at.elapsed());
    let verified = reassign(&["--verify"]);
    assert!(verified.contains("Clearing broker-level throttles"), "{verified}");
}

/// A service manager may stop a node at any time, even while it cannot start. Its logs are
/// untouched at that point, so the next startup must not treat this as a crash.
#[test]
fn node_that_waits_for_its_controllers_ends_with_the_first_signal() {
    // The node must not wait for a controller handover, whose timeout is fixed at 10 s.
    assert_fastest_below(Duration::from_secs(10), || {
        let mut cluster = Cluster::start(3, Voters::Configured, QUICK);
        cluster.client(2).create_replicated(TOPIC, 3, 3, &[]);
        cluster.stop(3);
        cluster.kill(1);
        cluster.kill(2);
        let setup = cluster.setup(3);
        let marker = || std::fs::read_to_string(setup.data.join(".kafka_cleanshutdown")).ok();
        let left = marker();
        assert!(left.is_some());
        let node = setup.spawn();
        node.wait_for_output("waiting for ");
        assert_eq!(marker(), None, "the marker is removed during startup");
        let started_at = Instant::now();
        node.stop();
        let elapsed = started_at.elapsed();
        assert_eq!(marker(), left);
        elapsed
    });
}

#[test]
fn controller_and_broker_run_apart() {
    let controller = Setup::new();
    let broker = Setup::new();
    let meeting_point = format!("{}:9093", controller.address().ip());
    let file = |setup: &Setup, id: i32, lines: &str| {
        format!(
            "node.id={id}\ncontroller.listener.names=CONTROLLER\n\
             controller.quorum.bootstrap.servers={meeting_point}\nlog.dirs={}\n{lines}",
            setup.data.display()
        )
    };
    let lines = format!("process.roles=controller\nlisteners=CONTROLLER://{meeting_point}\n");
    let text = file(&controller, 1, &lines);
    let controller = controller.file(&text);
    let lines = format!("process.roles=broker\nlisteners=PLAINTEXT://{}\n", broker.address());
    let text = file(&broker, 2, &lines);
    let broker = broker.file(&text);
    format(&controller, &["--standalone"]);
    format(&broker, &["--no-initial-controllers"]);
    let first = controller.start();
    let served = broker.start();
    let mut client = Client::connect(served.address);
    client.create_topic("apart", 1, &[]);
    // The broker learns about the topic slightly later than the client does.
    until("a record is written", || {
        client.produce("apart", &[b"one"]).expect("the server responds").ok()
    });
    // Apache Kafka's brokers create the internal group and transaction topics this way.
    Client::connect(meeting_point.parse().expect("an address")).create_topic("direct", 1, &[]);
    until("a record is written", || {
        client.produce("direct", &[b"one"]).expect("the server responds").ok()
    });
    // Producing needs no controller, but a metadata change waits for one.
    first.kill();
    client.produce("apart", &[b"two"]).expect("the server responds").expect("the write succeeds");
    let first = controller.start();
    client.create_topic("later", 1, &[]);
    assert_eq!(client.read_all("apart"), ["one", "two"]);
    served.stop();
    first.stop();
}

/// With any other error, a producer would retry on the same broker until it gives up.
#[test]
fn txn_offset_commit_returns_not_coordinator_on_other_brokers() {
    let cluster = Cluster::start(3, Voters::Configured, QUICK);
    cluster.client(1).create_replicated(TOPIC, 1, 3, &[]);
    let identify = InitProducerIdRequest {
        transactional_id: Some("copier".to_owned()),
        transaction_timeout_ms: 60_000,
        producer_id: -1,
        producer_epoch: -1,
        ..InitProducerIdRequest::default()
    };
    for (key, key_type) in [("copier", 1), ("readers", 0)] {
        let find = FindCoordinatorRequest { key: key.to_owned(), key_type, ..Default::default() };
        until("there is a coordinator", || {
            (cluster.client(1).call(&find, 2).ok()?.error_code == 0).then_some(())
        });
    }
    let producer = until("a producer id", || {
        let responses =
            (1..=3).map(|id| cluster.client(id).call(&identify, 4).expect("the server responds"));
        responses.into_iter().find(|response| response.error_code == 0)
    });
    let commit = TxnOffsetCommitRequest {
        transactional_id: "copier".to_owned(),
        group_id: "readers".to_owned(),
        producer_id: producer.producer_id,
        producer_epoch: producer.producer_epoch,
        generation_id_or_member_epoch: -1,
        topics: vec![TxnOffsetCommitRequestTopic {
            name: TOPIC.to_owned(),
            partitions: vec![TxnOffsetCommitRequestPartition::default()],
            ..TxnOffsetCommitRequestTopic::default()
        }],
        ..TxnOffsetCommitRequest::default()
    };
    until("the coordinator takes the offsets", || {
        let mut codes: Vec<i16> = (1..=3)
            .map(|id| {
                let response = cluster.client(id).call(&commit, 5).expect("the server responds");
                response.topics[0].partitions[0].error_code
            })
            .collect();
        codes.sort_unstable();
        let other = ErrorCode::NotCoordinator.code();
        assert!(!codes.contains(&ErrorCode::NotLeaderOrFollower.code()), "{codes:?}");
        (codes == [0, other, other]).then_some(())
    });
}
