//! Signals and incremental snapshots.

use super::Database;
use crate::clients::signals::{COLUMNS, SIGNAL_COLUMNS, Source};

const SCHEMA: &str = "db1";
const SIGNAL_TABLE: &str = "db1.debezium_signal";
/// From Debezium's manual.
const EXAMPLE: &str = r#"INSERT INTO db1.debezium_signal (id, type, data)
    values ('ad-hoc-1', 'execute-snapshot',
    '{"data-collections": ["db1.table1", "db1.table2"],
    "type":"incremental",
    "additional-conditions":[{"data-collection": "db1.table1" ,"filter":"color=\'blue\'"}]}');"#;

/// Creates the tables and returns the source connector's settings.
fn prepare(database: &Database, extra: &str) -> String {
    let [first, second] = COLUMNS;
    database.sql(&format!(
        "CREATE DATABASE db1; CREATE TABLE db1.debezium_signal {SIGNAL_COLUMNS}; \
         GRANT INSERT, DELETE ON db1.debezium_signal TO debezium; \
         CREATE TABLE db1.table1 {first}; CREATE TABLE db1.table2 {second};\n{extra}"
    ));
    format!(
        "name=source\nconnector.class=io.debezium.connector.mysql.MySqlConnector\n\
         database.hostname=127.0.0.1\ndatabase.port={}\ndatabase.user=debezium\ndatabase.password=dbz\n\
         database.server.id=184054\ntopic.prefix=srv\ndatabase.include.list=db1\n\
         schema.history.internal.kafka.topic=history\nschema.history.internal.kafka.bootstrap.servers=NODE",
        database.port()
    )
}

#[test]
fn a_table_that_is_added_later_is_read_while_it_changes_and_workers_are_killed() {
    // Without gap locks, the trigger and the test never block each other.
    let Some(database) = Database::mariadb(&["--transaction-isolation=READ-COMMITTED"]) else {
        return;
    };
    let settings = prepare(
        &database,
        "CREATE TABLE db1.gate (id int PRIMARY KEY); INSERT INTO db1.gate VALUES (1);\n\
         DELIMITER //\n\
         CREATE TRIGGER db1.block BEFORE INSERT ON db1.debezium_signal FOR EACH ROW \
           IF NEW.type = 'snapshot-window-open' AND (SELECT count(*) FROM db1.debezium_signal, db1.gate) >= 30 THEN \
             SIGNAL SQLSTATE 'HY000' SET MYSQL_ERRNO = 1205; \
           ELSEIF NEW.type = 'snapshot-window-close' THEN \
             UPDATE db1.table2 SET n = n + 1 WHERE a > 0 AND b = 'k''1'; \
           END IF//",
    );
    let sql = |statements: &str| database.sql(statements);
    let source = Source::new(&sql, SCHEMA, SIGNAL_TABLE, &settings);
    source.reads_a_table_that_is_added_later(EXAMPLE, 10);
}

fn takes_signals_from_a_topic(database: Option<Database>) {
    let Some(database) = database else { return };
    let settings = prepare(
        &database,
        r"CREATE TABLE db1.ordered (n int, size enum('small', 'large'), at timestamp(6), bytes varbinary(4),
            amount decimal(30), name varchar(4), PRIMARY KEY (size, at, bytes, amount, name));
          INSERT INTO db1.ordered VALUES (7, 'large', '2001-01-01', '', 0, ''),
            (1, 'small', '2002-01-01', X'27', 100000000000000000000001, 'z'),
            (2, 'small', '2002-01-01', X'27', 100000000000000000000002, 'a\\'),
            (3, 'small', '2002-01-01', X'27', 100000000000000000000002, 'É'),
            (4, 'small', '2002-01-01', X'27', 100000000000000000000002, 'f'),
            (5, 'small', '2002-01-01', X'ff', 1, ''), (6, 'small', '2002-01-01 00:00:00.000001', '', 1, '')",
    );
    let sql = |statements: &str| database.sql(statements);
    let marks = "incremental.snapshot.watermarking.strategy=insert_delete";
    Source::new(&sql, SCHEMA, SIGNAL_TABLE, &settings).takes_signals_from_a_topic(marks);
}

#[test]
fn signals_of_a_topic_are_executed_once_on_mariadb() {
    takes_signals_from_a_topic(Database::mariadb(&[]));
}

#[test]
fn signals_of_a_topic_are_executed_once_on_mysql() {
    takes_signals_from_a_topic(Database::mysql(&[]));
}
