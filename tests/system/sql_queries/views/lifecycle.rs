//! Creating, reading, pausing, replacing and dropping views.

use ottla_client::ProducerRecord;
use rustix::process::Signal;

use super::platform::Platform;
use crate::harness::wait::until_true;

const ORDERS: &str = "CREATE STREAM orders (item STRING, n INT) \
                      WITH (KAFKA_TOPIC='orders', VALUE_FORMAT='DELIMITED', PARTITIONS=3);";
const TOTALS: &str = "MATERIALIZED VIEW totals AS SELECT item, SUM(n) AS n FROM orders";

fn with_orders(servers: u16) -> Platform {
    let platform = Platform::start(1, servers);
    platform.run(ORDERS);
    platform.produce_lines("orders", 0, ["a,1", "b,2", ",4"].map(String::from).into_iter());
    platform.produce_lines("orders", 2, ["a,8"].map(String::from).into_iter());
    platform
}

#[test]
fn a_view_can_be_scanned_looked_up_and_subscribed_to_on_any_server() {
    let platform = with_orders(2);
    platform.run(&format!("CREATE {TOTALS} GROUP BY item;"));
    assert_eq!(platform.rows("SELECT * FROM totals;"), [",4", "a,9", "b,2"]);
    for server in &platform.servers {
        assert_eq!(server.run_until_ok("SELECT * FROM totals WHERE item = 'a';"), "item,n\na,9\n");
    }
    assert_eq!(platform.rows("SUBSCRIBE totals LIMIT 3;"), [",4", "a,9", "b,2"]);
    assert_eq!(platform.rows("SUBSCRIBE (SELECT n FROM orders WHERE n > 4) LIMIT 1;"), ["8"]);
}

#[test]
fn a_replacement_deletes_the_rows_that_its_query_lacks() {
    let platform = with_orders(2);
    platform.run(&format!(
        "CREATE {TOTALS} GROUP BY item;
         CREATE MATERIALIZED VIEW total AS SELECT SUM(n) AS n FROM totals;"
    ));
    assert_eq!(platform.rows("SELECT * FROM total;"), ["15"]);
    platform.run(&format!("CREATE OR REPLACE {TOTALS} WHERE n IN (1, 4) GROUP BY item;"));
    assert_eq!(platform.rows("SELECT * FROM totals;"), [",4", "a,1"]);
    platform.wait_for_rows("SELECT * FROM total;", &["5"]);

    let refusal = platform.refusal(&format!("CREATE OR REPLACE {TOTALS} GROUP BY item, n;"));
    assert!(refusal.contains("its key would change"), "{refusal}");
    assert_eq!(platform.view("TOTALS")["status"], "RUNNING");
}

#[test]
fn a_dropped_view_frees_its_name_and_its_topic() {
    let platform = with_orders(1);
    platform.run(&format!("CREATE {TOTALS} GROUP BY item; SELECT * FROM totals;"));
    platform.run(&format!("DROP VIEW totals; CREATE {TOTALS} WHERE n = 2 GROUP BY item;"));
    assert_eq!(platform.rows("SELECT * FROM totals;"), ["b,2"]);
}

#[test]
fn a_paused_view_keeps_its_rows_after_a_restart() {
    let mut platform = with_orders(1);
    platform.run(&format!("CREATE {TOTALS} GROUP BY item; SELECT * FROM totals; PAUSE totals;"));
    platform.run("CREATE MATERIALIZED VIEW total AS SELECT SUM(n) AS n FROM totals;");
    platform.kill_and_restart(0);
    platform.run("INSERT INTO orders VALUES ('b', 16);");
    assert_eq!(platform.view("TOTALS")["status"], "PAUSED");
    assert_eq!(platform.rows("SELECT * FROM totals;"), [",4", "a,9", "b,2"]);
    platform.run("RESUME totals;");
    platform.wait_for_rows("SELECT * FROM total;", &["31"]);
}

#[test]
fn a_view_whose_source_is_recreated_is_incomplete() {
    let platform = with_orders(1);
    platform.run(&format!("CREATE {TOTALS} GROUP BY item; SELECT * FROM totals;"));
    platform.cluster.tool("topics", &["--delete", "--topic", "orders"]);
    platform.cluster.retry_tool(
        1,
        "topics",
        &["--create", "--topic", "orders", "--partitions", "3"],
    );
    until_true("the view is incomplete", || platform.view("TOTALS")["status"] == "INCOMPLETE");
}

#[test]
fn a_view_whose_topic_is_deleted_is_incomplete() {
    let platform = with_orders(1);
    platform.run(&format!("CREATE {TOTALS} GROUP BY item; SELECT * FROM totals;"));
    platform.cluster.tool("topics", &["--delete", "--topic", "totals"]);
    until_true("the view is incomplete", || platform.view("TOTALS")["status"] == "INCOMPLETE");
}

/// Starts a view of a table whose topic is compacted promptly, and keeps tombstones for eight seconds.
fn with_compacted_users() -> Platform {
    let platform = Platform::start(1, 1);
    let topic = "--create --topic users --partitions 1 --config cleanup.policy=compact \
                 --config delete.retention.ms=8000 --config segment.ms=200 \
                 --config min.cleanable.dirty.ratio=0.01";
    platform.cluster.tool("topics", &topic.split_whitespace().collect::<Vec<_>>());
    write_user(&platform, "first", Some("1"));
    platform.run(
        "CREATE TABLE users (id STRING PRIMARY KEY, n INT)
           WITH (KAFKA_TOPIC='users', VALUE_FORMAT='DELIMITED');
         CREATE MATERIALIZED VIEW copied AS SELECT * FROM users; SELECT * FROM copied;",
    );
    platform
}

