//! The language of a statement on each interface, and the errors that PostgreSQL's clients get.

use std::net::SocketAddrV4;
use std::process::Command;

use harness::node::{Node, Setup, program};
use harness::service::Service;
use harness::wait::{WAIT_TIMEOUT, retry, until_true};
use serde_json::{Value, json};

use super::postgres::{POSTGRES_PORT, Session};
use super::server::SQL_PORT;
use crate::sql_rights::interfaces::{open, read_until_ready, write_message};

const KSQLDB: &str = "is-ksqldb";
const POSTGRESQL: &str = "is-postgresql";
/// Names its language if `v` is NULL.
const LANGUAGE: &str = "CASE WHEN NOT (v = 1) THEN 'is-ksqldb' ELSE 'is-postgresql' END AS l";

const SOURCES: &str = "
    CREATE STREAM s (k INT KEY, v INT) WITH (KAFKA_TOPIC='s', VALUE_FORMAT='JSON', PARTITIONS=4);
    CREATE TABLE t (k INT PRIMARY KEY, v INT) WITH (KAFKA_TOPIC='s', VALUE_FORMAT='JSON');
    CREATE SOURCE TABLE stored (k INT PRIMARY KEY, v INT) WITH (KAFKA_TOPIC='s', VALUE_FORMAT='JSON');
    CREATE TABLE derived AS SELECT * FROM t;
    CREATE MATERIALIZED VIEW viewed AS SELECT * FROM t;";

#[derive(Clone, Copy, Debug, PartialEq)]
enum Interface {
    Http,
    HttpWithProperty,
    HttpWithParameter,
    Shell,
    KsqlScript,
    Postgres,
}

impl Interface {
    const ALL: [Self; 6] = [
        Self::Http,
        Self::HttpWithProperty,
        Self::HttpWithParameter,
        Self::Shell,
        Self::KsqlScript,
        Self::Postgres,
    ];

    fn requested(self) -> &'static str {
        if matches!(self, Self::Http | Self::KsqlScript) { KSQLDB } else { POSTGRESQL }
    }

    /// Returns the output of a statement, or its error.
    fn run(self, server: &Service, statement: &str) -> Result<String, String> {
        let (is_ok, text) = match self {
            Self::Shell => return server.run(statement),
            Self::KsqlScript => {
                let output = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../../bin/ksql"))
                    .env("OTTLA_BINARY", program())
                    .args([&format!("http://{}", server.address), "-e", statement])
                    .output()
                    .expect("the script starts");
                let text = [output.stdout, output.stderr].concat();
                (output.status.success(), String::from_utf8_lossy(&text).into_owned())
            }
            Self::Postgres => {
                let port = POSTGRES_PORT + server.address.port() - SQL_PORT;
                let mut socket = open(SocketAddrV4::new(*server.address.ip(), port));
                write_message(&mut socket, b"", b"\0\x03\0\0user\0ann\0\0");
                assert!(read_until_ready(&mut socket).is_ok);
                write_message(&mut socket, b"Q", format!("{statement}\0").as_bytes());
                let response = read_until_ready(&mut socket);
                (response.is_ok, response.text)
            }
            Self::Http | Self::HttpWithProperty | Self::HttpWithParameter => {
                let is_query =
                    statement.starts_with("SELECT") || statement.starts_with("SUBSCRIBE");
                let mut path = if is_query { "/query" } else { "/ksql" }.to_owned();
                let mut body = json!({ "ksql": statement });
                if self == Self::HttpWithParameter {
                    path += "?ottla.sql.language=postgresql";
                } else if self == Self::HttpWithProperty {
                    body["streamsProperties"] = json!({ "ottla.sql.language": "postgresql" });
                }
                let response = server.request("POST", &path, &body.to_string());
                let (status, text) = response.expect("the server responds");
                (status == 200, text)
            }
        };
        if is_ok { Ok(text) } else { Err(text) }
    }
}

struct Deployment {
    servers: Vec<Service>,
    _node: Node,
    _setup: Setup,
}

