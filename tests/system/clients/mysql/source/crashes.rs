//! Runs the quick start from Debezium's tutorial on servers with default settings, and then injects
//! crashes.

use std::collections::{BTreeMap, BTreeSet};

use ottla_connect::api::json::Json;
use tempfile::TempDir;

use super::{Database, Events, at, config, put, request};
use crate::clients::connect::{Worker, committed, wait};
use crate::clients::node::Node;

/// The request from the tutorial.
const TUTORIAL: &str = r#"{
  "name": "inventory-connector",
  "config": {
    "connector.class": "io.debezium.connector.mysql.MySqlConnector",
    "tasks.max": "1",
    "database.hostname": "mysql",
    "database.port": "3306",
    "database.user": "debezium",
    "database.password": "dbz",
    "database.server.id": "184054",
    "topic.prefix": "dbserver1",
    "database.include.list": "inventory",
    "schema.history.internal.kafka.bootstrap.servers": "kafka:9092",
    "schema.history.internal.kafka.topic": "schema-changes.inventory"
  }
}"#;

/// Applies the events and formats the resulting rows as the server's client does.
fn rows(events: &Events) -> String {
    let mut rows = BTreeMap::new();
    let topic = Some("dbserver1.inventory.customers");
    for event in events.all.iter().filter(|event| at(event, "topic").as_str() == topic) {
        let text =
            |(_, value): &(String, Json)| value.as_str().map_or(value.to_string(), str::to_owned);
        let row: Vec<String> =
            at(event, "value.payload.after").members().iter().map(text).collect();
        rows.insert(at(event, "key.payload.id").as_i64(), row.join("\t"));
    }
    rows.into_values().filter(|row| !row.is_empty()).collect::<Vec<_>>().join("\n")
}

