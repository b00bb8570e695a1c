//! Rows that a view cannot compute, read or write.

use serde_json::json;

use super::platform::Platform;
use crate::harness::wait::until_true;

const ITEMS: &str = "CREATE TABLE items (id STRING PRIMARY KEY, n INT) \
                     WITH (KAFKA_TOPIC='items', VALUE_FORMAT='DELIMITED', PARTITIONS=3);";

#[track_caller]
fn wait_for_error(platform: &Platform, query: &str, part: &str) {
    for server in &platform.servers {
        until_true(part, || server.run(query).is_err_and(|error| error.contains(part)));
    }
}

#[test]
fn a_view_fails_on_all_servers_until_its_row_is_corrected_also_after_a_restart() {
    let mut platform = Platform::start(1, 2);
    platform.run(&format!(
        "{ITEMS} INSERT INTO items VALUES ('a', 2), ('b', 0);
         CREATE MATERIALIZED VIEW shares AS SELECT id, 10 / n AS share FROM items;
         CREATE MATERIALIZED VIEW total AS SELECT SUM(share) AS share FROM shares;"
    ));
    let error = platform.refusal("SELECT * FROM total;");
    for part in ["The view SHARES has failed", "by zero", "ON_ERROR='skip'"] {
        assert!(error.contains(part), "{error}");
    }
    for query in ["SELECT * FROM shares WHERE id = 'a';", "SUBSCRIBE shares LIMIT 1;"] {
        wait_for_error(&platform, query, "by zero");
    }
    let request = json!({ "sql": "SELECT * FROM shares;" }).to_string();
    let response = platform.servers[0].request("POST", "/query-stream", &request);
    let (_, response) = response.expect("the server responds");
    assert!(response.contains(r#""sqlState":"22012""#), "{response}");
    // The view has published nothing, so a session cannot go without the row.
    wait_for_error(&platform, "SET ottla.on_error = 'skip'; SELECT * FROM total;", "by zero");
    platform.run("FLUSH;");

    platform.run("PAUSE shares;");
    platform.kill_and_restart(0);
    wait_for_error(&platform, "SELECT * FROM shares;", "by zero");
    platform.run("RESUME shares;");
    for (name, failed_rows) in [("SHARES", 1), ("TOTAL", 0)] {
        let view = platform.view(name);
        assert_eq!((&view["status"], &view["failedRows"]), (&json!("ERROR"), &json!(failed_rows)));
    }
    platform.run("INSERT INTO items VALUES ('b', 5);");
    platform.wait_for_rows("SELECT * FROM total;", &["7"]);
    assert_eq!(platform.view("TOTAL")["status"], "RUNNING");

    let server = &platform.servers[0];
    std::thread::scope(|scope| {
        let subscription = scope.spawn(|| server.run("SUBSCRIBE total;"));
        until_true("it has started", || platform.run("SHOW QUERIES;").contains("PUSH"));
        platform.run("INSERT INTO items VALUES ('c', 0);");
        let error = subscription.join().expect("no panic").expect_err("the subscription fails");
        assert!(error.contains("by zero"), "{error}");
    });
}

#[test]
fn a_view_skips_a_streams_unreadable_records_on_request_and_keeps_their_count() {
    let mut platform = Platform::start(1, 1);
    platform.run(
        "CREATE STREAM s (n INT) WITH (KAFKA_TOPIC='s', VALUE_FORMAT='DELIMITED', PARTITIONS=3);
         CREATE MATERIALIZED VIEW strict AS SELECT SUM(n) AS n FROM s;
         CREATE MATERIALIZED VIEW lenient WITH (ON_ERROR='skip') AS SELECT n FROM s;",
    );
    platform.produce_lines("s", 2, ["1", "oops", "2"].map(String::from).into_iter());
    wait_for_error(&platform, "SELECT * FROM strict;", "topic s, partition 2, at offset 1");
    platform.wait_for_rows("SELECT * FROM lenient;", &["1", "2"]);
    let id = platform.view("STRICT")["queryId"].clone();
    platform.run("ALTER MATERIALIZED VIEW strict SET (ON_ERROR='skip');");

    platform.kill_and_restart(0);
    platform.produce_lines("s", 2, ["oops", "4"].map(String::from).into_iter());
    platform.wait_for_rows("SELECT * FROM strict;", &["7"]);
    platform.wait_for_rows("SELECT * FROM lenient;", &["1", "2", "4"]);
    for name in ["STRICT", "LENIENT"] {
        let view = platform.view(name);
        assert_eq!((&view["status"], &view["skippedRows"]), (&json!("RUNNING"), &json!(2)));
    }
    assert_eq!(platform.view("STRICT")["queryId"], id);
    let request = json!({ "sql": "SELECT * FROM strict;" }).to_string();
    let response = platform.servers[0].request_ok("POST", "/query-stream?warnings=true", &request);
    assert!(response.contains("The view STRICT skips rows: 2 rows"), "{response}");

    for (statement, part) in [
        ("ALTER MATERIALIZED VIEW strict SET (ON_ERROR='ignore');", "expected fail or skip"),
        ("ALTER MATERIALIZED VIEW strict SET (PARTITIONS=2);", "can set only ON_ERROR"),
        ("ALTER MATERIALIZED VIEW s SET (ON_ERROR='skip');", "does not exist"),
        ("CREATE STREAM c WITH (ON_ERROR='skip') AS SELECT * FROM s;", "ON_ERROR"),
        ("SET ottla.on_error = 'ignore'; SELECT 1;", "ottla.on_error"),
        ("ALTER MATERIALIZED VIEW strict SET (ON_ERROR='fail'); SELECT * FROM strict;", "2 rows"),
    ] {
        let error = platform.refusal(statement);
        assert!(error.contains(part), "{statement}: {error}");
    }
}

#[test]
fn a_row_that_the_topic_rejects_fails_the_view_until_it_changes() {
    let mut platform = Platform::start(1, 1);
    platform.run(&format!(
        "{ITEMS} INSERT INTO items VALUES ('a', 1), ('b', 1);
         CREATE MATERIALIZED VIEW padded AS SELECT id, REPEAT('x', n) AS text FROM items;
         SELECT * FROM padded; INSERT INTO items VALUES ('b', 2000000);"
    ));
    wait_for_error(&platform, "SELECT * FROM padded;", "but the topic's limit is");
    let skipping = platform.run("SET ottla.on_error = 'skip'; SELECT id FROM padded;");
    assert!(skipping.ends_with("id\na\n"), "{skipping}");
    platform.kill_and_restart(0);
    platform.run("INSERT INTO items VALUES ('b', 2);");
    platform.wait_for_rows("SELECT * FROM padded;", &["a,x", "b,xx"]);
    assert_eq!(platform.view("PADDED")["status"], "RUNNING");
}

#[test]
fn half_of_a_change_is_no_failure() {
    let platform = Platform::start(1, 2);
    // The two sides of the join get each change at different times, and differ only in between.
    platform.run(&format!(
        "{ITEMS} INSERT INTO items VALUES ('a', 0);
         CREATE MATERIALIZED VIEW same AS SELECT 1 / (x.n = y.n)::INT AS one
           FROM (SELECT SUM(n) AS n FROM items) x,
                (SELECT SUM(n) AS n FROM (SELECT DISTINCT n FROM items)) y;"
    ));
    for n in 1..=10 {
        platform.run(&format!("INSERT INTO items VALUES ('a', {n});"));
        until_true("the view has processed the change", || {
            platform.run("SELECT * FROM same;");
            let view = platform.view("SAME");
            assert_ne!(view["status"], "ERROR", "{view}");
            view["lag"] == 0
        });
    }
}
