//! Results and reported gaps, and their comparison with the model's.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use regex::Regex;

use crate::scenario::Output;

/// The items of each output and key, in no particular order.
#[derive(Clone, Default)]
pub struct Results(BTreeMap<(Output, String), Vec<String>>);

impl Results {
    pub fn append(&mut self, output: Output, key: &str, item: String) {
        self.0.entry((output, key.to_owned())).or_default().push(item);
    }

    /// Replaces the row of a table. A deleted row has no items.
    pub fn replace(&mut self, output: Output, key: &str, items: Vec<String>) {
        self.0.insert((output, key.to_owned()), items);
    }

    pub fn only(mut self, outputs: &[Output]) -> Results {
        self.0.retain(|(output, _), _| outputs.contains(output));
        self
    }

    /// Describes the first difference from the expected results. An item of an output for which
    /// `may_repeat` holds can appear more often than expected, but never less often.
    pub fn difference(
        &self,
        expected: &Results,
        may_repeat: impl Fn(Output) -> bool,
    ) -> Option<String> {
        let rows: BTreeSet<_> = self.0.keys().chain(expected.0.keys()).collect();
        rows.into_iter().find_map(|row @ (output, key)| {
            let actual = self.0.get(row).map_or(&[][..], Vec::as_slice);
            let expected = expected.0.get(row).map_or(&[][..], Vec::as_slice);
            let is_right = |item: &String| {
                let count = |items: &[String]| items.iter().filter(|other| *other == item).count();
                let is_repeated = count(expected) > 0 && count(actual) > count(expected);
                count(actual) == count(expected) || (is_repeated && may_repeat(*output))
            };
            let is_equal = actual.iter().chain(expected).all(is_right);
            (!is_equal).then(|| format!("{output:?} of {key:.40} is {actual:?}, not {expected:?}"))
        })
    }
}

/// Offsets of `events` that were deleted ahead of the deployment.
pub struct Gap {
    pub partition: usize,
    /// The offsets after the last record that was read, including aborted records and markers.
    pub offsets: RangeInclusive<i64>,
    /// Whether the deployment had read the partition before, and so must notice the gap.
    pub is_noticeable: bool,
}

/// Compares the gaps that a log reports with the real ones, and describes the first difference.
pub fn gap_difference(log: &str, gaps: &[Gap]) -> Option<String> {
    let pattern = r"Offsets (\d+) to (\d+) of (\S+) were deleted before they were read";
    let pattern = Regex::new(pattern).expect("the pattern is valid");
    let describes = |report: &regex::Captures<'_>, gap: &Gap| {
        let offset = |index: usize| report[index].parse::<i64>().expect("the pattern has digits");
        report[3] == format!("events-{}", gap.partition)
            && gap.offsets.contains(&offset(1))
            && *gap.offsets.end() == offset(2)
    };
    let reports: Vec<_> = pattern.captures_iter(log).collect();
    if let Some(report) =
        reports.iter().find(|report| !gaps.iter().any(|gap| describes(report, gap)))
    {
        return Some(format!("this gap does not exist: {}", &report[0]));
    }
    let is_reported = |gap: &Gap| reports.iter().any(|report| describes(report, gap));
    let gap = gaps.iter().find(|gap| gap.is_noticeable && !is_reported(gap))?;
    Some(format!("offsets {:?} of partition {} were skipped silently", gap.offsets, gap.partition))
}

#[test]
fn repeated_items_are_the_only_tolerated_difference() {
    let results = |items: &[&str]| {
        let mut results = Results::default();
        results.replace(Output::Copied, "key", items.iter().map(ToString::to_string).collect());
        results
    };
    let expected = results(&["a", "b"]);
    assert!(results(&["b", "a"]).difference(&expected, |_| false).is_none());
    assert!(results(&["a", "a", "b"]).difference(&expected, |_| true).is_none());
    assert!(results(&["a", "a", "b"]).difference(&expected, |_| false).is_some());
    assert!(results(&["a", "a"]).difference(&expected, |_| true).is_some());
    assert!(results(&["a", "b", "c"]).difference(&expected, |_| true).is_some());
    assert!(Results::default().difference(&expected, |_| true).is_some());
}

#[test]
fn reported_gaps_must_equal_the_real_ones() {
    let gaps = [Gap { partition: 1, offsets: 4..=6, is_noticeable: true }];
    let report =
        |last| format!("Offsets 4 to {last} of events-1 were deleted before they were read");
    assert_eq!(gap_difference(&report(6), &gaps), None);
    assert!(gap_difference(&report(7), &gaps).is_some());
    assert!(gap_difference(&report(6), &[]).is_some());
    assert!(gap_difference("", &gaps).is_some());
}
