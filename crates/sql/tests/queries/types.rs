//! The records of PostgreSQL's types and tables.

use std::sync::atomic::{AtomicU64, Ordering};

use super::*;

const TABLE: &str = "CREATE TABLE t (id int PRIMARY KEY, s smallint, r real, c char(4), tm time, ts timestamp, tz timestamptz, i interval, d date);";
const ROWS: &str = "INSERT INTO t VALUES
    (1, -32768, 0.1, 'ab', '10:00:00.000001', '2024-01-01 10:00:00.123456', '2024-01-01 10:00:00.123456+02', '1 mon 00:00:00.000001', '2024-01-01'),
    (2, 32767, 3.4028235e38, 'a,\"é', '24:00:00', '1969-12-31 23:59:59.999999', '0001-01-01 00:00:00+00 BC', '-1 day +00:00:00.000999', '0001-01-01 BC'),
    (3, 0, 'NaN', '', '00:00:00', 'infinity', '-infinity', '0', 'infinity'),
    (4, 1, '-Infinity', ' a', '23:59:59.999', '12345-01-01 00:00:00', '2024-01-01 10:00:00+00', '-100000 years', '-infinity'),
    (5, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);";
const FORMATS: [&str; 5] = ["JSON", "JSON_SR", "AVRO", "PROTOBUF", "DELIMITED"];

fn engine_with(table: &str) -> Engine {
    let mut engine = engine();
    run_planned(&mut engine, table);
    engine
}

/// Asserts that a view has the rows of its query, also when its topic already has a schema.
#[track_caller]
fn check_round_trip(properties: &str, select: &str) {
    let mut engine = engine_with(TABLE);
    let rows = insert(&engine, ROWS);
    let mut expected = select_rows(&engine, &format!("{select};"), &rows).expect(select);
    expected.sort();
    assert!(expected.len() >= rows.len() - 1, "{expected:?}");
    let create = format!("CREATE MATERIALIZED VIEW v WITH ({properties}) AS {select};");
    for _ in 0..2 {
        let view = run_planned(&mut engine, &create).expect("a query");
        let records = view_output(&view, &rows);
        let mut actual = select_rows(&engine, "SELECT * FROM v;", &records).expect(&create);
        actual.sort();
        assert_eq!(actual, expected, "{create}");
        run(&mut engine, "DROP MATERIALIZED VIEW v;");
    }
}

#[test]
fn values_are_exact_in_every_format() {
    for format in FORMATS {
        check_round_trip(&format!("VALUE_FORMAT='{format}'"), "SELECT * FROM t");
    }
}

#[test]
fn keys_are_exact_in_every_format() {
    for format in FORMATS {
        check_round_trip(
            &format!("KEY_FORMAT='{format}'"),
            "SELECT DISTINCT s, c, tm, ts, tz FROM t",
        );
    }
}

#[test]
fn nested_values_are_exact_in_every_format_that_has_them() {
    let select = "SELECT ARRAY[s] AS s, ARRAY[r] AS r, ARRAY[tz] AS tz, STRUCT(c := c, tm := tm, ts := ts) AS x,
        CASE WHEN id > 2 THEN ARRAY_REMOVE(ARRAY[id], 3) END AS a,
        ARRAY[CASE WHEN id > 2 THEN ARRAY[STRUCT(n := s / 3.0, d := ARRAY[d])] END] AS aa,
        CASE WHEN id > 2 THEN MAP('k' := s) END AS m FROM t";
    for format in ["JSON", "JSON_SR", "AVRO", "PROTOBUF"] {
        check_round_trip(&format!("VALUE_FORMAT='{format}'"), select);
    }
    let format = "VALUE_FORMAT='PROTOBUF_NOSR', VALUE_PROTOBUF_NULLABLE_REPRESENTATION='EXACT'";
    check_round_trip(format, select);
}

#[test]
fn protobuf_view_writes_no_row_with_a_null_that_its_chosen_schema_would_change() {
    for column in ["ARRAY[s]", "CASE WHEN id < 5 THEN ARRAY[id] END"] {
        let mut engine = engine_with(TABLE);
        let rows = insert(&engine, ROWS);
        let create = format!(
            "CREATE MATERIALIZED VIEW v WITH (VALUE_FORMAT='PROTOBUF', VALUE_PROTOBUF_NULLABLE_REPRESENTATION='OPTIONAL')
             AS SELECT id, s, {column} FROM t;"
        );
        let records = view_output(&run_planned(&mut engine, &create).expect("a query"), &rows);
        let written = records.iter().filter(|(_, (_, value, _))| value.is_some()).count();
        assert_eq!(written, rows.len() - 1, "{column}");
    }
}

#[test]
fn table_writes_json_with_iso_times() {
    let records = texts(&insert(&engine_with(TABLE), ROWS));
    assert_eq!(
        records[0],
        r#"{"id":1} {"id":1,"s":-32768,"r":0.1,"c":"ab  ","tm":"10:00:00.000001","ts":"2024-01-01T10:00:00.123456","tz":"2024-01-01T08:00:00.123456Z","i":"1 mon 00:00:00.000001","d":19723}"#
    );
}

