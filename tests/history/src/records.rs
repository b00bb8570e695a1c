//! Creates and checks the history of a test that writes records and then reads them back.

use std::collections::HashMap;
use std::fmt::Debug;
use std::hash::Hash;
use std::time::Duration;

use ottla_wire::TopicPartition;

use crate::{Event, Model, Read, Scan, Session, Value, Violation, Write, properties};

const CLIENT: Session = Session { id: 0, started_at: Duration::ZERO };

/// How often, and in which order, records may be found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Guarantee {
    /// Without duplicates, and in the order of the sends, even if a send was not acknowledged.
    InOrder,
    /// Without duplicates, in any order.
    ExactlyOnce,
    AtLeastOnce,
}

/// Whether and where a record that was sent must be found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Expect {
    /// The record was acknowledged with this offset.
    At(i64),
    /// The record must be found, at any offset.
    Present,
    /// The outcome of the send is unknown.
    Optional,
    /// The record must not be found, for the given reason.
    Absent(&'static str),
}

/// Checks the records that were `found`, with their offsets, against the records that were `sent`.
///
/// A record is identified by its content. If `sent` lists a record more than once, every
/// expectation applies. Records without meaningful offsets, such as the records of several
/// partitions, are numbered with `(0..).zip(records)`. `name` identifies the log in a violation.
pub fn check_records<R: Eq + Hash + Debug>(
    name: &str,
    guarantee: Guarantee,
    sent: impl IntoIterator<Item = (R, Expect)>,
    found: impl IntoIterator<Item = (i64, R)>,
) -> Result<(), Violation> {
    let mut values = HashMap::new();
    let mut identify = |record| {
        let next = Value(values.len() as u64);
        *values.entry(record).or_insert(next)
    };
    let sent: Vec<_> =
        sent.into_iter().map(|(record, expect)| (identify(record), expect)).collect();
    let found: Vec<_> =
        found.into_iter().map(|(offset, record)| (offset, identify(record))).collect();
    check_values(guarantee, &sent, &found).map_err(|violation| {
        let mut mentioned: Vec<_> = values
            .iter()
            .filter(|(_, value)| violation.detail.contains(&format!("{value:?}")))
            .collect();
        mentioned.sort_by_key(|(_, value)| **value);
        let mut detail = format!("{name}: {}", violation.detail);
        for (record, value) in mentioned {
            let content = format!("{record:?}");
            detail += &format!("; {value:?} is {content:.100}");
            if let Some((_, expect)) = sent.iter().find(|(other, _)| other == value) {
                detail += &format!(", expected {expect:?}");
            }
        }
        Violation { detail, ..violation }
    })
}

/// Checks that `found` has each of the `expected` records once, in any order, and no other record.
pub fn check_exactly_once<R: Eq + Hash + Debug>(
    name: &str,
    expected: &[R],
    found: &[R],
) -> Result<(), Violation> {
    let sent = expected.iter().map(|record| (record, Expect::Present));
    check_records(name, Guarantee::ExactlyOnce, sent, (0..).zip(found))
}

/// Checks that no record is duplicated, for a test that does not know which records were sent.
pub fn check_distinct<R: Eq + Hash + Debug>(name: &str, found: &[R]) -> Result<(), Violation> {
    let sent = found.iter().map(|record| (record, Expect::Optional));
    check_records(name, Guarantee::ExactlyOnce, sent, (0..).zip(found))
}

