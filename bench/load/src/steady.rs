//! Produces to a cluster at a fixed rate, following the leaders as they change.
//!
//! Each partition has its own connection with one request in flight. Latency counts from the
//! scheduled send time, so it includes retries and the time spent behind a slow request.

use crate::leaders::fetch_metadata;
use crate::pace::{RunStats, histogram};
use crate::peer::{Peer, RESPONSE_TIMEOUT};
use crate::template::{PRODUCE_VERSION, RecordOptions, batch, produce_request};
use anyhow::{Context, Result, bail, ensure};
use hdrhistogram::Histogram;
use ottla_wire::messages::ProduceRequest;
use serde_json::Value;
use std::time::{Duration, Instant};
use std::{io, thread};

/// Models a client that retries at once when it is told the new leader (KIP-951).
const RETRY_BACKOFF: Duration = Duration::from_millis(1);
/// Time for the producers to connect before the first request is due.
const START_DELAY: Duration = Duration::from_millis(100);

/// Options for `steady`.
#[derive(Debug, clap::Args)]
pub struct Options {
    /// host:port of a node that stays up
    #[arg(long)]
    bootstrap: String,
    #[arg(long)]
    topic: String,
    #[arg(long)]
    partitions: u32,
    /// Requests per second across all partitions
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..))]
    rate: u32,
    /// Stop after this many requests, instead of when standard input is closed
    #[arg(long)]
    requests: Option<u32>,
    #[command(flatten)]
    shape: RecordOptions,
}

/// Produces records and returns the measurements.
pub fn run(options: &Options) -> Result<Value> {
    let input_reader = thread::spawn(|| io::copy(&mut io::stdin(), &mut io::sink()));
    let is_finished = |number| match options.requests {
        Some(requests) => number >= requests,
        None => input_reader.is_finished(),
    };
    let start = Instant::now() + START_DELAY;
    let mut latencies = histogram()?;
    thread::scope(|scope| {
        let spawn =
            |partition| scope.spawn(move || produce(options, partition, start, is_finished));
        let producers: Vec<_> = (0..options.partitions).map(spawn).collect();
        for producer in producers {
            latencies.add(producer.join().unwrap_or_else(|_| bail!("a producer panicked"))?)?;
        }
        anyhow::Ok(())
    })?;
    let seconds = start.elapsed().as_secs_f64();
    Ok(RunStats { requests: latencies.len(), latencies, seconds }.report())
}

/// Sends one partition's share of the requests, and returns their latencies.
fn produce(
    options: &Options,
    partition: u32,
    start: Instant,
    is_finished: impl Fn(u32) -> bool,
) -> Result<Histogram<u64>> {
    let index = i32::try_from(partition)?;
    let request =
        produce_request(&options.topic, index, options.shape.acks, batch(&options.shape)?);
    let mut bootstrap = Peer::connect(&options.bootstrap)?;
    let mut leader = connect_to_leader(&mut bootstrap, &options.topic, index)?;
    let mut latencies = histogram()?;
    let mut number = partition;
    while !is_finished(number) {
        let due = start + Duration::from_secs(number.into()) / options.rate;
        thread::sleep(due.saturating_duration_since(Instant::now()));
        while let Err(error) = send(&mut leader, &request) {
            ensure!(due.elapsed() < RESPONSE_TIMEOUT, error);
            thread::sleep(RETRY_BACKOFF);
            leader = connect_to_leader(&mut bootstrap, &options.topic, index).unwrap_or(leader);
        }
        latencies.saturating_record(due.elapsed().as_nanos().try_into()?);
        number += options.partitions;
    }
    Ok(latencies)
}

/// Connects to a partition's current leader.
pub fn connect_to_leader(bootstrap: &mut Peer, topic: &str, index: i32) -> Result<Peer> {
    let (partitions, nodes) = fetch_metadata(bootstrap, topic)?;
    let partition = partitions.iter().find(|partition| partition.partition_index == index);
    let address = partition.and_then(|partition| nodes.get(&partition.leader_id));
    Peer::connect(address.context("the partition has no leader")?)
}

/// Sends a request for one partition, and fails if it is rejected.
pub fn send(leader: &mut Peer, request: &ProduceRequest) -> Result<()> {
    let response = leader.call(request, PRODUCE_VERSION)?;
    let mut partitions = response.responses.iter().flat_map(|topic| &topic.partition_responses);
    let code = partitions.next().context("the response has no partition")?.error_code;
    ensure!(code == 0, "the server rejected records with error {code}");
    Ok(())
}
