//! A bounded queue of events of one kind, oldest first. It grows on demand and evicts the oldest
//! events when full. Performs no I/O.

use std::collections::VecDeque;

use ottla_wire::additions::{Event, NodeActivity};

/// Limits on the number of events of one kind and on the total size of their strings.
const EVENTS_MAX: usize = 3000;
const BYTES_MAX: usize = 512 << 10;
/// Maximum size of one string. The longest valid topic name fits.
const TEXT_BYTES_MAX: usize = 256;

/// An event is a repeat if it equals one of the last `REPEAT_EVENTS_MAX` events and that event is
/// at most `REPEAT_MS_MAX` old.
const REPEAT_EVENTS_MAX: usize = 64;
const REPEAT_MS_MAX: i64 = 5 * 60_000;

#[derive(Debug, Default)]
pub(super) struct Events {
    retained: VecDeque<Event>,
    bytes: usize,
    /// When the most recently evicted event last occurred.
    dropped_ms: i64,
}

impl Events {
    /// Adds an event, filling in its timestamps and count.
    pub(super) fn add(&mut self, event: Event, now_ms: i64) {
        let repeats = |known: &Event| {
            now_ms.saturating_sub(known.last_ms) <= REPEAT_MS_MAX && is_same(known, &event)
        };
        let distance = self.retained.iter().rev().take(REPEAT_EVENTS_MAX).position(repeats);
        let index = distance.map(|distance| self.retained.len() - 1 - distance);
        if let Some(known) = index.and_then(|index| self.retained.remove(index)) {
            self.retained.push_back(Event { last_ms: now_ms, count: known.count + 1, ..known });
            return;
        }
        self.bytes += bytes(&event);
        self.retained.push_back(Event { first_ms: now_ms, last_ms: now_ms, count: 1, ..event });
        while self.retained.len() > EVENTS_MAX || self.bytes > BYTES_MAX {
            let Some(oldest) = self.retained.pop_front() else { break };
            self.bytes -= bytes(&oldest);
            self.dropped_ms = oldest.last_ms;
        }
    }

    pub(super) fn add_to(&self, report: &mut NodeActivity) {
        report.complete_since_ms = report.complete_since_ms.max(self.dropped_ms);
        report.events.extend(self.retained.iter().cloned());
    }
}

/// Truncates a string to `TEXT_BYTES_MAX`.
pub(crate) fn truncate(text: &str) -> String {
    if text.len() <= TEXT_BYTES_MAX {
        text.to_owned()
    } else {
        format!("{}{}", &text[..text.floor_char_boundary(TEXT_BYTES_MAX)], Event::CUT)
    }
}

fn is_same(left: &Event, right: &Event) -> bool {
    let codes = |event: &Event| (event.error_code, event.missing_operation, event.resource_type);
    codes(left) == codes(right) && strings(left) == strings(right)
}

fn bytes(event: &Event) -> usize {
    strings(event).iter().map(|text| text.len()).sum()
}

fn strings(event: &Event) -> [&String; 5] {
    [&event.resource, &event.principal, &event.address, &event.request, &event.detail]
}

#[cfg(test)]
mod tests {
    use super::*;

    fn event_for(resource: &str) -> Event {
        Event { resource: truncate(resource), ..Event::default() }
    }

    #[test]
    fn recent_repeats_are_counted_and_moved_to_the_end() {
        let mut events = Events::default();
        for (resource, at_ms) in [("a", 1), ("b", 2), ("a", 3), ("b", 3 + REPEAT_MS_MAX)] {
            events.add(event_for(resource), at_ms);
        }
        let retained = events
            .retained
            .iter()
            .map(|event| (event.resource.as_str(), event.count, event.first_ms));
        assert_eq!(
            retained.collect::<Vec<_>>(),
            [("b", 1, 2), ("a", 2, 1), ("b", 1, 3 + REPEAT_MS_MAX)]
        );
    }

    #[test]
    fn eviction_by_count_or_size_is_reported() {
        for padding in [String::new(), "é".repeat(500)] {
            let mut events = Events::default();
            for number in 1..=4000 {
                events.add(event_for(&format!("{number}{padding}")), number);
            }
            let mut report = NodeActivity::default();
            events.add_to(&mut report);
            assert_eq!(report.events.len() == EVENTS_MAX, padding.is_empty());
            assert!(report.events.iter().map(bytes).sum::<usize>() <= BYTES_MAX);
            assert_eq!(report.complete_since_ms + 1, report.events[0].first_ms);
            assert_eq!(report.events[0].resource.ends_with(Event::CUT), !padding.is_empty());
        }
    }
}
