//! Tests that rows arrive intact: copying tables as described in the manual, reporting gaps, and
//! hiding sensitive columns.

use std::fmt::Write as _;
use std::io::Write as _;
use std::process::Stdio;

use ottla_client::{Consumer, ConsumerConfig, ConsumerRecord};
use ottla_connect::api::json::Json;
use tempfile::TempDir;

use super::exactly_once::STREAMING_READERS;
use super::{Database, PASSWORD, WAIT_TIMEOUT, events, read};
use crate::clients::connect::{Worker, wait};
use crate::clients::node::Node;
use crate::harness::wait::retry;

/// Preserves nulls in columns that have a default, for both the source and the sink.
const NULLS: &str =
    "value.converter=JsonConverter\nvalue.converter.replace.null.with.default=false\n";

fn sink(database: &Database, topics: &str, extra: &str) -> String {
    format!(
        "name=sink\nconnector.class=JdbcSink\ntopics={topics}\n\
         connection.url=jdbc:postgresql:///copy?host={}\nconnection.user=admin\nconnection.password={PASSWORD}\n\
         retry.backoff.ms=200\n{extra}",
        database.directory.path().display()
    )
}

#[test]
fn copies_keep_unchanged_toast_values() {
    let Some(database) = Database::start() else { return };
    let node = Node::start();
    let directory = TempDir::new().expect("temp dir is created");
    database.query("postgres", "CREATE DATABASE copy");
    database.query(
        "postgres",
        "CREATE TABLE orders (id int PRIMARY KEY, n int, note text, list int[], parts float8[], kind text DEFAULT 'new', \
         amount numeric(65,30), any_amount numeric, at timestamp, day date, clock time); \
         ALTER TABLE orders ALTER note SET STORAGE EXTERNAL, ALTER list SET STORAGE EXTERNAL, ALTER parts SET STORAGE EXTERNAL; \
         INSERT INTO orders SELECT i, 1, repeat('x', 5000), array_agg(j), array_agg(j / 2.0), NULL, 170141184.5, 12.5, \
         '2024-02-29 12:34:56.123456', '0044-03-15 BC', '24:00' FROM generate_series(1, 3) i, generate_series(1, 2000) j GROUP BY i",
    );
    let source = database.source(
        "postgres",
        &format!("transforms=row\ntransforms.row.type=io.debezium.transforms.ExtractNewRecordState\ntransforms.row.delete.tombstone.handling.mode=delete-to-tombstone\n{NULLS}"),
    );
    let sink = sink(
        &database,
        "srv.public.orders",
        &format!(
            "table.name.format=orders\ninsert.mode=upsert\npk.mode=record_key\ndelete.enabled=true\nauto.create=true\n\
             auto.evolve=true\nreplace.null.with.default=false\n{NULLS}"
        ),
    );
    let worker = Worker::start(&node, directory.path(), &[], &[&source, &sink]);
    let rows = |name: &str| {
        let sql = "SELECT id, n, md5(note), md5(list::text), md5(parts::text), kind, amount, any_amount, at, day, clock \
                   FROM orders ORDER BY id";
        String::from_utf8(database.try_query(name, sql).stdout).expect("valid text")
    };
    let is_equal = || {
        retry(WAIT_TIMEOUT, || {
            let [original, copy] = ["postgres", "copy"].map(rows);
            if original == copy { Ok(()) } else { Err(format!("{original}\n{copy}")) }
        });
    };
    is_equal();
    database.query(
        "postgres",
        "UPDATE orders SET n = 2; DELETE FROM orders WHERE id = 3; UPDATE orders SET kind = NULL",
    );
    is_equal();
    assert!(rows("copy").starts_with("1|2|"), "{}", rows("copy"));
    worker.stop();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn gaps_and_tables_that_were_added_are_noticed() {
    let Some(database) = Database::start() else { return };
    let node = Node::start();
    let directory = TempDir::new().expect("temp dir is created");
    database.query(
        "postgres",
        "CREATE TABLE a (id int PRIMARY KEY); CREATE TABLE b (id int UNIQUE NOT NULL, v text); INSERT INTO a VALUES (1); \
         CREATE TABLE o (id int, PRIMARY KEY (id)) PARTITION BY RANGE (id); \
         CREATE TABLE o1 PARTITION OF o FOR VALUES FROM (0) TO (10); INSERT INTO o VALUES (1)",
    );
    let source = |tables: &str| {
        let extra = format!(
            "publication.autocreate.mode=filtered\ntable.include.list={tables}\nstatus.update.interval.ms=100\n"
        );
        database.source("postgres", &extra)
    };
    let mut consumer = events(&node);
    let mut records = Vec::new();
    // Rows of a partitioned table use the parent table's name, both in the snapshot and afterward.
    let worker = Worker::start(&node, directory.path(), &[], &[&source("public.a,public.o")]);
    read(&mut consumer, &mut records, 2).await;
    database.query("postgres", "INSERT INTO o VALUES (2)");
    read(&mut consumer, &mut records, 3).await;
    assert_eq!(records.iter().filter(|record| &*record.topic == "srv.public.o").count(), 2);
    worker.stop();

    let worker =
        Worker::start(&node, directory.path(), &[], &[&source("public.a,public.b,public.o")]);
    worker.wait_for_states("source", "RUNNING,RUNNING");
    let has_added = "SELECT count(*) FROM pg_publication_tables WHERE tablename = 'b'";
    wait(|| (database.query("postgres", has_added) == "1").then_some(()));
    database
        .query("postgres", "ALTER TABLE b REPLICA IDENTITY FULL; INSERT INTO b VALUES (7, 'x')");
    read(&mut consumer, &mut records, 4).await;
    assert_eq!(&*records[3].topic, "srv.public.b");
    // Without a primary key, the unique index provides the key.
    assert!(
        records[3].key_str().is_some_and(|key| key.contains("\"payload\":{\"id\":7}")),
        "{:?}",
        records[3]
    );

    // Writes to other tables also advance the offset, so a slot that starts after the offset must
    // have been recreated.
    worker.stop();
    wait(|| {
        let sql = "SELECT pg_drop_replication_slot('debezium')";
        database.try_query("postgres", sql).status.success().then_some(())
    });
    database.query("postgres", "INSERT INTO a VALUES (100)");
    database.query("postgres", "SELECT pg_create_logical_replication_slot('debezium', 'pgoutput')");
    let worker =
        Worker::start(&node, directory.path(), &[], &[&source("public.a,public.b,public.o")]);
    let status = worker.wait_for_states("source", "RUNNING,FAILED");
    assert!(
        status.contains("was recreated") && status.contains("snapshot.mode=when_needed"),
        "{status}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restarted_snapshots_report_intervening_deletions() {
    let Some(database) = Database::start() else { return };
    let node = Node::start();
    let directory = TempDir::new().expect("temp dir is created");
    database.query(
        "postgres",
        "CREATE TABLE a (id int PRIMARY KEY, n int); INSERT INTO a SELECT i, 0 FROM generate_series(1, 4) i",
    );
    let extra = "snapshot.mode=always\nvalue.converter=JsonConverter\nvalue.converter.schemas.enable=false\n\
                key.converter=JsonConverter\nkey.converter.schemas.enable=false\n";
    let source = database.source("postgres", extra);
    let mut consumer = events(&node);
    let mut records = Vec::new();
    let worker = Worker::start(&node, directory.path(), &[], &[&source]);
    read(&mut consumer, &mut records, 4).await;
    worker.stop();
    records.clear();
    // The next snapshot alone would not show that rows 2 and 3 are gone.
    database.query(
        "postgres",
        "DELETE FROM a WHERE id = 2; UPDATE a SET id = 5 WHERE id = 3; UPDATE a SET n = 1 WHERE id = 1; \
         DELETE FROM a WHERE id = 4; INSERT INTO a VALUES (4, 2)",
    );
    let worker = Worker::start(&node, directory.path(), &[], &[&source]);
    read(&mut consumer, &mut records, 7).await;
    database.query("postgres", "INSERT INTO a VALUES (6, 0)");
    read(&mut consumer, &mut records, 8).await;
    let mut shown: Vec<String> = records
        .iter()
        .map(|record| {
            let value = record.value.as_ref().map(|value| Json::parse(value).expect("valid JSON"));
            let operation =
                value.as_ref().and_then(|value| value.get("op")?.as_str()).unwrap_or("-");
            let key = record.key_str().unwrap_or_default();
            format!("{operation}{}", key.chars().filter(char::is_ascii_digit).collect::<String>())
        })
        .collect();
    shown[..3].sort_unstable();
    assert_eq!(shown.join(" "), "r1 r4 r5 d2 -2 d3 -3 c6");
    worker.stop();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn partitions_and_keys_may_change_while_they_are_read() {
    let Some(database) = Database::start() else { return };
    let node = Node::start();
    let directory = TempDir::new().expect("temp dir is created");
    database.query(
        "postgres",
        "CREATE TABLE o (id int PRIMARY KEY) PARTITION BY RANGE (id); \
         CREATE TABLE o1 PARTITION OF o FOR VALUES FROM (0) TO (10); INSERT INTO o VALUES (1); \
         CREATE TABLE k (id int PRIMARY KEY, n int); INSERT INTO k VALUES (1, 1)",
    );
    let extra = "publication.autocreate.mode=filtered\ntable.include.list=public.*\n";
    let source = database.source("postgres", extra);
    let mut consumer = events(&node);
    let mut records = Vec::new();
    let worker = Worker::start(&node, directory.path(), &[], &[&source]);
    read(&mut consumer, &mut records, 2).await;
    database.query(
        "postgres",
        "CREATE TABLE o2 PARTITION OF o FOR VALUES FROM (10) TO (20); INSERT INTO o VALUES (11)",
    );
    read(&mut consumer, &mut records, 3).await;
    assert_eq!(&*records[2].topic, "srv.public.o2");
    worker.stop();
    // Changes keep the key that they were written with.
    database.query("postgres", "INSERT INTO k VALUES (2, 2); ALTER TABLE k RENAME id TO code");
    let worker = Worker::start(&node, directory.path(), &[], &[&source]);
    read(&mut consumer, &mut records, 4).await;
    let key = records[3].key_str().unwrap_or_default();
    assert!(key.contains(r#""payload":{"id":2}"#), "{key}");
    worker.stop();
}

#[test]
fn slots_follow_a_log_of_other_tables_and_restarts_continue() {
    let Some(database) = Database::start() else { return };
    let node = Node::start();
    let directory = TempDir::new().expect("temp dir is created");
    database.query("postgres", "CREATE TABLE a (id int PRIMARY KEY); CREATE TABLE other (id int); INSERT INTO a VALUES (1)");
    let extra = "publication.autocreate.mode=filtered\ntable.include.list=public.a\nstatus.update.interval.ms=100\n";
    let source = database.source("postgres", extra);
    for _ in 0..2 {
        let worker =
            Worker::start(&node, directory.path(), &["offset.flush.interval.ms=100"], &[&source]);
        worker.wait_for_states("source", "RUNNING,RUNNING");
        // A slot created after the insert would be past it without ever advancing.
        wait(|| (database.query("postgres", STREAMING_READERS) == "1").then_some(()));
        let end_lsn = database.query(
            "postgres",
            "INSERT INTO other SELECT generate_series(1, 1000); SELECT pg_current_wal_lsn()",
        );
        let sql = format!(
            "SELECT count(*) FROM pg_replication_slots WHERE confirmed_flush_lsn >= '{end_lsn}'"
        );
        wait(|| (database.query("postgres", &sql) == "1").then_some(()));
        worker.stop();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn columns_are_masked_and_unsupported_masks_are_rejected() {
    let Some(database) = Database::start() else { return };
    let node = Node::start();
    let directory = TempDir::new().expect("temp dir is created");
    database.query(
        "postgres",
        "CREATE TABLE users (id int PRIMARY KEY, email text, name varchar(10), note text); \
         INSERT INTO users VALUES (1, 'ann@example.com', 'Ann', 'a long note')",
    );
    let masks = "column.mask.with.5.chars=public.users.email\ncolumn.mask.hash.v2.SHA-256.with.salt.s=public.users.name\n\
                 column.truncate.to.6.chars=public.users.note\nmessage.key.columns=public.users:name\n\
                 snapshot.select.statement.overrides=public.users\n\
                 snapshot.select.statement.overrides.public.users=SELECT * FROM users WHERE id < 5\n";
    database.query("postgres", "INSERT INTO users VALUES (9, 'out', 'out', 'out')");
    let source = database.source("postgres", masks);
    let query = format!(
        "name=query\nconnector.class=JdbcSource\nconnection.url=jdbc:postgresql:///postgres?host={}\n\
         connection.user=admin\nconnection.password={PASSWORD}\nmode=incrementing\nincrementing.column.name=id\n\
         topic.prefix=srv.query\nquery=SELECT id, upper(name) AS big FROM users WHERE id < 5\n",
        database.directory.path().display()
    );
    let worker = Worker::start(&node, directory.path(), &[], &[&source, &query]);
    let mut consumer = events(&node);
    let mut records = Vec::new();
    read(&mut consumer, &mut records, 2).await;
    let mut seen = String::new();
    for record in &records {
        let value = record.value.as_ref().map(|value| String::from_utf8_lossy(value).into_owned());
        let _ =
            writeln!(seen, "{} {:?} {}", record.topic, record.key_str(), value.unwrap_or_default());
    }
    assert!(seen.contains(r#""email":"*****""#) && seen.contains(r#""note":"a long""#), "{seen}");
    assert!(seen.contains(r#""big":"ANN""#), "{seen}");
    for secret in ["example.com", "\"Ann\"", "out"] {
        assert!(!seen.contains(secret), "{secret}: {seen}");
    }
    let error = r#"{"connector.class":"JdbcSink","topics":"t","connection.url":"jdbc:postgresql:///x?user=u","field.mask.list":"a"}"#;
    let (status, response) = worker.send("PUT", "/connectors/refused/config", Some(error));
    assert!(status == 400 && response.contains("field.mask.list"), "{status} {response}");
    worker.stop();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rows_that_the_database_rejects_become_dead_letters() {
    let Some(database) = Database::start() else { return };
    let node = Node::start();
    let directory = TempDir::new().expect("temp dir is created");
    database.query("postgres", "CREATE DATABASE copy");
    // One constraint is checked for each row, and the other at commit.
    database.query(
        "copy",
        "CREATE TABLE known (n int PRIMARY KEY); INSERT INTO known SELECT generate_series(-9, 5); \
         CREATE TABLE kept (id int PRIMARY KEY, n int CHECK (n > 0) REFERENCES known DEFERRABLE INITIALLY DEFERRED)",
    );
    database.query("postgres", "CREATE TABLE a (id int PRIMARY KEY, n int); INSERT INTO a SELECT i, i - 3 FROM generate_series(1, 9) i");
    let source = database.source(
        "postgres",
        "transforms=row\ntransforms.row.type=io.debezium.transforms.ExtractNewRecordState",
    );
    let sink = sink(
        &database,
        "srv.public.a",
        "table.name.format=kept\ninsert.mode=insert\npk.mode=record_key\nerrors.tolerance=all\n\
         errors.deadletterqueue.topic.name=dead\nerrors.deadletterqueue.topic.replication.factor=1\n\
         errors.deadletterqueue.context.headers.enable=true\n",
    );
    let worker = Worker::start(&node, directory.path(), &[], &[&source, &sink]);
    wait(|| (database.query("copy", "SELECT count(*) FROM kept") == "5").then_some(()));
    let config = ConsumerConfig::from_pairs([
        ("bootstrap.servers", node.address.as_str()),
        ("group.id", "dead"),
        ("auto.offset.reset", "earliest"),
    ]);
    let mut consumer = Consumer::new(config.expect("the config is valid")).expect("an address");
    consumer.subscribe(["dead"]).await.expect("subscribed");
    let mut dead_letters: Vec<ConsumerRecord> = Vec::new();
    read(&mut consumer, &mut dead_letters, 4).await;
    let ids = dead_letters.iter().map(|dead_letter| {
        let key = Json::parse(dead_letter.key.as_ref().expect("a key")).expect("valid JSON");
        key.get("payload").and_then(|key| key.get("id")).and_then(Json::as_i64)
    });
    assert_eq!(ids.collect::<Vec<_>>(), [Some(1), Some(2), Some(3), Some(9)]);
    let reason = dead_letters[0]
        .headers
        .iter()
        .find(|header| header.key.ends_with(b"exception.message"))
        .and_then(|header| header.value.as_ref())
        .map(|value| String::from_utf8_lossy(value).into_owned());
    assert!(
        reason.is_some_and(|reason| reason.contains("kept_n_check")),
        "{:?}",
        dead_letters[0].headers
    );
    worker.stop();
}

#[test]
fn initial_snapshot_does_not_deadlock_with_ddl() {
    let Some(database) = Database::start() else { return };
    let node = Node::start();
    let directory = TempDir::new().expect("temp dir is created");
    database.query(
        "postgres",
        "CREATE TABLE a (id int PRIMARY KEY); CREATE TABLE b (id int PRIMARY KEY); INSERT INTO a VALUES (1); \
         INSERT INTO b VALUES (1)",
    );
    let mut psql = database.psql("postgres").stdin(Stdio::piped()).spawn().expect("psql runs");
    let mut change = psql.stdin.take().expect("stdio is piped");
    change.write_all(b"BEGIN; LOCK TABLE b;\n").expect("the write is accepted");
    let locks = |table: &str, extra: &str| {
        let sql =
            format!("SELECT count(*) FROM pg_locks WHERE relation = '{table}'::regclass {extra}");
        database.query("postgres", &sql)
    };
    wait(|| (locks("b", "AND granted") == "1").then_some(()));
    // Creating a slot would wait for the transaction to finish.
    let source = database.source("postgres", "snapshot.mode=initial_only\n");
    let worker = Worker::start(&node, directory.path(), &[], &[&source]);
    // The snapshot is waiting for one table, and has already read or locked the other.
    wait(|| (locks("b", "AND NOT granted") == "1").then_some(()));
    change.write_all(b"ALTER TABLE a ADD n int; COMMIT;\n").expect("the write is accepted");
    drop(change);
    assert!(psql.wait().expect("psql exits").success());
    let topics = || worker.send("GET", "/connectors/source/topics", None).1;
    wait(|| {
        ["srv.public.a", "srv.public.b"].iter().all(|name| topics().contains(name)).then_some(())
    });
    worker.stop();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_key_has_its_large_values_though_queries_see_the_commit_late() {
    let Some(database) = Database::start() else { return };
    let node = Node::start();
    let directory = TempDir::new().expect("temp dir is created");
    let sql = |statements: &str| database.query("postgres", statements);
    sql(
        "CREATE TABLE t (id int PRIMARY KEY, note text); ALTER TABLE t ALTER note SET STORAGE EXTERNAL; \
         INSERT INTO t VALUES (1, repeat('x', 5000))",
    );
    let worker = Worker::start(&node, directory.path(), &[], &[&database.source("postgres", "")]);
    let mut consumer = events(&node);
    let mut records = Vec::new();
    read(&mut consumer, &mut records, 1).await;
    sql("ALTER SYSTEM SET synchronous_standby_names = 'absent'");
    sql("SELECT pg_reload_conf()");
    let sessions = |condition: &str| format!("FROM pg_stat_activity WHERE {condition}");
    let waiting = sessions("wait_event = 'SyncRep'");
    let asking = sessions("query = 'SELECT txid_current_snapshot()'");
    let is_there = |sessions: &str| sql(&format!("SELECT count(*) {sessions}")) != "0";
    let commit = |statement: &str| {
        let mut psql = database.psql("postgres");
        psql.args(["-c", statement]).stderr(Stdio::null()).spawn().expect("psql runs")
    };
    let release = |mut psql: std::process::Child| {
        sql(&format!("SELECT pg_cancel_backend(pid) {waiting}"));
        psql.wait().expect("the process exits");
    };
    // Commits start to wait for the standby only some time after the server reloads its settings.
    wait(|| {
        let mut psql = commit("CREATE TABLE probe (id int); DROP TABLE probe");
        let waits = wait(|| match psql.try_wait().expect("a process") {
            Some(_) => Some(false),
            None => is_there(&waiting).then_some(true),
        });
        release(psql);
        waits.then_some(())
    });
    let update = commit("UPDATE t SET id = 2");
    wait(|| (is_there(&waiting) && is_there(&asking)).then_some(()));
    release(update);
    // A deletion, its tombstone, and the new row.
    read(&mut consumer, &mut records, 4).await;
    let created = records[3].value_str().expect("an event");
    assert!(created.contains(&"x".repeat(5000)), "{created}");
    worker.stop();
}
