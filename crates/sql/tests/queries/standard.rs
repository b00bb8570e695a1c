//! The columns, formats and records of a stored standard query's sink.

use ottla_sql::types::column_list;

use super::*;

#[test]
fn sink_has_its_key_in_select_order_and_formats_that_hold_it() {
    const PAIRS: &str = "TABLE r AS SELECT COUNT(DISTINCT v) AS n, v, k FROM s GROUP BY k, v";
    const PAIR_COLUMNS: &str = "`V` INTEGER KEY, `K` STRING KEY, `N` BIGINT";
    for (format, statement, columns, formats) in [
        ("AVRO", PAIRS, PAIR_COLUMNS, ["AVRO", "AVRO"]),
        ("KAFKA", PAIRS, PAIR_COLUMNS, ["JSON", "KAFKA"]),
        ("PROTOBUF", PAIRS, PAIR_COLUMNS, ["JSON", "PROTOBUF"]),
        (
            "PROTOBUF",
            "TABLE r AS SELECT DISTINCT STRUCT(v := v) AS n FROM s",
            "`N` STRUCT<`V` INTEGER> KEY",
            ["JSON", "PROTOBUF"],
        ),
        ("DELIMITED", PAIRS, PAIR_COLUMNS, ["JSON", "DELIMITED"]),
        (
            "DELIMITED",
            "TABLE r AS SELECT DISTINCT k FROM s",
            "`K` STRING KEY",
            ["DELIMITED", "JSON"],
        ),
        (
            "DELIMITED",
            "TABLE r AS SELECT DISTINCT TRIM(k) AS k FROM s",
            "`K` STRING KEY",
            ["JSON", "JSON"],
        ),
        ("KAFKA", "TABLE r AS SELECT DISTINCT v FROM s", "`V` INTEGER KEY", ["KAFKA", "JSON"]),
        (
            "JSON",
            "TABLE r AS SELECT COUNT(*) AS n FROM s",
            "`ROWKEY` INTEGER KEY, `N` BIGINT",
            ["JSON", "JSON"],
        ),
    ] {
        let mut engine = engine();
        run_stored(
            &mut engine,
            &format!(
                "CREATE STREAM s (k STRING KEY, v INT) WITH (KAFKA_TOPIC='clicks', FORMAT='{format}'); CREATE {statement};"
            ),
        );
        let sink = &engine.catalog.sources["R"];
        assert_eq!(column_list(&sink.columns), columns);
        assert_eq!([sink.format.key.kind.name(), sink.format.value.kind.name()], formats);
    }
}

#[test]
fn invalid_sinks_are_rejected() {
    for (statement, expected) in [
        ("CREATE STREAM r AS SELECT DISTINCT page FROM clicks;", "produces a TABLE"),
        ("CREATE TABLE r AS SELECT COUNT(*) AS rowkey FROM clicks;", "Duplicate column name"),
        (
            "CREATE TABLE r WITH (VALUE_FORMAT='KAFKA') AS SELECT DISTINCT page FROM clicks;",
            "cannot hold an empty value",
        ),
        (
            "CREATE TABLE r WITH (KEY_FORMAT='KAFKA') AS SELECT DISTINCT page, user_id FROM clicks;",
            "single field",
        ),
        (
            "CREATE TABLE r WITH (TIMESTAMP='t') AS SELECT DISTINCT page FROM clicks;",
            "does not exist",
        ),
        ("CREATE TABLE r AS SELECT DISTINCT page AS a, user_id AS a FROM clicks;", "`A`"),
        ("CREATE TABLE r AS SELECT DISTINCT ROWTIME FROM clicks;", "ROWTIME"),
        ("INSERT INTO clicks SELECT page FROM (SELECT * FROM clicks);", "Incompatible schema"),
        (
            "INSERT INTO clicks SELECT * FROM (SELECT * FROM clicks) PARTITION BY user_id;",
            "Incompatible schema",
        ),
        ("INSERT INTO clicks SELECT DISTINCT page FROM clicks;", "Incompatible schema"),
    ] {
        let mut engine = engine();
        let parsed = engine.parse(statement).expect(statement).remove(0);
        let message = execute_stored(&mut engine, &parsed).map(drop).expect_err(statement).message;
        assert!(message.contains(expected), "{statement}: {message}");
    }
}