/// Checks the history of one partition that receives the sends and is then scanned.
fn check_values(
    guarantee: Guarantee,
    sent: &[(Value, Expect)],
    found: &[(i64, Value)],
) -> Result<(), Violation> {
    let partition = TopicPartition::new("log", 0);
    let mut model = Model::default();
    model.add_topic(&partition.topic);
    let mut apply = |event| model.apply(Duration::ZERO, event);
    let is_ordered = guarantee == Guarantee::InOrder;
    for &(value, expect) in sent {
        let write = Write {
            // Sends are ordered only within a session.
            session: if is_ordered { CLIENT } else { Session { id: value.0, ..CLIENT } },
            partition: partition.clone(),
            is_idempotent: guarantee != Guarantee::AtLeastOnce,
            transaction: None,
            source: None,
        };
        apply(Event::Sent(value, write));
        match expect {
            Expect::At(..0) => {
                return Err(Violation::new("valid offset", format!("{value:?} has no offset")));
            }
            Expect::At(offset) => apply(Event::Acknowledged { value, offset }),
            Expect::Present => apply(Event::Confirmed(value)),
            Expect::Optional => {}
            Expect::Absent(_) => apply(Event::SendFailed(value)),
        }
    }
    let last_sent = sent.iter().map(|(value, _)| *value).max();
    let mut position = None;
    for &(offset, value) in found {
        // The order of the sends is checked only for acknowledged records.
        if is_ordered && Some(value) <= last_sent {
            apply(Event::Acknowledged { value, offset });
        }
        apply(Event::Read(Read {
            session: CLIENT,
            group: None,
            partition: partition.clone(),
            offset,
            value,
            reads_committed: true,
            position: position.replace(offset + 1),
        }));
    }
    apply(Event::Scanned(partition, Scan { session: CLIENT, offsets: 0..position.unwrap_or(0) }));
    properties::check(&model)
}

#[cfg(test)]
mod tests {
    use super::Expect::{Absent, At, Optional, Present};
    use super::Guarantee::{AtLeastOnce, ExactlyOnce, InOrder};
    use super::*;

    /// Sends the records `a`, `b` and so on, and returns the violated property. A space is a gap.
    fn violated(guarantee: Guarantee, sent: &[Expect], log: &str) -> Option<&'static str> {
        let found = (0..).zip(log.chars()).filter(|(_, record)| *record != ' ');
        let result = check_records("t", guarantee, ('a'..).zip(sent.iter().copied()), found);
        result.err().map(|violation| violation.property)
    }

    #[test]
    fn lost_changed_and_aborted_records_violate_every_guarantee() {
        let sent = [At(0), Present, At(2), Optional, Absent("aborted")];
        for guarantee in [InOrder, ExactlyOnce, AtLeastOnce] {
            for (log, property) in [
                ("abc", None),
                ("abc d", None),
                ("", Some("no unseen write")),
                (" bc", Some("no unseen write")),
                ("a c", Some("no unseen write")),
                ("ab", Some("no unseen write")),
                ("ab d", Some("no lost write")),
                ("abd", Some("one value per offset")),
                ("abcx", Some("record integrity")),
                ("abce", Some("no aborted read")),
            ] {
                assert_eq!(violated(guarantee, &sent, log), property, "{guarantee:?}: {log:?}");
            }
            assert!(violated(guarantee, &[At(0)], " a").is_some());
            assert!(violated(guarantee, &[At(-1)], "a").is_some());
        }
    }

    #[test]
    fn guarantee_determines_whether_records_may_repeat_or_be_reordered() {
        for sent in [[At(1), At(0)], [Present; 2], [Optional; 2]] {
            assert_eq!(violated(InOrder, &sent, "ba"), Some("producer order"));
            assert_eq!(violated(ExactlyOnce, &sent, "ba"), None);
            assert_eq!(violated(InOrder, &sent, "bab"), Some("no duplicate"));
            assert_eq!(violated(ExactlyOnce, &sent, "bab"), Some("no duplicate"));
            assert_eq!(violated(AtLeastOnce, &sent, "bab"), None);
        }
        assert!(check_distinct("t", &[2, 1]).is_ok());
        assert!(check_distinct("t", &[2, 1, 2]).is_err());
    }

    #[test]
    fn offset_must_not_be_read_twice() {
        let result = check_records("t", InOrder, [('a', Present)], [(0, 'a'), (0, 'a')]);
        assert_eq!(result.unwrap_err().property, "poll order");
    }

    #[test]
    fn violation_names_the_record_that_a_long_log_lacks() {
        let sent: Vec<_> = (0..50_000).map(|number| format!("r{number}")).collect();
        assert_eq!(
            check_exactly_once("t", &sent, &sent[..49_998]).unwrap_err().detail,
            r#"t: log-0 lacks Value(49998) and 1 more; Value(49998) is "r49998", expected Present"#
        );
    }
}
