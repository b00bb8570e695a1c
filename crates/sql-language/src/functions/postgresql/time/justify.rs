//! The functions that express 24 hours as a day, and 30 days as a month.

use super::interval_arg;
use crate::datum::Datum;
use crate::functions::FunctionRegistry;
use crate::interval::{self, Interval, MONTH_DAYS};

pub(super) fn register(functions: &mut FunctionRegistry) {
    let mut add = |name, justify: fn(Interval) -> Interval| {
        functions.add_strict(name, "INTERVAL", "INTERVAL", move |a| {
            interval::in_range(justify(interval_arg(a, 0)).checked()).map(Datum::Interval)
        });
    };
    add("JUSTIFY_HOURS", |length| {
        let time = Interval::from_length_us(Interval { months: 0, ..length }.length_us());
        Interval { months: length.months, ..time }
    });
    add("JUSTIFY_DAYS", |length| with_months(length.months * MONTH_DAYS + length.days, length.us));
    add("JUSTIFY_INTERVAL", |length| {
        let length = Interval::from_length_us(length.length_us());
        with_months(length.days, length.us)
    });
}

fn with_months(days: i64, us: i64) -> Interval {
    Interval { months: days / MONTH_DAYS, days: days % MONTH_DAYS, us }
}
