//! Tracks how much of its input has reached an operator, across partitions and shuffles.
//!
//! Event time alone cannot tell a silent partition from one whose task is slow or has crashed. So
//! progress also has two wall-clock times: when the rows that were delivered are known to have
//! existed, and up to when everything that existed has been delivered. An operator that must not
//! overtake another input waits until that input is complete as of the time when its own rows were
//! known.

use std::collections::{BTreeSet, VecDeque};
use std::ops::Range;

use ottla_streams_core::task::batch::Confirmation;

/// Limits the watermarks that wait for an idle partition that is unavailable.
const UNCONFIRMED_MAX: usize = 32;
/// Limits the future times that a partition remembers.
const FUTURE_TIMES_MAX: usize = 1024;
/// How long a fetch may take to reveal a record that the broker already has.
const FETCH_DELAY_MS: i64 = 50;
/// How long producers may retry after a leader has failed. This is librdkafka's default for
/// `delivery.timeout.ms`, and more than Java's.
const RETRY_PERIOD_MS: i64 = 5 * 60 * 1000;

/// How far an input has progressed. All times are in milliseconds since the Unix epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Progress {
    /// The event time that all partitions have reached, apart from idle ones.
    pub watermark: i64,
    /// Whether all partitions are fully read and silent.
    pub is_idle: bool,
    /// Every source record that existed at this wall-clock time has been delivered.
    pub complete_at: i64,
    /// Every source record that has been delivered existed at this wall-clock time.
    pub known_at: i64,
    /// How much further than their planned lag the rows' timestamps can be behind the watermark,
    /// because sessions hold them. This duration never decreases.
    pub session_lag_ms: i64,
}

impl Progress {
    /// The progress of an input about which nothing is known.
    pub const START: Self = Self {
        watermark: i64::MIN,
        is_idle: false,
        complete_at: i64::MIN,
        known_at: i64::MIN,
        session_lag_ms: 0,
    };
    /// The progress of an input that will have no more rows.
    pub const END: Self = Self { watermark: i64::MAX, complete_at: i64::MAX, ..Self::START };

    /// The progress of a continuous query's constants. It is not the end, which frees operators.
    pub const CONSTANT: Self =
        Self { watermark: i64::MAX - 1, complete_at: i64::MAX - 1, is_idle: true, ..Self::START };

    pub fn is_end(&self) -> bool {
        self.complete_at == i64::MAX
    }

    /// Returns the progress that all parts have made, whether or not they are idle.
    pub fn lowest(parts: &[Self]) -> Self {
        let lowest = parts.iter().copied().reduce(|all, part| Self {
            watermark: all.watermark.min(part.watermark),
            is_idle: all.is_idle && part.is_idle,
            complete_at: all.complete_at.min(part.complete_at),
            known_at: all.known_at.max(part.known_at),
            session_lag_ms: all.session_lag_ms.max(part.session_lag_ms),
        });
        lowest.unwrap_or(Self::START)
    }
}

/// Combines the progress of source partitions, without waiting for the idle ones.
#[derive(Clone, Debug)]
pub(super) struct Frontier {
    watermark: i64,
    /// Watermarks that would leave idle parts behind, each with the wall-clock time as of which they
    /// must confirm that they are still idle. After an outage, they may have a backlog instead.
    unconfirmed: VecDeque<(i64, i64)>,
}

impl Default for Frontier {
    fn default() -> Self {
        Self { watermark: i64::MIN, unconfirmed: VecDeque::new() }
    }
}

impl Frontier {
    pub fn combine(&mut self, parts: &[Progress]) -> Progress {
        let lowest = Progress::lowest(parts);
        let highest = parts.iter().map(|part| part.watermark).fold(i64::MIN, i64::max);
        let active = parts.iter().filter(|part| !part.is_idle);
        let candidate = active.map(|part| part.watermark).fold(highest, i64::min);

        self.watermark = self.watermark.max(lowest.watermark);
        if candidate > self.unconfirmed.back().map_or(self.watermark, |(watermark, _)| *watermark) {
            self.unconfirmed.truncate(UNCONFIRMED_MAX - 1);
            self.unconfirmed.push_back((candidate, lowest.known_at));
        }
        let idle = parts.iter().filter(|part| part.is_idle);
        let confirmed_at = idle.map(|part| part.complete_at).fold(i64::MAX, i64::min);
        while let Some((watermark, _)) =
            self.unconfirmed.pop_front_if(|(_, known_at)| *known_at <= confirmed_at)
        {
            self.watermark = self.watermark.max(watermark.min(candidate));
        }
        Progress { watermark: self.watermark, ..lowest }
    }
}

