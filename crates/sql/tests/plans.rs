//! Tests for replaying stored plans and replacing stateful queries.

#[path = "plans/choices.rs"]
mod choices;
#[path = "plans/earlier_release.rs"]
mod earlier_release;
#[path = "../../streams/tests/cases/partitioned.rs"]
mod partitioned;
#[path = "plans/partitions.rs"]
mod partitions;
#[path = "plans/standard.rs"]
mod standard;
#[path = "plans/versions.rs"]
mod versions;

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_registry::schema::SchemaType;
use ottla_sql::engine::{ExecutedPlan, PersistentQuery, StatementPlan, TopicSize};
use ottla_sql::functions::FunctionContext;
use ottla_sql::json::Json;
use ottla_sql::parser::syntax::Parsed;
use ottla_sql::schemas::{MemorySchemas, RegisteredSchema, Schemas};
use ottla_sql::{Engine, StatementOutcome};
use ottla_streams_core::TopologyTestDriver;

/// A registry during an outage.
struct UnavailableRegistry;

impl Schemas for UnavailableRegistry {
    fn latest(&self, _: &str) -> Option<RegisteredSchema> {
        None
    }

    fn by_id(&self, _: u32) -> Option<RegisteredSchema> {
        None
    }

    fn register(&self, _: &str, _: SchemaType, _: &str) -> Result<u32, String> {
        Err("connection refused".to_owned())
    }

    fn try_latest(&self, _: &str) -> Result<Option<RegisteredSchema>, String> {
        Err("connection refused".to_owned())
    }

    fn try_by_id(&self, _: u32) -> Result<Option<RegisteredSchema>, String> {
        Err("connection refused".to_owned())
    }
}

fn engine(schemas: Arc<dyn Schemas>) -> Engine {
    let mut engine = Engine::new(schemas, FunctionContext::default());
    for topic in ["users", "clicks", "orders"] {
        engine.topics.insert(topic.to_owned(), TopicSize { partitions: 1, replicas: 1 });
    }
    engine
}

fn parse(engine: &Engine, statement: &str) -> Parsed {
    engine.parse(statement).expect(statement).remove(0)
}

/// Plans statements in order and serializes them as the command topic does.
fn plan(engine: &mut Engine, statements: &[&str]) -> Vec<(String, String)> {
    let plan = |statement: &&str| {
        let planned = engine.plan(&parse(engine, statement)).expect(statement);
        ((*statement).to_owned(), planned.to_json().to_string())
    };
    statements.iter().map(plan).collect()
}

fn execute_plan(engine: &mut Engine, (statement, plan): &(String, String)) -> ExecutedPlan {
    let plan = StatementPlan::from_json(&Json::parse_exact(plan).expect("JSON")).expect("a plan");
    engine.execute_plan(&parse(engine, statement), &plan).expect(statement)
}

fn query(executed: ExecutedPlan) -> PersistentQuery {
    assert_eq!(executed.error, None);
    let StatementOutcome::Query(query) = executed.outcome else { panic!("expected a query") };
    *query
}

/// Returns the names of a query's internal topics.
fn internal_topics(query: &PersistentQuery) -> Vec<String> {
    let mut names = Vec::new();
    for topics in query.topology.topics(&query.config).expect("topics") {
        names.extend(topics.changelogs.iter().map(|changelog| changelog.topic.to_string()));
        names.extend(topics.repartitions.keys().map(ToString::to_string));
    }
    names.sort();
    names
}

fn columns(engine: &Engine, source: &str) -> Vec<String> {
    engine.catalog.sources[source].columns.iter().map(|column| column.name.clone()).collect()
}

