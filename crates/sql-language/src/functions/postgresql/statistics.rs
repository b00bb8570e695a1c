//! The signatures of sums, averages and statistics. The executor computes them from exact sums, so
//! that removing a row leaves no trace.

use crate::datum::Datum;
use crate::functions::aggregate::{AggregateFunction, AggregateInputs, Fold};
use crate::functions::aggregates::nested;
use crate::functions::{CallResult, FunctionRegistry};
use crate::types::SqlType;

/// A result that follows from the count and from the sums of values and of their products.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Statistic {
    Sum,
    Average,
    Variance(Sample),
    Deviation(Sample),
    /// Like the deviation of a sample, but 0 for fewer than two values, as in ksqlDB.
    DeviationOrZero,
    Covariance(Sample),
    Correlation,
    /// The slope of the line that predicts the first argument from the second.
    Slope,
    Intercept,
}

/// Whether the values are a sample, or the whole population.
pub type Sample = bool;

const SPREADS: [(&str, Statistic); 6] = [
    ("STDDEV", Statistic::Deviation(true)),
    ("STDDEV_POP", Statistic::Deviation(false)),
    ("STDDEV_SAMP", Statistic::Deviation(true)),
    ("VARIANCE", Statistic::Variance(true)),
    ("VAR_POP", Statistic::Variance(false)),
    ("VAR_SAMP", Statistic::Variance(true)),
];
const RELATIONS: [(&str, Statistic); 6] = [
    ("CORR", Statistic::Correlation),
    ("CORRELATION", Statistic::Correlation),
    ("COVAR_POP", Statistic::Covariance(false)),
    ("COVAR_SAMP", Statistic::Covariance(true)),
    ("REGR_INTERCEPT", Statistic::Intercept),
    ("REGR_SLOPE", Statistic::Slope),
];

pub(in crate::functions) fn register(functions: &mut FunctionRegistry) {
    let mut add = |name: &str, params: &str, result: SqlType, statistic| {
        let instantiate = move |_: &AggregateInputs<'_>| Ok(nested(result.clone(), statistic));
        functions.add_aggregate(name, AggregateFunction::new(params, true, instantiate));
    };
    for (name, statistic) in SPREADS.into_iter().chain([("AVG", Statistic::Average)]) {
        for params in ["INTEGER", "BIGINT", "DECIMAL"] {
            add(name, params, SqlType::Numeric, statistic);
        }
        add(name, "DOUBLE", SqlType::Double, statistic);
    }
    add("STDDEV_SAMPLE", "DOUBLE", SqlType::Double, Statistic::DeviationOrZero);
    for (name, statistic) in RELATIONS {
        add(name, "DOUBLE, DOUBLE", SqlType::Double, statistic);
    }
}

impl Fold for Statistic {
    fn initial(&self) -> Datum {
        Datum::Null
    }

    fn add(&self, _: Datum, _: &[Datum], _: i64) -> CallResult {
        unreachable!("the executor computes a statistic")
    }

    fn merge(&self, _: Datum, _: Datum) -> CallResult {
        unreachable!("the executor computes a statistic")
    }

    fn statistic(&self) -> Option<Statistic> {
        Some(*self)
    }
}
