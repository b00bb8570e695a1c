//! Sums, averages and statistics that are computed from exact sums, so that a retraction leaves no
//! trace.

use num_bigint::{BigInt, Sign};
use ottla_java::decimal::Decimal;

use super::exact_sum::{ExactSum, UNIT_BITS};
use super::kernels::{Kernel, Update, UpdateResult, add_count};
use crate::batch::{SmallDecimal, ValueRef, Vector};
use crate::datum::Datum;
use crate::functions::CallResult;
use crate::functions::aggregate::Statistic;
use crate::numeric;
use crate::stored::{read_bytes, read_varint, write_bytes, write_varint};

/// A statistic of exact numbers. Stores the number of scales, and then for each the scale, the
/// count and the two sums. A sum is its length in 4 bytes, and big-endian two's complement.
pub(crate) struct DecimalStatistic(pub Statistic);

/// The values with one scale. A result has the highest scale that still has a value.
#[derive(Default)]
pub(crate) struct ScaleSums {
    scale: i32,
    count: i64,
    values: IntegerSum,
    squares: IntegerSum,
}

/// A sum whose first part needs no allocation.
#[derive(Default)]
struct IntegerSum {
    small: i128,
    large: BigInt,
}

impl IntegerSum {
    fn add(&mut self, number: i128, weight: i64) {
        match number.checked_mul(weight.into()).and_then(|term| self.small.checked_add(term)) {
            Some(sum) => self.small = sum,
            None => self.large += BigInt::from(number) * weight,
        }
    }

    fn total(&self) -> BigInt {
        &self.large + self.small
    }

    fn read(bytes: &mut &[u8]) -> Option<Self> {
        Some(Self { small: 0, large: BigInt::from_signed_bytes_be(read_bytes(bytes)?) })
    }
}

/// Counts rows with a scale, and lets `change` add their values.
fn update(all: &mut Vec<ScaleSums>, scale: i32, weight: i64, change: impl FnOnce(&mut ScaleSums)) {
    let index = all.iter().position(|sums| sums.scale == scale).unwrap_or_else(|| {
        all.reserve_exact(1);
        all.push(ScaleSums { scale, ..ScaleSums::default() });
        all.len() - 1
    });
    change(&mut all[index]);
    add_count(&mut all[index].count, weight);
    if all[index].count == 0 {
        all.remove(index);
    }
}

impl DecimalStatistic {
    fn add_value(&self, all: &mut Vec<ScaleSums>, value: ValueRef<'_>, weight: i64) {
        let needs_squares = !matches!(self.0, Statistic::Sum | Statistic::Average);
        let small = match value {
            ValueRef::Integer(_, number) => SmallDecimal::from(number),
            ValueRef::Decimal(number) => number,
            ValueRef::Other(Datum::Decimal(Decimal { unscaled, scale })) => {
                return update(all, *scale, weight, |sums| {
                    sums.values.large += unscaled * weight;
                    if needs_squares {
                        sums.squares.large += unscaled * unscaled * weight;
                    }
                });
            }
            _ => return,
        };
        update(all, small.scale.into(), weight, |sums| {
            let number = i128::from(small.unscaled);
            sums.values.add(number, weight);
            if needs_squares {
                sums.squares.add(number * number, weight);
            }
        });
    }
}

impl Kernel for DecimalStatistic {
    type State = Vec<ScaleSums>;

    fn add(&self, all: &mut Self::State, arguments: &[Datum], update: Update) -> UpdateResult {
        self.add_value(all, (&arguments[0]).into(), update.weight);
        Ok(())
    }

    fn add_row(
        &self,
        all: &mut Self::State,
        columns: &[&Vector],
        row: usize,
        update: Update,
    ) -> UpdateResult {
        self.add_value(all, columns[0].value(row), update.weight);
        Ok(())
    }

    fn merge(&self, all: &mut Self::State, later: Self::State) -> UpdateResult {
        for other in later {
            update(all, other.scale, other.count, |sums| {
                sums.values.large += other.values.total();
                sums.squares.large += other.squares.total();
            });
        }
        Ok(())
    }

