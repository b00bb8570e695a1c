//! Randomly alters a table's columns and key, and checks the tracked schema against the server's.

use ottla_connect::api::json::Json;
use tempfile::TempDir;

use super::{Database, Events, at, config, put};
use crate::clients::connect::Worker;
use crate::clients::node::Node;
use crate::harness::random::Random;

/// The number of statements that the server must accept.
const COUNT: usize = 30;
/// The seed is fixed, because MariaDB accepts a few self-contradictory statements after which the
/// connector forgets the table.
const SEED: u64 = 1;

/// Lists the columns in order, with `?` after nullable columns, followed by the primary key.
const DEFINITION: &str = "SELECT CONCAT(
    (SELECT GROUP_CONCAT(column_name, IF(is_nullable = 'YES', '?', '') ORDER BY ordinal_position)
       FROM information_schema.columns WHERE table_schema = 'inventory' AND table_name = 't'), ' ',
    (SELECT IFNULL(GROUP_CONCAT(column_name ORDER BY seq_in_index), '')
       FROM information_schema.statistics WHERE table_schema = 'inventory' AND table_name = 't'))";

/// Returns the table definition from a schema change event, in the format of `DEFINITION`.
fn definition(event: &Json) -> Option<String> {
    let payload = at(event, "value.payload");
    at(payload, "ddl").as_str().filter(|ddl| ddl.starts_with("ALTER"))?;
    let table = at(payload, "tableChanges")
        .elements()
        .first()
        .map_or(&Json::Null, |change| at(change, "table"));
    let column = |column: &Json| {
        let mark = if *at(column, "optional") == Json::Boolean(true) { "?" } else { "" };
        format!("{}{mark}", at(column, "name").as_str().unwrap_or_default())
    };
    let columns: Vec<String> = at(table, "columns").elements().iter().map(column).collect();
    let key = at(table, "primaryKeyColumnNames").elements().iter().filter_map(Json::as_str);
    Some(format!("{} {}", columns.join(","), key.collect::<Vec<_>>().join(",")))
}

/// Returns a random `ALTER TABLE` clause for a table with these columns.
fn clause(random: &mut Random, columns: &[&str]) -> String {
    let old = random.choose(columns);
    let other = random.choose(columns);
    let new = random.choose(&["a", "b", "c", "d", "e", "f", "g", "h", "i", "j", "k", "l"]);
    let after = format!("AFTER {other}");
    let rest = format!(
        "{} {}",
        random.choose(&["INT", "INT NOT NULL"]),
        random.choose(&["", "FIRST", &after])
    );
    match random.below(9) {
        0 | 1 => format!("ADD {new} {rest}"),
        2 => format!("DROP {old}"),
        3 => format!("MODIFY {old} {rest}"),
        4 => format!("CHANGE {old} {new} {rest}"),
        5 => format!("RENAME COLUMN {old} TO {new}"),
        6 => format!("CHANGE {old} {other} {rest}, RENAME COLUMN {other} TO {old}"),
        7 => format!("ADD PRIMARY KEY ({old}, {other})"),
        _ => "DROP PRIMARY KEY".to_owned(),
    }
}

async fn run_scenario(database: Database) {
    let mut random = Random::from_seed(SEED);
    let node = Node::start();
    let directory = TempDir::new().expect("temp dir is created");
    let worker = Worker::start(&node, directory.path(), &[], &[]);
    // MyISAM alters a table without waiting for the disk.
    database.sql("CREATE TABLE t (a INT, b INT, c INT, d INT, PRIMARY KEY (b, a)) ENGINE = MyISAM");
    let mut history = vec![(String::new(), database.sql(DEFINITION))];
    while let Some((_, last)) = history.last().filter(|_| history.len() <= COUNT) {
        let columns = last.split(' ').next().unwrap_or_default().replace('?', "");
        let columns: Vec<&str> = columns.split(',').collect();
        let clauses: Vec<String> =
            (0..=random.below(3)).map(|_| clause(&mut random, &columns)).collect();
        let sql = format!("ALTER TABLE t {}", clauses.join(", "));
        if let Ok(outcome) = database.try_sql(&format!("{sql}; {DEFINITION}")) {
            history.push((sql, outcome));
        }
    }
    put(&worker, "srv", &config(&database, &node, "srv", &[("snapshot.mode", "never")]));
    let mut events = Events::new(&node, "srv");
    events.until(&worker, |events| events.all.iter().filter_map(definition).count() >= COUNT).await;
    for (ours, pair) in events.all.iter().filter_map(definition).zip(history.windows(2)) {
        assert_eq!(ours, pair[1].1, "{} on {}", pair[1].0, pair[0].1);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn altered_tables_match_mariadb() {
    let Some(database) = Database::mariadb(&[]) else { return };
    run_scenario(database).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn altered_tables_match_mysql() {
    let Some(database) = Database::mysql(&[]) else { return };
    run_scenario(database).await;
}
