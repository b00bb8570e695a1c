//! Tests the polling JDBC source and the JDBC sink under Confluent's and Aiven's class names.

use std::collections::BTreeSet;

use ottla_client::ConsumerRecord;
use ottla_connect::api::json::Json;

use super::Database;
use crate::clients::stores::{DEAD_LETTERS, Platform, headers, until};

/// Options for a server that truncates oversized values and accepts only short statements.
const LAX: [&str; 2] = ["--sql-mode=NO_BACKSLASH_ESCAPES", "--max-allowed-packet=65536"];

/// The quick starts from Confluent's manual, without their URLs.
const SOURCE: &str = "connector.class=io.confluent.connect.jdbc.JdbcSourceConnector
    tasks.max=1
    mode=incrementing
    incrementing.column.name=id
    topic.prefix=test-sqlite-jdbc-";
const SINK: &str = "connector.class=io.confluent.connect.jdbc.JdbcSinkConnector
    tasks.max=1
    topics=orders
    auto.create=true";
const ACCOUNTS: &str = "test-sqlite-jdbc-accounts";

#[test]
fn mariadb_is_read_and_written_whatever_happens() {
    if let Some(database) = Database::mariadb(&LAX) {
        read_and_write(database);
    }
}

#[test]
fn mysql_is_read_and_written_whatever_happens() {
    if let Some(database) = Database::mysql(&LAX) {
        read_and_write(database);
    }
}

fn read_and_write(mut database: Database) {
    database.sql("CREATE DATABASE shop; GRANT ALL ON shop.* TO mysqluser");
    let mut platform = Platform::start(&["orders", ACCOUNTS, "notes", "dead", "of-kinds", "names"]);
    quick_starts_resume_after_crashes(&mut database, &mut platform);
    rejected_rows_become_dead_letters(&database, &platform);
    string_keys_stay_distinct(&database, &platform);
    columns_have_the_types_of_confluent(&database, &platform);
}

/// Returns the connection settings for a database on the server.
fn login(database: &Database, name: &str) -> String {
    let scheme = if database.is_mariadb { "mariadb" } else { "mysql" };
    let url = format!("jdbc:{scheme}://127.0.0.1:{}/{name}", database.port());
    format!("connection.url={url}\nconnection.user=mysqluser\nconnection.password=mysqlpw")
}