/// The event times of a partition that are after the wall clock. In a view, such a time advances the
/// watermark only when it has come. They are not stored, so after a restart the next row does that.
#[derive(Clone, Debug, Default)]
pub(super) struct FutureTimes(BTreeSet<i64>);

impl FutureTimes {
    /// Remembers the future times, and returns the highest time that has come.
    pub fn pass(&mut self, times: &[i64], now: i64) -> i64 {
        let mut highest = -1;
        for &time in times {
            if time <= now {
                highest = highest.max(time);
            } else if self.0.insert(time) && self.0.len() > FUTURE_TIMES_MAX {
                // The earliest times keep the watermark moving, and the latest gives its final value.
                let latest = self.0.pop_last();
                self.0.pop_last();
                self.0.extend(latest);
            }
        }
        while self.0.first().is_some_and(|time| *time <= now) {
            highest = self.0.pop_first().map_or(highest, |time| highest.max(time));
        }
        highest
    }
}

/// Derives the progress of a source partition from its records and its backlog.
#[derive(Clone, Debug)]
pub(super) struct PartitionClock {
    pub progress: Progress,
    pub future: FutureTimes,
    /// The partition's end offset at `progress.known_at`.
    known_end: Option<i64>,
    /// The offset after the last record that was read.
    position: i64,
    /// A time as of which the partition is complete if it has no backlog a fetch later.
    checked_at: Option<i64>,
    silent_since: Option<i64>,
    /// When the last record was read.
    read_at: Option<i64>,
    /// Whether a healthy leader has confirmed that the partition was silent for the idle timeout.
    is_confirmed_idle: bool,
}

impl PartitionClock {
    /// Creates a clock for a partition that has been read up to this event time.
    pub fn new(time: i64) -> Self {
        Self {
            progress: Progress { watermark: time, ..Progress::START },
            future: FutureTimes::default(),
            known_end: None,
            position: 0,
            checked_at: None,
            silent_since: None,
            read_at: None,
            is_confirmed_idle: false,
        }
    }

    /// Notes the records at `offsets`, which `backlog` more records follow.
    pub fn on_records(
        &mut self,
        times: &[i64],
        offsets: Range<i64>,
        backlog: Option<i64>,
        now: i64,
    ) {
        if offsets.start < self.position {
            // The topic was recreated or truncated, so these records are not part of the old backlog.
            self.known_end = None;
        }
        self.position = offsets.end;
        let progress = &mut self.progress;
        progress.watermark = times.iter().copied().fold(progress.watermark, i64::max);
        progress.is_idle = false;
        self.silent_since = Some(now);
        self.read_at = Some(now);
        self.is_confirmed_idle = false;
        match self.known_end {
            Some(end) if offsets.end <= end => return,
            Some(_) => {
                progress.complete_at = progress.complete_at.max(progress.known_at - FETCH_DELAY_MS);
            }
            None => {}
        }
        self.known_end = backlog.map(|backlog| offsets.end + backlog);
        progress.known_at = now;
    }

    /// Notes the current backlog. With `idle_ms` below zero, the partition never becomes idle.
    ///
    /// If the leader of an active partition fails, its producers cannot write. The partition then
    /// stays active until it has another record, or until the producers have given up.
    pub fn on_tick(
        &mut self,
        backlog: Option<i64>,
        confirmation: Option<Confirmation>,
        idle_ms: i64,
        now: i64,
    ) {
        let checked_at = *self.checked_at.get_or_insert(now);
        let idle_at = self.silent_since.get_or_insert(now).saturating_add(idle_ms);
        let is_drained = backlog == Some(0);
        let failed_at = confirmation.and_then(|confirmation| confirmation.leader_failed_at);
        let awaits_retries = !self.is_confirmed_idle
            && failed_at > self.read_at
            && failed_at.is_some_and(|time| now - time < RETRY_PERIOD_MS);
        self.progress.is_idle = is_drained && idle_ms >= 0 && now >= idle_at && !awaits_retries;
        self.is_confirmed_idle |= self.progress.is_idle
            && confirmation.is_none_or(|confirmation| confirmation.complete_at >= idle_at);
        if self.progress.known_at == i64::MIN {
            // An earlier owner of the partition may have delivered records until now.
            self.progress.known_at = now;
        }
        if is_drained && now - checked_at >= FETCH_DELAY_MS {
            self.progress.complete_at = self.progress.complete_at.max(checked_at);
            self.checked_at = Some(now);
            self.known_end = None;
        }
    }