#[test]
fn planned_statements_need_no_registry_and_keep_their_columns() {
    let registry = Arc::new(MemorySchemas::default());
    let record = |fields: &str| {
        format!(
            r#"{{"type":"record","name":"u","fields":[{{"name":"name","type":"string"}}{fields}]}}"#
        )
    };
    registry.register("users-value", SchemaType::Avro, &record("")).expect("a schema");
    let statements = [
        "CREATE TABLE users (id INT PRIMARY KEY) WITH (KAFKA_TOPIC='users', VALUE_FORMAT='AVRO');",
        "CREATE STREAM clicks (user_id INT) WITH (KAFKA_TOPIC='clicks', VALUE_FORMAT='JSON');",
        "CREATE STREAM named WITH (VALUE_FORMAT='AVRO') AS SELECT user_id, name FROM clicks JOIN users ON user_id = id;",
        "CREATE TABLE counts AS SELECT user_id, COUNT(*) AS n FROM clicks GROUP BY user_id;",
    ];
    let mut first = engine(registry.clone());
    let stored = plan(&mut first, &statements);
    let city = r#",{"name":"city","type":["null","string"],"default":null}"#;
    registry.register("users-value", SchemaType::Avro, &record(city)).expect("a schema");
    let mut second = engine(Arc::new(UnavailableRegistry));
    let done: Vec<_> = stored.iter().map(|stored| execute_plan(&mut second, stored)).collect();
    assert_eq!(columns(&second, "USERS"), ["ID", "NAME"]);
    assert_eq!(columns(&second, "NAMED"), ["USER_ID", "NAME"]);
    let queries: Vec<_> = done.into_iter().skip(2).map(query).collect();
    assert_eq!(queries[0].id, "CSAS_NAMED_0");
    assert_eq!(queries[1].id, "CTAS_COUNTS_1");
    assert_eq!(queries[1].config.application_id(), "_confluent-ksql-default_query_CTAS_COUNTS_1");
}

#[test]
fn planned_settings_stay_in_effect() {
    let mut first = engine(Arc::new(MemorySchemas::default()));
    let format = "ksql.persistence.default.format.value".to_owned();
    first.settings.insert(format.clone(), "JSON".to_owned());
    let statements = ["CREATE STREAM clicks (user_id INT) WITH (KAFKA_TOPIC='clicks');"];
    let stored = plan(&mut first, &statements);
    let mut second = engine(Arc::new(MemorySchemas::default()));
    second.settings.insert(format.clone(), "DELIMITED".to_owned());
    execute_plan(&mut second, &stored[0]);
    assert_eq!(second.catalog.sources["CLICKS"].format.value.kind.name(), "JSON");
    assert_eq!(second.settings[&format], "DELIMITED");
}

#[test]
fn stores_and_internal_topics_keep_their_names() {
    const JOIN: &str =
        "CREATE STREAM paid AS SELECT c.user_id, c.page, o.price FROM clicks c LEFT JOIN orders o
                        WITHIN 1 MINUTE GRACE PERIOD 1 MINUTE ON c.user_id = o.user_id;";
    let statements = [
        "CREATE STREAM clicks (page STRING, user_id INT) WITH (KAFKA_TOPIC='clicks', VALUE_FORMAT='JSON');",
        "CREATE STREAM orders (price INT, user_id INT) WITH (KAFKA_TOPIC='orders', VALUE_FORMAT='JSON');",
        JOIN,
    ];
    let mut first = engine(Arc::new(MemorySchemas::default()));
    let stored = plan(&mut first, &statements);
    let mut second = engine(Arc::new(MemorySchemas::default()));
    let mut done: Vec<_> = stored.iter().map(|stored| execute_plan(&mut second, stored)).collect();
    let names = internal_topics(&query(done.remove(2)));
    assert_eq!(names.len(), 5, "{names:?}");
    // Another release may number the steps differently. The plan's numbers take precedence.
    let plan =
        StatementPlan::from_json(&Json::parse_exact(&stored[2].1).expect("JSON")).expect("a plan");
    let mut moved = plan.clone();
    let numbers = &mut moved.query.as_mut().expect("a query").node_numbers;
    assert_eq!(numbers.keys().collect::<Vec<_>>(), ["join-0", "key-0", "key-1"]);
    numbers.values_mut().for_each(|number| *number += 100);
    let moved = second.execute_plan(&parse(&second, JOIN), &moved).expect("executed");
    let moved_names = internal_topics(&query(moved));
    let shifted: Vec<_> = names
        .iter()
        .map(|name| {
            let Some(start) = name.find("00000000") else { return name.clone() };
            let (before, rest) = name.split_at(start);
            let (number, after) = rest.split_at(10);
            format!("{before}{:010}{after}", number.parse::<u32>().expect("a number") + 100)
        })
        .collect();
    assert_eq!(moved_names, shifted);
}