#[test]
fn insert_matches_columns_by_name_and_fills_the_key() {
    let statements = "CREATE STREAM r (n BIGINT KEY, page STRING) WITH (KAFKA_TOPIC='r', FORMAT='JSON', PARTITIONS=1, TIMESTAMP='n');
        INSERT INTO r SELECT page, user_id AS n FROM clicks UNION ALL SELECT 'b', user_id + 1 FROM clicks;";
    let query = run_stored(&mut engine(), statements).expect("a query");
    let mut written = output(&query, [test_record(&("clicks", b"a", r#"{"user_id":7}"#, 1))]);
    written.sort();
    let expected = [("r", &b"7"[..], r#"{"PAGE":"a"}"#, 7), ("r", b"8", r#"{"PAGE":"b"}"#, 8)];
    assert_eq!(written, expected.map(|record| test_record(&record).1));
}

#[test]
fn closed_windows_can_be_inserted_into_a_stream() {
    let statements = "CREATE STREAM r (page STRING KEY, n BIGINT) WITH (KAFKA_TOPIC='r', VALUE_FORMAT='JSON', PARTITIONS=1);
        INSERT INTO r SELECT COUNT(*) AS n, page FROM TABLE(TUMBLE(TABLE clicks, DESCRIPTOR(ROWTIME), INTERVAL '1' SECOND))
        GROUP BY window_start, page, window_end;";
    let query = run_stored(&mut engine(), statements).expect("a query");
    let mut driver = TopologyTestDriver::new(&query.topology, &query.config, 0).expect("a driver");
    for time in [1, 999, 2000] {
        let record = (Some(Bytes::from("a")), Some(Bytes::from("{}")));
        driver.pipe_input("clicks", record, time, Vec::new()).expect("a record");
        driver.advance_wall_clock_time(1000_i64).expect("the watermark is sent");
    }
    let written: Vec<_> =
        driver.read_output("r").into_iter().map(|record| (record.key, record.value)).collect();
    assert_eq!(written, [(Some(Bytes::from("a")), Some(Bytes::from(r#"{"N":2}"#)))]);
}

#[test]
fn result_with_only_key_columns_is_readable_in_every_format() {
    for format in ["JSON", "JSON_SR", "AVRO", "PROTOBUF", "PROTOBUF_NOSR"] {
        let mut engine = engine();
        let create = format!(
            "CREATE TABLE r WITH (VALUE_FORMAT='{format}') AS SELECT DISTINCT page FROM clicks;"
        );
        let query = run_stored(&mut engine, &create).expect("a query");
        let written = output(&query, [test_record(&("clicks", b"a", "{}", 1))]);
        for (name, from) in [("ksqldb", "r"), ("standard", "(SELECT * FROM r)")] {
            let copy = format!(
                "CREATE TABLE {name} WITH (VALUE_FORMAT='JSON') AS SELECT page, 1 AS n FROM {from};"
            );
            let copy = run_stored(&mut engine, &copy).expect("a query");
            let copied =
                output(&copy, written.iter().map(|record| ("R".to_owned(), record.clone())));
            assert_eq!(copied, [test_record(&("", b"a", r#"{"N":1}"#, 1)).1], "{format} {name}");
        }
    }
}

#[test]
fn result_with_only_key_columns_can_be_filtered() {
    let statements = "CREATE TABLE r AS SELECT DISTINCT page FROM clicks;
        CREATE TABLE f AS SELECT * FROM r WHERE page > 'a';";
    let query = run_stored(&mut engine(), statements).expect("a query");
    let inputs = [b"a", b"b"].map(|key| test_record(&("R", key, "{}", 1)));
    assert_eq!(output(&query, inputs), [test_record(&("", b"b", "{}", 1)).1]);
}

#[test]
fn protobuf_key_distinguishes_null_from_zero() {
    for format in ["PROTOBUF", "PROTOBUF_NOSR"] {
        let statement = format!(
            "CREATE TABLE r WITH (KEY_FORMAT='{format}') AS SELECT DISTINCT page, user_id FROM clicks;"
        );
        let query = run_stored(&mut engine(), &statement).expect("a query");
        let inputs =
            ["{}", r#"{"user_id":0}"#].map(|value| test_record(&("clicks", b"a", value, 1)));
        let written = output(&query, inputs);
        assert_ne!(written[0], written[1], "{format}");
    }
}

#[test]
fn value_is_read_back_unchanged_or_reported() {
    const STANDARD: &str = "(SELECT * FROM clicks)";
    for (format, value, from, expected, reports) in [
        ("PROTOBUF", "user_id", STANDARD, "null", 0),
        ("PROTOBUF_NOSR", "user_id", STANDARD, "null", 0),
        ("PROTOBUF", "user_id", "clicks", "0", 0),
        ("PROTOBUF", "visit->tags", STANDARD, "[]", 1),
        ("PROTOBUF", "ARRAY[user_id]", STANDARD, "[0]", 1),
        ("AVRO", "STRUCT(a := user_id, b := 1.5)", STANDARD, r#"{"A":null,"B":1.5}"#, 0),
        ("DELIMITED", "''", STANDARD, "null", 1),
        ("DELIMITED", "''", "clicks", "null", 0),
    ] {
        let (mut engine, reported) = reporting_engine();
        let create = format!(
            "CREATE STREAM r WITH (VALUE_FORMAT='{format}') AS SELECT page, {value} AS v FROM {from};"
        );
        let query = run_stored(&mut engine, &create).expect("a query");
        let written = output(&query, [test_record(&("clicks", b"a", "{}", 1))]);
        let copy = "CREATE STREAM c WITH (VALUE_FORMAT='JSON') AS SELECT * FROM r;";
        let copy = run_stored(&mut engine, copy).expect("a query");
        let copied = output(&copy, [("R".to_owned(), written[0].clone())]);
        assert_eq!(copied[0].1, Some(format!(r#"{{"V":{expected}}}"#).into()), "{create}");
        assert_eq!(reported.lock().expect("not poisoned").len(), reports, "{create}");
    }
}

#[test]
fn existing_protobuf_sink_keeps_its_representation_and_reports_nulls() {
    const CREATE: &str = "CREATE OR REPLACE STREAM r WITH (VALUE_FORMAT='PROTOBUF_NOSR') AS";
    for start in [CREATE, "INSERT INTO r"] {
        let (mut engine, reported) = reporting_engine();
        let select = "SELECT page, user_id FROM";
        let statements =
            format!("{CREATE} {select} clicks; {start} {select} (SELECT * FROM clicks);");
        let query = run_stored(&mut engine, &statements).expect("a query");
        assert_eq!(output(&query, [test_record(&("clicks", b"a", "{}", 1))]).len(), 1);
        let reported = reported.lock().expect("not poisoned");
        assert!(matches!(&reported[..], [only] if only.contains("`USER_ID` of R")), "{reported:?}");
    }
}

#[test]
fn protobuf_default_does_not_reinterpret_an_existing_topic() {
    let (mut engine, _) = reporting_engine();
    engine.topics.insert("old".to_owned(), TopicSize { partitions: 1, replicas: 1 });
    let with = "WITH (KAFKA_TOPIC='old', VALUE_FORMAT='PROTOBUF_NOSR')";
    let create = format!("CREATE STREAM r {with} AS SELECT user_id FROM (SELECT * FROM clicks);");
    let parsed = engine.parse(&create).expect("valid syntax");
    let error = execute_stored(&mut engine, &parsed[0])
        .map(drop)
        .expect_err("the representation is unknown")
        .message;
    assert!(error.contains("whether an absent field is NULL or zero"), "{error}");
    run_stored(&mut engine, &format!("CREATE STREAM d (user_id INT) {with}; {create}"))
        .expect("a query");
    assert_eq!(engine.catalog.sources["R"].format.value, engine.catalog.sources["D"].format.value);
}

#[test]
fn ksqldb_replacement_keeps_the_protobuf_representation() {
    let (mut engine, _) = reporting_engine();
    let create = "CREATE OR REPLACE STREAM r WITH (VALUE_FORMAT='PROTOBUF_NOSR') AS SELECT * FROM";
    let [before, after] = ["(SELECT * FROM clicks)", "clicks"].map(|from| {
        run_stored(&mut engine, &format!("{create} {from};")).expect("a query");
        engine.catalog.sources["R"].format.clone()
    });
    assert_eq!(before, after);
}

#[test]
fn null_record_in_a_stream_is_reported() {
    for (from, reports) in [("(SELECT * FROM clicks)", 1), ("clicks", 0)] {
        let (mut engine, reported) = reporting_engine();
        let create = format!(
            "CREATE STREAM r WITH (VALUE_FORMAT='KAFKA') AS SELECT page, user_id FROM {from};"
        );
        let query = run_stored(&mut engine, &create).expect("a query");
        let inputs =
            [r#"{"user_id":1}"#, "{}"].map(|value| test_record(&("clicks", b"a", value, 1)));
        assert!(matches!(output(&query, inputs)[..], [(_, Some(_), _), (_, None, _)]));
        assert_eq!(reported.lock().expect("not poisoned").len(), reports, "{from}");
    }
}

#[test]
fn empty_delimited_key_neither_overwrites_nor_deletes_the_null_group() {
    let (mut engine, reported) = reporting_engine();
    let create = "CREATE TABLE r WITH (KEY_FORMAT='DELIMITED') AS SELECT DISTINCT id * 0 AS n, name FROM users;";
    let query = run_stored(&mut engine, create).expect("a query");
    let inputs = [(0, "{}"), (1, r#"{"name":""}"#), (1, "")]
        .map(|(id, value)| test_record(&("users", &[id; 4], value, 1)));
    assert_eq!(output(&query, inputs), [test_record(&("", b"0,", "{}", 1)).1]);
    assert!(reported.lock().expect("not poisoned")[0].contains("an empty value as NULL"));
}

#[test]
fn unwritable_null_deletes_the_outdated_row() {
    for properties in ["VALUE_FORMAT='KAFKA'", "VALUE_FORMAT='AVRO', WRAP_SINGLE_VALUE=false"] {
        let (mut engine, reported) = reporting_engine();
        let statement =
            format!("CREATE TABLE r WITH ({properties}) AS SELECT * FROM (SELECT * FROM users);");
        let query = run_stored(&mut engine, &statement).expect("a query");
        let inputs =
            [r#"{"name":"a"}"#, "{}"].map(|value| test_record(&("users", &[0; 4], value, 1)));
        let written = output(&query, inputs);
        assert!(matches!(written[..], [(_, Some(_), _), (_, None, _)]), "{written:?}");
        assert_eq!(reported.lock().expect("not poisoned").len(), 1, "{properties}");
    }
}

#[test]
fn skipped_row_reaches_neither_the_topic_nor_the_store() {
    for limited in ["PAGES", "Result-changelog"] {
        let (mut engine, reported) = reporting_engine();
        engine.limits = Some(Arc::new(move |topic| {
            let limits = TopicLimits::default();
            if topic.ends_with(limited) {
                limits.set(300, i64::MAX);
            }
            Arc::new(limits)
        }));
        let query =
            run_stored(&mut engine, "CREATE TABLE pages AS SELECT DISTINCT page FROM clicks;")
                .expect("a query");
        let mut driver =
            TopologyTestDriver::new(&query.topology, &query.config, 0).expect("a driver");
        for key in [Some(Bytes::from("x".repeat(400))), None, Some(Bytes::from("a"))] {
            driver
                .pipe_input("clicks", (key, Some(Bytes::from("{}"))), 0, Vec::new())
                .expect("a record");
        }
        let changelog = format!("{}-Result-changelog", query.config.application_id());
        assert_eq!(
            ["PAGES", &changelog].map(|topic| driver.read_output(topic).len()),
            [1, 1],
            "{limited}"
        );
        assert_eq!(reported.lock().expect("not poisoned").len(), 2, "{reported:?}");
    }
}

#[test]
fn nexmark_queries_are_accepted() {
    let directory =
        std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../../bench/nexmark/ottla");
    let read = |name: &str| std::fs::read_to_string(directory.join(name)).expect(name);
    let mut engine = engine();
    for topic in ["person", "auction", "bid"] {
        engine.topics.insert(topic.to_owned(), TopicSize { partitions: 2, replicas: 1 });
    }
    run(&mut engine, &read("sources.sql"));
    for number in [3, 4, 5, 6, 7, 8, 9, 11, 20] {
        let statement = read(&format!("q{number:02}.sql")).replace("$end_ms", "0");
        assert!(run(&mut engine.clone(), &statement).is_some(), "{statement}");
    }
}

#[test]
fn view_that_groups_by_a_primary_key_follows_the_other_columns() {
    let statement =
        "CREATE MATERIALIZED VIEW r AS SELECT name, COUNT(*) AS n FROM users GROUP BY id;";
    let query = run(&mut engine(), statement).expect("a query");
    let changes = [r#"{"name":"ann"}"#, r#"{"name":"bob"}"#, "{}", ""];
    let expected = [
        Some(r#"{"name":"ann","n":1}"#),
        Some(r#"{"name":"bob","n":1}"#),
        Some(r#"{"name":null,"n":1}"#),
        None,
    ];
    for (last, row) in expected.into_iter().enumerate() {
        let records =
            changes[..=last].iter().map(|value| test_record(&("users", b"\0\0\0\x01", value, 1)));
        let written = output(&query, records);
        let (key, value, _) = written.last().expect("a record");
        assert_eq!(*value, row.map(Bytes::from));
        assert!(written.iter().all(|(other, ..)| other == key), "{written:?}");
    }
}
