//! Statistics that only Ottla brokers report, and the pages that show them: rates, node reports,
//! activity and partitions.

use ottla_wire::additions::{Addition, NodeActivity, NodeReport, Rates};
use ottla_wire::codec::RawTaggedField;
use ottla_wire::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use ottla_wire::messages::{DescribeClusterRequest, ListOffsetsRequest};

use super::browser::{Browser, address, tools_for, with_console, with_logins};
use crate::harness::client::{Client, now_ms};
use crate::harness::cluster::{Cluster, Voters};
use crate::harness::node::Setup;
use crate::harness::tools::Tools;
use crate::secured::CERTIFICATES;

/// Returns the ListOffsets tagged fields for a topic's first partition.
fn partition_tagged_fields(
    client: &mut Client,
    topic: &str,
    requested: Vec<RawTaggedField>,
) -> Vec<RawTaggedField> {
    let partitions = vec![ListOffsetsPartition { timestamp: -1, ..Default::default() }];
    let topics =
        vec![ListOffsetsTopic { name: topic.to_owned(), partitions, ..Default::default() }];
    let request = ListOffsetsRequest {
        replica_id: -1,
        topics,
        unknown_tagged_fields: requested,
        ..Default::default()
    };
    let mut response = client.call(&request, 6).expect("the server responds");
    response.topics.remove(0).partitions.remove(0).unknown_tagged_fields
}

/// Returns the tagged fields from the DescribeCluster response.
fn node_tagged_fields(client: &mut Client, requested: Vec<RawTaggedField>) -> Vec<RawTaggedField> {
    let request = DescribeClusterRequest { unknown_tagged_fields: requested, ..Default::default() };
    client.call(&request, 0).expect("the server responds").unknown_tagged_fields
}

fn find_addition<A: Addition>(fields: &[RawTaggedField]) -> A {
    A::find(fields).expect("well-formed").expect("the tagged field is present")
}

#[test]
fn rates_and_notes_are_reported_only_to_clients_that_ask() {
    let setup = with_console(Setup::new());
    let listeners = format!("PLAINTEXT://{},SSL://{}:0", setup.address(), setup.address().ip());
    let setup = setup
        .set("listeners", listeners)
        .set("ssl.keystore.type", "PEM")
        .set("ssl.keystore.location", format!("{CERTIFICATES}/server.pem"))
        .set("log.retension.ms", 5)
        .set("num.io.threads", 8);
    let node = setup.start();
    let mut client = Client::connect(node.address);
    client.create_topic("orders", 2, &[]);
    let tools = Tools::at(&setup, setup.address().port(), "");
    client
        .produce("orders", &[b"a", b"b", b"c"])
        .expect("the server responds")
        .expect("the write succeeds");
    assert_eq!(client.read_all("orders").len(), 3);

    assert!(partition_tagged_fields(&mut client, "orders", Vec::new()).is_empty());
    assert!(node_tagged_fields(&mut client, Vec::new()).is_empty());
    let rates: Rates =
        find_addition(&partition_tagged_fields(&mut client, "orders", vec![Rates::question()]));
    assert!(
        rates.records_in > 0.0 && rates.records_in <= 3.0 && rates.bytes_out > 0.0,
        "{rates:?}"
    );
    let report: NodeReport =
        find_addition(&node_tagged_fields(&mut client, vec![NodeReport::question()]));
    assert!(report.now.rates.bytes_in > 0.0 && report.now.slow_write_ms > 0.0, "{report:?}");
    assert_eq!(report.idle_keys, ["log.retension.ms"]);
    let [certificate] = &report.certificates[..] else { panic!("{report:?}") };
    assert!(certificate.listener == "SSL" && certificate.expires_at_ms > now_ms(), "{report:?}");

    let mut browser = Browser::new(address(&setup));
    let page = "/topics/orders/partitions";
    browser
        .get(page)
        .assert_contains("0 broker 1 1 0 3")
        .assert_contains("1 broker 1 1 0 0 0 B 0 0 B 0 B")
        .assert_contains("keys will move");
    browser.post(page, "add", &[("total", "1")]).assert_contains("INVALID_PARTITIONS");
    browser
        .post(page, "add", &[("total", "3")])
        .assert_contains("--partitions 3")
        .assert_contains("2 broker 1");

    let quota = ["--alter", "--client", "system", "--add-config", "producer_byte_rate=1000"];
    tools.run("configs", &quota).expect("the change succeeds");
    client
        .produce("orders", &[&[0; 100_000]])
        .expect("the server responds")
        .expect("the write succeeds");
    let requested = vec![NodeReport::question()];
    let report: NodeReport =
        find_addition(&node_tagged_fields(&mut Client::connect(node.address), requested));
    let [held] = &report.throttled[..] else { panic!("{report:?}") };
    assert_eq!((held.client_id.as_str(), held.quota.as_str()), ("system", "producer_byte_rate"));
}

