//! Collects a round's findings, with at most one of each kind for a group and topic.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_broker::mirrored_offsets::{CopyOutcome, LogBounds};
use ottla_mirror::protocol::Finding;
use ottla_wire::TopicPartition;

use super::{Mode, SourceGroup};
use crate::link::Link;
use crate::source::MirrorError;

/// The result of a round so far.
pub(super) struct Report {
    mode: Mode,
    error: Option<MirrorError>,
    general: BTreeSet<Finding>,
    by_group: BTreeMap<(String, Arc<str>, Kind), String>,
    truncated: Vec<Truncated>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    ActiveOnSource,
    Moved,
    Overtaken,
    Clamped,
    Leftover,
    Repeats,
    Pending,
    Differs,
    MissesRecords,
}

/// A source offset below the destination's log start offset.
struct Truncated {
    group_id: String,
    partition: TopicPartition,
    offset: i64,
    log_start: i64,
}

impl Report {
    pub fn new(mode: Mode) -> Self {
        Self {
            mode,
            error: None,
            general: BTreeSet::new(),
            by_group: BTreeMap::new(),
            truncated: Vec::new(),
        }
    }

    /// Adds a finding that only a comparison reports.
    pub fn add_omission(&mut self, finding: Finding) {
        self.general.extend((self.mode == Mode::Compare).then_some(finding));
    }

    /// Makes the round fail in the end, with its first error.
    pub fn fail(&mut self, error: MirrorError) {
        self.error.get_or_insert(error);
    }

    /// Returns the value, or passes the error to [`Self::fail`].
    pub fn check<T>(&mut self, result: Result<T, MirrorError>) -> Option<T> {
        result.map_err(|error| self.fail(error)).ok()
    }

    pub fn skip_topic(&mut self, topic: &str, reason: &str) {
        let text = format!("Not all group offsets for topic '{topic}' can be copied. {reason}");
        self.general.insert(Finding::difference(text).about(topic));
    }

    /// Adds the findings that depend only on the source.
    pub fn add_group(&mut self, group: &SourceGroup) {
        let id = &group.id;
        if group.is_denied {
            self.general.insert(Finding::difference(format!(
                "The mirror may not describe group '{id}' on the source. Grant it Describe, or add \
                 the group to groups.exclude."
            )));
        }
        for partition in &group.repeated {
            let text = format!(
                "has finished records of {partition} beyond its start offset on the source. The \
                 destination delivers them again, unless the group first reaches a lag of 0."
            );
            self.add(id, partition, Kind::Repeats, text);
        }
        for partition in &group.pending {
            let text =
                format!("has an offset for {partition} in an open transaction on the source.");
            self.add(id, partition, Kind::Pending, text);
        }
        if !["", "Empty", "Dead"].iter().any(|idle| group.state.eq_ignore_ascii_case(idle)) {
            for partition in group.offsets.keys() {
                let text = format!(
                    "still has members on the source. What they commit for topic '{}' after it stops \
                     is not copied.",
                    partition.topic
                );
                self.add(id, partition, Kind::ActiveOnSource, text);
            }
        }
    }

    pub fn add_outcome(
        &mut self,
        group: &SourceGroup,
        partition: &TopicPartition,
        bounds: LogBounds,
        outcome: CopyOutcome,
    ) {
        let offset = group.offsets[partition].offset;
        let topic = &partition.topic;
        let is_truncated = (0..bounds.start).contains(&offset);
        let text = match outcome {
            // The log start offset has advanced since the last copy.
            CopyOutcome::Differs(Some(stored)) if is_truncated && stored < bounds.start => {
                return self.add_outcome(group, partition, bounds, CopyOutcome::Equal);
            }
            CopyOutcome::Equal if is_truncated => {
                let group_id = group.id.clone();
                let partition = partition.clone();
                return self.truncated.push(Truncated {
                    group_id,
                    partition,
                    offset,
                    log_start: bounds.start,
                });
            }
            // The offset is beyond the source's end too, unless the partition lags. Promotion and
            // verification check the lag separately.
            CopyOutcome::Equal if offset > bounds.end => format!(
                "has offset {offset} for {partition} on the source. It continues at offset {}, where \
                 the destination's log ends.",
                bounds.end
            ),
            CopyOutcome::Equal => return,
            CopyOutcome::Moved => format!(
                "has already moved to the destination, and keeps its own offsets for topic '{topic}'. \
                 The source has offset {offset} for {partition}. To copy it again, delete the offsets here."
            ),
            CopyOutcome::Overtaken(stored) => format!(
                "has already moved to the destination with offset {stored} for {partition}, so its offsets \
                 are no longer copied. It has reached offset {offset} on the source, and would repeat records \
                 here. To copy its offsets again, delete them here."
            ),
            CopyOutcome::Differs(Some(stored)) if stored == offset => {
                format!("has different commit metadata for {partition} on the destination.")
            }
            CopyOutcome::Differs(stored) => format!(
                "has {} for {partition} on the source, but {} on the destination.",
                describe(offset),
                describe(stored.unwrap_or(-1))
            ),
            CopyOutcome::HasMembers => format!(
                "has members on the destination. Its offsets for topic '{topic}' differ, and are copied \
                 only after those members stop."
            ),
            CopyOutcome::WrongType => format!(
                "is a share group in only one of the clusters, so its offsets for topic '{topic}' \
                 cannot be copied. Delete it on the destination, or add it to groups.exclude."
            ),
            CopyOutcome::NotMirrored => {
                return self.skip_topic(topic, "Its state has just changed.");
            }
        };
        let kind = match outcome {
            CopyOutcome::Equal => Kind::Clamped,
            CopyOutcome::Moved => Kind::Moved,
            CopyOutcome::Overtaken(_) => Kind::Overtaken,
            _ => Kind::Differs,
        };
        self.add(&group.id, partition, kind, text);
    }

