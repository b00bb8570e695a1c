//! L1: compares `ottla-client` with librdkafka and Kafka's Java client. All of them use the same
//! Ottla node.

use super::produce::{delete_topic, fresh_topic};
use super::server::{Process, ServerDirectory, Side};
use super::suite::{Metrics, Suite};
use super::usage::{cpu_seconds, peak_mb};
use anyhow::{Context, Result};
use harness::child::ChildProcess;
use std::fmt;
use std::io::{BufRead, BufReader, Lines};
use std::process::{ChildStdout, Command, Stdio};
use std::time::Instant;

const PARTITIONS: u64 = 4;
/// Fraction of the records, in tenths, left unmeasured while the JVM's JIT compiler warms up.
const WARM_TENTHS: u64 = 3;

/// Producer settings. They are explicit because librdkafka's defaults differ from the Java
/// client's.
const PRODUCER: [&str; 4] =
    ["acks=all", "enable.idempotence=true", "linger.ms=5", "batch.size=16384"];
/// Size of every producer's buffer. A client that outpaces the node fills it, so it determines the
/// memory usage. It matches librdkafka's default limit of 100,000 records of 100 B.
const BUFFER_KIB: u64 = 10 << 10;
/// Consumer settings.
const CONSUMER: [&str; 5] = [
    "auto.offset.reset=earliest",
    "check.crcs=true",
    "fetch.min.bytes=1",
    "fetch.max.bytes=52428800",
    "max.partition.fetch.bytes=1048576",
];

/// The client library being measured.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Library {
    Ottla,
    Librdkafka,
    Java,
}

impl fmt::Display for Library {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Library::Ottla => "ottla",
            Library::Librdkafka => "librdkafka",
            Library::Java => "java",
        })
    }
}

/// Runs benchmark L1.
pub fn libraries(suite: &mut Suite) -> Result<()> {
    let mut server_dir = ServerDirectory::prepare(&suite.tools, Side::Ottla)?;
    let node = server_dir.start()?;
    for (size, bytes, records) in [("100 B", 100, 10_000_000), ("1 KB", 1000, 2_000_000)] {
        let load = Load { bytes, records: suite.scaled(records) };
        let input = fresh_topic(suite, &node, PARTITIONS, &[])?;
        load.produce(suite, &node, Library::Ottla, &input)?;
        for other in [Library::Librdkafka, Library::Java] {
            let sides = [Library::Ottla, other];
            suite.compare(
                &format!("{size} produced, beside {other}"),
                sides,
                |suite, library| {
                    let topic = fresh_topic(suite, &node, PARTITIONS, &[])?;
                    let metrics = load.produce(suite, &node, library, &topic)?;
                    delete_topic(suite, &node, &topic)?;
                    Ok(metrics)
                },
            )?;
            let mut groups = 0..;
            let mut consume = |suite: &Suite, library| {
                let group = format!("group.id={size}-{other}-{}", groups.next().unwrap_or(0));
                let settings = [&CONSUMER[..], &[&group]].concat();
                load.measure(suite, &node, library, ["consume", &input], &settings)
            };
            // The input may have been evicted from the page cache, which would penalize only the
            // client that runs first.
            consume(suite, Library::Ottla)?;
            suite.compare(&format!("{size} consumed, beside {other}"), sides, consume)?;
        }
        delete_topic(suite, &node, &input)?;
    }
    Ok(())
}

/// A workload of equally sized records.
#[derive(Clone, Copy)]
struct Load {
    bytes: u64,
    records: u64,
}

impl Load {
    fn produce(
        self,
        suite: &Suite,
        node: &Process,
        library: Library,
        topic: &str,
    ) -> Result<Metrics> {
        let buffer = match library {
            Library::Librdkafka => format!("queue.buffering.max.kbytes={BUFFER_KIB}"),
            Library::Ottla | Library::Java => format!("buffer.memory={}", BUFFER_KIB * 1024),
        };
        let settings = [&PRODUCER[..], &[&buffer]].concat();
        self.measure(suite, node, library, ["produce", topic], &settings)
    }

    /// Runs a client over all records, excluding the warm-up records from the measurement.
    fn measure(
        self,
        suite: &Suite,
        node: &Process,
        library: Library,
        what: [&str; 2],
        settings: &[&str],
    ) -> Result<Metrics> {
        let warm = self.records * WARM_TENTHS / 10;
        let mut command = suite.tools.client(library)?;
        command.args(what).args([self.bytes, warm, self.records].map(|number| number.to_string()));
        command.arg(format!("bootstrap.servers={}", node.bootstrap())).args(settings);
        let mut client = Client::start(command)?;
        let (started_at, start_cpu) = client.wait_for_progress()?;
        let (ended_at, end_cpu) = client.wait_for_progress()?;
        let records = (self.records - warm) as f64;
        Ok(vec![
            ("records_per_s", records / (ended_at - started_at).as_secs_f64()),
            ("cpu_us_per_record", (end_cpu - start_cpu) * 1e6 / records),
            ("peak_mb", peak_mb(client.child.id())?),
        ])
    }
}

/// A running client process, which is killed on drop.
struct Client {
    child: ChildProcess,
    lines: Lines<BufReader<ChildStdout>>,
}

impl Client {
    fn start(mut command: Command) -> Result<Client> {
        command.stdin(Stdio::null()).stdout(Stdio::piped());
        let mut child = ChildProcess::spawn_unlogged(&mut command)?;
        let lines = BufReader::new(child.take_stdout()).lines();
        Ok(Client { child, lines })
    }

    /// Waits for the client's next progress line. Returns the current time and the client's CPU
    /// time so far.
    fn wait_for_progress(&mut self) -> Result<(Instant, f64)> {
        self.lines.next().context("the client exited early")??;
        Ok((Instant::now(), cpu_seconds(self.child.id())?))
    }
}
