//! Consumes records and reports the throughput.

use std::sync::Arc;
use std::time::{Duration, Instant};

use ottla_client::consumer::{Consumer, RebalanceListener};
use ottla_client::{Error, TopicPartition};
use ottla_tool_options::failure::ToolError;
use ottla_tool_options::options::EarlyExit;
use ottla_tool_options::output;
use parking_lot::Mutex;

use super::cli::{Args, Topics};
use super::report::Report;

/// The Apache tool's poll timeout.
pub(super) const POLL_TIMEOUT: Duration = Duration::from_millis(100);

/// Time spent in rebalances.
struct RebalanceTime {
    since: Instant,
    total: Duration,
    in_interval: Duration,
}

struct Listener(Arc<Mutex<RebalanceTime>>);

impl RebalanceListener for Listener {
    fn assigned(&mut self, _: &[TopicPartition]) -> Vec<(TopicPartition, i64)> {
        let mut rebalance_time = self.0.lock();
        let elapsed = rebalance_time.since.elapsed();
        rebalance_time.total += elapsed;
        rebalance_time.in_interval += elapsed;
        Vec::new()
    }

    fn revoked(
        &mut self,
        _: &[TopicPartition],
    ) -> Vec<(TopicPartition, ottla_client::admin::OffsetAndMetadata)> {
        self.0.lock().since = Instant::now();
        Vec::new()
    }
}

pub(super) async fn measure(consumer: &mut Consumer, args: &Args) -> Result<(), EarlyExit> {
    let convert_error = |error: Error| EarlyExit::error(ToolError::from(error).exception);
    let initial =
        RebalanceTime { since: Instant::now(), total: Duration::ZERO, in_interval: Duration::ZERO };
    let rebalance_time = Arc::new(Mutex::new(initial));
    match &args.topics {
        Topics::Named(topic) => consumer.subscribe([topic]).await.map_err(convert_error)?,
        Topics::Matching(regex) => {
            let regex = regex.clone();
            consumer
                .subscribe_matching(move |topic| regex.is_match(topic).unwrap_or(false))
                .map_err(convert_error)?;
        }
    }
    consumer
        .set_rebalance_listener(Listener(Arc::clone(&rebalance_time)))
        .map_err(convert_error)?;
    let args = &args.report_options;
    let mut report = Report::new(args.date_format.clone(), args.shows_details);
    if !args.hides_header {
        output::line(report.header())?;
    }
    let mut last_record_at = Instant::now();
    while report.overall.records < args.record_count && last_record_at.elapsed() <= args.timeout {
        let records = consumer.poll(POLL_TIMEOUT).await.map_err(convert_error)?;
        if !records.is_empty() {
            last_record_at = Instant::now();
        }
        records.iter().for_each(|record| report.count(record));
        if args.shows_details && report.period_age() >= args.reporting_interval {
            let joined = std::mem::take(&mut rebalance_time.lock().in_interval);
            output::line(report.period(joined))?;
        }
    }
    args.warn_if_short(report.overall.records)?;
    if !args.shows_details {
        output::line(report.total(rebalance_time.lock().total))?;
    }
    Ok(())
}
