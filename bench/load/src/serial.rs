//! Produces to one partition of a cluster, sending each request when the previous one completes.

use crate::pace::{RunStats, histogram};
use crate::peer::Peer;
use crate::steady::{connect_to_leader, send};
use crate::template::{RecordOptions, batch, produce_request};
use anyhow::Result;
use serde_json::Value;
use std::time::Instant;

/// Options for `serial`.
#[derive(Debug, clap::Args)]
pub struct Options {
    /// host:port of any node
    #[arg(long)]
    bootstrap: String,
    #[arg(long)]
    topic: String,
    #[arg(long, default_value_t = 10.0)]
    seconds: f64,
    #[command(flatten)]
    shape: RecordOptions,
}

/// Produces records to partition 0 and returns the measurements.
pub fn run(options: &Options) -> Result<Value> {
    let request = produce_request(&options.topic, 0, options.shape.acks, batch(&options.shape)?);
    let mut leader = connect_to_leader(&mut Peer::connect(&options.bootstrap)?, &options.topic, 0)?;
    let mut latencies = histogram()?;
    let started_at = Instant::now();
    while started_at.elapsed().as_secs_f64() < options.seconds {
        let sent_at = Instant::now();
        send(&mut leader, &request)?;
        latencies.saturating_record(sent_at.elapsed().as_nanos().try_into()?);
    }
    let seconds = started_at.elapsed().as_secs_f64();
    Ok(RunStats { requests: latencies.len(), latencies, seconds }.report())
}
