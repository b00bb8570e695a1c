//! Runs the manual's tutorial for `ottla sql-server` and `ottla sql`, with a crash partway through.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;

use ottla_client::admin::TopicRef;
use ottla_client::producer::{Producer, ProducerConfig, ProducerRecord};
use tempfile::{NamedTempFile, TempDir};

use crate::clients::node::{Node, ottla};
use crate::harness::address::free_address;
use crate::harness::child::ChildProcess;
use crate::harness::wait::{WAIT_TIMEOUT, retry, until_true};
use crate::manual::pages::{blocks, read, section};

/// The page with the ksqlDB tutorial.
const MANUAL: &str = include_str!("../../../docs/sql-ksqldb.md");

/// An `ottla sql-server` process connected to a node.
pub struct Server {
    pub child: ChildProcess,
    pub address: String,
}

impl Server {
    fn start(node: &Node, state: &TempDir, address: &str) -> Server {
        Server::start_with(node, state, address, &[])
    }

    /// Starts a server with additional settings.
    pub fn start_with(node: &Node, state: &TempDir, address: &str, settings: &[&str]) -> Server {
        Server::start_in("UTC", node, state, address, settings)
    }

    /// Starts a server in the given time zone.
    fn start_in(
        zone: &str,
        node: &Node,
        state: &TempDir,
        address: &str,
        settings: &[&str],
    ) -> Server {
        let mut file = NamedTempFile::new().expect("a file");
        let lines = [
            format!("listeners=http://{address}"),
            format!("bootstrap.servers={}", node.address),
            format!("ksql.streams.state.dir={}", state.path().display()),
            "ksql.streams.auto.offset.reset=earliest".to_owned(),
            "ksql.streams.processing.guarantee=exactly_once_v2".to_owned(),
            "ksql.streams.commit.interval.ms=100".to_owned(),
            "ksql.streams.session.timeout.ms=1000".to_owned(),
            "ksql.streams.heartbeat.interval.ms=100".to_owned(),
            "ksql.max.push.queries=10000".to_owned(),
        ];
        let settings = settings.iter().map(|setting| (*setting).to_owned());
        let lines: Vec<_> = lines.into_iter().chain(settings).collect();
        file.write_all(lines.join("\n").as_bytes()).expect("the write succeeds");
        let mut command = ottla();
        command.arg("sql-server").arg(file.path()).env("TZ", zone);
        let mut child = ChildProcess::spawn(&mut command).expect("the binary starts");
        child.wait_for_output("serves SQL").expect("the server starts");
        Server { child, address: address.to_owned() }
    }

    /// Runs statements with `ottla sql` and returns the output.
    pub fn run(&self, statements: &str) -> String {
        self.try_run(statements).unwrap_or_else(|error| panic!("{statements}: {error}"))
    }

    fn try_run(&self, statements: &str) -> Result<String, String> {
        let url = format!("http://{}", self.address);
        let output = ottla()
            .args(["sql", &url, "-o", "csv", "-e", statements])
            .output()
            .expect("the binary starts");
        if output.status.success() {
            Ok(String::from_utf8_lossy(&output.stdout).into_owned())
        } else {
            Err(String::from_utf8_lossy(&output.stderr).into_owned())
        }
    }

    /// Repeats a query until its rows satisfy `is_enough`. A table cannot be read until its query
    /// is running.
    fn run_until(&self, query: &str, is_enough: impl Fn(&str) -> bool) -> String {
        retry(WAIT_TIMEOUT, || match self.try_run(query) {
            Ok(rows) if is_enough(&rows) => Ok(rows),
            other => Err(format!("{query}: {other:?}")),
        })
    }
}

/// Returns the tutorial's persistent statements, its pull query and its push query.
fn tutorial() -> (String, String, String) {
    let block = MANUAL.split("```sql\n").nth(1).and_then(|rest| rest.split("```").next());
    let statements: Vec<&str> = block.expect("statements").split_inclusive(';').collect();
    (statements[..3].concat(), statements[3].to_owned(), statements[4].to_owned())
}

