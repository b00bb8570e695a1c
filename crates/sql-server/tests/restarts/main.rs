//! Tests for server restarts: without a registry, alongside other servers, and with commands from
//! earlier releases.

#[path = "../../../sql/tests/cases/rest/cluster.rs"]
#[allow(dead_code, reason = "the cases need more of it")]
mod cluster;
mod headless;
mod headless_choices;
mod idle;
mod push;
mod repairs;
mod replacements;
mod stored_standard;
mod topics;
mod views;

use std::net::TcpListener;
use std::time::{Duration, Instant};

use cluster::Cluster;
use hyper::Method;
use ottla_client::ProducerRecord;
use ottla_client::admin::NewTopic;
use ottla_sql::json::Json;
use ottla_sql_server::{SqlConfig, SqlServer};

const WAIT_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// A server that can be stopped and restarted.
struct TestServer<'c> {
    cluster: &'c Cluster,
    config: SqlConfig,
    server: Option<SqlServer>,
}

impl<'c> TestServer<'c> {
    fn new(cluster: &'c Cluster, config: SqlConfig) -> Self {
        let mut sql = Self { cluster, config, server: None };
        sql.start();
        sql
    }

    fn start(&mut self) {
        let server =
            self.cluster.runtime.block_on(SqlServer::start(self.config.clone())).expect("a server");
        self.cluster.runtime.block_on(server.load()).expect("earlier statements");
        self.server = Some(server);
    }

    fn stop(&mut self) {
        self.cluster.runtime.block_on(self.server.take().expect("a running server").stop());
    }

    fn request(&self, path: &str, body: &str) -> (u16, Json) {
        let address = self.server.as_ref().expect("a running server").addresses[0].to_string();
        let method = if body.is_empty() { Method::GET } else { Method::POST };
        let accept = "application/vnd.ksql.v1+json";
        let (status, text) = self.cluster.send(&address, method, path, accept, body.to_owned());
        (status, Json::parse_exact(&text).unwrap_or_else(|error| panic!("{error}: {text}")))
    }

    fn run(&self, statements: &str) -> Json {
        let (status, response) = self.request("/ksql", &body(statements));
        assert_eq!(status, 200, "{statements}: {response}");
        response
    }

    fn rejection(&self, statement: &str) -> String {
        let (status, response) = self.request("/ksql", &body(statement));
        assert_eq!(status, 400, "{statement}: {response}");
        response.get("message").and_then(Json::as_str).expect("a message").to_owned()
    }

    /// Returns each query's ID and, if the query is not running, the reason.
    fn queries(&self) -> Vec<(String, Option<String>)> {
        let response = self.run("SHOW QUERIES;");
        let word =
            |query: &Json, name: &str| query.get(name).and_then(Json::as_str).map(str::to_owned);
        let queries = response.elements()[0].get("queries").expect("queries").elements().iter();
        queries.map(|query| (word(query, "id").expect("an id"), word(query, "cause"))).collect()
    }

    fn ids(&self) -> Vec<String> {
        self.queries().into_iter().map(|(id, _)| id).collect()
    }

    /// Waits until a pull query has a result.
    fn wait_for(&self, query: &str, expected: &str) {
        let start = Instant::now();
        loop {
            let (_, response) = self.request("/query", &body(query));
            if response.to_string().contains(expected) {
                return;
            }
            assert!(start.elapsed() < WAIT_TIMEOUT, "{query}: {response} instead of {expected}");
            std::thread::sleep(POLL_INTERVAL);
        }
    }
}

fn body(statements: &str) -> String {
    ottla_sql::json::object([("ksql", ottla_sql::json::text(statements))]).to_string()
}

