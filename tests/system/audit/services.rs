//! Changes in the schema registry, Connect, SQL and the console.

use std::fs;
use std::net::{SocketAddr, SocketAddrV4};
use std::process::Command;

use ottla_audit::TOPIC;
use rustix::process::Signal;
use serde_json::{Value, json};

use super::{ENABLE, FAILURE, SESSIONS, SUCCESS, assert_absent, await_event, await_request};
use crate::console::browser::{Browser, address, with_console};
use crate::harness::client::now_ms;
use crate::harness::cluster::{Cluster, Voters};
use crate::harness::node::Setup;
use crate::harness::process::Process;
use crate::harness::server;
use crate::harness::service::{Service, request};
use crate::harness::wait::until_true;
use crate::workers::worker;

pub(super) const SCHEMA: &str = r#"{"schema":"{\"type\":\"string\",\"doc\":\"opensesame\"}"}"#;

pub(super) fn at_port(setup: &Setup, port: u16) -> SocketAddrV4 {
    SocketAddrV4::new(*setup.address().ip(), port)
}

/// Makes changes in a registry and a SQL server, and returns the events of the successful changes.
fn change(brokers: &[SocketAddr], registry: SocketAddrV4, sql: SocketAddrV4) -> [Value; 2] {
    let status =
        |address, method, path, body| request(address, method, path, body).expect("a response").0;
    assert_eq!(
        status(registry, "POST", "/subjects/orders-value/versions?key=opensesame", SCHEMA),
        200
    );
    assert_eq!(status(registry, "DELETE", "/subjects/missing", ""), 404);
    let create = "CREATE STREAM orders (a STRING) WITH (KAFKA_TOPIC='orders', PARTITIONS=1, \
                  VALUE_FORMAT='JSON'); INSERT INTO orders VALUES ('opensesame');";
    let create = json!({ "ksql": create }).to_string();
    assert_eq!(status(sql, "POST", "/ksql", &create), 200);
    let invalid =
        json!({ "ksql": "CREATE STREAM copy AS SELECT 'opensesame' FROM missing;" }).to_string();
    assert_eq!(status(sql, "POST", "/ksql", &invalid), 400);
    await_request(brokers, "delete_subject", "missing", FAILURE);
    await_request(brokers, "create_stream", "COPY", FAILURE);
    [
        await_request(brokers, "register_schema", "orders-value", SUCCESS),
        await_request(brokers, "create_stream", "ORDERS", SUCCESS),
    ]
}

#[test]
fn embedded_services_record_changes_and_the_activity_page_survives_a_restart() {
    let setup =
        with_console(Setup::new()).set(ENABLE, true).set("group.initial.rebalance.delay.ms", 0);
    let registry = at_port(&setup, 8081);
    let sql = at_port(&setup, 8088);
    // Embedded services do not need to be reporters.
    let setup = setup
        .set("ottla.audit.reporters", "User:nobody")
        .set("ottla.registry.listener", registry)
        .set("ottla.sql.listener", sql);
    let brokers = [setup.address().into()];
    let node = setup.start();
    for event in change(&brokers, registry, sql) {
        assert!(event["unmapped"]["reported_by"].is_null(), "{event}");
    }
    Browser::new(address(&setup)).post("/topics", "create", &[("name", "from-console")]);
    node.kill();

    let _node = setup.start();
    await_event(&brokers, "the console's event", |event| {
        event["api"]["service"]["name"] == "console"
            && event["status_id"] == SUCCESS
            && event["resources"][0]["name"] == "from-console"
    });
    assert_absent(&brokers, "opensesame");
    Browser::new(address(&setup))
        .await_text("/activity?whole=1", "latest events in the audit log")
        .assert_contains("Topic from-console")
        .assert_contains("register_schema orders-value (register version 1 with ID 1) in registry")
        .assert_contains("delete_subject missing in registry Failed: 404");
    Browser::new(address(&setup)).get("/topics?internal=").assert_contains("_ottla-audit-log");
}

