//! End-to-end tests that run statements and check the output records.

#[path = "queries/batches.rs"]
mod batches;
#[path = "plans/earlier_release.rs"]
mod earlier_release;
#[path = "queries/event_time.rs"]
mod event_time;
#[path = "queries/ksqldb.rs"]
mod ksqldb;
#[path = "queries/language.rs"]
mod language;
#[path = "queries/microseconds.rs"]
mod microseconds;
#[path = "queries/one_time.rs"]
mod one_time;
#[path = "queries/rejected.rs"]
mod rejected;
#[path = "queries/replaced_views.rs"]
mod replaced_views;
#[path = "queries/standard.rs"]
mod standard;
#[path = "queries/stored_views.rs"]
mod stored_views;
#[path = "queries/types.rs"]
mod types;
#[path = "queries/undeclared.rs"]
mod undeclared;
#[path = "queries/unused_columns.rs"]
mod unused_columns;

use std::sync::{Arc, Mutex};

use bytes::Bytes;
use ottla_registry::framing::SchemaId;
use ottla_registry::schema::SchemaType;
use ottla_registry::state::content::Content;
use ottla_sql::engine::{
    PersistentQuery, ResultRow, SelectPlan, StandardClientQuery, StatementPlan, TopicSize,
    ViewStores,
};
use ottla_sql::functions::FunctionContext;
use ottla_sql::json::Json;
use ottla_sql::limits::TopicLimits;
use ottla_sql::parser::syntax::{Parsed, Statement};
use ottla_sql::processing_errors::ProcessingError;
use ottla_sql::rules::Language;
use ottla_sql::schemas::{MemorySchemas, RegisteredSchema, SchemaRestrictions, Schemas};
use ottla_sql::{Engine, Error, ErrorKind, StatementOutcome};
use ottla_streams_core::TopologyTestDriver;
use ottla_streams_core::task::{InputRecord, ProducerRecord};

const SOURCES: &str = "
    CREATE STREAM clicks (page STRING KEY, user_id INT, visit STRUCT<os STRING, tags ARRAY<STRING>>)
        WITH (KAFKA_TOPIC='clicks', VALUE_FORMAT='JSON');
    CREATE TABLE users (id INT PRIMARY KEY, name STRING) WITH (KAFKA_TOPIC='users', VALUE_FORMAT='JSON');
";

fn engine() -> Engine {
    let mut engine = Engine::new(Arc::new(MemorySchemas::default()), FunctionContext::default());
    for topic in ["clicks", "users"] {
        engine.topics.insert(topic.to_owned(), TopicSize { partitions: 1, replicas: 1 });
    }
    engine.settings.insert("ksql.streams.cache.max.bytes.buffering".to_owned(), "0".to_owned());
    run(&mut engine, SOURCES);
    engine
}

/// Executes the statements and returns the last query.
fn run(engine: &mut Engine, statements: &str) -> Option<PersistentQuery> {
    let mut last = None;
    for parsed in engine.parse(statements).expect(statements) {
        if let StatementOutcome::Query(query) = engine.execute(&parsed).expect(&parsed.text) {
            last = Some(*query);
        }
    }
    last
}

/// Like [`run`], but a query that ksqlDB rejects is a standard query of an earlier release.
fn run_stored(engine: &mut Engine, statements: &str) -> Option<PersistentQuery> {
    let mut last = None;
    for parsed in engine.parse(statements).expect(statements) {
        if let StatementOutcome::Query(query) = execute_stored(engine, &parsed).expect(&parsed.text)
        {
            last = Some(*query);
        }
    }
    last
}

fn execute_stored(engine: &mut Engine, parsed: &Parsed) -> Result<StatementOutcome, Error> {
    match engine.execute(parsed) {
        Err(_) if parsed.statement.query().is_some() => {
            let plan = earlier_release::standard_plan(engine, parsed)?;
            let executed = engine.execute_plan(parsed, &plan)?;
            executed.error.map_or(Ok(executed.outcome), Err)
        }
        outcome => outcome,
    }
}

fn plan_select(engine: &Engine, select: &str, requested: Language) -> Result<SelectPlan, Error> {
    let parsed = engine.parse(select).expect(select).remove(0);
    let Statement::Select(query) = parsed.statement else { panic!("not a SELECT: {select}") };
    engine.plan_select(&query, requested, ViewStores::Complete)
}

/// Prepares a subscription or a one-time query.
fn start(engine: &Engine, select: &str) -> Result<StandardClientQuery, String> {
    let query = plan_select(engine, select, Language::Postgresql).and_then(|plan| match plan {
        SelectPlan::Batch(plan) => engine.batch_query(&plan),
        _ => panic!("the query does not read its topics: {select}"),
    });
    query.map_err(|error| error.to_string())
}

/// Returns an engine whose queries report processing errors, and the list of reported errors.
fn reporting_engine() -> (Engine, Arc<Mutex<Vec<String>>>) {
    let mut engine = engine();
    let reported = Arc::new(Mutex::new(Vec::new()));
    let notes = Arc::clone(&reported);
    engine.reporter = Some(Arc::new(move |error: ProcessingError| {
        notes.lock().expect("not poisoned").push(error.message);
    }));
    (engine, reported)
}

/// Returns a reporting engine whose topics have the given size and timestamp limits.
fn limited_engine(bytes: i64, ahead: i64) -> (Engine, Arc<Mutex<Vec<String>>>) {
    let (mut engine, reported) = reporting_engine();
    engine.limits = Some(Arc::new(move |_| {
        let limits = TopicLimits::default();
        limits.set(bytes, ahead);
        Arc::new(limits)
    }));
    (engine, reported)
}

fn rejection(statement: &str) -> (ErrorKind, String) {
    let mut engine = engine();
    let parsed = match engine.parse(statement) {
        Ok(parsed) => parsed,
        Err(error) => return (error.kind, error.to_string()),
    };
    match engine.execute(&parsed[0]) {
        Ok(_) => panic!("should have been rejected: {statement}"),
        Err(error) => (error.kind, error.to_string()),
    }
}

