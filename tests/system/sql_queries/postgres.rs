//! Tables and time zones over PostgreSQL's protocol.

use std::net::{SocketAddrV4, TcpStream};

use bytes::Buf as _;
use harness::node::{Node, Setup};
use harness::service::Service;
use harness::wait::until_true;

use super::server::SQL_PORT;
use crate::sql_rights::interfaces::{open, read_message, read_until_ready, write_message};

pub const POSTGRES_PORT: u16 = 5439;

pub struct Session(TcpStream);

impl Session {
    pub fn connect(server: &Service) -> Self {
        let port = POSTGRES_PORT + server.address.port() - SQL_PORT;
        let mut socket = open(SocketAddrV4::new(*server.address.ip(), port));
        write_message(&mut socket, b"", b"\0\x03\0\0user\0ann\0\0");
        assert!(read_until_ready(&mut socket).is_ok);
        Self(socket)
    }

    /// Returns the rows of all statements with `|` between their values, or the error's fields.
    fn run(&mut self, statements: &str) -> Result<Vec<String>, String> {
        write_message(&mut self.0, b"Q", format!("{statements}\0").as_bytes());
        let mut rows = Vec::new();
        let mut error = None;
        loop {
            match read_message(&mut self.0) {
                (b'D', content) => rows.push(row_text(&content)),
                (b'E', content) => error = Some(String::from_utf8_lossy(&content).into_owned()),
                (b'Z', _) => return error.map_or(Ok(rows), Err),
                _ => {}
            }
        }
    }

    #[track_caller]
    pub fn rows(&mut self, statements: &str) -> Vec<String> {
        self.run(statements).expect(statements)
    }

    #[track_caller]
    pub fn assert_fails(&mut self, statements: &str, part: &str) {
        let error = self.run(statements).expect_err(statements);
        assert!(error.contains(part), "{statements}: {error:?}");
    }
}

fn row_text(mut content: &[u8]) -> String {
    let values = (0..content.get_i16()).map(|_| match usize::try_from(content.get_i32()) {
        Ok(length) => String::from_utf8_lossy(&content.copy_to_bytes(length)).into_owned(),
        Err(_) => "NULL".to_owned(),
    });
    values.collect::<Vec<_>>().join("|")
}

fn start() -> (Service, Node, Setup) {
    let setup =
        Setup::new().set("group.initial.rebalance.delay.ms", 0).set("ottla.sql.listener", "");
    let node = setup.start();
    let host = *setup.address().ip();
    let settings = format!(
        "bootstrap.servers={}
         ottla.sql.postgres.listener={host}:{POSTGRES_PORT}
         ksql.streams.state.dir=state
         ksql.server.command.response.timeout.ms=60000",
        node.address
    );
    let address = SocketAddrV4::new(host, SQL_PORT);
    let mut server = Service::sql(&setup.directory().join("sql"), address, &settings);
    server.start();
    (server, node, setup)
}

#[test]
fn table_keeps_its_rules_after_a_restart_and_owns_its_topic() {
    let (mut server, _node, _setup) = start();
    Session::connect(&server).rows(
        "CREATE TABLE items (id smallint PRIMARY KEY, code varchar(3) NOT NULL DEFAULT 'new', at timestamp);
         INSERT INTO items VALUES (1, 'a', NULL), (2, 'b', '2024-01-01 10:00:00.123456');",
    );
    server.process.kill();
    server.start();
    let mut session = Session::connect(&server);
    let rows = session.rows("INSERT INTO items (id) VALUES (1); SELECT * FROM items ORDER BY id;");
    assert_eq!(rows, ["1|new|NULL", "2|b|2024-01-01 10:00:00.123456"]);
    let defaults = session.rows(
        "SELECT (SELECT pg_get_expr(d.adbin, d.adrelid, true) FROM pg_attrdef d
                 WHERE d.adrelid = a.attrelid AND d.adnum = a.attnum AND a.atthasdef)
         FROM pg_attribute a WHERE a.attrelid = 'items'::regclass ORDER BY a.attnum;
         SELECT column_default FROM information_schema.columns WHERE table_name = 'items' AND column_name = 'code';",
    );
    assert_eq!(defaults, ["NULL", "'new'::text", "NULL", "'new'::text"]);
    session.assert_fails("INSERT INTO items VALUES (3, NULL);", "C23502");
    session.assert_fails("INSERT INTO items VALUES (3, 'long');", "C22001");
    session.assert_fails("CREATE TABLE items (id int);", "C42P07");

    let rows = session.rows(
        "DROP TABLE items; CREATE TABLE items (n int); INSERT INTO items VALUES (7), (7);
         SELECT * FROM items;",
    );
    assert_eq!(rows, ["7", "7"]);

    session.rows(
        "CREATE STREAM s (n INT) WITH (KAFKA_TOPIC='events', VALUE_FORMAT='JSON', PARTITIONS=1);
         INSERT INTO s VALUES (1); DROP STREAM s;",
    );
    session.assert_fails("CREATE TABLE events (n int);", "already has records");
    assert_eq!(session.rows("DROP TABLE IF EXISTS events; SELECT n FROM events;"), ["1"]);
}

#[test]
fn time_zone_follows_transactions_and_stays_with_a_view() {
    const NOON: &str = "SELECT timestamptz '2024-01-01 12:00+00', \
                        EXTRACT(HOUR FROM timestamptz '2024-01-01 12:00+00');";
    const UTC: &str = "2024-01-01 12:00:00+00|12";
    const BERLIN: &str = "2024-01-01 13:00:00+01|13";
    const TOKYO: &str = "2024-01-01 21:00:00+09|21";
    let (mut server, _node, _setup) = start();
    let mut session = Session::connect(&server);
    for (statements, expected) in [
        ("SET TIME ZONE 'Europe/Berlin';", BERLIN),
        ("BEGIN; SET LOCAL TIME ZONE 'Asia/Tokyo';", TOKYO),
        ("COMMIT;", BERLIN),
        ("BEGIN; SET timezone = 'Asia/Tokyo';", TOKYO),
        ("ROLLBACK;", BERLIN),
        ("RESET timezone;", UTC),
        ("BEGIN; SET TIME ZONE 'Asia/Tokyo'; COMMIT;", TOKYO),
    ] {
        session.rows(statements);
        assert_eq!(session.rows(NOON), [expected], "{statements}");
    }
    session.assert_fails("SET TIME ZONE 'Europe/Atlantis';", "C22023");
    session.assert_fails("ALTER SYSTEM 'timezone' = 'Asia/Tokyo';", "Use SET TIME ZONE");
    assert_eq!(Session::connect(&server).rows(NOON), [UTC]);
    let in_shell = server.run(&format!("SET TIME ZONE 'Asia/Tokyo'; {NOON}")).expect("valid");
    assert!(in_shell.ends_with("\n2024-01-01 21:00:00+09,21\n"), "{in_shell}");

    session.rows(
        "CREATE TABLE visits (at timestamptz); INSERT INTO visits VALUES ('2024-01-02 01:00');
         CREATE MATERIALIZED VIEW days AS SELECT at::date AS day, COUNT(*) FROM visits GROUP BY 1;",
    );
    server.process.stop();
    server.start();
    let mut session = Session::connect(&server);
    assert_eq!(session.rows("SELECT * FROM visits;"), ["2024-01-01 16:00:00+00"]);
    session.rows("INSERT INTO visits VALUES ('2024-01-01 16:00');");
    until_true("the view counts both visits on Tokyo's day", || {
        session.run("SELECT * FROM days;").is_ok_and(|rows| rows == ["2024-01-02|2"])
    });
}
