//! Writes objects to object storage sequentially, as the diskless journal does.

use crate::pace::{RunStats, histogram};
use crate::template::now_ns;
use anyhow::Result;
use bytes::Bytes;
use ottla_object_store::{Environment, StoreSettings};
use serde_json::Value;
use std::time::Instant;

/// Options for `put`. The endpoint and credentials come from the environment.
#[derive(Debug, clap::Args)]
pub struct Options {
    /// s3://BUCKET/PREFIX
    #[arg(long)]
    url: String,
    /// Object size
    #[arg(long)]
    bytes: usize,
    #[arg(long)]
    objects: u64,
}

/// Writes the objects and returns the measurements.
pub fn run(options: &Options) -> Result<Value> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(async {
        let settings = StoreSettings::new(&options.url, Environment::new(std::env::vars_os()));
        let store = settings.open().map_err(anyhow::Error::msg)?;
        let object = Bytes::from(vec![b'x'; options.bytes]);
        let run = now_ns();
        // The first request opens the connection, so it is not measured.
        store.put(&format!("{run}/first"), object.clone()).await?;
        let mut latencies = histogram()?;
        let started_at = Instant::now();
        for number in 0..options.objects {
            let sent = Instant::now();
            store.put_if_absent(&format!("{run}/{number:020}"), object.clone()).await?;
            latencies.saturating_record(u64::try_from(sent.elapsed().as_nanos())?);
        }
        let seconds = started_at.elapsed().as_secs_f64();
        Ok(RunStats { requests: options.objects, latencies, seconds }.report())
    })
}