/// Builds a record and its schema from field names, types and values. A type that ends in `?` is
/// optional.
fn record(fields: &[(&str, &str, &str)]) -> (String, String) {
    let mut schemas = Vec::new();
    let mut values = Vec::new();
    for (name, kind, value) in fields {
        let optional = kind.ends_with('?');
        let kind = kind.trim_end_matches('?');
        schemas.push(format!(r#"{{"field":"{name}","type":"{kind}","optional":{optional}}}"#));
        values.push(format!(r#""{name}":{value}"#));
    }
    let schemas = schemas.join(",");
    let values = values.join(",");
    let value =
        format!(r#"{{"schema":{{"type":"struct","fields":[{schemas}]}},"payload":{{{values}}}}}"#);
    (r#"{"schema":null,"payload":null}"#.to_owned(), value)
}

/// Waits until a query returns the expected result, and prints the connector's status on timeout.
fn expect(database: &Database, platform: &Platform, connector: &str, sql: &str, expected: &str) {
    let path = format!("/connectors/{connector}/status");
    let found = || {
        let status = platform.worker().send("GET", &path, None).1;
        assert!(!status.contains("FAILED"), "{status}");
        database.try_sql(sql).unwrap_or_else(|error| error)
    };
    until(found, |found| found == expected);
}

fn payload(record: &ConsumerRecord) -> Json {
    let value = Json::parse(record.value.as_ref().expect("a value")).expect("valid JSON");
    value.get("payload").expect("a payload").clone()
}

fn quick_starts_resume_after_crashes(database: &mut Database, platform: &mut Platform) {
    database.sql(
        "CREATE TABLE accounts (id integer PRIMARY KEY AUTO_INCREMENT NOT NULL, name varchar(255))",
    );
    platform.configure("source", &format!("{SOURCE}\n{}", login(database, "inventory")));
    platform.configure("sink", &format!("{SINK}\n{}", login(database, "shop")));
    let order = |id: &str| {
        let product = ("product", "string", "\"foo\"");
        let quantity = ("quantity", "int32", "100");
        [record(&[("id", "int32", id), product, quantity, ("price", "float", "50")])]
    };
    let orders = "SELECT DISTINCT * FROM shop.orders ORDER BY id DESC";
    let accounts = |platform: &Platform, expected: &[&str]| {
        let rows = |records: &[ConsumerRecord]| -> BTreeSet<String> {
            records.iter().map(|record| payload(record).to_string()).collect()
        };
        let records = platform.read(ACCOUNTS, |records| rows(records).len() >= expected.len());
        assert_eq!(Vec::from_iter(rows(&records)), expected);
    };
    let names =
        [r#"{"id":1,"name":"alice"}"#, r#"{"id":2,"name":"bob"}"#, r#"{"id":3,"name":null}"#];
    database.sql("INSERT INTO accounts (name) VALUES ('alice')");
    platform.write("orders", order("999"));
    expect(database, platform, "sink", orders, "999\tfoo\t100\t50");
    accounts(platform, &names[..1]);

    database.kill();
    platform.write("orders", order("998"));
    database.restart();
    database.sql("INSERT INTO accounts (name) VALUES ('bob')");
    expect(database, platform, "sink", orders, "999\tfoo\t100\t50\n998\tfoo\t100\t50");
    accounts(platform, &names[..2]);

    platform.kill_worker();
    platform.write("orders", order("997"));
    database.sql("INSERT INTO accounts (name) VALUES (NULL)");
    platform.start_worker();
    expect(database, platform, "sink", "SELECT count(DISTINCT id) FROM shop.orders", "3");
    accounts(platform, &names);
    let topics = platform.worker().send("GET", "/connectors/source/topics", None).1;
    assert!(!topics.contains("orders"), "only the URL's database is read: {topics}");
}

/// The table has no key, so a duplicated row would be visible. Duplicates are a risk because
/// altering a table commits the preceding rows.
fn rejected_rows_become_dead_letters(database: &Database, platform: &Platform) {
    database.sql("CREATE TABLE shop.kept (id int, word varchar(5), note longtext, gone int NOT NULL COMMENT 'it''s old')");
    let note = format!("\"{}\"", "n".repeat(1000));
    let large = format!("\"{}\"", "n".repeat(70_000));
    let row = |id: u32| {
        let word = ("word", "string", if id == 150 { "\"too long\"" } else { r#""\\'""# });
        let note = ("note", "string", if id == 170 { large.as_str() } else { note.as_str() });
        let last = if id < 100 { ("gone", "int32", "1") } else { ("new", "int32?", "2") };
        record(&[("id", "int32", &id.to_string()), word, note, last])
    };
    platform.write("notes", (0..200).map(row));
    let sink = "connector.class=io.aiven.connect.jdbc.JdbcSinkConnector
        topics=notes
        topics.to.tables.mapping=notes:kept
        insert.mode=multi
        auto.evolve=true";
    platform.configure("notes", &format!("{sink}\n{DEAD_LETTERS}\n{}", login(database, "shop")));
    let sums =
        "SELECT count(*), count(DISTINCT id), sum(gone), sum(new), max(hex(word)) FROM shop.kept";
    expect(database, platform, "notes", sums, "198\t198\t100\t196\t5C27");
    let dead = platform.read("dead", |records| records.len() >= 2);
    let reasons: Vec<String> = dead.iter().map(headers).collect();
    assert!(reasons[0].contains("Data too long for column 'word'"), "{reasons:?}");
    assert!(reasons[1].contains("max_allowed_packet"), "{reasons:?}");
    assert!(!reasons.concat().contains("nnnn"), "errors must not contain row values: {reasons:?}");
    assert!(database.sql("SHOW FULL COLUMNS FROM shop.kept").contains("it's old"));
}

/// The rows do not fit in a single statement.
fn string_keys_stay_distinct(database: &Database, platform: &Platform) {
    let note = format!("\"{}\"", "n".repeat(30_000));
    let row = |(name, number): (&str, &str)| {
        let name = format!("\"{name}\"");
        record(&[("name", "string", &name), ("n", "int32", number), ("note", "string", &note)])
    };
    platform.write("names", [("a", "1"), ("A", "2"), ("a ", "4"), ("a", "8")].map(row));
    let settings = "topics=names\ninsert.mode=upsert\npk.mode=record_value\npk.fields=name";
    platform.configure("names", &format!("{SINK}\n{settings}\n{}", login(database, "shop")));
    expect(database, platform, "names", "SELECT count(*), sum(n) FROM shop.names", "3\t14");
}

fn columns_have_the_types_of_confluent(database: &Database, platform: &Platform) {
    database.sql(
        "SET time_zone = '+00:00';
         CREATE TABLE shop.kinds (id bigint PRIMARY KEY, at timestamp(3) NOT NULL, tiny tinyint unsigned, flag bit(1),
           part float, amount decimal(9,2), day date, never datetime, clock time(3), year year, bytes blob,
           mood enum('calm'), doc json);
         INSERT INTO shop.kinds VALUES (1, '2024-02-29 12:34:56.789', 255, 1, 1234.5677, 12.34, '2024-02-29',
           '0000-00-00', '00:00:01.5', 1971, x'00ff', 'calm', '[1]')",
    );
    let source = "connector.class=io.aiven.connect.jdbc.JdbcSourceConnector
        mode=timestamp+incrementing
        timestamp.column.name=at
        incrementing.column.name=ID
        table.whitelist=shop.kinds
        topic.prefix=of-
        poll.interval.ms=100";
    platform.configure("kinds", &format!("{source}\n{}", login(database, "inventory")));
    let first = platform.read("of-kinds", |records| !records.is_empty());
    let expected = r#"{"id":1,"at":1709210096789,"tiny":255,"flag":1,"part":1234.5677,"amount":"BNI=","day":19782,
        "never":null,"clock":1500,"year":365,"bytes":"AP8=","mood":"calm","doc":"[1]"}"#;
    assert_eq!(payload(&first[0]), Json::parse(expected.as_bytes()).expect("valid JSON"));
    database.sql("UPDATE shop.kinds SET at = at + interval 1000 microsecond, tiny = 7");
    let both = platform.read("of-kinds", |records| records.len() >= 2);
    assert_eq!(payload(&both[1]).get("tiny").and_then(Json::as_i64), Some(7));
}