async fn run_scenario(mut database: Database) {
    let node = Node::start();
    let directory = TempDir::new().expect("temp dir is created");
    database.sql(
        "CREATE TABLE customers (id INTEGER NOT NULL AUTO_INCREMENT PRIMARY KEY, first_name VARCHAR(255) NOT NULL,
           email VARCHAR(255) NOT NULL UNIQUE KEY) AUTO_INCREMENT=1001;
         INSERT INTO customers VALUES (default, 'Sally', 's@example.com'), (default, 'Anne', 'a@example.com')",
    );
    let pasted =
        TUTORIAL.replace("kafka:9092", &node.address).replace("\"mysql\"", "\"127.0.0.1\"");
    let pasted = pasted.replace("\"3306\"", &format!("\"{}\"", database.port()));
    let start = || {
        let worker = Worker::start(&node, directory.path(), &[], &[]);
        request(
            &worker,
            "POST",
            "/connectors",
            Some(&Json::parse(pasted.as_bytes()).expect("valid JSON")),
        );
        worker
    };
    let worker = start();
    let mut events = Events::new(&node, "dbserver1");
    events
        .expect(
            &worker,
            &[r#"customers r {"id":1002,"first_name":"Anne","email":"a@example.com"}"#],
        )
        .await;
    database.sql("UPDATE customers SET first_name='Anne Marie' WHERE id=1002; DELETE FROM customers WHERE id=1001");
    events.expect(&worker, &["customers - null"]).await;
    let offsets = || worker.send("GET", "/connectors/inventory-connector/offsets", None).1;
    wait(|| offsets().contains("server_id").then_some(()));

    // Rows written while no worker is running must use the schema at the time of the write,
    // although they all look alike in the log.
    drop(worker);
    database.sql(
        "INSERT INTO customers VALUES (1, 'one', '1@');
         ALTER TABLE customers CHANGE first_name email VARCHAR(255) NOT NULL, CHANGE email name VARCHAR(255) NOT NULL;
         INSERT INTO customers VALUES (2, '2@', 'two');
         CREATE TABLE _new LIKE customers; ALTER TABLE _new ADD age TINYINT UNSIGNED NOT NULL DEFAULT 200 AFTER id;
         RENAME TABLE customers TO _old, _new TO customers; INSERT INTO customers SELECT id, 201, email, name FROM _old",
    );
    let worker = start();
    let expected = [
        r#"customers c {"id":1,"first_name":"one","email":"1@"}"#,
        r#"customers c {"id":2,"email":"2@","name":"two"}"#,
        r#"customers c {"id":2,"age":201,"email":"2@","name":"two"}"#,
    ];
    events.expect(&worker, &expected).await;

    // The server and the worker are killed while a large transaction is being streamed.
    let digits = "(SELECT 0 n UNION SELECT 1 UNION SELECT 2 UNION SELECT 3 UNION SELECT 4)";
    database.sql(&format!(
        "INSERT INTO customers (email, name) SELECT 'x', CONCAT(a.n, b.n, c.n, d.n) FROM {digits} a, {digits} b, {digits} c, {digits} d"
    ));
    database.restart();
    database.sql(
        "UPDATE customers SET id = -id WHERE id % 7 = 0; DELETE FROM customers WHERE id % 5 = 0",
    );
    let table = database.sql("SELECT * FROM customers ORDER BY id");
    events.until(&worker, |events| rows(events) == table).await;
    database.sql("UPDATE customers SET age = 7");
    drop(worker);
    let worker = start();
    let table = database.sql("SELECT * FROM customers ORDER BY id");
    events.until(&worker, |events| rows(events) == table).await;
    let copied = events.all.iter().filter(|event| {
        at(event, "value.payload.op").as_str() == Some("r")
            && at(event, "value.payload.source.snapshot").as_str() != Some("incremental")
    });
    assert_eq!(copied.count(), 2, "no restart has repeated the initial snapshot");
    worker.stop();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tutorial_works_on_mariadb_and_survives_crashes() {
    let Some(database) = Database::mariadb(&[]) else { return };
    run_scenario(database).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tutorial_works_on_mysql_and_survives_crashes() {
    let Some(database) = Database::mysql(&[]) else { return };
    run_scenario(database).await;
}

#[test]
fn changes_arrive_exactly_once_while_workers_are_killed_within_transactions() {
    const ROWS: usize = 1500;
    let Some(database) = Database::mariadb(&[]) else { return };
    let node = Node::start_with(&["group.min.session.timeout.ms=100"]);
    let directory = TempDir::new().expect("temp dir is created");
    let runtime = tokio::runtime::Runtime::new().expect("the runtime starts");
    let start = |number: usize| {
        let settings = ["exactly.once.source.support=enabled", "session.timeout.ms=3000"];
        Worker::join(&node, directory.path(), &format!("worker-{number}"), &settings)
    };
    let extra = [
        ("exactly.once.support", "required"),
        ("max.batch.size", "50"),
        ("value.converter", "JsonConverter"),
        ("value.converter.schemas.enable", "false"),
    ];
    database.sql("CREATE TABLE a (id INT PRIMARY KEY, n INT); INSERT INTO a VALUES (0, 0)");
    let mut worker = start(0);
    put(&worker, "srv", &config(&database, &node, "srv", &extra));
    let events = |least: usize| {
        let events = || runtime.block_on(committed(&node, "srv.inventory.a"));
        wait(|| Some(events()).filter(|events| events.len() >= least))
    };
    events(1);
    for round in 0..2 {
        let first = round * ROWS + 1;
        let last = (round + 1) * ROWS;
        database.sql(&format!(
            "BEGIN; INSERT INTO a (id, n) SELECT seq, 0 FROM seq_{first}_to_{last};
             UPDATE a SET n = 1 WHERE id >= {first}; COMMIT; ALTER TABLE a ADD more{round} INT"
        ));
        events(round * ROWS * 2 + 2);
        drop(worker);
        worker = start(round + 1);
    }
    let events = events(ROWS * 4 + 1);
    let row =
        |event: &String| Some(event.split("\"after\":").nth(1)?.split('}').next()?.to_owned());
    let rows: BTreeSet<String> = events.iter().filter_map(row).collect();
    assert_eq!((events.len(), rows.len()), (ROWS * 4 + 1, ROWS * 4 + 1));
    worker.stop();
}
