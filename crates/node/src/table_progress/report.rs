//! Iceberg table lag, bad records and gaps for the partitions that this broker leads.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use ottla_coordinator_runtime::metrics::MetricsWriter;
use ottla_iceberg_progress::{Incidents, PartitionHistory};
use ottla_metadata::topic_report::TableReport;
use ottla_supervision::{Job, JobKind, JobMonitor};
use ottla_time::MonotonicTime;

/// Allowed table lag in addition to two commit intervals. It covers a failover and a round of table
/// maintenance.
const LAG_ALLOWANCE: Duration = Duration::from_mins(2);

/// How long a partition's last bad record and last gap remain listed.
const BAD_RECORD_LISTED_MS: i64 = 60 * 60 * 1000;
const GAP_LISTED_MS: i64 = 24 * 60 * 60 * 1000;

/// These jobs report their results per partition.
const LAG: JobKind = JobKind {
    name: "iceberg-lag",
    summary: "Iceberg tables are behind their topics",
    hint: "Retention and compaction wait for up to ottla.iceberg.hold.max.ms, and then the tables lose records. Check \
           that a node has ottla.iceberg.listener or ottla.iceberg.config, and read that node's log.",
    grace: Duration::ZERO,
};

const BAD_RECORDS: JobKind = JobKind {
    name: "iceberg-bad-records",
    summary: "Records could not be converted to complete rows of Iceberg tables",
    hint: "The column kafka_error and the log of the table's writer have the reasons. Fix the producer or the schema. \
           This is listed for an hour after the last such record.",
    grace: Duration::ZERO,
};

const GAPS: JobKind = JobKind {
    name: "iceberg-gap",
    summary: "Iceberg tables differ from their topics, because the logs have lost records",
    hint: "Reload the missing rows from their source, or write the table again from scratch. This is listed for a day \
           after the last gap.",
    grace: Duration::ZERO,
};

/// A table's state for one partition.
pub(super) struct Observation<'a> {
    pub topic: &'a str,
    /// The table's name in its catalog.
    pub table: Option<&'a str>,
    pub partition: i32,
    /// The first offset that the table does not have.
    pub table_offset: i64,
    /// The last stable offset.
    pub end_offset: i64,
    pub commit_interval: Duration,
    pub history: Option<&'a PartitionHistory>,
}

/// Per-topic statistics from the last round. Clones share their state.
#[derive(Clone, Default)]
pub(crate) struct TableReports(Arc<ArcSwap<BTreeMap<String, TableReport>>>);

pub(super) struct Reporter {
    reports: TableReports,
    lag: Job,
    bad_records: Job,
    gaps: Job,
    /// Keyed by partition name, for partitions whose table is lagging.
    targets: BTreeMap<String, Target>,
    /// The last reported count, keyed by job name and partition name.
    listed: BTreeMap<(&'static str, String), u64>,
}

/// An end offset that the table has yet to reach, and when the partition was at that offset.
#[derive(Clone, Copy)]
struct Target {
    offset: i64,
    since: MonotonicTime,
}

impl TableReports {
    pub(crate) fn find(&self, topic: &str) -> Option<TableReport> {
        self.0.load().get(topic).cloned()
    }

    /// Writes the table metrics, if this broker leads any partition that has a table.
    pub(crate) fn write_metrics(&self, metrics: &mut MetricsWriter<'_>) -> fmt::Result {
        let reports = self.0.load();
        if reports.is_empty() {
            return Ok(());
        }
        let series = |value: fn(&TableReport) -> u64| {
            reports.iter().map(move |(topic, report)| ([("topic", topic.as_str())], value(report)))
        };
        let help = "Stable offsets that the topic's Iceberg table does not have yet";
        metrics.gauges("ottla_iceberg_lag_offsets", help, series(|report| report.lag_offsets))?;
        let help = "How long records have been waiting to be written to the topic's Iceberg table";
        metrics.gauges("ottla_iceberg_lag_seconds", help, series(|report| report.lag_seconds))?;
        let help =
            "Records that could not be converted to complete rows, over the lifetime of the table";
        metrics.gauges("ottla_iceberg_bad_records", help, series(|report| report.bad_records))?;
        let help = "Gaps where the log lost records, over the lifetime of the table";
        metrics.gauges("ottla_iceberg_gaps", help, series(|report| report.gaps))
    }
}

impl Reporter {
    pub(super) fn new(jobs: &JobMonitor, reports: TableReports) -> Self {
        Self {
            reports,
            lag: jobs.job(&LAG),
            bad_records: jobs.job(&BAD_RECORDS),
            gaps: jobs.job(&GAPS),
            targets: BTreeMap::new(),
            listed: BTreeMap::new(),
        }
    }

