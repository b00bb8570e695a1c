//! Joins whose conditions bound the distance between two columns.

use std::sync::Arc;

use ottla_sim_support::{SeedGuard, SimRng, seeds};
use ottla_sql_generator::compare_rows;

use crate::client::plan;
use crate::comparison::{Comparison, Values, engine, random_record, record};
use crate::deployment::Outcome;
use crate::simulation::START_MS;

const HOUR: i64 = 3_600_000;
/// 2024-03-30 00:00 UTC, a day before daylight saving time starts in Vienna.
const MARCH_30: i64 = 19_812 * 24 * HOUR;

/// Adds times of other types to a source's columns. Some are infinite.
const COLUMNS: &str = "*, t::DATE AS d, t::TIMESTAMP AS l, CASE v WHEN 0 THEN 'infinity' WHEN 1 THEN \
                       '-infinity' ELSE t + v * INTERVAL '400 microseconds' END AS u";
const BOUNDS: [&str; 9] = [
    "y.t BETWEEN x.t AND x.t + INTERVAL '6' HOUR",
    "x.t > y.t - 3 * INTERVAL '1 hour' AND x.t - y.t < INTERVAL '9 hours' AND x.v <> y.v",
    "y.t BETWEEN x.t + INTERVAL '1 day' - INTERVAL '3 hours' AND x.t + INTERVAL '1 day'",
    "y.t BETWEEN x.t + INTERVAL '1 hour' AND x.t",
    "y.u BETWEEN x.u + INTERVAL '3 hours' AND x.u + INTERVAL '6 hours'",
    "y.u BETWEEN x.t - INTERVAL '3 hours' AND x.t + INTERVAL '1 millisecond'",
    "y.d BETWEEN x.d + 1 AND x.d + 2",
    "y.l >= x.d AND y.l < x.d + INTERVAL '12 hours'",
    "y.v - x.v BETWEEN -1 AND 0",
];
const JOINS: [&str; 8] = [
    "SELECT x.id, y.v FROM $X JOIN $Y ON x.g = y.g AND $BOUNDS",
    "SELECT x.id, y.v FROM $X, $Y WHERE $BOUNDS",
    "SELECT x.id, y.v FROM $X LEFT JOIN $Y ON x.g = y.g AND $BOUNDS",
    "SELECT x.id, y.v FROM $X RIGHT JOIN $Y ON x.g = y.g AND $BOUNDS",
    "SELECT x.id, y.v FROM $X FULL JOIN $Y ON x.g = y.g AND $BOUNDS",
    "SELECT x.id FROM $X WHERE EXISTS (SELECT 1 FROM $Y WHERE x.g = y.g AND $BOUNDS)",
    "SELECT x.id FROM $X WHERE NOT EXISTS (SELECT 1 FROM $Y WHERE x.g = y.g AND $BOUNDS)",
    "SELECT x.id, (SELECT COUNT(*) FROM $Y WHERE x.g = y.g AND $BOUNDS) AS n FROM $X",
];

fn has_band(text: &str) -> Outcome<bool> {
    let (query, _) = plan(&engine(&Arc::default())?, &format!("{text};"))?;
    Ok(query.explanation.contains("searching"))
}

fn check_join(seed: u64, rng: &SimRng, text: &str, bounds: &str) -> Outcome<()> {
    let [text, reference] = [bounds, &format!("COALESCE({bounds}, FALSE)")]
        .map(|bounds| text.replace("$BOUNDS", bounds));
    assert!(has_band(&format!("SUBSCRIBE ({text})"))? && has_band(&text)?, "{text}");
    assert!(!has_band(&reference)?, "{reference}");
    let zone = rng.pick(&["UTC", "Europe/Vienna"]);
    let mut comparison = Comparison::new(seed, &text, &[("timezone", zone)])?;
    for _ in 0..3 {
        let record = |_| {
            let time = MARCH_30 + HOUR * (3 * rng.between(0, 20) - rng.pick(&[0, 0, 1]));
            random_record(rng, time, START_MS)
        };
        comparison.check(&Vec::from_iter((0..rng.pick(&[10, 60, 200])).map(record)), &reference)?;
        compare_rows(&comparison.select(&text, 0)?, &comparison.select(&reference, 0)?)
            .map_err(|error| format!("one-time: {error}"))?;
    }
    Ok(())
}

#[test]
fn join_with_a_band_equals_the_join_of_all_pairs() {
    for seed in seeds(3) {
        let _guard = SeedGuard(seed);
        let rng = SimRng::new(seed);
        for bounds in BOUNDS {
            let source =
                |names, alias| format!("(SELECT {COLUMNS} FROM {}) {alias}", rng.pick(names));
            let text = rng.pick(&JOINS).replace("$X", &source(&["s", "a"], "x"));
            let text = text.replace("$Y", &source(&["s", "b"], "y"));
            check_join(seed, &rng, &text, bounds)
                .unwrap_or_else(|error| panic!("{text} with {bounds}: {error}"));
        }
    }
}

/// Produces rows of one key whose times are a second apart, and whose values are their numbers.
fn check_hot_key(text: &str, count: u64, expected: i64) -> Outcome<()> {
    let mut comparison = Comparison::new(1, text, &[])?;
    let row = |topic, id: u64| {
        let number = id as i64;
        let values = Values { group: Some(0), value: Some(number), time_ms: Some(1000 * number) };
        record(topic, id, Some(values), START_MS)
    };
    // Each burst of records is spread over all times.
    let ids = (0..count).map(|index| index * 77 % count);
    comparison.check(&Vec::from_iter(ids.flat_map(|id| [row("s", id), row("b", id)])), text)?;
    assert_eq!(comparison.select(text, 0)?, comparison.select(&format!("SELECT {expected}"), 0)?);
    Ok(())
}

#[test]
fn pairs_outside_the_band_are_never_tested() -> Outcome<()> {
    // The division fails for any such pair.
    let text = "SELECT COUNT(*) AS n FROM s x JOIN b y ON x.g = y.g \
                AND 1 / CASE WHEN y.v - x.v BETWEEN 0 AND 2 THEN 1 ELSE 0 END = 1 \
                AND y.t BETWEEN x.t AND x.t + INTERVAL '2' SECOND";
    check_hot_key(text, 3000, 3 * 3000 - 3)
}

#[test]
fn wide_band_is_joined_in_several_steps() -> Outcome<()> {
    let text = "SELECT COUNT(*) AS n FROM s x FULL JOIN b y \
                ON x.g = y.g AND y.t BETWEEN x.t AND x.t + INTERVAL '99' SECOND";
    check_hot_key(text, 500, 100 * 500 - 99 * 100 / 2)
}
