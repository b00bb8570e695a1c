//! The series of timestamps that `GENERATE_SERIES` gives.

use super::{TIMESTAMPS, interval_arg};
use crate::datetime::{self, Zone};
use crate::datum::Datum;
use crate::functions::{CallResult, FunctionRegistry};

/// Maximum number of timestamps in a series.
const LENGTH_MAX: usize = 1_000_000;

pub(super) fn register(functions: &mut FunctionRegistry) {
    for kind in TIMESTAMPS {
        let params = format!("{kind}, {kind}, INTERVAL");
        functions.add_zoned("ARRAY_SERIES", &params, &format!("ARRAY<{kind}>"), series);
    }
}

/// Adds the step to the previous timestamp, so a day that a short month has moved stays moved.
fn series(arguments: &[Datum], zone: &Zone) -> CallResult {
    let end = arguments[1].as_i64();
    let step = interval_arg(arguments, 2);
    let direction = step.length_us().cmp(&0);
    if direction.is_eq() {
        return Err("GENERATE_SERIES step cannot be zero".to_owned());
    }
    let mut times = Vec::new();
    let mut time = arguments[0].clone();
    while time.as_i64().cmp(&end) != direction {
        if times.len() == LENGTH_MAX {
            return Err("GENERATE_SERIES has too many elements".to_owned());
        }
        let next = datetime::shift(&time, step, zone)?;
        times.push(std::mem::replace(&mut time, next));
    }
    Ok(Datum::array(times))
}