/// A record's key, value and timestamp.
type TestRecord = (Option<Bytes>, Option<Bytes>, i64);

/// Returns the records that a query writes.
fn output(
    query: &PersistentQuery,
    inputs: impl IntoIterator<Item = (String, TestRecord)>,
) -> Vec<TestRecord> {
    let mut driver = TopologyTestDriver::new(&query.topology, &query.config, 0).expect("a driver");
    for (topic, (key, value, timestamp)) in inputs {
        driver.pipe_input(&topic, (key, value), timestamp, Vec::new()).expect("a record");
    }
    let written = driver.read_output(&query.sink_topic).into_iter();
    written.map(|record| (record.key, record.value, record.timestamp.unwrap_or(-1))).collect()
}

/// Returns the records of an `INSERT` in PostgreSQL's language.
fn insert(engine: &Engine, statement: &str) -> Vec<(String, TestRecord)> {
    let mut engine = engine.clone();
    engine.settings.insert("ottla.sql.language".to_owned(), "postgresql".to_owned());
    let parsed = engine.parse(statement).expect(statement).remove(0);
    let StatementOutcome::Insert(records) = engine.execute(&parsed).expect(statement) else {
        panic!("not an INSERT: {statement}")
    };
    records.into_iter().map(|record| (record.topic, (record.key, record.value, 0))).collect()
}

/// Returns the records that a view writes, when time passes after each input record.
fn view_output(
    view: &PersistentQuery,
    inputs: &[(String, TestRecord)],
) -> Vec<(String, TestRecord)> {
    // A time after the wall clock would not advance the watermark.
    let now = 86_400_000;
    let mut driver = TopologyTestDriver::new(&view.topology, &view.config, now).expect("a driver");
    for (topic, (key, value, timestamp)) in inputs.iter().cloned() {
        driver.pipe_input(&topic, (key, value), timestamp, Vec::new()).expect("a record");
        for _ in 0..4 {
            driver.advance_wall_clock_time(1000_i64).expect("the watermark is sent");
        }
    }
    let written = driver.read_output(&view.sink_topic).into_iter();
    written.map(|record| (view.sink_topic.clone(), (record.key, record.value, 0))).collect()
}

/// Returns the key and the value of each record, as text.
fn texts(records: &[(String, TestRecord)]) -> Vec<String> {
    let text = |bytes: &Option<Bytes>| {
        String::from_utf8_lossy(bytes.as_deref().unwrap_or(b"null")).into_owned()
    };
    records.iter().map(|(_, (key, value, _))| format!("{} {}", text(key), text(value))).collect()
}

fn input_records(records: &[(String, TestRecord)]) -> impl Iterator<Item = InputRecord> {
    records.iter().cloned().zip(0..).map(|((topic, (key, value, timestamp)), offset)| InputRecord {
        topic: topic.into(),
        partition: 0,
        offset,
        timestamp,
        key,
        value,
        headers: Vec::new(),
    })
}

/// Runs a one-time query over records. Each row is its values, separated by `|`.
fn select_rows(
    engine: &Engine,
    select: &str,
    records: &[(String, TestRecord)],
) -> Result<Vec<String>, String> {
    let mut query = start(engine, select)?;
    let mut rows = Vec::new();
    let mut collect = |added: Vec<ResultRow>| {
        for row in added {
            rows.push(Vec::from_iter(row.columns.iter().map(ToString::to_string)).join("|"));
        }
        Ok(())
    };
    let read = || {
        for topic in query.topics.clone() {
            let records = input_records(records).filter(|record| *record.topic == topic.name);
            query.set_partitions(&topic.name, 1);
            query.process(&Vec::from_iter(records), None, 0, &mut collect)?;
            query.end_topic(&topic.name, &mut collect)?;
        }
        query.finish(&mut collect)
    };
    read().map_err(|error| error.to_string())?;
    Ok(rows)
}

/// Executes a statement according to a plan in its stored form.
fn execute_json(engine: &mut Engine, statement: &str, plan: &str) -> Option<PersistentQuery> {
    let parsed = engine.parse(statement).expect(statement).remove(0);
    let plan = StatementPlan::from_json(&Json::parse_exact(plan).expect(plan)).expect(plan);
    let executed = engine.execute_plan(&parsed, &plan).expect(statement);
    assert_eq!(executed.error, None, "{statement}");
    let StatementOutcome::Query(query) = executed.outcome else { return None };
    Some(*query)
}

/// Plans a statement and executes its stored plan, as a server does at first and after a restart.
fn run_planned(engine: &mut Engine, statement: &str) -> Option<PersistentQuery> {
    let parsed = engine.parse(statement).expect(statement).remove(0);
    let plan = engine.clone().plan(&parsed).expect(statement);
    execute_json(engine, statement, &plan.to_json().to_string())
}

fn test_record((topic, key, value, timestamp): &(&str, &[u8], &str, i64)) -> (String, TestRecord) {
    let value = (!value.is_empty()).then(|| Bytes::copy_from_slice(value.as_bytes()));
    ((*topic).to_owned(), (Some(Bytes::copy_from_slice(key)), value, *timestamp))
}

/// Returns the timestamp, key and value of each record that a query writes.
fn results(statement: &str, inputs: &[(&str, &[u8], &str, i64)]) -> Vec<String> {
    let query = run(&mut engine(), statement).expect("a query");
    let text = |bytes: Option<Bytes>| match bytes {
        Some(bytes) => bytes.escape_ascii().to_string().replace("\\\"", "\""),
        None => "null".to_owned(),
    };
    let written = output(&query, inputs.iter().map(test_record)).into_iter();
    written.map(|(key, value, time)| format!("{time} {} {}", text(key), text(value))).collect()
}

