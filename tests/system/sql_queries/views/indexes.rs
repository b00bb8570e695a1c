//! Indexes of views, and reads of a range of a view's key.

use super::platform::Platform;
use crate::harness::wait::until_true;
use crate::sql_queries::postgres::Session;

const DEFINITIONS: &str = "
    CREATE STREAM events (id INT, score INT)
      WITH (KAFKA_TOPIC='events', VALUE_FORMAT='DELIMITED', PARTITIONS=3);
    CREATE MATERIALIZED VIEW scores AS SELECT id, SUM(score) AS score FROM events GROUP BY id;";

/// Each query divides by zero for the row with the ID 2000. Those with `LIMIT` match that row, and so
/// fail if they scan.
const QUERIES: [(&str, &str); 4] = [
    ("score = 70", "7"),
    ("score BETWEEN 10 AND 30000 ORDER BY score LIMIT 2", "1 2"),
    ("TRUE ORDER BY score DESC LIMIT 2 OFFSET 1", "4999 4998"),
    ("id < 4000 ORDER BY id DESC LIMIT 2", "3999 3998"),
];

/// Waits until no server scans the view.
fn wait_for_index(platform: &Platform) {
    for server in &platform.servers {
        for (clauses, ids) in QUERIES {
            let query = format!("SELECT id FROM scores WHERE 0 / (id - 2000) = 0 AND {clauses};");
            let expected = format!("id\n{}\n", ids.replace(' ', "\n"));
            until_true(&query, || server.run(&query).is_ok_and(|rows| rows == expected));
        }
    }
}

#[test]
fn every_server_reads_only_the_matching_rows() {
    let mut platform = Platform::start(1, 2);
    platform.run(DEFINITIONS);
    platform.produce_lines("events", 1, (0..=5000).map(|id| format!("{id},{}", 10 * id)));
    platform.run("FLUSH;");
    let scan = "SELECT id FROM scores WHERE 0 / (id - 2000) = 0 ORDER BY score LIMIT 1;";
    assert!(platform.refusal(scan).contains("by zero"));
    platform.run("CREATE INDEX ON scores (score);");
    wait_for_index(&platform);
    let plan =
        platform.run("EXPLAIN SELECT id FROM scores WHERE score > 5 ORDER BY score LIMIT 3;");
    let line = "Index scan of SCORES using scores_score_idx: range of score; first 3 by score";
    assert!(plan.contains(line), "{plan}");

    let mut session = Session::connect(&platform.servers[1]);
    session.rows("INSERT INTO events VALUES (9, 1);");
    assert_eq!(session.rows("SELECT id, score FROM scores WHERE score IN (90, 91);"), ["9|91"]);

    platform.kill_and_restart(0);
    platform.kill_and_restart(1);
    wait_for_index(&platform);
    platform.run(
        "CREATE OR REPLACE MATERIALIZED VIEW scores AS
           SELECT MAX(score) AS score, id FROM events GROUP BY id;",
    );
    wait_for_index(&platform);
    platform.run("DROP INDEX scores_score_idx;");
    assert!(platform.refusal(scan).contains("by zero"));
}

#[test]
fn statements_on_indexes_are_checked() {
    let platform = Platform::start(1, 1);
    platform.run(DEFINITIONS);
    platform.run(
        "CREATE MATERIALIZED VIEW copies AS SELECT * FROM events;
         CREATE MATERIALIZED VIEW lists AS SELECT id, ARRAY[id] AS ids FROM scores;
         CREATE INDEX by_score ON scores USING btree (score DESC NULLS LAST, id);
         CREATE INDEX IF NOT EXISTS by_score ON scores (id);
         DROP INDEX IF EXISTS other;",
    );
    let description =
        platform.servers[0].request_ok("POST", "/ksql", r#"{"ksql": "DESCRIBE scores;"}"#);
    let indexes = r#""indexes":[{"name":"by_score","columns":["score","id"]}]"#;
    assert!(description.contains(indexes), "{description}");
    let mut session = Session::connect(&platform.servers[0]);
    for (statement, error) in [
        ("CREATE INDEX by_score ON scores (id);", "42P07"),
        ("CREATE UNIQUE INDEX ON scores (id);", "A unique index is not supported"),
        ("CREATE INDEX ON scores (ABS(id));", "An index on an expression is not supported"),
        ("CREATE INDEX ON scores (id) WHERE id > 0;", "A partial index is not supported"),
        ("CREATE INDEX ON scores USING hash (id);", "other than btree"),
        ("CREATE INDEX ON scores (missing);", "has no column missing"),
        ("CREATE INDEX ON lists (ids);", "cannot be indexed"),
        ("CREATE INDEX ON copies (id);", "only grows"),
        ("CREATE INDEX ON events (id);", "Only a materialized view"),
        ("CREATE INDEX ON missing (id);", "42P01"),
        ("DROP INDEX other;", "42704"),
    ] {
        session.assert_fails(statement, error);
    }
    session.rows("DROP VIEW lists;");
    session.assert_fails(
        "CREATE OR REPLACE MATERIALIZED VIEW scores AS SELECT id, COUNT(*) FROM events GROUP BY id;",
        "until its index by_score is dropped",
    );
    session.rows("DROP VIEW scores;");
    session.assert_fails("DROP INDEX by_score;", "does not exist");
}
