//! Reads an application's output with kcat, and compares two outputs.

use std::collections::BTreeMap;
use std::process::Command;

use anyhow::{Result, bail, ensure};

use super::environment::{Environment, run};

const SHOWN: usize = 5;

/// Part of an output topic that must be the same in each run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Comparison {
    /// The last value for each key. Earlier updates depend on caching.
    Last,
    /// Every record, in any order.
    All,
}

/// The output topics, without the application ID prefix.
pub const OUTPUTS: [(&str, Comparison); 7] = [
    ("words", Comparison::Last),
    ("windows", Comparison::Last),
    ("sessions", Comparison::Last),
    ("profiles", Comparison::Last),
    ("orders", Comparison::Last),
    ("pairs", Comparison::All),
    ("enriched", Comparison::All),
];

/// The sorted keys and values for each output.
pub type Results = BTreeMap<&'static str, Vec<(String, String)>>;

/// Reads what an application has committed.
pub fn read(environment: &Environment, id: &str) -> Result<Results> {
    let mut results = Results::new();
    for (output, compared) in OUTPUTS {
        let mut records = records(environment, &format!("{id}.{output}"))?;
        if compared == Comparison::Last {
            let last: BTreeMap<String, String> = records.into_iter().collect();
            // A deleted row is equivalent to a missing row.
            records = last.into_iter().filter(|(_, value)| value != "NULL").collect();
        }
        records.sort();
        ensure!(!records.is_empty(), "{id} has no {output}");
        results.insert(output, records);
    }
    Ok(results)
}

/// Reads a topic's records, preserving the order within each partition.
pub fn records(environment: &Environment, topic: &str) -> Result<Vec<(String, String)>> {
    let mut kcat = Command::new("kcat");
    kcat.args([
        "-C",
        "-b",
        environment.bootstrap(),
        "-t",
        topic,
        "-o",
        "beginning",
        "-e",
        "-q",
        "-Z",
    ]);
    kcat.args(["-X", "isolation.level=read_committed", "-f", "%k\t%s\n"]);
    let text = run(&mut kcat)?;
    let pairs = text.lines().filter_map(|line| line.split_once('\t'));
    Ok(pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).collect())
}

/// Formats the number of records in each output.
pub fn sizes(results: &Results) -> String {
    let sizes = results.iter().map(|(output, records)| format!("{} {output}", records.len()));
    sizes.collect::<Vec<_>>().join(", ")
}

/// Returns an error if the two outputs differ.
pub fn check_equal(expected: &Results, found: &Results) -> Result<()> {
    let mut message = Vec::new();
    for (output, expected) in expected {
        let found = found.get(output).map_or(&[][..], Vec::as_slice);
        let missing = without(expected, found);
        let surplus = without(found, expected);
        if !missing.is_empty() || !surplus.is_empty() {
            message.push(format!(
                "{output}: {} missing of {}: {:?}; {} others: {:?}",
                missing.len(),
                expected.len(),
                missing.iter().take(SHOWN).collect::<Vec<_>>(),
                surplus.len(),
                surplus.iter().take(SHOWN).collect::<Vec<_>>()
            ));
        }
    }
    if message.is_empty() { Ok(()) } else { bail!("{}", message.join("\n")) }
}

/// Returns the multiset difference of two sorted lists.
fn without<'a>(
    one: &'a [(String, String)],
    other: &[(String, String)],
) -> Vec<&'a (String, String)> {
    let mut other = other.iter().peekable();
    let is_missing = |record: &&(String, String)| {
        while other.next_if(|found| found < record).is_some() {}
        other.next_if(|found| found == record).is_none()
    };
    one.iter().filter(is_missing).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn records(words: &str) -> Vec<(String, String)> {
        words.split_whitespace().map(|word| (word.to_owned(), "1".to_owned())).collect()
    }

    #[test]
    fn missing_surplus_and_repeated_records_are_found() {
        for (expected, found, is_same) in [
            ("a b b c", "a b b c", true),
            ("a b b c", "a b c", false),
            ("a b c", "a b b c", false),
            ("a b c", "a b d", false),
            ("a", "", false),
        ] {
            let results = |words| Results::from([("pairs", records(words))]);
            let outcome = check_equal(&results(expected), &results(found));
            assert_eq!(outcome.is_ok(), is_same, "{expected} and {found}: {outcome:?}");
        }
    }
}
