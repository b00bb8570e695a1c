//! Produces to the partitions of a cluster with a Zipf distribution, while consumers tail them all.
//!
//! Partition `n` receives records in proportion to `1 / (n + 1)`. Like real clients, the producer and
//! each consumer have one connection per leader, and the consumers use fetch sessions.

use crate::consume::{Consumer, FETCH_VERSION, end_offsets};
use crate::leaders::fetch_metadata;
use crate::pace::{Pace, RunStats, batching_loop, histogram};
use crate::peer::{Peer, RESPONSE_TIMEOUT};
use crate::template::now_ns;
use crate::topics::{failed_partitions, produce_request};
use crate::trickle::stamped_batch;
use anyhow::{Context, Result, bail, ensure};
use hdrhistogram::Histogram;
use ottla_clock::{Random, SeededRandom};
use ottla_wire::Records;
use ottla_wire::messages::produce_request::PartitionProduceData;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::thread;
use std::time::{Duration, Instant};

/// The Java producer's default `linger.ms`.
const LINGER: Duration = Duration::from_millis(5);
const RECORD_BYTES: usize = 1024;
/// Keeps every batch below the default of `message.max.bytes`.
const REQUEST_RECORDS_MAX: usize = 900;
const ACKS_ALL: i16 = -1;

/// Options for `skewed`. The rate counts records.
#[derive(Debug, clap::Args)]
pub struct Options {
    /// host:port of any node
    #[arg(long)]
    bootstrap: String,
    #[arg(long)]
    topic: String,
    #[arg(long)]
    partitions: i32,
    /// Number of consumers, each of which reads every record
    #[arg(long, default_value_t = 1)]
    consumers: usize,
    #[command(flatten)]
    pace: Pace,
}

/// The part of the load that one node receives.
struct LeaderLoad<'a> {
    options: &'a Options,
    address: String,
    partitions: Vec<i32>,
    pace: Pace,
}

/// Runs the load until every consumer has every record. The percentiles without a prefix are those
/// of the acknowledgments.
pub fn run(options: &Options) -> Result<Value> {
    let loads = split_by_leader(options)?;
    let mut sessions = Vec::new();
    for load in &loads {
        for _ in 0..options.consumers {
            sessions.push((load, load.open_session()?));
        }
    }
    let mut produced = RunStats { requests: 0, latencies: histogram()?, seconds: 0.0 };
    let mut ages = histogram()?;
    thread::scope(|scope| {
        let consumers: Vec<_> = sessions
            .into_iter()
            .map(|(load, (peer, consumer))| scope.spawn(move || load.consume(peer, consumer)))
            .collect();
        let producers: Vec<_> = loads.iter().map(|load| scope.spawn(|| load.produce())).collect();
        for producer in producers {
            let stats = producer.join().unwrap_or_else(|_| bail!("a producer panicked"))?;
            produced.requests += stats.requests;
            produced.latencies.add(stats.latencies)?;
            produced.seconds = produced.seconds.max(stats.seconds);
        }
        for consumer in consumers {
            ages.add(consumer.join().unwrap_or_else(|_| bail!("a consumer panicked"))?)?;
        }
        anyhow::Ok(())
    })?;
    let mut report = produced.report();
    report["records"] = json!(loads.iter().map(|load| load.pace.count()).sum::<u64>());
    report["end_to_end_p50_us"] = json!(ages.value_at_quantile(0.5) as f64 / 1000.0);
    report["end_to_end_p99_us"] = json!(ages.value_at_quantile(0.99) as f64 / 1000.0);
    Ok(report)
}

fn split_by_leader(options: &Options) -> Result<Vec<LeaderLoad<'_>>> {
    let (partitions, nodes) =
        fetch_metadata(&mut Peer::connect(&options.bootstrap)?, &options.topic)?;
    let count = partitions.len();
    ensure!(count == usize::try_from(options.partitions)?, "{count} partitions have a leader");
    let mut by_leader: BTreeMap<i32, Vec<i32>> = BTreeMap::new();
    for partition in partitions {
        by_leader.entry(partition.leader_id).or_default().push(partition.partition_index);
    }
    let total_weight: u64 = (0..options.partitions).map(weight).sum();
    let mut loads = Vec::new();
    for (leader, partitions) in by_leader {
        let address = nodes.get(&leader).context("a leader has no address")?.clone();
        let own_weight: u64 = partitions.iter().copied().map(weight).sum();
        let rate = (options.pace.rate * own_weight).div_ceil(total_weight);
        loads.push(LeaderLoad {
            options,
            address,
            partitions,
            pace: Pace { rate, ..options.pace },
        });
    }
    Ok(loads)
}