#[test]
fn unbuildable_query_stays_registered() {
    let mut first = engine(Arc::new(MemorySchemas::default()));
    let mut stored = plan(
        &mut first,
        &[
            "CREATE STREAM clicks (page STRING) WITH (KAFKA_TOPIC='clicks', VALUE_FORMAT='JSON');",
            "CREATE STREAM upper AS SELECT UCASE(page) AS page FROM clicks;",
            "CREATE STREAM again AS SELECT page FROM upper;",
        ],
    );
    // Simulate a user-defined function that was removed from the extension directory.
    stored[1].0 = stored[1].0.replace("UCASE", "SHOUT");
    let mut second = engine(Arc::new(MemorySchemas::default()));
    execute_plan(&mut second, &stored[0]);
    let broken = execute_plan(&mut second, &stored[1]);
    let error = broken.error.expect("a problem").message;
    assert!(error.contains("SHOUT"), "{error}");
    let StatementOutcome::Query(broken) = broken.outcome else { panic!("expected a query") };
    assert_eq!((&broken.id[..], &broken.sink_topic[..]), ("CSAS_UPPER_0", "UPPER"));
    assert_eq!(query(execute_plan(&mut second, &stored[2])).id, "CSAS_AGAIN_1");
}

#[test]
fn times_stay_in_the_zone_that_a_query_was_planned_in() {
    let statements = [
        "CREATE STREAM clicks (at STRING)
         WITH (KAFKA_TOPIC='clicks', VALUE_FORMAT='JSON', TIMESTAMP='at', TIMESTAMP_FORMAT='yyyy-MM-dd HH');",
        "CREATE STREAM times AS SELECT STRINGTOTIMESTAMP(at, 'yyyy-MM-dd HH') AS t FROM clicks;",
    ];
    let mut first = engine(Arc::new(MemorySchemas::default()));
    first.set_zone("CET-1CEST,M3.5.0,M10.5.0/3").expect("a valid time zone rule");
    let by_rule = plan(&mut first.clone(), &statements);
    first.set_zone("Europe/Berlin").expect("a zone");
    let named = plan(&mut first, &statements);
    let mut earlier = engine(Arc::new(MemorySchemas::default()));
    earlier.set_zone("Asia/Tokyo").expect("a zone");
    let again: Vec<_> = statements
        .iter()
        .map(|statement| {
            let parsed = parse(&earlier, statement);
            let plan = earlier.plan_legacy(&parsed).expect("a plan");
            ((*statement).to_owned(), plan.to_json().to_string())
        })
        .collect();
    const HOUR: i64 = 3_600_000;
    // 2026-07-01 12:00 in Berlin, and in UTC, which releases without stored plans used.
    let noon = 1_782_907_200_000;
    for (stored, time) in [(by_rule, noon - 2 * HOUR), (named, noon - 2 * HOUR), (again, noon)] {
        let mut engine = engine(Arc::new(MemorySchemas::default()));
        engine.set_zone("America/New_York").expect("a zone");
        let mut queries: Vec<_> =
            stored.iter().map(|stored| execute_plan(&mut engine, stored)).collect();
        let query = query(queries.remove(1));
        let mut driver = TopologyTestDriver::new(&query.topology, &query.config, 0).expect("valid");
        let record = (None, Some(r#"{"AT": "2026-07-01 12"}"#.into()));
        driver.pipe_input("clicks", record, 0, Vec::new()).expect("a record");
        let written = driver.read_output(&query.sink_topic).remove(0);
        assert_eq!(written.timestamp, Some(time));
        assert_eq!(written.value, Some(format!(r#"{{"T":{time}}}"#).into()));
    }
}

#[test]
fn invalid_patterns_are_accepted_only_from_earlier_releases() {
    let mut engine = engine(Arc::new(MemorySchemas::default()));
    let source = "CREATE STREAM clicks (at STRING)
         WITH (KAFKA_TOPIC='clicks', VALUE_FORMAT='JSON', TIMESTAMP='at', TIMESTAMP_FORMAT='yyyy-MM-dd hh aa');";
    let parsed = parse(&engine, source);
    let error = engine.clone().plan(&parsed).expect_err("an invalid Java pattern");
    let reason =
        "Invalid datetime format for config:TIMESTAMP_FORMAT, reason:Too many pattern letters: a";
    assert_eq!(error.error.message, reason);
    let again = engine.clone().plan_legacy(&parsed).expect("an earlier release accepted it");
    engine.execute_plan(&parsed, &again).expect("a stream");
    let copy = parse(&engine, "CREATE STREAM copy AS SELECT * FROM clicks;");
    let plan = engine.clone().plan(&copy).expect("a plan");
    let query = query(engine.execute_plan(&copy, &plan).expect("a query"));
    let mut driver = TopologyTestDriver::new(&query.topology, &query.config, 0).expect("valid");
    let record = (None, Some(r#"{"AT": "2023-11-14 10 PM"}"#.into()));
    driver.pipe_input("clicks", record, 0, Vec::new()).expect("a record");
    assert_eq!(driver.read_output(&query.sink_topic)[0].timestamp, Some(1_699_999_200_000));
}

#[test]
fn statements_get_provisional_plans_during_a_registry_outage() {
    let mut engine = engine(Arc::new(UnavailableRegistry));
    engine.number_queries_from(7);
    let source =
        parse(&engine, "CREATE STREAM a (x INT) WITH (KAFKA_TOPIC='clicks', VALUE_FORMAT='JSON');");
    engine.plan_legacy(&source).expect("no registry lookup is needed");
    let waiting = parse(&engine, "CREATE STREAM b WITH (VALUE_FORMAT='AVRO') AS SELECT x FROM a;");
    let error = engine.plan_legacy(&waiting).expect_err("an outage");
    assert_eq!(error.outage.as_deref(), Some("connection refused"));
    let plan = engine.provisional_plan(&waiting);
    let query = plan.query.as_ref().expect("a query");
    assert_eq!((&query.id[..], &query.reads[..]), ("CSAS_B_7", &["A".to_owned()][..]));
    let executed = engine.execute_plan(&waiting, &plan).expect("the provisional plan executes");
    assert!(executed.error.is_some() && !engine.catalog.sources.contains_key("B"));
    let next = parse(&engine, "CREATE TABLE c AS SELECT x, COUNT(*) AS n FROM a GROUP BY x;");
    let plan = engine.plan_legacy(&next).expect("no registry lookup is needed");
    assert_eq!(plan.query.expect("a query").id, "CTAS_C_8");
}

#[test]
fn queries_from_earlier_releases_skip_newer_checks() {
    let mut engine = engine(Arc::new(MemorySchemas::default()));
    let source =
        "CREATE STREAM a (n INT, l ARRAY<INT>) WITH (KAFKA_TOPIC='clicks', VALUE_FORMAT='JSON');";
    plan(&mut engine, &[source]);
    let wild = "CREATE STREAM b AS SELECT COALESCE(n, EXPLODE(l)) AS x FROM a;";
    let error =
        engine.clone().plan(&parse(&engine, wild)).expect_err("a conditional table function");
    assert!(error.error.message.contains("conditional arguments"), "{}", error.error);
    let again =
        engine.clone().plan_legacy(&parse(&engine, wild)).expect("an earlier release ran it");
    let executed = engine.execute_plan(&parse(&engine, wild), &again).expect("a query");
    assert_eq!(query(executed).id, "CSAS_B_0");
    assert_eq!(columns(&engine, "B"), ["X"]);
}

#[test]
fn terminated_query_id_is_not_reused() {
    let mut engine = engine(Arc::new(MemorySchemas::default()));
    let statements = [
        "CREATE STREAM a (id INT KEY, x INT) WITH (KAFKA_TOPIC='clicks', VALUE_FORMAT='JSON');",
        "CREATE TABLE b AS SELECT id, COUNT(*) AS n FROM a GROUP BY id;",
        "CREATE OR REPLACE TABLE b AS SELECT id, COUNT(*) AS n, AS_VALUE(id) AS i FROM a GROUP BY id;",
    ];
    plan(&mut engine, &statements);
    let ids = |engine: &Engine| engine.running.keys().cloned().collect::<Vec<_>>();
    assert_eq!(ids(&engine), ["CTAS_B_0"]);
    plan(&mut engine, &["TERMINATE CTAS_B_0;"]);
    // The earlier release reused the ID.
    let parsed = parse(&engine, statements[2]);
    let again = engine.clone().plan_legacy(&parsed).expect("a plan");
    assert_eq!(again.query.expect("a query").id, "CTAS_B_0");
    plan(&mut engine, &statements[2..]);
    assert_eq!(ids(&engine), ["CTAS_B_2"]);
}

/// Runs the statements and returns the last statement's error, if any.
fn rejection(statements: &[&str]) -> Option<String> {
    let mut engine = engine(Arc::new(MemorySchemas::default()));
    let (last, before) = statements.split_last().expect("statements");
    plan(&mut engine, before);
    engine.plan(&parse(&engine, last)).err().map(|error| error.error.message)
}

#[test]
fn replacements_inherit_their_predecessors_state() {
    const A: &str = "CREATE STREAM a (id INT KEY, x INT, y INT) WITH (KAFKA_TOPIC='clicks', VALUE_FORMAT='JSON');";
    const T: &str = "CREATE TABLE t (id INT PRIMARY KEY, x INT, y INT) WITH (KAFKA_TOPIC='users', VALUE_FORMAT='JSON');";
    let cases: BTreeMap<(&str, &str), &str> = [
        // Columns and filters may change.
        (("STREAM b AS SELECT id, x FROM a", "STREAM b AS SELECT id, x, y FROM a WHERE x > 0"), ""),
        (("TABLE b AS SELECT id, x FROM t WHERE x > 0", "TABLE b AS SELECT * FROM t"), ""),
        (
            ("TABLE b AS SELECT id, COUNT(*) AS n FROM a GROUP BY id", "TABLE b AS SELECT id, COUNT(*) AS n, AS_VALUE(id) AS i FROM a GROUP BY id"),
            "",
        ),
        (("TABLE b AS SELECT id, COUNT(x) AS n FROM a WHERE x > 0 GROUP BY id", "TABLE b AS SELECT id, COUNT(x) AS n FROM a WHERE id > 1 GROUP BY id"), ""),
        (("STREAM b AS SELECT * FROM a PARTITION BY x", "STREAM b AS SELECT * FROM a WHERE x > 0 PARTITION BY x"), ""),
        // Result columns.
        (
            ("STREAM b AS SELECT id, x, y FROM a", "STREAM b AS SELECT id, y, x FROM a"),
            "(The following columns are changed, missing or reordered: [`X` INTEGER, `Y` INTEGER])",
        ),
        (
            ("STREAM b AS SELECT id, x, y FROM a", "STREAM b AS SELECT id, x, CAST(y AS STRING) AS y FROM a"),
            "(The following columns are changed, missing or reordered: [`Y` INTEGER])",
        ),
        (
            ("STREAM b AS SELECT id, x FROM a", "STREAM b AS SELECT id, y, x FROM a"),
            "Cannot upgrade data source: DataSource '`B`' has schema = `ID` INTEGER KEY, `X` INTEGER which is not \
             upgradeable to `ID` INTEGER KEY, `Y` INTEGER, `X` INTEGER. (The following columns are changed, missing or \
             reordered: [`X` INTEGER])",
        ),
        (
            ("STREAM b AS SELECT * FROM a PARTITION BY x", "STREAM b AS SELECT * FROM a PARTITION BY y"),
            "(Key columns must be identical. The following key columns are changed, missing or reordered: [`X` INTEGER KEY])",
        ),
        // Stateful steps.
        (
            ("TABLE b WITH (KEY_FORMAT='JSON') AS SELECT x, y, COUNT(*) AS n FROM a GROUP BY x, y", "TABLE b WITH (KEY_FORMAT='JSON') AS SELECT x, y, COUNT(*) AS n FROM a GROUP BY y, x"),
            "Key columns must be identical.",
        ),
        (
            ("TABLE b AS SELECT id, COUNT(*) AS n FROM a WHERE x > 0 GROUP BY id", "TABLE b AS SELECT id, COUNT(*) AS n FROM a GROUP BY id"),
            "StreamAggregate must have matching columns not part of aggregate. Values differ: [`ID`, `ROWTIME`, `X`] vs. \
             [`ID`, `ROWTIME`]",
        ),
        (
            ("TABLE b AS SELECT id, COUNT(x) AS n FROM a GROUP BY id", "TABLE b AS SELECT id, COUNT(x) AS n, SUM(x) AS total FROM a GROUP BY id"),
            "StreamAggregate must have matching aggregate functions. Values differ: [COUNT(X)] vs. [COUNT(X), SUM(X)]",
        ),
        (
            ("TABLE b AS SELECT id, COUNT(*) AS n FROM a WINDOW TUMBLING (SIZE 1 MINUTE) GROUP BY id", "TABLE b AS SELECT id, COUNT(*) AS n FROM a WINDOW TUMBLING (SIZE 1 MINUTE) WHERE x > 0 GROUP BY id"),
            "Upgrades not yet supported for StreamWindowedAggregate",
        ),
        (
            (
                "TABLE b AS SELECT id, COUNT(*) AS n FROM a WINDOW TUMBLING (SIZE 1 MINUTE) GROUP BY id",
                "TABLE b AS SELECT id, COUNT(*) AS n FROM a WINDOW TUMBLING (SIZE 2 MINUTES) GROUP BY id",
            ),
            "keyFormat=KAFKA in Tumbling(120000) windows",
        ),
        (
            ("STREAM b AS SELECT a.id, a.x, t.y FROM a JOIN t ON a.id = t.id", "STREAM b AS SELECT a.id, a.x, t.y FROM a JOIN t ON a.id = t.id WHERE a.x > 0"),
            "Upgrades not yet supported for StreamTableJoin",
        ),
        (
            ("STREAM b AS SELECT id, x FROM a", "STREAM b AS SELECT a.id AS id, a.x AS x FROM a JOIN t ON a.id = t.id"),
            "Upgrades not yet supported for StreamTableJoin",
        ),
        (
            ("STREAM b AS SELECT id, x FROM a", "STREAM b AS SELECT id, x FROM other"),
            "StreamSource must have matching topicName. Values differ: clicks vs. orders",
        ),
    ]
    .into();
    const OTHER: &str =
        "CREATE STREAM other (id INT KEY, x INT) WITH (KAFKA_TOPIC='orders', VALUE_FORMAT='JSON');";
    for ((first, second), expected) in cases {
        let statements = [
            A.to_owned(),
            T.to_owned(),
            OTHER.to_owned(),
            format!("CREATE {first};"),
            format!("CREATE OR REPLACE {second};"),
        ];
        let error = rejection(&statements.each_ref().map(String::as_str)).unwrap_or_default();
        assert!(
            error.contains(expected) && error.is_empty() == expected.is_empty(),
            "{second}: {error}"
        );
    }
    // An INSERT may name the query that it replaces.
    let inserts = [
        A,
        OTHER,
        "CREATE STREAM b AS SELECT id, x FROM a;",
        "INSERT INTO b WITH (QUERY_ID='i') SELECT id, x FROM a;",
        "INSERT INTO b WITH (QUERY_ID='i') SELECT id, x FROM other;",
    ];
    let error = rejection(&inserts).expect("a different source should be rejected");
    assert!(error.contains("must have matching topicName"), "{error}");
    // A terminated query leaves no state to inherit.
    let changed = [
        A,
        "CREATE TABLE b AS SELECT id, COUNT(x) AS n FROM a GROUP BY id;",
        "TERMINATE CTAS_B_0;",
        "CREATE OR REPLACE TABLE b AS SELECT id, SUM(y) AS n FROM a GROUP BY id;",
    ];
    let error = rejection(&changed).expect("a different type should be rejected");
    assert!(error.starts_with("Cannot upgrade data source"), "{error}");
}

#[test]
fn replaced_sources_keep_their_topic_and_their_first_columns() {
    const A: &str =
        "CREATE STREAM a (id INT KEY, x INT) WITH (KAFKA_TOPIC='clicks', VALUE_FORMAT='JSON');";
    let replace = |elements: &str, with_clause: &str| {
        rejection(&[A, &format!("CREATE OR REPLACE STREAM a ({elements}) WITH ({with_clause});")])
    };
    let with_clause = "KAFKA_TOPIC='clicks', VALUE_FORMAT='JSON'";
    assert_eq!(replace("id INT KEY, x INT, y INT", with_clause), None);
    let error = replace("id INT KEY", with_clause).expect("removing a column should be rejected");
    assert!(error.ends_with("missing or reordered: [`X` INTEGER])"), "{error}");
    let moved = replace("id INT KEY, x INT", "KAFKA_TOPIC='orders', VALUE_FORMAT='JSON'");
    assert!(
        moved
            .expect("a different topic should be rejected")
            .contains("has topic = KsqlTopic{kafkaTopicName='clicks'")
    );
}

#[test]
fn topics_that_others_use_are_not_deleted() {
    const A: &str =
        "CREATE STREAM a (x INT) WITH (KAFKA_TOPIC='t', PARTITIONS=1, VALUE_FORMAT='JSON');";
    // The previous statement creates the topic.
    const B: &str = "CREATE STREAM b (x INT) WITH (KAFKA_TOPIC='t', VALUE_FORMAT='JSON');";
    const C: &str = "CREATE STREAM c (x INT) WITH (KAFKA_TOPIC='t', VALUE_FORMAT='JSON');";
    let error = rejection(&[A, C, B, "DROP STREAM a DELETE TOPIC;"]);
    let expected = "Refusing to delete topic. Found other data sources (B, C) using topic t";
    assert_eq!(error.as_deref(), Some(expected));
    assert_eq!(rejection(&[A, B, "DROP STREAM a;"]), None);
    assert_eq!(rejection(&[A, B, "DROP STREAM a;", "DROP STREAM b DELETE TOPIC;"]), None);
}

#[test]
fn integer_columns_can_be_widened_unless_an_aggregate_stores_them() {
    let source = |kind: &str, format: &str| {
        format!(
            "CREATE OR REPLACE STREAM a (id INT KEY, x {kind}) WITH (KAFKA_TOPIC='clicks', VALUE_FORMAT='{format}');"
        )
    };
    let narrow = source("INT", "JSON");
    let wide = source("BIGINT", "JSON");
    let copy = "CREATE OR REPLACE STREAM b AS SELECT * FROM a;";
    assert_eq!(rejection(&[&narrow, copy, &wide, copy]), None);
    assert!(rejection(&[&wide, &narrow]).is_some());
    assert!(rejection(&[&source("INT", "KAFKA"), &source("BIGINT", "KAFKA")]).is_some());
    let sum = "CREATE OR REPLACE TABLE b AS SELECT id, SUM(x) AS total FROM a GROUP BY id;";
    let error =
        rejection(&[&narrow, sum, &wide, sum]).expect("the stored sums are 32-bit integers");
    assert!(error.contains("must have matching input column types"), "{error}");
}
