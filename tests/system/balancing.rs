//! The balancer, and `ottla cluster balance`.

use std::fs;
use std::time::Instant;

use ottla_client::{Admin, ClientConfig};
use ottla_cluster_view::moves::balance::ClientBalancer;
use ottla_cluster_view::moves::status::State;
use serde_json::Value;
use tokio::runtime::Runtime;

use crate::harness::cluster::{Cluster, Voters};
use crate::harness::wait::{until, until_true};

const TOPIC: &str = "orders";

/// The tests do not depend on how full the machine's disk is.
const SETTINGS: &str = "ottla.balancer.disk.max.load=1\nbroker.session.timeout.ms=3000\n\
                        broker.heartbeat.interval.ms=300\n";

/// Enough data that a throttle of one byte per second keeps a move from finishing.
const RECORDS: usize = 12;
const RECORD_BYTES: usize = 600_000;

fn status(cluster: &Cluster) -> Value {
    until("the controller reports the status", || {
        let output = cluster.try_tool("cluster", &["balance", "--status", "--json"]).ok()?;
        serde_json::from_str(&output).ok()
    })
}

#[track_caller]
fn wait_for_state(cluster: &Cluster, state: &str) -> Value {
    until(&format!("the balancer is {state}"), || {
        Some(status(cluster)).filter(|status| status["state"] == state)
    })
}

fn configure(cluster: &Cluster, setting: &str) {
    let all_brokers = ["--alter", "--entity-type", "brokers", "--entity-default"];
    cluster.tool("configs", &[&all_brokers[..], &["--add-config", setting]].concat());
}

fn create(cluster: &Cluster, topic: &str, assignment: &str) {
    cluster.tool("topics", &["--create", "--topic", topic, "--replica-assignment", assignment]);
}

/// Writes to partition 0.
fn fill(cluster: &Cluster, topic: &str) {
    let mut client = cluster.client(cluster.leader(topic, 0));
    let value = vec![b'x'; RECORD_BYTES];
    for _ in 0..RECORDS {
        until("a record is written", || client.produce(topic, &[&value]).expect("a response").ok());
    }
}

/// Returns the dynamic settings of all topics and running brokers.
fn dynamic_settings(cluster: &Cluster) -> String {
    let describe = |kind| cluster.tool("configs", &["--describe", "--entity-type", kind]);
    describe("topics") + &describe("brokers")
}

/// Waits until each of these brokers has that many in-sync replicas and leaders, and no move is left.
#[track_caller]
fn wait_for_shares(cluster: &Cluster, brokers: &[i32], replicas: usize, leaders: usize) {
    until_true(&format!("brokers {brokers:?} have equal shares"), || {
        let indexes = (0..).take(brokers.len() * leaders);
        let partitions: Vec<_> =
            indexes.filter_map(|index| cluster.partition(TOPIC, index)).collect();
        partitions
            .iter()
            .all(|partition| partition.isr_nodes.len() == partition.replica_nodes.len())
            && brokers.iter().all(|id| {
                let hosted = partitions.iter().filter(|partition| partition.isr_nodes.contains(id));
                let led = partitions.iter().filter(|partition| partition.leader_id == *id);
                hosted.count() == replicas && led.count() == leaders
            })
    });
}

#[test]
fn command_balances_in_mode_off_and_leaves_an_operators_move_and_throttle_alone() {
    let cluster = Cluster::start(3, Voters::Configured, SETTINGS);
    create(&cluster, TOPIC, "1:2,1:2,1:2,1:2,1:2,1:2");
    create(&cluster, "manual", "1");
    fill(&cluster, "manual");
    let file = cluster.setup(1).directory().join("moves.json");
    let moves = r#"{"version":1,"partitions":[{"topic":"manual","partition":0,"replicas":[2]}]}"#;
    fs::write(&file, moves).expect("the file is written");
    let file = file.display().to_string();
    let execute = ["--execute", "--throttle", "1", "--reassignment-json-file", &file];
    cluster.tool("reassign-partitions", &execute);
    let settings = until("the throttles are visible", || {
        Some(dynamic_settings(&cluster))
            .filter(|text| text.matches("throttled.rate=1 ").count() == 4)
    });
    assert_eq!(status(&cluster)["state"], "off");

    let planned = cluster.tool("cluster", &["balance", "--dry-run"]);
    assert_eq!(planned.matches("to even out replicas").count(), 4, "{planned}");
    assert!(!planned.contains("manual-0"), "{planned}");
    assert!(!cluster.tool("reassign-partitions", &["--list"]).contains(TOPIC));

    let output = cluster.tool("cluster", &["balance"]);
    assert!(output.contains("The cluster is balanced."), "{output}");
    wait_for_shares(&cluster, &[1, 2, 3], 4, 2);
    let listed = cluster.tool("reassign-partitions", &["--list"]);
    assert!(listed.contains("manual-0") && !listed.contains(TOPIC), "{listed}");
    until_true("only the operator's throttles are left", || dynamic_settings(&cluster) == settings);
    assert!(cluster.tool("cluster", &["balance", "--dry-run"]).contains("no moves"));
    wait_for_state(&cluster, "off");
}

