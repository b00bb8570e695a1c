//! Decides which of a partition's logs on this broker is current. This module performs no I/O.
//!
//! A partition has several logs if the original of a move was not deleted, or if a directory returns
//! after the broker has run without it. The current log may also be in a directory that is offline or
//! gone. The evidence is weighed in this order:
//!
//! 1. A log with records takes precedence over a log without any.
//! 2. A marker shows that a log has been moved away. It is written before the moved log accepts a
//!    record, and is therefore more recent than the metadata.
//! 3. The metadata names a directory.
//!
//! While a directory is offline, a log is not used if the marker or the metadata may refer to that
//! directory. Only the operator can declare it lost, by replacing it or removing it from `log.dirs`.

use ottla_log::LogContents;
use ottla_metadata::directory;
use ottla_wire::Uuid;

use crate::partition::KnownReplica;

/// A partition's logs in an online log directory.
#[derive(Clone, Copy, Debug)]
pub(super) struct Trace {
    /// The directory's index.
    pub(super) directory: usize,
    /// The contents of the log, if there is one. They matter only if there are several logs.
    pub(super) log: Option<LogContents>,
    /// The topic ID in the marker of a log that has been moved away.
    pub(super) marker: Option<Uuid>,
}

/// Everything that a starting broker knows about the location of a partition's log.
#[derive(Clone, Copy, Debug)]
pub(super) struct Evidence<'a> {
    pub(super) traces: &'a [Trace],
    /// The replica in the metadata.
    pub(super) known: Option<KnownReplica>,
    /// The index of the directory that the metadata names, if that directory is online.
    pub(super) assigned: Option<usize>,
    /// Whether an online directory has a future log of the partition.
    pub(super) has_future: bool,
    pub(super) has_offline_directory: bool,
}

/// The log that the broker uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CurrentLog {
    /// The log in this directory is current, and any others are outdated.
    In(usize),
    /// The log was moved to a directory that is gone. The partition has no other replica, so the
    /// original in this directory is the best that remains.
    Original(usize),
    /// No directory has a current log, and any logs are outdated. The replica then counts as lost,
    /// so it cannot make the other replicas truncate their logs.
    Nowhere,
    /// This topic's current log may be in an offline directory.
    Offline(Uuid),
    /// Several logs have records, and nothing shows which is the most recent.
    Ambiguous,
}

/// Decides which log is current.
pub(super) fn current_log(evidence: &Evidence<'_>) -> CurrentLog {
    let Evidence { traces, known, assigned, has_future, has_offline_directory } = *evidence;
    let best = best_logs(evidence);
    if has_offline_directory {
        if let Some(known) = known
            && assigned.is_none()
            && !directory::is_reserved(known.directory)
        {
            return CurrentLog::Offline(known.topic_id);
        }
        let is_own = |id: &Uuid| known.is_none_or(|known| known.topic_id == *id);
        let own_marker = |trace: &Trace| trace.marker.filter(is_own);
        let departed = if best.is_empty() {
            traces.iter().find_map(own_marker)
        } else {
            best.iter().find_map(own_marker)
        };
        if let Some(topic_id) = departed {
            return CurrentLog::Offline(topic_id);
        }
    }
    let is_assigned = |trace: &&Trace| Some(trace.directory) == assigned;
    // Any choice is safe if there are no records, if the leader will complete a lost replica's log,
    // or if a partition is not in the metadata and needs no log.
    let is_any_safe = best.len() == 1
        || !best.iter().any(|trace| has_records(trace, known))
        || known.is_none_or(|known| known.directory == directory::LOST);
    let chosen = best.iter().find(is_assigned).or(best.first().filter(|_| is_any_safe));
    match chosen {
        None if best.is_empty() => CurrentLog::Nowhere,
        None => CurrentLog::Ambiguous,
        // The marker is written before the future log is promoted, so this move has not ended.
        Some(trace) if trace.marker.is_none() || has_future => CurrentLog::In(trace.directory),
        Some(_) if known.is_some_and(|known| known.has_peers) => CurrentLog::Nowhere,
        Some(trace) => CurrentLog::Original(trace.directory),
    }
}

