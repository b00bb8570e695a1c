//! Late rows across queries, and the state that sessions keep alive.

use std::collections::BTreeMap;

use super::*;

#[test]
fn a_watermark_over_the_output_of_a_query_draws_a_warning() {
    let mut engine = engine();
    for (statement, warnings) in [
        ("CREATE STREAM direct AS SELECT COUNT(*) OVER (ORDER BY ROWTIME) n FROM clicks;", 0),
        ("CREATE STREAM r AS SELECT * FROM clicks;", 0),
        ("CREATE STREAM timed AS SELECT COUNT(*) OVER (ORDER BY ROWTIME) n FROM r;", 1),
        ("CREATE TABLE untimed AS SELECT COUNT(*) n FROM r;", 0),
        ("INSERT INTO r SELECT * FROM clicks;", 1),
        ("TERMINATE ALL; CREATE STREAM t AS SELECT COUNT(*) OVER (ORDER BY ROWTIME) n FROM r;", 1),
    ] {
        let id = run_stored(&mut engine, statement).expect("a query").id;
        assert_eq!(engine.query_warnings(&id).len(), warnings, "{statement}");
    }
}

#[test]
fn deduplication_passes_a_late_row_unless_its_key_has_a_result() {
    let (mut engine, reported) = reporting_engine();
    let statement = "CREATE STREAM r AS SELECT page, user_id FROM
        (SELECT *, ROW_NUMBER() OVER (PARTITION BY page ORDER BY ROWTIME) rn FROM clicks) WHERE rn = 1;";
    let query = run_stored(&mut engine, statement).expect("a query");
    let mut driver = TopologyTestDriver::new(&query.topology, &query.config, 0).expect("a driver");
    let rows = [("a", 10), ("b", 20), ("c", 5), ("c", 6), ("a", 4), ("b", 3), ("d", 30)];
    for (page, second) in rows {
        let record = (Some(Bytes::from(page)), Some(Bytes::from("{}")));
        driver.pipe_input("clicks", record, second * 1000, Vec::new()).expect("a record");
        driver.advance_wall_clock_time(1000_i64).expect("the watermark is sent");
    }
    let times: Vec<_> = driver.read_output("R").iter().map(|record| record.timestamp).collect();
    assert_eq!(times, [Some(10_000), Some(5000), Some(3000)]);
    let reported = reported.lock().expect("not poisoned");
    assert!(matches!(&reported[..], [only] if only.contains("the time is 4000")), "{reported:?}");
}

