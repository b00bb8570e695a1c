//! Tests that copies follow a table whose key gets other columns.

use ottla_client::{Consumer, ConsumerConfig, Error, Producer, ProducerConfig, ProducerRecord};
use tokio::runtime::Runtime;

use super::{Database, PASSWORD};
use crate::clients::stores::{Platform, STRING_CONVERTERS, until};
use crate::clients::{life, mysql};

const CONVERTERS: &str = "key.converter=JsonConverter\nvalue.converter=JsonConverter";
const FIXED_TABLES: &str = "auto.create=false\nauto.evolve=false";
/// Each table has the columns `id`, `tenant` and `n` at first. It then gets a migration, which gives it
/// the listed columns and key.
const MIGRATIONS: [(&str, &str, &str, &str); 8] = [
    (
        "widened",
        "ALTER TABLE $ DROP CONSTRAINT $_pkey, ADD PRIMARY KEY (tenant, id);
        INSERT INTO $ VALUES (1, 'A', 7), (2, 'b', 7); DELETE FROM $ WHERE id = 3",
        "id, tenant, n",
        "id,tenant",
    ),
    (
        "extended",
        "UPDATE $ SET n = 1; ALTER TABLE $ DROP CONSTRAINT $_pkey, ADD k uuid DEFAULT gen_random_uuid(),
        ADD PRIMARY KEY (k); DELETE FROM $ WHERE id = 3; INSERT INTO $ VALUES (1, 'b', 7)",
        "id, tenant, n, k",
        "k",
    ),
    (
        "emptied",
        "TRUNCATE $; ALTER TABLE $ DROP CONSTRAINT $_pkey, ADD PRIMARY KEY (n);
        INSERT INTO $ SELECT i / 2, 'b', i FROM generate_series(1, 9) i",
        "id, tenant, n",
        "n",
    ),
    (
        "recreated",
        "DROP TABLE $; CREATE TABLE $ (code text PRIMARY KEY, n int); INSERT INTO $ VALUES ('x', 1), ('y', 2)",
        "code, n",
        "code",
    ),
    (
        "moved",
        "DROP TABLE $; CREATE TABLE $ (id int, tenant text, n int, PRIMARY KEY (tenant, id));
        INSERT INTO $ VALUES (1, 'a', 1), (2, 'b', 2)",
        "id, tenant, n",
        "id,tenant",
    ),
    (
        "numbered",
        "DROP TABLE $; CREATE TABLE $ (id int, k int PRIMARY KEY); INSERT INTO $ VALUES (2, 1), (99, 2)",
        "id, k",
        "k",
    ),
    (
        "reduced",
        "UPDATE $ SET n = id; ALTER TABLE $ DROP id, ADD PRIMARY KEY (n); UPDATE $ SET tenant = 'b' WHERE n = 1",
        "tenant, n",
        "n",
    ),
    ("renamed", "ALTER TABLE $ RENAME id TO k; INSERT INTO $ VALUES (99, 'b', 7)", "k, tenant, n", "k"),
];

/// A source and the database of its copies.
struct Pipeline {
    platform: Platform,
    source: Database,
    /// `None` for the source's database `copy`.
    target: Option<mysql::Database>,
}

impl Pipeline {
    fn start(
        source: Database,
        target: Option<mysql::Database>,
        tables: &[&str],
        partitions: u32,
    ) -> Pipeline {
        source.query("postgres", "CREATE DATABASE copy");
        let pipeline = Pipeline { platform: Platform::start(&[]), source, target };
        for table in tables {
            pipeline.migrate(
                table,
                "CREATE TABLE $ (id int PRIMARY KEY, tenant text, n int);
                INSERT INTO $ SELECT i, 'a', 0 FROM generate_series(1, 12) i",
            );
        }
        let settings = format!(
            "{CONVERTERS}\nstatus.update.interval.ms=100\ntopic.creation.default.partitions={partitions}
            topic.creation.default.replication.factor=1"
        );
        pipeline.platform.configure("source", &pipeline.source.source("postgres", &settings));
        let topics = || pipeline.send("GET", "source/topics");
        until(topics, |known| tables.iter().all(|table| known.contains(&format!(".{table}\""))));
        pipeline
    }

    /// Runs statements in the source, in which `$` stands for a table.
    fn migrate(&self, table: &str, statements: &str) {
        self.source.query("postgres", &statements.replace('$', table));
    }

