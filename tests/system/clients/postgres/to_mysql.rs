//! Copies a PostgreSQL table to MariaDB.

use tempfile::TempDir;

use super::Database;
use crate::clients::connect::Worker;
use crate::clients::node::Node;
use crate::clients::stores::until;
use crate::clients::{life, mysql};

#[test]
fn types_of_postgresql_reach_columns_of_mariadb() {
    let Some(database) = Database::start() else { return };
    let Some(copy) = mysql::Database::mariadb(&[]) else { return };
    let node = Node::start();
    let directory = TempDir::new().expect("temp dir is created");
    database.query(
        "postgres",
        "CREATE TABLE t (id uuid PRIMARY KEY, n int, note text NOT NULL, flag boolean, amount numeric, at timestamptz, \
         clock timetz, day date, doc jsonb, list text[], place point, bits bit(10)); \
         ALTER TABLE t ALTER note SET STORAGE EXTERNAL; \
         INSERT INTO t VALUES (md5('')::uuid, 1, repeat('x', 70000), true, 12.5, '2100-02-28 12:34:56.123456+02', \
         '12:00+02', '2024-02-29', '{\"a\": 1}', ARRAY['a', NULL], '(1,2)', B'1000000001')",
    );
    let login = format!(
        "connection.url={}\nconnection.user=mysqluser\nconnection.password=mysqlpw",
        copy.url()
    );
    let sink = format!("name=sink\n{}", life::sink(&login, "srv.public.t"));
    let worker =
        Worker::start(&node, directory.path(), &[], &[&database.source("postgres", ""), &sink]);
    let expect = |sql: &str, expected: &str| {
        let found = || {
            let status = worker.send("GET", "/connectors/sink/status", None).1;
            assert!(!status.contains("FAILED"), "{status}");
            copy.try_sql(sql).unwrap_or_else(|error| error)
        };
        until(found, |found| found == expected);
    };
    expect(
        "SELECT id, flag, round(amount, 2), at, clock, day, doc, list, st_astext(place), bits + 0 FROM t",
        "d41d8cd9-8f00-b204-e980-0998ecf8427e\t1\t12.50\t2100-02-28 10:34:56.123456\t10:00:00.000000\t2024-02-29\t\
         {\"a\": 1}\t[\"a\",null]\tPOINT(1 2)\t513",
    );
    // The server does not send the note again.
    database.query("postgres", "UPDATE t SET n = 2");
    expect("SELECT n, length(note) FROM t", "2\t70000");
    database.query("postgres", "DELETE FROM t");
    expect("SELECT count(*) FROM t", "0");
    worker.stop();
}