/// Writes `count` browser visits with the given timestamp.
async fn visit(node: &Node, system: &str, count: usize, timestamp: i64) {
    let producer = Producer::new(ProducerConfig::new(&node.address)).expect("the config is valid");
    for _ in 0..count {
        let line = format!("\"GET /\" 200 \"Mozilla/5.0 ({system})\"");
        let record = ProducerRecord::new("access_log", line).with_timestamp(timestamp);
        drop(producer.send(record).await.expect("the record is queued"));
    }
    producer.flush().await;
}

#[test]
fn standard_examples_run_as_written() {
    let node = Node::start_with(&[
        "transaction.state.log.num.partitions=2",
        "group.min.session.timeout.ms=100",
    ]);
    let state = TempDir::new().expect("temp dir is created");
    let server = Server::start(&node, &state, &free_address().to_string());
    let tutorial = blocks(section(&read("docs/sql.md"), "Tutorial"), "sql");
    let statements: Vec<&str> = tutorial.trim_end().split_inclusive(';').collect();
    let [setup @ .., pull, push] = &statements[..] else { panic!("too few statements") };
    let output = server.run(&setup.concat());
    assert!(output.contains("AT,2") && output.contains("CZ,1"), "{output}");
    server.run_until(pull, |rows| rows.lines().any(|row| row == "2"));
    server.run(push);
    server.run(&blocks(&read("docs/sql-queries.md"), "sql"));
}

#[test]
fn event_time_tutorial_prints_its_results() {
    let node = Node::start_with(&["transaction.state.log.num.partitions=2"]);
    let state = TempDir::new().expect("temp dir is created");
    let settings = [
        "ksql.streams.processing.guarantee=at_least_once",
        "ksql.streams.session.timeout.ms=45000",
    ];
    let server = Server::start_with(&node, &state, &free_address().to_string(), &settings);
    let page = read("docs/sql-time.md");
    let output = server.run(&blocks(&page, "sql"));
    let expected = blocks(&page, "csv");
    let expected: Vec<_> = expected.split_whitespace().collect();
    assert!(output.split_whitespace().collect::<Vec<_>>().ends_with(&expected), "{output}");
}

