//! `SUM` of decimals in a standard `SELECT`.

use ottla_java::decimal::Decimal;

use super::kernels::{Kernel, Update, UpdateResult, add_count};
use crate::batch::{ValueRef, Vector};
use crate::datum::Datum;
use crate::expression::cast::fit_decimal;
use crate::functions::CallResult;
use crate::stored::{self, read_value, read_varint, write_varint};
use crate::types::SqlType;

/// Stores the count and the sum.
pub(crate) struct DecimalSum {
    precision: u32,
    scale: u32,
}

/// A sum whose first part needs no allocation.
#[derive(Default)]
pub(crate) struct Total {
    count: i64,
    unscaled: i128,
    scale: u8,
    /// The sum of the values that did not fit into the first part.
    rest: Option<Box<Decimal>>,
}

impl DecimalSum {
    pub fn new(result: &SqlType) -> Self {
        let SqlType::Decimal(precision, scale) = *result else {
            unreachable!("the sum of decimals is a decimal")
        };
        Self { precision, scale }
    }
}

impl Total {
    fn value(&self) -> Decimal {
        self.plus_rest(Decimal::new(self.unscaled, self.scale.into()))
    }

    fn plus_rest(&self, number: Decimal) -> Decimal {
        match &self.rest {
            Some(rest) => rest.plus(&number),
            None => number,
        }
    }

    fn add(&mut self, value: ValueRef<'_>, weight: i64) {
        if let ValueRef::Decimal(number) = value
            && (self.unscaled == 0 || number.scale == self.scale)
            && let Some(sum) =
                self.unscaled.checked_add(i128::from(number.unscaled) * i128::from(weight))
        {
            self.unscaled = sum;
            self.scale = number.scale;
        } else if let Datum::Decimal(number) = value.to_datum() {
            let product = Decimal::new(number.unscaled * weight, number.scale);
            self.rest = Some(Box::new(self.plus_rest(product)));
        } else {
            return;
        }
        add_count(&mut self.count, weight);
    }
}

impl Kernel for DecimalSum {
    type State = Total;

    fn add(&self, total: &mut Total, arguments: &[Datum], update: Update) -> UpdateResult {
        total.add((&arguments[0]).into(), update.weight);
        Ok(())
    }

    fn add_row(
        &self,
        total: &mut Total,
        columns: &[&Vector],
        row: usize,
        update: Update,
    ) -> UpdateResult {
        total.add(columns[0].value(row), update.weight);
        Ok(())
    }

    fn merge(&self, total: &mut Total, later: Total) -> UpdateResult {
        add_count(&mut total.count, later.count);
        total.rest = Some(Box::new(total.plus_rest(later.value())));
        Ok(())
    }

    fn result(&self, total: &Total) -> CallResult {
        if total.count == 0 {
            return Ok(Datum::Null);
        }
        fit_decimal(&total.value(), self.precision, self.scale)
    }

    fn write(total: &Total, out: &mut Vec<u8>) {
        write_varint(total.count, out);
        stored::write(&Datum::Decimal(total.value()), out);
    }

    fn read(bytes: &mut &[u8]) -> Option<Total> {
        let count = read_varint(bytes)?;
        let Datum::Decimal(sum) = read_value(bytes)? else { return None };
        Some(Total { count, rest: Some(Box::new(sum)), ..Total::default() })
    }
}
