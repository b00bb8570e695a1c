//! A view keeps the rules with which it was stored.

use ottla_sql::rules::Rules;

use super::*;

const VIEW: &str = "CREATE MATERIALIZED VIEW r AS
    SELECT page || visit->os AS joined, CAST(user_id / 2.0 AS INT) AS half FROM clicks;";
const EARLIER_ROW: &str = r#"{"JOINED":"/a","HALF":1}"#;
const CURRENT_ROW: &str = r#"{"joined":null,"half":2}"#;

/// Runs a plan, and returns the view's row for a click without an operating system.
fn row(engine: &mut Engine, parsed: &Parsed, plan: &StatementPlan) -> String {
    let executed = engine.execute_plan(parsed, plan).expect("a stored plan");
    assert_eq!(executed.error, None);
    let StatementOutcome::Query(query) = executed.outcome else { panic!("no query") };
    let click = test_record(&("clicks", b"/a", r#"{"user_id": 3}"#, 1));
    let (_, value, _) = output(&query, [click]).pop().expect("a row");
    String::from_utf8_lossy(&value.expect("a value")).into_owned()
}

#[test]
fn stored_plan_selects_the_rules() {
    let parsed = engine().parse(VIEW).expect(VIEW).remove(0);
    let stored = engine().plan(&parsed).expect(VIEW).to_json().to_string();
    let with_version = |version: u32| {
        let mut text = stored.replace(r#""expressions":2"#, &format!(r#""expressions":{version}"#));
        if version == 1 {
            text = text.replace("joined", "JOINED").replace("half", "HALF");
        }
        StatementPlan::from_json(&Json::parse(text.as_bytes()).expect("JSON"))
    };
    for (version, expected) in [(1, EARLIER_ROW), (2, CURRENT_ROW)] {
        let plan = with_version(version).expect("a known version");
        assert_eq!(row(&mut engine(), &parsed, &plan), expected);
    }
    assert!(with_version(3).is_err());
}

#[test]
fn failed_operation_stays_null_in_a_stored_view() {
    const VIEW: &str =
        "CREATE MATERIALIZED VIEW r AS SELECT COALESCE(1 / (user_id - 3), -1) AS `Q` FROM clicks;";
    let parsed = engine().parse(VIEW).expect(VIEW).remove(0);
    let plan = StatementPlan { rules: Rules::Standard, ..engine().plan(&parsed).expect(VIEW) };
    let mut engine = engine();
    assert_eq!(row(&mut engine, &parsed, &plan), r#"{"Q":-1}"#);
    let alter = engine.parse("ALTER MATERIALIZED VIEW r SET (ON_ERROR='skip');").expect("valid");
    let error = engine.plan(&alter[0]).expect_err("no row of the view fails").error;
    assert!(error.message.contains("an earlier release"), "{error}");
}

#[test]
fn stored_view_has_a_note_if_its_text_has_another_meaning() {
    // The hash is that of the state under the earlier rules.
    let note = |select: &str, hash: Option<&str>, rules: Rules| {
        let statement = format!("CREATE MATERIALIZED VIEW r AS {select};");
        let parsed = engine().parse(&statement).expect(select).remove(0);
        let mut plan = StatementPlan { rules, ..engine().plan(&parsed).expect(select) };
        if rules == Rules::Standard {
            let layout = plan.query.as_mut().and_then(|query| query.standard.as_mut());
            layout.expect(select).state_hash = hash.map(str::to_owned);
        }
        let mut engine = engine();
        assert_eq!(engine.execute_plan(&parsed, &plan).expect(select).error, None, "{select}");
        engine.running.values().find_map(|query| query.note.clone())
    };
    let changed = [
        ("SELECT page FROM (SELECT page || 'x' AS page FROM clicks) t", None, "to ||, so"),
        (
            "SELECT page, ROUND(AVG(user_id::DOUBLE)) AS r FROM clicks GROUP BY page",
            Some("fc6e89900db99bc5"),
            "CREATE OR REPLACE",
        ),
        ("SELECT page FROM clicks WHERE page LIKE 'a\\_'", None, "DROP MATERIALIZED VIEW R;"),
        (
            "SELECT page FROM clicks ORDER BY user_id LIMIT 3",
            Some("e8eb2b1cb1361690"),
            "the order of NULL",
        ),
    ];
    for (select, hash, expected) in changed {
        let earlier = note(select, hash, Rules::Standard).expect(select);
        assert!(earlier.contains(expected), "{earlier}");
        assert_eq!(note(select, hash, Rules::Postgresql), None);
    }
    for (select, hash) in [
        (
            "SELECT page, COUNT(*) AS n FROM clicks WHERE page LIKE 'a%' GROUP BY page",
            "186c3e889bb11ab8",
        ),
        (
            "SELECT GREATEST(user_id, 1) AS g FROM clicks ORDER BY user_id NULLS FIRST LIMIT 3",
            "a3631504dc5ece1b",
        ),
    ] {
        assert_eq!(note(select, Some(hash), Rules::Standard), None);
    }
}

#[test]
fn view_in_a_queries_file_keeps_its_rules_if_it_has_run() {
    /// The application ID that release 0.4.0 gives the view.
    const EARLIER_ID: &str = "_confluent-ksql-default_query_VIEW_R_0_plan_6366da429c9eae32";
    let parsed = engine().parse(VIEW).expect(VIEW).remove(0);
    let start = |application_id: Option<&str>| {
        let mut engine = engine();
        let topic = application_id.map(|id| format!("{id}-ottla-progress-changelog"));
        engine.topics.extend(topic.map(|name| (name, TopicSize { partitions: 1, replicas: 1 })));
        engine.select_view_rules(&parsed);
        let plan = engine.clone().plan(&parsed).expect(VIEW);
        let id = plan.query.as_ref().and_then(|query| query.application_id.clone());
        (id.expect("an ID"), row(&mut engine, &parsed, &plan))
    };
    assert_eq!(start(Some(EARLIER_ID)), (EARLIER_ID.to_owned(), EARLIER_ROW.to_owned()));
    let (id, row) = start(None);
    assert_eq!(row, CURRENT_ROW);
    assert_eq!(start(Some(&id)), (id, row));
}
