//! Which language a statement has, and what a refusal suggests instead.

use ottla_sql::SqlState;
use ottla_sql::rules::Language::{Ksqldb, Postgresql};

use super::*;

/// Returns an engine with each kind of input.
fn inputs() -> Engine {
    let mut engine = engine();
    run(
        &mut engine,
        "CREATE SOURCE TABLE stored (id INT PRIMARY KEY, name STRING) WITH (KAFKA_TOPIC='users', VALUE_FORMAT='JSON');
         CREATE TABLE counts AS SELECT page, COUNT(*) AS n FROM clicks GROUP BY page;
         CREATE MATERIALIZED VIEW kept AS SELECT page, COUNT(*) AS n FROM clicks GROUP BY page;
         CREATE VIEW plain AS SELECT * FROM clicks;",
    );
    engine.materialize("STORED").expect("a source table");
    engine
}

fn error_of(engine: &Engine, statement: &str) -> Error {
    engine.explain(&engine.parse(statement).expect(statement)[0]).map(drop).expect_err(statement)
}

#[test]
fn request_selects_the_language_only_of_a_pull_query() {
    let engine = inputs();
    for (select, fixed) in [
        ("SELECT * FROM clicks WHERE user_id > 1 LIMIT 1;", None),
        ("SELECT * FROM stored;", None),
        ("SELECT n + 1 FROM counts WHERE page = 'a';", None),
        ("SELECT * FROM clicks EMIT CHANGES;", Some(Ksqldb)),
        ("SELECT page, COUNT(*) FROM clicks GROUP BY page EMIT CHANGES;", Some(Ksqldb)),
        ("SELECT * FROM users;", Some(Postgresql)),
        ("SELECT * FROM kept WHERE page = 'a';", Some(Postgresql)),
        ("SELECT * FROM plain;", Some(Postgresql)),
        ("SELECT 1;", Some(Postgresql)),
        ("SELECT COUNT(*) FROM counts;", Some(Postgresql)),
        ("SELECT * FROM counts ORDER BY n;", Some(Postgresql)),
        ("SELECT DISTINCT page FROM clicks;", Some(Postgresql)),
        ("SELECT page, COUNT(*) FROM clicks GROUP BY page;", Some(Postgresql)),
        ("SELECT page, COUNT(*) FROM clicks GROUP BY 1;", Some(Postgresql)),
        ("SELECT name FROM clicks JOIN stored ON user_id = id;", Some(Postgresql)),
        ("SUBSCRIBE clicks;", Some(Postgresql)),
    ] {
        for requested in [Ksqldb, Postgresql] {
            let mut engine = engine.clone();
            run(&mut engine, &format!("SET 'ottla.sql.language'='{}';", requested.name()));
            let parsed = engine.parse(select).expect(select).remove(0);
            let plan = engine.explain(&parsed).expect(select).plan;
            let heading = ottla_sql::engine::heading(fixed.unwrap_or(requested));
            assert!(plan.starts_with(heading), "{select} {requested:?}: {plan}");
        }
    }
}

#[test]
fn position_in_group_by_does_not_change_the_language() {
    let engine = inputs();
    let select = "SELECT user_id, COUNT(*) AS n FROM clicks GROUP BY";
    for statement in
        [format!("CREATE TABLE r AS {select} KEY;"), format!("{select} KEY EMIT CHANGES;")]
    {
        let by_name = engine.parse(&statement.replace("KEY", "user_id")).expect("valid syntax");
        let plan = engine.explain(&by_name[0]).expect("a query").plan;
        assert!(plan.starts_with("Kind: ksqlDB query"), "{plan}");
        // For ksqlDB, the number is a constant.
        let error = error_of(&engine, &statement.replace("KEY", "1"));
        assert!(error.hint.as_ref().is_some_and(|hint| hint.contains("GROUP BY 1")), "{error}");
    }
}

