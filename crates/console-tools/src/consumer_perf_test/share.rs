//! `ottla share-consumer-perf-test`: the equivalent of `kafka-share-consumer-perf-test.sh`.

use std::process::ExitCode;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;
use std::time::{Instant, SystemTime};

use ottla_client::{Error, ShareConsumer, ShareConsumerConfig};
use ottla_tool_options::failure::ToolError;
use ottla_tool_options::options::{EarlyExit, Parser, finish};
use ottla_tool_options::{connect, java_options, output};

use super::CLOSE_TIMEOUT;
use super::cli::{self, ReportOptions};
use super::measuring::POLL_TIMEOUT;
use super::report::{MEGABYTE, Progress, format_time, per_second};
use crate::key_values;

const HEADER: &str = "start.time, end.time, data.consumed.in.MB, MB.sec, nMsg.sec, \
                      data.consumed.in.nMsg, fetch.time.ms";

/// The state of a run, shared by all of its consumers.
struct Measurement<'a> {
    topic: &'a str,
    report_options: ReportOptions,
    started: (Instant, SystemTime),
    record_count: AtomicU64,
}

/// Runs the subcommand.
pub fn run(arguments: &[String]) -> ExitCode {
    finish(execute(arguments))
}

fn execute(arguments: &[String]) -> Result<(), EarlyExit> {
    let parser = parser();
    let options = parser.parse(arguments).map_err(|exit| parser.usage(exit.err.trim_end()))?;
    options.help_or_version("This tool is used to verify the share consumer performance.")?;
    options.require(&["topic", "bootstrap-server"])?;
    let report_options = ReportOptions::read(&options)?;
    let threads = options
        .number::<i32>("threads")?
        .filter(|count| *count > 0)
        .ok_or_else(|| options.usage("--threads must be at least 1."))?;
    let mut properties =
        cli::properties(&options, "fetch.max.bytes", "perf-share-consumer-client")?;
    java_options::add_to_client(&mut properties);
    let config = key_values::unwrap_config(ShareConsumerConfig::from_properties(&properties))
        .map_err(EarlyExit::error)?;
    let configs = (1..=threads).map(|number| {
        let mut config = config.clone();
        if threads > 1 {
            config.client.client_id.push_str(&format!("-{number}"));
        }
        config
    });
    if !report_options.hides_header {
        output::line(HEADER)?;
    }
    let measurement = Measurement {
        topic: options.value("topic")?.unwrap_or_default(),
        report_options,
        started: (Instant::now(), SystemTime::now()),
        record_count: AtomicU64::new(0),
    };
    measurement.run(&configs.collect::<Vec<_>>(), options.has("show-consumer-stats"))
}

fn parser() -> Parser {
    let mut parser = Parser::new();
    parser
        .value("bootstrap-server", "REQUIRED. The server(s) to connect to.")
        .described_as("server to connect to");
    parser.value("topic", "REQUIRED: The topic to consume from.").described_as("topic");
    parser
        .value("group", "The group id to consume on.")
        .described_as("gid")
        .defaults_to("perf-share-consumer");
    parser
        .value("fetch-size", "The amount of data to fetch in a single request.")
        .described_as("size")
        .value_type("Integer")
        .defaults_to(1024 * 1024);
    parser
        .value("threads", "The number of share consumers to use for sharing the load.")
        .described_as("count")
        .value_type("Integer")
        .defaults_to(1);
    parser.flag(
        "show-consumer-stats",
        "If set, stats are reported for each share consumer depending on the no. of threads.",
    );
    cli::declare_config_options(&mut parser, "share consumer", "Share consumer");
    cli::declare_report_options(&mut parser);
    parser
}

impl Measurement<'_> {
    /// Runs one consumer thread per configuration, and prints the totals.
    fn run(&self, configs: &[ShareConsumerConfig], shows_consumers: bool) -> Result<(), EarlyExit> {
        let read: Vec<(Progress, Instant)> = thread::scope(|scope| {
            let threads: Vec<_> = (1..)
                .zip(configs)
                .map(|(number, config)| {
                    let read = move || connect::block_on(self.read(number, config.clone()));
                    let spawned = thread::Builder::new().spawn_scoped(scope, read);
                    spawned.map_err(|error| {
                        EarlyExit::error(format!("cannot start a thread: {error}"))
                    })
                })
                .collect::<Result<_, _>>()?;
            let ended = threads
                .into_iter()
                .map(|thread| thread.join().expect("the thread should not panic"));
            ended.collect::<Result<_, EarlyExit>>()
        })?;
        let started = self.started.0;
        let ended = read.iter().map(|(_, ended)| *ended).max().unwrap_or(started);
        let mut all = Progress { started, records: 0, bytes: 0 };
        for (number, ((own, _), config)) in (1..).zip(read.iter().zip(configs)) {
            all.records += own.records;
            all.bytes += own.bytes;
            if shows_consumers {
                let client_id = &config.client.client_id;
                let line = self.line(own, own, ended);
                output::line(format_args!(
                    "Share consumer {number} having client id {client_id} consumption metrics- {line}"
                ))?;
            }
        }
        self.report_options.warn_if_short(all.records)?;
        output::line(self.line(&all, &all, ended))
    }

    /// Consumes until the combined record count reaches the target. Returns this consumer's totals
    /// and its end time.
    async fn read(
        &self,
        number: usize,
        config: ShareConsumerConfig,
    ) -> Result<(Progress, Instant), EarlyExit> {
        let convert_error = |error: Error| EarlyExit::error(ToolError::from(error).exception);
        let ReportOptions { record_count, timeout, reporting_interval, shows_details, .. } =
            self.report_options;
        let mut consumer = ShareConsumer::new(config).map_err(convert_error)?;
        consumer.subscribe([self.topic]).await.map_err(convert_error)?;
        let mut overall = Progress { started: self.started.0, ..Progress::new() };
        let mut recent = Progress::new();
        let mut last_record_at = Instant::now();
        while self.record_count.load(Ordering::Relaxed) < record_count
            && last_record_at.elapsed() <= timeout
        {
            let records = consumer.poll(POLL_TIMEOUT).await.map_err(convert_error)?;
            if records.is_empty() {
                continue;
            }
            last_record_at = Instant::now();
            self.record_count.fetch_add(records.len() as u64, Ordering::Relaxed);
            for record in &records {
                overall.count(record);
                recent.count(record);
            }
            if shows_details && recent.started.elapsed() >= reporting_interval {
                let line = self.line(&overall, &recent, last_record_at);
                output::line(format_args!("{line} for share consumer {number}"))?;
                recent = Progress::new();
            }
        }
        let ended = Instant::now();
        // The consumer logs the partitions that fail.
        consumer.commit_sync().await;
        consumer.close(CLOSE_TIMEOUT).await.map_err(convert_error)?;
        Ok((overall, ended))
    }

    /// Formats a result line, with the totals of `overall` and the times and rates of `period`.
    fn line(&self, overall: &Progress, period: &Progress, ended: Instant) -> String {
        let time = |instant: Instant| {
            format_time(
                &self.report_options.date_format,
                self.started.1 + instant.duration_since(self.started.0),
            )
        };
        let elapsed = ended.duration_since(period.started);
        format!(
            "{}, {}, {:.4}, {:.4}, {:.4}, {}, {}",
            time(period.started),
            time(ended),
            overall.bytes as f64 / MEGABYTE,
            per_second(period.bytes as f64 / MEGABYTE, elapsed),
            per_second(period.records as f64, elapsed),
            overall.records,
            elapsed.as_millis(),
        )
    }
}
