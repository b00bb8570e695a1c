//! Merges source nodes that read the same topics.

use super::{NodeId, Plan, ROOT, Step};
use crate::dsl::TopicSelection;
use crate::error::{Error, Result};
use crate::topology::SourceSpec;

impl Plan {
    /// Moves the children of each duplicate source to the first source that reads the same topics.
    pub(super) fn merge_sources(&mut self) -> Result<()> {
        let mut kept: Vec<(NodeId, SourceSpec)> = Vec::new();
        for id in self.node(ROOT).children.clone() {
            let Step::Source(source) = &self.node(id).step else { continue };
            let source = source.clone();
            let same = kept.iter().find(|(_, known)| shares_topics(&known.topics, &source.topics));
            let Some((first, known)) = same else {
                kept.push((id, source));
                continue;
            };
            if !is_equal(&known.topics, &source.topics) {
                return Err(Error::topology(
                    "Two source nodes are subscribed to overlapping but not equal input topics",
                ));
            }
            if known.reset != source.reset {
                return Err(Error::topology(
                    "Can't configure different offset reset policies on the same input topic(s)",
                ));
            }
            let first = *first;
            for child in self.node(id).children.clone() {
                self.unlink(id, child);
                self.link(first, child);
            }
            self.unlink(ROOT, id);
        }
        Ok(())
    }
}

fn shares_topics(one: &TopicSelection, other: &TopicSelection) -> bool {
    match (one, other) {
        (TopicSelection::Topics(one), TopicSelection::Topics(other)) => {
            one.iter().any(|topic| other.contains(topic))
        }
        (TopicSelection::Pattern(one), TopicSelection::Pattern(other)) => one == other,
        _ => false,
    }
}

fn is_equal(one: &TopicSelection, other: &TopicSelection) -> bool {
    match (one, other) {
        (TopicSelection::Topics(one), TopicSelection::Topics(other)) => {
            one.iter().all(|topic| other.contains(topic))
                && other.iter().all(|topic| one.contains(topic))
        }
        _ => true,
    }
}
