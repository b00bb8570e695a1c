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
    pub(super) overall: Progress,
    recent: Progress,
}

impl Report {
    pub(super) fn new(format: Pattern, shows_details: bool) -> Self {
        let overall = Progress::new();
        let recent = Progress::new();
        Self { format, shows_details, started: SystemTime::now(), overall, recent }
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
        self.overall.count(record);
        self.recent.count(record);
    }

    /// Returns the time since the last progress line.
    pub(super) fn period_age(&self) -> Duration {
        self.recent.started.elapsed()
    }

    /// Returns a progress line and starts a new reporting interval.
    pub(super) fn period(&mut self, rebalance_time: Duration) -> String {
        let recent = std::mem::replace(&mut self.recent, Progress::new());
        let rates = rates(&recent, recent.started.elapsed(), rebalance_time);
        let total = self.overall.bytes as f64 / MEGABYTE;
        let now = format_time(&self.format, SystemTime::now());
        format!(
            "{now}, 0, {total:.4}, {:.4}, {}, {:.4}, {}, {}, {:.4}, {:.4}",
            rates.megabytes,
            self.overall.records,
            rates.records,
            rebalance_time.as_millis(),
            rates.fetch_time.as_millis(),
            rates.fetched_megabytes,
            rates.fetched_records,
        )
    }

    /// Returns the final summary line.
    pub(super) fn total(&self, rebalance_time: Duration) -> String {
        let rates = rates(&self.overall, self.overall.started.elapsed(), rebalance_time);
        format!(
            "{}, {}, {:.4}, {:.4}, {}, {:.4}, {}, {}, {:.4}, {:.4}",
            format_time(&self.format, self.started),
            format_time(&self.format, SystemTime::now()),
            self.overall.bytes as f64 / MEGABYTE,
            rates.megabytes,
            self.overall.records,
            rates.records,
            rebalance_time.as_millis(),
            rates.fetch_time.as_millis(),
            rates.fetched_megabytes,
            rates.fetched_records,
        )
    }
}

/// Rates including and excluding rebalance time.
struct Rates {
    megabytes: f64,
    records: f64,
    fetch_time: Duration,
    fetched_megabytes: f64,
    fetched_records: f64,
}

fn rates(progress: &Progress, elapsed: Duration, rebalance_time: Duration) -> Rates {
    let fetch_time = elapsed.saturating_sub(rebalance_time);
    let megabytes = progress.bytes as f64 / MEGABYTE;
    let records = progress.records as f64;
    Rates {
        megabytes: per_second(megabytes, elapsed),
        records: per_second(records, elapsed),
        fetch_time,
        fetched_megabytes: per_second(megabytes, fetch_time),
        fetched_records: per_second(records, fetch_time),
    }
}

/// Returns `amount` per second.
pub(super) fn per_second(amount: f64, time: Duration) -> f64 {
    if time.is_zero() { 0.0 } else { amount / time.as_secs_f64() }
}

/// Formats a time in UTC.
pub(super) fn format_time(format: &Pattern, instant: SystemTime) -> String {
    let since = instant.duration_since(UNIX_EPOCH).unwrap_or_default();
    format.format(&ZonedTime::utc(i64::try_from(since.as_millis()).unwrap_or(i64::MAX)))
}
