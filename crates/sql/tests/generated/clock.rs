//! Conditions on `NOW()` in views and subscriptions.

use std::sync::Arc;

use ottla_sim_support::{SeedGuard, SimRng, seeds};
use ottla_sql::parser::syntax::{SourceKind, Statement};

use crate::comparison::{Comparison, Values, engine, random_record, record};
use crate::deployment::{Message, Outcome};

const MINUTE: i64 = 60_000;
const HOUR: i64 = 60 * MINUTE;
const DAY: i64 = 24 * HOUR;
/// 2024-01-10 00:00 UTC.
const JANUARY_10: i64 = 19_732 * DAY;
const ZONE: &str = "timezone";

const QUERIES: [&str; 22] = [
    "SELECT id, v FROM s WHERE t > NOW() - INTERVAL '3 hours'",
    "SELECT id, v FROM s WHERE t <= CURRENT_TIMESTAMP",
    "SELECT id, v FROM a WHERE NOW() < t AND v > 0",
    "SELECT id FROM a WHERE NOT t >= NOW() + INTERVAL '2 hours'",
    "SELECT g, COUNT(*) AS n, MAX(v) AS high FROM s WHERE ROWTIME >= NOW() - INTERVAL '5 hours' GROUP BY g",
    "SELECT COUNT(*) AS n FROM s WHERE t BETWEEN NOW() - INTERVAL '1 day' AND NOW() - INTERVAL '2 hours'",
    "SELECT id, v FROM a WHERE NOW() BETWEEN t AND t + v * INTERVAL '2 hours'",
    "SELECT id FROM a WHERE t BETWEEN '2024-01-10 06:00+00' AND NOW()",
    "SELECT id FROM a WHERE t + v * INTERVAL '1 microsecond' > NOW()",
    "SELECT id, v FROM s WHERE t::DATE = CURRENT_DATE - 1",
    "SELECT id FROM a WHERE t >= CURRENT_DATE AND t::TIMESTAMP < LOCALTIMESTAMP",
    "SELECT id FROM a WHERE t >= DATE_TRUNC('day', NOW() - INTERVAL '4 hours') + INTERVAL '1 hour'",
    "SELECT id FROM a WHERE t > DATE_BIN('2 hours', CURRENT_TIMESTAMP(3), '2024-01-01')",
    "SELECT id FROM a WHERE t AT TIME ZONE 'UTC' >= NOW() AT TIME ZONE 'Asia/Tokyo' - '8 hours'::INTERVAL",
    "SELECT id FROM a WHERE NOW() < '2024-01-10 15:00+00' UNION ALL SELECT id FROM s WHERE t > NOW() - NULL::INTERVAL",
    "SELECT id, CASE WHEN v > 1 THEN (SELECT COUNT(*) FROM s WHERE t + INTERVAL '1 hour' > NOW()) END AS n FROM a",
    "SELECT g, SUM(v) AS total FROM s GROUP BY g HAVING MAX(t) > NOW() - INTERVAL '1 hour'",
    "SELECT s.id, a.v FROM s JOIN a ON s.g = a.g WHERE s.t > NOW() AND GREATEST(s.t, a.t) > NOW() + INTERVAL '2 hours'",
    "SELECT a.id, s.v FROM a LEFT JOIN s ON s.g = a.g AND s.t > NOW() - INTERVAL '1 hour'",
    "SELECT id FROM a WHERE NOT EXISTS (SELECT 1 FROM s WHERE s.g = a.g AND s.t > NOW())",
    "SELECT id, (SELECT COUNT(*) FROM b WHERE b.g = a.g AND b.t + INTERVAL '1 hour' > NOW()) AS n FROM a",
    "WITH u AS (SELECT v, t FROM a UNION ALL SELECT v, t FROM s) \
     SELECT v, RANK() OVER (ORDER BY v) AS r FROM u WHERE t > NOW() - INTERVAL '2 hours'",
];

/// The rows have whole hours as times, and the view settles between two hours. The subscription also
/// runs at the exact times at which rows are due.
fn check_query(seed: u64, text: &str) -> Outcome<()> {
    let rng = SimRng::new(seed);
    let zone = rng.pick(&["UTC", "America/New_York", "Asia/Tokyo"]);
    let mut comparison = Comparison::new(seed, text, &[(ZONE, zone)])?;
    let mut hour = JANUARY_10;
    for _ in 0..8 {
        comparison.simulation.cluster.now = hour + 10 * MINUTE;
        let record = |_| {
            let time = hour + HOUR * rng.between(-8, 8);
            random_record(&rng, time, time)
        };
        let input: Vec<_> = (0..rng.pick(&[0, 5, 40])).map(record).collect();
        comparison.check(&input, text)?;
        hour += HOUR * rng.pick(&[1, 1, 3, 11]);
        let is_passed = |time: &i64| *time < hour + MINUTE;
        while let Some(due_at) = comparison.subscription.due_at().filter(is_passed) {
            assert_eq!(comparison.poll(due_at - 1)?, 0, "nothing changes before {due_at}");
            comparison.check_subscription(text, due_at - 1)?;
            comparison.check_subscription(text, due_at)?;
            assert!(comparison.subscription.due_at().is_none_or(|next| next > due_at));
        }
        assert_eq!(comparison.poll(hour)?, 0, "no row was due");
    }
    Ok(())
}