#[test]
fn activity_shows_changes_and_rejections_to_users_who_may_describe_the_cluster() {
    let setup = with_logins(with_console(Setup::new()));
    let node = setup.start();
    let admin = tools_for(&setup, "admin");
    let bob = tools_for(&setup, "bob");
    admin.create_topic("orders").expect("creation succeeds");
    node.wait_for_output("resource=\"Topic:orders\" change=\"create, partitions: 1, replicas: 1\" principal=\"User:admin\"");
    admin
        .run("configs", &["--alter", "--topic", "orders", "--add-config", "retention.ms=7654321"])
        .expect("the change succeeds");
    let user = ["--alter", "--user", "carol", "--add-config", "SCRAM-SHA-512=[password=xyzzy]"];
    admin.run("configs", &user).expect("the change succeeds");
    for _ in 0..2 {
        bob.create_topic("bobs").expect_err("should be denied");
    }
    bob.run("acls", &["--list"]).expect_err("should be denied");
    Browser::new(address(&setup)).log_in("alice", "plugh").assert_not_contains("Log out");
    node.wait_for_output("user=\"alice\" mechanism=\"PLAIN\"");

    let mut browser = Browser::logged_in(address(&setup), "admin");
    browser
        .await_text("/activity", "User:alice PLAIN login Failed: ")
        .assert_contains("The audit log is not enabled")
        .assert_contains("User:admin Topic orders create, partitions: 1")
        .assert_contains("User:admin Topic orders set retention.ms")
        .assert_contains("user carol: set a password")
        .assert_contains("User:bob Cluster DescribeAcls Denied: requires Describe")
        .assert_contains("User:bob Topic bobs create Denied: requires Create (2 times")
        .assert_contains("--add --allow-principal User:bob --operation Create --topic=bobs")
        .assert_not_contains("7654321")
        .assert_not_contains("xyzzy")
        .assert_not_contains("plugh");
    browser
        .get("/activity?kind=changes&filter=CAROL")
        .assert_contains("set a password")
        .assert_not_contains("retention.ms");

    let allow = ["--add", "--allow-principal", "User:bob", "--operation", "Create", "--topic=bobs"];
    admin.run("acls", &allow).expect("added");
    bob.create_topic("bobs").expect("allowed");
    browser
        .get("/activity")
        .assert_contains("add the ACL ALLOW User:bob CREATE on Topic:LITERAL:bobs from *");
    let mut bobs = Browser::logged_in(address(&setup), "bob");
    bobs.get("/activity")
        .assert_contains("requires Describe on the cluster")
        .assert_not_contains("orders");
    assert!(!node.output().contains("xyzzy") && !node.output().contains("plugh"));
}

#[test]
fn a_client_without_permissions_gets_no_report() {
    let setup = Setup::new()
        .set("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer");
    let node = setup.start();
    let mut client = Client::connect(node.address);
    assert!(
        node_tagged_fields(&mut client, vec![NodeReport::question(), NodeActivity::question()])
            .is_empty()
    );
}

#[test]
fn partitions_explain_an_outage_and_get_their_preferred_leaders_back() {
    let setups = vec![with_console(Setup::new()), Setup::new(), Setup::new()];
    let mut cluster =
        Cluster::start_on(setups, Voters::Configured, "auto.leader.rebalance.enable=false\n");
    for (topic, replicas) in [("pair", "3:2"), ("lone", "3")] {
        cluster.retry_tool(
            1,
            "topics",
            &["--create", "--topic", topic, "--replica-assignment", replicas],
        );
    }
    let mut browser = Browser::new(address(cluster.setup(1)));
    browser.await_text("/topics/lone/partitions", "0 broker 3");
    cluster.stop(3);
    browser.await_text("/topics/lone/partitions", "broker 3 is down: start it");
    cluster.restart(3);

    let page = "/topics/pair/partitions";
    browser.await_text(page, "not the preferred leader").assert_contains("Elect preferred leaders");
    browser.post(page, "elect", &[]).assert_contains("Elected the preferred leader of 1 partition");
    browser.await_text(page, "0 broker 3");
    browser.await_text("/activity", "Topic pair elect leaders, partitions: 0");
}
