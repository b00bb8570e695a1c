//! Tests the PostgreSQL source and sink. Each test runs its own server on a Unix socket.

mod checks;
mod copies;
mod documented;
mod exactly_once;
mod health;
mod key_changes;
mod life;
mod queries;
mod recovery;
mod schemas;
mod signals;
mod to_mysql;
mod unlogged;

use std::fs::Permissions;
use std::os::unix::fs::{PermissionsExt as _, chown};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::time::{Duration, Instant};

use ottla_client::{Consumer, ConsumerConfig, ConsumerRecord};
use ottla_connect::api::json::Json;
use tempfile::TempDir;

use crate::clients::connect::{Worker, wait};
use crate::clients::node::Node;
use crate::harness::address::free_port;
use crate::harness::child::{ChildProcess, Signal};

const PASSWORD: &str = "very secret";
const GOLDEN: &str = "../../tests/golden/connect/postgres";
const FIXTURES: &str = "../security/fixtures";
/// The timeout when waiting for records.
const WAIT_TIMEOUT: Duration = Duration::from_secs(30);

/// A server in a temporary directory.
struct Database {
    directory: TempDir,
    programs: PathBuf,
    /// The user and group that the server runs as, since it cannot run as root.
    owner: (u32, u32),
    /// The port of the Unix socket and, after [`Database::encrypt`], of the loopback listener.
    port: u16,
    /// Settings in addition to the common ones.
    settings: Vec<String>,
    process: Option<ChildProcess>,
}

fn number(program: &str, arguments: &[&str]) -> Option<u32> {
    let output = Command::new(program).args(arguments).output().ok()?;
    String::from_utf8(output.stdout).ok()?.trim().parse().ok()
}

impl Database {
    /// Starts a server, or returns `None` if PostgreSQL is not installed. `OTTLA_TEST_POSTGRES`
    /// overrides the directory of its programs.
    fn start() -> Option<Database> {
        let versions = std::fs::read_dir("/usr/lib/postgresql").into_iter().flatten();
        let installed = versions.filter_map(|version| Some(version.ok()?.path().join("bin")));
        let chosen = std::env::var_os("OTTLA_TEST_POSTGRES").map(PathBuf::from);
        Database::start_from(chosen.into_iter().chain(installed), "apt-get install postgresql")
    }

    /// Starts PostgreSQL 18, whose programs are in `OTTLA_TEST_POSTGRES_18` or in Debian's directory.
    fn start_version_18() -> Option<Database> {
        let chosen = std::env::var_os("OTTLA_TEST_POSTGRES_18").map(PathBuf::from);
        let directories = chosen.into_iter().chain(["/usr/lib/postgresql/18/bin".into()]);
        Database::start_from(
            directories,
            "set OTTLA_TEST_POSTGRES_18 to the programs of version 18",
        )
    }

    fn start_from(mut directories: impl Iterator<Item = PathBuf>, hint: &str) -> Option<Database> {
        let Some(programs) = directories.find(|directory| directory.join("initdb").exists()) else {
            eprintln!("skipped: PostgreSQL is not installed ({hint})");
            return None;
        };
        let directory = TempDir::new().expect("temp dir is created");
        let own = (number("id", &["-u"])?, number("id", &["-g"])?);
        let owner = match own {
            (0, _) => (number("id", &["-u", "postgres"])?, number("id", &["-g", "postgres"])?),
            own => own,
        };
        chown(directory.path(), Some(owner.0), Some(owner.1)).expect("the change succeeds");
        let secret = directory.path().join("password");
        std::fs::write(&secret, PASSWORD).expect("the write succeeds");
        let port = 5432;
        let settings = Vec::new();
        let mut database = Database { directory, programs, owner, port, settings, process: None };
        let data = database.directory.path().join("data");
        let mut create = database.program("initdb");
        create.arg("-D").arg(data).args(["-U", "admin", "-A", "scram-sha-256", "--no-sync"]);
        create.args(["-E", "UTF8", "--locale=C", "--pwfile"]).arg(secret);
        let created = create.output().expect("initdb runs");
        assert!(created.status.success(), "{created:?}");
        database.resume();
        Some(database)
    }

    fn program(&self, name: &str) -> Command {
        let mut command = Command::new(self.programs.join(name));
        command.stdin(Stdio::null()).current_dir(self.directory.path());
        if number("id", &["-u"]) == Some(0) {
            command.gid(self.owner.1).uid(self.owner.0);
        }
        command
    }

