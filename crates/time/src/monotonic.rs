//! Points in monotonic time, as distinct from durations and wall-clock timestamps.
use std::ops::{Add, AddAssign};
use std::time::Duration;

/// A reading of the monotonic clock, measured from a fixed point in this process.
///
/// Unlike [`std::time::Instant`], it can be created by a test clock.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct MonotonicTime(pub Duration);

impl MonotonicTime {
    /// The origin of the clock.
    pub const ZERO: Self = Self(Duration::ZERO);
    /// A time that is never reached.
    pub const MAX: Self = Self(Duration::MAX);

    /// Adds `duration` without overflowing.
    #[inline]
    #[must_use]
    pub const fn saturating_add(self, duration: Duration) -> Self {
        Self(self.0.saturating_add(duration))
    }

    /// Subtracts `duration` without overflowing.
    #[inline]
    #[must_use]
    pub const fn saturating_sub(self, duration: Duration) -> Self {
        Self(self.0.saturating_sub(duration))
    }

    /// Returns the time elapsed since `earlier`, or zero if `earlier` is later.
    #[inline]
    #[must_use]
    pub const fn duration_since(self, earlier: Self) -> Duration {
        self.0.saturating_sub(earlier.0)
    }
}

impl Add<Duration> for MonotonicTime {
    type Output = Self;

    #[inline]
    fn add(self, duration: Duration) -> Self {
        Self(self.0 + duration)
    }
}

impl AddAssign<Duration> for MonotonicTime {
    #[inline]
    fn add_assign(&mut self, duration: Duration) {
        self.0 += duration;
    }
}

/// Monotonic time in milliseconds, as used by the Raft quorum, the controller and the coordinators.
///
/// The clock is set to the wall-clock time when it is created, and ignores later changes to the
/// wall clock. A clock adjustment therefore neither expires nor extends a session.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct MonotonicMillis(pub i64);

impl MonotonicMillis {
    /// The origin of the clock.
    pub const ZERO: Self = Self(0);
    /// A time that is never reached.
    pub const MAX: Self = Self(i64::MAX);

    /// Adds `millis` without overflowing.
    #[inline]
    #[must_use]
    pub const fn saturating_add(self, millis: i64) -> Self {
        Self(self.0.saturating_add(millis))
    }

    /// Subtracts `millis` without overflowing.
    #[inline]
    #[must_use]
    pub const fn saturating_sub(self, millis: i64) -> Self {
        Self(self.0.saturating_sub(millis))
    }

    /// Returns the milliseconds elapsed since `earlier`. The result is negative if `earlier` is later.
    #[inline]
    #[must_use]
    pub const fn millis_since(self, earlier: Self) -> i64 {
        self.0.saturating_sub(earlier.0)
    }
}

impl Add<i64> for MonotonicMillis {
    type Output = Self;

    #[inline]
    fn add(self, millis: i64) -> Self {
        Self(self.0 + millis)
    }
}

impl AddAssign<i64> for MonotonicMillis {
    #[inline]
    fn add_assign(&mut self, millis: i64) {
        self.0 += millis;
    }
}
