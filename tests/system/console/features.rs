//! Schema validation, Iceberg tables and topic protection in the console.

use ottla_wire::ErrorCode;

use super::browser::{Browser, address, tools_for, with_console, with_logins};
use crate::harness::client::{batch, produce_request};
use crate::harness::cluster::{Cluster, Voters};
use crate::harness::node::Setup;
use crate::harness::wait::until_true;

/// Brokers without a schema registry reject every batch of a topic with this setting.
const VALIDATED: &str = "confluent.value.schema.validation=true";

/// Creates a topic whose partitions 0 and 1 are on the brokers 1 and 2.
#[track_caller]
fn create(cluster: &Cluster, topic: &str, settings: &[&str]) {
    let mut arguments = vec!["--create", "--topic", topic, "--replica-assignment", "1,2"];
    arguments.extend(settings.iter().flat_map(|setting| ["--config", *setting]));
    cluster.retry_tool(1, "topics", &arguments);
}

/// Sends a batch of two records to each partition.
#[track_caller]
fn produce(cluster: &Cluster, topic: &str, expected: ErrorCode) {
    for partition in 0..2 {
        let mut request = produce_request(topic, batch(&[b"a", b"b"]));
        request.topic_data[0].partition_data[0].index = partition;
        let mut client = cluster.client(partition + 1);
        until_true("the broker leads the partition", || {
            let response = client.call(&request, 12).expect("the server responds");
            response.responses[0].partition_responses[0].error_code == expected.code()
        });
    }
}

#[test]
fn figures_of_all_brokers_add_up_and_protection_comes_from_the_controller() {
    // Only the controller's file has the rule.
    let controller = with_console(Setup::new()).set("ottla.topic.protected", "pay.*");
    let settings = format!(
        "ottla.remote.storage.url=file://{}\ngroup.initial.rebalance.delay.ms=0\n\
         offsets.topic.num.partitions=1\noffsets.topic.replication.factor=1\n",
        controller.directory().join("bucket").display()
    );
    let mut cluster = Cluster::start_on(vec![controller], Voters::InLog, &settings);
    let second = cluster.join();
    create(&cluster, "payments", &[VALIDATED]);
    create(
        &cluster,
        "events",
        &["ottla.iceberg.mode=raw", "ottla.iceberg.commit.interval.ms=1000"],
    );
    produce(&cluster, "payments", ErrorCode::InvalidRecord);
    produce(&cluster, "events", ErrorCode::None);

    let mut browser = Browser::new(address(cluster.setup(1)));
    browser
        .await_text("/topics", "payments validated protected 2")
        .assert_contains("events Iceberg 2");
    browser
        .await_text("/topics/payments/schema", "validated 2 batches rejected")
        .assert_contains(
            "Keys Not validated Values The schema ID must be registered under payments-value",
        )
        .assert_contains("in partition 1 The topic has schema validation enabled, but");
    browser
        .await_text("/topics/payments/config", "prevents the deletion")
        .assert_not_contains("Delete the topic");
    browser.post("/topics/payments/config", "delete", &[("confirmation", "payments")]);
    browser.await_text("/activity", "Topic payments delete Failed: POLICY_VIOLATION");
    browser.await_text("/topics/events/flow", "Readers Iceberg table lag 4");

    cluster.stop(second);
    browser
        .await_text("/topics/payments/schema", "at least 1 batch rejected")
        .assert_contains("counts of broker 2 are missing");
    browser.await_text("/topics/events/flow", "Iceberg table lag at least 2");

    let catalog = format!("{}:8181", cluster.setup(second).address().ip());
    cluster.restart(second);
    cluster.restart_with(second, "ottla.iceberg.listener", catalog);
    browser.await_text("/topics/events/flow", "Iceberg table topics.events lag 0");
    browser.await_text("/groups?internal=", "ottla-tables");
    browser.get("/groups").assert_not_contains("ottla-tables");
}

#[test]
fn reason_for_a_rejection_requires_read_and_is_hidden_for_a_masked_topic() {
    const REASON: &str = "the broker has no schema registry";
    let setup = with_logins(with_console(Setup::new())).set("ottla.console.masks", "cards:number");
    let _node = setup.start();
    let tools = tools_for(&setup, "admin");
    let mut admin = Browser::logged_in(address(&setup), "admin");
    for topic in ["orders", "cards"] {
        tools
            .run("topics", &["--create", "--topic", topic, "--config", VALIDATED])
            .expect("creation succeeds");
        admin.post(&format!("/topics/{topic}"), "produce", &[("value", "x")]);
    }
    admin.get("/topics/orders/schema").assert_contains(REASON);
    admin
        .get("/topics/cards/schema")
        .assert_contains("1 batch rejected")
        .assert_not_contains(REASON);

    let acl = "--add --allow-principal User:bob --operation Describe --operation DescribeConfigs --topic orders";
    tools.run("acls", &acl.split(' ').collect::<Vec<_>>()).expect("the change succeeds");
    let mut bob = Browser::logged_in(address(&setup), "bob");
    bob.await_text("/topics/orders/schema", "shown to users with Read").assert_not_contains(REASON);

    // Further topic pages do not ask again for what bob may not see.
    let mut denials = || admin.get("/activity?kind=refusals").text();
    let before = denials();
    bob.get("/topics/orders/schema");
    assert_eq!(denials(), before);
}
