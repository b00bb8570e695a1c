//! Recent traffic of a partition: the growth of its counters since the mark before the last.
//!
//! A timer sets the marks, so appends and reads do nothing for it.

use std::ops::AddAssign;
use std::time::Duration;

use ottla_wire::additions::Rates;

use super::Partition;
use super::counters::Counts;

/// Shortest time that traffic is spread over: the first batch of a new partition is no flood.
const WINDOW_MIN: Duration = Duration::from_secs(1);

/// Records and bytes of producers and consumers within some time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Traffic {
    records_in: u64,
    bytes_in: u64,
    bytes_out: u64,
}

/// The counts at one moment. The small numbers wrap around, which their differences survive.
#[derive(Clone, Copy, Debug)]
pub(super) struct Mark {
    at_ms: u32,
    records_in: u32,
    bytes_in: u64,
    bytes_out: u64,
}

impl Partition {
    /// Rates since the mark before the last.
    #[must_use]
    pub fn rates(&self) -> Rates {
        let (traffic, window) = self.since_older_mark();
        traffic.over(window)
    }

    /// Traffic since the mark before the last.
    #[must_use]
    pub fn traffic(&self) -> Traffic {
        self.since_older_mark().0
    }

    /// Sets a mark, and forgets the one before the last.
    pub fn mark_traffic(&self) {
        let mut marks = self.marks.lock();
        *marks = [marks[1], Mark::new(self.cluster.now(), &self.counters.counts())];
    }

    fn since_older_mark(&self) -> (Traffic, Duration) {
        let older = self.marks.lock()[0];
        Mark::new(self.cluster.now(), &self.counters.counts()).since(older)
    }
}

impl Traffic {
    /// The rates, if this took so long.
    #[must_use]
    pub fn over(self, window: Duration) -> Rates {
        let rate = |count: u64| count as f64 / window.max(WINDOW_MIN).as_secs_f64();
        Rates {
            records_in: rate(self.records_in),
            bytes_in: rate(self.bytes_in),
            bytes_out: rate(self.bytes_out),
        }
    }
}

impl AddAssign for Traffic {
    fn add_assign(&mut self, other: Self) {
        self.records_in += other.records_in;
        self.bytes_in += other.bytes_in;
        self.bytes_out += other.bytes_out;
    }
}

impl Mark {
    pub(super) fn new(now: Duration, counts: &Counts) -> Self {
        Self {
            at_ms: now.as_millis() as u32,
            records_in: counts.messages_in as u32,
            bytes_in: counts.bytes_in,
            bytes_out: counts.bytes_out,
        }
    }

    fn since(self, older: Self) -> (Traffic, Duration) {
        let traffic = Traffic {
            records_in: self.records_in.wrapping_sub(older.records_in).into(),
            bytes_in: self.bytes_in.saturating_sub(older.bytes_in),
            bytes_out: self.bytes_out.saturating_sub(older.bytes_out),
        };
        (traffic, Duration::from_millis(self.at_ms.wrapping_sub(older.at_ms).into()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rates_are_right_where_time_and_records_wrap_around() {
        let mark = |more_ms: u64, more: u64| {
            let edge = u64::from(u32::MAX);
            let counts =
                Counts { messages_in: edge + more, bytes_in: 10 * more, ..Counts::default() };
            Mark::new(Duration::from_millis(edge + more_ms), &counts)
        };
        let (traffic, window) = mark(30_000, 60).since(mark(0, 0));
        assert_eq!(traffic.over(window), Rates { records_in: 2.0, bytes_in: 20.0, bytes_out: 0.0 });
        assert_eq!(traffic.over(Duration::ZERO), traffic.over(WINDOW_MIN));
    }
}
