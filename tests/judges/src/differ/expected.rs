//! The intentional differences from Kafka, each linked to a row in `docs/compatibility.md`.

use super::case::{Case, Step};
use super::compare::Difference;
use anyhow::{Context, Result, bail};
use std::fmt;
use std::path::Path;

/// The API, a pattern for the case, a pattern for the printed difference, and the name of the row
/// that explains it. `*` matches any string.
const EXPECTED: &[(&str, &str, &str, &str)] = &[
    (
        "UpdateFeatures",
        "features / \"metadata.version\" to 7, type 4",
        "errorMessage: *",
        DOWNGRADES,
    ),
    ("*", "*, by *", "*rrorMessage: kafka \"Request Request(* permission.\" *", REQUEST_IN_ERROR),
    ("DescribeConfigs", "*", "*.documentation: kafka *", DOCUMENTATION),
    ("DescribeConfigs", "*", "results[4 1].configs[*]: kafka {* | ottla absent", ABSENT_KEYS),
    ("DescribeConfigs", "*", "*.configs[ottla.*]: kafka absent *", OWN_KEYS),
    ("CreateTopics", "*", "*.configs[ottla.*]: kafka absent *", OWN_KEYS),
    ("DescribeConfigs", "*", "results[4 1].configs[*.interval.ms]: kafka absent *", OWN_KEYS),
    ("DescribeConfigs", "*", "*[log.initial.task.delay.ms]: kafka absent *", OWN_KEYS),
    ("DescribeConfigs", "*", "*[unstable.api.versions.enable]: kafka absent *", OWN_KEYS),
    ("DescribeConfigs", "*", "results[4 1].configs[*listener*].readOnly: *", LISTENERS),
    ("IncrementalAlterConfigs", "*\"listeners\"*", "responses[4 *].errorMessage: *", LISTENERS),
    ("DescribeConfigs", "*", "results[4 1].configs[broker.id].*", BROKER_ID),
    (
        "DescribeConfigs",
        "*",
        "*[share.isolation.level]*read_uncommitted*read_committed*",
        COMMITTED,
    ),
    ("DescribeConfigs", "*", "*[errors.deadletterqueue.auto.create.*false*true*", DEAD_LETTERS),
    ("DescribeLogDirs", "*", "*topics[codec-*].partitionSize: *", COMPRESSED),
    ("Fetch", "* / what was produced to corrupt", "*.records[0].offset: kafka 37 *", DELTAS),
    ("Metadata", "* / neither id nor name", "*", FAILS_INSIDE),
    (
        "Metadata",
        "metadata creates topics / a new name",
        "*errorCode: kafka 3 * | ottla 5 *",
        CREATED,
    ),
    ("DescribeTopicPartitions", "* / an empty name", "topics*", FAILS_INSIDE),
    ("Produce", "* / null records", "answer: kafka \"no answer\" | ottla *", FAILS_INSIDE),
    ("Produce", "* / a length far too long", "*errorCode: kafka -1 *", FAILS_INSIDE),
    ("Fetch", "limits of a fetch / -*", "responses[limits]*", FAILS_INSIDE),
    (
        "IncrementalAlterConfigs",
        "*\"retention.ms\", 4,*",
        "responses[2 alter].error*",
        FAILS_INSIDE,
    ),
    ("IncrementalAlterConfigs", "describe loggers / operation 4", "*error*", FAILS_INSIDE),
    ("IncrementalAlterConfigs", "describe loggers / operation -1", "*error*", FAILS_INSIDE),
    ("Produce", "markers / marked writes *", "*.logStartOffset: kafka -1 | ottla 0", OLD_EPOCH),
    ("WriteTxnMarkers", "markers / of transaction version -1,*", "*errorCode: *", FAILS_INSIDE),
    (
        "AddPartitionsToTxn",
        "* / one of them twice",
        "resultsByTransaction[one #2].topicResults*",
        TRANSACTION_TWICE,
    ),
    ("Fetch", "* / deleted up to 12,*", "*.lastStableOffset: kafka 11 | ottla 12", CUT_TRANSACTION),
    ("ListOffsets", "* / deleted up to 12,*", "*.offset: kafka 11 | ottla 12", CUT_TRANSACTION),
    ("ListOffsets", "transactions in one partition / *", "*: kafka -1 | *", CUT_SEGMENT),
    ("InitProducerId", "worn out* / goes on", "errorCode: kafka -1 * | ottla 90 *", FAILS_INSIDE),
    ("ConsumerGroupHeartbeat", "*", "heartbeatIntervalMs: kafka 5000 | ottla *", SOONER),
    ("StreamsGroupHeartbeat", "*", "heartbeatIntervalMs: kafka 5000 | ottla *", SOONER),
    (
        "IncrementalAlterConfigs",
        "*\"retention.ms\", -1,*",
        "responses[2 alter].error*",
        FAILS_INSIDE,
    ),
];