#[test]
fn statement_that_a_refusal_suggests_is_accepted() {
    let engine = inputs();
    for statement in [
        "CREATE TABLE r AS SELECT COUNT(*) AS n FROM clicks;",
        "CREATE TABLE `my r` AS SELECT DISTINCT visit->os, 'it''s' AS `select` FROM clicks EMIT CHANGES;",
        "CREATE TABLE r AS SELECT page, COUNT(DISTINCT user_id) FROM clicks GROUP BY 1;",
        "CREATE TABLE r AS SELECT a.id, b.id FROM users a JOIN users b ON a.name = b.name;",
        "CREATE TABLE r AS SELECT * FROM kept;",
        "CREATE STREAM r AS SELECT * FROM plain;",
        "CREATE STREAM r AS SELECT page, n FROM kept PARTITION BY n;",
        "CREATE STREAM r AS WITH c AS (SELECT * FROM clicks) SELECT page FROM c UNION ALL SELECT page FROM c;",
        "CREATE STREAM r AS SELECT window_end, COUNT(*) AS n
           FROM TABLE(TUMBLE(TABLE clicks, DESCRIPTOR(ROWTIME), INTERVAL '1' SECOND)) GROUP BY window_start, window_end;",
        "INSERT INTO clicks SELECT * FROM clicks WHERE user_id IN (SELECT id FROM users);",
        "CREATE OR REPLACE TABLE counts AS SELECT DISTINCT page FROM clicks;",
        "SELECT DISTINCT page FROM clicks EMIT CHANGES LIMIT 3;",
        "SELECT * FROM kept EMIT CHANGES;",
        "SELECT * FROM plain EMIT CHANGES;",
        "SELECT MIN(id) FROM users GROUP BY name EMIT CHANGES;",
    ] {
        let error = error_of(&engine, statement);
        let suggested = error.hint.as_ref().and_then(|hint| hint.lines().last());
        let suggested = suggested.unwrap_or_else(|| panic!("{statement}: {error}"));
        let parsed = engine.parse(suggested).expect(suggested);
        let plan = engine.explain(&parsed[0]).expect(suggested).plan;
        assert!(plan.starts_with("Kind: standard query"), "{plan}");
    }
}

#[test]
fn suggestion_keeps_the_topic_and_the_top_rows() {
    let top = "SELECT page FROM clicks ORDER BY page";
    for (statement, start) in [
        (
            format!("CREATE TABLE r WITH (KAFKA_TOPIC='out', TIMESTAMP='t') AS {top} LIMIT 2;"),
            "CREATE MATERIALIZED VIEW R WITH (KAFKA_TOPIC='out') AS SELECT",
        ),
        (format!("{top} EMIT CHANGES LIMIT 2;"), "SUBSCRIBE (SELECT"),
    ] {
        let hint = error_of(&inputs(), &statement).hint.expect(&statement);
        let suggested = hint.lines().last().expect("a statement");
        let is_limited = suggested.ends_with("LIMIT 2;") && !suggested.ends_with(") LIMIT 2;")
            || suggested.ends_with("LIMIT 2);");
        assert!(suggested.starts_with(start) && is_limited, "{suggested}");
    }
}

#[test]
fn constant_that_equals_several_keys_is_not_looked_up() {
    let mut engine = inputs();
    run(
        &mut engine,
        "CREATE TABLE doubles AS SELECT CAST(user_id AS DOUBLE) AS k, COUNT(*) AS n FROM clicks GROUP BY CAST(user_id AS DOUBLE);
         CREATE TABLE longs AS SELECT CAST(user_id AS BIGINT) AS k, COUNT(*) AS n FROM clicks GROUP BY CAST(user_id AS BIGINT);",
    );
    for (condition, is_lookup) in [
        ("doubles WHERE k = 1", true),
        ("doubles WHERE k = 0", false),
        ("longs WHERE k = 9007199254740992", true),
        ("longs WHERE k = 9007199254740992::DOUBLE", false),
    ] {
        let plan = plan_select(&engine, &format!("SELECT n FROM {condition};"), Postgresql);
        let Ok(SelectPlan::Store(pull)) = plan else { panic!("{condition} reads no store") };
        assert_eq!(pull.keys.is_some(), is_lookup, "{condition}");
    }
}

