//! `AGE`, which subtracts timestamps field by field.

use ottla_java::calendar::days_in_month;

use super::{TIMESTAMPS, zone_for};
use crate::datetime::Zone;
use crate::datetime::calendar::{DAY_US, Date, TIMESTAMP_OUT_OF_RANGE, is_infinite, split};
use crate::datum::Datum;
use crate::functions::{FunctionRegistry, integer_arg};
use crate::interval::Interval;

pub(super) fn register(functions: &mut FunctionRegistry) {
    for kind in TIMESTAMPS {
        functions.add_zoned("AGE", &format!("{kind}, {kind}"), "INTERVAL", |a, zone| {
            let zone = zone_for(&a[0], zone);
            let end = integer_arg(a, 0);
            let start = integer_arg(a, 1);
            let length = age(start.min(end), start.max(end), zone)?;
            Ok(Datum::Interval(if start <= end { length } else { length.negated() }))
        });
    }
}

fn age(earlier_us: i64, later_us: i64, zone: &Zone) -> Result<Interval, String> {
    if is_infinite(earlier_us) || is_infinite(later_us) {
        return Err(TIMESTAMP_OUT_OF_RANGE.to_owned());
    }
    let (earlier_day, earlier_time_us) = split(zone.to_local(earlier_us)?);
    let (later_day, later_time_us) = split(zone.to_local(later_us)?);
    let earlier = Date::from_epoch_day(earlier_day);
    let later = Date::from_epoch_day(later_day);
    let mut age = Interval {
        months: (later.year - earlier.year) * 12 + later.month - earlier.month,
        days: later.day - earlier.day,
        us: later_time_us - earlier_time_us,
    };
    if age.us < 0 {
        age.us += DAY_US;
        age.days -= 1;
    }
    if age.days < 0 {
        age.days += days_in_month(earlier.year, earlier.month);
        age.months -= 1;
    }
    Ok(age)
}