impl Deployment {
    fn start(servers: u16) -> Self {
        let setup =
            Setup::new().set("group.initial.rebalance.delay.ms", 0).set("ottla.sql.listener", "");
        let node = setup.start();
        let host = *setup.address().ip();
        let start = |number: u16| {
            let settings = format!(
                "bootstrap.servers={}
                 ottla.sql.postgres.listener={host}:{}
                 ksql.streams.state.dir=state
                 ksql.streams.auto.offset.reset=earliest
                 ksql.streams.heartbeat.interval.ms=200
                 ksql.server.command.response.timeout.ms=60000",
                node.address,
                POSTGRES_PORT + number
            );
            let directory = setup.directory().join(format!("sql-{number}"));
            let mut server =
                Service::sql(&directory, SocketAddrV4::new(host, SQL_PORT + number), &settings);
            server.start();
            server
        };
        let servers: Vec<_> = (0..servers).map(start).collect();
        servers[0].run(SOURCES).expect("the sources are created");
        Self { servers, _node: node, _setup: setup }
    }
}

#[track_caller]
fn wait_for(server: &Service, query: &str, expected: &str) {
    retry(WAIT_TIMEOUT, || match server.run(query)? {
        rows if rows.split_once('\n').is_some_and(|(_, rows)| rows == expected) => Ok(()),
        rows => Err(format!("{query} returns {rows}")),
    });
}

#[test]
fn form_and_inputs_decide_before_the_interface() {
    let deployment = Deployment::start(1);
    let server = &deployment.servers[0];
    server.run("INSERT INTO s VALUES (1, NULL);").expect("the row is inserted");
    for table in ["stored", "derived", "viewed"] {
        wait_for(server, &format!("SELECT k FROM {table} WHERE k = 1;"), "1\n");
    }
    for (query, fixed) in [
        ("SELECT ? FROM s;", None),
        ("SELECT ? FROM stored;", None),
        ("SELECT ? FROM derived WHERE k = 1;", None),
        ("SELECT ? FROM s EMIT CHANGES LIMIT 1;", Some(KSQLDB)),
        ("SELECT ? FROM t;", Some(POSTGRESQL)),
        ("SELECT ? FROM viewed WHERE k = 1;", Some(POSTGRESQL)),
        ("SELECT ? FROM derived ORDER BY k;", Some(POSTGRESQL)),
        ("SELECT ? FROM s GROUP BY v;", Some(POSTGRESQL)),
        ("SELECT ? FROM s GROUP BY 1;", Some(POSTGRESQL)),
        ("SUBSCRIBE (SELECT ? FROM s) LIMIT 1;", Some(POSTGRESQL)),
    ] {
        let query = query.replace('?', LANGUAGE);
        for interface in Interface::ALL {
            let output = interface.run(server, &query).expect(&query);
            let expected = fixed.unwrap_or(interface.requested());
            assert!(output.contains(expected), "{interface:?}: {query}: {output}");
        }
    }

    for interface in
        Interface::ALL.into_iter().filter(|interface| *interface != Interface::Postgres)
    {
        let instant = "FROM_UNIXTIME(k) AS t";
        let has_offset = |query: String| {
            let output = interface.run(server, &query).expect(&query);
            assert!(output.contains("00:00:00.001"), "{interface:?}: {query}: {output}");
            output.contains("1970-01-01 00:00:00.001+00")
        };
        let is_requested = interface.requested() == POSTGRESQL;
        assert_eq!(
            has_offset(format!("SELECT {instant} FROM viewed;")),
            is_requested,
            "{interface:?}"
        );
        assert!(
            !has_offset(format!("SELECT {instant} FROM s EMIT CHANGES LIMIT 1;")),
            "{interface:?}"
        );
    }

    let target = "CREATE STREAM target (k INT KEY, v INT) \
                  WITH (KAFKA_TOPIC='target', VALUE_FORMAT='JSON', PARTITIONS=1);";
    server.run(target).expect("the stream is created");
    for (key, interface) in Interface::ALL.into_iter().enumerate() {
        let run = |statement: String| interface.run(server, &statement).expect(&statement);
        // These strings have one order by UTF-16 code unit, and the other by code point.
        let value = "CASE WHEN '\u{1F600}' < '\u{FF5E}' THEN 2 ELSE 3 END";
        run(format!("INSERT INTO target VALUES ({key}, {value});"));
        let expected = if interface.requested() == KSQLDB { "2\n" } else { "3\n" };
        wait_for(server, &format!("SELECT v FROM target WHERE k = {key};"), expected);
        for (kind, language) in [("STREAM", KSQLDB), ("MATERIALIZED VIEW", POSTGRESQL)] {
            run(format!("CREATE {kind} r{key} AS SELECT k, {LANGUAGE} FROM s;"));
            wait_for(server, &format!("SELECT l FROM r{key};"), &format!("{language}\n"));
            run(format!(
                "DROP {kind} r{key}{};",
                if kind == "STREAM" { " DELETE TOPIC" } else { "" }
            ));
        }
    }
}

