//! Statistical aggregate functions: mean, variance and correlation.

use super::CallResult;
use super::aggregate::Fold;
use crate::datum::Datum;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Statistic {
    Mean,
    /// As in ksqlDB, this and the next are 0 for fewer than two values.
    Variance,
    Deviation,
    /// The variance or its square root, which is NULL if there are too few values.
    Spread {
        of: Spread,
        is_deviation: bool,
    },
}

/// The values whose variance is computed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Spread {
    /// The number that is subtracted from the count.
    correction: u8,
}

impl Spread {
    pub const SAMPLE: Self = Self { correction: 1 };
    pub const POPULATION: Self = Self { correction: 0 };

    pub fn variance(self) -> Moments {
        Moments(Statistic::Spread { of: self, is_deviation: false })
    }

    pub fn deviation(self) -> Moments {
        Moments(Statistic::Spread { of: self, is_deviation: true })
    }
}

/// Statistics computed from the count, the sum, and the sum of squared deviations from the mean.
pub(super) struct Moments(pub Statistic);

fn numbers<const N: usize>(state: &Datum) -> [f64; N] {
    let Datum::Array(numbers) = state else { return [0.0; N] };
    std::array::from_fn(|number| numbers.get(number).and_then(Datum::as_f64).unwrap_or(0.0))
}

fn to_state<const N: usize>(numbers: [f64; N]) -> Datum {
    Datum::array(numbers.map(Datum::Double))
}

fn combine<const N: usize>(left: &Datum, right: [f64; N], sign: f64) -> Datum {
    let left = numbers::<N>(left);
    to_state(std::array::from_fn::<f64, N, _>(|number| left[number] + sign * right[number]))
}

/// Returns how much `value` adds to the sum of squared deviations. `count` and `sum` already
/// include `value`.
fn distance(value: f64, count: f64, sum: f64) -> f64 {
    if count < 2.0 { 0.0 } else { (count * value - sum).powi(2) / (count * (count - 1.0)) }
}

impl Fold for Moments {
    fn initial(&self) -> Datum {
        to_state([0.0; 3])
    }

    fn add(&self, state: Datum, arguments: &[Datum], _: i64) -> CallResult {
        let Some(value) = arguments[0].as_f64() else { return Ok(state) };
        let [count, sum, squares] = numbers(&state);
        let count = count + 1.0;
        let sum = sum + value;
        Ok(to_state([count, sum, squares + distance(value, count, sum)]))
    }

    fn undo(&self, state: Datum, arguments: &[Datum]) -> CallResult {
        let Some(value) = arguments[0].as_f64() else { return Ok(state) };
        let [count, sum, squares] = numbers(&state);
        Ok(to_state([count - 1.0, sum - value, squares - distance(value, count, sum)]))
    }

    fn merge(&self, left: Datum, right: Datum) -> CallResult {
        let [count, sum, squares] = numbers(&left);
        let [others, other_sum, other_squares] = numbers(&right);
        let between = if count == 0.0 || others == 0.0 {
            0.0
        } else {
            let distance = sum / count - other_sum / others;
            distance * distance * count * others / (count + others)
        };
        Ok(to_state([count + others, sum + other_sum, squares + other_squares + between]))
    }

    fn result(&self, state: &Datum) -> Datum {
        let [count, sum, squares] = numbers(state);
        let variance = if count < 2.0 { 0.0 } else { squares / (count - 1.0) };
        Datum::Double(match self.0 {
            Statistic::Mean if count == 0.0 => 0.0,
            Statistic::Mean => sum / count,
            Statistic::Variance => variance,
            Statistic::Deviation => variance.sqrt(),
            Statistic::Spread { of, is_deviation } => {
                let divisor = count - f64::from(of.correction);
                if divisor <= 0.0 {
                    return Datum::Null;
                }
                if is_deviation { (squares / divisor).sqrt() } else { squares / divisor }
            }
        })
    }
}

/// Pearson's correlation of two columns.
pub(super) struct Correlation;

fn products(arguments: &[Datum]) -> [f64; 6] {
    match (arguments[0].as_f64(), arguments[1].as_f64()) {
        (Some(x), Some(y)) => [1.0, x, y, x * x, y * y, x * y],
        _ => [0.0; 6],
    }
}

impl Fold for Correlation {
    fn initial(&self) -> Datum {
        to_state([0.0; 6])
    }

    fn add(&self, state: Datum, arguments: &[Datum], _: i64) -> CallResult {
        Ok(combine(&state, products(arguments), 1.0))
    }

    fn undo(&self, state: Datum, arguments: &[Datum]) -> CallResult {
        Ok(combine(&state, products(arguments), -1.0))
    }

    fn merge(&self, left: Datum, right: Datum) -> CallResult {
        Ok(combine(&left, numbers::<6>(&right), 1.0))
    }

    fn result(&self, state: &Datum) -> Datum {
        let [n, x, y, xx, yy, xy] = numbers(state);
        let spread = ((n * xx - x * x) * (n * yy - y * y)).sqrt();
        Datum::Double((n * xy - x * y) / spread)
    }
}
