//! Tests the JDBC connectors: the checks for all databases, PostgreSQL's types and privileges, and
//! PgBouncer.

use super::{Database, PASSWORD};
use crate::clients::jdbc::{
    SINK, SOURCE, TestDatabase, assert_fails, assert_invalid, numbers, status,
};
use crate::clients::stores::{Platform, until};
use crate::harness::server::{self, Server};

#[test]
fn times_keep_their_meaning_and_the_columns_of_the_mode_are_checked() {
    let Some(database) = Database::start() else { return };
    // The zone has no daylight saving time, so the test cannot run into a clock change.
    database.query("postgres", "ALTER DATABASE postgres SET timezone = 'America/Bogota'");
    database.query("postgres", "CREATE EXTENSION citext");
    let url = format!("jdbc:postgresql:///postgres?host={}", database.directory.path().display());
    let subject = TestDatabase {
        sql: &|sql| database.query("postgres", sql),
        client: &|| database.psql("postgres"),
        connection: format!(
            "connection.url={url}\nconnection.user=admin\nconnection.password={PASSWORD}"
        ),
        local: "timestamp",
        instant: "timestamptz",
        generated: "int GENERATED ALWAYS AS IDENTITY",
        loose: "citext",
        no_time: "-infinity",
        use_utc: "SET timezone = 'UTC'",
    };
    subject.check();
}

