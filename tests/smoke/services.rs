//! The schema registry, SQL, the console and Connect.

use std::fs;
use std::process::Command;

use harness::address::free_address;
use harness::node::program;
use harness::service::{Service, request};
use harness::test_cluster::TestCluster;
use harness::wait::until_true;
use serde_json::json;

use crate::tools::{Tools, output};

#[test]
fn registry_accepts_only_compatible_versions() {
    let cluster = TestCluster::start(&["--with=registry"]);
    let register = |fields: serde_json::Value| {
        let schema = json!({"type": "record", "name": "Order", "fields": fields});
        let body = json!({"schema": schema.to_string()}).to_string();
        let address = cluster.http_address("schema_registry");
        request(address, "POST", "/subjects/orders-value/versions", &body).unwrap().0
    };
    let id = json!({"name": "id", "type": "int"});
    assert_eq!(register(json!([id])), 200);
    assert_eq!(register(json!([id, {"name": "total", "type": "int"}])), 409);
    assert_eq!(register(json!([id, {"name": "total", "type": "int", "default": 0}])), 200);

    let address = cluster.http_address("schema_registry");
    let versions = request(address, "GET", "/subjects/orders-value/versions", "");
    assert_eq!(versions, Some((200, "[1,2]".to_owned())));
}

#[test]
fn sql_answers_a_query_once_and_continuously() {
    let cluster = TestCluster::start(&["--with=registry", "--with=sql"]);
    let sql = |statements: &str| {
        let url = format!("http://{}", cluster.http_address("sql"));
        output(Command::new(program()).args(["sql", &url, "-o", "csv", "-e", statements]))
    };
    sql("CREATE STREAM orders (id INT KEY, country STRING, total INT)
           WITH (KAFKA_TOPIC='orders', VALUE_FORMAT='AVRO', PARTITIONS=2);
         INSERT INTO orders VALUES (1, 'AT', 250);
         INSERT INTO orders VALUES (2, 'CZ', 120);
         INSERT INTO orders VALUES (3, 'AT', 40);");
    let query = "SELECT country, SUM(total) AS total FROM orders GROUP BY country";
    assert_eq!(sql(&format!("{query} ORDER BY 1;")), "country,total\nAT,290\nCZ,120\n");

    sql(&format!("SET 'auto.offset.reset' = 'earliest'; CREATE TABLE totals AS {query};"));
    let tools = Tools::new(cluster.bootstrap_servers());
    until_true("the persistent query has written a result", || {
        tools.run("get-offsets --topic TOTALS").lines().any(|line| !line.ends_with(":0"))
    });
    until_true("the table has caught up", || {
        sql("SELECT total FROM totals WHERE country = 'AT';") == "total\n290\n"
    });
}

#[test]
fn console_shows_a_topics_records() {
    let cluster = TestCluster::start(&["--with=console", "--topic=greetings:1"]);
    Tools::new(cluster.bootstrap_servers()).produce("greetings", "hello from the producer\n");
    let address = cluster.http_address("console");
    let (_, page) = request(address, "GET", "/topics/greetings", "").unwrap();
    assert!(page.contains("hello from the producer"), "{page}");
}

#[test]
fn connect_copies_a_file_through_a_topic() {
    let cluster = TestCluster::start(&[]);
    let mut settings = format!(
        "bootstrap.servers={}\ngroup.id=workers\n\
         key.converter=org.apache.kafka.connect.json.JsonConverter\n\
         value.converter=org.apache.kafka.connect.json.JsonConverter\n",
        cluster.bootstrap_servers()
    );
    for topic in ["config", "offset", "status"] {
        settings += &format!("{topic}.storage.topic=connect-{topic}\n");
        settings += &format!("{topic}.storage.replication.factor=1\n");
    }
    let directory = cluster.directory().join("connect");
    let mut worker = Service::connect(&directory, free_address(), &settings);
    worker.start();

    let input = directory.join("input.txt");
    let copy = directory.join("copy.txt");
    fs::write(&input, "a\nb\n").unwrap();
    let source = json!({"connector.class": "FileStreamSource", "file": input, "topic": "lines"});
    let sink = json!({"connector.class": "FileStreamSink", "file": copy, "topics": "lines"});
    for (name, config) in [("source", source), ("sink", sink)] {
        let path = format!("/connectors/{name}/config");
        // The worker rejects changes while its group rebalances.
        until_true("the worker accepts the connector", || {
            let response = worker.request("PUT", &path, &config.to_string());
            response.is_some_and(|(status, _)| matches!(status, 200 | 201))
        });
    }
    until_true("the sink has written both lines", || {
        fs::read_to_string(&copy).is_ok_and(|text| text == "a\nb\n")
    });
}
