//! Standalone services while a broker hangs without closing its connections.

use std::net::SocketAddrV4;

use rustix::process::Signal;
use serde_json::json;

use crate::harness::cluster::{Cluster, Voters};
use crate::harness::service::Service;

const SETTINGS: &str = "broker.session.timeout.ms=3000\nbroker.heartbeat.interval.ms=300\n\
                        group.initial.rebalance.delay.ms=0\n\
                        offsets.topic.num.partitions=1\ntransaction.state.log.num.partitions=1\n";
const COMMAND_TOPIC: &str = "_confluent-ksql-default__command_topic";
const STATE_TOPICS: [&str; 2] = ["_schemas", COMMAND_TOPIC];
const TRANSACTIONS_TOPIC: &str = "__transaction_state";
/// Clients prefer the first broker for metadata. If that one hung, they would wait for its fencing
/// before they reached a leader or a coordinator.
const HUNG: i32 = 3;
const OTHER: i32 = 1;

#[test]
fn changes_succeed_at_the_first_attempt_while_a_leader_or_a_coordinator_hangs() {
    let cluster = Cluster::start(3, Voters::Configured, SETTINGS);
    let setup = cluster.setup(1);
    let at_port = |port| SocketAddrV4::new(*setup.address().ip(), port);
    let settings = format!("kafkastore.bootstrap.servers={}\n", cluster.bootstrap());
    let mut registry =
        Service::registry(&setup.directory().join("registry"), at_port(8081), &settings);
    let settings = format!("bootstrap.servers={}\n", cluster.bootstrap());
    let mut sql = Service::sql(&setup.directory().join("sql"), at_port(8088), &settings);
    registry.start();
    sql.start();
    let change = |name: &str| {
        let schema = json!({ "schema": "\"string\"" }).to_string();
        let statement = json!({ "ksql": format!("CREATE TYPE {name} AS STRING;") }).to_string();
        std::thread::scope(|scope| {
            let path = format!("/subjects/{name}/versions");
            let registry = &registry;
            scope.spawn(move || registry.request_ok("POST", &path, &schema));
            sql.request_ok("POST", "/ksql", &statement);
        });
    };
    change("first");

    for (leader, coordinator) in [(OTHER, HUNG), (HUNG, OTHER), (HUNG, HUNG)] {
        let roles = STATE_TOPICS.map(|topic| (topic, leader));
        for (topic, id) in roles.into_iter().chain([(TRANSACTIONS_TOPIC, coordinator)]) {
            cluster.wait_for_isr_size(topic, 0, 3);
            cluster.move_leadership(topic, id);
        }
        // The services learn the new leaders, and connect to them.
        change(&format!("before_{leader}_{coordinator}"));
        cluster.signal(HUNG, Signal::STOP);
        change(&format!("during_{leader}_{coordinator}"));
        cluster.signal(HUNG, Signal::CONT);
    }
}