#[test]
fn standalone_servers_report_changes_and_reject_those_that_they_may_not_report() {
    let mut setup = Setup::new().set(ENABLE, true).set("group.initial.rebalance.delay.ms", 0);
    let brokers = [setup.address().into()];
    let node = setup.start();
    let settings = format!("kafkastore.bootstrap.servers={}\n", setup.address());
    let mut registry =
        Service::registry(&setup.directory().join("registry"), at_port(&setup, 8081), &settings);
    let settings = format!("bootstrap.servers={}\n", setup.address());
    let mut sql = Service::sql(&setup.directory().join("sql"), at_port(&setup, 8088), &settings);
    let mut connect = worker(&setup, "");
    for service in [&mut registry, &mut sql, &mut connect] {
        service.start();
    }
    let mut events = Vec::from(change(&brokers, registry.address, sql.address));
    let config =
        json!({ "connector.class": "Datagen", "kafka.topic": "views", "password": "opensesame" });
    let body = json!({ "name": "views", "config": config, "initial_state": "STOPPED" });
    connect.request_ok("POST", "/connectors", &body.to_string());
    connect.request_ok("PUT", "/connector-plugins/Datagen/config/validate", &config.to_string());
    connect.process.kill();
    events.push(await_request(&brokers, "validate_connector_config", "Datagen", SUCCESS));
    events.push(await_request(&brokers, "create_connector", "views", SUCCESS));
    for event in events {
        assert_eq!(event["unmapped"]["reported_by"]["user"]["uid"], "User:ANONYMOUS");
    }
    assert_absent(&brokers, "opensesame");

    sql.process.kill();
    node.stop();
    setup.change("ottla.audit.reporters", "User:nobody");
    let _node = setup.start();
    let (status, body) =
        registry.request("DELETE", "/subjects/orders-value", "").expect("a response");
    assert!(status == 503 && body.contains("ottla.audit.reporters"), "{status} {body}");
    assert!(registry.request_ok("GET", "/subjects", "").contains("orders-value"));
    // Serializers can still start, because registering an existing schema changes nothing.
    registry.request_ok("POST", "/subjects/orders-value/versions", SCHEMA);
    let (status, body) =
        registry.request("POST", "/subjects/new/versions", SCHEMA).expect("a response");
    assert_eq!(status, 503, "{body}");
    assert!(!registry.request_ok("GET", "/subjects", "").contains("new"));
}

#[test]
fn standalone_server_reports_to_another_broker_while_its_broker_hangs() {
    let cluster = Cluster::start(3, Voters::Configured, &format!("{ENABLE}=true\n{SESSIONS}"));
    cluster.wait_for_isr_size(TOPIC, 0, 3);
    let setup = cluster.setup(1);
    let settings = format!("kafkastore.bootstrap.servers={}\n", cluster.bootstrap());
    let mut registry =
        Service::registry(&setup.directory().join("registry"), at_port(setup, 8081), &settings);
    registry.start();
    registry.request_ok("POST", "/subjects/before/versions", SCHEMA);
    let mut brokers = cluster.addresses();
    let event = await_request(&brokers, "register_schema", "before", SUCCESS);
    let hanging = event["unmapped"]["node_id"].as_i64().expect("a node ID") as i32;

    cluster.signal(hanging, Signal::STOP);
    brokers.remove(hanging as usize - 1);
    registry.request_ok("POST", "/subjects/after/versions", SCHEMA);
    let event = await_request(&brokers, "register_schema", "after", SUCCESS);
    assert_ne!(event["unmapped"]["node_id"], hanging);
}

