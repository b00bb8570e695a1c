//! Plans the work for a batch of change events. Performs no I/O.
//!
//! MongoDB logs no changes of documents when a collection is dropped or renamed, and `$out` ends
//! with a rename. After such an event, the source deletes the documents of both names from their
//! topics, and copies the collection that has the new name. These records carry the position before
//! the event, so that a task that is interrupted repeats all of this work.

use std::collections::VecDeque;

use super::config::SourceConfig;
use super::copy::Snapshot;
use crate::bson::Document;

/// A batch of events and the position to resume from.
pub struct Batch {
    pub events: Vec<Document>,
    /// The `ns` of each collection whose documents are deleted after the events.
    pub removed: Vec<Document>,
    pub token: Document,
    pub phase: Phase,
}

/// The meaning of a batch's token.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// The token was captured before the initial snapshot.
    Snapshot,
    /// The token follows the events.
    Stream,
    /// The token precedes the drop or rename that caused the batch.
    Repair,
}

/// Work that precedes the next read from the change stream.
pub enum Step {
    Emit(Batch),
    /// Copies a collection, with this token in each batch.
    Copy(Snapshot, Document),
}

impl Batch {
    pub fn new(events: Vec<Document>, token: Document, phase: Phase) -> Batch {
        Batch { events, removed: Vec::new(), token, phase }
    }
}

/// Returns the steps for the events between two resume tokens. The last step emits the token `end`.
pub fn plan(
    config: &SourceConfig,
    events: Vec<Document>,
    start: Document,
    end: Document,
) -> VecDeque<Step> {
    let mut steps = VecDeque::new();
    let mut ordinary: Vec<Document> = Vec::new();
    let mut before = start;
    for event in events {
        if !matches!(event.text("operationType"), Some("drop" | "rename")) {
            ordinary.push(event);
            continue;
        }
        if let Some(token) = ordinary.last().and_then(|last| last.document("_id")) {
            before = token.clone();
        }
        let earlier = Batch::new(std::mem::take(&mut ordinary), before.clone(), Phase::Stream);
        steps.push_back(Step::Emit(earlier));
        let watched = |field: &str| event.document(field).filter(|name| config.watches(name));
        let removed = ["ns", "to"].into_iter().filter_map(watched);
        let removed = removed.filter(|_| !config.filters_operations()).cloned().collect();
        let copy = watched("to").and_then(|name| Snapshot::of_renamed(config, name));
        let after = event.document("_id").cloned();
        let batch = Batch::new(vec![event], before.clone(), Phase::Repair);
        steps.push_back(Step::Emit(Batch { removed, ..batch }));
        steps.extend(copy.map(|copy| Step::Copy(copy, before.clone())));
        before = after.unwrap_or(before);
    }
    steps.push_back(Step::Emit(Batch::new(ordinary, end, Phase::Stream)));
    steps
}
