//! Reading a session's own writes, and `FLUSH`.

use ottla_client::ProducerRecord;

use super::platform::Platform;
use crate::sql_queries::postgres::Session;

const DEFINITIONS: &str = "
    CREATE STREAM orders (item STRING, n INT)
      WITH (KAFKA_TOPIC='orders', VALUE_FORMAT='DELIMITED', PARTITIONS=3);
    CREATE MATERIALIZED VIEW totals AS SELECT item, SUM(n) AS n FROM orders GROUP BY item;
    CREATE MATERIALIZED VIEW total AS SELECT SUM(n) AS n FROM totals;";
const INSERT: &str = "INSERT INTO orders VALUES ('a', 1), ('b', 1);";

#[test]
fn a_session_reads_its_own_writes_and_flush_waits_for_those_of_others() {
    let platform = Platform::start(1, 2);
    platform.run(DEFINITIONS);
    let mut session = Session::connect(&platform.servers[0]);
    for round in 1..=5 {
        session.rows(INSERT);
        assert_eq!(session.rows("SELECT n FROM totals WHERE item = 'a';"), [round.to_string()]);
        assert_eq!(session.rows("SELECT n FROM total;"), [(2 * round).to_string()]);
    }
    assert_eq!(platform.rows(&format!("{INSERT} SELECT n FROM total;")), ["12"]);
    platform.produce_lines("orders", 1, ["c,8".to_owned()].into_iter());
    assert_eq!(session.rows("FLUSH; SELECT n FROM total;"), ["20"]);

    // A paused view blocks only the waits for records that it has not read.
    session.rows(&format!("{INSERT} FLUSH; PAUSE totals;"));
    platform.produce_lines("orders", 1, ["c,8".to_owned()].into_iter());
    assert_eq!(session.rows("SELECT n FROM total;"), ["22"]);
    session.assert_fails("FLUSH;", "TOTALS is paused");
    session.assert_fails(&format!("{INSERT} SELECT n FROM total;"), "C55000");
    assert_eq!(session.rows("SELECT COUNT(*) FROM orders;"), ["18"]);
    assert_eq!(platform.rows("SELECT n FROM total;"), ["22"]);
    assert_eq!(session.rows("RESUME totals; FLUSH; SELECT n FROM total;"), ["32"]);

    let replace = "CREATE OR REPLACE MATERIALIZED VIEW totals AS
                   SELECT item, SUM(n) AS n FROM orders WHERE item = 'c' GROUP BY item;";
    assert_eq!(session.rows(&format!("{replace} FLUSH; SELECT n FROM total;")), ["16"]);
}

#[test]
fn a_read_waits_for_a_transaction_that_hides_the_sessions_write() {
    let platform = Platform::start(1, 1);
    platform.run(DEFINITIONS);
    let open = (0..3).map(|index| ProducerRecord::new("orders", "c,8").with_partition(index));
    let mut session = Session::connect(&platform.servers[0]);
    platform.produce_aborted_after(open, || {
        session.rows(&format!("{INSERT} SET statement_timeout = 1000;"));
        session.assert_fails("SELECT COUNT(*) FROM orders;", "statement timeout");
        session.assert_fails("SELECT n FROM total;", "statement timeout");
    });
    let select = "RESET statement_timeout; SELECT COUNT(*) FROM orders; SELECT n FROM total;";
    assert_eq!(session.rows(select), ["2", "2"]);
}

#[test]
fn a_session_reads_its_writes_to_a_table_that_was_created_again() {
    let platform = Platform::start(1, 1);
    let mut session = Session::connect(&platform.servers[0]);
    let create = "CREATE TABLE t (id int PRIMARY KEY);
                  CREATE MATERIALIZED VIEW v AS SELECT COUNT(*) FROM t;";
    session
        .rows(&format!("{create} INSERT INTO t VALUES (1), (2), (3); DROP VIEW v; DROP TABLE t;"));
    assert_eq!(session.rows(&format!("{create} SELECT COUNT(*) FROM v WHERE count > 0;")), ["0"]);
    assert_eq!(session.rows("INSERT INTO t VALUES (1); SELECT * FROM v;"), ["1"]);

    // The view outlives its topic, whose offsets start again.
    platform.cluster.tool("topics", &["--delete", "--topic", "t"]);
    platform.cluster.retry_tool(1, "topics", &["--create", "--topic", "t", "--partitions", "1"]);
    assert_eq!(session.rows("INSERT INTO t VALUES (2); SELECT * FROM v;"), ["2"]);
}

#[test]
fn flush_waits_for_the_records_of_an_added_partition() {
    let platform = Platform::start(1, 1);
    platform.run(
        "CREATE STREAM s (v INT) WITH (KAFKA_TOPIC='s', VALUE_FORMAT='DELIMITED', PARTITIONS=1);
         CREATE MATERIALIZED VIEW counted AS SELECT COUNT(*) AS n FROM s; FLUSH;",
    );
    platform.cluster.tool("topics", &["--alter", "--topic", "s", "--partitions", "2"]);
    platform.produce_lines("s", 1, ["1".to_owned()].into_iter());
    assert_eq!(Session::connect(&platform.servers[0]).rows("FLUSH; SELECT n FROM counted;"), ["1"]);
}

#[test]
fn a_wait_names_the_paused_view_that_holds_its_view_back() {
    let platform = Platform::start(1, 1);
    platform.run(
        "CREATE TABLE s (id int PRIMARY KEY); CREATE TABLE t (id int PRIMARY KEY);
         CREATE MATERIALIZED VIEW a AS SELECT COUNT(*) AS a FROM s;
         CREATE MATERIALIZED VIEW b AS SELECT COUNT(*) AS b FROM s JOIN t USING (id);
         CREATE MATERIALIZED VIEW c AS SELECT a, b FROM a, b;
         FLUSH; PAUSE a;",
    );
    platform.run("INSERT INTO s VALUES (1); SELECT * FROM b;");
    let error = platform.refusal("INSERT INTO t VALUES (1); SELECT * FROM c;");
    assert!(error.contains("The view A is paused"), "{error}");
}
