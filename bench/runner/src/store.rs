//! O1: compares reading old records from object storage and from local disk. O2: compares a
//! diskless topic with direct writes to object storage.

use super::fetch::{filled_with, read_all};
use super::produce::{LoadSettings, delete_topic, run_load, select_metrics};
use super::server::{Process, ServerDirectory, Side};
use super::suite::{Suite, number, wait_until};
use anyhow::{Context, Result};
use harness::address::free_port;
use harness::minio;
use std::fs;
use std::process::Command;

const SEGMENTS: &str = "segment.bytes=67108864";
/// Settings for a topic that moves all of its records to object storage.
const TIERED: [&str; 3] = [SEGMENTS, "remote.storage.enable=true", "local.retention.ms=1000"];
/// The default of `ottla.diskless.upload.interval.ms`.
const UPLOAD_INTERVAL_MS: u64 = 10;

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
        let directory = suite.tools.directory.join(format!("minio-{port}"));
        fs::create_dir_all(&directory)?;
        let mut command = Command::new("env");
        command.args(minio::prepare("minio".as_ref(), &directory, port)?).current_dir(&directory);
        let store = Process::spawn(&mut command, &directory, &format!("127.0.0.1:{port}"))?;
        let variables = [
            ("AWS_ENDPOINT_URL_S3", format!("http://{}", store.bootstrap())),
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
        suite.compare(case, ["diskless", "direct writes"], |suite, side| {
            if side == "diskless" {
                return Ok(select_metrics(
                    run_load(suite, &testbed.node, &load_settings)?,
                    &["p50_us", "p99_us"],
                ));
            }
            let report = testbed.put(suite, &load_settings)?;
            Ok(vec![("p50_us", number(&report, "p50_us")?), ("p99_us", number(&report, "p99_us")?)])
        })?;
    }
    Ok(())
}