#[test]
fn statement_that_a_refusal_suggests_runs() {
    let deployment = Deployment::start(1);
    let server = &deployment.servers[0];
    server.run("INSERT INTO s VALUES (1, NULL), (2, NULL);").expect("the rows are inserted");
    let paste = |statement: &str| {
        let error = Interface::Http.run(server, statement).expect_err(statement);
        let error: Value = serde_json::from_str(&error).expect("JSON");
        let suggested = error["message"].as_str().and_then(|message| message.lines().last());
        server.run(suggested.expect("a message")).expect(statement)
    };
    paste("CREATE TABLE groups AS SELECT v, COUNT(*) AS n FROM s GROUP BY 1;");
    wait_for(server, "SELECT n FROM groups WHERE v IS NULL;", "2\n");
    assert_eq!(paste("SELECT n FROM groups EMIT CHANGES LIMIT 1;"), "n\n2\n");
}

/// Returns how many of the keys below `keys` a server finds in its own stores.
fn hosted_keys(server: &Service, table: &str, keys: usize) -> usize {
    let list: Vec<_> = (0..keys).map(|key| key.to_string()).collect();
    let body = json!({
        "ksql": format!("SELECT k FROM {table} WHERE k IN ({});", list.join(", ")),
        "requestProperties": { "request.ksql.query.pull.skip.forwarding": "true" },
    });
    let response = server.request("POST", "/query", &body.to_string());
    response.map_or(0, |(_, rows)| rows.matches(r#""row""#).count())
}

#[test]
fn lookup_on_either_server_reads_the_store_and_equals_the_scan() {
    const KEYS: usize = 12;
    let deployment = Deployment::start(2);
    let servers = &deployment.servers;
    let rows: Vec<_> = (0..KEYS).map(|key| format!("({key}, NULL)")).collect();
    servers[0]
        .run(&format!("INSERT INTO s VALUES {};", rows.join(", ")))
        .expect("the rows are inserted");
    let items = format!("k, {LANGUAGE}, COALESCE(v + 1, 0) AS next");
    for table in ["derived", "viewed"] {
        let scan = format!("SELECT {items} FROM {table} ORDER BY k;");
        let expected: Vec<_> = (0..KEYS).map(|key| format!("{key},{POSTGRESQL},0\n")).collect();
        wait_for(&servers[0], &scan, &expected.concat());
        until_true("a server lacks some keys, so that its lookups are forwarded", || {
            let counts = [0, 1].map(|index| hosted_keys(&servers[index], table, KEYS));
            // The servers share a table's keys, and one of them has all keys of a view.
            counts.contains(&0) == (table == "viewed") && counts.iter().sum::<usize>() == KEYS
        });
        for server in servers {
            let lookup = |key| format!("SELECT {items} FROM {table} WHERE k = {key};");
            let explained = server.run(&format!("EXPLAIN {}", lookup(0))).expect("a plan");
            assert!(explained.contains("Key lookup in"), "{explained}");
            for (key, row) in expected.iter().enumerate() {
                wait_for(server, &lookup(key), row);
            }
            let mut session = Session::connect(server);
            session.rows("SET TIME ZONE 'Asia/Tokyo';");
            for key in 0..KEYS {
                let hour = "EXTRACT(HOUR FROM TO_TIMESTAMP(k))";
                let lookup = format!("SELECT {hour}, k, k FROM {table} WHERE k = {key};");
                assert_eq!(session.rows(&lookup), [format!("9|{key}|{key}")]);
            }
        }
    }
}

#[test]
fn listener_sends_the_sqlstate_and_the_hint() {
    let deployment = Deployment::start(1);
    let server = &deployment.servers[0];
    for (statement, code, hint) in [
        ("SELECT * FROM viewd;", "42P01", Some("Did you mean VIEWED?")),
        ("DESCRIBE viewd;", "42P01", Some("Did you mean VIEWED?")),
        ("SELECT k FROM s WHERE k IN ('x');", "22P02", None),
        ("SELECT 1 / 0;", "22012", Some("To skip the rows that fail, run SET ottla.on_error")),
        ("SET ottla.on_error = skip; RESET ottla.on_error; SELECT 1 / 0;", "22012", None),
        ("SET 'ottla.on_error' = 'skip'; SELECT 1 / 0; SELECT nothing;", "42703", None),
        ("SET ottla.on_error = 'ignore';", "22023", None),
        ("SELECT nothing FROM s;", "42703", None),
        // Names that look like the text of other errors.
        (r#"SELECT "is not supported" FROM s;"#, "42703", None),
        (r#"SELECT * FROM "cannot be resolved";"#, "42P01", None),
        ("SELECT UCSE('a');", "42883", Some("Did you mean UCASE?")),
        ("SELECT ABS('a', 'b');", "42883", None),
        ("SELECT k FROM s WHERE k = TRUE;", "42883", None),
        ("SELECT k FROM s WHERE;", "42601", None),
        ("SELECT v FROM s JOIN t ON s.k = t.k;", "42702", None),
        ("SELECT v, COUNT(*) FROM s GROUP BY k;", "42803", None),
        ("SELECT CAST(k AS nothing) FROM s;", "42704", None),
        ("SELECT DATE 'soon';", "22007", None),
        ("SELECT DISTINCT v FROM s EMIT CHANGES;", "0A000", Some("PostgreSQL's language")),
        (
            "CREATE STREAM r AS SELECT * FROM (SELECT * FROM s);",
            "0A000",
            Some("PostgreSQL's language"),
        ),
        ("CREATE VIEW viewed AS SELECT 1;", "42P07", None),
        ("DROP TABLE t;", "2BP01", None),
        ("DROP VIEW nothing;", "42P01", None),
        ("DESCRIBE FUNCTION ucse;", "42883", Some("Did you mean UCASE?")),
        ("INSERT INTO nothing VALUES (1);", "42P01", None),
        ("INSERT INTO s (nothing) VALUES (1);", "42703", None),
        ("INSERT INTO s VALUES (1, TRUE);", "42804", None),
        ("INSERT INTO s VALUES (1, 1 / 0);", "22000", None),
        ("INSERT INTO t (v) VALUES (1);", "23502", None),
        ("INSERT INTO stored VALUES (1, 1);", "42501", None),
        ("COPY nothing FROM STDIN;", "42P01", None),
        ("COPY t (v) FROM STDIN;", "23502", None),
        ("COPY stored (k) FROM STDIN;", "42501", None),
        ("COPY s FROM STDIN;", "22P04", None),
    ] {
        let fields = Interface::Postgres.run(server, statement).expect_err(statement);
        assert!(fields.contains(&format!("\0C{code}\0")), "{statement}: {fields:?}");
        let has_hint = hint.is_none_or(|hint| fields.contains(&format!("\0H{hint}")));
        assert!(has_hint, "{statement}: {fields:?}");
    }
}
