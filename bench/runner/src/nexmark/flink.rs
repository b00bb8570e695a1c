//! Runs queries on `FlinkSession.java`, a local Flink cluster that lasts for the whole benchmark.

use super::broker::{Broker, Run};
use super::generator::Topic;
use super::query::{Engine, Query};
use super::{CpuSeconds, PRODUCER_SETTINGS};
use crate::tools::Tools;
use crate::usage::cpu_seconds;
use anyhow::{Context, Result, bail, ensure};
use harness::logs;
use harness::{Clients, cache_directory};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{BufRead as _, BufReader, Lines, Write as _};
use std::path::PathBuf;
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};

const JVM_OPTIONS: [&str; 8] = [
    "-Xms3G",
    "-Xmx3G",
    "-XX:+AlwaysPreTouch",
    "-XX:+UseParallelGC",
    // The CPU time of a compiler thread can be subtracted only as long as the thread exists.
    "-XX:-UseDynamicNumberOfCompilerThreads",
    "--add-opens=java.base/java.util=ALL-UNNAMED",
    "-Duser.timezone=UTC",
    "-Dorg.slf4j.simpleLogger.defaultLogLevel=error",
];

/// A running cluster, which is killed on drop.
pub struct Flink {
    child: Child,
    requests: ChildStdin,
    responses: Lines<BufReader<ChildStdout>>,
    log: PathBuf,
}

impl Flink {
    /// Downloads Flink if necessary, and starts it.
    pub fn start(tools: &Tools) -> Result<Flink> {
        let clients = Clients { root: harness::root().to_owned(), cache: cache_directory()? };
        let directory = tools.directory.join("flink");
        fs::create_dir_all(&directory)?;
        let log = directory.join("flink.log");
        let mut child = Command::new("java")
            .args(JVM_OPTIONS)
            .arg(format!("-Djava.io.tmpdir={}", directory.display()))
            .args(["-cp", &clients.flink()?, "FlinkSession"])
            .arg(Engine::Flink.directory())
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(File::create(&log)?)
            .spawn()
            .context("cannot start Flink")?;
        let requests = child.stdin.take().expect("standard input is piped");
        let stdout = child.stdout.take().expect("standard output is piped");
        let mut flink = Flink { child, requests, responses: BufReader::new(stdout).lines(), log };
        flink.wait_for("READY")?;
        Ok(flink)
    }

    /// Returns the CPU time from when all tasks are initialized until the job has finished.
    pub fn run(&mut self, broker: &Broker, query: &Query, run: &Run) -> Result<CpuSeconds> {
        writeln!(self.requests, "{}", sql_job(broker, query, run)?)?;
        self.wait_for("RUNNING")?;
        let engine_before = self.cpu_seconds_without_jit()?;
        let broker_before = broker.node.cpu_seconds()?;
        self.wait_for("FINISHED")?;
        Ok(CpuSeconds {
            engine: self.cpu_seconds_without_jit()? - engine_before,
            broker: broker.node.cpu_seconds()? - broker_before,
        })
    }

    fn wait_for(&mut self, response: &str) -> Result<()> {
        for line in &mut self.responses {
            if line? == response {
                return Ok(());
            }
        }
        bail!("Flink exited:\n{}", logs::tail(&self.log))
    }

    /// Returns the JVM's CPU time without its JIT compiler threads. Each job generates new classes,
    /// so no warm-up can prevent all compilation, but a long-running job would amortize it.
    fn cpu_seconds_without_jit(&self) -> Result<f64> {
        let mut compiler_ns = 0;
        for thread in fs::read_dir(format!("/proc/{}/task", self.child.id()))? {
            let thread = thread?.path();
            // Other threads may have exited since they were listed.
            let name = fs::read_to_string(thread.join("comm")).unwrap_or_default();
            if name.starts_with("C1 Compiler") || name.starts_with("C2 Compiler") {
                let statistics = fs::read_to_string(thread.join("schedstat"))?;
                let (running_ns, _) =
                    statistics.split_once(' ').context("cannot parse schedstat")?;
                compiler_ns += running_ns.parse::<u64>()?;
            }
        }
        ensure!(
            compiler_ns > 0,
            "cannot find the JVM's compiler threads:\n{}",
            logs::tail(&self.log)
        );
        Ok(cpu_seconds(self.child.id())? - compiler_ns as f64 / 1e9)
    }
}

impl Drop for Flink {
    fn drop(&mut self) {
        // Both calls fail only if the process has already exited.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Returns the request that `SqlJob.java` describes.
fn sql_job(broker: &Broker, query: &Query, run: &Run) -> Result<Value> {
    let bootstrap = broker.node.bootstrap();
    let script = query.script(Engine::Flink)?.replace("$bootstrap", bootstrap);
    let mut producer = BTreeMap::from(PRODUCER_SETTINGS);
    producer.insert("bootstrap.servers", bootstrap);
    Ok(json!({
        "script": script,
        "topic": run.results_topic(),
        "key": query.flink_key(),
        "producer": producer,
        "sideInput": broker.input_file(Topic::SideInput),
    }))
}
