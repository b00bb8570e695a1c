//! The properties of `WITH RECURSIVE` that another database cannot confirm.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicUsize, Ordering};

use ottla_sql::Engine;
use ottla_sql::budget::MemoryBudget;
use ottla_sql::engine::{ResultRow, SelectPlan, StandardClientQuery, ViewStores};
use ottla_sql::executor::{MEMORY_LIMIT, statement_error};
use ottla_sql::expression::Supervisor;
use ottla_sql::rules::Language;
use ottla_sql::standard::Plan;

use crate::client::parse_select;
use crate::deployment::{Outcome, new_engine};

const ENDLESS: &str = "WITH RECURSIVE t (n) AS (SELECT 1 UNION ALL SELECT n FROM t)";

fn engine() -> Engine {
    let mut engine = new_engine(&[]).expect("there is no source to reject");
    for name in ["a", "b"] {
        let topic = format!("KAFKA_TOPIC='{name}', PARTITIONS=1, VALUE_FORMAT='JSON'");
        execute(&mut engine, &format!("CREATE STREAM {name} (n INT) WITH ({topic});"))
            .expect("the statement is valid");
    }
    execute(&mut engine, "CREATE VIEW v AS SELECT n FROM a;").expect("the statement is valid");
    let query = "WITH RECURSIVE a (n) AS (SELECT n FROM b UNION SELECT n FROM a) SELECT n FROM a";
    execute(&mut engine, &format!("CREATE VIEW w AS {query};")).expect("the statement is valid");
    engine
}

fn execute(engine: &mut Engine, text: &str) -> Outcome<()> {
    engine.execute(&engine.parse(text)?[0])?;
    Ok(())
}

fn plan(engine: &Engine, text: &str) -> Outcome<Plan> {
    let query = parse_select(engine, text)?;
    match engine.plan_select(&query, Language::Postgresql, ViewStores::Unavailable)? {
        SelectPlan::Batch(plan) => Ok(plan),
        _ => Err("the query reads no topics".into()),
    }
}

fn start(engine: &Engine, text: &str) -> StandardClientQuery {
    engine.batch_query(&plan(engine, text).expect(text)).expect(text)
}

fn error_of(query: StandardClientQuery) -> String {
    query.finish(&mut |_: Vec<ResultRow>| Ok(())).expect_err("the query fails").to_string()
}

#[test]
fn recursive_query_scans_exactly_its_sources_and_prints_as_it_parses() {
    let engine = engine();
    for (text, expected) in [
        ("WITH RECURSIVE a (n) AS (SELECT 1 UNION SELECT n FROM a) SELECT n FROM a", ""),
        ("WITH a (n) AS (SELECT 1 UNION SELECT n FROM a) SELECT n FROM a", "A"),
        ("WITH RECURSIVE t AS (SELECT n FROM a), a AS (SELECT n FROM b) SELECT n FROM t", "B"),
        ("WITH t AS (SELECT n FROM a), a AS (SELECT n FROM b) SELECT t.n FROM t, a", "A B"),
        ("WITH RECURSIVE a AS (SELECT n FROM v) SELECT n FROM a", "A"),
        ("WITH RECURSIVE v (n) AS (SELECT 1 UNION SELECT n FROM v) SELECT n FROM v", ""),
        ("WITH RECURSIVE b (n) AS (SELECT 1) SELECT w.n FROM w, b", "B"),
        ("SELECT a.n FROM (WITH RECURSIVE a (n) AS (SELECT 1) SELECT n FROM a) t, a", "A"),
        ("WITH RECURSIVE a AS (WITH b AS (SELECT n FROM b) SELECT n FROM b) SELECT n FROM a", "B"),
        (
            "WITH t AS (SELECT n FROM a) (WITH RECURSIVE a AS (SELECT n FROM t) SELECT n FROM a)",
            "A",
        ),
        ("WITH recursive AS (SELECT n FROM a) SELECT n FROM recursive", "A"),
        ("WITH RECURSIVE recursive AS (SELECT n FROM a) SELECT n FROM recursive", "A"),
    ] {
        let text = format!("{text};");
        let query = parse_select(&engine, &text).expect(&text);
        assert_eq!(parse_select(&engine, &format!("{query};")).expect(&text), query);
        let expected: BTreeSet<_> = expected.split_whitespace().collect();
        let expanded = engine.catalog.expand_views(&query);
        assert_eq!(expanded.sources().collect::<BTreeSet<_>>(), expected, "{text}");
        let plan = plan(&engine, &text).expect(&text);
        let scanned: BTreeSet<_> = plan.sources().map(|source| &source.name[..]).collect();
        assert_eq!(scanned, expected, "{text}");
    }
}

