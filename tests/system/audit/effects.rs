//! The events of brokers, the registry, SQL and Connect name what a request has changed.

use std::net::SocketAddr;

use serde_json::json;

use super::services::{SCHEMA, at_port};
use super::{ENABLE, FAILURE, SUCCESS, assert_absent, await_event, is_request, read};
use crate::harness::node::Setup;
use crate::harness::service::{Service, request};
use crate::harness::tools::Tools;
use crate::workers::worker;

fn audited() -> (Setup, [SocketAddr; 1]) {
    let setup = Setup::new().set(ENABLE, true).set("group.initial.rebalance.delay.ms", 0);
    let brokers = [setup.address().into()];
    (setup, brokers)
}

/// Waits for an event with this status that has a resource with this name and change.
#[track_caller]
fn await_change(brokers: &[SocketAddr], operation: &str, status: i64, name: &str, change: &str) {
    await_event(brokers, &format!("{operation} of {name}: {change}"), |event| {
        let mut resources = event["resources"].as_array().into_iter().flatten();
        event["api"]["operation"] == operation
            && event["status_id"] == status
            && resources.any(|found| found["name"] == name && found["data"]["change"] == change)
    });
}

#[test]
fn registry_names_resolved_subjects_and_versions_on_the_leader_and_on_a_follower() {
    let (setup, brokers) = audited();
    let _node = setup.start();
    let [_leader, follower] = [(8081, true), (8082, false)].map(|(port, is_eligible)| {
        let settings = format!(
            "kafkastore.bootstrap.servers={}\nleader.eligibility={is_eligible}\n",
            setup.address()
        );
        let directory = setup.directory().join(format!("registry-{port}"));
        let mut registry = Service::registry(&directory, at_port(&setup, port), &settings);
        registry.start();
        registry
    });
    follower.request_ok("PUT", "/config", r#"{"compatibility":"NONE"}"#);
    for schema in [SCHEMA, SCHEMA, r#"{"schema":"\"int\""}"#] {
        follower.request_ok("POST", "/subjects/orders/versions", schema);
    }
    follower.request_ok("PUT", "/config/scratch", r#"{"alias":"orders"}"#);
    follower.request_ok("DELETE", "/subjects/scratch/versions/latest", "");
    follower.request_ok("DELETE", "/subjects/scratch", "");
    for (operation, name, change) in [
        ("update_config", "<default>", "set compatibilityLevel"),
        ("register_schema", "orders", "register version 1 with ID 1"),
        ("register_schema", "orders", "no change"),
        ("update_config", "scratch", "set alias"),
        ("update_config", "orders", "add the alias scratch"),
        ("delete_schema_version", "orders", "delete version 2"),
        ("delete_subject", "orders", "delete version 1"),
    ] {
        await_change(&brokers, operation, SUCCESS, name, change);
    }
    // The follower's events precede those of the last request, so they have arrived.
    assert_absent(&brokers, "latest");
    assert_absent(&brokers, "opensesame");
}

#[test]
fn sql_statement_has_an_outcome_for_each_step() {
    let (setup, brokers) = audited();
    let sql = at_port(&setup, 8088);
    let setup = setup.set("ottla.sql.listener", sql).set("ottla.topic.protected", "billing");
    let _node = setup.start();
    for (statement, status) in [
        (
            "CREATE STREAM a (n INT) WITH (KAFKA_TOPIC='billing', PARTITIONS=1, VALUE_FORMAT='JSON');",
            200,
        ),
        (
            "CREATE SOURCE TABLE t (k INT PRIMARY KEY, n INT) WITH (KAFKA_TOPIC='billing', VALUE_FORMAT='JSON'); DROP TABLE t;",
            200,
        ),
        ("DROP STREAM IF EXISTS missing;", 200),
        ("DROP STREAM a DELETE TOPIC;", 400),
    ] {
        let body = json!({ "ksql": statement }).to_string();
        let response = request(sql, "POST", "/ksql", &body).expect("a response");
        assert_eq!(response.0, status, "{response:?}");
    }
    for (operation, status, name, change) in [
        ("create_stream", SUCCESS, "billing", "create"),
        ("create_stream", SUCCESS, "A", "create"),
        ("drop_stream", SUCCESS, "MISSING", "no change"),
        ("drop_stream", SUCCESS, "A", "drop"),
        ("drop_stream", FAILURE, "billing", "delete"),
    ] {
        await_change(&brokers, operation, status, name, change);
    }
    let events = read(&brokers);
    assert_eq!(events.iter().filter(|event| is_request(event, "drop_stream", "A")).count(), 1);
    let dropped =
        events.iter().find(|event| is_request(event, "drop_table", "T")).expect("an event");
    assert_eq!(dropped["resources"][1]["data"]["change"], "terminate", "{dropped}");
}

#[test]
fn connect_names_the_settings_that_changed() {
    let (setup, brokers) = audited();
    let _node = setup.start();
    let mut connect = worker(&setup, "");
    connect.start();
    let config = json!({ "connector.class": "Datagen", "kafka.topic": "views", "note": "a" });
    let body = json!({ "name": "views", "config": config, "initial_state": "STOPPED" });
    connect.request_ok("POST", "/connectors", &body.to_string());
    let patch = json!({ "kafka.topic": "views", "note": null, "password": "opensesame" });
    connect.request_ok("PATCH", "/connectors/views/config", &patch.to_string());
    connect.request_ok("PUT", "/connectors/views/stop", "");
    await_change(&brokers, "patch_connector_config", SUCCESS, "views", "set password, remove note");
    await_change(&brokers, "stop_connector", SUCCESS, "views", "no change");
    assert_absent(&brokers, "opensesame");
}

#[test]
fn kafka_events_have_the_arguments_that_decide_what_is_lost() {
    let (setup, brokers) = audited();
    let _node = setup.start();
    let file = setup.directory().join("offsets.json");
    let offsets =
        json!({"version": 1, "partitions": [{"topic": "t", "partition": 0, "offset": 0}]});
    std::fs::write(&file, offsets.to_string()).expect("the directory is writable");
    let tools = Tools::at(&setup, 9092, "");
    let run = |line: &str| {
        let words: Vec<&str> = line.split(' ').collect();
        tools.run(words[0], &words[1..]).expect(line)
    };
    run("topics --create --topic t");
    run("consumer-groups --group g --topic t --reset-offsets --to-offset 0 --execute");
    run(&format!("delete-records --offset-json-file {}", file.display()));
    run("leader-election --election-type unclean --topic t --partition 0");
    for change in [
        "set offsets in t, partitions: 0, to: 0=0",
        "delete records, partitions: 0, to: 0=0",
        "elect leaders (unclean), partitions: 0",
    ] {
        await_event(&brokers, change, |event| event["resources"][0]["data"]["change"] == change);
    }
}
