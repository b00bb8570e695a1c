//! A standalone server whose brokers do not audit yet, or not all.

use ottla_audit::TOPIC;
use rustix::process::Signal;

use super::services::{SCHEMA, at_port};
use super::{ENABLE, FAILURE, SUCCESS, await_request};
use crate::harness::cluster::{Cluster, Voters};
use crate::harness::node::Setup;
use crate::harness::service::{Service, request};

const REBALANCE_DELAY: &str = "group.initial.rebalance.delay.ms";

fn start_registry(setup: &Setup) -> Service {
    let settings = format!("kafkastore.bootstrap.servers={}\n", setup.address());
    let mut registry =
        Service::registry(&setup.directory().join("registry"), at_port(setup, 8081), &settings);
    registry.start();
    registry
}

fn register(registry: &Service, subject: &str) {
    registry.request_ok("POST", &format!("/subjects/{subject}/versions"), SCHEMA);
}

#[test]
fn no_change_is_announced_until_a_restart_enables_auditing() {
    const CHANGES: u64 = 40;
    let setup = Setup::new().set(REBALANCE_DELAY, 0);
    let metrics = at_port(&setup, 9464);
    let mut setup = setup.set("ottla.http.listener", metrics);
    let node = setup.start();
    let registry = start_registry(&setup);
    for index in 0..CHANGES {
        register(&registry, &format!("before-{index}"));
    }
    // Changes are announced in DescribeCluster requests, which the registry also sends at startup.
    let (_, page) = request(metrics, "GET", "/metrics", "").expect("a response");
    let name = "kafka_network_requests_total{request=\"DescribeCluster\"} ";
    let count = page.lines().find_map(|line| line.strip_prefix(name)?.parse::<u64>().ok());
    assert!(count.is_some_and(|count| count < CHANGES / 2), "{count:?}");

    node.kill();
    setup.change(ENABLE, true);
    let _node = setup.start();
    register(&registry, "after");
    await_request(&[setup.address().into()], "register_schema", "after", SUCCESS);
}

#[test]
fn first_change_after_auditing_is_enabled_is_recorded_despite_an_outage() {
    let mut setup = Setup::new().set(REBALANCE_DELAY, 0);
    let node = setup.start();
    let registry = start_registry(&setup);
    register(&registry, "before");
    node.stop();
    setup.change(ENABLE, true);
    let node = setup.start();

    node.signal(Signal::STOP);
    // A malformed change is recorded too, and is answered without a broker.
    let (status, body) = registry.request("PUT", "/config/during", "{").expect("a response");
    assert!((400..500).contains(&status), "{status} {body}");
    node.kill();
    let _node = setup.start();
    await_request(&[setup.address().into()], "update_config", "during", FAILURE);
}

#[test]
fn changes_are_recorded_although_the_first_broker_does_not_audit() {
    let settings = format!("{ENABLE}=true\n{REBALANCE_DELAY}=0\n");
    let mut cluster = Cluster::start(3, Voters::Configured, &settings);
    cluster.wait_for_isr_size(TOPIC, 0, 3);
    cluster.restart_with(1, ENABLE, false);
    let registry = start_registry(cluster.setup(1));
    register(&registry, "orders");
    let event = await_request(&cluster.addresses(), "register_schema", "orders", SUCCESS);
    assert_ne!(event["unmapped"]["node_id"], 1);
}
