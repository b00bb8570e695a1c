//! A diamond of views over transfers between accounts, whose total must always be zero.

use ottla_sim_support::{SeedGuard, SimRng, seeds};
use ottla_sql::cuts::Cuts;

use crate::deployment::{Message, Outcome, create_view, new_engine};
use crate::simulation::{START_MS, Simulation};
use crate::worker::Crashes;

const TRANSFERS: &str = "CREATE STREAM transfers (payer INT, payee INT, amount INT)
    WITH (KAFKA_TOPIC='transfers', PARTITIONS=3, VALUE_FORMAT='DELIMITED');";
const VIEWS: [&str; 3] = [
    "credits AS SELECT payee AS account, SUM(amount) AS amount FROM transfers GROUP BY payee",
    "debits AS SELECT payer AS account, SUM(amount) AS amount FROM transfers GROUP BY payer",
    "total AS SELECT COALESCE(SUM(COALESCE(c.amount, 0) - COALESCE(d.amount, 0)), 0) AS total,
       SUM(c.amount) AS moved FROM credits c FULL JOIN debits d ON c.account = d.account",
];

/// Returns the values that the view of the total has committed.
fn totals(seed: u64, cuts: Option<Cuts>) -> Outcome<Vec<String>> {
    let rng = SimRng::new(seed);
    let mut engine = new_engine(&[])?;
    engine.cuts = cuts;
    engine.execute(&engine.parse(TRANSFERS)?[0])?;
    let mut simulation = Simulation::new(seed, Crashes::OneIn(60));
    for view in VIEWS {
        let text = format!("CREATE MATERIALIZED VIEW {view};");
        let query = create_view(&mut engine, &text, rng.one_in(2))?.ok_or("no query started")?;
        simulation.start(&engine, &query)?;
    }
    let transfer = |_| Message {
        topic: "transfers".into(),
        partition: rng.below(3) as i32,
        timestamp: START_MS,
        key: None,
        value: Some(format!("{},{},{}", rng.below(5), rng.below(5), rng.between(1, 9)).into()),
    };
    for _ in 0..10 {
        simulation.feed(&Vec::from_iter((0..20).map(transfer)))?;
        simulation.compact(&engine);
    }
    simulation.run(&[])?;
    let values = simulation.cluster.topics.records("total").filter_map(|message| message.value);
    Ok(values.map(|value| String::from_utf8_lossy(&value).into_owned()).collect())
}

fn is_zero(value: &str) -> bool {
    value.starts_with(r#"{"total":0,"#)
}

#[test]
fn every_committed_total_is_zero() {
    for seed in seeds(8) {
        let _guard = SeedGuard(seed);
        let totals = totals(seed, Some(Cuts::new(|| {}))).expect("the views run");
        assert!(totals.len() > 3 && totals.iter().all(|value| is_zero(value)), "{totals:?}");
    }
}

#[test]
fn without_cuts_a_total_that_never_existed_is_committed() {
    let totals = totals(1, None).expect("the views run");
    assert!(totals.last().is_some_and(|value| is_zero(value)), "{totals:?}");
    assert!(!totals.iter().all(|value| is_zero(value)), "{totals:?}");
}
