//! Rows have three columns: the position in the band, the join key and a value.

use ottla_sim_support::{SeedGuard, SimRng, seeds};

use super::testing::{INNER, KINDS, Kind, plan, result_node};
use super::*;
use crate::datum::Datum;
use crate::executor::operators::table_testing::{Driver, Multiset, add, nullable, table};
use crate::expression::TypedExpr;
use crate::standard::plan::Scalar;
use crate::types::SqlType;

const BAND: Band = Band { columns: [0, 0], lower: -1, upper: 3 };

/// Returns a join whose condition is the band, which it also searches if `has_band` is true.
fn factory(kind: Kind, has_band: bool, budget: Option<usize>) -> OperatorFactory {
    let mut typed = TypedExpr::column(SqlType::Boolean, 0).with_eval(|scope| {
        let [left, right] = [0, 3].map(|column| scope.row.get(column)?.as_i64());
        let distance = left.zip(right).map(|(left, right)| right - left);
        let holds = distance.is_some_and(|distance| (BAND.lower..=BAND.upper).contains(&distance));
        Ok(Datum::Boolean(holds))
    });
    typed.used_columns = [0, 3].into();
    let condition = Some(Scalar { typed, text: String::new() });
    let plan = Join { condition, band: has_band.then_some(BAND), ..plan(kind, false) };
    join(&plan, &table(3), &table(3), &result_node(kind), budget)
}

#[test]
fn interrupted_rounds_equal_the_join_without_a_band() {
    for seed in seeds(48) {
        let _guard = SeedGuard(seed);
        let rng = SimRng::new(seed);
        let kind = KINDS[seed as usize % KINDS.len()];
        let banded = factory(kind, true, Some(0));
        let mut driver = Driver::new(Arc::clone(&banded));
        let mut reference = Driver::new(factory(kind, false, None));
        let mut inputs = [Multiset::new(), Multiset::new()];
        let positions = rng.pick(&[8, 60, 400]);
        for _ in 0..30 {
            let input = rng.below(2) as usize;
            for _ in 0..rng.pick(&[1, 3, 40]) {
                let rows = &mut inputs[input];
                let existing = rows.keys().nth(rng.below(4 * rows.len() as u64 + 1) as usize);
                let (row, weight) = match existing {
                    Some(row) => (row.clone(), -1),
                    None => {
                        let position = nullable(&rng, positions).saturating_sub(5);
                        (vec![position, nullable(&rng, 2), nullable(&rng, 4)], rng.between(1, 2))
                    }
                };
                add(rows, row.clone(), weight);
                driver.send(input, [(row.clone(), weight, 0)]);
                reference.send(input, [(row, weight, 0)]);
            }
            // The round can be unfinished.
            driver.operator.flush(&mut driver.context).unwrap();
            driver.operator.save(&mut driver.context).unwrap();
            if rng.one_in(2) {
                driver.operator = banded();
            }
            if rng.one_in(3) {
                driver.advance(&[Progress::START; 2]);
                assert_eq!(driver.result(None), reference.flush().result(None));
            }
        }
    }
}

#[test]
fn changes_read_only_the_rows_near_them() {
    let mut driver = Driver::new(factory(INNER, true, None));
    driver.send(RIGHT, (0..20_000).map(|position| (vec![position, 7, 0], 1, 0)));
    driver.restart();
    driver.send(LEFT, [100, 10_000, 19_000].map(|position| (vec![position, 7, 0], 1, 0)));
    let cost = driver.restart();
    assert_eq!(driver.output().len(), 15);
    assert!(cost.bytes < 50_000, "{cost:?}");
}