fn weight(partition: i32) -> u64 {
    (1 << 32) / (u64::from(partition.unsigned_abs()) + 1)
}

impl LeaderLoad<'_> {
    /// Creates a fetch session at the end of the node's partitions.
    fn open_session(&self) -> Result<(Peer, Consumer)> {
        let topic = &self.options.topic;
        let mut consumer =
            Consumer::new(end_offsets(&self.address, topic, self.options.partitions)?);
        let mut request = consumer.request(topic, self.partitions.iter().copied())?;
        request.max_wait_ms = 0;
        let mut peer = Peer::connect(&self.address)?;
        let response = peer.call(&request, FETCH_VERSION)?;
        consumer.handle_response(&response, &mut |_, _| {})?;
        ensure!(response.session_id != 0, "the server did not create a fetch session");
        Ok((peer, consumer))
    }

    fn produce(&self) -> Result<RunStats> {
        let mut total_weight = 0;
        let mut cumulative_weights = Vec::new();
        for partition in &self.partitions {
            total_weight += weight(*partition);
            cumulative_weights.push(total_weight);
        }
        let random = SeededRandom::new(1);
        let mut peer = Peer::connect(&self.address)?;
        batching_loop(&self.pace, LINGER, |due_times_ns| {
            for chunk in due_times_ns.chunks(REQUEST_RECORDS_MAX) {
                let mut batches: BTreeMap<i32, Vec<u64>> = BTreeMap::new();
                for due_ns in chunk {
                    let drawn = random.below(total_weight);
                    let index = cumulative_weights.partition_point(|sum| *sum <= drawn);
                    batches.entry(self.partitions[index]).or_default().push(*due_ns);
                }
                self.send(&mut peer, batches)?;
            }
            Ok(())
        })
    }

    /// Sends one request, given the scheduled times of each partition's records.
    fn send(&self, peer: &mut Peer, batches: BTreeMap<i32, Vec<u64>>) -> Result<()> {
        let mut data = Vec::new();
        for (index, due_times_ns) in batches {
            let records = Some(Records::Bytes(stamped_batch(&due_times_ns, RECORD_BYTES)?));
            data.push(PartitionProduceData { index, records, ..PartitionProduceData::default() });
        }
        let failed =
            failed_partitions(peer, &produce_request(&self.options.topic, data, ACKS_ALL))?;
        ensure!(failed.is_empty(), "partitions {failed:?} rejected records");
        Ok(())
    }

    /// Reads all of the node's records, and returns their ages on arrival.
    fn consume(&self, mut peer: Peer, mut consumer: Consumer) -> Result<Histogram<u64>> {
        let deadline =
            Instant::now() + Duration::from_secs_f64(self.pace.seconds) + RESPONSE_TIMEOUT;
        let warm_ns = now_ns() + Duration::from_secs_f64(self.pace.warm_up).as_nanos() as u64;
        let expected = self.pace.count();
        let mut received = 0;
        let mut ages = histogram()?;
        let mut moved = Vec::new();
        while received < expected && Instant::now() < deadline {
            let response =
                peer.call(&consumer.request(&self.options.topic, moved)?, FETCH_VERSION)?;
            moved = consumer.handle_response(&response, &mut |_, due_ns| {
                received += 1;
                if due_ns >= warm_ns {
                    ages.saturating_record(now_ns().saturating_sub(due_ns));
                }
            })?;
        }
        ensure!(received == expected, "a consumer received {received} of {expected} records");
        peer.call(&consumer.closing_request(), FETCH_VERSION)?;
        Ok(ages)
    }
}
