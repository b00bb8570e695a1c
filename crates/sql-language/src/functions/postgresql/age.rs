//! `AGE`, which subtracts timestamps field by field.

use ottla_java::calendar::{DateTime, days_in_month};

use crate::datum::Datum;
use crate::functions::{FunctionRegistry, integer_arg};
use crate::interval::Interval;
use crate::time::DAY;

pub(super) fn register(functions: &mut FunctionRegistry) {
    functions.add_strict("AGE", "TIMESTAMP, TIMESTAMP", "INTERVAL", |a| {
        let end = integer_arg(a, 0);
        let start = integer_arg(a, 1);
        Ok(Datum::Interval(if start <= end { age(start, end) } else { age(end, start).negated() }))
    });
}

fn age(earlier_ms: i64, later_ms: i64) -> Interval {
    let earlier = DateTime::from_ms(earlier_ms);
    let later = DateTime::from_ms(later_ms);
    let mut age = Interval {
        months: (later.year - earlier.year) * 12 + later.month - earlier.month,
        days: later.day - earlier.day,
        ms: later.ms_of_day - earlier.ms_of_day,
    };
    if age.ms < 0 {
        age.ms += DAY;
        age.days -= 1;
    }
    if age.days < 0 {
        age.days += days_in_month(earlier.year, earlier.month);
        age.months -= 1;
    }
    age
}
