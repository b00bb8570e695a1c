//! Tests that the source rejects or reports what it cannot capture.

use tempfile::TempDir;

use super::{Database, PASSWORD, events, json, read};
use crate::clients::connect::{Worker, wait};
use crate::clients::node::Node;

/// Definitions of the table `t`, each in its own schema, and the expected validation error.
const CASES: [(&str, Option<&str>); 11] = [
    ("CREATE TABLE t (a int PRIMARY KEY)", None),
    (
        "CREATE TABLE t (a int, b int, c int GENERATED ALWAYS AS (b) STORED, PRIMARY KEY (a, c))",
        Some("needs the column c"),
    ),
    (
        "CREATE TABLE t (a int PRIMARY KEY, b int NOT NULL UNIQUE); \
         ALTER TABLE t REPLICA IDENTITY USING INDEX t_b_key",
        None,
    ),
    (
        "CREATE TABLE t (a int PRIMARY KEY, b int NOT NULL) PARTITION BY LIST (a); \
         CREATE TABLE p PARTITION OF t DEFAULT; CREATE UNIQUE INDEX i ON p (b); \
         ALTER TABLE p REPLICA IDENTITY USING INDEX i",
        None,
    ),
    ("CREATE TABLE t (a int); ALTER TABLE t ENABLE ROW LEVEL SECURITY", Some("row-level security")),
    (
        "CREATE TABLE t (a int); ALTER TABLE t ENABLE ROW LEVEL SECURITY; \
         CREATE POLICY p ON t USING (a > 0); CREATE POLICY q ON t TO cdc USING (true)",
        None,
    ),
    (
        "CREATE TABLE t (a int); ALTER TABLE t ENABLE ROW LEVEL SECURITY; \
         CREATE POLICY p ON t AS RESTRICTIVE USING (a > 0); CREATE POLICY q ON t USING (true)",
        Some("row-level security"),
    ),
    ("CREATE TABLE t (a int); REVOKE ALL ON t FROM cdc", Some("permission denied for column")),
    ("CREATE UNLOGGED TABLE t (a int)", Some("is unlogged")),
    ("CREATE TABLE t (a int); CREATE UNLOGGED TABLE t_cache (a int)", None),
    (r#"CREATE TABLE "t 1" (a int); CREATE TABLE t_1 (a int)"#, Some("would share the topic")),
];

fn put(worker: &Worker, config: &str) {
    let (status, response) = worker.send("PUT", "/connectors/source/config", Some(&json(config)));
    assert!(status < 300, "{response}");
}

fn wait_for_status(worker: &Worker, condition: impl Fn(&str) -> bool) {
    wait(|| condition(&worker.send("GET", "/connectors/source/status", None).1).then_some(()));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tables_are_checked_for_a_user_with_few_privileges() {
    let Some(database) = Database::start() else { return };
    let node = Node::start();
    let directory = TempDir::new().expect("temp dir is created");
    let sql = |statements: &str| database.query("postgres", statements);
    sql(&format!(
        "CREATE ROLE cdc LOGIN REPLICATION PASSWORD '{PASSWORD}'; \
         CREATE TABLE users (id int PRIMARY KEY, code int NOT NULL UNIQUE, secret text); \
         INSERT INTO users VALUES (5, 6, 'hidden'); GRANT SELECT (id, code) ON users TO cdc; \
         ALTER DEFAULT PRIVILEGES GRANT SELECT ON TABLES TO cdc; \
         ALTER DEFAULT PRIVILEGES GRANT USAGE ON SCHEMAS TO cdc; \
         CREATE PUBLICATION dbz_publication FOR ALL TABLES WITH (publish_via_partition_root)"
    ));
    let source = |extra: &str| database.source("postgres", extra).replace("=admin", "=cdc");
    let worker = Worker::start(&node, directory.path(), &[], &[]);
    for (index, (definition, error)) in CASES.iter().enumerate() {
        sql(&format!("CREATE SCHEMA s{index}; SET search_path = s{index}; {definition}"));
        let config = json(&source(&format!("table.include.list=s{index}.t,s{index}.t.+")));
        let path = "/connector-plugins/PostgresConnector/config/validate";
        let (_, response) = worker.send("PUT", path, Some(&config));
        assert!(response.contains(error.unwrap_or(r#""error_count":0"#)), "{definition}");
    }
    assert_eq!(sql("SELECT count(*) FROM pg_replication_slots"), "0");

    // These tables are captured until a delete, or not at all, which does not stop the others.
    put(
        &worker,
        &source("table.include.list=s2.t,s3.t,s8.*\nslot.name=warned\ntopic.prefix=warned"),
    );
    let warnings =
        ["s2.t lacks the key column a", "s3.p lacks the key column a", "s8.t is unlogged"];
    wait_for_status(&worker, |status| {
        warnings.iter().all(|warning| status.contains(warning)) && !status.contains("FAILED")
    });
    // Their tables without a key would cause warnings below.
    (0..CASES.len()).for_each(|index| drop(sql(&format!("DROP SCHEMA s{index} CASCADE"))));

    put(&worker, &source("schema.include.list=public\ncolumn.exclude.list=public.users.secret"));
    let mut consumer = events(&node);
    let mut records = Vec::new();
    read(&mut consumer, &mut records, 1).await;
    // The catalogs already have the constraint when the insert is streamed.
    sql("CREATE TABLE late (id int PRIMARY KEY, n int); INSERT INTO late VALUES (1, NULL); \
         UPDATE late SET n = 1; ALTER TABLE late ALTER n SET NOT NULL");
    read(&mut consumer, &mut records, 3).await;
    let inserted = records[1].value_str().expect("an event");
    assert!(inserted.contains(r#""after":{"id":1,"n":null}"#), "{inserted}");
    let status = worker.wait_for_states("source", "RUNNING,RUNNING");
    assert!(!status.contains("message"), "{status}");

    sql("ALTER TABLE users REPLICA IDENTITY USING INDEX users_code_key; DELETE FROM users");
    let status = worker.wait_for_states("source", "RUNNING,FAILED");
    assert!(status.contains("a delete from public.users"), "{status}");
    worker.stop();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn migrations_of_tables_with_full_replica_identity_do_not_stop_the_stream() {
    let Some(database) = Database::start() else { return };
    let node = Node::start();
    let directory = TempDir::new().expect("temp dir is created");
    let sql = |statements: &str| database.query("postgres", statements);
    sql("CREATE TABLE a (code int UNIQUE); ALTER TABLE a REPLICA IDENTITY FULL; \
         CREATE TABLE b (id int PRIMARY KEY, n int); ALTER TABLE b REPLICA IDENTITY FULL; \
         CREATE TABLE c (id int PRIMARY KEY, n int, unsupported pg_lsn); \
         ALTER TABLE c REPLICA IDENTITY FULL; \
         INSERT INTO a VALUES (NULL); INSERT INTO b VALUES (1, 2); INSERT INTO c VALUES (3)");
    let source = database.source("postgres", "tombstones.on.delete=false");
    let worker = Worker::start(&node, directory.path(), &[], &[&source]);
    let mut consumer = events(&node);
    let mut records = Vec::new();
    read(&mut consumer, &mut records, 3).await;
    for (migration, expected) in [
        ("DELETE FROM a; ALTER TABLE a ALTER code SET NOT NULL", r#"{"code":null}"#),
        ("DELETE FROM b; ALTER TABLE b RENAME TO renamed", r#"{"id":1}"#),
        // The other key columns depend on whether the drop is already visible.
        ("DELETE FROM c; DROP TABLE c", r#"{"id":3"#),
    ] {
        sql(migration);
        records.clear();
        read(&mut consumer, &mut records, 1).await;
        let key = records[0].key_str().expect("a key");
        assert!(key.contains(expected), "{migration}: {key}");
    }
    worker.stop();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_operations_that_reach_a_topic_need_their_keys() {
    let Some(database) = Database::start() else { return };
    let node = Node::start();
    let directory = TempDir::new().expect("temp dir is created");
    let sql = |statements: &str| database.query("postgres", statements);
    sql("CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1); \
         CREATE TABLE outbox (id int PRIMARY KEY, aggregateid int NOT NULL UNIQUE); \
         ALTER TABLE outbox REPLICA IDENTITY USING INDEX outbox_aggregateid_key; \
         INSERT INTO outbox VALUES (1, 1); \
         CREATE PUBLICATION inserts FOR ALL TABLES WITH (publish = 'insert')");
    let worker = Worker::start(&node, directory.path(), &[], &[]);
    let config = json(&database.source("postgres", "publication.name=inserts"));
    let path = "/connector-plugins/PostgresConnector/config/validate";
    assert!(worker.send("PUT", path, Some(&config)).1.contains(r#""error_count":0"#));

    let settings = "skipped.operations=u\nsnapshot.include.collection.list=public.t\n\
        transforms=r\ntransforms.r.type=io.debezium.transforms.outbox.EventRouter\n\
        transforms.r.predicate=p\npredicates=p\npredicates.p.pattern=.*outbox\n\
        predicates.p.type=org.apache.kafka.connect.transforms.predicates.TopicNameMatches";
    put(&worker, &database.source("postgres", settings));
    let mut consumer = events(&node);
    let mut records = Vec::new();
    read(&mut consumer, &mut records, 1).await;
    // The key change is a delete, a tombstone and a create.
    sql("DELETE FROM outbox; UPDATE t SET n = 1; UPDATE t SET id = 2");
    read(&mut consumer, &mut records, 4).await;
    assert!(records[3].value_str().expect("an event").contains(r#""after":{"id":2,"n":1}"#));
    let status = worker.wait_for_states("source", "RUNNING,RUNNING");
    assert!(!status.contains("message"), "{status}");
    worker.stop();
}

#[test]
fn a_filtered_publication_is_watched_and_follows_the_filters() {
    let Some(database) = Database::start() else { return };
    let node = Node::start();
    let directory = TempDir::new().expect("temp dir is created");
    let sql = |statements: &str| database.query("postgres", statements);
    sql(
        "CREATE TABLE a (id int PRIMARY KEY, n int); CREATE TABLE visits (n int); INSERT INTO a VALUES (1)",
    );
    let source = |extra: &str| {
        let settings = "publication.autocreate.mode=filtered\nstatus.update.interval.ms=100";
        database.source("postgres", &format!("{settings}\n{extra}"))
    };
    let worker = Worker::start(&node, directory.path(), &[], &[&source("")]);
    wait_for_status(&worker, |status| status.contains("public.visits has no replica identity"));
    wait(|| worker.send("GET", "/connectors/source/offsets", None).1.contains("lsn").then_some(()));
    sql("CREATE TABLE b (id int PRIMARY KEY); CREATE UNLOGGED TABLE c (id int); \
         ALTER TABLE visits REPLICA IDENTITY FULL; \
         ALTER PUBLICATION dbz_publication SET TABLE a (id) WHERE (id > 0), visits; \
         ALTER PUBLICATION dbz_publication SET (publish = 'insert, update')");
    let expected = [
        "not include public.b",
        "public.c is unlogged",
        "only snapshots read the column public.a.n",
        "row filter",
        "DELETE",
    ];
    wait_for_status(&worker, |status| {
        expected.iter().all(|part| status.contains(part)) && !status.contains("replica identity")
    });

    let published = || sql("SELECT tablename FROM pg_publication_tables ORDER BY 1");
    sql("SELECT pg_create_logical_replication_slot('other', 'pgoutput')");
    put(&worker, &source("table.include.list=public.a"));
    wait_for_status(&worker, |status| status.contains("another connector may use"));
    assert_eq!(published(), "a\nvisits");
    sql("SELECT pg_drop_replication_slot('other')");
    if sql("SELECT current_setting('server_version_num')::int >= 160000") == "t" {
        sql("SELECT pg_create_physical_replication_slot('standby')");
        put(&worker, &source("table.include.list=public.visits"));
        wait_for_status(&worker, |status| status.contains("a connector on a standby"));
        sql("SELECT pg_drop_replication_slot('standby')");
    }
    put(&worker, &source("table.include.list=public.b"));
    wait(|| (published() == "b").then_some(()));
    worker.stop();
}