    fn result(&self, all: &Self::State) -> CallResult {
        let zero = Decimal::new(0, 0);
        let total = |term: fn(&ScaleSums) -> Decimal| {
            all.iter().fold(zero.clone(), |total, sums| total.plus(&term(sums)))
        };
        let count = total(|sums| Decimal::new(sums.count, 0));
        let sum = total(|sums| Decimal::new(sums.values.total(), sums.scale));
        let result = match self.0 {
            _ if all.is_empty() => return Ok(Datum::Null),
            Statistic::Sum => numeric::checked(sum)?,
            Statistic::Average => numeric::divide(&sum, &count)?,
            Statistic::Variance(is_sample) | Statistic::Deviation(is_sample) => {
                let divisor = count.times(&count.minus(&Decimal::new(u8::from(is_sample), 0)));
                let squares = total(|sums| Decimal::new(sums.squares.total(), 2 * sums.scale));
                let spread = count.times(&squares).minus(&sum.times(&sum));
                if divisor == zero {
                    return Ok(Datum::Null);
                }
                let variance =
                    if spread == zero { zero } else { numeric::divide(&spread, &divisor)? };
                match self.0 {
                    Statistic::Variance(_) => variance,
                    _ => numeric::sqrt_at(&variance, variance.scale)?,
                }
            }
            other => unreachable!("{other:?} takes doubles"),
        };
        Ok(Datum::Decimal(result))
    }

    fn write(all: &Self::State, out: &mut Vec<u8>) {
        write_varint(all.len() as i64, out);
        for sums in all {
            write_varint(sums.scale.into(), out);
            write_varint(sums.count, out);
            write_bytes(&sums.values.total().to_signed_bytes_be(), out);
            write_bytes(&sums.squares.total().to_signed_bytes_be(), out);
        }
    }

    fn read(bytes: &mut &[u8]) -> Option<Self::State> {
        let scales = 0..read_varint(bytes)?;
        let sums = |_| {
            Some(ScaleSums {
                scale: read_varint(bytes)?.try_into().ok()?,
                count: read_varint(bytes)?,
                values: IntegerSum::read(bytes)?,
                squares: IntegerSum::read(bytes)?,
            })
        };
        scales.map(sums).collect()
    }

    fn heap_bytes(all: &Self::State) -> usize {
        let digits = |sums: &ScaleSums| (sums.values.large.bits() + sums.squares.large.bits()) / 8;
        super::capacity_bytes(all) + all.iter().map(digits).sum::<u64>() as usize
    }
}

/// A statistic of one or two columns of doubles, `y` and `x`. Stores the count, and the sums of
/// `y` and `y²`, or also of `x`, `x²` and `xy`.
pub(crate) struct DoubleStatistic(pub Statistic);

#[derive(Default)]
pub(crate) struct DoubleSums {
    count: i64,
    sums: Vec<ExactSum>,
}

impl DoubleSums {
    /// Returns true if the column whose sum has this index is always the same finite value.
    fn is_constant(&self, index: usize) -> bool {
        let sums = self.sums[index].to_integer().zip(self.sums[index + 1].to_integer());
        sums.is_some_and(|(sum, squares)| squares * self.count == &sum * &sum)
    }
}

impl Kernel for DoubleStatistic {
    type State = DoubleSums;

    fn add(&self, state: &mut DoubleSums, arguments: &[Datum], update: Update) -> UpdateResult {
        let weight = update.weight;
        let (y, x) = match *arguments {
            [Datum::Double(y)] => (y, None),
            [Datum::Double(y), Datum::Double(x)] => (y, Some(x)),
            _ => return Ok(()),
        };
        add_count(&mut state.count, weight);
        state.sums.resize_with(if x.is_some() { 5 } else { 2 }, ExactSum::default);
        state.sums[0].add(y, weight);
        state.sums[1].add_product(y, y, weight);
        if let Some(x) = x {
            state.sums[2].add(x, weight);
            state.sums[3].add_product(x, x, weight);
            state.sums[4].add_product(x, y, weight);
        }
        Ok(())
    }

    fn merge(&self, state: &mut DoubleSums, later: DoubleSums) -> UpdateResult {
        add_count(&mut state.count, later.count);
        state.sums.resize_with(state.sums.len().max(later.sums.len()), ExactSum::default);
        state.sums.iter_mut().zip(later.sums).for_each(|(sum, other)| sum.merge(other));
        Ok(())
    }

