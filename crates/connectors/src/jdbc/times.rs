//! Arithmetic on the milliseconds of Kafka Connect's timestamps and times. Pure.

use ottla_connect_api::data::calendar::DAY_MS;

/// Applies a conversion of microseconds to milliseconds. A value beyond their range, such as infinity, stays as it is.
pub fn convert_ms(ms: i64, convert_us: impl Fn(i64) -> i64) -> i64 {
    ms.checked_mul(1000).map_or(ms, |us| convert_us(us) / 1000)
}

/// Moves a time of day around the clock. Other values are durations, which MySQL's `TIME` can hold, and stay as they are.
pub fn shift_time_of_day(ms: i64, offset_us: i64) -> i64 {
    if (0..DAY_MS).contains(&ms) { (ms + offset_us / 1000).rem_euclid(DAY_MS) } else { ms }
}
