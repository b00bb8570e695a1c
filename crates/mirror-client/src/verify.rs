//! Compares the destination with the source. A comparison that fails counts as a difference.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::client::{LONG_TIMEOUT, POLL_INTERVAL};
use crate::describe::{name, state_message};
use crate::{Error, MirrorClient, is_rejected, notices};
use futures_util::{StreamExt as _, stream};
use ottla_mirror::config::{Patterns, SCHEMAS_TOPIC};
use ottla_mirror::protocol::{Finding, Freshness, Part, PartitionStatus, Request, Response, State};
use tokio::time::{Instant, sleep};

/// The number of partitions whose records are compared at the same time.
const PARALLEL_PARTITIONS: usize = 4;

/// How long to wait for a leader that has just begun an epoch to compare its log with the source's.
const ALIGNMENT_TIMEOUT: Duration = Duration::from_secs(5);

/// How often a step in the comparison of a partition is repeated after an outage.
const RETRIES_MAX: u32 = 5;

/// The result of a comparison.
#[derive(Clone, Debug)]
pub struct Verification {
    /// The selected partitions, as they were when the comparison began.
    pub partitions: Vec<PartitionStatus>,
    /// The notes, followed by the differences.
    pub findings: BTreeSet<Finding>,
    /// The differences that [`Verification::accept`] has taken out of `findings`.
    pub accepted: BTreeSet<Finding>,
}

impl Verification {
    /// Returns true if it is safe to switch applications to the destination.
    #[must_use]
    pub fn is_safe(&self) -> bool {
        !self.findings.iter().any(|finding| finding.is_unsafe)
    }

    /// Accepts the unsafe differences in a setting, named as `SETTING` or `TOPIC:SETTING`. Returns
    /// false if there are none.
    pub fn accept(&mut self, name: &str) -> bool {
        let (topic, setting) =
            name.split_once(':').map_or((None, name), |(topic, setting)| (Some(topic), setting));
        let is_named = |finding: &Finding| {
            finding.is_unsafe
                && finding.setting.as_deref() == Some(setting)
                && (topic.is_none() || finding.topic.as_deref() == topic)
        };
        self.accepted.extend(self.findings.iter().filter(|finding| is_named(finding)).cloned());
        self.findings.retain(|finding| !is_named(finding));
        self.accepted.iter().any(is_named)
    }
}

impl MirrorClient {
    /// Compares the matching topics and everything else that the mirror copies. Changes nothing.
    ///
    /// # Errors
    /// Fails if the mirror cannot be described, or if the client lacks the permission.
    pub async fn verify(&self, mirror: &str, patterns: &[String]) -> Result<Verification, Error> {
        let topics = Patterns::new(patterns).map_err(Error::Rejected)?;
        let is_settled = |row: &PartitionStatus| {
            row.state != State::Mirroring || row.is_source_fresh || row.error.is_some()
        };
        let deadline = Instant::now() + ALIGNMENT_TIMEOUT;
        let all = self.describe_until(mirror, Freshness::Exact, deadline, is_settled).await?;
        let (partitions, others): (Vec<_>, Vec<_>) =
            all.into_iter().partition(|row| topics.matches(&row.topic));
        let mut findings: BTreeSet<Finding> = partitions.iter().flat_map(state_findings).collect();
        // The records of every topic can refer to schemas.
        let schemas = others.iter().filter(|row| row.topic == SCHEMAS_TOPIC && !is_rejected(row));
        findings.extend(schemas.flat_map(state_findings).filter(|finding| finding.is_unsafe));
        if partitions.is_empty() {
            findings.insert(Finding::difference(format!("No topic of mirror '{mirror}' matches.")));
        }
        let mut stopped = self.select(mirror, &topics, Freshness::Cached).await?;
        stopped.retain(|row| row.state == State::Stopped && !is_rejected(row));
        let differences = handover_differences(&stopped, &partitions);
        findings.extend(differences.into_iter().map(Finding::difference));

        for part in [Part::Topics, Part::Acls, Part::Schemas, Part::Groups] {
            let request = Request::Verify { mirror: mirror.to_owned(), part };
            let found = match self.call_for_part(part, &request).await {
                Ok(found) => found,
                Err(Error::Denied) => return Err(Error::Denied),
                Err(error) => vec![not_compared(part_name(part), &error)],
            };
            findings.extend(found.into_iter().filter(|finding| concerns(finding, &topics)));
        }

        // The other partitions already have a difference, and would each wait for a timeout.
        let reachable = partitions.iter().filter(|row| row.is_source_fresh);
        let comparisons: Vec<_> = reachable.map(|row| self.compare_records(row)).collect();
        findings.extend(stream::iter(comparisons).buffered(PARALLEL_PARTITIONS).concat().await);
        Ok(Verification { partitions, findings, accepted: BTreeSet::new() })
    }

