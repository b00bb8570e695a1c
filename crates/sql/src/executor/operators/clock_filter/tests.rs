//! Rows have three columns: an ID, and the start and the end of the row's period.

use ottla_sim_support::{SeedGuard, SimRng, seeds};

use super::*;
use crate::datum::Datum;
use crate::executor::operators::table_testing::{Driver, Multiset, NULL, nullable, table, upsert};
use crate::expression::TypedExpr;
use crate::parser::syntax::Comparison;
use crate::types::SqlType;

fn driver() -> Driver {
    let condition = |column, comparison| ClockCondition {
        value: TypedExpr::column(SqlType::Timestamptz, column).with_eval(move |scope| {
            let time_ms = scope.row.get(column).and_then(Datum::as_i64);
            Ok(time_ms.map_or(Datum::Null, |time_ms| Datum::Timestamptz(time_ms * 1000)))
        }),
        comparison,
        bound: TypedExpr::column(SqlType::Timestamptz, 0),
        text: String::new(),
    };
    let conditions = [condition(1, Comparison::LessOrEqual), condition(2, Comparison::Greater)];
    Driver::new(clock_filter(&conditions, &table(3)))
}

fn is_valid(row: &[i64], now: i64) -> bool {
    row[1] != NULL && (row[1]..row[2]).contains(&now)
}

#[test]
fn rows_and_due_times_follow_the_clock_across_restarts() {
    for seed in seeds(48) {
        let _guard = SeedGuard(seed);
        let rng = SimRng::new(seed);
        let mut driver = driver();
        let mut rows = Multiset::new();
        for now in (0..200).filter(|_| rng.one_in(2)) {
            driver.context.clock_ms = now;
            // These changes can precede the release of the rows that are due.
            for _ in 0..rng.below(4) {
                let values = [nullable(&rng, 200), nullable(&rng, 200)];
                let values = (!rng.one_in(5)).then_some(&values[..]);
                driver.send(0, upsert(&mut rows, rng.between(0, 90), values, 0));
            }
            driver.interrupt(&rng);
            if rng.one_in(3) {
                continue;
            }
            driver.advance(&[Progress::START]);
            let mut expected = rows.clone();
            expected.retain(|row, _| is_valid(row, now));
            assert_eq!(driver.result(Some(&[0])), &expected);
            let changes =
                |time: &i64| rows.keys().any(|row| is_valid(row, *time) != is_valid(row, now));
            assert_eq!(driver.operator.due_at(), (now..200).find(changes));
        }
        driver.context.clock_ms = 200;
        driver.advance(&[Progress::START]);
        assert!(driver.result(Some(&[0])).is_empty());
        assert_eq!(driver.stored_entries(), 1, "only the clock remains");
    }
}

#[test]
fn due_rows_are_released_in_steps_between_which_rows_are_retracted() {
    let count = 3 * ROWS_MAX as i64;
    let mut driver = driver();
    driver.send(0, (0..count).map(|id| (vec![id, 10, 20], 2, 0)));
    driver.context.clock_ms = 10;
    assert!(driver.operator.advance(&[Progress::START], &mut driver.context).unwrap());
    assert_eq!(driver.result(None).len(), ROWS_MAX);

    driver.restart();
    driver.context.clock_ms = 0;
    driver.send(0, (0..count).map(|id| (vec![id, 10, 20], -1, 0)));
    driver.advance(&[Progress::START]);
    assert_eq!(driver.result(None), &(0..count).map(|id| (vec![id, 10, 20], 1)).collect());

    driver.restart();
    driver.context.clock_ms = 19;
    driver.advance(&[Progress::START]);
    assert_eq!(driver.operator.due_at(), Some(20));
    assert_eq!(driver.restart().puts, 0);
}
