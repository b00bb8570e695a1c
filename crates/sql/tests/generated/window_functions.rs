//! Calls with `OVER` in views and subscriptions.

use ottla_sim_support::{SeedGuard, SimRng, seeds};
use ottla_sql::executor::FailedRows;

use crate::comparison::{Comparison, Values, random_record, record};
use crate::deployment::Outcome;
use crate::simulation::START_MS;

const QUERIES: [&str; 12] = [
    "SELECT id, RANK() OVER (ORDER BY v DESC) AS r, DENSE_RANK() OVER (ORDER BY v DESC) AS d FROM a",
    // Which of the tied rows gets which number is not defined, but each must be retracted.
    "SELECT g, v, ROW_NUMBER() OVER (PARTITION BY g ORDER BY v) AS n FROM a",
    "SELECT v, NTILE(3) OVER (ORDER BY v) AS n FROM (SELECT v FROM a UNION ALL SELECT v FROM b) u",
    // The ties of a stream are in the order of their timestamps.
    "SELECT id, v, LAG(v) OVER (PARTITION BY g) AS p, LEAD(v, 2, -1) OVER (PARTITION BY g) AS n FROM s",
    "SELECT id, SUM(v) OVER (PARTITION BY g ORDER BY v ROWS UNBOUNDED PRECEDING) AS total FROM s",
    "SELECT id, MIN(v) OVER (ORDER BY t RANGE INTERVAL '2' SECOND PRECEDING) AS low FROM a",
    "SELECT id, COUNT(DISTINCT v) OVER (PARTITION BY g) AS n, CUME_DIST() OVER (ORDER BY v) AS c FROM a",
    "SELECT id, STRING_AGG(id, ',') OVER (ORDER BY id ROWS BETWEEN 1 PRECEDING AND 1 FOLLOWING) AS x FROM a",
    "SELECT COUNT(*) OVER () AS n FROM a",
    "SELECT g, SUM(v) AS total, RANK() OVER (ORDER BY SUM(v)) AS r FROM s GROUP BY g",
    "SELECT r, COUNT(*) AS n FROM (SELECT RANK() OVER (PARTITION BY a.g ORDER BY s.v) AS r \
     FROM a JOIN s ON a.v = s.v) x WHERE r <= 4 GROUP BY r",
    "SELECT id, (SELECT MAX(r) FROM (SELECT RANK() OVER (ORDER BY b.v) AS r FROM b WHERE b.g = a.g) x) AS m FROM a",
];

fn check_query(seed: u64, text: &str) -> Outcome<()> {
    let rng = SimRng::new(seed);
    let mut comparison = Comparison::new(seed, text, &[])?;
    let mut timestamps = START_MS..;
    for _ in 0..5 {
        let record = |timestamp| random_record(&rng, 1000 * rng.between(0, 9), timestamp);
        let input: Vec<_> = timestamps.by_ref().take(rng.pick(&[3, 20, 90])).map(record).collect();
        comparison.check(&input, text)?;
    }
    Ok(())
}

#[test]
fn window_functions_equal_their_one_time_query() {
    for seed in seeds(2) {
        let _guard = SeedGuard(seed);
        for text in QUERIES {
            check_query(seed, text).unwrap_or_else(|error| panic!("{text}: {error}"));
        }
    }
}

fn values(value: i64) -> Option<Values> {
    Some(Values { group: Some(0), value: Some(value), time_ms: None })
}

#[test]
fn window_function_writes_only_the_rows_that_change() -> Outcome<()> {
    let text = "SELECT id, SUM(v) OVER (ORDER BY v) AS total FROM a";
    let mut comparison = Comparison::new(1, text, &[])?;
    let input: Vec<_> = (0..2000).map(|id| record("a", id, values(id as i64), START_MS)).collect();
    comparison.check(&input, text)?;
    let written = |comparison: &Comparison| -> usize {
        comparison.simulation.cluster.topics.end_offsets().values().sum()
    };
    let before = written(&comparison);
    comparison.check(&[record("a", 1997, None, START_MS)], text)?;
    let count = written(&comparison) - before;
    assert!(count < 50, "three changed rows took {count} records");
    Ok(())
}

#[test]
fn oversized_partition_fails_until_it_shrinks() -> Outcome<()> {
    // The join gives one row a weight of 130 * 130 * 130.
    let text = "SELECT DISTINCT COUNT(*) OVER () AS n FROM a x, a y, a z, b";
    let mut comparison = Comparison::new(1, text, &[])?;
    let failures = |comparison: &Comparison| {
        let topics = &comparison.simulation.cluster.topics;
        let partitions = topics.end_offsets().into_keys();
        let logs = partitions.filter(|(topic, _)| topic.ends_with("-failed-rows-changelog"));
        let records: Vec<_> = logs.flat_map(|partition| topics.log(&partition).to_vec()).collect();
        let latest = records.into_iter().map(|record| (record.key, record.value));
        let values = std::collections::BTreeMap::from_iter(latest).into_values().flatten();
        let rows = values.map(|value| FailedRows::decode(&value).expect("a valid count"));
        rows.filter(|rows| rows.count != 0).collect::<Vec<_>>()
    };
    let rows: Vec<_> = (0..130).map(|id| record("a", id, values(0), START_MS)).collect();
    comparison.simulation.run(&rows)?;
    comparison.simulation.run(&[record("b", 0, values(0), START_MS)])?;
    let failed = failures(&comparison);
    assert!(failed.len() == 1 && failed[0].message.contains("PARTITION BY"), "{failed:?}");
    comparison.simulation.restart_some()?;
    comparison.simulation.run(&[record("b", 0, None, START_MS)])?;
    assert_eq!(failures(&comparison), []);
    Ok(())
}
