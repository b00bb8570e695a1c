//! Tests that topics follow the changes for which PostgreSQL logs no rows, and that filters follow
//! partitions and renames.

use std::collections::{BTreeMap, BTreeSet};

use ottla_client::admin::{Acl, AclOperation, AclPermission, PatternType, ResourceType};
use ottla_client::{ConsumerRecord, TopicPartition};
use ottla_connect::api::json::Json;
use tempfile::TempDir;

use super::exactly_once::STREAMING_READERS;
use super::{Database, PASSWORD, json};
use crate::clients::connect::{Worker, committed, wait};
use crate::clients::node::Node;
use crate::clients::stores::{Platform, headers, until};

const SETTINGS: &str = "status.update.interval.ms=100\nincremental.snapshot.chunk.size=2
key.converter=JsonConverter\nkey.converter.schemas.enable=false
value.converter=JsonConverter\nvalue.converter.schemas.enable=false";
const UNWRAP: &str = "transforms.row.type=io.debezium.transforms.ExtractNewRecordState";

struct Pipeline {
    platform: Platform,
    database: Database,
}

impl Pipeline {
    fn start(database: Database, topics: &[&str], tables: &str) -> Pipeline {
        database.query("postgres", tables);
        Pipeline { platform: Platform::start(topics), database }
    }

    fn configure(&self, name: &str, settings: &str) {
        let settings = format!("{SETTINGS}\nslot.name={name}\n{settings}");
        self.platform.configure(name, &self.database.source("postgres", &settings));
    }

    /// Starts a JDBC sink that writes to the database `copy`.
    fn configure_sink(&self, topics: &str) {
        let sink = format!(
            "connector.class=io.debezium.connector.jdbc.JdbcSinkConnector\ntopics={topics}
            connection.url=jdbc:postgresql:///copy?host={}\nconnection.username=admin
            connection.password={PASSWORD}\ninsert.mode=upsert\nprimary.key.mode=record_key
            delete.enabled=true\ncollection.name.format=${{source.table}}
            key.converter=JsonConverter\nvalue.converter=JsonConverter",
            self.database.directory.path().display()
        );
        self.platform.configure("sink", &sink);
    }

    fn sql(&self, statements: &str) -> String {
        self.database.query("postgres", statements)
    }

    fn get(&self, name: &str, what: &str) -> String {
        self.platform.worker().send("GET", &format!("/connectors/{name}/{what}"), None).1
    }

    /// Waits until replaying a topic gives the rows of a query, and returns the records.
    fn expect_rows(&self, topic: &str, query: &str) -> Vec<ConsumerRecord> {
        let expected = self.sql(&format!("SELECT row_to_json(r) FROM ({query}) r"));
        let mut expected: Vec<_> = expected.lines().map(str::to_owned).collect();
        expected.sort();
        self.platform.read(topic, |records| !records.is_empty() && replay(records) == expected)
    }

    fn expect_copy(&self, table: &str) -> Vec<ConsumerRecord> {
        self.expect_rows(&format!("srv.public.{table}"), &format!("TABLE {table}"))
    }

    /// Waits until the connector has acted on a check that began after this call.
    fn wait_for_check(&self) {
        self.sql("ALTER TABLE checks ALTER n TYPE int USING n + 1");
        self.expect_copy("checks");
    }
}

/// Returns the sorted rows that compaction leaves of these events or flattened rows.
fn replay(records: &[ConsumerRecord]) -> Vec<String> {
    let mut rows = BTreeMap::new();
    for record in records {
        let value = record.value.as_ref().map(|bytes| Json::parse(bytes).expect("valid JSON"));
        let value = value.map(|value| value.get("payload").cloned().unwrap_or(value));
        let key = (record.partition, &record.key);
        match value.map(|value| value.get("after").cloned().unwrap_or(value)) {
            None | Some(Json::Null) => rows.remove(&key),
            Some(row) => rows.insert(key, row.to_string()),
        };
    }
    let mut rows: Vec<_> = rows.into_values().collect();
    rows.sort();
    rows
}

fn count(records: &[ConsumerRecord], part: &str) -> usize {
    records.iter().filter_map(ConsumerRecord::value_str).filter(|text| text.contains(part)).count()
}

/// Counts the tombstones that remove a former key for this reason.
fn former_keys(records: &[ConsumerRecord], reason: &str) -> usize {
    let header = format!("__ottla.former.key={reason}");
    records.iter().filter(|one| one.value.is_none() && headers(one).contains(&header)).count()
}

