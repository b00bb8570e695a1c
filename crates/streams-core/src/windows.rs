//! Window definitions, and the assignment of timestamps to windows.

use std::time::Duration;

use crate::error::{Error, Result};
use crate::value::Value;

/// A length of time, as a `Duration` or in milliseconds.
pub trait Milliseconds {
    /// Returns the duration in milliseconds, saturating at `i64::MAX`.
    fn milliseconds(self) -> i64;
}

impl Milliseconds for i64 {
    fn milliseconds(self) -> i64 {
        self
    }
}

impl Milliseconds for Duration {
    fn milliseconds(self) -> i64 {
        i64::try_from(self.as_millis()).unwrap_or(i64::MAX)
    }
}

/// A time interval. The end is inclusive or exclusive depending on the kind of window.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Window {
    /// Inclusive start, in milliseconds since the Unix epoch.
    pub start: i64,
    /// End, in milliseconds since the Unix epoch.
    pub end: i64,
}

impl Window {
    /// Creates a window of `size` milliseconds. The end saturates at `i64::MAX`.
    pub fn of_size(start: i64, size: i64) -> Self {
        Self { start, end: start.saturating_add(size) }
    }

    /// Validates a session window, whose start and end may be equal.
    pub(crate) fn validate_session(self) -> Result<Self> {
        if self.start < 0 {
            return Err(Error::argument("Window startMs time cannot be negative."));
        }
        if self.end < self.start {
            return Err(Error::argument(
                "Window endMs time cannot be smaller than window startMs time.",
            ));
        }
        Ok(self)
    }

    /// Validates a time window, which must not be empty.
    pub(crate) fn validate_time_window(self) -> Result<Self> {
        let window = self.validate_session()?;
        if window.start == window.end {
            return Err(Error::argument("Window endMs must be greater than window startMs."));
        }
        Ok(window)
    }
}

/// Key of a windowed aggregate.
#[derive(Clone, Debug, PartialEq)]
pub struct WindowedKey {
    /// The record key.
    pub key: Value,
    /// The window covered by the aggregate.
    pub window: Window,
}

/// Fixed-size windows: tumbling, or hopping if they advance by less than their size.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimeWindows {
    pub(crate) size: i64,
    pub(crate) advance: i64,
    pub(crate) grace: i64,
}

impl TimeWindows {
    /// Creates tumbling windows that close as soon as stream time reaches their end. Fails unless
    /// `size` is positive.
    pub fn of_size_with_no_grace(size: impl Milliseconds) -> Result<Self> {
        Self::of_size_and_grace(size, 0_i64)
    }

    /// Creates tumbling windows that accept out-of-order records for `grace` after their end. Fails
    /// if `size` is not positive or `grace` is negative.
    pub fn of_size_and_grace(size: impl Milliseconds, grace: impl Milliseconds) -> Result<Self> {
        let size = size.milliseconds();
        let grace = grace.milliseconds();
        Self { size, advance: size, grace }.validate()
    }

    /// Starts a new window every `advance`. Fails unless `advance` is positive and at most the
    /// window size.
    pub fn advance_by(self, advance: impl Milliseconds) -> Result<Self> {
        Self { advance: advance.milliseconds(), ..self }.validate()
    }

    fn validate(self) -> Result<Self> {
        if self.size <= 0 {
            return Err(Error::argument("Window size (sizeMs) must be larger than zero."));
        }
        if self.advance <= 0 || self.advance > self.size {
            return Err(Error::argument(format!(
                "Window advancement interval should be more than zero and less than window duration which is {} ms, \
                 but given advancement interval is: {} ms",
                self.size, self.advance
            )));
        }
        check_non_negative(self.grace, "Grace period")?;
        Ok(self)
    }
}

/// Windows that group records within a maximum time difference. Both ends are inclusive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SlidingWindows {
    pub(crate) difference: i64,
    pub(crate) grace: i64,
}

impl SlidingWindows {
    /// Creates windows that close as soon as stream time passes their end.
    pub fn of_time_difference_with_no_grace(difference: impl Milliseconds) -> Result<Self> {
        Self::of_time_difference_and_grace(difference, 0_i64)
    }

    /// Creates windows that accept out-of-order records for `grace` after their end. Fails if
    /// either duration is negative.
    pub fn of_time_difference_and_grace(
        difference: impl Milliseconds,
        grace: impl Milliseconds,
    ) -> Result<Self> {
        let difference = difference.milliseconds();
        let grace = grace.milliseconds();
        check_non_negative(difference, "Window time difference")?;
        check_non_negative(grace, "Window grace period")?;
        Ok(Self { difference, grace })
    }
}

/// Windows that grow as long as each record is within an inactivity gap of another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SessionWindows {
    pub(crate) gap: i64,
    pub(crate) grace: i64,
}