#[test]
fn rows_enter_and_leave_as_in_a_one_time_query() {
    for seed in seeds(2) {
        let _guard = SeedGuard(seed);
        for text in QUERIES {
            check_query(seed, text).unwrap_or_else(|error| panic!("{text}: {error}"));
        }
    }
}

fn event(id: u64, time_ms: i64) -> Message {
    let values = Values { group: Some(id as i64), value: Some(1), time_ms: Some(time_ms) };
    record("s", id, Some(values), time_ms)
}

#[test]
fn expired_rows_leave_the_state_and_an_idle_view_writes_nothing() -> Outcome<()> {
    let text = "SELECT x.g, COUNT(*) AS n FROM s x JOIN s y ON x.id = y.id \
                WHERE x.t > NOW() - INTERVAL '1 hour' AND y.t > NOW() - INTERVAL '1 hour' GROUP BY x.g";
    let mut comparison = Comparison::new(1, text, &[])?;
    comparison.simulation.cluster.crashes = None;
    comparison.simulation.cluster.now = JANUARY_10;
    // More rows are due at once than one step releases.
    comparison.check(&Vec::from_iter((0..10_000).map(|id| event(id, JANUARY_10))), text)?;
    for (now, rows, has_writes) in
        [(30 * MINUTE, 10_000, false), (HOUR, 0, true), (2 * HOUR, 0, false)]
    {
        // A task that the last check has restarted sends a barrier.
        comparison.simulation.run(&[])?;
        let before = comparison.simulation.cluster.topics.end_offsets();
        comparison.simulation.cluster.now = JANUARY_10 + now;
        comparison.simulation.run(&[])?;
        assert_eq!(comparison.simulation.cluster.topics.end_offsets() != before, has_writes);
        comparison.check(&[], text)?;
        assert_eq!(comparison.select("SELECT * FROM result", 0)?.len(), rows);
    }
    for worker in comparison.simulation.workers.iter().flat_map(|worker| &worker.tasks) {
        let state = worker.state(&comparison.simulation.cluster.topics);
        let bytes: usize = state.iter().map(|(key, value)| key.len() + value.len()).sum();
        assert!(bytes < 500, "task {} still has the state {state:?}", worker.id);
    }
    Ok(())
}

#[test]
fn clock_does_not_go_backward_at_a_restart() -> Outcome<()> {
    let mut comparison = Comparison::new(1, "SELECT id FROM s WHERE t > NOW()", &[])?;
    let simulation = &mut comparison.simulation;
    simulation.cluster.now = JANUARY_10;
    simulation.run(&[event(0, JANUARY_10 + HOUR)])?;
    simulation.cluster.now = JANUARY_10 + 2 * HOUR;
    simulation.run(&[])?;
    simulation.cluster.now = JANUARY_10;
    for worker in &mut simulation.workers {
        worker.restart(&simulation.cluster)?;
    }
    simulation.run(&[event(2, JANUARY_10 + HOUR), event(4, JANUARY_10 + 3 * HOUR)])?;
    assert_eq!(comparison.select("SELECT * FROM result", 0)?, comparison.select("SELECT '4'", 0)?);
    Ok(())
}

#[test]
fn row_changes_when_a_repeating_bound_first_reaches_it() -> Outcome<()> {
    const FEBRUARY_29: i64 = JANUARY_10 + 50 * DAY;
    const OCTOBER_27: i64 = JANUARY_10 + 291 * DAY;
    for (condition, time, due_at) in [
        // The last three days of March have the same day one month earlier.
        ("t > NOW() - INTERVAL '1 month'", FEBRUARY_29 + HOUR, FEBRUARY_29 + 29 * DAY + HOUR),
        // In Vienna, it is 02:30 at 00:30 and at 01:30 UTC.
        ("t::TIMESTAMP > LOCALTIMESTAMP", OCTOBER_27 + 90 * MINUTE, OCTOBER_27 + 30 * MINUTE),
        // That day has 25 hours.
        ("t > NOW() - INTERVAL '1 day'", OCTOBER_27 - HOUR * 12, OCTOBER_27 + HOUR * 13),
    ] {
        let text = format!("SELECT id FROM s WHERE {condition}");
        let mut comparison = Comparison::new(1, &text, &[(ZONE, "Europe/Vienna")])?;
        comparison.simulation.cluster.topics.produce(&event(0, time));
        comparison.check_subscription(&text, JANUARY_10)?;
        assert_eq!(comparison.subscription.due_at(), Some(due_at), "{condition}");
        comparison.check_subscription(&text, due_at - 1)?;
        comparison.check_subscription(&text, due_at)?;
    }
    Ok(())
}