#[test]
fn topics_follow_truncations_migrations_and_partitions() {
    let Some(database) = Database::start() else { return };
    let topics = ["t", "p", "checks", "late", "fresh"].map(|table| format!("srv.public.{table}"));
    let mut pipeline = Pipeline::start(
        database,
        &topics.each_ref().map(String::as_str),
        "CREATE TABLE checks (id int PRIMARY KEY, n int); INSERT INTO checks VALUES (1, 0);
        CREATE TABLE t (id int PRIMARY KEY, n int, large text); ALTER TABLE t ALTER large SET STORAGE EXTERNAL;
        INSERT INTO t SELECT i, i, repeat('x', 5000) FROM generate_series(1, 5) i;
        CREATE TABLE late (id int PRIMARY KEY); INSERT INTO late VALUES (1), (2), (3);
        CREATE TABLE p (id int PRIMARY KEY) PARTITION BY RANGE (id);
        CREATE TABLE p1 PARTITION OF p FOR VALUES FROM (0) TO (10); INSERT INTO p VALUES (1), (2);
        CREATE TABLE p9 PARTITION OF p FOR VALUES FROM (90) TO (100)",
    );
    // The user has no privileges on the partitions.
    pipeline.sql(&format!(
        "CREATE ROLE cdc LOGIN REPLICATION PASSWORD '{PASSWORD}'; GRANT SELECT ON checks, t, late, p TO cdc;
        ALTER DEFAULT PRIVILEGES GRANT SELECT ON TABLES TO cdc;
        CREATE PUBLICATION dbz_publication FOR ALL TABLES WITH (publish_via_partition_root)"
    ));
    let tables =
        "database.user=cdc\ntable.include.list=public.t,public.p,public.checks,public.fresh";
    pipeline.configure("source", tables);
    pipeline.expect_copy("t");

    // The row of the second update is gone when the connector looks for its large value.
    pipeline.sql("UPDATE t SET n = 9 WHERE id < 3; DELETE FROM t WHERE id = 2");
    pipeline.expect_copy("t");
    pipeline.sql("TRUNCATE t; INSERT INTO t SELECT i, i, 'new' FROM generate_series(4, 8) i");
    let records = pipeline.expect_copy("t");
    assert_eq!(count(&records, r#""op":"d""#), 5);
    assert_eq!(count(&records, r#""before":{"id":5,"n":null,"large":null}"#), 1);

    // None of these needs a snapshot.
    pipeline.wait_for_check();
    pipeline.sql("VACUUM FULL t, p");
    pipeline.wait_for_check();
    pipeline.sql(
        "ALTER TABLE t ALTER n SET NOT NULL; CREATE TABLE fresh (id int PRIMARY KEY);
        CREATE TABLE p2 PARTITION OF p FOR VALUES FROM (10) TO (20);
        INSERT INTO fresh VALUES (1); INSERT INTO p VALUES (11)",
    );
    pipeline.wait_for_check();
    pipeline
        .sql("INSERT INTO t VALUES (9, 9); INSERT INTO p VALUES (3); INSERT INTO fresh VALUES (2)");
    for table in ["t", "p", "fresh"] {
        assert_eq!(count(&pipeline.expect_copy(table), "incremental"), 0, "{table}");
    }

    for (table, change) in [
        ("t", "ALTER TABLE t ALTER n TYPE int USING n * 100"),
        ("t", "ALTER TABLE t ADD added int NOT NULL DEFAULT 7; ALTER TABLE t ALTER added DROP DEFAULT"),
        ("t", "ALTER TABLE t RENAME n TO renamed"),
        ("t", "TRUNCATE t; ALTER TABLE t SET UNLOGGED; INSERT INTO t SELECT i, i, NULL, 1 FROM generate_series(5, 8) i;
            ALTER TABLE t SET LOGGED"),
        (
            "t",
            "CREATE TABLE shadow (LIKE t INCLUDING ALL); INSERT INTO shadow SELECT * FROM t WHERE id > 6;
            DROP TABLE t; ALTER TABLE shadow RENAME TO t",
        ),
        (
            "p",
            "CREATE TABLE p3 (id int PRIMARY KEY); INSERT INTO p3 VALUES (21), (22), (23);
            ALTER TABLE p ATTACH PARTITION p3 FOR VALUES FROM (20) TO (30)",
        ),
        ("p", "TRUNCATE p1; INSERT INTO p VALUES (5)"),
        ("p", "ALTER TABLE p DETACH PARTITION p2"),
        (
            "p",
            "ALTER TABLE p DETACH PARTITION p3; DELETE FROM p3 WHERE id = 21;
            ALTER TABLE p ATTACH PARTITION p3 FOR VALUES FROM (20) TO (30)",
        ),
    ] {
        pipeline.sql(change);
        pipeline.expect_copy(table);
    }

    pipeline.wait_for_check();
    pipeline.configure("source", &format!("{tables},public.late"));
    pipeline.expect_copy("late");
    until(|| pipeline.get("source", "offsets"), |offsets| offsets.contains("late"));
    pipeline.platform.kill_worker();
    pipeline.sql("DROP TABLE p3, late");
    pipeline.platform.start_worker();
    pipeline.expect_copy("p");
    let records = pipeline.expect_rows("srv.public.late", "SELECT WHERE false");
    assert!(count(&records, r#""before":{"id":3}"#) > 0);
    let status = pipeline.get("source", "status");
    assert!(!status.contains("deletes") && !status.contains("snapshot"), "{status}");
}

#[test]
fn a_partition_that_comes_and_goes_between_two_commits_leaves_no_rows() {
    let Some(database) = Database::start() else { return };
    let mut pipeline = Pipeline::start(
        database,
        &["srv.public.p"],
        "CREATE TABLE p (id int PRIMARY KEY) PARTITION BY RANGE (id);
        CREATE TABLE p1 PARTITION OF p FOR VALUES FROM (0) TO (10); INSERT INTO p VALUES (1);
        CREATE TABLE p2 (id int PRIMARY KEY); INSERT INTO p2 VALUES (11), (12);
        CREATE PUBLICATION dbz_publication FOR TABLE p WITH (publish_via_partition_root)",
    );
    pipeline.configure("source", "table.include.list=public.p");
    pipeline.expect_copy("p");
    pipeline.sql("INSERT INTO p VALUES (2)");
    pipeline.expect_copy("p");
    let is_streaming = |offsets: &str| offsets.contains("lsn") && !offsets.contains("snapshot");
    until(|| pipeline.get("source", "offsets"), is_streaming);
    pipeline.platform.kill_worker();

    pipeline.platform.start_worker_with(&["offset.flush.interval.ms=600000"]);
    pipeline.sql("ALTER TABLE p ATTACH PARTITION p2 FOR VALUES FROM (10) TO (20)");
    pipeline.expect_copy("p");
    pipeline.platform.kill_worker();
    // The new row keeps the topic's records from before the attachment from matching.
    pipeline.sql("ALTER TABLE p DETACH PARTITION p2; INSERT INTO p VALUES (3)");
    pipeline.platform.start_worker();
    pipeline.expect_copy("p");
}

#[test]
fn topics_follow_renamed_labels_and_rewritten_keys() {
    let Some(database) = Database::start() else { return };
    let pipeline = Pipeline::start(
        database,
        &["srv.public.t", "srv.public.k", "srv.public.checks"],
        "CREATE TABLE checks (id int PRIMARY KEY, n int); INSERT INTO checks VALUES (1, 0);
        CREATE TYPE state AS ENUM ('new', 'paid'); CREATE DOMAIN phase AS state;
        CREATE TABLE t (id int PRIMARY KEY, phase phase); INSERT INTO t VALUES (1, 'new'), (2, 'paid'), (3, 'new');
        CREATE TABLE k (id state PRIMARY KEY); INSERT INTO k VALUES ('new'), ('paid')",
    );
    pipeline.configure("source", "key.converter.schemas.enable=true");
    pipeline.expect_copy("t");
    pipeline.sql("ALTER TYPE state ADD VALUE 'sent' BEFORE 'paid'");
    pipeline.wait_for_check();
    pipeline.wait_for_check();
    pipeline.sql("INSERT INTO t VALUES (4, 'sent')");
    assert_eq!(count(&pipeline.expect_copy("t"), "incremental"), 0);

    for change in [
        "ALTER TYPE state RENAME VALUE 'new' TO 'open'",
        "ALTER TABLE t ALTER id TYPE int USING id + 2",
        "ALTER TABLE t ALTER id TYPE bigint USING id * 2",
    ] {
        pipeline.sql(change);
        pipeline.expect_copy("t");
        pipeline.expect_copy("k");
    }

    // The key's schema lists the labels, so the row `paid` also has other key bytes.
    let records = pipeline.platform.read("srv.public.k", |all| count(all, r#""op":"d""#) == 2);
    assert_eq!(count(&records, r#""before":{"id":"new"}"#), 1);
    pipeline.platform.read("srv.public.k", |all| former_keys(all, "schema") == 1);
}

#[test]
fn widened_keys_keep_their_bytes() {
    let Some(database) = Database::start() else { return };
    let mut pipeline = Pipeline::start(
        database,
        &["srv.public.t", "srv.public.d"],
        "CREATE TABLE t (id serial PRIMARY KEY, n int); INSERT INTO t VALUES (1, 0), (2, 0), (3, 0);
        CREATE TABLE d (id int PRIMARY KEY); INSERT INTO d VALUES (1)",
    );
    pipeline.configure("source", "key.converter.schemas.enable=true");
    pipeline.expect_copy("t");
    until(
        || pipeline.get("source", "offsets"),
        |offsets| offsets.contains("key_widths") && !offsets.contains(r#"completed":false"#),
    );
    pipeline.platform.kill_worker();
    pipeline.sql(
        "ALTER TABLE t ALTER id TYPE bigint; INSERT INTO t VALUES (5000000000, 0);
        DELETE FROM t WHERE id = 2; UPDATE t SET n = 1",
    );
    pipeline.platform.start_worker();
    pipeline.platform.read("srv.public.t", |all| count(all, "incremental") >= 3);

    // The deletes for `t` would precede the snapshot of `d`.
    pipeline.sql("ALTER TABLE d ALTER id TYPE int USING id + 0, ALTER id SET DEFAULT 7");
    pipeline.platform.read("srv.public.d", |all| former_keys(all, "schema") == 1);
    pipeline.expect_copy("d");
    assert_eq!(count(&pipeline.expect_copy("t"), r#""op":"d""#), 1);

    pipeline.sql("TRUNCATE t");
    let records = pipeline.expect_rows("srv.public.t", "SELECT WHERE false");
    assert_eq!(count(&records, r#""before":{"id":5000000000"#), 1);
}

#[test]
fn a_topic_follows_a_key_that_is_renamed_and_renamed_back() {
    let Some(database) = Database::start() else { return };
    let tables = "CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 0), (2, 0)";
    let pipeline = Pipeline::start(database, &["srv.public.t"], tables);
    pipeline.configure("source", "");
    pipeline.expect_copy("t");
    pipeline.sql(
        "BEGIN; ALTER TABLE t RENAME id TO k; UPDATE t SET n = 1 WHERE k = 1;
        DELETE FROM t WHERE k = 2; ALTER TABLE t RENAME k TO id; COMMIT",
    );
    pipeline.expect_copy("t");
}

#[test]
fn copies_of_a_table_with_another_key_lose_only_the_rows_that_are_gone() {
    const TABLES: [&str; 4] = ["reused", "recreated", "rekeyed", "reduced"];
    let Some(database) = Database::start() else { return };
    let topics = TABLES.map(|table| format!("srv.public.{table}"));
    let pipeline =
        Pipeline::start(database, &topics.each_ref().map(String::as_str), "CREATE DATABASE copy");
    let copy = |sql: &str| pipeline.database.query("copy", sql);
    for table in TABLES {
        let create = format!("CREATE TABLE {table} (id int PRIMARY KEY, n int)");
        pipeline.sql(&format!("{create}; INSERT INTO {table} VALUES (1, 0), (2, 0)"));
        copy(&create);
    }
    let schemas = "key.converter.schemas.enable=true\nvalue.converter.schemas.enable=true";
    pipeline.configure("source", schemas);
    pipeline.configure_sink(&topics.join(","));
    let all_rows = TABLES.map(|table| format!("TABLE {table} ORDER BY 1")).join("; ");
    let expect_copies = || {
        let expected = pipeline.sql(&all_rows);
        until(|| copy(&all_rows), |rows| rows == expected);
    };
    expect_copies();

    let reuse = "ALTER TABLE reused RENAME id TO legacy_id; ALTER TABLE reused ADD id int;
        UPDATE reused SET id = legacy_id";
    let rekey = "ALTER TABLE rekeyed DROP CONSTRAINT rekeyed_pkey,
        ADD k int GENERATED BY DEFAULT AS IDENTITY PRIMARY KEY";
    copy("CREATE TABLE child (id int REFERENCES reused ON DELETE CASCADE)");
    copy("CREATE TABLE other_child (k int)");
    copy(&format!(
        "INSERT INTO child VALUES (1); {reuse}; {rekey}; INSERT INTO other_child VALUES (1);
        ALTER TABLE other_child ADD FOREIGN KEY (k) REFERENCES rekeyed ON DELETE CASCADE"
    ));
    let recreate = "DROP TABLE recreated; CREATE TABLE recreated (code text PRIMARY KEY)";
    copy("ALTER TABLE reduced DROP CONSTRAINT reduced_pkey, ADD PRIMARY KEY (id, n)");
    let reduce = "DROP TABLE reduced; CREATE TABLE reduced (id int, n int, PRIMARY KEY (id, n));
        INSERT INTO reduced VALUES (1, 0)";
    pipeline.sql(&format!("{reuse}; {rekey}; {recreate}; {reduce}"));
    let reasons = |all: &[ConsumerRecord]| ["rekeyed", "removed"].map(|one| former_keys(all, one));
    pipeline.platform.read(&topics[3], |all| reasons(all) == [1, 1]);
    for topic in [&topics[0], &topics[2]] {
        pipeline.platform.read(topic, |all| former_keys(all, "renamed") == 2);
    }
    pipeline.sql("UPDATE rekeyed SET n = 1");
    pipeline.sql("UPDATE reused SET n = 1");
    expect_copies();
    assert_eq!([copy("TABLE child"), copy("TABLE other_child")], ["1"; 2]);
}

#[test]
fn old_row_is_gone_only_if_neither_key_finds_it() {
    let Some(database) = Database::start() else { return };
    let topics = ["srv.public.narrowed", "srv.public.moved"];
    let pipeline = Pipeline::start(database, &topics, "CREATE DATABASE copy");
    let copy = |sql: &str| pipeline.database.query("copy", sql);
    let create = "CREATE TABLE narrowed (id int, n int, PRIMARY KEY (id, n));
        CREATE TABLE moved (id int PRIMARY KEY, n int)";
    copy(create);
    pipeline.sql(&format!(
        "{create}; INSERT INTO narrowed VALUES (1, 0); INSERT INTO moved VALUES (1, 2), (2, 1)"
    ));
    let schemas = "key.converter.schemas.enable=true\nvalue.converter.schemas.enable=true";
    pipeline.configure("source", schemas);
    pipeline.configure_sink(&topics.join(","));
    let expect_copies = || {
        let all_rows = "TABLE narrowed; TABLE moved ORDER BY 1";
        let expected = pipeline.sql(all_rows);
        until(|| copy(all_rows), |rows| rows == expected);
    };
    expect_copies();

    let narrow = "ALTER TABLE narrowed DROP CONSTRAINT narrowed_pkey, ADD PRIMARY KEY (id)";
    copy(&format!("{narrow}; ALTER TABLE moved DROP CONSTRAINT moved_pkey, ADD PRIMARY KEY (n)"));
    // The new key of the row that remains in `moved` has the value of the other row's former key.
    pipeline.sql(&format!(
        "{narrow}; UPDATE narrowed SET n = 5; DROP TABLE moved;
        CREATE TABLE moved (id int, n int PRIMARY KEY); INSERT INTO moved VALUES (2, 1)"
    ));
    let records = pipeline.platform.read(topics[0], |all| former_keys(all, "rekeyed") == 1);
    assert_eq!(former_keys(&records, "removed"), 0);
    expect_copies();
}

#[test]
fn copies_follow_renamed_and_retyped_keys_and_lose_no_live_row() {
    // Each table has a key type, a migration, and the header of the deletes of its six old keys.
    const TABLES: [(&str, &str, &str, &str); 9] = [
        ("renamed", "int", "RENAME id TO k", "renamed"),
        ("emptied", "int", "RENAME id TO k", "renamed"),
        ("moved", "int", "ALTER id TYPE text", "retyped"),
        ("texts", "int", "ALTER id TYPE text", "retyped"),
        ("numbers", "int", "ALTER id TYPE numeric", "retyped"),
        ("unscaled", "numeric(9, 2)", "ALTER id TYPE numeric", "retyped"),
        ("zoned", "timestamp", "ALTER id TYPE timestamptz", "retyped"),
        ("uuids", "int", "ALTER id TYPE uuid USING md5(id::text)::uuid", ""),
        ("hashes", "uuid", "ALTER id TYPE bigint USING hashtext(id::text)", ""),
    ];
    let Some(database) = Database::start() else { return };
    let topics = TABLES.map(|(table, ..)| format!("srv.public.{table}"));
    // The source creates the other topics, with three partitions.
    let single: Vec<&str> = topics[3..].iter().map(String::as_str).collect();
    let pipeline = Pipeline::start(database, &single, "CREATE DATABASE copy");
    let copy = |sql: &str| pipeline.database.query("copy", sql);
    copy(
        "CREATE TABLE deleted (name text); CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql
        AS 'BEGIN INSERT INTO deleted VALUES (TG_TABLE_NAME); RETURN NULL; END'",
    );
    for (table, kind, ..) in TABLES {
        let create = format!("CREATE TABLE {table} (id {kind} PRIMARY KEY, n int)");
        let id = match kind {
            "timestamp" => "date '2026-01-01' + i * interval '1.5 s'",
            "uuid" => "md5(i::text)::uuid",
            _ => "i",
        };
        pipeline.sql(&format!(
            "{create}; INSERT INTO {table} SELECT {id}, 0 FROM generate_series(1, 6) i"
        ));
        copy(&format!(
            "{create}; CREATE TRIGGER note AFTER DELETE ON {table} FOR EACH ROW EXECUTE FUNCTION note()"
        ));
    }
    let schemas = "key.converter.schemas.enable=true\nvalue.converter.schemas.enable=true";
    let creation =
        "topic.creation.default.partitions=3\ntopic.creation.default.replication.factor=1";
    pipeline.configure("source", &format!("{schemas}\n{creation}"));
    until(|| pipeline.sql(STREAMING_READERS), |readers| readers == "1");
    until(
        || pipeline.get("source", "topics"),
        |known| topics.iter().all(|one| known.contains(one)),
    );
    pipeline.configure_sink(&topics.join(","));
    let all_rows = TABLES.map(|(table, ..)| format!("TABLE {table} ORDER BY 1")).join("; ");
    let expect_copies = || {
        let expected = pipeline.sql(&all_rows);
        let rows = || format!("{}\n{}", copy(&all_rows), pipeline.get("sink", "status"));
        until(rows, |rows| rows.starts_with(&format!("{expected}\n{{")));
    };
    expect_copies();

    let migrations = TABLES.map(|(table, _, change, _)| format!("ALTER TABLE {table} {change}"));
    let migrations = format!("SET TIME ZONE 'UTC'; {}", migrations.join("; "));
    copy(&migrations);
    pipeline.sql(&format!("{migrations}; DELETE FROM renamed WHERE k = 2; TRUNCATE emptied"));
    for ((table, .., reason), topic) in TABLES.into_iter().zip(&topics) {
        let rows: usize = pipeline.sql(&format!("SELECT count(*) FROM {table}")).parse().unwrap();
        pipeline.platform.read(topic, |all| {
            let deletes = if reason.is_empty() {
                count(all, r#""op":"d""#)
            } else {
                former_keys(all, reason)
            };
            deletes == 6 && (table == "moved" || replay(all).len() == rows)
        });
        pipeline.sql(&format!("UPDATE {table} SET n = 1"));
    }
    expect_copies();
    let deleted = copy("SELECT name, count(*) FROM deleted GROUP BY 1 ORDER BY 1");
    assert_eq!(deleted, "emptied|6\nrenamed|1");
    let status = pipeline.get("source", "status");
    assert!(status.contains("srv.public.moved, some rows have moved"), "{status}");
    assert_eq!(status.matches("may get no deletes").count(), 1, "{status}");
}

#[test]
fn an_update_has_its_large_value_although_the_row_is_gone() {
    let Some(database) = Database::start() else { return };
    let pipeline = Pipeline::start(
        database,
        &["srv.public.t"],
        "CREATE TABLE t (id int PRIMARY KEY, n int, large text); ALTER TABLE t ALTER large SET STORAGE EXTERNAL;
        INSERT INTO t VALUES (0, 0, 'small')",
    );
    pipeline.configure("source", "");
    pipeline.expect_copy("t");
    pipeline.sql(
        "INSERT INTO t VALUES (1, 0, repeat('x', 5000)); UPDATE t SET n = 1 WHERE id = 1;
        UPDATE t SET id = 2 WHERE id = 1; DELETE FROM t",
    );
    let records = pipeline.platform.read("srv.public.t", |all| count(all, r#""op":"d""#) == 3);
    assert_eq!(count(&records, &"x".repeat(5000)), 3);
}

#[test]
fn an_excluded_staging_table_is_captured_once_it_is_swapped_in() {
    let Some(database) = Database::start() else { return };
    let pipeline = Pipeline::start(
        database,
        &["srv.public.live", "srv.public.checks"],
        "CREATE TABLE checks (id int PRIMARY KEY, n int); INSERT INTO checks VALUES (1, 0);
        CREATE TABLE live (id int PRIMARY KEY, n int); INSERT INTO live VALUES (1, 0), (2, 0);
        CREATE TABLE staging (LIKE live INCLUDING ALL); INSERT INTO staging VALUES (2, 1), (3, 1);
        CREATE TABLE vault (id int PRIMARY KEY, card text); INSERT INTO vault VALUES (1, 'secret')",
    );
    pipeline.configure("source", "table.exclude.list=public.staging,public.vault");
    pipeline.expect_copy("live");
    let rotate = "ALTER TABLE live RENAME TO old; ALTER TABLE staging RENAME TO live;
        ALTER TABLE old RENAME TO staging; UPDATE live SET n = n + 1";
    for change in [
        rotate,
        rotate,
        "DROP TABLE live",
        "ALTER TABLE staging ADD more int; INSERT INTO staging VALUES (4, 4, 4); ALTER TABLE staging RENAME TO live",
        "ALTER TABLE live RENAME n TO m; INSERT INTO live VALUES (5, 5, 5)",
    ] {
        pipeline.sql(change);
        pipeline.wait_for_check();
        if !change.starts_with("DROP") {
            pipeline.expect_copy("live");
        }
    }

    pipeline.sql(
        "DROP TABLE live; ALTER TABLE vault RENAME TO live; INSERT INTO live VALUES (2, 'secret')",
    );
    until(
        || pipeline.get("source", "status"),
        |status| status.contains("excluded table public.vault"),
    );
    pipeline.expect_rows("srv.public.live", "SELECT WHERE false");
    pipeline.wait_for_check();
    pipeline.sql(
        "DROP TABLE live; CREATE TABLE live (id int PRIMARY KEY); INSERT INTO live VALUES (9)",
    );
    assert_eq!(count(&pipeline.expect_copy("live"), "secret"), 0);
}

#[test]
fn deletes_spare_other_tables_in_a_shared_topic() {
    let Some(database) = Database::start() else { return };
    let cases = [
        ("events", "transforms=route"),
        ("schemas", "transforms=row,route\nkey.converter.schemas.enable=true"),
        (
            "headers",
            "transforms=row,route\ntransforms.row.add.headers=name,table\nkey.converter=StringConverter",
        ),
        ("keys", "transforms=logical,row"),
        // Nothing shows that no other cluster routes its rows to this topic.
        ("unknown", "transforms=row,route\ntable.include.list=public.a"),
    ];
    let pipeline = Pipeline::start(
        database,
        &cases.map(|(name, _)| name),
        "CREATE TABLE a (id int PRIMARY KEY); CREATE TABLE b (LIKE a INCLUDING ALL);
        CREATE TABLE c (LIKE a INCLUDING ALL); CREATE PUBLICATION dbz_publication FOR ALL TABLES;
        INSERT INTO a VALUES (1), (2); INSERT INTO b VALUES (3); INSERT INTO c VALUES (4)",
    );
    for (name, settings) in cases {
        let transforms = format!(
            "{UNWRAP}\ntransforms.route.type=org.apache.kafka.connect.transforms.RegexRouter
            transforms.route.regex=.*\ntransforms.route.replacement={name}
            transforms.logical.type=io.debezium.transforms.ByLogicalTableRouter
            transforms.logical.topic.regex=.*\ntransforms.logical.topic.replacement={name}"
        );
        pipeline.configure(name, &format!("topic.prefix={name}\n{transforms}\n{settings}"));
    }
    until(|| pipeline.sql(STREAMING_READERS), |readers| readers == cases.len().to_string());
    pipeline.sql("TRUNCATE a; INSERT INTO a VALUES (5); DROP TABLE c");
    for name in ["events", "schemas", "headers", "keys"] {
        pipeline.expect_rows(name, "TABLE a UNION TABLE b");
    }

    until(
        || pipeline.get("unknown", "status"),
        |status| status.contains("may belong to another table"),
    );
    pipeline.expect_rows("unknown", "SELECT unnest(ARRAY[1, 2, 5]) AS id");
}

#[test]
fn filters_and_masks_follow_partitions_and_renames() {
    let Some(database) = Database::start() else { return };
    let mut pipeline = Pipeline::start(
        database,
        &["srv.public.pay_1", "srv.public.pay_2"],
        "CREATE TABLE pay (id int PRIMARY KEY, card text, name text) PARTITION BY RANGE (id);
        CREATE TABLE pay_1 PARTITION OF pay FOR VALUES FROM (0) TO (10);
        INSERT INTO pay VALUES (1, 'secret', 'secret')",
    );
    let mistake = json(&pipeline.database.source("postgres", "column.exclude.list=pay_1.card"));
    let path = "/connector-plugins/PostgresConnector/config/validate";
    let (_, response) = pipeline.platform.worker().send("PUT", path, Some(&mistake));
    assert!(response.contains("public.pay_1.card would be published"), "{response}");

    let filters = "column.exclude.list=public.pay.card\ncolumn.mask.with.3.chars=public.pay.name";
    pipeline.configure("source", filters);
    pipeline.expect_rows("srv.public.pay_1", "SELECT 1 AS id, '***' AS name");
    until(|| pipeline.get("source", "offsets"), |offsets| offsets.contains("card"));
    pipeline.platform.kill_worker();
    pipeline.sql(
        "ALTER TABLE pay RENAME card TO interim; INSERT INTO pay VALUES (2, 'secret', 'secret');
        ALTER TABLE pay RENAME interim TO number; ALTER TABLE pay RENAME name TO holder;
        ALTER TABLE pay RENAME TO payments;
        CREATE TABLE pay_2 PARTITION OF payments FOR VALUES FROM (10) TO (20);
        INSERT INTO payments VALUES (3, 'secret', 'secret'), (11, 'secret', 'secret')",
    );
    pipeline.platform.start_worker();
    for table in ["pay_1", "pay_2"] {
        let rows = format!("SELECT id, '***' AS holder FROM {table}");
        let records = pipeline.expect_rows(&format!("srv.public.{table}"), &rows);
        assert_eq!(count(&records, "secret"), 0);
    }
    let status = pipeline.get("source", "status");
    assert!(!status.contains("warnings"), "{status}");
}

#[test]
fn excluded_tables_and_columns_stay_hidden_in_renamed_and_rebuilt_tables() {
    let Some(database) = Database::start() else { return };
    let pipeline = Pipeline::start(
        database,
        &["srv.public.u", "srv.public.u_new", "srv.public.checks"],
        "CREATE TABLE checks (id int PRIMARY KEY, n int); INSERT INTO checks VALUES (1, 0);
        CREATE TABLE vault (id int PRIMARY KEY); INSERT INTO vault VALUES (1);
        CREATE TABLE u (id int PRIMARY KEY, ssn text); INSERT INTO u VALUES (1, 'secret')",
    );
    pipeline.configure(
        "source",
        "table.exclude.list=public.vault,public.audit\ncolumn.exclude.list=public.u.ssn",
    );
    pipeline.expect_copy("checks");
    for change in [
        "ALTER TABLE vault RENAME TO old; INSERT INTO old VALUES (2); ALTER TABLE u RENAME ssn TO tax;
        CREATE TABLE audit (id int PRIMARY KEY) PARTITION BY HASH (id);
        CREATE TABLE part PARTITION OF audit FOR VALUES WITH (MODULUS 1, REMAINDER 0); INSERT INTO audit VALUES (1);
        CREATE TABLE u_new (LIKE u INCLUDING ALL); INSERT INTO u_new TABLE u",
        "ALTER TABLE audit DETACH PARTITION part; INSERT INTO part VALUES (2); DROP TABLE u, u_new",
        "CREATE TABLE u (id int PRIMARY KEY, tax text); INSERT INTO u VALUES (2, 'secret')",
    ] {
        pipeline.sql(change);
        pipeline.wait_for_check();
    }
    assert_eq!(count(&pipeline.expect_rows("srv.public.u", "SELECT id FROM u"), "secret"), 0);
    assert_eq!(count(&pipeline.expect_rows("srv.public.u_new", "SELECT WHERE false"), "secret"), 0);
    let topics = pipeline.get("source", "topics");
    assert!(!topics.contains("old") && !topics.contains("part"), "{topics}");
}

#[test]
fn old_keys_are_deleted_after_the_snapshot_and_live_rows_never() {
    let Some(database) = Database::start() else { return };
    let pipeline = Pipeline::start(
        database,
        &["srv.public.t", "srv.public.checks"],
        "CREATE TABLE checks (id int PRIMARY KEY, n int); INSERT INTO checks VALUES (1, 0);
        CREATE TABLE t (id int, day date PRIMARY KEY); INSERT INTO t VALUES (1, '2026-01-01')",
    );
    // Another shard has written this row, which the first snapshot must keep.
    let key = r#"{"schema":{"type":"struct","fields":[{"type":"int32","field":"id"}]},"payload":{"id":9}}"#;
    pipeline.platform.write("srv.public.checks", [(key, r#"{"id":9}"#)]);
    pipeline.configure("source", "status.update.interval.ms=20\nkey.converter.schemas.enable=true");
    let rows = |count: usize| pipeline.platform.read("srv.public.t", |all| all.len() >= count);
    rows(1);
    pipeline.sql("ALTER TABLE t ALTER day TYPE timestamp");
    rows(5);
    pipeline.sql("ALTER TABLE t DROP CONSTRAINT t_pkey, ADD PRIMARY KEY (id, day)");
    let is_row = |record: &ConsumerRecord| {
        record.value_str().is_some_and(|text| text.contains(r#""op":"r""#))
    };
    let are_rows: Vec<bool> = rows(8).iter().map(is_row).collect();
    assert_eq!(are_rows, [true, true, false, false, true, true, false, false]);

    // Some of these tables appear while the connector reads the catalogs.
    pipeline.sql(
        "DO $$ BEGIN FOR i IN 1..25 LOOP
            EXECUTE format('CREATE TABLE new%s (id int PRIMARY KEY); INSERT INTO new%s VALUES (1)', i, i);
            COMMIT; PERFORM pg_sleep(0.01);
        END LOOP; END $$",
    );
    pipeline.sql("ALTER TABLE checks ALTER n TYPE int USING 7");
    let records = pipeline.platform.read("srv.public.checks", |all| count(all, r#""n":7"#) > 0);
    assert!(replay(&records).contains(&r#"{"id":9}"#.to_owned()));
    assert_eq!(count(&records, r#""op":"d""#), 0);
    pipeline.sql("INSERT INTO checks VALUES (2, 8)");
    pipeline.platform.read("srv.public.checks", |all| count(all, r#""n":8"#) > 0);
    for number in 1..=25 {
        let records = pipeline.expect_copy(&format!("new{number}"));
        assert_eq!(count(&records, r#""op":"d""#), 0);
    }
}

#[test]
fn a_truncation_deletes_each_row_exactly_once_and_reports_the_rest() {
    const ROWS: usize = 3000;
    let Some(database) = Database::start() else { return };
    let node = Node::start_with(&[
        "group.min.session.timeout.ms=100",
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "allow.everyone.if.no.acl.found=true",
    ]);
    let directory = TempDir::new().expect("temp dir is created");
    let runtime = tokio::runtime::Runtime::new().expect("the runtime starts");
    let admin = runtime.block_on(async { node.admin() });
    let sql = |statements: &str| database.query("postgres", statements);
    sql("CREATE TABLE t (id int PRIMARY KEY); CREATE TABLE denied (LIKE t INCLUDING ALL);
        CREATE TABLE expired (LIKE t INCLUDING ALL);
        INSERT INTO denied VALUES (1); INSERT INTO expired VALUES (1), (2)");
    let start = |name: &str| {
        let settings = [
            "exactly.once.source.support=enabled",
            "session.timeout.ms=2000",
            "heartbeat.interval.ms=200",
        ];
        Worker::join(&node, directory.path(), name, &settings)
    };
    let worker = start("first");
    let source = json(&database.source("postgres", &format!("{SETTINGS}\ntombstones.on.delete=false\n{UNWRAP}\ntransforms=row\ntransforms.row.delete.tombstone.handling.mode=rewrite")));
    assert_eq!(worker.send("PUT", "/connectors/source/config", Some(&source)).0, 201);
    wait(|| (sql(STREAMING_READERS) == "1").then_some(()));
    sql(&format!(
        "INSERT INTO t SELECT generate_series(1, {ROWS}); TRUNCATE t; INSERT INTO t VALUES (0)"
    ));
    let events = || runtime.block_on(committed(&node, "srv.public.t"));
    wait(|| (events().len() >= ROWS).then_some(()));
    drop(worker);
    let worker = start("second");
    let events =
        wait(|| Some(events()).filter(|all| all.iter().any(|one| one.contains(r#""id":0"#))));
    let deletes = events.iter().filter(|event| event.contains(r#""__deleted":"true""#));
    assert_eq!(deletes.collect::<BTreeSet<_>>().len(), ROWS);
    assert_eq!(events.len(), 2 * ROWS + 1);

    let write_only = Acl {
        resource: ResourceType::Topic,
        name: "srv.public.denied".into(),
        pattern: PatternType::Literal,
        principal: "User:ANONYMOUS".into(),
        host: "*".into(),
        operation: AclOperation::Write,
        permission: AclPermission::Allow,
    };
    runtime.block_on(async {
        admin.create_acls(&[write_only]).await.expect("the server responds");
        let first = (TopicPartition::new("srv.public.expired", 0), 1);
        admin.delete_records(&[first]).await.expect("the server responds");
    });
    sql("TRUNCATE denied, expired");
    let status = until(
        || worker.send("GET", "/connectors/source/status", None).1,
        |status| {
            status.contains("may not read the topic") && status.contains("retention has removed")
        },
    );
    assert!(!status.contains("FAILED"), "{status}");
    worker.stop();
}
