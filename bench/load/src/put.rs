//! An ideal diskless journal: requests arrive at a fixed rate, and each upload to object storage
//! contains those that arrived since the previous upload started.

use crate::pace::{Pace, batching_loop};
use crate::template::now_ns;
use anyhow::Result;
use bytes::Bytes;
use ottla_object_store::{Environment, StoreSettings};
use serde_json::Value;
use std::time::Duration;

/// Options for `put`. The endpoint and credentials come from the environment.
#[derive(Debug, clap::Args)]
pub struct Options {
    /// s3://BUCKET/PREFIX
    #[arg(long)]
    url: String,
    /// Bytes that each request adds to an object
    #[arg(long)]
    request_bytes: usize,
    /// Minimum time between the starts of two uploads
    #[arg(long)]
    interval_ms: u64,
    #[command(flatten)]
    pace: Pace,
}

/// Writes the objects and returns the requests' latencies.
pub fn run(options: &Options) -> Result<Value> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let _context = runtime.enter();
    let settings = StoreSettings::new(&options.url, Environment::new(std::env::vars_os()));
    let store = settings.open().map_err(anyhow::Error::msg)?;
    // The first upload opens the connection, so it is not measured.
    runtime.block_on(store.put(&now_ns().to_string(), Bytes::from_static(b"x")))?;
    let interval = Duration::from_millis(options.interval_ms);
    let stats = batching_loop(&options.pace, interval, |due_times_ns| {
        let object = Bytes::from(vec![b'x'; due_times_ns.len() * options.request_bytes]);
        runtime.block_on(store.put_if_absent(&now_ns().to_string(), object))?;
        Ok(())
    })?;
    Ok(stats.report())
}
