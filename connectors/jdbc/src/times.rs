//! Millisecond arithmetic for Kafka Connect timestamps and times. Performs no I/O.

use ottla_connect_api::data::calendar::DAY_MS;

/// Applies a microsecond-based function to a value in milliseconds. A value that would overflow,
/// such as infinity, is unchanged.
pub fn convert_ms(ms: i64, convert_us: impl Fn(i64) -> i64) -> i64 {
    ms.checked_mul(1000).map_or(ms, |us| convert_us(us) / 1000)
}

/// Shifts a time of day, wrapping around at midnight. Values outside a day are durations, which
/// MySQL's `TIME` can hold, and are unchanged.
pub fn shift_time_of_day(ms: i64, offset_us: i64) -> i64 {
    if (0..DAY_MS).contains(&ms) { (ms + offset_us / 1000).rem_euclid(DAY_MS) } else { ms }
}