#[test]
fn inserts_that_views_separate_in_a_queries_file_have_different_ids() {
    let mut engine = engine();
    let insert = "INSERT INTO clicks SELECT * FROM clicks;";
    let view = |name: &str| format!("CREATE MATERIALIZED VIEW {name} AS SELECT * FROM users;");
    for statement in [&view("a"), insert, &view("b"), insert] {
        let parsed = engine.parse(statement).expect(statement).remove(0);
        let mut planner = engine.clone();
        planner.set_headless(None);
        engine.execute_plan(&parsed, &planner.plan(&parsed).expect(statement)).expect(statement);
    }
    let inserts = engine.running.keys().filter(|id| id.starts_with("INSERT"));
    assert!(inserts.eq(["INSERTQUERY_1", "INSERTQUERY_1_2"]), "{:?}", engine.running.keys());
}

#[test]
fn suggestion_keeps_the_line_breaks_of_a_string() {
    let error = error_of(&inputs(), "SELECT DISTINCT 'a\nb' FROM clicks EMIT CHANGES;");
    assert!(error.to_string().contains("'a\nb'"), "{error}");
}

#[test]
fn mistake_in_both_languages_has_no_suggested_statement() {
    let engine = inputs();
    for (select, state) in [
        ("page FROM nothing", SqlState::UndefinedTable),
        ("page, nothing FROM clicks", SqlState::UndefinedColumn),
        ("page, NOTHING(page) FROM clicks", SqlState::UndefinedFunction),
        ("name FROM users JOIN stored ON users.id = stored.id", SqlState::AmbiguousColumn),
    ] {
        let error = error_of(&engine, &format!("SELECT {select} EMIT CHANGES;"));
        assert_eq!(error.state, state, "{error}");
        assert!(!error.to_string().contains("SUBSCRIBE"), "{error}");
    }
}

#[test]
fn key_lookup_reads_the_store_in_both_languages() {
    let engine = inputs();
    for select in [
        "SELECT name FROM stored WHERE id = 1;",
        "SELECT n FROM counts WHERE page = 'a';",
        "SELECT n FROM kept WHERE page IN ('a', 'b') AND n > 1;",
    ] {
        for requested in [Ksqldb, Postgresql] {
            let plan = plan_select(&engine, select, requested).expect(select);
            assert!(matches!(plan, SelectPlan::Store(pull) if pull.keys.is_some()), "{select}");
        }
    }
}

#[test]
fn grace_period_that_a_watermark_would_cut_short_is_rejected() {
    let mut engine = inputs();
    for (name, delay) in [("minute", "'1' MINUTE"), ("hour", "'1' HOUR")] {
        let statement = format!(
            "CREATE STREAM by_{name} (k INT, t TIMESTAMP, WATERMARK FOR t AS t - INTERVAL {delay})
               WITH (KAFKA_TOPIC='clicks', VALUE_FORMAT='JSON');"
        );
        run(&mut engine, &statement);
    }
    let select = |grace: &str, emit: &str| {
        format!(
            "SELECT a.k, b.t FROM by_hour a
               JOIN by_minute b WITHIN 1 HOUR GRACE PERIOD {grace} ON a.k = b.k {emit}"
        )
    };
    let view = |select: String| format!("CREATE MATERIALIZED VIEW r AS {select};");
    let too_long = select("61 SECONDS", "EMIT FINAL");
    let subscription = plan_select(&engine, &format!("SUBSCRIBE ({too_long});"), Postgresql);
    let too_long = view(too_long);
    for error in [error_of(&engine, &too_long), subscription.map(drop).expect_err("an error")] {
        assert!(error.to_string().contains("61000 ms, but the WATERMARK of BY_MINUTE"), "{error}");
    }
    for statement in [select("60 SECONDS", "EMIT FINAL"), select("61 SECONDS", "")].map(view) {
        engine.explain(&engine.parse(&statement).expect(&statement)[0]).expect(&statement);
    }

    // A topic that was created beforehand does not show that a view in a queries file has run.
    engine.topics.insert("R".to_owned(), engine.topics["clicks"]);
    engine.select_view_rules(&engine.parse(&too_long).expect("a view")[0]);
    error_of(&engine, &too_long);
}
