//! Orders the subtopologies by the flow of records through them. Performs no I/O.

use std::collections::BTreeSet;
use std::sync::Arc;

use ottla_streams_core::topology::SubtopologyTopics;

/// A subtopology and the repartition topics it writes to.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Stage {
    pub subtopology: i32,
    pub outputs: BTreeSet<Arc<str>>,
}

/// Sorts the subtopologies so that a repartition topic's writers come before its reader. A cycle,
/// as in a foreign-key join, is entered at its first subtopology.
pub(super) fn stages(subtopologies: &[SubtopologyTopics]) -> Vec<Stage> {
    let is_repartition_topic = |topic: &&Arc<str>| {
        subtopologies.iter().any(|subtopology| subtopology.repartitions.contains_key(*topic))
    };
    let mut remaining: Vec<&SubtopologyTopics> = subtopologies.iter().collect();
    let mut stages = Vec::new();
    while !remaining.is_empty() {
        let is_written = |topic| remaining.iter().any(|writer| writer.sinks.contains(topic));
        let next = remaining
            .iter()
            .position(|subtopology| !subtopology.repartitions.keys().any(is_written));
        let subtopology = remaining.remove(next.unwrap_or(0));
        let outputs = subtopology.sinks.iter().filter(is_repartition_topic).cloned().collect();
        stages.push(Stage { subtopology: subtopology.id, outputs });
    }
    stages
}

#[cfg(test)]
mod tests {
    use super::*;

    fn subtopology(id: i32, reads: &[&str], writes: &[&str]) -> SubtopologyTopics {
        SubtopologyTopics {
            id,
            repartitions: reads.iter().map(|topic| ((*topic).into(), None)).collect(),
            sinks: writes.iter().map(|topic| (*topic).into()).collect(),
            ..SubtopologyTopics::default()
        }
    }

    fn order(subtopologies: &[SubtopologyTopics]) -> Vec<i32> {
        stages(subtopologies).iter().map(|stage| stage.subtopology).collect()
    }

    #[test]
    fn writers_come_before_their_reader() {
        let subtopologies = [
            subtopology(0, &["left", "right"], &["results"]),
            subtopology(1, &[], &["left"]),
            subtopology(2, &[], &["right"]),
        ];
        assert_eq!(order(&subtopologies), [1, 2, 0]);
        assert!(
            stages(&subtopologies)[2].outputs.is_empty(),
            "an output topic is not a repartition topic"
        );
    }

    #[test]
    fn cycle_is_entered_at_its_first_subtopology() {
        let subtopologies = [
            subtopology(0, &["responses"], &["subscriptions"]),
            subtopology(1, &["subscriptions"], &["responses"]),
        ];
        assert_eq!(order(&subtopologies), [0, 1]);
    }
}