#[test]
fn filtered_rows_get_new_columns() {
    let statement = "CREATE STREAM s AS SELECT page, UCASE(visit->os) AS os, visit->tags[-1] AS tag, user_id / 2.0 AS half
                     FROM clicks WHERE user_id > 1 EMIT CHANGES;";
    let inputs: [(&str, &[u8], &str, i64); 3] = [
        ("clicks", b"/a", r#"{"user_id": 1, "visit": {"os": "linux", "tags": []}}"#, 5),
        ("clicks", b"/b", r#"{"USER_ID": 3, "visit": {"os": "linux", "tags": ["x", "y"]}}"#, 6),
        ("clicks", b"/c", r#"{"user_id": 4}"#, 7),
    ];
    assert_eq!(
        results(statement, &inputs),
        [
            r#"6 /b {"OS":"LINUX","TAG":"y","HALF":1.500000}"#,
            r#"7 /c {"OS":null,"TAG":null,"HALF":2.000000}"#,
        ]
    );
}

#[test]
fn windows_send_their_last_result_when_they_close() {
    let statement = "CREATE TABLE t AS SELECT user_id, COUNT(*) AS n, COLLECT_SET(visit->os) AS systems FROM clicks
                     WINDOW TUMBLING (SIZE 10 SECONDS) GROUP BY user_id HAVING COUNT(*) > 1 EMIT FINAL;";
    let click = |os: &str| format!(r#"{{"user_id": 7, "visit": {{"os": "{os}"}}}}"#);
    let linux = click("linux");
    let windows = click("windows");
    let inputs: [(&str, &[u8], &str, i64); 4] = [
        ("clicks", b"/", &linux, 1_000),
        ("clicks", b"/", &windows, 2_000),
        ("clicks", b"/", &linux, 9_999),
        ("clicks", b"/", &linux, 10_000),
    ];
    let key = r"\x00\x00\x00\x07\x00\x00\x00\x00\x00\x00\x00\x00";
    assert_eq!(
        results(statement, &inputs),
        [format!(r#"9999 {key} {{"N":3,"SYSTEMS":["linux","windows"]}}"#)]
    );
}

#[test]
fn stream_table_join_looks_up_rows() {
    let statement = "CREATE STREAM s AS SELECT u.id, page, name FROM clicks c LEFT JOIN users u ON c.user_id = u.id;";
    let inputs: [(&str, &[u8], &str, i64); 3] = [
        ("clicks", b"/a", r#"{"user_id": 1}"#, 1),
        ("users", &[0, 0, 0, 1], r#"{"name": "ann"}"#, 2),
        ("clicks", b"/b", r#"{"user_id": 1}"#, 3),
    ];
    assert_eq!(
        results(statement, &inputs),
        [
            r#"1 \x00\x00\x00\x01 {"PAGE":"/a","NAME":null}"#,
            r#"3 \x00\x00\x00\x01 {"PAGE":"/b","NAME":"ann"}"#,
        ]
    );
}

#[test]
fn rows_that_leave_a_filtered_table_are_deleted() {
    let statement = "CREATE TABLE t AS SELECT id, name FROM users WHERE LEN(name) > 2;";
    let inputs: [(&str, &[u8], &str, i64); 4] = [
        ("users", &[0, 0, 0, 1], r#"{"name": "bo"}"#, 1),
        ("users", &[0, 0, 0, 1], r#"{"name": "ann"}"#, 2),
        ("users", &[0, 0, 0, 1], r#"{"name": "al"}"#, 3),
        ("users", &[0, 0, 0, 1], "", 4),
    ];
    let key = r"\x00\x00\x00\x01";
    assert_eq!(
        results(statement, &inputs),
        [format!(r#"2 {key} {{"NAME":"ann"}}"#), format!("3 {key} null")]
    );
}

#[test]
fn unknown_column_error_suggests_the_closest_name() {
    let (kind, message) = rejection("CREATE STREAM s AS SELECT page, user_ID, visti FROM clicks;");
    assert_eq!(kind, ErrorKind::Statement);
    assert!(
        message.starts_with("Line: 1, Col: 42: SELECT column 'VISTI' cannot be resolved."),
        "{message}"
    );
    assert!(message.ends_with("Did you mean VISIT?"), "{message}");
    let (_, message) = rejection("CREATE STREAM s AS SELECT page, visit->oss FROM clicks;");
    assert!(message.contains("Did you mean OS?"), "{message}");
    let (_, message) = rejection("CREATE STREAM s AS SELECT page, UCSE(page) FROM clicks;");
    assert!(message.contains("Did you mean UCASE?"), "{message}");
}

#[test]
fn clauses_that_do_nothing_are_rejected() {
    let message = |statement| rejection(statement).1;
    let text = message("CREATE STREAM s AS SELECT page, user_id FROM clicks LIMIT 5;");
    assert!(text.contains("don't support LIMIT"), "{text}");
    let text = message(
        "CREATE TABLE t AS SELECT page, EXPLODE(visit->tags), COUNT(*) FROM clicks GROUP BY page;",
    );
    assert!(text.contains("Table functions cannot be used"), "{text}");
    let text = message("CREATE STREAM s WITH (VALUE_DELIMITER='|') AS SELECT * FROM clicks;");
    assert!(text.contains("does not support the following configs: [delimiter]"), "{text}");
}

#[test]
fn lists_of_lists_survive_protobuf() {
    let mut engine = engine();
    let encode = "CREATE STREAM a WITH (VALUE_FORMAT='PROTOBUF') AS
                  SELECT page, ARRAY[visit->tags, ARRAY['z']] AS nested FROM clicks;";
    let encode = run(&mut engine, encode).expect("a query");
    let decode =
        "CREATE STREAM b (page STRING KEY) WITH (KAFKA_TOPIC='A', VALUE_FORMAT='PROTOBUF');
                  CREATE STREAM c WITH (VALUE_FORMAT='JSON') AS SELECT * FROM b;";
    let decode = run(&mut engine, decode).expect("a query");
    let click = test_record(&("clicks", b"/", r#"{"visit": {"tags": ["x", "y"]}}"#, 1));
    let encoded = output(&encode, [click]).into_iter().map(|record| ("A".to_owned(), record));
    let values: Vec<_> = output(&decode, encoded).into_iter().map(|(_, value, _)| value).collect();
    assert_eq!(values, [Some(Bytes::from(r#"{"NESTED":[["x","y"],["z"]]}"#))]);
}

#[test]
fn rejected_statements_change_nothing() {
    let mut engine = engine();
    let statement =
        "CREATE TABLE t WITH (KEY_FORMAT='KAFKA') AS SELECT user_id, page, COUNT(*) FROM clicks
                     GROUP BY user_id, page;";
    let parsed = engine.parse(statement).expect("a statement");
    assert!(engine.execute(&parsed[0]).is_err());
    assert!(!engine.catalog.sources.contains_key("T") && !engine.topics.contains_key("T"));
}

#[test]
fn explained_statements_show_their_steps_and_start_nothing() {
    let mut engine = engine();
    let statement = "EXPLAIN CREATE TABLE t WITH (VALUE_FORMAT='AVRO') AS SELECT user_id, COUNT(*) AS n FROM clicks
                     WHERE page LIKE '/%' GROUP BY user_id;";
    let parsed = engine.parse(statement).expect("a statement");
    let Ok(StatementOutcome::Explained(text)) = engine.execute(&parsed[0]) else {
        panic!("expected an explanation")
    };
    for part in ["COUNT(*) N", "\naggregate: table of", "\n  filter: stream of", "Sub-topology: 1"]
    {
        assert!(text.contains(part), "{part} is missing:\n{text}");
    }
    assert!(engine.running.is_empty() && !engine.catalog.sources.contains_key("T"));
    assert!(engine.schemas.latest("T-value").is_none());
}

#[test]
fn sources_that_queries_need_are_not_dropped() {
    let mut engine = engine();
    run(
        &mut engine,
        "CREATE STREAM s AS SELECT * FROM clicks; INSERT INTO s SELECT * FROM clicks;",
    );
    let mut error = |statement: &str| {
        let parsed = engine.parse(statement).expect("a statement");
        engine.execute(&parsed[0]).err().map(|error| error.message)
    };
    assert!(error("DROP STREAM clicks;").expect("an error").contains("read from this source: [S]"));
    assert!(error("DROP STREAM s;").expect("an error").contains("[INSERTQUERY_1]"));
    assert_eq!(error("TERMINATE INSERTQUERY_1;"), None);
    assert_eq!(error("DROP STREAM s;"), None);
    assert_eq!(error("DROP STREAM clicks;"), None);
}

#[test]
fn inserted_values_are_widened_and_never_truncated() {
    let mut engine = engine();
    run(
        &mut engine,
        "CREATE STREAM numbers (k STRING KEY, i INT, d DECIMAL(4, 2), f DOUBLE, a ARRAY<INT>)
             WITH (KAFKA_TOPIC='numbers', PARTITIONS=1, VALUE_FORMAT='JSON');",
    );
    let mut insert = |values: &str| {
        let statement = format!("INSERT INTO numbers VALUES ('k', {values});");
        match engine.execute(&engine.parse(&statement).expect("a statement")[0]) {
            Ok(StatementOutcome::Insert(records)) => {
                String::from_utf8_lossy(records[0].value.as_deref().unwrap_or_default())
                    .into_owned()
            }
            Ok(_) => panic!("no record: {values}"),
            Err(error) => error.message,
        }
    };
    assert_eq!(insert("1, 2.5, 3, ARRAY[1]"), r#"{"I":1,"D":2.50,"F":3.0,"A":[1]}"#);
    assert_eq!(insert("NULL, 2, 1.5, NULL"), r#"{"I":null,"D":2.00,"F":1.5,"A":null}"#);
    for (values, expected_error) in [
        ("3000000000, 1, 1, NULL", "type INTEGER for field `I` but got BIGINT(3000000000)"),
        ("3.7, 1, 1, NULL", "type INTEGER for field `I` but got DECIMAL(3.7)"),
        ("'5', 1, 1, NULL", "type INTEGER for field `I` but got STRING(5)"),
        ("1, 1.239, 1, NULL", "type DECIMAL(4, 2) for field `D` but got DECIMAL(1.239)"),
        ("1, 1, 'NaN', NULL", "type DOUBLE for field `F` but got STRING(NaN)"),
        ("1, 1, 1, 1", "type ARRAY<INTEGER> for field `A` but got INTEGER(1)"),
    ] {
        let message = format!("Failed to insert values into 'NUMBERS'. Expected {expected_error}");
        assert_eq!(insert(values), message);
    }
}

#[test]
fn topics_are_joined_partition_by_partition() {
    let mut engine = engine();
    run(&mut engine, "SET 'ksql.repartition.sources'='false';");
    engine.topics.insert("users".to_owned(), TopicSize { partitions: 2, replicas: 1 });
    let by_key = "CREATE STREAM keyed (id INT KEY, page STRING) WITH (KAFKA_TOPIC='clicks', VALUE_FORMAT='JSON');
                  CREATE STREAM a AS SELECT k.id, name FROM keyed k JOIN users u ON k.id = u.id;";
    let query = run(&mut engine, by_key).expect("a query");
    let expected_error =
        engine.check_partitions(&query).expect_err("the partition counts differ").message;
    assert_eq!(
        expected_error,
        "Can't join `KEYED` with `USERS` since the number of partitions don't match. `KEYED` partitions = 1; `USERS` \
         partitions = 2. Please repartition either one so that the number of partitions match."
    );
    let by_column =
        "CREATE STREAM b AS SELECT user_id, name FROM clicks JOIN users u ON user_id = u.id;";
    let query = run(&mut engine, by_column).expect("a query");
    engine.check_partitions(&query).expect("the stream is repartitioned");
}

#[test]
fn failures_within_a_row_are_reported() {
    let (mut engine, reported) = reporting_engine();
    let query = run(
        &mut engine,
        "CREATE STREAM timed (page STRING KEY, at STRING) WITH (KAFKA_TOPIC='clicks', VALUE_FORMAT='JSON',
             TIMESTAMP='at', TIMESTAMP_FORMAT='yyyy-MM-dd');
         CREATE STREAM s AS SELECT page, CAST(at AS INT) AS number FROM timed;",
    );
    let clicks = [
        ("clicks", &b"/"[..], r#"{"at": "2026-01-02"}"#, 1),
        ("clicks", &b"/"[..], r#"{"at": "2.1.2026"}"#, 2),
    ];
    let written = output(&query.expect("a query"), clicks.iter().map(test_record));
    assert_eq!(written.len(), 1);
    let reported = reported.lock().expect("not poisoned");
    assert!(reported[0].contains("Cannot convert '2026-01-02' to INTEGER"), "{reported:?}");
    let location = "Failed to extract timestamp from row at offset 1 of clicks: ";
    assert!(reported[1].starts_with(location) && reported.len() == 2, "{reported:?}");
}

/// Returns the values that a query writes for the given clicks.
fn values(query: &PersistentQuery, clicks: &[(&str, i64)]) -> Vec<String> {
    let sent = clicks.iter().map(|(value, time)| test_record(&("clicks", b"/", value, *time)));
    let written = output(query, sent).into_iter();
    let text = |value: Option<Bytes>| {
        value.map_or("null".to_owned(), |value| String::from_utf8_lossy(&value).into_owned())
    };
    written.map(|(_, value, _)| text(value)).collect()
}

#[test]
fn decimal_sums_are_null_while_they_outgrow_their_column() {
    let (mut engine, reported) = reporting_engine();
    let query = run(
        &mut engine,
        "CREATE STREAM amounts (k STRING KEY, v DECIMAL(4, 2)) WITH (KAFKA_TOPIC='clicks', VALUE_FORMAT='JSON');
         CREATE TABLE t AS SELECT k, COUNT(*) AS n, SUM(v) AS total FROM amounts GROUP BY k;",
    );
    let amounts = [(r#"{"v":60.00}"#, 1), (r#"{"v":60.00}"#, 2), (r#"{"v":-30.50}"#, 3)];
    assert_eq!(
        values(&query.expect("a query"), &amounts),
        [r#"{"N":1,"TOTAL":60.00}"#, r#"{"N":2,"TOTAL":null}"#, r#"{"N":3,"TOTAL":89.50}"#]
    );
    assert_eq!(*reported.lock().expect("not poisoned"), ["Numeric field overflow: 120.00"]);
}

#[test]
fn integer_sums_are_null_while_they_outgrow_their_column() {
    for (kind, max) in [("INT", i64::from(i32::MAX)), ("BIGINT", i64::MAX)] {
        let (mut engine, reported) = reporting_engine();
        let statements = format!(
            "CREATE STREAM amounts (k STRING KEY, v {kind}) WITH (KAFKA_TOPIC='clicks', VALUE_FORMAT='JSON');
             CREATE TABLE t AS SELECT k, SUM(v) AS v FROM amounts GROUP BY k;"
        );
        let query = run(&mut engine, &statements).expect("a query");
        let max = &format!(r#"{{"V":{max}}}"#)[..];
        let amounts = [(max, 1), (r#"{"V":1}"#, 2), (r#"{"V":-1}"#, 3)];
        assert_eq!(values(&query, &amounts), [max, r#"{"V":null}"#, max]);
        assert_eq!(reported.lock().expect("not poisoned").len(), 1);
    }
}

#[test]
fn integer_overflow_fails_the_expression() {
    let (mut engine, reported) = reporting_engine();
    let query = run(
        &mut engine,
        "CREATE STREAM amounts (v INT) WITH (KAFKA_TOPIC='clicks', VALUE_FORMAT='JSON');
         CREATE STREAM s AS SELECT v * 2 AS a, -v AS b, ABS(v) AS c, v + 1 AS d FROM amounts;",
    );
    assert_eq!(
        values(&query.expect("a query"), &[(r#"{"v":-2147483648}"#, 1)]),
        [r#"{"A":null,"B":null,"C":null,"D":-2147483647}"#]
    );
    assert_eq!(reported.lock().expect("not poisoned").len(), 3);
}

#[test]
fn records_beyond_topic_limits_are_skipped() {
    const BYTES_MAX: usize = 2000;
    let (mut engine, reported) = limited_engine(BYTES_MAX as i64, i64::MAX);
    // An INTEGER takes 5 bytes in the internal encoding, and 2 in JSON.
    let numbers = |count: usize| format!(r#"{{"k":1,"v":[{}]}}"#, vec!["7"; count].join(","));
    let clicks = [numbers(10), numbers(500), numbers(20), numbers(300), numbers(300)];
    let clicks: Vec<_> = clicks.iter().map(|value| (&value[..], 5)).collect();
    run(
        &mut engine,
        "CREATE STREAM lists (k INT, v ARRAY<INT>) WITH (KAFKA_TOPIC='clicks', VALUE_FORMAT='JSON');",
    );
    for (statement, counts, error) in [
        // The second row is too large for the repartition topic, and the last list is too large for
        // the changelog.
        (
            "COUNT(*) AS n, COLLECT_LIST(v) AS all FROM lists GROUP BY k",
            vec![1, 2, 3, 4],
            "A group",
        ),
        ("COUNT(v) AS n FROM lists GROUP BY k", vec![1, 2, 3, 4], "-repartition: "),
        (
            "COUNT(*) AS n, COLLECT_LIST(v) AS all FROM lists WINDOW SESSION (1 SECOND) GROUP BY k",
            vec![1, 2, 3, 4],
            "A group",
        ),
    ] {
        let statement = format!("CREATE TABLE t AS SELECT k, {statement};");
        let query = run(&mut engine.clone(), &statement).expect("a query");
        let mut driver =
            TopologyTestDriver::new(&query.topology, &query.config, 0).expect("a driver");
        for (value, time) in &clicks {
            let value = Bytes::copy_from_slice(value.as_bytes());
            driver.pipe_input("clicks", (None, Some(value)), *time, Vec::new()).expect(&statement);
        }
        let written: Vec<_> = driver
            .read_output(&query.sink_topic)
            .into_iter()
            .filter_map(|record| record.value)
            .map(|value| String::from_utf8_lossy(&value).into_owned())
            .collect();
        let with_count = |count: &i32| {
            written.iter().any(|value| value.starts_with(&format!("{{\"N\":{count}")))
        };
        assert!(counts.iter().all(with_count) && written.len() == counts.len(), "{written:?}");
        for topic in driver.produced_topic_names() {
            let records = driver.read_output(&topic).into_iter();
            let size = |record: &ProducerRecord| {
                record.key.as_ref().map_or(0, Bytes::len)
                    + record.value.as_ref().map_or(0, Bytes::len)
            };
            assert!(records.map(|record| size(&record)).all(|size| size < BYTES_MAX), "{topic}");
        }
        let reported = std::mem::take(&mut *reported.lock().expect("not poisoned"));
        assert!(reported.iter().any(|message| message.contains(error)), "{reported:?}");
    }
}

#[test]
fn records_from_the_future_do_not_move_windows() {
    let (mut engine, reported) = limited_engine(i64::MAX, 10_000);
    let query = run(
        &mut engine,
        "CREATE TABLE t AS SELECT user_id, COUNT(*) AS n FROM clicks
             WINDOW TUMBLING (SIZE 1 SECOND, GRACE PERIOD 0 SECONDS) GROUP BY user_id;",
    );
    let click = r#"{"user_id":1}"#;
    let clicks = [(click, 1), (click, 60_000), (click, 2), (click, -1)];
    assert_eq!(values(&query.expect("a query"), &clicks), [r#"{"N":1}"#, r#"{"N":2}"#]);
    let reported = reported.lock().expect("not poisoned");
    let location = "Failed to extract timestamp from row at offset 1 of clicks: the timestamp 60000 is more than";
    assert!(reported[0].starts_with(location) && reported.len() == 2, "{reported:?}");
}

#[test]
fn rows_that_a_schema_cannot_hold_are_skipped() {
    let (mut engine, reported) = reporting_engine();
    let schema = r#"{"type":"record","name":"R","fields":[{"name":"USER_ID","type":"int"}]}"#;
    let id = engine.schemas.register("given", SchemaType::Avro, schema).expect("registered");
    let query = run(
        &mut engine,
        &format!(
            "CREATE STREAM s WITH (VALUE_FORMAT='AVRO', VALUE_SCHEMA_ID={id}) AS SELECT page, user_id FROM clicks;"
        ),
    );
    let clicks = [(r#"{"user_id":1}"#, 1), ("{}", 2), (r#"{"user_id":2}"#, 3)];
    assert_eq!(values(&query.expect("a query"), &clicks).len(), 2);
    let reported = reported.lock().expect("not poisoned");
    assert!(reported[0].contains("not written to S: ") && reported.len() == 1, "{reported:?}");
}

#[test]
fn asserted_topics_have_their_names_as_written() {
    let mut engine = engine();
    engine.topics.insert("my-topic.v1".to_owned(), TopicSize { partitions: 1, replicas: 1 });
    for name in ["my-topic.v1", "'my-topic.v1'", "`my-topic.v1`", "clicks"] {
        let parsed = engine.parse(&format!("ASSERT TOPIC {name};")).expect(name);
        assert!(engine.execute(&parsed[0]).is_ok(), "{name}");
    }
}

#[test]
fn conditional_table_functions_are_rejected() {
    let tags = "EXPLODE(visit->tags)";
    for (expression, expected_error) in [
        (format!("CASE WHEN user_id = 1 THEN {tags} ELSE 'x' END"), "used in CASE: (CASE WHEN "),
        (format!("CASE user_id WHEN 1 THEN {tags} END"), "used in CASE: (CASE USER_ID"),
        (format!("IFNULL(page, {tags})"), "used in conditional arguments: IFNULL("),
        (format!("COALESCE(page, 'x', {tags})"), "used in conditional arguments: COALESCE("),
        (format!("TRANSFORM(visit->tags, x => {tags})"), "used in lambdas: TRANSFORM("),
        (format!("EXPLODE(ARRAY[{tags}])"), "nested: EXPLODE("),
    ] {
        let statement = format!("CREATE STREAM s AS SELECT page, {expression} t FROM clicks;");
        let message = rejection(&statement).1;
        let expected = format!("Table functions cannot be {expected_error}");
        assert!(message.contains(&expected), "{expression}: {message}");
    }
    let click = ("clicks", &b"a"[..], r#"{"user_id":1,"visit":{"tags":["b",null]}}"#, 5);
    let statement =
        "CREATE STREAM s AS SELECT page, COALESCE(EXPLODE(visit->tags), 'x') t FROM clicks;";
    assert_eq!(results(statement, &[click]).len(), 2);
}

#[test]
fn long_expressions_are_computed_and_longer_ones_rejected() {
    let input = [("clicks", &b"p"[..], r#"{"user_id":900}"#, 5)];
    let row = |column: &str| {
        let statement = format!("CREATE STREAM s AS SELECT page, {column} AS x FROM clicks;");
        results(&statement, &input).join("\n")
    };
    let sum = row(&format!("user_id{}", "+1".repeat(990)));
    assert!(sum.contains(r#"{"X":1890}"#), "{sum}");
    let text = row(&format!("'a'{}", "||'b'".repeat(990)));
    assert!(text.contains(&"b".repeat(990)), "{text}");
    let any: Vec<String> = (0..990).map(|id| format!("user_id={id}")).collect();
    let choice = row(&format!("CASE WHEN {} THEN 1 ELSE 2 END", any.join(" OR ")));
    assert!(choice.contains(r#"{"X":1}"#), "{choice}");
    let filter = format!("CREATE STREAM s AS SELECT * FROM clicks WHERE {};", any.join(" OR "));
    assert_eq!(results(&filter, &input).len(), 1);
    for chain in ["user_id+", "visit->", "user_id IS NULL = ", "user_id = 1 OR ", "-"] {
        let statement = format!("SELECT {}1 FROM clicks;", chain.repeat(50_000));
        let (_, message) = rejection(&statement);
        assert!(message.contains("Syntax Error"), "{chain}: {}", &message[..200]);
    }
}

#[test]
fn deeply_nested_collections_do_not_overflow_the_stack() {
    let input = [("clicks", &b"p"[..], r#"{"user_id":900}"#, 5)];
    for (open, close) in [("ARRAY[", "]"), ("MAP('k' := ", ")"), ("STRUCT(f := ", ")")] {
        // Varying the operator count changes how much stack is left for the nested value.
        for (depth, operators) in [(160, 0), (40, 500), (40, 540), (100, 800)] {
            let nested = format!("{}user_id{}", open.repeat(depth), close.repeat(depth));
            let column = format!("ARRAY_LENGTH(ARRAY[{nested}]){}", "+1".repeat(operators));
            let statement = format!("CREATE STREAM s AS SELECT page, {column} AS x FROM clicks;");
            let row = results(&statement, &input).join("\n");
            assert!(row.contains(&format!(r#"{{"X":{}}}"#, operators + 1)), "{open}: {row}");
        }
    }
}

#[test]
fn operator_limit_applies_to_each_expression_separately() {
    let input = [("clicks", &b"p"[..], r#"{"user_id":900}"#, 5)];
    let sum = format!("user_id{}", "+1".repeat(600));
    let statement =
        format!("CREATE STREAM s AS SELECT {sum} AS k, page FROM clicks PARTITION BY {sum};");
    assert_eq!(results(&statement, &input).len(), 1);
}

/// A registry whose schemas have a rule without an executor.
struct Protected(MemorySchemas);

impl Protected {
    fn with_restrictions(schema: RegisteredSchema) -> RegisteredSchema {
        let reason = || Some("no executor".to_owned());
        RegisteredSchema {
            restrictions: SchemaRestrictions { writes: reason(), reads: reason() },
            ..schema
        }
    }
}

impl Schemas for Protected {
    fn latest(&self, subject: &str) -> Option<RegisteredSchema> {
        self.0.latest(subject).map(Self::with_restrictions)
    }

    fn by_id(&self, id: u32) -> Option<RegisteredSchema> {
        self.0.by_id(id).map(Self::with_restrictions)
    }

    fn register(&self, subject: &str, kind: SchemaType, text: &str) -> Result<u32, String> {
        self.0.register(subject, kind, text)
    }
}

#[test]
fn schemas_with_unsupported_rules_are_neither_written_nor_read() {
    for format in ["AVRO", "PROTOBUF", "JSON_SR"] {
        let schemas = Arc::new(Protected(MemorySchemas::default()));
        let mut engine = Engine::new(schemas, FunctionContext::default());
        engine.topics.insert("t".to_owned(), TopicSize { partitions: 1, replicas: 1 });
        run(
            &mut engine,
            "CREATE STREAM plain (a INT) WITH (KAFKA_TOPIC='t', VALUE_FORMAT='JSON');",
        );
        let statement =
            format!("CREATE STREAM s WITH (VALUE_FORMAT='{format}') AS SELECT * FROM plain;");
        let parsed = engine.parse(&statement).expect("valid").remove(0);
        let expected_error =
            engine.execute(&parsed).map(|_| ()).expect_err("the output would not be encrypted");
        assert!(expected_error.message.contains("no executor"), "{format}: {expected_error}");

        let statements = format!(
            "CREATE STREAM r (a INT) WITH (KAFKA_TOPIC='t', VALUE_FORMAT='{format}');
             CREATE STREAM copies WITH (VALUE_FORMAT='JSON') AS SELECT * FROM r;"
        );
        let query = run(&mut engine, &statements).expect("a query");
        let insert = engine.parse("INSERT INTO r SELECT * FROM plain;").expect("valid").remove(0);
        let expected_error =
            engine.execute(&insert).map(|_| ()).expect_err("the output would not be encrypted");
        assert!(expected_error.message.contains("no executor"), "{format}: {expected_error}");
        let value = Bytes::from_static(b"\0\0\0\0\x01{\"A\":1}");
        assert!(output(&query, [("t".to_owned(), (None, Some(value), 0))]).is_empty(), "{format}");
    }
}

#[test]
fn schema_id_headers_are_read_but_not_forwarded() {
    let schemas = Arc::new(MemorySchemas::default());
    let mut engine = Engine::new(schemas.clone(), FunctionContext::default());
    engine.topics.insert("orders".to_owned(), TopicSize { partitions: 1, replicas: 1 });
    let text = r#"{"type":"record","name":"R","fields":[{"name":"ID","type":"int"}]}"#;
    let id = schemas.add("orders-value", SchemaType::Avro, text, Vec::new(), None).expect("valid");
    let statements = "CREATE STREAM orders WITH (KAFKA_TOPIC='orders', VALUE_FORMAT='AVRO');
        CREATE STREAM copies WITH (VALUE_FORMAT='JSON') AS SELECT * FROM orders;";
    let query = run(&mut engine, statements).expect("a query");
    let schema = schemas.by_id(id).expect("registered").text;
    let guid = Content { schema, ..Content::default() }.guid();
    let mut driver = TopologyTestDriver::new(&query.topology, &query.config, 0).expect("a driver");
    for id in [SchemaId::Id(id.cast_signed()), SchemaId::Guid(guid)] {
        let mut header = Vec::new();
        id.write(&mut header);
        let trace = ("trace".to_owned(), Some(Bytes::from_static(b"x")));
        let headers = vec![("__value_schema_id".to_owned(), Some(header.into())), trace.clone()];
        let value = Some(Bytes::from_static(&[14]));
        driver.pipe_input("orders", (None, value), 0, headers).expect("a record");
        let written = driver.read_output(&query.sink_topic).remove(0);
        assert_eq!(written.value.as_deref(), Some(&br#"{"ID":7}"#[..]), "{id}");
        assert_eq!(written.headers, [trace]);
    }
}

#[test]
fn recursive_fields_have_columns() {
    let schemas = Arc::new(MemorySchemas::default());
    let mut engine = Engine::new(schemas.clone(), FunctionContext::default());
    let avro = r#"{"type":"record","name":"T","fields":[{"name":"ID","type":"int"},
        {"name":"LEFT","type":["null","T"]},{"name":"RIGHT","type":{"type":"array","items":"T"}}]}"#;
    let protobuf = r#"syntax = "proto3"; import "google/protobuf/struct.proto";
        message T { int32 ID = 1; T LEFT = 2; map<string, T> RIGHT = 3; google.protobuf.Value DATA = 4; }"#;
    for (topic, kind, text, format) in
        [("a", SchemaType::Avro, avro, "AVRO"), ("p", SchemaType::Protobuf, protobuf, "PROTOBUF")]
    {
        engine.topics.insert(topic.to_owned(), TopicSize { partitions: 1, replicas: 1 });
        let subject = format!("{topic}-value");
        schemas.add(&subject, kind, text, Vec::new(), None).expect("valid");
        run(
            &mut engine,
            &format!(
                "CREATE STREAM {topic} WITH (KAFKA_TOPIC='{topic}', VALUE_FORMAT='{format}');"
            ),
        );
        let source = &engine.catalog.sources[&topic.to_uppercase()];
        let names: Vec<&str> = source.value().map(|column| column.name.as_str()).collect();
        assert!(names.starts_with(&["ID", "LEFT", "RIGHT"]), "{names:?}");
    }
}

#[test]
fn repartitioned_rows_stay_readable_after_columns_are_added() {
    const TABLE: &str =
        "TABLE last AS SELECT user_id, MAX(ROWTIME) AS at FROM clicks GROUP BY user_id;";
    let mut engine = engine();
    let earlier = run(&mut engine, &format!("CREATE {TABLE}")).expect("a query");
    let mut driver = TopologyTestDriver::new(&earlier.topology, &earlier.config, 0).expect("valid");
    let click = (Some(Bytes::from("a")), Some(Bytes::from(r#"{"USER_ID":7}"#)));
    driver.pipe_input("clicks", click, 5, Vec::new()).expect("a record");
    let topics = driver.produced_topic_names();
    let topic = topics.iter().find(|topic| topic.ends_with("-repartition")).expect("a topic");
    let waiting = driver.read_output(topic).remove(0);

    let clicks = "CREATE OR REPLACE STREAM clicks (page STRING KEY, user_id INT,
            visit STRUCT<os STRING, tags ARRAY<STRING>>, price INT, place STRING)
        WITH (KAFKA_TOPIC='clicks', VALUE_FORMAT='JSON');";
    let replaced =
        run(&mut engine, &format!("{clicks} CREATE OR REPLACE {TABLE}")).expect("a query");
    let input = (waiting.key, waiting.value, waiting.timestamp.expect("a time"));
    let written = output(&replaced, [(topic.clone(), input)]);
    let values: Vec<_> = written.into_iter().filter_map(|(_, value, _)| value).collect();
    assert_eq!(values, [r#"{"AT":5}"#]);
}

#[test]
fn unused_columns_are_validated_on_request_but_not_stored() {
    let (mut engine, reported) = reporting_engine();
    engine.topics.insert("cities".to_owned(), TopicSize { partitions: 1, replicas: 1 });
    let query = run(
        &mut engine,
        "SET 'ottla.sql.validate.unused.columns'='true';
         CREATE TABLE cities (id INT PRIMARY KEY, name STRING, notes STRING, size INT)
             WITH (KAFKA_TOPIC='cities', VALUE_FORMAT='DELIMITED');
         CREATE STREAM s AS SELECT user_id, name FROM clicks JOIN cities ON user_id = id;",
    )
    .expect("a query");
    let mut driver = TopologyTestDriver::new(&query.topology, &query.config, 0).expect("valid");
    let mut send = |topic: &str, key: &[u8], value: &str| {
        let record =
            (Some(Bytes::copy_from_slice(key)), Some(Bytes::copy_from_slice(value.as_bytes())));
        driver.pipe_input(topic, record, 5, Vec::new()).expect("a record");
    };
    send("cities", &[0, 0, 0, 1], "Rome,eternal,3");
    send("cities", &[0, 0, 0, 2], "Oslo,at a fjord,small");
    send("clicks", b"/", r#"{"USER_ID":1}"#);
    send("clicks", b"/", r#"{"USER_ID":2}"#);
    let topics = driver.produced_topic_names();
    let changelog = topics.iter().find(|topic| topic.ends_with("CITIES-changelog"));
    let rows = driver.read_output(changelog.expect("a changelog"));
    let row = rows[0].value.as_ref().expect("a row").escape_ascii().to_string();
    assert!(row.contains("Rome") && !row.contains("eternal") && rows.len() == 1, "{row}");
    let written = driver.read_output(&query.sink_topic);
    assert_eq!(written[0].value.as_deref(), Some(&br#"{"NAME":"Rome"}"#[..]));
    assert_eq!(written.len(), 1);
    let reported = reported.lock().expect("not poisoned");
    assert!(reported.len() == 1 && reported[0].contains("SIZE"), "{reported:?}");
}
