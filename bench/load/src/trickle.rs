//! Produces records at a fixed rate, and batches them as a real producer with `linger.ms=0` does.
//!
//! Kafka handles one request at a time on each connection. A request per record would exceed that
//! limit at moderate rates, and the latency would then measure an ever-growing queue in the socket.

use crate::pace::{Pace, batching_loop};
use crate::peer::Peer;
use crate::topics::{failed_partitions, produce_request};
use anyhow::{Result, ensure};
use bytes::Bytes;
use ottla_wire::Records;
use ottla_wire::messages::produce_request::PartitionProduceData;
use ottla_wire::records::{BatchBuilder, BatchOptions};
use serde_json::Value;
use std::time::Duration;

/// Limit on the record values in a batch, well below the default of `message.max.bytes`.
const BATCH_BYTES_MAX: usize = 256 << 10;

/// Options for `trickle`. The rate counts records.
#[derive(Debug, clap::Args)]
pub struct Options {
    /// host:port
    #[arg(long)]
    bootstrap: String,
    #[arg(long)]
    topic: String,
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(i32).range(1..))]
    partitions: i32,
    /// Record value size in bytes
    #[arg(long, default_value_t = 1024, value_parser = clap::value_parser!(u16).range(8..))]
    record_bytes: u16,
    #[command(flatten)]
    pace: Pace,
}

/// Produces records, each batch to the next partition, and returns the measurements.
pub fn run(options: &Options) -> Result<Value> {
    let mut peer = Peer::connect(&options.bootstrap)?;
    let record_bytes = usize::from(options.record_bytes);
    let mut partition = 0;
    let stats = batching_loop(&options.pace, Duration::ZERO, |due_times_ns| {
        for chunk in due_times_ns.chunks(BATCH_BYTES_MAX / record_bytes) {
            let data = PartitionProduceData {
                index: partition,
                records: Some(Records::Bytes(stamped_batch(chunk, record_bytes)?)),
                ..PartitionProduceData::default()
            };
            let request = produce_request(&options.topic, vec![data], 1);
            let failed = failed_partitions(&mut peer, &request)?;
            ensure!(failed.is_empty(), "partition {partition} rejected records");
            partition = (partition + 1) % options.partitions;
        }
        Ok(())
    })?;
    Ok(stats.report())
}

/// Builds a batch in which each value starts with the record's scheduled send time.
pub fn stamped_batch(due_times_ns: &[u64], record_bytes: usize) -> Result<Bytes> {
    let capacity = due_times_ns.len() * record_bytes;
    let mut builder = BatchBuilder::with_capacity(BatchOptions::default(), capacity);
    let mut value = vec![b'x'; record_bytes];
    for due_ns in due_times_ns {
        value[..size_of::<u64>()].copy_from_slice(&due_ns.to_be_bytes());
        builder.append(i64::try_from(due_ns / 1_000_000)?, None, Some(&value), &[])?;
    }
    Ok(builder.build()?.freeze())
}