    /// Replaces the last report. `now` is on the monotonic clock.
    pub(super) fn report(
        &mut self,
        observations: &[Observation<'_>],
        now: MonotonicTime,
        now_ms: i64,
    ) {
        let mut reports = BTreeMap::<String, TableReport>::new();
        let mut lagging = Vec::new();
        let previous_targets = std::mem::take(&mut self.targets);
        let previously_listed = std::mem::take(&mut self.listed);
        for observed in observations {
            let name = format!("{}-{}", observed.topic, observed.partition);
            let report = reports.entry(observed.topic.to_owned()).or_default();
            report.name = observed.table.map(str::to_owned);
            report.partitions += 1;
            if let Ok(lag @ 1..) = u64::try_from(observed.end_offset - observed.table_offset) {
                let target = previous_targets.get(&name).copied();
                let target = target
                    .filter(|target| target.offset > observed.table_offset)
                    .unwrap_or(Target { offset: observed.end_offset, since: now });
                let waited = now.duration_since(target.since);
                report.lag_offsets += lag;
                report.lag_seconds = report.lag_seconds.max(waited.as_secs());
                if waited > observed.commit_interval.saturating_mul(2).saturating_add(LAG_ALLOWANCE)
                {
                    lagging
                        .push((name.clone(), format!("the table is {lag} offsets behind {name}")));
                }
                self.targets.insert(name.clone(), target);
            }
            let Some(history) = observed.history else { continue };
            report.bad_records += history.bad_records.as_ref().map_or(0, |all| all.count);
            report.gaps += history.gaps.as_ref().map_or(0, |all| all.count);
            let kinds = [
                (&self.bad_records, BAD_RECORDS.name, &history.bad_records, BAD_RECORD_LISTED_MS),
                (&self.gaps, GAPS.name, &history.gaps, GAP_LISTED_MS),
            ];
            for (job, job_name, incidents, listed_ms) in kinds {
                let is_recent = |incidents: &&Incidents| {
                    incidents.last_ms.is_some_and(|at_ms| now_ms.saturating_sub(at_ms) < listed_ms)
                };
                let Some(incidents) = incidents.as_ref().filter(is_recent) else { continue };
                let key = (job_name, name.clone());
                if previously_listed.get(&key) != Some(&incidents.count) {
                    job.failed(&name, format_args!("{name}: {}", incidents.last));
                }
                self.listed.insert(key, incidents.count);
            }
        }
        self.lag.finish_round(lagging);
        for (job, job_name) in [(&self.bad_records, BAD_RECORDS.name), (&self.gaps, GAPS.name)] {
            job.retain(|name| self.listed.contains_key(&(job_name, name.to_owned())));
        }
        self.reports.0.store(Arc::new(reports));
    }
}

#[cfg(test)]
mod tests {
    use ottla_world::memory::ManualClock;

    use super::*;

    fn observation(table_offset: i64, end_offset: i64) -> Observation<'static> {
        let commit_interval = Duration::from_mins(1);
        Observation {
            topic: "t",
            table: None,
            partition: 0,
            table_offset,
            end_offset,
            commit_interval,
            history: None,
        }
    }

    fn reporter() -> (Reporter, impl Fn() -> Vec<&'static str>) {
        let jobs = JobMonitor::new(Arc::new(ManualClock::new(0)));
        let reporter = Reporter::new(&jobs, TableReports::default());
        (reporter, move || jobs.failing().iter().map(|job| job.kind.name).collect())
    }

    #[test]
    fn table_that_keeps_up_with_a_busy_topic_is_not_listed_and_one_that_stands_still_is() {
        let (mut reporter, failing) = reporter();
        for minute in 0..10_i64 {
            let now = MonotonicTime(Duration::from_mins(minute.unsigned_abs()));
            reporter.report(&[observation(minute * 100, minute * 100 + 100)], now, 0);
            assert!(failing().is_empty());
        }
        reporter.report(&[observation(900, 1500)], MonotonicTime(Duration::from_mins(14)), 0);
        assert_eq!(failing(), ["iceberg-lag"]);
        let expected = TableReport {
            partitions: 1,
            lag_offsets: 600,
            lag_seconds: 300,
            ..TableReport::default()
        };
        assert_eq!(reporter.reports.0.load()["t"], expected);

        reporter.report(&[observation(1500, 1500)], MonotonicTime(Duration::from_mins(15)), 0);
        assert!(failing().is_empty());
        assert_eq!(
            reporter.reports.0.load()["t"],
            TableReport { partitions: 1, ..TableReport::default() }
        );
    }

    #[test]
    fn bad_records_are_listed_for_an_hour_and_gaps_for_a_day() {
        let (mut reporter, failing) = reporter();
        let incidents = Some(Incidents { count: 2, last: String::new(), last_ms: Some(0) });
        let history =
            PartitionHistory { last_record: None, bad_records: incidents.clone(), gaps: incidents };
        let observed = [Observation { history: Some(&history), ..observation(5, 5) }];
        reporter.report(&observed, MonotonicTime::ZERO, 0);
        assert_eq!(failing(), ["iceberg-bad-records", "iceberg-gap"]);
        reporter.report(&observed, MonotonicTime::ZERO, BAD_RECORD_LISTED_MS);
        assert_eq!(failing(), ["iceberg-gap"]);
        reporter.report(&observed, MonotonicTime::ZERO, GAP_LISTED_MS);
        assert!(failing().is_empty());
        assert_eq!(reporter.reports.0.load()["t"].gaps, 2);
    }
}