fn write_user(platform: &Platform, key: &'static str, value: Option<&'static str>) {
    let record = ProducerRecord::new("users", "").with_key(key);
    platform.produce([ProducerRecord { value: value.map(Into::into), ..record }].into_iter());
}

/// Deletes the first user, and updates another one until compaction has removed the tombstone.
fn delete_and_compact(platform: &Platform) {
    write_user(platform, "first", None);
    let read =
        "--topic users --from-beginning --max-messages 1 --formatter-property print.key=true";
    until_true("the tombstone is gone", || {
        write_user(platform, "second", Some("2"));
        let oldest = platform.cluster.tool("console-consumer", &Vec::from_iter(read.split(' ')));
        // Only the records after the tombstone have this value.
        oldest.contains("second\t2")
    });
}

#[test]
fn a_view_that_is_stalled_while_tombstones_are_removed_is_incomplete() {
    let platform = with_compacted_users();
    platform.run("INSERT INTO users VALUES ('second', 1);");
    platform.wait_for_rows("SELECT * FROM copied;", &["first,1", "second,1"]);
    platform.servers[0].process.signal(Signal::STOP);
    // A fetch that is already waiting would still receive the next record.
    write_user(&platform, "second", Some("3"));
    delete_and_compact(&platform);
    platform.servers[0].process.signal(Signal::CONT);
    until_true("the view is incomplete", || platform.view("COPIED")["status"] == "INCOMPLETE");
}

#[test]
fn a_view_that_misses_a_tombstone_at_the_log_start_offset_is_incomplete() {
    let mut platform = with_compacted_users();
    let policy = ["--alter", "--topic", "users", "--add-config", "cleanup.policy=[compact,delete]"];
    platform.cluster.tool("configs", &policy);
    platform.servers[0].process.stop();
    platform.cluster.client(1).delete_records("users", 1);
    delete_and_compact(&platform);
    platform.servers[0].start();
    until_true("the view is incomplete", || platform.view("COPIED")["status"] == "INCOMPLETE");
}

#[test]
fn a_view_that_keeps_up_with_compaction_stays_complete() {
    let mut platform = with_compacted_users();
    delete_and_compact(&platform);
    platform.kill_and_restart(0);
    write_user(&platform, "second", Some("3"));
    platform.wait_for_rows("SELECT * FROM copied;", &["second,3"]);
    assert_eq!(platform.view("COPIED")["status"], "RUNNING");
}

#[test]
fn a_view_is_not_replaced_if_its_source_has_lost_records() {
    let platform = with_orders(1);
    platform.run(&format!("CREATE {TOTALS} GROUP BY item; SELECT * FROM totals;"));
    let offsets = platform.cluster.setup(1).directory().join("offsets.json");
    let request =
        r#"{"version": 1, "partitions": [{"topic": "orders", "partition": 0, "offset": 2}]}"#;
    std::fs::write(&offsets, request).expect("the directory is writable");
    platform.cluster.tool("delete-records", &["--offset-json-file", &offsets.to_string_lossy()]);
    for before in ["", "TERMINATE ALL;"] {
        let refusal =
            platform.refusal(&format!("{before} CREATE OR REPLACE {TOTALS} GROUP BY item;"));
        assert!(refusal.contains("no longer has all the records"), "{refusal}");
    }
    assert_eq!(platform.rows("SELECT * FROM totals;"), [",4", "a,9", "b,2"]);
}

#[test]
fn a_subscription_ends_when_its_view_is_dropped() {
    let platform = with_orders(1);
    platform.run(&format!("CREATE {TOTALS} GROUP BY item; SELECT * FROM totals;"));
    let server = &platform.servers[0];
    std::thread::scope(|scope| {
        let subscription = scope.spawn(|| server.run("SUBSCRIBE totals;"));
        until_true("it has started", || platform.run("SHOW QUERIES;").contains("PUSH"));
        platform.run("DROP VIEW totals;");
        let error = subscription.join().expect("no panic").expect_err("the subscription fails");
        assert!(error.contains("TOTALS"), "{error}");
    });
}

#[test]
fn a_replacement_must_keep_the_positions_of_a_positional_format() {
    let platform = with_orders(1);
    let view = "MATERIALIZED VIEW totals WITH (VALUE_FORMAT='PROTOBUF_NOSR') AS SELECT item";
    platform.run(&format!("CREATE {view}, MAX(n) AS n FROM orders GROUP BY item;"));
    let columns = "MIN(n) AS least, MAX(n) AS n";
    let refusal = platform
        .refusal(&format!("CREATE OR REPLACE {view}, {columns} FROM orders GROUP BY item;"));
    assert!(refusal.contains("finds columns by positions"), "{refusal}");
}

#[test]
fn a_view_reads_a_topic_that_is_not_declared() {
    let mut platform = Platform::start(1, 1);
    platform.cluster.tool("topics", &["--create", "--topic", "clicks"]);
    let click = || [ProducerRecord::new("clicks", r#"{"page": "home"}"#)].into_iter();
    platform.produce(click());
    platform.run("CREATE MATERIALIZED VIEW pages AS SELECT page, COUNT(*) FROM clicks GROUP BY 1;");
    assert_eq!(platform.rows("SELECT * FROM pages;"), ["home,1"]);
    platform.kill_and_restart(0);
    platform.produce(click());
    platform.wait_for_rows("SELECT * FROM pages;", &["home,2"]);
}
