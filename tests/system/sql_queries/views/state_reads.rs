//! Reads that come from a view's state, and what a view says when it is behind.

use ottla_client::ProducerRecord;

use super::history::CUTS_TOPIC;
use super::platform::Platform;
use crate::harness::wait::until_true;
use crate::sql_queries::postgres::Session;

const DEFINITIONS: &str = "
    CREATE STREAM events (id INT, note STRING)
      WITH (KAFKA_TOPIC='events', VALUE_FORMAT='DELIMITED', PARTITIONS=3);
    CREATE MATERIALIZED VIEW notes AS SELECT id, MAX(note) AS note, id + 1 AS next FROM events GROUP BY id;";

#[test]
fn a_view_that_exceeds_the_memory_limit_is_read_on_every_server() {
    let platform = Platform::start(1, 2);
    platform.run(DEFINITIONS);
    platform.produce_lines("events", 1, (0..20_000).map(|id| format!("{id},{id:0500}")));
    platform.run("FLUSH;");
    for server in &platform.servers {
        let limited = |query| {
            let limit = "SET 'ottla.sql.query.memory.max.bytes'='4000000';";
            server.run(&format!("{limit} {query}")).expect(query)
        };
        assert_eq!(limited("SELECT id FROM notes WHERE next = 8;"), "id\n7\n");
        assert_eq!(limited("SELECT next - id AS n FROM notes LIMIT 1;"), "n\n1\n");
    }
}

#[test]
fn lag_includes_the_records_behind_an_open_transaction() {
    let platform = Platform::start(1, 1);
    platform.run(DEFINITIONS);
    platform.run("FLUSH;");
    let open = [ProducerRecord::new("events", "1,a").with_partition(0)];
    platform.produce_aborted_after(open.into_iter(), || {
        Session::connect(&platform.servers[0]).rows("INSERT INTO events VALUES (2, 'b');");
        assert!(tokio::task::block_in_place(|| platform.view("NOTES"))["lag"].as_i64() >= Some(1));
    });
    until_true("the view has no lag", || platform.view("NOTES")["lag"] == 0);
}

#[test]
fn views_continue_after_the_topic_of_cuts_is_deleted() {
    let platform = Platform::start(1, 1);
    platform.run(DEFINITIONS);
    let mut session = Session::connect(&platform.servers[0]);
    assert_eq!(
        session.rows("INSERT INTO events VALUES (1, 'a'); SELECT COUNT(*) FROM notes;"),
        ["1"]
    );
    platform.cluster.tool("topics", &["--delete", "--topic", CUTS_TOPIC]);
    assert_eq!(
        session.rows("INSERT INTO events VALUES (2, 'b'); SELECT COUNT(*) FROM notes;"),
        ["2"]
    );
}

#[test]
fn a_subscription_marks_the_end_of_its_initial_rows_on_request() {
    let platform = Platform::start(1, 1);
    platform.run(DEFINITIONS);
    let server = &platform.servers[0];
    let request = r#"{"sql": "SUBSCRIBE (SELECT COUNT(*) FROM notes) LIMIT 2;"}"#;
    let mut ids = 0..;
    for (path, expected) in [("/query-stream?snapshotEnd=true", "[{["), ("/query-stream", "[[")] {
        let response = std::thread::scope(|scope| {
            let subscription = scope.spawn(|| server.request_ok("POST", path, request));
            until_true("the count has changed", || {
                platform.produce_lines(
                    "events",
                    0,
                    ids.next().map(|id| format!("{id},a")).into_iter(),
                );
                subscription.is_finished()
            });
            subscription.join().expect("no panic")
        });
        let kinds: String =
            response.lines().skip(1).filter_map(|line| line.chars().next()).collect();
        assert_eq!(kinds, expected, "{response}");
        assert_eq!(response.contains(r#"{"snapshotEnd":true}"#), expected.contains('{'));
    }
}

#[test]
fn a_view_whose_source_is_gone_stays_failed() {
    let platform = Platform::start(1, 1);
    platform.run(&format!("{DEFINITIONS} FLUSH;"));
    platform.cluster.tool("topics", &["--delete", "--topic", "events"]);
    let request = r#"{"ksql": "EXPLAIN VIEW_NOTES_1;"}"#;
    let failures =
        || platform.servers[0].request_ok("POST", "/ksql", request).matches("errorMessage").count();
    until_true("the view has failed", || platform.view("NOTES")["status"] == "ERROR");
    until_true("the view has failed twice more", || {
        assert_eq!(platform.view("NOTES")["status"], "ERROR");
        failures() >= 3
    });
    platform.cluster.retry_tool(
        1,
        "topics",
        &["--create", "--topic", "events", "--partitions", "3"],
    );
    until_true("the view runs", || platform.view("NOTES")["status"] == "INCOMPLETE");
}

#[test]
fn the_record_key_decides_the_primary_key() {
    let platform = Platform::start(1, 1);
    platform.run(
        "CREATE TABLE t (id numeric PRIMARY KEY, v int);
         CREATE MATERIALIZED VIEW copied AS SELECT id, v FROM t;",
    );
    let produce = |id: u32, value: &'static str| {
        let record = ProducerRecord::new("t", value).with_key(format!(r#"{{"id":{id}}}"#));
        platform.produce([record].into_iter());
        platform.run("FLUSH;");
    };
    produce(1, r#"{"v":10}"#);
    produce(2, r#"{"v":20}"#);
    produce(3, r#"{"id":3.0,"v":30}"#);
    for name in ["t", "copied"] {
        assert_eq!(
            platform.rows(&format!("SELECT id::int, v FROM {name};")),
            ["1,10", "2,20", "3,30"]
        );
    }
    produce(4, r#"{"id":1,"v":40}"#);
    for name in ["t", "copied"] {
        let error = platform.refusal(&format!("SELECT * FROM {name};"));
        assert!(error.contains("differs from the record's key"), "{error}");
    }
}
