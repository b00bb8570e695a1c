//! The audit log in clusters that lose a controller or the topic's replicas.

use std::fs;
use std::net::SocketAddr;

use ottla_audit::TOPIC;
use ottla_wire::ErrorCode;
use ottla_wire::messages::metadata_request::MetadataRequestTopic;
use ottla_wire::messages::{DeleteTopicsRequest, MetadataRequest};
use rustix::process::Signal;

use super::{ENABLE, SESSIONS, SUCCESS, await_event, await_request, occurrences, read};
use crate::harness::client::Client;
use crate::harness::cluster::{Cluster, Voters, format};
use crate::harness::node::{Node, Setup};
use crate::harness::tools::Tools;
use crate::harness::wait::{until, until_true};

/// Returns a formatted, auditing node of a cluster whose only controller is node 1 at `controller`.
fn node(setup: Setup, id: i32, controller: SocketAddr, settings: &str) -> Setup {
    let role = match id {
        1 => format!("process.roles=controller\nlisteners=CONTROLLER://{controller}\n"),
        _ => format!("process.roles=broker\nlisteners=PLAINTEXT://{}\n", setup.address()),
    };
    let file = format!(
        "{role}node.id={id}\ncontroller.listener.names=CONTROLLER\nlog.dirs={}\n\
         controller.quorum.voters=1@{controller}\n{ENABLE}=true\n{SESSIONS}{settings}",
        setup.data.display()
    );
    let setup = setup.file(&file);
    format(&setup, &[]);
    setup
}

fn controller() -> (Setup, SocketAddr) {
    let setup = Setup::new();
    let address = setup.address().into();
    (node(setup, 1, address, ""), address)
}

#[test]
fn changes_through_every_broker_are_recorded_across_a_controller_failover() {
    let mut cluster = Cluster::start(3, Voters::Configured, &format!("{ENABLE}=true\n{SESSIONS}"));
    let brokers = cluster.addresses();
    cluster.wait_for_isr_size(TOPIC, 0, 3);
    for id in 1..=3 {
        cluster.client(id).create_topic(&format!("before-{id}"), 1, &[]);
    }
    for id in 1..=3 {
        let name = format!("before-{id}");
        let event = await_request(&brokers, "create_topics", &name, SUCCESS);
        assert_eq!(event["unmapped"]["node_id"], id);
        assert_eq!(event["src_endpoint"]["name"], "system");
        assert_eq!(occurrences(&read(&brokers), "create_topics", &name), 1);
    }
    let active = cluster.active_controller();
    cluster.client(active).create_topic("last-words", 1, &[]);
    cluster.kill(active);
    cluster.client(active % 3 + 1).create_topic("after", 1, &[]);
    await_request(&brokers, "create_topics", "after", SUCCESS);
    cluster.restart(active);
    await_request(&brokers, "create_topics", "last-words", SUCCESS);
}

#[test]
fn controller_only_node_records_direct_requests_and_those_of_brokers_that_do_not_audit() {
    let (controller, address) = controller();
    let broker = node(Setup::new(), 2, address, "");
    let brokers = [broker.address().into()];
    let first = controller.start();
    // No broker exists yet, so the event can only be in the controller's spool.
    assert!(!Client::connect(address).try_create_topic(TOPIC).expect("a response"));
    first.kill();
    let _controller = controller.start();
    let _broker = broker.start();
    let denied = await_request(&brokers, "create_topics", TOPIC, super::FAILURE);
    assert_eq!(denied["status_code"], "TOPIC_AUTHORIZATION_FAILED");

    Client::connect(address).create_topic("direct", 1, &[]);
    let silent = node(Setup::new(), 3, address, "").set(ENABLE, false);
    let silent = silent.start();
    Client::connect(silent.address).create_topic("forwarded", 1, &[]);
    for name in ["direct", "forwarded"] {
        let event = await_request(&brokers, "create_topics", name, SUCCESS);
        assert_eq!(event["unmapped"]["node_id"], 1);
        assert_eq!(event["src_endpoint"]["name"], "system");
    }
}