    /// Restarts the server.
    fn resume(&mut self) {
        let mut server = self.program("postgres");
        server.arg("-D").arg(self.directory.path().join("data"));
        server.arg("-k").arg(self.directory.path());
        for setting in [
            "listen_addresses=",
            "wal_level=logical",
            "fsync=off",
            "max_connections=60",
            "shared_buffers=16MB",
            "log_min_messages=fatal",
        ] {
            server.args(["-c", setting]);
        }
        server.args(["-c", &format!("port={}", self.port)]);
        server.args(self.settings.iter().flat_map(|setting| ["-c", setting]));
        self.process = Some(ChildProcess::spawn(&mut server).expect("the server starts"));
        wait(|| self.try_query("postgres", "SELECT 1").status.success().then_some(()));
    }

    /// Makes the server also listen on the loopback address, for TLS connections only.
    fn encrypt(&mut self) {
        self.crash();
        let data = self.directory.path().join("data");
        let path = |name: &str| data.join(name);
        for file in ["chain.pem", "key.pem"] {
            std::fs::copy(Path::new(FIXTURES).join(file), path(file)).expect("copied");
            std::fs::set_permissions(path(file), Permissions::from_mode(0o600))
                .expect("the change succeeds");
            chown(path(file), Some(self.owner.0), Some(self.owner.1)).expect("the change succeeds");
        }
        let rules = std::fs::read_to_string(path("pg_hba.conf")).expect("rules");
        let rules = format!("hostnossl all all all reject\n{rules}");
        std::fs::write(path("pg_hba.conf"), rules).expect("the write succeeds");
        self.port = free_port();
        let settings = [
            "listen_addresses=127.0.0.1",
            "ssl=on",
            "ssl_cert_file=chain.pem",
            "ssl_key_file=key.pem",
        ];
        self.settings.extend(settings.map(str::to_owned));
        self.resume();
    }

    /// Stops the server immediately, without notifying its clients.
    fn crash(&mut self) {
        if let Some(mut process) = self.process.take() {
            process.stop_with(Signal::QUIT, WAIT_TIMEOUT).expect("the server exits");
        }
    }

    fn psql(&self, database: &str) -> Command {
        let mut psql = Command::new(self.programs.join("psql"));
        psql.arg("-h").arg(self.directory.path()).args(["-U", "admin", "-d", database, "-qAt"]);
        psql.args(["-p", &self.port.to_string()]);
        psql.args(["-v", "ON_ERROR_STOP=1"]).env("PGPASSWORD", PASSWORD).stdin(Stdio::null());
        psql
    }

    fn try_query(&self, database: &str, sql: &str) -> Output {
        self.psql(database).args(["-c", sql]).output().expect("psql runs")
    }

    fn query(&self, database: &str, sql: &str) -> String {
        let output = self.try_query(database, sql);
        assert!(output.status.success(), "{sql}: {output:?}");
        String::from_utf8(output.stdout).expect("valid text").trim().to_owned()
    }

    /// Runs a SQL file from the golden directory.
    fn run(&self, database: &str, file: &str) {
        let output = self
            .psql(database)
            .arg("-f")
            .arg(Path::new(GOLDEN).join(file))
            .output()
            .expect("psql runs");
        assert!(output.status.success(), "{file}: {output:?}");
    }

    /// Returns the source connector settings for `database`.
    fn source(&self, database: &str, extra: &str) -> String {
        format!(
            "name=source\nconnector.class=io.debezium.connector.postgresql.PostgresConnector\n\
             database.hostname={}\ndatabase.user=admin\ndatabase.password={PASSWORD}\n\
             database.dbname={database}\ntopic.prefix=srv\nretriable.restart.connector.wait.ms=1000\n{extra}\n",
            self.directory.path().display()
        )
    }
}

impl Drop for Database {
    fn drop(&mut self) {
        if let Some(process) = &mut self.process {
            // SIGKILL would leave the server's shared memory behind.
            let _ = process.stop_with(Signal::QUIT, WAIT_TIMEOUT);
        }
    }
}

/// Converts configuration lines to a JSON request body.
fn json(lines: &str) -> String {
    let members = lines.lines().filter_map(|line| line.split_once('='));
    Json::object(members.map(|(key, value)| (key, value.into()))).to_string()
}

/// Reads all of the source's topics until there are `count` records in total.
async fn read(consumer: &mut Consumer, records: &mut Vec<ConsumerRecord>, count: usize) {
    let started_at = Instant::now();
    while records.len() < count {
        let topics: Vec<String> = records
            .iter()
            .map(|record| format!("{} {:?}", record.topic, record.key_str()))
            .collect();
        assert!(
            started_at.elapsed() < WAIT_TIMEOUT,
            "{} of {count} records: {topics:#?}",
            records.len()
        );
        records.extend(consumer.poll(Duration::from_millis(200)).await.expect("the poll succeeds"));
    }
}