impl SessionWindows {
    /// Creates sessions that close as soon as stream time passes their end plus `gap`.
    pub fn of_inactivity_gap_with_no_grace(gap: impl Milliseconds) -> Result<Self> {
        Self::of_inactivity_gap_and_grace(gap, 0_i64)
    }

    /// Creates sessions that accept out-of-order records for `grace` after the gap. Fails if either
    /// duration is negative.
    pub fn of_inactivity_gap_and_grace(
        gap: impl Milliseconds,
        grace: impl Milliseconds,
    ) -> Result<Self> {
        let gap = gap.milliseconds();
        let grace = grace.milliseconds();
        if gap < 0 {
            return Err(Error::argument("Gap time cannot be negative."));
        }
        check_non_negative(grace, "Grace period")?;
        Ok(Self { gap, grace })
    }
}

/// A single window that never ends.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct UnlimitedWindows {
    pub(crate) start: i64,
}

impl UnlimitedWindows {
    /// Creates a window that starts at the Unix epoch.
    pub fn of() -> Self {
        Self::default()
    }

    /// Sets the start, in milliseconds since the Unix epoch. Fails if it is negative.
    pub fn start_on(self, start: i64) -> Result<Self> {
        check_non_negative(start, "Window start time (startMs)")?;
        Ok(Self { start })
    }
}

/// The maximum time difference between joined records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct JoinWindows {
    pub(crate) before: i64,
    pub(crate) after: i64,
    pub(crate) grace: i64,
    pub(crate) sends_early: bool,
}

impl JoinWindows {
    /// Creates a symmetric window with no grace period.
    pub fn of_time_difference_with_no_grace(difference: impl Milliseconds) -> Result<Self> {
        Self::of_time_difference_and_grace(difference, 0_i64)
    }

    /// Creates a symmetric window that accepts records up to `grace` late. Fails if either duration
    /// is negative.
    pub fn of_time_difference_and_grace(
        difference: impl Milliseconds,
        grace: impl Milliseconds,
    ) -> Result<Self> {
        let difference = difference.milliseconds();
        let grace = grace.milliseconds();
        Self { before: difference, after: difference, grace, sends_early: false }.validate()
    }

    /// Sets how much older the other stream's record may be. Fails if the window size would be
    /// negative.
    pub fn before(self, before: impl Milliseconds) -> Result<Self> {
        Self { before: before.milliseconds(), ..self }.validate()
    }

    /// Emits an unmatched record immediately instead of when its window closes. A later match is
    /// emitted as well.
    #[must_use]
    pub fn with_early_results(self) -> Self {
        Self { sends_early: true, ..self }
    }

    /// Sets how much newer the other stream's record may be. Fails if the window size would be
    /// negative.
    pub fn after(self, after: impl Milliseconds) -> Result<Self> {
        Self { after: after.milliseconds(), ..self }.validate()
    }

    fn validate(self) -> Result<Self> {
        check_non_negative(self.before + self.after, "Window interval (ie, beforeMs+afterMs)")?;
        check_non_negative(self.grace, "Grace period")?;
        Ok(self)
    }

    pub(crate) fn size(&self) -> i64 {
        self.before + self.after
    }
}

/// Windows whose boundaries do not depend on the records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FixedWindows {
    /// Tumbling and hopping windows.
    Time(TimeWindows),
    /// A single window that never ends.
    Unlimited(UnlimitedWindows),
}

impl FixedWindows {
    /// Returns the windows that contain `timestamp`, earliest first.
    pub(crate) fn windows_for(&self, timestamp: i64) -> impl Iterator<Item = Window> + use<> {
        let size = self.size();
        let advance = self.advance();
        let first = match self {
            Self::Time(_) => (timestamp - size + advance).max(0) / advance * advance,
            Self::Unlimited(windows) => windows.start,
        };
        let starts = std::iter::successors(Some(first), move |start| start.checked_add(advance));
        starts
            .take_while(move |start| *start <= timestamp)
            .map(move |start| Window::of_size(start, size))
    }

    pub(crate) fn size(&self) -> i64 {
        match self {
            Self::Time(windows) => windows.size,
            Self::Unlimited(_) => i64::MAX,
        }
    }

    pub(crate) fn grace(&self) -> i64 {
        match self {
            Self::Time(windows) => windows.grace,
            Self::Unlimited(_) => 0,
        }
    }

    /// Returns the interval between consecutive window starts.
    pub(crate) fn advance(&self) -> i64 {
        match self {
            Self::Time(windows) => windows.advance,
            Self::Unlimited(_) => i64::MAX,
        }
    }
}

/// When a windowed aggregation emits its results.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum EmitStrategy {
    /// Emit every update.
    #[default]
    OnWindowUpdate,
    /// Emit only the final result, when the window closes.
    OnWindowClose,
}

fn check_non_negative(milliseconds: i64, what: &str) -> Result<()> {
    if milliseconds < 0 {
        return Err(Error::argument(format!("{what} must not be negative.")));
    }
    Ok(())
}
