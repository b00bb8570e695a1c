//! The bounds and the closing times of windows, as in Kafka Streams.

use ottla_streams_core::windows::Window;

use crate::parser::syntax::{WindowClause, WindowKind};

/// Returns the windows of a fixed size that contain `time`. No window starts before the epoch.
pub(super) fn fixed_windows(size: i64, advance: i64, time: i64) -> impl Iterator<Item = Window> {
    let first = (time - size + advance).max(0) / advance * advance;
    std::iter::successors(Some(first), move |start| start.checked_add(advance))
        .take_while(move |start| *start <= time)
        .map(move |start| Window::of_size(start, size))
}

/// Returns how far the watermark must be beyond a window's end for the window to close.
pub(super) fn close_delay_ms(clause: &WindowClause, is_final: bool) -> i64 {
    let grace = clause.grace_ms(is_final);
    match clause.kind {
        WindowKind::Tumbling(_) | WindowKind::Hopping(..) => grace,
        // A session ends at its last row, and a row exactly one gap later still extends it.
        WindowKind::Session(gap) => grace.saturating_add(gap).saturating_add(1),
    }
}

/// Returns the smallest session that contains both sessions.
pub(super) fn union(left: Window, right: Window) -> Window {
    Window { start: left.start.min(right.start), end: left.end.max(right.end) }
}