/// The Java client uses HTTP/2 with prior knowledge.
#[test]
fn configured_node_serves_sql_over_http_2() {
    const SETTINGS: &[u8] = &[0, 0, 0, 4, 0, 0, 0, 0, 0];
    // `GET /info` for localhost, as one frame that ends both the headers and the request.
    const REQUEST: &[u8] = b"\0\0\x14\x01\x05\0\0\0\x01\x82\x86\x04\x05/info\x01\x09localhost";
    let address = free_address().to_string();
    let _node = Node::start_with(&[&format!("ottla.sql.listener={address}")]);
    let mut connection = TcpStream::connect(&address).expect("the server is listening");
    connection.set_read_timeout(Some(WAIT_TIMEOUT)).expect("a socket");
    let sent = [b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", SETTINGS, REQUEST].concat();
    connection.write_all(&sent).expect("the send succeeds");
    let mut response = Vec::new();
    while !String::from_utf8_lossy(&response).contains("KsqlServerInfo") {
        let mut part = [0; 4096];
        let size = connection.read(&mut part).expect("the server responds");
        assert!(size > 0, "closed after {response:?}");
        response.extend(&part[..size]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn visits_are_counted_exactly_across_a_crash() {
    let node = Node::start_with(&[
        "transaction.state.log.num.partitions=2",
        "group.min.session.timeout.ms=100",
        // The visits have old timestamps.
        "log.retention.ms=-1",
    ]);
    let state = TempDir::new().expect("temp dir is created");
    let address = free_address().to_string();
    let server = Server::start(&node, &state, &address);
    let (running, pull, push) = tutorial();
    server.run(&running);
    visit(&node, "X11; Linux x86_64", 30, 10_000).await;
    visit(&node, "Windows NT 10.0", 20, 10_500).await;
    server.run_until(&pull, |rows| rows.contains(",30"));
    drop(server);
    visit(&node, "X11; Linux x86_64", 12, 11_000).await;
    visit(&node, "Linux; Android 15", 5, 11_500).await;
    let server = Server::start(&node, &state, &address);
    let rows = server.run_until(&pull, |rows| rows.contains(",42"));
    assert_eq!(rows, "os,windowstart,windowend,visits\nlinux,10000,12000,42\n");
    let push = push.replace("EMIT CHANGES", "EMIT CHANGES LIMIT 1");
    let rows = server.run(&push);
    assert!(
        rows.starts_with("OS,WINDOWSTART,WINDOWEND,VISITS\n") && rows.lines().count() == 2,
        "{rows}"
    );
    let all =
        server.run_until("SELECT os, visits FROM visits_by_os;", |rows| rows.contains("android,5"));
    assert!(all.contains("windows,20") && all.lines().count() == 4, "{all}");
}

#[test]
fn latest_value_is_the_last_one_written_to_any_partition() {
    let node = Node::start_with(&[
        "transaction.state.log.num.partitions=2",
        "group.min.session.timeout.ms=100",
    ]);
    let state = TempDir::new().expect("temp dir is created");
    let server = Server::start(&node, &state, &free_address().to_string());
    server.run(
        "CREATE STREAM prices (id INT KEY, name STRING, price INT)
             WITH (KAFKA_TOPIC='prices', PARTITIONS=2, VALUE_FORMAT='JSON');
         CREATE TABLE ends AS SELECT name, EARLIEST_BY_OFFSET(price) AS first, LATEST_BY_OFFSET(price) AS last, COUNT(*)
             AS n FROM prices GROUP BY name;",
    );
    // The later records are at the start of the other partition.
    for (id, price) in [(2, 1), (2, 2), (2, 3), (1, 4), (1, 5)] {
        server.run(&format!("INSERT INTO prices VALUES ({id}, 'x', {price});"));
        server.run_until("SELECT n FROM ends WHERE name = 'x';", |rows| {
            rows.contains(&format!("\n{price}\n"))
        });
    }
    let rows = server.run("SELECT first, last FROM ends WHERE name = 'x';");
    assert_eq!(rows, "first,last\n1,5\n");
    let misspelt = server.try_run("SET 'auto.ofset.reset' = 'earliest'; SHOW STREAMS;");
    assert!(misspelt.expect_err("the property is unknown").contains("Not recognizable as ksql"));
}

#[tokio::test(flavor = "multi_thread")]
async fn paused_query_stands_still_and_its_table_can_be_read() {
    let node = Node::start_with(&["group.min.session.timeout.ms=100"]);
    let state = TempDir::new().expect("temp dir is created");
    let server = Server::start(&node, &state, &free_address().to_string());
    server.run(
        "CREATE STREAM visits (page STRING) WITH (KAFKA_TOPIC='visits', VALUE_FORMAT='JSON', PARTITIONS=1);\
         CREATE TABLE paused AS SELECT page, COUNT(*) AS n FROM visits GROUP BY page;\
         CREATE TABLE other AS SELECT page, COUNT(*) AS n FROM visits GROUP BY page;",
    );
    let visit = "INSERT INTO visits VALUES ('/');";
    server.run(&visit.repeat(3));
    server.run_until("SELECT n FROM paused;", |rows| rows == "n\n3\n");
    let queries = server.run("SHOW QUERIES;");
    let id = queries
        .split([',', '\n'])
        .find(|word| word.starts_with("CTAS_PAUSED"))
        .unwrap_or_else(|| panic!("{queries}"));
    server.run(&format!("PAUSE {id};"));
    assert!(server.run("SHOW QUERIES;").contains("PAUSED"));
    server.run(&visit.repeat(2));
    // The other query has read records that the paused one has not.
    server.run_until("SELECT n FROM other;", |rows| rows == "n\n5\n");
    assert_eq!(server.run("SELECT n FROM paused;"), "n\n3\n");
    server.run(&format!("RESUME {id};"));
    server.run_until("SELECT n FROM paused;", |rows| rows == "n\n5\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn table_of_a_failed_query_says_why_it_cannot_be_read() {
    let node = Node::start_with(&["group.min.session.timeout.ms=100"]);
    let state = TempDir::new().expect("temp dir is created");
    let address = free_address().to_string();
    let server = Server::start(&node, &state, &address);
    server.run(
        "CREATE STREAM visits (page STRING) WITH (KAFKA_TOPIC='visits', VALUE_FORMAT='JSON', PARTITIONS=1);\
         CREATE TABLE pages AS SELECT page, COUNT(*) AS n FROM visits GROUP BY page;\
         INSERT INTO visits VALUES ('/');",
    );
    server.run_until("SELECT n FROM pages;", |rows| rows == "n\n1\n");
    drop(server);
    let deleted = node.admin().delete_topics(&[TopicRef::Name("visits".to_owned())]).await;
    assert!(deleted.expect("the server responds").iter().all(|(_, outcome)| outcome.is_ok()));
    let server = Server::start(&node, &state, &address);
    retry(WAIT_TIMEOUT, || {
        let error = server.try_run("SELECT n FROM pages;").expect_err("no rows");
        if error.contains("its query CTAS_PAGES_") && error.contains("visits") {
            Ok(())
        } else {
            Err(error)
        }
    });
}

#[test]
fn times_without_a_zone_match_the_server() {
    let node = Node::start();
    let state = TempDir::new().expect("temp dir is created");
    let server = Server::start_in("Asia/Tokyo", &node, &state, &free_address().to_string(), &[]);
    server.run(
        "CREATE STREAM visits (at STRING) WITH (KAFKA_TOPIC='visits', VALUE_FORMAT='JSON', PARTITIONS=1,
             TIMESTAMP='at', TIMESTAMP_FORMAT='yyyy-MM-dd HH:mm');
         INSERT INTO visits VALUES ('2024-01-01 09:00');",
    );
    let query = "SELECT ROWTIME AS t, STRINGTOTIMESTAMP(at, 'yyyy-MM-dd HH:mm') AS s FROM visits;";
    // Midnight in London.
    let midnight = 1_704_067_200_000_i64;
    assert_eq!(server.run(query), format!("t,s\n{midnight},{midnight}\n"));
}

#[tokio::test(flavor = "multi_thread")]
async fn tables_and_queries_are_visible_while_the_cluster_is_down() {
    let mut node = Node::start_with(&["group.min.session.timeout.ms=100"]);
    let state = TempDir::new().expect("temp dir is created");
    let server = Server::start(&node, &state, &free_address().to_string());
    server.run(
        "CREATE STREAM visits (page STRING) WITH (KAFKA_TOPIC='visits', VALUE_FORMAT='JSON', PARTITIONS=1);\
         CREATE TABLE pages AS SELECT page, COUNT(*) AS n FROM visits GROUP BY page;\
         INSERT INTO visits VALUES ('/');",
    );
    server.run_until("SELECT n FROM pages;", |rows| rows == "n\n1\n");
    node.stop();
    assert!(server.run("SHOW QUERIES;").contains("CTAS_PAGES_"));
    assert_eq!(server.run("SELECT n FROM pages;"), "n\n1\n");
    node.restart();
    server.run("INSERT INTO visits VALUES ('/');");
    server.run_until("SELECT n FROM pages;", |rows| rows == "n\n2\n");
}

/// Returns the number of topics and groups in the cluster.
async fn count_topics_and_groups(node: &Node) -> (usize, usize) {
    let admin = node.admin();
    let topics = admin.list_topics(true).await.expect("the server responds").len();
    let (groups, _) = admin.list_groups(&Default::default()).await.expect("the server responds");
    (topics, groups.len())
}

#[tokio::test(flavor = "multi_thread")]
async fn dropped_push_queries_leave_nothing_behind() {
    const QUERIES: usize = 300;
    let node = Node::start();
    let state = TempDir::new().expect("temp dir is created");
    let server = Server::start(&node, &state, &free_address().to_string());
    server
        .run("CREATE STREAM s (a INT) WITH (KAFKA_TOPIC='s', VALUE_FORMAT='JSON', PARTITIONS=1);");
    let before = count_topics_and_groups(&node).await;
    let open = descriptors(&server);
    let body = r#"{"sql": "SELECT a, COUNT(*) AS n FROM s GROUP BY a EMIT CHANGES;"}"#;
    for _ in 0..QUERIES {
        let mut socket = TcpStream::connect(&server.address).expect("the server is listening");
        write!(
            socket,
            "POST /query-stream HTTP/1.1\r\nHost: {}\r\nContent-Length: {}\r\n\r\n{body}",
            server.address,
            body.len()
        )
        .expect("the send succeeds");
        let mut status = String::new();
        BufReader::new(socket).read_line(&mut status).expect("the server responds");
        assert!(status.contains("200"), "{status}");
    }
    assert_eq!(count_topics_and_groups(&node).await, before);
    until_true("the queries end with their clients", || descriptors(&server) <= open + 10);
}

/// Counts the server's open file descriptors. Each query has one connection to the broker.
fn descriptors(server: &Server) -> usize {
    std::fs::read_dir(format!("/proc/{}/fd", server.child.id())).expect("a process").count()
}

#[test]
fn requests_change_neither_the_way_to_kafka_nor_internal_topics() {
    let node = Node::start();
    let state = TempDir::new().expect("temp dir is created");
    let server = Server::start(&node, &state, &free_address().to_string());
    let same = &node.address;
    for statement in [
        format!("ALTER SYSTEM 'bootstrap.servers'='{same}';"),
        format!("ALTER SYSTEM 'ksql.streams.producer.bootstrap.servers'='{same}';"),
        format!("SET 'producer.bootstrap.servers'='{same}'; SHOW STREAMS;"),
        "SET 'ksql.pull.queries.enable'='true'; SHOW STREAMS;".to_owned(),
    ] {
        let error = server.try_run(&statement).expect_err(&statement);
        // The prompt checks each setting with the server before applying it.
        let is_rejected = ["Cannot override property", "prohibited by the KSQL server"];
        let is_rejected = is_rejected.iter().any(|words| error.contains(words));
        assert!(is_rejected, "{statement}: {error}");
    }
    server.run("ALTER SYSTEM 'auto.offset.reset'='earliest';");
    let topic = "_confluent-ksql-default__command_topic";
    server.run(&format!(
        "CREATE STREAM c (a STRING) WITH (KAFKA_TOPIC='{topic}', VALUE_FORMAT='JSON');
         CREATE STREAM o (a STRING) WITH (KAFKA_TOPIC='o', VALUE_FORMAT='JSON', PARTITIONS=1);"
    ));
    for statement in [
        "INSERT INTO c VALUES ('x');".to_owned(),
        "INSERT INTO c SELECT a FROM o;".to_owned(),
        format!("CREATE STREAM d WITH (KAFKA_TOPIC='{topic}') AS SELECT a FROM o;"),
        "DROP STREAM c DELETE TOPIC;".to_owned(),
    ] {
        let error = server.try_run(&statement).expect_err(&statement);
        assert!(error.contains("read-only topic"), "{statement}: {error}");
    }
    let streams = server.run("SHOW STREAMS;");
    assert!(streams.contains(topic) && !streams.contains("\nD,"), "{streams}");
}

#[test]
fn records_that_topics_would_reject_are_skipped() {
    let node = Node::start_with(&["group.min.session.timeout.ms=100"]);
    let created = ottla()
        .args(["topics", "--bootstrap-server", &node.address, "--create", "--topic", "short"])
        .args(["--partitions", "1", "--config", "max.message.bytes=200"])
        .output()
        .expect("the binary starts");
    assert!(created.status.success(), "{created:?}");
    let state = TempDir::new().expect("temp dir is created");
    let server = Server::start(&node, &state, &free_address().to_string());
    server.run(
        "CREATE STREAM orders (name STRING, at BIGINT)
             WITH (KAFKA_TOPIC='orders', VALUE_FORMAT='JSON', PARTITIONS=1, TIMESTAMP='at');
         CREATE TABLE counts AS SELECT name, COUNT(*) AS n FROM orders GROUP BY name;
         CREATE STREAM short WITH (KAFKA_TOPIC='short') AS SELECT name FROM orders;",
    );
    let now = std::time::SystemTime::now()
        .duration_since(std::time::UNIX_EPOCH)
        .expect("the clock is after 1970");
    let now = now.as_millis();
    let tomorrow = now + 24 * 60 * 60 * 1000;
    let long = "x".repeat(400);
    server.run(&format!(
        "INSERT INTO orders VALUES ('a', {now});
         INSERT INTO orders VALUES ('a', {tomorrow});
         INSERT INTO orders VALUES ('{long}', {now});
         INSERT INTO orders VALUES ('a', {now});"
    ));
    server.run_until("SELECT n FROM counts WHERE name = 'a';", |rows| rows == "n\n2\n");
    let short = server.run_until("PRINT short FROM BEGINNING LIMIT 2;", |rows| {
        rows.matches("\"NAME\":\"a\"").count() == 2
    });
    assert!(!short.contains("xxx"), "{short}");
}