#[test]
fn recursive_query_that_is_continuous_is_rejected() {
    let mut engine = engine();
    for query in [format!("{ENDLESS} SELECT t.n FROM t, a"), "SELECT n FROM w".to_owned()] {
        let view = execute(&mut engine, &format!("CREATE MATERIALIZED VIEW m AS {query};"));
        let subscription = plan(&engine, &format!("SUBSCRIBE ({query});")).map(drop);
        for error in [view, subscription].map(|outcome| outcome.unwrap_err().to_string()) {
            assert!(error.contains("WITH RECURSIVE in a materialized view or a"), "{error}");
        }
    }
}

#[test]
fn recursive_query_without_an_end_fails_in_constant_memory() {
    let mut engine = engine();
    engine.settings.insert(MEMORY_LIMIT.to_owned(), "100000".to_owned());
    let query = start(&engine, &format!("{ENDLESS} SELECT COUNT(*) FROM t;"));
    let error = query.finish(&mut |_| Ok(())).expect_err("the query fails");
    let error = statement_error(&error).expect("the statement is the cause");
    assert_eq!(error.state.code(), "54000");
    assert!(error.message.contains("after 100000 iterations"), "{error}");
}

#[test]
fn recursive_query_that_grows_exceeds_the_memory_limit() {
    let mut engine = engine();
    engine.settings.insert(MEMORY_LIMIT.to_owned(), "100000".to_owned());
    for term in [
        "UNION SELECT n + 1 FROM t",
        "UNION ALL SELECT n FROM t, UNNEST(ARRAY[1, 2]) u",
        "UNION SELECT 1 FROM (SELECT DISTINCT m FROM t, GENERATE_SERIES(n, 50000) s (m)) d",
    ] {
        let text = format!("WITH RECURSIVE t (n) AS (SELECT 1 {term}) SELECT COUNT(*) FROM t;");
        let error = error_of(start(&engine, &text));
        assert!(error.contains(MEMORY_LIMIT), "{term}: {error}");
    }
}

#[test]
fn recursive_query_stops_when_it_is_canceled() {
    let mut query = start(&engine(), &format!("{ENDLESS} SELECT COUNT(*) FROM t;"));
    let checks = AtomicUsize::new(0);
    let is_canceled = move || {
        let earlier = checks.fetch_add(1, Ordering::Relaxed);
        assert!(earlier < 1010, "the query has continued");
        earlier >= 1000
    };
    query.set_supervisor(Supervisor::new(&MemoryBudget::unlimited(), is_canceled));
    assert!(error_of(query).contains("canceled"));
}

#[test]
fn recursive_term_and_order_of_nulls_are_explained() {
    let text = "WITH RECURSIVE t (n) AS (SELECT 1 UNION
        (SELECT a.n + 1 FROM t JOIN a ON a.n = t.n ORDER BY 1 DESC NULLS LAST LIMIT 1))
        SELECT n FROM t;";
    let explanation = start(&engine(), text).explanation;
    println!("{explanation}");
    for part in ["while they add distinct rows", "Read the newest rows", " DESC NULLS LAST"] {
        assert!(explanation.contains(part), "{explanation}");
    }
}
