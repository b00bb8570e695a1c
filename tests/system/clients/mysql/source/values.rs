//! Values that must be the same in a snapshot, in a change and on the server: character sets, labels and JSON.

use ottla_connect::api::json::Json;
use ottla_connectors_mysql::binlog::Charset;
use tempfile::TempDir;

use super::{Database, Events, at, config, put};
use crate::clients::connect::Worker;
use crate::clients::node::Node;

fn from_hex(digits: &str) -> Vec<u8> {
    let byte = |at| u8::from_str_radix(&digits[at..at + 2], 16).expect("hexadecimal");
    (0..digits.len()).step_by(2).map(byte).collect()
}

/// Waits for events, each specified by its table, operation and JSON row.
async fn expect_rows(events: &mut Events, worker: &Worker, rows: &[(&str, &str)]) {
    for (prefix, row) in rows {
        // Summaries represent emoji as escape sequences.
        let row = Json::parse(row.as_bytes()).expect("valid JSON");
        events.expect(worker, &[&format!("{prefix} {row}")]).await;
    }
}

/// Compares the decoder with the server's `CONVERT` for the characters in each non-Unicode
/// character set.
fn compare_character_sets(database: &Database) {
    let bytes: Vec<String> = (0..=255).map(|byte| format!("({byte})")).collect();
    database.sql(&format!(
        "SET sql_log_bin = 0; CREATE DATABASE scratch; USE scratch;
         CREATE TABLE bytes (n INT); INSERT INTO bytes VALUES {};
         CREATE TABLE codes (code VARBINARY(4)) ENGINE=MEMORY; INSERT INTO codes SELECT CHAR(n) FROM bytes;
         INSERT INTO codes SELECT CHAR(a.n, b.n) FROM bytes a, bytes b WHERE a.n > 128 AND b.n >= 64;
         INSERT INTO codes SELECT CHAR(143, a.n, b.n) FROM bytes a, bytes b WHERE a.n > 160 AND b.n > 160;
         INSERT INTO codes SELECT CHAR(a.n, 48, b.n, 57) FROM bytes a, bytes b WHERE a.n IN (129, 130, 149) AND b.n > 128",
        bytes.join(", ")
    ));
    let sets = database.sql(
        "SELECT character_set_name, maxlen FROM information_schema.character_sets
         WHERE character_set_name NOT RLIKE '^(utf|ucs|binary)'",
    );
    assert!(sets.lines().count() > 30, "{sets}");
    for (name, length_max) in sets.lines().filter_map(|line| line.split_once('\t')) {
        let converted = database.sql(&format!(
            "SELECT HEX(code), HEX(CONVERT(CONVERT(code USING {name}) USING utf8mb4)) FROM scratch.codes
             WHERE LENGTH(code) <= {length_max} AND HEX(CONVERT(code USING {name})) = HEX(code)
             AND CHAR_LENGTH(CONVERT(code USING {name})) = 1"
        ));
        let charset = Charset::from_name(name).expect("supported");
        let mut all_codes = Vec::new();
        let mut all_characters = String::new();
        // The server converts an unmapped code to a question mark, or drops it.
        for (code, character) in converted.lines().filter_map(|line| line.split_once('\t')) {
            if !["3F", "NULL", ""].contains(&character) {
                let character = String::from_utf8(from_hex(character)).expect("UTF-8");
                assert_eq!(charset.decode(&from_hex(code)), character, "{name} {code}");
                all_codes.extend(from_hex(code));
                all_characters.push_str(&character);
            }
        }
        assert!(all_codes.len() > 120 && charset.decode(&all_codes) == all_characters, "{name}");
    }
}