    /// Compares a partition's records up to the end offset in `row`.
    pub(crate) async fn compare_records(&self, row: &PartitionStatus) -> Vec<Finding> {
        let mut all = Vec::new();
        let mut from = 0;
        let mut failures = 0;
        let error = loop {
            let request = Request::VerifyRecords {
                mirror: row.mirror.clone(),
                topic: row.topic.clone(),
                partition: row.partition,
                from,
            };
            let result = self.call(row.leader, &request, LONG_TIMEOUT).await;
            let (findings, next) = match result.map(|reply| reply.response) {
                Ok(Response::Compared { findings, next }) => (findings, next),
                Ok(_) => break Error::unexpected_response(),
                // A leader on the source may be moving.
                Err(error) if error.is_retriable() && failures < RETRIES_MAX => {
                    failures += 1;
                    sleep(POLL_INTERVAL * failures).await;
                    continue;
                }
                Err(error) => break error,
            };
            failures = 0;
            all.extend(findings);
            match next.filter(|next| row.destination_offset.is_none_or(|end| *next < end)) {
                None => return all,
                Some(next) if next > from => from = next,
                Some(_) => break Error::unexpected_response(),
            }
        };
        let subject = format!("records of {} from offset {from}", name(row));
        all.push(not_compared(&subject, &error).about(&row.topic));
        all
    }
}

/// Returns why a partition is not known to be a complete copy at this moment.
pub(crate) fn obstacle(row: &PartitionStatus) -> Option<String> {
    if row.state != State::Mirroring || row.error.is_some() {
        return Some(state_message(row));
    }
    let name = name(row);
    let source = row.source_offset.filter(|_| row.is_source_fresh);
    match source.zip(row.destination_offset) {
        None => Some(unknown_end(row)),
        Some((source, destination)) if source > destination => {
            Some(format!("{name} has a lag of {}.", source - destination))
        }
        Some((source, destination)) if source < destination => {
            Some(format!("{name} ends at offset {destination}, but at {source} on the source."))
        }
        Some(_) if row.is_unstable => {
            Some(format!("{name} has an open transaction or records that are not replicated yet."))
        }
        Some(_) => None,
    }
}

/// Compares where the mirrored records of `stopped` partitions end, from a cached description, with
/// the source's ends in an exact description.
pub(crate) fn handover_differences(
    stopped: &[PartitionStatus],
    exact: &[PartitionStatus],
) -> Vec<String> {
    let fresh = exact.iter().filter(|row| row.is_source_fresh);
    let ends: BTreeMap<String, i64> =
        fresh.filter_map(|row| Some((name(row), row.source_offset?))).collect();
    let difference = |row: &PartitionStatus| {
        let name = name(row);
        match ends.get(&name).zip(row.source_offset) {
            None => Some(unknown_end(row)),
            Some((end, handover)) => (*end > handover).then(|| {
                format!("{name} stopped at offset {handover}, but the source now ends at {end}.")
            }),
        }
    };
    stopped.iter().filter_map(difference).collect()
}

/// Returns false if a finding is only about a topic that is not selected.
pub(crate) fn concerns(finding: &Finding, topics: &Patterns) -> bool {
    finding.topic.as_ref().is_none_or(|topic| topics.matches(topic))
}

pub(crate) fn part_name(part: Part) -> &'static str {
    match part {
        Part::Topics => "topics and their settings",
        Part::Acls => "ACLs",
        Part::Schemas => "schemas",
        Part::Groups => "group offsets",
    }
}

fn state_findings(row: &PartitionStatus) -> Vec<Finding> {
    let state = if row.state == State::Stopped && !is_rejected(row) {
        Some(Finding::unchecked(format!(
            "Topic '{}' is already stopped. Its group offsets are not compared.",
            row.topic
        )))
    } else {
        obstacle(row).map(Finding::difference)
    };
    notices(row).map(Finding::note).chain(state).map(|finding| finding.about(&row.topic)).collect()
}

fn unknown_end(row: &PartitionStatus) -> String {
    format!("The source has not reported the end of {}.", name(row))
}

fn not_compared(subject: &str, error: &Error) -> Finding {
    Finding::difference(format!("Cannot compare the {subject}: {error}"))
}

#[cfg(test)]
mod tests {
    use ottla_mirror::state::Notice;

    use super::*;
    use crate::describe::tests::caught_up;

    #[test]
    fn only_a_stable_partition_at_the_current_end_of_the_source_is_safe() {
        let is_safe =
            |row: &PartitionStatus| state_findings(row).iter().all(|found| !found.is_unsafe);
        let missed = vec![Notice::Missed { from: 0, to: 2 }];
        assert!(is_safe(&PartitionStatus { notices: missed, ..caught_up() }));
        for row in [
            PartitionStatus { source_offset: Some(8), ..caught_up() },
            PartitionStatus { source_offset: Some(6), ..caught_up() },
            PartitionStatus { is_source_fresh: false, ..caught_up() },
            PartitionStatus { is_unstable: true, ..caught_up() },
            PartitionStatus { state: State::Paused, ..caught_up() },
        ] {
            assert!(!is_safe(&row), "{row:?}");
        }
    }

    #[test]
    fn handover_differs_if_the_source_has_moved_or_is_silent() {
        let differences = |exact| handover_differences(&[caught_up()], &[exact]).len();
        assert_eq!(differences(caught_up()), 0);
        assert_eq!(differences(PartitionStatus { source_offset: Some(8), ..caught_up() }), 1);
        assert_eq!(differences(PartitionStatus { is_source_fresh: false, ..caught_up() }), 1);
    }
}
