//! Guarantees of the plan of a stored standard query.

use ottla_sql::rules::Rules;

use super::earlier_release::standard_plan;
use super::*;

const TOTAL: &str = "CREATE OR REPLACE TABLE r AS SELECT COUNT(*) AS n FROM s;";
const KEY_JOIN: &str = "CREATE TABLE r AS SELECT t.k, u.v FROM t JOIN u ON t.k = u.k;";

fn sources() -> Engine {
    let mut engine = engine(Arc::new(MemorySchemas::default()));
    plan(
        &mut engine,
        &[
            "CREATE STREAM s (k INT KEY, v INT, w STRING) WITH (KAFKA_TOPIC='clicks', VALUE_FORMAT='JSON');",
            "CREATE TABLE t (k INT PRIMARY KEY, v INT) WITH (KAFKA_TOPIC='users', VALUE_FORMAT='JSON');",
            "CREATE TABLE u (k INT PRIMARY KEY, v INT) WITH (KAFKA_TOPIC='orders', VALUE_FORMAT='JSON');",
        ],
    );
    engine
}

fn resize(engine: &mut Engine, topic: &str, partitions: i32) {
    engine.topics.insert(topic.to_owned(), TopicSize { partitions, replicas: 1 });
}

fn try_plan(engine: &mut Engine, statement: &str) -> Result<StatementPlan, String> {
    engine.plan(&parse(engine, statement)).map_err(|error| error.error.message)
}

/// Returns a standard query as the command topic has it.
fn stored(engine: &Engine, statement: &str) -> Result<(String, String), String> {
    let plan = standard_plan(engine, &parse(engine, statement)).map_err(|error| error.message)?;
    Ok((statement.to_owned(), plan.to_json().to_string()))
}

#[track_caller]
fn start_stored(engine: &mut Engine, statement: &str) -> PersistentQuery {
    let stored = stored(engine, statement).expect(statement);
    query(execute_plan(engine, &stored))
}

#[test]
fn no_new_statement_is_a_standard_query() {
    let mut engine = sources();
    resize(&mut engine, "orders", 3);
    assert_eq!(
        try_plan(&mut engine, KEY_JOIN).expect(KEY_JOIN).query.expect("a query").standard,
        None
    );
    for statement in [
        TOTAL,
        "CREATE TABLE r AS SELECT v, w, COUNT(*) AS n FROM s GROUP BY v, w;",
        "CREATE TABLE r AS SELECT t.k, u.k FROM t JOIN u ON t.v = u.v;",
        "CREATE TABLE r AS SELECT DISTINCT v FROM s;",
        "INSERT INTO s SELECT * FROM (SELECT * FROM s);",
    ] {
        for is_in_file in [false, true] {
            let mut engine = sources();
            if is_in_file {
                engine.set_headless(None);
            }
            let error = engine.plan(&parse(&engine, statement)).expect_err(statement).error;
            let hint = error.hint.as_deref().unwrap_or_default();
            assert!(hint.contains("CREATE MATERIALIZED VIEW"), "{statement}: {error}");
        }
    }
}

#[test]
fn standard_queries_read_committed_records_and_reject_record_handlers() {
    let mut engine = sources();
    let query = start_stored(&mut engine.clone(), TOTAL);
    assert_eq!(query.config.get("isolation.level"), None, "the default is read_committed");

    let setting = "errors.dead.letter.queue.topic.name";
    engine.settings.insert(setting.to_owned(), "failed".to_owned());
    assert!(stored(&engine, TOTAL).unwrap_err().contains(setting));
}

