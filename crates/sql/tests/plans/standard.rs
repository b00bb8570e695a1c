//! Which planner a statement gets, and what a standard query's stored plan guarantees.

use ottla_sql::rules::STANDARD_SETTING;

use super::*;

const TOTAL: &str = "CREATE OR REPLACE TABLE r AS SELECT COUNT(*) AS n FROM s;";
const KEY_JOIN: &str = "CREATE TABLE r AS SELECT t.k, u.v FROM t JOIN u ON t.k = u.k;";

fn sources() -> Engine {
    let mut engine = engine(Arc::new(MemorySchemas::default()));
    engine.settings.insert(ottla_sql::plan::REPARTITION_SOURCES.to_owned(), "false".to_owned());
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

#[test]
fn only_statements_that_ksqldb_refuses_are_standard() {
    for (statement, is_standard) in [
        ("CREATE TABLE r AS SELECT v, COUNT(*) AS n FROM s GROUP BY v;", false),
        (
            "CREATE TABLE r WITH (KEY_FORMAT='JSON') AS SELECT v, w, COUNT(*) AS n FROM s GROUP BY v, w;",
            false,
        ),
        ("CREATE TABLE r AS SELECT v, w, COUNT(*) AS n FROM s GROUP BY v, w;", true),
        ("CREATE STREAM r AS SELECT s.v, u.v FROM s JOIN u ON s.v = u.k;", false),
        (KEY_JOIN, true),
        (TOTAL, true),
    ] {
        let mut engine = sources();
        resize(&mut engine, "orders", 3);
        let explained = engine.explain(&parse(&engine, statement)).expect(statement).plan;
        assert_eq!(explained.starts_with("Kind: standard query"), is_standard, "{explained}");
        let stored = try_plan(&mut engine, statement).expect(statement).to_json();
        let version = stored.get("version").map(ToString::to_string);
        assert_eq!(version.as_deref(), Some("6"));
    }
}

#[test]
fn standard_queries_read_committed_records_and_reject_record_handlers() {
    let mut engine = sources();
    let outcome = engine.execute(&parse(&engine, TOTAL));
    let Ok(ottla_sql::StatementOutcome::Query(query)) = outcome else { panic!("no query") };
    assert_eq!(query.config.get("isolation.level"), None, "the default is read_committed");

    let setting = "errors.dead.letter.queue.topic.name";
    engine.settings.insert(setting.to_owned(), "failed".to_owned());
    assert!(try_plan(&mut engine, TOTAL).unwrap_err().contains(setting));
}

#[test]
fn replay_does_not_decide_again() {
    for (before, after, tasks) in [(3, 1, Some(3)), (1, 3, None)] {
        let mut first = sources();
        resize(&mut first, "orders", before);
        first.settings.insert("ottla.sql.watermark.idle.ms".to_owned(), "5".to_owned());
        let stored = plan(&mut first, &[KEY_JOIN]).remove(0);
        assert!(stored.1.contains(r#""ottla.sql.watermark.idle.ms":"5""#), "{}", stored.1);
        for setting in ["true", "false"] {
            let mut second = sources();
            resize(&mut second, "orders", after);
            second.settings.insert(STANDARD_SETTING.to_owned(), setting.to_owned());
            let query = query(execute_plan(&mut second, &stored));
            assert_eq!(
                second.running[&query.id].standard.as_ref().map(|layout| layout.tasks),
                tasks
            );
            assert!(query.config.get(STANDARD_SETTING).is_none());
        }
    }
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
    let mut stored = plan(&mut sources(), &[TOTAL]).remove(0);
    stored.1 = stored.1.replace(r#""stateHash":""#, r#""stateHash":"0"#);
    let mut engine = sources();
    let error = execute_plan(&mut engine, &stored).error.expect("an error").message;
    assert!(error.contains("plans query CTAS_R_0 differently"), "{error}");
    assert!(try_plan(&mut engine, TOTAL).is_err());
}

/// If a hash changes, the stored queries of that form stop after an upgrade. Keep the old layout
/// for stored plans, and give the new layout a new plan version.
#[test]
fn state_layouts_do_not_change() {
    let mut changed = Vec::new();
    for line in include_str!("standard-layouts.txt").lines() {
        let (expected, statement) = line.split_once(' ').expect("a hash and a statement");
        let mut engine = sources();
        resize(&mut engine, "clicks", 4);
        resize(&mut engine, "users", 2);
        let plan = try_plan(&mut engine, statement).expect(statement);
        let hash = plan.query.and_then(|query| query.standard?.state_hash).expect(statement);
        if hash != expected {
            changed.push(format!("{hash} {statement}"));
        }
    }
    assert!(changed.is_empty(), "these layouts have changed:\n{}", changed.join("\n"));
}

#[test]
fn replacement_must_be_stateless_or_unchanged() {
    const COPY: &str = "STREAM r AS SELECT k, v FROM s";
    const NESTED: &str = "STREAM r AS SELECT k, v FROM (SELECT * FROM s) WHERE v > 0";
    const LOOKUP: &str = "STREAM r AS SELECT s.k AS k, t.v AS v FROM s JOIN t ON s.k = t.k";
    const COUNT: &str = "TABLE r AS SELECT k, COUNT(v) AS n FROM s GROUP BY k";
    const DISTINCT: &str = "TABLE r AS SELECT k, COUNT(DISTINCT v) AS n FROM s GROUP BY k";
    for (old, new, is_accepted) in [
        (COPY, NESTED, true),
        (NESTED, COPY, true),
        (NESTED, &NESTED.replace('0', "1"), true),
        (DISTINCT, &DISTINCT.to_lowercase(), true),
        (DISTINCT, &DISTINCT.replace("FROM s", "FROM s WHERE v > 0"), false),
        (DISTINCT, COUNT, false),
        (COUNT, DISTINCT, false),
        (LOOKUP, NESTED, false),
        (NESTED, LOOKUP, false),
    ] {
        let mut engine = sources();
        let old =
            try_plan(&mut engine, &format!("CREATE {old};")).expect(old).query.expect("a query");
        resize(&mut engine, "clicks", 2);
        resize(&mut engine, "users", 2);
        let new = format!("CREATE OR REPLACE {new};");
        let replaced = try_plan(&mut engine, &new);
        if is_accepted {
            assert_eq!(
                replaced.expect(&new).query.expect("a query").application_id,
                old.application_id
            );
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
    let standard = start(KEY_JOIN, 3, &[]).expect("a standard query");
    // Later releases must derive the same name.
    assert!(standard.1[0].contains("_plan_8647dc68d7f4ac1b-"), "{:?}", standard.1);
    for partitions in [1, 5] {
        assert_eq!(start(KEY_JOIN, partitions, &standard.1).as_ref(), Ok(&standard));
    }
    let ksqldb = start(KEY_JOIN, 1, &[]).expect("a ksqlDB query");
    let edited = KEY_JOIN.replace("u.v", "u.v + 1 AS v");
    for (statement, earlier) in [(&edited[..], &standard.1), (KEY_JOIN, &ksqldb.1)] {
        let error = start(statement, 3, earlier).expect_err(statement);
        assert!(error.contains("has run with a different plan"), "{error}");
    }
}

#[test]
fn sources_at_any_depth_cannot_be_dropped() {
    let mut engine = sources();
    plan(
        &mut engine,
        &[
            "CREATE TABLE r AS WITH u AS (SELECT v FROM t) SELECT SUM(v) AS n FROM (SELECT v FROM u UNION ALL SELECT v FROM s);",
            "DROP TABLE u;",
        ],
    );
    for statement in ["DROP TABLE t;", "DROP STREAM s;"] {
        assert!(try_plan(&mut engine, statement).expect_err(statement).contains("[R]"));
    }
}

#[test]
fn topic_that_is_both_stream_and_table_needs_one_start_offset() {
    let mut engine = sources();
    plan(&mut engine, &["CREATE STREAM c (v INT) WITH (KAFKA_TOPIC='users', FORMAT='JSON');"]);
    let join = "CREATE STREAM r AS SELECT t.v FROM (SELECT * FROM c) c JOIN t ON c.v = t.k;";
    assert!(try_plan(&mut engine, join).unwrap_err().contains("as a stream and as a table"));
    engine.settings.insert("auto.offset.reset".to_owned(), "earliest".to_owned());
    try_plan(&mut engine, join).expect(join);
}

#[test]
fn windows_per_row_are_limited() {
    let hopping = |size: i64| {
        let window = format!("WINDOW HOPPING (SIZE {size} SECONDS, ADVANCE BY 2 SECONDS)");
        let select = format!("SELECT k, COUNT(DISTINCT v) AS n FROM s {window} GROUP BY k");
        try_plan(&mut sources(), &format!("CREATE TABLE r AS {select};"))
    };
    hopping(20_000).expect("a query at the limit");
    assert!(hopping(20_001).unwrap_err().contains("more than 10000 windows per row"));
}

#[test]
fn join_on_alternatives_names_the_construct() {
    let error = try_plan(&mut sources(), &KEY_JOIN.replace(';', " OR t.v = u.v;")).unwrap_err();
    assert!(error.contains("OR between join conditions is not supported"), "{error}");
}
