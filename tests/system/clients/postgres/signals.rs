//! Signals and incremental snapshots.

use super::Database;
use crate::clients::signals::{COLUMNS, SIGNAL_COLUMNS, Source};

const SCHEMA: &str = "schema1";
const SIGNAL_TABLE: &str = "myschema.debezium_signal";
/// From Debezium's manual, except for its `\'` escapes, which PostgreSQL does not accept.
const EXAMPLE: &str = r#"INSERT INTO myschema.debezium_signal (id, type, data)
    values ('ad-hoc-1', 'execute-snapshot',
    '{"data-collections": ["schema1.table1", "schema1.table2"],
    "type":"incremental",
    "additional-conditions":[{"data-collection": "schema1.table1" ,"filter":"color=''blue''"}]}');"#;

fn database(extra: &str) -> Option<Database> {
    let database = Database::start()?;
    let [first, second] = COLUMNS;
    let tables = format!(
        "CREATE SCHEMA myschema; CREATE TABLE myschema.debezium_signal {SIGNAL_COLUMNS}; CREATE SCHEMA schema1; \
         CREATE TABLE schema1.table1 {first}; CREATE TABLE schema1.table2 {second}; {extra}"
    );
    database.query("postgres", &tables);
    Some(database)
}

#[test]
fn a_table_that_is_added_later_is_read_while_it_changes_and_workers_are_killed() {
    let Some(database) = database(
        "ALTER TABLE schema1.table2 ALTER large SET STORAGE EXTERNAL; \
         CREATE TABLE schema1.gate (id int PRIMARY KEY); INSERT INTO schema1.gate VALUES (1); \
         CREATE FUNCTION block() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN \
           IF NEW.type = 'snapshot-window-open' AND (SELECT count(*) FROM myschema.debezium_signal, schema1.gate) >= 30 THEN \
             RAISE lock_not_available; \
           ELSIF NEW.type = 'snapshot-window-close' THEN \
             UPDATE schema1.table2 SET n = n + 1 WHERE a > 0 AND b = 'k''1'; \
           END IF; RETURN NEW; END $$; \
         CREATE TRIGGER block BEFORE INSERT ON myschema.debezium_signal FOR EACH ROW EXECUTE PROCEDURE block()",
    ) else {
        return;
    };
    let sql = |statements: &str| database.query("postgres", statements);
    let settings = database.source("postgres", "publication.autocreate.mode=filtered");
    // Values of this size are stored out of line, and updates do not include them.
    Source::new(&sql, SCHEMA, SIGNAL_TABLE, &settings)
        .reads_a_table_that_is_added_later(EXAMPLE, 2500);
}

#[test]
fn signals_of_a_topic_are_executed_once_without_a_write_to_the_database() {
    let Some(database) = database(
        "CREATE TYPE size AS ENUM ('small', 'large'); \
         CREATE TABLE schema1.ordered (n int, size size, at timestamptz, bytes bytea, amount numeric, \
           PRIMARY KEY (size, at, bytes, amount)) PARTITION BY LIST (size); \
         CREATE TABLE schema1.others PARTITION OF schema1.ordered DEFAULT; \
         INSERT INTO schema1.ordered VALUES (5, 'large', '2001-01-01', '', 0), (1, 'small', '2002-01-01', '\\x27', 9.5), \
           (2, 'small', '2002-01-01', '\\x27', 10), (3, 'small', '2002-01-01', '\\xff', 1), \
           (4, 'small', '2002-01-01 00:00:00.000001', '', 1)",
    ) else {
        return;
    };
    let sql = |statements: &str| database.query("postgres", statements);
    let settings = database.source("postgres", "publish.via.partition.root=true");
    Source::new(&sql, SCHEMA, SIGNAL_TABLE, &settings).takes_signals_from_a_topic("read.only=true");
}
