//! The series of timestamps that `GENERATE_SERIES` gives in `FROM`.

use super::{CallResult, FunctionRegistry};
use crate::datum::Datum;

/// Returns the timestamps from a start to an end as an array. No statement can name it.
pub const TIME_SERIES: &str = "time series";

/// Maximum number of timestamps in a series.
const LENGTH_MAX: usize = 1_000_000;

pub(super) fn register(functions: &mut FunctionRegistry) {
    functions.add_strict(TIME_SERIES, "TIMESTAMP, TIMESTAMP, INTERVAL", "ARRAY<TIMESTAMP>", series);
}

/// Adds the step to the previous timestamp, so a day that a short month has moved stays moved.
fn series(arguments: &[Datum]) -> CallResult {
    let [Datum::Timestamp(start), Datum::Timestamp(end), Datum::Interval(step)] = arguments else {
        unreachable!("the arguments have the types of the parameters")
    };
    let direction = step.length_ms().cmp(&0);
    if direction.is_eq() {
        return Err("GENERATE_SERIES step cannot be zero".to_owned());
    }
    let times: Vec<_> = std::iter::successors(Some(*start), |time| step.add_to(*time))
        .take_while(|time| time.cmp(end) != direction)
        .take(LENGTH_MAX + 1)
        .collect();
    if times.len() > LENGTH_MAX {
        return Err("GENERATE_SERIES has too many elements".to_owned());
    }
    Ok(Datum::array(times.into_iter().map(Datum::Timestamp)))
}
