//! Pure. Monotonic time and exponential backoff. Callers read the clock and do the waiting.
mod backoff;
mod monotonic;

pub use backoff::{ExponentialBackoff, with_jitter};
pub use monotonic::{MonotonicMillis, MonotonicTime};