/// Returns the logs that neither their contents nor their markers rank below another log.
fn best_logs(evidence: &Evidence<'_>) -> Vec<Trace> {
    let rank = |trace: &Trace| (has_records(trace, evidence.known), trace.marker.is_none());
    let logs = evidence.traces.iter().filter(|trace| trace.log.is_some());
    let best = logs.clone().map(rank).max();
    logs.filter(|trace| Some(rank(trace)) == best).copied().collect()
}

/// Returns true if a log has records, unless they belong to an earlier topic with the same name.
fn has_records(trace: &Trace, known: Option<KnownReplica>) -> bool {
    let is_own = |id: Uuid| known.is_none_or(|known| known.topic_id == id);
    trace.log.is_some_and(|log| log.has_records && log.topic_id.is_none_or(is_own))
}

#[cfg(test)]
mod tests {
    use super::CurrentLog::{Ambiguous, In, Nowhere, Offline, Original};
    use super::*;

    const TOPIC: Uuid = Uuid::from_halves(7, 1);
    const EARLIER_TOPIC: Uuid = Uuid::from_halves(7, 2);
    const DIRECTORY: Uuid = Uuid::from_halves(8, 1);

    /// Each word describes a directory or the circumstances. A directory has a log with `records`, an
    /// `empty` log, or the log of an `earlier` topic. It may be `marked` and `assigned`.
    fn decide(directories: &[&str], circumstances: &str) -> CurrentLog {
        let trace = |(directory, words): (usize, &&str)| {
            let topic_id = Some(if words.contains("earlier") { EARLIER_TOPIC } else { TOPIC });
            let has_log = ["records", "empty", "earlier"].iter().any(|word| words.contains(word));
            let log = LogContents { topic_id, has_records: !words.contains("empty") };
            let marker = topic_id.filter(|_| words.contains("marked"));
            Trace { directory, log: has_log.then_some(log), marker }
        };
        let traces: Vec<Trace> = directories.iter().enumerate().map(trace).collect();
        let known = KnownReplica {
            topic_id: TOPIC,
            directory: if circumstances.contains("lost") { directory::LOST } else { DIRECTORY },
            has_peers: circumstances.contains("peers"),
        };
        current_log(&Evidence {
            traces: &traces,
            known: (!circumstances.contains("deleted")).then_some(known),
            assigned: directories.iter().position(|words| words.contains("assigned")),
            has_future: circumstances.contains("future"),
            has_offline_directory: circumstances.contains("offline"),
        })
    }

    #[test]
    fn records_outweigh_markers_and_markers_outweigh_the_metadata() {
        let cases: [(&[&str], &str, CurrentLog); 10] = [
            (&["records"], "", In(0)),
            (&["records", "records assigned"], "", In(1)),
            (&["records marked assigned", "records"], "", In(1)),
            (&["empty marked assigned", "empty"], "", In(1)),
            (&["empty assigned", "records"], "", In(1)),
            (&["earlier assigned", "records"], "", In(1)),
            (&["empty", "empty assigned"], "", In(1)),
            (&["records", "records"], "", Ambiguous),
            (&["records", "records"], "lost", In(0)),
            (&["records", "records"], "deleted", In(0)),
        ];
        for (directories, circumstances, expected) in cases {
            assert_eq!(decide(directories, circumstances), expected, "{directories:?}");
        }
    }

    #[test]
    fn original_of_a_completed_move_is_the_last_resort() {
        let original = ["records marked assigned"];
        assert_eq!(decide(&original, "future peers"), In(0));
        assert_eq!(decide(&original, "peers"), Nowhere);
        assert_eq!(decide(&original, ""), Original(0));
        assert_eq!(decide(&["records marked", "empty assigned"], ""), Original(0));
        assert_eq!(decide(&["marked assigned"], ""), Nowhere);
    }

    #[test]
    fn no_log_is_used_while_a_newer_one_may_be_offline() {
        let cases: [(&[&str], CurrentLog); 8] = [
            (&["records marked assigned"], Offline(TOPIC)),
            (&["marked assigned"], Offline(TOPIC)),
            (&["records marked", "records marked assigned"], Offline(TOPIC)),
            (&["records"], Offline(TOPIC)),
            (&["records marked", "records"], Offline(TOPIC)),
            (&["records assigned"], In(0)),
            (&["marked assigned", "records"], In(1)),
            (&["records marked assigned", "records"], In(1)),
        ];
        for (directories, expected) in cases {
            assert_eq!(decide(directories, "offline future"), expected, "{directories:?}");
        }
    }
}