    fn copy(&self, sql: &str) -> Result<String, String> {
        if let Some(target) = &self.target {
            return target.try_sql(sql);
        }
        let output = self.source.try_query("copy", sql);
        let text = |bytes| String::from_utf8_lossy(bytes).trim().to_owned();
        if output.status.success() { Ok(text(&output.stdout)) } else { Err(text(&output.stderr)) }
    }

    fn configure_sink(&self, name: &str, tables: &[&str], settings: &str) {
        let login = match &self.target {
            Some(target) => {
                format!("{}\nconnection.user=mysqluser\nconnection.password=mysqlpw", target.url())
            }
            None => format!(
                "jdbc:postgresql:///copy?host={}\nconnection.user=admin\nconnection.password={PASSWORD}",
                self.source.directory.path().display()
            ),
        };
        let topics: Vec<_> = tables.iter().map(|table| format!("srv.public.{table}")).collect();
        let sink = life::sink(&format!("connection.url={login}"), &topics.join(","));
        self.platform.configure(name, &format!("{sink}\n{CONVERTERS}\n{settings}"));
    }

    fn send(&self, method: &str, path: &str) -> String {
        self.platform.worker().send(method, &format!("/connectors/{path}"), None).1
    }

    /// Makes the sink read its topics again.
    fn replay(&self) {
        self.send("PUT", "sink/stop");
        until(|| self.send("GET", "sink/status"), |status| status.contains(r#""tasks":[]"#));
        let response = self.send("DELETE", "sink/offsets");
        assert!(response.contains("reset"), "{response}");
        self.send("PUT", "sink/resume");
    }

    /// Waits until the source has deleted a former key, which follows its snapshot.
    fn wait_for_snapshot(&self, table: &str) {
        self.platform.read(&format!("srv.public.{table}"), |records| {
            records.iter().flat_map(|one| &one.headers).any(|one| one.key == "__ottla.former.key")
        });
    }

    fn expect_copy(&self, table: &str, columns: &str) {
        let query = format!("SELECT concat_ws(',', {columns}) FROM {table}");
        let sorted = |rows: String| {
            let mut rows: Vec<&str> = rows.lines().collect();
            rows.sort_unstable();
            format!("{table}: {}", rows.join(" "))
        };
        let expected = sorted(self.source.query("postgres", &query));
        let rows = || {
            let status = self.send("GET", "sink/status");
            assert!(!status.contains("FAILED"), "{status}");
            self.copy(&query).map_or_else(|error| error, sorted)
        };
        until(rows, |rows| rows == expected);
    }

    fn expect_key(&self, table: &str, key: &str) {
        let query = format!(
            "SELECT column_name FROM information_schema.table_constraints
            JOIN information_schema.key_column_usage USING (constraint_name, table_schema, table_name)
            WHERE table_name = '{table}' AND constraint_type = 'PRIMARY KEY' ORDER BY 1"
        );
        until(|| self.copy(&query).expect("the key is read").replace('\n', ","), |own| own == key);
    }

    /// Waits until the sink has committed all records of a table.
    fn wait_for_sink(&self, table: &str) {
        self.wait_for_offsets(table, |status| panic!("{status}"));
    }

    /// Runs the deletes that the sink's failures suggest, until it has committed all records.
    fn delete_duplicates_until_applied(&self, tables: &[&str]) {
        let repair = |status: &str| {
            let statement = statements_in(status);
            assert!(statement.starts_with("DELETE"), "{status}");
            self.copy(&statement).expect(&statement);
            self.send("POST", "sink/restart?includeTasks=true&onlyFailed=true");
        };
        tables.iter().for_each(|table| self.wait_for_offsets(table, repair));
    }

    fn wait_for_offsets(&self, table: &str, on_failure: impl Fn(&str)) {
        let runtime = Runtime::new().expect("the runtime starts");
        let lag = async || {
            let config = ConsumerConfig::new(&self.platform.node.address, Some("connect-sink"));
            let mut consumer = Consumer::new(config)?;
            let partitions = consumer.partitions_of(&format!("srv.public.{table}")).await?;
            let ends = consumer.end_offsets(&partitions).await?;
            let committed = consumer.committed(&partitions).await?;
            let applied: i64 = committed.into_iter().filter_map(|(_, one)| Some(one?.offset)).sum();
            Ok::<_, Error>(ends.into_iter().map(|(_, end)| end).sum::<i64>() - applied)
        };
        let state = || {
            let status = self.send("GET", "sink/status");
            if status.contains("FAILED") {
                on_failure(&status);
            }
            format!("{:?} for {table}: {status}", runtime.block_on(lag()))
        };
        until(state, |state| state.starts_with("Ok(0)"));
    }

    /// Waits until a sink fails, and returns the statements that it suggests.
    fn suggested_statements(&self, name: &str) -> String {
        let status = || self.send("GET", &format!("{name}/status"));
        statements_in(&until(status, |status| status.contains("FAILED")))
    }
}

fn statements_in(status: &str) -> String {
    let (_, hint) = status.split_once("after you run: ").expect(status);
    hint.split("\\n").next().expect("a line").replace("\\\"", "\"")
}

#[test]
fn created_tables_of_postgresql_follow_a_new_key() {
    let Some(source) = Database::start() else { return };
    created_tables_follow_a_new_key(source, None, 3);
}

#[test]
fn created_tables_of_mariadb_follow_a_new_key() {
    let (Some(source), Some(target)) = (Database::start(), mysql::Database::mariadb(&[])) else {
        return;
    };
    created_tables_follow_a_new_key(source, Some(target), 3);
}

#[test]
fn created_tables_follow_a_new_key_within_a_batch() {
    let (Some(source), Some(target)) = (Database::start(), mysql::Database::mariadb(&[])) else {
        return;
    };
    created_tables_follow_a_new_key(source, Some(target), 1);
}

#[test]
fn created_tables_of_mysql_follow_a_new_key() {
    let (Some(source), Some(target)) = (Database::start(), mysql::Database::mysql(&[])) else {
        return;
    };
    created_tables_follow_a_new_key(source, Some(target), 3);
}

fn created_tables_follow_a_new_key(
    source: Database,
    target: Option<mysql::Database>,
    partitions: u32,
) {
    let tables = MIGRATIONS.map(|(table, ..)| table);
    let mut pipeline = Pipeline::start(source, target, &tables, partitions);
    pipeline.configure_sink("sink", &tables, "tasks.max=2");
    tables.iter().for_each(|table| pipeline.expect_copy(table, "id, tenant, n"));
    let expect_copies = |pipeline: &Pipeline| {
        for (table, _, columns, key) in MIGRATIONS {
            pipeline.wait_for_sink(table);
            pipeline.expect_copy(table, columns);
            pipeline.expect_key(table, key);
        }
    };
    for (table, migration, ..) in MIGRATIONS {
        pipeline.migrate(table, migration);
    }
    for table in tables.iter().filter(|table| **table != "emptied") {
        pipeline.wait_for_snapshot(table);
    }
    expect_copies(&pipeline);

    // The records of both keys are one backlog, and meet tables that already have the new key.
    pipeline.replay();
    pipeline.delete_duplicates_until_applied(&["emptied"]);
    pipeline.platform.kill_worker();
    pipeline.platform.start_worker();
    pipeline.delete_duplicates_until_applied(&tables);
    // A restarted task notices a pending key at the table's next record.
    for (table, .., key) in MIGRATIONS {
        let column = key.split(',').next().expect("a key has a column");
        pipeline.migrate(table, &format!("UPDATE $ SET {column} = {column}"));
    }
    expect_copies(&pipeline);
}

#[test]
fn a_sink_keeps_the_keys_and_rows_of_others_in_postgresql() {
    let Some(source) = Database::start() else { return };
    keys_and_rows_of_others_are_kept(source, None);
}

#[test]
fn a_sink_keeps_the_keys_and_rows_of_others_in_mariadb() {
    let (Some(source), Some(target)) = (Database::start(), mysql::Database::mariadb(&[])) else {
        return;
    };
    keys_and_rows_of_others_are_kept(source, Some(target));
}

fn keys_and_rows_of_others_are_kept(source: Database, target: Option<mysql::Database>) {
    let pipeline = Pipeline::start(source, target, &["t", "other"], 1);
    for (table, key) in [("keyed", "id int, own"), ("named", "own")] {
        let create = format!("CREATE TABLE {table} ({key} int PRIMARY KEY, tenant text, n int)");
        pipeline.copy(&create).expect("the table is created");
        pipeline.configure_sink(table, &["t"], &format!("table.name.format={table}"));
        assert!(pipeline.suggested_statements(table).contains("ALTER TABLE"));
        pipeline.expect_key(table, "own");
    }

    pipeline.configure_sink("sink", &["t"], "");
    pipeline.migrate("t", "ALTER TABLE $ DROP CONSTRAINT $_pkey, ADD PRIMARY KEY (tenant, id)");
    pipeline.wait_for_snapshot("t");
    pipeline.wait_for_sink("t");
    pipeline.configure_sink("second", &["other"], "table.name.format=t");
    assert!(pipeline.suggested_statements("second").contains("ALTER TABLE"));
    pipeline.expect_key("t", "id,tenant");
}

#[test]
fn a_replay_deletes_no_row_of_another_writer() {
    let Some(source) = Database::start() else { return };
    let pipeline = Pipeline::start(source, None, &["t"], 1);
    pipeline.configure_sink("sink", &["t"], "");
    pipeline.migrate("t", "ALTER TABLE $ DROP CONSTRAINT $_pkey, ADD PRIMARY KEY (tenant, id)");
    pipeline.wait_for_snapshot("t");
    pipeline.wait_for_sink("t");
    pipeline.copy("INSERT INTO t (id, tenant) VALUES (1, 'b')").expect("the row is inserted");
    pipeline.replay();
    assert!(pipeline.suggested_statements("sink").starts_with("DELETE"));
    assert_eq!(pipeline.copy("SELECT count(*) FROM t").as_deref(), Ok("13"));
}

#[test]
fn a_partitioned_table_of_mariadb_keeps_its_longer_key() {
    let (Some(source), Some(target)) = (Database::start(), mysql::Database::mariadb(&[])) else {
        return;
    };
    let pipeline = Pipeline::start(source, Some(target), &["t"], 1);
    let create = "CREATE TABLE t (id int, tenant text, n int, PRIMARY KEY (id, n))
        PARTITION BY HASH (n) PARTITIONS 2";
    pipeline.copy(create).expect("the table is created");
    pipeline.configure_sink("sink", &["t"], "");
    pipeline.migrate("t", "UPDATE $ SET tenant = 'b'; DELETE FROM $ WHERE id = 3");
    pipeline.expect_copy("t", "id, tenant, n");
    until(|| pipeline.send("GET", "sink/status"), |status| status.contains("partitioned table"));
}

#[test]
fn a_sink_that_may_not_alter_a_table_of_postgresql_names_the_statements() {
    let Some(source) = Database::start() else { return };
    statements_are_named(source, None, "serial");
}

#[test]
fn a_sink_that_may_not_alter_a_table_of_mariadb_names_the_statements() {
    let (Some(source), Some(target)) = (Database::start(), mysql::Database::mariadb(&[])) else {
        return;
    };
    statements_are_named(source, Some(target), "int AUTO_INCREMENT");
}

fn statements_are_named(source: Database, target: Option<mysql::Database>, generated: &str) {
    let pipeline = Pipeline::start(source, target, &["extended", "other"], 1);
    let columns = "id int, tenant text, n int";
    let created = pipeline.copy(&format!(
        "CREATE TABLE extended ({columns}, PRIMARY KEY (id));
        CREATE TABLE other (own {generated} PRIMARY KEY, {columns}, UNIQUE (id));
        CREATE TABLE unindexed (own {generated} PRIMARY KEY, {columns})"
    ));
    created.expect("the tables are created");
    pipeline.configure_sink("sink", &["other"], "");
    pipeline.expect_copy("other", "id, tenant, n");
    pipeline.expect_key("other", "own");
    pipeline.configure_sink("unindexed", &["other"], "table.name.format=unindexed");
    assert!(pipeline.suggested_statements("unindexed").contains("ADD UNIQUE"));
    assert_eq!(pipeline.copy("SELECT count(*) FROM unindexed").as_deref(), Ok("0"));

    let (table, migration, columns, _) = MIGRATIONS[1];
    pipeline.migrate(table, migration);
    pipeline.wait_for_snapshot(table);
    pipeline.configure_sink("shared", &[table, "other"], "table.name.format=shared");
    assert!(pipeline.suggested_statements("shared").contains("ALTER TABLE"));
    pipeline.expect_key("shared", "id");

    // The records of both keys are in one batch.
    pipeline.configure_sink("sink", &[table], FIXED_TABLES);
    let statements = pipeline.suggested_statements("sink");
    pipeline.copy(&statements).expect(&statements);
    pipeline.send("POST", "sink/tasks/0/restart");
    until(|| pipeline.send("GET", "sink/status"), |status| !status.contains("FAILED"));
    pipeline.expect_copy(table, columns);
}

#[test]
fn a_lagging_sink_applies_the_records_of_a_former_key_first() {
    let Some(source) = Database::start() else { return };
    let tables = ["running", "restarted", "returned"];
    let mut pipeline = Pipeline::start(source, None, &tables, 3);
    for table in tables {
        let create = "(id int UNIQUE, tenant text, n int, UNIQUE (tenant, id))";
        pipeline.copy(&format!("CREATE TABLE {table} {create}")).expect("the table is created");
    }
    let rekey = "ALTER TABLE $ DROP CONSTRAINT $_pkey, ADD PRIMARY KEY (tenant, id)";
    let reload = "INSERT INTO $ SELECT i, 'a', 1 FROM generate_series(1, 12) i";
    let wait_for_records = |pipeline: &Pipeline, table: &str, count: usize| {
        pipeline.platform.read(&format!("srv.public.{table}"), |all| all.len() >= count);
    };
    pipeline.migrate("restarted", "TRUNCATE $");
    pipeline.migrate("running", &format!("TRUNCATE $; {rekey}; {reload}"));
    pipeline.migrate(
        "returned",
        "DROP TABLE $; CREATE TABLE $ (id int, tenant text, n int, PRIMARY KEY (tenant, id));
        INSERT INTO $ VALUES (99, 'a', 0)",
    );
    pipeline.wait_for_snapshot("returned");
    // The restarted source must not repeat the snapshots, and with them their barriers.
    pipeline.migrate("running", "UPDATE $ SET n = 2");
    wait_for_records(&pipeline, "running", 60);
    until(|| pipeline.send("GET", "source/offsets"), |offsets| !offsets.contains("incremental"));
    pipeline.platform.kill_worker();
    pipeline.migrate("restarted", &format!("{rekey}; {reload}"));
    pipeline.migrate("returned", reload);
    pipeline.platform.start_worker();
    // Each table has had twelve rows, their deletes with tombstones, and twelve new rows.
    tables.iter().for_each(|table| wait_for_records(&pipeline, table, 48));

    pipeline.configure_sink("sink", &tables, FIXED_TABLES);
    for table in tables {
        pipeline.wait_for_sink(table);
        pipeline.expect_copy(table, "id, tenant, n");
    }
}

#[test]
fn a_barrier_waits_for_records_but_not_for_transaction_markers() {
    let platform = Platform::start(&[]);
    let runtime = Runtime::new().expect("the runtime starts");
    let directory = tempfile::TempDir::new().expect("temp dir is created");
    let file = directory.path().join("lines");
    let record = |partition, value: &str| ProducerRecord {
        partition: Some(partition),
        ..ProducerRecord::new("t", value.to_owned())
    };
    let (producer, topic_id) = runtime.block_on(async {
        platform.node.create("t", 2).await;
        let mut config = ProducerConfig::new(&platform.node.address);
        config.transactional_id = Some("t".to_owned());
        let producer = Producer::new(config).expect("the config is valid");
        producer.init_transactions().await.expect("the producer is initialized");
        producer.begin_transaction().expect("a transaction begins");
        drop(producer.send(record(1, "old")).await.expect("the record is queued"));
        producer.flush().await;
        let topic_id = producer.cluster().metadata().topic_id("t");
        (producer, topic_id)
    });
    let barrier = format!("{topic_id} 0 0,2");
    platform.send([record(0, "new").with_header("__ottla.key.barrier", barrier)]);
    let sink = format!("connector.class=FileStreamSink\ntopics=t\nfile={}", file.display());
    platform.configure("sink", &format!("{sink}\n{STRING_CONVERTERS}\ntasks.max=2"));
    let status = || platform.worker().send("GET", "/connectors/sink/status", None).1;
    until(status, |status| status.contains("records of t with a new key are waiting"));

    runtime.block_on(producer.commit_transaction()).expect("the transaction is committed");
    until(|| std::fs::read_to_string(&file).unwrap_or_default(), |lines| lines == "old\nnew\n");
    until(status, |status| !status.contains("are waiting"));
}
