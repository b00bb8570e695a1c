//! Compares events, offsets and schema history with Debezium's. See
//! `tests/golden/connect/mysql/Capture.java`.

use std::collections::BTreeMap;

use ottla_client::{Producer, ProducerConfig, ProducerRecord};
use ottla_connect::api::json::Json;
use tempfile::TempDir;

use super::{Database, Events, at, config, put, request, summary};
use crate::clients::connect::{Worker, wait};
use crate::clients::node::Node;

/// Suffixes of paths whose values vary between runs or server versions.
const VOLATILE: [&str; 5] = ["ts_ms", "ts_us", "ts_ns", "source.pos", "source.thread"];

/// Turns off automatic snapshots. Debezium has none, so its topics keep the old rows after the golden
/// statements have added columns, changed a key and swapped tables.
const NO_DATA: (&str, &str) = ("snapshot.mode", "no_data");

/// Intentional differences, as a path suffix and Debezium's value.
const DIFFERENT: [(&str, &str); 15] = [
    // The field's default, which converters write in place of null.
    ("source.snapshot", "null"),
    // A snapshot formats these values the same way as the binary log.
    ("after.stamp3", r#""2024-02-29T10:34:56.1Z""#),
    ("after.stamp3", r#""2024-01-01T00:00:00Z""#),
    ("after.stamp6", r#""2024-02-29T10:34:56.00012Z""#),
    ("after.document", r#""{\"a\": {\"é\": -70000}, \"b\": [1, 2.5, \"x\\n\", null, true]}""#),
    // `REAL` is eight bytes wide.
    ("fields.2.type", r#""float""#),
    // An escaped quote in a default value is unescaped.
    ("default", r#""it''s""#),
    ("defaultValueExpression", r#""it''s""#),
    // For a multi-table statement, each event describes one table and uses its fully qualified
    // name.
    ("source.table", r#""pairs,former""#),
    ("source.table", r#""loose,former""#),
    ("source.table", r#""""#),
    ("ddl", r#""RENAME TABLE pairs TO former""#),
    ("ddl", r#""RENAME TABLE twin TO pairs""#),
    // Comments are not kept.
    ("comment", r#""primary key""#),
    ("doc", r#""primary key""#),
];

fn file(name: &str) -> String {
    std::fs::read_to_string(format!("../../tests/golden/connect/mysql/{name}"))
        .expect("a golden file")
}

fn lines(name: &str) -> Vec<Json> {
    file(name).lines().map(|line| Json::parse(line.as_bytes()).expect("valid JSON")).collect()
}

/// Collects all leaf values by path.
fn flatten(path: &str, json: &Json, values: &mut BTreeMap<String, String>) {
    match json {
        Json::Object(members) if !members.is_empty() => {
            members
                .iter()
                .for_each(|(name, value)| flatten(&format!("{path}.{name}"), value, values));
        }
        Json::Array(items) if !items.is_empty() => {
            items
                .iter()
                .zip(0..)
                .for_each(|(item, n)| flatten(&format!("{path}.{n}"), item, values));
        }
        Json::Double(number) => _ = values.insert(path.to_owned(), number.to_string()),
        _ => _ = values.insert(path.to_owned(), json.to_string()),
    }
}

fn differences(ours: &Json, theirs: &Json, is_mariadb: bool) -> Vec<String> {
    let mut own = BTreeMap::new();
    let mut other = BTreeMap::new();
    for part in ["key", "value"] {
        let has_schema = at(theirs, part).get("schema").is_some();
        let part = if has_schema { part.to_owned() } else { format!("{part}.payload") };
        flatten(&part, at(ours, &part), &mut own);
        flatten(&part, at(theirs, &part), &mut other);
    }
    let paths = own.keys().chain(other.keys().filter(|path| !own.contains_key(*path)));
    let difference = |path: &String| {
        let own = own.get(path);
        let other = other.get(path);
        let is_known = |(end, value): &(&str, &str)| {
            path.ends_with(end) && other.is_some_and(|other| other == value)
        };
        // Each MySQL server has its own UUID, and Debezium's MySQL connector reports `ON UPDATE` as
        // auto-increment.
        let is_of_mysql = ["source.gtid", "8.autoIncremented", "8.generated"]
            .iter()
            .any(|end| path.ends_with(end));
        let is_same = own == other
            || VOLATILE.iter().any(|end| path.ends_with(end))
            || DIFFERENT.iter().any(is_known)
            || (is_of_mysql && !is_mariadb);
        (!is_same)
            .then(|| format!("{:.60}: {path}: ours {own:?}, theirs {other:?}", summary(theirs)))
    };
    paths.filter_map(difference).collect()
}

/// Sorts events by topic, preserving their order within each topic.
fn by_topic(events: &[Json]) -> Vec<&Json> {
    let mut events: Vec<&Json> = events.iter().collect();
    events.sort_by_key(|event| at(event, "topic").as_str());
    events
}

/// Rewrites a mid-transaction offset to use the transaction's position on this version of MariaDB.
fn on_this_server(offset: &Json, database: &Database) -> Json {
    if offset.get("row").is_none() {
        return offset.clone();
    }
    let previous = format!("GTID {}", at(offset, "gtids").as_str().expect("GTIDs"));
    let log = database.sql("SHOW BINLOG EVENTS");
    let starts = log.lines().filter(|line| line.contains("\tGtid\t"));
    let start = starts.skip_while(|line| !line.ends_with(&previous)).nth(1);
    let pos =
        start.and_then(|line| line.split('\t').nth(1)?.parse::<i64>().ok()).expect("a position");
    let mut members = offset.members().to_vec();
    members.retain(|(name, _)| name != "pos");
    members.push(("pos".to_owned(), pos.into()));
    Json::Object(members)
}

/// Runs the golden statements, and compares all events.
async fn compare(database: &Database, node: &Node, worker: &Worker, golden: &[Json]) {
    database.sql(&file("tables.sql"));
    let extra = [("skipped.operations", "none")];
    put(worker, "golden", &config(database, node, "golden", &extra));
    let mut events = Events::new(node, "golden");
    events.expect(worker, &[r#"uniques r {"note":"a","code":1}"#]).await;
    request(worker, "PUT", "/connectors/golden/stop", None);
    worker.wait_for_states("golden", "STOPPED");
    put(worker, "golden", &config(database, node, "golden", &[extra[0], NO_DATA]));
    request(worker, "PUT", "/connectors/golden/resume", None);
    database.sql(&file("changes.sql"));
    events.until(worker, |events| events.all.len() >= golden.len()).await;
    let pairs = by_topic(&events.all).into_iter().zip(by_topic(golden));
    let all: Vec<String> =
        pairs.flat_map(|(ours, theirs)| differences(ours, theirs, database.is_mariadb)).collect();
    assert!(all.is_empty(), "{}", all[..all.len().min(60)].join("\n"));
    assert_eq!(events.all.len(), golden.len());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn events_of_mysql_match_debezium() {
    let options = ["--gtid-mode=ON", "--enforce-gtid-consistency=ON"];
    let Some(database) = Database::mysql(&options) else { return };
    let node = Node::start();
    let directory = TempDir::new().expect("temp dir is created");
    let worker = Worker::start(&node, directory.path(), &[], &[]);
    compare(&database, &node, &worker, &lines("mysql.jsonl")).await;
    // After a restart, the connector requests the log by GTID.
    let executed = Json::from(database.sql("SELECT @@gtid_executed")).to_string();
    wait(|| {
        worker.send("GET", "/connectors/golden/offsets", None).1.contains(&executed).then_some(())
    });
    request(&worker, "POST", "/connectors/golden/tasks/0/restart", None);
    database.sql("FLUSH BINARY LOGS; INSERT INTO uniques VALUES ('more', 3)");
    let mut events = Events::new(&node, "golden.inventory.uniques");
    events.expect(&worker, &[r#"uniques c {"note":"more","code":3}"#]).await;
    assert_eq!(events.all.len(), 4);

    // Restart a connector that first started after transactions were purged. A functional index has
    // a hidden column.
    database.sql("FLUSH BINARY LOGS; PURGE BINARY LOGS TO 'mysql-bin.000002'");
    put(&worker, "late", &config(&database, &node, "late", &[NO_DATA]));
    let offsets = || worker.send("GET", "/connectors/late/offsets", None).1;
    wait(|| Some(offsets()).filter(|text| text.contains("gtids") && !text.contains("snapshot")));
    request(&worker, "POST", "/connectors/late/tasks/0/restart", None);
    database.sql(
        "ALTER TABLE uniques ADD INDEX ((code + 1)), ADD last INT; SET binlog_transaction_compression = ON;
         INSERT INTO uniques VALUES ('late', 4, 5)",
    );
    let mut events = Events::new(&node, "late.");
    events.expect(&worker, &[r#"uniques c {"note":"late","code":4,"last":5}"#]).await;
    assert_eq!(events.all.len(), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn events_of_mariadb_match_debezium_whose_offsets_and_history_are_taken_over() {
    let Some(database) = Database::mariadb(&[]) else { return };
    let node = Node::start();
    let directory = TempDir::new().expect("temp dir is created");
    let worker = Worker::start(&node, directory.path(), &[], &[]);
    let golden = lines("mariadb.jsonl");
    compare(&database, &node, &worker, &golden).await;
    let producer = ProducerConfig::from_pairs([("bootstrap.servers", node.address.as_str())]);
    let producer = Producer::new(producer.expect("the config is valid")).expect("an address");
    // Debezium stopped either in the middle of a statement's rows or after a column change.
    for (name, last) in
        [("within", r#"pairs c {"a":2,"#), ("behind", r#"golden - "ALTER TABLE pairs ADD"#)]
    {
        let topic = format!("history-{name}");
        node.create(&topic, 1).await;
        for line in file("mariadb-history.jsonl").lines() {
            let line = line.replace(r#""server":"golden""#, &format!(r#""server":"{name}""#));
            let delivery = producer.send(ProducerRecord::new(topic.as_str(), line)).await;
            delivery.expect("the send succeeds").await.expect("the write succeeds");
        }
        let last =
            golden.iter().position(|event| summary(event).starts_with(last)).expect("an event");
        let extra = [("skipped.operations", "none"), ("include.schema.changes", "false"), NO_DATA];
        let config = config(&database, &node, name, &extra);
        let stopped =
            [("name", name.into()), ("config", config), ("initial_state", "STOPPED".into())];
        request(&worker, "POST", "/connectors", Some(&Json::object(stopped)));
        let partition = Json::object([("server", name.into())]);
        let offset = Json::object([
            ("partition", partition),
            ("offset", on_this_server(at(&golden[last], "offset"), &database)),
        ]);
        let offsets = Json::object([("offsets", Json::Array(vec![offset]))]);
        request(&worker, "PATCH", &format!("/connectors/{name}/offsets"), Some(&offsets));
        request(&worker, "PUT", &format!("/connectors/{name}/resume"), None);
        let is_row = |event: &&Json| at(event, "topic").as_str() != Some("golden");
        let rest: Vec<Json> = golden[last + 1..].iter().filter(is_row).cloned().collect();
        let mut events = Events::new(&node, name);
        events.until(&worker, |events| events.all.len() >= rest.len()).await;
        let summaries =
            |events: &[Json]| by_topic(events).into_iter().map(summary).collect::<Vec<_>>();
        assert_eq!(summaries(&events.all), summaries(&rest), "{name}");
    }
}
