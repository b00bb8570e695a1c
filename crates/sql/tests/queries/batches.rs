//! How the batch executor reads and writes records.

use super::*;

const INPUT: &str =
    "CREATE STREAM input (a INT KEY, b STRING KEY, n BIGINT, s STRING, h BYTES HEADER('h'))
    WITH (KAFKA_TOPIC='clicks', FORMAT='JSON'";

/// Pipes records with a header into a query's only source topic, and returns the output.
fn pipe(query: &PersistentQuery, records: &[TestRecord]) -> Vec<ProducerRecord> {
    let mut driver = TopologyTestDriver::new(&query.topology, &query.config, 77).expect("a driver");
    for (key, value, time) in records.iter().cloned() {
        let headers = vec![("h".to_owned(), Some("x".into()))];
        driver.pipe_input(&query.source_topics[0], (key, value), time, headers).expect("a record");
    }
    driver.read_output(&query.sink_topic)
}

fn keyless(value: &'static str) -> TestRecord {
    (None, Some(value.into()), 5)
}

#[test]
fn stateless_statements_match_the_record_topology() {
    let keys = [None, Some("{}"), Some(r#"{"a":1,"b":"x"}"#), Some("{")];
    let values =
        ["{}", "null", r#"{"n":0,"s":"p/q"}"#, r#"{"s":"é\n","n":2.5}"#, r#"{"s":"t","n":"x"}"#];
    let mut records = Vec::new();
    for key in keys {
        for value in values.map(Some).into_iter().chain([None]) {
            records.push((key.map(Bytes::from), value.map(Bytes::from), 5));
        }
    }
    for statement in [
        "AS SELECT * FROM input",
        "AS SELECT a, b, 4 / n AS q, a + 1 AS c, ROWOFFSET AS o FROM input",
        "AS SELECT a, b, s FROM input WHERE 4 / n > 0",
        "AS SELECT a + 1 AS c, s FROM input PARTITION BY a + 1",
        "AS SELECT b, n + 1 AS m, ROWTIME AS t, s FROM input PARTITION BY b, n + 1, ROWTIME",
        "AS SELECT a, s FROM input PARTITION BY NULL",
        "AS SELECT a, b, EXPLODE(SPLIT(s, '/')) AS part FROM input",
        "WITH (VALUE_FORMAT='KAFKA', TIMESTAMP='n') AS SELECT a, b, n FROM input",
        "WITH (FORMAT='AVRO', TIMESTAMP='n') AS SELECT * FROM input",
    ] {
        for timestamp in ["", ", TIMESTAMP='n'"] {
            let [batches, single] = [false, true].map(|has_handler| {
                let (mut engine, reported) = reporting_engine();
                if has_handler {
                    let class =
                        "org.apache.kafka.streams.errors.LogAndFailProcessingExceptionHandler";
                    engine.settings.insert(
                        "ksql.streams.processing.exception.handler".to_owned(),
                        class.to_owned(),
                    );
                }
                let query =
                    run(&mut engine, &format!("{INPUT}{timestamp}); CREATE STREAM o {statement};"))
                        .expect("a query");
                assert_eq!(query.topology.describe().to_string().contains("KSTREAM"), has_handler);
                let written = pipe(&query, &records);
                let mut reported = reported.lock().expect("not poisoned").clone();
                reported.sort();
                (written, reported)
            });
            assert_eq!(batches, single, "{statement}{timestamp}");
        }
    }
}

#[test]
fn a_live_table_row_stays_live_in_every_format() {
    for (properties, selected) in [
        ("'JSON'", "s"),
        ("'JSON_SR'", "s"),
        ("'AVRO'", "s"),
        ("'PROTOBUF'", "s"),
        ("'PROTOBUF_NOSR'", "s"),
        ("'JSON', WRAP_SINGLE_VALUE=false", "s, MAX(n) AS m"),
        ("'JSON_SR', WRAP_SINGLE_VALUE=false", "s, MAX(n) AS m"),
        ("'DELIMITED'", "s, MAX(n) AS m"),
    ] {
        let (mut engine, reported) = reporting_engine();
        let statements = format!(
            "{INPUT}); CREATE TABLE t WITH (VALUE_FORMAT={properties}) AS
             SELECT {selected} FROM (SELECT * FROM input) GROUP BY s;"
        );
        let table = run_stored(&mut engine, &statements).expect("a query");
        let written = pipe(&table, &[keyless(r#"{"s":"k"}"#), keyless("{}")]);
        let records: Vec<_> =
            written.into_iter().map(|record| (record.key, record.value, 5)).collect();
        let count = "CREATE TABLE c WITH (FORMAT='JSON') AS SELECT COUNT(*) AS n FROM t;";
        let counted = pipe(&run_stored(&mut engine, count).expect("a query"), &records);
        let reported = reported.lock().expect("not poisoned");
        assert_eq!(
            *reported,
            ["Result of the row not written to T: the key is null"],
            "{properties}"
        );
        assert_eq!(
            counted.last().expect("a count").value,
            Some(r#"{"N":1}"#.into()),
            "{properties}"
        );
    }
}

#[test]
fn a_null_that_the_format_cannot_hold_is_reported() {
    let (mut engine, reported) = reporting_engine();
    let statements = format!(
        "{INPUT}); CREATE TABLE t WITH (VALUE_FORMAT='KAFKA') AS SELECT MAX(n) AS m FROM input;"
    );
    let written = pipe(&run_stored(&mut engine, &statements).expect("a query"), &[keyless("{}")]);
    assert!(matches!(&written[..], [tombstone] if tombstone.value.is_none()), "{written:?}");
    assert!(reported.lock().expect("not poisoned")[0].contains("cannot serialize"));
}

#[test]
fn the_timestamp_extractor_and_the_deserialization_handler_apply_to_both_planners() {
    for from in ["input", "(SELECT * FROM input)"] {
        let (mut engine, _) = reporting_engine();
        for (key, class) in [
            ("default.timestamp.extractor", "processor.WallclockTimestampExtractor"),
            ("deserialization.exception.handler", "errors.LogAndFailExceptionHandler"),
        ] {
            engine
                .settings
                .insert(format!("ksql.streams.{key}"), format!("org.apache.kafka.streams.{class}"));
        }
        let query =
            run_stored(&mut engine, &format!("{INPUT}); CREATE STREAM o AS SELECT * FROM {from};"))
                .expect("a query");
        assert_eq!(pipe(&query, &[keyless("{}")])[0].timestamp, Some(77));
        let mut driver =
            TopologyTestDriver::new(&query.topology, &query.config, 0).expect("a driver");
        assert!(driver.pipe_input("clicks", (None, Some("{".into())), 0, Vec::new()).is_err());
    }
}

#[test]
fn a_part_of_a_split_string_equals_the_array_element() {
    let statements = format!(
        "{INPUT}); CREATE STREAM o AS SELECT * FROM input
         WHERE SPLIT(s, '/')[2] IS DISTINCT FROM SPLIT(s, '/')[1 + 1]
            OR SPLIT(s, '')[1] IS DISTINCT FROM SPLIT(s, '')[0 + 1];"
    );
    let records = ["{}", r#"{"s":""}"#, r#"{"s":"é/"}"#, r#"{"s":"a/b/c"}"#].map(keyless);
    assert_eq!(pipe(&run(&mut engine(), &statements).expect("a query"), &records), []);
}