/// Like `EXPECTED`, for the cases that run only when selected by name.
const EXPECTED_WHEN_NAMED: &[(&str, &str, &str, &str)] = &[
    ("Fetch", "* / what was written", "*.metadataHash: kafka * | ottla absent", UNASSIGNED),
    ("Fetch", "* / what was written", "*.value.data.leader: kafka * | ottla null", LEADERLESS),
    ("Fetch", "classic members in* / what was written", "*.members[d].assignment: *", TO_REJOIN),
    ("Fetch", "groups too large* / what was written", "*.members[*].assignment: *", TO_REJOIN),
    (
        "DescribeGroups",
        "classic members in* / is described as a classic group",
        "groups[down].members[d].memberAssignment: *",
        TO_REJOIN,
    ),
    (
        "DescribeGroups",
        "groups too large* / is described as a classic group",
        "*.members[*].memberAssignment: *",
        TO_REJOIN,
    ),
];

const ABSENT_KEYS: &str = "`unbuilt-keys`";
const BROKER_ID: &str = "`broker-id`";
const COMMITTED: &str = "`share-isolation`";
const COMPRESSED: &str = "`compressed-sizes`";
const CREATED: &str = "`created-topic`";
const CUT_SEGMENT: &str = "`time-after-delete`";
const CUT_TRANSACTION: &str = "`deleted-transaction`";
const DEAD_LETTERS: &str = "`dead-letter-topic`";
const DELTAS: &str = "`offset-deltas`";
const DOCUMENTATION: &str = "`documentation`";
const DOWNGRADES: &str = "`downgrade-message`";
const FAILS_INSIDE: &str = "`kafka-fails`";
const LEADERLESS: &str = "`downgrade-leader`";
const LISTENERS: &str = "`listener-keys`";
const OLD_EPOCH: &str = "`fenced-log-start`";
const OWN_KEYS: &str = "`own-keys`";
const REQUEST_IN_ERROR: &str = "`refusal-message`";
const SOONER: &str = "`sooner-heartbeats`";
const TO_REJOIN: &str = "`downgrade-assignment`";
const TRANSACTION_TWICE: &str = "`transaction-twice`";
const UNASSIGNED: &str = "`upgrade-hash`";

/// An entry in the list.
#[derive(Clone, Debug)]
pub struct Expected {
    api: &'static str,
    case: &'static str,
    difference: &'static str,
    row: &'static str,
    /// Whether the entry has matched a difference in this run.
    pub used: bool,
}

/// Returns the expected differences, after checking that each referenced row exists.
pub fn read(root: &Path) -> Result<Vec<Expected>> {
    let page = root.join("docs/compatibility.md");
    let text = std::fs::read_to_string(&page).with_context(|| page.display().to_string())?;
    let rows = rows(&text);
    let mut list = Vec::new();
    let always = EXPECTED.iter().map(|each| (each, false));
    // Entries for cases that may not run are not reported as unused.
    let when_named = EXPECTED_WHEN_NAMED.iter().map(|each| (each, true));
    for ((api, case, difference, row), used) in always.chain(when_named) {
        if !rows.contains(row) {
            bail!("{} has no row {row:?}", page.display());
        }
        list.push(Expected { api, case, difference, row, used });
    }
    Ok(list)
}

impl Expected {
    /// Returns whether this entry explains the difference.
    pub fn explains(&self, case: &Case, step: &Step, difference: &Difference) -> bool {
        matches(self.api, step.api.name())
            && matches(self.case, &format!("{} / {}", case.name, step.name))
            && matches(self.difference, &difference.to_string())
    }
}

impl fmt::Display for Expected {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{} {:?} {:?} ({})", self.api, self.case, self.difference, self.row)
    }
}

/// Returns the page's row names: the first cell of each table row.
fn rows(page: &str) -> Vec<&str> {
    page.lines()
        .filter_map(|line| line.strip_prefix("| "))
        .filter_map(|line| line.split(" |").next())
        .collect()
}

/// Returns whether `text` matches `pattern`, in which `*` matches any string.
fn matches(pattern: &str, text: &str) -> bool {
    match pattern.split_once('*') {
        None => pattern == text,
        Some((start, rest)) => text.strip_prefix(start).is_some_and(|text| {
            (0..=text.len())
                .filter(|at| text.is_char_boundary(*at))
                .any(|at| matches(rest, &text[at..]))
        }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns() {
        let cases = [
            ("", "", true),
            ("*", "", true),
            ("*", "abc", true),
            ("a*c", "abbc", true),
            ("a*c", "abb", false),
            ("topics[*].errorCode", "topics[a b].errorCode", true),
            ("topics[*].errorCode", "topics[a].name", false),
        ];
        for (pattern, text, expected) in cases {
            assert_eq!(matches(pattern, text), expected, "{pattern} {text}");
        }
    }

    #[test]
    fn rows_are_first_cells() {
        let page = "# A\n\n| what | why |\n|---|---|\n| a `b` | c |\n";
        assert_eq!(rows(page), ["what", "a `b`"]);
    }
}
