//! Appends the positions of the failed records to a sink's error trace.
//!
//! The console parses these lines and links to the records.

use std::collections::BTreeMap;

use ottla_connect_api::ConnectError;

/// The maximum number of partitions listed in a trace.
const PARTITIONS_MAX: usize = 50;

/// Appends one line per partition. `records` holds topic, partition and offset, in offset order.
/// The lines follow the innermost cause like Java stack frames, so the rest of the trace is
/// unchanged.
pub fn with_positions<'a>(
    mut error: ConnectError,
    records: impl IntoIterator<Item = (&'a str, i32, i64)>,
) -> ConnectError {
    let mut ranges: BTreeMap<(&str, i32), (i64, i64)> = BTreeMap::new();
    for (topic, partition, offset) in records {
        ranges.entry((topic, partition)).or_insert((offset, offset)).1 = offset;
    }
    let line = |((topic, partition), (first, last)): ((&str, i32), (i64, i64))| {
        let offsets = if first == last {
            format!("offset {first}")
        } else {
            format!("offsets {first} to {last}")
        };
        format!("\n\tat topic {topic}, partition {partition}, {offsets}")
    };
    let lines: Vec<String> = ranges.into_iter().take(PARTITIONS_MAX).map(line).collect();
    append_to_last_cause(&mut error, &lines.concat());
    error
}

/// Appends the stage in which a record failed, because the trace does not say whether a converter
/// was processing the key, the value or a header. The lines of [`with_positions`] come after this line.
pub fn with_stage(mut error: ConnectError, stage: &str, class: &str) -> ConnectError {
    append_to_last_cause(&mut error, &format!("\n\tat stage {stage}, class {class}"));
    error
}

fn append_to_last_cause(error: &mut ConnectError, text: &str) {
    // This holds for the last cause, and for its sensitive message.
    if error.causes().next().is_none() {
        error.message.push_str(text);
    }
    if let Some(cause) = &mut error.cause {
        append_to_last_cause(cause, text);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn positions_are_appended_to_the_trace() {
        let inner = ConnectError::data("inner").with_sensitive_message("inner 7");
        let error = ConnectError::connect("outer").caused_by(inner);
        let records = [("a", 1, 5), ("b", 0, 7), ("a", 1, 9)];
        let positions =
            "\tat topic a, partition 1, offsets 5 to 9\n\tat topic b, partition 0, offset 7\n";
        assert_eq!(with_positions(error.clone(), records).trace(), error.trace() + positions);
        let revealed = with_positions(error.clone(), records).revealed();
        assert_eq!(revealed.trace(), error.revealed().trace() + positions);
    }
}
