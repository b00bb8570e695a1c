//! Records whose faults are in the columns that a ksqlDB query does not use.

use ottla_sql::plan::VALIDATE_UNUSED_COLUMNS;

use super::*;

/// Returns how many rows a stateless query, an aggregate and a push query get from a record.
fn rows(format: &str, value: &[u8], validates_unused: bool) -> [usize; 3] {
    let record = || (Some(Bytes::from_static(b"k")), Some(Bytes::copy_from_slice(value)), 0);
    let mut engine = engine();
    if validates_unused {
        engine.settings.insert(VALIDATE_UNUSED_COLUMNS.to_owned(), "true".to_owned());
    }
    let columns = "k STRING KEY, `straße` STRING, note STRING, n INT";
    let with = format!("KAFKA_TOPIC='s', VALUE_FORMAT='{format}', PARTITIONS=1");
    run(&mut engine, &format!("CREATE STREAM s ({columns}) WITH ({with});"));
    let mut persistent = |statement: &str| {
        let query = run(&mut engine, statement).expect("a query");
        output(&query, [("s".to_owned(), record())]).len()
    };
    let stateless = persistent("CREATE STREAM a AS SELECT k, `straße` FROM s;");
    let aggregate =
        persistent("CREATE TABLE b AS SELECT k, COUNT(`straße`) AS n FROM s GROUP BY k;");

    let parsed = engine.parse("SELECT `straße` FROM s EMIT CHANGES;").expect("valid").remove(0);
    let Statement::Select(select) = &parsed.statement else { panic!("not a query") };
    let (sender, received) = std::sync::mpsc::channel();
    let receiver = Arc::new(move |row| sender.send(row).expect("a receiver"));
    let push = engine.client_query(select, receiver).expect("a push query");
    let mut driver = TopologyTestDriver::new(&push.topology, &push.config, 0).expect("a driver");
    driver.pipe_input("s", (record().0, record().1), 0, Vec::new()).expect("a record");
    [stateless, aggregate, received.try_iter().count()]
}

#[test]
fn fault_in_an_unused_column_skips_a_record_only_on_request() {
    let records: [(_, &[u8]); 4] = [
        ("JSON", b"{\"stra\xc3\x9fe\": \"a\", \"n\": \"many\"}"),
        ("JSON", b"{\"stra\xc3\x9fe\": \"\xc3\xa9\", \"note\": \"caf\xe9\"}"),
        ("DELIMITED", b"a,b,many"),
        ("DELIMITED", b"\xc3\xa9,\"caf\xe9\",1"),
    ];
    for (format, value) in records {
        assert_eq!(rows(format, value, false), [1; 3], "{}", value.escape_ascii());
        assert_eq!(rows(format, value, true), [0; 3], "{}", value.escape_ascii());
    }
    assert_eq!(rows("JSON_SR", b"\0\0\0\0\x01{\"note\": \"caf\xe9\"}", false), [1; 3]);
}

#[test]
fn fault_that_can_affect_a_used_column_skips_the_record() {
    let records: [(_, &[u8]); 5] = [
        ("JSON", b"{\"stra\xc3\x9fe\": \"caf\xe9\"}"),
        ("JSON", b"{\"stra\xdfe\": \"a\"}"),
        ("JSON", b"{\"stra\xc3\x9fe\": \"a\", \"note\": }"),
        ("DELIMITED", b"caf\xe9,b,1"),
        ("DELIMITED", b"a,b"),
    ];
    for (format, value) in records {
        assert_eq!(rows(format, value, false), [0; 3], "{}", value.escape_ascii());
    }
}

#[test]
fn fault_in_an_unused_column_skips_no_row_of_a_table_query_or_a_pull_query() {
    let value = r#"{"a": 1, "b": "bad"}"#;
    let with = "WITH (KAFKA_TOPIC='users', VALUE_FORMAT='JSON')";
    let table = format!("CREATE TABLE t (k STRING PRIMARY KEY, a INT, b INT) {with};");
    for (filter, count) in [("", 1), ("WHERE a > 0", 1), ("WHERE b IS NULL", 0)] {
        let mut engine = reporting_engine().0;
        let query =
            run(&mut engine, &format!("{table} CREATE TABLE r AS SELECT k, a FROM t {filter};"));
        let written = output(&query.expect("a query"), [test_record(&("users", b"k", value, 0))]);
        assert_eq!(written.len(), count, "{filter}");
    }

    let mut engine = reporting_engine().0;
    run(&mut engine, &format!("CREATE STREAM s (a INT, b INT) {with};"));
    let plan = plan_select(&engine, "SELECT a FROM s;", ottla_sql::rules::Language::Ksqldb);
    let Ok(ottla_sql::engine::SelectPlan::Batch(plan)) = plan else { panic!("no plan") };
    let mut pull = engine.batch_query(&plan).expect("a query");
    pull.set_partitions("users", 1);
    let record = ottla_streams_core::task::InputRecord {
        topic: "users".into(),
        partition: 0,
        offset: 0,
        timestamp: 0,
        key: None,
        value: Some(value.into()),
        headers: Vec::new(),
    };
    let mut count = 0;
    let mut collect = |rows: Vec<_>| {
        count += rows.len();
        Ok(())
    };
    pull.process(&[record], None, 0, &mut collect).expect("a record");
    pull.finish(&mut collect).expect("the end");
    assert_eq!(count, 1);
}