    fn result(&self, state: &DoubleSums) -> CallResult {
        let is_sample = match self.0 {
            Statistic::DeviationOrZero if state.count < 2 => return Ok(Datum::Double(0.0)),
            Statistic::DeviationOrZero => true,
            Statistic::Variance(is_sample)
            | Statistic::Deviation(is_sample)
            | Statistic::Covariance(is_sample) => is_sample,
            _ => false,
        };
        let count = state.count;
        if count <= is_sample.into() {
            return Ok(Datum::Null);
        }
        let sums: Option<Vec<_>> = state.sums.iter().map(ExactSum::to_integer).collect();
        let Some(sums) = sums else {
            // A finite column without variance makes the divisor zero, whatever the other one has.
            let is_undefined = match self.0 {
                Statistic::Correlation => state.is_constant(0) || state.is_constant(2),
                Statistic::Slope | Statistic::Intercept => state.is_constant(2),
                _ => false,
            };
            return Ok(if is_undefined { Datum::Null } else { Datum::Double(f64::NAN) });
        };
        // The count times the sum of the products of two columns' distances from their means.
        let spread = |first: usize, second: usize, products: usize| {
            &sums[products] * count - &sums[first] * &sums[second]
        };
        let pairs = (BigInt::from(count) * (count - i64::from(is_sample))) << (2 * UNIT_BITS);
        let result = match self.0 {
            Statistic::Variance(_) => ratio(&spread(0, 0, 1), &pairs),
            Statistic::Deviation(_) | Statistic::DeviationOrZero => {
                ratio(&spread(0, 0, 1), &pairs).map(f64::sqrt)
            }
            Statistic::Covariance(_) => ratio(&spread(0, 2, 4), &pairs),
            Statistic::Slope => ratio(&spread(0, 2, 4), &spread(2, 2, 3)),
            Statistic::Intercept => ratio(
                &(&sums[0] * spread(2, 2, 3) - &sums[2] * spread(0, 2, 4)),
                &((spread(2, 2, 3) * count) << UNIT_BITS),
            ),
            Statistic::Correlation => {
                let root = ((spread(0, 0, 1) * spread(2, 2, 3)) << 256_u32).sqrt();
                ratio(&(spread(0, 2, 4) << 128_u32), &root)
            }
            other => unreachable!("{other:?} has a kernel without squares"),
        };
        if result.is_some_and(f64::is_infinite) {
            return Err("Value out of range: overflow".to_owned());
        }
        Ok(result.map_or(Datum::Null, Datum::Double))
    }

    fn write(state: &DoubleSums, out: &mut Vec<u8>) {
        write_varint(state.count, out);
        write_varint(state.sums.len() as i64, out);
        state.sums.iter().for_each(|sum| sum.write(out));
    }

    fn read(bytes: &mut &[u8]) -> Option<DoubleSums> {
        let count = read_varint(bytes)?;
        let sums = (0..read_varint(bytes)?).map(|_| ExactSum::read(bytes));
        Some(DoubleSums { count, sums: sums.collect::<Option<_>>()? })
    }

    fn heap_bytes(state: &DoubleSums) -> usize {
        super::capacity_bytes(&state.sums)
            + state.sums.iter().map(ExactSum::heap_bytes).sum::<usize>()
    }
}

/// Returns the double that is nearest to a quotient, or `None` if the divisor is zero.
fn ratio(dividend: &BigInt, divisor: &BigInt) -> Option<f64> {
    if divisor.sign() == Sign::NoSign {
        return None;
    }
    // The scaled quotient has about 100 bits.
    let shift = 100 + divisor.bits().cast_signed() - dividend.bits().cast_signed();
    let quotient = (dividend << shift.max(0)) / (divisor << (-shift).max(0));
    let quotient = i128::try_from(quotient).expect("101 bits fit") as f64;
    // Each factor is a normal double, even if their product is not.
    let exponent = (-shift).clamp(-2000, 2000) as i32;
    Some(quotient * 2_f64.powi(exponent / 2) * 2_f64.powi(exponent - exponent / 2))
}
