//! Corner cases in which results must match ksqlDB's.

use ottla_registry::schema::Dependency;
use ottla_sql_server::SqlConfig;

use super::*;

const ONE: &[u8] = &[0, 0, 0, 1];

/// Returns the value of an expression as JSON.
fn value_of(expression: &str) -> String {
    let statement = format!("CREATE STREAM s AS SELECT page, {expression} AS v FROM clicks;");
    let row = results(&statement, &[("clicks", b"p", "{}", 0)]).remove(0);
    row[r#"0 p {"V":"#.len()..row.len() - 1].to_owned()
}

#[test]
fn timestamps_with_abbreviated_zones_are_parsed() {
    let parsed =
        |text: &str| value_of(&format!("PARSE_TIMESTAMP('{text}', 'yyyy-MM-dd HH:mm zzz')"));
    for (abbreviated, offset) in [
        ("2021-01-15 10:00 PST", "2021-01-15 10:00 GMT-08:00"),
        ("2021-07-15 10:00 PST", "2021-07-15 10:00 GMT-07:00"),
        ("2021-11-07 01:30 PDT", "2021-11-07 01:30 GMT-07:00"),
        ("2021-11-07 01:30 PST", "2021-11-07 01:30 GMT-08:00"),
        ("2021-07-15 10:00 CEST", "2021-07-15 10:00 GMT+02:00"),
    ] {
        assert_ne!(parsed(offset), "null");
        assert_eq!(parsed(abbreviated), parsed(offset), "{abbreviated}");
    }
    assert_eq!(parsed("2021-01-15 10:00 XYZ"), "null");
}

#[test]
fn geo_distance_without_a_unit_is_in_kilometers() {
    assert_eq!(
        value_of("GEO_DISTANCE(1, 2, 3, 4, visit->os)"),
        value_of("GEO_DISTANCE(1, 2, 3, 4, 'KM')")
    );
    assert_eq!(value_of("GEO_DISTANCE(user_id, 2, 3, 4, 'KM')"), "null");
}

#[test]
fn transform_that_produces_a_key_twice_is_null() {
    let transformed = |key: &str| {
        value_of(&format!("TRANSFORM(MAP('a' := 1, 'b' := 2), (k, v) => {key}, (k, v) => v)['A']"))
    };
    assert_eq!([transformed("UCASE(k)"), transformed("'A'")], ["1", "null"]);
}

#[test]
fn record_without_a_value_is_partitioned_by_its_key_columns_only() {
    let key = |expression: &str| {
        let statement = format!(
            "CREATE STREAM s AS SELECT {expression} AS k, user_id FROM clicks PARTITION BY {expression};"
        );
        results(&statement, &[("clicks", b"p", "", 0)])
    };
    assert_eq!(key("UCASE(page)"), ["0 P null"]);
    assert_eq!(key("IFNULL(visit->os, page)"), ["0 null null"]);
}

#[test]
fn single_values_may_be_declared_unwrapped_in_formats_that_never_wrap() {
    for format in ["KAFKA", "DELIMITED"] {
        let statement = format!(
            "CREATE STREAM s WITH (VALUE_FORMAT='{format}', WRAP_SINGLE_VALUE=false) AS SELECT page, visit->os FROM clicks;"
        );
        assert_eq!(
            results(&statement, &[("clicks", b"p", r#"{"visit":{"os":"x"}}"#, 0)]),
            ["0 p x"]
        );
    }
}

#[test]
fn messages_of_imported_protobuf_schemas_are_read() {
    let schemas = Arc::new(MemorySchemas::default());
    let imported =
        r#"syntax = "proto3"; package common; message Name { string first = 1; int32 age = 2; }"#;
    let schema =
        r#"syntax = "proto3"; import "name.proto"; message User { common.Name name = 1; }"#;
    let dependencies =
        vec![Dependency { name: "name.proto".to_owned(), schema: imported.to_owned() }];
    schemas
        .add("users-value", SchemaType::Protobuf, schema, dependencies, Some(1))
        .expect("a schema");
    let mut engine = engine();
    engine.schemas = schemas;
    let statements = "CREATE STREAM p WITH (KAFKA_TOPIC='users', VALUE_FORMAT='PROTOBUF');
                      CREATE STREAM s WITH (VALUE_FORMAT='JSON') AS SELECT * FROM p;";
    let query = run(&mut engine, statements).expect("a query");
    let value = Bytes::from_static(b"\0\0\0\0\x01\0\x0a\x05\x0a\x01a\x10\x07");
    let written = output(&query, [("users".to_owned(), (None, Some(value), 0))]);
    assert_eq!(written[0].1, Some(r#"{"NAME":{"FIRST":"a","AGE":7}}"#.into()));
}

#[test]
fn unmatched_rows_are_in_no_group_of_the_other_sides_key() {
    let statement = "CREATE TABLE t AS SELECT id, COUNT(*) AS n FROM clicks LEFT JOIN users ON user_id = id GROUP BY id;";
    let inputs: [(&str, &[u8], &str, i64); 3] = [
        ("clicks", b"p", r#"{"user_id":1}"#, 1),
        ("users", ONE, "{}", 2),
        ("clicks", b"p", r#"{"user_id":1}"#, 3),
    ];
    assert_eq!(results(statement, &inputs), [r#"3 \x00\x00\x00\x01 {"N":1}"#]);
}

const ACCOUNTS: &str = "CREATE TABLE accounts (id INT PRIMARY KEY, balance INT) WITH (KAFKA_TOPIC='clicks', VALUE_FORMAT='JSON');";

#[test]
fn synthetic_key_of_a_table_join_can_be_read() {
    let statements = format!(
        "{ACCOUNTS} CREATE TABLE t AS SELECT ROWKEY, AS_VALUE(ROWKEY) AS k FROM users u FULL JOIN accounts a ON u.id = a.id;"
    );
    assert_eq!(results(&statements, &[("users", ONE, "{}", 1)]), [r#"1 \x00\x00\x00\x01 {"K":1}"#]);
}

#[test]
fn count_star_counts_rows_without_a_match_in_the_first_source() {
    let statements = format!(
        "{ACCOUNTS} CREATE TABLE t AS SELECT name, COUNT(*) AS n, COUNT(a.ROWTIME) AS m
         FROM accounts a RIGHT JOIN users u ON a.id = u.id GROUP BY name;"
    );
    assert_eq!(
        results(&statements, &[("users", ONE, r#"{"name":"ann"}"#, 1)]),
        [r#"1 ann {"N":1,"M":0}"#]
    );
}

#[test]
fn rows_that_change_in_both_tables_before_a_commit_are_counted_once() {
    let mut engine = engine();
    engine.settings.clear();
    let statements = format!(
        "{ACCOUNTS} CREATE TABLE t AS SELECT name, COUNT(*) AS n FROM users u JOIN accounts a ON u.id = a.id GROUP BY name;"
    );
    let query = run(&mut engine, &statements).expect("a query");
    let mut task = query.topology.start(&query.config, &Default::default()).expect("a task");
    let record = |topic: &str, offset, key, value| ottla_streams_core::task::InputRecord {
        topic: topic.into(),
        partition: 0,
        offset,
        timestamp: 0,
        key,
        value,
        headers: Vec::new(),
    };
    let mut waiting: Vec<_> = ["users", "clicks"]
        .map(|topic| record(topic, 0, Some(ONE.into()), Some(r#"{"name":"ann"}"#.into())))
        .into();
    let mut count = None;
    while !waiting.is_empty() {
        waiting.drain(..).for_each(|record| task.add_record(record).expect("a record"));
        while task.process().expect("processed") {}
        task.commit().expect("committed");
        for (offset, produced) in (0..).zip(task.take_produced()) {
            if task.reads(&produced.topic) {
                waiting.push(record(&produced.topic, offset, produced.key, produced.value));
            } else if *produced.topic == query.sink_topic {
                count = produced.value;
            }
        }
    }
    assert_eq!(count, Some(r#"{"N":1}"#.into()));
}

#[test]
fn failed_expressions_are_reported_in_every_clause() {
    for statement in [
        "CREATE STREAM s AS SELECT 1 / user_id AS k, page FROM clicks PARTITION BY 1 / user_id;",
        "CREATE STREAM s AS SELECT id, name FROM clicks JOIN users ON 1 / user_id = id;",
        "CREATE STREAM s AS SELECT page, EXPLODE(GENERATE_SERIES(0, 1 / user_id)) FROM clicks;",
        "CREATE TABLE t AS SELECT 1 / user_id AS k, COUNT(*) FROM clicks GROUP BY 1 / user_id;",
        "CREATE TABLE t AS SELECT page, SUM(1 / user_id) FROM clicks GROUP BY page;",
    ] {
        let (mut engine, reported) = reporting_engine();
        let query = run(&mut engine, statement).expect("a query");
        output(&query, [test_record(&("clicks", b"p", r#"{"user_id":0}"#, 0))]);
        // A row whose grouping expression fails is also reported as dropped.
        let expected = if statement.contains("GROUP BY 1 / user_id") { 2 } else { 1 };
        assert_eq!(reported.lock().expect("not poisoned").len(), expected, "{statement}");
    }
}

#[test]
fn emit_interval_is_a_known_setting() {
    let key = "ksql.streams.__emit.interval.ms.kstreams.windowed.aggregation__";
    let properties = [(key.to_owned(), "0".to_owned())].into();
    let (_, warnings) = SqlConfig::from_properties(&properties).expect("valid");
    assert!(warnings.is_empty(), "{warnings:?}");
}