#[test]
fn what_a_restricted_user_cannot_read_exactly_is_reported() {
    let Some(database) = Database::start() else { return };
    let sql = |sql| database.query("postgres", sql);
    sql("CREATE USER reader PASSWORD 'reader';
        CREATE UNLOGGED TABLE lines (id serial, total int GENERATED ALWAYS AS (id * 12) STORED, lsn pg_lsn, amount numeric, fee numeric NOT NULL);
        INSERT INTO lines (lsn, amount, fee) VALUES ('1/2', 0.1, 1), (NULL, 1234567890123456789.01, 1);
        CREATE TABLE guarded (id serial); INSERT INTO guarded VALUES (1); ALTER TABLE guarded ENABLE ROW LEVEL SECURITY;
        CREATE TABLE partial (id serial, secret text);
        GRANT SELECT ON lines, guarded TO reader; GRANT SELECT (id) ON partial TO reader");
    let platform = Platform::start(&["lines", "guarded"]);
    let source = |table: &str| {
        format!(
            "{SOURCE}\nconnection.url=jdbc:postgresql:///postgres?host={}&user=reader&password=reader
            mode=incrementing\ntopic.prefix=\ntable.whitelist={table}",
            database.directory.path().display()
        )
    };
    assert_invalid(&platform, "partial", &source("partial"), "SELECT on all columns");
    assert_invalid(&platform, "denied", &source("guarded"), "row-level security hides rows");
    sql("INSERT INTO guarded VALUES (2); CREATE POLICY own ON guarded TO reader USING (id = 2)");
    platform.configure("guarded", &source("guarded"));
    assert_eq!(numbers(&platform, "guarded", "id", 1), [2]);
    assert!(!status(&platform, "guarded").contains("warnings"));

    let expect = |count: usize, expected: &str| {
        let records = platform.read("lines", |records| records.len() >= count);
        let value = records[count - 1].value_str().expect("a value");
        assert!(value.contains(expected), "{value}");
    };
    platform.configure("lines", &source("lines"));
    expect(1, r#""total":12,"lsn":"1/2","amount":{"scale":1,"value":"AQ=="},"#);
    expect(2, r#""total":24,"lsn":null,"amount":{"scale":2,"value":"BrFOn4EvNmw1"},"#);

    // A connector whose offset lacks the mark of exact types keeps its doubles.
    let send = |method, path: &str, body| {
        platform.worker().send(method, &format!("/connectors/lines/{path}"), body)
    };
    send("PUT", "stop", None);
    let offsets = r#"{"offsets":[{"partition":{"protocol":"1","table":"public.lines"},"offset":{"incrementing":1}}]}"#;
    until(
        || format!("{:?}", send("PATCH", "offsets", Some(offsets))),
        |text| text.starts_with("(200"),
    );
    send("PUT", "resume", None);
    expect(3, r#""total":24,"lsn":null,"amount":1.2345678901234568E18,"#);
    let warnings = until(
        || status(&platform, "lines"),
        |status| status.contains("public.lines.amount has numbers that are rounded"),
    );
    assert!(!warnings.contains("123456789"), "{warnings}");
}

#[test]
fn warnings_about_tables_end_with_their_cause() {
    let Some(database) = Database::start() else { return };
    let sql = |sql| database.query("postgres", sql);
    sql("CREATE USER app PASSWORD 'app'; CREATE SCHEMA app AUTHORIZATION app;
        CREATE TABLE items (id int, n int); ALTER TABLE items ENABLE ROW LEVEL SECURITY; GRANT ALL ON items TO app;
        CREATE POLICY large ON items USING (n > 9);
        CREATE TABLE frozen (id int, n int); INSERT INTO frozen VALUES (1); GRANT ALL ON frozen TO app;
        ALTER TABLE frozen ENABLE ROW LEVEL SECURITY; CREATE POLICY only_read ON frozen FOR SELECT USING (true);
        SET ROLE app; CREATE TABLE app.items (id serial, n int); INSERT INTO app.items DEFAULT VALUES;
        CREATE UNLOGGED TABLE app.cache (note text)");
    let platform = Platform::start(&["items"]);
    let url = format!(
        "connection.url=jdbc:postgresql:///postgres?host={}&user=app&password=app",
        database.directory.path().display()
    );
    let source = format!("{SOURCE}\n{url}\nmode=incrementing\ntopic.prefix=\nschema.pattern=app");
    platform.configure("source", &source);
    let update =
        "table.name.format=public.items\ninsert.mode=update\npk.mode=record_value\npk.fields=id";
    platform.configure("sink", &format!("{SINK}\n{url}\ntopics=items\n{update}"));
    let frozen = format!("{SINK}\n{url}\ntopics=items\n{update}\ntable.name.format=public.frozen");
    assert_fails(&platform, "frozen", &frozen, "keeps this user from changing a row");
    assert_invalid(
        &platform,
        "named",
        &format!("{source}\ntable.whitelist=cache"),
        "no auto-incremented column",
    );
    let warnings =
        [("source", "unlogged table app.cache is not read"), ("sink", "row-level security")];
    for (name, warning) in warnings {
        until(|| status(&platform, name), |status| status.contains(warning));
    }
    sql("ALTER TABLE app.cache ADD id serial; ALTER USER app BYPASSRLS");
    for (name, _) in warnings {
        until(|| status(&platform, name), |status| !status.contains("hint"));
    }
}

#[test]
fn rows_are_copied_through_pgbouncer_in_session_and_transaction_pooling() {
    let Some(program) = server::program("pgbouncer", "apt-get install pgbouncer") else { return };
    let Some(database) = Database::start() else { return };
    let sql = |sql: &str| database.query("postgres", sql);
    sql("CREATE SCHEMA shop; CREATE TABLE shop.orders (id int PRIMARY KEY, at timestamp, span interval, bytes bytea, part float8);
        INSERT INTO shop.orders VALUES (1, '2024-02-03', '1 day 2 hours', 'abc', 0.30000000000000004);
        ALTER ROLE admin SET DateStyle = German; ALTER ROLE admin SET IntervalStyle = sql_standard;
        ALTER ROLE admin SET bytea_output = escape; ALTER ROLE admin SET extra_float_digits = 0");
    let mut pooler = Server::prepare();
    let port = pooler.port;
    let target = format!(
        "host={} dbname=postgres user=admin password='{PASSWORD}'",
        database.directory.path().display()
    );
    // Resetting the session after each transaction exposes any reliance on session state.
    let settings = format!(
        "[databases]\nsession = {target} pool_mode=session\ntransaction = {target} pool_mode=transaction pool_size=1\n\
         [pgbouncer]\nlisten_addr=127.0.0.1\nlisten_port={port}\nunix_socket_dir=\nauth_type=any\nserver_reset_query_always=1\n"
    );
    std::fs::write(pooler.directory().join("pool.ini"), settings).expect("the write succeeds");
    let mut arguments = vec!["pool.ini".to_owned()];
    if super::number("id", &["-u"]) == Some(0) {
        arguments.push("--user=postgres".to_owned());
    }
    pooler.start(&program, &arguments);

    let pools = ["session", "transaction"];
    let platform = Platform::start(&pools);
    for pool in pools {
        sql(&format!("CREATE TABLE shop.{pool} (LIKE shop.orders)"));
        let url = format!(
            "connection.url=jdbc:postgresql://127.0.0.1:{port}/{pool}?user=admin&currentSchema=shop"
        );
        let source = format!(
            "{SOURCE}\nquery=SELECT * FROM orders\nmode=timestamp\ntimestamp.column.name=at\ntopic.prefix={pool}\n{url}"
        );
        platform.configure(&format!("from-{pool}"), &source);
        platform.configure(&format!("to-{pool}"), &format!("{SINK}\ntopics={pool}\n{url}"));
        let copied = format!("SELECT count(*) FROM shop.orders NATURAL JOIN shop.{pool}");
        until(|| sql(&copied), |count| count == "1");
        assert_fails(
            &platform,
            pool,
            &format!("{source}&options=-c%20jit=off"),
            "startup parameter",
        );
    }
}