#[test]
fn offline_topic_fills_the_spool_and_can_be_repaired() {
    let (controller, address) = controller();
    let settings = "ottla.audit.replication.factor=1\nottla.audit.spool.bytes=16384\n";
    let [leader, rejecting, permitting] =
        [2, 3, 4].map(|id| node(Setup::new(), id, address, settings));
    let permitting = permitting.set("ottla.audit.failure.policy", "permit");
    let brokers = [leader.address().into()];
    let _controller = controller.start();
    let leading = leader.start();
    await_event(&brokers, "the first event", |_| true);
    let first = rejecting.start();
    let second = permitting.start();
    leading.stop();

    let mut client = Client::connect(first.address);
    let names = (0..100).map(|number| format!("spooled-{number}"));
    let spooled: Vec<String> =
        names.take_while(|name| client.try_create_topic(name).expect("a response")).collect();
    assert!((1..100).contains(&spooled.len()), "{spooled:?}");
    let tools = Tools::at(&rejecting, 9092, "");
    let topics = tools.run("topics", &["--list"]).expect("reads are not affected");
    assert!(!topics.contains(&format!("spooled-{}\n", spooled.len())), "{topics}");
    let mut client = Client::connect(second.address);
    for number in 0..40 {
        client.create_topic(&format!("permitted-{number}"), 1, &[]);
    }
    until("the status reports the spool", || {
        tools
            .run("status", &[])
            .err()
            .filter(|text| text.contains("audit events cannot be recorded"))
    });

    let plan = rejecting.directory().join("plan.json");
    let partition = format!(r#"{{"topic":"{TOPIC}","partition":0,"replicas":[3]}}"#);
    fs::write(&plan, format!(r#"{{"version":1,"partitions":[{partition}]}}"#)).expect("written");
    let plan = plan.display().to_string();
    let arguments = ["--execute", "--reassignment-json-file", &plan];
    tools.run("reassign-partitions", &arguments).expect("a repair is not rejected");
    first.kill();
    let _leading = leader.start();
    let first = rejecting.start();
    let brokers = [brokers[0], first.address];
    for name in &spooled {
        await_request(&brokers, "create_topics", name, SUCCESS);
    }
    await_request(&brokers, "alter_partition_reassignments", TOPIC, SUCCESS);
    await_event(&brokers, "the notice of lost events", |event| {
        event["unmapped"]["node_id"] == 4 && event["unmapped"]["lost_events"].is_u64()
    });
    let mut client = Client::connect(first.address);
    until_true("changes are accepted", || client.try_create_topic("later").expect("a response"));
}

#[test]
fn decommissioned_broker_stays_until_its_events_are_in_the_topic() {
    while_a_decommissioned_broker_waits(|leader, _, mut departing| {
        let _leading = leader.start();
        assert!(until("the broker exits", || departing.exit_status()).success());
        await_request(&[leader.address().into()], "incremental_alter_configs", "3", SUCCESS);
    });
}

#[test]
fn decommissioned_broker_that_can_no_longer_deliver_its_events_says_so_and_exits() {
    while_a_decommissioned_broker_waits(|_, staying, departing| {
        departing.signal(Signal::STOP);
        until_true("the broker is unregistered", || {
            let mut command = staying.command();
            command.args(["cluster", "list-endpoints", "--include-fenced-brokers"]);
            let output =
                command.args(["--bootstrap-server", &staying.address().to_string()]).output();
            let listed = String::from_utf8(output.expect("the tool starts").stdout).expect("text");
            let lists = |id| listed.lines().any(|line| line.starts_with(id));
            lists("4 ") && !lists("3 ")
        });
        departing.signal(Signal::CONT);
        let exit = departing.wait();
        assert!(exit.output.contains("hint: archive ottla-audit-spool"), "{}", exit.output);
    });
}

/// Decommissions broker 3 while the audit topic's only replica is down. Passes the setups of that
/// replica's broker and of a running broker, and the waiting broker, to `check`.
fn while_a_decommissioned_broker_waits(check: impl FnOnce(&Setup, &Setup, Node)) {
    let (controller, address) = controller();
    let settings = "ottla.audit.replication.factor=1\n";
    let [leader, leaving, staying] = [2, 3, 4].map(|id| node(Setup::new(), id, address, settings));
    let _controller = controller.start();
    let leading = leader.start();
    await_event(&[leader.address().into()], "the first event", |_| true);
    let departing = leaving.start();
    let _staying = staying.start();
    leading.stop();
    let tools = Tools::at(&leaving, 9092, "");
    let change = ["--alter", "--broker", "3", "--add-config", "ottla.decommission=true"];
    tools.run("configs", &change).expect("the change is accepted");
    departing.wait_for_output("stays until its audit events have reached the topic");
    check(&leader, &staying, departing);
}

#[test]
fn failing_automatic_creations_leave_room_for_changes() {
    let (controller, address) = controller();
    let settings = "ottla.audit.replication.factor=1\nottla.audit.spool.bytes=16384\n\
                    default.replication.factor=3\n";
    let [leader, other] = [2, 3].map(|id| node(Setup::new(), id, address, settings));
    let _controller = controller.start();
    let leading = leader.start();
    await_event(&[leader.address().into()], "the first event", |_| true);
    let running = other.start();
    leading.stop();

    let mut client = Client::connect(running.address);
    for number in 0..60 {
        let name = Some(format!("automatic-{number}"));
        let topics = Some(vec![MetadataRequestTopic { name, ..Default::default() }]);
        let request =
            MetadataRequest { topics, allow_auto_topic_creation: true, ..Default::default() };
        client.call(&request, 9).expect("a response");
    }
    let change = ["--alter", "--broker", "3", "--add-config", "log.retention.ms=1000000"];
    Tools::at(&other, 9092, "").run("configs", &change).expect("the spool has room");
}

#[test]
fn failure_after_a_retry_on_another_controller_has_an_unknown_outcome() {
    let cluster = Cluster::start(3, Voters::Configured, &format!("{ENABLE}=true\n{SESSIONS}"));
    cluster.wait_for_isr_size(TOPIC, 0, 3);
    let active = cluster.active_controller();
    let mut client = cluster.client(active % 3 + 1);
    client.create_topic("before", 1, &[]);
    cluster.signal(active, Signal::STOP);
    let topic_names = vec!["gone".to_owned()];
    let request = DeleteTopicsRequest { topic_names, timeout_ms: 60_000, ..Default::default() };
    let response = client.call(&request, 5).expect("a response");
    assert_eq!(response.responses[0].error_code, ErrorCode::UnknownTopicOrPartition.code());

    let mut brokers = cluster.addresses();
    brokers.remove(active as usize - 1);
    await_request(&brokers, "delete_topics", "gone", super::UNKNOWN);
}
