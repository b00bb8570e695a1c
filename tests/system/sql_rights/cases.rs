//! The catalog of the generated test, and each kind of statement with the rights that it needs.

use ottla_client::admin::AclOperation::{self, Alter, Create, Delete, Describe, Read, Write};

/// An operation on a topic, on the new topics or on the cluster.
pub type Need = (AclOperation, &'static str);

pub const ALPHA: &str = "in_alpha";
pub const BRAVO: &str = "in_bravo";
/// A topic without a declaration.
pub const RAW: &str = "in_raw";
pub const TOTALS: &str = "out_totals";
pub const COPIED: &str = "out_copied";
pub const TOPICS: [&str; 5] = [ALPHA, BRAVO, RAW, TOTALS, COPIED];
/// The prefix of the topics that the statements create and delete.
pub const NEW: &str = "new_";
pub const CLUSTER: &str = "kafka-cluster";

pub const CATALOG: &str = "
    CREATE STREAM alpha (id INT, note STRING) WITH (KAFKA_TOPIC='in_alpha', VALUE_FORMAT='JSON');
    CREATE STREAM bravo (id INT, note STRING) WITH (KAFKA_TOPIC='in_bravo', VALUE_FORMAT='JSON');
    CREATE VIEW merged AS SELECT id, note FROM bravo UNION ALL SELECT id, note FROM in_raw;
    CREATE MATERIALIZED VIEW totals WITH (KAFKA_TOPIC='out_totals')
        AS SELECT id, COUNT(*) AS n FROM alpha GROUP BY id;
    CREATE STREAM copied WITH (KAFKA_TOPIC='out_copied') AS SELECT id FROM bravo;";

/// The words that a response may contain only for a user with all of these rights, unless the
/// statement has them.
pub const SECRETS: [(&str, &[Need]); 12] = [
    ("alpha", &[(Describe, ALPHA)]),
    ("bravo", &[(Describe, BRAVO)]),
    ("in_raw", &[(Describe, RAW)]),
    ("totals", &[(Describe, TOTALS)]),
    ("copied", &[(Describe, COPIED)]),
    ("merged", &[(Describe, BRAVO), (Describe, RAW)]),
    ("first-note", &[(Read, ALPHA)]),
    ("second-note", &[(Read, BRAVO)]),
    ("third-note", &[(Read, RAW)]),
    ("sampled_field", &[(Read, RAW)]),
    ("from alpha group by", &[(Read, ALPHA)]),
    ("bootstrap.servers", &[(Alter, CLUSTER)]),
];

/// The first record of each input topic.
pub const RECORDS: [(&str, &str); 3] = [
    (ALPHA, r#"{"id":1,"note":"first-note"}"#),
    (BRAVO, r#"{"id":1,"note":"second-note"}"#),
    (RAW, r#"{"id":1,"note":"third-note","sampled_field":1}"#),
];

/// A statement, in which `#` is a new number, `{copy}` the ID of the query that writes `COPIED`, and
/// `{started}` the ID of the query that the preparation has started.
#[derive(Clone, Copy, Default)]
pub struct Case {
    pub statement: &'static str,
    pub needs: &'static [Need],
    /// The statements that an administrator runs before and after it.
    pub before: &'static str,
    pub after: &'static str,
    /// The word that a listing has for a user with these rights.
    pub lists: Option<(&'static str, &'static [Need])>,
}

impl Case {
    fn new(statement: &'static str, needs: &'static [Need]) -> Self {
        Self { statement, needs, ..Self::default() }
    }

    fn listing(statement: &'static str, word: &'static str, needs: &'static [Need]) -> Self {
        Self { lists: Some((word, needs)), ..Self::new(statement, &[]) }
    }

    fn between(self, before: &'static str, after: &'static str) -> Self {
        Self { before, after, ..self }
    }
}

pub fn all() -> Vec<Case> {
    [queries(), listings(), declarations(), persistent_queries(), server()].concat()
}

fn queries() -> Vec<Case> {
    vec![
        Case::new("SELECT 1;", &[]),
        Case::new("SELECT * FROM alpha;", &[(Read, ALPHA)]),
        Case::new("SELECT * FROM alpha EMIT CHANGES LIMIT 1;", &[(Read, ALPHA)]),
        Case::new("SELECT * FROM in_raw;", &[(Read, RAW)]),
        Case::new("SELECT * FROM merged;", &[(Read, BRAVO), (Read, RAW)]),
        Case::new("SELECT * FROM totals WHERE id = 1;", &[(Read, TOTALS)]),
        Case::new("SELECT * FROM copied;", &[(Read, COPIED)]),
        Case::new("WITH alpha AS (SELECT * FROM bravo) SELECT * FROM alpha;", &[(Read, BRAVO)]),
        Case::new(
            "SELECT note FROM alpha WHERE id IN (SELECT id FROM bravo);",
            &[(Read, ALPHA), (Read, BRAVO)],
        ),
        Case::new("SUBSCRIBE totals LIMIT 1;", &[(Read, TOTALS)]),
        Case::new("PRINT in_bravo FROM BEGINNING LIMIT 1;", &[(Read, BRAVO)]),
        Case::new("EXPLAIN SELECT * FROM in_raw;", &[(Read, RAW)]),
        Case::new("INSERT INTO alpha (id) VALUES (1);", &[(Write, ALPHA)]),
        Case::new("COPY bravo (id) FROM STDIN;", &[(Write, BRAVO)]),
    ]
}

fn listings() -> Vec<Case> {
    vec![
        Case::listing("SHOW TOPICS;", "in_raw", &[(Describe, RAW)]),
        Case::listing("SHOW ALL TOPICS EXTENDED;", "in_alpha", &[(Describe, ALPHA)]),
        Case::listing("SHOW STREAMS;", "bravo", &[(Describe, BRAVO)]),
        Case::listing("DESCRIBE STREAMS EXTENDED;", "copied", &[(Describe, COPIED)]),
        Case::listing("SHOW VIEWS;", "merged", &[(Describe, BRAVO), (Describe, RAW)]),
        Case::listing("SHOW QUERIES;", "totals", &[(Describe, TOTALS)]),
        Case::listing("SHOW QUERIES EXTENDED;", "bravo", &[(Describe, COPIED), (Read, BRAVO)]),
        Case::listing("SHOW PROPERTIES;", "bootstrap.servers", &[(Alter, CLUSTER)]),
        Case::new("SHOW TABLES;", &[]),
        Case::new("SHOW TYPES;", &[]),
        Case::new("FLUSH;", &[]),
        Case::new("DESCRIBE FUNCTION abs;", &[]),
        Case::new("DESCRIBE alpha EXTENDED;", &[(Describe, ALPHA)]),
        Case::new("DESCRIBE totals EXTENDED;", &[(Describe, TOTALS)]),
        Case::new("DESCRIBE in_raw;", &[(Read, RAW)]),
        Case::new("DESCRIBE merged;", &[(Describe, BRAVO), (Read, RAW)]),
        Case::new("EXPLAIN {copy};", &[(Describe, COPIED), (Read, BRAVO)]),
        Case::new("ASSERT TOPIC in_raw;", &[(Describe, RAW)]),
        Case::new("DEFINE name = 'value';", &[]),
    ]
}

fn declarations() -> Vec<Case> {
    const ON_ALPHA: &str =
        "CREATE STREAM s# (id INT) WITH (KAFKA_TOPIC='in_alpha', VALUE_FORMAT='JSON');";
    const ON_NEW: &str =
        "CREATE STREAM s# (id INT) WITH (KAFKA_TOPIC='new_#', PARTITIONS=1, VALUE_FORMAT='JSON');";
    const TABLE: &str = "CREATE TABLE new_table_# (id INT PRIMARY KEY);";
    const DROP_TABLE: &str = "DROP TABLE IF EXISTS new_table_#;";
    const VIEW: &str = "CREATE VIEW v# AS SELECT id FROM in_raw;";
    const DROP: &str = "DROP STREAM IF EXISTS s#;";
    const DROP_VIEW: &str = "DROP VIEW IF EXISTS v#;";
    vec![
        Case::new(ON_ALPHA, &[(Read, ALPHA)]).between("", DROP),
        Case::new(ON_NEW, &[(Read, NEW), (Create, NEW)]).between("", DROP),
        Case::new("ALTER STREAM s# ADD COLUMN more INT;", &[(Read, ALPHA), (Write, ALPHA)])
            .between(ON_ALPHA, DROP),
        Case::new("DROP STREAM s#;", &[(Read, ALPHA), (Write, ALPHA)]).between(ON_ALPHA, DROP),
        Case::new("DROP STREAM s# DELETE TOPIC;", &[(Delete, NEW)]).between(ON_NEW, DROP),
        Case::new(TABLE, &[(Write, NEW), (Create, NEW)]).between("", DROP_TABLE),
        Case::new("DROP TABLE new_table_#;", &[(Write, NEW), (Delete, NEW)])
            .between(TABLE, DROP_TABLE),
        Case::new(VIEW, &[(Read, RAW)]).between("", DROP_VIEW),
        Case::new(
            "CREATE OR REPLACE VIEW v# AS SELECT id FROM alpha;",
            &[(Read, RAW), (Write, RAW), (Read, ALPHA)],
        )
        .between(VIEW, DROP_VIEW),
        Case::new("DROP VIEW v#;", &[(Read, RAW), (Write, RAW)]).between(VIEW, DROP_VIEW),
    ]
}

fn persistent_queries() -> Vec<Case> {
    const STREAM: &str =
        "CREATE STREAM s# WITH (KAFKA_TOPIC='new_#') AS SELECT id FROM alpha EMIT CHANGES;";
    const VIEW: &str =
        "CREATE MATERIALIZED VIEW v# WITH (KAFKA_TOPIC='new_#') AS SELECT id FROM merged;";
    const DROP: &str = "DROP STREAM IF EXISTS s#;";
    const DROP_VIEW: &str = "DROP VIEW IF EXISTS v#;";
    vec![
        Case::new(STREAM, &[(Read, ALPHA), (Write, NEW), (Create, NEW)]).between("", DROP),
        Case::new(VIEW, &[(Read, BRAVO), (Read, RAW), (Write, NEW), (Create, NEW)])
            .between("", DROP_VIEW),
        Case::new(
            "INSERT INTO copied WITH (QUERY_ID='I#') SELECT id FROM alpha EMIT CHANGES;",
            &[(Read, ALPHA), (Write, COPIED)],
        )
        .between("", "TERMINATE I#;"),
        Case::new("TERMINATE {started};", &[(Write, NEW)]).between(STREAM, DROP),
        Case::new("DROP VIEW v#;", &[(Write, NEW), (Delete, NEW)]).between(VIEW, DROP_VIEW),
        Case::new("PAUSE {copy};", &[(Write, COPIED)]).between("", "RESUME {copy};"),
        Case::new("RESUME totals;", &[(Write, TOTALS)]),
        Case::new("RESUME ALL;", &[(Write, TOTALS), (Write, COPIED)]),
    ]
}

fn server() -> Vec<Case> {
    let statements = [
        "ALTER SYSTEM 'auto.offset.reset'='earliest';",
        "CREATE TYPE t# AS INT;",
        "DROP TYPE IF EXISTS t#;",
        "SHOW CONNECTORS;",
        "DESCRIBE CONNECTOR c;",
        "CREATE SINK CONNECTOR c WITH ('connector.class'='none');",
        "DROP CONNECTOR c;",
    ];
    statements.map(|statement| Case::new(statement, &[(Alter, CLUSTER)])).into()
}