#[test]
fn replay_does_not_decide_again() {
    let mut first = sources();
    resize(&mut first, "orders", 3);
    first.settings.insert("ottla.sql.watermark.idle.ms".to_owned(), "5".to_owned());
    let stored = stored(&first, KEY_JOIN).expect(KEY_JOIN);
    assert!(stored.1.contains(r#""ottla.sql.watermark.idle.ms":"5""#), "{}", stored.1);
    let mut second = sources();
    let query = query(execute_plan(&mut second, &stored));
    assert_eq!(second.running[&query.id].standard.as_ref().map(|layout| layout.tasks), Some(3));
}

#[test]
fn statement_that_an_earlier_release_refused_stays_refused() {
    let mut engine = sources();
    for statement in [TOTAL, "CREATE TABLE r AS SELECT DISTINCT v, w FROM s;"] {
        assert!(engine.plan_legacy(&parse(&engine, statement)).is_err(), "{statement}");
    }
}

#[test]
fn query_with_another_state_layout_does_not_run() {
    let mut stored = stored(&sources(), TOTAL).expect(TOTAL);
    stored.1 = stored.1.replace(r#""stateHash":""#, r#""stateHash":"0"#);
    let mut engine = sources();
    let error = execute_plan(&mut engine, &stored).error.expect("an error").message;
    assert!(error.contains("plans query CTAS_R_0 differently"), "{error}");
}

/// If a hash changes, the stored queries of that form stop after an upgrade. Keep the old layout
/// for stored plans, and give the new layout a new plan version.
#[test]
fn state_layouts_do_not_change() {
    let mut changed = Vec::new();
    for line in include_str!("standard-layouts.txt").lines() {
        let (hashes, statement) = line.split_once(' ').expect("a hash and a statement");
        // A second hash is that of a view which release 0.4.0 has stored.
        let (expected, earlier) = hashes.split_once(',').unwrap_or((hashes, hashes));
        let mut engine = sources();
        resize(&mut engine, "clicks", 4);
        resize(&mut engine, "users", 2);
        let parsed = parse(&engine, statement);
        let plan = if statement.starts_with("CREATE MATERIALIZED VIEW") {
            engine.clone().plan(&parsed).expect(statement)
        } else {
            standard_plan(&engine, &parsed).expect(statement)
        };
        if plan.rules == Rules::Postgresql {
            let mut stored = StatementPlan { rules: Rules::Standard, ..plan.clone() };
            let layout = stored.query.as_mut().and_then(|query| query.standard.as_mut());
            layout.expect(statement).state_hash = Some(earlier.to_owned());
            let executed = engine.clone().execute_plan(&parsed, &stored).expect(statement);
            assert_eq!(executed.error, None, "{statement}");
        }
        assert_eq!(engine.execute_plan(&parsed, &plan).expect(statement).error, None);
        let hash = plan.query.and_then(|query| query.standard?.state_hash).expect(statement);
        if hash != expected {
            changed.push(format!("{hash} {statement}"));
        }
    }
    assert!(changed.is_empty(), "these layouts have changed:\n{}", changed.join("\n"));
}

#[test]
fn running_query_is_replaced_only_if_neither_query_has_state() {
    const COPY: &str = "STREAM r AS SELECT k, v FROM s";
    const NESTED: &str = "STREAM r AS SELECT k, v FROM (SELECT * FROM s) WHERE v > 0";
    const LOOKUP: &str = "STREAM r AS SELECT s.k AS k, t.v AS v FROM s JOIN t ON s.k = t.k";
    const COUNT: &str = "TABLE r AS SELECT k, COUNT(v) AS n FROM s GROUP BY k";
    const DISTINCT: &str = "TABLE r AS SELECT k, COUNT(DISTINCT v) AS n FROM s GROUP BY k";
    for (old, new, is_accepted) in
        [(NESTED, COPY, true), (DISTINCT, COUNT, false), (NESTED, LOOKUP, false)]
    {
        let mut engine = sources();
        let old = start_stored(&mut engine, &format!("CREATE {old};"));
        let new = format!("CREATE OR REPLACE {new};");
        let replaced = try_plan(&mut engine, &new);
        if is_accepted {
            let replaced = replaced.expect(&new).query.expect("a query");
            assert_eq!(replaced.application_id.as_deref(), Some(old.config.application_id()));
        } else {
            let terminate = format!("TERMINATE {};", old.id);
            let error = replaced.expect_err(&new);
            assert!(error.contains(&terminate), "{error}");
            plan(&mut engine, &[&terminate, &new]);
        }
    }
}

#[test]
fn queries_file_recognizes_earlier_plans_by_their_topics() {
    let start = |statement: &str, partitions: i32, earlier: &[String]| {
        let mut engine = sources();
        resize(&mut engine, "orders", partitions);
        earlier.iter().for_each(|topic| resize(&mut engine, topic, 3));
        let parsed = parse(&engine, statement);
        engine.select_version_by_topics(&parsed);
        let plan = try_plan(&mut engine, statement)?;
        let topics =
            internal_topics(&query(sources().execute_plan(&parsed, &plan).expect(statement)));
        Ok::<_, String>((plan.query, topics))
    };
    // Every release must derive this name.
    let application = "_confluent-ksql-default_query_CTAS_R_0_plan_8647dc68d7f4ac1b";
    let changelog = format!("{application}-State-changelog");
    let standard = start(KEY_JOIN, 3, std::slice::from_ref(&changelog)).expect("a standard query");
    assert!(standard.1.contains(&changelog), "{:?}", standard.1);
    for partitions in [1, 5] {
        assert_eq!(start(KEY_JOIN, partitions, &standard.1).as_ref(), Ok(&standard));
    }
    let ksqldb = start(KEY_JOIN, 1, &[]).expect("a ksqlDB query");
    assert_eq!(ksqldb.0.expect("a query").standard, None);
    let edited = KEY_JOIN.replace("u.v", "u.v + 1 AS v");
    let nested = KEY_JOIN.replace("JOIN u", "JOIN (SELECT * FROM u) u");
    let error = start(&nested, 1, &[]).expect_err("a stateless query has gained state");
    assert!(error.contains("has run without state"), "{error}");
    for (statement, earlier) in [(&edited, &standard.1), (&nested, &ksqldb.1)] {
        let error = start(statement, 3, earlier).expect_err(statement);
        assert!(error.contains("has run with a different plan"), "{error}");
    }
}

#[test]
fn stateless_query_of_a_queries_file_keeps_reading_its_view() {
    let mut engine = sources();
    plan(&mut engine, &["CREATE MATERIALIZED VIEW positive AS SELECT v FROM s WHERE v > 0;"]);
    let statement = "CREATE STREAM r AS SELECT v FROM positive;";
    assert!(try_plan(&mut engine, statement).unwrap_err().contains("is a materialized view"));
    engine.select_version_by_topics(&parse(&engine, statement));
    let plan = try_plan(&mut engine, statement).expect(statement);
    assert!(plan.query.expect("a query").standard.is_some());
}

#[test]
fn sources_at_any_depth_cannot_be_dropped() {
    let mut engine = sources();
    start_stored(
        &mut engine,
        "CREATE TABLE r AS WITH u AS (SELECT v FROM t) SELECT SUM(v) AS n FROM (SELECT v FROM u UNION ALL SELECT v FROM s);",
    );
    plan(&mut engine, &["DROP TABLE u;"]);
    for statement in ["DROP TABLE t;", "DROP STREAM s;"] {
        assert!(try_plan(&mut engine, statement).expect_err(statement).contains("[R]"));
    }
}

#[test]
fn join_on_alternatives_names_the_construct() {
    let error = try_plan(&mut sources(), &KEY_JOIN.replace(';', " OR t.v = u.v;")).unwrap_err();
    assert!(error.contains("OR between join conditions is not supported"), "{error}");
}