    pub fn add_leftover(&mut self, group_id: &str, partition: &TopicPartition) {
        let text = format!(
            "has a copied offset for {partition} that the source no longer has. If the group is meant \
             to start over, delete its offsets on the destination too."
        );
        self.add(group_id, partition, Kind::Leftover, text);
    }

    pub fn add_stale(&mut self, group_id: &str, partition: &TopicPartition, truncated_from: i64) {
        let text = format!(
            "has an offset for {partition} that the source does not have. The records from offset \
             {truncated_from} on were replaced. If the group had read them, it continues at \
             that offset."
        );
        self.add(group_id, partition, Kind::Leftover, text);
    }

    /// Returns the partitions that [`Self::add_source_starts`] needs.
    pub fn truncated_partitions(&self) -> BTreeSet<TopicPartition> {
        self.truncated.iter().map(|truncated| truncated.partition.clone()).collect()
    }

    /// Reports the offsets below the destination's log start offset. Such an offset is safe only if
    /// the source has deleted the records too.
    pub fn add_source_starts(&mut self, starts: &BTreeMap<TopicPartition, i64>) {
        for Truncated { group_id, partition, offset, log_start } in
            std::mem::take(&mut self.truncated)
        {
            let (kind, remark) = match starts.get(&partition) {
                Some(start) if *start >= log_start => (Kind::Clamped, "has deleted them too"),
                Some(_) => (Kind::MissesRecords, "still has some of them"),
                None => (Kind::MissesRecords, "may still have them"),
            };
            let text = format!(
                "skips offsets {offset} to {} of {partition}, which the destination does not have. \
                 The source {remark}.",
                log_start - 1
            );
            self.add(&group_id, &partition, kind, text);
        }
    }

    /// Returns the findings, and passes the overtaken groups to the link's health check.
    pub fn finish(self, link: &Link) -> Result<Vec<Finding>, MirrorError> {
        if let Some(error) = self.error {
            return Err(error);
        }
        let mut overtaken = BTreeMap::new();
        let mut findings = Vec::from_iter(self.general);
        for ((group_id, topic, kind), text) in self.by_group {
            let text = format!("Group '{group_id}' {text}");
            if kind == Kind::Overtaken {
                overtaken.insert(group_id, text.clone());
            }
            let is_unsafe = match kind {
                Kind::Pending | Kind::Differs => true,
                // No further round can resolve these, so a promotion only mentions them.
                Kind::Overtaken | Kind::MissesRecords => self.mode == Mode::Compare,
                _ => false,
            };
            findings.push(Finding { is_unsafe, ..Finding::note(text).about(&topic) });
        }
        *link.overtaken_groups.lock() = overtaken;
        Ok(findings)
    }

    /// Adds a finding whose `text` continues a sentence that starts with the group.
    fn add(&mut self, group_id: &str, partition: &TopicPartition, kind: Kind, text: String) {
        self.by_group
            .entry((group_id.to_owned(), Arc::clone(&partition.topic), kind))
            .or_insert(text);
    }
}

fn describe(offset: i64) -> String {
    if offset < 0 { "no offset".to_owned() } else { format!("offset {offset}") }
}