#[test]
fn condition_in_a_plain_view_keeps_its_time_zone() -> Outcome<()> {
    let plain = "CREATE VIEW today AS SELECT id FROM s WHERE t >= CURRENT_DATE;";
    let mut engine = engine(&Arc::default())?;
    engine.settings.insert(ZONE.to_owned(), "Asia/Tokyo".to_owned());
    engine.execute(&engine.parse(plain)?[0])?;
    engine.settings.remove(ZONE);
    let (mut query, _) = crate::client::plan(&engine, "SUBSCRIBE today;")?;
    let mut topics = crate::topics::Topics::default();
    topics.produce(&event(0, JANUARY_10));
    query.process(topics.log(&("s".into(), 0)), Some(0), JANUARY_10, &mut |_| Ok(()))?;
    query.tick(&|_, _| Some(0), JANUARY_10, &mut |_| Ok(()))?;
    assert_eq!(query.due_at(), Some(JANUARY_10 + 15 * HOUR));
    Ok(())
}

#[test]
fn view_is_a_table_only_if_rows_can_leave() -> Outcome<()> {
    let lookup = "SELECT s.v FROM s JOIN a FOR SYSTEM_TIME AS OF s.ROWTIME ON s.id = a.id";
    for (text, kind, has_warning) in [
        ("SELECT v FROM s WHERE t <= NOW()", SourceKind::Stream, false),
        ("SELECT g, COUNT(*) AS n FROM s WHERE t <= NOW() GROUP BY g", SourceKind::Table, true),
        ("SELECT g, COUNT(*) AS n FROM s WHERE t > NOW() GROUP BY g", SourceKind::Table, false),
        (&format!("{lookup} WHERE s.t > NOW()"), SourceKind::Table, true),
    ] {
        let mut engine = engine(&Arc::default())?;
        let parsed = engine.parse(&format!("CREATE MATERIALIZED VIEW r AS {text};"))?.remove(0);
        engine.execute(&parsed)?;
        let Statement::CreateView(create) = &parsed.statement else { panic!("not a view") };
        assert_eq!(engine.catalog.sources["R"].kind, kind, "{text}");
        let warnings = engine.view_warnings(create).join("\n");
        assert_eq!(warnings.contains("never expires"), has_warning, "{text}: {warnings}");
    }
    Ok(())
}

#[test]
fn other_uses_of_the_clock_are_rejected() -> Outcome<()> {
    const HINT: &str = "as in t > NOW() - INTERVAL '1 hour'";
    for (text, expected) in [
        ("SELECT NOW() AS n FROM s", HINT),
        ("SELECT v FROM s WHERE t > NOW() OR v = 1", HINT),
        ("SELECT v FROM s WHERE t <> NOW()", HINT),
        ("SELECT v FROM s WHERE t NOT BETWEEN CURRENT_DATE AND NOW()", HINT),
        ("SELECT v FROM s WHERE NOW() - t < INTERVAL '1 hour'", HINT),
        ("SELECT v FROM s WHERE t > NOW() - v * INTERVAL '1 hour'", HINT),
        ("SELECT v FROM s WHERE t::TIME > NOW()::TIME", HINT),
        ("SELECT v FROM s WHERE v > CURRENT_DATE - DATE '2024-01-01'", HINT),
        ("SELECT v FROM s WHERE t > DATE_BIN('1 hour', '2024-01-01', NOW())", HINT),
        ("SELECT s.v FROM s LEFT JOIN a ON s.g = a.g AND s.t > NOW()", HINT),
        ("SELECT v FROM a WHERE t > NOW() EMIT FINAL", HINT),
        ("SELECT v FROM s WHERE t > NOW() AND RANDOM() < 0.5", "RANDOM() in a view"),
        ("SELECT v FROM s WHERE t > NOW() + INTERVAL '290000 years'", "out of range"),
        (
            "SELECT s.v FROM s JOIN (SELECT * FROM a WHERE t > NOW()) FOR SYSTEM_TIME AS OF s.ROWTIME x ON s.id = x.id",
            "Filter the result of the join",
        ),
    ] {
        let mut engine = engine(&Arc::default())?;
        let parsed = engine.parse(&format!("CREATE MATERIALIZED VIEW r AS {text};"))?.remove(0);
        let error = engine.execute(&parsed).map(drop).expect_err(text).to_string();
        assert!(error.contains(expected), "{text}: {error}");
    }
    Ok(())
}
