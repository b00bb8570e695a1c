//! K1: compares Connect workers that run a file source and a file sink against the same node.

pub mod changes;
mod mariadb;
mod worker;

use std::fmt::Write as _;
use std::fs::{self, File, OpenOptions};
use std::io::{BufWriter, Write as _};
use std::path::PathBuf;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::Result;

use super::server::{Process, ServerDirectory, Side, now_ns};
use super::suite::Suite;
use super::tools::Tools;

const WAIT_TIMEOUT: Duration = Duration::from_secs(300);
const POLL_INTERVAL: Duration = Duration::from_millis(2);
const LINE: &str = r#"203.0.113.7 - - [07/Nov/2020:11:22:33 +0800] "GET /page HTTP/1.1" 200 512 "-" "Mozilla/5.0""#;
/// Kafka's file source can hold back up to one batch of lines at the end of the file.
const HELD_BACK_LINES: u64 = 2000;

/// Runs benchmark K1.
pub fn files(suite: &mut Suite) -> Result<()> {
    let mut server_dir = ServerDirectory::prepare(&suite.tools, Side::Ottla)?;
    let node = server_dir.start()?;
    let lines = suite.scaled(2_000_000);
    suite.pairs(&format!("{lines} lines"), |suite, side| {
        let pipeline = PipelineFiles::new(&suite.tools)?;
        pipeline.append(lines)?;
        let (ready_ms, worker) = pipeline.start(&suite.tools, side, node.bootstrap())?;
        let started_at = Instant::now();
        let cpu_before = worker.cpu_seconds()?;
        let lines_before = pipeline.lines_out()?;
        pipeline.await_lines(lines - HELD_BACK_LINES, &worker)?;
        let copied = (pipeline.lines_out()? - lines_before) as f64;
        let seconds = started_at.elapsed().as_secs_f64();
        let memory = worker.resident_mb()?;
        let cpu = worker.cpu_seconds()? - cpu_before;
        worker.stop()?;
        Ok(vec![
            ("ready_ms", ready_ms),
            ("lines_per_s", copied / seconds),
            ("resident_mb", memory),
            ("cpu_us_per_line", cpu * 1e6 / copied),
        ])
    })?;
    let rate = 20_000;
    let seconds = suite.seconds(20);
    suite.pairs("20,000 lines a second", |suite, side| {
        let pipeline = PipelineFiles::new(&suite.tools)?;
        let (_, worker) = pipeline.start(&suite.tools, side, node.bootstrap())?;
        let before = worker.cpu_seconds()?;
        let started_at = Instant::now();
        for part in 1..=seconds * 10 {
            pipeline.append(rate / 10)?;
            let due = started_at + Duration::from_millis(part * 100);
            thread::sleep(due.saturating_duration_since(Instant::now()));
        }
        let lag = (rate * seconds).saturating_sub(pipeline.lines_out()?);
        let memory = worker.resident_mb()?;
        let cpu = worker.cpu_seconds()? - before;
        worker.stop()?;
        Ok(vec![
            ("resident_mb", memory),
            ("cpu_share", cpu / seconds as f64),
            ("lines_behind", lag as f64),
        ])
    })?;
    node.stop()
}

/// The files for a measurement. Its topic and connectors share the same name.
struct PipelineFiles {
    directory: PathBuf,
    name: String,
}

impl PipelineFiles {
    fn new(tools: &Tools) -> Result<PipelineFiles> {
        let name = format!("lines-{}", now_ns());
        let directory = tools.directory.join(&name);
        fs::create_dir_all(&directory)?;
        File::create(directory.join("in.txt"))?;
        File::create(directory.join("out.txt"))?;
        Ok(PipelineFiles { directory, name })
    }

    fn append(&self, lines: u64) -> Result<()> {
        let file = OpenOptions::new().append(true).open(self.directory.join("in.txt"))?;
        let mut file = BufWriter::new(file);
        for _ in 0..lines {
            writeln!(file, "{LINE}")?;
        }
        Ok(file.flush()?)
    }

    /// Returns the number of lines that the sink has written.
    fn lines_out(&self) -> Result<u64> {
        let bytes = fs::metadata(self.directory.join("out.txt"))?.len();
        Ok(bytes / (LINE.len() as u64 + 1))
    }

    fn await_lines(&self, lines: u64, worker: &Process) -> Result<()> {
        worker.poll(&format!("{lines} lines"), WAIT_TIMEOUT, POLL_INTERVAL, || {
            Ok((self.lines_out()? >= lines).then_some(()))
        })
    }

    /// Starts a standalone worker with both connectors. Returns the milliseconds until it was healthy.
    fn start(&self, tools: &Tools, side: Side, bootstrap: &str) -> Result<(f64, Process)> {
        let file = |name: &str| self.directory.join(name);
        let mut settings = format!("bootstrap.servers={bootstrap}\n");
        for side in ["key", "value"] {
            writeln!(
                settings,
                "{side}.converter=org.apache.kafka.connect.storage.StringConverter"
            )?;
        }
        let name = &self.name;
        let connector = |kind: &str, topics: &str, path: PathBuf| {
            format!(
                "name={name}-{kind}\nconnector.class=FileStream{kind}\n{topics}={name}\nfile={}\n",
                path.display()
            )
        };
        fs::write(file("source.properties"), connector("Source", "topic", file("in.txt")))?;
        fs::write(file("sink.properties"), connector("Sink", "topics", file("out.txt")))?;
        let connectors = [file("source.properties"), file("sink.properties")];
        let worker = worker::start(tools, side, &self.directory, &settings, &connectors)?;
        Ok(((now_ns() - worker.started_ns) as f64 / 1e6, worker))
    }
}

impl Drop for PipelineFiles {
    fn drop(&mut self) {
        // Errors are ignored because the files are in a temporary directory.
        let _ = fs::remove_dir_all(&self.directory);
    }
}
