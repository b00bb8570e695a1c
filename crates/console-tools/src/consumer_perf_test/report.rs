//! Formats the results as the Apache tool does.

use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use ottla_client::ConsumerRecord;
use ottla_java::date_pattern::{Pattern, ZonedTime};

pub(super) const MEGABYTE: f64 = 1024.0 * 1024.0;

/// Records and bytes consumed since `started`.
#[derive(Clone, Copy, Debug)]
pub(super) struct Progress {
    pub(super) started: Instant,
    pub(super) records: u64,
    pub(super) bytes: u64,
}

impl Progress {
    pub(super) fn new() -> Self {
        Self { started: Instant::now(), records: 0, bytes: 0 }
    }

    pub(super) fn count(&mut self, record: &ConsumerRecord) {
        let size = |bytes: &Option<bytes::Bytes>| bytes.as_ref().map_or(0, |bytes| bytes.len());
        self.records += 1;
        self.bytes += (size(&record.key) + size(&record.value)) as u64;
    }
}

/// Totals for the whole run and for the current reporting interval.
#[derive(Debug)]
pub(super) struct Report {
    format: Pattern,
    shows_details: bool,
    started: SystemTime,
    pub(super) whole: Progress,
    recent: Progress,
}

impl Report {
    pub(super) fn new(format: Pattern, shows_details: bool) -> Self {
        let whole = Progress::new();
        let recent = Progress::new();
        Self { format, shows_details, started: SystemTime::now(), whole, recent }
    }

    pub(super) const fn header(&self) -> &'static str {
        if self.shows_details {
            "time, threadId, data.consumed.in.MB, MB.sec, data.consumed.in.nMsg, nMsg.sec, \
             rebalance.time.ms, fetch.time.ms, fetch.MB.sec, fetch.nMsg.sec"
        } else {
            "start.time, end.time, data.consumed.in.MB, MB.sec, data.consumed.in.nMsg, nMsg.sec, \
             rebalance.time.ms, fetch.time.ms, fetch.MB.sec, fetch.nMsg.sec"
        }
    }

    pub(super) fn count(&mut self, record: &ConsumerRecord) {
        self.whole.count(record);
        self.recent.count(record);
    }

    /// Returns the time since the last progress line.
    pub(super) fn period_age(&self) -> Duration {
        self.recent.started.elapsed()
    }

    /// Returns a progress line and starts a new reporting interval.
    pub(super) fn period(&mut self, joining: Duration) -> String {
        let recent = std::mem::replace(&mut self.recent, Progress::new());
        let rates = rates(&recent, recent.started.elapsed(), joining);
        let total = self.whole.bytes as f64 / MEGABYTE;
        let now = shown(&self.format, SystemTime::now());
        format!(
            "{now}, 0, {total:.4}, {:.4}, {}, {:.4}, {}, {}, {:.4}, {:.4}",
            rates.megabytes,
            self.whole.records,
            rates.records,
            joining.as_millis(),
            rates.fetching.as_millis(),
            rates.fetched_megabytes,
            rates.fetched_records,
        )
    }

    /// Returns the final summary line.
    pub(super) fn total(&self, joining: Duration) -> String {
        let rates = rates(&self.whole, self.whole.started.elapsed(), joining);
        format!(
            "{}, {}, {:.4}, {:.4}, {}, {:.4}, {}, {}, {:.4}, {:.4}",
            shown(&self.format, self.started),
            shown(&self.format, SystemTime::now()),
            self.whole.bytes as f64 / MEGABYTE,
            rates.megabytes,
            self.whole.records,
            rates.records,
            joining.as_millis(),
            rates.fetching.as_millis(),
            rates.fetched_megabytes,
            rates.fetched_records,
        )
    }
}

/// Rates including and excluding rebalance time.
struct Rates {
    megabytes: f64,
    records: f64,
    fetching: Duration,
    fetched_megabytes: f64,
    fetched_records: f64,
}

fn rates(progress: &Progress, elapsed: Duration, joining: Duration) -> Rates {
    let fetching = elapsed.saturating_sub(joining);
    let megabytes = progress.bytes as f64 / MEGABYTE;
    let records = progress.records as f64;
    Rates {
        megabytes: per(megabytes, elapsed),
        records: per(records, elapsed),
        fetching,
        fetched_megabytes: per(megabytes, fetching),
        fetched_records: per(records, fetching),
    }
}

/// Returns `amount` per second.
pub(super) fn per(amount: f64, time: Duration) -> f64 {
    if time.is_zero() { 0.0 } else { amount / time.as_secs_f64() }
}

/// Formats a time in UTC.
pub(super) fn shown(format: &Pattern, at: SystemTime) -> String {
    let since = at.duration_since(UNIX_EPOCH).unwrap_or_default();
    format.format(&ZonedTime::utc(i64::try_from(since.as_millis()).unwrap_or(i64::MAX)))
}
