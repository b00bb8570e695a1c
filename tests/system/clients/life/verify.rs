//! Compares copied tables and topics with the source tables, row by row.

use ottla_connect::api::json::Json;
use tempfile::TempDir;
use tokio::runtime::Runtime;

use super::changes::Table;
use super::kinds::ColumnType;
use super::subject::{Side, TestDatabase, sink};
use super::topics;
use crate::clients::connect::Worker;
use crate::clients::node::Node;
use crate::harness::wait::{WAIT_TIMEOUT, retry};

/// Waits until the target database has the same rows as the source database.
pub fn copy(database: &impl TestDatabase, tables: &[Table], worker: &Worker, event: &str) {
    for table in tables {
        let key = table.key.join(", ");
        let values = table
            .kinds()
            .map(|(name, kind)| format!(", '{name}', shown({})", kind.text.replace("{}", name)));
        let sql = format!(
            "SELECT {key}{} FROM {} ORDER BY {key}",
            values.collect::<String>(),
            table.name
        );
        equal(database, &sql, worker, "sink", &format!("after {event}, {}", table.name));
    }
}

/// Compares the rows reconstructed from the topics with the tables.
pub fn topics<S: TestDatabase>(database: &S, tables: &[Table], node: &Node) {
    let runtime = Runtime::new().expect("the runtime starts");
    for table in tables {
        let topic = format!("{}{}", S::TOPICS, table.name);
        let rows = runtime.block_on(topics::rows(node, &topic));
        let keys = table.key.iter().map(|key| format!("'{key}', {key}"));
        let columns = table.kinds().filter_map(|(name, kind)| {
            let text = kind.event?.replace("{}", name);
            Some(format!("'{name}', coalesce({text}, '-')"))
        });
        let sql = format!(
            "SELECT concat({object}({}), '|', {object}({})) FROM {}",
            keys.collect::<Vec<_>>().join(", "),
            columns.collect::<Vec<_>>().join(", "),
            table.name,
            object = S::OBJECT
        );
        let originals = database.rows(&sql);
        assert_eq!(originals.lines().count(), rows.len(), "{topic}");
        for original in originals.lines() {
            let (key, original) = original.split_once('|').expect("two values");
            let parse = |text: &str| Json::parse(text.as_bytes()).expect("valid JSON");
            let key = parse(key).to_string();
            let row = rows.get(&key).unwrap_or_else(|| panic!("{topic} is missing {key}"));
            let Json::Object(columns) = parse(original) else { panic!("{original}") };
            for (name, value) in columns {
                // A column that was added after the row's last event is missing from that event.
                let Some(found) = row.get(&name) else { continue };
                let found = topics::text(ColumnType::for_column(S::KINDS, &name), found);
                assert_eq!(Some(&*found), value.as_str(), "{topic} {key}: {name}");
            }
        }
    }
}

/// Copies every value of every kind, using a separate table and sink per kind.
pub fn every_kind_is_copied<S: TestDatabase>(database: &S) {
    let node = Node::start();
    let directory = TempDir::new().expect("temp dir is created");
    let nulls = "value.converter=JsonConverter\nvalue.converter.replace.null.with.default=false\n";
    let mut sql = String::new();
    let mut connectors = vec![database.source(&node) + nulls];
    for ColumnType { name, definition, values, .. } in S::KINDS {
        sql += &format!("CREATE TABLE of_{name} (id int PRIMARY KEY, v {definition});");
        for (id, value) in values.iter().enumerate() {
            sql += &format!("INSERT INTO of_{name} VALUES ({id}, {});", value.replace("{n}", "7"));
        }
        let sink = sink(&database.connection(), &format!("{}of_{name}", S::TOPICS));
        connectors.push(format!("name={name}\n{sink}{nulls}"));
    }
    database.rows(&sql);
    let connectors: Vec<&str> = connectors.iter().map(String::as_str).collect();
    let worker = Worker::start(&node, directory.path(), &[], &connectors);
    for ColumnType { name, text, .. } in S::KINDS {
        let sql =
            format!("SELECT id, shown({}) FROM of_{name} ORDER BY id", text.replace("{}", "v"));
        equal(database, &sql, &worker, name, name);
    }
    worker.stop();
}

/// Waits until a query returns the same result in both databases.
fn equal(database: &impl TestDatabase, sql: &str, worker: &Worker, sink: &str, title: &str) {
    let original = database.rows(sql);
    retry(WAIT_TIMEOUT, || {
        let copy = database.try_rows(Side::Copy, sql).unwrap_or_else(|error| error);
        if copy == original {
            return Ok(());
        }
        let state = |name| worker.send("GET", &format!("/connectors/{name}/status"), None).1;
        let states = ["source", sink].map(state).join("\n");
        let message = format!("{title} differs:\n{}\n{states}", differences(&original, &copy));
        assert!(!states.contains("FAILED"), "{message}");
        Err(message)
    });
}

/// Returns the first few lines that appear in only one of the two results.
fn differences(original: &str, copy: &str) -> String {
    let only = |text: &str, other: &str, name: &str| {
        let others: std::collections::BTreeSet<&str> = other.lines().collect();
        let lines = text.lines().filter(|line| !others.contains(line)).take(3);
        lines.map(|line| format!("{name}: {line}\n")).collect::<String>()
    };
    only(original, copy, "original") + &only(copy, original, "copy")
}
