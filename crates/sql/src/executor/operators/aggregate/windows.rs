//! Everything in which the variants of [`Windowing`] differ.
//!
//! Inside the operator, a session ends at its last row. [`Windowing::Bounds`] is treated as tumbling
//! windows of one millisecond, so that each value of the time column has its own window.

use ottla_streams_core::windows::Window;

use crate::datum::Datum;
use crate::executor::operators::windows::Shape;
use crate::parser::syntax::WindowKind;
use crate::standard::plan::{TimeColumn, Windowing, Windows};

#[derive(Clone, Copy)]
pub(super) struct WindowRules {
    pub shape: Shape,
    windowing: Windowing,
    grace_ms: i64,
}

impl WindowRules {
    pub fn new(windowing: Windowing) -> Self {
        let (kind, grace_ms) = match windowing {
            Windowing::Clause { clause, is_final, .. } => {
                (clause.kind, crate::windows::grace_ms(&clause, is_final))
            }
            Windowing::Function(windows) => (windows.kind, 0),
            Windowing::Bounds(_) => (WindowKind::Tumbling(1), 0),
        };
        Self { shape: kind.into(), windowing, grace_ms }
    }

    /// Returns true if a window has no result until it closes.
    pub fn is_final(&self) -> bool {
        !matches!(self.windowing, Windowing::Clause { is_final: false, .. })
    }

    /// Returns the input's time column, or `None` if the rows' timestamps are used.
    pub fn time_column(&self) -> Option<TimeColumn> {
        match self.windowing {
            Windowing::Clause { .. } => None,
            Windowing::Function(Windows { time, .. }) | Windowing::Bounds(time) => Some(time),
        }
    }

    pub fn frontier(&self, watermark: i64) -> i64 {
        let time = match self.windowing {
            Windowing::Clause { lag_ms, .. } => TimeColumn { column: 0, lag_ms },
            Windowing::Function(Windows { time, .. }) | Windowing::Bounds(time) => time,
        };
        time.frontier(watermark)
    }

    /// As in Kafka Streams, no window of a `WINDOW` clause starts before the epoch.
    pub fn earliest_start(&self) -> i64 {
        if matches!(self.windowing, Windowing::Clause { .. }) { 0 } else { i64::MIN }
    }

    /// Returns the highest frontier at which a window is open.
    pub fn deadline(&self, window: Window) -> i64 {
        let last_time = match self.shape {
            Shape::Fixed(_) => window.end - 1,
            Shape::Sessions { gap_ms } => window.end.saturating_add(gap_ms),
        };
        last_time.saturating_add(self.grace_ms)
    }

    /// Returns the last columns of a window's result.
    pub fn bounds(&self, window: Window) -> impl Iterator<Item = Datum> + use<> {
        let bounds = match self.windowing {
            Windowing::Clause { .. } => Some([window.start, window.end].map(Datum::Bigint)),
            Windowing::Function(Windows { bounds, .. }) => Some(
                [window.start, self.exclusive_end(window)]
                    .map(|time| bounds.at_ms(time).to_datum()),
            ),
            Windowing::Bounds(_) => None,
        };
        bounds.into_iter().flatten()
    }

    /// Returns the timestamp of a window's result, given the highest timestamp of its rows.
    pub fn result_time(&self, window: Window, highest_time: i64) -> i64 {
        match self.windowing {
            Windowing::Clause { .. } => highest_time,
            Windowing::Function(_) => self.exclusive_end(window).max(1) - 1,
            Windowing::Bounds(_) => window.start.max(1) - 1,
        }
    }

    fn exclusive_end(&self, window: Window) -> i64 {
        match self.shape {
            Shape::Fixed(_) => window.end,
            Shape::Sessions { gap_ms } => window.end.saturating_add(gap_ms),
        }
    }
}