async fn follow_text(database: &Database, node: &Node, worker: &Worker) {
    compare_character_sets(database);
    database.sql(
        "CREATE TABLE t (id INT PRIMARY KEY, vote ENUM('a👍', 'b👎', 'why?'), tags SET('x', 'y🍎', 'z🍐'),
           city VARCHAR(9) CHARACTER SET cp1251, name TEXT CHARACTER SET sjis);
         INSERT INTO t VALUES (1, 'a👍', 'x,y🍎', 'Київ', '東京〜')",
    );
    put(worker, "text", &config(database, node, "text", &[]));
    let mut events = Events::new(node, "text.inventory.t");
    let first = r#"{"id":1,"vote":"a👍","tags":"x,y🍎","city":"Київ","name":"東京〜"}"#;
    expect_rows(&mut events, worker, &[("t r", first)]).await;
    database.sql("DELETE FROM t; INSERT INTO t (id, vote, tags) VALUES (2, 'b👎', 'y🍎,z🍐'), (3, 'why?', '')");
    let expected = [
        ("t d", first),
        ("t c", r#"{"id":2,"vote":"b👎","tags":"y🍎,z🍐","city":null,"name":null}"#),
        ("t c", r#"{"id":3,"vote":"why?","tags":"","city":null,"name":null}"#),
    ];
    expect_rows(&mut events, worker, &expected).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn text_and_labels_are_unchanged_on_mariadb() {
    let Some(database) = Database::mariadb(&[]) else { return };
    let node = Node::start();
    let directory = TempDir::new().expect("temp dir is created");
    let worker = Worker::start(&node, directory.path(), &[], &[]);
    follow_text(&database, &node, &worker).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn text_and_labels_are_unchanged_on_mysql() {
    let Some(database) = Database::mysql(&[]) else { return };
    let node = Node::start();
    let directory = TempDir::new().expect("temp dir is created");
    let worker = Worker::start(&node, directory.path(), &[], &[]);
    follow_text(&database, &node, &worker).await;

    // With this privilege, a label is known even if no row uses it anymore.
    database.sql(
        "GRANT CREATE TEMPORARY TABLES ON inventory.* TO debezium;
         CREATE TABLE gone (id INT PRIMARY KEY, vote ENUM('👍', '👎')); INSERT INTO gone VALUES (1, NULL)",
    );
    put(&worker, "temporary", &config(&database, &node, "temporary", &[]));
    let mut events = Events::new(&node, "temporary.inventory.gone");
    events.ids_until(&worker, 1).await;
    database.sql("BEGIN; INSERT INTO gone VALUES (2, '👎'); DELETE FROM gone; COMMIT");
    expect_rows(&mut events, &worker, &[("gone c", r#"{"id":2,"vote":"👎"}"#)]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn partial_json_updates_give_the_documents_that_a_snapshot_reads() {
    let Some(database) = Database::mysql(&[]) else { return };
    let node = Node::start();
    let directory = TempDir::new().expect("temp dir is created");
    let worker = Worker::start(&node, directory.path(), &[], &[]);
    // The table also has a generated primary key that the server hides by default.
    database.sql(
        r#"SET GLOBAL show_gipk_in_create_table_and_information_schema = OFF, SESSION sql_generate_invisible_primary_key = ON;
           CREATE TABLE t (id INT, other JSON, j JSON);
           INSERT INTO t VALUES (0, '[0]', JSON_OBJECT('a', 1, 'b c', JSON_ARRAY(1, 'two', JSON_OBJECT('é', 3), 4), 'long', REPEAT('x', 500),
             'at', TIMESTAMP '2020-01-01 00:00:00', 'bytes', CAST(REPEAT('y', 60) AS BINARY)))"#,
    );
    put(&worker, "changes", &config(&database, &node, "changes", &[]));
    let mut changes = Events::new(&node, "changes.inventory.t");
    changes.ids_until(&worker, 0).await;
    database.sql(
        r#"SET binlog_row_value_options = PARTIAL_JSON;
           UPDATE t SET j = JSON_SET(j, '$.a', 2, '$."b c"[2]."é"', 'z');
           UPDATE t SET j = JSON_REMOVE(JSON_REPLACE(j, '$."b c"[last]', NULL), '$."b c"[0]'), other = '[1]';
           UPDATE t SET j = JSON_SET(j, '$.new', JSON_ARRAY(5), '$."b c"[7]', 8, '$.new[1]', 6);
           UPDATE t SET j = JSON_REMOVE(j, '$.a'), other = JSON_SET(other, '$[0]', 2);
           UPDATE t SET j = JSON_REMOVE(j, '$.missing'), id = 1"#,
    );
    changes.ids_until(&worker, 1).await;
    put(&worker, "snapshot", &config(&database, &node, "snapshot", &[]));
    let mut snapshot = Events::new(&node, "snapshot.inventory.t");
    snapshot.ids_until(&worker, 1).await;
    let rows = |events: &Events, image: &str| -> Vec<Json> {
        events
            .all
            .iter()
            .map(|event| at(event, &format!("value.payload.{image}")).clone())
            .collect()
    };
    // The next update's before image contains the whole document.
    let after = rows(&changes, "after");
    assert_eq!(after[..5], rows(&changes, "before")[1..]);
    assert_eq!(after[5..], rows(&snapshot, "after"));
    assert_eq!(at(&after[5], "my_row_id").as_i64(), Some(1));
}
