//! Extracts the cause of a failure and the affected records from a stack trace. Performs no I/O.

use std::fmt;
use std::ops::RangeInclusive;

use super::secrets::without_secrets;

/// Maximum length of a cause. The full text remains in the trace.
const CAUSE_CHARACTERS_MAX: usize = 400;

/// Prefixes of the generic messages that a worker wraps around every failure.
const WRAPPERS: [&str; 2] = ["Exiting WorkerSinkTask", "Tolerance exceeded in error handler"];

/// A connector or task failure.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Failure {
    /// One line with the failed step and the root cause, without exception class names.
    pub cause: String,
    /// Records on which a sink failed. Apache Kafka workers do not report them.
    pub records: Vec<FailedRecords>,
    pub trace: String,
}

/// A single record, or one partition's share of a batch that a sink rejected as a whole.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FailedRecords {
    pub topic: String,
    pub partition: i32,
    pub offsets: RangeInclusive<i64>,
}

impl Failure {
    pub(super) fn read(trace: &str) -> Self {
        let trace = without_secrets(trace);
        let causes = trace.lines().filter_map(|line| line.strip_prefix("Caused by: "));
        let exceptions = || trace.lines().take(1).chain(causes.clone());
        let mut messages: Vec<_> = exceptions().filter_map(message).collect();
        while messages.len() > 1 && WRAPPERS.iter().any(|item| messages[0].starts_with(item)) {
            messages.remove(0);
        }
        let cause = match messages[..] {
            [] => exceptions().last().unwrap_or("the worker gives no reason").to_owned(),
            [first, .., last] if !first.contains(last) => {
                format!("{}: {last}", first.trim_end_matches([':', '.']))
            }
            [.., last] => last.to_owned(),
        };
        let mut cause: String = cause.chars().take(CAUSE_CHARACTERS_MAX).collect();
        // Without this note, users assume that the error is in the value.
        if trace.contains("\n\tat stage KEY_CONVERTER,") {
            cause.push_str(" (in the key)");
        }
        let mut records: Vec<_> = trace.lines().rev().map_while(FailedRecords::read).collect();
        records.reverse();
        Self { cause, records, trace }
    }

    /// Returns whether the failure is attributed to a single record rather than a batch.
    #[must_use]
    pub fn is_single_record(&self) -> bool {
        matches!(&self.records[..], [only] if only.offsets.start() == only.offsets.end())
    }
}

impl FailedRecords {
    /// Parses a location line that Ottla's worker appends to a trace.
    fn read(line: &str) -> Option<Self> {
        let (topic, rest) = line.strip_prefix("\tat topic ")?.split_once(", partition ")?;
        let (partition, offsets) = rest.split_once(", offset")?;
        let offsets = offsets.trim_start_matches(['s', ' ']);
        let (first, last) = offsets.split_once(" to ").unwrap_or((offsets, offsets));
        let offsets = first.parse().ok()?..=last.parse().ok()?;
        Some(Self { topic: topic.to_owned(), partition: partition.parse().ok()?, offsets })
    }
}

/// `orders 1, offset 5`, or `orders 1, offsets 5 to 9`.
impl fmt::Display for FailedRecords {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let first = self.offsets.start();
        let last = self.offsets.end();
        write!(formatter, "{} {}, ", self.topic, self.partition)?;
        if first == last {
            write!(formatter, "offset {first}")
        } else {
            write!(formatter, "offsets {first} to {last}")
        }
    }
}

/// Extracts the message from a line such as `java.io.IOException: no space`.
fn message(line: &str) -> Option<&str> {
    let is_class = |word: &str| word.contains('.') && !word.contains([' ', '/']);
    let message = match line.split_once(": ") {
        Some((class, message)) if is_class(class) => message,
        None if is_class(line) => "",
        _ => line,
    };
    Some(message.trim()).filter(|message| !message.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cause_has_the_failed_step_and_the_last_message() {
        let trace = "a.Outer: Exiting WorkerSinkTask\n\tat a.Task.run(Task.java:1)\nCaused by: a.B: Insert failed: \n\
                     Caused by: b.Sql: no column\n  Position: 3\n\
                     Caused by: java.lang.NullPointerException\n\t... 3 more\n";
        let failure = Failure::read(trace);
        assert_eq!((&*failure.cause, &failure.records[..]), ("Insert failed: no column", &[][..]));
        let key_failure = Failure::read("a.B: no JSON\n\tat stage KEY_CONVERTER, class a.C\n");
        assert_eq!(key_failure.cause, "no JSON (in the key)");
        assert_eq!(Failure::read("java.lang.Error\n").cause, "java.lang.Error");
        assert_eq!(Failure::read("").cause, "the worker gives no reason");
    }

    #[test]
    fn records_are_read_from_the_last_lines_only() {
        let item = Failure::read(
            "a.B: in\n\tat topic x, partition 0, offset 1\nthe value\n\tat topic a, partition 2, offset 7\n",
        );
        assert!(item.is_single_record());
        assert_eq!(item.records[0].to_string(), "a 2, offset 7");
        let batch = Failure::read("a.B: no\n\tat topic a, partition 1, offsets 5 to 9\n");
        assert!(!batch.is_single_record());
        assert_eq!(batch.records[0].offsets, 5..=9);
    }
}