fn events(node: &Node) -> Consumer {
    let config = ConsumerConfig::from_pairs([
        ("bootstrap.servers", node.address.as_str()),
        ("group.id", "test"),
        ("auto.offset.reset", "earliest"),
        ("metadata.max.age.ms", "200"),
    ]);
    let mut consumer = Consumer::new(config.expect("the config is valid")).expect("an address");
    consumer.subscribe_matching(|topic: &str| topic.starts_with("srv.")).expect("subscribed");
    consumer
}

/// Removes values that vary between runs, and sorts object members.
fn comparable(json: &Json) -> Json {
    const VOLATILE: [&str; 8] =
        ["ts_ms", "ts_us", "ts_ns", "txId", "lsn", "sequence", "version", "db"];
    match json {
        Json::Object(members) => {
            let is_source = members.iter().any(|(name, _)| name == "sequence");
            let is_event = members.iter().any(|(name, _)| name == "op");
            let mut members: Vec<(String, Json)> = members
                .iter()
                .filter(|(name, _)| !(is_source || is_event) || !VOLATILE.contains(&name.as_str()))
                .map(|(name, value)| (name.clone(), comparable(value)))
                .collect();
            members.sort_by(|left, right| left.0.cmp(&right.0));
            Json::Object(members)
        }
        Json::Array(items) => Json::Array(items.iter().map(comparable).collect()),
        other => other.clone(),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn events_match_debezium() {
    let Some(database) = Database::start() else { return };
    let node = Node::start();
    let directory = TempDir::new().expect("temp dir is created");
    database.query("postgres", "CREATE DATABASE golden");
    database.run("golden", "tables.sql");
    // A periodic check would add a snapshot for the new column, which Debezium does not take.
    let settings = "status.update.interval.ms=600000\nvalue.converter=JsonConverter\n\
                    value.converter.replace.null.with.default=true";
    let source = database.source("golden", settings);
    let worker = Worker::start(&node, directory.path(), &[], &[&source]);
    let golden =
        std::fs::read_to_string(Path::new(GOLDEN).join("events.jsonl")).expect("the golden events");
    let expected: Vec<Json> =
        golden.lines().map(|line| Json::parse(line.as_bytes()).expect("valid JSON")).collect();
    let stage = |name: &str| {
        let is_in = |event: &&Json| event.get("stage").and_then(Json::as_str) == Some(name);
        expected.iter().filter(is_in).count()
    };
    let mut consumer = events(&node);
    let mut records = Vec::new();
    let mut count = 0;
    for name in ["tables", "changes", "later", "last"] {
        if name != "tables" {
            database.run("golden", &format!("{name}.sql"));
        }
        count += stage(name);
        read(&mut consumer, &mut records, count).await;
    }
    worker.stop();
    let mut differences = Vec::new();
    let mut seen = std::collections::BTreeMap::new();
    for event in &expected {
        let topic = event.get("topic").and_then(Json::as_str).expect("a topic");
        let index = seen.entry(topic).or_insert(0);
        let ours = records.iter().filter(|record| &*record.topic == topic).nth(*index);
        *index += 1;
        for (part, ours) in [
            ("key", ours.and_then(|record| record.key.as_ref())),
            ("value", ours.and_then(|record| record.value.as_ref())),
        ] {
            let theirs = event.get(part).cloned().unwrap_or(Json::Null);
            let mut ours = ours.map_or(Json::Null, |bytes| Json::parse(bytes).expect("valid JSON"));
            // The golden file includes each schema only with its first event.
            if let Json::Object(members) = &mut ours
                && theirs.get("schema").is_none()
            {
                members.retain(|(name, _)| name != "schema");
            }
            compare(
                &format!("{topic} {index} {part}"),
                &comparable(&ours),
                &comparable(&theirs),
                &mut differences,
            );
        }
    }
    assert!(differences.is_empty(), "{}", differences.join("\n"));
    assert_eq!(records.len(), expected.len());
}

/// Intentional differences and their reasons.
const DIFFERENT: [(&str, &str); 2] = [
    ("types 5 value.payload.after.nm", "Debezium loses values of the type name in changes"),
    (
        "large 2 value.payload.after.t",
        "Debezium replaces an unchanged large value with a placeholder",
    ),
];

/// Records the paths at which two values differ.
fn compare(path: &str, ours: &Json, theirs: &Json, differences: &mut Vec<String>) {
    match (ours, theirs) {
        (Json::Object(left), Json::Object(right)) if left.len() == right.len() => {
            for ((name, ours), (other, theirs)) in left.iter().zip(right) {
                if name == other {
                    compare(&format!("{path}.{name}"), ours, theirs, differences);
                } else {
                    differences.push(format!("{path}: member {name}, theirs {other}"));
                }
            }
        }
        (Json::Array(left), Json::Array(right)) if left.len() == right.len() => {
            for (index, (ours, theirs)) in left.iter().zip(right).enumerate() {
                compare(&format!("{path}[{index}]"), ours, theirs, differences);
            }
        }
        _ if ours == theirs => {}
        _ if DIFFERENT.iter().any(|(known, _)| path.ends_with(known)) => {}
        _ => differences.push(format!("{path}\n  ours   {ours}\n  theirs {theirs}")),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tables_are_copied_while_servers_and_workers_crash() {
    let Some(mut database) = Database::start() else { return };
    let node = Node::start();
    let directory = TempDir::new().expect("temp dir is created");
    database.query("postgres", "CREATE DATABASE copy");
    database.query("postgres", "CREATE TABLE a (id int PRIMARY KEY, v text, n numeric(9,2))");
    let insert = |from: i32| {
        format!(
            "INSERT INTO a SELECT i, 'v' || i, i / 4.0 FROM generate_series({from}, {}) i",
            from + 999
        )
    };
    database.query("postgres", &insert(0));
    let source = database.source(
        "postgres",
        "transforms=row\ntransforms.row.type=ExtractField$Value\ntransforms.row.field=after",
    );
    let sink = format!(
        "name=sink\nconnector.class=JdbcSink\ntopics=srv.public.a\ntable.name.format=copied\n\
         connection.url=jdbc:postgresql:///copy?host={}\nconnection.user=admin\nconnection.password={PASSWORD}\n\
         insert.mode=upsert\npk.mode=record_key\ndelete.enabled=true\nauto.create=true\nauto.evolve=true\n\
         retry.backoff.ms=200\nconsumer.override.session.timeout.ms=6000\nconsumer.override.heartbeat.interval.ms=500\n",
        database.directory.path().display()
    );
    let worker = Worker::start(&node, directory.path(), &[], &[&source, &sink]);
    let state = |database: &Database| {
        let table = |database: &Database, name: &str, table: &str| {
            let sql = format!(
                "SELECT count(*), sum(hashtext(t::text)::bigint) FROM (SELECT id, v, n FROM {table}) t"
            );
            let output = database.try_query(name, &sql);
            String::from_utf8(output.stdout).expect("valid text")
        };
        (table(database, "postgres", "a"), table(database, "copy", "copied"))
    };
    let is_equal = |database: &Database| {
        wait(|| {
            let (original, copy) = state(database);
            (original == copy).then_some(())
        });
    };
    is_equal(&database);

    // Unread changes in the log of a killed server are not lost.
    database.query("postgres", &insert(1000));
    database.crash();
    database.resume();
    database
        .query("postgres", "UPDATE a SET v = 'x' WHERE id % 3 = 0; DELETE FROM a WHERE id % 5 = 0");
    is_equal(&database);

    // Changes made while no worker was running are not lost either, and new columns are propagated.
    drop(worker);
    database.query("postgres", &insert(3000));
    database.query("postgres", "UPDATE a SET id = -id WHERE id % 7 = 0; ALTER TABLE a ADD COLUMN more int; UPDATE a SET more = 1 WHERE id < 10");
    let worker = Worker::start(&node, directory.path(), &[], &[&source, &sink]);
    is_equal(&database);
    wait(|| {
        let sum = |name, table| {
            database.try_query(name, &format!("SELECT sum(more) FROM {table}")).stdout
        };
        (sum("postgres", "a") == sum("copy", "copied")).then_some(())
    });

    // A dropped slot is reported, because changes have been lost.
    worker.stop();
    wait(|| {
        let sql = "SELECT pg_drop_replication_slot('debezium')";
        database.try_query("postgres", sql).status.success().then_some(())
    });
    let worker = Worker::start(&node, directory.path(), &[], &[&source]);
    let status = worker.wait_for_states("source", "RUNNING,FAILED");
    assert!(status.contains("the replication slot debezium is gone"), "{status}");
    assert!(status.contains("snapshot.mode=when_needed"), "{status}");
    assert!(!status.contains(PASSWORD), "{status}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn queried_rows_arrive_exactly_once_while_database_and_worker_restart() {
    let Some(mut database) = Database::start() else { return };
    let node = Node::start();
    let directory = TempDir::new().expect("temp dir is created");
    database.query(
        "postgres",
        "CREATE TABLE b (id int PRIMARY KEY, v text, at timestamp DEFAULT now())",
    );
    let insert = |database: &Database, from: i32| {
        let to = from + 99;
        let rows = format!("SELECT i, 'v' || i FROM generate_series({from}, {to}) i");
        database.query("postgres", &format!("INSERT INTO b (id, v) {rows}"));
    };
    let source = |mode: &str| {
        format!(
            "name={mode}\nconnector.class=JdbcSource\nconnection.url=jdbc:postgresql:///postgres?host={}\n\
             connection.user=admin\nconnection.password={PASSWORD}\nmode={mode}\nincrementing.column.name=id\n\
             timestamp.column.name=at\ntable.whitelist=b\ntopic.prefix=srv.{}.\npoll.interval.ms=100\n\
             batch.max.rows=30\nvalue.converter=JsonConverter\nvalue.converter.schemas.enable=false\n",
            database.directory.path().display(),
            mode.replace('+', ".")
        )
    };
    let sources = [source("incrementing"), source("timestamp+incrementing")];
    let sources = [sources[0].as_str(), &sources[1]];
    insert(&database, 1);
    let worker = Worker::start(&node, directory.path(), &[], &sources);
    let mut consumer = events(&node);
    let mut records = Vec::new();
    read(&mut consumer, &mut records, 200).await;
    database.crash();
    database.resume();
    insert(&database, 101);
    read(&mut consumer, &mut records, 400).await;
    worker.stop();
    insert(&database, 201);
    let worker = Worker::start(&node, directory.path(), &[], &sources);
    read(&mut consumer, &mut records, 600).await;
    worker.stop();
    for topic in ["srv.incrementing.b", "srv.timestamp.incrementing.b"] {
        let ids = records.iter().filter(|record| &*record.topic == topic).map(|record| {
            let row = Json::parse(record.value.as_ref().expect("a row")).expect("valid JSON");
            let id = row.get("id").and_then(Json::as_i64).expect("an id");
            assert_eq!(row.get("v").and_then(Json::as_str), Some(format!("v{id}").as_str()));
            id
        });
        assert!(ids.eq(1..=300), "{topic}");
    }
}

#[test]
fn connections_are_encrypted_as_sslmode_says() {
    let Some(mut database) = Database::start() else { return };
    database.encrypt();
    let node = Node::start();
    let directory = TempDir::new().expect("temp dir is created");
    database.query("postgres", "CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1)");
    let fixtures = std::path::absolute(FIXTURES).expect("a path").display().to_string();
    let port = database.port;
    let roots = format!("{fixtures}/root.pem");
    let jdbc = |name: &str, options: &str| {
        format!(
            "name={name}\nconnector.class=JdbcSource\nmode=bulk\ntopic.prefix={name}-\npoll.interval.ms=100\n\
             connection.url=jdbc:postgresql://localhost:{port}/postgres?user=admin&password=very%20secret&{options}\n"
        )
    };
    let changes = database
        .source("postgres", &format!("database.sslmode=verify-full\ndatabase.sslrootcert={roots}"))
        .replace(
            &format!("database.hostname={}", database.directory.path().display()),
            &format!("database.hostname=localhost\ndatabase.port={port}"),
        );
    let connectors = [
        changes,
        jdbc("checked", &format!("sslmode=verify-full&sslrootcert={roots}")),
        jdbc("preferred", ""),
        jdbc("plain", "sslmode=disable"),
        jdbc("untrusted", &format!("sslmode=verify-ca&sslrootcert={fixtures}/names.pem")),
    ];
    let connectors: Vec<&str> = connectors.iter().map(String::as_str).collect();
    let worker = Worker::start(&node, directory.path(), &[], &connectors);
    for (name, topic) in
        [("source", "srv.public.t"), ("checked", "checked-t"), ("preferred", "preferred-t")]
    {
        let path = format!("/connectors/{name}/topics");
        wait(|| worker.send("GET", &path, None).1.contains(topic).then_some(()));
    }
    for name in ["plain", "untrusted"] {
        worker.wait_for_states(name, "RUNNING,FAILED");
    }
    let count = "SELECT count(*) FROM pg_stat_ssl JOIN pg_stat_activity USING (pid) \
                 WHERE application_name = 'ottla' AND ssl";
    wait(|| (database.query("postgres", count) != "0").then_some(()));
    worker.stop();
}