    pub fn has_unconfirmed_idleness(&self) -> bool {
        self.progress.is_idle && !self.is_confirmed_idle
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_idle_partition_is_left_behind_only_after_it_confirms_its_silence() {
        let active = Progress { watermark: 900, complete_at: 0, known_at: 70, ..Progress::START };
        let idle =
            Progress { watermark: 100, is_idle: true, complete_at: 60, known_at: 10, ..active };
        let mut frontier = Frontier::default();
        assert_eq!(frontier.combine(&[active, idle]).watermark, 100);
        assert_eq!(frontier.combine(&[active, idle]).watermark, 100);

        let with_backlog = Progress { watermark: 200, is_idle: false, ..idle };
        assert_eq!(frontier.clone().combine(&[active, with_backlog]).watermark, 200);
        let confirmed = Progress { complete_at: 70, ..idle };
        assert_eq!(frontier.combine(&[active, confirmed]).watermark, 900);
        assert_eq!(frontier.combine(&[active, with_backlog]).watermark, 900);
    }

    #[test]
    fn one_confirmation_releases_all_watermarks_that_precede_it() {
        let active = |time| Progress { watermark: time, known_at: time, ..Progress::START };
        let idle = |complete_at| Progress { is_idle: true, complete_at, ..active(0) };
        let mut frontier = Frontier::default();
        for time in [10, 20, 30] {
            assert_eq!(frontier.combine(&[active(time), idle(5)]).watermark, 0);
        }
        assert_eq!(frontier.combine(&[active(30), idle(25)]).watermark, 20);
    }

    #[test]
    fn a_partition_that_is_never_drained_still_becomes_complete() {
        let mut clock = PartitionClock::new(-1);
        clock.on_records(&[5], 0..10, Some(20), 1000);
        clock.on_records(&[3], 10..20, Some(30), 2000);
        assert_eq!(clock.progress, Progress { watermark: 5, known_at: 1000, ..Progress::START });
        clock.on_records(&[7], 20..31, Some(40), 3000);
        assert_eq!(clock.progress.complete_at, 1000 - FETCH_DELAY_MS);
        assert_eq!(clock.progress.known_at, 3000);
    }

    #[test]
    fn a_failed_leader_keeps_only_an_active_partition_from_becoming_idle() {
        let is_idle = |clock: &mut PartitionClock, leader_failed_at, now| {
            let confirmation = Confirmation { complete_at: now, leader_failed_at };
            clock.on_tick(Some(0), Some(confirmation), 10_000, now);
            clock.progress.is_idle
        };
        let mut active = PartitionClock::new(-1);
        active.on_records(&[5], 0..1, Some(0), 1000);
        let mut idle = active.clone();
        assert!(is_idle(&mut idle, None, 11_000));
        assert!(is_idle(&mut idle, Some(15_000), 20_000));

        assert!(!is_idle(&mut active, Some(15_000), 20_000));
        assert!(is_idle(&mut active.clone(), Some(15_000), 15_000 + RETRY_PERIOD_MS));
        active.on_records(&[6], 1..2, Some(0), 30_000);
        assert!(is_idle(&mut active, Some(15_000), 40_000));
    }

    #[test]
    fn records_of_a_recreated_topic_are_newer_than_the_old_backlog() {
        let mut clock = PartitionClock::new(-1);
        clock.on_records(&[5], 0..10, Some(100), 1000);
        clock.on_records(&[7], 0..20, Some(0), 2000);
        assert_eq!(clock.progress.known_at, 2000);
    }
}
