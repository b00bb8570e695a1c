//! O1: compares reading old records from object storage and from local disk. O2: compares a
//! diskless topic with direct writes to object storage.

mod slow_bucket;

use super::fetch::{filled_with, read_all};
use super::produce::{LoadSettings, delete_topic, run_load, select_metrics};
use super::server::{Process, ServerDirectory, Side};
use super::suite::{Metrics, Suite, number, wait_until};
use anyhow::{Context, Result};
use harness::address::free_port;
use harness::minio;
use slow_bucket::SlowBucket;
use std::fs;
use std::process::Command;

const SEGMENTS: &str = "segment.bytes=67108864";
/// Settings for a topic that moves all of its records to object storage.
const TIERED: [&str; 3] = [SEGMENTS, "remote.storage.enable=true", "local.retention.ms=1000"];
/// The default of `ottla.diskless.upload.interval.ms`.
const UPLOAD_INTERVAL_MS: u64 = 10;
const SIDES: [&str; 2] = ["diskless", "direct writes"];

/// A node with MinIO as its object storage.
struct Testbed {
    node: Process,
    store: Process,
    /// Environment variables with the MinIO endpoint and credentials.
    variables: [(&'static str, String); 3],
    _server_dir: ServerDirectory,
}

impl Testbed {
    fn start(suite: &Suite) -> Result<Testbed> {
        let port = free_port();
        Testbed::start_with(suite, port, port)
    }

    /// Starts MinIO on `port`, and a node that reaches it through `endpoint_port`.
    fn start_with(suite: &Suite, port: u16, endpoint_port: u16) -> Result<Testbed> {
        let directory = suite.tools.directory.join(format!("minio-{port}"));
        fs::create_dir_all(&directory)?;
        let mut command = Command::new("env");
        command.args(minio::prepare("minio".as_ref(), &directory, port)?).current_dir(&directory);
        let store = Process::spawn(&mut command, &directory, &format!("127.0.0.1:{port}"))?;
        let variables = [
            ("AWS_ENDPOINT_URL_S3", format!("http://127.0.0.1:{endpoint_port}")),
            ("AWS_ACCESS_KEY_ID", minio::KEY_ID.to_owned()),
            ("AWS_SECRET_ACCESS_KEY", minio::SECRET.to_owned()),
        ];
        let mut server_dir = ServerDirectory::prepare_with(&suite.tools, Side::Ottla, |_| {
            format!(
                "remote.log.storage.system.enable=true\nottla.remote.storage.url=s3://{}/node\n\
                 remote.log.manager.task.interval.ms=500\nlog.retention.check.interval.ms=500\n\
                 log.initial.task.delay.ms=0\n",
                minio::BUCKET
            )
        })?;
        server_dir.set_variables(&variables);
        let testbed =
            Testbed { node: server_dir.start()?, store, variables, _server_dir: server_dir };
        wait_until("MinIO to accept an object", || {
            testbed.store.cpu_seconds().context("hint: put minio on the PATH")?;
            let probe = LoadSettings { rate: 1, seconds: 1, ..LoadSettings::default() };
            Ok(testbed.put(suite, &probe).is_ok())
        })?;
        Ok(testbed)
    }

    /// Writes the load directly to object storage, bypassing the node.
    fn put(&self, suite: &Suite, load: &LoadSettings) -> Result<serde_json::Value> {
        let arguments = [
            "put",
            &format!("--url=s3://{}/alone", minio::BUCKET),
            &format!("--request-bytes={}", load.record_bytes * load.batch_records),
            &format!("--interval-ms={UPLOAD_INTERVAL_MS}"),
            &format!("--rate={}", load.rate),
            &format!("--seconds={}", load.seconds),
            &format!("--warm-up={}", load.warm_up_seconds()),
        ];
        suite.tools.load_with(&arguments, &self.variables)
    }

    /// Measures the latencies of one of the [`SIDES`].
    fn latencies(&self, suite: &Suite, side: &str, load: &LoadSettings) -> Result<Metrics> {
        if side == "diskless" {
            return Ok(select_metrics(run_load(suite, &self.node, load)?, &["p50_us", "p99_us"]));
        }
        let report = self.put(suite, load)?;
        Ok(vec![("p50_us", number(&report, "p50_us")?), ("p99_us", number(&report, "p99_us")?)])
    }
}

/// Runs benchmark O1.
pub fn old_records(suite: &mut Suite) -> Result<()> {
    let testbed = Testbed::start(suite)?;
    let node = &testbed.node;
    let bytes = suite.scaled(2_000_000_000);
    let remote = filled_with(suite, node, bytes, &TIERED)?;
    wait_until("the local segments to be deleted", || Ok(node.bytes_on_disk(&remote)? == 0))?;
    let local = filled_with(suite, node, bytes, &[SEGMENTS])?;
    for (case, is_cold) in [("beside the page cache", false), ("beside the disk", true)] {
        suite.compare(case, ["store", "disk"], |suite, side| {
            if side == "store" {
                return read_all(suite, node, &remote, bytes);
            }
            if is_cold {
                node.evict(&local)?;
            } else {
                node.preload(&local)?;
            }
            read_all(suite, node, &local, bytes)
        })?;
    }
    delete_topic(suite, node, &local)
}

/// Runs benchmark O2.
pub fn diskless(suite: &mut Suite) -> Result<()> {
    let testbed = Testbed::start(suite)?;
    for (case, rate, batch_records, connections) in [
        ("20 requests of 1 KB a second", 20, 1, 1),
        ("2,000 requests of 1 KB a second", 2000, 1, 16),
        ("1,000 requests of 16 KB a second", 1000, 16, 16),
    ] {
        let load_settings = LoadSettings {
            rate,
            batch_records,
            connections,
            partitions: 16,
            seconds: suite.seconds(10),
            configs: &["ottla.diskless.enable=true"],
            ..LoadSettings::default()
        };
        suite.compare(case, SIDES, |suite, side| testbed.latencies(suite, side, &load_settings))?;
    }
    drop(testbed);
    suite.compare("slow bucket", SIDES, with_slow_bucket)
}

/// Measures one side on a new testbed, so that no earlier topic's deletion counts as its requests.
fn with_slow_bucket(suite: &Suite, side: &str) -> Result<Metrics> {
    let port = free_port();
    let bucket = SlowBucket::start(([127, 0, 0, 1], port).into())?;
    let testbed = Testbed::start_with(suite, port, bucket.address.port())?;
    // At this rate, a write does not wait for the previous one.
    let single = LoadSettings { rate: 4, seconds: 3, ..LoadSettings::default() };
    let write_us = number(&testbed.put(suite, &single)?, "p50_us")?;
    let load = LoadSettings {
        rate: 1000,
        batch_records: 1,
        connections: 16,
        partitions: 16,
        seconds: suite.seconds(30),
        configs: &["ottla.diskless.enable=true"],
        ..LoadSettings::default()
    };
    bucket.take_counts();
    let mut metrics = testbed.latencies(suite, side, &load)?;
    let (requests, writes) = bucket.take_counts();
    // The report takes a name that ends in `_per_s` for a throughput, but these rates are costs.
    metrics.extend([
        ("one_write_us", write_us),
        ("bucket_requests_hz", requests as f64 / load.seconds as f64),
        ("bucket_writes_hz", writes as f64 / load.seconds as f64),
    ]);
    Ok(metrics)
}
