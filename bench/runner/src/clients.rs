//! L1: `ottla-client` beside librdkafka and beside Kafka's Java client. All work on one node of Ottla: the side is the
//! client.

use super::produce::{delete_topic, fresh_topic};
use super::server::{Home, Process, Side};
use super::suite::{Figures, Suite};
use super::usage::{cpu_seconds, peak_mb};
use anyhow::{Context, Result};
use std::fmt;
use std::io::{BufRead, BufReader, Lines};
use std::process::{Child, ChildStdout, Command, Stdio};
use std::time::Instant;

const PARTITIONS: u64 = 4;
/// Tenths of the records after which the clock starts: until then the JVM compiles what runs often.
const WARM_TENTHS: u64 = 3;

/// The settings of a producer. Those that are defaults of Kafka's client are others in librdkafka.
const PRODUCER: [&str; 4] =
    ["acks=all", "enable.idempotence=true", "linger.ms=5", "batch.size=16384"];
/// The settings of a consumer.
const CONSUMER: [&str; 5] = [
    "auto.offset.reset=earliest",
    "check.crcs=true",
    "fetch.min.bytes=1",
    "fetch.max.bytes=52428800",
    "max.partition.fetch.bytes=1048576",
];

/// Client library that is measured.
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

/// L1.
pub fn libraries(suite: &mut Suite) -> Result<()> {
    let mut home = Home::prepare(&suite.tools, Side::Ottla)?;
    let node = home.start()?;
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
                    let figures = load.produce(suite, &node, library, &topic)?;
                    delete_topic(suite, &node, &topic)?;
                    Ok(figures)
                },
            )?;
            let mut groups = 0..;
            let mut consume = |suite: &Suite, library| {
                let group = format!("group.id={size}-{other}-{}", groups.next().unwrap_or(0));
                let settings = [&CONSUMER[..], &[&group]].concat();
                load.measure(suite, &node, library, ["consume", &input], &settings)
            };
            // The input may have left the page cache meanwhile, and the first side would pay for that alone.
            consume(suite, Library::Ottla)?;
            suite.compare(&format!("{size} consumed, beside {other}"), sides, consume)?;
        }
        delete_topic(suite, &node, &input)?;
    }
    Ok(())
}

/// Records of one size.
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
    ) -> Result<Figures> {
        self.measure(suite, node, library, ["produce", topic], &PRODUCER)
    }

    /// Runs a client over all records; the first ones do not count.
    fn measure(
        self,
        suite: &Suite,
        node: &Process,
        library: Library,
        what: [&str; 2],
        settings: &[&str],
    ) -> Result<Figures> {
        let warm = self.records * WARM_TENTHS / 10;
        let mut command = suite.tools.client(library)?;
        command.args(what).args([self.bytes, warm, self.records].map(|number| number.to_string()));
        command.arg(format!("bootstrap.servers={}", node.bootstrap())).args(settings);
        let mut client = Client::start(command)?;
        let (begun, begun_cpu) = client.reach()?;
        let (ended, ended_cpu) = client.reach()?;
        let records = (self.records - warm) as f64;
        Ok(vec![
            ("records_per_s", records / (ended - begun).as_secs_f64()),
            ("cpu_us_per_record", (ended_cpu - begun_cpu) * 1e6 / records),
            ("peak_mb", peak_mb(client.child.id())?),
        ])
    }
}

/// A client at work. Dropping it kills it.
struct Client {
    child: Child,
    lines: Lines<BufReader<ChildStdout>>,
}

impl Client {
    fn start(mut command: Command) -> Result<Client> {
        command.stdin(Stdio::null()).stdout(Stdio::piped());
        let mut child = command.spawn().with_context(|| format!("cannot start {command:?}"))?;
        let lines = BufReader::new(child.stdout.take().context("its output")?).lines();
        Ok(Client { child, lines })
    }

    /// Waits for the next of the two lines that it prints. Returns when that was, and its processor time until then.
    fn reach(&mut self) -> Result<(Instant, f64)> {
        self.lines.next().context("the client has ended early")??;
        Ok((Instant::now(), cpu_seconds(self.child.id())?))
    }
}

impl Drop for Client {
    fn drop(&mut self) {
        // Both fail only when the process has ended already, which is what is wanted.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
