//! Combines equal events, so that a busy client causes one event per interval. Performs no I/O.
//!
//! The first event of a series is not held back. Its repeats are counted until the interval ends.

use std::collections::HashMap;

use ottla_audit::ocsf::Occurrences;
use ottla_audit::{Action, Category, Event, Status};

/// Limit on the memory of the tracked series. Further events are recorded individually.
const BYTES_MAX: usize = 8 << 20;
/// The approximate memory of a series without its strings.
const SERIES_OVERHEAD_BYTES: usize = 512;

/// The series of equal events that occurred in this or the previous interval.
#[derive(Debug, Default)]
pub(crate) struct Folder {
    /// The keys have no source port, so that a client that reconnects continues its series.
    series: HashMap<Event, Series>,
    bytes: usize,
}

#[derive(Debug)]
struct Series {
    /// The repeats that have not been recorded yet.
    repeats: Option<Occurrences>,
    /// The source port, unless the repeats came from several ports.
    port: Option<u16>,
    /// Whether the series started in this interval.
    is_new: bool,
}

impl Folder {
    /// Counts the event if it repeats a recent event. Otherwise, returns it for recording.
    pub(crate) fn fold(&mut self, mut event: Event, now_ms: i64) -> Option<Event> {
        let port = event.caller.port.take();
        if let Some(series) = self.series.get_mut(&event) {
            if let Some(repeats) = &mut series.repeats {
                repeats.last_ms = now_ms;
                repeats.count += 1;
                series.port = series.port.filter(|known| Some(*known) == port);
            } else {
                series.repeats = Some(Occurrences::once(now_ms));
                series.port = port;
            }
            return None;
        }
        let bytes = memory_bytes(&event);
        if self.bytes + bytes <= BYTES_MAX {
            self.bytes += bytes;
            self.series.insert(event.clone(), Series { repeats: None, port, is_new: true });
        }
        event.caller.port = port;
        Some(event)
    }

    /// Ends the interval, and returns the repeats in order of their first occurrence.
    pub(crate) fn end_interval(&mut self) -> Vec<(Event, Occurrences)> {
        let mut folded = Vec::new();
        self.series.retain(|event, series| {
            let was_new = std::mem::take(&mut series.is_new);
            let Some(repeats) = series.repeats.take() else { return was_new };
            let mut event = event.clone();
            event.caller.port = series.port;
            folded.push((event, repeats));
            true
        });
        self.bytes = self.series.keys().map(memory_bytes).sum();
        folded.sort_by_key(|(_, repeats)| repeats.first_ms);
        folded
    }
}

/// Returns true for all requests other than changes that may have taken effect.
pub(crate) fn is_foldable(event: &Event) -> bool {
    let has_failed = matches!(event.outcome.status, Status::Denied | Status::Failure);
    matches!(&event.action, Action::Request(request)
        if request.category != Some(Category::Management) || has_failed)
}

fn memory_bytes(event: &Event) -> usize {
    let Action::Request(request) = &event.action else { return SERIES_OVERHEAD_BYTES };
    let resources = request.resources.iter().map(|resource| {
        size_of_val(resource) + resource.kind.len() + resource.name.len() + resource.change.len()
    });
    SERIES_OVERHEAD_BYTES
        + event.caller.principal.len()
        + event.caller.client_id.len()
        + request.operation.len()
        + resources.sum::<usize>()
}