/// Every later release must read this plan.
#[test]
fn stored_table_keeps_its_types_and_rules() {
    const CREATE: &str = "CREATE TABLE t (s smallint NOT NULL, r real DEFAULT 1 + 0.5, c char(2), v varchar(3), tm time, ts timestamp, \"Tz\" timestamptz);";
    const STORED: &str = r#"{"settings":{},"source":{"columns":[{"name":"ROWKEY","role":"key","type":"UUID"},{"name":"s","type":"SMALLINT"},{"name":"r","type":"REAL"},
        {"name":"c","type":{"CHAR":2}},{"name":"v","type":"STRING"},{"name":"tm","type":"LOCALTIME"},
        {"name":"ts","type":"LOCALTIMESTAMP"},{"name":"Tz","type":"TIMESTAMPTZ"}],
        "hasBareKey":false,"hasBareValue":false,"hasExactNames":true,"isReadOnly":false,
        "keyFormat":{"format":"JSON","properties":{}},"name":"T","partitions":1,"replicas":1,
        "rules":[{"isRequired":true},{"default":"1 + 0.5","isRequired":false},{"isRequired":false},
        {"isRequired":false,"limit":3},{"isRequired":false},{"isRequired":false},{"isRequired":false}],
        "topic":"t","type":"table","valueFormat":{"format":"JSON","properties":{}}},"version":6,"zone":"Etc/UTC"}"#;
    let parsed = engine().parse(CREATE).expect(CREATE).remove(0);
    let planned = engine().plan(&parsed).expect(CREATE).source;
    let next = AtomicU64::new(0);
    let random = Arc::new(move || next.fetch_add(1, Ordering::Relaxed));
    let context = FunctionContext { random, ..FunctionContext::default() };
    let mut engine = Engine::new(Arc::new(MemorySchemas::default()), context);
    execute_json(&mut engine, CREATE, STORED);
    assert_eq!(planned.as_ref(), Some(&*engine.catalog.sources["T"]));
    let records = insert(&engine, "INSERT INTO t (s) VALUES (1), (1);");
    assert_eq!(
        select_rows(&engine, "SELECT s, r FROM t;", &records).expect("rows"),
        ["1|1.5", "1|1.5"]
    );
    for (statement, state) in [
        ("INSERT INTO t (r) VALUES (1);", "23502"),
        ("INSERT INTO t (s, v) VALUES (1, 'abcd');", "22001"),
    ] {
        let parsed = engine.parse(statement).expect(statement).remove(0);
        let error = engine.execute(&parsed).map(drop).expect_err(statement);
        assert_eq!(error.state.code(), state, "{error}");
    }
}

#[test]
fn view_has_only_the_spellings_of_current_rows() {
    for (kind, first, second) in [
        ("numeric", "1.0", "1.000"),
        ("interval", "24:00:00", "1 day"),
        ("float8", "0", "-0"),
        ("float8", "-0", "0"),
    ] {
        for select in [
            "SELECT x, COUNT(*) FROM t GROUP BY x",
            "SELECT MAX(x), SUM(DISTINCT x), ARRAY_AGG(DISTINCT x) FROM t",
            "SELECT MODE() WITHIN GROUP (ORDER BY x), PERCENTILE_DISC(0) WITHIN GROUP (ORDER BY x) FROM t",
        ] {
            let mut engine =
                engine_with(&format!("CREATE TABLE t (id int PRIMARY KEY, x {kind});"));
            let values = format!("(1, '{first}'), (2, '{second}'), (1, '{second}')");
            let rows = insert(&engine, &format!("INSERT INTO t VALUES {values};"));
            let create = format!("CREATE MATERIALIZED VIEW v AS {select};");
            let records = view_output(&run_planned(&mut engine, &create).expect("a query"), &rows);
            let actual = select_rows(&engine, "SELECT * FROM v;", &records);
            assert_eq!(
                actual,
                select_rows(&engine, &format!("{select};"), &rows),
                "{kind}: {select}"
            );
        }
    }
}

#[test]
fn equal_primary_keys_are_one_row_with_the_later_spelling() {
    for (kind, first, second) in [
        ("numeric", "1.0", "1.000"),
        ("numeric", "100", "100.0"),
        ("interval", "24:00:00", "1 day"),
        ("interval", "30 days 00:00:00.000001", "1 mon 00:00:00.000001"),
        ("real", "0", "-0"),
        ("numeric[]", "{1.0}", "{1.00}"),
        ("jsonb", "[1.0]", "[1.00]"),
    ] {
        let engine = engine_with(&format!("CREATE TABLE t (k {kind} PRIMARY KEY, n int);"));
        let records =
            insert(&engine, &format!("INSERT INTO t VALUES ('{first}', 1), ('{second}', 2);"));
        let [(_, (first_key, ..)), (_, (second_key, ..))] = &records[..] else {
            panic!("{records:?}")
        };
        assert_eq!(first_key, second_key, "{kind}");
        let rows = select_rows(&engine, "SELECT k::text, n FROM t;", &records).expect(kind);
        assert_eq!(rows, [format!("{second}|2")]);
    }
}