#[test]
fn standalone_server_keeps_a_failed_login_until_a_broker_returns() {
    if server::program("curl", "curl").is_none() {
        return;
    }
    let setup = Setup::new().set(ENABLE, true);
    let node = setup.start();
    let users = setup.directory().join("users");
    let logins = setup.directory().join("logins");
    let class = "org.eclipse.jetty.jaas.spi.PropertyFileLoginModule";
    fs::write(&users, "alice: secret, reader\n").expect("the write succeeds");
    fs::write(&logins, format!("Users {{ {class} required file=\"{}\"; }};", users.display()))
        .expect("the write succeeds");
    let settings = format!(
        "kafkastore.bootstrap.servers={}\nauthentication.method=BASIC\nauthentication.realm=Users\n\
         authentication.roles=reader\nauthentication.skip.paths=/subjects\n\
         java.security.auth.login.config={}\n",
        setup.address(),
        logins.display()
    );
    let mut registry =
        Service::registry(&setup.directory().join("registry"), at_port(&setup, 8081), &settings);
    registry.start();
    let url = format!("http://{}/config", registry.address);
    let log_in = |user: &str| {
        let mut curl = Command::new("curl");
        curl.args(["-s", "-u", &format!("{user}:wrong"), &url]).output().expect("curl starts");
    };
    let brokers = [setup.address().into()];
    log_in("before");
    await_event(&brokers, "the first login", |event| event["user"]["name"] == "before");

    node.stop();
    log_in("during");
    until_true("an attempt to report has failed", || {
        registry.process.output().contains("cannot record an event")
    });
    let restarted_at_ms = now_ms();
    let _node = setup.start();
    let login =
        await_event(&brokers, "the second login", |event| event["user"]["name"] == "during");
    assert!(login["time"].as_i64().is_some_and(|time| time < restarted_at_ms), "{login}");
}

/// Starts a standalone console that reports as `bob`.
fn start_console(setup: &Setup, password: &str) -> Process {
    let file = setup.directory().join("console.properties");
    let settings = format!(
        "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n\
         ottla.console.audit.sasl.mechanism=PLAIN\nottla.console.audit.sasl.jaas.config=\
         org.apache.kafka.common.security.plain.PlainLoginModule required \
         username=\"bob\" password=\"{password}\";\n"
    );
    fs::write(&file, settings).expect("the write succeeds");
    let mut console =
        Process::new("console", &setup.directory().join("console"), setup.program.clone());
    let arguments = format!(
        "console --bootstrap-server {} --listener {} --command-config {}",
        setup.address(),
        address(setup),
        file.display()
    );
    console.arguments = arguments.split(' ').map(str::to_owned).collect();
    console.start(|process| process.output().contains("serves the console"));
    console
}

#[test]
fn standalone_console_logs_that_its_own_password_is_wrong() {
    let (setup, _) = super::secured();
    let _node = setup.start();
    let console = start_console(&setup, "wrong");
    Browser::logged_in(address(&setup), "alice");
    until_true("the console logs the failure", || {
        let output = console.output();
        output.contains("cannot log in to report")
            && output.contains("Invalid username or password")
    });
}

#[test]
fn standalone_console_reports_logins_and_denials_with_its_own_credentials() {
    let (setup, open) = super::secured();
    let setup = setup.set("ottla.audit.reporters", "User:bob");
    let _node = setup.start();
    let _console = start_console(&setup, "secret");

    Browser::new(address(&setup)).log_in("alice", "opensesame");
    Browser::logged_in(address(&setup), "alice").post("/topics", "create", &[("name", "x")]);
    await_event(&[open], "the failed login", |event| {
        event["service"]["name"] == "console" && event["status_id"] == FAILURE
    });
    let denied =
        await_event(&[open], "the denial", |event| event["api"]["service"]["name"] == "console");
    assert_eq!(denied["actor"]["user"]["name"], "alice");
    assert_eq!(denied["actor"]["authorizations"][0]["decision"], "denied");
    assert_eq!(denied["unmapped"]["reported_by"]["user"]["name"], "bob");
    assert_absent(&[open], "opensesame");
}
