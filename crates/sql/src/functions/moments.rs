//! Statistical aggregate functions: mean, variance and correlation.

use super::CallResult;
use super::aggregate::Fold;
use crate::datum::Datum;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Measure {
    Mean,
    Variance,
    Deviation,
}

/// Statistics computed from the count, the sum, and the sum of squared deviations from the mean.
pub(super) struct Moments(pub Measure);

fn numbers<const N: usize>(state: &Datum) -> [f64; N] {
    let Datum::Array(numbers) = state else { return [0.0; N] };
    std::array::from_fn(|number| numbers.get(number).and_then(Datum::as_f64).unwrap_or(0.0))
}

fn state_of<const N: usize>(numbers: [f64; N]) -> Datum {
    Datum::array(numbers.map(Datum::Double))
}

fn combine<const N: usize>(one: &Datum, two: [f64; N], sign: f64) -> Datum {
    let one = numbers::<N>(one);
    state_of(std::array::from_fn::<f64, N, _>(|number| one[number] + sign * two[number]))
}

/// Returns how much `value` adds to the sum of squared deviations. `count` and `sum` already
/// include `value`.
fn distance(value: f64, count: f64, sum: f64) -> f64 {
    if count < 2.0 { 0.0 } else { (count * value - sum).powi(2) / (count * (count - 1.0)) }
}

impl Fold for Moments {
    fn initial(&self) -> Datum {
        state_of([0.0; 3])
    }

    fn add(&self, state: Datum, arguments: &[Datum], _: i64) -> CallResult {
        let Some(value) = arguments[0].as_f64() else { return Ok(state) };
        let [count, sum, squares] = numbers(&state);
        let count = count + 1.0;
        let sum = sum + value;
        Ok(state_of([count, sum, squares + distance(value, count, sum)]))
    }

    fn undo(&self, state: Datum, arguments: &[Datum]) -> CallResult {
        let Some(value) = arguments[0].as_f64() else { return Ok(state) };
        let [count, sum, squares] = numbers(&state);
        Ok(state_of([count - 1.0, sum - value, squares - distance(value, count, sum)]))
    }

    fn merge(&self, one: Datum, two: Datum) -> CallResult {
        let [count, sum, squares] = numbers(&one);
        let [others, other_sum, other_squares] = numbers(&two);
        let between = if count == 0.0 || others == 0.0 {
            0.0
        } else {
            let distance = sum / count - other_sum / others;
            distance * distance * count * others / (count + others)
        };
        Ok(state_of([count + others, sum + other_sum, squares + other_squares + between]))
    }

    fn result(&self, state: &Datum) -> Datum {
        let [count, sum, squares] = numbers(state);
        let variance = if count < 2.0 { 0.0 } else { squares / (count - 1.0) };
        Datum::Double(match self.0 {
            Measure::Mean if count == 0.0 => 0.0,
            Measure::Mean => sum / count,
            Measure::Variance => variance,
            Measure::Deviation => variance.sqrt(),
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
        state_of([0.0; 6])
    }

    fn add(&self, state: Datum, arguments: &[Datum], _: i64) -> CallResult {
        Ok(combine(&state, products(arguments), 1.0))
    }

    fn undo(&self, state: Datum, arguments: &[Datum]) -> CallResult {
        Ok(combine(&state, products(arguments), -1.0))
    }

    fn merge(&self, one: Datum, two: Datum) -> CallResult {
        Ok(combine(&one, numbers::<6>(&two), 1.0))
    }

    fn result(&self, state: &Datum) -> Datum {
        let [n, x, y, xx, yy, xy] = numbers(state);
        let spread = ((n * xx - x * x) * (n * yy - y * y)).sqrt();
        Datum::Double((n * xy - x * y) / spread)
    }
}
