//! `CREATE OR REPLACE` keeps the records of a view that release 0.4.0 has created.

use super::*;

/// For each view: its statement, the plan that release 0.4.0 has stored, and the record that it has
/// written for [`ROWS`].
const VIEWS: &str = include_str!("views-0.4.0.txt");
const DECLARATIONS: &str = "
    CREATE STREAM s (k STRING KEY, t TIMESTAMP, tm TIME, addr STRUCT<city STRING, at TIMESTAMP>, v INT)
        WITH (KAFKA_TOPIC='clicks', VALUE_FORMAT='JSON');
    CREATE TABLE u (k STRING PRIMARY KEY, t TIMESTAMP, v INT) WITH (KAFKA_TOPIC='users', VALUE_FORMAT='JSON');";
const ROWS: [(&str, &[u8], &str, i64); 2] = [
    ("users", b"a", r#"{"T":1704103200123,"V":1}"#, 0),
    (
        "clicks",
        b"a",
        r#"{"T":1704103200123,"TM":36000000,"ADDR":{"CITY":"x","AT":1704103200123},"V":1}"#,
        0,
    ),
];

/// Returns an engine with a stored view, and the view's statement and record.
fn stored_views() -> impl Iterator<Item = (Engine, &'static str, &'static str)> {
    VIEWS.split("\n\n").map(|lines| {
        let [statement, plan, record] = Vec::from_iter(lines.lines())[..] else {
            panic!("expected three lines: {lines}")
        };
        let mut engine = engine();
        run(&mut engine, DECLARATIONS);
        let view = execute_json(&mut engine, statement, plan).expect("a query");
        assert_eq!(records(&engine, &view), [record], "{statement}");
        (engine, statement, record)
    })
}

fn records(engine: &Engine, view: &PersistentQuery) -> Vec<String> {
    let reads = &engine.running[&view.id].reads;
    let is_read =
        |topic: &str| reads.iter().any(|name| engine.catalog.sources[name].format.topic == topic);
    let rows = ROWS.iter().filter(|(topic, ..)| is_read(topic)).map(test_record);
    texts(&view_output(view, &Vec::from_iter(rows)))
}

#[test]
fn same_definition_writes_the_same_records() {
    for (mut engine, statement, record) in stored_views() {
        let replace = statement.replacen("CREATE", "CREATE OR REPLACE", 1);
        // The second statement replaces a view that already has PostgreSQL's rules.
        for _ in 0..2 {
            let view = run_planned(&mut engine, &replace).expect("a query");
            assert_eq!(records(&engine, &view), [record], "{replace}");
        }
    }
}

#[test]
fn another_definition_keeps_the_fields_that_it_names() {
    let (engine, ..) = stored_views().find(|(_, text, _)| text.contains("VIEW v1 ")).expect("v1");
    for (items, value) in [
        (
            "MIN(t) AS first, MAX(t) AS last",
            r#"{"first":"2024-01-01T10:00:00.123Z","LAST":1704103200123}"#,
        ),
        ("k, SUM(v)::smallint AS n", r#"{"K":"a","N":1}"#),
        ("MAX(t AT TIME ZONE 'UTC') AS last", r#"{"LAST":1704103200123}"#),
    ] {
        let mut engine = engine.clone();
        let replace = format!(
            "CREATE OR REPLACE MATERIALIZED VIEW v1 AS SELECT {items} FROM s GROUP BY k, t;"
        );
        let view = run_planned(&mut engine, &replace).expect("a query");
        assert_eq!(records(&engine, &view), [format!(r#"{{"K":"a","T":1704103200123}} {value}"#)]);
    }
}

#[test]
fn rows_that_differ_only_in_a_converted_key_stay_distinct() {
    let (mut engine, ..) =
        stored_views().find(|(_, text, _)| text.contains("VIEW v1 ")).expect("v1");
    let replace =
        "CREATE OR REPLACE MATERIALIZED VIEW v1 AS SELECT COUNT(*) AS n FROM s GROUP BY k, t;";
    let view = run_planned(&mut engine, replace).expect("a query");
    let rows: [(&str, &[u8], &str, i64); 2] =
        [("clicks", b"a", r#"{"T":1}"#, 0), ("clicks", b"a", r#"{"T":2}"#, 0)];
    let mut written = texts(&view_output(&view, &Vec::from_iter(rows.iter().map(test_record))));
    written.sort();
    assert_eq!(written, [r#"{"K":"a","T":1} {"N":1}"#, r#"{"K":"a","T":2} {"N":1}"#]);
}

#[test]
fn only_a_plain_view_of_that_release_has_generated_names() {
    let statement = "CREATE VIEW p AS SELECT k, COUNT(*) FROM s GROUP BY k;";
    let names = |engine: &Engine| {
        let columns = engine.plain_view_columns(&engine.catalog.plain_views["P"].definition);
        Vec::from_iter(columns.unwrap().into_iter().map(|column| column.name))
    };
    let mut new = engine();
    run(&mut new, DECLARATIONS);
    let mut stored = new.clone();
    run_planned(&mut new, statement);
    assert_eq!(names(&new), ["k", "count"]);
    execute_json(&mut stored, statement, r#"{"version":5,"settings":{},"zone":"UTC"}"#);
    assert_eq!(names(&stored), ["k", "ksql_col_0"]);
}
