//! Produces as fast as responses arrive (closed loop) or at a fixed rate (open loop).

use crate::connections::{LoadConnection, Poller, open};
use crate::pace::{Frames, Pace, RunStats, SCRATCH_BYTES, histogram, open_loop};
use crate::peer::RESPONSE_TIMEOUT;
use crate::template::{RecordOptions, Template, batch, now_ns};
use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use std::io::{self, Write};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

/// Bytes before the error code, excluding the topic name: header, topic count, name length,
/// partition count and partition index.
const ERROR_CODE_AFTER_NAME: usize = 4 + 1 + 1 + 1 + 1 + 4;

/// Options for `produce`.
#[derive(Debug, clap::Args)]
pub struct Options {
    /// host:port
    #[arg(long)]
    bootstrap: String,
    #[arg(long)]
    topic: String,
    #[arg(long, default_value_t = 1)]
    partitions: u64,
    /// Producers, one connection each
    #[arg(long, default_value_t = 1)]
    connections: usize,
    /// Maximum in-flight requests per connection, if no rate is set
    #[arg(long, default_value_t = 1)]
    in_flight: usize,
    /// Send this many requests at full speed, of which the first tenth are warm-up
    #[arg(long, conflicts_with_all = ["rate", "seconds", "warm_up"])]
    requests: Option<usize>,
    /// Stop sending at the fixed rate as soon as standard input is closed
    #[arg(long, requires = "rate")]
    until_eof: bool,
    #[command(flatten)]
    pace: Pace,
    #[command(flatten)]
    shape: RecordOptions,
}

/// Produces records and returns the measurements.
pub fn run(options: &Options) -> Result<Value> {
    let connections = open(&options.bootstrap, options.connections)?;
    let stats = match options.pace.rate {
        0 => closed_loop(options, connections)?,
        _ => open_loop(&options.pace, connections, ProduceFrames::new(options)?, |response| {
            check(options, response)
        })?,
    };
    let records = stats.requests * options.shape.batch_records as u64;
    let mut report = stats.report();
    report["records"] = json!(records);
    report["bytes"] = json!(records * options.shape.record_bytes as u64);
    report["batch_bytes"] = json!(stats.requests * batch(&options.shape)?.len() as u64);
    Ok(report)
}

/// Produce requests that cycle through the partitions.
struct ProduceFrames<'a> {
    options: &'a Options,
    template: Template,
    /// A thread that finishes when standard input is closed.
    input_reader: Option<JoinHandle<io::Result<u64>>>,
}

impl<'a> ProduceFrames<'a> {
    fn new(options: &'a Options) -> Result<ProduceFrames<'a>> {
        let template = Template::new(&options.topic, &options.shape)?;
        let read_input = || io::copy(&mut io::stdin(), &mut io::sink());
        let input_reader = options.until_eof.then(|| thread::spawn(read_input));
        Ok(ProduceFrames { options, template, input_reader })
    }
}

impl Frames for ProduceFrames<'_> {
    fn frame(&mut self, number: u64, due_ns: u64) -> Result<&[u8]> {
        let partition = partition_of(self.options, number)?;
        Ok(self.template.patched(number as u32 as i32, partition, due_ns))
    }

    fn should_stop(&self) -> bool {
        self.input_reader.as_ref().is_some_and(JoinHandle::is_finished)
    }
}

/// Picks a partition such that consecutive requests go to different logs.
fn partition_of(options: &Options, number: u64) -> Result<i32> {
    Ok(i32::try_from(number.wrapping_mul(0x9e37_79b9) % options.partitions)?)
}

fn check(options: &Options, frame: &[u8]) -> Result<u32> {
    let position = ERROR_CODE_AFTER_NAME + options.topic.len();
    let id = frame.first_chunk::<4>();
    let code = frame.get(position..position + 2);
    let id = id.context("the response has no correlation ID")?;
    ensure!(code == Some(&[0, 0]), "the server rejected records: {code:?}");
    Ok(u32::from_be_bytes(*id))
}

fn closed_loop(options: &Options, mut connections: Vec<LoadConnection>) -> Result<RunStats> {
    let mut frames = ProduceFrames::new(options)?;
    let mut poller = Poller::new(&connections)?;
    let mut scratch = vec![0; SCRATCH_BYTES];
    let mut latencies = histogram()?;
    let mut sent_at: Vec<u64> = Vec::new();
    let started_at = Instant::now();
    let start_ns = now_ns();
    let end = Duration::from_secs_f64(options.pace.seconds);
    let warm_ns = start_ns + Duration::from_secs_f64(options.pace.warm_up).as_nanos() as u64;
    let warm_requests = options.requests.map_or(0, |requests| requests / 10);
    let mut send = |stream: &mut std::net::TcpStream, sent_at: &mut Vec<u64>| -> Result<()> {
        let is_finished = match options.requests {
            Some(requests) => sent_at.len() >= requests,
            None => started_at.elapsed() >= end,
        };
        if is_finished {
            return Ok(());
        }
        let number = sent_at.len() as u64;
        let now = now_ns();
        sent_at.push(now);
        stream.write_all(frames.frame(number, now)?)?;
        Ok(())
    };
    for connection in &mut connections {
        for _ in 0..options.in_flight {
            send(&mut connection.stream, &mut sent_at)?;
        }
    }
    let mut response_count = 0;
    while response_count < sent_at.len() as u64 {
        let indexes = poller.ready(RESPONSE_TIMEOUT)?;
        ensure!(!indexes.is_empty(), "no response within {RESPONSE_TIMEOUT:?}");
        for index in indexes {
            let connection = &mut connections[index];
            connection.read(&mut scratch)?;
            let count = connection.frames(|frame| {
                let number = check(options, frame)? as usize;
                let sent = sent_at[number];
                if sent >= warm_ns && number >= warm_requests {
                    latencies.saturating_record(now_ns().saturating_sub(sent));
                }
                Ok(())
            })?;
            response_count += count as u64;
            for _ in 0..count {
                send(&mut connection.stream, &mut sent_at)?;
            }
        }
    }
    Ok(RunStats {
        requests: response_count,
        latencies,
        seconds: started_at.elapsed().as_secs_f64(),
    })
}