#[test]
fn table_history_outlives_a_long_session_and_then_expires() {
    let statement = "CREATE STREAM r AS SELECT COUNT(DISTINCT name) n
        FROM TABLE(SESSION(TABLE clicks PARTITION BY page, DESCRIPTOR(ROWTIME), INTERVAL '2' SECOND)) c
        JOIN users ON user_id = id GROUP BY window_start, window_end;";
    let query = run_stored(&mut engine(), statement).expect("a query");
    let mut driver = TopologyTestDriver::new(&query.topology, &query.config, 0).expect("a driver");
    for second in (1..=10).chain([100]) {
        let user = format!(r#"{{"name":"<{second}>"}}"#);
        for (topic, value) in [("users", user), ("clicks", r#"{"user_id":0}"#.to_owned())] {
            let record = (Some(Bytes::from_static(&[0; 4])), Some(Bytes::from(value)));
            driver.pipe_input(topic, record, second * 1000, Vec::new()).expect("a record");
        }
        for _ in 0..8 {
            driver.advance_wall_clock_time(1000_i64).expect("the watermark is sent");
        }
    }
    assert_eq!(driver.read_output("R")[0].value, Some(Bytes::from(r#"{"N":10}"#)));
    let changelog =
        driver.read_output(&format!("{}-State-changelog", query.config.application_id()));
    let state: BTreeMap<_, _> =
        changelog.into_iter().map(|record| (record.key, record.value)).collect();
    let state = format!("{state:?}");
    assert!(state.contains("<100>") && !state.contains("<9>"), "{state}");
}

#[test]
fn a_session_that_grows_backward_joins_the_table_as_of_each_row() {
    let statement = "CREATE STREAM r AS SELECT COUNT(DISTINCT name) n
        FROM TABLE(SESSION(TABLE clicks PARTITION BY user_id, DESCRIPTOR(ROWTIME), INTERVAL '10' SECOND)) c
        JOIN users ON user_id = id GROUP BY window_start, window_end;";
    let query = run_stored(&mut engine(), statement).expect("a query");
    let mut driver = TopologyTestDriver::new(&query.topology, &query.config, 0).expect("a driver");
    for (topic, value, second) in [
        ("users", r#"{"name":"old"}"#, 0),
        ("users", r#"{"name":"new"}"#, 87),
        ("clicks", r#"{"user_id":1}"#, 101),
        ("clicks", r#"{"user_id":0}"#, 93),
        ("clicks", r#"{"user_id":0}"#, 85),
        ("clicks", r#"{"user_id":1}"#, 300),
    ] {
        let record = (Some(Bytes::from_static(&[0; 4])), Some(Bytes::from(value)));
        driver.pipe_input(topic, record, second * 1000, Vec::new()).expect("a record");
        for _ in 0..8 {
            driver.advance_wall_clock_time(1000_i64).expect("the watermark is sent");
        }
    }
    assert_eq!(driver.read_output("R")[0].value, Some(Bytes::from(r#"{"N":2}"#)));
}

#[test]
fn only_standard_rows_without_a_key_stay_in_the_partition_of_their_task() {
    for (select, partition) in [
        ("(SELECT * FROM clicks) PARTITION BY NULL", Some(0)),
        ("(SELECT * FROM clicks)", None),
        ("clicks PARTITION BY NULL", None),
    ] {
        let statement = format!("CREATE STREAM r AS SELECT * FROM {select};");
        let query = run_stored(&mut engine(), &statement).expect("a query");
        let mut driver =
            TopologyTestDriver::new(&query.topology, &query.config, 0).expect("a driver");
        let record = (Some(Bytes::from("a")), Some(Bytes::from("{}")));
        driver.pipe_input("clicks", record, 0, Vec::new()).expect("a record");
        assert_eq!(driver.read_output("R")[0].partition, partition, "{select}");
    }
}

#[test]
fn results_that_are_about_to_expire_draw_one_warning() {
    for select in
        ["* FROM clicks", "* FROM clicks PARTITION BY user_id", "* FROM (SELECT * FROM clicks)"]
    {
        let (mut engine, reported) = reporting_engine();
        engine.limits = Some(Arc::new(|_| {
            let limits = TopicLimits::default();
            limits.set_retention_ms(Some(1000));
            Arc::new(limits)
        }));
        let query = run_stored(&mut engine, &format!("CREATE STREAM r AS SELECT {select};"))
            .expect("a query");
        let mut driver =
            TopologyTestDriver::new(&query.topology, &query.config, 5000).expect("a driver");
        for (timestamp, warnings) in [(4500, 0), (4050, 1), (0, 1)] {
            let record = (Some(Bytes::from("a")), Some(Bytes::from("{}")));
            driver.pipe_input("clicks", record, timestamp, Vec::new()).expect("a record");
            let reported = reported.lock().expect("not poisoned");
            assert_eq!(reported.len(), warnings, "{select}: {reported:?}");
        }
    }
}

#[test]
fn condition_on_a_sessions_bounds_keeps_its_rows_out_of_the_state() {
    let mut engine = engine();
    run(
        &mut engine,
        "CREATE STREAM bids (bidder BIGINT, t BIGINT, WATERMARK FOR t AS t - INTERVAL '4' SECOND)
         WITH (KAFKA_TOPIC='bids', VALUE_FORMAT='JSON', PARTITIONS=1);",
    );
    let statement = "EXPLAIN CREATE MATERIALIZED VIEW v AS SELECT bidder, COUNT(*), window_start
        FROM TABLE(SESSION(TABLE bids PARTITION BY bidder, DESCRIPTOR(t), INTERVAL '10' SECOND))
        GROUP BY bidder, window_start, window_end HAVING UNIX_TIMESTAMP(window_end) < 5000 EMIT FINAL;";
    let parsed = engine.parse(statement).expect("a statement");
    let Ok(StatementOutcome::Explained(text)) = engine.execute(&parsed[0]) else {
        panic!("expected an explanation")
    };
    assert!(text.contains("by (bidder) in sessions"), "{text}");
}