#[test]
fn queries_continue_during_a_registry_outage() {
    let cluster = Cluster::start();
    let registry = cluster.registry(1, "127.0.0.1:0");
    let address = registry.addresses[0].to_string();
    let mut sql =
        TestServer::new(&cluster, cluster.config("away_", &format!("http://{address}"), "away"));
    sql.run(
        "CREATE STREAM a (x INT KEY, v INT) WITH (KAFKA_TOPIC='away', VALUE_FORMAT='JSON', PARTITIONS=1);
         CREATE STREAM b WITH (VALUE_FORMAT='AVRO') AS SELECT * FROM a;
         CREATE TABLE c AS SELECT x, COUNT(*) AS n FROM a GROUP BY x;",
    );
    // The number is the command's offset.
    assert_eq!(sql.ids(), ["CSAS_B_1", "CTAS_C_2"]);
    sql.run("INSERT INTO a (x, v) VALUES (1, 1);");
    sql.wait_for("SELECT n FROM c WHERE x = 1;", "[1]");
    sql.stop();
    cluster.runtime.block_on(registry.stop());
    sql.start();
    assert_eq!(sql.queries(), [("CSAS_B_1".to_owned(), None), ("CTAS_C_2".to_owned(), None)]);
    sql.run("INSERT INTO a (x, v) VALUES (1, 2);");
    sql.wait_for("SELECT n FROM c WHERE x = 1;", "[2]");
    let error = sql.rejection("CREATE STREAM d WITH (VALUE_FORMAT='AVRO') AS SELECT * FROM a;");
    assert!(error.contains("Could not register schema"), "{error}");
    // Deleting a topic also deletes its subjects.
    let registry = cluster.registry(1, &address);
    let subjects = || cluster.send(&address, Method::GET, "/subjects", "*/*", String::new()).1;
    assert_eq!(subjects(), r#"["away_B-value"]"#);
    sql.run("DROP STREAM b DELETE TOPIC;");
    assert_eq!(subjects(), "[]");
    sql.stop();
    cluster.runtime.block_on(registry.stop());
    cluster.stop();
}

#[test]
fn records_with_a_new_schema_wait_for_the_registry() {
    let cluster = Cluster::start();
    let registry = cluster.registry(3, "127.0.0.1:0");
    let address = registry.addresses[0].to_string();
    let mut sql =
        TestServer::new(&cluster, cluster.config("new_", &format!("http://{address}"), "new"));
    sql.run(
        "CREATE STREAM a (x INT KEY, v INT) WITH (KAFKA_TOPIC='new', VALUE_FORMAT='AVRO', PARTITIONS=1);
         CREATE TABLE c AS SELECT x, SUM(v) AS total FROM a GROUP BY x;",
    );
    sql.run("INSERT INTO a (x, v) VALUES (1, 1);");
    sql.wait_for("SELECT total FROM c WHERE x = 1;", "[1]");
    let field = |name: &str| format!(r#"{{"name":"{name}","type":["null","int"],"default":null}}"#);
    let schema = format!(
        r#"{{"type":"record","name":"KsqlDataSourceSchema","namespace":"io.confluent.ksql.avro_schemas","fields":[{},{}]}}"#,
        field("V"),
        field("W")
    );
    let body = ottla_sql::json::object([("schema", Json::String(schema))]).to_string();
    let path = "/subjects/new-value/versions";
    let (status, id) = cluster.send(&address, Method::POST, path, "*/*", body);
    assert_eq!(status, 200, "{id}");
    let id = Json::parse_exact(&id).expect("JSON").get("id").and_then(Json::as_i64).expect("an id");
    let id = u32::try_from(id).expect("an id").to_be_bytes();
    cluster.runtime.block_on(registry.stop());
    // A framed value with V set to 5 and no W.
    let value = [&[0], &id[..], &[2, 10, 0]].concat();
    let record = ProducerRecord::new("new", value).with_key(vec![0, 0, 0, 1]);
    cluster.runtime.block_on(async {
        cluster.producer.send(record).await.expect("sent").await.expect("written");
    });
    let start = Instant::now();
    let cause = loop {
        if let Some(cause) = sql.queries()[0].1.clone() {
            break cause;
        }
        assert!(start.elapsed() < WAIT_TIMEOUT, "the record was skipped");
        std::thread::sleep(POLL_INTERVAL);
    };
    assert!(cause.contains("The schema registry does not answer"), "{cause}");
    let registry = cluster.registry(3, &address);
    sql.wait_for("SELECT total FROM c WHERE x = 1;", "[6]");
    sql.stop();
    cluster.runtime.block_on(registry.stop());
    cluster.stop();
}

/// Creates a service's command topic and a topic for its streams.
fn create_topics(cluster: &Cluster, service: &str) {
    let topics = [&command_topic(service)[..], service].map(|name| NewTopic {
        name: name.to_owned(),
        partitions: Some(1),
        ..NewTopic::default()
    });
    let created = cluster.admin.create_topics(&topics, Default::default());
    let created = cluster.runtime.block_on(created).expect("a response");
    assert!(created.iter().all(|(_, created)| created.is_ok()));
}

fn command_topic(service: &str) -> String {
    format!("_confluent-ksql-{service}_command_topic")
}

/// Writes commands without plans, as earlier releases did.
fn write_legacy_commands(cluster: &Cluster, service: &str, statements: &[&str]) {
    let name = command_topic(service);
    cluster.runtime.block_on(async {
        for statement in statements {
            let text = Json::String((*statement).to_owned());
            let value = format!(
                r#"{{"statement":{text},"streamsProperties":{{}},"originalProperties":{{}},"topics":{{"{service}":[1,1]}}}}"#
            );
            let record = ProducerRecord::new(name.clone(), value).with_key("\"stream/X/create\"");
            cluster.producer.send(record).await.expect("sent").await.expect("written");
        }
    });
}

#[test]
fn commands_of_earlier_releases_are_decided_once_by_all_servers() {
    let cluster = Cluster::start();
    let with_clause = "WITH (KAFKA_TOPIC='old_', VALUE_FORMAT='JSON')";
    create_topics(&cluster, "old_");
    write_legacy_commands(
        &cluster,
        "old_",
        &[
            &format!("CREATE STREAM a (x INT KEY, v INT) {with_clause};"),
            // The registry is unavailable, so the query waits but keeps its number.
            "CREATE STREAM b WITH (VALUE_FORMAT='AVRO') AS SELECT * FROM a;",
            "CREATE TABLE c AS SELECT x, COUNT(*) AS n FROM a GROUP BY x;",
            "CREATE STREAM d AS SELECT * FROM nothing;",
            "CREATE STREAM e AS SELECT x, v + 1 AS v FROM a;",
        ],
    );
    let registry = cluster.registry(2, "127.0.0.1:0");
    let address = registry.addresses[0].to_string();
    cluster.runtime.block_on(registry.stop());
    let config = |directory: &str| cluster.config("old_", &format!("http://{address}"), directory);
    let configs = [config("one"), config("two"), config("three")];
    let servers: Vec<_> = std::thread::scope(|scope| {
        let start = |config: SqlConfig| scope.spawn(|| TestServer::new(&cluster, config));
        let started: Vec<_> = configs.into_iter().map(start).collect();
        started.into_iter().map(|server| server.join().expect("a server")).collect()
    });
    for sql in &servers {
        let queries = sql.queries();
        assert_eq!(sql.ids(), ["CSAS_B_0", "CSAS_E_2", "CTAS_C_1"]);
        let cause = queries[0].1.as_deref().expect("a cause");
        assert!(cause.contains("the schema registry does not answer"), "{cause}");
        assert_eq!((&queries[1].1, &queries[2].1), (&None, &None));
        let health = sql.request("/healthcheck", "").1.to_string();
        assert!(health.starts_with(r#"{"isHealthy":false"#), "{health}");
    }
    let registry = cluster.registry(2, &address);
    let start = Instant::now();
    while servers.iter().any(|sql| sql.queries()[0].1.is_some()) {
        assert!(start.elapsed() < WAIT_TIMEOUT, "the query is still waiting");
        std::thread::sleep(POLL_INTERVAL);
    }
    // Servers that make concurrent changes see each other's changes.
    std::thread::scope(|scope| {
        for (number, sql) in servers.iter().enumerate() {
            scope.spawn(move || {
                for round in 0..5 {
                    sql.run(&format!("CREATE STREAM s{number}_{round} AS SELECT * FROM a;"));
                }
            });
        }
    });
    let start = Instant::now();
    while servers.iter().any(|sql| sql.ids().len() < 18) {
        assert!(start.elapsed() < WAIT_TIMEOUT, "a server is missing queries");
        std::thread::sleep(POLL_INTERVAL);
    }
    let ids = servers[0].ids();
    assert!(servers.iter().all(|sql| sql.ids() == ids), "{ids:?}");
    for mut sql in servers {
        sql.stop();
    }
    let mut again = TestServer::new(&cluster, config("one"));
    assert_eq!(again.ids(), ids);
    again.stop();
    cluster.runtime.block_on(registry.stop());
    cluster.stop();
}

/// A service being upgraded from an earlier release.
struct LegacyService<'c> {
    cluster: &'c Cluster,
    service: &'static str,
    registry: Option<String>,
}

impl<'c> LegacyService<'c> {
    /// Starts the upgraded server. The queries in `have_run` ran under the earlier release.
    fn upgrade(&self, statements: &[&str], have_run: &[&str]) -> TestServer<'c> {
        let cluster = self.cluster;
        let service = self.service;
        let topic = format!("KAFKA_TOPIC='{service}'");
        let statements: Vec<_> =
            statements.iter().map(|text| text.replace("TOPIC", &topic)).collect();
        create_topics(cluster, service);
        write_legacy_commands(
            cluster,
            service,
            &statements.iter().map(String::as_str).collect::<Vec<_>>(),
        );
        let stores: Vec<_> = have_run
            .iter()
            .map(|id| NewTopic {
                name: format!("_confluent-ksql-{service}query_{id}-store-changelog"),
                partitions: Some(1),
                ..NewTopic::default()
            })
            .collect();
        cluster.runtime.block_on(async {
            let created = cluster.admin.create_topics(&stores, Default::default()).await;
            assert!(created.expect("a response").iter().all(|(_, created)| created.is_ok()));
        });
        let mut config = cluster.config(service, "http://127.0.0.1:9", service);
        config.registry_url.clone_from(&self.registry);
        TestServer::new(cluster, config)
    }
}

/// Returns the expected listing for running queries with these IDs.
fn running(ids: &[&str]) -> Vec<(String, Option<String>)> {
    ids.iter().map(|id| ((*id).to_owned(), None)).collect()
}

#[test]
fn rejected_commands_of_earlier_releases_stay_rejected() {
    const A: &str = "CREATE STREAM a (x INT KEY, v INT) WITH (TOPIC, VALUE_FORMAT='JSON');";
    const COUNTS: &str = "CREATE TABLE c AS SELECT x, COUNT(*) AS n FROM a GROUP BY x;";
    let cluster = Cluster::start();
    let upgrade = |service, statements: &[&str], have_run: &[&str]| {
        // Without a registry, AVRO is rejected.
        LegacyService { cluster: &cluster, service, registry: None }.upgrade(statements, have_run)
    };
    // The next attempt reuses the rejected statement's number.
    let mut sql = upgrade(
        "again_",
        &[
            A,
            "CREATE STREAM b WITH (VALUE_FORMAT='AVRO') AS SELECT * FROM a;",
            "CREATE STREAM b AS SELECT * FROM a;",
            COUNTS,
        ],
        &["CSAS_B_0", "CTAS_C_1"],
    );
    assert_eq!(sql.queries(), running(&["CSAS_B_0", "CTAS_C_1"]));
    sql.stop();
    // A rejected replacement leaves the existing query in place.
    let mut sql = upgrade(
        "replaced_",
        &[
            A,
            "CREATE TABLE b AS SELECT x, COUNT(*) AS n FROM a GROUP BY x;",
            "CREATE OR REPLACE TABLE b WITH (VALUE_FORMAT='AVRO') AS SELECT x, COUNT(*) AS n FROM a GROUP BY x;",
            COUNTS,
        ],
        &["CTAS_B_0", "CTAS_C_1"],
    );
    assert_eq!(sql.queries(), running(&["CTAS_B_0", "CTAS_C_1"]));
    sql.stop();
    // A rejected stream is not created after the upgrade.
    let mut sql = upgrade(
        "source_",
        &[
            "CREATE STREAM a (x INT KEY, v STRING) WITH (TOPIC, VALUE_FORMAT='AVRO');",
            "CREATE STREAM other (x INT KEY, v STRING) WITH (TOPIC, VALUE_FORMAT='AVRO');",
            A,
            COUNTS,
        ],
        &["CTAS_C_0"],
    );
    assert_eq!(sql.queries(), running(&["CTAS_C_0"]));
    let streams = sql.run("SHOW STREAMS;").to_string();
    assert!(!streams.contains("AVRO") && !streams.contains("OTHER"), "{streams}");
    sql.run("INSERT INTO a (x, v) VALUES (1, 1);");
    sql.wait_for("SELECT n FROM c WHERE x = 1;", "[1]");
    sql.stop();
    // The registry was unavailable for the first attempt, and the second attempt registered
    // different columns.
    let registry = cluster.registry(4, "127.0.0.1:0");
    let address = Some(format!("http://{}", registry.addresses[0]));
    let mut sql = LegacyService { cluster: &cluster, service: "columns_", registry: address }
        .upgrade(
            &[
                "CREATE STREAM a (x INT KEY, w INT) WITH (TOPIC, VALUE_FORMAT='AVRO');",
                "CREATE STREAM a (x INT KEY, v INT) WITH (TOPIC, VALUE_FORMAT='AVRO');",
                "CREATE STREAM b AS SELECT x, v FROM a;",
            ],
            &["CSAS_B_0"],
        );
    assert_eq!(sql.queries(), running(&["CSAS_B_0"]));
    sql.stop();
    cluster.runtime.block_on(registry.stop());
    cluster.stop();
}

#[test]
fn columns_that_an_earlier_release_has_added_stay() {
    let cluster = Cluster::start();
    let earlier = LegacyService { cluster: &cluster, service: "altered_", registry: None };
    let mut sql = earlier.upgrade(
        &[
            "CREATE STREAM a (x INT) WITH (TOPIC, VALUE_FORMAT='JSON');",
            "ALTER STREAM a ADD COLUMN y INT;",
            "CREATE STREAM b AS SELECT y FROM a;",
        ],
        &["CSAS_B_0"],
    );
    assert_eq!(sql.queries(), running(&["CSAS_B_0"]));
    sql.run("INSERT INTO a (y) VALUES (1);");
    sql.stop();
    sql.start();
    assert_eq!(sql.queries(), running(&["CSAS_B_0"]));
    sql.stop();
    cluster.stop();
}

#[test]
fn queries_keep_their_ids_after_a_statement_that_never_ran() {
    let cluster = Cluster::start();
    let registry = cluster.registry(5, "127.0.0.1:0");
    let address = registry.addresses[0].to_string();
    cluster.runtime.block_on(registry.stop());
    let url = Some(format!("http://{address}"));
    let mut sql = LegacyService { cluster: &cluster, service: "never_", registry: url }.upgrade(
        &[
            "CREATE STREAM a (x INT KEY, v INT) WITH (TOPIC, VALUE_FORMAT='JSON');",
            // The registry originally rejected this statement and is now unavailable.
            "CREATE STREAM b WITH (VALUE_FORMAT='AVRO') AS SELECT * FROM a;",
            "CREATE TABLE c AS SELECT x, COUNT(*) AS n FROM a GROUP BY x;",
            "INSERT INTO a SELECT * FROM a WHERE v < 0;",
        ],
        &["CTAS_C_0", "INSERTQUERY_1"],
    );
    let ids = ["CSAS_B_0", "CTAS_C_0", "INSERTQUERY_1"];
    assert_eq!(sql.ids(), ids);
    assert_eq!(sql.queries()[1..], running(&ids[1..]));
    sql.stop();
    cluster.stop();
}

/// Writes a command as a fully caught-up server running a later release would.
fn write_newer_command(
    cluster: &Cluster,
    service: &str,
    offset: usize,
    statement: &str,
    plan: &str,
) {
    let text = Json::String(statement.to_owned());
    let value = format!(r#"{{"statement":{text},"after":{offset},"plan":{plan}}}"#);
    let record = ProducerRecord::new(command_topic(service), value).with_key("\"stream/X/create\"");
    let written = cluster.runtime.block_on(async {
        cluster.producer.send(record).await.expect("sent").await.expect("written")
    });
    assert_eq!(written.offset, i64::try_from(offset).expect("an offset"));
}

#[test]
fn commands_from_a_newer_release_are_not_interpreted() {
    const SOURCE: &str = r#""type":"stream","topic":"later_T","partitions":1,"replicas":1,
        "keyFormat":{"format":"NONE"},"valueFormat":{"format":"JSON"}"#;
    let column = |kind: &str| format!(r#""columns":[{{"name":"X","type":"{kind}"}}]"#);
    // One plan has an unknown type, and the other has an unsupported version.
    let unknown = [
        format!(r#"{{"version":1,"source":{{"name":"Z",{},{SOURCE}}}}}"#, column("POINT")),
        format!(r#"{{"version":99,"source":{{"name":"Z",{},{SOURCE}}}}}"#, column("INTEGER")),
    ];
    let cluster = Cluster::start();
    for (service, unknown) in ["later1_", "later2_"].into_iter().zip(unknown) {
        let mut sql =
            TestServer::new(&cluster, cluster.config(service, "http://127.0.0.1:9", service));
        sql.run(&format!(
            "CREATE STREAM a (x INT) WITH (KAFKA_TOPIC='{service}', VALUE_FORMAT='JSON', PARTITIONS=1);
             CREATE STREAM b AS SELECT * FROM a;
             CREATE STREAM c AS SELECT * FROM a;"
        ));
        assert_eq!(sql.queries(), running(&["CSAS_B_1", "CSAS_C_2"]));
        write_newer_command(&cluster, service, 3, "CREATE STREAM z (x POINT) WITH (…);", &unknown);
        let query = r#""query":{"id":"CSAS_D_4","reads":["A"],"writes":"D"}"#;
        let source = format!(r#""source":{{"name":"D",{},{SOURCE}}}"#, column("INTEGER"));
        let plan = format!(r#"{{"version":1,{source},{query}}}"#);
        write_newer_command(&cluster, service, 4, "CREATE STREAM d AS SELECT * FROM a;", &plan);
        write_newer_command(&cluster, service, 5, "DROP STREAM c;", r#"{"version":1}"#);
        for _ in 0..2 {
            let start = Instant::now();
            while sql.ids() != ["CSAS_B_1", "CSAS_D_4"] {
                assert!(start.elapsed() < WAIT_TIMEOUT, "{:?}", sql.queries());
                std::thread::sleep(POLL_INTERVAL);
            }
            let [(_, None), (_, Some(cause))] = &sql.queries()[..] else {
                panic!("expected a failure cause")
            };
            assert!(cause.contains("later release"), "{cause}");
            let error = sql.rejection("CREATE STREAM e AS SELECT * FROM a;");
            assert!(error.contains("later release"), "{error}");
            let error = sql.rejection("INSERT INTO z (x) VALUES (1);");
            assert!(error.contains("unknown stream/table"), "{error}");
            let health = sql.request("/healthcheck", "").1.to_string();
            assert!(health.contains("later release"), "{health}");
            sql.stop();
            sql.start();
        }
        sql.stop();
    }
    cluster.stop();
}

#[test]
fn query_waits_for_its_predecessor_with_the_same_id() {
    const JOIN: &str = "INSERT INTO j WITH (QUERY_ID='i') SELECT a.x AS x, a.v AS v, b.v AS w FROM a JOIN b WITHIN 1 MINUTE
                        ON a.x = b.x;";
    let cluster = Cluster::start();
    let mut sql =
        TestServer::new(&cluster, cluster.config("waits_", "http://127.0.0.1:9", "waits"));
    sql.run(&format!(
        "CREATE STREAM a (x INT KEY, v INT) WITH (KAFKA_TOPIC='waits_a', VALUE_FORMAT='JSON', PARTITIONS=1);
         CREATE STREAM b (x INT KEY, v INT) WITH (KAFKA_TOPIC='waits_b', VALUE_FORMAT='JSON', PARTITIONS=1);
         CREATE STREAM j (x INT KEY, v INT, w INT) WITH (KAFKA_TOPIC='waits_j', VALUE_FORMAT='JSON', PARTITIONS=1);
         {JOIN}"
    ));
    let wait = |sql: &TestServer<'_>| {
        let start = Instant::now();
        while !sql.server.as_ref().expect("a running server").is_running() {
            assert_eq!(sql.queries(), running(&["I"]));
            assert!(start.elapsed() < WAIT_TIMEOUT, "the query is not running");
            std::thread::sleep(POLL_INTERVAL);
        }
    };
    wait(&sql);
    sql.run(&format!("TERMINATE I; {JOIN}"));
    wait(&sql);
    sql.stop();
    cluster.stop();
}

#[test]
fn a_start_that_fails_leaves_no_query() {
    let cluster = Cluster::start();
    let directory = tempfile::TempDir::new().expect("a temporary directory");
    let file = directory.path().join("statements.sql");
    let write = |last: &str| {
        let statements = format!(
            "CREATE STREAM a (x INT KEY, v INT) WITH (KAFKA_TOPIC='file', VALUE_FORMAT='JSON', PARTITIONS=1);
             CREATE TABLE c AS SELECT x, COUNT(*) AS n FROM a GROUP BY x; {last}"
        );
        std::fs::write(&file, statements).expect("written");
    };
    write("CREATE STREAM d AS SELECT nothing FROM a;");
    let mut config = cluster.config("file_", "http://127.0.0.1:9", "file");
    config.queries_file = Some(file.clone());
    let server = cluster.runtime.block_on(SqlServer::start(config.clone())).expect("a server");
    let error = cluster.runtime.block_on(server.load()).expect_err("an unknown column");
    assert!(error.to_string().contains("NOTHING"), "{error}");
    write("");
    let start = Instant::now();
    // An immediate request may still get the first attempt's error.
    while let Err(error) = cluster.runtime.block_on(server.load()) {
        assert!(start.elapsed() < WAIT_TIMEOUT, "{error}");
        std::thread::sleep(POLL_INTERVAL);
    }
    let mut sql = TestServer { cluster: &cluster, config, server: Some(server) };
    while !sql.server.as_ref().expect("a running server").is_running() {
        assert_eq!(sql.queries(), running(&["CTAS_C_0"]));
        assert!(start.elapsed() < WAIT_TIMEOUT, "the query is not running");
        std::thread::sleep(POLL_INTERVAL);
    }
    sql.stop();
    cluster.stop();
}

#[test]
fn stores_of_queries_terminated_during_downtime_are_removed() {
    let cluster = Cluster::start();
    let registry = "http://127.0.0.1:9";
    let mut one = TestServer::new(&cluster, cluster.config("ended_", registry, "ended1"));
    let mut two = TestServer::new(&cluster, cluster.config("ended_", registry, "ended2"));
    one.run(
        "CREATE STREAM a (x INT KEY, v INT) WITH (KAFKA_TOPIC='ended', VALUE_FORMAT='JSON', PARTITIONS=4);
         CREATE TABLE c AS SELECT x, COUNT(*) AS n FROM a GROUP BY x;
         CREATE STREAM b (x INT KEY, v INT) WITH (KAFKA_TOPIC='ended', VALUE_FORMAT='JSON');",
    );
    let state = two.config.settings["state.dir"].clone();
    let stores = std::path::Path::new(&state).join("_confluent-ksql-ended_query_CTAS_C_1");
    let wait = |exists: bool| {
        let start = Instant::now();
        while stores.exists() != exists {
            assert!(start.elapsed() < WAIT_TIMEOUT, "stores: {}", stores.display());
            std::thread::sleep(POLL_INTERVAL);
        }
    };
    wait(true);
    two.stop();
    one.run("DROP TABLE c;");
    two.start();
    wait(false);
    assert!(two.ids().is_empty());
    one.stop();
    two.stop();
    cluster.stop();
}

#[test]
fn delayed_drop_keeps_a_topic_that_is_now_in_use() {
    let cluster = Cluster::start();
    create_topics(&cluster, "late_");
    // This listener accepts connections but never responds.
    let silent = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let registry = format!("http://{}", silent.local_addr().expect("bound"));
    let mut config = cluster.config("late_", &registry, "late");
    let timeout = "ksql.server.command.response.timeout.ms".to_owned();
    config.settings.insert(timeout, "100".to_owned());
    let mut sql = TestServer::new(&cluster, config);
    let wait_for_stream = |sql: &TestServer<'_>, name: &str| {
        let start = Instant::now();
        while !sql.run("SHOW STREAMS;").to_string().contains(&format!("\"name\":\"{name}\"")) {
            assert!(start.elapsed() < WAIT_TIMEOUT, "there is no stream {name}");
            std::thread::sleep(POLL_INTERVAL);
        }
    };
    let with_clause = "WITH (KAFKA_TOPIC='late_', VALUE_FORMAT='JSON')";
    sql.run(&format!("CREATE STREAM a (x INT) {with_clause};"));
    wait_for_stream(&sql, "A");
    // The server is waiting for the registry and has not yet seen that another server created B.
    let waits = "CREATE STREAM w (k INT KEY) WITH (KAFKA_TOPIC='late_', VALUE_FORMAT='AVRO');";
    write_legacy_commands(
        &cluster,
        "late_",
        &[waits, &format!("CREATE STREAM b (x INT) {with_clause};")],
    );
    let response = sql.run("DROP STREAM a DELETE TOPIC;").to_string();
    assert!(response.contains("QUEUED"), "{response}");
    wait_for_stream(&sql, "B");
    let topics = cluster.runtime.block_on(cluster.admin.list_topics(true)).expect("a response");
    assert!(topics.iter().any(|topic| topic.name == "late_"), "B's topic was deleted");
    sql.stop();
    cluster.stop();
}

#[test]
fn tables_have_what_was_written_while_their_server_was_down() {
    const KEYS: u32 = 10;
    // Enough rows for several polls, but few enough for a debug build on a busy machine to process
    // within a pull query's five-second wait.
    const ROWS: u32 = 300;
    let cluster = Cluster::start();
    let mut config = cluster.config("down_", "http://127.0.0.1:9", "down");
    config.settings.insert("auto.offset.reset".to_owned(), "latest".to_owned());
    let mut sql = TestServer::new(&cluster, config);
    sql.run(
        "CREATE STREAM a (x INT KEY, v INT) WITH (KAFKA_TOPIC='down', VALUE_FORMAT='JSON', PARTITIONS=3);
         CREATE TABLE c AS SELECT x, COUNT(*) AS n FROM a GROUP BY x;",
    );
    let start = Instant::now();
    while !sql.server.as_ref().expect("a running server").is_running() {
        assert!(start.elapsed() < WAIT_TIMEOUT, "the query is not running");
        std::thread::sleep(POLL_INTERVAL);
    }
    sql.stop();
    cluster.runtime.block_on(async {
        for row in 0..KEYS * ROWS {
            let record = ProducerRecord::new("down", r#"{"V":1}"#);
            let record = record.with_key((row % KEYS).to_be_bytes().to_vec());
            drop(cluster.producer.send(record).await.expect("accepted"));
        }
        cluster.producer.flush().await;
    });
    sql.start();
    // The first response must already be complete.
    let (status, response) = sql.request("/query", &body("SELECT n FROM c;"));
    let full = format!("[{ROWS}]");
    let keys = response.to_string().matches(&full).count();
    assert_eq!((status, keys), (200, KEYS as usize), "{response}");
    sql.stop();
    cluster.stop();
}
