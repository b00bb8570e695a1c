//! The services ask the brokers to sync the topics that hold schemas, statements and connectors.

use std::net::SocketAddrV4;

use crate::harness::node::Setup;
use crate::harness::service::Service;
use crate::harness::tools::Tools;
use crate::workers::worker;

const TOPICS: [&str; 3] = ["_schemas", "_confluent-ksql-default__command_topic", "connect-config"];

/// Starts the registry, SQL and Connect, makes a change in each, and stops them. Returns their logs.
fn run_services(setup: &Setup, name: &str) -> Vec<String> {
    let address = |port| SocketAddrV4::new(*setup.address().ip(), port);
    let servers = format!("bootstrap.servers={}\n", setup.address());
    let sql_settings = format!("{servers}allow.everyone.if.no.acl.found=true\n");
    let directory = |name| setup.directory().join(name);
    let mut services = [
        Service::registry(&directory("registry"), address(8081), &format!("kafkastore.{servers}")),
        Service::sql(&directory("sql"), address(8088), &sql_settings),
        worker(setup, ""),
    ];
    services.iter_mut().for_each(Service::start);
    let [registry, sql, connect] = &services;
    registry.request_ok("POST", &format!("/subjects/{name}/versions"), r#"{"schema":"\"int\""}"#);
    sql.run(&format!("CREATE TYPE {name} AS INT;")).expect("the statement is stored");
    let config = r#"{"connector.class":"Datagen","kafka.topic":"views","tasks.max":1}"#;
    connect.request_ok("PUT", &format!("/connectors/{name}/config"), config);
    let stop = |service: &mut Service| {
        service.process.stop();
        service.process.output()
    };
    services.iter_mut().map(stop).collect()
}

#[test]
fn state_topics_are_synced_unless_the_operator_or_an_acl_prevents_it() {
    let setup = Setup::new()
        .set("group.initial.rebalance.delay.ms", 0)
        .set("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")
        .set("allow.everyone.if.no.acl.found", true);
    let _node = setup.start();
    let tools = Tools::at(&setup, setup.address().port(), "");
    let run = |tool, arguments: &str| {
        tools.run(tool, &arguments.split(' ').collect::<Vec<_>>()).expect("the tool succeeds")
    };
    let has = |value: &str| {
        let own = |topic| run("configs", &format!("--describe --topic {topic}"));
        TOPICS.map(|topic| own(topic).contains(&format!(" flush.messages={value} ")))
    };
    let alter = |change: &str| {
        for topic in TOPICS {
            run("configs", &format!("--alter --topic {topic} {change}"));
        }
    };
    run_services(&setup, "created");
    assert_eq!(has("1"), [true; 3]);

    alter("--add-config flush.messages=5");
    run_services(&setup, "chosen");
    assert_eq!(has("5"), [true; 3]);

    // An earlier release created the topics without the setting.
    alter("--delete-config flush.messages");
    run_services(&setup, "upgraded");
    assert_eq!(has("1"), [true; 3]);

    alter("--delete-config flush.messages");
    let allowed = ["Create", "Read", "Write", "DescribeConfigs"].join(" --operation ");
    let topics = TOPICS.join(" --topic ");
    run("acls", &format!("--add --allow-principal User:* --operation {allowed} --topic {topics}"));
    for log in run_services(&setup, "denied") {
        assert!(log.contains("cannot ensure that the topic has flush.messages=1"), "{log}");
    }
    assert_eq!(has("1"), [false; 3]);
}
