//! Reassembles change events over 16 MiB, which the server splits into fragments. Performs no I/O.
//!
//! Each fragment has some of the event's top-level fields, its own resume token in `_id`, and
//! `splitEvent: {fragment: N, of: COUNT}`. An event's fragments are consecutive, but can span
//! batches.

use crate::bson::Document;

/// The final pipeline stage that splits large events. Requires MongoDB 6.0.9 or later.
pub const SPLIT_STAGE: &str = "$changeStreamSplitLargeEvent";
/// The maximum number of fragments per event. An event has at most three large fields: the
/// pre-image, the post-image and the update.
const FRAGMENTS_MAX: i64 = 16;

/// The fragments of an incomplete event.
#[derive(Debug, Default)]
pub struct Fragments {
    event: Document,
    count: i64,
}

impl Fragments {
    /// True if an event is incomplete. The stream must not be resumed mid-event.
    pub fn is_pending(&self) -> bool {
        self.count > 0
    }

    /// Returns the complete events in a batch, each with its last fragment's token, or `None` if a
    /// fragment is out of order.
    pub fn join(&mut self, batch: Vec<Document>) -> Option<Vec<Document>> {
        let mut events = Vec::with_capacity(batch.len());
        for mut document in batch {
            let Some(split) = document.remove("splitEvent") else {
                if self.is_pending() {
                    return None;
                }
                events.push(document);
                continue;
            };
            let split = split.as_document()?;
            self.count += 1;
            if split.number("fragment")? != self.count || self.count > FRAGMENTS_MAX {
                return None;
            }
            for (name, value) in document.0 {
                self.event.set(&name, value);
            }
            if split.number("of")? == self.count {
                events.push(std::mem::take(self).event);
            }
        }
        Some(events)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn documents(texts: &[&str]) -> Vec<Document> {
        texts.iter().map(|text| Document::parse(text).expect(text)).collect()
    }

    #[test]
    fn fragments_are_joined_across_batches() {
        let first = "{_id: 2, splitEvent: {fragment: 1, of: 2}, a: 1}";
        let second = "{_id: 3, splitEvent: {fragment: 2, of: 2}, b: 2}";
        let mut fragments = Fragments::default();
        assert_eq!(fragments.join(documents(&["{_id: 1}", first])), Some(documents(&["{_id: 1}"])));
        assert!(fragments.is_pending());
        let joined = fragments.join(documents(&[second, "{_id: 4}"]));
        assert_eq!(joined, Some(documents(&["{_id: 3, a: 1, b: 2}", "{_id: 4}"])));
        assert!(!fragments.is_pending());
        assert_eq!(fragments.join(documents(&[second])), None);
    }
}