#[test]
fn new_node_is_filled_across_a_failover_and_a_change_of_the_throttle() {
    let settings = format!(
        "{SETTINGS}confluent.balancer.enable=true\nottla.balancer.throttle.bytes.per.second=1\n"
    );
    let mut cluster = Cluster::start(3, Voters::InLog, &settings);
    // Each topic is even, so the totals decide that some of the large partitions move.
    create(&cluster, TOPIC, "1:2:3,2:3:1,3:1:2,1:2:3");
    let large = ["a", "b", "c", "d"];
    for topic in large {
        create(&cluster, topic, "1:2:3");
        fill(&cluster, topic);
    }
    assert_eq!(wait_for_state(&cluster, "balanced")["mode"], "membership");
    cluster.join();
    let is_throttled = |cluster: &Cluster| {
        let settings = dynamic_settings(cluster);
        settings.contains("throttled.rate=1 ") && settings.contains("throttled.replicas=0:4")
    };
    until_true("the moves are throttled", || is_throttled(&cluster));

    let active = cluster.active_controller();
    cluster.kill(active);
    until_true("another controller is active", || cluster.active_controller() != active);
    cluster.restart(active);
    until_true("the new controller continues the moves", || status(&cluster)["running_moves"] != 0);
    assert!(is_throttled(&cluster));

    configure(&cluster, "ottla.balancer.throttle.bytes.per.second=1000000000");
    wait_for_shares(&cluster, &[1, 2, 3, 4], 3, 1);
    assert_eq!(wait_for_state(&cluster, "balanced")["moves"], 0);
    until_true("the throttles are removed", || !dynamic_settings(&cluster).contains("throttled"));
    for topic in large {
        assert_eq!(cluster.client(cluster.leader(topic, 0)).read_all(topic).len(), RECORDS);
    }
}

#[test]
fn dead_node_stalls_the_balancer_until_another_node_can_take_its_replicas() {
    let mut cluster = Cluster::start(3, Voters::InLog, SETTINGS);
    create(&cluster, TOPIC, "1:2:3,2:3:1,3:1:2");
    fill(&cluster, TOPIC);
    configure(&cluster, "ottla.balancer.mode=continuous,ottla.balancer.heal.after.ms=500");
    wait_for_state(&cluster, "balanced");
    cluster.kill(3);

    let stalled = wait_for_state(&cluster, "stalled");
    let obstacle = &stalled["obstacles"][0];
    assert!(obstacle["partition"] == "orders-0" && obstacle["broker"] == 3, "{stalled}");
    let health = cluster.try_tool("status", &[]).expect_err("the cluster needs attention");
    assert!(health.contains("stalled") && health.contains("add a node"), "{health}");
    let failure = cluster.try_tool("cluster", &["balance"]).expect_err("an obstacle is left");
    assert!(failure.contains("orders-2: the replica cannot leave broker 3"), "{failure}");

    cluster.join();
    wait_for_shares(&cluster, &[1, 2, 4], 3, 1);
    wait_for_state(&cluster, "balanced");
    assert_eq!(cluster.client(cluster.leader(TOPIC, 0)).read_all(TOPIC).len(), RECORDS);
}

/// The command uses this balancer if the active controller is Apache Kafka's.
#[test]
fn client_balancer_removes_only_its_own_moves_and_throttles() {
    let cluster = Cluster::start(2, Voters::Configured, SETTINGS);
    create(&cluster, TOPIC, "1:2,1:2");
    for topic in ["a", "b"] {
        create(&cluster, topic, "1");
        fill(&cluster, topic);
        let list = "leader.replication.throttled.replicas=9:1";
        cluster.tool("configs", &["--alter", "--topic", topic, "--add-config", list]);
    }
    let settings = until("the operator's lists are visible", || {
        Some(dynamic_settings(&cluster)).filter(|text| text.matches("=9:1 ").count() == 2)
    });
    let runtime = Runtime::new().expect("a runtime");
    let _entered = runtime.enter();
    let client = ottla_client::Cluster::new(ClientConfig::new(&cluster.bootstrap()));
    let admin = Admin::new(client.expect("the config is valid"));
    let started_at = Instant::now();
    let run_until = |throttle, state| {
        let mut balancer = ClientBalancer::new(throttle);
        until_true(&format!("the client's balancer is {state:?}"), || {
            let status = runtime.block_on(balancer.poll(&admin, started_at.elapsed()));
            status.expect("the poll succeeds").is_some_and(|status| status.state == state)
        });
        balancer
    };
    let stop = |balancer: ClientBalancer| {
        runtime.block_on(balancer.stop(&admin)).expect("the cleanup succeeds");
        assert!(cluster.tool("reassign-partitions", &["--list"]).contains("No partition"));
        until_true("only the operator's lists are left", || dynamic_settings(&cluster) == settings);
    };

    let slow = run_until(Some(1), State::Moving);
    until_true("the move is throttled", || dynamic_settings(&cluster).contains("=9:1,0:1 "));
    assert!(cluster.tool("reassign-partitions", &["--list"]).contains("adding: 2"));
    stop(slow);
    stop(run_until(None, State::Balanced));
    wait_for_shares(&cluster, &[1, 2], 2, 1);
    until_true("a topic has moved", || cluster.leader("a", 0) != cluster.leader("b", 0));
}
