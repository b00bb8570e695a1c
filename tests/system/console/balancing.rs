//! The balancer's state, obstacles and decommissions in the console.

use ottla_client::ProducerRecord;
use tokio::runtime::Runtime;

use super::browser::{Browser, address, tools_for, with_console, with_logins};
use crate::harness::cluster::{Cluster, Voters};
use crate::harness::node::Setup;
use crate::harness::records;

const PAGE: &str = "/brokers/balancing";

/// Small fetches let the throttle hold back a small topic.
const SETTINGS: &str = "ottla.balancer.heal.after.ms=0\nottla.balancer.moves.per.broker=1\n\
    ottla.balancer.throttle.bytes.per.second=1000\nreplica.fetch.max.bytes=16384\n";

#[track_caller]
fn configure(cluster: &Cluster, setting: &str) {
    let entity = ["--entity-type", "brokers", "--entity-default"];
    cluster.tool("configs", &[&["--alter", "--add-config", setting][..], &entity].concat());
}

#[test]
fn obstacles_moves_and_a_decommission_are_shown() {
    let mut cluster = Cluster::start_on(vec![with_console(Setup::new())], Voters::InLog, SETTINGS);
    let lost = cluster.join();
    let assignment = ["--create", "--topic", "orders", "--replica-assignment", "1:2,2:1,1:2,2:1"];
    cluster.retry_tool(1, "topics", &assignment);
    let record = |number: i32| {
        ProducerRecord::new("orders", format!("{number:0500}")).with_partition(number % 4)
    };
    let client = records::at(&cluster.bootstrap());
    let runtime = Runtime::new().expect("the runtime starts");
    runtime.block_on(records::write(&client, (0..4000).map(record).collect()));
    let mut browser = Browser::new(address(cluster.setup(1)));
    browser.await_text(PAGE, "Mode off").assert_contains("ottla.balancer.mode=continuous");

    configure(&cluster, "ottla.balancer.mode=membership");
    browser.await_text(PAGE, "Balanced Nothing has to move. Mode membership");
    browser.get("/").assert_not_contains(PAGE);

    cluster.stop(lost);
    browser
        .await_text(PAGE, "Stalled")
        .assert_contains(
            "4 obstacles The replica cannot leave broker 2 because 1 of 2 brokers are fenced, \
             which is more than 40%. Broker 2 orders-0 orders-1 orders-2 orders-3 Next: start the \
             fenced brokers",
        )
        .assert_contains("Dead brokers Broker 2");
    let overview = browser.get("/");
    overview.assert_contains("Balancing Stalled 4 obstacles").assert_contains("Show all obstacles");
    assert!(overview.html.contains(&format!("href=\"{PAGE}\"")));

    cluster.join();
    browser
        .await_text(PAGE, "Running moves 1 Show partitions Remaining moves 3 Left to copy")
        .assert_contains("Remaining time")
        .assert_contains("Throttle 1.0 KB/s per broker");
    // A move does not hide that the dead broker's replicas are missing.
    browser.get("/topics").assert_contains("4 partitions not in sync");
    cluster.restart(lost);
    let decommission = ["--alter", "--broker", "2", "--add-config", "ottla.decommission=true"];
    cluster.retry_tool(lost, "configs", &decommission);
    browser
        .await_text(PAGE, "Node 2 4 Its replicas have to move")
        .assert_contains("--id 2 --cancel")
        .assert_not_contains("Dead brokers");
    browser.await_text("/brokers", "Balancing Moving ");
    browser.get("/").assert_contains("decommissioning node 2");

    browser.await_text("/topics", "2 (1 partition moving)");
    browser
        .await_text("/topics/orders/partitions", "3 (being added)")
        .assert_not_contains("not in sync");
    browser.await_text("/brokers?id=3", "being added");
    browser.await_text(PAGE, "/s over the last minute");

    let fast = "ottla.balancer.throttle.bytes.per.second=1000000000";
    configure(&cluster, fast);
    browser.await_text(PAGE, "Finished: node 2.");
    browser.await_text(PAGE, "Balanced").assert_not_contains("Left to copy");
}

#[test]
fn the_balancer_is_shown_only_to_users_who_may_describe_the_cluster() {
    let setup = with_logins(with_console(Setup::new()))
        .set("ottla.balancer.mode", "continuous")
        .set("ottla.balancer.exclude.topics", "<b>.*");
    let _node = setup.start();
    let mut bob = Browser::logged_in(address(&setup), "bob");
    bob.get(PAGE).assert_contains("needs Describe on the cluster").assert_not_contains("Mode");

    let acl = ["--add", "--allow-principal", "User:bob", "--operation", "Describe", "--cluster"];
    tools_for(&setup, "admin").run("acls", &acl).expect("the change succeeds");
    bob.await_text(PAGE, "Balanced").assert_contains("Disk usage limit 80% Excluded topics <b>.*");
}
