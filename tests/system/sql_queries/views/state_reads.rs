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
        assert_eq!(
            limited("SELECT COUNT(*) AS n, MAX(next) AS m FROM notes;"),
            "n,m\n20000,20000\n"
        );
        assert_eq!(limited("SELECT SUM(next) AS n FROM notes WHERE id BETWEEN 2 AND 3;"), "n\n7\n");
        assert_eq!(limited("SUBSCRIBE notes LIMIT 1;").lines().count(), 2);
        let filtered = limited("SUBSCRIBE (SELECT id, note FROM notes WHERE next = 8) LIMIT 1;");
        assert!(filtered.contains(&format!("7,{:0500}", 7)), "{filtered}");
    }
}

#[test]
fn changes_replace_the_rows_that_a_subscription_has_read_from_the_state() {
    const KEYS: [&str; 14] = [
        "id",
        "id::text",
        "id * 1.50",
        "id / 3.0::float8",
        "id = 1",
        "NULLIF(id, 1)",
        "TO_TIMESTAMP(id / 7.0)",
        "TO_TIMESTAMP(id / 7.0)::time",
        "DATE '2020-01-01' + id",
        "id * INTERVAL '25 hours'",
        "ARRAY[id, 1]",
        "JSONB_BUILD_OBJECT('a', id)",
        "MD5(id::text)::uuid",
        "id::text::bytea",
    ];
    let platform = Platform::start(1, 2);
    platform
        .run("CREATE TABLE t (id int PRIMARY KEY, v int); INSERT INTO t VALUES (1, 1), (2, 1);");
    let grouped = KEYS.map(|key| format!("SELECT {key} AS k, SUM(v) AS v FROM t GROUP BY 1"));
    let queries = Vec::from_iter(grouped.into_iter().chain(["SELECT v FROM t".to_owned()]));
    for (index, query) in queries.iter().enumerate() {
        platform.run(&format!("CREATE MATERIALIZED VIEW v{index} AS {query};"));
    }
    platform.run("FLUSH;");
    // A row that is not replaced would stay in the sum.
    let parts = (0..queries.len()).map(|index| format!("SELECT v FROM v{index} WHERE v < 10"));
    let union = Vec::from_iter(parts).join(" UNION ALL ");
    let statement = format!(
        "SUBSCRIBE (SELECT SUM(v)::int / {0} AS s, SUM(v) % {0} AS r FROM ({union}) u) LIMIT 2;",
        queries.len()
    );
    for (server, change, expected) in
        [(0, "(1, 2)", ["2,0", "3,0"]), (1, "(1, 10)", ["3,0", "1,0"])]
    {
        let changes = std::thread::scope(|scope| {
            let server = &platform.servers[server];
            let subscription = scope.spawn(|| server.run(&statement).expect("the rows"));
            until_true("the subscription runs", || {
                server.run("SHOW QUERIES;").is_ok_and(|all| all.contains("SUBSCRIBE"))
            });
            platform.run(&format!("INSERT INTO t VALUES {change};"));
            subscription.join().expect("no panic")
        });
        let rows =
            Vec::from_iter(changes.lines().skip(1).map(|line| line.get(..3).unwrap_or(line)));
        assert_eq!(rows, expected, "{changes}");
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
fn a_view_has_lag_until_all_matches_of_a_change_can_be_read() {
    let platform = Platform::start(1, 1);
    platform.run(
        "CREATE STREAM events (id INT, note STRING)
           WITH (KAFKA_TOPIC='events', VALUE_FORMAT='DELIMITED', PARTITIONS=3);
         CREATE TABLE labels (id INT PRIMARY KEY, label TEXT);
         INSERT INTO labels VALUES (1, 'old');
         CREATE MATERIALIZED VIEW notes AS SELECT label, note FROM events JOIN labels USING (id);",
    );
    platform.produce_lines("events", 1, (0..30_000).map(|note| format!("1,{note}")));
    platform.run("FLUSH;");
    platform.run("INSERT INTO labels VALUES (1, 'new');");
    until_true("the view has no lag", || platform.view("NOTES")["lag"] == 0);
    let label = platform.servers[0].run("SELECT label FROM notes LIMIT 1;");
    assert_eq!(label.expect("a row"), "label\nnew\n");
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

#[test]
fn the_count_of_skipped_records_survives_a_restart() {
    let mut platform = Platform::start(1, 1);
    platform.cluster.tool("topics", &["--create", "--topic", "t"]);
    platform.run(
        "CREATE TABLE t (id STRING PRIMARY KEY, v INT) WITH (KAFKA_TOPIC='t', VALUE_FORMAT='DELIMITED');
         CREATE MATERIALIZED VIEW copied AS SELECT id, v FROM t;",
    );
    for count in 1..=2 {
        platform.produce_lines("t", 0, ["1".to_owned()].into_iter());
        platform.run("FLUSH;");
        until_true("the count is stored", || {
            let notes = platform
                .consume(&["_confluent-ksql-default_query_VIEW_COPIED_1-ottla-progress-changelog"]);
            let keys = notes.iter().filter_map(|note| note.key.as_ref());
            keys.filter(|key| key.starts_with(b"view skipped")).count() == count
        });
        platform.kill_and_restart(0);
        until_true("the count is shown", || platform.view("COPIED")["skippedRows"] == count);
    }
}

#[test]
fn a_failed_row_before_the_limit_is_an_error_on_every_server() {
    let platform = Platform::start(1, 2);
    platform.run(
        "CREATE TABLE t (id int PRIMARY KEY, x int); INSERT INTO t VALUES (1, 0), (2, 4), (3, 6);
         CREATE MATERIALIZED VIEW v AS SELECT id, x FROM t; FLUSH;",
    );
    for server in &platform.servers {
        for clauses in ["ORDER BY id LIMIT 2", "WHERE id IN (1, 2) LIMIT 1"] {
            let error = server.run(&format!("SELECT 12 / x FROM v {clauses};")).expect_err(clauses);
            assert!(error.contains("by zero"), "{error}");
        }
    }
}

#[test]
fn a_view_cannot_be_terminated_during_its_rebuild() {
    let platform = Platform::start(1, 1);
    platform.run(
        "CREATE TABLE t (id int PRIMARY KEY, x int); INSERT INTO t VALUES (1, 0);
         CREATE MATERIALIZED VIEW v AS SELECT id, x FROM t; FLUSH;
         CREATE OR REPLACE MATERIALIZED VIEW v AS SELECT id, 1 / x AS x FROM t;",
    );
    // The failed row keeps the rebuild from ending.
    let error = platform.refusal("TERMINATE ALL;");
    assert!(error.contains("The view V is being rebuilt"), "{error}");
    platform.run("INSERT INTO t VALUES (1, 1); FLUSH; TERMINATE ALL;");
}

#[test]
fn a_query_starts_again_if_its_view_is_replaced() {
    let platform = Platform::start(1, 1);
    platform.run(DEFINITIONS);
    platform.produce_lines("events", 0, (0..5000).map(|id| format!("{id},a")));
    platform.run("FLUSH;");
    let mut session = Session::connect(&platform.servers[0]);
    std::thread::scope(|scope| {
        let replacing = scope.spawn(|| {
            until_true("the query runs", || platform.run("SHOW QUERIES;").contains("REPEAT"));
            platform.run(
                "CREATE OR REPLACE MATERIALIZED VIEW notes AS
                 SELECT id, MIN(note) AS note, id + 1 AS next FROM events GROUP BY id;",
            )
        });
        while !replacing.is_finished() {
            let slow = "SELECT COUNT(MD5(REPEAT(note, 20000) || id)) FROM notes;";
            assert_eq!(session.rows(slow), ["5000"]);
        }
    });
}
